
=head1 NAME

FinalChecks - what QuorumCluster checks at the end of every test

=head1 SYNOPSIS

  $cluster->skip_final_comparison('the replica was stopped on purpose');
  $cluster->skip_final_comparison('its journal is damaged', $victim);    # the others are still compared
  FinalChecks::expect_automatic_resync();

=head1 DESCRIPTION

At C<done_testing>, or at an earlier C<< $cluster->cleanup >>, the running members of a replicated database must
have applied the whole log, and have equal definitions and equal rows.  Nodes that are down, removed or
C<outside> are left out.  The test's own sessions are terminated first, and cut links are healed.

No server may have started an automatic resync, which would hide the fault that made it necessary.  On the nodes
of QuorumCluster it is turned off, so a node that needs one stays stopped, and fails the comparison.

=cut

package FinalChecks;

use strict;
use warnings;

use DirectQuery;
use Test::More;

my $TIMEOUT_SECONDS = 120;

# Values are printed alike, whatever defaults the test has given to the database or the role.
my $SETTINGS = join(' ', map { "-c $_" } qw(quorum.read_consistency=local search_path=pg_catalog role=none
	statement_timeout=0 lock_timeout=0 idle_session_timeout=0 row_security=off jit=off datestyle=ISO timezone=UTC
	intervalstyle=postgres extra_float_digits=3 bytea_output=hex lc_monetary=C), 'default_transaction_isolation=read\ committed');

my (%server_logs, $expects_resync);

# ---- automatic resyncs ----

sub watch_log { my ($path) = @_; $server_logs{$path} = 1; return; }

sub expect_automatic_resync { $expects_resync = 1; return; }

sub _shows_resync
{
	my ($path) = @_;
	open(my $log, '<', $path) or return 0;
	while (my $line = <$log>)
	{
		return 1 if index($line, 'automatic resync is about to start') >= 0;
	}
	return 0;
}

sub assert_no_automatic_resync
{
	return if $expects_resync || !%server_logs;
	is(join(' ', grep { _shows_resync($_) } sort keys %server_logs), '', 'no server log shows an automatic resync');
	return;
}

# ---- the comparison ----

sub _ask
{
	my ($node, $sql) = @_;
	return $node->sql($sql, timeout => 600, repeated => 1);
}

# The running members of replicated databases, a list for each cluster: a test may have made a second one
# from a copy.  The query fails where the extension is missing, or is at version 1.0.
sub _members_by_cluster
{
	my ($cluster) = @_;
	my %members;
	foreach my $node (grep { !$_->{is_not_compared} } $cluster->awake_nodes)
	{
		my $result = $node->query(q{SELECT node_name FROM quorum.status, quorum.replicated_schema
			WHERE schema_name = '' AND role <> 'removed'}, timeout => 10, repeated => 1);
		next unless $result->{ok} && $result->{rows} ne '';
		open(my $identity, '<', $node->data_dir . '/pg_quorum/pgsql_tmp_journal/identity') or next;
		my ($id) = map { /^cluster_id = (\w+)/ } <$identity>;
		push @{ $members{ $id // '' } }, $node;
	}
	return grep { @$_ > 1 } values %members;
}

# Tests connect through Unix sockets, and nodes through TCP.
sub _end_sessions
{
	my ($node) = @_;
	_ask($node, q{SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
		WHERE backend_type = 'client backend' AND client_port = -1 AND pid <> pg_backend_pid()});
	return;
}

sub _nodes_behind
{
	my (@nodes) = @_;
	my ($chosen) = sort { $b <=> $a } map { _ask($_, 'SELECT chosen_index FROM quorum.status') } @nodes;
	return map {
		_ask($_, qq{SELECT format('%s has applied %s of $chosen entries: %s', node_name, applied_index, last_error)
			FROM quorum.status WHERE (applied_index >= $chosen) IS NOT TRUE}) || ()
	} @nodes;
}

# Beside marked tables, tests give single servers other domains, functions and sequence options, or leave out an owner.
my $MAY_DIFFER = q{NOT EXISTS (SELECT FROM quorum.replicated_schema) AND (object ~ '^(domain constraint|function|sequence) '
	OR object ~ '^type ' AND property IN ('base type', 'default', 'not null') OR 'quorum_nobody' IN (value_here, value_there))};

sub _different_definitions
{
	my ($first, @others) = @_;
	my $names = join(', ', map { _ask($_, 'SELECT quote_literal(node_name) FROM quorum.status') } @others);
	return _ask($first, qq{SELECT * FROM quorum.verify_schema()
		WHERE node_name IN ($names) AND outcome <> 'equal' AND ($MAY_DIFFER) IS NOT TRUE LIMIT 20}) || ();
}

# A table that cannot be read, such as an unpopulated materialized view, must fail alike on all nodes.
sub _rows_of
{
	my ($node, $table) = @_;
	my $result = $node->query("SELECT count(*), sum(hashtextextended(ROW(t.*)::text, 0)) FROM ONLY $table AS t",
		timeout => 600, repeated => 1);
	die $node->name . " has not read $table: $result->{stderr}\n" if $result->{sqlstate} =~ /^(?:08|57|25)/;
	return $result->{rows} . $result->{sqlstate};
}

# pg_largeobject_metadata has the OIDs of roles, which differ between nodes.
sub _different_rows
{
	my (@nodes) = @_;
	my %tables = map { $_ => 1 } map {
		split(/\n/, _ask($_, q{SELECT relation::regclass FROM quorum.replicated_table JOIN pg_class AS c ON c.oid = relation
			WHERE state = 'a' AND relpersistence = 'p' AND c.oid <> 'pg_largeobject_metadata'::regclass}))
	} @nodes;
	my @lines;
	foreach my $table (sort keys %tables)
	{
		my @sums = map { _rows_of($_, $table) } @nodes;
		push @lines, "rows of $table: " . join(', ', map { $nodes[$_]->name . " $sums[$_]" } 0 .. $#nodes)
		  if grep { $_ ne $sums[0] } @sums;
	}
	return @lines;
}

sub _differences
{
	my (@nodes) = @_;
	_end_sessions($_) foreach @nodes;
	my @behind = _nodes_behind(@nodes);
	return @behind ? @behind : (_different_definitions(@nodes), _different_rows(@nodes));
}

# One test, or none without a replicated database.  A difference counts only if it lasts: a node may
# just have been started, or a worker may still be committing.
sub assert_equal_nodes
{
	my ($cluster) = @_;
	local $ENV{PGOPTIONS} = $SETTINGS;
	local $DirectQuery::open_sessions = {};
	return if $cluster->awake_nodes < 2 || !_members_by_cluster($cluster);

	$cluster->heal if $cluster->has_cuts;
	$_->sigcont foreach grep { $_->{stopped_by_signal} } $cluster->nodes;
	my $found;
	eval {
		QuorumCluster::wait_until('equal nodes', sub {
			$found = eval { join("\n", map { _differences(@$_) } _members_by_cluster($cluster)) } // $@;
			return $found eq '';
		}, $TIMEOUT_SECONDS);
	};
	is($found, '', 'at the end the nodes have equal definitions and rows')
	  or diag('If the test means to leave them so, it calls $cluster->skip_final_comparison($reason).');
	return;
}

1;
