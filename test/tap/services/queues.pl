# Queues: a message comes with its sender's transaction, is handed to one consumer at a time, and is done with the changes that were made for it, once.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3);
my ($n1, $n2, $n3) = $cluster->nodes;

# ---- with the transactions of both
my $session = WaitingSession->new($n1);
$session->run(q{BEGIN; SELECT quorum.send('mails', '{"to": "ada"}', id => 'order-17')});
is($n2->sql(q{SELECT count(*) FROM quorum.receive('mails')}), 0, 'a message is not there before its sender commits');
$session->run('COMMIT');
my ($id, $token, $attempt, $body) = split /\|/, $n2->sql(q{SELECT * FROM quorum.receive('mails')});
is("$id $attempt $body", 'order-17 1 {"to": "ada"}', 'then the first consumer gets it, on any node');
is($n3->sql(q{SELECT count(*) FROM quorum.receive('mails')}), 0, 'and nobody else');
is($n1->sql(q{SELECT quorum.send('mails', '{"to": "bob"}', id => 'order-17')}), 'order-17', 'to send it again, after an unknown outcome, is no error');
is($n1->sql(q{SELECT count(*) FROM quorum.messages}), 1, 'and makes no second one');
$session->run(qq{BEGIN; SELECT quorum.done('mails', 'order-17', $token)});
$session->run('ROLLBACK');
is($n3->sql(q{SELECT state FROM quorum.messages}), 'taken', 'it is not done if the consumer\'s transaction is not');
$session->run(qq{SELECT quorum.done('mails', 'order-17', $token)});
is($n3->sql(q{SELECT state FROM quorum.messages}), 'done', 'all nodes show that it is');
is($n1->sqlstate(qq{SELECT quorum.done('mails', 'order-17', $token)}), 'Q0001', 'once');

# ---- consumers that don't finish
$n1->sql(q{SELECT quorum.send('slow', '1', id => 'a', max_attempts => 3)});
($id, $token) = split /\|/, $n1->sql(q{SELECT * FROM quorum.receive('slow', ttl => '1 s')});
usleep(600_000);
$n2->sql(qq{SELECT quorum.extend('slow', 'a', $token, '2 s')});
usleep(1_000_000);
is($n2->sql(q{SELECT count(*) FROM quorum.receive('slow')}), 0, 'who needs longer says so');
my $second;
QuorumCluster::wait_until('another consumer', sub { $second = $n2->sql(q{SELECT token, attempt FROM quorum.receive('slow')}); return $second ne '' });
like($second, qr/^\d+\|2$/, 'who takes too long loses it');
is($n1->sqlstate(qq{SELECT quorum.done('slow', 'a', $token)}), 'Q0001', 'and is told at the end');
is($n1->sqlstate(qq{SELECT quorum.extend('slow', 'a', $token)}), 'Q0001', 'or when he asks for more time');
($token) = split /\|/, $second;
$n2->sql(qq{SELECT quorum.extend('slow', 'a', $token, '0')});
($token, $attempt) = split /\|/, $n3->sql(q{SELECT token, attempt FROM quorum.receive('slow')});
is($attempt, 3, 'one that is given back is ready at once');
$n3->sql(qq{SELECT quorum.extend('slow', 'a', $token, '0')});
is($n1->sql(q{SELECT count(*) FROM quorum.receive('slow')}), 0, 'after max_attempts nobody gets it any more');
is($n1->sql(q{SELECT state, attempt FROM quorum.messages WHERE queue = 'slow'}), 'dead|3', 'it is dead');
$n1->sql(q{SELECT quorum.send('slow', '2', id => 'a')});
is($n2->sql(q{SELECT attempt, body FROM quorum.receive('slow')}), '1|2', 'until it is sent again');

# ---- order, delay, several at once
$n1->sql(q{SELECT quorum.send('order', to_jsonb(i), id => i::text, priority => i % 2) FROM generate_series(1, 6) AS i});
is($n1->sql(q{SELECT string_agg(id, ' ') FROM quorum.receive('order', 4)}), '1 3 5 2', 'the highest priority first, then the oldest');
is($n1->sql(q{SELECT string_agg(id, ' ') FROM quorum.receive('order', 4)}), '4 6', 'no more than there are');
$n1->sql(q{SELECT quorum.send('later', '1', delay => '1 s')});
is($n1->sql(q{SELECT count(*) FROM quorum.receive('later')}), 0, 'a delayed message waits');
QuorumCluster::wait_until('its time', sub { $n2->sql(q{SELECT count(*) FROM quorum.receive('later')}) == 1 }, 10);
ok(1, 'until its time has come');
$n1->sql(q{SELECT count(quorum.send('backlog', '0', delay => '1 day')) FROM generate_series(1, 1000)});
$n1->sql(<<'SQL');
SELECT quorum.send('backlog', '0', id => id, delay => delay::interval)
FROM (VALUES ('a', '-1 s'), ('b', NULL), ('c', '-1 h')) AS v(id, delay)
SQL
{
	my $fetched = q{SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_xact_all_tables WHERE relid = 'quorum.message'::regclass};
	$session->run('BEGIN');
	my $before = $session->run($fetched);
	is($session->run(q{SELECT string_agg(id, ' ') FROM quorum.receive('backlog', 5)}), 'a b c', 'due messages keep their order');
	cmp_ok($session->run($fetched) - $before, '<', 100, 'delayed messages are not fetched');
	$session->run('COMMIT');
}

# ---- in one transaction
{
	$n1->sql(q{SELECT quorum.send('chain', to_jsonb(i), id => i::text) FROM generate_series(1, 3) AS i});
	$session->run('BEGIN');
	foreach my $number (1 .. 3)
	{
		my ($next, $its_token) = split /\|/, $session->run(q{SELECT id, token FROM quorum.receive('chain')});
		is($next, $number, 'one transaction takes one after the other');
		$session->run(qq{SELECT quorum.done('chain', '$next', $its_token)});
	}
	$session->run('COMMIT');
	is($n2->sql(q{SELECT count(*) FROM quorum.messages WHERE queue = 'chain' AND state = 'done'}), 3, 'and all are done with it');
	$n1->sql(q{SELECT quorum.send('chain', '0', id => 'twice')});
	$session->run(q{BEGIN; SELECT quorum.send('chain', '0', id => 'twice')});
	is($session->run(q{SELECT count(*) FROM quorum.receive('chain')}), 0, 'who sends one again gets it after COMMIT');
	$session->run('COMMIT');
	is($session->run(q{SELECT count(*) FROM quorum.receive('chain')}), 1, 'like all others');
}
$session->finish;

# ---- many consumers on all nodes
{
	my $count = 300;
	$n1->sql(q{CREATE TABLE work (id text PRIMARY KEY, node text); SELECT quorum.replicate('work')});
	$cluster->wait_applied;
	$n1->sql(qq{SELECT count(quorum.send('jobs', to_jsonb(i), id => i::text)) FROM generate_series(1, $count) AS i});
	my $consumer = q{DO $$
DECLARE m record; misses int := 0;
BEGIN
	WHILE misses < 20 LOOP
		SELECT * INTO m FROM quorum.receive('jobs');
		IF m.id IS NULL THEN
			misses := misses + 1;
			PERFORM pg_sleep(0.02);
		ELSE
			INSERT INTO work VALUES (m.id, current_setting('cluster_name'));
			PERFORM quorum.done('jobs', m.id, m.token);
		END IF;
		COMMIT;
	END LOOP;
END $$};
	my @consumers = map { WaitingSession->new($_) } (($cluster->nodes) x 3);
	$_->send($consumer) foreach @consumers;
	my @outcomes = map { $_->outcome(120) } @consumers;
	is_deeply([ grep { $_ ne '00000' } @outcomes ], [], 'nine consumers on three nodes, none in the other\'s way') or diag(map { $_->error } @consumers);
	$_->finish foreach @consumers;
	is($n2->sql('SELECT count(*) FROM work'), $count, 'each message is done');
	is($n2->sql(q{SELECT count(*) FROM quorum.messages WHERE queue = 'jobs' AND state = 'done' AND attempt = 1}), $count, 'once');
	cmp_ok($n2->sql('SELECT count(DISTINCT node) FROM work'), '>', 1, 'on more than one node');
}

# ---- bad input
is($n1->sqlstate(q{SELECT quorum.send(NULL, '1')}), '22004', 'a queue has a name');
is($n1->sqlstate(q{SELECT quorum.send('x', '1', id => '')}), '22023', 'an id is not empty');
is($n1->sqlstate(q{SELECT quorum.send('x', '1', max_attempts => 0)}), '22023', 'there is one attempt at least');
is($n1->sqlstate(q{SELECT quorum.send('x', to_jsonb(repeat('x', 140000)))}), '54000', 'a body has a limit');
is($n1->sqlstate(q{SELECT * FROM quorum.receive('x', 0)}), '22023', 'who receives wants one at least');
is($n1->sqlstate(q{SELECT * FROM quorum.receive('x', 101)}), '22023', 'and no more than are handed out at once');
$n1->sql(q{SELECT quorum.send('large', to_jsonb(repeat(md5(i::text), 4000)), id => i::text) FROM generate_series(1, 4) AS i});
is($n2->sql(q{SELECT count(*) FROM quorum.receive('large', 4)}), 1, 'large ones are handed out one by one');
foreach my $body (q{to_jsonb(repeat('x', 3000))}, q{to_jsonb(repeat(E'\\x01', 3000))})
{
	$n1->sql(qq{SELECT count(quorum.send('many', $body)) FROM generate_series(1, 100)});
	my $taken = 0;
	QuorumCluster::wait_until('all to be taken', sub { my $more = $n2->sql(q{SELECT count(*) FROM quorum.receive('many', 100, '1 h')}); $taken += $more; return $more == 0 });
	is($taken, 100, "as many at once as fit together, however their bodies are written: $body");
}

$cluster->wait_applied;
$cluster->assert_same_digest('quorum.message');
done_testing();
