# Does a commit cost the same after an hour as in the first minutes, and does memory stay?  Run by `make bench BENCH=hour`.
#
#	bench_hour.pl <folder for data>
#
# Clients update random rows on the leader, and for a shorter time on a plain server, in turns: so a change of the machine is told from one of pg_quorum.  What
# counts is processor time, of all nodes together, and the memory that their processes have for themselves between two runs.
#
# Environment: BENCH_MINUTES (60), BENCH_CLIENTS (16), BENCH_RATE (transactions a second; as many as there can be).  With BENCH_AWAY=1 a follower is stopped
# for all that time, and catches up at the end.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use List::Util qw(sum);
use Time::HiRes qw(time);

use constant ROWS => 10_000;
use constant PARTS => 6;

use_folder(shift or die "usage: bench_hour.pl <folder for data>\n");
my $part_seconds = ($ENV{BENCH_MINUTES} || 60) * 60 / PARTS;
my $clients = $ENV{BENCH_CLIENTS} || 16;
my $rate = $ENV{BENCH_RATE} ? "-R $ENV{BENCH_RATE}" : '';
my %seconds = (plain => 10, quorum => 50);

foreach my $system (qw(plain quorum))
{
	make_system($system);
	sql($head{$system}, 'CREATE TABLE counters (id int PRIMARY KEY, value int NOT NULL) WITH (fillfactor = 90)');
	sql($head{$system}, 'INSERT INTO counters SELECT i, 0 FROM generate_series(1, ' . ROWS . ') AS i');
}
sql($head{quorum}, q{SELECT quorum.replicate('counters')});

open(my $script, '>', "$folder/update.sql") or die "update.sql: $!";
print $script '\set id random(1, ' . ROWS . ")\nUPDATE counters SET value = value + 1 WHERE id = :id;\n";
close($script);

# In MB, of all processes while no client is connected.
sub private_memory
{
	my ($system) = @_;
	my $kb = 0;
	foreach my $pid (map { processes_of($_) } @{ $members{$system} })
	{
		open(my $file, '<', "/proc/$pid/status") or next;
		$kb += $1 if join('', <$file>) =~ /^RssAnon:\s+(\d+)/m;
		close($file);
	}
	return $kb / 1024;
}

sub update
{
	my ($system) = @_;
	return parse_pgbench(run_or_die(sprintf('pgbench -n -M prepared -c %d -j 2 -T %d %s -f %s -h %s -p %d -U postgres postgres',
		$clients, $seconds{$system}, $rate, "$folder/update.sql", $folder, $instances{ $head{$system} }{port})));
}

print "UPDATEs by $clients clients: processor time of each in microseconds, and memory between two runs in MB\n\n| minutes | plain | pg_quorum | commits | memory |\n|---|---|---|---|---|\n";
my $away = $ENV{BENCH_AWAY} && stop_follower();
my $began = time;
my $commits = 0;
my $written_seconds = 0;
foreach my $part (1 .. PARTS)
{
	my %costs;
	my $memory = 0;
	do
	{
		foreach my $system (qw(plain quorum))
		{
			my $result = measure_cpu($system, sub { update($system) });
			push @{ $costs{$system} }, sum(values %{ $result->{cpu} }) * 1e6 / $result->{transactions};
			$commits += $result->{transactions} if $system eq 'quorum';
		}
		$written_seconds += $seconds{quorum};
		$memory = private_memory('quorum');
	} while (time - $began < $part * $part_seconds);
	printf "| %.0f | %.0f | %.0f | %d | %.0f |\n", (time - $began) / 60, map({ median(@{ $costs{$_} }) } qw(plain quorum)), $commits, $memory;
}
report_return($away, $commits, $written_seconds) if $away;
