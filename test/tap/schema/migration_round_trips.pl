# Tier: extra
# While a migration has locked a table, it logs in nowhere, asks all nodes at once, dials no lost
# node, and compiles no query.  Marking does the same.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils qw(slurp_file);
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3);
my ($n1, $n2, $n3) = $cluster->nodes;
$n1->sql(q{
	CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY);
	SELECT quorum.replicate_tables('{a, b}')});
$cluster->wait_applied;

my $exclusive_locks = q{SELECT count(*) FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND granted AND relation = };
my $peer_sessions = q{SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pg_quorum n1 admin' AND };

sub await_count
{
	my ($node, $sql, $count) = @_;
	QuorumCluster::wait_until("$count from $sql", sub { $node->sql($sql) == $count });
	return;
}

my $migration = WaitingSession->new($n1);
my $blocker = WaitingSession->new($n2);

# With a threshold of zero, any query that allows JIT loads the compiler.
my $pid = $migration->run('SELECT pg_backend_pid()');
$migration->run('SET jit = on; SET jit_above_cost = 0; BEGIN; ALTER TABLE a ADD v int');
SKIP:
{
	skip 'no list of loaded libraries', 1 unless -r "/proc/$pid/maps";
	unlike(slurp_file("/proc/$pid/maps"), qr/llvmjit/, 'a migration compiles no query');
}

# A later statement does not first wait for the table's users, but queues for the lock.
$blocker->run('BEGIN; LOCK b IN ACCESS SHARE MODE');
$migration->send('ALTER TABLE b ADD v int; COMMIT');
await_count($n3, "$exclusive_locks 'b'::regclass", 1);
is($n2->sql("$exclusive_locks 'b'::regclass"), 0, 'a node is asked for its lock before an earlier one has answered');
$blocker->run('COMMIT');
is($migration->outcome, '00000', 'and the migration commits');
$migration->finish;

# The table's lock is not granted, so the connections must have been opened before it.
await_count($n3, "$peer_sessions state LIKE 'idle%'", 0);
$n1->sql('CREATE TABLE c (id int PRIMARY KEY)');
my $writer = WaitingSession->new($n1);
$writer->run('BEGIN; INSERT INTO c VALUES (1)');
$migration = WaitingSession->new($n1);
$migration->send(q{SELECT quorum.replicate('c')});
await_count($n1, q{SELECT count(*) FROM pg_locks WHERE relation = 'c'::regclass AND NOT granted}, 1);
is($_->sql("$peer_sessions state = 'idle in transaction'"), 1, 'marking logs in before it locks') foreach $n2, $n3;
$writer->run('COMMIT');
is($migration->outcome, '00000', 'and commits');

# The comparison on n2 waits for a writer of its copy.
$_->sql('CREATE TABLE e (id int PRIMARY KEY)') foreach $cluster->nodes;
$blocker->run('BEGIN; LOCK e IN ROW EXCLUSIVE MODE');
$migration->send(q{SELECT quorum.replicate('e')});
my $copy_locks = q{SELECT count(*) FROM pg_locks WHERE mode = 'ShareRowExclusiveLock' AND relation = 'e'::regclass AND };
await_count($n2, "$copy_locks NOT granted", 1);
ok(eval { QuorumCluster::wait_until('the lock on n3', sub { $n3->sql("$copy_locks granted") }, 20); 1 },
	'marking asks a node before an earlier one has answered');
$blocker->run('COMMIT');
is($migration->outcome, '00000', 'and commits');

# Followers exchange nothing but reports.  The leader is waited for in any case, so it gives the expected count.
my $leader = $cluster->wait_for_leader;
my ($first_user, $follower) = $cluster->followers;
$_->sql(q{ALTER ROLE quorum_link SET log_statement = 'all'}) foreach $leader, $follower;
$first_user->sql(q{SELECT quorum.try_lock('first use')});
my @waits = map { scalar(() = slurp_file($_->logfile) =~ /SELECT quorum\.wait_for\(\$1\)/g) } $leader, $follower;
ok($waits[0] > 0 && $waits[1] == $waits[0], 'the first use of a service on a follower waits for the other follower too')
  or diag("waits: @waits");

# Dialing would give the reason "Connection refused".
$n3->stop;
my $reason = qr/node "n3" cannot be reached.*\n.*The node does not answer/;
QuorumCluster::wait_until('marking to pass over the lost node', sub {
	$migration->run(q{BEGIN; CREATE TABLE d (id int PRIMARY KEY); SELECT quorum.replicate('d'); ROLLBACK});
	return $migration->error =~ $reason;
});
like($migration->error, $reason, 'marking does not dial a node that is known to be lost');
my $result = $n1->query(q{SELECT node_name, outcome FROM quorum.verify_schema()});
is($result->{rows}, "n2|equal\nn3|missing", 'verify_schema() reports that node as missing');
like($migration->run('SELECT count(*) FROM quorum.verify_schema()') && $migration->error,
	qr/could not compare definitions with node "n3".*\n.*The node does not answer/, 'without dialing it');

$_->finish foreach $migration, $blocker, $writer;
done_testing();
