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
	$node->sql("$IMPATIENT; BEGIN; INSERT INTO job VALUES ($_); NOTIFY jobs; COMMIT") foreach 1 .. 3;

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

$_->finish foreach $session, values %waiting;
done_testing();
