# No statement, row, type or index that one server takes stops another node: what the others could not perform is refused where it is asked for, before it
# commits, with what helps; or it travels (P10).
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.check_interval = 0\n");
my ($first, $second, $third) = $cluster->nodes;
$cluster->wait_for_newest_log_format;
my @others = ($second, $third);

# The statements commit, all nodes apply them, and have the same rows.
sub goes_everywhere
{
	my ($name, $table, @statements) = @_;
	$first->sql($_) foreach @statements;
	return $cluster->assert_same_digest($table, $name);
}

# ---- an_index_of_one_node_whose_function_does_not_end; looked at below
$first->sql(q{CREATE TABLE patience (id int PRIMARY KEY, v text); SELECT quorum.replicate('patience')});
$cluster->wait_applied;
$third->sql(q{CREATE FUNCTION endless(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN IF $1 = $$go$$ THEN LOOP END LOOP; END IF; RETURN $1; END';
	CREATE INDEX endless_index ON patience (endless(v))});

# ---- labels_of_an_enum travel
$_->sql(q{CREATE TYPE mood AS ENUM ('sad', 'ok')}) foreach $cluster->nodes;
$first->sql(q{CREATE TABLE person (id int PRIMARY KEY, m mood, all_moods mood[]); SELECT quorum.replicate('person')});
goes_everywhere('a label that was added on one node', 'person', q{ALTER TYPE mood ADD VALUE 'glad' BEFORE 'ok'}, q{INSERT INTO person VALUES (1, 'glad', '{ok,glad}')});
ok($second->query(q{ALTER TYPE mood ADD VALUE 'glad'})->{ok}, 'a migration that runs on each node adds it once more, and goes on');
goes_everywhere('a label that was renamed', 'person', q{ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'}, q{INSERT INTO person VALUES (2, 'blue')});
is(join(' ', map { $_->sql('SELECT enum_range(NULL::mood)') } $cluster->nodes), '{blue,glad,ok} ' x 2 . '{blue,glad,ok}', 'in one order on all nodes');

$first->refuses('another name for a type in use', 'ALTER TYPE mood RENAME TO feeling', '0A000', qr/cannot alter the name of type "mood", which replicated table "person" uses/);
$first->refuses('another schema for it', 'CREATE SCHEMA types; ALTER TYPE mood SET SCHEMA types', '0A000', qr/cannot alter the name of type "mood"/);

# ---- labels_that_differ when a table is replicated, however deep the enum stands in it
$_->sql(q{CREATE TYPE grade AS ENUM ('a', 'b'); CREATE DOMAIN known_grade AS grade CHECK (VALUE IS NOT NULL); CREATE TYPE result AS (course text, grades known_grade[])}) foreach $cluster->nodes;
$second->sql(q{ALTER TYPE grade ADD VALUE 'c'});
$first->sql('CREATE TABLE certificate (id int PRIMARY KEY, r result)');
$first->refuses('a label that only another node has', q{SELECT quorum.replicate('certificate')}, '55000',
	qr/node "n2" cannot store all values of table "certificate".*Type public\.grade has the labels \["a", "b"\] on one node and \["a", "b", "c"\] on the other.*HINT:.*ADD VALUE/s);
$first->sql(q{ALTER TYPE grade ADD VALUE 'c'});
$third->sql(q{ALTER TYPE grade ADD VALUE 'c'});
goes_everywhere('with the same labels on all nodes', 'certificate', q{SELECT quorum.replicate('certificate')}, q{INSERT INTO certificate VALUES (1, ('tap', '{c,a}'))});

# ---- a_composite_type_in_use
$_->sql('CREATE TYPE pair AS (a int, b text)') foreach $cluster->nodes;
$first->sql(q{CREATE TABLE pairs (id int PRIMARY KEY, p pair[]); SELECT quorum.replicate('pairs')});
$first->refuses('a column more in a type that a replicated table uses', 'ALTER TYPE pair ADD ATTRIBUTE c int', '0A000', qr/cannot alter type "pair", which replicated table "pairs" uses/);

# ---- constraints_of_domains_were_checked_where_the_row_was_written
$_->sql('CREATE DOMAIN small AS int CHECK (VALUE < 1000)') foreach $first, $third;
$second->sql('CREATE DOMAIN small AS int CHECK (VALUE < 10)');
$first->sql(q{CREATE TABLE sizes (id int PRIMARY KEY, s small, list small[]); SELECT quorum.replicate('sizes')});
$cluster->wait_applied;
goes_everywhere('a domain that is narrower on another node', 'sizes', q{INSERT INTO sizes VALUES (1, 500, '{500,600}')});

# ---- functions_without_schema in indexes
$_->sql(<<'SQL') foreach $cluster->nodes;
CREATE FUNCTION strip(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT btrim($1)';
CREATE FUNCTION key(text) RETURNS text IMMUTABLE LANGUAGE plpgsql SET search_path = public AS 'BEGIN RETURN strip($1); END';
CREATE FUNCTION sql_key(text) RETURNS text IMMUTABLE LANGUAGE sql SET search_path = public AS 'SELECT strip($1)';
SQL
$first->sql(q{CREATE TABLE city (id int PRIMARY KEY, name text); INSERT INTO city VALUES (1, ' Zwolle '); CREATE INDEX city_key ON city (key(name));
	CREATE TABLE empty_city (id int PRIMARY KEY, name text); CREATE INDEX ON empty_city (sql_key(name));
	CREATE TABLE unique_city (id int PRIMARY KEY, name text); CREATE UNIQUE INDEX unique_key ON unique_city (key(name))});
# Only now, because from PostgreSQL 17 on CREATE INDEX has a restricted search path itself.
$_->sql('ALTER FUNCTION key RESET search_path; ALTER FUNCTION sql_key RESET search_path') foreach $cluster->nodes;
$first->refuses('an index whose function does not say where to search', q{SELECT quorum.replicate('city')}, '42883', qr/function strip\(text\) does not exist.*ALTER FUNCTION.*key\(text\).*computing index "city_key"/s);
$first->refuses('on an empty table', q{SELECT quorum.replicate('empty_city')}, '42883', qr/strip\(text\) does not exist.*computing index/s);
$first->sql(q{SELECT quorum.replicate('unique_city')});
$first->refuses('a unique index that others could not compute', q{INSERT INTO unique_city VALUES (1, 'Assen')}, '42883', qr/strip\(text\) does not exist.*computing index "unique_key"/s);
$_->sql('ALTER FUNCTION key(text) SET search_path = public') foreach $cluster->nodes;
goes_everywhere('what the hint says helps', $_, "SELECT quorum.replicate('$_') WHERE '$_' = 'city'", "INSERT INTO $_ VALUES (2, 'Assen')") foreach 'city', 'unique_city';

# ---- settings_of_the_session in definitions
$first->sql(q{SET DateStyle = 'German'; SET TimeZone = 'America/New_York'; SET IntervalStyle = 'sql_standard'; SET extra_float_digits = 0;
	CREATE TABLE born (id int PRIMARY KEY, at date DEFAULT '31.12.1999' CHECK (at > '01.02.1900'), age interval DEFAULT '1 2:03:04', seen timestamptz DEFAULT '01.02.2000 10:00',
		part float8 CHECK (part <> 0.1::float8 + 0.2::float8));
	INSERT INTO born (id) VALUES (1); SELECT quorum.replicate('born')});
goes_everywhere('dates in a definition mean the same everywhere', 'born', 'INSERT INTO born (id) VALUES (2)');
is($second->sql('INSERT INTO born (id) VALUES (3) RETURNING at, age'), $first->sql('INSERT INTO born (id) VALUES (4) RETURNING at, age'), 'defaults, too');

# ---- an_index_of_one_node gives way
$first->sql(q{CREATE TABLE doc (id int PRIMARY KEY, body text); SELECT quorum.replicate('doc')});
$cluster->wait_applied;
$third->sql('CREATE INDEX body_index ON doc (body)');
goes_everywhere('a value that is too long for an index of another node', 'doc', q{INSERT INTO doc SELECT 1, string_agg(md5(i::text), '') FROM generate_series(1, 500) AS i});
is($third->sql(q{SELECT indisvalid, indisready FROM pg_index WHERE indexrelid = 'body_index'::regclass}), 'f|f', 'the index is marked invalid');
like(slurp_file($third->logfile), qr/WARNING:.*index "body_index" of table "doc" is marked invalid/, 'and the server log says so');
$first->sql('DELETE FROM doc');
$cluster->wait_applied;
ok($third->query('REINDEX INDEX body_index')->{ok}, 'REINDEX brings it back');

$third->sql('CREATE INDEX reciprocal ON doc ((1 / (id - 5))); CREATE INDEX another ON doc ((2 / (id - 5)))');
goes_everywhere('a row of which two indexes of another node cannot compute their expressions', 'doc', q{INSERT INTO doc VALUES (5, 'five')});
$third->refuses('storage that has no room for long values', 'ALTER TABLE doc ALTER body SET STORAGE PLAIN', '0A000', qr/cannot alter replicated table "doc"/);

# ---- settings_of_a_database and odd names
$third->sql(join('; ', map { "ALTER DATABASE postgres SET $_" } 'default_transaction_read_only = on', q{default_transaction_isolation = 'serializable'}, 'row_security = off',
	QuorumCluster::server_version() < 19 ? 'standard_conforming_strings = off' : (), q{client_encoding = 'LATIN1'}));
$third->restart;
my $odd = q{"an ""odd"" $$ \\ '' name"};
goes_everywhere('settings of a database stand in nobody\'s way, nor do odd names', $odd,
	qq{CREATE TABLE $odd ($odd int PRIMARY KEY, "line\nbreak" date DEFAULT '2001-12-31' CONSTRAINT $odd CHECK ("line\nbreak" > '1900-01-02')); INSERT INTO $odd VALUES (1)},
	q{SELECT quorum.replicate(oid) FROM pg_class WHERE relname ~ 'odd' AND relkind = 'r'}, qq{INSERT INTO $odd VALUES (2)});
$third->sql('SET default_transaction_read_only = off; ALTER DATABASE postgres RESET ALL');

# ---- statements_about_other_tables
$first->sql('CREATE TABLE parent (id int NOT NULL, body text) PARTITION BY RANGE (id); CREATE SCHEMA place; CREATE TABLE place.thing (id int PRIMARY KEY, v int CHECK (strip(v::text) <> $$$$))');
$first->sql(q{SELECT quorum.replicate('place.thing')});
$first->refuses('ATTACH PARTITION', 'ALTER TABLE parent ATTACH PARTITION doc FOR VALUES FROM (0) TO (1000)', '0A000', qr/cannot attach as a partition the replicated table "doc"/);
$first->refuses('a schema that is renamed', 'ALTER SCHEMA place RENAME TO elsewhere', '0A000', qr/cannot rename the schema of replicated table "thing"/);
$first->refuses('a constraint that is dropped by CASCADE', 'DROP FUNCTION strip(text) CASCADE', '0A000', qr/cannot drop a constraint of replicated table/);

# ---- a_replicate_that_fails leaves tables that were there before, and what rests on them
$_->sql('CREATE TABLE migrated (id int PRIMARY KEY, r regclass); CREATE VIEW of_migrated AS SELECT * FROM migrated') foreach $cluster->nodes;
$first->sql(q{CREATE TABLE local_table (id int); INSERT INTO migrated SELECT i, 'pg_class' FROM generate_series(1, 12000) AS i; INSERT INTO migrated VALUES (0, 'local_table')});
$first->refuses('a value that names a table of one node', q{SELECT quorum.replicate('migrated')}, '0A000', qr/cannot store "local_table" in column "r"/);
$cluster->wait_applied;
is(join(',', map { $_->sql('SELECT count(*) FROM of_migrated') } @others), '0,0', 'the tables of the other nodes are there and empty, with their views');
$first->sql(q{DELETE FROM migrated WHERE id = 0; SELECT quorum.replicate('migrated')});
$second->refuses('such a value in an INSERT', q{CREATE TABLE local_table (id int); INSERT INTO migrated VALUES (-1, 'local_table')}, '0A000', qr/cannot store "local_table"/);
goes_everywhere('one that names a replicated table', 'migrated', q{INSERT INTO migrated VALUES (-2, 'doc')});

# ---- types_that_only_the_server_makes
$first->sql('CREATE TABLE odd (id int PRIMARY KEY, n pg_node_tree); CREATE TABLE odd_list (id int PRIMARY KEY, n gtsvector[])');
$first->refuses('a column whose values no node can read', "SELECT quorum.replicate('$_')", '0A000', qr/whose values no other node can read/) foreach 'odd', 'odd_list';

# ---- the_remains_of_a_failed_index
$first->sql('CREATE TABLE twice (id int PRIMARY KEY, v int); INSERT INTO twice VALUES (1, 1), (2, 1)');
ok(!$first->query('CREATE UNIQUE INDEX CONCURRENTLY remains ON twice (v)')->{ok}, 'a unique index cannot be made');
$first->sql(q{SELECT quorum.replicate('twice')});
$first->refuses('to make it valid', 'REINDEX INDEX remains', '0A000', qr/cannot make valid a unique index of replicated table "twice"/);
$first->sql('TRUNCATE twice');
$cluster->wait_applied;
$second->sql('INSERT INTO twice VALUES (3, 5), (4, 5)');
$cluster->assert_same_digest('twice', 'what it left stands in nobody\'s way, after TRUNCATE either');

# ---- a_cause_of_one_node: it says what it is, and goes on by itself when it is gone
$third->sql(q{SET allow_system_table_mods = on; UPDATE pg_enum SET enumlabel = 'other' WHERE enumlabel = 'glad'});
$first->sql(q{INSERT INTO person VALUES (7, 'glad')});
QuorumCluster::wait_until('the node to say what is wrong', sub { ($third->status(q{coalesce(last_error, '')}) // '') =~ /table public\.person/ }, 30);
my $error = $third->sql('SELECT last_error FROM quorum.status');
like($error, qr/invalid input value for enum public\.mood.*ALTER TYPE \.\.\. ADD VALUE/, 'last_error says what is wrong and what helps');
unlike($error, qr/glad/, 'and shows no value');
$third->sql(q{SET allow_system_table_mods = on; UPDATE pg_enum SET enumlabel = 'glad' WHERE enumlabel = 'other'});
$cluster->assert_same_digest('person', 'the node goes on by itself');
is($third->sql('SELECT last_error IS NULL FROM quorum.status'), 't', 'and has nothing to complain of any more');

# ---- the function that does not end is ended
$first->sql(q{INSERT INTO patience VALUES (1, 'go')});
$cluster->assert_same_digest('patience', 'an index whose function does not end holds the log up for ten seconds at most');

done_testing();
