# Tier: long
# A node whose transaction IDs are far behind the cluster's: it never skips toward a wraparound, it
# remembers the gap across a crash, and as the primary it shows no ID that would go back.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use TransactionIds;

my $cluster = QuorumCluster->new(nodes => 3, form => 0,
	conf => "wal_level = logical\nautovacuum = off\nautovacuum_naptime = 1\nquorum.election_timeout = '2s'\n");
my ($n1, $n2, $n3) = $cluster->nodes;

# Skipping stops halfway between autovacuum_freeze_max_age and the wraparound warning.  The second node
# starts just below that, and a slot keeps it from freezing.
my $limit = 200_000_000 + int((2**31 - 40_000_000 - 200_000_000) / 2);
my $near = ($limit - 200_000) & ~32767;
start_at_xid($_, $near + 64 * 32768) foreach $n1, $n3;
$n2->sql(q{SELECT FROM pg_create_logical_replication_slot('forgotten', 'pgoutput')});
set_next_xid($n2, $near);
$cluster->form;
$n1->sql(q{SELECT quorum.set_writes('leader')});
switch_to($cluster, $n1);

$n1->sql('CREATE TABLE outbox (id bigserial PRIMARY KEY, tx xid8 DEFAULT pg_current_xact_id())');
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
my $last = $n1->sql('INSERT INTO outbox DEFAULT VALUES RETURNING tx');
QuorumCluster::wait_until('n2 to reach the limit', sub { next_xid($n2) > $limit });
$cluster->assert_same_digest('outbox', 'a node that cannot skip further goes on applying');
cmp_ok($n2->status('xid_lag'), '>', 1_000_000, 'and shows its lag');
is($n2->query('SELECT pg_current_xact_id()')->{stderr}, '', 'as a follower it refuses nothing');
$n1->sql('CREATE TABLE converted (tx text); INSERT INTO converted VALUES (NULL)');
$n1->sql('ALTER TABLE converted ALTER tx TYPE boolean USING pg_current_xact_id() IS NULL');
$cluster->assert_same_digest('converted', 'nor does its apply worker');

# It applies no entry after the crash, so only the file can tell it of the gap.
$n2->sql('CHECKPOINT');
$n2->kill9(all => 1);
$n2->start;
switch_to($cluster, $n2);
cmp_ok(next_xid_of_control_file($n2), '<', $limit + 20_000, 'it stays at the limit');
foreach my $function (qw(pg_current_xact_id pg_current_xact_id_if_assigned pg_current_snapshot
	txid_current txid_current_if_assigned txid_current_snapshot))
{
	is($n2->query("SELECT $function()")->{sqlstate}, '55000', "as the primary it refuses $function()");
}
is($n2->query('INSERT INTO outbox DEFAULT VALUES')->{sqlstate}, '55000', 'also in a default');
ok($n2->query('INSERT INTO outbox (tx) VALUES (NULL)')->{ok}, 'but takes other writes');
is($n2->query('SELECT pg_current_xact_id()', dbname => 'template1')->{stderr}, '', 'and leaves other databases alone');

my $early = $n2->session;
$early->query_safe('BEGIN; INSERT INTO outbox (tx) VALUES (NULL)');
$n2->sql(q{SELECT pg_drop_replication_slot('forgotten')});
QuorumCluster::wait_until('the gap to close', sub { $n2->query('SELECT pg_current_xact_id()')->{ok} }, 120);
cmp_ok($n2->sql('INSERT INTO outbox DEFAULT VALUES RETURNING tx'), '>', $last,
	'once the slot is gone, the node freezes and catches up although autovacuum is off');
$early->query('SELECT pg_current_xact_id()');
like($early->{stderr}, qr/transaction IDs are behind/, 'a transaction that got its ID before is still refused');
$early->quit;
QuorumCluster::wait_until('the file to go', sub { !-e $n2->data_dir . '/pg_quorum/xid_floor' });

# An ID that no node could reach is not followed, and stops nobody.
QuorumCluster::wait_until('n3 to catch up', sub { $n3->status('xid_lag') == 0 });
my $page = (next_xid($n3) + 3 * 32768) & ~32767;
set_next_xid($n3, 2**50 + $page);
switch_to($cluster, $n3);
$n3->sql('INSERT INTO outbox DEFAULT VALUES');
$cluster->assert_same_digest('outbox', 'the others apply the entries of a primary with an absurd ID');
is($n1->status('xid_lag'), 0, 'and do not follow it');
like(slurp_file($n1->logfile), qr/transaction IDs are too far ahead/, 'but warn');

# One that is merely wrong can be dropped.
set_next_xid($n3, 2**33 + $page + 3 * 32768);
switch_to($cluster, $n3);
$n3->sql('INSERT INTO outbox DEFAULT VALUES');
$cluster->wait_applied;
cmp_ok($n1->status('xid_lag'), '>', 2**32, 'a large gap is followed');
$n1->sql('ALTER SYSTEM SET quorum.sync_transaction_ids = off; SELECT pg_reload_conf()');
QuorumCluster::wait_until('n1 to give up', sub { !-e $n1->data_dir . '/pg_quorum/xid_floor' });
is($n1->status('xid_lag'), 0, 'until quorum.sync_transaction_ids is turned off');

sub next_xid_of_control_file
{
	my ($node) = @_;
	return $node->sql(q{CHECKPOINT; SELECT split_part(next_xid, ':', 2) FROM pg_control_checkpoint()});
}

done_testing();
