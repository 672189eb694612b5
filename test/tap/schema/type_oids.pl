# Tier: extra
# Types and enum labels have the same OIDs on all nodes of a replicated database.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use TransactionIds;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', conf => "quorum.election_timeout = '10s'\n");
my $leader = $cluster->wait_for_leader;
switch_to($cluster, $leader);
my ($second, $third) = $cluster->followers;

# Each kind of type, in a schema of that name, with rows that an index and a check depend on.
sub every_kind
{
	my ($schema) = @_;
	return <<"SQL";
CREATE SCHEMA $schema; SET search_path = $schema, public;
CREATE TYPE mood AS ENUM ('sad', '', 'it''s \\ fine');
CREATE TYPE pair AS (m mood, n int);
CREATE DOMAIN moods AS mood[] NOT NULL DEFAULT '{sad}' CHECK (cardinality(VALUE) > 0);
CREATE FUNCTION minus(time, time) RETURNS float8 IMMUTABLE STRICT RETURN extract(epoch FROM \$1 - \$2);
CREATE TYPE hours AS RANGE (subtype = time, subtype_diff = minus);
CREATE TYPE swing AS RANGE (subtype = mood);
CREATE TYPE word;
CREATE FUNCTION word_in(cstring) RETURNS word IMMUTABLE STRICT LANGUAGE internal AS 'textin';
CREATE FUNCTION word_out(word) RETURNS cstring IMMUTABLE STRICT LANGUAGE internal AS 'textout';
CREATE TYPE word (input = word_in, output = word_out, like = text);
CREATE TABLE t (id int PRIMARY KEY, m mood, p pair, d moods, h hours, s swing_multirange, w word[]);
CREATE INDEX ON t (m); CREATE INDEX ON t USING gist (h);
INSERT INTO t SELECT i, 'sad', ('', i)::pair, '{sad}', hours(time '1:00' + i * interval '1s', '9:00'),
	swing_multirange(swing('sad', ''), swing('', NULL)), '{a}' FROM generate_series(1, 600) AS i;
SQL
}

sub oids
{
	my ($node) = @_;
	return $node->sql(<<'SQL');
SELECT t.oid::regtype, t.oid, t.typarray, t.typowner::regrole,
	(SELECT array_agg(enumlabel || '=' || oid ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = t.oid)
FROM pg_type AS t WHERE t.oid >= 16384 AND t.typarray <> 0 AND t.typnamespace::regnamespace::text !~ '^(quorum|own)$'
	AND NOT EXISTS (SELECT FROM pg_class WHERE oid = t.typrelid AND relkind <> 'c') ORDER BY t.oid::regtype::text
SQL
}

# The catalog columns that name a type which does not exist.
sub dangling
{
	my ($node) = @_;
	my $checks = $node->sql(<<'SQL');
SELECT string_agg(format('SELECT %L FROM (SELECT %s AS type FROM %s WHERE %s) AS r WHERE type <> 0 AND type NOT IN (SELECT oid FROM pg_type)',
	tab || '.' || col, col, tab, filter), ' UNION ')
FROM (SELECT fktable::text, format(CASE WHEN is_array THEN 'unnest(%s)' ELSE '%s' END, fkcols[1]), 'true'
		FROM pg_get_catalog_foreign_keys() WHERE pktable = 'pg_type'::regclass
	UNION ALL VALUES ('pg_depend', 'objid', 'classid = 1247'), ('pg_depend', 'refobjid', 'refclassid = 1247'),
		('pg_shdepend', 'objid', 'classid = 1247')) AS c (tab, col, filter)
SQL
	return $node->sql($checks);
}

sub same_oids
{
	my ($name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	my $expected = oids($leader);
	is(oids($_) . dangling($_), $expected, $_->name . ": $name") foreach @nodes ? @nodes : $cluster->followers;
	return;
}

$leader->sql('CREATE EXTENSION hstore;' . every_kind('before'));
$leader->sql(q{ALTER TYPE before.mood ADD VALUE 'worse' BEFORE 'sad'});
$cluster->replicate_database;
same_oids('types that existed before replicate_database()');

$leader->sql('BEGIN;' . every_kind('later') . 'COMMIT');
$leader->sql(q{CREATE EXTENSION earthdistance CASCADE; CREATE EXTENSION ltree VERSION '1.1'; ALTER EXTENSION ltree UPDATE});
$leader->sql(q{ALTER TYPE later.mood ADD VALUE 'worse' BEFORE 'sad'; ALTER TYPE later.mood ADD VALUE 'best';
	ALTER TYPE later.mood ADD VALUE IF NOT EXISTS 'sad'; ALTER TYPE later.mood RENAME VALUE 'best' TO 'great'});
$leader->sql(q{BEGIN; CREATE TYPE twice AS ENUM ('a'); DROP TYPE twice; CREATE TYPE twice AS (a int); COMMIT});
same_oids('types and labels from DDL and from the scripts of extensions');

# The replica runs this as a superuser, and then has to find the type to give it to its owner.
$leader->sql('CREATE ROLE maker; GRANT CREATE ON SCHEMA public TO maker');
$cluster->wait_applied;
$second->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; SET allow_system_table_mods = on;
	UPDATE pg_namespace SET nspacl = NULL WHERE nspname = 'public'});
$leader->sql(q{SET ROLE maker; CREATE TYPE public.owned AS ENUM ('a')});
$leader->sql('GRANT USAGE ON SCHEMA public TO PUBLIC; GRANT CREATE ON SCHEMA public TO maker');
same_oids('a type keeps its owner');

# In multi-primary mode each replica creates the types in a dry run first, and then again.
unless ($cluster->is_whole_server)
{
	$leader->sql(q{SELECT quorum.set_writes('any')});
	$leader->sql('BEGIN;' . every_kind('twice') . 'COMMIT', timeout => 120);
	$leader->sql(q{SELECT quorum.set_writes('leader')});
	switch_to($cluster, $leader);
	same_oids('after a dry run');
}
unlike(slurp_file($second->logfile) . slurp_file($third->logfile), qr/cache lookup failed|does not have the same OIDs/,
	'without errors from stale caches');

# A session that has used the types outlives a resync that creates them again.
my $session = $third->session;
my $use = q{BEGIN READ WRITE; CREATE TEMP TABLE copied AS SELECT h FROM later.t; CREATE INDEX ON copied USING gist (h);
	SELECT count(*) FROM copied; ROLLBACK};
$session->query_safe($use);
my $function = q{SELECT 'later.minus'::regproc::oid};
my $old_function = $third->sql($function);
$third->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; SET allow_system_table_mods = on;
	UPDATE pg_proc SET procost = 7 WHERE proname = 'minus'});
$third->sql('SELECT quorum.resync()', timeout => 120);
QuorumCluster::wait_until('the resync', sub { ($third->query($function)->{rows} || $old_function) ne $old_function });
same_oids('after a resync', $third);
is($session->query($use), 600, 'a session goes on using a range type whose functions are new');
$session->quit;

switch_to($cluster, $second);
$leader = $second;
$leader->sql(q{ALTER TYPE later.mood ADD VALUE 'beyond'; CREATE TYPE newer AS ENUM ('a', 'b')});
$leader->sql(q{INSERT INTO later.t (id, m) SELECT 1000 + i, m FROM unnest(enum_range(NULL::later.mood)) WITH ORDINALITY AS l (m, i)});
same_oids('DDL on the next primary');
is($third->sql(q{SET enable_sort = off; SELECT string_agg(id::text, ' ') FROM (SELECT id FROM later.t WHERE id > 1000 ORDER BY m) AS s}),
	'1001 1002 1003 1004 1005 1006', 'labels from several nodes sort in their declared order');
$cluster->assert_same_digest("$_.t") foreach 'before', 'later', $cluster->is_whole_server ? () : 'twice';
is($leader->query('SELECT count(*) FROM quorum.verify_schema(); SELECT')->{stderr}, '', 'verify_schema() finds no difference');

# A local type has the OID that the next replicated one gets.
my $next = $leader->sql(q{BEGIN; CREATE TYPE probe; SELECT oid::int8 + 1 FROM pg_type WHERE typname = 'probe'; ROLLBACK});
$third->sql(qq{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; SET allow_system_table_mods = on;
	CREATE SCHEMA own; INSERT INTO pg_type SELECT (json_populate_record(t, json_build_object('oid', $next + i, 'typname', 'taken' || i,
		'typnamespace', 'own'::regnamespace::oid, 'typarray', 0))).* FROM pg_type AS t, generate_series(0, 200) AS i WHERE typname = 'bool'});
$leader->sql(q{CREATE TYPE clash AS ENUM ('a'); CREATE TABLE clashing (c clash[]); INSERT INTO clashing VALUES ('{a}')});
$cluster->assert_same_digest('clashing', 'a type whose OID is taken keeps its own, and works');
is(dangling($third), '', 'and leaves the catalogs whole');
like($leader->query('SELECT count(*) FROM quorum.verify_schema(); SELECT')->{stderr},
	qr/different OIDs on node "${\ $third->name}".*The types are public\.clash\./s, 'verify_schema() names it');

# Renumbering would leave the old OID in the stored expression.
$leader->sql('CREATE DOMAIN circular AS int CHECK (VALUE > 0) CHECK (true OR NULL::circular IS NULL)');
$cluster->wait_applied;
like(slurp_file($third->logfile), qr/type \S*circular does not have the same OIDs/, 'a domain whose check names it keeps its OID');
is($third->sql(q{SELECT count(pg_get_constraintdef(oid)) FROM pg_constraint WHERE contypid = 'circular'::regtype}) . dangling($third),
	2, 'and its definition');

done_testing();
