# Tier: extra
# What is new in PostgreSQL 19, on marked tables and the local objects beside them.
# postgresql_19_server.pl has the whole server.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

plan(skip_all => 'needs PostgreSQL 19') if `postgres --version` =~ /\) 1[5-8]\D/;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "wal_level = replica\nmax_worker_processes = 16");
my $leader = $cluster->wait_for_leader;
my ($first, $second) = $cluster->followers;

$leader->sql(q{
	CREATE TABLE parent (id int PRIMARY KEY, v int CONSTRAINT small CHECK (v < 100) NOT ENFORCED);
	CREATE TABLE child (id serial PRIMARY KEY, parent_id bigint REFERENCES parent);
	CREATE TABLE other (id serial PRIMARY KEY, big oid8, place regdatabase);
	INSERT INTO parent SELECT i, 0 FROM generate_series(1, 30) AS i});
$leader->replicate(qw(parent child));
$cluster->mark('other');
$second->sql(q{CREATE TABLE mine (now_id int REFERENCES parent, later_id int REFERENCES parent INITIALLY DEFERRED)});

# ---- row locks are certified

# The second node learns of the winner's commit only after its own COMMIT has been certified.
sub race
{
	my ($name, $winner_sql, $loser_sql, $expected, $isolation) = @_;
	my $loser = WaitingSession->new($second);
	$cluster->wait_applied;
	$loser->run('BEGIN ISOLATION LEVEL ' . ($isolation // 'READ COMMITTED') . "; $loser_sql; INSERT INTO other DEFAULT VALUES");
	$second->without_apply(sub {
		$first->sql($winner_sql);
		my $won_at = $first->status('chosen_index');
		$loser->send('COMMIT');
		QuorumCluster::wait_until('the verdict', sub { $loser->is_done || $second->status('chosen_index') > $won_at });
	});
	is($loser->outcome, $expected, $name) or diag($loser->error);
	like($loser->error, qr/\b(?:parent|part)"/, "$name: the error names the table") if $expected ne '00000';
	$loser->finish;
	return;
}

race('a new reference conflicts with the deletion of its row',
	'DELETE FROM parent WHERE id = 1', 'INSERT INTO child (parent_id) VALUES (1)', '40001');
race('so does one from a local table', 'DELETE FROM parent WHERE id = 2', 'INSERT INTO mine VALUES (2)', '40001');
race('and a deferred one', 'DELETE FROM parent WHERE id = 3',
	'INSERT INTO mine VALUES (NULL, 3); SET CONSTRAINTS ALL IMMEDIATE', '40001');
race('a reference does not conflict with an update of its row, or the deletion of another',
	'UPDATE parent SET v = 1 WHERE id = 4; DELETE FROM parent WHERE id = 5', 'INSERT INTO child (parent_id) VALUES (4)', '00000');
race('a reference in REPEATABLE READ', 'DELETE FROM parent WHERE id = 6', 'INSERT INTO mine VALUES (6)', '40001', 'REPEATABLE READ');
race('one in SERIALIZABLE commits beside the deletion of another row', 'DELETE FROM parent WHERE id = 7',
	'INSERT INTO child (parent_id) VALUES (8)', '00000', 'SERIALIZABLE');
race('a violation that was caught is a read in SERIALIZABLE', 'INSERT INTO parent VALUES (50, 0)',
	q{DO $$ BEGIN INSERT INTO mine VALUES (50); EXCEPTION WHEN foreign_key_violation THEN END $$}, '40001', 'SERIALIZABLE');

my $select = 'INSERT INTO parent VALUES (10, 0) ON CONFLICT (id) DO SELECT';
my $update = 'UPDATE parent SET v = v + 1 WHERE id = 10';
race('DO SELECT locks nothing', $update, "$select RETURNING v", '00000');
race("DO SELECT FOR $_ conflicts with an update", $update, "$select FOR $_ RETURNING v", '40001')
  foreach 'UPDATE', 'NO KEY UPDATE', 'SHARE';
race('also if its condition is false', $update, "$select FOR UPDATE WHERE parent.v < 0 RETURNING v", '40001');
race('FOR KEY SHARE does not', $update, "$select FOR KEY SHARE RETURNING v", '00000');
is($second->sql("$select FOR UPDATE RETURNING v; $select FOR UPDATE WHERE false RETURNING v"), 6,
	'DO SELECT returns the row if its condition holds');

# ---- foreign key checks pass the read barrier

my $id = 60;
foreach my $column ('now_id', 'later_id')
{
	my $session = WaitingSession->new($second);
	$id++;
	$second->without_apply(sub {
		$first->sql("INSERT INTO parent VALUES ($id, 0)");
		$session->send("INSERT INTO mine ($column) VALUES ($id)");
		$session->wait_until_waiting_or_done;
	});
	is($session->outcome, '00000', "the check of $column finds a row that another node has just committed") or diag($session->error);
	$session->finish;
}

my $session = WaitingSession->new($second);
$session->send('INSERT INTO mine VALUES (99)');
is($session->outcome, '23503', 'a missing row is a violation');
$session->send('CREATE INDEX by_value ON parent (v)');
is($session->outcome, '00000', 'after which the table is an ordinary heap again') or diag($session->error);
$session->finish;

# ---- REPACK is local

my $file = q{SELECT pg_relation_filenode('parent')};
my $other_file = $first->sql($file);
foreach my $statement ('REPACK parent', 'REPACK parent USING INDEX by_value', 'REPACK (CONCURRENTLY, ANALYZE) parent', 'REPACK')
{
	my $before = $second->sql($file);
	$second->sql($statement, timeout => 120);
	isnt($second->sql($file), $before, "$statement rewrites a marked table");
}
is($first->sql($file), $other_file, 'on its own node only');
$second->sql('ALTER TABLE mine ADD id serial PRIMARY KEY; REPACK (CONCURRENTLY) mine', timeout => 120);
is($second->sql('SELECT now_id, later_id FROM mine ORDER BY id'), "61|\n|62", 'a local table is repacked too');
$second->sql('UPDATE parent SET v = 200 WHERE id = 20');
$cluster->all_show('SELECT count(*), sum(v) FROM parent', '27|207', 'the table is still replicated');

# ---- definitions and types

$first->refuses('a constraint cannot be enforced against the rows', 'ALTER TABLE parent ALTER CONSTRAINT small ENFORCED',
	'23514', qr/small/);
$first->sql('UPDATE parent SET v = 0 WHERE id = 20; ALTER TABLE parent ALTER CONSTRAINT small ENFORCED');
$cluster->all_show(q{SELECT conenforced, convalidated FROM pg_constraint WHERE conname = 'small'}, 't|t',
	'a CHECK constraint is enforced on all nodes');

$first->sql("COPY other (id, big) FROM STDIN (ON_ERROR set_null, HEADER 2);\na\nb\n-1\t18446744073709551615\n-2\twrong\n\\.");
$cluster->all_show('SELECT id, big FROM other WHERE id < 0 ORDER BY id', "-2|\n-1|18446744073709551615",
	'the new options of COPY, and type oid8');
$first->refuses('a marked table cannot store regdatabase', q{INSERT INTO other (place) VALUES ('postgres')}, '0A000', qr/Use type text/);
is($first->sql(q{CREATE TABLE places AS SELECT 'postgres'::regdatabase; TABLE places}), 'postgres', 'a local table can');

$first->sql('CREATE PUBLICATION p FOR ALL SEQUENCES, ALL TABLES EXCEPT (TABLE child, places)');
is($first->sql(q{SELECT count(*) FILTER (WHERE tablename = 'parent'), count(*) FILTER (WHERE tablename = 'child' OR schemaname = 'quorum')
	FROM pg_publication_tables}), '1|0', 'a publication can exclude a marked table');
is($second->sql('SELECT count(*) FROM pg_publication'), 0, 'and stays local');

# ---- logical decoding without wal_level = logical

$second->sql(q{SELECT pg_create_logical_replication_slot('s', 'test_decoding')}, timeout => 120);
$first->sql('INSERT INTO parent VALUES (70, 7)');
$cluster->wait_applied;
is($second->sql(q{CHECKPOINT (FLUSH_UNLOGGED); SELECT data FROM pg_logical_slot_get_changes('s', NULL, NULL) WHERE data LIKE 'table%'}),
	'table public.parent: INSERT: id[integer]:70 v[integer]:7', 'a local slot decodes the rows of other nodes');

$cluster->assert_same_digest($_) foreach qw(parent child other);

# ---- partitions, which need a replicated schema

$first->sql(q{CREATE SCHEMA app; SELECT quorum.replicate_schema('app')}, timeout => 120);
$first->sql(q{
	CREATE TABLE app.whole (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE app.part PARTITION OF app.whole DEFAULT;
	INSERT INTO app.whole VALUES (1)});
$select = 'INSERT INTO app.whole VALUES (1) ON CONFLICT (id) DO SELECT';
is($second->sql("$select RETURNING id"), 1, 'DO SELECT reads a partitioned table');
race('and its lock on a partition is certified', 'DELETE FROM app.whole', "$select FOR UPDATE RETURNING id", '40001');

done_testing();
