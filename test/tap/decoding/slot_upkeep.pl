# Tier: extra; also monitoring
# Cluster slots are copied to all nodes, follow their consumers, and are dropped everywhere.  Each way to
# lose the stream gives the consumer an error that says what to do.  See also test/tap/decoding/slot_lifecycle.pl.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use Monitoring;
use QuorumCluster;
use Test::More;
use WaitingSession;

ClusterSlots::skip_all_if_unsupported();

my $cluster = QuorumCluster->new(nodes => 3, conf => $ClusterSlots::conf . "quorum.election_timeout = '10s'\n");
my @nodes = $cluster->nodes;
my $leader = $cluster->wait_for_leader;
my ($second, $third) = $cluster->followers;
wait_for_anchors($cluster);
$_->sql('CREATE ROLE watcher LOGIN IN ROLE pg_monitor') foreach @nodes;
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 120);
my $monitoring = Monitoring->new($cluster);
my $start_over = qr/HINT: .*new (?:initial copy|snapshot)/;

sub insert { $leader->sql("INSERT INTO t VALUES ($_)") foreach @_; return; }

sub slot_column
{
	my ($slot, $column) = @_;
	return "SELECT $column FROM pg_replication_slots WHERE slot_name = '$slot'";
}

# Returns when all copies of the slot have the position that it has on that node.
sub wait_for_copies
{
	my ($node, $slot) = @_;
	my $position = $node->sql(slot_column($slot, 'confirmed_flush_lsn'));
	wait_for_result($_, slot_column($slot, 'confirmed_flush_lsn'), $position) foreach @nodes;
	return;
}

# ---- reports

# A worker's last report may still be running on the leader when its successor sends the first.
{
	my $report = q{SELECT quorum.record_slots(jsonb_build_object('node_id', 99, 'lineage', max(lineage), 'node_slots',
		'[{"slot_name": "s", "kind": "l", "plugin": "p", "active": false, "first_index": 0, "retained_bytes": 0}]'::jsonb))
		FROM quorum.node_slot};
	wait_for_result($leader, 'SELECT count(*) > 0 FROM quorum.node_slot', 't');
	my ($earlier, $later) = map { WaitingSession->new($leader) } 1, 2;
	$earlier->run("BEGIN; $report");
	$later->send($report);
	wait_for_result($leader, 'SELECT cardinality(pg_blocking_pids(' . $later->backend_pid . '))', 1);
	$earlier->run('COMMIT');
	is($later->outcome, '00000', 'two reports of one node may overlap') or diag($later->error);
	$_->finish foreach $earlier, $later;
	$leader->sql($report =~ s/\[.*\]/[]/r);    # an empty report removes the row
}

# ---- copies

my $position = create_slot($second, 'feed');
is($leader->sql('SELECT slot_name, plugin FROM quorum.slot'), 'feed|test_decoding',
	'a slot of a node that takes no writes is in the log when its creation returns');
change_setting('quorum.slot_sync_interval', '100ms', @nodes);
wait_for_servers($third, 'feed', @nodes);
is($_->sql(slot_column('feed', 'plugin, confirmed_flush_lsn')), "test_decoding|$position", $_->name . ' has the slot')
  foreach @nodes;
is($leader->sql(q{SELECT count(*) FROM quorum.unreplicated_objects WHERE kind = 'replication slot'}), 0,
	'which a failover does not leave behind');

if ($third->sql(q{SELECT current_setting('output_plugin_libraries', true) IS NOT NULL}) eq 't')
{
	change_setting('output_plugin_libraries', 'pgoutput', $third);
	ok(wait_for_result($leader, q{SELECT node_name, problem FROM quorum.slots WHERE slot_name = 'feed' AND NOT can_serve},
			$third->name . '|output plugin "test_decoding" is not in output_plugin_libraries'),
		'a node that refuses the plugin cannot serve the slot');
	change_setting('output_plugin_libraries', 'pgoutput, test_decoding', $third);
	wait_for_servers($third, 'feed', @nodes);
}

insert(1, 2);
is(consume($third, 'feed', 2), '1 2', 'a copy serves the consumer');
wait_for_copies($third, 'feed');
insert(3);

# Many grace periods pass, as the reports of the idle cluster show.
my $index = $leader->status('chosen_index');
wait_for_result($leader, "SELECT min(lag_entries) > 0 AND min(chosen_index) > $index + 45"
	  . q{ FROM quorum.slots, quorum.status WHERE slot_name = 'feed'}, 't');
is(peek($_, 'feed', 3), '3', $_->name . ' continues after the confirmed position') foreach @nodes;

# The consumer goes on reading until the condition holds.
sub advance_until
{
	my ($condition) = @_;
	QuorumCluster::wait_until('the WAL to be released', sub {
		my $id = $leader->sql('INSERT INTO t SELECT greatest(max(id), 1000) + 1 FROM t RETURNING id');
		consume($leader, 'feed', $id);
		return $condition->();
	}, 120);
	wait_for_copies($leader, 'feed');
	return 1;
}

my %lsn = map { $_->name => $_->sql('SELECT pg_current_wal_lsn()') } @nodes;
ok(advance_until(sub { !grep { $_->sql("SELECT min(restart_lsn) > '$lsn{$_->name}' FROM pg_replication_slots") ne 't' } @nodes }),
	'all nodes release the WAL that the consumer has passed');

# ---- drops

create_slot($leader, 'short');
wait_for_servers($leader, 'short', @nodes);
$third->sql(q{SELECT pg_drop_replication_slot('short'); SELECT pg_create_logical_replication_slot('short', 'pgoutput')},
	timeout => 120);
ok(wait_for_result($_, slot_column('short', 'plugin, active'), 'pgoutput|f'),
	'a slot that is created again replaces the copy on ' . $_->name)
  foreach $leader, $second;

my $reader = SlotReader->new($leader);
$reader->start('short', '0/0', proto_version => 1, publication_names => 'none') or die $reader->error;
$second->sql(q{SELECT pg_drop_replication_slot('short')});
ok(wait_for_result($_, slot_names(), 'feed pg_quorum_anchor'), 'a drop on one node reaches ' . $_->name) foreach @nodes;

$second->sql(q{SET quorum.local_slot = on; SELECT pg_create_logical_replication_slot('mine', 'test_decoding')});
wait_for_servers($leader, 'mine', $second);
like($leader->query(q{SELECT pg_create_logical_replication_slot('mine', 'test_decoding')}, timeout => 120)->{stderr},
	qr/42710.*already exists/, 'a cluster slot cannot take the name of a local slot');
is($leader->sql(q{SET ROLE watcher; SELECT kind, node_name FROM quorum.slots WHERE slot_name = 'mine'}),
	'local|' . $second->name, 'a local slot is listed, and not copied');

# ---- resync

insert(4);
$cluster->wait_applied;
wait_for_result($second, 'SELECT count(trouble) FROM quorum.nodes', 0);
$second->sql('SELECT quorum.resync()', timeout => 120);
wait_for_result($leader, q{SELECT count(*) FROM quorum.slots WHERE problem ~ 'only from log index|resynchronized'}, 2);
insert(5);
ok(wait_for_servers($leader, 'feed', $leader, $third), 'the view shows that a resynchronized node cannot serve the slot');
like(peek($second, 'feed', 5), qr/^55000 .*$start_over/, 'and the consumer is told there');
like(peek($second, 'mine', 5), qr/^4 55000 .*resync.*$start_over/, 'as is that of a local slot');
is(consume($third, 'feed', 5), '4 5', 'another node serves it');
wait_for_servers($leader, 'feed', @nodes);
wait_for_copies($third, 'feed');
insert(6);
is(consume($second, 'feed', 6), '6', 'and then the resynchronized node does');
wait_for_copies($second, 'feed');
$second->sql(q{SELECT pg_drop_replication_slot('mine')});
ok(wait_for_result($leader, q{SELECT count(*) FROM quorum.slots WHERE slot_name = 'mine'}, 0), 'a dropped local slot is unlisted');

# ---- max_slot_wal_keep_size

# The slots then begin early in a segment, so that three more retain between a half and three quarters of the limit.
sub write_segment { $third->sql('SELECT txid_current(); SELECT pg_switch_wal()'); return; }
write_segment();
my $segment_start = $third->sql('SELECT pg_current_wal_lsn()');
advance_until(sub { $third->sql("SELECT min(restart_lsn) >= '$segment_start' FROM pg_replication_slots") eq 't' });

create_slot($leader, 'forgotten');
wait_for_servers($leader, 'forgotten', @nodes);
$monitoring->wait_for('') if $monitoring;
change_setting('max_slot_wal_keep_size', '72MB', $third);
write_segment() foreach 1 .. 3;
ok(wait_for_result($leader, sprintf(q{SELECT retained_bytes > 36 * 2^20 AND can_serve FROM quorum.slots
	WHERE slot_name = 'forgotten' AND node_name = '%s'}, $third->name), 't'), 'the view shows the WAL that a slot retains');
$monitoring->wait_for('QuorumSlotRetainsWal') if $monitoring;

write_segment() foreach 1 .. 3;
wait_for_servers($leader, 'forgotten', $leader, $second);
wait_for_result($third, q{SELECT max(pg_current_wal_lsn() - restart_lsn) <= 55 * 2^20 FROM pg_replication_slots}, 't');
$third->sql('CHECKPOINT');
is($third->sql(q{SELECT count(*) FROM pg_replication_slots WHERE wal_status = 'lost'}), 0,
	'the anchor moves on before the server would invalidate it');
insert(7);
like(peek($third, 'forgotten', 7), qr/^55000 .*$start_over/, 'the slowest consumer is told');
is(consume($leader, 'feed', 7), '7', 'another consumer is not affected');
wait_for_copies($leader, 'feed');
insert(8);
is(peek($third, 'feed', 8), '8', 'on that node either');
change_setting('max_slot_wal_keep_size', -1, $third);
$leader->sql(q{SET ROLE quorum_operator; SELECT quorum.drop_slot('forgotten')});
ok(wait_for_result($_, slot_names(), 'feed pg_quorum_anchor'), 'drop_slot() reaches ' . $_->name) foreach @nodes;
is($leader->query(q{SELECT quorum.drop_slot('forgotten')})->{sqlstate}, '42704', 'and needs a slot that exists');
if ($monitoring)
{
	my (undef, @unknown) = $monitoring->unknown_metrics;
	is("@unknown", '', 'the exporters give all metrics of the dashboard and the alerts');
	$monitoring->wait_for('');
	$monitoring->stop;
}

# ---- restore and force_new_cluster()

sub check_slot_is_lost
{
	my ($node, $cause, $id) = @_;
	wait_for_servers($node, 'pg_quorum_anchor', $node);
	wait_for_result($node, slot_column('feed', 'active'), 'f');
	like($node->sql(q{SELECT can_serve, problem FROM quorum.slots WHERE slot_name = 'feed'}), qr/^f\|.*drop it$/,
		"after $cause, the view shows that the slot is lost");
	like(peek($node, 'feed', 8), qr/^55000 .*restored from a backup or forced.*$start_over/, 'and the consumer is told');
	$node->sql(q{SELECT pg_drop_replication_slot('feed')});
	create_slot($node, 'feed');
	wait_for_result($node, "INSERT INTO t VALUES ($id)", '');
	is(peek($node, 'feed', $id), $id, 'the remedy works');
	return;
}

$leader->backup('restored');
my $restored = QuorumNode->new('restored');
$restored->init_from_backup($leader, 'restored');
$restored->{peer_address} = '127.0.0.1';
$restored->append_conf('postgresql.conf', "quorum.election_timeout = '400ms'");
$restored->start;
$restored->sql(sprintf(q{SELECT quorum.create_cluster_from_backup('restored', '%s')}, $restored->peer_conninfo), timeout => 120);
check_slot_is_lost($restored, 'a restore', 9);
$restored->stop('immediate');

# In single-primary mode, each login without a quorum would wait for an election.
$leader->sql(q{SELECT quorum.set_writes('any')}, timeout => 120);
wait_for_result($second, 'SELECT writes FROM quorum.write_mode', 'any');
$_->stop('immediate') foreach @nodes;
$second->append_conf('postgresql.conf', "quorum.election_timeout = '200ms'");
$second->start;
ok(wait_for_result($second, q{SELECT count(*) FROM quorum.slots WHERE slot_name = 'feed'}, 3), 'the view needs no quorum');
wait_for_result($second, 'SELECT quorum.force_new_cluster(accept_data_loss => true)', '');
check_slot_is_lost($second, 'force_new_cluster()', 10);

$cluster->cleanup;
done_testing();
