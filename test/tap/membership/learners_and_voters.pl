# quorum.promote_nodes() and quorum.demote_node(): one voter becomes three in one step, whichever
# node dies around it; a learner that is down or behind is refused; voters become learners again.
use strict;
use warnings;
use lib 'test/lib';
use Manual;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => [qw(n1 n2 n3 w)], form => 0, conf => 'quorum.election_timeout = 1s');
my ($n1, $n2, $n3, $witness) = $cluster->nodes;
$_->{outside} = 1 foreach $n2, $n3, $witness;
$n1->sql("SELECT quorum.create_cluster('n1', '" . $n1->peer_conninfo . "', writes => 'leader')");
$cluster->wait_for_leader;
$n1->sql("CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')");

sub join_as_learner
{
	my ($node, $function) = @_;
	$node->sql("SELECT quorum.$function('" . $node->name . "', '" . $node->peer_conninfo . "', '"
		  . $n1->peer_conninfo(user => 'quorum_operator') . "', as_voter => false)", timeout => 120);
	delete $node->{outside} unless $node == $witness;    # it has no tables to compare
	return;
}

sub voters_on
{
	my ($node) = @_;
	return $node->sql(q{SELECT string_agg(node_name, ' ' ORDER BY node_name) FROM quorum.nodes WHERE is_voter});
}

sub refused
{
	my ($node, $call, $sqlstate, $pattern, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result;
	QuorumCluster::wait_until('a leader to answer', sub {
		$result = $node->query("SELECT quorum.$call", timeout => 120);
		return $result->{sqlstate} ne '25006';
	});
	like($result->{stderr}, qr/ERROR:  $sqlstate: .*$pattern/s, $name);
	return;
}

my $rows = 0;
sub write_row { $rows++; return $cluster->write_until_ok("INSERT INTO t VALUES ($rows) ON CONFLICT DO NOTHING"); }

# Calls a function again if it refuses with 55000, as it may when a busy machine delays a node.
sub change
{
	my ($node, $call) = @_;
	my $result;
	QuorumCluster::wait_until($call, sub {
		$result = $node->query("SET ROLE quorum_operator; SELECT quorum.$call", timeout => 120);
		return $result->{ok} if $result->{ok} || $result->{sqlstate} =~ /^(55000|25006)$/;
		die "$call: $result->{stderr}";
	}, 120, sub { $result->{stderr} });
	return $result;
}

# Leaves n1 as the only voter.
sub shrink
{
	$cluster->wait_applied;
	change($n1, "demote_node('$_')") foreach qw(n2 n3 w);
	$cluster->wait_applied;
	return;
}

sub configurations { return $n1->sql(q{SELECT count(*) FROM quorum.log WHERE kind = 'configuration'}); }

# Starts a promotion and holds it on n1 between its checks and its proposal, while `code` runs.
sub promote_around
{
	my ($caller, $code) = @_;
	my $blocker = WaitingSession->new($n1);
	my $promotion = WaitingSession->new($caller);
	$blocker->run(q{BEGIN; COMMENT ON SCHEMA quorum IS 'takes the lock of membership changes'});
	my $statement = Manual->new('docs/RUNBOOK.md', 'learners_and_voters')->block(qr/promote_nodes/);
	$statement =~ s/;\s*\z//;
	$promotion->send($statement);
	QuorumCluster::wait_until('the promotion to wait', sub {
		$promotion->send($statement) if $promotion->is_done;    # refused, as in change()
		return $n1->sql(q{SELECT count(*) FROM pg_locks WHERE locktype = 'object' AND NOT granted}) > 0;
	}, 120, sub { $promotion->error });
	$code->();
	$blocker->kill;
	my $outcome;
	QuorumCluster::wait_until('the promotion to end', sub {
		$outcome = $promotion->outcome;
		$promotion->send($statement) if $outcome eq '55000';    # a restarted leader checks the learners again
		return $outcome ne '55000';
	}, 120, sub { $promotion->error });
	$promotion->finish;
	return $outcome;
}

join_as_learner($_, 'join_cluster') foreach $n2, $n3;
join_as_learner($witness, 'join_as_witness');
is(voters_on($n1), 'n1', 'data nodes and a witness join as learners');

# ---- refusals

refused($n2, "promote_nodes('n2', 'nobody')", '42704', 'no node named "nobody"', 'an unknown name');
refused($n1, "promote_nodes('n2', NULL)", '22004', 'null', 'a null name');
refused($n1, "promote_nodes(VARIADIC '{}')", '22023', 'nodes must be given', 'no name');
refused($n2, "demote_node('n1')", '55000', 'last voter', 'the last voter stays');

$n3->kill9(all => 1);
$n2->without_apply(sub {
	write_row();
	my $session = WaitingSession->new($n1);
	$session->send(q{SELECT quorum.promote_nodes('w', 'n2')});
	refused($n1, "promote_nodes('n3', 'w')", '55000', 'is not ready.*cannot reach', 'a learner that is down');
	is($session->outcome, '55000', 'a learner that is behind');
	$session->finish;
});
is(voters_on($n1), 'n1', 'no learner is promoted unless all can be');
$n3->start;
$cluster->wait_applied;

# ---- a node dies after the leader has found it fit

my $before = configurations();
is(promote_around($n1, sub { $n2->kill9(all => 1) }), '00000', 'n2 dies during the promotion, which completes');
is(configurations() - $before, 1, 'in one log entry');
is(voters_on($n1), 'n1 n2 n3', 'with three voters');
write_row();
$n2->start;
$cluster->assert_same_digest('t', 'writes went on without n2');
shrink();

is(promote_around($n2, sub { $n3->kill9(all => 1) }), '00000', 'n3 dies during a promotion called on n2');
write_row();
$n3->start;
$cluster->assert_same_digest('t', 'writes went on without n3');
shrink();

is(promote_around($n3, sub { $n1->kill9(all => 1); $n1->start }), '00000',
	'the leader restarts during a promotion, which is repeated');

# ---- once the call has returned, the first voter is dispensable too

$n1->kill9(all => 1);
write_row();
$n1->start;
$cluster->assert_same_digest('t', 'the new voters went on without n1');
$before = configurations();
change($n1, "promote_nodes('n1', 'n2', 'n2')");
is(configurations(), $before, 'promoting voters changes nothing');

# ---- demotion

my $leader = $cluster->wait_for_leader;
my $result = change($leader, "demote_node('" . $leader->name . "')");
like($result->{stderr}, qr/NOTICE.*two voters/, 'the leader is demoted by its own session, with a notice');
isnt($cluster->wait_for_leader->name, $leader->name, 'after a switchover');
$leader->restart;
write_row();
$cluster->assert_same_digest('t', 'it keeps receiving the log');
is($leader->status('role'), 'learner', 'and stays a learner after a restart');

change($leader, "promote_nodes('" . $leader->name . "', 'w')");
is(voters_on($leader), 'n1 n2 n3 w', 'two voters become four');
shrink();

# ---- a witness

change($n1, "promote_nodes('w', 'n2')");
is(voters_on($n1), 'n1 n2 w', 'a witness and a data node are promoted together');
change($n1, "demote_node('n2')");
refused($n1, "demote_node('n1')", '55000', 'last voter of the cluster that holds tables', 'the last data voter stays');
write_row();
$cluster->assert_same_digest('t');
is($n3->sql('SELECT count(*) FROM t'), $rows, 'no acknowledged row is missing');

done_testing();
