
=head1 NAME

SameExtensions - compares what CREATE EXTENSION has left on the nodes

=head1 SYNOPSIS

  use SameExtensions;

  SameExtensions::assert_same($cluster, 'after CREATE EXTENSION cube');

=head1 DESCRIPTION

pg_dump leaves out the members of extensions.  This compares their names, with the extensions' versions and
schemas, and what a script may change besides: roles, and the settings of the database.

=cut

package SameExtensions;

use strict;
use warnings;

use Test::More;

my $description = q{SET search_path = pg_catalog;
	SELECT extname || ' ' || extversion || ' in ' || extnamespace::regnamespace FROM pg_extension
	UNION ALL SELECT extname || ': ' || pg_describe_object(classid, objid, 0)
		FROM pg_depend JOIN pg_extension AS e ON refclassid = e.tableoid AND refobjid = e.oid
		WHERE deptype = 'e' AND extname <> 'pg_quorum'
	UNION ALL SELECT 'role ' || rolname FROM pg_roles
	UNION ALL SELECT 'setting ' || unnest(setconfig) FROM pg_db_role_setting};

sub assert_same
{
	my ($cluster, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	my %nodes_of;
	foreach my $node ($cluster->nodes)
	{
		$nodes_of{$_}{ $node->name } = 1 foreach split /\n/, $node->sql($description);
	}
	my $count = () = $cluster->nodes;
	my @differences = map { "$_ (on " . join(', ', sort keys %{ $nodes_of{$_} }) . ')' }
	  grep { keys %{ $nodes_of{$_} } != $count } sort keys %nodes_of;
	return is(join("\n", @differences), '', $name);
}

1;
