
=head1 NAME

WholeServer - how QuorumCluster builds a cluster that replicates the whole server

=head1 DESCRIPTION

The cluster is in single-primary mode and replicates all databases, and its nodes are clones of the first one.

C<quorum.database> is "home".  So "postgres", where tests work by default, is a second database, as an application's is.
QuorumNode's C<query> sends a statement to "home" if it manages the cluster, since that works only there.

All nodes begin as copies of a stopped cluster of one.  The first test that needs it builds it, beside the other data
templates, and the later tests of the run share it.

=cut

package WholeServer;

use strict;
use warnings;

use Fcntl ':flock';
use File::Copy 'copy';
use File::Path 'rmtree';
use PostgreSQL::Test::Utils;

our $HOME = 'home';
our $CONF = "quorum.database = '$HOME'\nmax_worker_processes = 16\n";

my $management = join('|', qw(create_cluster create_cluster_from_backup force_new_cluster join_cluster join_as_witness
	leave_cluster rejoin_cluster remove_node alter_node promote_nodes demote_node transfer_leadership set_writes
	hold_log release_log resync skip_entry set_server_setting set_login_rule));

sub manages_cluster { my ($sql) = @_; return $sql =~ /\bquorum\.(?:$management)\(/; }

# Returns the name of a data template, which $build makes from a running node if it does not exist yet.
sub _cached_template
{
	my ($name, $from, $build) = @_;
	my $folder = QuorumNode::template($name);
	open(my $lock, '>', "$folder.lock") or die "$folder.lock: $!";
	flock($lock, LOCK_EX) or die "$folder.lock: $!";
	if (!-d $folder)
	{
		my $node = QuorumNode->new("template_$name");
		@$node{qw(peer_address home)} = ('127.0.0.1', $HOME);
		$node->init(template => $from);
		$node->append_conf('postgresql.conf', QuorumCluster::node_conf($node) . $CONF . 'fsync = off');
		$node->start;
		$build->($node);
		$node->stop('fast');
		copy(QuorumNode::template('plain') . '/postgresql.conf', $node->data_dir) or die "postgresql.conf: $!";
		rmtree("$folder.new");
		PostgreSQL::Test::Utils::system_or_bail('cp', '-a', $node->data_dir, "$folder.new");
		rmtree($node->data_dir);
		rmtree("$folder.new/pg_quorum") unless -e "$folder.new/pg_quorum/pgsql_tmp_journal/identity";
		rename("$folder.new", $folder) or die "$folder: $!";
	}
	close($lock);
	return $name;
}

# A server that has the extension, and is no member of a cluster.
sub empty_template
{
	return _cached_template('with_home', 'plain', sub {
		my ($node) = @_;
		$node->sql("CREATE DATABASE $HOME", timeout => 120);
		$node->sql(QuorumCluster::extension_sql(), dbname => $HOME, timeout => 120);
	});
}

# What `quorumctl init --all-databases` does in SQL.
sub create_cluster
{
	my ($node, $name) = @_;
	my %in_home = (dbname => $HOME, timeout => 180);
	$node->sql("SELECT quorum.create_cluster('$name', '" . $node->peer_conninfo . "', 'leader')", %in_home);
	QuorumCluster::wait_until('a writer with the newest log format', sub {
		$node->sql(q{SELECT quorum.is_writer() AND log_format = current_setting('quorum.newest_log_format')::int
			FROM quorum.status}, %in_home) eq 't' });
	$node->sql('CALL quorum.adopt_database()', %in_home);
	$node->sql('SELECT FROM quorum.replicate_instance()', %in_home);
	return;
}

# The only member of a cluster, with this name.  Without a recorded position, its clones would compare all rows to join.
sub cluster_template
{
	my ($name) = @_;
	return _cached_template("server_$name", empty_template(), sub {
		my ($node) = @_;
		create_cluster($node, $name);
		QuorumCluster::wait_until('a recorded position',
			sub { $node->sql('SELECT applied_index > 0 FROM quorum.position', dbname => $HOME) eq 't' });
	});
}

# Leaves what a base backup of the template would hold.
sub remove_journal
{
	my ($node) = @_;
	rmtree($node->data_dir . '/pg_quorum/pgsql_tmp_journal');
	return;
}

1;
