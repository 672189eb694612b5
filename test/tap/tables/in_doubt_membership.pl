# Tier: extra
# Prepared transactions are settled before a copy joins, a standby replaces its primary, a backup starts a cluster,
# and a node rejoins, leaves or continues alone (P28).  Where no cluster can be asked, quorum.problems shows them, and
# one call ends them.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use InDoubt;
use PhysicalCopies;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "fsync = off\nquorum.read_lease = 0\n");
InDoubt::create_tables($cluster);
my $leader = $cluster->wait_for_leader;
my ($node, $third) = $cluster->followers;
my $problems = q{SELECT count(*) FROM quorum.problems WHERE problem = 'commit_in_doubt'};

my ($copy, $restored);
InDoubt::crash($node, $leader, 10, meanwhile => sub {
	($copy, $restored) = map { copy_of($cluster, $node, $_) } qw(copy restored);
});
$_->start foreach $copy, $restored;

# ---- servers that belong to no cluster

QuorumCluster::wait_until('the problem', sub { $restored->sql($problems) == 1 });
like($restored->sql(q{SELECT detail, remedy FROM quorum.problems WHERE problem = 'commit_in_doubt'}),
	qr/^pg_quorum\.\S+, and 1 more\|.*quorum\.end_commit_in_doubt/, 'a restored backup shows its transactions in doubt');
$restored->refuses('it does not leave with them', 'SELECT quorum.leave_cluster(force => true)', '55000', qr/end_commit_in_doubt/);
$restored->refuses('an unknown name is refused', q{SELECT quorum.end_commit_in_doubt('pg_quorum.1', true)}, '42704', qr/not in doubt/);
my $first = $restored->sql('SELECT gid FROM pg_prepared_xacts ORDER BY prepared LIMIT 1');
$restored->sql("SELECT quorum.end_commit_in_doubt('$first', commit => true)");
is($restored->sql('TABLE invoice'), 10, 'one is committed by hand');
$restored->sql(sprintf(q{SELECT quorum.create_cluster_from_backup('restored', '%s')}, $restored->peer_conninfo), timeout => 90);
InDoubt::is_settled($restored, 10, 'in a cluster from the backup');
is($restored->sql($problems), 0, 'the problem is gone');
$restored->stop;

my $result = try_join($copy, $leader, ', as_voter => false');
ok($result->{ok}, 'a copy joins') or diag($result->{stderr});
InDoubt::is_settled($copy, 10, 'on the copy');
ok(!compared_rows($copy), 'which has caught up from the log');
$copy->sql('SELECT quorum.leave_cluster()', timeout => 90);
$copy->stop;
$copy->{outside} = 1;

# ---- members

$leader->sql(sprintf(q{SELECT quorum.remove_node('%s')}, $node->name), timeout => 90);
$node->start;
$node->sql(sprintf(q{CALL quorum.rejoin_cluster('%s', '%s', via => '%s')}, $node->name, $node->peer_conninfo,
	$leader->peer_conninfo(user => 'quorum_operator')), timeout => 120);
InDoubt::is_settled($node, 10, 'after a removal and a rejoin');

my $standby;
InDoubt::crash($node, $leader, 40, meanwhile => sub { $standby = copy_of($cluster, $node, 'standby', has_streaming => 1) });
$node->{outside} = 1;
$standby->start;
$standby->promote;
$standby->sql(sprintf(q{SELECT quorum.replace_node('%s', '%s', via => '%s', password => 'secret')}, $node->name,
	$standby->peer_conninfo, $leader->peer_conninfo), timeout => 120);
$node = $standby;
InDoubt::is_settled($node, 40, 'on a promoted standby');

InDoubt::crash($node, $leader, 20);
$node->start;
$node->sql('SELECT quorum.leave_cluster(force => true)', timeout => 90);
$node->{outside} = 1;
InDoubt::is_settled($node, 20, 'on a server that has left');
$node->stop;

# The survivor's vote was needed for the entry, so its journal has it.
InDoubt::crash($third, $leader, 30);
$leader->kill9(all => 1);
$third->start;
QuorumCluster::wait_until('the problem', sub { $third->sql($problems) == 1 });
$third->sql('SELECT quorum.force_new_cluster(true)', timeout => 90);
InDoubt::is_settled($third, 30, 'after a forced new cluster');

done_testing();
