# Nodes that know each other by name go on when no name server answers, also after a restart; and a peer is found at whichever of its addresses it is.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use NodeNames;
use QuietTime;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(sleep);

QuorumCluster->skip_all_without_namespaces;
my $cluster = QuorumCluster->new(nodes => 3, namespaces => 1, form => 0, conf => "listen_addresses = '*'");
my $names = NodeNames->new($cluster);
$cluster->form;
my ($first) = $cluster->nodes;
like($first->sql('SELECT conninfo FROM quorum.nodes LIMIT 1'), qr/host=n1\.cluster\.test /, 'the nodes have names');
$first->sql('CREATE TABLE t (id int PRIMARY KEY)');
$first->sql("SELECT quorum.replicate('t')");
$cluster->wait_applied;

# Breaks all links, and returns after how many seconds one leader with a quorum writes again, and all links are up.
sub seconds_without_links
{
	$_->sql(q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'pg_quorum %'}) foreach $cluster->nodes;
	my $started = quiet_time();
	$cluster->write_until_ok('INSERT INTO t SELECT coalesce(max(id), 0) + 1 FROM t');
	foreach my $node ($cluster->nodes)
	{
		QuorumCluster::wait_until('links of ' . $node->name, sub { $node->sql(q{SELECT count(*) FROM quorum.nodes WHERE link_state = 'up'}) eq '3' });
	}
	return quiet_time() - $started;
}

# ---- two_addresses: both are new, and nobody answers at the first
IPC::Run::run([ $first->in_namespace, 'ip', 'address', 'add', '10.213.0.41/24', 'dev', 'eth0' ]) or die 'ip failed';
$names->set(n1 => [ '10.213.0.77', '10.213.0.41' ]);
cmp_ok(seconds_without_links(), '<', 10, 'a peer that has moved is found at the second address of its name');

# ---- wrong_node: the name leads to another member, which refuses the link, and is then corrected
my (undef, $second, $third) = $cluster->nodes;
my $redirect = sprintf("table ip moved {\nchain arriving {\ntype nat hook prerouting priority -100;\n"
	  . "tcp dport %d redirect to :%d\n}\n}\n", $first->port, $second->port);
IPC::Run::run([ $second->in_namespace, 'nft', '-f', '-' ], '<', \$redirect) or die 'nft failed';
my $link = q{SELECT link_state FROM quorum.nodes WHERE node_name = 'n1'};
my $logged = -s $third->logfile;
$names->set(n1 => [ $second->{peer_address} ]);
$first->sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE client_addr = '$third->{peer_address}'");
$third->wait_for_log(qr/link to node "n1": .* has reached node/, $logged);
$names->set(n1 => ['10.213.0.41']);
my $corrected = quiet_time();
QuorumCluster::wait_until('the link', sub { $third->sql($link) eq 'up' });
cmp_ok(quiet_time() - $corrected, '<', 20, 'a refused link does not wait its 30 s once the name has a new address');

# ---- no_answer: one node is started anew
$names->silence;
my $restarted = $cluster->wait_for_leader;
$restarted->restart;
my $seconds = seconds_without_links();
cmp_ok($seconds, '<', 5, sprintf('with a silent name server all is well again after %.2f s', $seconds));
my $leader = $cluster->wait_for_leader;
my $ballot = $leader->status('ballot');
for (1 .. 5)
{
	sleep(1);
	$leader->sql('INSERT INTO t SELECT max(id) + 1 FROM t');
}
is($leader->status('ballot'), $ballot, 'and the leader stays');

$cluster->assert_same_digest('t');
$cluster->cleanup;
done_testing();
