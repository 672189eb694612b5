
=head1 NAME

PhysicalCopies - base backups of a QuorumCluster's nodes, and their joins

=cut

package PhysicalCopies;

use strict;
use warnings;

use Exporter 'import';
use File::Path 'rmtree';
use QuorumCluster;

our @EXPORT = qw(copy_of rebuild try_join compared_rows);

my $backups = 0;

# A new cluster records its position a moment after its first commit.  A copy from before that joins
# by comparing rows.
sub wait_for_position
{
	my ($source) = @_;
	my $query = 'SELECT applied_index > 0 OR (SELECT max(log_index) FROM quorum.position_ring) = 0 FROM quorum.position';
	QuorumCluster::wait_until('a recorded position', sub { $source->sql($query) eq 't' });
	return;
}

# copy_of($cluster, $source, $name, has_streaming => 1): a server that is not started, and no member.
sub copy_of
{
	my ($cluster, $source, $name, %options) = @_;
	my $copy = QuorumNode->new($name);
	my $backup = 'copy' . ++$backups;
	wait_for_position($source);
	$source->backup($backup);
	$copy->init_from_backup($source, $backup, %options);
	rmtree($source->backup_dir . "/$backup");
	$copy->{peer_address} = '127.0.0.1';
	$copy->{outside} = 1;
	push @{ $cluster->{nodes} }, $copy;
	return $copy;
}

# rebuild($node, $source): replaces the data directory of a stopped node by a base backup.
sub rebuild
{
	my ($node, $source) = @_;
	rmtree($node->data_dir);
	PostgreSQL::Test::Utils::system_or_bail('pg_basebackup', '--checkpoint=fast', '--no-sync',
		'-D', $node->data_dir, '-h', $source->host, '-p', $source->port);
	$node->append_conf('postgresql.conf', 'port = ' . $node->port);
	$node->{outside} = 1;
	return;
}

# try_join($node, $via, ', overwrite => true'): the result of QuorumNode::query, with the notices.
sub try_join
{
	my ($node, $via, $more_arguments) = @_;
	my $result = $node->query(
		sprintf(q{SELECT 1; SELECT quorum.join_cluster('%s', '%s', via => '%s'%s)}, $node->name,
			$node->peer_conninfo, $via->peer_conninfo(user => 'quorum_operator'), $more_arguments // ''),
		timeout => 300);
	delete $node->{outside} if $result->{ok};
	return $result;
}

# Has the node begun a logical copy since its server started?
sub compared_rows
{
	my ($node) = @_;
	return $node->sql('SELECT count(*) FROM quorum.snapshot_progress') ne '0';
}

1;
