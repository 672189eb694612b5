# Tier: extra
# Under release 1.4, default privileges applied to the extension's objects.  The upgrade reports those
# grants and adds none, and the remedy ends them.  sql/00_extension.sql tests the scripts themselves.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use OwnInstallation;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.4');
my $installation = OwnInstallation->new;
$installation->replace_library("$released->{folder}/pg_quorum.so");
my $cluster = QuorumCluster->new(nodes => 1, form => 0, extension => $released->extension, install_path => $installation->path);
my ($node) = $cluster->nodes;
$node->sql(q{DROP EXTENSION pg_quorum; CREATE ROLE "Shop"; CREATE ROLE reader; CREATE ROLE deployer;
	ALTER DEFAULT PRIVILEGES GRANT EXECUTE ON FUNCTIONS TO "Shop";
	ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader;
	CREATE EXTENSION pg_quorum VERSION '1.4';
	ALTER DEFAULT PRIVILEGES REVOKE SELECT ON TABLES FROM reader;
	GRANT SELECT ON quorum.log TO deployer; GRANT SELECT ON quorum.position_ring TO PUBLIC;
	REVOKE ALL ON FUNCTION quorum.node_members_1_2() FROM PUBLIC;
	GRANT EXECUTE ON FUNCTION quorum.node_members_1_2() TO deployer, quorum_peer});
my $defaults = $node->sql('TABLE pg_default_acl');
$node->stop;
my ($libraries) = PostgreSQL::Test::Utils::run_command([ 'pg_config', '--pkglibdir' ]);
$installation->replace_library("$libraries/pg_quorum.so");
$node->start;
OlderBuild::wait_for_update($node);
$cluster->form;
$cluster->wait_for_newest_log_format;
$node->sql(q{SELECT quorum.replicate_database(); SELECT quorum.try_lock('replicates the tables of the services')});

sub reported
{
	my ($expected, $name) = @_;
	my $query = q{SELECT detail FROM quorum.problems WHERE problem = 'stray_privileges'};
	$node->reload;
	QuorumCluster::wait_until($name, sub { $node->sql($query) eq $expected }, 60, sub { $node->sql($query) });
	return pass($name);
}

is($node->sql('TABLE pg_default_acl'), $defaults, 'the update leaves the default privileges');
is($node->query('SET ROLE reader; TABLE quorum.nodes')->{sqlstate}, '42501', 'what was revoked stays revoked');
ok($node->query('SET ROLE deployer; TABLE quorum.nodes')->{ok}, 'what was granted stays granted');
reported('"Shop", PUBLIC, reader', 'inherited grants are reported, and deliberate ones are not');

$node->sql(q{SET quorum.ddl = local; REVOKE ALL ON ALL ROUTINES IN SCHEMA quorum FROM "Shop";
	REVOKE ALL ON ALL TABLES IN SCHEMA quorum FROM reader; REVOKE ALL ON quorum.position_ring FROM PUBLIC});
reported('', 'the remedy ends the report');
is($node->query(q{SET ROLE "Shop"; SELECT quorum.remove_node('n1')})->{sqlstate}, '42501', 'and the privileges');

done_testing();
