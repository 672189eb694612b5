# A node remembers that a removal was chosen.  Otherwise, after a restart, it would need the removed
# node's vote to find that out again.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, conf => 'quorum.election_timeout = 5s');
my $leader = $cluster->wait_for_leader;
my ($removed) = $cluster->followers;

$leader->sql("SELECT quorum.remove_node('" . $removed->name . "')");
$removed->stop;
$leader->restart;
ok(eval { QuorumCluster::wait_until('a quorum', sub { $leader->status('has_quorum') eq 't' }, 60); 1 },
	'the last node is a quorum after a restart, with no write in between');

done_testing();
