# Each node runs the script of an extension, and must come to the origin's result.
# test/application/extensions.pl tries all extensions that are installed.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use SameExtensions;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, database => 1, conf => 'quorum.election_timeout = 10s');
my $origin = $cluster->wait_for_leader;
my ($replica) = $cluster->followers;

$origin->sql('CREATE SCHEMA geo; CREATE EXTENSION earthdistance SCHEMA geo CASCADE');
SameExtensions::assert_same($cluster, 'CASCADE into a schema');
is($replica->sql(q{SELECT geo.cube_dim('(1, 2)')}), 2, 'the required extension works on the replica');

$origin->sql(q{CREATE EXTENSION hstore VERSION '1.4'; ALTER EXTENSION hstore UPDATE TO '1.6'});
SameExtensions::assert_same($cluster, 'an update to a version that is not the newest');

SKIP:
{
	skip('adminpack was removed in PostgreSQL 17', 2)
	  unless $origin->sql(q{SELECT count(*) FROM pg_available_extensions WHERE name = 'adminpack'});
	$origin->sql('CREATE EXTENSION adminpack');
	SameExtensions::assert_same($cluster, 'an extension whose control file names pg_catalog');
	$origin->sql('DROP EXTENSION adminpack');
	SameExtensions::assert_same($cluster, 'it is dropped');
}

done_testing();
