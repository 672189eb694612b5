# While a cluster is upgraded to a new major version of PostgreSQL, DDL from a node of either version
# is applied on the other.  `make check-pg18` runs this.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use SchemaCases;
use Test::More;

plan(skip_all => 'OLD_PG_CONFIG names no server of an older major version') unless $ENV{OLD_PG_CONFIG};
chomp(my $old_bindir = `$ENV{OLD_PG_CONFIG} --bindir`);

my $cluster = QuorumCluster->new(nodes => ['old'], form => 0, install_path => $old_bindir =~ s{/bin$}{}r);
$cluster->add_instance('new');
$cluster->form;
my ($old, $new) = $cluster->nodes;
$old->sql('SELECT quorum.replicate_database()', timeout => 60);

# Runs the script on one node, and waits until both have applied it.
sub run_on
{
	my ($node, $script) = @_;
	$node->sql($script, timeout => 60);
	my $index = $node->status('chosen_index');
	foreach my $replica ($cluster->nodes)
	{
		QuorumCluster::wait_until(
			$replica->name . " to apply $script",
			sub {
				my ($applied, $error) = $replica->status('applied_index', 'last_error');
				die $replica->name . " has stopped: $error\n" if $error;
				return $applied >= $index;
			});
	}
	return;
}

# NOT NULL is a named constraint for domains from PostgreSQL 17 on, and for tables from 18 on.
foreach my $node ($old, $new)
{
	my $schema = 'from_' . $node->name;
	run_on($node, <<"SQL");
CREATE SCHEMA $schema;
SET search_path = $schema;
CREATE DOMAIN amount AS int NOT NULL;
CREATE TABLE t (id int PRIMARY KEY, a amount, b text CONSTRAINT b_is_set NOT NULL, c text);
INSERT INTO t VALUES (1, 2, 'b', 'c');
ALTER TABLE t ALTER c SET NOT NULL, ALTER b DROP NOT NULL;
CREATE TABLE dropped (id serial PRIMARY KEY);
DROP TABLE dropped;
SQL
	my $query = "SELECT t, (SELECT string_agg(attname, ' ' ORDER BY attnum) FROM pg_attribute
		WHERE attrelid = t.tableoid AND attnum > 0 AND attnotnull) FROM $schema.t";
	is($_->sql($query), '(1,2,b,c)|id c', "NOT NULL $schema arrives on " . $_->name) foreach $old, $new;
}

foreach my $case (SchemaCases::all())
{
	run_on($case->{number} % 2 ? $new : $old,
		join(";\n", @{ $case->{everywhere} }, "CREATE SCHEMA c$case->{number}", $case->{script}));

	# Newer servers list NOT NULL in pg_constraint, and have the privilege MAINTAIN.
	my @checks = grep { $_->{query} !~ /pg_constraint|relacl/ } @{ $case->{checks} };
	is($new->sql($_->{query}), $old->sql($_->{query}), "case $case->{number}: $_->{query}")
	  foreach @checks;
}

done_testing();
