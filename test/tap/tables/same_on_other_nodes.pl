# Apply runs the functions of types and indexes.  What works only with one node's rows or search path
# is refused there, and never stops another node or costs it an index.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use KeyRace;
use PhysicalCopies;
use PowerLoss;
use QuorumCluster;
use Test::More;

my $module = PowerLoss::build_module('lookup_type');
my $cluster = QuorumCluster->new(nodes => 2, setup => 'tables', conf => "quorum.election_timeout = 10s\n");
my $origin = $cluster->wait_for_leader;
my ($other) = $cluster->followers;
my $INVALID = 'SELECT count(*) FROM pg_index WHERE NOT indisvalid';
my $HINT = qr/as the other nodes do/;

sub arrives
{
	my ($name, $sql, $query, $rows) = @_;
	$origin->sql($sql);
	$cluster->all_show($query, $rows, $name);
	return;
}

my $functions = qq{
	CREATE FUNCTION coded_in(cstring) RETURNS coded AS '$module', 'lookup_in' LANGUAGE c STRICT STABLE;
	CREATE FUNCTION coded_out(coded) RETURNS cstring AS 'textout' LANGUAGE internal STRICT IMMUTABLE;
	CREATE TYPE coded (INPUT = coded_in, OUTPUT = coded_out, LIKE = text);
	CREATE CAST (text AS coded) WITHOUT FUNCTION;
	CREATE FUNCTION helper(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT n';
	CREATE FUNCTION inlined(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT helper(n)';
	CREATE FUNCTION calling(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN abs(helper(n)); END';
	CREATE FUNCTION opaque(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN EXECUTE ''SELECT helper('' || n || '')'' INTO n; RETURN n; END'};
$_->sql($functions) foreach $cluster->nodes;

# ---- an input function that reads a table
$origin->sql(q{CREATE TABLE code (name text PRIMARY KEY); INSERT INTO code VALUES ('a'), ('b');
	CREATE TABLE item (id int PRIMARY KEY, c coded, list coded[]); SELECT quorum.replicate('item')});
$origin->refuses("a value that needs a local table: $_", "INSERT INTO item VALUES (1, $_)", '0A000',
	qr/input function reads table "code", which is not replicated/)
  foreach q{'a'}, q{NULL, '{a}'};
$origin->sql(q{SELECT quorum.replicate('code')});
arrives('with a replicated table, it arrives', q{INSERT INTO item VALUES (1, 'a')}, 'SELECT c FROM item', 'a');
is(KeyRace::outcome($cluster, $origin, $other, q{DELETE FROM code WHERE name = 'b'}, q{INSERT INTO item VALUES (2, 'b')}),
	'40001', 'unless that table has changed meanwhile');
$origin->sql('CREATE ROLE stranger');
$other->sql('CREATE ROLE stranger');
$origin->refuses("or the table's owner may not read it",
	q{BEGIN; ALTER TABLE item OWNER TO stranger; INSERT INTO item VALUES (2, 'a'); COMMIT}, '42501', $HINT);

sub same_transaction_cases
{
	my ($setup, $name) = @_;
	arrives("$setup: a value whose code the same transaction has written",
		qq{BEGIN; INSERT INTO code VALUES ('$name');
		INSERT INTO item SELECT i, text '$name'::coded FROM generate_series(101, 140) AS i;
		DELETE FROM code WHERE name = '$name'; COMMIT},
		'SELECT count(*) FROM item WHERE id > 100', 40);
	$origin->sql('DELETE FROM item');
	return;
}
same_transaction_cases('marked tables', 'c');

# ---- PostGIS, if it is installed
my $has_postgis = $origin->sql(q{SELECT 1 FROM pg_available_extensions WHERE name = 'postgis'});
if ($has_postgis)
{
	$_->sql('CREATE EXTENSION postgis; CREATE TYPE spot AS (n int, g geography)', timeout => 180) foreach $cluster->nodes;
	my $point = q{'SRID=990001;POINT(8 47)'::geography};
	$origin->sql(qq{
		INSERT INTO spatial_ref_sys (srid, proj4text) VALUES (990001, '+proj=longlat +ellps=bessel +no_defs');
		CREATE TABLE site (id int PRIMARY KEY, g geography, list geography[], s spot);
		INSERT INTO site VALUES (1, $point), (2, 'POINT(1 2)'); SELECT quorum.replicate('site')});
	arrives("a geography in one server's own coordinate system",
		"INSERT INTO site VALUES (3, 'SRID=990001;LINESTRING(8 47, 9 48)', ARRAY[$point], (1, $point))",
		'SELECT ST_AsEWKT(g), ST_SRID(list[1]), ST_SRID((s).g) FROM site ORDER BY id',
		"SRID=990001;POINT(8 47)||\nSRID=4326;POINT(1 2)||\nSRID=990001;LINESTRING(8 47,9 48)|990001|990001");
	$other->sql('SELECT quorum.resync()', timeout => 120);
	is($origin->sql(q{SELECT bool_and(matches) FROM quorum.verify('site')}), 't', 'which a resync copies too');
	$other->refuses('clients still get the check of PostGIS', "SELECT $point", 'XX000', qr/990001/);
	$origin->sql(q{SELECT quorum.unreplicate('site')});
	$cluster->wait_applied;
	$_->sql('DROP TABLE site; DROP TYPE spot; DROP EXTENSION postgis', timeout => 120) foreach $cluster->nodes;
}

# ---- an index whose function depends on the search path
# From version 17 on, PostgreSQL itself searches only pg_catalog while it builds an index, so the error is its own.
my $builds_strictly = $origin->sql('SHOW server_version_num') >= 170000;
my $BUILD_HINT = $builds_strictly ? qr/helper/ : $HINT;

sub inlined_index
{
	my ($table) = @_;
	return "ALTER FUNCTION inlined SET search_path = public; CREATE INDEX earlier ON $table (inlined(n));
		ALTER FUNCTION inlined RESET ALL";
}

sub index_cases
{
	my ($setup) = @_;
	$origin->refuses("$setup: $_", $_, '42883', $BUILD_HINT)
	  foreach 'CREATE INDEX ON shop (inlined(n))', 'CREATE INDEX CONCURRENTLY ON shop (n) WHERE inlined(n) > 0',
	  'SET check_function_bodies = off; CREATE UNIQUE INDEX ON shop (inlined(n))';

	# Without a row, the body of this function is not looked at.
	$origin->sql('CREATE INDEX later ON shop (opaque(n))');
	$origin->refuses("$setup: a row that the other nodes could not index", 'INSERT INTO shop VALUES (1, 1)', '42883', $HINT);
	$origin->sql('DROP INDEX later; INSERT INTO shop VALUES (1, 1)');
	$origin->refuses("$setup: such an index on rows", 'CREATE INDEX ON shop (opaque(n))', '42883', $BUILD_HINT);
	$origin->refuses("$setup: also if it is built concurrently", 'CREATE INDEX CONCURRENTLY later ON shop (opaque(n))',
		'42883', $BUILD_HINT);
	is($origin->sql($INVALID), 1, "$setup: which leaves it invalid, as any failed build");
	$origin->sql('DROP INDEX later');
	my @steps = ('CREATE INDEX later ON shop (opaque(n))', 'ALTER FUNCTION opaque SET search_path = public');
	$origin->sql(join('; ', 'BEGIN', $builds_strictly ? reverse(@steps) : @steps, 'COMMIT'));
	$origin->refuses("$setup: taking the search path from its function", 'ALTER FUNCTION opaque RESET ALL', '42883', $HINT);
	$origin->sql('INSERT INTO shop VALUES (2, 2)');
	$cluster->all_show("SELECT count(*), ($INVALID) FROM shop", '2|0', "$setup: no index is lost");
	$origin->sql('DROP INDEX later; DELETE FROM shop; ALTER FUNCTION opaque RESET ALL');
	return;
}
$_->sql('CREATE TABLE shop (id int PRIMARY KEY, n int)') foreach $cluster->nodes;
$other->sql(inlined_index('shop'));
$origin->refuses("a marking, if another server's copy has such an index", q{SELECT quorum.replicate('shop')}, '55000',
	qr/An index of the table there fails.*helper/);
$other->sql('DROP INDEX earlier');
$origin->sql(q{SELECT quorum.replicate('shop')});
$other->refuses('an index on one server, before there is a row to try', 'CREATE INDEX ON shop (calling(n))', '42883',
	qr/calls helper\(\) without a schema/);
index_cases('marked tables');
ok($origin->query('CREATE TABLE own AS SELECT 1 AS n; ' . inlined_index('own') . '; DROP TABLE own')->{ok},
	'a local table may have any index');

$other->sql('SELECT quorum.leave_cluster()');
$other->{outside} = 1;
$other->sql(inlined_index('shop'));
like(PhysicalCopies::try_join($other, $origin, ', overwrite => true')->{stderr},
	qr/55000: local table "public.shop" has an index that cannot be kept.*helper/s, 'nor can a server join with such an index');

# ---- the whole server
$cluster->cleanup;
$cluster = QuorumCluster->new(nodes => [qw(s1 s2)], setup => 'server', conf => "quorum.election_timeout = 10s\n");
$origin = $cluster->wait_for_leader;
$origin->sql($functions);
$origin->sql(q{CREATE TABLE code (name text PRIMARY KEY); CREATE TABLE item (id int PRIMARY KEY, c coded);
	CREATE TABLE shop (id int PRIMARY KEY, n int)});
same_transaction_cases('the whole server', 'd');
index_cases('the whole server');
$origin->sql(q{
	CREATE FUNCTION code_of(n int) RETURNS text IMMUTABLE LANGUAGE plpgsql
		AS 'DECLARE c text; BEGIN SELECT name INTO STRICT c FROM public.code WHERE name = n::text; RETURN c; END';
	CREATE INDEX ON shop (code_of(n))});
arrives("an index's function sees the rows of its own transaction",
	q{BEGIN; INSERT INTO code VALUES ('7'); INSERT INTO shop VALUES (7, 7); COMMIT}, "SELECT n, ($INVALID) FROM shop", '7|0');

done_testing();
