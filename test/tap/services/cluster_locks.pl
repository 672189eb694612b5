# Tier: extra; starts early
# Locks with a name: one holder in the whole cluster, told at once, for a time or for the life of a session; and who waits gets them in the order of arrival.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuietTime;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3);
my ($n1, $n2, $n3) = $cluster->nodes;

# Seconds (see QuietTime.pm) until the lock can be taken on that node, and its token.
sub seconds_until_free
{
	my ($node, $name) = @_;
	my $start = quiet_time();
	my $token;
	QuorumCluster::wait_until("lock $name to be free", sub { $token = $node->sql("SELECT quorum.try_lock('$name', '1 min')"); return $token ne ''; }, 30);
	return (quiet_time() - $start, $token);
}

# ---- nobody has used them yet
is($n1->sql('SELECT count(*) FROM quorum.tables'), 0, 'a cluster that does not use the services has none of their tables');
is($n1->sql('SELECT count(*) FROM quorum.locks'), 0, 'but shows that there are no locks');

# ---- one holder
my $first = $n2->sql(q{SELECT quorum.try_lock('report', '1 min', '"host-b"')}, timeout => 60);
cmp_ok($first, '>', 0, 'the first call replicates the tables by itself, and gives a token');
is($n3->sql(q{SELECT quorum.try_lock('report')}), '', 'nobody else gets the lock, on another node');
is($n2->sql(q{SELECT quorum.try_lock('report')}), '', 'nor on the same one');
is($n1->sql(q{SELECT name, token, data, ttl FROM quorum.locks}), qq{report|$first|"host-b"|00:01:00}, 'all nodes show who has it');
is($n1->sql(qq{SELECT quorum.unlock('report', $first)}), 't', 'its holder gives it back, on any node');
my $second = $n3->sql(q{SELECT quorum.try_lock('report', '1 min')});
cmp_ok($second, '>', $first, 'the next holder has a greater token');
is($n1->sqlstate(qq{SELECT quorum.renew('report', $first)}), 'Q0001', 'the last one is told that he has lost it');
like($n1->query(qq{SELECT quorum.unlock('report', $first)})->{stderr}, qr/WARNING.*not held with token $first/s, 'and frees nobody else\'s');
is($n1->sqlstate(qq{SELECT quorum.renew('report', $second, '2 min')}), '', 'the holder renews it');
is($n2->sql(q{SELECT ttl FROM quorum.locks}), '00:02:00', 'also for longer than before');

# ---- at once, whatever becomes of the transaction
{
	my @sessions = map { WaitingSession->new($_) } $n1, $n2;
	my @tokens;
	foreach my $session (@sessions)
	{
		$session->run('BEGIN');
		push @tokens, $session->run(q{SELECT quorum.try_lock('once', '1 min')});
	}
	is(scalar(grep { $_ ne '' } @tokens), 1, 'of two in open transactions one is told that he has it');
	$_->run('ROLLBACK') foreach @sessions;
	is($n3->sql(q{SELECT quorum.try_lock('once')}), '', 'and keeps it when he rolls back');
	$sessions[0]->run('BEGIN ISOLATION LEVEL REPEATABLE READ');
	$sessions[0]->run('SELECT count(*) FROM quorum.locks');
	my $late = $n3->sql(q{SELECT quorum.try_lock('late', '1 min')});
	is($sessions[0]->run(q{SELECT quorum.try_lock('late')}), '', 'a transaction with an older snapshot sees who has a lock now');
	$sessions[0]->run('ROLLBACK');
	$sessions[0]->run('BEGIN ISOLATION LEVEL SERIALIZABLE');
	cmp_ok($sessions[0]->run(q{SELECT quorum.try_lock('serializable')}), '>', 0, 'a serializable one takes one');
	$sessions[0]->send('COMMIT');
	is($sessions[0]->outcome, '00000', 'and commits');
	$sessions[0]->run('BEGIN');
	$sessions[0]->run(qq{SELECT quorum.unlock('late', $late)});
	$sessions[0]->send(q{SELECT quorum.try_lock('late')});
	is($sessions[0]->outcome, '55006', 'who gives a lock back takes it again after COMMIT');
	$sessions[0]->run('ROLLBACK');
	$_->finish foreach @sessions;
}

# ---- time
{
	my $token = $n1->sql(q{SELECT quorum.try_lock('short', '2 s')});
	usleep(1_000_000);
	my ($renewed, $quietly) = (time, quiet_time());
	$n1->sql(qq{SELECT quorum.renew('short', $token)});
	seconds_until_free($n2, 'short');
	cmp_ok(time - $renewed, '>=', 2, 'a lock lives for its time after the last renewal');
	cmp_ok(quiet_time() - $quietly, '<', 4, 'and not much longer');
	my $again = $n1->sql(q{SELECT quorum.try_lock('unclaimed', '100 ms')});
	usleep(300_000);
	is($n1->sql(q{SELECT count(*) FROM quorum.locks WHERE name = 'unclaimed'}), 0, 'one that has run out is nobody\'s');
	is($n1->sqlstate(qq{SELECT quorum.renew('unclaimed', $again, '1 min')}), '', 'and its last holder\'s again if he is the first');
}

# ---- waiting
{
	my $token = $n1->sql(q{SELECT quorum.try_lock('line', '1 min')});
	my @waiting;
	foreach my $number (1 .. 3)
	{
		my $session = WaitingSession->new($n2);
		$session->send(qq{SELECT quorum.lock('line', '1 min')});
		usleep(300_000);
		push @waiting, $session;
	}
	my $refused = $n3->query(q{SELECT quorum.lock('line', wait => '300 ms')});
	is($refused->{sqlstate}, '55P03', 'who does not want to wait longer is told so');
	like($refused->{stderr}, qr/lock "line" was not free within 300 ms/, 'in these words');
	like($n2->query(q{SELECT quorum.lock('line', wait => '300 ms')})->{stderr}, qr/55P03.*lock "line" was not free within 300 ms/s, 'also behind others');
	foreach my $number (1 .. 3)
	{
		my $start = quiet_time();
		$n1->sql(qq{SELECT quorum.unlock('line', $token)});
		my $session = shift @waiting;
		is($session->outcome, '00000', "waiting session $number is the next");
		cmp_ok(quiet_time() - $start, '<', 1, 'at once');
		my ($next) = $session->output =~ /^(\d+)$/m;
		cmp_ok($next, '>', $token, 'with a greater token');
		$token = $next;
		ok(!(grep { $_->is_done } @waiting), 'the others wait');
		$session->finish;
	}
}

# ---- clients that die while they wait: nobody would give back what they got
{
	my $token = $n1->sql(q{SELECT quorum.try_lock('abandoned', '1 min')});
	foreach my $number (1 .. 2)
	{
		my $session = WaitingSession->new($n2);
		$session->send(q{SELECT quorum.lock('abandoned', '1 min')});
		usleep(300_000);
		$session->kill;
	}
	$n1->sql(qq{SELECT quorum.unlock('abandoned', $token)});
	cmp_ok($n2->sql(q{SELECT quorum.lock('abandoned', wait => '10 s')}), '>', $token, 'a lock does not go to clients that are gone');
}

# ---- as long as a session
{
	my $session = WaitingSession->new($n1);
	my $token = $session->run(q{SELECT quorum.try_lock('mine', NULL)});
	cmp_ok($token, '>', 0, 'a lock for the life of a session');
	is($session->run(q{SELECT quorum.try_lock('mine', NULL)}), $token, 'is told once more to the session that has it');
	usleep(7_000_000);
	is($n2->sql(q{SELECT ttl IS NULL FROM quorum.locks WHERE name = 'mine'}), 't', 'is held without being renewed by anybody');
	$session->kill;
	my ($seconds) = seconds_until_free($n2, 'mine');
	cmp_ok($seconds, '<', 0.5, 'and free on another node within half a second of its end');

	my $given = $n1->sql(q{SELECT quorum.try_lock('handed on', '1 min')});
	my @waiting = map { WaitingSession->new($_) } $n2, $n3;
	$_->send(q{SELECT quorum.lock('handed on', NULL)}) foreach @waiting;
	usleep(7_000_000);
	$n1->sql(qq{SELECT quorum.unlock('handed on', $given)});
	QuorumCluster::wait_until('one of them to have it', sub { return scalar(grep { $_->is_done } @waiting) });
	usleep(2_000_000);
	is(scalar(grep { $_->is_done } @waiting), 1, 'of two sessions that have waited long on two nodes one has it');
	$_->finish foreach @waiting;

	my ($dead, $living, $slow) = map { WaitingSession->new($n1) } 1 .. 3;
	my $left = $dead->run(q{SELECT quorum.try_lock('left', NULL)});
	$living->run(q{SELECT quorum.try_lock('kept', NULL)});
	$slow->run(qq{BEGIN; SELECT quorum.unlock('left', $left)});
	$dead->kill;
	usleep(7_000_000);
	is($n2->sql(q{SELECT quorum.try_lock('kept')}), '', 'who gives back what a dead session has left, and does not commit, ends nobody else\'s lock');
	is($living->run('SELECT 1'), 1, 'nor his session');
	$_->finish foreach $living, $slow;

	$session = WaitingSession->new($n1);
	$session->run(q{SELECT quorum.try_lock('of a server', NULL)});
	$n1->kill9(all => 1);
	my $killed = time;
	($seconds) = seconds_until_free($n2, 'of a server');
	cmp_ok(time - $killed, '>', 1, 'if its server dies');
	cmp_ok($seconds, '<', 12, 'it is free some seconds later');
	$session->finish;
	$n1->start;
	$cluster->wait_for_leader;
}

# ---- bad input
is($n2->sqlstate(q{SELECT quorum.try_lock(NULL)}), '22004', 'a lock has a name');
is($n2->sqlstate(q{SELECT quorum.try_lock('')}), '22023', 'that is not empty');
is($n2->sqlstate(q{SELECT quorum.try_lock(repeat('x', 251))}), '22023', 'nor too long');
is($n2->sqlstate(q{SELECT quorum.try_lock('x', '0 s')}), '22023', 'it lives for some time');
is($n2->sqlstate(q{SELECT quorum.try_lock('x', '-1 day')}), '22023', 'in the future');
is($n2->sqlstate(q{SELECT quorum.try_lock('x', '300000 years')}), '22023', 'that can be shown');
is($n2->sqlstate(q{SELECT quorum.try_lock('x', data => to_jsonb(repeat('x', 70000)))}), '54000', 'its data is small');
is($n2->sqlstate(q{SELECT quorum.unreplicate('quorum.lease')}), '0A000', 'the tables stay replicated');

$cluster->wait_applied;
$cluster->assert_same_digest('quorum.lease');
done_testing();
