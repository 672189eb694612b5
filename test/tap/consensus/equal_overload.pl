# Tier: long; starts early
# The leadership stays where it is while all nodes are equally overloaded: the processors are busy, and
# the disks are slow in ever different ways.  OVERLOAD_SECONDS is the duration, and SEED repeats the choices.
use strict;
use warnings;

use IPC::Run;
use List::Util qw(shuffle);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use StallingDisk;
use Test::More;

my $seconds = $ENV{OVERLOAD_SECONDS} // 60;
my $seed = $ENV{SEED} // int(rand(1e9));
note("SEED=$seed");
srand($seed);

# With a short election timeout, a process that waits for a processor would cause ordinary elections.
StallingDisk::enable();
my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.election_timeout = '4s'\nquorum.commit_timeout = 0");
my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE TABLE t (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), v text)');
$leader->replicate('t');
$cluster->wait_applied;
my $ballot = $leader->status('ballot');

my $script = "$PostgreSQL::Test::Utils::tmp_check/overload.sql";
append_to_file($script, "INSERT INTO t (v) VALUES (repeat('x', 200));\n");
my ($processors) = run_command(['nproc']);
my @burners = map { IPC::Run::start([ $^X, '-e', 'my $parent = getppid(); 1 while getppid() == $parent' ]) }
  1 .. 2 * $processors;

# The first round stalls the leader for certain, so that it has to compare itself with the followers.
my @rounds = ([ 'all', 12, 8 ]);
my $end = time() + $seconds;
my ($stalls, $failures) = (0, '');
while (time() < $end)
{
	my ($what, $sync_seconds, $clients) = @{ shift(@rounds)
		  // [ map { (shuffle(@$_))[0] } [qw(all journal wal)], [ 0.05, 0.3, 0.7, 1.5, 3, 6, 12 ], [ 0, 1, 8 ] ] };
	my $round_seconds = 12 + int(rand(10));
	my $round_end = time() + $round_seconds;
	note("syncs of $what take $sync_seconds s, with $clients clients, for $round_seconds s");
	StallingDisk::stall($_, $what, $sync_seconds) foreach $cluster->nodes;
	my $output = '';
	my $load = $clients && IPC::Run::start(
		[ 'pgbench', '-n', '-c', $clients, '-R', 300, '-T', $round_seconds, '-f', $script, $leader->connstr('postgres') ],
		'<', '/dev/null', '>&', \$output);

	my $has_stalled = 0;
	while (time() < $round_end)
	{
		$has_stalled ||= $leader->query(q{SELECT 1 FROM quorum.problems WHERE problem = 'cannot_commit'}, timeout => 2)->{rows};
		sleep(1);
	}
	$stalls++ if $has_stalled;

	# Half of the rounds end with a recovery, and the others turn into the next.  Clients need one to finish.
	StallingDisk::cure($cluster->nodes) if $load || rand() < 0.5;
	$failures .= $output if $load && !$load->finish;
}
StallingDisk::cure($cluster->nodes);
$_->kill_kill foreach @burners;
StallingDisk::await_health($cluster);

cmp_ok($stalls, '>', 0, 'the leader has stalled');
is(StallingDisk::retreats($cluster->nodes), 0, 'no node has handed over');
is($cluster->wait_for_leader->status('ballot'), $ballot, 'there was no election');
is($failures, '', 'no client has failed');

done_testing();
