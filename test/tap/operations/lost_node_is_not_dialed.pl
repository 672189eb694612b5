# Tier: long
# Comparisons and changes of the configuration pass over a node that is known to be lost, and ask it once it is back.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'server', all_databases => 0, nodes => 3);
my $leader = $cluster->wait_for_leader;
my ($follower, $lost) = $cluster->followers;
my $name = $lost->name;
my $session = WaitingSession->new($leader);

# Dialing would give the reason "Connection refused", or a timeout if the machine were gone.
$lost->stop;
my $is_silent = qr/node "$name".*\n.*The node does not answer/;
QuorumCluster::wait_until('the node to count as lost', sub {
	$leader->sql(qq{SELECT reported_at < now() - interval '3 s' FROM quorum.nodes WHERE node_name = '$name'}) eq 't';
});

my $definitions = qq{SELECT outcome FROM quorum.verify_schema() WHERE node_name = '$name'};
is($session->run($definitions), 'missing', 'the definitions are missing');
like($session->error, $is_silent, 'and the node was not dialed');
is($session->run(qq{SELECT outcome FROM quorum.verify('pg_largeobject') WHERE node_name = '$name'}), 'missing',
	'the large objects are missing');
like($session->error, $is_silent, 'and the node was not dialed');
$session->run(q{SELECT quorum.set_server_setting('work_mem', '5MB')});
like($session->error, $is_silent, 'a setting is stored without its check');
$session->finish;

$lost->start;
is($follower->sql($definitions), 'equal', 'another follower asks the node as soon as it is back');

done_testing();
