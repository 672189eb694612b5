# Tier: long
# All nodes decode a transaction alike, and at its commit, although replicas apply its rows earlier.
use strict;
use warnings;
use lib 'test/lib';
use ClusterSlots;
use NodeStreams;
use QuorumCluster;
use Test::More;
use WaitingSession;

ClusterSlots::skip_all_if_unsupported();

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1, conf => q{
	wal_level = logical
	quorum.cluster_slots = on
	quorum.election_timeout = '10s'
	max_worker_processes = 16
	logical_decoding_work_mem = 64kB
	wal_sender_timeout = 0
	fsync = off});
my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE TABLE item (id serial PRIMARY KEY, v text)');
my $streams = NodeStreams->new($cluster);
my $writer = WaitingSession->new($leader);

sub begin_load
{
	my $query = q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND backend_xid IS NOT NULL};
	$cluster->wait_applied;
	$writer->run('BEGIN');
	$writer->run("INSERT INTO item (v) SELECT repeat('x', 1000) FROM generate_series(1, $_)") foreach 3000, 1;
	QuorumCluster::wait_until('the replicas to apply rows', sub { !grep { $_->sql($query) == 0 } $cluster->followers });
	return;
}

begin_load();
$leader->sql(q{INSERT INTO item VALUES (0, 'between')});
$writer->run('COMMIT');
$streams->are($leader, 'the transaction follows one that committed while it ran',
	q{item: INSERT: id:0 v:'between'}, [ map { "item: INSERT: id:$_ v:'x...'" } 1 .. 3001 ]);

begin_load();
$writer->run('ROLLBACK');
$streams->are($leader, 'one that was rolled back does not appear');

done_testing();
