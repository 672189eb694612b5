# What marked tables cost across regions, and what follower leases gain.  Run by `make bench BENCH=regions`.
#
#	bench_regions.pl <folder for data>
#
# BENCH_PARTS selects from:
#	trips		the round trips of each kind of statement: its time with 100 ms on every link, less that without
#	regions		with round trips of 30, 80 and 150 ms: the reads that wait, beside one write a second, and the
#				pause of writes when a holder is lost
#	etcd		with the same round trips: a lone client's reads and writes in each region, beside those of etcd
#	loopback	a follower's linearizable against its local reads, and the rate of writes
#
# BENCH_SYSTEMS="quorum quorum-1.5" adds a release to the last two parts.  BENCH_REPEAT (5) and BENCH_SECONDS (2) set
# their rounds, and BENCH_READ_SECONDS (30) the length of the second part.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use Etcd;
use List::Util qw(max min sum);

use_folder(shift or die "usage: bench_regions.pl <folder for data>\n");
my $TRIP_MS = 100;
my %REGIONS = ('1 2' => 30, '1 3' => 80, '2 3' => 150);
my $READ = 'SELECT price FROM plan WHERE id = 1;';
my $WRITE = 'UPDATE plan SET price = price + 1 WHERE id = 1;';

# A number that has not been used before replaces the #.
my @STATEMENTS = (
	[ 'read', $READ ],
	[ 'local INSERT with a foreign key to a marked table', 'INSERT INTO invoice VALUES (1);' ],
	[ 'INSERT', 'INSERT INTO account VALUES (#);' ],
	[ 'UPDATE by key', $WRITE ],
	[ 'SELECT FOR UPDATE, then UPDATE', "BEGIN; SELECT FROM plan WHERE id = 1 FOR UPDATE; $WRITE COMMIT;" ],
	[ 'ADD COLUMN', 'ALTER TABLE plan ADD c# int;' ]);
my $unused = 1000;

my %parts = (trips => \&trips, regions => \&regions, etcd => \&beside_etcd, loopback => \&loopback);
$parts{$_}->() foreach selection('BENCH_PARTS', qw(trips regions etcd loopback));
exit 0;

# Each way, between two servers whose names have the number of their region.
sub delay_between
{
	my (@names) = @_;
	return ($REGIONS{ join(' ', sort map { /(\d)/ } @names) } // 0) / 2;
}

sub selected_clusters
{
	my @systems = selected_systems('quorum');
	die "bench: BENCH_SYSTEMS can only have quorum and its releases here\n" if grep { setup_of($_) ne 'quorum' } @systems;
	return @systems;
}

# The first member leads.  The lease is the one that quorum.init() sets.
sub form
{
	my ($system, $delay) = @_;
	local $ENV{BENCH_SETTINGS} = join(' ', 'quorum.election_timeout=2s quorum.read_lease=500ms', $ENV{BENCH_SETTINGS} // ());
	delay_links($delay);
	make_system($system);
	sql($head{$system}, q{
		CREATE TABLE plan (id int PRIMARY KEY, price int);
		CREATE TABLE account (id int PRIMARY KEY);
		INSERT INTO plan SELECT generate_series(1, 1000), 0;
		INSERT INTO account VALUES (1)});
	sql($head{$system}, q{SELECT quorum.replicate_tables('{plan, account}')});
	wait_caught_up($system);
	sql($_, 'SET client_min_messages = error; CREATE TABLE invoice (account int REFERENCES account); ANALYZE plan')
	  foreach @{ $members{$system} };
	return;
}

sub finish
{
	my ($system) = @_;
	die "bench: an election has spoiled these figures\n" if (find_leader_of($system) // '') ne $members{$system}[0];
	drop_system($system);
	return;
}

sub await_leases
{
	my ($count, $system) = @_;
	wait_until('the leases', sub { sql($head{ $system // 'quorum' }, 'SELECT count(*) FROM quorum.nodes WHERE holds_lease') == $count });
	return;
}

# Runs the texts in one session, each after a pause, and returns the milliseconds of each.
sub timed
{
	my ($name, $pause, @texts) = @_;
	open(my $file, '>', "$folder/timed.sql") or die "timed.sql: $!";
	print $file "\\timing\n", map { "\\! sleep $pause\n$_\n\\echo done\n" } @texts;
	close($file);
	my $output = run_or_die("LC_ALL=C psql -XqAt -v ON_ERROR_STOP=1 -h $folder -p $instances{$name}{port} "
		  . "-U postgres -f $folder/timed.sql");
	return map { sum(/^Time: ([\d.]+) ms/mg) } split /^done\n/m, $output;
}

sub trips
{
	my %ms;
	foreach my $trip_ms (0, $TRIP_MS)
	{
		form('quorum', $trip_ms / 2);
		await_leases(3);

		# Only n2 keeps its lease.
		sql('n3', $_) foreach 'ALTER SYSTEM SET quorum.follower_lease = off', 'SELECT pg_reload_conf()';
		await_leases(2);
		foreach my $statement (@STATEMENTS)
		{
			my ($title, $text) = @$statement;
			foreach my $name (qw(n1 n2 n3))
			{
				my @texts = map { $text =~ s/#/$unused++/er } 1 .. 3;
				$ms{$title}{$name}{$trip_ms} = min(timed($name, 0.05 + 2 * $trip_ms / 1000, @texts));
			}
		}
		finish('quorum');
	}
	print "\n### Round trips of marked tables\n\n| | leader | follower | follower without a lease |\n|---|--:|--:|--:|\n";
	foreach my $title (map { $_->[0] } @STATEMENTS)
	{
		print_row($title, map { sprintf('%.1f', max(0, $_->{$TRIP_MS} - $_->{0}) / $TRIP_MS) } @{ $ms{$title} }{qw(n1 n2 n3)});
	}
	return;
}

sub regions
{
	my $seconds = $ENV{BENCH_READ_SECONDS} || 30;
	my @names = qw(n1 n2 n3);
	form('quorum', \&delay_between);
	await_leases(3);
	sql($_, 'SELECT quorum.reset_stats()') foreach @names;

	# Reads arrive at random, on enough sessions that one that waits does not hold up the next.
	write_script($READ);
	my @readers = map { start_program(pgbench_command($_, 16, "-R 100 -T $seconds")) } @names;
	my @writes = timed('n1', 0, ("SELECT pg_sleep_until(date_trunc('second', now()) + '1s');", $WRITE) x $seconds);
	my @results = map { parse_pgbench(join('', readline($_))) } @readers;
	print "\n### Three regions\n\n| node | reads without a message | mean read, ms |\n|---|--:|--:|\n";
	foreach my $name (@names)
	{
		my $share = sql($name, 'SELECT round(100 - 100.0 * reads_waited / linearizable_reads, 1) FROM quorum.stats');
		print_row($name, "$share%", sprintf('%.1f', shift(@results)->{latency_ms}));
	}
	printf "\nA write on n1 takes %.0f ms.\n", median(@writes[ grep { $_ % 2 } 0 .. $#writes ]);

	# The holder falls silent, and its links stay open.
	await_leases(3);
	my @frozen = processes_of('n3');
	kill('STOP', @frozen);
	my ($first, @later) = eval { timed('n1', 0, ($WRITE) x 30) };
	kill('CONT', @frozen);
	die $@ if $@;
	printf "When n3 is lost, the next write takes %.0f ms, and later ones at most %.0f ms.\n", $first, max(@later);
	finish('quorum');
	return;
}

# The mean milliseconds of one client's reads or writes on a member.
sub latency
{
	my ($system, $region, $mode, $endpoints) = @_;
	my $seconds = $ENV{BENCH_SECONDS} || 2;
	return (Etcd::measure($mode, 1, $seconds, $endpoints->[$region]))[1] if $system eq 'etcd';
	wait_caught_up($system);
	await_leases(3, $system);

	# Writes without a pause would let the farthest lease lapse, and so hide what the reads cost.
	return sum(timed($members{$system}[$region], 0.3, ($WRITE) x 5)) / 5 if $mode eq 'set';
	write_script($READ);
	return parse_pgbench(run_or_die(pgbench_command($members{$system}[$region], 1, "-T $seconds")))->{latency_ms};
}

sub beside_etcd
{
	my @clusters = selected_clusters();
	my @systems = (@clusters, 'etcd');
	my @cases = ((map { [ 'read', $_, 'get' ] } 0 .. 2), (map { [ 'write', $_, 'set' ] } 0 .. 2));
	my %ms;
	form($_, \&delay_between) foreach @clusters;
	my @endpoints = Etcd::start(\&delay_between);
	foreach my $case ((@cases) x ($ENV{BENCH_REPEAT} || 5))
	{
		push @{ $ms{$case}{$_} }, latency($_, @$case[ 1, 2 ], \@endpoints) foreach @systems;
	}
	die "bench: an election of etcd has spoiled these figures\n" unless Etcd::is_leader($endpoints[0]);
	Etcd::stop();
	finish($_) foreach @clusters;
	print "\n### Three regions, beside etcd\n\n";
	print_row('ms', (map { join(' ', 'pg_quorum', release_of($_) || ()) } @clusters), 'etcd ' . Etcd::version());
	print '|---|', '--:|' x @systems, "\n";
	foreach my $case (@cases)
	{
		print_row("$case->[0] on n" . ($case->[1] + 1), map { sprintf('%.2f', median(@$_)) } @{ $ms{$case} }{@systems});
	}
	return;
}

sub start_program
{
	my ($command) = @_;
	open(my $output, '-|', "$command 2>&1") or die "bench: $command: $!";
	return $output;
}

sub rate
{
	my ($name, $consistency, $script) = @_;
	local $ENV{PGOPTIONS} = "-c quorum.read_consistency=$consistency";
	write_script("\\set id 1 + :client_id + 16 * random(0, 59)\n" . $script =~ s/id = 1/id = :id/r);
	return parse_pgbench(run_or_die(pgbench_command($name, 16, '-T ' . ($ENV{BENCH_SECONDS} || 2))))->{tps};
}

sub loopback
{
	my @systems = selected_clusters();
	my %rates;
	form($_, 0) foreach @systems;
	foreach my $round (1 .. $ENV{BENCH_REPEAT} || 5)
	{
		foreach my $system ($round % 2 ? @systems : reverse @systems)
		{
			my ($leader, $follower) = @{ $members{$system} };
			await_leases(3, $system);
			push @{ $rates{$system}{$_} }, rate($follower, $_, $READ)
			  foreach $round % 2 ? qw(local linearizable) : qw(linearizable local);
			push @{ $rates{$system}{writes} }, rate($leader, 'linearizable', $WRITE);
			wait_caught_up($system);
		}
	}
	print "\n### Marked tables on loopback, 16 clients\n\n",
	  "| | follower's reads/s | against local reads | leader's writes/s | against the last row |\n|---|--:|--:|--:|--:|\n";
	foreach my $system (@systems)
	{
		my ($reads, $local, $writes) = @{ $rates{$system} }{qw(linearizable local writes)};
		print_row(release_of($system) || 'this build', int(median(@$reads)), ratio_within_rounds($reads, $local),
			int(median(@$writes)), ratio_within_rounds($writes, $rates{ $systems[-1] }{writes}));
		finish($system);
	}
	return;
}
