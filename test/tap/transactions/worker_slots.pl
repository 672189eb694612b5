# Tier: extra
# With few worker slots, long work waits for a slot and the log does not.  There are three: one for
# apply, and two for streaming.  failover_during_restore.pl has a slot whose writer falls silent.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use ReplicaGate;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'server', nodes => 3,
	conf => "max_worker_processes = 9\nquorum.election_timeout = 10s\nquorum.check_interval = 0\nautovacuum = off\n");
my $leader = $cluster->wait_for_leader;
my @followers = $cluster->followers;

$leader->sql("$ReplicaGate::FUNCTION; CREATE ROLE tenant; GRANT CREATE ON SCHEMA public TO tenant");
$leader->sql(q{SET ROLE tenant;
	CREATE TABLE gated (n int, v text, id serial); CREATE INDEX ON gated (gate('load', n));
	CREATE TABLE plain (n int, v text); CREATE TABLE shared AS SELECT 0 AS n; ALTER TABLE shared ADD PRIMARY KEY (n);
	CREATE TABLE report WITH (parallel_workers = 8) AS SELECT generate_series(1, 5000) AS n});
$leader->sql('CREATE DATABASE other', timeout => 120);
$leader->sql('CREATE TABLE plain (n int, v text); CREATE SCHEMA old_name', dbname => 'other');

# 5 MB are more than 16 chunks, so COMMIT waits for a replica however quick the statement was.
sub load { my ($table) = @_; return "INSERT INTO $table SELECT g, repeat('x', 1000) FROM generate_series(1, 5000) AS g"; }

sub start
{
	my ($sql, $node) = @_;
	my $session = WaitingSession->new($node // $leader);
	$session->run('SET ROLE tenant');
	$session->send($sql);
	return $session;
}

my $written = 0;

sub log_goes_on
{
	my ($name) = @_;
	$leader->sql('INSERT INTO plain VALUES (0)', dbname => 'other');
	$written++;
	return is(join(' ', map { $_->sql('SELECT count(*) FROM plain WHERE n = 0', dbname => 'other', timeout => 60) } @followers),
		"$written $written", $name);
}

# Returns when both replicas have queued what $action has started.
sub queued
{
	my ($action) = @_;
	my @offsets = map { -s $_->logfile } @followers;
	my $result = $action->();
	$followers[$_]->wait_for_log(qr/is waiting for a worker slot/, $offsets[$_]) foreach 0, 1;
	return $result;
}

# ---- a parallel query that asks for all slots
$cluster->wait_applied;
$followers[0]->sql(q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity
	WHERE backend_type IN ('quorum database worker', 'quorum ahead')});
ReplicaGate::shut('report', $followers[0]);
my $report = start(q{SET max_parallel_workers = 8; SET max_parallel_workers_per_gather = 8; SET parallel_setup_cost = 0;
	SET parallel_tuple_cost = 0; SET cpu_operator_cost = 1000;
	SELECT sum(gate('report', n)) FROM report}, $followers[0]);
QuorumCluster::wait_until('the query to run',
	sub { $followers[0]->sql(q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}) });
log_goes_on('a parallel query leaves a slot for apply');
ReplicaGate::lift('report', $followers[0]);
is($report->outcome, '00000', 'and is not canceled');
$report->run(q{SELECT 'limit ' || current_setting('max_parallel_workers')});
like($report->output, qr/limit 8/, 'its session keeps the setting');

# ---- each load has its own pace
ReplicaGate::shut('load', @followers);
my @loads = (start(load('gated')));
ReplicaGate::wait_for_sleepers(1, @followers);
$leader->sql(load('plain'), dbname => 'other', timeout => 60);
log_goes_on('a load in another database commits beside a slow one');
ok($leader->query('ALTER SCHEMA old_name RENAME TO new_name', dbname => 'other', timeout => 60)->{ok},
	'so does the rename of a schema there');
ok($leader->query(q{ALTER ROLE tenant PASSWORD 'new'}, timeout => 60)->{ok}, 'and a new password');
ok(!$loads[0]->is_done, 'while the slow load waits for the replicas, with its move of a sequence');

# ---- a rename waits for that move outside the lock queue
$leader->sql('CREATE ROLE intern');
$leader->sql('CREATE TABLE numbered (id serial)', dbname => 'other');
my $rename = WaitingSession->new($leader);
$rename->send('ALTER ROLE intern RENAME TO trainee');
QuorumCluster::wait_until('the rename to wait for the load', sub {
	$leader->sql('SELECT wait_event FROM pg_stat_activity WHERE pid = ' . $rename->backend_pid) eq 'virtualxid' });
ok($leader->query('INSERT INTO numbered DEFAULT VALUES', dbname => 'other', timeout => 60)->{ok},
	'a sequence advances while the rename of a role waits');
$leader->sql('SELECT pg_cancel_backend(' . $rename->backend_pid . ')');
is($rename->outcome, '57014', 'the rename was still waiting');

# ---- the transaction that has the last slot waits for a lock of the one that needs it
my $late = start('BEGIN; UPDATE shared SET n = n + 1');
is($late->outcome, '00000', 'a transaction locks a row');

# Rows leave before COMMIT when the next statement begins.  A replica gives them a worker only if a slot is free.
my $workers = q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND xact_start IS NOT NULL};
QuorumCluster::wait_until('a free slot', sub { !grep { $_->sql($workers) != 1 } @followers });
my $early = start('BEGIN; ' . load('plain') . '; UPDATE shared SET n = n + 1; COMMIT');
QuorumCluster::wait_until('its chunks',
	sub { $leader->sql('SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $early->backend_pid) eq 'Lock' });
$late->send(load('plain') . '; COMMIT');
is($late->outcome(120) . ' ' . $early->outcome(120), '00000 00000', 'a transaction that is still running gives up its slot');

# ---- more loads than slots
push @loads, start(load('gated'));
ReplicaGate::wait_for_sleepers(2, @followers);
my $canceled = queued(sub { start(load('plain')) });
push @loads, start(load('plain'));
$leader->sql('SELECT pg_cancel_backend(' . $canceled->backend_pid . ')');
is($canceled->outcome, '57014', 'the wait for a slot can be canceled');
$canceled->run('BEGIN; ' . load('plain'));
$canceled->send(q{SET LOCAL statement_timeout = '500ms'; COMMIT});
is($canceled->outcome, '57014', 'statement_timeout ends it too');
push @loads, start('BEGIN; CREATE TABLE migrated (); SELECT pg_sleep(0.3); COMMIT');
QuorumCluster::wait_until('the DDL to wait', sub {
	$leader->sql(q{SELECT query LIKE '%COMMIT%' AND wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = } .
		$loads[-1]->backend_pid) eq 't' });
log_goes_on('the log goes on while all slots are taken');
is(join('', map { $_->is_done } @loads), '0000', 'loads and long DDL wait for a slot');
ReplicaGate::lift('load', @followers);
is(join(' ', map { $_->outcome(120) } @loads), '00000 00000 00000 00000', 'then they all commit');
$cluster->all_show(q{SELECT (SELECT count(*) FROM gated), (SELECT count(*) FROM plain), n, to_regclass('migrated') FROM shared},
	'10000|15000|2|migrated', 'on all nodes');

$_->finish foreach $rename, $report, $late, $early, $canceled, @loads;
done_testing();
