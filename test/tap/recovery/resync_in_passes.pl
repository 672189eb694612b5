# A resync compares a table in several passes if the hashes of its differing rows do not fit into
# maintenance_work_mem.  Each row must be handled by exactly one pass.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# 1 MB holds 43,690 hashes, so the 100,000 rows below need three passes.
my $cluster = QuorumCluster->new(all_databases => 0, nodes => 2, conf => <<'CONF');
maintenance_work_mem = '1MB'
log_statement = all
CONF
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$leader->sql('CREATE TABLE t (id int PRIMARY KEY, v int)');
$leader->sql('INSERT INTO t SELECT i, 0 FROM generate_series(1, 100000) AS i', timeout => 120);
$leader->replicate('t');
$cluster->wait_applied;

$leader->sql(sprintf(q{SELECT quorum.remove_node('%s')}, $node->name), timeout => 90);
QuorumCluster::wait_until('the node to be removed',
	sub { ($node->status('role') // '') eq 'removed' }, 60);
$node->sql('SELECT quorum.leave_cluster()', timeout => 60);
$node->sql(<<'SQL', timeout => 120);
UPDATE t SET v = 1 WHERE id % 10 <> 0;
UPDATE t SET id = -id WHERE id % 100 = 0;
SQL

$node->sql(
	sprintf(q{SELECT quorum.join_cluster('%s', '%s', via => '%s', overwrite => true)},
		$node->name, $node->peer_conninfo, $leader->peer_conninfo(user => 'quorum_operator')),
	timeout => 120);

my @requests = slurp_file($leader->logfile) =~ /statement: CALL quorum\.send_rows\(/g;
is(scalar(@requests), 3, 'the rows are requested in three passes');
like(slurp_file($node->logfile),
	qr/table public\.t: 9000 rows kept, 91000 copied, 91000 deleted/,
	'equal rows are kept, and each other row is replaced once');
$cluster->assert_same_digest('t', 'both nodes have the same rows');

done_testing();
