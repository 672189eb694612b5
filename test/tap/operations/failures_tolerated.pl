# P25: the status says how many more failures the cluster survives, and no row contradicts itself.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use List::Util qw(max);
use QuorumCluster;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my $cluster = QuorumCluster->new(nodes => 3, namespaces => 1, conf => "fsync = off\nquorum.election_timeout = 1s\n");
my $leader = $cluster->wait_for_leader;
my ($one, $other) = $cluster->followers;
my @contradictions;

# Each node must come to show this number of failures and these problems.
sub shows
{
	my ($nodes, $expected, $name) = @_;
	my $query = q{SELECT has_quorum AND voters_reachable < quorum_size + failures_tolerated
			OR NOT has_quorum AND failures_tolerated > 0 OR has_quorum = (no_quorum_since IS NOT NULL),
		concat_ws(' ', failures_tolerated, (SELECT string_agg(DISTINCT problem, ' ') FROM quorum.problems WHERE problem ^@ 'no_'))
		FROM quorum.status};
	my $shown;
	my $differs = sub {
		(my $contradicts, $shown) = split(/\|/, $_[0]->sql($query));
		push @contradictions, $name if $contradicts ne 'f';
		return $shown ne $expected;
	};
	return ok(eval { QuorumCluster::wait_until($name, sub { !grep { $differs->($_) } @$nodes }, 60); 1 }, $name) || diag($shown);
}

sub state_of
{
	my ($viewer, $node, $expected) = @_;
	my $query = sprintf(q{SELECT state ~ '^(%s)$' FROM quorum.health WHERE node_name = '%s'}, $expected, $node->name);
	return ok($viewer->poll_query_until('postgres', $query), "quorum.health shows $expected");
}

shows([ $cluster->nodes ], '1', 'three voters survive one failure');
state_of($one, $_, 'ok') foreach $cluster->nodes;
my $table = $one->safe_psql('postgres', "\\pset format aligned\n\\pset tuples_only off\nTABLE quorum.health");
cmp_ok(max(map { length } split(/\n/, $table)), '<=', 80, 'which fits a terminal');

$cluster->cut($one, $other);
shows([ $cluster->nodes ], '0 no_failure_tolerated', 'followers without a link do not survive the loss of the leader');
is($leader->status('voters_reachable'), 3, 'although it reaches both');
$cluster->heal;
shows([ $cluster->nodes ], '1', 'they do once the link is back');

# A frozen node's links stay open.
$leader = $cluster->wait_for_leader;
($one, $other) = $cluster->followers;
$other->sigstop;
shows([ $leader, $one ], '0 no_failure_tolerated', 'a frozen voter does not count');
state_of($one, $other, 'silent|unreachable');
$leader->stop('immediate');
shows([$one], '0 no_quorum', 'the loss of the quorum is a problem');
is($one->status('voters_reachable'), 1, 'and the frozen voter is not called reachable');
state_of($one, $one, 'no quorum');
state_of($one, $leader, 'unreachable');
is($one->sql(sprintf(q{SELECT cannot_serve, detail ^@ 'unreachable: ' FROM quorum.problems
	WHERE problem = 'node_trouble' AND node_name = '%s'}, $leader->name)), 't|t', "a node's trouble is a problem");
is($one->sql('SELECT count(lag_time) FROM quorum.health'), 0, 'no lag is claimed without a quorum');

$other->sigcont;
$leader->start;
shows([ $cluster->nodes ], '1', 'all are back');
is("@contradictions", '', 'quorum.status never contradicted itself');

$cluster->cleanup;
done_testing();
