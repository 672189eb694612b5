# Sequences: what the other nodes know of them, what survives a crash, and what COMMIT waits for.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use SequenceLoad;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 3, conf => "max_prepared_transactions = 2\nquorum.election_timeout = '2s'");
$cluster->wait_for_leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
my $leader = SequenceLoad::writer($cluster);
$leader->sql('CREATE SEQUENCE older; ALTER SEQUENCE older RESTART WITH 500');
$leader->sql('SELECT quorum.replicate_database()', timeout => 60);
$leader->sql(q{
	CREATE SCHEMA spare; CREATE SEQUENCE free; CREATE SEQUENCE moved; CREATE SEQUENCE down INCREMENT BY -1;
	CREATE SEQUENCE ring MAXVALUE 100 CYCLE; CREATE SEQUENCE copied; CREATE SEQUENCE unnamed;
	CREATE TABLE numbers (id bigint); CREATE TABLE archive (id serial PRIMARY KEY);
	CREATE TABLE orders (id serial PRIMARY KEY);
	CREATE TABLE tickets (id int GENERATED ALWAYS AS IDENTITY);
	CREATE TABLE events (id int GENERATED ALWAYS AS IDENTITY, day int) PARTITION BY RANGE (day);
	CREATE TABLE all_events PARTITION OF events DEFAULT;
	CREATE FUNCTION other_name(regclass) RETURNS bigint LANGUAGE internal AS 'nextval_oid'});
my ($follower) = $cluster->followers;
my $session = WireClient->new($leader);

# The value that nextval() would return on the node, unless the sequence wraps around.
sub next_on
{
	my ($node, $sequence) = @_;
	$cluster->wait_applied($node);
	return $node->sql("SELECT last_value + is_called::int * seqincrement FROM $sequence, pg_sequence"
		  . " WHERE seqrelid = '$sequence'::regclass");
}

sub draw
{
	my ($sequence, $count) = @_;
	return $session->value("SELECT max(nextval('$sequence')) FROM generate_series(1, $count)");
}

# ---- values of transactions that write nothing

is(next_on($follower, 'older'), 500, 'a restarted sequence is copied when replication begins');
my $value = draw('free', 50);
cmp_ok(next_on($follower, 'free'), '>', $value, 'a bare nextval() reaches the followers');
my $chosen = $cluster->wait_applied;
is(join(' ', map { draw('free', 1) } 1 .. 3), '51 52 53', 'the leader leaves no gap');
is($cluster->wait_applied, $chosen, 'and needs no log entry for reserved values');

$session->value(q{SELECT other_name('unnamed')});
$value = $session->value(q{SELECT max(other_name('unnamed')) FROM generate_series(1, 70)});
cmp_ok(next_on($follower, 'unnamed'), '>', $value, 'so does a function that draws by itself');

$session->value(q{BEGIN; SAVEPOINT s; SELECT setval('free', 100); ROLLBACK TO s; SET TRANSACTION READ ONLY; COMMIT});
is(next_on($follower, 'free'), 101, 'and a transaction that rolls back to a savepoint and turns read-only');

$session->value(q{SET quorum.token = 'first order'});
draw('free', 100);
is($session->query('INSERT INTO orders DEFAULT VALUES'), '00000 I', 'a bare nextval() uses up no idempotency key');
$session->value('RESET quorum.token');

is($follower->query(q{BEGIN READ WRITE; SELECT nextval('free'); COMMIT})->{sqlstate}, '25006',
	'a follower cannot commit a value that the leader will give, too');
ok($follower->query(q{BEGIN READ WRITE; CREATE TEMP TABLE seen (last bigint);
	INSERT INTO seen (last) SELECT last_value FROM pg_sequences; COMMIT})->{ok}, 'but it can look at sequences');
is($session->query(q{BEGIN; SELECT nextval('free'); PREPARE TRANSACTION 'drawn'}), '0A000 I', 'PREPARE is refused');
$session->query(q{ROLLBACK PREPARED 'drawn'});

# ---- other moves

foreach my $case (
	[ 'moved', q{SELECT setval('moved', 1000)}, 1001 ],
	[ 'moved', q{SELECT setval('moved', 10)}, 11 ],
	[ 'moved', q{SELECT setval('moved', 700, false)}, 700 ],
	[ 'moved', q{ALTER SEQUENCE moved RESTART WITH 5}, 5 ],
	[ 'moved', q{BEGIN; SELECT setval('moved', 2); ROLLBACK; INSERT INTO numbers VALUES (0)}, 3 ],
	[ 'down', q{SELECT setval('down', -500)}, -501 ],
	[ 'down', q{SELECT setval('down', -7)}, -8 ],
	[ 'orders_id_seq', q{INSERT INTO orders SELECT FROM generate_series(1, 9); SELECT setval('orders_id_seq', 20)}, 21 ],
	[ 'orders_id_seq', q{TRUNCATE orders RESTART IDENTITY}, 1 ],
	[ 'tickets_id_seq', q{ALTER TABLE tickets ALTER id RESTART WITH 40}, 40 ])
{
	my ($sequence, $sql, $expected) = @$case;
	$session->value($sql);
	is(next_on($follower, $sequence), $expected, $sql);
}
$value = draw('moved', 1);
cmp_ok(next_on($follower, 'moved'), '>', $value, 'no reserve outlives a move backward');
draw('ring', 45) foreach 1, 2;
draw('ring', 15);
is(next_on($follower, 'ring'), 6, 'followers wrap around with a cycling sequence');

# ---- COMMIT waits for nothing that the transaction has not used

{
	my $migration = WireClient->new($leader);
	my $fresh = WireClient->new($leader);
	$fresh->value(q{SET lock_timeout = '2s'});
	$session->value(q{BEGIN; SELECT nextval('copied'); ROLLBACK});
	$fresh->value('BEGIN; SAVEPOINT s; INSERT INTO archive VALUES (-1); ROLLBACK TO s');
	$migration->value(q{BEGIN; ALTER TABLE archive ADD COLUMN note text; ALTER SEQUENCE copied CACHE 2;
		ALTER SEQUENCE orders_id_seq CACHE 2});
	is($fresh->query('INSERT INTO numbers VALUES (1); COMMIT'), '00000 I', 'a table whose insert was rolled back');
	is($fresh->query(q{INSERT INTO numbers VALUES (nextval('free'))}), '00000 I', 'another table, after nextval()');
	is($fresh->query(q{SELECT setval('moved', 90)}), '00000 I', 'another table, after setval()');
	is($fresh->query('INSERT INTO orders VALUES (-1)'), '00000 I', 'a sequence that the insert did not use');
	$migration->value('ROLLBACK');

	# setval() waits for a reserve that is being committed, here one that cannot get a majority.
	my @followers = $cluster->followers;
	my @workers = map { $_->worker_pid('consensus') } @followers;
	$fresh->value(q{SET lock_timeout = 0; SET statement_timeout = '50ms'});
	$session->value(q{BEGIN; SELECT max(nextval('moved')) FROM generate_series(1, 100)});
	kill('STOP', @workers);
	$session->ask('COMMIT');
	QuorumCluster::wait_until('the reserve to be proposed', sub {
		$migration->value(qq{SELECT count(*) FROM pg_locks WHERE pid = $session->{pid} AND locktype = 'object'}) == 3;
	});
	my $outcome = $fresh->query(q{SELECT setval('moved', 1)});
	my $rename = $fresh->query('ALTER SCHEMA spare RENAME TO renamed');
	kill('CONT', @workers);
	is($outcome, '57014 I', 'statement_timeout ends the wait of setval() at COMMIT');
	is($rename, '57014 I', 'and that of a rename, which must not overtake the reserve either');
	$session->answer;
	$_->close foreach $migration, $fresh, $session;
}

# ---- the leader loses the end of its WAL, and leads again

{
	my %statements = (
		free => q{INSERT INTO numbers VALUES (nextval('free')) RETURNING id},
		archive_id_seq => q{INSERT INTO numbers VALUES (nextval('archive_id_seq')) RETURNING id},
		events_id_seq => 'INSERT INTO events DEFAULT VALUES RETURNING id',
		tickets_id_seq => 'INSERT INTO tickets DEFAULT VALUES RETURNING id');
	my @sequences = qw(free archive_id_seq events_id_seq tickets_id_seq);
	$leader = SequenceLoad::writer($cluster);
	$session = WireClient->new($leader);

	# After a checkpoint the next value needs a WAL record, though the log has a reserve for it.
	$session->value($statements{$_}) foreach @sequences, @sequences;
	$session->value('CHECKPOINT');
	$leader->stop_walwriter;
	my %last = map { $_ => $session->value($statements{$_}) } @sequences;
	$leader->kill9(all => 1);
	$leader->start;
	SequenceLoad::transfer($cluster, $leader);
	cmp_ok($leader->sql("SELECT nextval('$_')"), '>', $last{$_}, "$_ repeats no value after a crash") foreach @sequences;
}

# ---- a node that gets a copy instead of the log

{
	$session = WireClient->new($leader);
	draw('copied', 100);
	$session->value(q{SELECT setval('moved', 4000, false)});
	my $joiner = $cluster->add_instance('n4');
	$cluster->join_node($joiner, $leader);
	QuorumCluster::wait_until('the copy', sub { $joiner->sql('SELECT quorum.is_ready()') eq 't' });
	is(next_on($joiner, 'moved'), 4000, 'a new node gets the positions of free sequences');
	$value = draw('copied', 1);
	cmp_ok(next_on($joiner, 'copied'), '>', $value, 'and is past values that were reserved before it joined');
}

# ---- sequences that the cluster must leave alone, and followers

{
	$leader = SequenceLoad::writer($cluster);
	my $other = WireClient->new($leader);
	$other->value('CREATE TEMP TABLE scratch (id serial, v int CHECK (v > 0))');
	is($other->query('INSERT INTO scratch (v) VALUES (0)'), '23514 I', 'an INSERT draws from a temporary sequence and fails');
	is($leader->query('INSERT INTO numbers VALUES (1)')->{sqlstate}, '', 'other sessions can still write');
	$other->close;

	($follower) = $cluster->followers;
	is($follower->query("SET default_transaction_read_only = off; $_")->{sqlstate}, '25006', "a follower refuses $_")
	  foreach q{SELECT setval('free', 5000)}, q{SELECT nextval('free'), (SELECT count(last_value) FROM pg_sequences)};
}

# ---- multi-primary mode

{
	$leader->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
	($follower) = $cluster->followers;
	foreach my $node ($leader, $follower)
	{
		QuorumCluster::wait_until('interleaved sequences', sub {
			$node->sql(q{SELECT seqincrement FROM pg_sequence WHERE seqrelid = 'orders_id_seq'::regclass}) > 1;
		});
	}
	$session = WireClient->new($leader);
	$value = draw('free', 500);
	cmp_ok(next_on($follower, 'free'), '>', $value, 'another node continues after the values of a free sequence');
	$session->value(q{SELECT setval('free', 3)});
	is(next_on($follower, 'free'), 4, 'setval() moves it back on all nodes');
	$session->value(q{BEGIN; SAVEPOINT s; SELECT setval('free', 1); RELEASE s; SAVEPOINT s; ROLLBACK TO s; COMMIT});
	is(next_on($follower, 'free'), 2, 'also if other work is rolled back to a savepoint');

	my $rival = WireClient->new($follower);
	$_->value(q{BEGIN; SELECT nextval('free')}) foreach $session, $rival;
	$session->value('COMMIT');
	is($rival->query('COMMIT'), '40001 I', 'of two nodes that draw the same value from it, one fails');
	is(join(' ', map { $_->value(q{SELECT nextval('free')}) } $rival, $session, $session, $rival),
		'3 4 5 6', 'in turn, they get the values that one server would give');
	$session->value(q{BEGIN; SELECT nextval('free')});
	$rival->value(q{SELECT nextval('copied')});
	is($session->query('COMMIT'), '00000 I', 'different sequences do not conflict');
	$session->value(q{BEGIN; CREATE SEQUENCE blocks INCREMENT 50; SELECT setval('blocks', 1000); COMMIT});
	cmp_ok(next_on($follower, 'blocks'), '>=', 1050, 'setval() is shared in the transaction that creates the sequence');
	$_->value(q{BEGIN; SELECT nextval('blocks')}) foreach $session, $rival;
	$session->value('COMMIT');
	is($rival->query('COMMIT'), '40001 I', 'two nodes cannot draw blocks of keys that overlap');
	$rival->close;

	draw('orders_id_seq', 500);
	$session->value(q{SELECT setval('orders_id_seq', 100)});
	my @next = map { next_on($_, 'orders_id_seq') } $leader, $follower;
	ok($next[0] != $next[1] && !grep({ $_ <= 100 || $_ > 112 } @next), "an interleaved one stays interleaved: @next");

	$session->value('BEGIN; SAVEPOINT s; INSERT INTO archive DEFAULT VALUES; ROLLBACK TO s');
	$value = draw('archive_id_seq', 500);
	$session->value('COMMIT');
	cmp_ok(next_on($follower, 'archive_id_seq'), '>', $value, 'an INSERT that was rolled back does not stand for later values');

	$follower->sql('INSERT INTO archive SELECT FROM generate_series(1, 100)');
	$value = $follower->sql('INSERT INTO archive DEFAULT VALUES RETURNING id') foreach 1 .. 5;
	$cluster->wait_applied;
	$session->value(q{DO $$ BEGIN PERFORM setval('archive_id_seq', -1); EXCEPTION WHEN OTHERS THEN END $$});
	cmp_ok(next_on($follower, 'archive_id_seq'), '>', $value, 'a setval() that has failed moves no node back');

	$value = $follower->sql(q{SELECT max(nextval('orders_id_seq')) FROM generate_series(1, 500)});
	$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	$leader = SequenceLoad::writer($cluster);
	QuorumCluster::wait_until('sequences of one writer', sub {
		$leader->sql(q{SELECT seqincrement FROM pg_sequence WHERE seqrelid = 'orders_id_seq'::regclass}) == 1;
	});
	cmp_ok(next_on($leader, 'orders_id_seq'), '>', $value, 'a single primary continues after the values of all nodes');
}

done_testing();
