# Tier: extra
# A table check does not wait for the periodic look at another database, which may be blocked.  Every commit
# waits for the check meanwhile, including that of the blocker, such as a CREATE DATABASE that locks its template.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use Test::More;

my $cluster = Instance->new;
my $leader = $cluster->wait_for_leader;
$leader->sql($_, timeout => 120) foreach 'SELECT quorum.replicate_instance()', 'CREATE DATABASE app', 'CREATE DATABASE spare';
$leader->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)', dbname => 'app');
$cluster->wait_applied;

my $renamer = Instance::session($leader, 'postgres');
$renamer->query_safe('BEGIN; ALTER DATABASE spare RENAME TO renamed');
$leader->sql('SELECT pg_reload_conf()');    # each database gets a look after that
my $waits = q{SELECT count(*) FROM pg_locks WHERE classid = 'pg_database'::regclass AND NOT granted};
QuorumCluster::wait_until('a worker waits for the database', sub { $leader->sql($waits) > 0 });

is($leader->sql("SELECT outcome FROM quorum.verify('t', '60s') WHERE node_name = '${\ $leader->name}'", dbname => 'app', timeout => 120),
	'checked', 'the node takes part in a check');
ok(eval { QuorumCluster::wait_until('the next look', sub { $leader->sql($waits) > 0 }); 1 }, 'the look is tried again');
$renamer->query_safe('COMMIT');
$renamer->quit;
$cluster->assert_same_databases;

done_testing();
