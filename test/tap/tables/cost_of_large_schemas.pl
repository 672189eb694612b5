# Tier: extra
# The work of a replica grows with the rows that are changed, and the work of a session with the
# tables that it uses.  Neither may grow with what else is in the database.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

use constant ROWS => 4000;

my $cluster = QuorumCluster->new(
	nodes => 2,
	conf => "quorum.election_timeout = '10s'\nquorum.check_interval = 0\nautovacuum = off");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);

# ---- tables without a key
$leader->sql(q{
	CREATE TYPE pair AS (a int, b int);
	CREATE TABLE dropped ();
	CREATE TABLE distinct_rows AS SELECT i, 0 AS n FROM generate_series(1, 4000) i;
	CREATE TABLE one_by_one AS SELECT i FROM generate_series(1, 4000) i;
	CREATE TABLE equal_rows AS SELECT i % 2 AS i FROM generate_series(1, 4000) i;
	CREATE TABLE poor_index AS SELECT i, 0 AS n FROM generate_series(1, 4000) i;
	CREATE INDEX ON poor_index (n);
	CREATE TABLE two_indexes AS SELECT i, 0 AS n FROM generate_series(1, 4000) i;
	CREATE INDEX ON two_indexes (n);
	CREATE INDEX ON two_indexes (i);
	CREATE TABLE old_form AS SELECT i, (i, i)::pair AS p FROM generate_series(1, 4000) i;
	CREATE TABLE lost_name AS SELECT i, 'dropped'::regclass AS r FROM generate_series(1, 4000) i;
	CREATE TABLE growing AS SELECT i FROM generate_series(1, 300) i}, timeout => 120);
$leader->sql('ALTER TYPE pair ADD ATTRIBUTE c int; DROP TABLE dropped', timeout => 120);

# The rows of scans, and the entries of indexes, that the follower has read to apply the statement.
sub check_reads
{
	my ($table, $changes, $statement, $name) = @_;
	my $of_table = "FROM pg_stat_user_tables t WHERE relname = '$table'";
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	$leader->sql($statement, timeout => 120);
	$cluster->wait_applied;
	my $rows = "SELECT count(*), sum(i) FROM $table";
	QuorumCluster::wait_until(
		'the statistics of the follower',
		sub {
			$leader->sql('UPDATE tick SET n = n + 1');    # the apply worker reports after a commit
			$follower->sql("SELECT n_tup_upd + n_tup_del >= $changes $of_table") eq 't';
		});
	my $read = $follower->sql(qq{SELECT seq_tup_read +
		(SELECT coalesce(sum(idx_tup_read), 0) FROM pg_stat_user_indexes WHERE relid = t.relid) $of_table});
	cmp_ok($read, '<', 25 * ROWS, $name);
	is($follower->sql($rows), $leader->sql($rows), "$table has the same rows");
	return;
}

$leader->sql('CREATE TABLE tick (id int PRIMARY KEY, n int); INSERT INTO tick VALUES (1, 0)');
check_reads(
	'distinct_rows', 6000,
	'UPDATE distinct_rows SET n = 1 WHERE i > 2000; UPDATE distinct_rows SET i = -i WHERE n = 1;'
	  . 'DELETE FROM distinct_rows WHERE i < 0',
	'rows that one transaction updates twice and deletes');
$follower->without_apply(sub {
	$leader->sql('DO $$ BEGIN FOR k IN 3901..4000 LOOP DELETE FROM one_by_one WHERE i = k; COMMIT; END LOOP; END $$',
		timeout => 120) });
check_reads('one_by_one', 100, 'SELECT', 'a backlog of transactions that delete one row each');
check_reads('equal_rows', 2000, 'DELETE FROM equal_rows WHERE i = 1', 'many equal rows');
check_reads('poor_index', 2000, 'DELETE FROM poor_index WHERE i > 2000', 'an index with one value');
check_reads(
	'two_indexes', 60,
	'DO $$ BEGIN FOR k IN 3941 .. 4000 LOOP DELETE FROM two_indexes WHERE i = k; COMMIT; END LOOP; END $$',
	'small transactions, where only the second index is selective');
check_reads('old_form', 2000, 'DELETE FROM old_form WHERE i > 2000', 'composites of an altered type');
check_reads('lost_name', 2000, 'DELETE FROM lost_name WHERE i > 2000', 'names of a dropped table');
$leader->sql('DROP TABLE lost_name');    # its values print as each node's own OID, so it cannot be compared
check_reads(
	'growing', 3200,
	'DELETE FROM growing WHERE i > 100; INSERT INTO growing SELECT generate_series(1001, 7000);'
	  . 'DELETE FROM growing WHERE i > 4000',
	'a table that grows within the transaction');
is($follower->sql('SELECT count(*) FROM pg_ls_tmpdir()'), 0, 'no temporary file is left');

# ---- a large DELETE, of rows in and out of the order of the table, some of which have moved
$leader->sql(q{
	CREATE TABLE keyed (i int PRIMARY KEY, n int) WITH (fillfactor = 90);
	INSERT INTO keyed SELECT generate_series(1, 4000), 0;
	UPDATE keyed SET n = 1 WHERE i % 100 = 0;
	UPDATE keyed SET i = -i WHERE i % 100 = 50});
check_reads(
	'keyed', 3080,
	'BEGIN; DELETE FROM keyed WHERE i BETWEEN 1 AND 3000; INSERT INTO keyed VALUES (1, 2), (2, 2);'
	  . 'DELETE FROM keyed WHERE i IN (2, 3500); DELETE FROM keyed WHERE i % 20 = 7; COMMIT',
	'a table with a key');
cmp_ok($follower->sql(q{SELECT idx_scan FROM pg_stat_user_tables WHERE relname = 'keyed'}),
	'<', ROWS / 8, 'most rows are found without the index');

# ---- many tables
$leader->sql(q{
	CREATE TABLE parts (id int PRIMARY KEY, n int) PARTITION BY HASH (id);
	DO $$ BEGIN FOR i IN 0 .. 149 LOOP
		EXECUTE format('CREATE TABLE part_%s PARTITION OF parts FOR VALUES WITH (MODULUS 150, REMAINDER %s)', i, i);
	END LOOP; END $$}, timeout => 180);
my $listed = q{SELECT pg_stat_get_xact_tuples_returned(t) + pg_stat_get_xact_tuples_fetched(t)
	+ (SELECT sum(pg_stat_get_xact_tuples_returned(indexrelid)) FROM pg_index WHERE indrelid = t)
	FROM CAST('quorum.replicated_table' AS regclass) t};
cmp_ok($leader->sql("BEGIN; UPDATE tick SET n = 0; $listed; COMMIT"),
	'<', 30, 'the first write of a session does not read the list of all tables');

$leader->sql('CREATE SCHEMA elsewhere');
foreach my $step (
	[ 'ALTER TABLE part_0 RENAME TO renamed', 'public.renamed' ],
	[ 'ALTER INDEX renamed RENAME TO again', 'public.again' ],
	[ 'ALTER TABLE again SET SCHEMA elsewhere', 'elsewhere.again' ])
{
	my ($statement, $name) = @$step;
	cmp_ok($leader->sql("BEGIN; $statement; $listed; COMMIT"), '<', 30, "nor does $statement");
	$cluster->all_show(
		"SELECT schema_name || '.' || table_name FROM quorum.replicated_table WHERE relation = '$name'::regclass",
		$name, 'the list has the new name');
}

# ---- one statement that names many schemas
$leader->sql(q{DO $$ BEGIN FOR i IN 1 .. 100 LOOP
	EXECUTE format('CREATE SCHEMA tenant_%1$s; CREATE VIEW tenant_%1$s.bill AS SELECT 1', i); END LOOP; END $$},
	timeout => 120);
my $union = join(' UNION ALL ', map { "TABLE tenant_$_.bill" } 1 .. 100);
my $scans = q{pg_stat_get_xact_numscans('pg_conversion_name_nsp_index'::regclass)};
cmp_ok($leader->sql("BEGIN; CREATE VIEW all_bills AS $union; SELECT $scans; COMMIT"),
	'<', 2000, 'not each of its words is looked up in each of them');

# More tables than are kept in lists, and more rows than an entry has keys.
$leader->sql('INSERT INTO parts SELECT i, 0 FROM generate_series(1, 26000) i', timeout => 120);
$cluster->assert_same_digest('parts', 'a load is spread over all partitions');

done_testing();
