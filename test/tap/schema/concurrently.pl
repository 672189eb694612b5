# Tier: extra
# CONCURRENTLY blocks no more than on one server, and all nodes are left in the same state wherever such a statement ends.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => "quorum.lock_grace_period = '200ms'\nquorum.confirm_ddl = on\n");
my $leader = $cluster->wait_for_leader;
my ($other) = $cluster->followers;
$leader->sql('CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t VALUES (1, 1), (2, 1)');
$leader->query('CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)');
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);

my $indexes = q{SELECT string_agg(indexrelid::regclass || CASE WHEN indisvalid THEN '' ELSE ' invalid' END, ', ' ORDER BY indexrelid::regclass::text)
	FROM pg_index WHERE indrelid = 't'::regclass AND NOT indisprimary};
my $partitions = q{SELECT string_agg(inhrelid::regclass || CASE WHEN inhdetachpending THEN ' pending' ELSE '' END, ', ' ORDER BY inhrelid::regclass::text)
	FROM pg_inherits WHERE inhparent = 'p'::regclass};
my $constraints = q{SELECT string_agg(conname || ' ' || pg_get_constraintdef(oid), ', ' ORDER BY conname) FROM pg_constraint WHERE conrelid = 'p1'::regclass AND contype <> 'n'};

# Indexes are built and dropped in the background, so the state may take a moment.
sub all_show
{
	my ($sql, $expected, $name) = @_;
	my @nodes = $cluster->awake_nodes;
	my @found;
	$cluster->wait_applied;
	eval {
		QuorumCluster::wait_until($name, sub { @found = map { $_->sql($sql) } @nodes; return !grep { $_ ne $expected } @found; }, 30);
	};
	return is_deeply(\@found, [ ($expected) x @nodes ], $name);
}

# Opens a transaction on $node, and starts a statement on the leader that has to wait for it.
sub held_up
{
	my ($node, $older, $statement) = @_;
	my ($old, $migration) = (WaitingSession->new($node), WaitingSession->new($leader));
	$old->run($older);
	$migration->send($statement);
	QuorumCluster::wait_until("$statement to wait", sub {
		die "$statement did not wait: " . $migration->error if $migration->is_done;
		return $node->sql(q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'virtualxid' AND } . $old->backend_pid . ' = ANY (pg_blocking_pids(pid))');
	});
	return ($old, $migration);
}

sub let_finish
{
	my ($old, $migration, $name) = @_;
	$old->send('COMMIT');
	is($old->outcome . ' ' . $migration->outcome, '00000 00000', "$name: both commit") or diag($old->error . $migration->error);
	$_->finish foreach $old, $migration;
	return;
}

sub cancel
{
	my ($old, $migration) = @_;
	$leader->sql('SELECT pg_cancel_backend(' . $migration->backend_pid . ')');
	is($migration->outcome, '57014', 'the statement is cancelled');
	$old->run('COMMIT');
	$_->finish foreach $old, $migration;
	return;
}

sub goes_on
{
	my ($node, $sql, $name) = @_;
	return is($node->query("SET lock_timeout = '5s'; $sql", timeout => 30)->{stderr}, '', $name);
}

sub create_tables
{
	$leader->sql(q{BEGIN; DROP TABLE IF EXISTS t, p, p1, refers; CREATE TABLE t (id int PRIMARY KEY, a int); INSERT INTO t VALUES (1, 1);
		CREATE TABLE p (k int PRIMARY KEY) PARTITION BY LIST (k); CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1, 11);
		CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2, 22); CREATE TABLE refers (k int REFERENCES p); COMMIT});
	$cluster->wait_applied;
	return;
}

my $snapshot = 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1';

# $writer is a node that takes writes: if possible not the one that runs the migrations.
sub check_mode
{
	my ($writer) = @_;
	create_tables();

	my @pair = held_up($writer, 'BEGIN; UPDATE t SET a = 0', 'CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)');
	goes_on($writer, 'INSERT INTO t VALUES (2, 2)', 'writers go on beside CREATE UNIQUE INDEX');
	let_finish(@pair, 'CREATE UNIQUE INDEX');
	all_show($indexes, 'u', 'the index is valid on all nodes');
	is($writer->query('INSERT INTO t VALUES (3, 2)')->{sqlstate}, '23505', 'and rejects duplicates');

	cancel(held_up($leader, 'BEGIN; SELECT FROM t', 'DROP INDEX CONCURRENTLY u'));
	all_show($indexes, 'u invalid', 'a cancelled DROP INDEX leaves it invalid on all nodes');
	$leader->sql('REINDEX INDEX u');
	all_show($indexes, 'u', 'REINDEX repairs it on all nodes');

	cancel(held_up($leader, $snapshot, 'REINDEX INDEX CONCURRENTLY u'));
	all_show($indexes, 'u', 'a cancelled REINDEX leaves nothing');

	my $report = WaitingSession->new($other);
	$report->run('BEGIN; SELECT FROM t WHERE a = 2');
	@pair = held_up($leader, 'BEGIN; SELECT FROM t', 'DROP INDEX CONCURRENTLY u');
	goes_on($_, 'SELECT FROM t', 'readers go on beside DROP INDEX') foreach $leader, $other;
	let_finish(@pair, 'DROP INDEX');
	$leader->sql('INSERT INTO t VALUES (3, 2)');
	$cluster->wait_applied;
	is($report->run('SELECT count(*) FROM t WHERE a = 2; COMMIT'), 2, 'a transaction on another node outlives the index, and sees duplicates');
	$report->finish;
	all_show($indexes, '', 'the index is gone from all nodes');

	is($leader->query('CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)')->{sqlstate}, '23505', 'a unique index cannot be built');
	$leader->sql('BEGIN; TRUNCATE t; INSERT INTO t VALUES (1, 1), (2, 2), (3, 2); COMMIT');
	all_show($indexes, 'u invalid', 'it is invalid on all nodes, also after TRUNCATE');
	$leader->sql('DELETE FROM t WHERE id = 3; REINDEX INDEX CONCURRENTLY u');
	all_show($indexes, 'u', 'REINDEX CONCURRENTLY repairs it on all nodes');
	$leader->sql('DROP INDEX CONCURRENTLY u');

	@pair = held_up($other, 'BEGIN; SELECT FROM p', 'ALTER TABLE p DETACH PARTITION p1 CONCURRENTLY');
	goes_on($writer, 'INSERT INTO p VALUES (2)', 'writers go on beside DETACH PARTITION, which waits for a reader on another node');
	let_finish(@pair, 'DETACH PARTITION');
	all_show($partitions, 'p2', 'the partition is detached on all nodes');
	my $bound = QuorumCluster::server_version() < 19 ? q{p1_k_check CHECK (((k IS NOT NULL) AND (k = ANY ('{1,11}'::integer[])))), } : '';
	all_show($constraints, "${bound}p1_pkey PRIMARY KEY (k)", 'with its bound as a constraint, before PostgreSQL 19');

	$leader->sql('ALTER TABLE p ATTACH PARTITION p1 FOR VALUES IN (1, 11)');
	cancel(held_up($leader, 'BEGIN; SELECT FROM p', 'ALTER TABLE p DETACH PARTITION p1 CONCURRENTLY'));
	all_show($partitions, 'p1 pending, p2', 'a cancelled DETACH is pending on all nodes');
	is($writer->query('INSERT INTO p VALUES (1)')->{sqlstate}, '23514', 'no row is routed to the partition');
	$writer->sql('ALTER TABLE p DETACH PARTITION p1 FINALIZE');
	all_show($partitions, 'p2', 'FINALIZE completes it on all nodes');
	return;
}

all_show($indexes, 'u invalid', 'an index that failed before the database was replicated is invalid on all nodes');
is($leader->query('CREATE INDEX CONCURRENTLY t_ccnew ON t (a)')->{sqlstate}, '42939', 'the names that REINDEX uses are reserved');

# ---- multi-primary mode
check_mode($other);

# The index is maintained by then, but only this node has it.
my ($old, $migration) = held_up($leader, $snapshot, 'CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)');
$other->sql('INSERT INTO t VALUES (3, 2)');
is($migration->outcome, '40001', 'a duplicate from another node ends the build');
$_->finish foreach $old, $migration;
all_show("SELECT count(*), ($indexes) FROM t", '3|u invalid', 'all nodes have the row, and the invalid index');

# A transaction that wrote during the build has to be certified by the new key.
$leader->sql('DELETE FROM t WHERE id = 3; DROP INDEX u');
($old, $migration) = held_up($leader, $snapshot, 'CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)');
my $during = WaitingSession->new($leader);
$during->run('BEGIN; INSERT INTO t VALUES (4, 4)');
let_finish($old, $migration, 'CREATE UNIQUE INDEX beside a newer writer');
$leader->without_apply(sub {
	$other->sql('INSERT INTO t VALUES (5, 4)');
	$during->send('COMMIT');
	is($during->outcome, '40001', 'which loses against the same key from another node');
});
$during->finish;
all_show('SELECT id FROM t WHERE a = 4', '5', 'one row has the key');

# ---- single-primary mode
$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('one writer', sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });
$leader = $cluster->wait_for_leader;
($other) = $cluster->followers;
check_mode($leader);

cancel(held_up($leader, $snapshot, 'CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)'));
cancel(held_up($leader, $snapshot, 'CREATE INDEX CONCURRENTLY plain ON t (a)'));
is($other->query('SET default_transaction_read_only = off; REINDEX INDEX u')->{sqlstate}, '25006', 'a follower cannot make a unique index valid');
$leader->sql('VACUUM FULL t');
all_show($indexes, 'plain invalid, u invalid', 'nor does VACUUM FULL make any valid on its node alone');
$leader->sql('ALTER TABLE t ALTER a TYPE bigint');
all_show($indexes, 'plain, u', 'a rewrite makes them valid on all nodes');
is($leader->query(q{SET quorum.ddl = 'local'; DROP INDEX CONCURRENTLY plain})->{sqlstate}, '0A000', 'a replicated index cannot be dropped locally');
all_show($indexes, 'plain, u', 'and stays valid');

# An event trigger's work belongs to the last transaction of the statement.
$leader->sql(q{CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN ALTER TABLE t CLUSTER ON noted; END';
	CREATE EVENT TRIGGER note ON ddl_command_end WHEN TAG IN ('CREATE INDEX') EXECUTE FUNCTION note();
	CREATE INDEX CONCURRENTLY noted ON t (a); DROP EVENT TRIGGER note});
all_show(q{SELECT indexrelid::regclass FROM pg_index WHERE indisclustered}, 'noted', 'an event trigger can use the new index');
my @pair = held_up($leader, 'BEGIN; SELECT FROM t', 'DROP INDEX CONCURRENTLY noted');
$leader->sql('ALTER SCHEMA public RENAME TO moved');
let_finish(@pair, 'DROP INDEX beside a change of its schema');
$leader->sql('ALTER SCHEMA moved RENAME TO public');
all_show($indexes, 'plain, u', 'the index is gone from all nodes');

# ---- a large table, whose index the followers build in the background; and one that is never without a reader
$leader->sql(q{DROP INDEX plain, u; ALTER TABLE t ADD filler char(1000); INSERT INTO t SELECT i, i, '' FROM generate_series(3, 9000) i});
$leader->sql('CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)');
all_show($indexes, 'u', 'the index of a large table becomes valid on all nodes');
my @readers = map { WaitingSession->new($other) } 1, 2;
$readers[0]->run('BEGIN; SELECT FROM t LIMIT 1');
$leader->sql('DROP INDEX CONCURRENTLY u');
QuorumCluster::wait_until('the follower to drop it', sub {
	$readers[1]->run('BEGIN; SELECT FROM t LIMIT 1');
	$readers[0]->run('COMMIT');
	@readers = reverse @readers;
	return $other->sql($indexes) eq '';
});
is($readers[0]->run('SELECT count(*) FROM t; COMMIT'), 9000, 'a follower drops an index between overlapping readers');
$_->finish foreach @readers;

# ---- a failover in the middle, and a node that joins afterwards
create_tables();
cancel(held_up($leader, 'BEGIN; SELECT FROM p', 'ALTER TABLE p DETACH PARTITION p1 CONCURRENTLY'));
like($leader->query($_)->{stderr}, qr/55000: .* while its partition "p1" is pending detach/, "no dump could reproduce $_")
  foreach 'ALTER TABLE p ADD added int', 'ALTER TABLE p RENAME k TO renamed', 'CREATE INDEX ON p (k)';
($old, $migration) = held_up($leader, $snapshot, 'CREATE UNIQUE INDEX CONCURRENTLY u ON t (a)');
my $former = $leader;
$former->kill9(all => 1);
$_->finish foreach $old, $migration;
$leader = $cluster->wait_for_leader(not => $former);
QuorumCluster::wait_until('the new leader to take writes', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
$leader->sql('INSERT INTO t VALUES (2, 1)');
$former->start;
$cluster->join_node($cluster->add_instance('n4'), $leader);
all_show("SELECT count(*), ($indexes), ($partitions) FROM t", '2|u invalid|p1 pending, p2', 'the former leader and a new node agree with the others');
$leader->sql('DELETE FROM t WHERE id = 2; REINDEX INDEX CONCURRENTLY u; ALTER TABLE p DETACH PARTITION p1 FINALIZE');
all_show("SELECT ($indexes), ($partitions)", 'u|p2', 'the new leader completes both statements');

$cluster->cleanup;
done_testing();
