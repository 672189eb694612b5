# Tier: extra
# The usual query for a standby's lag in seconds works on a follower.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2,
	conf => "quorum.election_timeout = '3s'\nquorum.lock_grace_period = '1h'\nquorum.max_apply_lag = 0");
$cluster->set_writes('leader');
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
$cluster->wait_applied;

my $LAG = q{CASE WHEN pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn() THEN 0
	ELSE extract(epoch FROM now() - pg_last_xact_replay_timestamp()) END};

sub comes_true
{
	my ($condition, $name) = @_;
	my $came_true = eval { QuorumCluster::wait_until($name, sub { $follower->sql("SELECT $condition") eq 't' }, 30); 1 };
	return ok($came_true, $name);
}

is($leader->sql("SELECT pg_last_xact_replay_timestamp() IS NULL"), 't', 'the leader replays nothing');
comes_true("$LAG = 0", 'a current follower has no lag');
comes_true('num_nulls(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) = 2', "it has no position to compare with the leader's");

my $holder = WaitingSession->new($follower);
$holder->run('BEGIN READ WRITE; TABLE t; REINDEX TABLE t');
$leader->sql('INSERT INTO t VALUES (1)');
comes_true("$LAG BETWEEN 1.5 AND 60", 'the lag grows while apply is blocked');
$holder->run('ROLLBACK');
$holder->finish;
comes_true("$LAG = 0", 'and ends when the follower has caught up');

$leader->stop('fast');
comes_true("$LAG BETWEEN 1.5 AND 60", 'it also grows without a quorum');
$leader->start;
$cluster->wait_for_leader;

done_testing();
