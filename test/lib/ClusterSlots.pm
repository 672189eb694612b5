
=head1 NAME

ClusterSlots - steps that the tests of the slots worker share

=head1 SYNOPSIS

  ClusterSlots::skip_all_if_unsupported();
  my $cluster = QuorumCluster->new(conf => $ClusterSlots::conf);
  create_slot($node, 'feed');                        # with test_decoding
  wait_for_servers($node, 'feed', $cluster->nodes);  # exactly these, by quorum.slots on $node
  is(consume($other, 'feed', 7), '5 6 7');           # the ids in table t up to 7, or the error

=cut

package ClusterSlots;

use strict;
use warnings;

use Exporter 'import';
use QuorumCluster;
use SlotReader;
use Test::More ();

our @EXPORT = qw(create_slot wait_for_result wait_for_servers wait_for_anchors slot_names consume peek change_setting);

our $conf = <<'CONF';
wal_level = logical
quorum.cluster_slots = on
max_worker_processes = 16
max_wal_senders = 20
fsync = off
quorum.check_interval = 0
CONF

# As IS_TESTED_VERSION in src/cdc/decoding/diversion.c.
sub are_supported
{
	return QuorumCluster::server_version() <= 18 || QuorumCluster::has_assertions();
}

sub skip_all_if_unsupported
{
	Test::More::plan(skip_all => 'no cluster slots on this version') unless are_supported();
	return;
}

# Returns whether the server has the plugin.
sub allow_wal2json
{
	my ($cluster) = @_;
	my $leader = $cluster->wait_for_leader;
	return 0 unless -e $leader->sql(q{SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'}) . '/wal2json.so';
	return 1 if $leader->sql(q{SELECT current_setting('output_plugin_libraries', true) IS NULL}) eq 't';
	my $plugins = 'pgoutput, test_decoding, wal2json';
	change_setting('output_plugin_libraries', $plugins, $cluster->nodes);
	wait_for_result($_, 'SHOW output_plugin_libraries', $plugins) foreach $cluster->nodes;
	return 1;
}

sub create_slot
{
	my ($node, $slot, $plugin) = @_;
	return $node->sql("SELECT lsn FROM pg_create_logical_replication_slot('$slot', '"
		  . ($plugin // 'test_decoding') . "')", timeout => 120);
}

sub wait_for_result
{
	my ($node, $sql, $expected) = @_;
	my $result;
	return QuorumCluster::wait_until("\"$expected\" from $sql on " . $node->name,
		sub { $result = $node->query($sql); $result->{ok} && $result->{rows} eq $expected },
		120, sub { $result->{rows} . $result->{stderr} . "\n" . $node->query('TABLE quorum.slots')->{rows} });
}

sub wait_for_servers
{
	my ($node, $slot, @servers) = @_;
	return wait_for_result($node,
		"SELECT node_name FROM quorum.slots WHERE slot_name = '$slot' AND can_serve ORDER BY 1",
		join("\n", sort map { $_->name } @servers));
}

# From then on every node can serve a new slot, and the tables of slots are replicated.
sub wait_for_anchors
{
	my ($cluster) = @_;
	wait_for_servers($_, 'pg_quorum_anchor', $cluster->nodes) foreach $cluster->nodes;
	return;
}

# A query for the server's own slots.
sub slot_names { return q{SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots}; }

# After an error a node refuses that consumer's logins, so each reader has a name of its own.
my $readers = 0;

sub read_ids
{
	my ($node, $slot, $last_id, $confirms) = @_;
	my $reader = SlotReader->new($node, application_name => 'reader' . ++$readers);
	my @transactions = $reader->start($slot, '0/0', 'skip-empty-xacts' => 1)
	  ? $reader->read_until(qr/public\.t: INSERT: id\[integer\]:$last_id\b/) : ();
	my $error = $reader->error;
	$reader->confirm($transactions[-1]{end}) if $confirms && !$error;
	$reader->close;
	my @ids = map { /public\.t: INSERT: id\[integer\]:(\d+)/ } map { @{ $_->{changes} } } @transactions;
	return join(' ', @ids, $error || ());
}

# Confirms what it has read, and waits until the cluster has recorded that.
sub consume
{
	my ($node, $slot, $last_id) = @_;
	my $ids = read_ids($node, $slot, $last_id, 1);
	wait_for_result($node, qq{SELECT DISTINCT confirmed_flush_lsn <= '40100000/0'::pg_lsn + 65536 * confirmed_index
		FROM quorum.slots JOIN pg_replication_slots USING (slot_name) WHERE slot_name = '$slot'}, 't')
	  if $ids =~ /^[\d ]+$/;
	return $ids;
}

sub peek { my ($node, $slot, $last_id) = @_; return read_ids($node, $slot, $last_id, 0); }

sub change_setting
{
	my ($name, $value, @nodes) = @_;
	foreach my $node (@nodes)
	{
		$node->append_conf('postgresql.conf', "$name = '$value'");
		$node->reload;
	}
	return;
}

1;
