# Tier: extra
# A disk that takes half a second for each sync deposes no leader: whoever waits for it answers others meanwhile.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);

use constant { SYNC_SECONDS => 0.5, CLIENTS => 8, SECONDS => 4 };

my $cluster = QuorumCluster->new(nodes => 3, power_loss => 1);
my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE TABLE t (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), v text)');
$leader->replicate('t');
append_to_file("$PostgreSQL::Test::Utils::tmp_check/slow_disks.sql", "INSERT INTO t (v) VALUES (repeat('x', 1000));\n");

sub elections
{
	my $sum = 0;
	$sum += $_->sql('SELECT elections_started FROM quorum.stats') foreach $cluster->nodes;
	return $sum;
}

# pgbench's time is longer than a client's wait for one sync, so it is stopped by the time and not by the last commit.
sub write_for_a_while
{
	my ($node) = @_;
	my $output = '';
	IPC::Run::run(
		[ 'pgbench', '-n', '-c', CLIENTS, '-T', SECONDS, '-f', "$PostgreSQL::Test::Utils::tmp_check/slow_disks.sql", $node->connstr('postgres') ],
		'<', '/dev/null', '>&', \$output, IPC::Run::timeout(60));
	my ($count) = $output =~ /number of transactions actually processed: (\d+)/;
	my ($failed) = $output =~ /number of failed transactions: (\d+)/;
	diag($output) if !$count || $failed;
	return $count // 0;
}

# ---- all disks, which were fast, stop for longer than the election timeout while a commit waits for them
{
	$leader->sql(q{INSERT INTO t (v) VALUES ('fast')}) foreach 1 .. 20;
	my $before = elections();
	$_->{power_loss}->slow_syncs(3e6) foreach $cluster->nodes;
	my $result = $leader->query(q{INSERT INTO t (v) VALUES ('while they stand')}, timeout => 60);
	$_->{power_loss}->slow_syncs(0) foreach $cluster->nodes;
	ok($result->{ok}, 'all disks stop for three seconds: who commits waits') or diag($result->{stderr});
	is(elections(), $before, 'all disks stop for three seconds: no election');
	is($cluster->wait_for_leader, $leader, 'all disks stop for three seconds: the leader stays');

	# The leader has probed its journal meanwhile.  That sync is still a slow one, and this commit waits for it.
	$leader->sql(q{INSERT INTO t (v) VALUES ('fast again')}, timeout => 60);
}

my ($follower, $other) = $cluster->followers;
foreach my $case (
	[ 'the disk of the leader', $leader, $leader ],
	[ 'the disk of a follower', $follower, $follower ],
	[ 'all disks', $leader, $cluster->nodes ])
{
	my ($what, $origin, @slow) = @$case;
	my $before = elections();
	$_->{power_loss}->slow_syncs(SYNC_SECONDS * 1e6) foreach @slow;
	my $count = write_for_a_while($cluster->writer($origin));
	is(elections(), $before, "$what: no election");
	cmp_ok($count, '>=', CLIENTS * SECONDS / SYNC_SECONDS / 4, "$what: clients commit side by side");
	note(sprintf('%s: %.1f commits a second', $what, $count / SECONDS));
	$_->{power_loss}->slow_syncs(0) foreach @slow;
}
$cluster->assert_same_digest('t');

# ---- nothing_is_acknowledged_before_its_sync: the power of all goes in the middle of one
{
	$_->{power_loss}->slow_syncs(SYNC_SECONDS * 1e6) foreach $cluster->nodes;
	my $session = $cluster->wait_for_leader->session;
	my $began = time;
	$session->query(q{INSERT INTO t (v) VALUES ('acknowledged')});
	cmp_ok(time - $began, '>=', SYNC_SECONDS, 'a commit waits for the sync of a majority');
	$cluster->power_cut([ $cluster->nodes ], keep => 'none');
	$_->{power_loss}->slow_syncs(0) foreach $cluster->nodes;
	$_->start foreach $cluster->nodes;
	is($cluster->wait_for_leader->sql(q{SELECT count(*) FROM t WHERE v = 'acknowledged'}), 1, 'and outlives the loss of power everywhere');
}
$cluster->cleanup;
done_testing();
