# Tier: extra
# No statement on schemas, owners or roles drops the extension or hands it to an application,
# neither where the client runs it nor where it is applied.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

# n1 is an installation of the previous release. On n2 the extension is in another schema and
# belongs to another superuser.
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, form => 0, by_hand => 1);
my ($n1, $n2) = $cluster->nodes;
$_->sql('CREATE ROLE installer SUPERUSER') foreach $n1, $n2;

sub extension_of
{
	my ($node) = @_;
	return $node->sql(q{SELECT extnamespace::regnamespace, extowner::regrole
		FROM pg_extension WHERE extname = 'pg_quorum'});
}

sub assert_replicates
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$n1->sql('CREATE TABLE probe (id int PRIMARY KEY); INSERT INTO probe VALUES (1)');
	$cluster->wait_applied;
	is($n2->query('SELECT count(*) FROM probe')->{rows}, '1', $name);
	$n1->sql('DROP TABLE probe');
	return;
}

# ---- before there is a cluster
my $superuser = $n1->sql('SELECT current_user');
$n1->sql(q{DROP EXTENSION pg_quorum; CREATE SCHEMA tools;
	CREATE EXTENSION pg_quorum SCHEMA tools VERSION '1.0'});
$n1->sql('BEGIN; DROP SCHEMA tools CASCADE; ROLLBACK');
is(extension_of($n1), "tools|$superuser", 'the extension stays in its schema while that exists');
$n1->sql('DROP SCHEMA tools CASCADE');
is(extension_of($n1), "pg_catalog|$superuser", 'extension 1.0 outlives its schema');
ok($n1->query('ALTER EXTENSION pg_quorum UPDATE')->{ok}, 'and can be updated afterwards');
my ($dumped) = `pg_dump -s -d "${\ $n1->connstr('postgres')}"` =~ /^(CREATE EXTENSION.*pg_quorum.*)$/m;
$n1->sql("DROP EXTENSION pg_quorum; $dumped");
is(extension_of($n1), "pg_catalog|$superuser", 'and restored from a dump');

is( $n1->sql(q{BEGIN; DROP EXTENSION pg_quorum; CREATE ROLE demoted SUPERUSER; GRANT CREATE ON SCHEMA public TO demoted;
		SET ROLE demoted; CREATE EXTENSION pg_quorum; ALTER ROLE demoted NOSUPERUSER;
		CREATE FUNCTION own() RETURNS name SECURITY DEFINER RETURN current_user;
		ALTER EXTENSION pg_quorum ADD FUNCTION own(); REASSIGN OWNED BY demoted TO demoted; SELECT own(); ROLLBACK}),
	'demoted', 'an ordinary owner of the extension cannot give a function to the superuser');

$n1->sql(q{DROP EXTENSION pg_quorum; CREATE EXTENSION pg_quorum VERSION '1.5'});
$n2->sql(q{DROP EXTENSION pg_quorum; CREATE SCHEMA tools;
	SET ROLE installer; CREATE EXTENSION pg_quorum SCHEMA tools});
$cluster->form;
$n1->sql(q{CREATE ROLE app; ALTER DATABASE postgres OWNER TO app;
	CREATE SCHEMA tools AUTHORIZATION app});
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);

# ---- schemas
is($n1->query('SET ROLE pg_monitor; DROP SCHEMA public CASCADE')->{sqlstate},
	'42501', 'only its owner drops a schema');
$n1->sql(q{SET ROLE app; CREATE TABLE old (id int PRIMARY KEY); INSERT INTO old VALUES (1);
	DROP SCHEMA public CASCADE; CREATE SCHEMA public});
is(extension_of($n1), "pg_catalog|$superuser", 'the owner of the database resets schema public');
assert_replicates('and the cluster goes on');

$n1->sql(q{CREATE ROLE tenant; ALTER SCHEMA tools RENAME TO renamed;
	ALTER SCHEMA renamed OWNER TO tenant; DROP OWNED BY tenant CASCADE});
assert_replicates('DROP OWNED of the schema that holds the extension on the replica');
is(extension_of($n2), 'pg_catalog|installer', 'leaves the extension there');

# ---- owners
$n1->sql('CREATE SCHEMA gift AUTHORIZATION installer; REASSIGN OWNED BY installer TO app');
assert_replicates('REASSIGN OWNED of the role that owns the extension on the replica');
is(extension_of($n2), "pg_catalog|$superuser", 'gives it to the bootstrap superuser');
is( $n2->sql(q{SELECT count(*) FROM pg_shdepend, pg_identify_object(classid, objid, 0) AS o
		WHERE refobjid = 'app'::regrole AND 'quorum' IN (o.schema, o.name)}),
	'0', 'with all its objects');

# ---- what is refused on a member
foreach my $statement (
	'DROP EXTENSION pg_quorum CASCADE',
	'DROP EXTENSION plpgsql CASCADE',
	'ALTER SCHEMA quorum RENAME TO other',
	'DROP OWNED BY quorum_peer',
	'DROP ROLE quorum_writer')
{
	is($n1->query($statement)->{sqlstate}, '2BP01', $statement);
}
is($n2->query('ALTER ROLE quorum_peer RENAME TO other', dbname => 'template1')->{sqlstate},
	'2BP01', 'the roles of the extension are protected in other databases too');

# ---- a new node gets schema public as the cluster has it, or has not
my $n3 = $cluster->add_instance('n3');
$n3->{outside} = 1;
$n3->sql('DROP SCHEMA public CASCADE; CREATE SCHEMA public');
$n1->sql('CREATE TABLE kept (id int PRIMARY KEY); INSERT INTO kept VALUES (1)');
$cluster->join_node($n3, $n1);
my $public = q{SELECT nspowner::regrole, has_schema_privilege('pg_monitor', oid, 'USAGE'),
	(SELECT count(*) FROM public.kept) FROM pg_namespace WHERE nspname = 'public'};
is($n3->sql($public), 'app|f|1', 'a node joins whose schema public was created again');

$n3->sql('SELECT quorum.leave_cluster()', timeout => 60);
$n3->{outside} = 1;
$n3->sql('DROP TABLE kept; DROP EXTENSION pg_quorum; CREATE EXTENSION pg_quorum');
$n1->sql('DROP SCHEMA public CASCADE');
$cluster->join_node($n3, $n1);
$n1->sql('CREATE SCHEMA public; CREATE TABLE kept (id int PRIMARY KEY)');
$cluster->wait_applied;
is($n3->sql($public), "$superuser|f|0", 'a node joins while the cluster has no schema public');

$cluster->cleanup;
done_testing();
