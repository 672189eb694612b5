
=head1 NAME

SameDatabase - compares whole databases of the nodes: schemas, roles, settings and all rows

=head1 SYNOPSIS

  use SameDatabase;

  $cluster->wait_applied;
  SameDatabase::assert_same_schemas('after the migration', $leader, @followers);
  SameDatabase::assert_same_rows('after the migration', $leader, @followers);

=cut

package SameDatabase;

use strict;
use warnings;

use DirectQuery;
use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

sub output_of
{
	my (@command) = @_;
	my $output = '';
	IPC::Run::run(\@command, '<', '/dev/null', '>', \$output) or die "@command failed";
	$output =~ s/^(?:\\(?:un)?restrict .*|--.*|)\n//gm;    # comments, and what differs from run to run
	$output =~ s/^ +START WITH \d+\n(?= +INCREMENT BY (?:2|4|8|16)$)//gm;    # each node's own numbers
	return $output;
}

# Each node has its own tablespaces.
sub dump_of
{
	my ($node) = @_;
	my $connstr = $node->connstr($node->{database} || 'postgres');
	return output_of('pg_dumpall', '-g', '--no-tablespaces', '-d', $connstr) . output_of('pg_dump', '-s', '-d', $connstr);
}

# The dumps stay in the test's log folder.
sub assert_same_schemas
{
	my ($name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @files;
	foreach my $node (@nodes)
	{
		push @files, "$PostgreSQL::Test::Utils::tmp_check/log/dump_${$}_" . $node->name . '.sql';
		open(my $handle, '>', $files[-1]) or die "$files[-1]: $!";
		print $handle dump_of($node);
		close($handle);
	}
	foreach my $i (1 .. $#nodes)
	{
		my $difference = '';
		IPC::Run::run([ 'diff', '-U2', $files[0], $files[$i] ], '>', \$difference);
		is($difference, '', "$name: " . $nodes[$i]->name . ' has the same schemas, roles and settings');
	}
	return;
}

# All tables that are not unlogged, and not the extension's own.
sub tables_of
{
	my ($node) = @_;
	return split(/\n/, $node->sql(q{SELECT c.oid::regclass FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
		WHERE relkind = 'r' AND relpersistence = 'p' AND nspname !~ '^pg_' AND nspname NOT IN ('quorum', 'information_schema') ORDER BY 1}));
}

# A line for each of these tables whose rows differ.
sub different_rows
{
	my (@nodes) = @_;
	my @different;
	local $DirectQuery::open_sessions = {};
	foreach my $table (tables_of($nodes[0]))
	{
		my @answers = map { my $result = $_->query("SELECT count(*), sum(hashtextextended(t::text, 0)) FROM ONLY $table AS t", timeout => 60, repeated => 1); $result->{rows} . $result->{sqlstate} } @nodes;
		push @different, "$table: @answers" if grep { $_ ne $answers[0] } @answers;
	}
	return @different;
}

sub assert_same_rows
{
	my ($name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @tables = tables_of($nodes[0]);
	is(join("\n", different_rows(@nodes)), '', "$name: the same rows in " . scalar(@tables) . ' tables');
	cmp_ok(scalar(@tables), '>', 0, "$name: there are tables");
	return;
}

1;
