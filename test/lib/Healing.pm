
=head1 NAME

Healing - brings a Machine into a state in which it needs a clone, and calls "quorumctl heal" as a timer would

=head1 SYNOPSIS

  Healing::configure($n3, 'quorum.resync_by_clone' => 'on');
  Healing::outlast_retention($n3, $leader, $n2);       # or Healing::lose_state($n3, $leader)
  Healing::wait_for_status($n3, qr/^waiting for a clone$/);
  Healing::until_done($n3);

=cut

package Healing;

use strict;
use warnings;

use File::Path qw(remove_tree);
use Filler;
use Lifecycle;
use PostgreSQL::Test::Utils;
use QuorumCluster;

my %SHORT_RETENTION = ('quorum.log_keep_size' => '16MB', 'quorum.log_retention_size' => '32MB');

# An undefined value resets the setting.
sub configure
{
	my ($machine, %values) = @_;
	$machine->sql(defined $values{$_} ? "ALTER SYSTEM SET $_ = '$values{$_}'" : "ALTER SYSTEM RESET $_")
	  foreach sort keys %values;
	$machine->sql('SELECT pg_reload_conf()');
	return;
}

sub answer { my ($machine, @query) = @_; return $machine->run($machine->psql(@query))->{out} =~ s/\n\z//r; }

sub wait_for_status
{
	my ($machine, $pattern) = @_;
	return QuorumCluster::wait_until("a resync_status like $pattern on $machine->{name}",
		sub { answer($machine, 'SELECT resync_status FROM quorum.status') =~ $pattern },
		120, sub { answer($machine, 'SELECT role, last_error, resync_status FROM quorum.status') });
}

# The machine's server is down until the others have compacted the log that it needs.
sub outlast_retention
{
	my ($machine, $writer, @others) = @_;
	$writer->sql('CREATE TABLE ballast (v text)');
	Lifecycle::stop($machine) if $machine->postmaster;
	compact_log($writer, @others);
	$writer->sql('DROP TABLE ballast');
	$machine->start;
	return;
}

# Writes to the replicated table "ballast" until these machines no longer have the next entry of the log.
sub compact_log
{
	my ($writer, @others) = @_;
	my $needed = $writer->sql('SELECT chosen_index + 1 FROM quorum.status');
	configure($_, %SHORT_RETENTION) foreach $writer, @others;

	# The latest 4096 entries also stay in memory.
	my $script = "$writer->{home}/ballast.sql";
	unlink($script);
	append_to_file($script, "INSERT INTO ballast VALUES ('');\n");
	$writer->run_or_die(qw(pgbench -n -c 16 -t 320 -f), $script, '-h', $writer->{home}, '-p', $writer->port, 'app');
	QuorumCluster::wait_until('the log to be compacted', sub {
		$writer->sql('INSERT INTO ballast SELECT ' . Filler::uncompressed(q{repeat('x', 100000)})
			  . ' FROM generate_series(1, 40); TRUNCATE ballast');
		return !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $needed } $writer, @others;
	}, 120);
	configure($_, map { $_ => undef } keys %SHORT_RETENTION) foreach $writer, @others;
	return;
}

# The machine's disk returns to a snapshot from before a start that the leader has seen.
sub lose_state
{
	my ($machine, $leader) = @_;
	my $snapshot = "$machine->{data}.before_start";
	Lifecycle::stop($machine);
	$machine->run_or_die('cp', '-a', $machine->{data}, $snapshot);
	$machine->start;
	$leader->sql('CREATE TABLE since_start (); DROP TABLE since_start');
	my $index = $leader->sql('SELECT chosen_index FROM quorum.status');
	QuorumCluster::wait_until("$machine->{name} to accept an entry", sub {
		$leader->sql("SELECT accepted_index >= $index FROM quorum.nodes WHERE node_name = '$machine->{name}'") eq 't' });
	Lifecycle::stop($machine);
	remove_tree($machine->{data});
	rename($snapshot, $machine->{data}) or die "$snapshot: $!\n";
	$machine->start;
	return;
}

sub command { my ($machine, @options) = @_; return ('heal', $machine->server, '--log', $machine->{log}, @options); }

sub has_plan { my ($machine) = @_; return -e "$machine->{data}/pgsql_tmp_heal"; }

# A run does nothing while the programs of a killed one still hold the lock.  Returns the output of all runs.
sub until_done
{
	my ($machine, @options) = @_;
	my $output = '';
	QuorumCluster::wait_until("heal to finish on $machine->{name}", sub {
		my $result = $machine->ctl(command($machine, @options));
		$output .= $result->{out} . $result->{err};
		die "quorumctl heal on $machine->{name} exits with $result->{status}:\n$output\n" if $result->{status} != 0;
		return $result->{out} !~ /another quorumctl/;
	}, 300);
	return $output;
}

1;
