# Tier: extra
# In multi-primary mode a CONCURRENTLY statement waits for transactions on other nodes, which may be
# waiting for it in turn.  No server sees the whole cycle, but it must end.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use SameDatabase;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, database => 1, conf => "quorum.lock_grace_period = 300ms\n");
my ($n1, $n2, $n3) = my @nodes = $cluster->nodes;

sub begin_on
{
	my ($node, $sql) = @_;
	my $session = WireClient->new($node);
	$session->query("BEGIN; $sql") eq '00000 T' or die "$sql failed";
	return $session;
}

# Statements ask n1 first, so this transaction holds them up after they have locked their table.
sub new_tables_with_writer
{
	$n1->sql(<<'SQL');
DROP TABLE IF EXISTS parent, a, b;
CREATE TABLE parent (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE a PARTITION OF parent FOR VALUES FROM (0) TO (10);
CREATE TABLE b PARTITION OF parent FOR VALUES FROM (10) TO (20);
SQL
	$cluster->wait_applied;
	return begin_on($n1, 'INSERT INTO parent VALUES (1), (11)');
}

sub wait_for_blocked
{
	my ($node, $count) = @_;
	QuorumCluster::wait_until("$count blocked", sub { $node->sql('SELECT count(*) FROM pg_locks WHERE NOT granted') >= $count });
	return;
}

sub all_end
{
	my ($name, $writer, @sessions) = @_;
	is($writer->query('COMMIT'), '00000 I', "$name: the writer outside the cycle commits");
	my @outcomes = map { substr($_->answer, 0, 5) } @sessions;
	$_->close foreach $writer, @sessions;
	is(join(' ', grep { !/00000|40001|40P01/ } @outcomes), '', "$name: each succeeds or can be retried");
	like("@outcomes", qr/00000/, "$name: not all fail");
	$cluster->wait_applied;
	SameDatabase::assert_same_schemas($name, @nodes);
	return;
}

foreach my $pair (
	[ 'two detaches', map { "ALTER TABLE parent DETACH PARTITION $_ CONCURRENTLY" } 'a', 'b' ],
	[ 'two indexes', map { "CREATE INDEX CONCURRENTLY by_$_ ON a ($_)" } 'id', 'v' ])
{
	my ($name, $first, $second) = @$pair;
	my $writer = new_tables_with_writer();
	my @sessions = (WireClient->new($n2)->ask($first), WireClient->new($n3)->ask($second));
	wait_for_blocked($n1, 2);
	all_end($name, $writer, @sessions);
}

{
	my $writer = new_tables_with_writer();
	my @builds = (WireClient->new($n2)->ask('CREATE INDEX CONCURRENTLY ON a (v)'),
		WireClient->new($n3)->ask('CREATE INDEX CONCURRENTLY ON b (v)'));
	wait_for_blocked($n1, 2);
	my @between = (begin_on($n2, 'INSERT INTO b VALUES (12)')->ask('ANALYZE a; COMMIT'),
		begin_on($n3, 'INSERT INTO a VALUES (2)')->ask('ANALYZE b; COMMIT'));
	wait_for_blocked($_, 1) foreach $n2, $n3;
	all_end('a cycle through ordinary transactions', $writer, @builds, @between);
}

{
	my $writer = new_tables_with_writer();
	my $build = WireClient->new($n2)->ask('CREATE INDEX CONCURRENTLY ON a (v)');
	wait_for_blocked($n1, 1);
	my $first = begin_on($n2, 'CREATE TABLE first ()')->ask('ANALYZE a; COMMIT');
	my $second = begin_on($n3, 'INSERT INTO a VALUES (2)')->ask('CREATE TABLE second (); COMMIT');
	wait_for_blocked($_, 1) foreach $n2, $n3;
	all_end('a cycle through two migrations', $writer, $build, $first, $second);
}

# A migration waits for REINDEX on another node.  That waits for a reader, who wants to migrate too.
{
	my $writer = new_tables_with_writer();
	$n1->sql('CREATE TABLE c (id int PRIMARY KEY)');
	$cluster->wait_applied;
	my $reader = begin_on($n3, 'TABLE c');
	my $reindex = WireClient->new($n3)->ask('REINDEX TABLE CONCURRENTLY c');
	wait_for_blocked($n3, 1);
	my $migration = WireClient->new($n2)->ask('CREATE INDEX ON c (id)');
	wait_for_blocked($n3, 2);
	$reader->ask('CREATE TABLE third (); COMMIT');
	all_end('a cycle through REINDEX', $writer, $migration, $reindex, $reader);
}

# Apply waits for REINDEX, which waits for the snapshot of the session that holds the migration's locks
# until it is applied.  PostgreSQL checks only once, and misses the cycle if apply is between two attempts.
{
	my $old_writer = begin_on($n3, 'INSERT INTO c VALUES (1)');
	my $reindex = WireClient->new($n3);
	$reindex->query(q{SET deadlock_timeout = '1h'});
	$reindex->ask('REINDEX INDEX CONCURRENTLY c_pkey');
	wait_for_blocked($n3, 1);
	$n2->sql('SET quorum.confirm_ddl = off; ALTER TABLE c ALTER id SET STATISTICS 5');
	$old_writer->close;
	is($reindex->answer, '00000 I', 'a cycle through apply: REINDEX finishes');
	$cluster->wait_applied;
	SameDatabase::assert_same_schemas('a cycle through apply', $n2, $n3);
}

# An index build waits for such a session, whose statement waits for a migration that the build blocks.
foreach my $statement ('REINDEX INDEX CONCURRENTLY c_pkey', 'CREATE INDEX CONCURRENTLY ON c (id)')
{
	my $writer = begin_on($n3, 'UPDATE a SET v = 1');
	my $build = WireClient->new($n1)->ask('CREATE INDEX CONCURRENTLY ON a (v)');
	wait_for_blocked($n3, 1);
	my $local_build = WireClient->new($n3)->ask($statement);
	wait_for_blocked($n3, 2);
	my $migration = WireClient->new($n3)->ask('ALTER TABLE c ALTER id SET STATISTICS 6');
	wait_for_blocked($n3, 3);
	all_end("a cycle through a migration beside $statement", $writer, $build, $local_build, $migration);
}

# Without a cycle, nobody is aborted.  The timeouts outlast the grace period and two checks of the lock watcher.
{
	my $reader = begin_on($n3, 'TABLE c');
	my $reindex = WireClient->new($n3)->ask('REINDEX INDEX CONCURRENTLY c_pkey');
	wait_for_blocked($n3, 1);
	is($n2->query(q{SET lock_timeout = '5s'; CREATE INDEX ON c (id)})->{sqlstate}, '55P03',
		'a migration waits for REINDEX that only a reader blocks');
	is($reader->query('COMMIT'), '00000 I', 'the reader commits');
	is($reindex->answer, '00000 I', 'and REINDEX finishes');

	my $migration = begin_on($n3, 'ALTER TABLE c ADD v int');
	is($n2->query(q{SET lock_timeout = '5s'; CREATE TABLE fourth ()})->{sqlstate}, '55P03',
		'a migration waits for an open one on another node');
	is($n2->query(q{SET lock_timeout = '100ms'; TABLE c})->{sqlstate}, '55P03', 'which keeps its locks');
	is($migration->query('COMMIT'), '00000 I', 'and it commits');
}

my $writer = new_tables_with_writer();
my $build = WireClient->new($n2);
$build->query(q{SET lock_timeout = '2s'});
is($build->query('CREATE INDEX CONCURRENTLY ON a (v)'), '55P03 I', 'without a cycle the wait lasts until lock_timeout');
is($writer->query('COMMIT'), '00000 I', 'and the writer is not aborted');

done_testing();
