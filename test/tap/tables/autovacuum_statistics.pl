# Autovacuum goes by the server's statistics.  What pg_quorum's workers have changed must get there, also when nothing follows it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, conf => "autovacuum = off\nquorum.check_interval = 0");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

sub comes_to_hold
{
	my ($node, $table, $condition, $name) = @_;
	my $question = "SELECT $condition FROM pg_stat_all_tables WHERE relid = '$table'::regclass";

	return ok(eval { QuorumCluster::wait_until($condition, sub { $node->sql($question) eq 't' }, 30) }, $name) || diag($@);
}

# ---- the apply worker: the server takes statistics once a second, and these changes follow each other more closely
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
foreach my $statement ('INSERT INTO t SELECT generate_series(1, 1000)', 'DELETE FROM t WHERE id <= 400', 'DELETE FROM t')
{
	$leader->sql($statement);
	$cluster->wait_applied;
}
comes_to_hold($follower, 't', 'n_dead_tup = 1000', 'a follower counts the dead rows of the last transaction');

# ---- the keeper: it renews the locks of sessions in a row of its node
my $session = $leader->session;
$session->query_safe(q{SELECT quorum.try_lock('held', ttl => NULL)});
comes_to_hold($leader, 'quorum.lease_keeper', 'n_tup_upd > 0', 'a node counts what its keeper writes');
$session->quit;

done_testing();
