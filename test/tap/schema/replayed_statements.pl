# A replica rewrites some statements before it runs them, and the origin rewrites others before it
# sends them.  Definitions and rows must end up as the user's statement left them on the origin.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, database => 1, conf => 'quorum.election_timeout = 10s');
my $origin = $cluster->wait_for_leader;
my ($replica) = $cluster->followers;

sub default_of
{
	return "(SELECT column_default FROM information_schema.columns"
	  . " WHERE table_name = '$_[0]' AND column_name = 'c')";
}

# The function is stable, and its result differs from node to node.
my $port = $origin->port;
my $own = q{current_setting('port')::int};
my @cases = (
	[ 'SET DEFAULT after ADD COLUMN', 'ADD c int DEFAULT 1, ALTER c SET DEFAULT 2', '1|2' ],
	[ 'SET DEFAULT before ADD COLUMN', 'ALTER c SET DEFAULT 2, ADD c int DEFAULT 1', '1|2' ],
	[ 'a stable default that is replaced', "ADD c int DEFAULT $own, ALTER c SET DEFAULT 2", "$port|2" ],
	[ 'a stable default that is removed', "ADD c int DEFAULT $own, ALTER c SET DEFAULT NULL", "$port|" ],
	[ 'a volatile default that is replaced', 'ADD c int DEFAULT volatile_port(), ALTER c SET DEFAULT 2', "$port|2" ],
	[ 'a column that is added twice', 'ADD c int DEFAULT 1, ADD IF NOT EXISTS c int DEFAULT 2', '1|1' ],
	[ 'the default of a domain', 'ADD c port', "$port|" ],
	[ 'a column that is dropped and added', 'DROP c, ADD c int DEFAULT volatile_port()', "$port|volatile_port()", ', c int' ]);
$origin->sql(qq{CREATE DOMAIN port AS int DEFAULT $own;
	CREATE FUNCTION volatile_port() RETURNS int LANGUAGE plpgsql AS \$\$BEGIN RETURN $own; END\$\$});
foreach my $i (0 .. $#cases)
{
	my ($name, $commands, $expected, $columns) = @{ $cases[$i] };
	$columns //= '';
	$origin->sql("CREATE TABLE t$i (id int PRIMARY KEY $columns); INSERT INTO t$i VALUES (1)");
	$origin->sql("ALTER TABLE t$i $commands");
	$cluster->all_show('SELECT c, ' . default_of("t$i") . " FROM t$i", $expected, $name);
}

$origin->sql(q{CREATE TABLE parent (id int); CREATE TABLE child (c int DEFAULT 7) INHERITS (parent);
	INSERT INTO parent VALUES (1); INSERT INTO child VALUES (2)});
$origin->sql("ALTER TABLE parent ADD c int DEFAULT $own");
$cluster->all_show(q{SELECT string_agg(c::text, ',' ORDER BY id), } . default_of('child') . ' FROM parent',
	"$port,7|7", 'a child that already has the column keeps its default');

$origin->sql(q{CREATE ACCESS METHOD other_heap TYPE TABLE HANDLER heap_tableam_handler});
$origin->sql("ALTER TABLE parent ADD d int DEFAULT $own, SET ACCESS METHOD other_heap");
$cluster->all_show('SELECT d FROM child', $port, 'a child gets the default when only its parent is rewritten');

$origin->sql(q{SET array_nulls = off; ALTER TABLE t0 ADD list text[] DEFAULT ARRAY[NULL]});
$cluster->all_show('SELECT list[1] IS NULL FROM t0', 't', 'a default is not read with the settings of the session');

# ---- a column's name is a key of the record's constants, like the keys of other statements
$origin->sql('CREATE TABLE keyed (id int PRIMARY KEY); INSERT INTO keyed VALUES (1)');
foreach my $key ('type OIDs', 'object', 'objects listed', 'provider', 'quorum_model_0', 'listed statistics')
{
	$origin->sql(qq{ALTER TABLE keyed ADD "$key" text DEFAULT 'port ' || $own});
	$cluster->all_show(qq{SELECT "$key" FROM keyed}, "port $port", qq{a column can be named "$key"});
}

# ---- DROP IF EXISTS names objects that only the replica has
$replica->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE TABLE mine (id int);
	CREATE SCHEMA reports; CREATE FUNCTION reports.f() RETURNS int RETURN 1; CREATE SCHEMA archive});
$origin->sql('CREATE SCHEMA old; CREATE FUNCTION g(int, text[]) RETURNS int RETURN 1');
$origin->sql('DROP TABLE IF EXISTS t1, mine; DROP SCHEMA IF EXISTS old, archive; DROP FUNCTION IF EXISTS g, reports.f');
$cluster->all_show(q{SELECT to_regclass('t1'), to_regnamespace('old'), to_regproc('g')}, '||', 'replicated objects are dropped');
is($replica->sql(q{SELECT to_regclass('mine'), to_regnamespace('archive'), to_regproc('reports.f')}),
	'mine|archive|reports.f', 'local objects of the replica are not');

# ---- roles that the replica does not have
unless ($cluster->is_whole_server)
{
	$origin->sql('SELECT quorum.unreplicate_database()');
	$origin->sql(q{CREATE ROLE only_here; CREATE SCHEMA app});
	$origin->sql(q{SELECT quorum.replicate_schema('app')}, timeout => 120);
	$origin->sql(q{CREATE TABLE app.t (id int); CREATE POLICY narrowed ON app.t USING (true);
		ALTER POLICY narrowed ON app.t TO only_here USING (id = 1);
		CREATE POLICY named ON app.t TO only_here USING (id = 2)});
	$cluster->all_show(q{SELECT string_agg(qual, ' ' ORDER BY qual), bool_or('public' = ANY (roles)) FROM pg_policies},
		'(id = 1) (id = 2)|f', 'a policy for a missing role exists, and applies to no other role');
}

done_testing();
