# Tier: extra
# The log has only a transaction's replicated changes, so a COMMIT that is abandoned loses the local
# ones.  It is not abandoned while it can still succeed, and otherwise it is not called committed.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3,
	conf => "quorum.heartbeat_interval = 500ms\nquorum.election_timeout = 3s\n");
my $leader = $cluster->wait_for_leader;
my ($node, $other) = $cluster->followers;
$leader->sql(q{CREATE TABLE account (id int PRIMARY KEY); SELECT quorum.replicate('account')});
$cluster->wait_applied;
$_->sql('CREATE TABLE job (id int); CREATE UNLOGGED TABLE cache (id int)') foreach $node, $leader;

my $IMPATIENT = q{SET quorum.read_consistency = local; SET quorum.commit_timeout = '200ms'};
my @listeners = map { WaitingSession->new($_) } $node, $other;
$_->run('LISTEN jobs') foreach @listeners;

sub received_up_to
{
	my ($listener, $last) = @_;
	my @payloads;
	QuorumCluster::wait_until("the notification $last", sub {
		$listener->run('SELECT 1');
		push @payloads, $listener->output =~ /^Asynchronous notification "jobs" with payload "(.*)" received/mg;
		return @payloads && $payloads[-1] eq $last;
	});
	return "@payloads";
}

# Returns a session whose COMMIT is in the log, and waits for apply.
sub committing
{
	my ($statements) = @_;
	my $session = WaitingSession->new($node);
	my $before = $leader->status('chosen_index');
	$session->run("$IMPATIENT; BEGIN; $statements");
	$session->send('COMMIT');
	QuorumCluster::wait_until('the log entry', sub { $leader->status('chosen_index') > $before });
	return $session;
}

# ---- apply is slow

my %waiting;
$node->without_apply(sub {
	$leader->sql('INSERT INTO account VALUES (1)');
	$node->sql("$IMPATIENT; BEGIN; INSERT INTO job VALUES ($_); NOTIFY jobs, '$_'; COMMIT") foreach 1 .. 3;
	$node->sql(q{BEGIN; INSERT INTO job VALUES (0); NOTIFY jobs, 'rolled back'; ROLLBACK});
	ok(!$node->query(q{BEGIN; INSERT INTO job VALUES (0); NOTIFY jobs, 'failed';
		CREATE TEMP TABLE a (id int PRIMARY KEY) ON COMMIT DELETE ROWS; CREATE TEMP TABLE b (id int REFERENCES a);
		COMMIT})->{ok}, 'a COMMIT fails after its notifications were prepared');
	is(received_up_to($_, 3), '1 2 3', 'a local transaction notifies without waiting for apply') foreach @listeners;

	%waiting = (
		'a row' => committing('INSERT INTO job VALUES (4); INSERT INTO account VALUES (4)'),
		'an unlogged row' => committing('INSERT INTO cache VALUES (5); INSERT INTO account VALUES (5)'),
		'a table' => committing('CREATE TABLE created (); INSERT INTO account VALUES (6)'),
		'a cancel' => committing('INSERT INTO job VALUES (7); INSERT INTO account VALUES (7)'));
	is(committing('INSERT INTO account VALUES (8)')->outcome, '08007', 'without local changes a COMMIT times out');

	my $control = committing('SET quorum.commit_timeout = 0; INSERT INTO account VALUES (9)');
	$node->sql('SELECT pg_cancel_backend(' . $_->backend_pid . ')') foreach $waiting{'a cancel'}, $control;
	is($control->outcome, '08007', 'or can be cancelled');
});
is($waiting{$_}->outcome, '00000', "a COMMIT with local changes waits for apply: $_") foreach sort keys %waiting;
is($node->sql('SELECT array_agg(id ORDER BY id), (TABLE cache), (SELECT count(*) FROM created) FROM job'),
	'{1,2,3,4,7}|5|0', 'and they are all there');
$node->sql(q{NOTIFY jobs, 'end'});
is(received_up_to($_, 'end'), 'end', 'no notification comes twice, or without its commit') foreach @listeners;

$node->sql(q{BEGIN; INSERT INTO job VALUES (10);
	SELECT count(pg_notify('jobs', repeat('x', 5000) || i)) FROM generate_series(1, 70) AS i; NOTIFY jobs, 'large'; COMMIT});
is(received_up_to($_, 'large') =~ s/x//gr, join(' ', 1 .. 70, 'large'), 'notifications may exceed one log entry')
  foreach @listeners;

$node->sql(q{BEGIN; SET LOCAL quorum.token = 'job 11'; INSERT INTO job VALUES (11); NOTIFY jobs; COMMIT});
is($other->sql(q{SELECT outcome FROM quorum.outcome('job 11')}), 'committed', 'an idempotency key is still recorded');

# ---- the quorum is lost

$cluster->switch_over($leader) if $cluster->wait_for_leader != $leader;
my @workers = map { $_->worker_pid('consensus') } $node, $other;
END { kill('CONT', @workers); }
my $session = WaitingSession->new($leader);
$session->run("$IMPATIENT; BEGIN; INSERT INTO job VALUES (20); INSERT INTO account VALUES (20)");
kill('STOP', @workers);
$session->send('COMMIT');
is($session->outcome, '08007', 'without a quorum the timeout applies');
kill('CONT', @workers);
my ($call) = PostgreSQL::Test::Utils::slurp_file($leader->logfile) =~
  /local changes were rolled back.*\n.*(quorum\.outcome\(.*?\))/;
ok($call, 'and the error says that the local changes are gone');

my $answer;
QuorumCluster::wait_until('the outcome', sub {
	$answer = $other->query("SELECT outcome FROM $call; SELECT count(*) FROM account WHERE id = 20");
	return $answer->{ok};
});
like($answer->{rows}, qr/^(?:unknown\n1|rejected\n0)$/, 'a part of a transaction is not reported as committed');

$_->finish foreach @listeners, $session, values %waiting;
done_testing();
