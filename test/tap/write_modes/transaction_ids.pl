# Tier: extra
# Transaction IDs do not go back on the primary of a replicated database, and skipping them is safe for
# crash recovery and for a hot standby.  Wraparound limits are in test/tap/write_modes/transaction_id_limits.pl.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotReader;
use Test::More;
use TransactionIds;

my $cluster = QuorumCluster->new(nodes => 3, form => 0,
	conf => "quorum.election_timeout = '5s'\ntrack_commit_timestamp = on\nwal_level = logical\n");
my ($n1, $n2, $n3) = $cluster->nodes;

# All start shortly before the 32-bit counter wraps around, the first node 196,608 IDs ahead of the others.
my $start = 2**32 - 32768;
start_at_xid($n1, $start);
start_at_xid($_, $start - 6 * 32768) foreach $n2, $n3;
$cluster->form;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
switch_to($cluster, $n1);

sub wait_past
{
	my ($node, $xid) = @_;
	QuorumCluster::wait_until($node->name . " to skip past $xid", sub { next_xid($node) > $xid });
	return;
}

# Each subtransaction takes an ID, and nothing enters the log.
sub use_xids
{
	my ($node, $count) = @_;
	$node->sql(qq{CREATE TEMP TABLE scratch (i int); DO \$\$ BEGIN FOR i IN 1..$count LOOP
		BEGIN INSERT INTO scratch VALUES (i); RAISE division_by_zero; EXCEPTION WHEN division_by_zero THEN END;
		END LOOP; END \$\$}, timeout => 120);
	return;
}

sub publish { my ($node) = @_; return $node->sql('INSERT INTO outbox DEFAULT VALUES RETURNING tx'); }

my $standby = add_standby($n2, 'standby');
$n2->sql(q{SELECT FROM pg_create_logical_replication_slot('changes', 'pgoutput')});
$n1->sql('CREATE TABLE outbox (id bigserial PRIMARY KEY, tx xid8 NOT NULL DEFAULT pg_current_xact_id());'
	  . 'CREATE PUBLICATION everything FOR ALL TABLES');
my $last = publish($n1);

# A transaction that stays open keeps the standby from discarding IDs by their age.
my $open = $n2->session;
$open->query_safe('BEGIN READ WRITE; SELECT pg_current_xact_id()');
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
wait_past($_, $last) foreach $n2, $n3;
is($n2->status('xid_lag'), 0, 'a replica closes a large gap while the cluster is idle');
like(slurp_file($n2->logfile), qr/is skipping \d{6} transaction IDs/, 'and logs that it does');

use_xids($n1, 33000);
switch_to($cluster, $n1);
$last = publish($n1);
cmp_ok($last, '>', 2**32, 'the primary has entered the next epoch');
$cluster->wait_applied;
cmp_ok(next_xid($_), '>', $last, $_->name . ' is past an ID as soon as it has applied its row') foreach $n2, $n3;

my $lsn = $n2->sql('SELECT pg_switch_wal()');
QuorumCluster::wait_until('the standby', sub { $standby->safe_psql('postgres', "SELECT pg_last_wal_replay_lsn() >= '$lsn'") eq 't' });
is($standby->safe_psql('postgres', "SELECT count(*), pg_snapshot_xmax(pg_current_snapshot()) > '$last' FROM outbox"),
	'2|t', 'a hot standby follows the skips');
$standby->stop;
$open->quit;
is($n2->sql(q{SELECT count(*) FROM pg_logical_slot_get_binary_changes('changes', NULL, NULL, 'proto_version', '1',
	'publication_names', 'everything') WHERE get_byte(data, 0) = ascii('I') AND position('outbox' IN encode(data, 'escape')) = 0}) >= 2,
	1, 'logical decoding reads past them');
is($n2->sql(qq{SELECT pg_xact_status('$last'), (SELECT bool_and(pg_xact_commit_timestamp(xmin) IS NOT NULL) FROM outbox)}),
	'|t', 'the status of a skipped ID is unknown, and commit timestamps work after it');

# A new slot waits for two generations of open transactions, and its snapshot begins with the third.
my $reader = SlotReader->new($n2);
my @open = map { $n2->session } 1 .. 3;
my $begin = 'BEGIN READ WRITE; SELECT pg_current_xact_id()::xid';
my $awaited = $open[0]->query_safe($begin);
$reader->ask('CREATE_REPLICATION_SLOT exported TEMPORARY LOGICAL pgoutput EXPORT_SNAPSHOT');
foreach my $generation (1, 2)
{
	QuorumCluster::wait_until('the slot to wait',
		sub { $n2->sql("SELECT count(*) FROM pg_locks WHERE transactionid = '$awaited' AND NOT granted") });
	$awaited = $open[$generation]->query_safe($begin);
	use_xids($n1, 1000);

	# The snapshot ends with the last commit, which has to come after a skip.
	foreach (1, 2)
	{
		$last = publish($n1);
		$cluster->wait_applied;
	}
	$open[ $generation - 1 ]->quit;
}
is($reader->answer, '00000 I', 'a replica skips no IDs into the snapshot of a new slot');
$open[2]->quit;
$reader->close;
wait_past($n2, $last + 9000);    # a snapshot's xmax stays one batch of IDs short of the margin

# The crash comes after the entry is durable in the WAL, so the node does not apply it again.
$n3->sql('SELECT pg_switch_wal()');
$n3->kill9(all => 1);
$n3->start;
cmp_ok(next_xid($n3), '>', $last, 'crash recovery restores the skips');

# A reader may also remember an ID that no entry has carried.
switch_to($cluster, $n1);
$last = publish($n1);
use_xids($n1, 500);
my $unsent = $n1->sql('SELECT pg_current_xact_id()');
$n1->kill9(all => 1);
my $primary = $cluster->wait_for_leader(not => $n1);
switch_to($cluster, $primary);
cmp_ok(next_xid($primary), '>', $unsent, "after a failover, a snapshot is past the old primary's IDs");
cmp_ok(publish($primary), '>', $unsent, 'and so is a new row');

$n1->start;
switch_to($cluster, $n1);
publish($n1);
is($n1->sql('SELECT array_agg(id ORDER BY tx) = array_agg(id ORDER BY id) FROM outbox'), 't',
	'the order of the IDs is that of the rows, also after switching back');

# A node that misses the entries gets the ID with its copy of the tables.
$n3->sql('ALTER SYSTEM SET quorum.sync_transaction_ids = off');
$n3->restart;
switch_to($cluster, $n1);
use_xids($n1, 21000);
switch_to($cluster, $n1);
$last = publish($n1);
$cluster->wait_applied;
cmp_ok(next_xid($n3), '<', $last, 'quorum.sync_transaction_ids = off stops the skipping');
$n3->sql('ALTER SYSTEM RESET quorum.sync_transaction_ids');
$n3->restart;
$cluster->wait_applied;
$n3->sql('SELECT quorum.resync()', timeout => 120);
wait_past($n3, $last);
$cluster->assert_same_digest('outbox', 'a resync brings the IDs along with the rows');

done_testing();
