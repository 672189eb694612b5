# Tier: long
# Nodes that quorumctl has joined take over a subscription that follows the leader, and run no other
# subscription that they have inherited.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use Publisher;
use QuorumCluster;
use Test::More;

my $publisher = Publisher->new;
my $conninfo = $publisher->conninfo;
my ($n1, $n2, $n3, $n4) = map { Machine->new($_) } qw(n1 n2 n3 n4);

sub workers { my ($machine) = @_; return $machine->sql('SHOW max_logical_replication_workers'); }

sub is_received_on
{
	my ($machine) = @_;
	my $name = $machine->name;
	my $summary = 'SELECT count(*), sum(n) FROM feed';
	$n1->ctl_is([ 'switchover', $n1->server, $name ], 0, qr/$name is the leader/, "a switchover to $name");
	QuorumCluster::wait_until('the takeover', sub { $machine->sql('SELECT node_name FROM quorum.subscriptions') eq $name });
	$publisher->insert('feed', 10);
	QuorumCluster::wait_until("the rows on $name", sub { $machine->sql($summary) eq $publisher->sql($summary) }, 120);
	return is($machine->sql('SELECT last_error FROM quorum.subscriptions'), '', "$name runs the subscription");
}

$publisher->sql('CREATE TABLE feed (n bigint); CREATE PUBLICATION feed FOR TABLE feed');
$n1->create_server;
$n1->sql($_) foreach 'CREATE TABLE feed (n bigint)', 'ALTER SYSTEM SET max_logical_replication_workers = 3',
  q{ALTER SYSTEM SET wal_retrieve_retry_interval = '100ms'};
$n1->sql("CREATE SUBSCRIPTION s CONNECTION '$conninfo' PUBLICATION feed");
$n3->create_standby($n1);
$n1->ctl_is([ 'init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', '--peers',
		join(',', map { $_->address } $n2, $n3, $n4) ], 0, qr/n1 is ready/, 'init');
QuorumCluster::wait_until('the adoption', sub { $n1->sql('SELECT name FROM quorum.subscriptions') eq 's' });

foreach my $machine ($n2, $n3)
{
	$machine->ctl_is([ $machine->join_through($n1) ], 0, qr/\A(?!.*is 0 here)/s, $machine->name . ' joins without a warning');
	is(workers($machine), 3, "and has its source's subscription workers");
}
is_received_on($_) foreach $n2, $n3;

# Its name is that of the cluster's subscription, but it is in another database.
$n3->sql($_, 'postgres') foreach "CREATE SUBSCRIPTION s CONNECTION '$conninfo' PUBLICATION feed
	WITH (connect = false, slot_name = absent)", 'ALTER SUBSCRIPTION s ENABLE';
$n4->ctl_is([ $n4->join_through($n3), '--learner' ], 0, qr/is 0 here.* do not follow the leader: s\./,
	'a copy with another subscription gets a warning');
is(workers($n4), 0, 'and no subscription workers');

done_testing();
