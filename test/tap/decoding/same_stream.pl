# Every node decodes an entry alike, whether it wrote the entry or applied it, in both write modes.
# The expected changes are those that PostgreSQL alone would show.
# test/tap/decoding/same_stream_rare_paths.pl adds repairs, extensions, subscriptions and abandoned commits.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use IPC::Run;
use NodeStreams;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

ClusterSlots::skip_all_if_unsupported();

my $cluster = QuorumCluster->new(nodes => 3, conf => q{
	wal_level = logical
	quorum.cluster_slots = on
	quorum.election_timeout = '10s'
	quorum.check_interval = 0
	quorum.log_level = log
	max_worker_processes = 16
	logical_decoding_work_mem = 64kB
	wal_writer_delay = 5ms
	wal_sender_timeout = 0
	fsync = off});
my $leader = $cluster->wait_for_leader;
my ($follower, $parallel) = $cluster->followers;
my $writer = $leader;

$parallel->append_conf('postgresql.conf', 'quorum.min_parallel_apply_backlog = 0');
$parallel->reload;
wait_for_anchors($cluster);
$leader->sql(q{SELECT quorum.set_writes('leader')});
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
$leader->sql('CREATE ROLE nobody_special');

my $streams = NodeStreams->new($cluster);
my $schema;

sub decodes
{
	my ($name, $sql, @expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	ref $sql ? $sql->() : $writer->sql("SET search_path = $schema; $sql", timeout => 120);
	return $streams->are($writer, "$schema: $name", @expected);
}

sub rows
{
	decodes('plain DDL', q{
		BEGIN;
		CREATE TABLE t (id int PRIMARY KEY, v int);
		CREATE TABLE keyless (v int);
		CREATE TABLE audit (what text);
		CREATE TABLE wide (id int PRIMARY KEY, v int, body text, twice int GENERATED ALWAYS AS (2 * v) STORED);
		ALTER TABLE wide ALTER body SET STORAGE EXTERNAL;
		CREATE TABLE child (id int PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE);
		CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id);
		CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10);
		CREATE TABLE p2 PARTITION OF p DEFAULT;
		CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
			AS 'BEGIN INSERT INTO audit VALUES (TG_WHEN); RETURN NULL; END';
		COMMIT});
	decodes('INSERT, UPDATE and DELETE', q{
		INSERT INTO t VALUES (1, 1), (2, 2); UPDATE t SET v = 5 WHERE id = 1; UPDATE t SET v = v WHERE id = 1;
		UPDATE t SET id = 3 WHERE id = 2; DELETE FROM t WHERE id = 3},
		[ 't: INSERT: id:1 v:1', 't: INSERT: id:2 v:2' ], 't: UPDATE: id:1 v:5', 't: UPDATE: id:1 v:5',
		't: UPDATE: old-key: id:2 new-tuple: id:3 v:2', 't: DELETE: id:3');
	decodes('ON CONFLICT, MERGE and WITH', q{
		INSERT INTO t VALUES (1, 0), (2, 0) ON CONFLICT (id) DO UPDATE SET v = 9;
		MERGE INTO t USING (VALUES (2), (4)) AS s (id) ON t.id = s.id AND s.id = 2
			WHEN MATCHED THEN UPDATE SET v = 7 WHEN NOT MATCHED THEN DO NOTHING;
		WITH gone AS (DELETE FROM t WHERE id = 2 RETURNING v) INSERT INTO keyless SELECT v FROM gone},
		[ 't: UPDATE: id:1 v:9', 't: INSERT: id:2 v:0' ], 't: UPDATE: id:2 v:7',
		[ 't: DELETE: id:2', 'keyless: INSERT: v:7' ]);
	decodes('unchanged columns, large and small', q{
		INSERT INTO wide VALUES (1, 1, repeat('x', 9000)); UPDATE wide SET v = 2;
		UPDATE wide SET body = repeat('x', 9000); UPDATE wide SET body = 'short'},
		q{wide: INSERT: id:1 v:1 body:'x...' twice:2}, 'wide: UPDATE: id:1 v:2 body:unchanged-toast-datum twice:4',
		q{wide: UPDATE: id:1 v:2 body:'x...' twice:4}, q{wide: UPDATE: id:1 v:2 body:'short' twice:4});
	decodes('REPLICA IDENTITY FULL', q{
		ALTER TABLE keyless REPLICA IDENTITY FULL; UPDATE keyless SET v = 8; DELETE FROM keyless;
		ALTER TABLE wide REPLICA IDENTITY FULL; UPDATE wide SET v = 3},
		'keyless: UPDATE: old-key: v:7 new-tuple: v:8', 'keyless: DELETE: v:8',
		q{wide: UPDATE: old-key: id:1 v:2 body:'short' twice:4 new-tuple: id:1 v:3 body:'short' twice:6});
	decodes('a cascading DELETE', q{BEGIN; INSERT INTO child VALUES (1, 1); DELETE FROM t; COMMIT},
		[ 'child: INSERT: id:1 t:1', 't: DELETE: id:1', 'child: DELETE: id:1' ]);
	decodes('a row moves between partitions', q{INSERT INTO p VALUES (1); UPDATE p SET id = 20},
		'p1: INSERT: id:1', [ 'p1: DELETE: id:1', 'p2: INSERT: id:20' ]);
	decodes('savepoints', q{
		BEGIN; INSERT INTO t VALUES (1, 1); SAVEPOINT a; INSERT INTO t VALUES (2, 2); TRUNCATE keyless;
		CREATE TABLE never AS SELECT 1 AS v; SELECT pg_logical_emit_message(true, 'app', 'never');
		ROLLBACK TO a; INSERT INTO t VALUES (3, 3); COMMIT;
		BEGIN; DELETE FROM t; ROLLBACK},
		[ 't: INSERT: id:1 v:1', 't: INSERT: id:3 v:3' ]);
	decodes('COPY, which others apply as a multi-row insert',
		"COPY keyless FROM STDIN;\n" . join('', map { "$_\n" } 1 .. 40) . '\.',
		[ map { "keyless: INSERT: v:$_" } 1 .. 40 ]);
	decodes('a transaction that is streamed in chunks', q{
		BEGIN; INSERT INTO audit SELECT i || repeat('y', 1500) FROM generate_series(1, 400) i;
		SELECT pg_logical_emit_message(true, 'app', repeat('z', 400000)); TRUNCATE audit; COMMIT},
		[ (map { "audit: INSERT: what:'${_}y...'" } 1 .. 400), 'message app content:z...', 'audit: TRUNCATE: (no-flags)' ]);
	decodes('local tables, large objects, sequences and locks are left out', q{
		SET quorum.ddl = local; CREATE TABLE mine AS SELECT 1 AS v; RESET quorum.ddl;
		BEGIN; INSERT INTO mine VALUES (2); SELECT lo_from_bytea(0, 'abc'); TRUNCATE mine, audit; COMMIT;
		CREATE SEQUENCE numbers; SELECT setval('numbers', 100); SELECT quorum.try_lock('some lock')},
		'audit: TRUNCATE: (no-flags)');
	return;
}

sub truncations
{
	decodes('TRUNCATE and its options', q{
		TRUNCATE keyless; TRUNCATE keyless RESTART IDENTITY; TRUNCATE t CASCADE;
		BEGIN; TRUNCATE keyless; TRUNCATE wide, audit; COMMIT},
		'keyless: TRUNCATE: (no-flags)', 'keyless: TRUNCATE: restart_seqs', 't, child: TRUNCATE: cascade',
		[ 'keyless: TRUNCATE: (no-flags)', 'wide, audit: TRUNCATE: (no-flags)' ]);
	decodes('TRUNCATE of partitions', q{TRUNCATE p; TRUNCATE p1, p2},
		'p, p1, p2: TRUNCATE: (no-flags)', 'p1, p2: TRUNCATE: (no-flags)');
	decodes('TRUNCATE between the rows of its triggers', q{
		BEGIN;
		CREATE TRIGGER first BEFORE TRUNCATE ON t EXECUTE FUNCTION note();
		CREATE TRIGGER last AFTER TRUNCATE ON t EXECUTE FUNCTION note();
		CREATE FUNCTION refill() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
			BEGIN INSERT INTO t VALUES (0, 0); RAISE 'undone'; EXCEPTION WHEN raise_exception THEN END;
			INSERT INTO t VALUES (1, 1); RETURN NULL; END$$;
		CREATE TRIGGER again AFTER TRUNCATE ON t EXECUTE FUNCTION refill();
		COMMIT;
		TRUNCATE t, child},
		[ q{audit: INSERT: what:'BEFORE'}, 't, child: TRUNCATE: (no-flags)', 't: INSERT: id:1 v:1', q{audit: INSERT: what:'AFTER'} ]);
	return;
}

sub migrations
{
	decodes('rewrites show no rows, but the changes around them do', q{
		ALTER TABLE t ALTER v TYPE bigint;
		BEGIN; INSERT INTO keyless SELECT generate_series(1, 30); ALTER TABLE keyless ADD r float DEFAULT random();
		ALTER TABLE keyless DROP r; INSERT INTO keyless VALUES (31); COMMIT;
		VACUUM FULL t},
		[ map { "keyless: INSERT: v:$_" } 1 .. 31 ]);
	decodes('CREATE TABLE AS and SELECT INTO', q{
		CREATE TABLE made AS SELECT generate_series(1, 2) AS v; SELECT 3 AS v INTO selected;
		BEGIN; CREATE TABLE brief AS SELECT 4 AS v; UPDATE brief SET v = 5; DROP TABLE brief; COMMIT;
		CREATE UNLOGGED TABLE scratch AS SELECT 6 AS v},
		[ 'made: INSERT: v:1', 'made: INSERT: v:2' ], 'selected: INSERT: v:3', [ 'brief: INSERT: v:4', 'brief: UPDATE: v:5' ]);
	decodes('SET LOGGED', q{ALTER TABLE scratch SET LOGGED; INSERT INTO scratch VALUES (7)}, 'scratch: INSERT: v:7');
	decodes('materialized views', q{
		CREATE MATERIALIZED VIEW seen AS SELECT v FROM made; CREATE UNIQUE INDEX ON seen (v);
		INSERT INTO made VALUES (3); REFRESH MATERIALIZED VIEW CONCURRENTLY seen; REFRESH MATERIALIZED VIEW seen},
		'made: INSERT: v:3');
	return;
}

sub messages
{
	decodes('messages keep their place among the rows', q{
		BEGIN; SELECT pg_logical_emit_message(true, 'app', 'first'); INSERT INTO made VALUES (4);
		INSERT INTO made VALUES (5), (6) RETURNING pg_logical_emit_message(true, 'app', v::text::bytea); COMMIT},
		[ 'message app content:first', 'made: INSERT: v:4', map { ("made: INSERT: v:$_", "message app content:$_") } 5, 6 ]);
	decodes('messages from a trigger and from an SQL function', q{
		BEGIN;
		CREATE FUNCTION say(text) RETURNS pg_lsn LANGUAGE sql AS $$SELECT pg_logical_emit_message(true, 'app', $1)$$;
		CREATE FUNCTION outbox() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM say(NEW.v::text); RETURN NULL; END';
		CREATE TRIGGER outbox AFTER INSERT ON made FOR EACH ROW EXECUTE FUNCTION outbox();
		COMMIT;
		INSERT INTO made VALUES (7), (8); SELECT say('alone')},
		[ 'made: INSERT: v:7', 'made: INSERT: v:8', 'message app content:7', 'message app content:8' ],
		'message app content:alone');
	decodes('a non-transactional message survives a rollback, and may come from any node', sub {
		$writer->sql(qq{BEGIN; DELETE FROM $schema.t; SELECT pg_logical_emit_message(false, 'app', 'kept'); ROLLBACK});
		$parallel->sql(q{SELECT pg_logical_emit_message(false, 'pg_quorum', 'E beat')});
	}, 'message app content:kept', 'message pg_quorum content:E beat');
	return;
}

foreach my $mode (qw(leader any))
{
	$leader->sql("SELECT quorum.set_writes('$mode')");
	($schema, $writer) = $mode eq 'leader' ? ('one', $leader) : ('many', $follower);
	$cluster->write_until_ok("CREATE SCHEMA $schema");
	$cluster->wait_applied;
	rows();
	truncations();
	migrations();
	messages();
}

# ---- other ways in which entries reach the tables ----

# A node's report on its slots may come first, and make the whole batch a serial one.
my $backlogs = 0;
ok(QuorumCluster::wait_until('a parallel round', sub {
	my $offset = -s $parallel->logfile;
	my @firsts = map { 1000 * $backlogs + 100 * $_ } 1 .. 3;
	$backlogs++;
	decodes('a backlog that is applied in one local transaction', sub {
		$parallel->without_apply(sub {
			$writer->sql(join('', map { "INSERT INTO many.t SELECT i, 0 FROM generate_series($_, $_ + 19) i;" } @firsts));
		});
	}, map { [ map { "t: INSERT: id:$_ v:0" } $_ .. $_ + 19 ] } @firsts);
	return slurp_file($parallel->logfile, $offset) =~ /parallel workers prefetched/;
}), '... was a parallel round');

my $script = PostgreSQL::Test::Utils::tempdir() . '/insert.sql';
append_to_file($script, "INSERT INTO many.keyless VALUES (:client_id);\n");
$_->finish or die 'pgbench failed'
  foreach map { IPC::Run::start([ qw(pgbench -n -c 8 -t 25 -f), $script, $_->connstr('postgres') ], '>', \my $output) } $leader, $follower;
my $read = $streams->read_all($writer);
is(scalar(@{ $read->{ $leader->name } }), 400, 'concurrent commits on two nodes are all there');
is_deeply($read->{ $_->name }, $read->{ $leader->name }, '... in the same order on ' . $_->name) foreach $follower, $parallel;

$writer->sql(q{
	CREATE TABLE many.a (id serial); CREATE TABLE many.b (id serial); SELECT setval('many.a_id_seq', 500);
	BEGIN; TRUNCATE many.a; TRUNCATE many.b RESTART IDENTITY; COMMIT});
$streams->read_all($writer);
cmp_ok($parallel->sql(q{SELECT nextval('many.a_id_seq')}), '>', 500, 'RESTART IDENTITY applies to its own statement only');

# ---- what is refused ----

sub refused
{
	my ($sql, $sqlstate, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is($writer->query($sql)->{sqlstate}, $sqlstate, $name);
}
refused(q{CREATE PROCEDURE many.nothing(pg_lsn) LANGUAGE sql AS ''; CALL many.nothing(pg_logical_emit_message(true, 'app', 'x'))},
	'0A000', 'a message that cannot be captured is an error');
refused(q{SELECT pg_logical_emit_message(false, 'app', repeat('x', 300000))}, '54000', 'a non-transactional message must fit one entry');
refused(q{REVOKE EXECUTE ON FUNCTION pg_logical_emit_message(bool, text, text} . (QuorumCluster::server_version() >= 17 ? ', bool' : '')
	  . q{) FROM PUBLIC; SET ROLE nobody_special; SELECT pg_logical_emit_message(true, 'app', 'x')},
	'42501', 'the privileges of the server\'s function apply');
refused(q{CREATE TEMP TABLE shape (v int); CREATE TABLE many.half AS SELECT ROW(1)::shape AS v}, '0A000',
	'a filled table that would stay on one node is an error');
decodes('none of that is in the stream', 'SELECT 1');

# ---- a node that does not have the setting ----

$streams->close($parallel);
$parallel->append_conf('postgresql.conf', 'quorum.cluster_slots = off');
$parallel->restart;
my $without = q{SELECT string_agg(node_name, ',') FROM quorum.nodes WHERE NOT cluster_slots};
QuorumCluster::wait_until('its report', sub { $leader->sql($without) ne '' });
is($leader->sql($without), $parallel->name, 'quorum.nodes shows the node that differs');
decodes('it applies what the others decode', q{
	BEGIN; TRUNCATE p; SELECT say('ignored there'); ALTER TABLE made ADD r float DEFAULT random(); COMMIT},
	[ 'p, p1, p2: TRUNCATE: (no-flags)', 'message app content:ignored there' ]);
$cluster->assert_same_digest('many.made');
$writer = $parallel;
decodes('what it writes is decoded alike', q{
	BEGIN; TRUNCATE p; ALTER TABLE made ADD s float DEFAULT random(); CREATE TABLE late AS SELECT 1 AS v; COMMIT},
	[ 'p, p1, p2: TRUNCATE: (no-flags)', 'late: INSERT: v:1' ]);
refused(qq{SELECT pg_logical_emit_message($_, 'app', 'missed')}, '55000', "it refuses a message (transactional: $_)")
  foreach qw(true false);
refused('SET search_path = many; INSERT INTO made VALUES (9)', '55000', '... also from a trigger');

$streams->close($_) foreach $leader, $follower;
$leader->sql(q{SELECT quorum.drop_slot('s')});
refused(q{SELECT pg_logical_emit_message(true, 'app', 'local')}, '', '... but only while there are cluster slots');
$parallel->stop;
$parallel->append_conf('postgresql.conf', "quorum.cluster_slots = on\nwal_level = replica");
my $result = IPC::Run::run([ qw(postgres -C shared_memory_size -D), $parallel->data_dir ], '&>', \my $output);
ok(!$result && $output =~ /quorum.cluster_slots requires wal_level = logical/, 'the setting needs wal_level = logical') or diag($output);

done_testing();
