# Tier: extra
# What is new in PostgreSQL 19, in a cluster that replicates the whole server.
# postgresql_19_tables.pl has marked tables, and ddl_between_major_versions.pl older members.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use Publisher;
use QuorumCluster;
use Test::More;
use WaitingSession;

plan(skip_all => 'needs PostgreSQL 19') if `postgres --version` =~ /\) 1[5-8]\D/;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'server',
	conf => $Publisher::SUBSCRIBER_CONF . "wal_level = replica\nquorum.election_timeout = 10s");
my $leader = $cluster->wait_for_leader;
my ($follower, $third) = $cluster->followers;

sub wait_for
{
	my ($node, $query, $expected, @options) = @_;
	return QuorumCluster::wait_until("\"$query\" to return $expected", sub { $node->sql($query, @options) eq $expected },
		120, sub { $node->sql($query, @options) });
}

# ---- DDL

# Each is a name, a script, a query and its result on all nodes.
my @cases = (
	[ 'GRANTED BY', q{
		CREATE ROLE lender; CREATE ROLE borrower; CREATE ROLE visitor;
		CREATE TABLE lent (); GRANT SELECT, INSERT ON lent TO lender WITH GRANT OPTION;
		GRANT SELECT, INSERT ON lent TO borrower GRANTED BY lender; GRANT INSERT ON lent TO borrower;
		REVOKE INSERT ON lent FROM borrower GRANTED BY lender},
		q{SELECT string_agg(concat_ws(' ', privilege_type, grantor = 'lender'::regrole), ', ' ORDER BY privilege_type)
			FROM pg_class, aclexplode(relacl) WHERE relname = 'lent' AND grantee = 'borrower'::regrole}, 'INSERT f, SELECT t' ],
	[ 'CREATE SCHEMA with a forward reference and GRANTED BY', q{
		GRANT USAGE ON SCHEMA public TO lender;
		CREATE SCHEMA ahead CREATE TABLE a (b_id int REFERENCES b) CREATE TABLE b (id int PRIMARY KEY)
			GRANT SELECT ON public.lent TO visitor GRANTED BY lender},
		q{SELECT (SELECT confrelid::regclass FROM pg_constraint WHERE conrelid = 'ahead.a'::regclass), grantor::regrole
			FROM pg_class, aclexplode(relacl) WHERE relname = 'lent' AND grantee = 'visitor'::regrole}, 'ahead.b|lender' ],
	[ 'EXCEPT and ALL SEQUENCES', q{
		CREATE PUBLICATION most FOR ALL SEQUENCES, ALL TABLES EXCEPT (TABLE lent);
		CREATE PUBLICATION changed; ALTER PUBLICATION changed SET ALL SEQUENCES;
		ALTER PUBLICATION changed SET ALL TABLES EXCEPT (TABLE ahead.a); ALTER PUBLICATION changed SET ALL TABLES EXCEPT (TABLE ahead.b)},
		q{SELECT pubname, puballsequences, prrelid::regclass, prexcept FROM pg_publication AS p
			JOIN pg_publication_rel ON prpubid = p.oid ORDER BY 1}, "changed|f|ahead.b|t\nmost|t|lent|t" ],
	[ 'the connection function of a wrapper', q{
		CREATE EXTENSION postgres_fdw; CREATE FOREIGN DATA WRAPPER wrapper;
		ALTER FOREIGN DATA WRAPPER wrapper CONNECTION postgres_fdw_connection},
		q{SELECT fdwconnection::regproc FROM pg_foreign_data_wrapper WHERE fdwname = 'wrapper'}, 'postgres_fdw_connection' ],
	[ 'the support function of an aggregate',
		q{CREATE AGGREGATE tally(*) (SFUNC = int8inc, STYPE = int8, INITCOND = 0, SSPACE = -1, SUPPORT = int8inc_support)},
		q{SELECT prosupport FROM pg_proc WHERE proname = 'tally'}, 'int8inc_support' ],
	[ 'ENFORCED, and new uses of virtual columns', q{
		CREATE TABLE base (a int CONSTRAINT positive CHECK (a > 0) NOT ENFORCED, b int GENERATED ALWAYS AS (a * 2) CHECK (b < 99));
		CREATE TABLE heir () INHERITS (base); INSERT INTO heir VALUES (3);
		ALTER TABLE base ALTER CONSTRAINT positive ENFORCED; ALTER TABLE base ALTER b SET EXPRESSION AS (a * 3);
		CREATE STATISTICS of_b ON b FROM base; CREATE STATISTICS of_both (ndistinct) ON a, (a + 1) FROM heir},
		q{SELECT b, conenforced, convalidated FROM heir, pg_constraint WHERE conname = 'positive' AND conrelid = heir.tableoid}, '9|t|t' ],
	[ 'the constructors of a range type', q{CREATE TYPE span AS RANGE (subtype = oid8); CREATE TABLE spans AS SELECT span('1', '5')},
		q{SELECT span, rngconstruct2::regprocedure FROM spans, pg_range WHERE rngtypid = 'span'::regtype}, '[1,5)|span(oid8,oid8)' ],
	[ 'an empty list as a setting, and IGNORE NULLS', q{
		CREATE FUNCTION bare() RETURNS int SET search_path = NULL RETURN 1;
		CREATE VIEW earlier AS SELECT lag(n) IGNORE NULLS OVER () FROM (VALUES (1), (NULL), (3)) AS v (n)},
		q{SELECT proconfig, (SELECT sum(lag) FROM earlier) FROM pg_proc WHERE proname = 'bare'}, '{search_path=}|2' ]);

foreach my $case (@cases)
{
	my ($name, $script, $query, $expected) = @$case;
	$leader->sql($script);
	$cluster->all_show($query, $expected, $name);
}

# ---- the comparison of definitions knows the new columns, and a resync restores them

$follower->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
	UPDATE pg_publication SET puballsequences = false; UPDATE pg_publication_rel SET prrelid = 'base'::regclass WHERE prrelid = 'lent'::regclass;
	UPDATE pg_foreign_data_wrapper SET fdwconnection = 0 WHERE fdwname = 'wrapper'; UPDATE pg_proc SET prosupport = 0 WHERE proname = 'tally'});
my $differences = q{SELECT string_agg(DISTINCT property, ', ' ORDER BY property) FROM quorum.verify_schema() WHERE outcome <> 'equal'};
is($leader->sql($differences), 'all sequences, connection function, excludes public.base, excludes public.lent, support function',
	'differences in the new columns are found');
$follower->sql('SELECT quorum.resync()', timeout => 180);
wait_for($leader, $differences, '');
is($follower->sql($_->[2]), $_->[3], "after a resync: $_->[0]") foreach @cases;

# ---- statements and functions that stay on their node

foreach my $node ($leader, $follower)
{
	my $lsn = $node->sql('CHECKPOINT (MODE FAST, FLUSH_UNLOGGED); SELECT pg_current_wal_flush_lsn()');
	is($node->sql("BEGIN ISOLATION LEVEL REPEATABLE READ; WAIT FOR LSN '$lsn' WITH (MODE 'primary_flush'); COMMIT"), 'success',
		'WAIT concerns the WAL of ' . $node->name);
}
$follower->refuses('a follower does not pretend to have replayed an LSN', q{WAIT FOR LSN '0/1'}, '55000', qr/recovery is not in progress/);
is($leader->sql(q{SELECT pg_restore_extended_stats('schemaname', 'public', 'relname', 'heir', 'statistics_schemaname', 'public',
		'statistics_name', 'of_both', 'inherited', false, 'n_distinct', '[{"attributes": [1, -1], "ndistinct": 4}]'::pg_ndistinct)}),
	't', 'extended statistics can be restored');
$leader->refuses('regdatabase cannot be stored', q{CREATE TABLE places (d regdatabase); INSERT INTO places VALUES ('postgres')},
	'0A000', qr/Use type text/);

# ---- COPY TO reads partitions after the read barrier

$leader->sql('CREATE TABLE whole (id int PRIMARY KEY) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF whole DEFAULT');
my $reader = WaitingSession->new($follower);
$follower->without_apply(sub {
	$leader->sql('INSERT INTO whole VALUES (1)');
	$reader->send('COPY whole TO STDOUT (FORMAT json)');
	$reader->wait_until_waiting_or_done;
});
$reader->outcome;
like($reader->output, qr/^\{"id":1\}$/m, 'COPY of a partitioned table has the latest commit');
$reader->finish;
is($leader->sql('INSERT INTO whole VALUES (1), (2) ON CONFLICT (id) DO SELECT FOR UPDATE RETURNING id'), "1\n2", 'DO SELECT');
$cluster->all_show('SELECT sum(id) FROM whole', 3, 'replicates the rows that it inserts');

# ---- REPACK

# The index holds up a session named "repack" while the file "hold" exists.  REPACK has copied the rows by then.
$leader->sql(q{
	CREATE FUNCTION held(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN
		WHILE current_setting('application_name') = 'repack' AND (pg_stat_file('hold', true)).size IS NOT NULL LOOP
			PERFORM pg_sleep(0.02);
		END LOOP;
		RETURN n;
	END $$;
	CREATE TABLE packed (id int PRIMARY KEY, n int, long text); ALTER TABLE packed ALTER long SET STORAGE EXTERNAL;
	CREATE INDEX by_n ON packed (held(n));
	INSERT INTO packed SELECT i, i, repeat('x', 3000) FROM generate_series(1, 100) AS i});
my $round = 0;
foreach my $node ($leader, $follower)
{
	my $session = WaitingSession->new($node);
	my $file = $node->sql(q{SELECT pg_relation_filenode('packed')});
	$round++;
	append_to_file($node->data_dir . '/hold', '');
	$session->send(q{SET application_name = 'repack'; REPACK (CONCURRENTLY) packed});
	wait_for($node, q{SELECT wait_event FROM pg_stat_activity WHERE application_name = 'repack'}, 'PgSleep');
	$leader->sql("UPDATE packed SET n = n + 1 WHERE id <= 50; DELETE FROM packed WHERE id = 90 + $round;
		INSERT INTO packed VALUES (100 + $round, 0, repeat('y', 4000))");
	$cluster->wait_applied;
	unlink($node->data_dir . '/hold');
	is($session->outcome, '00000', 'REPACK (CONCURRENTLY) beside writes, on ' . $node->name) or diag($session->error);
	isnt($node->sql(q{SELECT pg_relation_filenode('packed')}), $file, 'has rewritten the table');
	$session->finish;
}
$leader->sql('UPDATE packed SET n = n + 1 WHERE id = 1');
$cluster->all_show('SELECT count(*), sum(n), sum(length(long)) FROM packed', '100|4968|302000', 'no change is lost');

$leader->sql('ALTER TABLE packed SET (autovacuum_enabled = off, autovacuum_parallel_workers = 1)');
foreach my $case ([ 'REPACK (ANALYZE)', 'by_n' ], [ 'REPACK (CONCURRENTLY)', 'packed_pkey' ])
{
	$leader->sql("$case->[0] packed USING INDEX $case->[1]", timeout => 120);
	$cluster->all_show(q{SELECT indexrelid::regclass FROM pg_index WHERE indrelid = 'packed'::regclass AND indisclustered}, $case->[1],
		"$case->[0] marks the index on all nodes");
}
wait_for($third, q{SELECT analyze_count > 0 FROM pg_stat_user_tables WHERE relname = 'packed'}, 't');
pass('the other nodes repeat its ANALYZE');
ok($_->query('REPACK whole; REPACK USING INDEX; VACUUM FULL packed', timeout => 120)->{ok}, 'the other forms work on ' . $_->name)
  foreach $leader, $follower;
$leader->refuses('the tables of the extension are not repacked concurrently', 'REPACK (CONCURRENTLY) quorum.replicated_table',
	'0A000', qr/would see an empty table/);

# ---- subscriptions, which follow the leader in quorum.database

my @home = (dbname => $WholeServer::HOME);
my $publisher = Publisher->new;
my $conninfo = $publisher->conninfo;
$publisher->sql(q{CREATE TABLE feed (n bigint); INSERT INTO feed VALUES (1); SELECT setval('numbers', 5000);
	CREATE PUBLICATION feed FOR TABLE feed; CREATE PUBLICATION numbers FOR ALL SEQUENCES});
$leader->sql(qq{CREATE TABLE feed (n bigint); CREATE SEQUENCE numbers;
	CREATE SUBSCRIPTION s CONNECTION '$conninfo' PUBLICATION feed, numbers
		WITH (retain_dead_tuples = true, max_retention_duration = 1000, wal_receiver_timeout = '7min')}, @home);
my $syncing = 'SELECT tables, tables_syncing FROM quorum.subscriptions';
wait_for($leader, $syncing, '2|0', @home);
is($leader->sql('SELECT last_value FROM numbers', @home), 5000, 'a subscription with sequences follows the leader');

$publisher->sql(q{SELECT setval('numbers', 70)});
$leader->sql('ALTER SUBSCRIPTION s REFRESH SEQUENCES', @home);
wait_for($leader, $syncing, '2|0', @home);
$leader = $cluster->switch_over($follower);
$publisher->sql('INSERT INTO feed VALUES (2)');
wait_for($leader, 'SELECT count(*), sum(n) FROM feed', '2|3', @home);
is($leader->sql(q{SELECT nextval('numbers')}, @home), 71, 'the next leader has the sequence, which has moved backward');
is($leader->sql('SELECT subretaindeadtuples, submaxretention, subwalrcvtimeout FROM pg_subscription', @home), 't|1000|7min',
	'and the new options');

my $options = join(', ', map { /(\w+)='?([^']*)/ ? "$1 '$2'" : () } grep { /^(?:host|port|dbname)=/ } split(' ', $conninfo));
$leader->sql(qq{CREATE EXTENSION postgres_fdw; CREATE SERVER source FOREIGN DATA WRAPPER postgres_fdw OPTIONS ($options);
	CREATE USER MAPPING FOR PUBLIC SERVER source OPTIONS (user 'feeder', password '$Publisher::PASSWORD')}, @home);
like($leader->query('ALTER SUBSCRIPTION s SERVER source', @home)->{stderr}, qr/0A000: .*follows the leader.*foreign server/,
	'it cannot change to a foreign server');
like($leader->query('CREATE SUBSCRIPTION own SERVER source PUBLICATION feed WITH (copy_data = false)', @home)->{stderr},
	qr/\A.*WARNING: .*"own" does not follow the leader/s, 'a new subscription with a server stays on its node');
is($leader->sql(q{SELECT count(*) FROM quorum.unreplicated_objects WHERE kind = 'subscription'}, @home), 1, 'and is listed as local');
$leader->sql('DROP SUBSCRIPTION own; DROP SUBSCRIPTION s', @home);

done_testing();
