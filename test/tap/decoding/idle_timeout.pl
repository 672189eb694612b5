# Tier: check; also pg18
# idle_replication_slot_timeout spares a cluster slot on all nodes while its consumer is connected to one.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use QuorumCluster;
use SlotReader;
use Test::More;

QuorumCluster::skip_all_before(18);
ClusterSlots::skip_all_if_unsupported();

my $cluster = QuorumCluster->new(nodes => 2, conf => $ClusterSlots::conf . "quorum.election_timeout = '10s'\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
wait_for_anchors($cluster);
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
create_slot($leader, 'feed');
wait_for_servers($leader, 'feed', $cluster->nodes);
my $reader = SlotReader->new($leader);
$reader->start('feed') or die $reader->error;
$leader->sql('INSERT INTO t VALUES (1)');
wait_for_result($follower, q{SELECT bool_or(active) FROM quorum.slots WHERE slot_name = 'feed'}, 't');

# A physical slot that is created later shows when the timeout has passed.
foreach my $node ($cluster->nodes)
{
	$node->sql(q{SELECT pg_create_physical_replication_slot('control', true)});
	$node->sql(q{ALTER SYSTEM SET idle_replication_slot_timeout = '6s'});
	$node->reload;
}
foreach my $node ($cluster->nodes)
{
	wait_for_result($node, q{CHECKPOINT; SELECT invalidation_reason FROM pg_replication_slots
		WHERE slot_name = 'control'}, 'idle_timeout');
	ok(!$node->log_contains(qr/invalidating obsolete replication slot "(?:feed|pg_quorum_anchor)"/),
		$node->name . ' keeps the anchor and its copy');
}
$reader->close;
is(peek($follower, 'feed', 1), '1', 'the consumer continues on the other node');

QuorumCluster::wait_until('the timeout', sub {
	$leader->sql('CHECKPOINT');
	$leader->log_contains(qr/invalidating obsolete replication slot "pg_quorum_anchor"/) });
like(peek($leader, 'feed', 1), qr/^\w{5} /, 'without any consumer the timeout applies');

done_testing();
