# Tier: extra
# A node with a quarantined table may have wrong rows, so it serves no cluster slot and says why.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use QuorumCluster;
use Test::More;

ClusterSlots::skip_all_if_unsupported();

my $cluster = QuorumCluster->new(nodes => 3, conf => $ClusterSlots::conf . 'quorum.election_timeout = 10s');
my $leader = $cluster->wait_for_leader;
my ($replica, $other) = $cluster->followers;

$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY, v text); SELECT quorum.replicate('t')});
wait_for_anchors($cluster);
$leader->sql(q{INSERT INTO t VALUES (1, 'a sound row')});
$cluster->wait_applied;
$replica->damage_table('t', { 'a sound row' => 'a wrong row' });
$replica->start;
create_slot($leader, 'feed');
wait_for_servers($leader, 'feed', $cluster->nodes);

QuorumCluster::wait_until('the quarantine', sub {
	$leader->sql(q{SELECT quorum.verify('t')});
	$cluster->wait_applied;
	return $replica->sql('SELECT last_error FROM quorum.status') =~ /its rows differ/;
});
$leader->sql('INSERT INTO t VALUES (2)');
$cluster->wait_applied;

like(peek($replica, 'feed', 2), qr/cannot continue cluster slot "feed".*quarantined/s, 'it continues no slot');
like($replica->query(q{SELECT pg_create_logical_replication_slot('late', 'test_decoding')})->{stderr},
	qr/55000.*could not determine the log index.*DETAIL:[^\n]*quarantined/s, 'and creates none');
is(consume($other, 'feed', 2), '2', 'another replica serves the consumer');

$replica->sql(q{SELECT quorum.repair('t')});
$leader->sql('INSERT INTO t VALUES (3)');
$cluster->wait_applied;
is(consume($other, 'feed', 3), '3', 'which passes the repair');
wait_for_servers($leader, 'feed', $cluster->nodes);
create_slot($replica, 'late');
$leader->sql('INSERT INTO t VALUES (4)');
is(consume($replica, $_, 4), '4', "the repaired node serves slot $_") foreach qw(feed late);

done_testing();
