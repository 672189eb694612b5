
=head1 NAME

Guards - checks a table of statements that a node must refuse

=head1 SYNOPSIS

  Guards::check($node,
      [ 'a null key', 'SELECT quorum.get(NULL)', '22004', qr/must not be null/ ],
      [ 'another database', q{SELECT quorum.get('k')}, '0A000', qr/only in/, dbname => 'app' ]);

=head1 DESCRIPTION

A row has a name, the statements, the SQLSTATE, a pattern for the message, and options of C<query>.  The pattern shows
that the intended check has raised the error, since many checks share a SQLSTATE.  Each row has a session of its own.

=cut

package Guards;

use strict;
use warnings;

use Test::More;

sub check
{
	my ($node, @rows) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	foreach my $row (@rows)
	{
		my ($name, $sql, $sqlstate, $message, %options) = @$row;
		my $result = $node->query($sql, timeout => 120, %options);
		like($result->{stderr}, qr/(?:ERROR|FATAL):\s+$sqlstate: (?s:.*)$message/, "refused: $name");
	}
	return;
}

# The ID of the cluster as nodes send it to each other: unsigned.
sub cluster_id
{
	my ($node) = @_;
	return sprintf('%u', $node->sql('SELECT cluster_id FROM quorum.node_identity()', dbname => $node->{home}));
}

1;
