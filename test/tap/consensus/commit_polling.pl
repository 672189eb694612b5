# While commits come close behind each other the consensus worker polls, and so does a session that is alone (src/ipc/proposals/polling.h).  Both hear all that they would hear
# asleep, and both go to sleep when their time is over.  The nodes' clock is held, so the machine's speed decides nothing.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(clock_gettime usleep);
use WaitingSession;

use constant CLOCK_BOOTTIME => 7;

my $file = PostgreSQL::Test::Utils::tempdir() . '/held_clock';
open(my $clock, '+>:raw', $file) or die "$file: $!";
$clock->autoflush(1);
sub set_clock
{
	my ($us) = @_;
	seek($clock, 0, 0);
	print $clock pack('q', $us);
	return;
}
set_clock(0);

my $cluster = do {
	local $ENV{LD_PRELOAD} = PowerLoss::build('held_clock', '-shared', '-fPIC');
	local $ENV{HELD_CLOCK_FILE} = $file;
	QuorumCluster->new(nodes => 3, conf => "quorum.poll_for_commits = on\nquorum.check_interval = 0\nquorum.election_timeout = '2s'\n");
};
my $leader = $cluster->wait_for_leader;
# Without a sequence, an INSERT waits for the quorum only at its COMMIT.
$leader->sql(q{CREATE TABLE t (id uuid PRIMARY KEY DEFAULT gen_random_uuid())});
$leader->replicate('t');
$cluster->wait_applied;
my $worker = $leader->worker_pid('consensus');
my @followers = map { $_->worker_pid('consensus') } $cluster->followers;
my $session = $leader->session;
my $backend = $session->query_safe('SELECT pg_backend_pid()');
my $rows = 0;

sub is_asleep { return slurp_file("/proc/$_[0]/stat") =~ /\) S /; }

sub stays_awake
{
	my ($pid) = @_;
	foreach (1 .. 20)
	{
		return 0 if is_asleep($pid);
		usleep(10_000);
	}
	return 1;
}

sub both_come_to
{
	my ($state) = @_;
	return eval { QuorumCluster::wait_until('the session and the worker', sub { $state->($backend) && $state->($worker) }, 20); 1 };
}

sub wait_for_commit_of
{
	my ($pid) = @_;
	return QuorumCluster::wait_until('the commit to wait',
		sub { $leader->sql("SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid") eq 'Extension' }, 30);
}

# A commit waits, since the followers stand still.  It follows many of the same session, unless another number is given.
sub hold_a_commit
{
	my $before = shift // 40;
	$session->query_safe("INSERT INTO t DEFAULT VALUES;\n" x $before) if $before > 0;
	$rows += $before + 1;
	kill('STOP', @followers);
	$session->query_until(qr/sent/, "\\echo sent\nINSERT INTO t DEFAULT VALUES;\n\\echo state :SQLSTATE\n");
	return wait_for_commit_of($backend);
}

sub answer { return ($session->query_until(qr/state \w+\n/, '') =~ /state (\w+)/)[0]; }

my $now_us = int(1e6 * clock_gettime(CLOCK_BOOTTIME));
set_clock($now_us);

# ---- the verdict comes during the poll
hold_a_commit();
ok(both_come_to(\&stays_awake), 'the session and the worker poll, and pg_stat_activity shows the wait');
is($leader->sql(q{SET quorum.read_consistency = 'local'; SELECT count(*) FROM t}), $rows - 1, 'its row is not seen meanwhile');
kill('CONT', @followers);
is(answer(), '00000', 'they hear the verdict');

# ---- it comes later
hold_a_commit();
ok(both_come_to(sub { set_clock($now_us += 500); is_asleep(@_) }), 'when the clock goes on both sleep');
kill('CONT', @followers);
is(answer(), '00000', 'and the verdict wakes them');

# ---- commits overlap: two others queue up behind the one that waits
my @others = map { WaitingSession->new($leader) } 1 .. 2;
my @their_pids = map { $_->backend_pid } @others;
foreach my $round (1 .. 4)
{
	hold_a_commit($round == 1 ? undef : 0);
	$_->send('INSERT INTO t DEFAULT VALUES') foreach @others;
	wait_for_commit_of($_) foreach @their_pids;
	$rows += @others;
	kill('CONT', @followers);
	is(join(' ', answer(), map { $_->outcome } @others), '00000 00000 00000', "three commits overlap, round $round");
}
$_->finish foreach @others;
hold_a_commit(0);
ok(both_come_to(sub { $_[0] == $worker ? stays_awake(@_) : is_asleep(@_) }), 'then the worker polls, and the session sleeps');
kill('CONT', @followers);
is(answer(), '00000', 'until the verdict wakes it');

# ---- a cancel
hold_a_commit();
$leader->sql("SELECT pg_cancel_backend($backend)");
kill('CONT', @followers);
is(answer(), '00000', 'a session that polls and is cancelled still hears the verdict');

# ---- the setting
$leader->sql('ALTER SYSTEM SET quorum.poll_for_commits = off');
$leader->sql('SELECT pg_reload_conf()');
QuorumCluster::wait_until('the reload', sub { $leader->sql('SHOW quorum.poll_for_commits') eq 'off' }, 30);
hold_a_commit();
ok(both_come_to(\&is_asleep), 'with quorum.poll_for_commits off both sleep at once');
kill('CONT', @followers);
is(answer(), '00000', 'and the commit succeeds');

# ---- the node dies during the poll
$leader->sql('ALTER SYSTEM SET quorum.poll_for_commits = on');
$leader->sql('SELECT pg_reload_conf()');
QuorumCluster::wait_until('the reload', sub { $leader->sql('SHOW quorum.poll_for_commits') eq 'on' }, 30);
hold_a_commit();
ok(both_come_to(\&stays_awake), 'with the setting on they poll again');
$leader->kill9;
set_clock(0);
ok(eval { $leader->wait_for_remains; 1 }, 'they end when their postmaster is killed');
kill('CONT', @followers);
eval { $session->quit };	# psql may have ended with its server

my $count = $cluster->wait_for_leader->sql('SELECT count(*) FROM t');
ok($count == $rows || $count == $rows - 1, 'the others have all rows, that of the cancelled commit too; only the last one is in doubt') or diag("$count of $rows");
$leader->start;
$cluster->assert_same_digest('t');
$cluster->cleanup;
done_testing();
