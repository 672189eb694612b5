# A server with many databases, of which some are busy: throughput against synchronous replication,
# the time of a failover, the processes of idle databases, and a replica's CPU time for a commit against
# that with one database.  Run by `make bench BENCH=databases`.
#
#	bench_databases.pl <folder for data>
#
# Each busy database has one client, which updates random rows.
#
# Environment: BENCH_DATABASES (100), BENCH_BUSY (30), BENCH_REPEAT (3) rounds of BENCH_SECONDS (5),
# BENCH_RATES (100 1000) in commits per second, BENCH_FAILOVERS (3) and BENCH_SETTINGS.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use Failover;
use List::Util qw(max sum0);
use Time::HiRes qw(sleep);
use Workloads;

use_folder(shift or die "usage: bench_databases.pl <folder for data>\n");
my $seconds = $ENV{BENCH_SECONDS} || 5;
my $repeat = $ENV{BENCH_REPEAT} || 3;
my $failovers = $ENV{BENCH_FAILOVERS} || 3;
my @databases = map { "app_$_" } 1 .. $ENV{BENCH_DATABASES} || 100;
my @busy = @databases[ 0 .. ($ENV{BENCH_BUSY} || 30) - 1 ];
my @paces = split(' ', $ENV{BENCH_RATES} // '100 1000');

# pgbench spaces its transactions at random, and prints no result for a client that has run none.
die "bench: BENCH_RATES and BENCH_SECONDS must give each client 15 commits\n" if grep { $_ * $seconds < 15 * @busy } @paces;
my ($workload) = grep { $_->{name} eq 'update' } Workloads::all(scale => 0.1, seconds => 1);
my @systems = qw(sync instance);

use_tls();
make_system($_) foreach @systems;
replicate_all('instance');
Failover::prepare('instance');
write_script($workload->{script});
foreach my $system (@systems)
{
	sql($head{$system}, "CREATE DATABASE $_") foreach @databases;
	foreach my $database (@busy)
	{
		sql($head{$system}, $_, $database) foreach @{ $workload->{tables} };
	}
	wait_caught_up($system);
	sql($_, 'CHECKPOINT') foreach @{ $members{$system} };
}

# The workers that creating the databases started must end by themselves.
wait_until('the workers of idle databases to end', sub { !idle_processes() }, 300);

my %rates;
throughput($_) foreach @systems;    # starts the workers, and writes the full-page images
foreach my $round (1 .. $repeat)
{
	push @{ $rates{$_} }, throughput($_) foreach $round % 2 ? @systems : reverse @systems;
}

# CPU time at a fixed rate, in alternation, so that other work on the machine affects both alike.
my %costs;
my %targets = (one => [ ($busy[0]) x @busy ], all => \@busy);
foreach my $pace (@paces)
{
	foreach my $round (1 .. $repeat)
	{
		push @{ $costs{$pace}{$_} }, replica_cost($pace, @{ $targets{$_} }) foreach $round % 2 ? qw(one all) : qw(all one);
	}
}
my $idle_processes = idle_processes();
my @times = map {
	Failover::under_load('instance', sub { commands('instance', 3600) }, sub { sleep($seconds) })
} 1 .. $failovers;

printf "%d databases, of which %d are busy; %d rounds of %d s.\n\n", scalar(@databases), scalar(@busy),
  $repeat, $seconds;
print "| synchronous, commits/s | pg_quorum, commits/s | ratio | failover, s (longest) "
  . "| processes of idle databases |\n|--:|--:|--:|--:|--:|\n";
printf "| %.0f | %.0f | %s | %.2f (%.2f) | %d |\n", (map { median(@{ $rates{$_} }) } @systems),
  ratio_within_rounds(@rates{qw(instance sync)}), median(@times), max(@times), $idle_processes;
printf "\n| commits/s | a replica's CPU time for a commit in one database, us | in %d | ratio |\n|--:|--:|--:|--:|\n",
  scalar(@busy);
printf "| %d | %.0f | %.0f | %s |\n", $_, (map { median(@$_) } @{ $costs{$_} }{qw(one all)}),
  ratio_within_rounds(@{ $costs{$_} }{qw(all one)})
  foreach @paces;
exit 0;

sub commands
{
	my ($system, $duration) = @_;
	return map { pgbench_command($head{$system}, 1, "-T $duration", $_) } @busy;
}

# Runs the pgbench commands side by side, and adds up one of their figures.
sub total_of
{
	my ($figure, @commands) = @_;
	my @clients = map { open(my $output, '-|', "$_ 2>&1") or die "pgbench: $!"; $output } @commands;
	return sum0(map { parse_pgbench(join('', readline($_)))->{$figure} } @clients);
}

sub throughput
{
	my ($system) = @_;
	wait_caught_up($system);
	return total_of('tps', commands($system, $seconds));
}

# In microseconds, for all processes of a follower.  Each database in the list gets one client.
sub replica_cost
{
	my ($pace, @targets) = @_;
	wait_caught_up('instance');
	my @followers = grep { $_ ne $head{instance} } @{ $members{instance} };
	my @commands = map { pgbench_command($head{instance}, 1, "-T $seconds -R " . $pace / @targets, $_) } @targets;
	my $result = measure_cpu('instance', sub { return { commits => total_of('transactions', @commands) } });
	return 1e6 * sum0(@{ $result->{cpu_of} }{@followers}) / @followers / $result->{commits};
}

# On all nodes.  Autovacuum visits idle databases on any server.
sub idle_processes
{
	my $idle = join(',', @databases[ @busy .. $#databases ]);
	return sum0(map {
		sql($_, "SELECT count(*) FROM pg_stat_activity
			WHERE datname = ANY ('{$idle}') AND backend_type <> 'autovacuum worker'")
	} @{ $members{instance} });
}
