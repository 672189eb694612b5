# Tier: extra
# A server protects its local tables with a synchronous standby.  The standby follows mixed transactions.  While
# it is away, their COMMIT waits, but reads of marked tables and the other servers' writes do not.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => "quorum.election_timeout = 10s\nwal_level = replica\n");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$cluster->wait_for_newest_log_format;
$leader->sql(q{CREATE TABLE account (id int PRIMARY KEY, n int); SELECT quorum.replicate('account');
	INSERT INTO account VALUES (1, 0), (2, 0)});
$cluster->wait_applied;
$node->sql('CREATE TABLE audit (id int)');

$node->backup('base');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($node, 'base', has_streaming => 1);
$standby->start;
$node->sql(q{ALTER SYSTEM SET synchronous_standby_names = 'standby'; SELECT pg_reload_conf()});
QuorumCluster::wait_until('the standby', sub {
	$node->sql(q{SELECT sync_state FROM pg_stat_replication WHERE application_name = 'standby'}) eq 'sync' });

sub mixed { my ($id) = @_; return "UPDATE account SET n = n + 1 WHERE id = 1; INSERT INTO audit VALUES ($id)"; }

my $STATE = 'SELECT (SELECT n FROM account WHERE id = 1), array_agg(id ORDER BY id) FROM audit';
my $session = WaitingSession->new($node);
$session->run('BEGIN; SET LOCAL synchronous_commit = remote_apply; ' . mixed(1) . '; COMMIT');
is($standby->safe_psql('postgres', "SET quorum.read_consistency = local; $STATE"), '1|{1}', 'the standby follows');

sub wait_for_standby_wait
{
	my $query = 'SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $session->backend_pid;
	QuorumCluster::wait_until('the wait for the standby', sub { $node->sql($query) eq 'SyncRep' });
	return;
}

sub commit_and_wait
{
	my ($statements) = @_;
	$session->run("BEGIN; $statements");
	$session->send('COMMIT');
	wait_for_standby_wait();
	return;
}

# ---- the standby goes away between PREPARE and COMMIT PREPARED

$session->run('BEGIN; ' . mixed(2));
$node->without_apply(sub {
	$leader->sql('INSERT INTO account VALUES (3, 0)');
	$session->send('COMMIT');
	$session->wait_until_waiting;
	$standby->stop;
});
wait_for_standby_wait();
is($node->sql($STATE, timeout => 20), '2|{1,2}', 'a COMMIT waits for the standby, and reads go on');
$standby->start;
is($session->outcome, '00000', 'until it is back');

# ---- it is away before

$standby->stop;
commit_and_wait(mixed(3));
is($node->sql($STATE, timeout => 20), '2|{1,2}', 'a transaction that the standby lacks is not visible');
$node->sql('SELECT pg_cancel_backend(' . $session->backend_pid . ')');
is($session->outcome, '57014', 'a cancel rolls it back');
unlike($session->error, qr/already committed/, 'and nothing claims otherwise');

commit_and_wait(mixed(4));
$leader->sql('UPDATE account SET n = n + 10 WHERE id = 1');
is($session->outcome, '40001', "so does another server's write to its row");
is($node->sql($STATE, timeout => 20), '12|{1,2}', 'which is applied');

commit_and_wait('ALTER TABLE account ADD note text');
is($node->sql('SELECT count(*) FROM quorum.tables', timeout => 20), 1, 'DDL waits for the standby after its turn too');
is($node->sql('SELECT count(*) FROM pg_prepared_xacts'), 0, 'nothing is left prepared');
$standby->start;
is($session->outcome, '00000', 'the DDL returns with the standby');

$session->finish;
$node->sql('ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()');
$standby->stop;
done_testing();
