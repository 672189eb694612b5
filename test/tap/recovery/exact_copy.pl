# P17: a node that joins or resynchronizes has its donor's catalogs, also where a dump shows nothing.
# test/application/extension_copies.pl does this with real extensions.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OwnInstallation;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $installation = OwnInstallation->new;
my @options = (install_path => $installation->path, conf => "quorum.election_timeout = '10s'\nfsync = off\n");
$installation->add_extension_file('queues.control', "default_version = '1'\nschema = queues\n");
$installation->add_extension_file('queues--1.sql', q{
	CREATE TYPE kind AS ENUM ('plain'); CREATE TYPE message AS (id bigint); CREATE DOMAIN label AS text;
	ALTER DOMAIN label ADD CONSTRAINT short CHECK (length(VALUE) < 9) NOT VALID;
	CREATE TABLE meta (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, n serial, name text CHECK (name <> ''));
	CREATE INDEX ON meta (name); CREATE STATISTICS both_columns ON id, name FROM meta;
	CREATE POLICY anybody ON meta USING (true); CREATE VIEW names AS SELECT name FROM meta;
	CREATE TABLE log (day int) PARTITION BY LIST (day); CREATE TABLE log_rest PARTITION OF log DEFAULT;
	CREATE TABLE detached (id int); CREATE TABLE dropped (id int);
	CREATE FUNCTION depth(int, OUT n int) RETURN 0;
	ALTER DEFAULT PRIVILEGES IN SCHEMA queues GRANT SELECT ON TABLES TO pg_monitor;});

my $cluster = QuorumCluster->new(nodes => 1, database => 0, @options);
my ($donor) = $cluster->nodes;
$donor->sql(<<'SQL');
CREATE ROLE app; CREATE EXTENSION queues; GRANT CREATE, USAGE ON SCHEMA queues TO app;
SET ROLE app; CREATE TABLE queues.jobs (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, body text); RESET ROLE;
GRANT INSERT ON queues.jobs TO PUBLIC; INSERT INTO queues.jobs (body) VALUES ('first');
CREATE VIEW pending AS TABLE queues.jobs;
CREATE FUNCTION late() RETURNS int RETURN 1; REVOKE ALL ON FUNCTION late FROM PUBLIC;
ALTER EXTENSION queues ADD TABLE queues.jobs; ALTER EXTENSION queues ADD SEQUENCE queues.jobs_id_seq;
ALTER EXTENSION queues ADD FUNCTION late;
ALTER EXTENSION queues DROP TABLE queues.detached;
ALTER EXTENSION queues DROP TABLE queues.dropped; DROP TABLE queues.dropped;
ALTER TABLE queues.meta ADD note text, ADD CHECK (n > 0), SET (fillfactor = 50); CREATE INDEX ON queues.meta (note);
ALTER SEQUENCE queues.meta_n_seq MAXVALUE 5000; ALTER FUNCTION queues.depth SET work_mem = '1MB';

CREATE TABLE sale (id int PRIMARY KEY); CREATE TABLE total (n int); INSERT INTO total VALUES (0);
CREATE FUNCTION add() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE total SET n = n + 1; RETURN NULL; END';
CREATE TRIGGER add AFTER INSERT ON sale FOR EACH ROW EXECUTE FUNCTION add();
CREATE TRIGGER add AFTER INSERT ON queues.log FOR EACH ROW EXECUTE FUNCTION add();
ALTER TABLE queues.log_rest DISABLE TRIGGER add;
UPDATE pg_trigger SET tgisinternal = true WHERE tgname = 'add';
CREATE TABLE unchecked (id int REFERENCES sale); ALTER TABLE unchecked DISABLE TRIGGER ALL;

CREATE TABLE ticket (wide int GENERATED ALWAYS AS IDENTITY, narrow bigint GENERATED ALWAYS AS IDENTITY);
ALTER SEQUENCE ticket_wide_seq AS bigint MAXVALUE 5000000000; ALTER SEQUENCE ticket_narrow_seq AS smallint;

CREATE TABLE doc (id int PRIMARY KEY, body text);

-- Children that differ from their parents.
CREATE DOMAIN code AS text; CREATE DOMAIN subcode AS code; ALTER DOMAIN code SET DEFAULT 'none';
CREATE TABLE task (id int, state varchar(20) DEFAULT 'new', code code DEFAULT 'x') PARTITION BY LIST (id);
CREATE TABLE task_1 (LIKE task); ALTER TABLE task ATTACH PARTITION task_1 FOR VALUES IN (1);
CREATE TABLE animal (id int, weight numeric(5, 2)); ALTER TABLE animal ADD CHECK (id > 0) NOT VALID;
CREATE TABLE dog () INHERITS (animal); CREATE TABLE puppy () INHERITS (dog); INSERT INTO puppy VALUES (NULL);
ALTER TABLE ONLY animal ALTER weight SET DEFAULT 1;
DO $$ BEGIN
	IF current_setting('server_version_num')::int < 180000 THEN ALTER TABLE ONLY animal ALTER id SET NOT NULL; END IF;
END $$;

-- What migrations and restores leave behind.
CREATE TABLE person (id int NOT NULL, name varchar(20) DEFAULT NULL); ALTER TABLE person ALTER name TYPE varchar;
CREATE UNIQUE INDEX old_key ON person (id); ALTER TABLE person REPLICA IDENTITY USING INDEX old_key; DROP INDEX old_key;
CREATE TABLE archive (LIKE person);
SQL
my $columns = q{(id int, state varchar(9), other varchar(9), CONSTRAINT known CHECK (state IN ('new', 'a])::b')),
	CONSTRAINT small CHECK (id BETWEEN 0 AND 99 AND state <> ''),
	CONSTRAINT mixed CHECK (state IN (other, 'x') OR state = ANY (ARRAY[other, state]) OR id = 1),
	CONSTRAINT arrays CHECK ((ARRAY[id] = ARRAY[1])::int < 2 AND ARRAY[id]::text <> ''))};
$donor->sql("CREATE TABLE event $columns PARTITION BY RANGE (id); CREATE INDEX ON event (id) WHERE state IN ('new', 'old')");
$donor->sql('SELECT quorum.replicate_database()', timeout => 120);
$cluster->wait_for_newest_log_format;
$donor->sql(q{SET quorum.ddl = 'local'; CREATE SCHEMA mon; CREATE EXTENSION citext SCHEMA mon;
	CREATE EXTENSION pg_buffercache SCHEMA mon; GRANT SELECT ON mon.pg_buffercache TO app;
	GRANT EXECUTE ON FUNCTION mon.pg_buffercache_pages TO app;
	CREATE EXTENSION file_fdw SCHEMA mon; CREATE SERVER logs FOREIGN DATA WRAPPER file_fdw;
	CREATE USER MAPPING FOR app SERVER logs; GRANT USAGE ON FOREIGN SERVER logs TO app});

# Other nodes need no package for such an extension.
$installation->add_extension_file('probe.control', "default_version = '1'\n");
$installation->add_extension_file('probe--1.sql', 'CREATE FUNCTION probe() RETURNS int RETURN 1;');
$donor->sql(q{SET quorum.ddl = 'local'; CREATE EXTENSION probe SCHEMA mon});
unlink(map { "$installation->{extensions}/$_" } 'probe.control', 'probe--1.sql') == 2 or die "unlink: $!";

# What a dump leaves out, read without the code under test.
my $catalogs = <<'SQL';
SELECT line FROM (
SELECT pg_describe_object(classid, objid, 0) FROM pg_depend
	WHERE deptype = 'e' AND refobjid = (SELECT oid FROM pg_extension WHERE extname = 'queues')
UNION ALL SELECT concat_ws(' ', oid::regclass, relowner::regrole, reloptions, relnatts,
	ARRAY(SELECT unnest(coalesce(relacl, acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)))::text ORDER BY 1))
	FROM pg_class WHERE relnamespace IN ('public'::regnamespace, 'queues'::regnamespace) AND relname !~ '^own_'
UNION ALL SELECT concat_ws(' ', proname, proacl, proconfig) FROM pg_proc WHERE proname IN ('late', 'depth')
UNION ALL SELECT concat_ws(' ', tgrelid::regclass, tgfoid::regproc, tgisinternal, tgenabled) FROM pg_trigger
	WHERE tgname !~ '^!'
UNION ALL SELECT concat_ws(' ', seqrelid::regclass, seqtypid::regtype, seqmin, seqmax) FROM pg_sequence
UNION ALL SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'event'::regclass
UNION ALL SELECT conname FROM pg_constraint WHERE conrelid = 'person'::regclass
UNION ALL SELECT concat_ws(' ', attrelid::regclass, attname, atthasdef, attnotnull) FROM pg_attribute
	WHERE attrelid::regclass::text IN ('task_1', 'dog', 'puppy', 'person') AND attnum > 0
UNION ALL SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid = 'event'::regclass
UNION ALL SELECT oid::regclass || ' has no TOAST index' FROM pg_class
	WHERE reltoastrelid <> 0 AND reltoastrelid NOT IN (SELECT indrelid FROM pg_index)) AS lines (line) ORDER BY 1
SQL

my $copy = $cluster->add_instance('n2', @options);

# As after the restore of an old dump, plpgsql is not the one that initdb made.
$copy->sql(q{DROP EXTENSION plpgsql CASCADE; CREATE EXTENSION plpgsql; CREATE EXTENSION pg_quorum});

sub differences
{
	return $donor->sql(q{SELECT object, property, value_here, value_there FROM quorum.verify_schema()
		WHERE outcome <> 'equal' ORDER BY object COLLATE "C", property COLLATE "C"});
}

sub assert_exact
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	is_deeply([ split(/\n/, $copy->sql($catalogs)) ], [ split(/\n/, $donor->sql($catalogs)) ], "$name: the same catalogs");
	is(differences(), '', "$name: verify_schema() finds nothing");
	return;
}

# Changes the node while the library is not loaded.
sub damage
{
	my ($statements) = @_;
	$cluster->wait_applied;
	$copy->stop;
	$copy->append_conf('postgresql.conf', "shared_preload_libraries = ''");
	$copy->start;
	$copy->sql($statements);
	$copy->stop;
	$copy->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum'");
	$copy->start;
	$cluster->write_until_ok('UPDATE total SET n = n');
	$cluster->wait_applied;
	return;
}

# A learner never leads, so it can always be resynchronized.
$copy->sql(sprintf(q{SELECT quorum.join_cluster('n2', '%s', via => '%s', as_voter => false)},
	$copy->peer_conninfo, $donor->peer_conninfo(user => 'quorum_operator')), timeout => 120);
assert_exact('a join');
is($copy->sql('SELECT body FROM pending'), 'first', 'a table that was added to an extension has its rows');
is($copy->sql(q{SELECT to_regnamespace('mon')}), '', 'a local schema with extensions stays on the donor');

is($donor->query("CREATE TABLE event_1 $columns; CREATE INDEX ON event_1 (id) WHERE state IN ('new', 'old');
	ALTER TABLE event ATTACH PARTITION event_1 FOR VALUES FROM (0) TO (10)")->{stderr}, '', 'a partition is attached');

# ---- a resync that keeps some tables for the sake of local objects
$copy->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
	CREATE VIEW own_docs AS TABLE doc; CREATE VIEW own_jobs AS TABLE queues.jobs;
	CREATE SCHEMA own; CREATE EXTENSION hstore SCHEMA own;
	CREATE EXTENSION file_fdw SCHEMA own; CREATE SERVER own_logs FOREIGN DATA WRAPPER file_fdw});
damage('CREATE TABLE stray (); ALTER DEFAULT PRIVILEGES GRANT DELETE ON TABLES TO app; DROP INDEX queues.meta_note_idx');
$copy->sql('SELECT quorum.resync()', timeout => 120);
assert_exact('a resync that keeps tables');
is($copy->sql('SELECT count(*) FROM own_jobs'), 1, 'local objects survive it');

# ---- what release 1.2 left on a node is found, and a resync cures it
damage(q{DROP TRIGGER add ON sale; ALTER TABLE unchecked ENABLE TRIGGER ALL;
	ALTER EXTENSION queues DROP FUNCTION late; ALTER SEQUENCE ticket_narrow_seq AS bigint});
is(differences(), <<'ROWS' =~ s/\n\z//r, 'verify_schema() shows differences that no dump shows');
function public.late()|extension|queues|
sequence public.ticket_narrow_seq|maximum|32767|9223372036854775807
sequence public.ticket_narrow_seq|type|smallint|bigint
table public.unchecked|state of trigger RI_FKey_check_ins for unchecked_id_fkey on public.unchecked|D|
table public.unchecked|state of trigger RI_FKey_check_upd for unchecked_id_fkey on public.unchecked|D|
trigger add on public.sale|exists|true|
ROWS
$copy->sql('SELECT quorum.resync()', timeout => 120);
assert_exact('a resync with equal dumps');

my $toast_index = q{(SELECT indexrelid FROM pg_index JOIN pg_class AS c ON reltoastrelid = indrelid WHERE c.relname = 'jobs')};
damage(qq{DROP VIEW own_jobs; SET allow_system_table_mods = on;
	DO \$\$ BEGIN EXECUTE 'DROP INDEX ' || ${toast_index}::regclass; END \$\$;
	ALTER SEQUENCE queues.meta_n_seq MAXVALUE 7000;
	ALTER TABLE event DROP CONSTRAINT small, ADD CONSTRAINT small CHECK (id >= 0 AND id <= 99 AND state <> '')});
is(differences() =~ s/\|CHECK.*//gr, <<'ROWS' =~ s/\n\z//r, 'and a TOAST index, a bound, and another tree of an expression');
sequence queues.meta_n_seq|maximum|5000|7000
table constraint small on public.event|exact definition
table constraint small on public.event_1|exact definition
table queues.jobs|TOAST index|valid|missing
ROWS
$donor->sql(q{SELECT quorum.promote_nodes('n2')}, timeout => 60);    # only voters confirm
like($donor->query('CREATE TABLE twin (LIKE event INCLUDING CONSTRAINTS)')->{stderr},
	qr/55000.*"exact definition" of table constraint small on public.twin/s, 'confirmation sees such a difference');
is($donor->query('CREATE TABLE event_2 PARTITION OF event FOR VALUES FROM (10) TO (20)')->{stderr}, '',
	'but lets a partition inherit it');
$donor->sql(q{SELECT quorum.demote_node('n2')}, timeout => 60);
$copy->sql('SELECT quorum.resync()', timeout => 120);
assert_exact('a resync of a damaged node');
$donor->sql(q{INSERT INTO queues.jobs (body) SELECT string_agg(md5(g::text), '') FROM generate_series(1, 500) AS g;
	INSERT INTO doc SELECT id, body FROM queues.jobs});
is($copy->sql('SELECT max(length(body)) FROM own_docs'), 16000, 'the node stores long values');

# ---- a difference in something that is kept, and that no step corrects
damage(q{UPDATE pg_class SET relreplident = 'i' WHERE relname = 'doc'});
is($copy->query('SELECT quorum.resync()', timeout => 120)->{sqlstate}, '2BP01',
	'a resync from nothing does not drop local objects unasked');
my $offset = -s $copy->logfile;
$copy->sql('SELECT quorum.resync(drop_local_objects => true)', timeout => 120);
like(slurp_file($copy->logfile, $offset), qr/tried again without what it kept.*\n.*could not copy table public.doc exactly/,
	'a resync that fails on what it kept tries again');
assert_exact('a resync from nothing');
is($copy->sql(q{SELECT own.hstore('a', 'b')::json}), '{"a": "b"}', 'an extension in a local schema survives, with its casts');
is($copy->sql('SELECT srvname FROM pg_foreign_server'), 'own_logs', 'and with its servers');

# ---- what cannot be copied
$donor->sql(q{CREATE OPERATOR === (function = int4eq, leftarg = int, rightarg = int);
	ALTER EXTENSION queues ADD OPERATOR === (int, int)});
like($copy->query('SELECT quorum.resync()', timeout => 120)->{stderr}, qr/^$/, 'a node that has the object keeps it');
damage('CREATE TABLE stray ()');
like($copy->query('SELECT quorum.resync()', timeout => 120)->{stderr}, qr/could not copy operator public.===\S+ exactly/,
	'a copy that would lack it is refused');
is($copy->sql('SELECT 1 === 1'), 't', 'and changes nothing');

$cluster->skip_final_comparison('the copy was damaged, and its resync refused');
done_testing();
