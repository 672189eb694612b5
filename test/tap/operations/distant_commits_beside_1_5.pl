# Tier: extra
# At a distance, upgraded servers commit in one round trip, and send none of those messages to a server of release 1.5.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib", "$FindBin::Bin/../../bench";
use DelayedLinks;
use OlderBuild;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);
use WireClient;

use constant TRIP_SECONDS => 0.12;

my $released = OlderBuild->released('1.5');
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, form => 0, extension => $released->extension, conf => <<'CONF');
quorum.read_lease = 500ms
quorum.election_timeout = 2s
CONF
$released->install($_) foreach $cluster->nodes;

# Forming a cluster takes many round trips, so only later connections are delayed.
my $is_distant = "$PostgreSQL::Test::Utils::tmp_check/is_distant";
$_->{peer_port} = DelayedLinks::to($_->port, sub { -e $is_distant ? TRIP_SECONDS * 500 : 0 }) foreach $cluster->nodes;
$cluster->form;
$cluster->wait_for_leader->sql(
	q{CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0); SELECT quorum.replicate('t')});
$cluster->wait_applied;
append_to_file($is_distant, '');
$_->stop foreach $cluster->nodes;
$_->start foreach $cluster->nodes;

my ($leader, $origin, $third) = $cluster->nodes;
my $read = 'SELECT n FROM t WHERE id = 1';
my $add = 'UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n';

sub lead
{
	my ($node) = @_;
	my $name = $node->name;
	QuorumCluster::wait_until("$name to lead", sub {
		my $current = $cluster->wait_for_leader;
		$current->query("SELECT quorum.transfer_leadership('$name')") if $current != $node;
		return $current == $node;
	});
	return;
}

# A busy machine can delay a commit, but not every one.
sub commits_within
{
	my ($most_trips, $name) = @_;
	my $session = WireClient->new($origin);
	QuorumCluster::wait_until($name, sub {
		$session->value($read);
		my $began = time;
		$session->value($add);
		return time - $began < $most_trips * TRIP_SECONDS;
	});
	$session->close;
	pass($name);
	return;
}

sub all_see_each_commit
{
	my ($how) = @_;
	my @sessions = map { WireClient->new($_) } $cluster->nodes;
	my $stale = 0;
	foreach my $writer (@sessions)
	{
		foreach my $reader (grep { $_ != $writer } @sessions)
		{
			$writer->value($read);
			$stale++ if $writer->value($add) != $reader->value($read);
		}
	}
	is($stale, 0, "$how, each server sees the commits of the others at once");
	$_->close foreach @sessions;
	return;
}

$released->remove($_) foreach $leader, $origin;
lead($leader);
$third->set_follower_lease('off');
commits_within(1.4, 'two upgraded servers commit in one round trip');
all_see_each_commit('beside a server of 1.5');
$third->set_follower_lease('on');
all_see_each_commit('beside a holder of 1.5');

lead($third);
all_see_each_commit('under a leader of 1.5');

# The leader has already vouched for this server's commits.
lead($leader);
$third->set_follower_lease('off');
commits_within(1.4, 'one round trip again');
$released->install($origin);
all_see_each_commit('after a server has gone back to 1.5');
unlike(slurp_file($_->logfile), qr/invalid frame/, $_->name . ' has rejected no frame') foreach $cluster->nodes;

done_testing();
