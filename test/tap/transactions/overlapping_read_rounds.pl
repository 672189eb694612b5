# Tier: extra
# A read without a lease does not wait for the round of an earlier read before it begins its own.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 2, conf => "quorum.follower_lease = off\nquorum.election_timeout = 30s");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql('CREATE TABLE t (id int PRIMARY KEY)');
$leader->replicate('t');
$cluster->wait_applied;
my @readers = map { WireClient->new($follower) } 1 .. 4;

sub rounds { return $follower->sql('SELECT read_rounds FROM quorum.stats'); }

$leader->sigstop;
foreach my $reader (@readers)
{
	my $before = rounds();
	$reader->ask('TABLE t');
	my $has_begun = eval { QuorumCluster::wait_until('a round', sub { rounds() > $before }, 10); 1 };
	ok($has_begun, 'a read begins a round although the leader has answered no earlier one');
}
$leader->sigcont;
is($_->answer, '00000 I', 'each read ends when the leader answers') foreach @readers;
$_->close foreach @readers;

done_testing();
