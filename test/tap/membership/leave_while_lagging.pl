# Tier: long
# A node that leaves with entries still to apply does not report its log as damaged, and can join again.
use strict;
use warnings;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => 'quorum.lock_grace_period = 1min');
my $leader = $cluster->wait_for_leader;
my ($leaver) = $cluster->followers;
$_->sql('CREATE TABLE t (n int PRIMARY KEY)') foreach $cluster->nodes;
$leader->replicate('t');
$cluster->wait_applied;

# leave_cluster() ends the apply worker only after the consensus worker, so it waits while that is stopped.
my $session = WaitingSession->new($leaver);
my ($consensus, $apply) = map { $leaver->worker_pid($_) } qw(consensus apply);
my $logged = -s $leaver->logfile;
$leaver->without_apply(
	sub {
		$leader->sql('INSERT INTO t VALUES (1)');

		# By then the consensus worker has woken the apply worker.
		my $lags = q{SELECT lag_time > '0.5 s' FROM quorum.nodes WHERE node_name IN (SELECT node_name FROM quorum.status)};
		QuorumCluster::wait_until('the node to lag', sub { $leaver->sql($lags) eq 't' });
		kill('STOP', $consensus);
		$session->send('SELECT quorum.leave_cluster(force => true)');
		QuorumCluster::wait_until('the log to be set aside',
			sub { !-e $leaver->data_dir . '/pg_quorum/pgsql_tmp_journal' });
	});
QuorumCluster::wait_until('the apply worker to sleep again', sub { QuorumNode::process_state($apply) eq 'S' });
kill('CONT', $consensus);
is($session->outcome, '00000', 'the node leaves');
my $log = PostgreSQL::Test::Utils::slurp_file($leaver->logfile, $logged);
unlike($log, qr/cannot be read|could not open file|has stopped applying/, 'the apply worker reports no damage');

$leader->sql("SELECT quorum.remove_node('" . $leaver->name . "')");
$cluster->join_node($leaver, $leader);
$cluster->wait_applied;
is($leaver->sql('TABLE t'), 1, 'it joins again');

# The first apply worker of a new member reads the large objects, and then notes that in a file beside the log.
my $holder = WaitingSession->new($leaver);
$session = WaitingSession->new($leaver);
$holder->run('BEGIN; LOCK pg_largeobject_metadata');
unlink($leaver->data_dir . '/pg_quorum/pgsql_tmp_journal/oid_counter_moved') or die "could not remove the file: $!";
kill('TERM', $leaver->worker_pid('apply'));
QuorumCluster::wait_until('the next apply worker to wait', sub {
	$apply = $leaver->sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum apply' AND wait_event_type = 'Lock'}) });
$logged = -s $leaver->logfile;
$consensus = $leaver->worker_pid('consensus');
kill('STOP', $consensus);
$session->send('SELECT quorum.leave_cluster(force => true)');
QuorumCluster::wait_until('the log to be set aside', sub { !-e $leaver->data_dir . '/pg_quorum/pgsql_tmp_journal' });
$holder->run('ROLLBACK');
QuorumCluster::wait_until('the apply worker to end', sub { !kill(0, $apply) });
kill('CONT', $consensus);
is($session->outcome, '00000', 'a node leaves while its apply worker starts');
unlike(PostgreSQL::Test::Utils::slurp_file($leaver->logfile, $logged), qr/could not create file/,
	'and that worker reports no trouble with files');
done_testing();
