
=head1 NAME

ReplicaGate - long work that lasts until the test ends it, on some nodes only

=head1 SYNOPSIS

  $leader->sql($ReplicaGate::FUNCTION);
  $leader->sql(q{CREATE INDEX ON t (gate('first', id))});
  ReplicaGate::shut('first', @followers);            # there each call of gate() takes 0.3 s from now on
  ReplicaGate::wait_for_sleepers(1, @followers);     # streaming workers
  ReplicaGate::lift('first', @followers);

=head1 DESCRIPTION

Workers cancel a function that runs for ten seconds, so a single call cannot wait for the test.  Thousands of rows do.

=cut

package ReplicaGate;

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;

our $FUNCTION = q{
	CREATE FUNCTION gate(name text, n int) RETURNS int IMMUTABLE PARALLEL SAFE SECURITY DEFINER LANGUAGE plpgsql AS $$
	BEGIN
		IF (pg_catalog.pg_stat_file('gate_' || name, true)).size IS NOT NULL THEN
			PERFORM pg_catalog.pg_sleep(0.3);
		END IF;
		RETURN n;
	END $$};

sub shut
{
	my ($name, @nodes) = @_;
	PostgreSQL::Test::Utils::append_to_file($_->data_dir . "/gate_$name", '') foreach @nodes;
	return;
}

sub lift
{
	my ($name, @nodes) = @_;
	unlink($_->data_dir . "/gate_$name") or die "gate_$name: $!" foreach @nodes;
	return;
}

sub wait_for_sleepers
{
	my ($count, @nodes) = @_;
	my $query = q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND wait_event = 'PgSleep'};
	foreach my $node (@nodes)
	{
		QuorumCluster::wait_until("$count streaming workers at a gate", sub { $node->sql($query) == $count }, 120);
	}
	return;
}

1;
