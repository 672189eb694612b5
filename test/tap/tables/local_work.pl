# Tier: extra; also pg18
# Beside marked tables, local work needs no quorum, and waits a second at most.  Code that reaches a marked table after all never reads
# stale rows.  The orphans of a local foreign key to a marked table are reported.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => 'max_connections = 50');
my $leader = $cluster->wait_for_leader;
$leader->sql(q{
	CREATE TABLE marked (id int PRIMARY KEY, n int NOT NULL, code numeric, name text, UNIQUE (code, name));
	INSERT INTO marked VALUES (1, 0, 1, 'a'), (2, 0, 2, 'b');
	SELECT quorum.replicate('marked')});
$cluster->wait_applied;
my ($node) = $cluster->followers;

my $one = 'SELECT n FROM marked WHERE id = 1';
$node->sql(qq{
	CREATE TABLE own (id serial PRIMARY KEY, n int);
	INSERT INTO own (n) VALUES (0);
	CREATE FUNCTION count_own() RETURNS bigint LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT count(*) FROM own); END';
	CREATE FUNCTION inlined(int) RETURNS int LANGUAGE sql STABLE AS 'SELECT \$1 + 1';
	CREATE FUNCTION perhaps(reads bool) RETURNS int LANGUAGE plpgsql AS 'BEGIN IF reads THEN RETURN ($one); END IF; RETURN -1; END';
	CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := count_own(); RETURN NEW; END';
	CREATE TABLE stamped (n int, m bigint DEFAULT count_own());
	CREATE TRIGGER stamp BEFORE INSERT ON stamped FOR EACH ROW EXECUTE FUNCTION stamp();
	CREATE PROCEDURE commits() LANGUAGE plpgsql AS 'BEGIN INSERT INTO own (n) VALUES (1); COMMIT; PERFORM count_own(); END';

	CREATE VIEW shown AS $one;
	CREATE FUNCTION stable_read() RETURNS int LANGUAGE plpgsql STABLE PARALLEL SAFE
		AS 'BEGIN PERFORM FROM own; RETURN (SELECT n FROM shown); END';
	CREATE FUNCTION calls_stable() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN stable_read(); END';
	CREATE VIEW through_stable AS SELECT stable_read() FROM own WHERE id = 1;
	CREATE FUNCTION reads_view() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN (TABLE through_stable); END';
	CREATE FUNCTION locks_first() RETURNS int LANGUAGE plpgsql AS 'BEGIN LOCK marked; RETURN ($one); END';
	CREATE FUNCTION is_taken(wanted int) RETURNS bool LANGUAGE plpgsql
		AS 'BEGIN INSERT INTO marked VALUES (wanted, 0); RETURN false; EXCEPTION WHEN unique_violation THEN RETURN true; END';
	CREATE EXTENSION tablefunc;
	CREATE TABLE checked (n int CHECK (n = stable_read()));
	CREATE TABLE copied (n int);
	CREATE FUNCTION copy_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO copied $one; RETURN NULL; END';
	CREATE TABLE deferring (n int);
	CREATE CONSTRAINT TRIGGER later AFTER INSERT ON deferring INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION copy_row();

	CREATE FUNCTION mislabeled(int) RETURNS int LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE AS 'BEGIN RETURN ($one); END';
	CREATE FUNCTION columns_of(wanted oid) RETURNS int LANGUAGE plpgsql IMMUTABLE
		AS 'BEGIN RETURN (SELECT relnatts FROM pg_class WHERE oid = wanted); END';
	CREATE FUNCTION operand(int) RETURNS int LANGUAGE plpgsql STABLE PARALLEL SAFE AS 'BEGIN RETURN stable_read(); END';
	CREATE OPERATOR ### (FUNCTION = operand, RIGHTARG = int);
	CREATE FUNCTION hidden() RETURNS int LANGUAGE plpgsql STABLE PARALLEL SAFE AS 'BEGIN RETURN ### 1; END'});

is($node->query('CREATE TABLE child (id int REFERENCES marked, note text)')->{stderr}, '', 'a local key draws no warning');
$node->sql('CREATE TABLE own_child (id int REFERENCES own)');

my $parallel = 'SET ' . (QuorumCluster::server_version() < 16 ? 'force_parallel_mode' : 'debug_parallel_query') . ' = on';
my $written = 0;

# The node lacks an acknowledged commit until resume(), so every read barrier waits.
sub fall_behind
{
	$cluster->wait_applied($node);

	# Stopped inside a transaction, the worker would block CREATE INDEX CONCURRENTLY.
	$node->stop_at_rest($node->worker_pid('apply'));
	$written++;
	$leader->sql("UPDATE marked SET n = $written WHERE id = 1; INSERT INTO marked VALUES (100 + $written, 0)");
	return;
}

sub resume { kill('CONT', $node->worker_pid('apply')); return; }

sub local_work_succeeds
{
	my ($state, @levels) = @_;
	my @statements = (
		'INSERT INTO stamped DEFAULT VALUES', 'SELECT count_own(), inlined(id) FROM own', 'INSERT INTO own_child VALUES (1)',
		q{DO 'BEGIN INSERT INTO stamped DEFAULT VALUES; END'}, q{COPY stamped (n) FROM '/dev/null'},
		'DECLARE c CURSOR WITH HOLD FOR SELECT count_own(); FETCH c; CLOSE c', 'PREPARE p AS SELECT count_own(); EXECUTE p; DEALLOCATE p',
		'CREATE TABLE scratch AS TABLE own; ALTER TABLE scratch ADD PRIMARY KEY (id), ADD m int DEFAULT count_own()',
		'ANALYZE scratch; REINDEX TABLE scratch; CLUSTER scratch USING scratch_pkey; TRUNCATE scratch; DROP TABLE scratch',
		q{CREATE TYPE mood AS ENUM ('a'); ALTER TYPE mood ADD VALUE 'b'; DROP TYPE mood; CREATE ROLE r; DROP ROLE r},
		q{SELECT pg_advisory_xact_lock(1), lo_unlink(lo_create(0))});
	my $alone = join('; ', @statements, 'CALL commits()', 'VACUUM', 'CREATE INDEX CONCURRENTLY i ON own (n); DROP INDEX CONCURRENTLY i');
	my $blocks = join('; ', map { "BEGIN; $_; COMMIT" } @statements);
	foreach my $level (@levels)
	{
		my $result = $node->query("SET default_transaction_isolation = '$level'; $alone; $blocks", timeout => 60);
		ok($result->{ok}, "$state: local work succeeds in $level") or diag($result->{stderr});
	}
	is($node->sql(q{UPDATE child SET note = 'x'; INSERT INTO child VALUES (NULL); SELECT perhaps(false)}, timeout => 60), -1,
		"$state: so does code that could reach a marked table, but does not");

	# The table's OID becomes a constant in the functions' plans; for those in SQL, from PostgreSQL 18 on.
	is($node->sql(q{SELECT columns_of(oid), obj_description(oid, 'pg_class'), quorum.table_shape(oid) ~ 'PRIMARY KEY'
			FROM pg_class WHERE relname = 'marked'}, timeout => 60), '4||t', "$state: so do functions that describe a marked table");
	return;
}

# Runs the statements on a node that lacks the last write until they wait.  Returns the last row, or the SQLSTATE.
sub run_behind
{
	my ($session, $sql, $migration) = @_;
	fall_behind();
	$leader->sql($migration) if defined $migration;
	$session->send($sql =~ s/WRITTEN/$written/gr);
	my $waits = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Extension' AND "
	  . $session->backend_pid . ' IN (pid, leader_pid)';
	QuorumCluster::wait_until('the session to wait', sub { $session->is_done || $node->sql($waits) > 0 });
	resume();
	my $sqlstate = $session->outcome;
	return $sqlstate eq '00000' ? (split /\n/, $session->output)[-2] : $sqlstate;
}

my $repeatable = 'BEGIN ISOLATION LEVEL REPEATABLE READ';

# ---- local_work_does_not_wait
$node->sql('INSERT INTO child VALUES (1)');
fall_behind();
local_work_succeeds('on a lagging node', 'read committed');
is($node->sql(q{SET default_transaction_isolation = 'repeatable read'; SELECT count(*) FROM quorum.status}, timeout => 60),
	1, 'on a lagging node: quorum.status answers at any isolation level');

# ---- local_work_under_a_fixed_snapshot_waits_a_second
$node->sql('ALTER FUNCTION count_own STABLE');
local_work_succeeds('on a lagging node, with a STABLE function', 'read committed', 'repeatable read', 'serializable');
my $began = time;
$node->sql("SELECT count_own(); $repeatable; COPY (TABLE own) TO STDOUT; COMMIT;" x 10, timeout => 60);
cmp_ok(time - $began, '<', 10, 'the waits of twenty statements do not add up');
$node->sql('ALTER FUNCTION count_own VOLATILE');
resume();

# ---- code_that_reaches_a_marked_table_sees_the_last_write
my $session = WaitingSession->new($node);
$session->run('SET default_transaction_deferrable = on');    # a busy machine may resume apply late
foreach my $sql (
	'SELECT perhaps(true) FROM own WHERE id = 1',
	'SELECT stable_read() FROM own WHERE id = 1',
	'SELECT calls_stable()',
	'SELECT reads_view()',
	'SELECT locks_first()',
	q{SELECT n FROM crosstab('SELECT id, 1, n FROM marked WHERE id = 1') AS (id int, n int)},
	'SELECT WRITTEN WHERE is_taken(100 + WRITTEN)',
	'INSERT INTO checked VALUES (WRITTEN) RETURNING n',
	'INSERT INTO child VALUES (100 + WRITTEN) RETURNING id - 100',
	'BEGIN; INSERT INTO deferring VALUES (1); COMMIT; SELECT max(n) FROM copied',
	'CREATE TABLE keyed AS SELECT 100 + WRITTEN AS id; ALTER TABLE keyed ADD FOREIGN KEY (id) REFERENCES marked; SELECT id - 100 FROM keyed',
	"$parallel; SELECT stable_read(); " . $parallel =~ s/on$/off/r,
	"$repeatable; SELECT perhaps(true); COMMIT",
	"$repeatable; INSERT INTO child VALUES (100 + WRITTEN) RETURNING id - 100; COMMIT",
	"PREPARE q AS $one; $repeatable; EXECUTE q; COMMIT",
	"$repeatable READ ONLY; SELECT count(*) FROM pg_class; $one; COMMIT",
	"$repeatable; SELECT pg_export_snapshot(); $one; COMMIT",
	"$repeatable; SELECT FROM stamped WHERE n = WRITTEN; $one; COMMIT",
	'SELECT hidden() FROM own WHERE id = 1')
{
	is(run_behind($session, $sql), $written, $sql) or diag($session->error);
}

$node->sql(q{CREATE FUNCTION has_default() RETURNS bool LANGUAGE plpgsql
	AS $$BEGIN RETURN EXISTS (SELECT FROM pg_attrdef WHERE adrelid = 'marked'::regclass); END$$});
is(run_behind($session, 'SELECT has_default()', 'ALTER TABLE marked ALTER n SET DEFAULT 0'), 't',
	'a VOLATILE function that looks a marked table up in the catalogs sees the last migration');

$session->run('BEGIN; DECLARE c CURSOR FOR SELECT stable_read()');
$leader->sql('UPDATE marked SET n = -1 WHERE id = 1');
is($session->run('FETCH c; COMMIT'), $written, 'a cursor keeps the moment of its DECLARE');

# ---- read_under_an_old_snapshot_fails
my $mislabeled = 'SELECT mislabeled(id) FROM own WHERE id = 1';
is(run_behind($session, $mislabeled), '40001', "an IMMUTABLE function gets no stale row, attempt $_") foreach 1, 2;
is($session->run($mislabeled), $written, 'a snapshot that lacks nothing is good enough');

# ---- work_that_stopped_waiting_is_never_stale
# A statement that names the marked table, or can take a new snapshot, sees the last write.  Any other fails.
$leader->sql(q{CREATE TABLE freed (id int PRIMARY KEY); INSERT INTO freed VALUES (1), (2), (3), (4); SELECT quorum.replicate('freed')});
my $started = "$repeatable; SELECT FROM own";
my @current = (
	"$repeatable; $one", "$repeatable; DECLARE c CURSOR FOR TABLE shown; FETCH c", "$repeatable; COPY (TABLE shown) TO STDOUT",
	"PREPARE q AS TABLE shown; $repeatable; EXECUTE q", "$repeatable DEFERRABLE; SELECT FROM own; $one",
	"PREPARE q AS TABLE shown; $repeatable; CREATE TEMP TABLE executed AS EXECUTE q; TABLE executed",
	"SET synchronize_seqscans = off; $repeatable READ ONLY; SELECT FROM own; $one",    # as pg_dump
	'SELECT perhaps(true) FROM own WHERE id = 1 AND first_own() = 1',
	'INSERT INTO child VALUES (100 + WRITTEN * first_own()) RETURNING id - 100',
	"$repeatable; INSERT INTO freed VALUES (1) RETURNING WRITTEN", "$started; INSERT INTO freed VALUES (2) RETURNING WRITTEN",
	"$started; SELECT WRITTEN WHERE takes(3)", 'SELECT WRITTEN WHERE first_own() = 1 AND takes(4)');
my @refused = (
	'SELECT stable_read()', 'SELECT calls_stable()', 'SELECT reads_view()', "$parallel; SELECT stable_read()",
	'INSERT INTO checked VALUES (WRITTEN - 1)', q{SELECT query_to_xml('TABLE shown', true, true, '')},
	'BEGIN; DECLARE c CURSOR WITH HOLD FOR SELECT stable_read(); COMMIT',
	"$started; TABLE shown", "$started; SELECT perhaps(true)", "$started; COPY marked TO STDOUT",
	"$started; DELETE FROM marked WHERE id = 1", "$started; INSERT INTO child VALUES (1)",
	"$repeatable; INSERT INTO deferring VALUES (1); COMMIT",
	q{SET default_transaction_isolation = 'repeatable read'; DO 'BEGIN COMMIT; PERFORM FROM own; PERFORM FROM marked; END'});
$node->sql(q{CREATE FUNCTION first_own() RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN (SELECT min(id) FROM own); END';
	CREATE FUNCTION takes(id int) RETURNS bool LANGUAGE plpgsql AS 'BEGIN INSERT INTO freed VALUES (id); RETURN true; END'});
my %sessions = map { $_ => WaitingSession->new($node) } @current, @refused;
fall_behind();
$leader->sql('DELETE FROM freed');

# After this wait has timed out, a session begins all local work at once.
$_->send('SELECT first_own()') foreach values %sessions;
$_->outcome foreach values %sessions;
$sessions{$_}->send(s/WRITTEN/$written/gr) foreach keys %sessions;
my $waiting = q{SELECT count(DISTINCT coalesce(leader_pid, pid)) FROM pg_stat_activity
	WHERE backend_type IN ('client backend', 'parallel worker') AND wait_event_type = 'Extension' AND application_name !~ 'quorum'
	AND query_start < now() - interval '1.5 s'};
QuorumCluster::wait_until('all to wait', sub { $node->sql($waiting) >= grep { !$_->is_done } values %sessions });
is($node->sql(q{SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE relation = 'shown'::regclass AND query ^@ 'COPY (TABLE shown)'}), 0, 'a COPY that waits for apply has no lock');
resume();
$_->outcome foreach values %sessions;
is((split /\n/, $sessions{$_}->output)[-2], $written, "waits: $_") or diag($sessions{$_}->error) foreach @current;
like($sessions{$_}->error, qr/40001: could not read: the snapshot/, "fails: $_") foreach @refused;
$_->finish foreach values %sessions;

# ---- an_index_build_that_stopped_waiting_may_hold_up_apply
$node->sql(q{CREATE FUNCTION slowly(id int) RETURNS int LANGUAGE plpgsql IMMUTABLE
	AS 'BEGIN PERFORM pg_sleep(4) WHERE id = 1; RETURN id; END'});
fall_behind();
$session->send("$repeatable NOT DEFERRABLE; CREATE INDEX ON marked (slowly(id))");
$node->poll_query_until('postgres', q{SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'}) or die 'no build';
resume();
is($session->outcome, '00000', 'the build is not taken for a reader that waits for apply') or diag($session->error);
$session->run('ROLLBACK');

# ---- pruning_and_filter_share_a_snapshot
$node->sql(qq{
	CREATE FUNCTION held_read() RETURNS int LANGUAGE plpgsql STABLE
		AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN ($one) % 2; END';
	CREATE TABLE parity (odd int) PARTITION BY LIST (odd);
	CREATE TABLE even PARTITION OF parity FOR VALUES IN (0);
	CREATE TABLE odd PARTITION OF parity FOR VALUES IN (1);
	INSERT INTO parity VALUES (0), (1)});
my $holder = WaitingSession->new($node);
my $before = $session->run('PREPARE pruned AS SELECT odd FROM parity WHERE odd = held_read(); EXECUTE pruned');
$holder->run('SELECT pg_advisory_lock(1)');
$session->send('EXECUTE pruned');
QuorumCluster::wait_until('pruning to begin', sub { $node->sql('SELECT count(*) FROM pg_locks WHERE NOT granted') > 0 });
$leader->sql('UPDATE marked SET n = n + 1 WHERE id = 1');
$holder->finish;
$session->outcome;
like($session->output, qr/\A$before\n/, 'a commit during partition pruning hides no row');
$session->finish;

# ---- orphans_are_reported_until_they_are_gone
my $problems = q{SELECT node_name, detail FROM quorum.problems WHERE problem = 'orphaned_rows'};
$node->sql(q{
	CREATE TABLE pair (name varchar(9), code int, FOREIGN KEY (name, code) REFERENCES marked (name, code)) PARTITION BY LIST (code);
	CREATE TABLE pair_rest PARTITION OF pair DEFAULT;
	INSERT INTO pair VALUES ('a', 1), ('b', 2), (NULL, 7)});
$node->sql('SET session_replication_role = replica; DELETE FROM marked WHERE id = 2');
ok($leader->poll_query_until('postgres', "SELECT node_name, detail ~ '^pair_name_code_fkey on public.pair_rest: SELECT' FROM ($problems) p",
		$node->name . '|t'), 'the server that has deleted reports the key that has orphans, and no other');
$node->refuses('their key', q{INSERT INTO marked (id, name, code) VALUES (2, 'b', 2)}, '23503', qr/orphaned rows/);
$node->sql('DELETE FROM pair WHERE code = 2');
ok($leader->poll_query_until('postgres', "SELECT NOT EXISTS ($problems)"), 'the report ends when they are gone');

# ---- local_work_needs_no_quorum
$_->stop('immediate') foreach grep { $_ != $node } $cluster->nodes;
QuorumCluster::wait_until('reads to fail', sub { !$node->query($one)->{ok} });
$node->sql('ALTER FUNCTION count_own STABLE');
local_work_succeeds('without a quorum', 'read committed', 'repeatable read', 'serializable');
is($node->sql("$repeatable; SELECT perhaps(false); COMMIT"), -1, 'without a quorum: code that could read goes on');
foreach my $sql (
	'SELECT perhaps(true)', 'SELECT stable_read()', 'SELECT hidden()', "$parallel; SELECT stable_read()",
	'INSERT INTO child VALUES (1)', 'INSERT INTO deferring VALUES (1)', "DO 'BEGIN PERFORM FROM marked; END'",
	q{DO 'BEGIN COPY marked TO ''/dev/null''; END'}, "$repeatable; SELECT FROM own; $one", "$repeatable; SELECT perhaps(true)",
	'INSERT INTO marked VALUES (1, 0)', q{SELECT quorum.get('key')})
{
	is($node->sqlstate($sql), '25006', "without a quorum: $sql");
}

done_testing();
