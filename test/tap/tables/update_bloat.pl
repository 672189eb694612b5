# Tier: extra
# Updates make no table grow, without VACUUM: neither a follower's copy, nor the position rows that each commit changes.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, conf => "autovacuum = off\nquorum.check_interval = 0");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY, v int NOT NULL, u int UNIQUE, filler text) WITH (fillfactor = 80)});
$leader->sql(q{SELECT quorum.replicate('t')});
$leader->sql(q{INSERT INTO t SELECT i, 0, i, repeat('x', 80) FROM generate_series(0, 4999) AS i});
$cluster->wait_applied;

my $writer = $leader->session;

# Each in a transaction of its own, and on another page than the one before.
sub update
{
	my ($count) = @_;
	$writer->query_safe("DO \$\$ BEGIN FOR i IN 1 .. $count LOOP UPDATE t SET v = v + 1 WHERE id = i * 53 % 5000; COMMIT; END LOOP; END \$\$");
	$cluster->wait_applied;
	return;
}

sub pages { my ($node, $table) = @_; return $node->sql("SELECT pg_relation_size('$table') / 8192"); }

# ---- a follower's copy
my $before = pages($follower, 't');
update(4000);
cmp_ok(pages($follower, 't'), '<=', $before + 2, 'new versions take the room of old ones on a follower');

# ---- position rows that an old snapshot has driven from their pages
my $reader = $leader->session;
$reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
update(2000);
$reader->query_safe('COMMIT');
$reader->quit;
$before = pages($leader, 'quorum.position_ring');
cmp_ok($before, '>', 8, 'the ring grows while its old versions may be seen');
update(6000);
cmp_ok(pages($leader, 'quorum.position_ring'), '<=', $before + 2, 'and no more after that');

# ---- a ring that has become shorter than the session knows it
$leader->sql('VACUUM FULL quorum.position_ring');
cmp_ok(pages($leader, 'quorum.position_ring'), '<', $before, 'VACUUM FULL moves the rows to the first pages');
update(100);
is($follower->sql('SELECT sum(v) FROM t'), 12100, 'commits find their rows in a ring that was made short');

# ---- the same for a follower's position row: a read has each entry applied by itself, which moves the row once
$reader = $follower->session;
my $asker = $follower->session;
$reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
foreach (1 .. 300)
{
	$writer->query_safe('UPDATE t SET v = v + 1 WHERE id = 0');
	$asker->query_safe('SELECT v FROM t WHERE id = 0');
}
$reader->quit;
cmp_ok($follower->sql('SELECT (ctid::text::point)[0] FROM quorum.position'), '>', 0, 'the position row has left its first page');
my $serializable = 'BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE t SET v = v + 1 WHERE id = 1; COMMIT;';    # asks the row for its snapshot's log index
$asker->query_safe($serializable);
$follower->sql('VACUUM FULL quorum.position');
is(pages($follower, 'quorum.position'), 1, 'VACUUM FULL brings it back');
is($asker->query("$serializable SELECT sum(v) FROM t"), 12402, 'a session finds it there');
$asker->quit;
update(1);
is($follower->sql('SELECT sum(v) FROM t'), 12403, 'and so does the apply worker');

# ---- rows that leave their page, their key, and their index entries, several times in one transaction
$writer->query_safe(q{
	BEGIN;
	UPDATE t SET filler = repeat('y', 1500) WHERE id < 100;
	UPDATE t SET u = -u WHERE id < 100;
	UPDATE t SET id = id + 10000 WHERE id < 100;
	UPDATE t SET id = id - 100 WHERE id BETWEEN 100 AND 199;
	UPDATE t SET filler = (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 500) AS i) WHERE id < 10;
	UPDATE t SET v = v + 1 WHERE id < 100 OR id >= 10000;
	COMMIT});
$writer->quit;
$cluster->assert_same_digest('t', 'the follower has the same rows');
is($follower->sql('SET enable_seqscan = off; SELECT id FROM t WHERE u = -7'), 10007, 'and its indexes lead to them');

done_testing();
