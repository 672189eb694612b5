# How much faster a replica applies a backlog with parallel workers than in one process.
# Run by `make bench BENCH=apply`.
#
#	bench_apply.pl <folder for data>
#
# Both replicas are frozen while the leader writes.  Then one after the other applies the same
# entries, with page reads that take 1 ms.  They swap roles in each repetition.  shared_buffers is
# small, so that they read pages although the table is small.
#
# Environment: BENCH_WORKERS (8), BENCH_TRANSACTIONS (10000), BENCH_REPEAT (4), BENCH_WORKLOADS and
# BENCH_SETTINGS.  With wal_level=logical there, the workers only prefetch.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use List::Util qw(max min);
use Time::HiRes qw(time);

use constant { ROWS => 400_000, CLIENTS => 8 };

use_folder(shift or die "usage: bench_apply.pl <folder for data>\n");
my $workers = $ENV{BENCH_WORKERS} || 8;
my $transactions = $ENV{BENCH_TRANSACTIONS} || 10_000;
my $repeat = $ENV{BENCH_REPEAT} || 4;
my $update = 'UPDATE item SET n = n + 1 WHERE id = :id';
my %workloads = (
	random => [ 'a random row', $update ],
	hot => [ 'a random row and one hot row', "BEGIN; $update; UPDATE total SET n = n + 1; COMMIT" ],
	unique => [ 'a random row gets a new unique value', 'UPDATE item SET code = gen_random_uuid() WHERE id = :id' ]);

run_or_die("cc -O2 -shared -fPIC -DDELAY_US=1000 -o $folder/slow_reads.so $FindBin::Bin/slow_reads.c -ldl");
$ENV{LD_PRELOAD} = "$folder/slow_reads.so";
$ENV{BENCH_SETTINGS} = join(' ', 'shared_buffers=16MB autovacuum=off quorum.max_apply_lag=0 quorum.check_interval=0',
	'quorum.election_timeout=5s', "max_parallel_workers=$workers", 'max_worker_processes=' . ($workers + 10),
	$ENV{BENCH_SETTINGS} // ());
make_system('quorum');
my $leader = $head{quorum};
my @replicas = grep { $_ ne $leader } @{ $members{quorum} };
sql($leader, 'SELECT quorum.replicate_database()');
sql($leader, 'CREATE TABLE item (id int PRIMARY KEY, n int, code uuid UNIQUE, filler char(200)) WITH (fillfactor = 90)');
sql($leader, 'CREATE TABLE total (id int PRIMARY KEY, n int)');
sql($leader, 'INSERT INTO total VALUES (1, 0)');
sql($leader, "INSERT INTO item SELECT i, 0, gen_random_uuid(), '' FROM generate_series(1, " . ROWS . ') i');
wait_caught_up('quorum');
sql($_, 'VACUUM ANALYZE item') foreach @{ $members{quorum} };

print "bench_apply: $transactions transactions, $repeat times; $ENV{BENCH_SETTINGS}\n\n",
  "| workload | one process, entries/s | $workers workers, entries/s | ratio |\n|---|---|---|---|\n";
measure_workload(@{ $workloads{$_} }) foreach selection('BENCH_WORKLOADS', qw(random hot unique));
print "\nMedians, with the lowest and the highest ratio in parentheses.\n";
exit 0;

sub set_workers
{
	my ($name, $count) = @_;
	sql($name, "ALTER SYSTEM SET quorum.apply_workers = $count");
	sql($name, 'SELECT pg_reload_conf()');
	return;
}

# Thaws a replica, and returns the entries that it applies per second.
sub drain
{
	my ($name, $pid) = @_;
	my $goal = sql($leader, 'SELECT chosen_index FROM quorum.status');
	my $applied = sub { BenchServers::observe($name, 'SELECT applied_index FROM quorum.status') };
	my $entries = $goal - $applied->();
	run_or_die("touch $instances{$name}{data}/slow_reads");
	my $started = time();
	kill('CONT', $pid);
	wait_until("$name to apply", sub { $applied->() >= $goal }, 600);
	my $rate = $entries / (time() - $started);
	unlink("$instances{$name}{data}/slow_reads");
	return $rate;
}

# Returns the rates of the two replicas.
sub measure_once
{
	my ($serial, $parallel) = @_;
	set_workers($serial, 0);
	set_workers($parallel, $workers);
	wait_caught_up('quorum');
	my %pid = map { $_ => sql($_, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum apply'}) } @replicas;
	kill('STOP', values %pid);
	my @rates = eval {
		run_or_die('pgbench -n -M prepared -c ' . CLIENTS . ' -t ' . int($transactions / CLIENTS)
			  . " -f $folder/script.sql -h $folder -p $instances{$leader}{port} -U postgres postgres");
		map { drain($_, $pid{$_}) } $serial, $parallel;
	};
	kill('CONT', values %pid);
	return @rates ? @rates : die $@;
}

sub measure_workload
{
	my ($title, $statements) = @_;
	open(my $file, '>', "$folder/script.sql") or die "script.sql: $!";
	print $file '\set id random(1, ' . ROWS . ")\n$statements;\n";
	close($file);

	my (@serial, @parallel, @ratios);
	foreach my $round (1 .. $repeat)
	{
		my ($one, $many) = measure_once($round % 2 ? @replicas : reverse @replicas);
		push @serial, $one;
		push @parallel, $many;
		push @ratios, $many / $one;
	}
	printf "| %s | %.0f | %.0f | %.1f (%.1f to %.1f) |\n", $title, median(@serial), median(@parallel),
	  median(@ratios), min(@ratios), max(@ratios);
	return;
}
