# What is left of the throughput when ten times as many clients come as it takes for the peak: who finds the queue of proposals full waits for his turn.  Run by `make bench BENCH=crowd`.
#
#	bench_crowd.pl <folder for data>
#
# Each client updates a random row of 10,000, on the leader and on a plain server with the same settings, in turns.  A new session fills its caches first, which is no work of the
# cluster's, and takes longer the more of them come at once: so what counts are the last seconds of a run, and the plain server shows what so many processes cost by themselves.
# pgbench ends with an error if anybody is turned away.
#
# Environment: BENCH_SECONDS (6) that count, BENCH_REPEAT (3), BENCH_CLIENTS ("16 32 64"), of which the best is the peak.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use List::Util qw(max sum);

use_folder(shift or die "usage: bench_crowd.pl <folder for data>\n");
my $seconds = $ENV{BENCH_SECONDS} || 6;
my $repeat = $ENV{BENCH_REPEAT} || 3;
my @clients = split ' ', $ENV{BENCH_CLIENTS} || '16 32 64';
my $rows = 10_000;
my @systems = qw(quorum plain);

print "bench_crowd: $seconds s a run, median of $repeat; ", `nproc` =~ /(\d+)/, " cores\n\n";
foreach my $system (@systems)
{
	make_system($system);
	allow_connections($system, 10 * max(@clients) + 50);
	sql($head{$system}, $_) foreach (
		'CREATE TABLE bench_row (id int PRIMARY KEY, value int NOT NULL, filler text) WITH (fillfactor = 50)',
		"INSERT INTO bench_row SELECT i, 0, repeat('x', 80) FROM generate_series(1, $rows) AS i",
		'VACUUM ANALYZE bench_row');
}
sql($head{quorum}, "SELECT quorum.replicate('bench_row')");
wait_caught_up('quorum');
open(my $file, '>', "$folder/update.sql") or die "update.sql: $!";
print $file "\\set id random(1, $rows)\nUPDATE bench_row SET value = value + 1 WHERE id = :id;\n";
close($file);

# { system => { clients => transactions a second } }, each the median
my %tps = measure(@clients);
my ($peak) = sort { $tps{quorum}{$b} <=> $tps{quorum}{$a} } @clients;
%tps = measure($peak, 10 * $peak);
my %share = map { $_ => $tps{$_}{ 10 * $peak } / $tps{$_}{$peak} } @systems;
printf "%d clients have %.2f times the throughput of %d; on the plain server %.2f times\n", 10 * $peak, $share{quorum}, $peak, $share{plain};

sub throughput
{
	my ($system, $count) = @_;
	find_leader() or die "bench: there is no leader\n" if $system eq 'quorum';
	my $warm_up = 2 + int($count / 20);
	my $output = run_or_die(sprintf('pgbench -n -M prepared -c %d -j 2 -T %d -P 1 --max-tries=0 -f %s/update.sql -h %s -p %d -U postgres postgres',
		$count, $warm_up + $seconds, $folder, $folder, $instances{ $head{$system} }{port}));
	my @each_second = $output =~ /^progress: \S+ s, ([\d.]+) tps/mg;
	die "bench: pgbench said: $output" if @each_second < $seconds;
	return sum(@each_second[ -$seconds .. -1 ]) / $seconds;
}

sub measure
{
	my (@counts) = @_;
	my (%found, %median);
	foreach my $round (1 .. $repeat)
	{
		foreach my $count ($round % 2 ? @counts : reverse @counts)
		{
			push @{ $found{$_}{$count} }, throughput($_, $count) foreach $round % 2 ? @systems : reverse @systems;
		}
	}
	printf "%7s %12s %12s\n", 'clients', 'pg_quorum/s', 'plain/s';
	foreach my $count (@counts)
	{
		$median{$_}{$count} = median(@{ $found{$_}{$count} }) foreach @systems;
		printf "%7d %12.0f %12.0f\n", $count, map { $median{$_}{$count} } @systems;
	}
	print "\n";
	return %median;
}
