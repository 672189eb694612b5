# A server with many databases, of which some are busy: throughput against synchronous replication,
# the time of a failover, and the processes of idle databases.  Run by `make bench BENCH=databases`.
#
#	bench_databases.pl <folder for data>
#
# Each busy database has one client, which updates random rows.
#
# Environment: BENCH_DATABASES (100), BENCH_BUSY (20), BENCH_REPEAT (3) rounds of BENCH_SECONDS (5),
# BENCH_FAILOVERS (3) and BENCH_SETTINGS.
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
my @busy = @databases[ 0 .. ($ENV{BENCH_BUSY} || 20) - 1 ];
my ($workload) = grep { $_->{name} eq 'update' } Workloads::all(scale => 0.1, seconds => 1);
my @systems = qw(sync instance);

# As docs/REFERENCE.md advises: a worker slot for each busy database, besides the usual 16.
$ENV{BENCH_SETTINGS} = 'max_worker_processes=' . (16 + @busy) . ' ' . ($ENV{BENCH_SETTINGS} // '');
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
exit 0;

sub commands
{
	my ($system, $duration) = @_;
	return map { pgbench_command($head{$system}, 1, "-T $duration", $_) } @busy;
}

sub throughput
{
	my ($system) = @_;
	wait_caught_up($system);
	my @clients = map { open(my $output, '-|', "$_ 2>&1") or die "pgbench: $!"; $output } commands($system, $seconds);
	return sum0(map { parse_pgbench(join('', readline($_)))->{tps} } @clients);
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
