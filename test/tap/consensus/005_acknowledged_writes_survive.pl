# kill -9 in many ways, round after round, while clients write on all nodes, and then on the one writer: what was acknowledged is there once, what was refused is not, and
# all nodes are the same.  ROUNDS=n for more rounds, SEED=n for the same faults again; make soak runs hundreds.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use FaultLoad;
use FaultRounds;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3);
my $load = FaultLoad->new($cluster, clients => 4);
my $rounds = FaultRounds->new($cluster, $load, kinds => [ FaultRounds::kills(), FaultRounds::disasters(), FaultRounds::storms() ]);

foreach my $writes ($cluster->write_modes)
{
	$cluster->wait_for_leader->sql("SELECT quorum.set_writes('$writes')");
	$cluster->wait_applied;
	$load->start;
	$load->wait_for_writes(50);
	$rounds->run(QuorumCluster::rounds(4, 12));
	$load->wait_for_writes(50);
	$load->stop;
}
$rounds->report;
$load->check(least_acknowledged => 200);

done_testing();
