
=head1 NAME

Workloads - the tables and pgbench scripts of bench.pl

=head1 SYNOPSIS

  foreach my $workload (Workloads::all(scale => 1, seconds => 2)) { ... }

=head1 DESCRIPTION

Each workload is a hash:

  name      its word in BENCH_WORKLOADS
  title     its name in the report
  clients   number of pgbench clients
  tables    statements that create and fill its tables in the schema "bench"
  script    the pgbench script
  reset     optional: a statement to run before each measurement
  rows      optional: the script runs once and loads this many rows; results are per row
  after_checkpoint  optional: a measurement follows a checkpoint, and each client runs this many transactions
  extension optional: is created first; the workload is left out where it is not installed
  beside    optional: statements of a session that stays open during the workload
  published optional: the script runs on a publisher, to whose tables the cluster subscribes

C<scale> multiplies the size of the tables. C<seconds> sets the size of the bulk load.

C<costly> has ordinary work that is much larger than a small transaction, or that a replica must
search for. It is for timing failovers.

=cut

package Workloads;

use strict;
use warnings;

use POSIX qw(ceil);

sub all
{
	my (%options) = @_;
	my $rows = 1000 * ceil(100 * $options{scale});
	my $documents = ceil(200 * $options{scale});
	my $bulk_rows = 100_000 * $options{seconds};

	my $items = [
		'CREATE TABLE item (id int PRIMARY KEY, label text)',
		"INSERT INTO item SELECT i, md5(i::text) FROM generate_series(1, $rows) AS i" ];
	my $pick = "\\set id random(1, $rows)\n";
	my $update = 'UPDATE item SET label = md5(random()::text) WHERE id';

	return (
		{
			name => 'update', title => 'one-row UPDATE', clients => 16, tables => $items,
			script => "$pick$update = :id;\n"
		},
		{
			name => 'one-client', title => 'one-row UPDATE', clients => 1, tables => $items,
			script => "$pick$update = :id;\n"
		},
		{
			name => 'checkpoint', title => 'UPDATE after a checkpoint', clients => 16,
			after_checkpoint(5 * $rows)
		},
		{
			name => 'hot-row', title => 'hot row', clients => 8, tables => $items,
			script => "$update = 1;\n"
		},
		{ name => 'tpcb', title => 'TPC-B', clients => 16, tpcb(2 * $rows) },
		{ name => 'order', title => 'order with 8 lines', clients => 16, order() },
		{ name => 'sysbench', title => 'sysbench write-only', clients => 16, sysbench($rows) },
		{
			name => 'update-100', title => '100-row UPDATE', clients => 8, tables => $items,
			script => "\\set first 100 * random(0, $rows / 100 - 1) + 1\n\\set last :first + 99\n"
			  . "$update BETWEEN :first AND :last;\n"
		},
		{ name => 'counter', title => 'counter beside 100 kB', clients => 8, counter($documents) },
		{ name => 'jsonb', title => 'field of a jsonb document', clients => 4, jsonb($documents) },
		{ name => 'full-text', title => 'INSERT, full-text index', clients => 4, full_text() },
		{ name => 'hnsw', title => 'INSERT, HNSW index', clients => 4, hnsw() },
		{ name => 'bulk', title => 'bulk load (per row)', clients => 1, bulk_load($bulk_rows, 1) },
		{
			name => 'import', title => 'import in batches (per row)', clients => 1,
			bulk_load($bulk_rows, 20)
		},
		{ name => 'ddl', title => 'DDL commit', clients => 1, ddl('on') },
		{ name => 'ddl-unconfirmed', title => 'DDL commit, not confirmed', clients => 1, ddl('off') },
		{
			name => 'read', title => 'point read', clients => 16, tables => $items,
			script => "${pick}SELECT label FROM item WHERE id = :id;\n"
		});
}

sub costly
{
	my $keyless = "INSERT INTO visit SELECT i % 4, i, 'new' FROM generate_series(1, 200000) AS i";
	my $fill = "INSERT INTO reading SELECT i, i % 1000, md5(i::text) FROM generate_series(1, 400000) AS i";
	my $reading = { bulk_load(1, 1) }->{tables};
	my $event = 'CREATE TABLE event (id uuid PRIMARY KEY DEFAULT gen_random_uuid())';
	return (
		{
			name => 'reload', title => 'TRUNCATE and reload', clients => 1, tables => $reading,
			script => "BEGIN;\nTRUNCATE reading;\n$fill;\nCOMMIT;\n"
		},
		{
			name => 'large-delete', title => 'load and DELETE', clients => 1, tables => $reading,
			script => "$fill;\nDELETE FROM reading;\n"
		},
		{
			name => 'keyless', title => 'UPDATE without a key', clients => 4,
			tables => [
				'CREATE TABLE visit (tenant int, id int, state text)', 'CREATE INDEX ON visit (tenant)',
				'CREATE INDEX ON visit (id)', $keyless ],
			script => "\\set id random(1, 200000)\n"
			  . "UPDATE visit SET state = md5(random()::text) WHERE id = :id;\n"
		},
		{
			# The leader goes straight to the row, and a replica has to scan the table.
			name => 'ctid', title => 'DELETE by ctid, no index', clients => 1,
			tables => [ 'CREATE TABLE visit (tenant int, id int, state text)', $keyless ],
			script => "\\set page random(500, 1000)\n\\set line random(1, 180)\n"
			  . "DELETE FROM visit WHERE ctid = format('(%s,%s)', :page::int, :line::int)::tid;\n"
		},
		{
			name => 'refresh', title => 'REFRESH CONCURRENTLY', clients => 1,
			tables => [
				'CREATE MATERIALIZED VIEW summary AS SELECT i AS id, md5(i::text) AS label,
					random() < 0.0001 AS flagged FROM generate_series(1, 50000) AS i',
				'CREATE UNIQUE INDEX ON summary (id)' ],
			script => "REFRESH MATERIALIZED VIEW CONCURRENTLY summary;\n"
		},
		{
			name => 'partitions', title => 'INSERTs into 500 partitions', clients => 1,
			tables => [ partitions(500) ],
			script => 'DO $$BEGIN FOR i IN 1..5000 LOOP INSERT INTO part VALUES (i % 500, i); END LOOP; END$$;'
			  . "\n"
		},
		{
			name => 'rename', title => 'RENAME among 500 tables', clients => 1,
			tables => [ partitions(500) ],
			script => "BEGIN;\nALTER TABLE part_0 RENAME TO other;\nALTER TABLE other RENAME TO part_0;\nCOMMIT;\n"
		},
		{
			name => 'old-snapshot', title => 'SERIALIZABLE beside a dump', clients => 8,
			tables => [ $event, 'CREATE TABLE plan AS SELECT 1 AS id' ],
			beside => 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM plan',
			script => "BEGIN ISOLATION LEVEL SERIALIZABLE;\nSELECT id FROM plan;\n"
			  . "INSERT INTO event DEFAULT VALUES;\nCOMMIT;\n"
		},
		{
			name => 'subscription', title => 'subscription', clients => 4, published => 1,
			tables => [$event], script => "INSERT INTO event DEFAULT VALUES;\n"
		});
}

# Statements that create the table "part".  Each has a hundred partitions, to save commits.
sub partitions
{
	my ($count) = @_;
	my @creations = map { "CREATE TABLE part_$_ PARTITION OF part FOR VALUES IN ($_);" } 0 .. $count - 1;
	my @statements = ('CREATE TABLE part (k int, v int) PARTITION BY LIST (k)');
	push @statements, join(' ', splice(@creations, 0, 100)) while @creations;
	return @statements;
}

# PostgreSQL logs a whole page at its first change after a checkpoint.  The table has twice as many
# pages as a measurement has transactions, so about four in five of them are such a change.  On a
# large database that state lasts for minutes.
sub after_checkpoint
{
	my ($rows) = @_;
	return (
		tables => [
			'CREATE TABLE account (id int PRIMARY KEY, balance int, filler char(84)) WITH (fillfactor = 90)',
			"INSERT INTO account SELECT i, 0, '' FROM generate_series(1, $rows) AS i" ],
		after_checkpoint => ceil($rows / 2000),
		script => "\\set id random(1, $rows)\nUPDATE account SET balance = balance + 1 WHERE id = :id;\n");
}

# One field changes in a document of about 100 kB, which PostgreSQL stores compressed.
sub jsonb
{
	my ($documents) = @_;
	return (
		tables => [
			'CREATE TABLE cart (id int PRIMARY KEY, body jsonb)',
			"INSERT INTO cart SELECT id, jsonb_build_object('version', 0, 'items', jsonb_agg(
				jsonb_build_object('product', 'P-' || i, 'count', i % 7, 'price', 4.5, 'state', 'reserved')))
			 FROM generate_series(1, $documents) AS id, generate_series(1, 1000) AS i GROUP BY id" ],
		script => "\\set id random(1, $documents)\n\\set version random(1, 1000000)\n"
		  . "UPDATE cart SET body = jsonb_set(body, '{version}', to_jsonb(:version::int)) WHERE id = :id;\n");
}

# Texts of 100 words, from a vocabulary of 20,000.
sub full_text
{
	return (
		tables => [
			'CREATE TABLE article (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, body text)',
			"CREATE INDEX ON article USING gin (to_tsvector('english', body))" ],
		script => "INSERT INTO article (body) SELECT string_agg('word' || ceil(20000 * random()), ' ') "
		  . "FROM generate_series(1, 100);\n");
}

sub hnsw
{
	my $vector = 'array_agg(random())::vector FROM generate_series(1, 128)';
	return (
		extension => 'vector',
		tables => [
			'CREATE TABLE passage (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, embedding vector(128))',
			"INSERT INTO passage (embedding) SELECT (SELECT $vector WHERE i > 0) FROM generate_series(1, 2000) AS i",
			'CREATE INDEX ON passage USING hnsw (embedding vector_l2_ops)' ],
		script => "INSERT INTO passage (embedding) SELECT $vector;\n");
}

# The transaction of pgbench's tpcb-like.  The built-in script needs 100,000 accounts for each
# branch, which would take too long to load.
sub tpcb
{
	my ($accounts) = @_;
	my $branches = 20;
	my $tellers = 10 * $branches;
	return (
		tables => [
			'CREATE TABLE branch (bid int PRIMARY KEY, balance int, filler char(88))',
			'CREATE TABLE teller (tid int PRIMARY KEY, bid int, balance int, filler char(84))',
			'CREATE TABLE account (aid int PRIMARY KEY, bid int, balance int, filler char(84))',
			'CREATE TABLE history (tid int, bid int, aid int, delta int, mtime timestamp)',
			"INSERT INTO branch SELECT i, 0 FROM generate_series(1, $branches) AS i",
			"INSERT INTO teller SELECT i, i % $branches + 1, 0
			 FROM generate_series(1, $tellers) AS i",
			"INSERT INTO account SELECT i, i % $branches + 1, 0, ''
			 FROM generate_series(1, $accounts) AS i" ],
		script => <<"SCRIPT");
\\set aid random(1, $accounts)
\\set bid random(1, $branches)
\\set tid random(1, $tellers)
\\set delta random(-5000, 5000)
BEGIN;
UPDATE account SET balance = balance + :delta WHERE aid = :aid;
SELECT balance FROM account WHERE aid = :aid;
UPDATE teller SET balance = balance + :delta WHERE tid = :tid;
UPDATE branch SET balance = balance + :delta WHERE bid = :bid;
INSERT INTO history VALUES (:tid, :bid, :aid, :delta, CURRENT_TIMESTAMP);
END;
SCRIPT
}

# A schema as applications have it: a sequence, a second unique key, a foreign key, jsonb and
# several indexes.
sub order
{
	return (
		tables => [
			'CREATE TABLE purchase (
				id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
				public_id uuid NOT NULL UNIQUE, customer_id int NOT NULL, status text NOT NULL,
				placed timestamptz NOT NULL, details jsonb)',
			'CREATE INDEX ON purchase (customer_id, placed)',
			'CREATE INDEX ON purchase (status)',
			'CREATE INDEX ON purchase USING gin (details)',
			'CREATE TABLE purchase_line (
				purchase_id bigint REFERENCES purchase, line int, product_id int NOT NULL,
				amount numeric(10, 2) NOT NULL, PRIMARY KEY (purchase_id, line))',
			'CREATE INDEX ON purchase_line (product_id)' ],
		script => <<'SCRIPT');
\set customer random(1, 100000)
\set coupon random(1, 1000000000)
WITH placed AS (
	INSERT INTO purchase (public_id, customer_id, status, placed, details)
	VALUES (gen_random_uuid(), :customer, 'open', now(),
		jsonb_build_object('shipping', 'standard', 'coupon', :coupon::int,
			'session', gen_random_uuid()))
	RETURNING id)
INSERT INTO purchase_line
SELECT placed.id, line, ceil(100000 * random()), 2.5 * line
FROM placed CROSS JOIN generate_series(1, 8) AS line;
SCRIPT
}

# The table and the statements of sysbench's oltp_write_only.  Two clients that delete and insert
# the same row at once get a duplicate key, which sysbench ignores but pgbench does not.  So each
# client deletes only rows of its own residue class.
sub sysbench
{
	my ($rows) = @_;
	return (
		tables => [
			'CREATE TABLE sbtest (id int PRIMARY KEY, k int NOT NULL, c char(120) NOT NULL,
				pad char(60) NOT NULL)',
			'CREATE INDEX ON sbtest (k)',
			"INSERT INTO sbtest SELECT i, ceil($rows * random()),
				repeat(10000000000 + i || '-', 10), repeat(10000000000 + i || '-', 5)
			 FROM generate_series(1, $rows) AS i" ],
		script => <<"SCRIPT");
\\set indexed random(1, $rows)
\\set unindexed random(1, $rows)
\\set replaced :clients * random(0, $rows / :clients - 1) + :client_id + 1
\\set k random(1, $rows)
\\set digits random(10000000000, 99999999999)
BEGIN;
UPDATE sbtest SET k = k + 1 WHERE id = :indexed;
UPDATE sbtest SET c = repeat(:digits || '-', 10) WHERE id = :unindexed;
DELETE FROM sbtest WHERE id = :replaced;
INSERT INTO sbtest VALUES (:replaced, :k, repeat(:digits || '-', 10), repeat(:digits || '-', 5));
COMMIT;
SCRIPT
}

# A small column changes in a row that also has a large TOASTed value, which does not compress.
sub counter
{
	my ($documents) = @_;
	return (
		tables => [
			'CREATE TABLE document (id int PRIMARY KEY, views int NOT NULL, content text)',
			"INSERT INTO document SELECT id, 0, string_agg(md5(random()::text), '')
			 FROM generate_series(1, $documents) AS id, generate_series(1, 100000 / 32)
			 GROUP BY id" ],
		script => "\\set id random(1, $documents)\n"
		  . "UPDATE document SET views = views + 1 WHERE id = :id;\n");
}

# A small migration.  Servers without pg_quorum accept the setting as a placeholder.
sub ddl
{
	my ($confirm) = @_;
	return (
		tables => ['CREATE TABLE scratch ()'],
		script => <<"SCRIPT");
BEGIN;
SET LOCAL quorum.confirm_ddl = $confirm;
DROP TABLE scratch;
CREATE TABLE scratch (id int PRIMARY KEY, n int);
COMMIT;
SCRIPT
}

# One transaction of so many statements.
sub bulk_load
{
	my ($rows, $statements) = @_;
	my $each = $rows / $statements;
	my @inserts = map {
		sprintf("INSERT INTO reading SELECT i, i %% 1000, md5(i::text) FROM generate_series(%d, %d) AS i;\n",
			$_ * $each + 1, ($_ + 1) * $each)
	} 0 .. $statements - 1;
	return (
		tables => [
			'CREATE TABLE reading (id int PRIMARY KEY, sensor int, payload text)',
			'CREATE INDEX ON reading (sensor)' ],
		reset => 'TRUNCATE reading',
		rows => $rows,
		script => join('', "BEGIN;\n", @inserts, "COMMIT;\n"));
}

1;
