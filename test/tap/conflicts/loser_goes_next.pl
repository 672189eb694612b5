# Tier: extra
# A node that keeps losing a row goes next: the others hold back their writes of it, for a limited time.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3);
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql(q{CREATE TABLE hot (id int PRIMARY KEY, n int); INSERT INTO hot VALUES (1, 0); SELECT quorum.replicate('hot')});
$cluster->wait_applied;

my $increment = 'UPDATE hot SET n = n + 1 WHERE id = 1';
my $winner = WaitingSession->new($leader);
my $loser = WaitingSession->new($follower);
$loser->run('SET quorum.read_consistency = local');

# While its apply worker is paused, the follower proposes changes of an outdated row.
my $apply = $follower->sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum apply'});
END { kill('CONT', $apply) if $apply; }
QuorumCluster::wait_until('the apply worker to pause while idle', sub {
	kill('STOP', $apply);
	return 1 if $follower->sql("SELECT wait_event_type = 'Extension' AND xact_start IS NULL FROM pg_stat_activity WHERE pid = $apply") eq 't';
	kill('CONT', $apply);
	return 0;
});
$winner->run($increment);
my $last_attempt;
foreach my $attempt (1 .. 5)
{
	$last_attempt = clock_gettime(CLOCK_MONOTONIC);
	$loser->send($increment);
	is($loser->outcome, '40001', "the follower loses attempt $attempt");
}

# This is a lower bound, so a slow machine cannot break it.
$winner->run($increment);
cmp_ok(clock_gettime(CLOCK_MONOTONIC) - $last_attempt, '>=', 0.79, 'the leader leaves time for a retry, and then commits');

kill('CONT', $apply);
$cluster->wait_applied;
$loser->run($increment);
$cluster->wait_applied;
$winner->run($increment);
$cluster->wait_applied;
is($_->sql('SELECT n FROM hot'), 4, 'only the commits count on ' . $_->name) foreach $cluster->nodes;

$_->finish foreach $winner, $loser;
done_testing();
