# Ordinary statements, while PostgreSQL discards its caches at every chance.  A pointer into one of them
# that is kept for too long then crashes the server.  Only a server with assertions can do that.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

plan skip_all => 'needs a server with assertions' unless check_pg_config('#define USE_ASSERT_CHECKING 1');

my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader', database => 1, conf => 'quorum.election_timeout = 10s');
my $leader = $cluster->wait_for_leader;
$leader->sql(<<'SQL', timeout => 120);
CREATE TABLE parent (id int PRIMARY KEY, n serial);
CREATE TABLE child (id int REFERENCES parent) PARTITION BY LIST (id);
SQL

foreach my $statement ('INSERT INTO parent VALUES (1) ON CONFLICT DO NOTHING', 'UPDATE parent SET n = 7 WHERE id = 1')
{
	my $result = $leader->query("SET debug_discard_caches = 1; $statement", timeout => 600);
	ok($result->{ok}, $statement) or diag($result->{stderr});
}
$cluster->all_show('TABLE parent', '1|7', 'the changes are replicated');

done_testing();
