# Tier: check; starts early
# A server with a synchronous standby, TLS, steady writes and migrations becomes three voters by the
# three commands of docs/MOVING.md.  test/bench/bench_move.pl times the same at full size.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use ServerWithStandby;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my $move = ServerWithStandby->new(megabytes => 2, tables => 40, migration_pause => 0.5,
	conf => "quorum.election_timeout = 10s\nquorum.commit_timeout = 120s");
my $cluster = $move->{cluster};
my ($n1, $n2, $n3) = $cluster->nodes;

# The writes only report the settings.  This shows that the settings are obeyed: while the standby
# receives nothing, the application waits for it.
sub waits_for_standby
{
	$move->wait_for_clients;
	my $receiver = $n3->process_pid(qr/walreceiver/);
	my $waits;
	kill('STOP', $receiver);
	my $acknowledged = $move->{writes}->acknowledged;
	QuorumCluster::wait_until('a wait or more writes', sub {
		$waits = $n1->sql(q{SELECT count(*) FROM pg_stat_activity WHERE usename = 'shop' AND wait_event = 'SyncRep'});
		return $waits || $move->{writes}->acknowledged > $acknowledged + 10;
	});
	kill('CONT', $receiver);
	return $waits;
}

$move->follow_manual('n1');
ok(waits_for_standby(), 'on a cluster of one, commits wait for the standby');
$move->follow_manual('n2');
ok(waits_for_standby(), 'and also while the clone is a learner');
$move->follow_manual('n3');
$move->assert_moved;

foreach my $node ($n2, $n3)
{
	my $name = $node->name;
	$cluster->wait_for_leader->sql("SELECT quorum.transfer_leadership('$name')");
	QuorumCluster::wait_until("$name to accept writes", sub { $node->query('SELECT quorum.is_writer()')->{rows} eq 't' });
	like($node->sql('SELECT record(' . $node->sql('SELECT max(id) + 1 FROM ledger') . ')'), qr/voter/, "$name can be the primary");
}
done_testing();
