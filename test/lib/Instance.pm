
=head1 NAME

Instance - a cluster in single-primary mode that replicates several databases

=head1 SYNOPSIS

  my $cluster = Instance->new(conf => '...');          # a QuorumCluster of three; only postgres is replicated
  $cluster->add_database_by_hand('a');                 # sets the labels and creates the extension on each node
  $leader->sql('CREATE TABLE t ()', dbname => 'a');
  my $session = Instance::session($leader, 'a');
  $cluster->all_show_in('a', 'SELECT count(*) FROM t', 0, 'all nodes have the table');
  $cluster->assert_same_databases;                     # the list of databases, and all rows of all their tables

=cut

package Instance;

use strict;
use warnings;

use QuorumCluster;
use Test::More;

our @ISA = ('QuorumCluster');

my $TAGGED = q{SELECT datname FROM pg_database AS d JOIN pg_shseclabel AS l ON (l.classoid, l.objoid) = (d.tableoid, d.oid)
	WHERE provider = 'pg_quorum_cluster' AND label NOT LIKE '% dropped' ORDER BY 1};

# Takes the options of QuorumCluster->new.
sub new
{
	my ($class, %options) = @_;
	my $conf = "max_worker_processes = 16\nquorum.check_interval = 0\n" . ($options{conf} // '');
	return $class->SUPER::new(nodes => 3, setup => 'tables', writes => 'leader', database => 1, %options, conf => $conf);
}

# Creates a database on each node, and tags it.  With replicate => 0 it is left at that, and has the extension only.
sub add_database_by_hand
{
	my ($self, $name, %options) = @_;
	my $tag = 4_000_000_000 + ++$self->{tags};
	my $local = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};
	my $label = 'SECURITY LABEL FOR pg_quorum_cluster ON DATABASE';
	foreach my $node ($self->nodes)
	{
		$node->sql("$local CREATE DATABASE $name; $label postgres IS 'instance'; $label $name IS 'tag $tag'", timeout => 120);
		$node->sql("$local CREATE EXTENSION pg_quorum", dbname => $name, timeout => 120);
	}
	$self->wait_for_leader->sql('SELECT quorum.replicate_database()', dbname => $name, timeout => 120) if $options{replicate} // 1;
	return;
}

sub session
{
	my ($node, $database, %params) = @_;
	return $node->background_psql($database, on_error_stop => 0, %params);
}

# The names of the databases that this node replicates.
sub databases { my ($node) = @_; return split(/\n/, $node->sql($TAGGED)); }

# One test: all awake nodes give that answer in that database, after they have applied what is chosen.
sub all_show_in
{
	my ($self, $database, $query, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$self->wait_applied;
	my @answers = map { $_->sql($query, dbname => $database, timeout => 60) } $self->awake_nodes;
	return is_deeply(\@answers, [ ($expected) x (@answers || 1) ], $name);
}

# { database => a line for each replicated table, with its name and a digest of its rows }
sub contents
{
	my ($node) = @_;
	my $make_query = q{SELECT coalesce(string_agg(format(
		'SELECT %L, count(*), sum(hashtextextended(t::text, 0)) FROM ONLY %s AS t', relation, relation), ' UNION ALL ') || ' ORDER BY 1',
		'SELECT 0') FROM quorum.replicated_table};
	return { map { $_ => $node->sql($node->sql($make_query, dbname => $_), dbname => $_, timeout => 120) } databases($node) };
}

# One test: all awake nodes have the same replicated databases, tables and rows.
sub assert_same_databases
{
	my ($self, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$self->wait_applied;
	my @contents = map { contents($_) } $self->awake_nodes;
	return is_deeply(\@contents, [ ($contents[0]) x @contents ], $name // 'all databases are the same on all nodes');
}

1;
