# A server accepts connections before its consensus worker has read the journal.  It is a member of
# its cluster even then.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use POSIX qw(mkfifo);
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);
use WaitingSession;

my $patience_seconds = 3;

my $cluster = QuorumCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
my $identity = $node->data_dir . '/pg_quorum/pgsql_tmp_journal/identity';

# The worker blocks when it opens a named pipe.
sub start_with_blocked_worker
{
	$node->stop('fast');
	rename($identity, "$identity.kept") && mkfifo($identity, 0600) or die "cannot replace $identity: $!";
	$node->start;
	return WaitingSession->new($node);
}

# After a signal, open() looks up the path again.
sub release_worker
{
	rename("$identity.kept", $identity) or die "cannot restore $identity: $!";
	$node->reload;
	return;
}

# Logins of administrators do not wait.
$node->sql('GRANT quorum_admin TO CURRENT_USER');
my $session = start_with_blocked_worker();
foreach my $statement ('DROP EXTENSION pg_quorum CASCADE', 'ALTER SCHEMA quorum RENAME TO other',
	'ALTER ROLE quorum_peer RENAME TO other', 'DROP OWNED BY quorum_peer')
{
	is($node->query("BEGIN; $statement; ROLLBACK")->{sqlstate}, '2BP01', "$statement is refused");
}

my $call = q{SELECT quorum.connection_string()};
my $called = time();
like($node->query($call)->{stderr}, qr/55000: this node has not started/, 'a cluster function fails if the worker does not start');
cmp_ok(time() - $called, '>=', $patience_seconds, 'but only after it has waited');

# If an overloaded machine outlasts that wait, the case is repeated.
my $outcome;
foreach my $attempt (1 .. 5)
{
	$session = start_with_blocked_worker() if $attempt > 1;
	my $began = time();
	$session->send($call);
	QuorumCluster::wait_until('the call to wait or end', sub {
		$session->is_done ||
			$node->sql('SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $session->backend_pid) eq 'Extension';
	});
	release_worker();
	$outcome = $session->outcome;
	last if $outcome eq '00000' || time() - $began < $patience_seconds;
}
is($outcome, '00000', 'it succeeds if the worker starts meanwhile') or diag($session->error);

done_testing();
