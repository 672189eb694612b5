# Tier: extra
# A transaction on marked and local tables is prepared.  Slots must see one ordinary transaction, and a
# subscription that writes both kinds must apply each transaction once, whoever ends it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use NodeStreams;
use Publisher;
use QuorumCluster;
use Test::More;
use WaitingSession;

ClusterSlots::skip_all_if_unsupported();

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => $ClusterSlots::conf . $Publisher::SUBSCRIBER_CONF
	  . "quorum.election_timeout = 10s\nwal_writer_delay = 5ms\nwal_sender_timeout = 0\n");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$cluster->wait_for_newest_log_format;
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
$cluster->wait_applied;
$node->sql('CREATE TABLE own (id int)');
my $streams = NodeStreams->new($cluster);
$node->sql(q{SET quorum.local_slot = on; SELECT pg_create_logical_replication_slot('two', 'test_decoding', false, true)});

sub both { my ($id) = @_; return "BEGIN; INSERT INTO t VALUES ($id); INSERT INTO own VALUES ($id); NOTIFY news; COMMIT"; }

# ---- slots

$node->sql(both(1) . '; ' . both(2));
$streams->are($leader, 'a cluster slot gets the marked half', 't: INSERT: id:1', 't: INSERT: id:2');
my $changes = $node->sql(q{SELECT string_agg(regexp_replace(data, '(table public\.|:.*)', '', 'g'), ' ')
	FROM pg_logical_slot_get_changes('two', NULL, NULL, 'skip-empty-xacts', '1', 'include-xids', '0')});
like($changes, qr/BEGIN t own COMMIT.*BEGIN t own COMMIT/, 'a slot with two_phase gets ordinary transactions');
unlike($changes, qr/PREPARE/, 'and no PREPARE');

$node->without_apply(sub {
	$leader->sql('INSERT INTO t VALUES (3)');
	is($node->sqlstate('SET quorum.read_consistency = local; SET quorum.commit_timeout = 300; ' . both(4)), '08007',
		'a COMMIT is abandoned');
});
$streams->are($leader, 'its entry is decoded in its place', 't: INSERT: id:3', 't: INSERT: id:4');

# ---- a subscription

my $publisher = Publisher->new;
$publisher->sql('CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE own (id int); CREATE PUBLICATION p FOR TABLE t, own');
$node->sql('ALTER SYSTEM SET quorum.commit_timeout = 500; SELECT pg_reload_conf()');
$node->sql("CREATE SUBSCRIPTION s CONNECTION '" . $publisher->conninfo . "' PUBLICATION p WITH (copy_data = false)");

sub has_received
{
	my ($id, $name) = @_;
	$publisher->sql(both($id + 1));
	QuorumCluster::wait_until('the rows', sub { $node->sql("SELECT count(*) FROM own WHERE id = $id + 1") > 0 });
	is($node->sql("SELECT count(*) FROM own WHERE id = $id") . $leader->sql("SELECT count(*) FROM t WHERE id = $id"), 11, $name);
	return;
}

$publisher->sql(both(10));
has_received(10, 'a subscription writes both kinds');

# The worker's first attempt is rejected, because the key is taken for a moment.
$node->without_apply(sub {
	my $offset = -s $node->logfile;
	$leader->sql('INSERT INTO t VALUES (20); DELETE FROM t WHERE id = 20');
	$publisher->sql(both(20));
	$node->wait_for_log(qr/ERROR: .*could not (?:commit|serialize)/, $offset);
});
has_received(20, 'it repeats a transaction that was rejected');

$node->without_apply(sub {
	my $offset = -s $node->logfile;
	$leader->sql('INSERT INTO t VALUES (29)');
	$publisher->sql(both(30));
	$node->wait_for_log(qr/the outcome of the transaction is not known/, $offset);
});
has_received(30, 'but not one that the apply worker has committed');

$node->sql('ALTER SYSTEM RESET quorum.commit_timeout; SELECT pg_reload_conf()');
$node->sql('DROP SUBSCRIPTION s');
done_testing();
