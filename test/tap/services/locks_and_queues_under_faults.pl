# Tier: extra
# Locks and queues under kills and standstills, a short form of test/soak/services.pl: never a commit under a lock that another has, no message lost or done twice.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use ServiceLoad;
use Test::More;
use Time::HiRes qw(usleep);

my $cluster = QuorumCluster->new(nodes => 3);
my $load = ServiceLoad->new($cluster);

# ---- the control: without require_lock() the same clients do commit out of order
$load->start(seconds => 8, unguarded => 5);
$load->finish;
cmp_ok($load->commits_out_of_order, '>', 0, 'control: without the guard commits come under a lock that another has');
$cluster->wait_for_leader->sql('DELETE FROM journal');

# ---- the same with it, and queues, through faults
$load->start(seconds => QuorumCluster::is_long_run() ? 25 : 14, guarded => 5, send => 2, consume => 4);
foreach my $fault (QuorumCluster::is_long_run() ? qw(kill stop kill) : qw(kill stop))
{
	usleep(3_000_000);
	my $victim = $cluster->wait_for_leader;
	$fault eq 'kill' ? $victim->kill9(all => 1) : $victim->sigstop;
	usleep(2_000_000);
	$fault eq 'kill' ? $victim->start : $victim->sigcont;
}
$load->finish;
$load->check;
done_testing();
