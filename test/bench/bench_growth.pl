# Does a commit cost the same in a table of ten million rows as in one of ten thousand, and how fast does a node that was away catch up?  Run by
# `make bench BENCH=growth`.
#
#	bench_growth.pl <folder for data>
#
# Each client updates a random row of a table, on the leader, on a plain server and under synchronous replication, in turns.  Large tables cost each server
# more, as fewer of their pages are in its cache; so the three stand side by side.  What counts is processor time, of all nodes together; that of pg_quorum
# is also given by kind of process.
#
# Then a follower is stopped while clients write, and started again when they have ended: how long it takes to catch up, beside how long they wrote.
#
# Environment: BENCH_ROWS ("10000 1000000 10000000"), BENCH_SECONDS (6), BENCH_REPEAT (7), BENCH_CLIENTS (16); BENCH_AWAY_SECONDS (60) with 64 clients;
# BENCH_SETTINGS, for a cache that holds the tables.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use List::Util qw(sum);

use constant CLIENTS_MEANWHILE => 64;

use_folder(shift or die "usage: bench_growth.pl <folder for data>\n");
my @sizes = split ' ', $ENV{BENCH_ROWS} || '10000 1000000 10000000';
my $seconds = $ENV{BENCH_SECONDS} || 6;
my $repeat = $ENV{BENCH_REPEAT} || 7;
my $clients = $ENV{BENCH_CLIENTS} || 16;
my $away_seconds = $ENV{BENCH_AWAY_SECONDS} || 60;
my @systems = qw(plain sync quorum);

foreach my $system (@systems)
{
	make_system($system);
	make_table($system, $_) foreach @sizes;
	warm_up($system, $_) foreach @sizes;
}
compare_sizes();
measure_return();

sub make_table
{
	my ($system, $rows) = @_;
	my $server = $head{$system};
	sql($server, "CREATE TABLE rows_$rows (id int PRIMARY KEY, value int NOT NULL) WITH (fillfactor = 90)");
	sql($server, "INSERT INTO rows_$rows SELECT i, 0 FROM generate_series(1, $rows) AS i");
	sql($server, "SELECT quorum.replicate('rows_$rows')") if $system eq 'quorum';
	wait_caught_up($system);

	# Each node of pg_quorum vacuums for itself; autovacuum would do it during the runs.
	sql($_, "VACUUM ANALYZE rows_$rows") foreach $system eq 'quorum' ? @{ $members{$system} } : $server;
	wait_caught_up($system);
	sql($_, 'CHECKPOINT') foreach @{ $members{$system} };
	return;
}

# Changes a row of each page, found by the index.  So each server has what its cache takes, and has written the images of pages that follow a checkpoint.
sub warm_up
{
	my ($system, $rows) = @_;
	sql($head{$system}, "SET enable_seqscan = off; UPDATE rows_$rows SET value = 1 WHERE id = ANY (ARRAY(SELECT generate_series(1, $rows, 100)))");
	wait_caught_up($system);
	return;
}

sub update
{
	my ($system, $rows, $count, $duration) = @_;
	my $script = "$folder/update_$rows.sql";
	open(my $file, '>', $script) or die "$script: $!";
	print $file "\\set id random(1, $rows)\nUPDATE rows_$rows SET value = value + 1 WHERE id = :id;\n";
	close($file);
	return parse_pgbench(run_or_die(sprintf('pgbench -n -M prepared -c %d -j 2 -T %d -f %s -h %s -p %d -U postgres postgres',
		$count, $duration, $script, $folder, $instances{ $head{$system} }{port})));
}

# Microseconds of processor time for one UPDATE, by kind of process.
sub cost
{
	my ($system, $rows) = @_;
	my $result = measure_cpu($system, sub { update($system, $rows, $clients, $seconds) });
	return { map { $_ => $result->{cpu}{$_} * 1e6 / $result->{transactions} } keys %{ $result->{cpu} } };
}

# Of one system.  Only the given kinds of processes count; without any, all do.
sub print_line
{
	my ($name, $rounds, @kinds) = @_;
	my $part = sub { my ($cost) = @_; return sum(@kinds ? @$cost{@kinds} : values %$cost) };
	my @cells;
	foreach my $rows (@sizes)
	{
		my $ratio = median(map { $part->($_->{$rows}) / $part->($_->{ $sizes[0] }) } @$rounds);
		push @cells, sprintf('%.0f', median(map { $part->($_->{$rows}) } @$rounds)) . ($rows == $sizes[0] ? '' : sprintf(' (%.2f)', $ratio));
	}
	print '| ', join(' | ', $name, @cells), " |\n";
	return;
}

# The sizes of one system follow each other, so a slow moment of the machine is one for all of them.
sub compare_sizes
{
	my %rounds;
	foreach my $round (1 .. $repeat)
	{
		foreach my $system (@systems)
		{
			push @{ $rounds{$system} }, { map { $_ => cost($system, $_) } $round % 2 ? @sizes : reverse @sizes };
		}
	}
	print "Processor time of an UPDATE in microseconds, $clients clients, and its ratio to the smallest table in the same round; medians of $repeat:\n\n";
	print '| ', join(' | ', 'rows', @sizes), " |\n", '|---' x (@sizes + 1), "|\n";
	print_line('plain', $rounds{plain});
	print_line('synchronous replication', $rounds{sync});
	print_line('pg_quorum', $rounds{quorum});
	print_line('of that: sessions', $rounds{quorum}, 'client backends');
	print_line('apply workers', $rounds{quorum}, 'quorum apply');
	print_line('consensus workers', $rounds{quorum}, 'quorum consensus');
	print "\n";
	return;
}

sub measure_return
{
	my $away = stop_follower();
	report_return($away, update('quorum', $sizes[0], CLIENTS_MEANWHILE, $away_seconds)->{transactions}, $away_seconds);
	return;
}
