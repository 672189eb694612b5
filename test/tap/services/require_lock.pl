# quorum.require_lock(): a transaction commits only if nobody took the lock before it in the log, whatever clocks say, and whatever tables it has written.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);
use WaitingSession;

my $has_namespaces = ($ENV{QUORUM_NAMESPACES} || '') eq 'yes';
my $cluster = QuorumCluster->new(nodes => 3, namespaces => $has_namespaces ? 1 : 0, conf => 'max_prepared_transactions = 2');
my ($n1, $n2, $n3) = $cluster->nodes;
$n1->sql(q{CREATE TABLE account (id int PRIMARY KEY, balance int); INSERT INTO account VALUES (1, 0); SELECT quorum.replicate('account')});
$_->sql('CREATE TABLE note (word text)') foreach $cluster->nodes;
$cluster->wait_applied;

my $add = 'UPDATE account SET balance = balance + 1';

# A session that has done something under a lock which another node takes from it then.
sub late_session
{
	my ($name, $work, $isolation) = @_;
	my $token = $n1->sql("SELECT quorum.try_lock('$name', '200 ms')");
	my $session = WaitingSession->new($n1);
	$session->run('BEGIN ISOLATION LEVEL ' . ($isolation || 'READ COMMITTED'));
	$session->run("SELECT quorum.require_lock('$name', $token)") if $name !~ /control/;
	$session->run($work);
	QuorumCluster::wait_until('another to take it', sub { $n2->sql("SELECT quorum.try_lock('$name', '1 min')") ne '' });
	return $session;
}

sub outcome_of
{
	my ($session) = @_;
	$session->send('COMMIT');
	my $outcome = $session->outcome;
	$session->finish;
	return $outcome;
}

# ---- whoever lost the lock does not commit
foreach my $isolation ('READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE')
{
	is(outcome_of(late_session("lost, $isolation", $add, $isolation)), 'Q0001', "$isolation: COMMIT fails if the lock was lost");
}
is($n1->sql('SELECT balance FROM account'), 0, 'nothing of it has happened');
is(outcome_of(late_session('control', $add)), '00000', 'control: without the guard it commits');
is(outcome_of(late_session('lost, local', q{INSERT INTO note VALUES ('late')})), 'Q0001', 'also if only local tables were written');
is($n1->sql('SELECT count(*) FROM note'), 0, 'nothing of that either');
is(outcome_of(late_session('lost, nothing', 'SELECT 1')), 'Q0001', 'or nothing at all');

# ---- whoever has it does
{
	my $token = $n1->sql(q{SELECT quorum.try_lock('held', '1 min')});
	my $session = WaitingSession->new($n1);
	$session->run('BEGIN');
	$session->run(qq{SELECT quorum.require_lock('held', $token)});
	$session->run($add);
	$n2->sql(qq{SELECT quorum.renew('held', $token)}) foreach 1 .. 3;
	$session->send('COMMIT');
	is($session->outcome, '00000', 'renewals don\'t disturb, and a holder that sleeps in his transaction stands in nobody\'s way');
	$session->run('BEGIN');
	$session->run(qq{SELECT quorum.require_lock('held', $token)});
	$session->run($add);
	$session->run(qq{SELECT quorum.unlock('held', $token)});
	$session->send('COMMIT');
	is($session->outcome, '00000', 'the last transaction under a lock gives it back');
	is($n2->sql(q{SELECT count(*) FROM quorum.locks WHERE name = 'held'}), 0, 'with its changes');
	is($n3->query(qq{SELECT quorum.require_lock('held', $token)})->{sqlstate}, 'Q0001', 'then it is looked for in vain');

	$token = $n1->sql(q{SELECT quorum.try_lock('held', '1 min')});
	$session->run('BEGIN');
	$session->run(qq{SELECT quorum.require_lock('held', $token)});
	$session->send(q{PREPARE TRANSACTION 'x'});
	is($session->outcome, '0A000', 'a transaction that rests on a lock can\'t be prepared');
	$session->run('ROLLBACK');
	$session->run('BEGIN');
	$session->run('SAVEPOINT a');
	$session->run(qq{SELECT quorum.require_lock('held', $token)});
	$session->run('ROLLBACK TO a');
	$n2->sql(qq{SELECT quorum.unlock('held', $token)});
	$session->run($add);
	$session->send('COMMIT');
	is($session->outcome, '00000', 'what a savepoint required is taken back with it');
	$session->finish;
}

# ---- a node that is cut off
SKIP:
{
	skip 'network namespaces can\'t be made here', 3 if !$has_namespaces;
	my $token = $n3->sql(q{SELECT quorum.try_lock('cut', '3 s')});
	my @sessions = map { WaitingSession->new($n3) } 1 .. 2;
	$_->run('BEGIN') foreach @sessions;
	$sessions[0]->run(qq{SELECT quorum.require_lock('cut', $token)});
	$_->run(q{INSERT INTO note VALUES ('cut off')}) foreach @sessions;
	$cluster->isolate('n3');
	QuorumCluster::wait_until('another node to have the lock', sub { ($n1->query(q{SELECT quorum.try_lock('cut', '1 min')})->{rows} // '') =~ /\d/ }, 30);
	$_->send('COMMIT') foreach @sessions;
	is($sessions[0]->outcome, '25006', 'a node that is cut off commits nothing under a lock, not even to a local table');
	is($sessions[1]->outcome, '00000', 'control: without the guard it does');
	$cluster->heal;
	$_->finish foreach @sessions;
	$cluster->wait_for_leader;
	QuorumCluster::wait_until('the node to be back', sub { $n3->status('has_quorum') eq 't' });
	is($n3->sql('SELECT count(*) FROM note'), 1, 'one of the two rows is there');
}

$cluster->wait_applied;
$cluster->assert_same_digest('account');
$cluster->assert_same_digest('quorum.lease');
done_testing();
