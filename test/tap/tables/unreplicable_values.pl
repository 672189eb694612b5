# A value that one server takes, and another one could not read or put into an index, is refused where it is written, or it travels.  Types and functions of one name that
# differ between the nodes stop nobody (P10).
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

sub goes_everywhere
{
	my ($name, $table, @statements) = @_;
	$first->sql($_) foreach @statements;
	return $cluster->assert_same_digest($table, $name);
}

sub replicate { my ($table, $columns) = @_; $first->sql("CREATE TABLE $table ($columns); SELECT quorum.replicate('$table')"); return; }

# ---- types_of_one_name_that_differ
foreach my $case (
	[ 'a composite type', 'CREATE TYPE differs AS (a int, b text)', 'CREATE TYPE differs AS (a int)', qr/is made of \["a integer", "b text"\] on one node and \["a integer"\] on the other/ ],
	[ 'a domain', 'CREATE DOMAIN differs AS int', 'CREATE DOMAIN differs AS bigint', qr/is made of \["integer"\] on one node and \["bigint"\]/ ],
	[ 'a range', 'CREATE TYPE differs AS RANGE (subtype = int)', 'CREATE TYPE differs AS RANGE (subtype = bigint)', qr/is made of \["integer"\] on one node and \["bigint"\]/ ])
{
	my ($name, $here, $there, $message) = @$case;
	$_->sql($here) foreach $first, $third;
	$second->sql($there);
	$first->sql('CREATE TABLE has_type (id int PRIMARY KEY, list differs[])');
	$first->refuses("$name that is another one on another node", q{SELECT quorum.replicate('has_type')}, '55000', $message);
	$first->sql('DROP TABLE has_type');
	(my $drop = $here) =~ s/^CREATE (\w+ \w+).*/DROP $1/;
	$_->sql($drop) foreach $cluster->nodes;
}
SKIP:
{
	skip('the server is built without ICU', 1) unless $first->has_icu;
	my $any_case = q{CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2'%s)};
	$first->sql(sprintf($any_case, ''));
	$_->sql(sprintf($any_case, ', deterministic = false')) foreach $second, $third;
	$first->sql('CREATE TABLE words (w text COLLATE any_case PRIMARY KEY)');
	$first->refuses('a collation that takes more for equal on another node', q{SELECT quorum.replicate('words')}, '55000', qr/Collation public\.any_case of a key takes for equal/);
}

# ---- the_row_type_of_a_table
$_->sql('CREATE TABLE address (street text, town text)') foreach $cluster->nodes;
replicate('customer', 'id int PRIMARY KEY, home address');
$first->refuses('a column more for a table whose row type a column has', 'ALTER TABLE address ADD COLUMN country text', '0A000', qr/cannot alter type "address", which replicated table "customer" uses/);
goes_everywhere('rows of such a type', 'customer', q{INSERT INTO customer VALUES (1, ('Kade', 'Assen'))});

# ---- names_of_objects within other values
$_->sql('CREATE TYPE link AS (target regclass); CREATE TYPE span AS RANGE (subtype = regclass); CREATE TYPE tree AS (n pg_node_tree)') foreach $cluster->nodes;
$first->sql('CREATE TABLE local_table (id int); CREATE ROLE local_role');
replicate('links', 'id int PRIMARY KEY, one link, list link[], span span, spans span_multirange, acl aclitem[]');
my $cannot = qr/cannot store "[^"]*(?:local_table|local_role)/;
$first->refuses('a table of this node in a composite type', q{INSERT INTO links (id, one) VALUES (1, ROW('local_table'))}, '0A000', $cannot);
$first->refuses('in a list of them', q{INSERT INTO links (id, list) VALUES (1, ARRAY[ROW('pg_class')::link, ROW('local_table')::link])}, '0A000', $cannot);
$first->refuses('in a range', q{INSERT INTO links (id, span) VALUES (1, span('pg_class'::regclass, 'local_table'::regclass))}, '0A000', $cannot);
$first->refuses('in many', q{INSERT INTO links (id, spans) VALUES (1, span_multirange(span('pg_class'::regclass, 'local_table'::regclass)))}, '0A000', $cannot);
$first->refuses('a role of this node in a privilege', q{INSERT INTO links (id, acl) VALUES (1, '{local_role=r/postgres}')}, '0A000', $cannot);
goes_everywhere('what comes with the server, or is replicated', 'links',
	q{INSERT INTO links VALUES (1, ROW('links'), ARRAY[ROW('pg_class')::link], span('pg_type'::regclass, 'pg_class'::regclass), '{}', '{pg_monitor=r/pg_monitor}')});
$first->sql('CREATE TABLE trees (id int PRIMARY KEY, t tree[])');
$first->refuses('a type that cannot be read, within another one', q{SELECT quorum.replicate('trees')}, '0A000', qr/whose values no other node can read/);

# ---- names_of_what_has_gone, on one node or on all: a number is left, another one on each node
$second->sql(join(';', map { "CREATE TABLE local$_ (id serial PRIMARY KEY)" } 1 .. 5));
$first->sql('CREATE TABLE named (id int PRIMARY KEY); CREATE TABLE renewed (id int PRIMARY KEY)');
replicate('naming', 'id int PRIMARY KEY, note text, r regclass, list regclass[]');
replicate('audited', 'what regclass PRIMARY KEY, note text');
$first->sql(q{SELECT quorum.replicate('named'); SELECT quorum.replicate('renewed')});
$first->sql(q{INSERT INTO naming VALUES (1, 'a', 'named', '{named,pg_class}'), (2, 'b', 'renewed', NULL);
	INSERT INTO audited VALUES ('named', 'a'), ('renewed', 'b'), ('pg_class', 'c')});
$cluster->assert_same_digest('naming', 'names of replicated tables are the same everywhere');
$first->sql(q{SELECT quorum.unreplicate('named'); SELECT quorum.unreplicate('renewed')});
$cluster->wait_applied;
$second->sql('DROP TABLE named, renewed; CREATE TABLE renewed (id int)');
my @of_names = ('naming', 'audited');
sub verify_names { my ($name) = @_; return is(join(' ', map { $first->sql("SELECT string_agg(outcome || matches, ' ') FROM quorum.verify('$_')") } @of_names), 'checkedtrue ' x 5 . 'checkedtrue', $name); }
verify_names('copies are the same though one node has dropped a table that they name');
$first->sql(q{UPDATE naming SET note = 'c' WHERE id = 1; UPDATE audited SET note = 'd' WHERE what = 'named'::regclass});
$second->sql(q{UPDATE naming SET note = 'e' WHERE id = 2; DELETE FROM audited WHERE what NOT IN (SELECT oid FROM pg_class) AND note = 'b'});
$cluster->wait_applied;
is($_->sql(q{SELECT string_agg(note, '' ORDER BY note) FROM (SELECT note FROM naming UNION ALL SELECT note FROM audited) AS n}), 'ccde', 'such rows are changed and deleted on ' . $_->name) foreach $cluster->nodes;
$first->refuses('a new value still has to name what is everywhere', q{INSERT INTO naming (id, r) VALUES (3, 'named')}, '0A000', qr/cannot store "named"/);
$first->sql('CREATE INDEX own ON naming (note)');
$first->refuses('which an index of one node is not', q{INSERT INTO naming (id, r) VALUES (3, 'own')}, '0A000', qr/cannot store "own"/);
verify_names('and copies stay the same');

# ---- values_that_are_computed_and_cannot_be_read
$_->sql('CREATE TYPE age AS (lasts interval)') foreach $cluster->nodes;
replicate('computed', 'id int PRIMARY KEY, x xml, j json, b jsonb, t text, tt text[], a age');
my $back = qr/CONTEXT:.*reading column "\w+" of replicated table "computed" as the other nodes do/s;
sub nested { my ($column, $first_value, $type, $next, $levels) = @_;
	return "DO \$\$ DECLARE v $type := '$first_value'; BEGIN FOR i IN 1..$levels LOOP v := $next; END LOOP; INSERT INTO computed (id, $column) VALUES ($levels, v); END \$\$"; }
$first->refuses('XML of too many levels', nested('x', '<a/>', 'xml', 'xmlelement(name b, v)', 300), '2200N', $back);
$first->refuses('JSON of too many levels', nested('j', '1', 'json', 'to_json(ARRAY[[[[v]]]])', 10_000), '54001', $back);
goes_everywhere('XML and JSON of many levels', 'computed', nested('x', '<a/>', 'xml', 'xmlelement(name b, v)', 100), nested('j', '1', 'json', 'json_build_array(v)', 1000),
	nested('b', '1', 'jsonb', 'jsonb_build_array(v)', 1001));
$first->sql(q{CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0});
$first->sql(q{SET client_encoding = 'UTF8'; CREATE ROLE "Müller"}, dbname => 'latin');
$first->refuses('a name in the encoding of another database', q{INSERT INTO computed (id, t) SELECT 1, rolname FROM pg_roles WHERE rolname ~ '^M'}, '22021', $back);
$first->refuses('in a list', q{INSERT INTO computed (id, tt) SELECT 1, array_agg(rolname::text) FROM pg_roles WHERE rolname ~ '^M'}, '22021', $back);
goes_everywhere('a notification with such a name stops no node', 'computed', q{SELECT pg_notify('roles', rolname) FROM pg_roles WHERE rolname ~ '^M'});
$first->sql(q{SET client_encoding = 'UTF8'; DROP ROLE "Müller"}, dbname => 'latin');
goes_everywhere('texts in this one\'s', 'computed', q{INSERT INTO computed (id, t, tt, a) VALUES (2, 'Müller', '{Zürich,Köln}', ROW('1 day'))});

# ---- a_key_that_one_compression_makes_short_enough
SKIP:
{
	skip('the server is built without lz4', 1) unless $first->query(q{SET default_toast_compression = 'lz4'})->{ok};
	replicate('keys', 'k text PRIMARY KEY');
	my $key = q{SELECT left(string_agg(md5(i::text || '%s'), ''), 2400) || repeat('x', 500) FROM generate_series(1, 100) AS i};
	goes_everywhere('a long key is taken everywhere, whatever its session compresses with', 'keys', "SET default_toast_compression = 'lz4'; INSERT INTO keys " . sprintf($key, 'a'),
		q{SET default_toast_compression = 'pglz'; INSERT INTO keys VALUES (repeat('0123456789', 10000))}, "SET default_toast_compression = 'lz4'; INSERT INTO keys " . sprintf($key, 'b'));
}

# ---- a_function_of_a_unique_index is another one on one node
my $plain = q{CREATE OR REPLACE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN lower($1); END'};
$_->sql($plain) foreach $cluster->nodes;
replicate('names', 'id int PRIMARY KEY, name text');
$first->sql(q{SELECT quorum.unreplicate('names'); CREATE UNIQUE INDEX plain_name ON names (plain(name))});
$cluster->wait_applied;
$_->sql('DROP TABLE names') foreach $second, $third;
$first->sql(q{SELECT quorum.replicate('names')});
$cluster->wait_applied;
$second->sql(q{UPDATE pg_proc SET prosrc = $$BEGIN RAISE EXCEPTION 'not today'; END$$ WHERE proname = 'plain'});
goes_everywhere('a function of a unique index that fails on one node', 'names', q{INSERT INTO names VALUES (1, 'Anna')});
$second->refuses('that node takes no writes of the table', q{INSERT INTO names VALUES (2, 'Ben')}, '55000', qr/its unique index "plain_name" is invalid.*REINDEX INDEX/s);
$second->refuses('nor can it drop the index alone, which would let it write duplicates', q{SET quorum.ddl = 'local'; DROP INDEX plain_name}, '0A000', qr/cannot drop a unique index of replicated table "names"/);
$second->sql($plain);
$second->sql('REINDEX INDEX plain_name');
$second->refuses('with the right function and REINDEX it does, and the index counts', q{INSERT INTO names VALUES (2, 'ANNA')}, '23505', qr/plain_name/);
goes_everywhere('as before', 'names', q{INSERT INTO names VALUES (2, 'Ben')});

# ---- a_copy_of_the_tables meets an index of this node that cannot take a row
$third->sql('CREATE INDEX reciprocal ON names ((1 / (id - 7)))');
$third->sql('SELECT quorum.leave_cluster()', timeout => 90);
$third->{outside} = 1;
$first->sql(q{INSERT INTO names VALUES (7, 'Carla')});
$third->sql(q{SELECT quorum.join_cluster('n3', '} . $third->peer_conninfo . q{', via => '} . $first->peer_conninfo(user => 'quorum_operator') . q{', overwrite => true)}, timeout => 120);
delete $third->{outside};
$cluster->assert_same_digest('names', 'a copy of the tables is not held up by an index of this node');
is($third->sql(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'reciprocal'::regclass}), 'f', 'which is marked invalid');

is(join('', map { $_->sql(q{SELECT coalesce(last_error, '')} . ' FROM quorum.status') } $cluster->nodes), '', 'nobody complains');

done_testing();
