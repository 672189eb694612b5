# Tier: extra
# What administrators do to one server: they rebuild all of its tables, end all of its sessions, give roles and databases settings of their own, forbid DDL, let it run until its
# transaction ids begin anew.  The cluster goes on, and so does that node.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.check_interval = 0\n");
my ($first, $second, $third) = $cluster->nodes;
$cluster->wait_for_newest_log_format;
$first->sql(q{CREATE TABLE t (id serial PRIMARY KEY, v text); CREATE INDEX ON t (v); ALTER TABLE t CLUSTER ON t_pkey; SELECT quorum.replicate('t')});
$cluster->wait_applied;

sub all_is_well
{
	my ($name) = @_;
	$cluster->write_until_ok(q{INSERT INTO public.t (v) VALUES ('next')});
	$cluster->assert_same_digest('public.t', "$name: all nodes have the same rows");
	QuorumCluster::wait_until("$name: nobody to complain", sub { !grep { ($_->status('last_error IS NULL') // '') ne 't' } $cluster->nodes }, 20);
	return;
}

# ---- maintenance_of_a_whole_database, the tables of the extension included, while another node writes
{
	my $script = $first->basedir . '/writes.sql';
	append_to_file($script, "INSERT INTO t (v) VALUES ('meanwhile');\n");
	my $writer = IPC::Run::start([ 'pgbench', '-n', '-c', 1, '-T', 600, '-f', $script, $first->connstr('postgres') ], '<', '/dev/null', '>&', \my $output);
	foreach my $sql ('VACUUM FULL', 'VACUUM (FREEZE, ANALYZE)', 'CLUSTER', 'REINDEX DATABASE postgres', 'REINDEX (CONCURRENTLY) DATABASE postgres', 'REINDEX SYSTEM postgres')
	{
		my $result = $second->query($sql, timeout => 60);
		ok($result->{ok}, "$sql on one node") or diag($result->{stderr});
	}
	$writer->signal('INT');
	$writer->finish;
	all_is_well('maintenance');
}

# ---- somebody_ends_all_sessions
foreach my $node ($cluster->nodes)
{
	$node->sql('SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE pid <> pg_backend_pid()');
}
all_is_well('all sessions and workers are ended');

# ---- settings_of_roles_and_databases, some of which no link and no worker would survive
{
	my %settings = (
		statement_timeout => '100ms', lock_timeout => '1ms', idle_session_timeout => '300ms', idle_in_transaction_session_timeout => '100ms', max_stack_depth => '100kB',
		work_mem => '64kB', enable_indexscan => 'off', search_path => 'nowhere', timezone => 'Asia/Kathmandu', session_replication_role => 'replica',
		client_encoding => 'SQL_ASCII', default_transaction_isolation => 'serializable', default_transaction_read_only => 'on', track_counts => 'off',
		default_toast_compression => 'pglz', row_security => 'off', force_parallel_mode => 'on', role => 'pg_monitor');
	delete $settings{force_parallel_mode} if QuorumCluster::server_version() >= 16;
	my @changes = 'GRANT pg_monitor TO quorum_link, quorum_operator';
	foreach my $name (sort keys %settings)
	{
		push @changes, "ALTER ROLE $_ SET $name = '$settings{$name}'" foreach 'quorum_link', 'quorum_operator';
		push @changes, "ALTER DATABASE postgres SET $name = '" . ($name =~ /timeout/ ? '30s' : $settings{$name}) . "'" if $name ne 'role';
	}
	$second->sql(join('; ', @changes));
	$second->restart;
	$cluster->wait_for_leader;
	$first->sql(q{CREATE TABLE many (id int PRIMARY KEY, v text); INSERT INTO many SELECT i, repeat(md5(i::text), 9) FROM generate_series(1, 20000) AS i; SELECT quorum.replicate('many')}, timeout => 90);
	$cluster->assert_same_digest('public.many', 'settings: a table comes to a node with odd ones');
	is($first->sql(q{SELECT count(*) FROM quorum.verify('many') WHERE matches}), '3', 'settings: it is compared');
	my $call = 'SET default_transaction_read_only = off; SET statement_timeout = 0;';
	ok($second->query("$call SELECT quorum.transfer_leadership('n2')", timeout => 60)->{ok}, 'settings: it leads') if $cluster->wait_for_leader != $second;
	all_is_well('settings');
	$second->sql("$call ALTER DATABASE postgres RESET ALL; ALTER ROLE quorum_link RESET ALL; ALTER ROLE quorum_operator RESET ALL");
}

# ---- sequences with other bounds, a publication without a replica identity
$second->sql(q{SET quorum.ddl = 'local'; ALTER SEQUENCE t_id_seq MAXVALUE 2000000; ALTER TABLE t REPLICA IDENTITY NOTHING;
	CREATE PUBLICATION all_of_it FOR ALL TABLES});
$first->sql(q{INSERT INTO t (id, v) SELECT nextval('t_id_seq') + 3000000, 'far' FROM generate_series(1, 10); SELECT setval('t_id_seq', 4000000); INSERT INTO t (v) VALUES ('beyond'); UPDATE t SET v = 'changed' WHERE id % 2 = 0; DELETE FROM t WHERE id % 3 = 0});
all_is_well('a sequence that ends early and a publication');
$second->sql('DROP PUBLICATION all_of_it');

# ---- ddl_is_forbidden on one node
$_->sql(q{CREATE TYPE mood AS ENUM ('sad')}) foreach $cluster->nodes;
$first->sql(q{CREATE TABLE person (id int PRIMARY KEY, m mood); SELECT quorum.replicate('person')});
$cluster->wait_applied;
$third->sql(q{CREATE FUNCTION forbid() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE EXCEPTION $$not on a Friday$$; END';
	CREATE EVENT TRIGGER no_ddl ON ddl_command_start EXECUTE FUNCTION forbid()});
$first->sql(q{ALTER TYPE mood ADD VALUE 'glad'});
$first->sql(q{INSERT INTO person VALUES (1, 'glad')});
$cluster->assert_same_digest('person', 'DDL is forbidden on a node: labels of enums come all the same');
$first->sql('CREATE TABLE later (id int PRIMARY KEY)');
my $later = $first->query(q{SELECT quorum.replicate('later')}, timeout => 60);
is($later->{sqlstate}, '55000', 'a table that it could not make is not replicated');
like($later->{stderr}, qr/node "n3" cannot accept table "later".*not on a Friday/s, 'and the reason is told');
$first->sql(q{SELECT quorum.unreplicate('person')});
all_is_well('DDL is forbidden on a node');
$third->sql('DROP EVENT TRIGGER no_ddl');

# ---- transaction_ids begin anew on one node.  They are a ring: a step is less than half of it, and all that is older than the last one is frozen before.
sub next_transaction_id
{
	my ($xid) = @_;
	my ($bytes_per_file, $xids_per_file) = (256 * 1024, 1024 * 1024);
	$third->stop('fast');
	system_or_bail('pg_resetwal', '-D', $third->data_dir, '-x', $xid);
	my $file = $third->data_dir . sprintf('/pg_xact/%04X', int($xid / $xids_per_file));
	append_to_file($file, "\0" x $bytes_per_file) unless -e $file;
	$third->start;
	$cluster->wait_applied;
	return;
}
$third->sql('ALTER DATABASE template0 ALLOW_CONNECTIONS true');
foreach my $xid (2_000_000_000, 4_000_000_000, 4_294_967_200)
{
	next_transaction_id($xid);
	system_or_bail('vacuumdb', '--all', '--freeze', '--quiet', '-h', $third->host, '-p', $third->port);
}
# One local transaction may apply many entries, so it takes ids of its own as well.
$third->sql(q{DO $$ BEGIN FOR i IN 1..150 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$});
$first->sql(q{DO $$ BEGIN FOR i IN 1..150 LOOP INSERT INTO t (v) VALUES ('around'); COMMIT; END LOOP; END $$}, timeout => 60);
$cluster->wait_applied;
$third->sql(q{INSERT INTO t (v) VALUES ('behind')});
cmp_ok($third->sql('SELECT pg_current_xact_id()'), '>', 4_294_967_296, 'the transaction ids of a node have begun anew');
all_is_well('transaction ids');

# Roles and databases are each node's own, however they are changed.
my $limits = q{SELECT datconnlimit, rolconnlimit FROM pg_database, pg_authid WHERE datname = 'postgres' AND rolname = 'pg_monitor'};
foreach my $database ('postgres', 'template1')
{
	$first->sql(q{UPDATE pg_database SET datconnlimit = datconnlimit + 50, datacl = datacl WHERE datname = 'postgres';
		UPDATE pg_authid SET rolconnlimit = rolconnlimit + 1 WHERE rolname = 'pg_monitor'}, dbname => $database);
}
all_is_well('shared catalogs');
is(join(' ', map { $_->sql($limits) } $first, $second), '99|1 -1|-1', 'an UPDATE of shared catalogs stays on its node');

done_testing();
