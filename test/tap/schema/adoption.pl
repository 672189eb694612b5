# A cluster of one adopts its database: no row goes through the log, writers and migrations go on, and
# no node takes the log for complete where it is not.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PhysicalCopies;
use QuorumCluster;
use SameDatabase;
use Test::More;
use WireClient;

my $conf = "quorum.election_timeout = 10s\nquorum.commit_timeout = 120s\nautovacuum = off";
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 1, form => 0, conf => $conf);
my ($n1) = $cluster->nodes;
my $TRIGGERS = q{SELECT count(*) FROM pg_trigger WHERE tgname ~ '^!quorum'};

sub state_of { return $_[0]->sql('SELECT state FROM quorum.capture_status'); }

# It waits for the holder's transaction, and so stands in no table's lock queue.
sub wait_for_back_off
{
	my ($adopter, $holder) = @_;
	QuorumCluster::wait_until('the adoption to back off', sub {
		$n1->sql("SELECT count(*) FROM pg_locks WHERE pid = $adopter->{pid} AND NOT granted"
			  . " AND locktype = 'virtualxid' AND pg_blocking_pids(pid) = '{$holder->{pid}}'") });
	return;
}

$n1->sql(q{
	DO $$ BEGIN FOR i IN 1 .. 40 LOOP
		EXECUTE format('CREATE TABLE t%s (id serial PRIMARY KEY, v text)', i);
	END LOOP; END $$;
	INSERT INTO t1 (v) SELECT md5(g::text) FROM generate_series(1, 20000) g;
	SELECT lo_from_bytea(7000, convert_to(string_agg(v, ''), 'UTF8')) FROM t1;
	CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE part PARTITION OF parts DEFAULT;
	INSERT INTO parts VALUES (1);
	CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM t1;
	CREATE UNLOGGED TABLE cache (id int);
	CREATE TABLE history (id int);
	SELECT quorum.keep_rows_local('history');});

# ---- The check lists every obstacle, before there is a cluster.

$n1->sql(q{
	CREATE TYPE mood AS ENUM ('a');
	CREATE TABLE bad1 (m mood) PARTITION BY HASH (m);
	CREATE TABLE bad2 (r regclass) PARTITION BY RANGE (r);
	CREATE FUNCTION helper(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1';
	CREATE FUNCTION unqualified(int) RETURNS int IMMUTABLE LANGUAGE plpgsql SET search_path = public
		AS 'BEGIN RETURN helper($1); END';
	CREATE TABLE bad3 AS SELECT 1 AS id;
	CREATE INDEX ON bad3 (unqualified(id));
	ALTER FUNCTION unqualified RESET search_path;
	CREATE FUNCTION noop() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
	CREATE EVENT TRIGGER everywhere ON sql_drop EXECUTE FUNCTION noop();
	ALTER EVENT TRIGGER everywhere ENABLE ALWAYS;
	ALTER TABLE history ADD CONSTRAINT crossing FOREIGN KEY (id) REFERENCES t2;});
my $CHECK = q{SELECT string_agg(severity || ' ' || object, ', ' ORDER BY severity, object) FROM quorum.adoption_check()};
is($n1->sql("SET default_transaction_read_only = on; SET ROLE quorum_admin; $CHECK"),
	'error everywhere, error postgres, error public.bad1, error public.bad2, error public.bad3, '
	  . 'local public.cache, local public.history', 'the check names all obstacles, and what stays local');
like($n1->sql(q{SELECT problem, remedy FROM quorum.adoption_check() WHERE object = 'public.bad1'}),
	qr/cannot be partitioned by hash.*\|Partition the table by list/, 'with the error and the hint of the adoption');
is($n1->query('CALL quorum.adopt_database()')->{sqlstate}, '55000', 'the adoption needs a cluster');

$cluster->form;
is($n1->query('CALL quorum.adopt_database()')->{sqlstate}, '0A000', 'it refuses what the check has listed');
is($n1->sql($TRIGGERS), 0, 'before it has changed anything');
$n1->sql('DROP EVENT TRIGGER everywhere; DROP TABLE bad1, bad2, bad3; ALTER TABLE history DROP CONSTRAINT crossing');
is($n1->sql($CHECK), 'local public.cache, local public.history', 'no obstacle is left');

# ---- The function is one transaction.

my ($adopter, $holder, $writer) = map { WireClient->new($n1) } 1 .. 3;
is($adopter->query('BEGIN; CALL quorum.adopt_database()'), '25001 E', 'the procedure cannot run in a transaction');
$adopter->value('ROLLBACK');
is($adopter->value('BEGIN; SELECT count(*) FROM quorum.replicate_database(); ROLLBACK'), 1, 'the function can');
is($n1->sql($TRIGGERS) . ' ' . state_of($n1), '0 off', 'and a rollback leaves nothing');

$holder->value('BEGIN; INSERT INTO t40 DEFAULT VALUES');
is($n1->query("SET lock_timeout = '100ms'; SELECT quorum.replicate_database()")->{sqlstate}, '55P03', 'lock_timeout ends its wait');
$adopter->ask('SELECT quorum.replicate_database()');
wait_for_back_off($adopter, $holder);
is($writer->query('INSERT INTO t2 DEFAULT VALUES; INSERT INTO t40 DEFAULT VALUES'), '00000 I', 'writers pass while it waits');
$n1->sql("SELECT pg_cancel_backend($adopter->{pid})");
is($adopter->answer . ' ' . state_of($n1), '57014 I off', 'a cancel leaves nothing');

# ---- An interrupted procedure refuses joins, and can be canceled.

$adopter->ask('CALL quorum.adopt_database()');
wait_for_back_off($adopter, $holder);
$n1->sql("SELECT pg_cancel_backend($adopter->{pid})");
is($adopter->answer . ' ' . state_of($n1), '57014 I adopting', 'the procedure is interrupted');
my $n2 = $cluster->add_instance('n2', conf => $conf);
$n2->{outside} = 1;
like(try_join($n2, $n1)->{stderr}, qr/55000.*has not finished adopting its database/s, 'a join is refused');
$n1->sql('SELECT quorum.unreplicate_database()');
is($n1->sql($TRIGGERS) . ' ' . state_of($n1), '0 off', 'unreplicate_database() takes the triggers back');

# ---- Writers and a migration go on.

$n1->sql(q{SELECT quorum.try_lock('leaves a position in a backup', '1 hour')}, timeout => 60);
$adopter->ask('CALL quorum.adopt_database()');
wait_for_back_off($adopter, $holder);
is($writer->query(q{
	INSERT INTO t3 DEFAULT VALUES; INSERT INTO t40 DEFAULT VALUES; ALTER TABLE t1 ADD added int DEFAULT 1;
	CREATE TABLE later AS SELECT 1 AS id; DROP TABLE t4; ALTER TABLE t5 SET UNLOGGED; ALTER TABLE t6 DISABLE TRIGGER ALL}),
	'00000 I', 'writes and a migration pass while the procedure waits');
my $early = copy_of($cluster, $n1, 'early');

# This transaction's table has its triggers, but they have captured nothing.
$writer->value(q{BEGIN; INSERT INTO t3 (v) VALUES ('uncaptured')});
$holder->value('COMMIT');
wait_for_back_off($adopter, $writer);
is(state_of($n1), 'adopting', 'the last step waits for a transaction that was not captured');
is($writer->query(q{INSERT INTO t40 (v) VALUES ('uncaptured'); COMMIT}), '00000 I', 'which commits');
is($adopter->answer . ' ' . state_of($n1), '00000 I complete', 'then the database is adopted');
is($n1->sql(q{SELECT count(*) FROM quorum.replicated_table WHERE schema_name = 'public'}), 40, 'with the tables that it has by now');
is($n1->sql("$TRIGGERS AND tgrelid = 't5'::regclass"), 0, 'a table that became unlogged has lost its triggers');
cmp_ok($n1->sql('SELECT bytes_proposed FROM quorum.stats'), '<', 20000, 'no row and no large object went through the log');
is($adopter->query('CALL quorum.adopt_database()'), '00000 I', 'the procedure can be called again');
is($adopter->query('SELECT quorum.replicate_database()'), '55000 I', 'the function cannot');

# ---- Only a copy from after the adoption catches up from the log.

$early->start;
like(try_join($early, $n1)->{stderr}, qr/55000.*copy was taken before the database was replicated/s, 'a backup from during the adoption is refused');
$early->stop('immediate');

my $late = copy_of($cluster, $n1, 'late');
$writer->value("INSERT INTO $_ DEFAULT VALUES") foreach qw(t1 t3 t6 t40 later);
$late->start;
$cluster->join_node($_, $n1) foreach $late, $n2;
ok(!compared_rows($late), 'a later backup needs no copy');
$n1->sql('INSERT INTO t3 DEFAULT VALUES');
$cluster->wait_applied;
SameDatabase::assert_same_database('it has the same database as a node that joined empty', $n1, $late, $n2);
$cluster->cleanup;

# ---- The entry of an adoption takes effect on its origin, and on no other node.

$cluster = QuorumCluster->new(setup => 'tables', nodes => [ 'first' ], conf => $conf);
($n1) = $cluster->nodes;
$n1->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');

# The ON COMMIT action fails after the entry is chosen.
is($n1->query(q{
	BEGIN; SELECT quorum.replicate_database(); INSERT INTO t VALUES (2);
	CREATE TEMP TABLE a (id int PRIMARY KEY) ON COMMIT DELETE ROWS; CREATE TEMP TABLE b (id int REFERENCES a);
	COMMIT})->{sqlstate}, '08007', 'the session fails after it has proposed the adoption');
QuorumCluster::wait_until('the apply worker to adopt the database', sub { state_of($n1) eq 'complete' });
is($n1->sql('SELECT array_agg(id ORDER BY id) FROM t'), '{1,2}', 'the apply worker adopts it, and keeps the rows');

$n1->sql('SELECT quorum.unreplicate_database(); CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)');
$n1->sql(q{SELECT quorum.replicate('u')});
$cluster->join_node($cluster->add_instance('second', conf => $conf), $n1);
is($cluster->node('second')->sql('TABLE u'), 1, 'a new node begins with a copy also if the database is no longer replicated');

$n1->sql(q{SELECT quorum.unreplicate('u')});
$n1->sql('SET allow_system_table_mods = on; UPDATE quorum.adoption SET after_index = 0; DELETE FROM quorum.table_ddl');
like(try_join($cluster->add_instance('third', conf => $conf), $n1)->{stderr}, qr/data is from before the cluster adopted/,
	'a node that reaches the entry all the same stops there');

done_testing();
