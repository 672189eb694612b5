# In a replicated database, a COMMIT that would leave a change on one node fails, however the change
# was made.  Ordinary work that stays on one node by its nature commits.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PowerLoss;
use QuorumCluster;
use SameDatabase;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2,
	conf => "quorum.election_timeout = '20s'\nmax_prepared_transactions = 1\nwal_level = logical");
my $leader = $cluster->wait_for_leader;
my ($replica) = $cluster->followers;
my $module = PowerLoss::build_module('bypass_triggers');
$cluster->replicate_database;
$leader->sql(join(';', map { "CREATE FUNCTION bypass_$_ RETURNS void AS '$module' LANGUAGE c" }
	  'insert(regclass, int)', 'delete(regclass, int)', 'truncate(regclass)', 'comment(regclass, text)',
	  'create_table(text)', 'create_schema(text)') . q{;
	CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 1), (2, 2);
	CREATE TABLE other (LIKE t INCLUDING ALL); CREATE TABLE empty (LIKE t INCLUDING ALL);
	CREATE UNLOGGED TABLE unlogged (LIKE t); CREATE SEQUENCE numbers});

# One session runs all cases, so a refusal must not leave any state behind.
my $session = WaitingSession->new($leader);

# The statements must succeed, and COMMIT must not.
sub refused_at_commit
{
	my ($statements, $sqlstate, $message, $end) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$session->run("BEGIN; $statements");
	$session->send($end // 'COMMIT');
	like($session->outcome . ' ' . $session->error, qr/^$sqlstate .*$message/s, "refused: $statements");
	return;
}

sub commits
{
	my ($statements) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$session->send($statements);
	is($session->outcome . join('', $session->error =~ /^.*(?:ERROR|WARNING):.*$/mg), '00000', "commits: $statements");
	return;
}

sub on_replica
{
	$cluster->wait_applied;
	return $replica->sql($_[0]);
}

# ---- writes past the triggers, by themselves and in every company that could hide them
my $change = 'UPDATE t SET v = v + 1 WHERE id = 2';
my @writes = (
	[ q{SELECT bypass_insert('t', 10)}, '55000', 'without being captured' ],
	[ q{SELECT bypass_delete('t', 1), bypass_insert('t', 10)}, '55000', 'without being captured' ],
	[ q{SELECT bypass_truncate('empty')}, '55000', 'without being captured' ],
	[ q{SELECT bypass_comment('t', 'lost')}, '0A000', 'system catalogs \(pg_description\)' ],
	[ q{SELECT bypass_create_table('lost')}, '0A000', 'system catalogs .*pg_class' ],
	[ q{SELECT bypass_create_schema('lost')}, '0A000', 'system catalogs .*pg_namespace' ],
	[ q{DELETE FROM information_schema.sql_parts}, '0A000', 'table information_schema.sql_parts.*keep_rows_local' ]);
foreach my $write (@writes)
{
	my ($statement, @error) = @$write;
	refused_at_commit($_, @error) foreach $statement,
	  "$change; $statement",
	  "SAVEPOINT a; SAVEPOINT b; $statement; RELEASE b",
	  "$statement; SAVEPOINT a; COMMENT ON TABLE other IS 'x'; CREATE TEMP TABLE scratch (); ROLLBACK TO a",
	  "SAVEPOINT a; SAVEPOINT b; COMMENT ON TABLE other IS 'x'; CREATE TABLE made (); RELEASE b; ROLLBACK TO a; $statement",
	  "$statement; COMMENT ON TABLE other IS 'x'; CREATE TEMP TABLE scratch (); ANALYZE other",
	  "$statement; TRUNCATE other",
	  "$change; SAVEPOINT a; TRUNCATE other; RELEASE a; $statement",
	  "$statement; SAVEPOINT a; DROP TABLE other; RELEASE a",
	  "$statement; INSERT INTO t VALUES (2, 0) ON CONFLICT (id) DO UPDATE SET v = 0";
	refused_at_commit($statement, '0A000', $error[0] eq '0A000' ? $error[1] : 'cannot PREPARE', q{PREPARE TRANSACTION 'later'});
	refused_at_commit("SET LOCAL track_counts = off; $statement", '55000', 'track_counts');
	refused_at_commit("SET LOCAL track_counts = off; $statement; SET LOCAL track_counts = on", '55000', 'track_counts');
	commits("BEGIN; $change; SAVEPOINT a; $statement; ROLLBACK TO a; COMMIT");
}
refused_at_commit(q{SELECT set_config('track_counts', 'off', true), bypass_insert('t', 10),
	set_config('track_counts', 'on', true)}, '55000', 'track_counts');
refused_at_commit(q{SET LOCAL track_counts = off;
	DELETE FROM information_schema.sql_parts WHERE set_config('track_counts', 'on', true) = 'on'}, '55000', 'track_counts');
refused_at_commit(q{INSERT INTO other SELECT 1, 1 FROM bypass_delete('t', 1), bypass_insert('t', 10)
	ON CONFLICT DO NOTHING}, '55000', 'without being captured');
refused_at_commit(q{COPY pg_description FROM PROGRAM 'echo 1,1,1,x' (FORMAT csv)}, '0A000', 'pg_description');
like($leader->query($_)->{stderr}, qr/0A000: cannot replicate/, "refused at once: $_")
  foreach 'CREATE FUNCTION pg_catalog.lost() RETURNS int RETURN 1', 'CREATE TABLE quorum.lost ()',
  q{SET allow_system_table_mods = on; UPDATE pg_proc SET procost = 7 WHERE proname = 'bypass_insert'};
is($leader->query(q{DO $$ BEGIN PERFORM bypass_comment('t', 'lost'); COMMIT; END $$})->{sqlstate}, '0A000',
	'refused in a procedure that commits');
is($replica->query(q{SELECT bypass_create_table('lost')})->{sqlstate}, '0A000', 'refused on a replica');

# ---- what is declared local, or is local by its nature
commits($_) foreach
  q{BEGIN; SET LOCAL track_counts = off; COMMIT; SET track_counts = off; BEGIN; SET track_counts = on; } . "$change; COMMIT",
  q{SELECT bypass_insert('unlogged', 1)},
  q{SET quorum.ddl = 'local'; CREATE TABLE own (LIKE t); CREATE SCHEMA mine CREATE TABLE t (a int, b int);
	SELECT bypass_comment('own', 'here'); RESET quorum.ddl},
  q{SELECT bypass_insert('own', 1), bypass_insert('mine.t', 1)},
  q{CREATE FUNCTION mine.f() RETURNS int RETURN 1; GRANT SELECT ON own TO PUBLIC; COMMENT ON TABLE own IS 'x'},
  q{CREATE INDEX CONCURRENTLY own_id ON own (id); DROP INDEX CONCURRENTLY own_id; DROP TABLE own; DROP SCHEMA mine CASCADE},
  q{BEGIN; CREATE TEMP TABLE gone (id serial PRIMARY KEY, v text) ON COMMIT DROP; INSERT INTO gone DEFAULT VALUES; COMMIT},
  q{CREATE TEMP TABLE emptied (LIKE t) ON COMMIT DELETE ROWS; SELECT bypass_insert('emptied', 1); TRUNCATE emptied},
  q{SELECT * INTO TEMP copied FROM t; CREATE INDEX ON copied (id); GRANT SELECT ON copied TO PUBLIC;
	CREATE TEMP VIEW seen AS TABLE t; CREATE FUNCTION pg_temp.f() RETURNS int RETURN 1;
	EXPLAIN ANALYZE CREATE TEMP TABLE explained AS TABLE t; DISCARD ALL},
  q{VACUUM (FULL, ANALYZE) t, pg_am; CLUSTER t USING t_pkey; REINDEX TABLE t; REINDEX TABLE CONCURRENTLY t; REINDEX TABLE pg_am},
  q{DO $$ BEGIN FOR i IN 1..2 LOOP CREATE TEMP TABLE step () ON COMMIT DROP; ANALYZE t; COMMIT; END LOOP; END $$},
  q{DO $$ BEGIN FOR i IN 1..4 LOOP BEGIN EXECUTE format('CREATE TEMP TABLE try%s ()', i); PERFORM 1 / (i % 2);
	EXCEPTION WHEN division_by_zero THEN NULL; END; END LOOP; END $$},
  q{SELECT pg_replication_origin_create('origin'); SELECT pg_replication_origin_drop('origin')},
  q{ALTER DATABASE template1 SET work_mem = '5MB'; COMMENT ON DATABASE template1 IS 'x'; GRANT TEMP ON DATABASE template1 TO quorum_admin;
	ALTER ROLE quorum_operator IN DATABASE template1 SET work_mem = '5MB'},
  q{GRANT CREATE ON TABLESPACE pg_default TO quorum_admin; COMMENT ON TABLESPACE pg_default IS 'x'},
  q{ALTER COLLATION "C" REFRESH VERSION; UPDATE pg_class SET reltuples = 5 WHERE relname = 't'},
  q{BEGIN; SELECT pg_replication_origin_create('prepared'); PREPARE TRANSACTION 'later'; COMMIT PREPARED 'later'};
ok($leader->query(q{BEGIN; SAVEPOINT a; NOTIFY undone; ROLLBACK TO a; PREPARE TRANSACTION 'later';
	NOTIFY sent; COMMIT PREPARED 'later'})->{ok}, 'a prepared transaction leaves no notification to the next one');
commits(q{SELECT pg_restore_relation_stats('schemaname', 'public', 'relname', 't', 'relpages', 9)})
  if $leader->sql('SHOW server_version_num') >= 180000;
is($replica->query(q{SET default_transaction_read_only = off; CREATE TEMP TABLE scratch AS TABLE t; VACUUM FULL t; ANALYZE t})->{stderr},
	'', 'maintenance and temporary tables on a replica');

# A query can create the temporary schema.  The open session has the first one.
is($leader->query(q{SET search_path = pg_temp; SELECT current_schema() LIKE 'pg_temp%'})->{rows}, 't',
	'current_schema() creates the temporary schema');

# ---- what is replicated
commits($_) foreach
  q{BEGIN; INSERT INTO other VALUES (1, 1); SAVEPOINT a; INSERT INTO other VALUES (2, 2); TRUNCATE other;
	INSERT INTO other VALUES (3, 3); SAVEPOINT b; TRUNCATE other; ROLLBACK TO b; RELEASE a; INSERT INTO other VALUES (4, 4); COMMIT},
  q{BEGIN; INSERT INTO empty VALUES (1, 1); SAVEPOINT a; DROP TABLE empty; RELEASE a; INSERT INTO other VALUES (5, 5); COMMIT},
  q{BEGIN; TRUNCATE unlogged; INSERT INTO unlogged VALUES (1, 1); ALTER TABLE unlogged SET LOGGED; COMMIT},
  q{SELECT setval('numbers', 500)};
is(on_replica(q{SELECT string_agg(id::text, ',' ORDER BY id) FROM other}), '3,4,5', 'TRUNCATE and DROP in savepoints');
is(on_replica('SELECT last_value FROM numbers'), 500, 'a COMMIT with only setval() is replicated');
commits(q{SELECT setval('numbers', 7)});
is(on_replica('SELECT last_value FROM numbers'), 7, 'and so is a lower value');

# ---- ON CONFLICT takes an insertion back: the first index holds it up until another session has the key
$leader->sql(q{CREATE FUNCTION pause(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
		IF current_setting('application_name') = 'paused' THEN PERFORM pg_advisory_xact_lock_shared(1); END IF; RETURN $1; END $$;
	CREATE TABLE raced (id int, v int) PARTITION BY LIST (id); CREATE TABLE raced_all PARTITION OF raced DEFAULT;
	CREATE INDEX ON raced (pause(v)); ALTER TABLE raced ADD PRIMARY KEY (id)});
my $rival = WaitingSession->new($leader);
$session->run(q{SET application_name = 'paused'});
my $id = 0;
foreach my $upsert ('INSERT INTO raced_all VALUES (%d, 1) ON CONFLICT DO NOTHING',
	'INSERT INTO raced VALUES (%d, 1) ON CONFLICT (id) DO UPDATE SET v = 3',
	'WITH late AS (INSERT INTO raced VALUES (%d, 1) ON CONFLICT DO NOTHING) UPDATE t SET v = 9')
{
	$rival->run('SELECT pg_advisory_lock(1)');
	$session->send(sprintf($upsert, ++$id));
	QuorumCluster::wait_until('the insertion to pause', sub { $rival->run(q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted}) });
	$rival->run("INSERT INTO raced VALUES ($id, 2); SELECT pg_advisory_unlock(1)");
	is($session->outcome, '00000', "commits after a lost race: $upsert");
}
is($session->run(q{SELECT pg_stat_force_next_flush(); SELECT pg_stat_get_tuples_deleted('raced_all'::regclass)}), "\n3",
	'each of them took an insertion back');
is(on_replica(q{SELECT string_agg(v::text, ',' ORDER BY id) FROM raced}), '2,3,2', 'and the replica has the rows');

# ---- a subscription truncates without a statement
$leader->sql('CREATE DATABASE source');
$leader->sql('CREATE TABLE other (id int PRIMARY KEY, v int); CREATE PUBLICATION feed FOR TABLE other', dbname => 'source');
$leader->sql(q{SELECT pg_create_logical_replication_slot('feed', 'pgoutput')}, dbname => 'source');
$session->run('SET client_min_messages = error') if $cluster->is_whole_server;    # it does not follow the leader there
commits(q{CREATE SUBSCRIPTION feed CONNECTION 'host=} . $leader->host . ' port=' . $leader->port
	  . q{ dbname=source' PUBLICATION feed WITH (create_slot = false, copy_data = false)});
$session->run('RESET client_min_messages');
$leader->sql('BEGIN; INSERT INTO other VALUES (6, 6); TRUNCATE other; INSERT INTO other VALUES (7, 7); COMMIT', dbname => 'source');
QuorumCluster::wait_until('the subscription', sub { on_replica(q{SELECT string_agg(id::text, ',') FROM other}) eq '7' });
commits('DROP SUBSCRIPTION feed');

$cluster->wait_applied;
SameDatabase::assert_same_rows('after all of it', $leader, $replica);
is($_->sql(q{SELECT to_regclass('lost'), to_regnamespace('lost'), obj_description('t'::regclass)}), '||',
	'no refused change is on ' . $_->name) foreach $leader, $replica;

# ---- a database that 1.1 replicated lacks this label, and only warns
$leader->sql(q{SET quorum.ddl = 'local'; DELETE FROM pg_seclabel WHERE label = 'complete'});
foreach my $statement (q{SELECT bypass_comment('t', 'stays')}, q{UPDATE pg_proc SET procost = 7 WHERE proname = 'pause'},
	'CREATE FUNCTION pg_catalog.stays() RETURNS int RETURN 1', 'DELETE FROM information_schema.sql_parts', 'SELECT lo_create(0)')
{
	my $result = $leader->query($statement);
	my $warnings = () = $result->{stderr} =~ /WARNING: .*cannot replicate/g;
	is("$result->{sqlstate}$warnings", '1', "commits with one warning: $statement");
}

$cluster->skip_final_comparison('the last changes have stayed on the leader');
done_testing();
