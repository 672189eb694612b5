# Tier: long
# The commit order of a cluster ends with quorum.leave_cluster(), also if a transaction is still committing or was
# abandoned, or if the call is canceled and repeated.  The log of the next cluster begins at 1 again.
use strict;
use warnings;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 1, conf => 'quorum.election_timeout = 1min');
my ($node) = $cluster->nodes;
$cluster->wait_for_leader;
$node->sql('CREATE TABLE t (n serial PRIMARY KEY)');
$node->replicate('t');

# More entries than may commit at a time.
sub lengthen_log
{
	$node->sql('DO $$ BEGIN FOR i IN 1..100 LOOP INSERT INTO t DEFAULT VALUES; COMMIT; END LOOP; END $$');
	return;
}

sub has_wait_event
{
	my ($session, $condition) = @_;
	return $node->sql("SELECT $condition FROM pg_stat_activity WHERE pid = " . $session->backend_pid) eq 't';
}

sub next_cluster_works
{
	my ($name) = @_;
	$node->sql(sprintf(q{SELECT quorum.create_cluster('%s', $$%s$$)}, $node->name, $node->peer_conninfo));
	$cluster->wait_for_leader;
	is($node->sql('SELECT applied_index <= chosen_index FROM quorum.status'), 't', "$name: the next cluster has its own position");
	$node->replicate('t');
	is($node->query('INSERT INTO t DEFAULT VALUES')->{ok}, 1, "$name: it takes writes");
	return;
}

sub set_standby
{
	my ($name) = @_;
	$node->sql("ALTER SYSTEM SET synchronous_standby_names = '$name'");
	$node->reload;
	return;
}

# A sole voter waits for its synchronous standby, after it was allowed to commit.
{
	lengthen_log();
	set_standby('absent');
	my ($writer, $leaver) = map { WaitingSession->new($node) } 1 .. 2;
	QuorumCluster::wait_until('a commit to wait for the standby', sub {
		$writer->send('INSERT INTO t DEFAULT VALUES');
		QuorumCluster::wait_until('the commit', sub { $writer->is_done || has_wait_event($writer, q{wait_event = 'SyncRep'}) });
		return !$writer->is_done;
	});
	my $apply = $node->worker_pid('apply');
	$leaver->send('SELECT quorum.leave_cluster(force => true)');
	my $workers = qq{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum apply' AND pid <> $apply};
	QuorumCluster::wait_until('the apply worker to restart', sub { $node->sql($workers) });

	# Nothing shows what the call waits for.  This gives it time to go on if it wrongly does not wait.
	$node->sql('SELECT pg_sleep(0.5)');
	set_standby('');
	is($writer->outcome, '00000', 'a transaction that was committing succeeds');
	is($leaver->outcome, '00000', 'and then the node leaves');
	next_cluster_works('after a commit');
}

# A transaction that locks a whole table waits for abandoned commits to be applied, for up to an election timeout.
{
	lengthen_log();
	my $asker = WaitingSession->new($node);
	my $chosen = $node->sql('SELECT chosen_index FROM quorum.status');
	$node->without_apply(
		sub {
			$asker->send(q{SELECT quorum.outcome('unused')});
			QuorumCluster::wait_until('an entry for the apply worker',
				sub { $node->sql('SELECT chosen_index FROM quorum.status') > $chosen });
			my $insert = q{SET quorum.read_consistency = local; SET quorum.commit_timeout = '1s'; INSERT INTO t DEFAULT VALUES};
			is($node->query($insert)->{sqlstate}, '08007', 'the commit after it is abandoned');
		});
	$asker->outcome;
	$node->sql('SELECT quorum.leave_cluster()');
	next_cluster_works('after an abandoned commit');
	is($node->query(q{SET statement_timeout = '10s'; TRUNCATE t})->{ok}, 1, 'and does not wait for that commit');
}

{
	lengthen_log();
	my $leaver = WaitingSession->new($node);
	$node->without_apply(
		sub {
			$leaver->send('SELECT quorum.leave_cluster(force => true)');
			QuorumCluster::wait_until('the node to lose its identity',
				sub { $node->sql('SELECT count(*) FROM quorum.nodes') == 0 });
			$node->sql('SELECT pg_cancel_backend(' . $leaver->backend_pid . ')');
			is($leaver->outcome, '57014', 'a call is canceled while the workers restart');
		});
	is($node->query('SELECT quorum.leave_cluster(force => true)')->{ok}, 1, 'it can be repeated');
	next_cluster_works('after a cancel');
}
done_testing();
