# Tier: extra
# Apply waits for a client's REINDEX CONCURRENTLY, and that waits for apply in turn.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, database => 1, writes => 'any', conf => <<'CONF');
fsync = off
quorum.election_timeout = 10s
quorum.lock_grace_period = 100ms
log_lock_waits = on
CONF
my $writer = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$writer->sql(q{CREATE TABLE t (id int PRIMARY KEY, u int UNIQUE DEFERRABLE); INSERT INTO t VALUES (1, 1), (2, 2);
	CREATE FUNCTION picky(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
		IF (pg_stat_file('picky', true)).size = 0 AND current_setting('test.called', true) = 'yes' THEN RAISE 'no'; END IF;
		PERFORM set_config('test.called', 'yes', true);
		RETURN i; END $$;
	CREATE TABLE p (i int PRIMARY KEY); CREATE INDEX of_picky ON p (picky(i))});
$cluster->wait_for_index_builder($node);

my $picky = $node->data_dir . '/picky';
my $frozen;
END { kill('CONT', $frozen) if $frozen; }

# REINDEX is frozen before it swaps the indexes.  Its new index is maintained by then, and rejects a row
# of the statement.  So apply waits for the lock on that index.  Returns the outcome of REINDEX.
sub reindex_against
{
	my ($index, $statement, $deadlock_timeout, $when_apply_waits) = @_;
	my ($snapshot, $reindex) = map { WaitingSession->new($node) } 1 .. 2;
	$snapshot->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$reindex->run("SET deadlock_timeout = '$deadlock_timeout'");
	$reindex->send("REINDEX INDEX CONCURRENTLY $index");
	QuorumCluster::wait_until('REINDEX to wait', sub {
		$node->sql(q{SELECT count(*) FROM pg_stat_progress_create_index JOIN pg_stat_activity USING (pid)
			WHERE phase = 'waiting for old snapshots' AND wait_event = 'virtualxid' AND current_locker_pid = } . $snapshot->backend_pid);
	}, 120);

	# Older minor releases, such as 15.18, build the copy of a deferrable index as an immediate one.
	$node->sql("SET quorum.ddl = 'local'; UPDATE pg_index SET indimmediate = true WHERE indexrelid = '${index}_ccnew'::regclass");
	kill('STOP', $frozen = $reindex->backend_pid);
	$snapshot->run('COMMIT');
	$writer->sql($statement, timeout => 120);
	QuorumCluster::wait_until('apply to wait', sub {
		$node->sql(q{SET quorum.read_consistency = local; SELECT count(*) FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND NOT granted});
	}, 120);
	$when_apply_waits->();
	kill('CONT', $frozen);
	undef $frozen;
	my $outcome = $reindex->outcome;
	$_->finish foreach $snapshot, $reindex;
	$cluster->wait_applied;
	return $outcome;
}

sub state_of { return $node->sql("SELECT indisvalid, indisready, indislive FROM pg_index WHERE indexrelid = '$_[0]'::regclass"); }

# Apply waits for maintenance, but not for a transaction that has gone on after a failed one.
my $client = WaitingSession->new($node);
$client->run(q{BEGIN; DO 'BEGIN CREATE INDEX ON missing (i); EXCEPTION WHEN undefined_table THEN END';
	SELECT FROM t WHERE id = 1 FOR UPDATE});
$writer->sql('UPDATE t SET u = u WHERE id = 1');
ok($node->query('SELECT FROM t', timeout => 30)->{ok}, 'a failed CREATE INDEX does not protect its transaction');
$client->finish;

# Apply queues behind VACUUM FULL, that behind REINDEX, and that waits for a transaction which waits for apply.
foreach my $case ([ 'committing', 'BEGIN ISOLATION LEVEL REPEATABLE READ; INSERT INTO p VALUES (100)', 'COMMIT' ],
	[ 'reading', 'BEGIN; DECLARE c CURSOR FOR SELECT 1', 'SELECT FROM p' ])
{
	my ($doing, $beginning, $statement) = @$case;
	my ($unrelated, $reindex, $vacuum) = map { WaitingSession->new($node) } 1 .. 3;
	my $await_waiters = sub {
		my ($count) = @_;
		QuorumCluster::wait_until("$count lock waits", sub {
			$node->sql('SET quorum.read_consistency = local; SELECT count(*) FROM pg_locks WHERE NOT granted') == $count });
	};
	$unrelated->run($beginning);
	$reindex->send('REINDEX INDEX CONCURRENTLY t_pkey');
	$await_waiters->(1);
	$vacuum->send('VACUUM FULL t');
	$await_waiters->(2);
	kill('STOP', $frozen = $node->sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum lock watcher'}));
	$writer->sql('UPDATE t SET u = u WHERE id = 1');
	$await_waiters->(3);
	$unrelated->send($statement);
	$unrelated->wait_until_waiting_or_done;
	QuorumCluster::wait_until('the commit to be chosen', sub { $writer->sql('SELECT count(*) FROM p') == 1 });
	kill('CONT', $frozen);
	undef $frozen;
	is($unrelated->outcome, '00000', "a $doing transaction is not the victim of a deadlock with maintenance");
	is($vacuum->outcome, '40001', 'the maintenance that blocks apply is');
	$unrelated->run('ROLLBACK');
	is($reindex->outcome, '00000', 'and the other one finishes');
	$_->finish foreach $unrelated, $reindex, $vacuum;
}

# A resync holds catalog locks while its pg_dump logs in, which would queue behind VACUUM FULL.  And it needs the table
# of a REINDEX that waits for its snapshot.  The lock on pg_shdescription holds it up in pg_dumpall, which runs first.
foreach my $statement ('VACUUM FULL pg_authid', 'REINDEX INDEX CONCURRENTLY t_pkey')
{
	my ($holder, $resync, $maintenance) = map { WaitingSession->new($node) } 1 .. 3;
	my $waiters = 'SELECT count(*) FROM pg_locks WHERE NOT granted';
	$holder->run(q{SET quorum.read_consistency = local; BEGIN; SET LOCAL quorum.ddl = 'local'; LOCK pg_shdescription});
	$resync->send('SELECT quorum.resync()');
	QuorumCluster::wait_until('pg_dumpall to wait', sub { $holder->run($waiters) == 1 });

	# The resync goes on without its caller, for whose snapshot REINDEX would wait too.
	$holder->run('SELECT pg_cancel_backend(' . $resync->backend_pid . ')');
	$resync->outcome;
	$maintenance->run(q{SET deadlock_timeout = '1h'});
	$maintenance->send($statement);
	QuorumCluster::wait_until("$statement to wait", sub { $maintenance->is_done || $holder->run($waiters) >= 2 });
	$holder->run('COMMIT');
	is($maintenance->outcome, '40001', "$statement gives way to a resync");
	QuorumCluster::wait_until('the resync to end', sub { $node->sql('SELECT phase FROM quorum.snapshot_progress') eq 'done' });
	$_->finish foreach $holder, $resync, $maintenance;
	$cluster->wait_applied;
}
$node->sql('DROP INDEX IF EXISTS t_pkey_ccnew');

# The server looks for a deadlock only once, so it finds none that forms later.
sub wait_for_check { return QuorumCluster::wait_until('the check', sub { slurp_file($node->logfile) =~ /still waiting for AccessExcl/ }); }
is(reindex_against('t_u_key', 'UPDATE t SET u = 3 - u', '1h', \&wait_for_check), '00000', 'apply gives way, and REINDEX finishes');
is($node->sql('SELECT u FROM t ORDER BY id'), "2\n1", 'the entry is applied');
is(state_of('t_u_key'), 't|t|t', 'the index is valid');

# Within the grace period the client finds the deadlock, after the swap.  Only the new index rejects the row, and only once.
$node->sql(q{ALTER SYSTEM SET quorum.lock_grace_period = '10min'});
$node->restart;
$cluster->wait_for_leader;
$cluster->wait_applied;
append_to_file($picky, '');
is(reindex_against('of_picky', 'INSERT INTO p VALUES (1)', '10ms', sub { unlink $picky }), '40P01', 'REINDEX fails');
is(state_of('of_picky'), 't|t|t', 'apply does not take the index that was swapped in for a leftover');

done_testing();
