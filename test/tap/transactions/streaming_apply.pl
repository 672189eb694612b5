# In single-primary mode, replicas do the work of a large transaction before its final entry, so
# that reads and failovers do not wait for it afterwards.  test/tap/transactions/early_chunks.pl adds faults.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(
	nodes => 3,
	writes => 'leader',
	database => 1,
	conf => "quorum.log_level = 'log'\nquorum.lock_grace_period = '200ms'\nquorum.election_timeout = '3s'\n");
my $leader = $cluster->wait_for_leader;
my @followers = $cluster->followers;
my $follower = $followers[0];

$leader->sql('CREATE TABLE item (id serial PRIMARY KEY, v text)');

sub transaction { return join('; ', 'BEGIN', @_, 'COMMIT'); }

# Each row has 1 kB.
sub load { my ($rows) = @_; return "INSERT INTO item (v) SELECT repeat('x', 1000) FROM generate_series(1, $rows)"; }

# Returns the fewest chunks that a streaming worker had left at the final entry, if there was one.
sub chunks_left_by
{
	my ($commit) = @_;
	my %offset = map { $_->name => -s $_->logfile } @followers;
	$commit->();
	$cluster->wait_applied;
	my @left;
	foreach my $node (@followers)
	{
		QuorumCluster::wait_until('the streaming worker to finish', sub {
			$node->sql(q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND state <> 'idle'}) == 0;
		});
		push @left, slurp_file($node->logfile, $offset{ $node->name }) =~ /left at the final entry: (\d+) of/g;
	}
	return (sort { $a <=> $b } @left)[0] // 'Inf';
}

# COMMIT does not wait for a replica whose reports are late, as they may be on a busy machine.  The
# last chunk moves a sequence, which has to wait for the final entry.
sub is_applied_ahead
{
	my ($commit, $name) = @_;
	my $left;
	foreach (1 .. 5) { last if ($left = chunks_left_by($commit)) <= 1; }
	return cmp_ok($left, '<=', 1, $name);
}

# ---- TRUNCATE and a load

is_applied_ahead(
	sub { $leader->sql(transaction('TRUNCATE item RESTART IDENTITY', load(1500), 'REINDEX TABLE item', load(8000))) },
	'a reload is applied before its final entry, also past a REINDEX');
$cluster->all_show('SELECT count(*), max(id) FROM item', '9500|9500', 'all nodes have the new rows');

# The table has more than 8 MB now, so the replicas lock it.
is_applied_ahead(
	sub {
		my @readers = map { WaitingSession->new($_) } @followers;
		$_->run('BEGIN; SELECT count(*) FROM item') foreach @readers;
		$leader->sql(transaction('TRUNCATE item', load(9000)));
		$cluster->wait_applied;
		$_->send('SELECT count(*) FROM item') foreach @readers;
		is($_->outcome, '40001', 'a reader that blocks the TRUNCATE is aborted') foreach @readers;
		$_->finish foreach @readers;
	},
	'and the load is still applied before its final entry');
$cluster->assert_same_digest('item', 'all nodes have the same rows');

# ---- rows that leave before COMMIT

my $writer = WaitingSession->new($leader);
my $working = q{SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
	WHERE backend_type = 'quorum ahead' AND relation = 'item'::regclass};

sub workers_become
{
	my ($count, @nodes) = @_;
	QuorumCluster::wait_until("$count streaming workers", sub { !grep { $_->sql($working) != $count } @nodes });
	return;
}

# Counts bytes, since a slow disk makes chunks smaller, and only new entries, since old ones may be compacted.
sub chunk_bytes_of
{
	my ($action) = @_;
	my $index = $leader->sql('SELECT max(log_index) FROM quorum.log');
	$action->();
	return $leader->sql(qq{SELECT coalesce(sum(bytes), 0) FROM quorum.log_entries($index + 1) WHERE verdict = 'piece'});
}

is(chunk_bytes_of(sub { $leader->sql(load(200)) }), 0, 'a transaction of 200 kB is one entry, and so takes one round trip');

# Leaves the writer idle in a transaction, of whose rows the replicas have applied some.
sub begin_load
{
	$leader->sql('TRUNCATE item RESTART IDENTITY');
	$cluster->wait_applied;
	$writer->run($_) foreach 'BEGIN', load(3000), load(1);
	workers_become(1, @followers);
	return;
}

sub commit_gives
{
	my ($rows, $name) = @_;
	$writer->run('COMMIT');
	is($leader->sql('SELECT count(*) FROM item'), $rows, $name);
	$cluster->assert_same_digest('item', 'and the replicas have the same rows');
	return;
}

begin_load();
is($follower->sql('SELECT count(*) FROM item'), 0, 'a follower reads the table, and sees none of the rows');
$leader->sql(transaction(q{INSERT INTO item VALUES (-1, 'other')}, 'CREATE TABLE other (id int PRIMARY KEY)'));
$writer->run(q{UPDATE item SET v = 'seen' WHERE id IN (-1, 1); INSERT INTO other VALUES (1)});
$writer->run('SAVEPOINT s; DELETE FROM item; ' . load(3000) . '; ' . load(1) . '; ROLLBACK TO s');
my $offset = -s $follower->logfile;
commit_gives(3002, 'other commits and a savepoint may come between the statements');
unlike(slurp_file($follower->logfile, $offset), qr/large transaction from node \d+ was abandoned/, 'without costing the replica its work');
is($follower->sql('SELECT last_value >= 6002 FROM item_id_seq'), 't', 'the sequence has moved on');

begin_load();
$writer->run('ALTER TABLE item ADD n int DEFAULT 7; ' . load(1));
commit_gives(3002, 'DDL may follow the rows');

begin_load();
$writer->run('TRUNCATE item; ' . load(3000) . '; ' . load(1));
is($follower->sql('SELECT count(*) FROM item'), 0, 'a TRUNCATE does not leave before COMMIT');
commit_gives(3001, 'and commits');

begin_load();
$writer->run('ROLLBACK');
workers_become(0, @followers);
$cluster->all_show('SELECT count(*) FROM item', 0, 'a rollback ends the workers, and leaves nothing');

# The lock timeout is shorter than a worker's patience with an idle transaction.
begin_load();
$follower->sql(q{SET lock_timeout = '20s'; VACUUM FULL item});
is($follower->sql($working), 0, 'a worker gives way to maintenance on its node');
cmp_ok(chunk_bytes_of(sub { $writer->run('COMMIT') }), '<', 1_500_000, 'COMMIT sends only the rest of the 3 MB');
$cluster->assert_same_digest('item', 'and that node applies all of it');

done_testing();
