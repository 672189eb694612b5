# What a call of locks and queues costs where there are 1,000 to 1,000,000 of them: three nodes of pg_quorum on one machine.  Flat columns are what is hoped for.  Run by
# `make bench-services`.
#
#	bench_services_size.pl <folder for data>
#
# At each size: so many locks that others hold, at most 100,000; so many messages that are ready; and as many that are done.  The columns are processor time of all servers for one
# operation, in ms, which a busy machine does not change as it does the time on the clock.
#	lock		try_lock() and unlock() of a name of its own
#	leader		who has one lock: the view quorum.locks by name
#	members		the locks of one group of ten: the same by the begin of the name
#	queue		send(), receive() and done()
#	state		of one message: the view quorum.messages
#
# Environment: BENCH_SIZES ("1000 10000 100000 1000000"), BENCH_CALLS (1000) of each kind.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use List::Util qw(min sum0);

use_folder(shift or die "usage: bench_services_size.pl <folder for data>\n");
my @sizes = split ' ', $ENV{BENCH_SIZES} || '1000 10000 100000 1000000';
my $calls = $ENV{BENCH_CALLS} || 1000;
my $clients = 4;
my @columns = qw(lock leader members queue state);
my %script = (
	lock => "SELECT quorum.try_lock('own/' || :client_id) AS token \\gset\nSELECT quorum.unlock('own/' || :client_id, :token);\n",
	leader => "\\set n random(1, 100)\nSELECT data FROM quorum.locks WHERE name = 'group' || :n || '/1';\n",
	members => "\\set n random(1, 100)\nSELECT name, data FROM quorum.locks WHERE name ^@ ('group' || :n || '/');\n",
	queue => "SELECT quorum.send('jobs', '1');\nSELECT quorum.done('jobs', id, token) FROM quorum.receive('jobs');\n",
	state => "\\set n random(1, 1000)\nSELECT state FROM quorum.messages WHERE queue = 'jobs' AND id = 'm' || :n;\n");

# Through the tables: by the functions it would take an hour.
sub fill
{
	my ($from, $to) = @_;
	for (my $first = $from + 1; $first <= $to; $first += 20_000)
	{
		my $last = min($first + 19_999, $to);
		my $last_lock = min($last, 100_000);
		sql($head{quorum}, "SET allow_system_table_mods = on; INSERT INTO quorum.lease (name, token, renewed, ttl_ms) SELECT 'group' || i / 10 || '/' || i % 10, quorum.place(), quorum.place(), 86400000
			FROM generate_series($first, $last_lock) AS i") if $first <= $last_lock;
		sql($head{quorum}, "SET allow_system_table_mods = on; INSERT INTO quorum.message (queue, id, state, priority, sent, renewed, attempt, max_attempts, body)
			SELECT 'jobs', 'm' || i, 'ready', 0, quorum.place(), NULL, 0, 10, '1'::jsonb FROM generate_series($first, $last) AS i
			UNION ALL SELECT 'jobs', 'd' || i, 'done', 0, quorum.place(), quorum.place(), 1, 10, NULL FROM generate_series($first, $last) AS i");
	}
	wait_caught_up('quorum');
	return;
}

sub cost
{
	my ($what) = @_;
	open(my $file, '>', "$folder/$what.sql") or die "$what.sql: $!";
	print $file $script{$what};
	close($file);
	my $port = $instances{ $head{quorum} }{port};
	my $each = int($calls / $clients);
	my $result = measure_cpu('quorum', sub { parse_pgbench(run_or_die("pgbench -n -M prepared -c $clients -t $each -f $folder/$what.sql -h $folder -p $port -U postgres postgres")) });
	return 1000 * sum0(map { $result->{cpu}{$_} } grep { !/autovacuum/ } keys %{ $result->{cpu} }) / $result->{transactions};
}

make_system('quorum');
sql($head{quorum}, "SELECT quorum.send('jobs', '1')");
wait_caught_up('quorum');
printf "%-9s" . ' %9s' x @columns . "\n", 'size', @columns;
my $filled = 0;
foreach my $size (@sizes)
{
	fill($filled, $size);
	$filled = $size;
	printf "%-9d" . ' %9.2f' x @columns . "\n", $size, map { cost($_) } @columns;
}
