
=head1 NAME

RollingUpgrade - steps of an upgrade of Machines that a release's quorumctl has set up

=cut

package RollingUpgrade;

use strict;
use warnings;

use Exporter 'import';
use PostgreSQL::Test::Utils;
use QuorumCluster;

our @EXPORT_OK = qw(wait_for start switch_to);

sub wait_for
{
	my ($node, $sql, $expected) = @_;
	my $result;
	return QuorumCluster::wait_until("\"$expected\" from $sql on " . $node->name,
		sub { $result = $node->run($node->psql($sql)); $result->{out} eq "$expected\n" },
		$PostgreSQL::Test::Utils::timeout_default, sub { $result->{out} . $result->{err} });
}

# With this release.  IPC::Run remembers where it has found pg_ctl, so the path has to be given.
sub start
{
	my ($node) = @_;
	$node->run_or_die(`pg_config --bindir` =~ s{\n}{/pg_ctl}r, qw(-s -w -t 180 start -D), $node->{data}, '-l', $node->{log});
	return wait_for($node, 'SELECT quorum.is_ready()', 't');
}

sub switch_to
{
	my ($node) = @_;
	QuorumCluster::wait_until($node->name . ' to lead',
		sub { $node->ctl('switchover', $node->server, $node->name); $node->sql('SELECT quorum.is_writer()') eq 't' },
		$PostgreSQL::Test::Utils::timeout_default);
	return;
}

1;
