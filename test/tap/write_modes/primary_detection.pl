# Tier: extra
# Only the writer looks like the writer (P20): to an ordinary role in the second database of a
# replicated instance, and in the first.  The local work of a server with marked tables goes on.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use PostgreSQL::Test::Utils;
use Test::More;
use WaitingSession;

my $LOCAL = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

# Returns what psql prints, with any error.
sub as_client
{
	my ($node, $options, $sql) = @_;
	my $output = '';
	IPC::Run::run([ 'psql', '-XAtq', '-v', 'VERBOSITY=verbose', '-c', $sql, '-d', $node->connstr . " user=web $options" ],
		'<', '/dev/null', '>', \$output, '2>&1', IPC::Run::timeout(60));
	chomp($output);
	return $output;
}

# The four ways to find the primary: those of libpq, of pgx and JDBC, of Pgpool-II, and of a pooler.
sub attracts
{
	my ($node, $database) = @_;
	my $read_only = as_client($node, "dbname=$database", 'SHOW transaction_read_only');
	my $in_recovery = as_client($node, "dbname=$database", 'SELECT pg_is_in_recovery()');
	my $libpq = as_client($node, "dbname=$database target_session_attrs=read-write", 'SELECT 1');
	my $pooler = as_client($node, "dbname=$database user=pooler", 'SELECT 1');
	return join(' ',
		$libpq eq '1' ? 'libpq' : $libpq =~ /session is read-only/ ? () : $libpq,
		$read_only eq 'off' ? 'pgx' : $read_only eq 'on' ? () : $read_only,
		$in_recovery eq 'f' ? 'pgpool' : $in_recovery eq 't' ? () : $in_recovery,
		$pooler eq '1' ? 'pooler' : $pooler =~ /takes no writes now/ ? () : $pooler);
}

sub attracts_nobody
{
	my ($node, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is_deeply([ map { attracts($node, $_) } 'postgres', 'shop' ], [ '', '' ], $name);
}

sub rejoin_call
{
	my ($node, $via) = @_;
	return sprintf(q{CALL quorum.rejoin_cluster('%s', '%s', via => '%s')},
		$node->name, $node->peer_conninfo, $via->peer_conninfo(user => 'quorum_operator'));
}

# Cancels a rejoin after the node has left, while its admission waits for a lock on the leader.
sub interrupt_rejoin
{
	my ($node, $leader) = @_;
	if (!$node->{outside})
	{
		$leader->sql(sprintf(q{SELECT quorum.remove_node('%s')}, $node->name), timeout => 90);
		QuorumCluster::wait_until('the node to learn of it', sub { ($node->status('has_quorum') // '') eq 'f' });
	}
	my $holder = WaitingSession->new($leader);
	$holder->run(qq{$LOCAL BEGIN; COMMENT ON SCHEMA quorum IS 'held'});
	my $caller = WaitingSession->new($node);
	my $waiter = q{FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND usename = 'quorum_operator'};
	$caller->send(rejoin_call($node, $leader));
	QuorumCluster::wait_until('the admission to wait', sub {
		die 'the call has ended: ' . $caller->error if $caller->is_done;
		return $leader->sql("SELECT count(*) $waiter");
	}, 60);
	$node->sql('SELECT pg_cancel_backend(' . $caller->backend_pid . ')');
	is($caller->outcome, '57014', 'a rejoin is canceled halfway');
	$leader->sql("SELECT pg_terminate_backend(pid, 30000) $waiter");
	$_->finish foreach $holder, $caller;
	return;
}

sub damage_identity_and_restart
{
	my ($node) = @_;
	$node->stop('fast');
	append_to_file($node->data_dir . '/pg_quorum/pgsql_tmp_journal/identity', "damage\n");
	$node->start;
	QuorumCluster::wait_until('the node to report it', sub { ($node->status('last_error') // '') =~ /identity file/ });
	return;
}

# ---- the whole server ----

my $cluster = Instance->new(conf => "fsync = off\nquorum.election_timeout = 10s");
my $leader = $cluster->wait_for_leader;
my ($node, $third) = $cluster->followers;
$leader->sql('SELECT quorum.replicate_instance()', timeout => 180);
$leader->sql($_, timeout => 120)
  foreach 'CREATE ROLE web LOGIN; CREATE ROLE pooler LOGIN IN ROLE quorum_writer', 'CREATE DATABASE shop OWNER web';
$leader->sql('CREATE TABLE payment (id serial PRIMARY KEY); ALTER TABLE payment OWNER TO web; INSERT INTO payment VALUES (1)',
	dbname => $_, timeout => 120) foreach 'postgres', 'shop';
$leader->sql('ALTER DATABASE shop SET default_transaction_read_only = off; ALTER ROLE web SET default_transaction_read_only = off');
$cluster->wait_applied;
$node->sql("$LOCAL CREATE DATABASE own", timeout => 120);

is(attracts($leader, $_), 'libpq pgx pgpool pooler', "the leader attracts every client of $_") foreach 'postgres', 'shop';
attracts_nobody($node, 'a follower attracts none, although the defaults are read-write');
is(as_client($node, 'dbname=own', 'SHOW transaction_read_only'), 'off', 'its local database is writable');
is(as_client($leader, 'dbname=shop', 'BEGIN READ ONLY; SHOW transaction_read_only'), 'on', 'the leader shows the real mode');

# The test's postgresql.conf has the library, so a reset is harmless until that line goes.
$node->refuses("a member refuses to $_", "ALTER SYSTEM $_", '22023', qr/on a member of a cluster/)
  foreach q{SET shared_preload_libraries = 'auto_explain'}, q{SET shared_preload_libraries = 'pg_quorum, auto_explain'},
  q{SET quorum.database = 'shop'};
like(as_client($node, 'dbname=shop', q{ALTER SYSTEM SET shared_preload_libraries = ''}), qr/42501/, 'privileges come first');
is($node->query("ALTER SYSTEM $_")->{sqlstate}, '', "it allows $_")
  foreach 'RESET shared_preload_libraries', q{SET shared_preload_libraries = 'auto_explain', '$libdir/pg_quorum'};
$node->append_conf('postgresql.conf', q{shared_preload_libraries = ''});
$node->refuses("then it refuses to $_", "ALTER SYSTEM $_", '22023', qr/must contain pg_quorum/)
  foreach 'RESET shared_preload_libraries', 'SET shared_preload_libraries TO DEFAULT', 'RESET ALL';
$node->append_conf('postgresql.conf', q{shared_preload_libraries = 'pg_quorum'});
$node->sql('ALTER SYSTEM RESET shared_preload_libraries');

damage_identity_and_restart($node);
attracts_nobody($node, 'a node that is stuck at its start attracts none');
is(as_client($node, 'dbname=own target_session_attrs=read-write', 'SELECT 1'), 1, 'except in its local database');

$leader->refuses('the leader cannot rejoin', rejoin_call($leader, $third), '55000', qr/HINT: .*transfer_leadership/);
$node->refuses('a rejoin in a block', 'BEGIN; ' . rejoin_call($node, $third), '25001', qr/transaction block/);
$node->refuses('a rejoin under the name of another member', rejoin_call($node, $third) =~ s/'n\d'/'${\ $third->name}'/r,
	'42710', qr/same name or conninfo/);
interrupt_rejoin($node, $leader);
$node->restart;
attracts_nobody($node, 'nor does one whose rejoin was interrupted, after a restart');
foreach my $database ('postgres', 'shop')
{
	my $local_reads = "dbname=$database options=-cquorum.read_consistency=local";
	like(as_client($node, $local_reads, 'INSERT INTO payment VALUES (-1)'), qr/25006: .*rejoining.*not committed/,
		"it refuses a direct write in $database");
	like(as_client($node, "dbname=$database", 'TABLE payment'), qr/25006: .*lacks its latest commits/, 'and a read');
	is(as_client($node, $local_reads, 'TABLE payment'), 1, 'unless old rows are asked for');
}
is($node->sql('SELECT node_name IS NULL FROM quorum.status'), 't', 'its status can be read');
command_like([ 'pg_dump', $node->connstr('postgres') ], qr/^COPY public.payment .*\n1$/m, 'and its rows can be saved');
$leader->sql('INSERT INTO payment VALUES (2)', dbname => $_) foreach 'postgres', 'shop';
$node->sql(rejoin_call($node, $third), timeout => 180);
$cluster->all_show_in($_, 'SELECT sum(id) FROM payment', 3, "a second call completes the rejoin of $_") foreach 'postgres', 'shop';
$cluster->assert_same_databases;
is($node->sql(q{SELECT datname FROM pg_database WHERE datname LIKE '%shop%'}), 'shop', 'no old copy stays beside it');
attracts_nobody($node, 'the node is a follower again');
$cluster->switch_over($node);
is(as_client($node, 'dbname=shop target_session_attrs=read-write', 'INSERT INTO payment VALUES (3)'), '', 'and can take over');

# The primary leaves by force, so no failover has ended its sessions.
my $pooled = WaitingSession->new($node, dbname => 'shop');
$pooled->run('SELECT 1');
$node->refuses('a member cannot be released', 'SELECT quorum.release_server()', '55000', qr/has not left/);
like($node->query('SELECT quorum.leave_cluster(force => true)', timeout => 120)->{stderr}, qr/HINT: .*quorum\.release_server/,
	'the primary leaves, and is told how to be released');
$node->{outside} = 1;
$pooled->send('INSERT INTO payment VALUES (-2)');
like($pooled->outcome, qr/^(?:57P01|lost)$/, 'its sessions are terminated');
$pooled->finish;
attracts_nobody($node, 'a server that has left attracts none');
$node->restart;
attracts_nobody($node, 'nor after a restart');
is(as_client($node, 'dbname=own target_session_attrs=read-write', 'SELECT 1'), 1, 'except in its local database');
QuorumCluster::wait_until('the triggers to go',
	sub { $node->sql(q{SELECT to_regnamespace('quorum') IS NULL}, dbname => 'shop') eq 't' }, 90);
is(as_client($node, "dbname=$_", 'INSERT INTO payment VALUES (4)'), '', "a direct client writes in $_") foreach 'postgres', 'shop';
my $direct = WaitingSession->new($node, dbname => 'shop');
is($direct->run('SHOW in_hot_standby'), 'on', 'a direct session is passed over too');
$node->sql('SELECT quorum.release_server()');
is($direct->run('SHOW in_hot_standby'), 'off', 'until the server is released');
$direct->finish;
is(attracts($node, $_), 'libpq pgx pgpool pooler', "then it attracts every client of $_") foreach 'postgres', 'shop';
$cluster->skip_final_comparison('the others have not elected a leader yet');
$cluster->cleanup;

# ---- marked tables, in multi-primary mode ----

$cluster = QuorumCluster->new(nodes => [qw(m1 m2 m3)], conf => "fsync = off\nquorum.election_timeout = 10s");
$leader = $cluster->wait_for_leader;
($node, $third) = $cluster->followers;
$_->sql('CREATE ROLE web LOGIN; CREATE TABLE own (id int); GRANT ALL ON own TO web') foreach $cluster->nodes;
$leader->sql(q{CREATE TABLE marked (id int PRIMARY KEY); GRANT ALL ON marked TO web; INSERT INTO marked VALUES (1);
	SELECT quorum.replicate('marked')});
$cluster->wait_applied;
my $host_list = 'dbname=postgres target_session_attrs=read-write';

interrupt_rejoin($node, $leader);
is(as_client($node, $host_list, 'INSERT INTO own VALUES (1)'), '', 'local work goes on during a rejoin');
$node->refuses("but not $_", $_, '25006', qr/rejoining/) foreach 'INSERT INTO marked VALUES (-1)', 'TRUNCATE marked',
  'TABLE marked';
$node->sql(rejoin_call($node, $third), timeout => 120);
$node->sql('INSERT INTO marked VALUES (2)');

damage_identity_and_restart($node);
is(as_client($node, $host_list, 'INSERT INTO own VALUES (2)'), '', 'and on a node that is stuck');
$node->sql(rejoin_call($node, $third), timeout => 120);
$cluster->all_show('SELECT sum(id) FROM marked', 3, 'one call replaces a node that is still a member');
is($leader->sql('SELECT count(*) FROM quorum.nodes WHERE is_voter'), 3, 'which votes again');

$node->sql('SELECT quorum.leave_cluster()', timeout => 120);
$node->{outside} = 1;
is(as_client($node, $host_list, 'INSERT INTO own VALUES (3)'), '', 'a server that leaves needs no release');
is(as_client($node, $host_list, 'INSERT INTO marked VALUES (-1)'), '', 'and its tables are ordinary');

# The catalogs no longer say what was replicated.
my $REJOINING = qr/25006: .*rejoining.*not committed/;
my $LOCAL_READS = "$host_list options=-cquorum.read_consistency=local";
interrupt_rejoin($node, $leader);
like(as_client($node, $LOCAL_READS, 'INSERT INTO marked VALUES (-2)'), $REJOINING, 'a rejoin after a leave refuses writes');
is(as_client($node, $host_list, 'INSERT INTO own VALUES (4)'), '', 'but not to local tables');
$node->sql("$LOCAL DROP TABLE marked; CREATE TABLE marked (id int PRIMARY KEY); GRANT ALL ON marked TO web");
interrupt_rejoin($node, $leader);
like(as_client($node, $LOCAL_READS, 'INSERT INTO marked VALUES (-3)'), $REJOINING, 'also to a table that was created again');
$node->sql('SELECT quorum.release_server()');
is(as_client($node, $host_list, 'INSERT INTO marked VALUES (-4)'), '', 'a release abandons the rejoin');
interrupt_rejoin($node, $leader);
like(as_client($node, $LOCAL_READS, 'INSERT INTO marked VALUES (-5)'), $REJOINING, 'a rejoin after a release refuses writes');
$node->sql(rejoin_call($node, $third), timeout => 120);
is(as_client($node, $host_list, 'INSERT INTO own VALUES (5); SELECT sum(id) FROM marked'), 3, 'until it is complete');
$node->sql('SELECT quorum.leave_cluster()', timeout => 120);

$node->sql(sprintf(q{SELECT quorum.create_cluster('alone', '%s', 'leader')}, $node->peer_conninfo), timeout => 60);
$third->refuses('a rejoin through another cluster', rejoin_call($third, $node), '55000', qr/running member of another cluster/);

# As after pg_upgrade without the directory, or on a restored backup.
$node->sql(q{CREATE TABLE kept (id int PRIMARY KEY); SELECT quorum.replicate('kept')});
QuorumCluster::wait_until('the mode to be recorded', sub { $node->sql('TABLE quorum.write_mode') eq 'leader' });
$node->stop('fast');
rename($node->data_dir . '/pg_quorum', $node->data_dir . '/elsewhere') or die "rename: $!";
$node->start;
like(as_client($node, $host_list, 'SELECT 1'), qr/session is read-only/, 'a primary that has lost its directory is passed over');
is($node->sql('SELECT pg_is_in_recovery()'), 't', 'also by Pgpool-II');
my $founder = WaitingSession->new($node);
$founder->run('SELECT pg_advisory_lock(1)');
$founder->run(sprintf(q{SELECT quorum.create_cluster_from_backup('alone', '%s')}, $node->peer_conninfo));
is($founder->run('INSERT INTO kept VALUES (1); SHOW in_hot_standby'), 'off', 'the session that founds a cluster there can write');
$founder->finish;
$node->sql('SELECT quorum.leave_cluster()', timeout => 120);
is(as_client($node, $host_list, 'SELECT 1'), 1, 'the last member needs no release');

done_testing();
