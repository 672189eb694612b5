
=head1 NAME

TransactionIds - helpers for the tests of transaction IDs across a failover

=cut

package TransactionIds;

use strict;
use warnings;

use Exporter 'import';
use PostgreSQL::Test::Utils;
use QuorumCluster;

our @EXPORT = qw(set_next_xid start_at_xid next_xid switch_to add_standby);

# Restarts a node with that 64-bit ID as its next one.  The ID must be the first of a page of pg_xact.
sub set_next_xid
{
	my ($node, $xid) = @_;
	$node->stop;
	system_or_bail('pg_resetwal', '-e', $xid >> 32, '-x', $xid & 0xFFFFFFFF, $node->data_dir);
	$node->start;
	return;
}

# The same for any ID, on an instance that is in no cluster yet.  Everything is frozen on the way, because
# no step may be as long as 2^31.
sub start_at_xid
{
	my ($node, $xid) = @_;
	$node->sql('ALTER DATABASE template0 ALLOW_CONNECTIONS true');
	foreach my $step ((grep { $_ < $xid } 3 * 2**29, 6 * 2**29), $xid)
	{
		set_next_xid($node, $step);
		$node->sql('VACUUM FREEZE', dbname => $_) foreach 'template0', 'template1', 'postgres';
	}
	return;
}

sub next_xid { my ($node) = @_; return $node->sql('SELECT pg_snapshot_xmax(pg_current_snapshot())'); }

# Returns when the node takes writes.
sub switch_to
{
	my ($cluster, $node) = @_;
	QuorumCluster::wait_until($node->name . ' to become the primary', sub {
		my $leader = $cluster->wait_for_leader;
		$leader->query("SELECT quorum.transfer_leadership('" . $node->name . "')") if $leader != $node;
		return $node->query('SELECT quorum.is_writer()')->{rows} eq 't';
	}, 120);
	return;
}

# A running hot standby of a node.  It does not load pg_quorum.
sub add_standby
{
	my ($node, $name) = @_;
	my $standby = PostgreSQL::Test::Cluster->new($name);
	$node->backup($name);
	$standby->init_from_backup($node, $name, has_streaming => 1);
	$standby->append_conf('postgresql.conf', "shared_preload_libraries = ''\nhot_standby = on\n"
		  . 'max_prepared_transactions = ' . $node->sql('SHOW max_connections'));
	$standby->start;
	return $standby;
}

1;
