# A client that stops waiting for its COMMIT harms no other transaction.  The client is an ordinary
# role in a second database, and a bystander has an open write transaction in the first.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use PowerLoss;
use QuorumCluster;
use Test::More;
use WaitingSession;

# The leader keeps its quorum while the followers' consensus workers are stopped, and it proposes for two more
# heartbeat intervals.
my $cluster = Instance->new(conf => "quorum.election_timeout = 10s\nquorum.heartbeat_interval = 500ms\n");
my $leader = $cluster->wait_for_leader;
$leader->sql('SELECT quorum.replicate_instance()', timeout => 120);
$leader->sql($_, timeout => 120) foreach 'CREATE ROLE web IN ROLE quorum_client', 'CREATE DATABASE shop OWNER web';
$leader->sql(q{CREATE TABLE invoice (n int); GRANT INSERT ON invoice TO web; SELECT quorum.try_lock('first use')});
$leader->sql(q{SET ROLE web; CREATE TABLE hit (n int);
	CREATE PROCEDURE endless() LANGUAGE plpgsql AS 'BEGIN LOOP INSERT INTO hit VALUES (0); COMMIT; END LOOP; END'},
	dbname => 'shop');

my $bystander = WaitingSession->new($leader);
my @workers = map { $_->worker_pid('consensus') } $cluster->followers;
END { kill('CONT', @workers); }

# Returns a session whose statement has been proposed, and gets no verdict until the workers continue.
# A statement that first has to ask the quorum is held at the lock of $table until they are stopped.
sub propose
{
	my ($preparation, $statement, $database, $table) = @_;
	my $client = WaitingSession->new($leader, dbname => $database // 'shop');
	$bystander->run('BEGIN; INSERT INTO invoice VALUES (1)');

	# A linearizable read could have to wait for the stopped workers.
	$client->run("SET ROLE web; SET quorum.read_consistency = local; $preparation");
	$cluster->wait_applied;
	my $accepted = 'SELECT n.accepted_index FROM quorum.nodes AS n JOIN quorum.status USING (node_name)';
	my $before = $leader->sql($accepted);
	if ($table)
	{
		my $gate = WaitingSession->new($leader);
		my $is_held = 'SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = ' . $client->backend_pid;
		$gate->run("BEGIN; LOCK TABLE $table IN SHARE MODE");
		$client->send($statement);
		QuorumCluster::wait_until('the statement to reach the lock', sub { $leader->sql($is_held) });
		$before = $leader->sql($accepted);
		kill('STOP', @workers);
		$gate->run('ROLLBACK');
	}
	else
	{
		kill('STOP', @workers);
		$client->send($statement);
	}
	QuorumCluster::wait_until('the proposal', sub { $leader->sql($accepted) > $before });
	return $client;
}

# Nothing shows that a backend has put a request off, so it gets this time to react wrongly.
sub still_waits
{
	my ($client, $seconds, $name) = @_;
	my $pid = $client->backend_pid;
	is($leader->sql("SELECT pg_sleep($seconds); SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid") =~ s/^\n//r,
		'Extension', "$name: the session still waits for the verdict");
	kill('CONT', @workers);
	return;
}

sub bystander_gets
{
	my ($sqlstate, $name) = @_;
	$bystander->send('COMMIT');
	return is($bystander->outcome, $sqlstate, $name);
}

sub signal
{
	my ($function, $client) = @_;
	return $leader->sql("SELECT $function(" . $client->backend_pid . ')');
}

sub is_gone
{
	my ($client) = @_;
	return QuorumCluster::wait_until('the backend to exit', sub { !QuorumNode::process_state($client->backend_pid) });
}

# Writing a log message heeds a pending cancel, so the duration is logged after the commit.
$leader->sql('ALTER DATABASE shop SET log_min_duration_statement = 0');
my $client = propose('BEGIN; INSERT INTO hit VALUES (1)', 'COMMIT');
signal('pg_cancel_backend', $client);
still_waits($client, 0.2, 'cancel');
is($client->outcome . $client->error, '00000', 'cancel: the COMMIT succeeds, and no error follows');
bystander_gets('00000', 'cancel: the bystander commits');
$leader->sql('ALTER DATABASE shop RESET log_min_duration_statement');

# If the verdict is there at the first look, the wait does not see a timeout that ran out as it began.
$client = WaitingSession->new($leader, dbname => 'shop');
$client->run(q{LOAD '} . PowerLoss::build_module('late_timeout') . q{'; BEGIN; INSERT INTO hit VALUES (6)});
$client->send('COMMIT');
is($client->outcome . $client->error, '00000', 'late timeout: the COMMIT succeeds');
$client->send('SELECT 1');
is($client->outcome . $client->error, '00000', 'late timeout: no error follows');

$client = propose('BEGIN; INSERT INTO hit VALUES (2)', 'COMMIT');
signal('pg_terminate_backend', $client);
still_waits($client, 0.2, 'termination');
is_gone($client);
bystander_gets('00000', 'termination: the bystander commits');

# A backend looks for its client once a second.
$client = propose('BEGIN; INSERT INTO hit VALUES (3)', 'COMMIT');
$client->kill;
still_waits($client, 1.5, 'lost client');
is_gone($client);
bystander_gets('00000', 'lost client: the bystander commits');

$client = propose(q{SET quorum.commit_timeout = '500ms'; BEGIN; INSERT INTO hit VALUES (4)}, 'COMMIT');
still_waits($client, 0.7, 'short timeout');
is($client->outcome, '00000', 'short timeout: the COMMIT succeeds');
bystander_gets('00000', 'short timeout: the bystander commits');

$client = propose('SELECT 1', 'CALL endless()');
signal('pg_cancel_backend', $client);
still_waits($client, 0.2, 'procedure');
is($client->outcome, '57014', 'procedure: the cancel stops it after the commit');
bystander_gets('00000', 'procedure: the bystander commits');

# This call has a log entry of its own, which does not depend on the transaction's locks.
$client = propose('BEGIN; INSERT INTO invoice VALUES (2)', q{SELECT quorum.try_lock('job')}, 'postgres', 'quorum.lease');
signal('pg_cancel_backend', $client);
is($client->outcome, '08007', 'try_lock() is cancelled without a wait');
kill('CONT', @workers);
bystander_gets('00000', 'try_lock(): the bystander commits');

$client = propose('SET quorum.commit_timeout = 0; BEGIN; INSERT INTO hit VALUES (5)', 'COMMIT');
signal('pg_cancel_backend', $client);
is($client->outcome, '08007', 'without a verdict, the wait is bounded');
kill('CONT', @workers);
bystander_gets('40001', 'and the term then ends');

$cluster->all_show_in('shop', q{SELECT string_agg(n::text, ' ' ORDER BY n) FROM hit}, '0 1 2 3 4 5 6',
	'every proposed transaction took effect once');
done_testing();
