# Tier: extra
# Rows are replicated by column position, so every node must have the columns in the same order.
# pg_dump does not preserve that order for inheritance children.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use QuorumCluster;
use SameDatabase;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3);
my ($n1, $n2, $n3) = $cluster->nodes;

# ---- a marked table, whose composite type each node has created itself
$_->sql('CREATE TYPE pair AS (' . ($_ == $n1 ? 'a text, b text' : 'b text, a text') . ')') foreach $cluster->nodes;
$n1->sql('CREATE TABLE pairs (id int PRIMARY KEY, p pair)');
like($n1->query(q{SELECT quorum.replicate('pairs')})->{stderr}, qr/Type public.pair is made of/,
	'replicate() refuses a composite type whose attributes are in another order elsewhere');
$n1->query(q{SELECT quorum.unreplicate('pairs')});
$cluster->wait_applied;
$_->sql('DROP TABLE IF EXISTS pairs; DROP TYPE pair') foreach $cluster->nodes;

# ---- the database
$n1->sql(<<'SQL');
CREATE TABLE parent (id int NOT NULL CHECK (id > 0), gone text);
CREATE TABLE child (own text COLLATE "C" DEFAULT 'own', size int GENERATED ALWAYS AS (length(own)) STORED)
	INHERITS (parent);
CREATE TABLE grandchild (number float4) INHERITS (child);
ALTER TABLE parent DROP gone, ADD late text DEFAULT 'late', ADD twice int GENERATED ALWAYS AS (id * 2) STORED;
ALTER TABLE parent ALTER late SET STORAGE EXTERNAL;
CREATE TABLE north (n text); CREATE TABLE south (s text);
CREATE TABLE "Adopted; one" (s text, "it's" text, n text);
ALTER TABLE "Adopted; one" INHERIT north, INHERIT south;
CREATE TABLE whole (id int, a text, b text) PARTITION BY LIST (id);
CREATE TABLE part (b text, gone int, a text, id int); ALTER TABLE part DROP gone;
ALTER TABLE whole ATTACH PARTITION part DEFAULT;
CREATE TABLE holder (id int PRIMARY KEY, c child);
INSERT INTO child (id) VALUES (1); INSERT INTO grandchild (id, number) VALUES (2, 1.5);
INSERT INTO "Adopted; one" VALUES ('s', 'own', 'n'); INSERT INTO whole VALUES (1, 'a', 'b');
INSERT INTO holder SELECT 1, child FROM ONLY child;
SQL
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);

sub assert_values
{
	my ($name, $number, @nodes) = @_;
	$cluster->wait_applied;
	is($_->sql(q{SELECT c.own, c.late, c.size, g.twice, g.number, (h.c).own, (h.c).late, a.*, w.a
		FROM ONLY child c, grandchild g, holder h, "Adopted; one" a, whole w}),
		"own|late|3|4|$number|own|late|s|own|n|a", "$name: each value is in its column on " . $_->name) foreach @nodes;
	SameDatabase::assert_same_schemas($name, $n1, @nodes);
	return;
}

assert_values('replicate_database()', 1.5, $n2, $n3);
$n2->sql('UPDATE grandchild SET number = 2.5');
assert_values('an update on another node', 2.5, $n1);

my $n4 = $cluster->add_instance('n4');
$cluster->join_node($n4, $n1);
assert_values('a node that joins', 2.5, $n4);

# ---- the damage that release 1.1 did: the same values by position, under other names
$n1->sql(q{CREATE TABLE base (id int); CREATE TABLE hurt (own text) INHERITS (base); ALTER TABLE base ADD late text;
	INSERT INTO hurt VALUES (1, 'own', 'late'); CREATE TABLE nested (h hurt[])});
$cluster->wait_applied;

sub verdict
{
	return $n2->query("SELECT count(*) FILTER (WHERE matches), count(*) FILTER (WHERE NOT matches),"
		  . " count(DISTINCT checksum) FROM quorum.verify('$_[0]')", timeout => 60);
}

is(verdict('hurt')->{rows}, '4|0|1', 'verify() accepts a child whose columns are in the same order');
foreach my $node ($n2, $n3, $n4)
{
	$node->sql("SET quorum.ddl = 'local'; UPDATE pg_attribute SET attname = '$_->[1]' WHERE attrelid = 'hurt'::regclass AND attnum = $_->[0]")
	  foreach [ 2, 'swapping' ], [ 3, 'own' ], [ 2, 'late' ];
}
my $result = verdict('hurt');
is($result->{rows}, '0|4|2', 'verify() finds swapped columns');
like($result->{stderr}, qr/node "n1" has \(id, own, late\)/, 'and shows the orders');
is(verdict('nested')->{rows}, '0|4|2', 'also inside a composite value');
is($n1->sql('SELECT own FROM hurt'), 'own', 'the one node with the right values is not quarantined');

# The repair of "Upgrading from 1.1" in docs/CHANGELOG.md.
$n1->sql('DROP TABLE nested');
my $dump = SameDatabase::output_of('pg_dump', '--clean', '--table=hurt', $n1->connstr('postgres'));
my $output = '';
ok(IPC::Run::run([ 'psql', '-X1', '-v', 'ON_ERROR_STOP=1', '-f', '-', $n1->connstr('postgres') ], '<', \$dump, '>&', \$output),
	'the table is restored from a dump of that node') or diag($output);
$cluster->wait_applied;
is(verdict('hurt')->{rows}, '4|0|1', 'verify() accepts the repaired table');
is($n3->sql('SELECT own, late FROM hurt'), 'own|late', 'which has each value in its column');

done_testing();
