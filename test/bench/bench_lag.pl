# Failover under a load that the replicas cannot follow, and what one slow or frozen replica costs.
# Run by `make bench BENCH=lag`.
#
#	bench_lag.pl <folder for data>
#
# A slow replica takes 2 ms for each page that it reads.  shared_buffers is small, so that it reads
# pages although the tables are small.  Each run saturates the leader while both replicas are slow,
# kills it, and measures the time until a write is acknowledged.
#
# Environment: BENCH_SECONDS (60) of load before a kill, BENCH_REPEAT (20) kills for each workload,
# BENCH_COST_REPEAT (3) rounds of BENCH_COST_SECONDS (10) for the cost, BENCH_WORKLOADS, BENCH_SCALE and
# BENCH_SETTINGS.  A count of 0 omits that part.  With the defaults, a workload takes about half an hour.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use Failover;
use List::Util qw(max);
use Time::HiRes qw(sleep);
use Workloads;

use_folder(shift or die "usage: bench_lag.pl <folder for data>\n");
my $seconds = $ENV{BENCH_SECONDS} || 60;
my $repeat = $ENV{BENCH_REPEAT} // 20;
my $cost_repeat = $ENV{BENCH_COST_REPEAT} // 3;
my $cost_seconds = $ENV{BENCH_COST_SECONDS} || 10;
my @workloads = select_workloads(grep { $_->{name} !~ /^(?:read|ddl|one-client|checkpoint)/ }
	  Workloads::all(scale => $ENV{BENCH_SCALE} || 1, seconds => 1));

run_or_die("cc -O2 -shared -fPIC -o $folder/slow_reads.so $FindBin::Bin/slow_reads.c -ldl");
$ENV{LD_PRELOAD} = "$folder/slow_reads.so";
$ENV{BENCH_SETTINGS} = 'shared_buffers=4MB ' . ($ENV{BENCH_SETTINGS} // '');
$ENV{PGOPTIONS} .= ' -c search_path=bench,public';
make_system('quorum');
replicate_all('quorum');
Failover::prepare('quorum');

print "bench_lag: $repeat kills after $seconds s of load; $ENV{BENCH_SETTINGS}\n\n",
  "| workload | commits/s | with one slow replica | with one frozen replica "
  . "| commits/s with two slow replicas | backlog at the kill, s | writes resume after, s |\n"
  . "|---|---|---|---|---|---|---|\n";
measure_workload($_) foreach @workloads;
print "\nBacklog and time are the median, and the highest in parentheses.\n";
exit 0;

sub replicas { return grep { $_ ne $head{quorum} } @{ $members{quorum} }; }

sub set_slow
{
	my (@names) = @_;
	unlink(map { "$_->{data}/slow_reads" } values %instances);
	run_or_die("touch $instances{$_}{data}/slow_reads") foreach @names;
	return;
}

sub throughput
{
	my ($workload, $fault) = @_;
	wait_caught_up('quorum');
	my ($victim) = replicas();
	my @frozen = $fault ne 'frozen' ? ()
	  : sql($victim, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum apply'});
	set_slow($victim) if $fault eq 'slow';
	kill('STOP', @frozen);
	my $output = eval { run_or_die(pgbench_command($head{quorum}, $workload->{clients}, "-T $cost_seconds")) };
	kill('CONT', @frozen);
	set_slow();
	return parse_pgbench($output // die $@)->{tps};
}

# Returns the commits per second in the second half of the load, the backlog, and the failover time.
sub kill_under_load
{
	my ($workload) = @_;
	my $committed = 'SELECT transactions_committed FROM quorum.stats';
	my ($rate, $backlog);
	my $time = Failover::under_load('quorum',
		sub {
			set_slow(replicas());
			return pgbench_command($head{quorum}, $workload->{clients}, '-T 3600');
		},
		sub {
			sleep($seconds / 2);
			my $halfway = sql($head{quorum}, $committed);
			sleep($seconds / 2);
			$rate = (sql($head{quorum}, $committed) - $halfway) / ($seconds / 2);
			die "bench: $workload->{name} committed nothing\n" unless $rate > 0;
			$backlog = sql($head{quorum}, 'SELECT extract(epoch FROM min(coalesce(apply_backlog, lag_time)))
				FROM quorum.nodes WHERE NOT is_leader');
		},
		after => \&set_slow);
	return ($rate, $backlog, $time);
}

sub measure_workload
{
	my ($workload) = @_;
	write_script(join(";\n", $workload->{reset} // (), $workload->{script}));
	load_tables('quorum', $workload);

	my (%tps, @rates, @backlogs, @times);
	foreach my $round (1 .. $cost_repeat)
	{
		my @faults = qw(none slow frozen);
		push @{ $tps{$_} }, throughput($workload, $_) foreach $round % 2 ? @faults : reverse @faults;
	}
	foreach my $round (1 .. $repeat)
	{
		my ($rate, $backlog, $time) = kill_under_load($workload);
		printf STDERR "%-10s kill %2d: %.1f commits/s, backlog %.2f s, writes after %.2f s\n",
		  $workload->{name}, $round, $rate, $backlog, $time;
		push @rates, $rate;
		push @backlogs, $backlog;
		push @times, $time;
	}
	my @cost = !$cost_repeat ? ('') x 3
	  : (sprintf('%.1f', median(@{ $tps{none} })), map { ratio_within_rounds($tps{$_}, $tps{none}) } qw(slow frozen));
	my @failover = !$repeat ? ('') x 3
	  : (sprintf('%.2f', median(@rates)), map { sprintf('%.2f (%.2f)', median(@$_), max(@$_)) } \@backlogs, \@times);
	print '| ', join(' | ', $workload->{title}, @cost, @failover), " |\n";
	wait_caught_up('quorum');
	sql($head{quorum}, 'DROP SCHEMA bench CASCADE');
	return;
}
