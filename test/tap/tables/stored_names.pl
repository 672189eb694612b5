# Values of regclass, its relatives and aclitem are replicated as names.  They must name the same
# object on every node, whatever is renamed, moved or dropped before their transaction commits.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 2, conf => "quorum.election_timeout = '10s'\n");
$cluster->wait_for_newest_log_format;
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

# Commits $change on the leader while $store is open on $node.  Returns the SQLSTATE of that COMMIT.
sub beside
{
	my ($node, $store, $change) = @_;
	my $session = WireClient->new($node);
	$session->value("BEGIN; $store");
	$leader->sql($change, timeout => 60);
	return substr($session->query('COMMIT'), 0, 5);
}

# ---- marked tables

$leader->sql(q{
	CREATE TABLE single (id int PRIMARY KEY, v regclass UNIQUE); CREATE INDEX plain ON single (v, id);
	CREATE TABLE named (id int PRIMARY KEY); CREATE SCHEMA elsewhere; CREATE EXTENSION tcn;
	SELECT quorum.replicate('single'); SELECT quorum.replicate('named');
	ALTER EXTENSION tcn ADD TABLE single});
foreach my $statement (
	'ALTER TYPE single RENAME ATTRIBUTE v TO w', 'ALTER VIEW single RENAME COLUMN v TO w',
	'ALTER INDEX single RENAME TO other',
	'ALTER TABLE single_v_key RENAME TO other', 'ALTER EXTENSION tcn SET SCHEMA elsewhere')
{
	like($leader->query("SET quorum.ddl = 'local'; $statement")->{stderr}, qr/0A000: cannot .* replicated table "single"/,
		"refused on one node alone: $statement");
}
is($leader->query('ALTER INDEX plain RENAME TO other; REINDEX TABLE CONCURRENTLY single; VACUUM FULL single')->{stderr},
	'', 'a node may still rename its own index, and rebuild the others');
is(beside($follower, q{INSERT INTO single VALUES (1, 'named')}, 'ALTER TABLE named RENAME TO renamed'),
	'40001', 'a name of a table that is renamed');
$leader->sql('ALTER TABLE renamed RENAME TO named');
$cluster->wait_applied;
is( beside($follower, q{INSERT INTO single VALUES (1, 'named')},
		q{SELECT quorum.unreplicate('named'); ALTER TABLE named RENAME TO gone}),
	'40001', 'a name of a table that ceases to be replicated');
$leader->sql(q{ALTER EXTENSION tcn DROP TABLE single; DROP EXTENSION tcn; DROP TABLE gone; DROP SCHEMA elsewhere;
	SELECT quorum.unreplicate('single'); DROP TABLE single});
$cluster->wait_applied;
$follower->sql('DROP TABLE single, named');

# ---- a replicated database

$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
$leader->sql(q{
	CREATE DOMAIN relation AS regclass; CREATE TYPE link AS (target regclass); CREATE TYPE grant_of AS (item aclitem);
	CREATE TABLE names (id serial PRIMARY KEY, note text, class regclass, list regclass[], domain relation, link link,
		type regtype, proc regproc, operator regoper, function regprocedure, config regconfig, schema regnamespace, role regrole, acl aclitem[]);
	CREATE TABLE keyed (class regclass PRIMARY KEY); CREATE TABLE keyless (item aclitem, inner_item grant_of);
	CREATE TABLE stable (); CREATE MATERIALIZED VIEW summary AS SELECT 1 AS one; CREATE SCHEMA spare});

# Column, value, and the change.  Every "@" becomes a new number, and so a new object.
my @changes = (
	[ 'class', 't@', 'CREATE TABLE t@ ()', 'ALTER TABLE t@ RENAME TO old@; CREATE TABLE t@ ()' ],
	[ 'list', '{pg_class,t@}', 'CREATE TABLE t@ ()', 'ALTER TABLE t@ SET SCHEMA spare' ],
	[ 'domain', 't@', 'CREATE TABLE t@ ()', 'DROP TABLE t@; CREATE TABLE t@ ()' ],
	[ 'link', '(s@.t)', 'CREATE SCHEMA s@ CREATE TABLE t ()', 'ALTER SCHEMA s@ RENAME TO old@' ],
	[ 'type', 'e@', 'CREATE TYPE e@ AS ENUM ()', 'ALTER TYPE e@ RENAME TO old@' ],
	[ 'function', 'f@()', 'CREATE FUNCTION f@() RETURNS int RETURN 1', 'ALTER FUNCTION f@ RENAME TO old@' ],
	[ 'proc', 'f@', 'CREATE FUNCTION f@() RETURNS int RETURN 1', 'CREATE FUNCTION f@(int) RETURNS int RETURN 2' ],
	[ 'config', 'c@', 'CREATE TEXT SEARCH CONFIGURATION c@ (COPY = simple)', 'ALTER TEXT SEARCH CONFIGURATION c@ SET SCHEMA spare' ],
	[ 'role', 'r@', 'CREATE ROLE r@', 'DROP ROLE r@; CREATE ROLE r@' ],
	[ 'acl', '{r@=r/r@}', 'CREATE ROLE r@', 'ALTER ROLE r@ RENAME TO old@' ]);
my $number = 0;

foreach my $mode (qw(any leader))
{
	my $writer = $mode eq 'any' ? $follower : $leader;
	$leader->sql("SELECT quorum.set_writes('$mode')", timeout => 60);
	foreach my $case (@changes)
	{
		$number++;
		my ($column, $value, $create, $change) = map { s/@/$number/gr } @$case;
		$leader->sql($create);
		is(beside($writer, "INSERT INTO names ($column) VALUES ('$value')", $change), '40001', "$mode: $column beside $change");
	}

	$leader->sql(q{CREATE TABLE wanted (); INSERT INTO keyed VALUES ('wanted'), ('stable'); INSERT INTO names (class) VALUES ('wanted')});
	is( beside($writer, q{DELETE FROM keyed WHERE class = 'wanted'::regclass},
			'BEGIN; ALTER TABLE wanted RENAME TO swap; ALTER TABLE stable RENAME TO wanted; ALTER TABLE swap RENAME TO stable; COMMIT'),
		'40001', "$mode: the key that finds a row");
	$cluster->all_show('SELECT count(*) FROM keyed', 2, 'no node has deleted the other row');
	is( beside($writer,
			q{UPDATE names SET note = 'unchanged name'; INSERT INTO names (config, link) VALUES ('english', '(pg_class)');
			SAVEPOINT s; INSERT INTO names (class) VALUES ('wanted'); ROLLBACK TO s}, 'DROP TABLE wanted'),
		'00000', "$mode: unchanged, built-in and rolled back names do not conflict");
	is( beside($writer, q{SAVEPOINT s; INSERT INTO names (class) VALUES ('stable'); RELEASE s},
			q{BEGIN; CREATE TEMP TABLE scratch (); DROP TABLE scratch; REFRESH MATERIALIZED VIEW summary;
			SAVEPOINT s; DROP TABLE stable; ROLLBACK TO s; ALTER TABLE stable SET (fillfactor = 50); COMMIT}),
		'00000', "$mode: nor does DDL that changes no replicated name");
	$cluster->wait_applied;
	$leader->sql('TRUNCATE keyed, names');
}

is(beside($leader, q{INSERT INTO keyed VALUES ('stable')}, q{INSERT INTO keyed VALUES ('names')}),
	'00000', 'transactions of the primary that store names do not conflict');

# ---- within one transaction

$leader->sql(q{BEGIN; CREATE TABLE a (); INSERT INTO names (class) VALUES ('a');
	ALTER TABLE a RENAME TO b; CREATE TABLE a (); INSERT INTO names (class) VALUES ('a'), ('b');
	ALTER INDEX b RENAME TO c; COMMIT});
$cluster->all_show(q{SELECT string_agg(class::text, ' ' ORDER BY id) FROM names}, 'c a c', 'a transaction renames and stores in any order');
$cluster->all_show(q{SELECT table_name FROM quorum.replicated_table WHERE relation = 'c'::regclass}, 'c', 'ALTER INDEX renames a table');
$leader->sql(q{CREATE FUNCTION rename_it() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN INSERT INTO names DEFAULT VALUES; ALTER TABLE a RENAME TO d; RETURN NULL; END';
	CREATE TRIGGER "!first" AFTER INSERT ON keyed FOR EACH ROW EXECUTE FUNCTION rename_it()});
like($leader->query(q{INSERT INTO keyed VALUES ('a')})->{stderr}, qr/0A000: cannot store the name/,
	'a rename between the insertion of a row and its capture is refused');

$leader->sql(q{CREATE TABLE tenant (id int PRIMARY KEY); TRUNCATE names;
	CREATE FUNCTION add_tenant() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
		CREATE TABLE fresh (); EXECUTE 'ALTER TABLE fresh RENAME TO tenant_' || NEW.id;
		INSERT INTO names (class) VALUES (('tenant_' || NEW.id)::regclass); RETURN NULL; END$$;
	CREATE TRIGGER add AFTER INSERT ON tenant FOR EACH ROW EXECUTE FUNCTION add_tenant()});
is($leader->query('INSERT INTO tenant VALUES (1), (2)')->{stderr}, '', 'a trigger may store a name after it has renamed');
$cluster->all_show(q{SELECT string_agg(class::text, ' ' ORDER BY id) FROM names}, 'tenant_1 tenant_2', 'all nodes have those names');

# ---- overloaded names

$leader->refuses('an overloaded regproc', q{INSERT INTO names (proc) VALUES ('abs(int)'::regprocedure)}, '0A000', qr/overloaded/);
$leader->refuses('an overloaded regoper', q{INSERT INTO names (operator) VALUES ('+(int,int)'::regoperator)}, '0A000', qr/overloaded/);
$leader->sql(q{INSERT INTO names (proc, operator) VALUES ('add_tenant', '||/')});
$cluster->all_show('SELECT proc, operator FROM names WHERE proc IS NOT NULL', 'add_tenant|||/', 'unique names are stored');

# ---- an aclitem that outlives its role

$leader->sql(q{CREATE ROLE "Odd ""=/"; CREATE ROLE ada;
	INSERT INTO keyless (item) VALUES ('"Odd ""=/"=r*w/ada'), ('=U/"Odd ""=/"')});
$cluster->all_show(q{SELECT string_agg(item::text, ' ' ORDER BY item::text COLLATE "C") FROM keyless},
	'"Odd ""=/"=r*w/ada =U/"Odd ""=/"', 'quoted roles and PUBLIC are read');
$leader->sql(q{INSERT INTO keyless (inner_item) VALUES ('(ada=r/ada)'); DROP ROLE ada;
	INSERT INTO names (acl) SELECT array_agg(item) FROM keyless WHERE item IS NOT NULL;
	DELETE FROM keyless WHERE item IS NOT NULL});
$cluster->all_show('SELECT count(*) FROM keyless', 1, 'it can be copied, and its row deleted');
like($leader->query('DELETE FROM keyless')->{stderr}, qr/42704.*as the other nodes do/s,
	'within a composite type that is refused');
$cluster->all_show('SELECT last_error IS NULL FROM quorum.status', 't', 'no node has stopped');

$cluster->skip_final_comparison('each node shows its own OID for a role that was dropped');
done_testing();
