# CASCADE on a marked table drops on another server only what it also drops on the caller's (P23).
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "fsync = off\nquorum.election_timeout = 10s\n");
$cluster->wait_for_newest_log_format;
my $origin = $cluster->wait_for_leader;
my ($third, $other) = $cluster->followers;
my $name = $other->name;

sub mark
{
	my @tables = @_;
	$origin->sql("CREATE TABLE $_ (id serial PRIMARY KEY, v int); CREATE UNIQUE INDEX ${_}_v ON $_ (v)") foreach @tables;
	$origin->replicate(@tables);
	return $cluster->wait_applied;
}

sub is_refused
{
	my ($statement, $object) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	return $origin->refuses("$statement spares $object", $statement, '2BP01', qr/node "$name".*\Q$object\E/s);
}

sub waits_for
{
	my ($object, $test) = @_;
	my $query = "SELECT detail FROM quorum.problems WHERE problem = 'local_object_blocks' AND node_name = '$name'";
	QuorumCluster::wait_until($test, sub { $origin->sql($query) =~ /\Q$object\E/ }, 60);
	return pass($test);
}

# ---- objects that only one server has
mark('t');
$other->sql(<<'SQL');
CREATE TABLE own (id int DEFAULT nextval('t_id_seq') REFERENCES t, v int REFERENCES t (v), whole t, many t[]);
CREATE POLICY narrow ON own AS RESTRICTIVE USING (id IN (SELECT v FROM t));
SET quorum.ddl = 'local';
CREATE TRIGGER watch BEFORE UPDATE OF v ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
CREATE MATERIALIZED VIEW saved AS SELECT v FROM t;
CREATE FUNCTION total() RETURNS bigint RETURN (SELECT sum(v) FROM t);
CREATE INDEX plain ON t (v, id); CREATE STATISTICS related ON id, v FROM t;
SQL
is_refused('ALTER TABLE t DROP v CASCADE', $_) foreach 'policy narrow on public.own',
  'trigger watch on public.t', 'materialized view public.saved', 'function public.total()';
is_refused('DROP TABLE t CASCADE', $_) foreach 'column public.own.whole', 'column public.own.many',
  'default value for public.own.id';
is_refused('DROP INDEX t_v CASCADE', 'own_v_fkey');
is_refused('ALTER TABLE t DROP CONSTRAINT t_pkey CASCADE, ADD PRIMARY KEY (id)', 'own_id_fkey');
$other->sql('DROP TABLE own; DROP MATERIALIZED VIEW saved; DROP FUNCTION total');
is($origin->sqlstate('DROP TABLE t CASCADE'), '', "a table's own indexes and triggers go with it");

# ---- objects that all servers have
mark('t', 'u');
$_->sql('CREATE VIEW common AS SELECT v FROM t; CREATE TABLE audit (whole t)') foreach $cluster->nodes;
$origin->sql('CREATE VIEW only_origin AS TABLE t');
$other->sql(q{CREATE VIEW above AS TABLE common; CREATE POLICY filled ON audit USING (whole IS NOT NULL);
	CREATE INDEX plain ON t (v, id); CREATE TABLE child (id int REFERENCES u)});
is_refused('ALTER TABLE t DROP v CASCADE', 'view public.above');
is_refused('DROP TABLE u, t CASCADE', 'policy filled on public.audit');
is($origin->sqlstate('ALTER TABLE u DROP v CASCADE, ALTER id TYPE bigint'), '', 'a key that is rebuilt is not lost');
$other->sql('DROP VIEW above; DROP POLICY filled ON audit; DROP TABLE child');
is($origin->sqlstate('SET quote_all_identifiers = on; ALTER TABLE t DROP v CASCADE'), '',
	'a view that the origin has too is dropped, and so is a local index of the column');
$origin->sql('DROP TABLE u, t CASCADE');
$cluster->wait_applied;
$cluster->all_show(q{SELECT to_regclass('common'), count(*) FROM pg_attribute WHERE attname = 'whole'}, '|0',
	'common objects are gone everywhere');

# ---- a server that is down meanwhile
mark(qw(a b c d));
$_->sql('CREATE VIEW common AS TABLE a; CREATE VIEW common_d AS TABLE d') foreach $cluster->nodes;
$other->sql(q{CREATE VIEW of_a AS TABLE a; CREATE VIEW of_b AS TABLE b;
	CREATE TABLE of_c AS SELECT ROW(1, 7)::c AS whole});
$other->stop;
$origin->sql($_, timeout => 60) foreach 'ALTER TABLE a DROP v CASCADE', 'ALTER TABLE b DROP v CASCADE',
  'DROP TABLE d CASCADE', 'DROP TABLE c CASCADE';
$other->start;
waits_for('view public.of_a', 'a server that was down waits, and names its object');
$other->sql('DROP VIEW of_a');
$other->reload;
waits_for('view public.of_b', 'it goes on when that is dropped');
$other->refuses('a resync spares the view of a dropped column', 'SELECT quorum.resync()', '2BP01', qr/view public.of_b/);
$other->sql('DROP VIEW of_b');
$other->refuses('and the column that needs a dropped table', 'SELECT quorum.resync()', '2BP01', qr/public.of_c.whole/);
is($other->sql('TABLE of_c'), '(1,7)', 'which still has its data');
like($other->query('SELECT quorum.resync(drop_local_objects => true)', timeout => 60)->{stderr},
	qr/dropped local objects: .*column whole of table public.of_c/, 'until the server itself asks for the loss');
$cluster->wait_applied;
is($other->sql(q{SELECT to_regclass('common'), to_regclass('common_d'), to_regclass('c')}), '||', 'it has then caught up');

# ---- privileges and row security are shared, and go with their table
$_->sql('CREATE ROLE reader') foreach $cluster->nodes;
mark('granted');
$origin->sql(q{GRANT SELECT, UPDATE (v) ON granted TO reader; GRANT USAGE ON granted_id_seq TO reader;
	ALTER TABLE granted ENABLE ROW LEVEL SECURITY; DROP TABLE granted CASCADE});
$cluster->wait_applied;
ok(!$other->log_contains(qr/dropped local objects of replicated table public\.granted/), 'they are no local objects');

# ---- a server without a vote
$other->sql('CREATE VIEW of_a AS TABLE a');
$origin->sql("SELECT quorum.demote_node('$name')", timeout => 60);
is_refused('DROP TABLE a CASCADE', 'view public.of_a');

done_testing();
