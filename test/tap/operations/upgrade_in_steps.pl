# Tier: upgrade
# A cluster whose nodes run releases 1.0, 1.1 and this build at the same time serves clients under each
# of them as leader, and raises its log format step by step, to the newest that all members understand.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use FaultLoad;
use OlderBuild;
use QuorumCluster;
use Test::More;

my $release_1_0 = OlderBuild->released('1.0');
my $release_1_1 = OlderBuild->released('1.1');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $release_1_0->extension);
$release_1_0->install($_) foreach $cluster->nodes;
$cluster->form;
my ($n1, $n2, $n3) = $cluster->nodes;

my $load = FaultLoad->new($cluster, clients => 2, watch => 0, pause_us => 10_000);
$load->start;

sub serves_with_leader
{
	my ($node) = @_;
	OlderBuild::make_leader($cluster, $node);
	$load->wait_for_writes(20);
	return;
}

# Asks n1, the only node whose extension has these columns.
sub assert_formats
{
	my ($of_nodes, $in_force, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $query = q{SELECT string_agg(newest_log_format::text, ' ' ORDER BY node_name) FROM quorum.nodes};
	QuorumCluster::wait_until("nodes that understand the formats $of_nodes",
		sub { $n1->sql($query) eq $of_nodes && $n1->status('log_format') >= $in_force });
	serves_with_leader($_) foreach $n2, $n3, $n1;
	is($n1->status('log_format'), $in_force, $name);
	return;
}

$release_1_0->remove($n1);
$cluster->wait_for_leader;
$n1->sql('ALTER EXTENSION pg_quorum UPDATE');
$release_1_1->install($n2);
assert_formats('7 3 2', 2, 'a node of 1.0 keeps the format at 2');

$release_1_1->install($n3);
assert_formats('7 3 3', 3, 'this build raises it to 3 for nodes of 1.1');

$release_1_1->remove($n2);
assert_formats('7 7 3', 3, 'a node of 1.1 keeps it at 3');

$release_1_1->install($n2);
assert_formats('7 3 3', 3, 'until it is raised, a node can go back to 1.1');

$release_1_1->remove($_) foreach $n2, $n3;
assert_formats('7 7 7', 7, 'the last upgrade raises it to 7');

# A leader whose extension is updated would refuse it for that reason already.
serves_with_leader($n2);
my $late = $cluster->add_instance('n4', extension => $release_1_1->extension);
$release_1_1->install($late);
my $join = sprintf(q{SELECT quorum.join_cluster('n4', '%s', via => '%s')},
	$late->peer_conninfo, $n2->peer_conninfo(user => 'quorum_operator'));
is($late->query($join, timeout => 60)->{sqlstate}, '0A000', 'a server with 1.1 cannot join any more');
$late->stop('immediate');
@{ $cluster->{nodes} } = ($n1, $n2, $n3);

$release_1_1->install($n3);
QuorumCluster::wait_until('the downgraded node to report the format',
	sub { ($n3->status('last_error') // '') =~ /format 7/ }, 60, sub { $n3->status('last_error') // '' });
is($n3->query('INSERT INTO load_churn VALUES (-1, 0)')->{sqlstate}, '25006',
	'a member that goes back to 1.1 now takes no writes');
$release_1_1->remove($n3);
serves_with_leader($n3);

$load->stop;
$load->check;
done_testing();
