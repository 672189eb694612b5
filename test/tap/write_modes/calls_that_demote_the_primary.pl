# Tier: extra
# The sessions of a node that ceases to be the writer are ended.  A call that changes the cluster hears its answer first, and is not left half done.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

# With this timeout a writer without a quorum lets its sessions go after 4 s, and quorum.force_new_cluster() watches for 6 s.
my $cluster = QuorumCluster->new(nodes => 4, conf => 'quorum.election_timeout = 2s');
my $writer = $cluster->wait_for_leader;
$writer->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
$writer->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);

sub next_writer
{
	my $found;
	QuorumCluster::wait_until('a writer', sub { ($found) = grep { $_->sql('SELECT quorum.is_writer()') eq 't' } $cluster->awake_nodes; });
	$cluster->wait_applied;
	return $found;
}

# ---- the_writer_leaves
# The call waits for a lock on the extension's schema.  Its holder is ended when another node has become the writer.
$writer = next_writer();
my $holder = WaitingSession->new($writer);
my $session = WaitingSession->new($writer);
$holder->run(q{BEGIN; COMMENT ON SCHEMA quorum IS 'held'});
$session->send('SELECT quorum.leave_cluster()');
QuorumCluster::wait_until('the call to wait',
	sub { $session->is_done; $writer->sql('SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $session->backend_pid) eq 'Lock' });
($cluster->followers)[0]->sql('SELECT quorum.transfer_leadership()', timeout => 60);
$writer->{outside} = 1;
is($session->outcome, '00000', 'the writer leaves the cluster') or diag($session->error);
$_->finish foreach $holder, $session;
is($writer->query('INSERT INTO t VALUES (1)')->{sqlstate}, '', 'and is an ordinary server');

# ---- the_writer_removes_itself
# Its transaction stays open until another node is the writer.
$writer = next_writer();
$session = WaitingSession->new($writer);
my $name = $writer->name;
$session->run('BEGIN');
$session->send("SELECT quorum.remove_node('$name')");
$writer->{outside} = 1;
QuorumCluster::wait_until('the office to be lost', sub { slurp_file($writer->logfile) =~ /this node is no longer the primary/ });
is($session->outcome, '00000', 'the writer removes itself');
$session->send('COMMIT');
is($session->outcome, '00000', 'and its transaction ends before its session does');
my $pid = $session->backend_pid;
ok(eval { QuorumCluster::wait_until('the session to end', sub { !-d "/proc/$pid" }, 30); 1 }, 'then it is ended, as all of the former writer are (P11)');
$session->finish;

# ---- the_writer_comes_back
# An advisory lock kept nobody out while another node was the writer.  So its session ends, whether it is silent after its transaction or goes on at once.
$writer = next_writer();
my ($other) = grep { $_ != $writer } $cluster->awake_nodes;
my ($silent, $busy, $slow) = map { WaitingSession->new($writer) } 1 .. 3;
$name = $writer->name;
foreach my $spared ($silent, $busy, $slow)
{
	$spared->run('SELECT pg_advisory_lock_shared(1)');
	$spared->run(q{BEGIN; SELECT quorum.set_writes('leader')});
}
foreach my $node ($other, $writer)
{
	$other->sql(q{SELECT quorum.transfer_leadership('} . $node->name . q{')}, timeout => 60);
	QuorumCluster::wait_until('the next writer', sub { $node->sql('SELECT quorum.is_writer()') eq 't' });
}
$pid = $silent->backend_pid;
$silent->send('COMMIT');
is($silent->outcome, '00000', 'a transaction outlives two changes of the writer');
ok(eval { QuorumCluster::wait_until('the session to end', sub { !-d "/proc/$pid" }, 30); 1 }, 'its session does not (P11)');
$busy->send('COMMIT; INSERT INTO t VALUES (3)');
$busy->outcome;
like($busy->error, qr/not the cluster's writer any more/, 'a session that goes on at once is told why it ends');
is($writer->sql('SELECT count(*) FROM t WHERE id = 3'), '0', 'and has written nothing');

# The other node stands still, so the next consensus worker hears of no other writer.
my ($worker, $others_worker) = map { $_->worker_pid('consensus') } $writer, $other;
$pid = $slow->backend_pid;
kill('STOP', $others_worker);
kill('TERM', $worker);
QuorumCluster::wait_until('the worker to end', sub { !-d "/proc/$worker" });
$slow->send('COMMIT');
is($slow->outcome, '00000', 'a transaction outlives the consensus worker, too');
ok(eval { QuorumCluster::wait_until('the session to end', sub { !-d "/proc/$pid" }, 30); 1 }, 'the next worker ends its session (P11)');
kill('CONT', $others_worker);
$_->finish foreach $silent, $busy, $slow;

# ---- the_writer_is_the_survivor
$writer = next_writer();
$session = WaitingSession->new($writer);
$session->run('SELECT 1');
$session->send(q{DO $$ BEGIN
	WHILE (SELECT has_quorum OR voters_reachable > 1 FROM quorum.status) LOOP PERFORM pg_sleep(0.02); END LOOP;
	PERFORM quorum.force_new_cluster(accept_data_loss => true);
END $$});
QuorumNode::kill_at_once(grep { $_ != $writer } $cluster->awake_nodes);
is($session->outcome, '00000', 'a writer that has lost its quorum is continued from');
$session->finish;
$cluster->write_until_ok('INSERT INTO t VALUES (2) ON CONFLICT DO NOTHING');

done_testing();
