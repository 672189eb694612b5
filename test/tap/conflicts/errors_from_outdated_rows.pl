# Tier: extra
# A write that starts without a read barrier never reports a final error because of a row that another
# node has changed.  With a lease it sees the change; without one it gets 40001.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables',
	conf => "quorum.election_timeout = 10s\nquorum.read_lease = 500ms\nenable_seqscan = off");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$leader->sql(q{
	CREATE TABLE seat (id int PRIMARY KEY, name text, n int CHECK (n >= 0));
	CREATE UNIQUE INDEX ON seat (lower(name));
	SELECT quorum.replicate('seat')});
$cluster->wait_applied;
$node->sql(q{CREATE TABLE own (LIKE seat INCLUDING ALL); INSERT INTO own VALUES (1, 'x', 0)});
my $session = WaitingSession->new($node);

# Runs a statement after the leader has committed a change that the stopped worker has not seen.
sub outcome_after
{
	my ($worker, $change, $statement) = @_;
	$leader->sql(q{DELETE FROM seat; INSERT INTO seat VALUES (1, 'a', 0), (2, 'b', 0)});
	$cluster->wait_applied;
	my $pid = $node->worker_pid($worker);
	$node->stop_at_rest($pid);
	$leader->sql($change);
	$session->send($statement);
	$session->wait_until_waiting_or_done;
	kill('CONT', $pid);
	return $session->outcome;
}

# The change, the statement, and its SQLSTATE without and with a lease.
my $delete = 'DELETE FROM seat WHERE id = 1';
my $refill = 'UPDATE seat SET n = 5 WHERE id = 1';
foreach my $case (
	[ $delete, 'INSERT INTO seat VALUES (1)', '40001', '00000' ],
	[ $delete, 'INSERT INTO seat VALUES (2)', '23505', '23505' ],
	[ $refill, 'INSERT INTO seat VALUES (1)', '23505', '23505' ],
	[ $delete, q{INSERT INTO seat VALUES (3, 'c'), (4, 'A')}, '40001', '00000' ],
	[ $delete, 'INSERT INTO seat VALUES (3), (3)', '23505', '23505' ],
	[ $delete, 'INSERT INTO seat TABLE own', '40001', '00000' ],
	[ $delete, q{COPY seat (id) FROM PROGRAM 'echo 1'}, '00000', '00000' ],
	[ $delete, q{UPDATE seat SET name = 'A' WHERE id = 2}, '40001', '00000' ],
	[ $refill, q{UPDATE seat SET name = 'A' WHERE id = 2}, '23505', '23505' ],
	[ $refill, 'UPDATE seat SET n = n + 1 WHERE id = 1', '40001', '00000' ],
	[ $refill, 'UPDATE seat SET n = n - 1 WHERE id = 1', '40001', '00000' ],
	[ $refill, 'UPDATE seat SET n = n - 1 WHERE id = 2', '23514', '23514' ],
	[ $refill, 'DELETE FROM seat WHERE id = 1 AND 5 / n = 1', '40001', '00000' ])
{
	my ($change, $statement, $without_lease, $with_lease) = @$case;
	is(outcome_after('consensus', $change, $statement), $without_lease, "without a lease: $change; $statement")
	  or diag($session->error);
}

# ---- the same holds for the partitions of a replicated schema
$leader->sql(q{
	CREATE SCHEMA s;
	SELECT quorum.replicate_schema('s');
	CREATE TABLE s.whole (id int PRIMARY KEY, n int) PARTITION BY LIST (id);
	CREATE TABLE s.part (n int, id int PRIMARY KEY);
	ALTER TABLE s.whole ATTACH PARTITION s.part DEFAULT;
	INSERT INTO s.whole VALUES (1), (2), (3)});
is(outcome_after('consensus', 'DELETE FROM s.whole WHERE id = 1', 'INSERT INTO s.whole VALUES (1)'),
	'40001', 'a key that is gone from a partition');
is(outcome_after('consensus', 'DELETE FROM s.whole WHERE id = 2', 'INSERT INTO s.whole VALUES (3)'),
	'23505', 'a key that is still in a partition');
like($session->error, qr/Key \(id\)=\(3\) already exists/, 'the error names the key');

$session->finish;
done_testing();
