# Nodes compare the definitions of their objects: on request, at each DDL commit, and after a copy.
# What may differ between healthy nodes must not count.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2);
my ($n1, $n2) = $cluster->nodes;

sub differences
{
	my ($node) = @_;
	return $node->sql('SELECT * FROM quorum.verify_schema() ORDER BY node_name, object, property');
}

# A restore changes attnum and the casts in the CHECK; the sequence has another start on each node.
$n1->sql(<<'SQL');
CREATE ROLE reader; CREATE ROLE clerk;
CREATE TYPE mood AS ENUM ('low', 'high');
CREATE TYPE span AS RANGE (subtype = float8);
CREATE TYPE pair AS (a int, gone int, b text); ALTER TYPE pair DROP ATTRIBUTE gone;
CREATE DOMAIN code AS varchar(3) NOT NULL CHECK (VALUE IN ('a', 'b'));
CREATE TABLE orders (id serial PRIMARY KEY, gone int, note text DEFAULT 'first',
	state varchar(8) CHECK (state IN ('new', 'paid') AND id BETWEEN 1 AND 99 AND note <> ''));
ALTER TABLE orders DROP gone;
INSERT INTO orders (state) VALUES ('new'), ('new');
CREATE VIEW open_orders AS SELECT id, 'open' FROM orders WHERE state IN ('new', 'held');
CREATE FUNCTION total(a int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT a';
CREATE POLICY own ON orders TO reader USING (note = current_user);
GRANT SELECT, UPDATE (note) ON orders TO reader;
SQL
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
$cluster->wait_applied;
$n2->sql(q{SET quorum.ddl = 'local'; CREATE INDEX ON orders (note); CREATE TABLE notes (id int);
	CREATE SCHEMA reports; CREATE FUNCTION reports.one() RETURNS int RETURN 1; CREATE ROLE analyst});
$n1->query('CREATE INDEX CONCURRENTLY failed ON orders ((1 / (id - 1)))');
is($n1->sql(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'failed'::regclass}), 'f',
	'a failed build leaves an invalid index');
is(differences($n1), 'n2|equal||||', 'a restored schema, local objects and an invalid index are no difference');
is(differences($n2), 'n1|equal||||', 'nor are they seen from the other node');
$n1->sql('DROP INDEX failed');

# ---- differences from the past, made while the library is not loaded
$cluster->wait_applied;
$n2->stop;
$n2->append_conf('postgresql.conf', "shared_preload_libraries = ''");
$n2->start;
$n2->sql(<<'SQL');
SET session_replication_role = replica;
ALTER TABLE orders ALTER note SET DEFAULT 'second';
GRANT DELETE ON orders TO reader;
CREATE OR REPLACE FUNCTION total(a int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT -a';
CREATE FUNCTION stray() RETURNS int RETURN 1;
SQL
$n2->stop;
$n2->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum'");
$n2->start;
$cluster->wait_for_leader;
$cluster->write_until_ok(q{UPDATE orders SET state = 'paid'});

my $old_differences = <<'ROWS' =~ s/\n\z//r;
n2|differs|default value for public.orders.note|expression|'first'|'second'
n2|differs|function public.stray()|exists||true
n2|differs|function public.total(integer)|source|SELECT a|SELECT -a
n2|differs|table public.orders|privileges of reader|r|rd
ROWS
is(differences($n1), $old_differences, 'verify_schema() lists each difference');

my $verify = q{SELECT bool_and(matches) FROM quorum.verify('orders')};
is($n1->sql($verify), 't', 'verify() still finds the rows equal');
like($n1->query($verify)->{stderr},
	qr/table "orders" has a different definition on node "n2".*'first'.*'second'/s,
	'and warns of the definition');

done_testing();
