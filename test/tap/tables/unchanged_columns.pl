# An UPDATE leaves out the columns that it did not change, and a replica takes them from its own row.
# Each case is a way in which that row might not be the one that the origin replaced.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(
	nodes => 3,
	conf => "quorum.election_timeout = '10s'\nquorum.check_interval = 0\nwal_level = logical");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
$leader->sql(q{
	CREATE FUNCTION document(seed int) RETURNS text LANGUAGE sql IMMUTABLE
		AS $$ SELECT string_agg(md5((seed * 10000 + i)::text), '' ORDER BY i) FROM generate_series(1, 3000) i $$;
	CREATE TABLE t (id int PRIMARY KEY, gone int, a int, b int, n numeric, body text,
		sum int GENERATED ALWAYS AS (a + b) STORED);
	ALTER TABLE t DROP gone;
	CREATE INDEX ON t (a, md5(body));
	INSERT INTO t SELECT i, 0, 0, 1.0, document(i) FROM generate_series(1, 3) i}, timeout => 120);

sub bytes_of
{
	my ($statement) = @_;
	my $proposed = 'SELECT bytes_proposed FROM quorum.stats';
	my $before = $leader->sql($proposed);
	$leader->sql($statement);
	return $leader->sql($proposed) - $before;
}

# ---- what is sent
my $toast_size = q{SELECT pg_relation_size(reltoastrelid) FROM pg_class WHERE relname = 't'};
$cluster->wait_applied;
my $size = $follower->sql($toast_size);
cmp_ok(bytes_of('UPDATE t SET a = a + 1 WHERE id = 1'), '<', 200, 'a counter is sent without the document');
cmp_ok(bytes_of('UPDATE t SET a = a + 1, body = document(1) WHERE id = 1'),
	'<', 200, 'also if the document is written back');
$cluster->all_show('SELECT a, sum, body = document(1) FROM t WHERE id = 1', '2|2|t', 'the document is kept');
is($follower->sql($toast_size), $size, 'a replica does not store it again');

$leader->sql('UPDATE t SET n = 1.00, body = document(7), id = 4 WHERE id = 3');
$cluster->all_show('SELECT n, body = document(7) FROM t WHERE id = 4', '1.00|t',
	'an equal number and a text of equal length are changes');
$leader->sql('UPDATE t SET n = NULL, a = 9 WHERE id = 4');
$cluster->all_show(q{SET enable_seqscan = off; SELECT id, n FROM t WHERE a = 9 AND md5(body) = md5(document(7))},
	'4|', 'an index entry is computed from the complete row');

# ---- logical decoding on a replica
$follower->sql(q{SELECT pg_create_logical_replication_slot('s', 'test_decoding')}, timeout => 120);
$leader->sql('UPDATE t SET b = 1 WHERE id = 1');
$cluster->wait_applied;
$follower->sql('CHECKPOINT');    # a slot reads only flushed WAL
is( $follower->sql(q{SELECT data FROM pg_logical_slot_get_changes('s', NULL, NULL) WHERE data LIKE 'table public.t:%'}),
	'table public.t: UPDATE: id[integer]:1 a[integer]:2 b[integer]:1 n[numeric]:1.0 '
	  . 'body[text]:unchanged-toast-datum sum[integer]:3',
	'a slot on a replica sees what it would see on the origin');
$follower->sql(q{SELECT pg_drop_replication_slot('s')});

# ---- triggers
$leader->sql(q{
	CREATE TABLE nested (id int PRIMARY KEY, a int, b int, c int);
	INSERT INTO nested VALUES (1, 0, 0, 0), (2, 0, 0, 0);
	CREATE FUNCTION set_c() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.c = NEW.c + 1; RETURN NEW; END $$;
	CREATE TRIGGER set_c BEFORE UPDATE ON nested FOR EACH ROW EXECUTE FUNCTION set_c();
	CREATE FUNCTION undo(int) RETURNS int LANGUAGE sql AS 'UPDATE nested SET a = 0, b = 5 WHERE id = $1 RETURNING 0'});
$leader->sql('UPDATE nested SET a = 1 WHERE id = 2');

# The inner UPDATE of row 1 comes second, and its AFTER trigger fires first.
$leader->sql('UPDATE nested SET a = 7 WHERE id = 1 RETURNING undo(id)');
$cluster->all_show('SELECT * FROM nested ORDER BY id', "1|0|5|2\n2|1|0|1",
	'changes by a BEFORE trigger, and two updates that are captured out of order');

# ---- the statement's snapshot shows a = 0, but the row that it replaces has a = 1
my ($first, $second) = map { WaitingSession->new($leader) } 1, 2;
foreach my $statement (
	'UPDATE t SET a = 0 WHERE id = 2',
	'INSERT INTO t (id) VALUES (2) ON CONFLICT (id) DO UPDATE SET a = 0',
	'MERGE INTO t USING (VALUES (2)) v (id) ON t.id = v.id WHEN MATCHED THEN UPDATE SET a = 0')
{
	$first->run('BEGIN; UPDATE t SET a = 1 WHERE id = 2');
	$second->send($statement);
	QuorumCluster::wait_until('the row lock to be awaited',
		sub { $leader->sql('SELECT cardinality(pg_blocking_pids(' . $second->backend_pid . '))') });
	$first->run('COMMIT');
	is($second->outcome, '00000', "after a concurrent update: $statement");
	$cluster->all_show('SELECT a FROM t WHERE id = 2', '0', 'it sets the old value again');
}

# ---- DDL in the same transaction, which the replicas also apply in a dry run
$leader->sql(q{
	BEGIN;
	UPDATE t SET a = 3 WHERE id = 1;
	ALTER TABLE t ADD added text DEFAULT 'not stored', DROP n;
	UPDATE t SET b = 4 WHERE id = 1;
	SAVEPOINT s; UPDATE t SET b = 8, added = 'lost' WHERE id = 1; ROLLBACK TO s;
	ALTER TABLE t ADD drawn float8 DEFAULT random();
	UPDATE t SET a = 5 WHERE id = 1;
	COMMIT}, timeout => 120);
$cluster->all_show('SELECT a, b, sum, added, body = document(1) FROM t WHERE id = 1',
	'5|4|9|not stored|t', 'columns are added and dropped between updates');
$cluster->assert_same_digest('t');

$leader->sql(q{
	CREATE TABLE keyless (a int, b int, body text);
	INSERT INTO keyless VALUES (0, 1, document(1)), (0, 2, document(2));
	UPDATE keyless SET a = b}, timeout => 120);
$cluster->all_show('SELECT count(*) FROM keyless WHERE a = b AND body = document(b)', '2', 'a table without a key');

# ---- two nodes change different columns of one row
my $writer = WaitingSession->new($follower);
$writer->run('BEGIN; UPDATE nested SET a = 10 WHERE id = 2');
$follower->without_apply(
	sub {
		$leader->sql('UPDATE nested SET b = 20 WHERE id = 2');
		$writer->send('COMMIT');
	});
is($writer->outcome, '40001', 'updates of different columns on two nodes still conflict');
$cluster->all_show('SELECT * FROM nested WHERE id = 2', '2|1|20|2', 'and are not merged');

$_->finish foreach $first, $second, $writer;
done_testing();
