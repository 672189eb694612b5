# Tier: extra
# At a distance, a follower commits in one round trip, and the other servers see that commit at once.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib", "$FindBin::Bin/../../bench";
use DelayedLinks;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);
use WireClient;

use constant TRIP_SECONDS => 0.12;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, form => 0, conf => <<'CONF');
quorum.read_lease = 500ms
quorum.election_timeout = 2s
CONF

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

my $leader = $cluster->wait_for_leader;
my ($on_leader, $on_origin, $on_third) = map { WireClient->new($_) } $leader, $cluster->followers;
my $read = 'SELECT n FROM t WHERE id = 1';
my $update = 'UPDATE t SET n = n + 1 WHERE id = 1';
my $add = "$update RETURNING n";

sub await_leases
{
	my $count = 'SELECT count(*) FROM quorum.nodes WHERE holds_lease';
	QuorumCluster::wait_until('all servers to hold a lease', sub { $on_origin->value($count) == 3 });
	return;
}

# A busy machine can delay a commit, but not every one.
sub await_one_round_trip
{
	my ($name, $prepare) = @_;
	my $trips;
	QuorumCluster::wait_until($name, sub {
		$prepare->();
		my $began = time;
		$on_origin->value($update);
		$trips = (time - $began) / TRIP_SECONDS;
		return $trips < 1.4;
	});
	cmp_ok($trips, '>=', 1, $name);
	return;
}

sub others_see_each_commit
{
	my ($how) = @_;
	foreach my $case ([ 'the leader', $on_leader ], [ 'the third server', $on_third ])
	{
		my ($where, $session) = @$case;
		is(scalar(grep { $on_origin->value($add) != $session->value($read) } 1 .. 4), 0,
			"$how, a read on $where sees the commit");
	}
	return;
}

await_one_round_trip('with leases, a follower commits in one round trip', \&await_leases);
others_see_each_commit('with leases');

# An UPDATE by key skips the read barrier unless its server knows that it lags.
foreach my $case ([ 'the leader', $on_leader ], [ 'the third server', $on_third ])
{
	my ($where, $session) = @$case;
	await_leases();
	$on_origin->value($update);
	is($session->query($update), '00000 I', "an UPDATE on $where right after that commit does not conflict with it");
}

$_->set_follower_lease('off') foreach $cluster->followers;
await_one_round_trip('without leases, it does too', sub { $on_origin->value($read) });
others_see_each_commit('without leases');

# The leader dies before the votes have reached it.
my $written = $on_origin->value($add);
$leader->stop('immediate');
$cluster->wait_for_leader;
is($on_third->value($read), $written, 'the commit survives the leader');

done_testing();
