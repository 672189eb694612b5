# Tier: extra
# What docs/BACKUP.md says works word for word: a cluster under load is backed up and restored to a given moment on new machines, which make a new cluster.  The
# restored copies reach the machines of the first cluster, and leave them alone.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Shell;
use Test::More;

QuorumCluster->skip_all_without_namespaces;
plan(skip_all => 'needs pgBackRest') if system('command -v pgbackrest >/dev/null') != 0;
my $major = QuorumCluster::server_version();
plan(skip_all => "Debian's pgBackRest is for Debian's version of PostgreSQL") unless -d "/usr/lib/postgresql/$major";

my $page = Manual->new('docs/BACKUP.md', 'backup_and_restore');
my $link = 'dbname=app user=quorum_link';
my $folder = PostgreSQL::Test::Utils::tempdir;
mkdir("$folder/repository");
$ENV{PGBACKREST_LOCK_PATH} = "$folder/lock";
$ENV{PGBACKREST_LOG_LEVEL_FILE} = 'off';
$ENV{PGBACKREST_COMPRESS_TYPE} = 'lz4';

my $cluster = QuorumCluster->new(nodes => [], namespaces => 1, network => '10.0.0', form => 0);
my $trusted = "host all all 10.0.0.0/24 trust\n";
my $settings = "shared_preload_libraries = 'pg_quorum'\nquorum.database = 'app'\nlisten_addresses = '*'\nwal_level = replica\nfsync = on\nmax_wal_senders = 10\n";
my ($n1, $n2, $n3, $n4, $n5, $n6) = map { Manual::machine($cluster, "n$_", $settings, $trusted) } 1 .. 6;
my ($restored, $original) = map { { nodes => $_ } } [ $n4, $n5, $n6 ], [ $n1, $n2, $n3 ];

# The page's folders are those of a machine of its own.
sub on_machine
{
	my ($node, $text) = @_;
	$text =~ s{/var/lib/postgresql/15/main}{$node->data_dir}ge;
	$text =~ s{/var/lib/pgbackrest}{$folder/repository}g;
	$text =~ s{/var/backups}{$folder}g;
	return $text;
}

# As the user of the server, whose own tools find it at its port.
sub shell
{
	my ($node, $commands) = @_;
	local %ENV = (%ENV, PGHOST => $node->host, PGPORT => $node->port, PGDATABASE => 'postgres', PGBACKREST_CONFIG => $node->{pgbackrest_config},
		PGBACKREST_PG1_SOCKET_PATH => $node->host);
	my $output = '';
	my $ok = IPC::Run::run([ 'sh', '-ec', on_machine($node, $commands) ], '<', '/dev/null', '>&', \$output);
	ok($ok, $node->name . ": $commands") or BAIL_OUT($output);
	return;
}

sub statements
{
	my ($node, $sql) = @_;
	my $result = $node->query($sql, timeout => 60);
	ok($result->{ok}, $node->name . ": $sql") or BAIL_OUT($result->{stderr});
	return;
}

sub start
{
	my ($node) = @_;
	local $ENV{PGBACKREST_CONFIG} = $node->{pgbackrest_config};
	$node->append_conf('postgresql.conf', "unix_socket_directories = '" . $node->host . "'");
	$node->start;
	QuorumCluster::wait_until($node->name . ' to take writes', sub { $node->sql('SELECT pg_is_in_recovery()') eq 'f' });
	return;
}

sub restore
{
	my ($node, $command) = @_;
	mkdir($node->data_dir, 0700) or die $node->data_dir . ": $!";
	shell($node, $command);
	return;
}

# ---- the first cluster, with backups of n1 ---------------------------------------------------------------------------
my ($configuration, $archiving) = map { $page->block($_) } qr/^\[app\]/m, qr/^archive_mode/m;
foreach my $node ($cluster->nodes)
{
	$node->{pgbackrest_config} = "$folder/" . $node->name . '.conf';
	PostgreSQL::Test::Utils::append_to_file($node->{pgbackrest_config}, on_machine($node, $configuration));
}
$n1->{settings}{'postgresql.conf'} .= $archiving;
{
	local $cluster->{nodes} = $original->{nodes};
	foreach my $node ($cluster->nodes)
	{
		local $ENV{PGBACKREST_CONFIG} = $node->{pgbackrest_config};
		Manual::set_up($node);
		$node->sql('CREATE EXTENSION pg_quorum; CREATE ROLE quorum_link LOGIN REPLICATION IN ROLE quorum_peer, quorum_admin');
	}
	$n1->sql("SELECT quorum.create_cluster('n1', 'host=10.0.0.1 $link')");
	$_->sql("SELECT quorum.join_cluster('" . $_->name . "', 'host=$_->{peer_address} $link', via => 'host=10.0.0.1 $link')", timeout => 60) foreach $n2, $n3;
	$cluster->wait_for_leader;
}
$n1->sql('CREATE TABLE account (id serial PRIMARY KEY, v text); CREATE TABLE entry (account int REFERENCES account, at timestamptz DEFAULT clock_timestamp())');
$n1->sql('ALTER TABLE entry ADD COLUMN id bigserial PRIMARY KEY');
$n1->sql("SELECT quorum.replicate('account'); SELECT quorum.replicate('entry'); SELECT quorum.set('greeting', '\"hello\"')", timeout => 60);
$n1->sql("INSERT INTO account (v) SELECT 'old' FROM generate_series(1, 1000)");

# ---- backups while it is written to ----------------------------------------------------------------------------------
my $load = "DO \$\$ BEGIN LOOP INSERT INTO entry (account) SELECT id FROM account ORDER BY random() LIMIT 1; COMMIT; PERFORM pg_sleep(0.01); END LOOP; END \$\$";
my @writers = map { IPC::Run::start([ 'psql', '-Xq', '-d', $_->connstr('app'), '-c', $load ], '<', '/dev/null', '>>', "$folder/load.log", '2>&1') } $n2, $n3;
shell($n1, $page->block(qr/stanza-create/));
my $backed_up = time;
shell($n1, $page->block(qr/^pg_basebackup/m));

$n2->sql("INSERT INTO account (v) VALUES ('before the moment')");
QuorumCluster::wait_until('n1 to have it', sub { $n1->sql(q{SET quorum.read_consistency = 'local'; SELECT count(*) FROM account WHERE v = 'before the moment'}) eq '1' });
QuorumCluster::wait_until('a later second than that of the backup: pgBackRest counts whole ones', sub { time > $backed_up });
my $moment = $n1->sql('SELECT clock_timestamp()');
$n2->sql("INSERT INTO account (v) VALUES ('after the moment')");
$n1->sql(q{UPDATE account SET v = 'changed by mistake' WHERE v = 'old'});
$cluster->{nodes} = $original->{nodes};
$cluster->wait_applied;
my $archived = $n1->sql('SELECT pg_walfile_name(pg_switch_wal())');
QuorumCluster::wait_until('the archive to have it', sub { ($n1->sql('SELECT last_archived_wal FROM pg_stat_archiver') || '') ge $archived });

# ---- restored to that moment on new machines; the first cluster goes on, and can be reached -------------------------
(my $restore = $page->block(qr/--type=time/)) =~ s/2026-12-24 10:00:00\+00/$moment/ or die 'the page names no moment';
restore($n4, $restore);
$n4->append_conf('postgresql.conf', "unix_socket_directories = '" . $n4->host . "'");
{
	local $ENV{PGBACKREST_CONFIG} = $n4->{pgbackrest_config};
	Shell::run($n4, $page->block(qr/quorumctl restore/));
}
is($n4->sql(q{SELECT string_agg(v, ',') FROM account WHERE v <> 'old'}), 'before the moment', 'it has the rows of that moment');
is($n4->sql(q{SELECT count(*) FROM account WHERE v = 'old'}), '1000', 'all of them');
is($n4->sql(q{SELECT quorum.get('greeting')}), '"hello"', 'and settings');

Manual::set_up($n5);
$n5->sql('CREATE EXTENSION pg_quorum; CREATE ROLE quorum_link LOGIN REPLICATION IN ROLE quorum_peer, quorum_admin');
statements($n5, $page->block(qr/'n5'/));
restore($n6, $restore);
start($n6);
is($n6->sql('SELECT role, node_name IS NULL FROM quorum.status'), 'stopped|t', 'a restored copy belongs to nobody');
my $refusal = $n6->query("INSERT INTO account (v) VALUES ('nobody has agreed')");
is($refusal->{sqlstate}, '25006', 'and takes no writes to replicated tables');
my $rejoin = Manual->new('docs/RUNBOOK.md', 'manual_sql')->block(qr/rejoin_cluster/);
statements($n6, $rejoin =~ s/'n3', 'host=10\.0\.0\.3/'n6', 'host=10.0.0.6/r =~ s/10\.0\.0\.1/10.0.0.4/r);
cmp_ok($n6->sql('SELECT rows_kept FROM quorum.snapshot_progress'), '>=', 1000, 'a machine that was restored keeps its rows');

$cluster->{nodes} = $restored->{nodes};
$_->sql("INSERT INTO account (v) VALUES ('new')") foreach $cluster->nodes;
$cluster->assert_same_digest($_, "the new cluster has one $_") foreach 'account', 'entry';
$_->restart foreach $cluster->nodes;
$cluster->wait_for_leader;
$_->sql("INSERT INTO account (v) VALUES ('new')") foreach $cluster->nodes;
$cluster->assert_same_digest('account', 'after restarts, too');

# ---- nobody of the first cluster has noticed -------------------------------------------------------------------------
$cluster->{nodes} = $original->{nodes};
my $entries = $n2->sql('SELECT count(*) FROM entry');
QuorumCluster::wait_until('more entries', sub { $n2->sql('SELECT count(*) FROM entry') > $entries });
is(slurp_file("$folder/load.log"), '', 'clients of the first cluster went on all the time');
$_->kill_kill foreach @writers;
is(join(',', map { $_->sql('SELECT voters, voters_reachable, last_error IS NULL FROM quorum.status') } $cluster->nodes), '3|3|t,3|3|t,3|3|t', 'its members are well');
$cluster->assert_same_digest('account', 'and have the same rows');
unlike(slurp_file($_->logfile), qr/10\.0\.0\.[456]/, 'nobody has talked to ' . $_->name) foreach $cluster->nodes;

# ---- a plain database of a backup; and a copy of the whole disk -------------------------------------------------------
$cluster->{nodes} = [ @{ $original->{nodes} }, @{ $restored->{nodes} } ];
$n6->stop;
PostgreSQL::Test::Utils::system_or_bail('rm', '-r', $n6->data_dir);
PostgreSQL::Test::Utils::system_or_bail('cp', '-a', "$folder/app", $n6->data_dir);
start($n6);
statements($n6, $page->block(qr/^SELECT quorum\.leave_cluster\(\);$/m));
ok($n6->query("INSERT INTO account (v) VALUES ('local')")->{ok}, 'a plain database of a backup');

$n6->stop;
$n3->stop;
PostgreSQL::Test::Utils::system_or_bail('rm', '-r', $n6->data_dir);
PostgreSQL::Test::Utils::system_or_bail('cp', '-a', $n3->data_dir, $n6->data_dir);
shell($n6, $page->block(qr/^rm /m));
start($n6);
is($n6->sql('SELECT role, node_name IS NULL FROM quorum.status'), 'stopped|t', 'a copy of the whole disk without that folder is nobody, too');
statements($n6, $page->block(qr/create_cluster_from_backup/) =~ s/10\.0\.0\.4/10.0.0.6/r);
is($n6->sql('SELECT role FROM quorum.status'), 'leader', 'and becomes a cluster in SQL');

$page->assert_all_used;
done_testing();
