
=head1 NAME

LocalObjects - what each server builds on a marked table for itself

=head1 DESCRIPTION

C<< $cluster->mark('t') >> marks a table, and then gives each node a view of it, a trigger on it, and a table with a
foreign key to it.  Their names contain the node's.  At the end of the test each node must still have its own, and no
other node's, and its view must show the rows of the marked table.

They are in the schema "own", and the referencing table is empty.  So tests meet them only where the marked table is
truncated or dropped.

=cut

package LocalObjects;

use strict;
use warnings;

use Test::More;

sub _name { my ($node, $table) = @_; return $node->name . '_' . ($table =~ s/\W/_/gr); }

sub create
{
	my ($node, $table) = @_;
	my $name = _name($node, $table);
	my $key = $node->sql(qq{SELECT substring(pg_get_constraintdef(oid) FROM '[(](.*?)[)]') FROM pg_constraint
		WHERE conrelid = '$table'::regclass AND contype = 'p'}) or die "$table has no primary key";
	$node->sql(qq{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
		CREATE SCHEMA IF NOT EXISTS own;
		CREATE VIEW own.${name}_view AS SELECT $key FROM $table;
		CREATE TABLE own.${name}_child AS SELECT $key FROM $table WITH NO DATA;
		ALTER TABLE own.${name}_child ADD CONSTRAINT ${name}_key FOREIGN KEY ($key) REFERENCES $table;
		CREATE TRIGGER ${name}_trigger AFTER INSERT ON $table WHEN (false)
			EXECUTE FUNCTION suppress_redundant_updates_trigger()}, timeout => 60);
	push @{ $node->{tables_with_local_objects} }, $table;
	return;
}

# One test for each table that the node has built on.
sub assert_intact
{
	my ($node) = @_;
	local $ENV{PGOPTIONS} = '-c quorum.read_consistency=local';
	foreach my $table (@{ delete $node->{tables_with_local_objects} || [] })
	{
		my $name = _name($node, $table);
		my $found = $node->query(qq{SELECT
			(SELECT string_agg(DISTINCT ev_class::regclass::text, ' ') FROM pg_rewrite AS r JOIN pg_depend AS d
				ON (d.classid, d.objid) = (r.tableoid, r.oid) WHERE refobjid = '$table'::regclass AND ev_class::regclass::text ~ '^own'),
			(SELECT string_agg(conname, ' ') FROM pg_constraint WHERE confrelid = '$table'::regclass AND connamespace = 'own'::regnamespace),
			(SELECT string_agg(tgname, ' ') FROM pg_trigger WHERE tgrelid = '$table'::regclass AND tgname ~ '^n\\d+_.*_trigger\$'),
			(SELECT count(*) FROM own.${name}_view) = (SELECT count(*) FROM $table)});
		is($found->{rows}, "own.${name}_view|${name}_key|${name}_trigger|t",
			'at the end ' . $node->name . " has its own view, foreign key and trigger on $table") or diag($found->{stderr});
	}
	return;
}

1;
