# Tier: extra
# The log can depend on a process that waits for a lock without a timer.  A session in its way must not
# stop the node for ever, least of all one that is itself waiting for the log.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = 10s\nquorum.lock_grace_period = 200ms\nmax_prepared_transactions = 2\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql('CREATE TABLE t (id int PRIMARY KEY)');
$cluster->wait_applied;

# Every process reads this catalog when it connects.
{
	my ($holder, $vacuum, $observer) = map { WaitingSession->new($follower) } 1 .. 3;
	my $apply_pid = $follower->worker_pid('apply');
	$holder->run('BEGIN; SELECT FROM pg_db_role_setting');
	$vacuum->send('SET default_transaction_read_only = off; VACUUM FULL pg_db_role_setting');
	QuorumCluster::wait_until('VACUUM to wait',
		sub { $vacuum->is_done || $observer->run('SELECT count(*) FROM pg_locks WHERE NOT granted') > 0 }, 60);
	$observer->run("SELECT pg_terminate_backend($apply_pid)");
	is($vacuum->outcome, '00000', 'the transaction that keeps a worker from connecting is aborted');
	$holder->send('COMMIT');
	is($holder->outcome, '40001', 'with a serialization failure');

	$apply_pid = $follower->worker_pid('apply');
	$holder->run(q{BEGIN; SELECT FROM pg_db_role_setting; PREPARE TRANSACTION 'p'});
	$vacuum->send('VACUUM FULL pg_db_role_setting');
	QuorumCluster::wait_until('VACUUM to wait again',
		sub { $vacuum->is_done || $observer->run('SELECT count(*) FROM pg_locks WHERE NOT granted') > 0 }, 60);
	$observer->run("SELECT pg_terminate_backend($apply_pid)");
	is($vacuum->outcome, '40001', 'if that transaction cannot be aborted, VACUUM is');
	$holder->run(q{ROLLBACK PREPARED 'p'});
}

# A commit records its position after it has been given its turn.
{
	my $holder = WaitingSession->new($leader);
	$holder->run('BEGIN; LOCK quorum.position, quorum.position_ring IN SHARE MODE');
	ok($leader->query('INSERT INTO t VALUES (1)')->{ok}, 'a commit gets past a lock on the position');
	$holder->send('COMMIT');
	is($holder->outcome, '40001', 'whose holder is aborted');
}

is($follower->sql('SELECT id FROM t'), 1, 'the follower applies');

# Apply waits for maintenance.  In a pipeline the locks stay until Sync, after any number of statements.
foreach my $next (undef, 'SELECT count(*) FROM t')
{
	my $client = WireClient->new($follower);
	$client->query('SET default_transaction_read_only = off');
	$client->parse('REINDEX TABLE t')->bind->execute->flush->wait_for('C');
	$leader->sql('INSERT INTO t SELECT max(id) + 1 FROM t');
	$client->parse($next)->bind->execute->flush if $next;
	$cluster->wait_applied;
	is($client->sync, '40001 I', 'a pipeline that ' . ($next ? 'goes on' : 'is silent') . ' after REINDEX is aborted');
	$client->close;
}

# The report of a blocker must end with the wait, even if apply finishes no transaction afterwards.
{
	my $maintenance = WaitingSession->new($follower);
	my $last_error = sub { $follower->sql('SELECT last_error FROM quorum.status') };
	$leader->sql(q{CREATE FUNCTION slow(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_sleep(current_setting(''test.seconds'', true)::int); RETURN $1; END';
		CREATE INDEX t_slow ON t (slow(id))});
	$cluster->wait_applied;
	$maintenance->run('SET default_transaction_read_only = off; SET test.seconds = 600');
	$maintenance->send('REINDEX INDEX t_slow');
	my $sleeper = q{FROM pg_stat_activity WHERE wait_event = 'PgSleep'};
	QuorumCluster::wait_until('REINDEX to run', sub { $follower->sql("SELECT count(*) $sleeper") });
	$leader->sql('INSERT INTO t SELECT max(id) + 1 FROM t');
	QuorumCluster::wait_until('the report', sub { $last_error->() =~ /rebuilds a table or an index/ });
	$follower->without_apply(sub {
		$follower->sql("SELECT pg_cancel_backend(pid) $sleeper");
		QuorumCluster::wait_until('the report to end', sub { $last_error->() eq '' }, 30);
	});
	is($maintenance->outcome, '57014', 'last_error does not name maintenance that has ended');
}

done_testing();
