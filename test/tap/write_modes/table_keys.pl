# In single-primary mode an entry lists a table in place of many of its rows.  That must not make
# transactions conflict that touch different rows.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, conf => "quorum.check_interval = 0\nquorum.election_timeout = 5s\n");
$cluster->wait_for_newest_log_format;
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT g, 0 FROM generate_series(1, 300) g;
	SELECT quorum.replicate('t')});
$cluster->wait_applied;

my $first_hundred = 'UPDATE t SET n = n + 1 WHERE id <= 100';
my $second_hundred = 'UPDATE t SET n = n + 1 WHERE id BETWEEN 101 AND 200';
my $last_row = 'SET enable_seqscan = off; UPDATE t SET n = n + 1 WHERE id = 300';
my $serializable = 'BEGIN ISOLATION LEVEL SERIALIZABLE';

sub entry_bytes
{
	my $next = $leader->status('chosen_index + 1');
	$leader->sql($first_hundred);
	return $leader->sql("SELECT max(bytes) FROM quorum.log_entries($next)");
}

# The SQLSTATE of a transaction on the leader, during which a node commits another one.
sub outcome_beside
{
	my ($begun, $node, $other) = @_;
	my $session = WaitingSession->new($leader);
	$session->run($begun);
	$node->sql($other);
	$session->send('COMMIT');
	my $sqlstate = $session->outcome;
	$session->finish;
	return $sqlstate;
}

my $with_rows = entry_bytes();
is(outcome_beside("BEGIN; $first_hundred", $follower, $second_hundred), '00000',
	'in multi-primary mode, two nodes update different rows');

$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
cmp_ok(entry_bytes(), '<', $with_rows - 1000, 'in single-primary mode the entry lists no rows');
foreach my $begin ('BEGIN', $serializable)
{
	is(outcome_beside("$begin; $first_hundred", $leader, $second_hundred), '00000', "$begin: many rows beside many");
	is(outcome_beside("$begin; $first_hundred", $leader, $last_row), '00000', "$begin: many rows beside one");
	is(outcome_beside("$begin; $last_row", $leader, $first_hundred), '00000', "$begin: one row beside many");
}

$leader->sql(q{SELECT quorum.send('jobs', '{}')}, timeout => 60);
is(outcome_beside(q{BEGIN; SELECT count(quorum.send('mail', '{}')) FROM generate_series(1, 100)},
		$leader, q{SELECT * FROM quorum.receive('jobs')}),
	'00000', 'many messages are sent while another is received');

# From now on the leader certifies reads.
$follower->sql("$serializable READ ONLY; SELECT count(*) FROM t; COMMIT");
is(outcome_beside("$serializable; $last_row", $leader, $first_hundred), '00000',
	'a certified read of one row beside a write of many others');

$cluster->assert_same_digest('t');
done_testing();
