# How long a failover takes while each workload runs at full speed, with default settings.
# Run by `make bench BENCH=failover`.
#
#	bench_failover.pl <folder for data>
#
# Environment: BENCH_SECONDS (5) of load before a kill, BENCH_REPEAT (3) kills for each workload,
# BENCH_WORKLOADS, BENCH_SCALE and BENCH_SETTINGS.  A random part of a second is added to the load, so
# that the kills hit different phases of a long transaction.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use Failover;
use List::Util qw(max);
use Time::HiRes qw(sleep);
use Workloads;

use_folder(shift or die "usage: bench_failover.pl <folder for data>\n");
my $seconds = $ENV{BENCH_SECONDS} || 5;
my $repeat = $ENV{BENCH_REPEAT} || 3;
my @workloads = select_workloads(Workloads::costly(),
	grep { $_->{name} !~ /^(?:read|one-client|checkpoint|ddl-)/ }
	  Workloads::all(scale => $ENV{BENCH_SCALE} || 1, seconds => 2));

$ENV{PGOPTIONS} .= ' -c search_path=bench,public';
make_system('quorum');
replicate_all('quorum');
Failover::prepare('quorum');

print "Seconds from `kill -9` of the leader to the next acknowledged write, after $seconds s of load:\n\n",
  "| workload | clients | median of $repeat | longest |\n|---|--:|--:|--:|\n";
foreach my $workload (@workloads)
{
	write_script(join(";\n", $workload->{reset} // (), $workload->{script}));
	load_tables('quorum', $workload);
	subscribe($workload) if $workload->{published};
	my @times = map { kill_under_load($workload) } 1 .. $repeat;
	printf "| %s | %d | %.2f | %.2f |\n", @$workload{qw(title clients)}, median(@times), max(@times);

	wait_caught_up('quorum');
	unsubscribe() if $workload->{published};
	sql($head{quorum}, 'DROP SCHEMA bench CASCADE');
}
exit 0;

sub kill_under_load
{
	my ($workload) = @_;

	# A kill between two statements can leave the rows that the script begins by loading.
	wait_caught_up('quorum');
	sql($head{quorum}, 'TRUNCATE reading') if $workload->{name} eq 'large-delete';

	my $commands = sub {
		my $server = $head{ $workload->{published} ? 'plain' : 'quorum' };
		my @commands = pgbench_command($server, $workload->{clients}, '-T 3600 --max-tries=10');
		push @commands, "psql -X -h $folder -p $instances{$server}{port} -U postgres "
		  . "-c '$workload->{beside}' -c 'SELECT pg_sleep(3600)' postgres"
		  if $workload->{beside};
		return @commands;
	};
	wait_until('the subscription to run',
		sub { sql($head{quorum}, 'SELECT count(pid) FROM pg_stat_subscription') })
	  if $workload->{published};
	return Failover::under_load('quorum', $commands, sub { sleep($seconds + rand()) });
}

sub subscribe
{
	my ($workload) = @_;
	local $ENV{BENCH_SETTINGS} = 'wal_level=logical';
	make_system('plain');
	load_tables('plain', $workload);
	sql('plain', 'CREATE PUBLICATION feed FOR TABLES IN SCHEMA bench');
	sql($head{quorum}, "CREATE SUBSCRIPTION feed CONNECTION 'host=$folder port=$instances{plain}{port} "
		  . "user=postgres dbname=postgres' PUBLICATION feed");
	return;
}

sub unsubscribe
{
	wait_until('the leader to have the subscription',
		sub { sql($head{quorum}, 'SELECT count(pid) FROM pg_stat_subscription') });
	sql($head{quorum}, 'DROP SUBSCRIPTION feed');
	drop_system('plain');
	return;
}
