# Tier: extra
# A migration of marked tables waits for the other servers' transactions, and their writes wait for a local one.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables',
	conf => "fsync = off\nquorum.election_timeout = 10s\nquorum.lock_grace_period = 200ms\n");
$cluster->wait_for_newest_log_format;
my $origin = $cluster->wait_for_leader;
my ($other) = $cluster->followers;
$origin->sql('CREATE TABLE plan (id int PRIMARY KEY, n int); INSERT INTO plan VALUES (1, 0), (2, 0);
	CREATE TABLE flag (id int PRIMARY KEY, v text)');
$origin->replicate(qw(plan flag));
$cluster->wait_applied;
$other->sql('CREATE TABLE invoice (plan int REFERENCES plan); INSERT INTO invoice VALUES (1)');
my ($migration, $work) = map { WaitingSession->new($_) } $origin, $other;

sub outcome_of { my ($session, $sql) = @_; $session->send($sql); return $session->outcome; }

# Until the local work has blocked a process for so many seconds.  One second is well beyond the grace period.
sub await_blocking
{
	my ($seconds) = @_;
	my $pid = $work->backend_pid;
	QuorumCluster::wait_until("process $pid to block another", sub {
		return $other->sql("SELECT count(*) FROM pg_locks WHERE NOT granted AND $pid = ANY (pg_blocking_pids(pid))
			AND waitstart < now() - interval '$seconds s'");
	}, 30);
	return;
}

sub both_succeed
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(outcome_of($work, 'COMMIT') . ' ' . $migration->outcome, '00000 00000', $name)
	  or diag($work->error, $migration->error);
	return $cluster->wait_applied;
}

sub migrations_wait
{
	my ($mode) = @_;
	foreach my $case ([ 'plan', "ADD ${mode}_column int" ], [ 'invoice', 'ALTER id TYPE bigint' ])
	{
		my ($table, $change) = @$case;
		$work->run("BEGIN; TABLE $table");
		$origin->refuses("$mode: $change ends at its lock_timeout", "SET lock_timeout = '1s'; ALTER TABLE plan $change",
			'55P03', qr/"${\ $other->name}"/);
		$migration->send("ALTER TABLE plan $change");
		await_blocking(0);
		$origin->sql('UPDATE plan SET n = id');
		$cluster->all_show('SELECT max(n) FROM plan', 2, "$mode: all servers use the table while the migration waits");
		both_succeed("$mode: it waits for a reader of $table");
	}

	# This reader is met only by the confirmation, and for longer than COMMIT waits for a slow replica.
	$migration->run('BEGIN; ALTER TABLE plan ALTER id TYPE int');
	$work->run('BEGIN; TABLE invoice');
	is(outcome_of($migration, q{SET LOCAL lock_timeout = '500ms'; COMMIT}), '55P03', "$mode: COMMIT ends at its lock_timeout");
	is(outcome_of($work, 'COMMIT'), '00000', "$mode: and the reader survives");
	$migration->run('BEGIN; ALTER TABLE plan ALTER id TYPE int');
	$work->run('BEGIN; TABLE invoice');
	$migration->send('COMMIT');
	await_blocking(4);
	return both_succeed("$mode: COMMIT waits for a reader that began after the statement");
}

# ---- uncommitted DDL
migrations_wait('any');

$work->run('BEGIN; TABLE plan');
$migration->run('BEGIN; ALTER TABLE flag ADD a int');
$migration->send('ALTER TABLE plan ADD a int');
await_blocking(1);
both_succeed('a later statement of a migration waits too');
$migration->run('COMMIT');

# The apply worker misses the request to pin the table, so its next row queues after the migration.
$cluster->wait_applied;
$work->run('BEGIN; TABLE plan');
$migration->run('BEGIN; ALTER TABLE flag DROP a');
my $apply = $other->worker_pid('apply');
$other->stop_at_rest($apply);
$origin->sql('UPDATE plan SET n = 3');
$migration->send('ALTER TABLE plan DROP a');
await_blocking(0);
kill 'CONT', $apply;
$cluster->wait_applied;
both_succeed('the log does not wait with the migration');
$migration->run('COMMIT');

$_->sql('CREATE TABLE rate (id int PRIMARY KEY)') foreach $origin, $other;
$work->run('BEGIN; DELETE FROM rate');
$migration->send(q{SELECT quorum.replicate('rate')});
await_blocking(1);
both_succeed('marking waits for a writer of a copy');

# ---- deadlocks
foreach my $case ([ 'TABLE plan', 'its lock' ], [ 'TABLE rate', 'the log' ])
{
	$migration->run('BEGIN; SELECT pg_sleep(0.3); ALTER TABLE plan ALTER id TYPE bigint');
	$work->run('BEGIN; TABLE invoice');
	$migration->send('COMMIT');
	await_blocking(0);

	# Only a dry run holds up the log.
	QuorumCluster::wait_until('the dry run', sub { $other->sql(q{
		SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'quorum ahead';
		SELECT count(*) FROM pg_stat_activity WHERE query ~ '^dry run' AND wait_event_type = 'Lock'}) =~ /1/ })
	  if $case->[1] eq 'the log';
	$origin->sql('INSERT INTO rate SELECT count(*) FROM rate');
	like(outcome_of($work, $case->[0]), qr/^40(?:001|P01)$/, "a transaction that blocks a migration and waits for $case->[1] fails");
	is($migration->outcome, '00000', 'and the migration commits');
	$work->run('ROLLBACK');
}

# The migration's second statement needs a stronger lock, while a reader of the table waits for that of the first.
$migration->run('BEGIN; CREATE UNIQUE INDEX ON plan (n, id)');
$work->run('BEGIN; TABLE plan');
$work->send('UPDATE plan SET n = 0');
QuorumCluster::wait_until('the update to wait',
	sub { $other->sql('SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = ' . $work->backend_pid) });
is(outcome_of($migration, 'ALTER TABLE plan ADD b int'), '40P01', 'a lock upgrade that deadlocks fails, as on one server');
$migration->run('ROLLBACK');
is($work->outcome . ' ' . outcome_of($work, 'COMMIT'), '00000 00000', 'and the other transaction commits');

# ---- a server that lags catches up before it locks the others' tables, which its resync would have to read
$cluster->wait_applied;
$other->without_apply(sub {
	$origin->sql('UPDATE plan SET n = n + 1');
	$work->send('ALTER TABLE plan ALTER n SET DEFAULT 7');
	QuorumCluster::wait_until('the migration to ask the others', sub { $origin->sql(q{SELECT count(*) FROM pg_stat_activity
		WHERE query ~ '^SELECT quorum.hold_tables' AND state = 'idle in transaction' AND now() - state_change > '1s'}) });
	is($origin->sqlstate('SET lock_timeout = 100; TABLE plan'), '', 'a migration on a lagging server blocks no reader');
});
is($work->outcome, '00000', 'and commits when that server has caught up');

# ---- TRUNCATE of a table that is too large to be emptied row by row otherwise
$other->sql('ALTER TABLE flag SET (fillfactor = 10)');
$origin->sql(q{INSERT INTO flag SELECT generate_series(1, 1500), repeat('x', 500)});
$work->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM flag');
$origin->sql('TRUNCATE flag');
$cluster->all_show('SELECT count(*) FROM flag', 0, 'TRUNCATE does not wait for a reader');
is($work->run('SELECT count(*) FROM flag; COMMIT'), 1500, 'which keeps its snapshot');

$other->sql('ALTER TABLE flag SET (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1)');
$other->sql($_) foreach 'ALTER SYSTEM SET autovacuum_naptime = 1', 'SELECT pg_reload_conf()';
QuorumCluster::wait_until('autovacuum', sub {
	$other->sql(q{SELECT count(*) FROM pg_stat_progress_vacuum WHERE relid = 'flag'::regclass}) });
$origin->sql('TRUNCATE flag');
$cluster->wait_applied;
is($other->sql(q{SELECT pg_relation_size('flag')}), 0, 'autovacuum gives way to TRUNCATE');

# ---- a local foreign key; the CHECK stands for the size of the table, and takes until the gate opens
$other->sql(<<'SQL');
CREATE SEQUENCE gate;
CREATE FUNCTION slow() RETURNS bool LANGUAGE plpgsql AS
	'BEGIN WHILE (SELECT last_value FROM gate) = 1 LOOP PERFORM pg_sleep(0.02); END LOOP; RETURN true; END';
CREATE TABLE bill AS SELECT 1 AS plan;
SQL

# Returns the SQLSTATE of the first error, or nothing.
sub beside_write
{
	my ($sql) = @_;
	$other->sql(q{SELECT setval('gate', 1)});
	$work->send($sql);
	QuorumCluster::wait_until('the check', sub { $other->sql(q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}) });
	$origin->sql('UPDATE plan SET n = n + 1');
	await_blocking(1);
	$other->sql(q{SELECT setval('gate', 2)});
	$work->outcome;
	$cluster->wait_applied;
	return $work->error =~ /ERROR: +(\w+)/ ? $1 : '';
}

my $add_key = 'ALTER TABLE bill ADD FOREIGN KEY (plan) REFERENCES plan, ADD CHECK (slow() AND plan > 0)';
is(beside_write($add_key), '', 'a local key is added beside a remote write');
is(beside_write("BEGIN; $add_key; CREATE INDEX ON bill (plan); $add_key; INSERT INTO bill VALUES (NULL); COMMIT"), '',
	'also in a transaction block');
is(beside_write('ALTER TABLE bill ALTER plan TYPE bigint'), '', 'and is checked again for a new type');
is(beside_write("BEGIN; $add_key; TABLE rate; ROLLBACK"), '40001', 'a transaction that then needs the log fails');
beside_write("BEGIN; $add_key");
is(outcome_of($work, 'COMMIT'), '40001', 'and one that is left idle does not hold up the log');
$other->sql('DROP TABLE bill');

# ---- a deadlock at a server's schema change lock, after the other party has made its only check
my ($n1, $n2) = $cluster->nodes;
$_->sql('CREATE TABLE copy (id int PRIMARY KEY)') foreach $n1, $n2;
my ($waiter, $marker) = map { WaitingSession->new($_) } $n1, $n2;
$marker->run(q{BEGIN; SELECT quorum.replicate('copy')});
$waiter->run(q{BEGIN; SET LOCAL deadlock_timeout = '1h'; ALTER TABLE flag ADD x int});
$waiter->send('LOCK copy');
$n1->poll_query_until('postgres', 'SELECT count(*) > 0 FROM pg_locks WHERE NOT granted AND pid = ' . $waiter->backend_pid);
is(outcome_of($marker, q{SET LOCAL statement_timeout = '30s'; ALTER TABLE plan ADD x int}), '40P01', 'the deadlock is found');
$marker->run('ROLLBACK');
is($waiter->outcome, '00000', 'and the other migration goes on');
$waiter->run('ROLLBACK');
$_->finish foreach $waiter, $marker;

# ---- single-primary mode
$cluster->set_writes('leader');
$_->finish foreach $migration, $work;
($migration, $work) = map { WaitingSession->new($_) } $origin, $other;
migrations_wait('leader');

done_testing();
