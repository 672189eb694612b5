# The worst latency of a bystander's reads, writes and DDL beside each kind of long work, with synchronous
# replication and with pg_quorum.  Run by `make bench`, or alone with BENCH=bystander.
#
#	bench_bystander.pl <folder for data>
#
# The work runs in the database postgres.  One bystander uses small tables there, and one in another database.
#
# Environment: BENCH_SYSTEMS (sync instance), BENCH_REPEAT (1) rounds, BENCH_SCALE (1) and BENCH_SETTINGS.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use List::Util qw(any max);
use POSIX qw(ceil);
use Time::HiRes qw(sleep time);

# In place of a latency: a statement ended in an error, or none ran beside the work.
use constant { FAILED => 9**9**9, NONE => -1 };

use_folder(shift or die "usage: bench_bystander.pl <folder for data>\n");
my $repeat = $ENV{BENCH_REPEAT} || 1;
my $rows = 4000 * ceil(100 * ($ENV{BENCH_SCALE} || 1));

# The other systems have no replica of a second database.
my @systems = grep { setup_of($_) =~ /^(?:sync|instance)$/ } selected_systems(qw(sync instance)) or exit 0;
my %databases = (same => 'postgres', other => 'other');

my $read = 'SELECT views FROM note WHERE id = 1';
my @probes = (
	{ title => 'read', rate => 20, statement => $read },
	{ title => 'replica read', rate => 20, statement => $read, on_replica => 1 },
	{ title => 'write', rate => 20, statement => 'UPDATE note SET views = views + 1 WHERE id = 1' },
	{ title => 'DDL', rate => 4, statement => 'ALTER TABLE form ALTER version SET DEFAULT 1' });

my @tables = (
	(map { "CREATE TABLE work.$_ (id int PRIMARY KEY, sensor int, payload text)" } 'reading', map { "part_$_" } 1 .. 8),
	'CREATE MATERIALIZED VIEW work.summary AS SELECT id, md5(payload) FROM work.reading',
	'CREATE TABLE work.article (body text)',
	q{CREATE INDEX ON work.article USING gin (to_tsvector('english', body))});
my $articles = 'DO $$BEGIN FOR i IN 1..' . ceil($rows / 4000) . ' LOOP INSERT INTO work.article '
  . q{SELECT string_agg('word' || ceil(20000 * random()), ' ') FROM generate_series(1, 1000); COMMIT; END LOOP; END$$};

# A title, and a statement for each session.  They run in this order, so the load fills the table for the others.
my @kinds = (
	[ 'none', 'SELECT pg_sleep(2)' ],
	[ 'bulk load', load('reading', $rows) ],
	[ 'eight loads at once', map { load("part_$_", $rows / 4) } 1 .. 8 ],
	[ 'UPDATE of all rows', 'UPDATE work.reading SET sensor = sensor + 1' ],
	[ 'table rewrite', 'ALTER TABLE work.reading ALTER sensor TYPE bigint' ],
	[ 'CREATE INDEX', 'CREATE INDEX ON work.reading (md5(payload))' ],
	[ 'CREATE INDEX CONCURRENTLY', 'CREATE INDEX CONCURRENTLY ON work.reading (upper(payload))' ],
	[ 'VACUUM FULL', 'VACUUM FULL work.reading' ],
	[ 'REFRESH MATERIALIZED VIEW', 'REFRESH MATERIALIZED VIEW work.summary' ],
	[ 'full-text INSERTs by eight clients', ($articles) x 8 ]);

use_tls();
foreach my $system (@systems)
{
	make_system($system);
	sql($head{$system}, 'CREATE DATABASE other');
	sql($head{$system}, 'CREATE TABLE note (id int PRIMARY KEY, views int); INSERT INTO note VALUES (1, 0); '
		  . 'CREATE TABLE form (version int)', $_) foreach values %databases;
}

my (%seconds, %worst_ms);
foreach my $round (1 .. $repeat)
{
	sql($head{$_}, join('; ', 'DROP SCHEMA IF EXISTS work CASCADE', 'CREATE SCHEMA work', @tables)) foreach @systems;
	foreach my $kind (@kinds)
	{
		measure($_, @$kind) foreach $round % 2 ? @systems : reverse @systems;
	}
}

printf "\n### A bystander beside long work\n\n%d rows. The duration of the work in seconds, and the worst latency "
  . "in ms; %s:\n\n", $rows, join(' / ', map { title_of($_) } @systems);
print_row('long work', "bystander's database", 'duration', map { $_->{title} } @probes);
print '|---|---|', '--:|' x (@probes + 1), "\n";
foreach my $title (map { $_->[0] } @kinds)
{
	my $duration = join(' / ', map { sprintf '%.1f', median(@{ $seconds{$title}{$_} }) } @systems);
	print_row($title, $_, $duration, latency_cells($worst_ms{$title}{$_})) foreach qw(same other);
}
exit 0;

sub load
{
	my ($table, $count) = @_;
	return "INSERT INTO work.$table SELECT i, i % 1000, md5(i::text) FROM generate_series(1, $count) AS i";
}

sub latency_cells
{
	my ($of_probe) = @_;
	my $format = sub { $_[0] == FAILED ? 'error' : $_[0] == NONE ? '-' : sprintf('%.0f', $_[0]) };
	return map { join(' / ', map { $format->(max(@$_)) } @{ $of_probe->{ $_->{title} } }{@systems}) } @probes;
}

sub measure
{
	my ($system, $title, @statements) = @_;
	wait_caught_up($system);
	my @sessions = map { (start_probe($system, $_, 'same'), start_probe($system, $_, 'other')) } @probes;
	sleep(1);    # the first statements of a session fill its caches

	my $began = time();
	my @psql = (qw(psql -Xq -U postgres -d postgres -h), $folder, '-p', $instances{ $head{$system} }{port});
	my @clients = map { open(my $output, '-|', @psql, '-c', $_) or die "psql: $!"; $output } @statements;
	foreach my $client (@clients)
	{
		my @ignored = readline($client);
		close($client) or die "bench: $title failed on " . title_of($system) . "\n";
	}
	push @{ $seconds{$title}{$system} }, time() - $began;
	wait_caught_up($system);

	# pgbench takes this signal for the end of its -T, so it finishes its statement and writes its log.
	kill('ALRM', map { $_->{pid} } @sessions);
	push @{ $worst_ms{$title}{ $_->{place} }{ $_->{title} }{$system} }, finish_probe($_, $began) foreach @sessions;
	return;
}

sub start_probe
{
	my ($system, $probe, $place) = @_;
	my ($server) = $probe->{on_replica} ? grep { $_ ne $head{$system} } @{ $members{$system} } : $head{$system};
	write_script("$probe->{statement};\n");
	my $command = pgbench_command($server, 1, "-T 600 -R $probe->{rate} -l --log-prefix=$folder/latency", $databases{$place});
	my $pid = open(my $output, '-|', "exec $command 2>&1") or die "pgbench: $!";

	# Once it has created its log, pgbench has read the script and handles SIGALRM.
	wait_until('pgbench to start', sub { -e "$folder/latency.$pid" });
	return { %$probe, place => $place, pid => $pid, output => $output };
}

# Returns the worst latency of the statements that ended after that time.
sub finish_probe
{
	my ($session, $began) = @_;
	my $output = join('', readline($session->{output}));
	my $has_succeeded = close($session->{output});
	my $path = "$folder/latency.$session->{pid}";
	open(my $log, '<', $path) or die "$path: $!";
	my @entries = map { [split] } <$log>;
	unlink($path);
	if (!$has_succeeded || any { $_->[2] !~ /^\d+$/ } @entries)
	{
		warn "bench: a bystander's $session->{title} failed:\n$output";
		return FAILED;
	}

	# The latency in field 2 includes field 6, the time for which a statement waited for the previous one.
	return max(NONE, map { ($_->[2] - $_->[6]) / 1000 } grep { $_->[4] + $_->[5] / 1e6 >= $began } @entries);
}
