# DDL commits only if the roles and schemas that it names have kept their names.  Otherwise a replica
# would change the objects that have those names now, also where no definition shows the difference.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use SameDatabase;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader', database => 1, conf => 'quorum.election_timeout = 10s');
my $leader = $cluster->wait_for_leader;
my $migration = WireClient->new($leader);

sub swap
{
	my ($kind, $one, $other) = @_;
	return "BEGIN; ALTER $kind $one RENAME TO spare; ALTER $kind $other RENAME TO $one; ALTER $kind spare RENAME TO $other; COMMIT";
}

my $roles = swap('ROLE', 'a', '"B ""b"');
my $schemas = swap('SCHEMA', 'blue', 'green');
$leader->sql(<<'SQL');
CREATE ROLE a; CREATE ROLE "B ""b"; CREATE ROLE crew; CREATE ROLE bystander;
CREATE SCHEMA blue CREATE TABLE t (); CREATE SCHEMA green CREATE TABLE t ();
GRANT SELECT ON blue.t TO a;
ALTER DEFAULT PRIVILEGES FOR ROLE a GRANT SELECT ON TABLES TO a, crew;
SQL

# Each change is made twice, so that the next case finds the first names again.
foreach my $case (
	[ 'GRANT SELECT ON blue.t TO A', $roles ],
	[ 'GRANT SELECT ON blue.t TO a', $schemas ],
	[ 'SET LOCAL search_path = blue; GRANT SELECT ON t TO a', $schemas ],
	[ 'SET LOCAL ROLE a; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO crew', $roles ],
	[ 'GRANT crew TO "B ""b"', $roles ],
	[ 'SET LOCAL quorum.confirm_ddl = off; GRANT crew TO a', $roles ])
{
	my ($statement, $change) = @$case;
	is($migration->query("BEGIN; $statement"), '00000 T', $statement);
	$leader->sql($change);
	is($migration->query('COMMIT'), '40001 I', 'its COMMIT is refused after a rename');
	$leader->sql($change);
}

$migration->query('BEGIN; GRANT crew TO a');
$leader->sql('ALTER ROLE a RENAME TO retired; CREATE ROLE a');
is($migration->query('ALTER ROLE retired NOLOGIN; COMMIT'), '40001 I', 'a later change of the renamed role does not hide the rename');

$migration->query(q{BEGIN; GRANT crew TO a; COMMENT ON ROLE a IS 'bystander'; ALTER ROLE a RENAME TO own});
$leader->sql('ALTER ROLE bystander RENAME TO other; ALTER SCHEMA green RENAME TO red');
is($migration->query('COMMIT'), '00000 I', 'its own renames, and those of other objects, do not count');

$leader->sql('CREATE OPERATOR FAMILY blue.kin USING btree');
$migration->query(q{BEGIN; SET LOCAL search_path = red, blue; COMMENT ON OPERATOR FAMILY kin USING btree IS 'x'});
$leader->sql('CREATE OPERATOR FAMILY red.kin USING btree');
is($migration->query('COMMIT'), '40001 I', 'an operator family is hidden on the search path');
like($migration->{error}{D}, qr/^Another transaction added a new operator family/, 'the origin notices it');

my $long = 'x' x 70;
is(scalar(() = $leader->query("CREATE TABLE $long ()")->{stderr} =~ /will be truncated/g), 1, 'no notice is repeated');

# ---- in multi-primary mode a rename on another node waits

unless ($cluster->is_whole_server)
{
	$cluster->set_writes('any');
	my ($other) = $cluster->followers;
	$migration = WireClient->new($leader);
	is($migration->query('BEGIN; GRANT crew TO retired'), '00000 T', 'a GRANT in multi-primary mode');
	is($other->sqlstate(q{SET lock_timeout = '200ms'; ALTER ROLE retired RENAME TO gone}), '55P03', 'keeps another node from renaming');
	is($migration->query('COMMIT'), '00000 I', 'and commits');

	$migration->query('BEGIN; SET LOCAL search_path = public, blue; GRANT SELECT ON t TO retired');
	$leader->sql('CREATE TABLE public.t ()');
	is($migration->query('COMMIT'), '40001 I', 'DDL on the same node does not wait, and can hide a table');
}

$cluster->wait_applied;
SameDatabase::assert_same_schemas('after the renames', $cluster->nodes);

done_testing();
