# Tier: extra
# A load does not outrun a server on a slower link, whose readers would wait for the backlog.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Filler;
use List::Util qw(max);
use QuorumCluster;
use SlowLinks;
use Test::More;
use Time::HiRes qw(time);
use WireClient;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, form => 0, conf => <<'CONF');
quorum.read_lease = 500ms
quorum.election_timeout = 5s
CONF
my $slow = $cluster->node('n3');
my $links = SlowLinks->new($slow);
$cluster->form;
my $leader = $cluster->wait_for_leader(not => $slow);
my ($follower) = grep { $_ != $slow } $cluster->followers;
$leader->sql(q{CREATE TABLE bulk (id int PRIMARY KEY, v text); SELECT quorum.replicate('bulk')});
my $value = Filler::uncompressed(q{repeat('x', 100000)});
my $next_id = 0;
my ($on_leader, $on_slow) = map { WireClient->new($_) } $leader, $slow;

# Loads 15 MB, and returns the most entries that the slow server has lacked.  Each is a chunk of 256 kB at most.
sub greatest_backlog
{
	my ($origin) = @_;
	my $chosen = 'SELECT chosen_index FROM quorum.status';
	my $loader = WireClient->new($origin);
	my $backlog = 0;
	$cluster->wait_applied;
	$loader->ask("INSERT INTO bulk SELECT $next_id + i, $value FROM generate_series(1, 150) AS i");
	$next_id += 150;
	until (WireClient::can_read_before($loader->{socket}, time + 0.05))
	{
		$backlog = max($backlog, $on_leader->value($chosen) - $on_slow->value($chosen));
	}
	is($loader->answer, '00000 I', 'the load commits on ' . $origin->name);
	return $backlog;
}

$links->limit(30);

# Four chunks that are chosen and four in flight; a few more may be notes, or not yet known there as chosen.
cmp_ok(greatest_backlog($leader), '<=', 12, 'a load on the leader keeps the pace of the slower link');
cmp_ok(greatest_backlog($follower), '<=', 12, 'so does a load on a follower');

# The slow server would need two minutes.
$links->limit(1);
$cluster->wait_applied;
$leader->sql("INSERT INTO bulk SELECT $next_id + i, $value FROM generate_series(1, 150) AS i");
cmp_ok($on_slow->value('SELECT chosen_index FROM quorum.status') + 12, '<',
	$on_leader->value('SELECT chosen_index FROM quorum.status'), 'a load does not wait for a link that crawls');
$links->limit(1000);
$cluster->assert_same_digest('bulk');

done_testing();
