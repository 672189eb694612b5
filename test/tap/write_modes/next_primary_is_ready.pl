# After a failover the new primary has planner statistics and vacuumed tables, and its unlogged tables are empty.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use TransactionIds qw(switch_to);
use WaitingSession;

# Without autovacuum, all statistics on a replica come from the log.
my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader',
	conf => "quorum.election_timeout = '20s'\nautovacuum = off\nmax_prepared_transactions = 1");
my $first = $cluster->wait_for_leader;
my ($second) = $cluster->followers;
switch_to($cluster, $first);

my $analyzed = q{SELECT string_agg(DISTINCT tablename || CASE WHEN inherited THEN '*' ELSE '' END COLLATE "C", ' ')
	FROM pg_stats WHERE schemaname = 'public'};

# Also waits until the queue is empty, so that a table that must not be analyzed has had its chance.
sub analyzed_on
{
	my ($node) = @_;
	my $queue = $node->data_dir . '/pg_quorum/pgsql_tmp_journal/analyze';
	$cluster->wait_applied;
	QuorumCluster::wait_until('the queue of ANALYZE', sub {
		$node->sql(q{SELECT state FROM pg_stat_activity WHERE backend_type = 'quorum apply'}) eq 'idle' && !(() = glob("$queue/*")) });
	return $node->sql($analyzed);
}

# ---- statistics
$first->sql(q{CREATE TABLE parted (id int PRIMARY KEY, k int) PARTITION BY RANGE (id);
	CREATE TABLE part PARTITION OF parted DEFAULT; INSERT INTO parted SELECT i, i % 10 FROM generate_series(1, 100) AS i});
$first->sql('SELECT quorum.replicate_database()', timeout => 120);
is(analyzed_on($second), 'parted*', 'a partitioned table that arrives with the database is analyzed');

$first->sql(join(';', map { "CREATE TABLE $_ AS SELECT i % 10 AS a, i % 10 AS b FROM generate_series(1, 100) AS i" }
	  qw(plain vacuumed undone skipped failing)) . q{;
	CREATE ROLE visitor; CREATE STATISTICS both_columns (ndistinct) ON a, b FROM plain});
$first->sql('ANALYZE plain, parted; VACUUM (ANALYZE) vacuumed; VACUUM (ANALYZE false) skipped');
$first->sql(q{BEGIN; CREATE TABLE fresh AS TABLE plain; ANALYZE fresh; ALTER TABLE fresh RENAME TO renamed;
	SAVEPOINT a; ANALYZE undone; ROLLBACK TO a; COMMIT});
$first->sql(q{SET ROLE visitor; ANALYZE skipped; RESET ROLE; SET quorum.ddl = 'local'; ANALYZE skipped});
is(analyzed_on($second), 'part parted* plain renamed vacuumed', 'a replica analyzes what the primary has analyzed');
my $estimates = q{SELECT n_distinct FROM pg_stats_ext; SELECT n_distinct FROM pg_stats WHERE tablename = 'parted' AND attname = 'k'};
is($second->sql($estimates), $first->sql($estimates), 'and gets the same estimates, extended statistics included');

# The expression fails on the replica only.
$first->sql(sprintf(q{CREATE FUNCTION picky(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN $1 / (current_setting(''port'')::int - %d); END';
	CREATE STATISTICS of_picky ON picky(a) FROM failing; ANALYZE failing, undone}, $second->port));
is(analyzed_on($second), 'part parted* plain renamed undone vacuumed', 'a table that cannot be analyzed holds nothing up');

# The expression writes on the replica only.
$first->sql(sprintf(q{GRANT CREATE ON SCHEMA public TO visitor; SET ROLE visitor;
	CREATE TABLE trace (a int); CREATE TABLE traced AS SELECT 1 AS a;
	CREATE FUNCTION leave_trace() RETURNS void LANGUAGE plpgsql
		AS 'BEGIN INSERT INTO public.trace VALUES (1); EXCEPTION WHEN read_only_sql_transaction THEN END';
	CREATE FUNCTION tracing(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN PERFORM public.leave_trace() WHERE current_setting(''port'') = ''%d''; RETURN $1; END';
	CREATE STATISTICS of_tracing ON tracing(a) FROM traced; ANALYZE traced}, $second->port));
like(analyzed_on($second), qr/traced/, 'a replica evaluates an expression that tries to write');
is($second->sql('SELECT count(*) FROM trace'), 0, 'but read-only');

my $holder = WaitingSession->new($second);
$holder->run('BEGIN READ WRITE; ANALYZE skipped');
$first->sql('ANALYZE skipped; INSERT INTO skipped VALUES (0, 0)');
$cluster->wait_applied;
is($second->sql('SELECT count(*) FROM skipped'), 101, 'apply goes on while ANALYZE waits for a lock');
$second->restart;
$holder->finish;
like(analyzed_on($second), qr/skipped/, 'the request survives a restart');
is($second->query('ANALYZE plain')->{stderr}, '', 'ANALYZE works on a replica');

# ---- VACUUM
switch_to($cluster, $first);
my $vacuums = q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_stat_user_tables
	WHERE schemaname = 'public' AND vacuum_count > 0};

sub vacuumed_on
{
	my ($node, $expected, $name) = @_;
	my $found;
	QuorumCluster::wait_until($name, sub { ($found = $node->sql($vacuums)) eq $expected }, 60, sub { $found });
	return is($found, $expected, $name);
}
$first->sql(q{SET ROLE visitor; VACUUM undone; RESET ROLE; VACUUM FULL failing; VACUUM parted});
vacuumed_on($second, 'part skipped vacuumed', 'a replica vacuums what the primary has vacuumed');

# A cursor pins the page that the VACUUM has to freeze, so that it waits with its lock on the table.
if (QuorumCluster::is_long_run())
{
	$first->sql(q{CREATE TABLE pinned AS SELECT 1 AS a; CREATE TABLE later (a int)});
	$cluster->wait_applied;
	$second->sql('ALTER SYSTEM SET vacuum_freeze_min_age = 0; ALTER SYSTEM SET vacuum_freeze_table_age = 0');
	$second->reload;
	QuorumCluster::wait_until('the settings', sub { $second->sql('SHOW vacuum_freeze_table_age') eq '0' });
	my $wait_for_pin = sub {
		QuorumCluster::wait_until('VACUUM to wait for the pin', sub {
			$first->sql('VACUUM pinned');
			$second->sql(q{SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'vacuuming' AND wait_event = 'BufferPin'}) });
	};
	my $hold_up_vacuum = sub {
		$holder = WaitingSession->new($second);
		$holder->run('BEGIN; DECLARE pin CURSOR FOR TABLE pinned; FETCH pin');
		$wait_for_pin->();
	};
	$hold_up_vacuum->();
	$first->sql('INSERT INTO later VALUES (1); ANALYZE later');
	like(analyzed_on($second), qr/later/, 'ANALYZE does not wait for VACUUM');
	ok($second->query(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE INDEX own_index ON pinned (a)},
		timeout => 60)->{ok}, 'VACUUM gives way to local DDL');
	$wait_for_pin->();
	$first->sql('CREATE STATISTICS of_pinned ON (a + 1) FROM pinned; INSERT INTO pinned VALUES (2); VACUUM later');
	$cluster->wait_applied;
	is($second->sql('SELECT count(*) FROM pinned'), 2, 'VACUUM gives way to DDL that needs its lock');
	$holder->finish;
	vacuumed_on($second, 'later part pinned skipped vacuumed', 'and is done afterwards');

	$first->sql(q{CREATE TABLE large (id int PRIMARY KEY, n int, padding text);
		INSERT INTO large SELECT i, i, repeat('x', 1000) FROM generate_series(1, 10000) AS i;
		INSERT INTO pinned VALUES (3)}, timeout => 120);
	$cluster->wait_applied;
	$hold_up_vacuum->();
	$first->sql('CREATE UNIQUE INDEX ON large (n)', timeout => 120);
	$cluster->wait_applied;
	ok(QuorumCluster::wait_until('the build to wait for the cursor', sub {
		$second->sql(q{SELECT count(*) FROM pg_stat_activity WHERE query ^@ 'building index' AND wait_event = 'virtualxid'}) }),
		'an index build does not wait for VACUUM');
	switch_to($cluster, $second);
	is($second->sqlstate('INSERT INTO large VALUES (0, 0)'), '40001', 'the new primary lacks a unique index');
	ok(QuorumCluster::wait_until('the index', sub { $second->query('INSERT INTO large VALUES (0, 0)')->{ok} }, 60),
		'the cursor gives way to the index that a write needs');
	$holder->finish;
}

# ---- unlogged tables
switch_to($cluster, $first);
$first->sql(q{CREATE UNLOGGED TABLE login (token text PRIMARY KEY); INSERT INTO login VALUES ('old');
	CREATE UNLOGGED TABLE visit (token text REFERENCES login, page text);
	INSERT INTO visit SELECT 'old', string_agg(md5(i::text), '') FROM generate_series(1, 500) AS i;
	CREATE UNLOGGED TABLE kept (id int); SELECT quorum.keep_rows_local('kept'); INSERT INTO kept VALUES (1);
	ALTER TABLE plain SET UNLOGGED; DELETE FROM plain;
	SET quorum.ddl = 'local'; CREATE UNLOGGED TABLE own (id int); INSERT INTO own VALUES (1)});
$cluster->wait_applied;
$second->sql(q{SET default_transaction_read_only = off; INSERT INTO kept VALUES (2)});
like($second->query($_)->{stderr}, qr/25006: cannot use unlogged table "login" on a follower/, "a follower refuses $_")
  foreach 'SELECT count(*) FROM login', 'COPY login TO STDOUT', 'DO $$BEGIN PERFORM FROM login; END$$',
  q{SET quorum.read_consistency = 'local'; TABLE login}, q{BEGIN READ WRITE; INSERT INTO login VALUES ('new')};
command_like([ 'pg_dump', '--data-only', '-t', 'login', '-t', 'kept', '-d', $second->connstr('postgres') . ' application_name=pg_dump' ],
	qr/kept \(id\) FROM stdin;\n2\n.*login \(token\) FROM stdin;\n\\\./s, 'its dump lacks those rows, like that of a standby');
like($first->query(q{BEGIN; TABLE login; PREPARE TRANSACTION 'later'})->{stderr}, qr/0A000: cannot PREPARE .* "login"/,
	'no prepared transaction can keep a table from being emptied');

my $rows = q{SELECT (SELECT count(*) FROM login), (SELECT count(*) FROM visit), (SELECT count(*) FROM plain), (SELECT sum(id) FROM kept)};
$holder = WaitingSession->new($second);
$holder->run('BEGIN; LOCK plain IN ACCESS SHARE MODE');
switch_to($cluster, $second);
is($second->sql($rows), '0|0|0|2', 'the new primary has only the rows that were declared local, in spite of a reader');
QuorumCluster::wait_until('the former primary to empty its tables', sub { $first->sql(q{SELECT pg_relation_size('login') + pg_relation_size('visit')}) == 0 });
is($first->sql('TABLE own'), 1, 'a local table keeps its rows');

$second->sql(q{INSERT INTO login VALUES ('old')});
switch_to($cluster, $first);
is($first->sql($rows), '0|0|0|1', 'old rows do not come back with a former primary');

# The only voter is elected again after its restart.
$first->sql(q{INSERT INTO login VALUES ('old'); SELECT quorum.remove_node('} . $second->name . q{')});
$first->sql(q{INSERT INTO skipped VALUES (0, 0)});
$second->stop;
$first->restart;
QuorumCluster::wait_until('the primary to take writes', sub { $first->query('INSERT INTO skipped VALUES (0, 0)')->{ok} });
is($first->sql('TABLE login'), 'old', 'a clean restart without a failover keeps the rows');

done_testing();
