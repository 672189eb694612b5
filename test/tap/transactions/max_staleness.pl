# Tier: extra
# quorum.max_staleness lets queries miss recent commits, but no older ones.  Writes, locks and constraints ignore it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);
use WireClient;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => 'quorum.election_timeout = 2s');
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->followers;
my $read = 'SELECT n FROM t WHERE id = 1';
my $add = 'UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n';
$leader->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, n int);
	INSERT INTO t VALUES (1, 0), (2, 0);
	SELECT quorum.replicate('t');
	SELECT quorum.try_lock('job', '1 hour');
	SELECT quorum.send('jobs', '{}')});
$cluster->wait_applied;
$follower->sql(qq{
	SET client_min_messages = error;
	CREATE FUNCTION stable_read() RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN ($read); END';
	CREATE FUNCTION volatile_read() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN ($read); END';
	CREATE FUNCTION lenient_read() RETURNS int LANGUAGE plpgsql SET quorum.max_staleness = '1h'
		AS 'BEGIN RETURN ($read); END';
	CREATE TABLE child (id int REFERENCES t DEFERRABLE);
	CREATE TABLE checked (n int CHECK (n <= volatile_read()));
	CREATE TABLE plain AS SELECT 2 AS id;
	CREATE FUNCTION read_then_insert() RETURNS void LANGUAGE plpgsql
		AS 'BEGIN PERFORM FROM t; INSERT INTO child VALUES (2); END'});
my $client = WireClient->new($follower);
$client->value("SET quorum.max_staleness = '1h'; PREPARE locking(int) AS SELECT \$1 FROM t WHERE id = 2 FOR SHARE");

# With apply paused, a statement that needs current rows waits until it is cancelled.
sub waits
{
	my ($sql) = @_;
	my $activity = "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $client->{pid}";
	my $is_waiting;
	$client->ask($sql);
	QuorumCluster::wait_until('the statement to wait or end', sub {
		$is_waiting = $follower->sql($activity) eq 'Extension';
		return $is_waiting || WireClient::can_read_before($client->{socket}, time + 0.01);
	});
	$follower->sql("SELECT pg_cancel_backend($client->{pid})") if $is_waiting;
	my $outcome = $client->answer;
	$client->query('ROLLBACK');
	return $outcome =~ /^57014/;
}

$follower->sql($read);
$follower->without_apply(sub {
	$leader->sql($add);
	is($client->value($_), 0, "may be stale: $_")
	  foreach $read, 'SELECT stable_read()', 'SELECT volatile_read()',
	  "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; $read; COMMIT";
	ok(waits($_), "waits: $_") foreach (
		'SELECT FROM t WHERE id = 2 FOR UPDATE',
		'EXECUTE locking(stable_read())',
		'UPDATE t SET n = 0 WHERE n = 1',
		'WITH gone AS (DELETE FROM t WHERE n = 1) SELECT',
		'INSERT INTO plain SELECT id FROM t WHERE n = stable_read()',
		'INSERT INTO child VALUES (2)',
		'INSERT INTO checked VALUES (1)',
		'SELECT read_then_insert()',
		'BEGIN; SET CONSTRAINTS ALL DEFERRED; INSERT INTO child VALUES (2); COMMIT',
		'SET LOCAL client_min_messages = error; ALTER TABLE plain ADD FOREIGN KEY (id) REFERENCES t',
		"BEGIN; LOCK plain IN SHARE MODE; $read",
		"BEGIN ISOLATION LEVEL REPEATABLE READ; $read",
		"BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY; $read",
		'SET LOCAL quorum.max_staleness = 0; SELECT lenient_read(), volatile_read()',
		'TABLE quorum.locks',
		q{SELECT quorum.try_lock('job')},
		q{SELECT quorum.unlock('job', 1)},
		q{SELECT quorum.receive('jobs')});
});

foreach my $lease (qw(on off))
{
	$follower->sql("ALTER SYSTEM SET quorum.follower_lease = $lease");
	$follower->reload;
	QuorumCluster::wait_until("the lease to be $lease",
		sub { $follower->sql("SELECT holds_lease = '$lease' FROM quorum.nodes JOIN quorum.status USING (node_name)") eq 't' });
	$follower->sql($read);
	$client->value("SET quorum.max_staleness = '2s'");
	$follower->without_apply(sub {
		$leader->sql($add);
		my $acknowledged = time;
		my $age = 0;
		while ($age < 2)
		{
			my $began = time;
			last if waits($read);
			$age = $began - $acknowledged;
		}
		cmp_ok($age, '<', 2, "lease $lease: no read misses a commit that is older than the bound");
	});
}

# Without a lease, the reads themselves have the index renewed, although the log never rests.
$client->value("SET quorum.max_staleness = '5s'");
$follower->sql($read);
my $waited = $follower->sql('SELECT reads_waited FROM quorum.stats');
my $end = time + 6;
while (time < $end)
{
	$leader->sql($add);
	$client->value($read);
}
is($follower->sql('SELECT reads_waited FROM quorum.stats'), $waited, 'a steady reader never waits for a message');

my $last = $follower->sql($read);
$_->stop('immediate') foreach $leader, $other;
$client->value("SET quorum.max_staleness = '1h'");
is($client->value($read), $last, 'reads go on without a quorum');
is($client->query("SET quorum.max_staleness = '1ms'; $read"), '25006 I', 'but not beyond the bound');
$client->close;
$_->start foreach $leader, $other;

done_testing();
