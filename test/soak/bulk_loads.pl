# Transactions of any size beside ordinary ones, with figures: INSERT of BULK_ROWS rows of 100 bytes (2,000,000), COPY of BULK_COPY_MB (1000) and UPDATE of
# BULK_UPDATES rows (500,000), from a follower and with default settings.  Meanwhile others write single rows: two clients of that follower the same table, one of
# the leader another one.  There is no election, the workers' own memory stays below 100 MB, the others' commits go on, and nothing is left over.
#
# Needs 15 GB of disk.  make check-bulk
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use List::Util qw(max sum0);
use POSIX qw(_exit);
use PostgreSQL::Test::Utils;
use Filler;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time sleep);

my $rows = $ENV{BULK_ROWS} || 2_000_000;
my $copied_mb = $ENV{BULK_COPY_MB} || 1000;
my $updates = $ENV{BULK_UPDATES} || 500_000;
my $most_memory_mb = 100;
my $timeout = 3600;

my $cluster = QuorumCluster->new(nodes => 3);
my $leader = $cluster->wait_for_leader;
my ($origin) = $cluster->followers;
my $logs = PostgreSQL::Test::Utils::tempdir();
my %most_memory_kb;

$leader->sql(q{CREATE TABLE item (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, v text); INSERT INTO item SELECT i, 0, 'hot' FROM generate_series(1, 1000) AS i});
$leader->sql(q{CREATE TABLE other (id int PRIMARY KEY, n int NOT NULL DEFAULT 0); INSERT INTO other SELECT i FROM generate_series(1, 1000) AS i});
$leader->sql("SELECT quorum.replicate('$_')") foreach qw(item other);
$cluster->wait_applied;

# ---- what is measured

# Writes single rows until a file says stop; each transaction's time goes to a log of pgbench.
sub start_writers
{
	my ($node, $table, $clients) = @_;
	my $script = "$logs/$table.sql";
	append_to_file($script, "\\set id random(1, 1000)\nUPDATE $table SET n = n + 1 WHERE id = :id;\n");
	my $pid = fork() // die "fork: $!";
	return $pid if $pid;
	for (my $slice = 0; !-e "$logs/stop"; $slice++)
	{
		system('pgbench', '-n', '-c', $clients, '-T', 3, '--max-tries=100', '-l', "--log-prefix=$logs/times_$table.$slice", '-f', $script, $node->connstr('postgres')) == 0
		  or append_to_file("$logs/failed", "a writer of table $table failed\n");
	}
	_exit(0);
}

# Of the transactions that ended between two moments: how many, and the 50th and 99th of 100 in ms.
sub times_of
{
	my ($table, @spans) = @_;
	my @times;
	foreach my $line (map { split(/\n/, slurp_file($_)) } glob("$logs/times_$table.*"))
	{
		my (undef, undef, $took_us, undef, $seconds, $us) = split(/ /, $line);
		my $ended = $seconds + $us / 1e6;
		push @times, $took_us / 1000 if grep { $ended >= $_->[0] && $ended <= $_->[1] } @spans;
	}
	@times = sort { $a <=> $b } @times;
	return { count => 0, p50 => 0, p99 => 0, longest => 0 } unless @times;
	return { count => scalar(@times), p50 => $times[ $#times * 0.5 ], p99 => $times[ $#times * 0.99 ], longest => $times[-1] };
}

sub elections { return sum0(map { $_->sql('SELECT elections_started FROM quorum.stats') } $cluster->nodes); }

# What the nodes' processes have mapped of it: other servers may run beside them.
sub shared_memory_kb
{
	my %segments;
	foreach my $pid (map { $_->processes } $cluster->nodes)
	{
		open(my $maps, '<', "/proc/$pid/maps") or next;
		$segments{$_} = 1 foreach join('', <$maps>) =~ m{(/dev/shm/PostgreSQL\.\d+)$}mg;
	}
	return sum0(map { (-s $_ || 0) / 1024 } keys %segments);
}

sub journal_mb { my ($node) = @_; return int(sum0(map { -s $_ || 0 } glob($node->data_dir . '/pg_quorum/pgsql_tmp_journal/segment_*')) / 1024 / 1024); }

# What belongs to the process alone.
sub note_memory
{
	foreach my $pid (map { $_->processes } $cluster->nodes)
	{
		my ($kind) = QuorumNode::process_title($pid) =~ /: quorum (\w+)/ or next;
		open(my $file, '<', "/proc/$pid/status") or next;
		my ($kb) = join('', <$file>) =~ /^RssAnon:\s+(\d+)/m;
		$most_memory_kb{$kind} = max($most_memory_kb{$kind} || 0, $kb || 0);
	}
	return;
}

# Runs the statement in a process of its own; returns when it began and ended.
sub run_large
{
	my ($name, $sql) = @_;
	my $begun = time();
	my $pid = fork() // die "fork: $!";
	if (!$pid)
	{
		my $result = $origin->query($sql, timeout => $timeout);
		append_to_file("$logs/failed", "$name: $result->{stderr}\n") unless $result->{ok};
		_exit($result->{ok} ? 0 : 1);
	}
	while (waitpid($pid, POSIX::WNOHANG()) == 0)
	{
		note_memory();
		sleep(0.5);
	}
	is($?, 0, "$name commits");
	my $ended = time();
	$cluster->wait_applied;
	diag(sprintf('%s: %.0f s, %.1f s later all nodes have it', $name, $ended - $begun, time() - $ended));
	return [ $begun, time() ];
}

# ---- large_transactions_beside_small_ones
my $shared_memory_before = shared_memory_kb();
my @writers = (start_writers($origin, 'item', 2), start_writers($leader, 'other', 1));
my $begun = time();
sleep($rows > 100_000 ? 20 : 5);
my $outside = [ $begun, time() ];
my $elections = elections();

my $first_copied = 1001 + $rows;
my $last_copied = $first_copied + $copied_mb * 1000;
my @during = (
	run_large("INSERT of $rows rows", "INSERT INTO item SELECT i, 0, repeat('x', 100) FROM generate_series(1001, 1000 + $rows) AS i"),
	run_large("COPY of $copied_mb MB", "COPY item FROM PROGRAM 'seq -f %.0f,0," . ('c' x 1030) . " $first_copied $last_copied' CSV"),
	run_large("UPDATE of $updates rows", "UPDATE item SET n = 1, v = v || 'u' WHERE id BETWEEN 1001 AND 1000 + $updates"));

is(elections() - $elections, 0, 'there was no election');
append_to_file("$logs/stop", '');
waitpid($_, 0) foreach @writers;
ok(!-e "$logs/failed", 'nobody failed') or diag(slurp_file("$logs/failed"));
foreach my $table (qw(item other))
{
	my ($before, $meanwhile) = (times_of($table, $outside), times_of($table, @during));
	ok($meanwhile->{count} > 0 && $meanwhile->{longest} < 10_000, "commits to table $table went on");
	diag(sprintf('commits to table %s: p50 %.0f ms, p99 %.0f ms, longest %.0f ms (%d); outside of large transactions %.0f, %.0f and %.0f ms (%d)', $table,
		(map { @$_{qw(p50 p99 longest count)} } $meanwhile, $before)));
}
foreach my $kind (sort keys %most_memory_kb)
{
	cmp_ok($most_memory_kb{$kind} / 1024, '<', $most_memory_mb, "memory of the $kind worker");
	diag(sprintf('the %s worker had %d MB of its own', $kind, $most_memory_kb{$kind} / 1024));
}

# ---- nothing_is_left_over
$cluster->assert_same_digest("(SELECT count(*), sum(n), sum(hashtext(v)::bigint) FROM item)", 'all nodes are equal');
QuorumCluster::wait_until('the journals to shrink', sub {
	$cluster->write_until_ok(q{INSERT INTO item VALUES (0, 1, 'more') ON CONFLICT (id) DO UPDATE SET v = }
		  . Filler::uncompressed(q{repeat(md5(random()::text), 3000)}));
	return !grep { journal_mb($_) > 150 } $cluster->nodes;
}, 300, sub { join(', ', map { $_->name . ': ' . journal_mb($_) . ' MB' } $cluster->nodes) });
pass('the journals are as short as before');
is(scalar(grep { !-d } map { glob($_->data_dir . '/base/pgsql_tmp/*') } $cluster->nodes), 0, 'no temporary files are left');
cmp_ok(shared_memory_kb(), '<=', $shared_memory_before + 1024, 'nor shared memory');

done_testing();
