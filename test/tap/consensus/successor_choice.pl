# The node that has applied the log takes over, in a failover and a switchover alike.  A leader that
# cannot begin to take writes passes the role on, and a node whose reads would hang is not ready.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.election_timeout = '3s'\n");
my $leader = $cluster->wait_for_leader;
$leader->sql(q{CREATE TABLE t (id serial PRIMARY KEY)});
$leader->replicate('t');
$leader->sql(q{SELECT quorum.set_writes('leader')});

sub insert { return $cluster->write_until_ok('INSERT INTO t DEFAULT VALUES'); }

# Runs the code while a follower's apply worker is frozen, and all nodes know that it lags.  It is
# the follower with the lowest node ID, which wins all ties.
sub with_lagging_follower
{
	my ($code) = @_;
	insert();
	$cluster->wait_applied;
	$leader = $cluster->wait_for_leader;
	my ($lagging, $current) = $cluster->followers;
	my $name = $lagging->name;
	$lagging->without_apply(sub {
		insert();
		foreach my $node ($cluster->nodes)
		{
			QuorumCluster::wait_until($node->name . ' to see the lag', sub {
				$node->sql(q{SELECT string_agg(node_name, ',') FROM quorum.nodes WHERE lag_time > '0.5 s'}) eq $name });
		}
		$code->($lagging, $current);
	});
	return;
}

# Which node wins one election depends on timing, and the unit tests cover that rule.  Where the
# role ends up does not.
with_lagging_follower(sub {
	my ($lagging, $current) = @_;
	$leader->sql('SELECT quorum.transfer_leadership()');
	insert();
	isnt($cluster->wait_for_leader->name, $lagging->name, 'writes resume after a switchover that names no node');

	# On a busy machine it may lose the role in an election before it passes it on.
	QuorumCluster::wait_until('the lagging node to pass the role on, and log why', sub {
		$cluster->wait_for_leader->query("SELECT quorum.transfer_leadership('" . $lagging->name . "')");
		insert();
		return $lagging->log_contains(qr/switching over to node "n\d", because this node has not applied the log/);
	});
	isnt($cluster->wait_for_leader->name, $lagging->name, 'a lagging node that was named passes the role on');

	QuorumCluster::wait_until('the lagging node to say so', sub { $lagging->sql('SELECT quorum.is_ready()') eq 'f' });
	is($lagging->status('has_quorum'), 't', 'a node whose reads would hang is not ready, though it has a quorum');
	QuorumCluster::wait_until('the other to be ready', sub { $current->sql('SELECT quorum.is_ready()') eq 't' });
});
foreach my $node ($cluster->nodes)
{
	QuorumCluster::wait_until($node->name . ' to be ready', sub { $node->sql('SELECT quorum.is_ready()') eq 't' });
}
pass('it is ready again once it has caught up');

with_lagging_follower(sub {
	my ($lagging, $current) = @_;
	$leader->kill9;
	insert();
	is($cluster->wait_for_leader->name, $current->name, 'after a crash the up-to-date node takes the writes');
});
$cluster->assert_same_digest('t');

$cluster->cleanup;
done_testing();
