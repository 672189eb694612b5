# Merging a long GIN pending list would stop apply on all replicas at once, and delay a failover.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, conf => "autovacuum = off\nquorum.election_timeout = 5s\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql(q{
	CREATE TABLE t (id serial PRIMARY KEY, tags text[]); CREATE INDEX tags ON t USING gin (tags)});
$leader->replicate('t');
$leader->sql('INSERT INTO t (tags) SELECT ARRAY[md5(random()::text)] FROM generate_series(1, 500);' x 20);
$cluster->wait_applied;

my $pending_pages = q{SELECT gin_clean_pending_list('tags')};
cmp_ok($leader->sql($pending_pages), '>', 50, 'the writer keeps a pending list of the configured size');
cmp_ok($follower->sql($pending_pages), '<=', 9, 'a replica merges it in small steps');

done_testing();
