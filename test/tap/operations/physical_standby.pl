# A server that becomes the first node keeps what its physical standby gave it: reads there, and a
# second copy of every acknowledged commit for as long as no other node votes.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 1, conf => 'quorum.commit_timeout = 120s');
my $node = $cluster->wait_for_leader;
$node->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); SELECT quorum.replicate_database()', timeout => 60);
$node->sql(q{SELECT quorum.try_lock('first use', '1 hour')}, timeout => 60);
$node->backup('base');
my $standby = QuorumNode->new('standby');
$standby->init_from_backup($node, 'base', has_streaming => 1);
$standby->start;

my $observer = WireClient->new($node);
$node->append_conf('postgresql.conf', "synchronous_standby_names = '*'");
$node->reload;
QuorumCluster::wait_until('a synchronous standby',
	sub { $observer->value(q{SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'}) });

# ---- The standby serves reads without a setting.

$node->sql('SET synchronous_commit = remote_apply; INSERT INTO t VALUES (2)');
is($standby->query($_)->{rows}, 2, "on the standby: $_")
  foreach 'SELECT count(*) FROM t', 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM t',
  'DO $$ BEGIN PERFORM FROM t; END $$; COPY (SELECT max(id) FROM t) TO STDOUT';

# ---- Whatever is acknowledged waits for the standby.

sub waits_for_standby
{
	my ($sql, $settings) = @_;
	my $client = WireClient->new($node);
	my $receiver = $standby->process_pid(qr/walreceiver/);
	my $waits;
	$client->value($settings) if $settings;
	kill('STOP', $receiver);
	$client->ask($sql);
	QuorumCluster::wait_until('an answer or a wait', sub {
		$waits = $observer->value("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND pid = $client->{pid}");
		return $waits || WireClient::can_read_before($client->{socket}, Time::HiRes::time() + 0.001) });
	kill('CONT', $receiver);
	$client->answer eq '00000 I' or die "$sql: $client->{error}{M}";
	$client->close;
	return $waits;
}

ok(waits_for_standby('INSERT INTO t VALUES (3)'), 'COMMIT waits for the synchronous standby');
ok(waits_for_standby(q{SELECT quorum.try_lock('second', '1 hour')}), 'so does a lock, which a worker applies');
ok(!waits_for_standby('INSERT INTO t VALUES (4)', 'SET synchronous_commit = local'), 'synchronous_commit = local does not');

# ---- A second voter replaces the standby.

$cluster->join_node($cluster->add_instance('n2'), $node);
QuorumCluster::wait_until('two voters', sub { $node->status('voters') == 2 });
ok(!waits_for_standby('INSERT INTO t VALUES (5)'), 'with two voters, the quorum is the second copy');

$standby->stop('immediate');
done_testing();
