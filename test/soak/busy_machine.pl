# A machine with more to do than it can is no cause for another leader.  A cluster with one writer, which ends its sessions with each change, takes a row every 50 ms for
# BUSY_SECONDS (1800) beside BUSY_PROCESSES (10) that only compute: the leader stays, and so does the client's one connection.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);

my $seconds = $ENV{BUSY_SECONDS} || 1800;
my $processes = $ENV{BUSY_PROCESSES} // 10;

# As the manual says for machines that are often busy.
my $cluster = QuorumCluster->new(nodes => 3, conf => 'quorum.election_timeout = 2s');
my ($n1) = $cluster->nodes;
$n1->sql(q{CREATE TABLE work (id serial PRIMARY KEY, at timestamptz DEFAULT clock_timestamp()); SELECT quorum.replicate('work'); SELECT quorum.set_writes('leader')}, timeout => 60);
my $leader = $cluster->wait_for_leader;
QuorumCluster::wait_until('the writer', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
$cluster->wait_applied;

# The line of each node that has come to lead.
sub elections
{
	return map { my $node = $_; map { $node->name . ": $_" } grep { /is now leader in ballot/ } split(/\n/, slurp_file($node->logfile)) } $cluster->nodes;
}

sub load_average
{
	return (split(/ /, slurp_file('/proc/loadavg')))[0];
}

my @earlier = elections();
my @busy;
foreach (1 .. $processes)
{
	my $pid = fork() // die "fork: $!";
	if (!$pid)
	{
		my $end = time + $seconds;
		while (time < $end) { my $sum = 0; $sum += $_ foreach 1 .. 100_000; }
		exec('true');			# without the clean-up of the test
	}
	push @busy, $pid;
}

my $script = "$PostgreSQL::Test::Utils::tmp_check/work.sql";
append_to_file($script, "INSERT INTO work DEFAULT VALUES;\n\\sleep 50 ms\n");
my $output = '';
my $client = IPC::Run::start([ 'pgbench', '-n', '-c', 1, '-T', $seconds, '-f', $script, $leader->connstr('postgres') ], '<', '/dev/null', '>&', \$output);
my @loads;
my $end = time + $seconds;
while (time < $end && $client->pumpable)
{
	push @loads, load_average();
	sleep(10);
}
ok($client->finish, 'the client has kept its connection') or diag($output);
waitpid($_, 0) foreach @busy;

my @changes = elections();
is(scalar(@changes), scalar(@earlier), 'the leader has stayed') or diag(join("\n", @changes));
my $longest = $leader->sql('SELECT max(pause) FROM (SELECT at - lag(at) OVER (ORDER BY at) AS pause FROM work) AS pauses');
@loads = sort { $a <=> $b } @loads;
diag(sprintf('%d s, load %s to %s, median %s; longest pause between two rows %s', $seconds, $loads[0], $loads[-1], $loads[ @loads / 2 ], $longest));
done_testing();
