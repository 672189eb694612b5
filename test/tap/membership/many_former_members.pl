# Tier: long
# A cluster that has had more members than it can have at once still shows the report of each present one.
use strict;
use warnings;
use QuorumCluster;
use Test::More;

my $MAX_MEMBERS = 16;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3);
my $leader = $cluster->wait_for_leader;
my ($visitor) = $cluster->followers;

sub all_have_all_reports
{
	return !grep { $_->sql('SELECT count(role) FROM quorum.nodes') != 3 } $cluster->nodes;
}

foreach my $round (1 .. $MAX_MEMBERS)
{
	$visitor->sql('SELECT quorum.leave_cluster()', timeout => 90);
	$cluster->join_node($visitor, $leader);
	my $is_complete = eval { QuorumCluster::wait_until('all reports', \&all_have_all_reports, 30) };
	ok($is_complete, "after join $round, each node has the report of every member");
}
done_testing();
