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
	conf => "quorum.election_timeout = 4s\nquorum.read_lease = 500ms");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$leader->sql(q{
	CREATE TABLE seat (id int PRIMARY KEY, name text, n int CHECK (n >= 0));
	CREATE UNIQUE INDEX ON seat (lower(name));
	SELECT quorum.replicate('seat')});
$cluster->wait_applied;
$node->sql(q{CREATE TABLE own (LIKE seat INCLUDING ALL); INSERT INTO own VALUES (1, 'x', 0)});
my $session = WaitingSession->new($node);
$session->run('SET enable_seqscan = off; SET jit = off');

# Runs a statement after the leader has committed a change that the node has not applied.  Without a
# lease, the node has not even received it.  #1 and #2 stand for two new keys, since the writers
# of a key that has had a conflict would wait for each other.
my $round = 0;

sub outcome_after
{
	my ($lease, $change, $statement) = @_;
	$round++;
	s/#/$round/g foreach $change, $statement;
	$leader->sql("DELETE FROM seat; INSERT INTO seat VALUES (${round}1, 'a', 0), (${round}2, 'b', 0)");
	$session->run("UPDATE own SET id = ${round}1");
	$cluster->wait_applied;
	$node->set_follower_lease($lease);
	my $pid = $node->worker_pid($lease eq 'on' ? 'apply' : 'consensus');
	$node->stop_at_rest($pid);
	$leader->sql($change);
	$session->send($statement);
	$session->wait_until_waiting_or_done;
	kill('CONT', $pid);
	return $session->outcome;
}

# The change, the statement, and its SQLSTATE without and with a lease.
my $delete = 'DELETE FROM seat WHERE id = #1';
my $refill = 'UPDATE seat SET n = 5 WHERE id = #1';
my @cases = (
	[ $delete, 'INSERT INTO seat VALUES (#1)', '40001', '00000' ],
	[ $delete, 'INSERT INTO seat VALUES (#2)', '23505', '23505' ],
	[ $refill, 'INSERT INTO seat VALUES (#1)', '23505', '23505' ],
	[ $delete, q{INSERT INTO seat VALUES (3, 'c'), (4, 'A')}, '40001', '00000' ],
	[ $delete, 'INSERT INTO seat VALUES (3), (3)', '23505', '23505' ],
	[ $delete, 'INSERT INTO seat TABLE own', '40001', '00000' ],
	[ $delete, q{COPY seat (id) FROM PROGRAM 'echo #1'}, '00000', '00000' ],
	[ $delete, q{UPDATE seat SET name = 'A' WHERE id = #2}, '40001', '00000' ],
	[ $refill, q{UPDATE seat SET name = 'A' WHERE id = #2}, '23505', '23505' ],
	[ 'DELETE FROM seat', q{UPDATE seat SET name = 'A' WHERE id = #2}, '40001', '00000' ],
	[ $refill, 'UPDATE seat SET n = n + 1 WHERE id = #1', '40001', '00000' ],
	[ $refill, 'UPDATE seat SET n = n - 1 WHERE id = #1', '40001', '00000' ],
	[ $refill, 'UPDATE seat SET n = n - 1 WHERE id = #2', '23514', '23514' ],
	[ $refill, 'DELETE FROM seat WHERE id = #1 AND 5 / n = 1', '40001', '00000' ]);
foreach my $lease ('on', 'off')
{
	foreach my $case (@cases)
	{
		my ($change, $statement, $without_lease, $with_lease) = @$case;
		is(outcome_after($lease, $change, $statement), $lease eq 'on' ? $with_lease : $without_lease,
			"lease $lease: $change; $statement") or diag($session->error);
	}
}

# ---- the same holds for the partitions and exclusion constraints of a replicated schema
$leader->sql(q{
	CREATE SCHEMA s;
	SELECT quorum.replicate_schema('s');
	CREATE TABLE s.whole (id int PRIMARY KEY, n int) PARTITION BY LIST (id);
	CREATE TABLE s.part (n int, id int PRIMARY KEY);
	ALTER TABLE s.whole ATTACH PARTITION s.part DEFAULT;
	CREATE TABLE s.span (id int PRIMARY KEY, r int4range, EXCLUDE USING gist (r WITH &&));
	INSERT INTO s.span VALUES (1, '[1,2)'), (2, '[2,3)'), (3, '[3,4)');
	INSERT INTO s.whole VALUES (1), (2), (3)});
is(outcome_after('off', 'DELETE FROM s.whole WHERE id = 1', 'INSERT INTO s.whole VALUES (1)'),
	'40001', 'a key that is gone from a partition');
is(outcome_after('off', 'DELETE FROM s.whole WHERE id = 2', 'INSERT INTO s.whole VALUES (3)'),
	'23505', 'a key that is still in a partition');
like($session->error, qr/Key \(id\)=\(3\) already exists/, 'the error names the key');
is(outcome_after('off', 'DELETE FROM s.span WHERE id = 1', q{INSERT INTO s.span VALUES (9, '[0,2)')}),
	'40001', 'a range that is free');
is(outcome_after('off', 'DELETE FROM s.span WHERE id = 2', q{INSERT INTO s.span VALUES (9, '[2,4)')}),
	'23P01', 'a range that is still taken');

$session->finish;
done_testing();
