# In a database other than the home database, apply waits for a REINDEX CONCURRENTLY.  That waits for the
# snapshot of the session that the leader's DETACH has opened on this node, which in turn waits for apply.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use Test::More;
use WaitingSession;

my $cluster = Instance->new(nodes => 3, conf => <<'CONF');
fsync = off
quorum.election_timeout = 10s
quorum.lock_grace_period = 100ms
CONF
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$leader->sql($_, timeout => 180) foreach 'SELECT quorum.replicate_instance()', 'CREATE DATABASE a';
$leader->sql('CREATE TABLE p (i int PRIMARY KEY) PARTITION BY LIST (i); CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)',
	dbname => 'a', timeout => 120);
$cluster->wait_applied;

sub wait_for_activity
{
	my ($what, $condition) = @_;
	return QuorumCluster::wait_until($what, sub {
		$node->sql("SET quorum.read_consistency = local; SELECT count(*) FROM pg_stat_activity WHERE $condition");
	}, 120);
}

my $frozen;
END { kill('CONT', $frozen) if $frozen; }

# REINDEX is frozen before it looks for old snapshots.
my ($locker, $reindex) = map { WaitingSession->new($node, dbname => 'a') } 1 .. 2;
$locker->run('BEGIN; LOCK p1 IN ROW EXCLUSIVE MODE');
$reindex->run('SET default_transaction_read_only = off');
$reindex->send('REINDEX TABLE CONCURRENTLY p1');
wait_for_activity('REINDEX to wait for the lock', "wait_event = 'virtualxid' AND pid = " . $reindex->backend_pid);
kill('STOP', $frozen = $reindex->backend_pid);
$locker->run('COMMIT');

my $detach = WaitingSession->new($leader, dbname => 'a');
$detach->send('ALTER TABLE p DETACH PARTITION p1 CONCURRENTLY');
wait_for_activity("the leader's session to wait for apply", q{state = 'active' AND query LIKE 'SELECT quorum.wait_for(%'});

# Without the streaming worker, as when worker slots are short, the database's own worker applies the entry.
$node->sql(q{SET quorum.read_consistency = local;
	SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'quorum ahead'});
wait_for_activity('apply to wait for REINDEX', q{backend_type = 'quorum database worker' AND wait_event = 'relation'});
kill('CONT', $frozen);
undef $frozen;
is($reindex->outcome, '00000', 'REINDEX finishes');
is($detach->outcome, '00000', 'DETACH succeeds');
$cluster->all_show_in('a', q{SELECT relispartition FROM pg_class WHERE relname = 'p1'}, 'f', 'all nodes apply it');
$_->finish foreach $locker, $reindex, $detach;

done_testing();
