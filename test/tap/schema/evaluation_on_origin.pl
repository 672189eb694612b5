# Whatever a statement computes, reads or looks up is decided on its origin.  A replica must get that
# result, although it would come to another one by itself.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, conf => 'quorum.election_timeout = 10s');
my $origin = $cluster->wait_for_leader;
my ($replica) = $cluster->followers;
my $port = $origin->port;
my $own = q{current_setting('port')::int};

# Without $expected, the origin's answer is expected; it must not be empty.
sub on_both
{
	my ($query, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	my ($there, $here) = map { $_->sql($query) } $origin, $replica;
	$expected //= $there || 'an answer';
	is("$there / $here", "$expected / $expected", $name);
	return;
}

sub is_refused
{
	my ($sql, $message, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = $origin->query($sql);
	like("$result->{sqlstate} $result->{stderr}", qr/^0A000 .*$message.*HINT/s, $name);
	return;
}

sub bound_of
{
	return "SELECT pg_get_expr(relpartbound, oid) FROM pg_class WHERE oid = '$_[0]'::regclass";
}

# ---- partition keys whose values are OIDs
$origin->sql(q{CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE DOMAIN moods AS mood[]});
unless ($cluster->is_whole_server)
{
	$origin->sql('CREATE TABLE hashed (m mood) PARTITION BY HASH (m)');
	is_refused('SELECT quorum.replicate_database()', 'by hash on type mood', 'an existing hash on an enum');
	$origin->sql('DROP TABLE hashed');
	$origin->sql('SELECT quorum.replicate_database()', timeout => 120);
}
is_refused('CREATE TABLE t (m mood) PARTITION BY HASH (m)', 'by hash on type mood', 'a hash on an enum');
is_refused('CREATE TABLE t (i int, m moods) PARTITION BY HASH (i, m)', 'moods', 'a hash on enums in an array');
is_refused('CREATE TABLE t (r regclass) PARTITION BY RANGE (r)', 'by range', 'a range of regclass');
$origin->sql(q{CREATE TABLE by_mood (m mood) PARTITION BY RANGE (m); CREATE TEMP TABLE t (m mood) PARTITION BY HASH (m);
	CREATE TABLE all_moods PARTITION OF by_mood DEFAULT; INSERT INTO by_mood VALUES ('glad')});
on_both(q{SELECT m FROM by_mood WHERE m > 'sad'}, 'glad', 'a range of enum values is replicated');

# ---- partition bounds
$origin->sql(qq{CREATE SEQUENCE tenants; CREATE TABLE list (n int) PARTITION BY LIST (n);
	CREATE TABLE drawn PARTITION OF list FOR VALUES /* ) */ IN (nextval('tenants'), (length(')')) + 1, NULL) WITH (fillfactor = 50);
	CREATE TABLE attached (n int); ALTER TABLE list ATTACH PARTITION attached FOR VALUES IN ($own) -- the end
});
on_both(bound_of('drawn'), 'FOR VALUES IN (1, 2, NULL)', 'a bound from a sequence');
on_both(bound_of('attached'), "FOR VALUES IN ($port)", 'a bound in ATTACH PARTITION');
$origin->sql(q{SET datestyle = 'SQL, DMY'; SET timezone = 'Asia/Kolkata'; SET extra_float_digits = -5;
	CREATE SCHEMA parts CREATE TABLE range (at timestamptz, f float8) PARTITION BY RANGE (at, f)
	CREATE TABLE early PARTITION OF range FOR VALUES FROM (MINVALUE, MINVALUE) TO ('now', random())
	CREATE TABLE late PARTITION OF range FOR VALUES FROM (clock_timestamp(), random()) TO (MAXVALUE, MAXVALUE)});
on_both(bound_of("parts.$_"), undef, "the $_ bound in CREATE SCHEMA, with settings that print it inexactly") for qw(early late);

# ---- literals that read the clock
$origin->sql(q{CREATE TABLE dated (at timestamptz DEFAULT 'now' CHECK (at >= 'now')); CREATE INDEX recent ON dated (at) WHERE at > 'now';
	CREATE VIEW since AS SELECT 'now'::timestamp; CREATE ROLE expired VALID UNTIL 'now'});
on_both(q{SELECT pg_get_expr(adbin, adrelid), pg_get_constraintdef(c.oid), pg_get_indexdef('recent'::regclass), pg_get_viewdef('since'),
	(SELECT rolvaliduntil FROM pg_roles WHERE rolname = 'expired')
	FROM pg_attrdef, pg_constraint AS c WHERE adrelid = 'dated'::regclass AND conrelid = adrelid}, undef, "the literal 'now'");

# ---- FROM CURRENT
$origin->sql(q{SET work_mem = '7MB'; SET lock_timeout = '3s'; SELECT set_config('search_path', '"$user","No such",public', false);
	CREATE FUNCTION f() RETURNS int SET work_mem FROM CURRENT SET search_path FROM CURRENT RETURN 1;
	ALTER FUNCTION f SET lock_timeout FROM CURRENT; ALTER ROLE expired SET work_mem FROM CURRENT;
	SET statement_timeout = '1h'; ALTER DATABASE } . $origin->sql('SELECT current_database()') . ' SET statement_timeout FROM CURRENT');
on_both(q{SELECT array_to_string(proconfig, ' ') FROM pg_proc WHERE proname = 'f'},
	'work_mem=7MB search_path="$user","No such",public lock_timeout=3s', 'FROM CURRENT for a function');
on_both(q{SELECT string_agg(c, ' ' ORDER BY c) FROM pg_db_role_setting, unnest(setconfig) AS c WHERE c ~ '^(work|statement)'},
	'statement_timeout=1h work_mem=7MB', 'FROM CURRENT for a role and a database');
$origin->sql(q{CREATE ROLE boss SUPERUSER; SET SESSION AUTHORIZATION boss; CREATE ROLE staff ROLE SESSION_USER});
on_both(q{SELECT member::regrole FROM pg_auth_members WHERE roleid = 'staff'::regrole}, 'boss', 'SESSION_USER as a member');

# ---- names that depend on local objects
$replica->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE SCHEMA mine});
$origin->sql(q{SET search_path = mine, public; CREATE TABLE placed (id int)});
on_both(q{SELECT to_regclass('public.placed')}, 'placed', 'a schema on the search path that only the replica has');
$origin->sql(q{SET quorum.ddl = 'local'; CREATE INDEX ON placed (id); RESET quorum.ddl; CREATE INDEX ON placed (id)});
on_both(q{SELECT to_regclass('placed_id_idx1')}, 'placed_id_idx1', 'the name of an index avoids that of a local one');

# ---- temporary and local tables as models
my $model = q{CREATE TEMP TABLE model (gone int, id bigint GENERATED ALWAYS AS IDENTITY (START 5) PRIMARY KEY WITH (fillfactor = 70),
		"A b" varchar(9) COMPRESSION pglz COLLATE "C" NOT NULL DEFAULT 'it''s' CONSTRAINT filled CHECK ("A b" <> ''),
		twice bigint GENERATED ALWAYS AS (id * 2) STORED, m mood, UNIQUE (m) DEFERRABLE);
	ALTER TABLE model DROP gone, ALTER "A b" SET STORAGE MAIN; CREATE INDEX lowered ON model (lower("A b") DESC) WHERE id > 0;
	CREATE STATISTICS pg_temp.both (mcv) ON id, m FROM model; CREATE STATISTICS pg_temp.one ON (id + 1) FROM model;
	COMMENT ON COLUMN model.m IS 'a'; COMMENT ON INDEX lowered IS 'b'; COMMENT ON CONSTRAINT filled ON model IS 'c';
	COMMENT ON STATISTICS pg_temp.both IS 'd';};
$origin->sql(qq{SET quorum.ddl = 'local'; CREATE SCHEMA reports; CREATE TABLE reports.model (note text DEFAULT 'x'); RESET quorum.ddl;
	GRANT ALL ON SCHEMA public, parts TO staff; SET ROLE staff; $model
	CREATE TABLE parts.copy (first int, LIKE model INCLUDING ALL); RESET ROLE;
	CREATE TABLE parts.two (LIKE reports.model INCLUDING DEFAULTS, LIKE model) PARTITION BY LIST (m);
	CREATE FUNCTION typed(a model.m%TYPE, b pg_temp.model.id % TYPE) RETURNS SETOF reports.model.note%TYPE RETURN 'x';
	CREATE FUNCTION tabled() RETURNS TABLE (m model.m%TYPE) RETURN 'sad'::mood;
	INSERT INTO parts.copy (first) VALUES (1)});
on_both('TABLE parts.copy', "1|5|it's|10|", 'LIKE a temporary table');

# Sequences are interleaved, so they start at different values.
my @dumps = map { scalar(qx{pg_dump --schema-only --schema=parts "@{[ $_->connstr($_->sql('SELECT current_database()')) ]}"}) =~ s/^\\.*|START WITH.*//gmr } $origin, $replica;
like($dumps[1], qr/COMMENT ON STATISTICS parts.copy_id_m_stat/, 'the copy has the statistics of the model');
is($dumps[1], $dumps[0], 'all that LIKE copies is the same');
is($replica->sql(q{SELECT count(*) FROM pg_class WHERE relpersistence = 't'}), 0, 'the replica keeps no model');
on_both(q{SELECT pg_get_function_arguments('typed'::regproc), pg_get_function_result('typed'::regproc), pg_get_function_result('tabled'::regproc)},
	'a mood, b bigint|SETOF text|TABLE(m mood)', '%TYPE of temporary and local tables');
$origin->sql(q{CREATE TEMP TABLE m (a date CHECK (a <= now())); CREATE INDEX ".m USING btree (a); CREATE ROLE smuggled; --" ON m (a);
	CREATE TABLE odd (LIKE m INCLUDING ALL)});
on_both(q{SELECT to_regclass('odd_a_idx'), to_regrole('smuggled'), conname FROM pg_constraint WHERE conrelid = 'odd'::regclass},
	'odd_a_idx||m_a_check', 'a model with a stable function in a check, and SQL in the name of an index');
is_refused('CREATE TEMP TABLE model (id serial); CREATE TABLE t (LIKE model INCLUDING ALL)', 'model_id_seq',
	'a default that calls a temporary sequence');

# ---- IMPORT FOREIGN SCHEMA: the source is closed before a replica could ask it
$origin->sql('CREATE DATABASE source');
$origin->safe_psql('source', 'CREATE TABLE far (id int NOT NULL, v text); CREATE TABLE "Far too" (d date); CREATE TABLE skipped ()');
$origin->sql(qq{CREATE EXTENSION postgres_fdw; CREATE SCHEMA imported;
	CREATE SERVER source FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '@{[ $origin->host ]}', port '$port', dbname 'source');
	CREATE USER MAPPING FOR CURRENT_USER SERVER source});
$origin->sql(q{BEGIN; IMPORT FOREIGN SCHEMA public EXCEPT (skipped) FROM SERVER source INTO imported;
	ALTER DATABASE source ALLOW_CONNECTIONS false; COMMIT});
on_both(q{SELECT string_agg(concat_ws(' ', table_name, column_name, data_type, is_nullable), ', ' ORDER BY column_name)
	FROM information_schema.columns WHERE table_schema = 'imported'},
	'Far too d date YES, far id integer NO, far v text YES', 'imported definitions');

# ---- rows that come from the catalogs
$origin->sql(q{CREATE TABLE checked (m mood CHECK (m = 'sad')); CREATE TABLE constraints AS TABLE pg_constraint});
on_both(q{SELECT count(*), md5(string_agg(c::text, '' ORDER BY oid)) FROM constraints AS c WHERE conbin IS NOT NULL},
	undef, 'a copy of a catalog with stored expressions');
is_refused('SET ROLE staff; CREATE TABLE t AS TABLE pg_constraint', 'user-defined type',
	'an ordinary role cannot replicate constants of types that are known by OID');
$origin->sql(q{CREATE TABLE converted (a text, b text); INSERT INTO converted VALUES ('checked', 'reports.model');
	ALTER TABLE converted ALTER a TYPE bigint USING to_regclass(a)::oid::bigint});
$origin->sql(q{ALTER TABLE converted ALTER b TYPE bool USING has_table_privilege(b, 'SELECT')});
on_both('TABLE converted', undef, 'USING with functions that read the catalogs');

# ---- what only the origin has
my $result = $origin->query(q{SET allow_in_place_tablespaces = on; CREATE TABLESPACE fast LOCATION '';
	CREATE TABLE t TABLESPACE fast AS SELECT 1});
like("$result->{sqlstate} $result->{stderr}", qr/^42704 .*HINT: .*CREATE TABLESPACE/s, 'a tablespace is refused, with the remedy');
$origin->sql(q{SET quorum.ddl = 'local'; CREATE ROLE stranger});
like($origin->query($_)->{stderr}, qr/role "stranger" does not exist.*HINT: .*CREATE ROLE/s, "so is a role: $_")
  foreach 'ALTER ROLE stranger LOGIN', 'GRANT SELECT ON placed TO stranger', 'ALTER TABLE placed OWNER TO stranger';

done_testing();
