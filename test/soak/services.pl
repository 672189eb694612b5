# Locks and queues for an hour (SOAK_SECONDS=n) under every fault that there is: never a commit under a lock that another has, no message lost or done twice, and elections end.
# SEED=n for the same faults again.  Run by `make soak`.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use PostgreSQL::Test::Utils;
use FaultRounds;
use QuorumCluster;
use ServiceLoad;
use SoakWatch;
use Test::More;
use Time::HiRes qw(time);

my $namespaces = ($ENV{QUORUM_NAMESPACES} || '') eq 'yes';
my $cluster = QuorumCluster->new(nodes => 3, namespaces => $namespaces);
my $load = ServiceLoad->new($cluster);
my $watch = SoakWatch->new($cluster);
$load->check_controls(30);
my $end = time() + ($ENV{SOAK_SECONDS} || 3600);

# What FaultRounds asks of a load: after each fault somebody gets and gives back a lock, on one of the nodes that are left.  A node that is cut off may never answer, and one on a
# busy machine late: so each is asked for a short time first, and then for longer.  Who was given up may have left the lock to its ttl, which the next one waits for.
{
	package Election;
	sub note_asleep { return; }

	sub wait_for_write
	{
		my ($self, $since) = @_;
		my $patience = 2;
		my @answers;
		QuorumCluster::wait_until(
			'a lock to be taken after the fault',
			sub {
				$patience *= 1.5 if $patience < 20;
				foreach my $node ($cluster->awake_nodes)
				{
					my $result = $node->query(q{SELECT quorum.unlock('election', quorum.lock('election', '2 s', wait => '2 s'))}, timeout => $patience);
					return 1 if $result->{ok} && $result->{rows} eq 't';
					push @answers, sprintf('%s after %.1f s: %s', $node->name, $result->{seconds}, $result->{stderr} || $result->{rows});
				}
				return 0;
			},
			180,
			sub { join("\n", '', @answers) });
		return Time::HiRes::time() - $since;
	}
}
my $rounds = FaultRounds->new($cluster, bless({}, 'Election'),
	kinds => [ FaultRounds::kills(), FaultRounds::disasters(), FaultRounds::standstills(), $namespaces ? FaultRounds::cuts() : () ]);

while ((my $left = $end - time()) > 0)
{
	my $seconds = $left < 300 ? int($left) + 1 : 300;
	my $pause_at = time() + $seconds;
	$load->start(seconds => $seconds, guarded => 3, send => 1, consume => 2);    # it is about order, not speed
	$rounds->run(1) while time() < $pause_at - 10;
	$load->finish;
	$load->check;
	$watch->look;
}
$rounds->report;
done_testing();
