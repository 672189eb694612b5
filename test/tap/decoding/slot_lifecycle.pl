# Tier: long
# The slots worker through the life of a node: crashes, lost slots, too few slots, the setting turned off,
# joins and removals.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use File::Path qw(remove_tree);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotReader;
use Test::More;

ClusterSlots::skip_all_if_unsupported();

my $conf = $ClusterSlots::conf . "quorum.election_timeout = '2s'\n";
my $cluster = QuorumCluster->new(nodes => 3, conf => $conf);
my $leader = $cluster->wait_for_leader;
my ($second, $third) = $cluster->followers;
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
my $last_id = 0;

sub insert { $cluster->write_until_ok('INSERT INTO t VALUES (' . ++$last_id . ') ON CONFLICT DO NOTHING'); return $last_id; }
sub members { return grep { $_->is_running && !$_->{outside} } $cluster->nodes; }

# The consumer reads on from the leader until all nodes can serve it, and then reads from that node.
sub check_serves_again
{
	my ($node, $when) = @_;
	QuorumCluster::wait_until('all nodes to serve the slot', sub {
		my $id = insert();
		consume($leader, 'feed', $id) eq $id or die "row $id is not the next one";
		return $leader->sql(q{SELECT bool_and(can_serve) FROM quorum.slots WHERE slot_name = 'feed'}) eq 't';
	}, 120, sub { $leader->sql('TABLE quorum.slots') });
	my $position = q{SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE slot_name = 'feed'};
	wait_for_result($node, $position, $leader->sql($position));
	my $id = insert();
	is(consume($node, 'feed', $id), $id, "$when, the node serves the consumer");
	wait_for_result($leader, $position, $node->sql($position));
	return;
}

sub restart_with
{
	my ($node, $settings) = @_;
	$node->append_conf('postgresql.conf', $settings);
	$node->restart;
	return;
}

create_slot($leader, 'feed');
change_setting('quorum.slot_sync_interval', '200ms', members());
check_serves_again($third, 'after the creation of the slot');

# ---- crashes

create_slot($leader, 'dropped');
wait_for_servers($leader, 'dropped', members());
$third->kill9(all => 1);
$second->sql(q{SELECT pg_drop_replication_slot('dropped')});
wait_for_result($leader, slot_names(), 'feed pg_quorum_anchor');
create_slot($second, 'created');
$third->start;
ok(wait_for_result($third, slot_names(), 'created feed pg_quorum_anchor'), 'a node catches up on drops and creations');
wait_for_servers($leader, 'created', members());

my $worker = $third->worker_pid('slots');
$third->stop_at_rest($worker);
$third->sql(q{SELECT pg_drop_replication_slot('created')});
my $token = $third->sql(q{SELECT quorum.try_lock('job', '1 s')}, timeout => 60);
ok($token && wait_for_result($third, q{SELECT quorum.try_lock('job', '1 s') IS NOT NULL}, 't'),
	'locks expire while the slots worker is stuck');
$third->kill9(all => 1);
$third->start;
ok(wait_for_result($leader, slot_names(), 'feed pg_quorum_anchor'), 'a drop just before a crash reaches the other nodes');
check_serves_again($third, 'after a crash');

# ---- a consensus worker that hangs

my $reader = SlotReader->new($third);
$reader->start('feed') or die $reader->error;
$worker = $third->worker_pid('consensus');
kill('STOP', $worker);
1 while () = $reader->read_any;
kill('CONT', $worker);
like($reader->error, qr/^57P03 .*(?:does not respond|no quorum)/, 'a node whose consensus worker hangs ends the stream');
$reader->close;
check_serves_again($third, 'when the worker runs again');

# ---- a node that lags

$third->without_apply(sub {
	insert();
	$reader = SlotReader->new($third, application_name => 'impatient');
	$reader->start('feed');
	like($reader->error, qr/^57P03 .*lags behind/, 'a node that does not catch up starts no stream');
	$reader->close;
	like(SlotReader->try_new($third, application_name => 'impatient')->error, qr/^57P03 .*just failed/,
		'and sends the consumer to its next host');
});
consume($leader, 'feed', $last_id);

# ---- slots that no user has dropped

$third->stop;
remove_tree(glob($third->data_dir . '/pg_replslot/*'));
$third->start;
check_serves_again($third, 'after losing all slots, as in pg_upgrade');

$third->stop;
append_to_file($third->data_dir . '/pg_quorum/pgsql_tmp_journal/slots', 'damage');
$third->start;
wait_for_result($third, 'SELECT has_quorum FROM quorum.status', 't');
$third->wait_for_log(qr/ignoring invalid file.*retains WAL for cluster slots/s);
check_serves_again($third, 'after its state file was damaged');

$worker = $third->worker_pid('slots');
$third->stop_at_rest($worker);
$third->sql('CHECKPOINT') if $third->query(q{SELECT pg_replication_slot_advance('pg_quorum_anchor', pg_current_wal_lsn())})->{ok};
kill('CONT', $worker);
check_serves_again($third, 'after a user advanced the anchor');

# Without a free place the worker does not start, and cannot keep clear of the limit.
$third->stop;
$third->append_conf('postgresql.conf', "max_worker_processes = 6\nmax_slot_wal_keep_size = 0");
$third->start;
$third->sql('SELECT txid_current(); SELECT pg_switch_wal(); CHECKPOINT') foreach 1 .. 3;
is($third->sql(q{SELECT string_agg(wal_status, ' ') FROM pg_replication_slots}), 'lost lost', 'the server invalidates the slots');
restart_with($third, "max_worker_processes = 16\nmax_slot_wal_keep_size = -1");
check_serves_again($third, 'after that');

# ---- too few slots

restart_with($third, 'max_replication_slots = 2');
create_slot($leader, 'extra');
ok(wait_for_result($leader, q{SELECT node_name FROM quorum.slots WHERE problem ~ 'max_replication_slots'}, $third->name),
	'the view shows a node without room for a copy');
check_serves_again($third, 'for the other slot');
restart_with($third, 'max_replication_slots = 10');
ok(wait_for_servers($leader, 'extra', members()), 'the copy is created once there is room');
$leader->sql(q{SELECT pg_drop_replication_slot('extra')});

# ---- the setting off, and a lower wal_level

restart_with($third, 'quorum.cluster_slots = off');
ok(wait_for_result($third, slot_names(), ''), 'a node with the setting off drops its anchor and copies');
ok(wait_for_servers($leader, 'feed', $leader, $second), 'the other nodes keep theirs');
ok(QuorumCluster::wait_until('the worker to exit', sub { !$third->worker_pid('slots') }), 'and its worker exits');

# The leader learns the setting from a status report.  One with this index is from after the restart.
wait_for_result($leader, 'SELECT bool_and(applied_index >= ' . $leader->status('chosen_index') . ') FROM quorum.nodes', 't');
like($leader->query(q{SELECT pg_create_logical_replication_slot('early', 'test_decoding')}, timeout => 120)->{stderr},
	qr/55000.*cluster_slots is off on/s, 'no cluster slot can be created meanwhile');
$third->sql(q{SELECT pg_create_logical_replication_slot('mine', 'test_decoding')});
ok(wait_for_servers($leader, 'mine', $third), 'a local slot starts the worker again');
$third->restart;
wait_for_result($third, q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum slots'}, 1);
$third->sql(q{SELECT pg_drop_replication_slot('mine')});
ok(wait_for_result($leader, q{SELECT count(*) FROM quorum.slots WHERE slot_name = 'mine'}, 0), 'and so does a restart');
restart_with($third, 'wal_level = replica');
is($third->sql('SHOW wal_level'), 'replica', 'the node starts with a lower wal_level');
restart_with($third, "wal_level = logical\nquorum.cluster_slots = on");
check_serves_again($third, 'with the setting on again');

# ---- joins and removals

my $joined = $cluster->add_instance('joined', conf => $conf . "quorum.slot_sync_interval = '200ms'\n");
$cluster->join_node($joined, $leader);
check_serves_again($joined, 'after a join');

# Without a free place the slots worker does not start.
restart_with($joined, 'max_worker_processes = 6');
wait_for_result($joined, 'SELECT quorum.is_ready()', 't');
$joined->sql('SELECT quorum.leave_cluster()', timeout => 120);
$joined->{outside} = 1;
is($joined->sql(slot_names()), '', 'a node takes no slot along when it leaves, even without its slots worker');
is($joined->sql('SELECT count(*) FROM quorum.slot'), 0, 'and forgets the cluster\'s slots');
ok(wait_for_servers($leader, 'feed', members()), 'which the members keep');
$joined->stop;

# A base backup has no slots.  A copy of all files has those of its source.
foreach my $kind ('base_backup', 'file_copy')
{
	my $clone = QuorumNode->new($kind);
	$leader->sql("SELECT quorum.hold_log('$kind')");
	if ($kind eq 'base_backup') { $second->backup($kind); }
	else
	{
		$second->stop;
		$second->backup_fs_cold($kind);
		$second->start;
		remove_tree($second->backup_dir . "/$kind/pg_quorum");
	}
	$clone->init_from_backup($second, $kind);
	$clone->{peer_address} = '127.0.0.1';
	$clone->append_conf('postgresql.conf', "listen_addresses = '127.0.0.1'");
	$clone->start;
	push @{ $cluster->{nodes} }, $clone;
	$cluster->join_node($clone, $leader);
	check_serves_again($clone, "after joining from a $kind");

	$leader->sql("SELECT quorum.remove_node('$kind')", timeout => 120);
	$clone->{outside} = 1;
	ok(wait_for_result($clone, slot_names(), ''), 'a removed node retains no WAL');
	$clone->stop;
}

$cluster->cleanup;
done_testing();
