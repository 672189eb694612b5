# Tier: check; also pg18
# Replicas run a migration at the place of its COMMIT.  If other DDL has changed what it means by then,
# it is refused, or has the same result on all nodes.  Unrelated DDL does not disturb it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use SameDatabase;
use Test::More;
use WireClient;

my $cluster = Instance->new(nodes => 2, conf => "fsync = off\nquorum.election_timeout = 10s");
my $leader = $cluster->wait_for_leader;
$leader->sql($_, timeout => 180)
  foreach 'SELECT quorum.replicate_instance()', 'CREATE ROLE app LOGIN CREATEROLE', 'CREATE DATABASE app OWNER app';
my $version = $leader->sql('SHOW server_version_num');
my ($migration, $other) = map { WireClient->new($leader, user => 'app', database => 'app') } 1 .. 2;

sub run
{
	my ($session, $sql) = @_;
	$session->query($sql) =~ /^00000/ or die "$sql: $session->{error}{M}";
	return;
}

run($_, 'SET search_path = tenant, main') foreach $migration, $other;
run($other, 'CREATE ROLE r; CREATE ROLE s; CREATE ROLE crew; GRANT r, s TO app');

sub reset_schemas
{
	run($other, <<'SQL' . (shift // ''));
DROP SCHEMA IF EXISTS tenant, main, late CASCADE; CREATE SCHEMA tenant; CREATE SCHEMA main;
CREATE TABLE main.bill (id int PRIMARY KEY, v int, note varchar); INSERT INTO bill VALUES (1, 10, 'a');
CREATE FUNCTION main.rate(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 * 2';
CREATE TYPE main.mood AS ENUM ('a', 'b');
SQL
	return;
}

# The migration stays open while the other session commits.
sub beside
{
	my ($sqlstate, $name, $setup, $first, $second) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	reset_schemas($setup);
	run($migration, "BEGIN; $first");
	run($other, "SET LOCAL lock_timeout = '20s'; $second");
	is($migration->query('COMMIT'), "$sqlstate I", $name) or diag($migration->{error}{D} // '');
	return;
}

# The origin itself must notice, since a replica may be too far behind to be asked.
sub refused
{
	my ($name, @steps) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	beside('40001', "refused: $name", @steps);
	like($migration->{error}{D}, qr/^Another transaction/, 'by the origin');
	return;
}

sub commits
{
	my ($name, @steps) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return beside('00000', "commits: $name", @steps);
}

# The statement must wait for the holder of a lock, which then commits.  Returns the statement's result.
sub wait_behind
{
	my ($session, $sql, $holder) = @_;
	$session->ask($sql);
	QuorumCluster::wait_until('the lock wait', sub { $leader->sql("SELECT pg_blocking_pids($session->{pid}) <> '{}'") eq 't' });
	run($holder, 'COMMIT');
	return $session->answer;
}

sub swap
{
	my ($kind, $one, $two) = @_;
	return join('; ', map { "ALTER $kind $_->[0] RENAME TO $_->[1]" } [ $one, 'x' ], [ $two, $one ], [ 'x', $two ]);
}

my $rewrite = 'ALTER TABLE bill ALTER v TYPE int USING v * 100';
my $shadow = 'CREATE TABLE tenant.bill (id int PRIMARY KEY, v int)';
my $function = 'RETURNS int IMMUTABLE RETURN 0';

# ---- a name is hidden on the search path

refused('a hidden table', '', $rewrite, $shadow);
refused('hidden by a table that is moved there', 'CREATE SCHEMA late CREATE TABLE bill (v int)',
	$rewrite, 'ALTER TABLE late.bill SET SCHEMA tenant');
refused('a GRANT that changes nothing', 'GRANT SELECT ON bill TO r', 'GRANT SELECT ON bill TO r', $shadow);
refused('a table of its own', '', 'CREATE TABLE main.own (); DROP TABLE own', 'CREATE TABLE tenant.own ()');
refused('a referenced table', '', 'CREATE TABLE item (b int REFERENCES bill)', $shadow);
refused('a dropped function', '', 'DROP FUNCTION rate(int)', "CREATE FUNCTION tenant.rate(int) $function");
refused('the type of a column', '', 'ALTER TABLE bill ADD m mood[]', 'CREATE TYPE tenant.mood AS ENUM ()');
refused('a collation', 'CREATE COLLATION main.plain FROM "C"',
	q{COMMENT ON COLLATION plain IS 'x'}, 'CREATE COLLATION tenant.plain FROM "C"');
refused('a statistics object', 'CREATE STATISTICS main.pair ON id, v FROM bill',
	'ALTER STATISTICS pair SET STATISTICS 5', 'CREATE STATISTICS tenant.pair ON id, v FROM bill');
refused('a better overload of a function in a default', '',
	'ALTER TABLE bill ALTER v SET DEFAULT rate(1::int2)', "CREATE FUNCTION main.rate(int2) $function");
refused('a better overload of a built-in function', '',
	'ALTER TABLE bill ALTER v TYPE int USING length(note)', "CREATE FUNCTION main.length(varchar) $function");
refused('a better overload of a built-in operator', "CREATE FUNCTION main.zero(int, numeric) $function",
	'ALTER TABLE bill ALTER v TYPE int USING v*1.5', 'CREATE OPERATOR main.* (LEFTARG = int, RIGHTARG = numeric, FUNCTION = zero)');

my $of_r = "GRANT ALL ON SCHEMA main, tenant TO r; ALTER TABLE bill OWNER TO r; $shadow; ALTER TABLE bill OWNER TO r";
my $no_usage = 'REVOKE USAGE ON SCHEMA tenant FROM r';
refused('a schema that leaves the search path', $of_r, "SET LOCAL ROLE r; $rewrite", $no_usage);
commits('a schema that enters it', "$of_r; $no_usage", "SET LOCAL ROLE r; $rewrite", 'GRANT USAGE ON SCHEMA tenant TO r');
$cluster->all_show_in('app', 'SELECT v FROM main.bill', 1000, 'all nodes have changed the same table');

# ---- a name is given to another object

my $next = 'CREATE TABLE main.next (v int)';
if ($version < 180_000)    # later ones lock the table
{
	refused('a column privilege on a swapped table', "$next; GRANT SELECT (v) ON bill TO r",
		'REVOKE SELECT (v) ON bill FROM r', swap('TABLE', 'bill', 'next'));
}
refused('the argument type of a function',
	"CREATE TYPE main.humor AS ENUM (); CREATE FUNCTION main.f(mood) $function; CREATE FUNCTION main.f(humor) $function",
	'GRANT EXECUTE ON FUNCTION f(mood) TO r', swap('TYPE', 'mood', 'humor'));

# ---- a part of the work was done already

refused('DROP IF EXISTS', '', 'DROP FUNCTION IF EXISTS rate, missing', "CREATE FUNCTION main.missing() $function");
refused('DROP IF EXISTS in a missing schema', '', 'DROP TYPE IF EXISTS mood, late.t', 'CREATE SCHEMA late; CREATE TYPE late.t AS ()');
refused('DROP ROLE IF EXISTS', 'CREATE ROLE leaving', 'DROP ROLE IF EXISTS leaving, coming', 'CREATE ROLE coming');
refused("REVOKE $_", '', "REVOKE $_", 'GRANT SELECT (v) ON bill TO r')
  foreach 'SELECT ON bill FROM r', 'ALL ON ALL TABLES IN SCHEMA main FROM r';
refused('default privileges', 'ALTER DEFAULT PRIVILEGES IN SCHEMA main GRANT SELECT ON TABLES TO r',
	'ALTER DEFAULT PRIVILEGES IN SCHEMA main, tenant REVOKE SELECT ON TABLES FROM r',
	'ALTER DEFAULT PRIVILEGES IN SCHEMA tenant GRANT SELECT ON TABLES TO r');

# From PostgreSQL 16 on, the second statement waits for the first.
if ($version < 160_000)
{
	refused($_, 'GRANT crew TO r', $_, 'REVOKE crew FROM r') foreach 'GRANT crew TO r, s', 'ALTER GROUP crew ADD USER r';
}

# ---- the grantor of a column privilege is the table's owner

foreach my $pair ([ 'ALTER TABLE bill OWNER TO r', 'bill' ], [ 'REASSIGN OWNED BY s TO r', 'ALL TABLES IN SCHEMA main' ])
{
	my @statements = ($pair->[0], "GRANT SELECT (v) ON $pair->[1] TO PUBLIC");
	foreach my $order (\@statements, [ reverse @statements ])
	{
		reset_schemas('GRANT ALL ON SCHEMA main TO r, s; ALTER TABLE bill OWNER TO s');
		run($migration, "BEGIN; $order->[0]");
		is(wait_behind($other, $order->[1], $migration), '00000 I', "$order->[1] waits for $order->[0]");
		$cluster->all_show_in('app', "SELECT attacl FROM pg_attribute WHERE attrelid = 'main.bill'::regclass AND attname = 'v'",
			'{=r/r}', 'the new owner is the grantor on all nodes');
	}
}

# ---- the values of existing rows

my $replace = q{CREATE OR REPLACE FUNCTION main.rate(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 * 3'};

# PostgreSQL may lock the function that a default calls, but not those in its body.
my $fee = q{CREATE FUNCTION main.fee(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT rate($1)'};
foreach my $change ('ALTER v TYPE bigint USING rate(v)', 'DROP v, ADD v int GENERATED ALWAYS AS (fee(id * 10)) STORED',
	'DROP v, ADD v int DEFAULT fee(10), ALTER id TYPE bigint')
{
	commits("$change, beside a new body", $fee, "ALTER TABLE bill $change", $replace);
	$cluster->all_show_in('app', 'SELECT v FROM main.bill', 20, 'all nodes have the value of the old body');
}
refused("a domain's default", 'CREATE DOMAIN main.amount int',
	'ALTER TABLE bill ADD a amount', 'ALTER DOMAIN amount SET DEFAULT random() * 100');

# Rows are logged with the text of a label, so a rename must follow them.
foreach my $first ('ALTER TABLE bill ALTER note TYPE mood USING note::mood',
	q{DROP TABLE bill; CREATE TABLE main.bill (note mood); INSERT INTO bill VALUES ('a')})
{
	reset_schemas();
	run($migration, "BEGIN; $first");
	is(wait_behind($other, join('; ', map { "ALTER TYPE mood RENAME VALUE '$_->[0]' TO '$_->[1]'" } [qw(a x)], [qw(b a)], [qw(x b)]),
		$migration), '00000 I', "labels are swapped after $first");
	$cluster->all_show_in('app', 'SELECT note FROM main.bill', 'b', 'the value has its new label on all nodes');
}
commits('a new label', '', 'ALTER TABLE bill ADD m mood', q{ALTER TYPE mood ADD VALUE 'c'});

# ---- what must not be refused

commits('a qualified name', '', 'ALTER TABLE main.bill ALTER v TYPE int USING v * 100', $shadow);
commits('a new table later in the path', $shadow . '; DROP TABLE main.bill', $rewrite, 'CREATE TABLE main.bill ()');
commits('a statement that was rolled back', '', "SAVEPOINT s; $rewrite; REVOKE ALL ON bill FROM r; ROLLBACK TO s; $next",
	"$shadow; GRANT SELECT (v) ON main.bill TO r");
refused('a statement whose savepoint was released', '', "SAVEPOINT s; $rewrite; RELEASE s", $shadow);
commits('its own renames, drops and new tables', $next,
	"$rewrite; " . swap('TABLE', 'bill', 'next') . "; DROP TABLE bill; $shadow; DROP FUNCTION rate", 'CREATE TABLE unrelated ()');
commits('columns that are named like other objects', '', 'CREATE TABLE t (bill int, rate int, mood int, fresh int)',
	"DROP TABLE bill; $shadow; DROP FUNCTION rate; ALTER TYPE mood RENAME TO humor; CREATE TABLE fresh ()");
commits('the query of CREATE TABLE AS', '', 'CREATE TABLE t AS SELECT rate(v) FROM bill', "$shadow; $replace");
commits('two overloads', '', $replace, "CREATE FUNCTION main.rate(text) $function");
commits('an extension that overloads = and max()', '',
	'CREATE VIEW w AS SELECT max(v) FROM bill WHERE id = 1', 'CREATE EXTENSION citext SCHEMA main');
commits('two indexes of a table', '', 'CREATE INDEX ON bill (v)', 'CREATE INDEX ON bill (note)');
commits('privileges on two columns', '',
	'REVOKE ALL (id) ON bill FROM r; GRANT SELECT (id) ON bill TO r', 'GRANT SELECT (v) ON bill TO r');
commits('privileges of two roles', '', 'REVOKE SELECT ON bill FROM s', 'GRANT SELECT (v) ON bill TO r');
commits('privileges on a domain and on its function', "CREATE DOMAIN main.amount int; CREATE FUNCTION f(amount) $function",
	'GRANT ALL ON FUNCTION f(amount) TO r', 'GRANT ALL ON TYPE amount TO r');

foreach my $waiter ($rewrite, 'DROP TABLE IF EXISTS bill, missing')
{
	reset_schemas();
	run($other, 'BEGIN; DROP TABLE bill; CREATE TABLE main.bill (v int)');
	is(wait_behind($migration, $waiter, $other), '00000 I', "commits after it has waited for the table to be replaced: $waiter");
}

# Catalogs are searched in another way once pg_namespace has several pages.
refused('a hidden table among many schemas', join('', map { "CREATE SCHEMA many_$_;" } 1 .. 100), $rewrite, $shadow);

$cluster->assert_same_databases;
$_->{database} = 'app' foreach $cluster->nodes;
SameDatabase::assert_same_schemas('at the end', $cluster->nodes);
delete $_->{database} foreach $cluster->nodes;

done_testing();
