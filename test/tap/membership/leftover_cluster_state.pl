# Tier: long
# Nothing of an earlier cluster survives quorum.leave_cluster(): a machine that was in a trial cluster joins a healthy one, and stops nobody there.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 4);
my ($n1, $n2, $n3, $n4) = $cluster->nodes;

# A table that was written, checked and fought for, so that each node knows something of its cluster.
sub work_with
{
	my ($table) = @_;
	$cluster->wait_for_leader->sql("CREATE TABLE $table (id int PRIMARY KEY, v text); SELECT quorum.replicate('$table')");
	$cluster->wait_applied;
	$_->sql("INSERT INTO $table SELECT coalesce(max(id), 0) + 1, '" . $_->name . "' FROM $table") foreach $cluster->awake_nodes;
	is($n1->sql("SELECT count(*) FROM quorum.verify('$table') WHERE outcome = 'checked' AND matches"), scalar($cluster->awake_nodes),
		"$table: all nodes take part in a check");
	return;
}

sub leave
{
	my (@nodes) = @_;
	foreach my $node (@nodes)
	{
		$node->sql('SELECT quorum.leave_cluster()', timeout => 90);
		$node->{outside} = 1;
		is($node->sql('SELECT role, node_name IS NULL, last_error IS NULL FROM quorum.status'), 'stopped|t|t', $node->name . ' belongs to nobody');
	}
	return;
}

sub nobody_complains
{
	my ($name) = @_;
	is(join(',', map { $_->sql(q{SELECT coalesce(last_error, '')}.' FROM quorum.status') } $cluster->awake_nodes),
		',' x ($cluster->awake_nodes - 1), $name);
	return;
}

# ---- a_newcomer_of_a_trial_cluster_stops_nobody: the others have been started anew since, and are like machines that never were in it
work_with('trial');
leave($n4, $n3, $n2, $n1);
$_->restart foreach $n1, $n2, $n3;
{
	local $cluster->{nodes} = [ $n1, $n2, $n3 ];
	delete $_->{outside} foreach $n1, $n2, $n3;
	$cluster->form;
	work_with('healthy');
}
$n4->sql('DROP TABLE trial');
$cluster->join_node($n4, $n1);
$cluster->wait_applied;
nobody_complains('a newcomer of a trial cluster: nobody stops');
$_->sql("UPDATE healthy SET v = v || '+' WHERE id = 1") foreach $cluster->nodes;
$cluster->assert_same_digest('healthy', 'a newcomer of a trial cluster: all go on');
is($n4->sql('SELECT count(*) FROM quorum.conflicts'), '0', 'it knows no conflicts of the other cluster');

# What they remember of each other is on their disks by now.
foreach my $node ($cluster->nodes)
{
	$node->restart;
	$cluster->wait_for_leader;
	$cluster->wait_applied;
}
nobody_complains('a newcomer of a trial cluster: after a restart of each node, too');

# ---- the_same_machines_begin_anew: in another order, so that each number belongs to another machine
leave($n1, $n2, $n3, $n4);
$_->sql('DROP TABLE IF EXISTS trial, healthy') foreach $cluster->nodes;
{
	local $cluster->{nodes} = [ $n3, $n4, $n2, $n1 ];
	delete $_->{outside} foreach $cluster->nodes;
	$cluster->form;
	work_with('anew');
}
nobody_complains('the same machines begin anew: nobody stops');
$cluster->assert_same_digest('anew', 'the same machines begin anew: all go on');

# ---- who_was_removed_continues_nothing: it has not heard of it, and its operator takes it for the survivor of a lost majority
{
	my ($removed) = $cluster->followers;
	my @others = grep { $_ != $removed } $cluster->nodes;
	$removed->stop;
	$others[0]->sql("SELECT quorum.remove_node('" . $removed->name . "')", timeout => 90);
	$_->stop foreach @others;
	$removed->start;
	QuorumCluster::wait_until('it to look for the others', sub { ($removed->status('role') // '') =~ /follower|candidate/ });
	$removed->sql('SELECT quorum.force_new_cluster(accept_data_loss => true)', timeout => 90);
	$removed->{outside} = 1;
	$_->start foreach @others;
	$cluster->write_until_ok(q{INSERT INTO anew VALUES (100, 'goes on') ON CONFLICT DO NOTHING});
	my $log = $removed->logfile;
	QuorumCluster::wait_until('the two to find each other', sub { slurp_file($log) =~ /different continuations of the cluster/ });
	$cluster->assert_same_digest('anew', 'a removed node that was forced: the cluster goes on without it');
	unlike(join(' ', map { $_->status('role') } @others), qr/removed/, 'and takes nobody for left behind');
}

done_testing();
