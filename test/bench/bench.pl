# Ordinary workloads on a plain server, on synchronous replication (ANY 1 of 2) and on pg_quorum
# (the whole server, in a second database).  Run by `make bench`.
#
#	bench.pl <folder for data>
#
# Prints the Markdown tables of docs/internals/BENCHMARK.md, which explains the method and lists the
# BENCH_* variables.  Each single measurement goes to stderr.  Workloads.pm has the workloads.
#
# The defaults are chosen to finish within 15 minutes on two cores: 250 measurements of 2 s, and
# as much time again for loading tables, waiting for replicas and timing failovers.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use Failover;
use List::Util qw(max min sum0);
use POSIX qw(ceil);
use Time::HiRes qw(time);
use Workloads;

use constant ATTEMPTS => 3;

use_folder(shift or die "usage: bench.pl <folder for data>\n");
my $seconds = $ENV{BENCH_SECONDS} || 2;
my $repeat = $ENV{BENCH_REPEAT} || 3;
my $scale = $ENV{BENCH_SCALE} || 1;
my @links = split ' ', $ENV{BENCH_LINKS} // '0 1';
my $tls = $ENV{BENCH_TLS} // 1;
my $failovers = $ENV{BENCH_FAILOVERS} // 5;
my $protocol = $ENV{BENCH_PROTOCOL} || 'prepared';
my @systems = selected_systems(qw(plain sync instance));
my %name_of = map { $_ => title_of($_) } @systems;

# The cluster that is compared with the servers without pg_quorum, and whose failover is timed.
my ($subject) = grep { is_cluster($_) } @systems;
my @workloads = selected_workloads();

my $began = time();
$ENV{PGOPTIONS} .= ' -c search_path=bench,public';
use_tls() if $tls;
print_conditions();
foreach my $delay (@links)
{
	# The plain server has no links, so it is measured only once.
	my @measured = grep { $_ ne 'plain' || $delay == $links[0] } @systems or next;
	delay_links($delay);
	make_system($_) foreach @measured;
	replicate_all($_) foreach grep { is_cluster($_) } @measured;
	my @results = map { measure_workload($_, @measured) } @workloads;
	print $delay ? "### Links with a delay of $delay ms each way\n\n" : "### Loopback\n\n";
	print_throughput(\@results, @measured);
	print_costs(\@results, @measured);
	print_confirmation_cost(\@results) if $subject;
	print map { "$_\n\n" } map { @{ $_->{notes} } } @results;
	measure_failover() if $subject && $failovers && $delay == $links[0];
	drop_system($_) foreach @measured;
}
printf "The run took %.0f s.\n", time() - $began;
exit 0;

sub selected_workloads
{
	my @clients = split ' ', $ENV{BENCH_CLIENTS} // '';
	my @selected;
	foreach my $workload (select_workloads(Workloads::all(scale => $scale, seconds => $seconds)))
	{
		my @counts = @clients && $workload->{clients} > 1 ? @clients : $workload->{clients};
		push @selected, { %$workload, clients => $_ } foreach @counts;
	}
	return @selected;
}

# ---- measuring ------------------------------------------------------------------------------------------------------

# Returns the workload with {runs}{system}, a result for each round, and {notes} for the report.
sub measure_workload
{
	my ($workload, @measured) = @_;
	my $result = { %$workload, runs => {}, notes => [] };
	write_script($workload->{script});
	load_tables($_, $workload) foreach @measured;
	foreach my $round (1 .. $repeat)
	{
		foreach my $system ($round % 2 ? @measured : reverse @measured)
		{
			my $run = run_until_complete($system, $workload, $result->{notes});
			push @{ $result->{runs}{$system} }, $run;
			printf STDERR "%3.0f s  %-10s %2d clients  %-12s %7.0f/s  p99 %7.1f ms  primary %6.1f us\n",
			  time() - $began, @$workload{qw(name clients)}, $system, @$run{qw(rate p99 primary_cpu)};
		}
	}

	# Otherwise autovacuum would work on these tables while the next workload is measured.
	sql($head{$_}, 'DROP SCHEMA bench CASCADE') foreach @measured;
	return $result;
}

# An unplanned failover or a lost link spoils one measurement, not the whole run.  The report
# says that it happened.
sub run_until_complete
{
	my ($system, $workload, $notes) = @_;
	foreach (1 .. ATTEMPTS)
	{
		my $run = eval { run_once($system, $workload) };
		return $run if $run;
		warn $@;
		my ($reason) = $@ =~ /(?:ERROR|FATAL):\s+(.*)/;
		($reason) = $@ =~ /(.*)/ unless $reason;
		push @$notes, "A measurement of `$workload->{name}` on $name_of{$system} failed and was "
		  . "repeated: $reason";
		wait_caught_up($system);
	}
	die "bench: $workload->{name} failed on $name_of{$system} " . ATTEMPTS . " times\n";
}

sub run_once
{
	my ($system, $workload) = @_;
	sql($head{$system}, $workload->{reset}) if $workload->{reset};
	wait_caught_up($system);
	my $primary = $head{$system};
	my @replicas = grep { $_ ne $primary } @{ $members{$system} };
	my $transactions = $workload->{rows} ? 1 : $workload->{after_checkpoint};
	my $command = pgbench_command($primary, $workload->{clients},
		($transactions ? "-t $transactions" : "-T $seconds") . " -l --log-prefix=$folder/latency");
	sql($_, 'CHECKPOINT') foreach $workload->{after_checkpoint} ? ($primary, @replicas) : ();
	unlink(glob("$folder/latency.*"));

	my $sent_before = bytes_sent($primary);
	my ($ticks_before, $stolen_before) = machine_ticks();
	my $result = measure_cpu($system, sub { parse_pgbench(run_or_die($command)) });
	my ($ticks, $stolen) = machine_ticks();
	my $sent = bytes_sent($primary);

	die "the leader changed\n" if $head{$system} ne $primary;
	die "a link was closed\n" if grep { !exists $sent->{$_} } keys %$sent_before;
	die "ss shows no links of $primary\n" if @replicas && !%$sent;
	die "no transaction committed\n" unless $result->{transactions};

	my $rows = $workload->{rows} || 1;
	my $count = $result->{transactions} * $rows;
	my %run = (
		rate => $result->{tps} * $rows,
		p99 => p99_ms(),
		primary_cpu => 1e6 * $result->{cpu_of}{$primary} / $count,
		failed => $result->{failed},
		stolen => 100 * ($stolen - $stolen_before) / ($ticks - $ticks_before));
	if (@replicas)
	{
		# The replicas need not do the same work; the busier one sets the limit.
		$run{replica_cpu} = 1e6 * max(@{ $result->{cpu_of} }{@replicas}) / $count;
		$run{bytes} = (sum0(values %$sent) - sum0(values %$sent_before)) / $count;
		$run{catch_up} = $result->{lag};
	}
	return \%run;
}

# From pgbench's log of the last run.
sub p99_ms
{
	my @latencies;
	foreach my $path (glob("$folder/latency.*"))
	{
		open(my $file, '<', $path) or die "$path: $!";

		# The third field is in microseconds, or a word if the transaction failed.
		while (my $line = <$file>) { push @latencies, $1 if $line =~ /^\d+ \d+ (\d+) /; }
	}
	@latencies = sort { $a <=> $b } @latencies;
	return $latencies[ ceil(0.99 * @latencies) - 1 ] / 1000;
}

# ---- report ---------------------------------------------------------------------------------------------------------

sub print_conditions
{
	my ($processor) = `lscpu` =~ /^Model name:\s*(.*)/m;
	printf "%d cores (%s), PostgreSQL %s, data on %s.\n", `nproc`, $processor // 'unknown model',
	  `pg_config --version` =~ /(\d\S*)/, `findmnt -no FSTYPE -T $folder` =~ /(\S+)/;
	printf "%d rounds of %d s, scale %s, %s protocol, TLS %s, %s.\n\n", $repeat, $seconds, $scale,
	  $protocol, $tls ? 'on' : 'off',
	  $ENV{BENCH_SETTINGS} ? "settings `$ENV{BENCH_SETTINGS}`" : 'default settings';
	return;
}

sub print_throughput
{
	my ($results, @measured) = @_;
	my @names = @name_of{@measured};
	my ($baseline) = grep { $results->[0]{runs}{$_} } qw(sync plain);
	my @ratios = grep { $results->[0]{runs}{ $_->[0] } && $results->[0]{runs}{ $_->[1] } }
	  ($subject && $baseline ? [ $subject, $baseline ] : ()), [qw(slots quorum)], [qw(instance quorum)],
	  map { [ setup_of($_), $_ ] } grep { release_of($_) } @measured;
	print "Transactions per second, and p99 latency in ms:\n\n";
	print_header(@names, (map { join(' / ', @name_of{@$_}) } @ratios),
		'p99: ' . join(' / ', @names), 'failed', 'stolen');
	foreach my $result (@$results)
	{
		print_row(
			@$result{qw(title clients)},
			(map { with_spread(values_of($result, $_, 'rate')) } @measured),
			(map { ratio($result, @$_) } @ratios),
			join(' / ', map { number(median(values_of($result, $_, 'p99'))) } @measured),
			join(' / ', map { sum0(values_of($result, $_, 'failed')) } @measured),
			sprintf('%.0f%%', max(map { values_of($result, $_, 'stolen') } @measured)));
	}
	print "\n";
	return;
}

sub print_costs
{
	my ($results, @measured) = @_;
	my @replicated = grep { $_ ne 'plain' } @measured;
	my $both = join(' / ', @name_of{@replicated});
	print "CPU time in microseconds and bytes sent by the primary, per transaction; catch-up in seconds:\n\n";
	print_header(
		(map { "primary CPU: $name_of{$_}" } @measured),
		(map { "replica CPU: $name_of{$_}" } @replicated),
		@replicated ? ("bytes: $both", "catch-up: $both") : ());
	foreach my $result (@$results)
	{
		my @bytes = map { number(median(values_of($result, $_, 'bytes'))) } @replicated;
		my @catch_up = map { sprintf '%.1f', max(values_of($result, $_, 'catch_up')) } @replicated;
		print_row(
			@$result{qw(title clients)},
			(map { with_spread(values_of($result, $_, 'primary_cpu')) } @measured),
			(map { with_spread(values_of($result, $_, 'replica_cpu')) } @replicated),
			@replicated ? (join(' / ', @bytes), join(' / ', @catch_up)) : ());
	}
	print "\n";
	return;
}

sub print_confirmation_cost
{
	my ($results) = @_;
	my %ms = map { $_->{name} => 1000 / median(values_of($_, $subject, 'rate')) } @$results;
	my ($with, $without) = @ms{qw(ddl ddl-unconfirmed)};
	return unless $with && $without;
	printf "A transaction with DDL takes %.1f ms with confirmation and %.1f ms without: %+.1f ms.\n\n",
	  $with, $without, $with - $without;
	return;
}

sub print_header
{
	my (@columns) = @_;
	print_row('workload', 'clients', @columns);
	print '|---|', '--:|' x (@columns + 1), "\n";
	return;
}

# One figure of one system, from each round.
sub values_of
{
	my ($result, $system, $figure) = @_;
	return map { $_->{$figure} } @{ $result->{runs}{$system} };
}

sub number
{
	my ($value) = @_;
	return sprintf('%.*f', $value >= 100 ? 0 : $value >= 1 ? 1 : 2, $value);
}

# The median, and half the range as a percentage of it.
sub with_spread
{
	my (@values) = @_;
	my $median = median(@values);
	return number($median) if @values == 1 || $median <= 0;
	return sprintf('%s ±%.0f%%', number($median), 50 * (max(@values) - min(@values)) / $median);
}

sub ratio
{
	my ($result, @compared) = @_;
	return ratio_within_rounds(map { [ values_of($result, $_, 'rate') ] } @compared);
}

# ---- failover -------------------------------------------------------------------------------------------------------

sub measure_failover
{
	my @times;
	Failover::prepare($subject);
	foreach my $round (1 .. $failovers)
	{
		push @times, Failover::measure($subject);
		printf STDERR "failover %2d: next acknowledged write after %.3f s\n", $round, $times[-1];
	}
	my @sorted = sort { $a <=> $b } @times;
	printf "Failover, from `kill -9` of the leader to the next acknowledged write: %.2f s "
	  . "(median of %d; %.2f to %.2f).\n\n", median(@sorted), scalar(@sorted), @sorted[ 0, -1 ];
	return;
}
