# Tier: extra
# A node that returns with prepared transactions ends them by the log's verdict (P28): from its own log, ahead of
# their turn if they block apply, and by asking a member once the others have compacted the log.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use InDoubt;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables',
	conf => "fsync = off\nquorum.read_lease = 0\nquorum.log_keep_size = 16MB\nquorum.log_retention_size = 32MB\n");
InDoubt::create_tables($cluster);
my $leader = $cluster->wait_for_leader;
my ($node, $third) = $cluster->followers;

# The table of idempotency keys is replicated soon after their first use.
my $keys = 'SELECT count(*) FROM quorum.transaction_token WHERE is_committed';
my $attempts = 0;
QuorumCluster::wait_until('a stored key', sub {
	$leader->query("SET quorum.token = 'key @{[ ++$attempts ]}'; UPDATE filler SET t = ''");
	return $leader->sql($keys) > 0;
});
my $key_count = $leader->sql($keys);

InDoubt::crash($node, $leader, 10, accepted => q{SET LOCAL quorum.token = 'ten'});

# pg_upgrade starts the old server like this, and then refuses to go on if it finds a prepared transaction.
$node->wait_for_remains;
command_ok([ qw(pg_ctl start -w -o -b -D), $node->data_dir, '-l', $node->logfile ], 'the server starts for pg_upgrade');
is($node->sql('SELECT count(*) FROM pg_prepared_xacts'), 2, 'with its transactions in doubt');
command_ok([ qw(pg_ctl stop -D), $node->data_dir ], 'and stops');
$node->start;
InDoubt::is_settled($node, 10, 'after a restart');
$cluster->all_show($keys, $key_count + 1, 'its idempotency key is stored');

# Apply needs a local table that the transaction has locked, for an entry that is far earlier in the log.
$node->sql(q{CREATE TABLE rate (factor int);
	CREATE FUNCTION rated(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM FROM public.rate; RETURN $1; END';
	CREATE INDEX rated ON filler (rated(id))});
InDoubt::crash($node, $leader, 20, accepted => 'LOCK rate', earlier => sub {
	$leader->sql('DO $$BEGIN FOR i IN 1 .. 100 LOOP INSERT INTO filler VALUES (i); COMMIT; END LOOP; END$$', timeout => 90);
});
$node->start;
InDoubt::is_settled($node, 20, 'if it blocks an entry that is 100 indexes earlier');
is($node->sql('SELECT count(*), (SELECT count(*) FROM quorum.early_commit) FROM filler'), '101|0',
	'apply has caught up, and has passed the entry');
is($node->status('last_error') // '', '', 'without an error');
$node->sql('DROP INDEX rated');

InDoubt::crash($node, $leader, 30);
my $needed = $leader->status('chosen_index');
my $rounds = 0;
QuorumCluster::wait_until('the log to be compacted', sub {
	$leader->sql(q{UPDATE filler SET t = (SELECT string_agg(md5(g::text || random()), '') FROM generate_series(1, 30000) g)
		WHERE id < 4}, timeout => 90);

	# A leader has the last 32 MB of the log in memory, and sends those even after compaction.
	return ++$rounds > 10 && !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $needed } $leader, $third;
}, 180);
$leader->sql('UPDATE filler SET t = NULL');

# Now the verdicts are only in the members' log snapshots.
$_->restart foreach $third, $leader;
$cluster->wait_for_leader;
my $offset = -s $node->logfile;
$node->start;
InDoubt::is_settled($node, 30, 'after the log was compacted');
like(slurp_file($node->logfile, $offset), qr/committing transaction \d+, which was in doubt.*copying the replicated tables/s,
	'that comes before the resync');
is($node->sql('SELECT count(*) FROM quorum.early_commit'), 0, 'which leaves no record of it');
$cluster->assert_same_digest('debit');

done_testing();
