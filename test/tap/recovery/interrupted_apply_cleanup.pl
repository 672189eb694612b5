# An apply worker that is canceled or terminated, or a REINDEX that is canceled, leaves nothing on its node.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(all_databases => 0, nodes => 2, database => 1,
	conf => "quorum.election_timeout = 10s\nquorum.lock_grace_period = 60s\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql('CREATE TABLE t (id int PRIMARY KEY, u int UNIQUE); INSERT INTO t SELECT g, g FROM generate_series(11, 1000) g');
$cluster->wait_applied;

# Only a server with assertions notices if the index of a cached plan is opened without a lock.
is($leader->query('PREPARE bump(int) AS UPDATE t SET u = u WHERE id = $1;' . ' EXECUTE bump(11);' x 8)->{stderr},
	'', 'a prepared UPDATE by key');

sub wait_for
{
	my ($node, $rows) = @_;
	return QuorumCluster::wait_until($rows,
		sub { $node->sql("SET quorum.read_consistency = local; SELECT count(*) FROM $rows") > 0 }, 60);
}

sub terminate_apply_worker
{
	my $pid = $follower->worker_pid('apply');
	$follower->sql("SELECT pg_terminate_backend($pid, 60000)", timeout => 90);
	return;
}

# ---- The apply worker holds session locks while another node's migration waits for a table.

my ($reader, $migration) = map { WaitingSession->new($_) } $follower, $leader;
if ($leader->status('writes') eq 'any')    # a single primary asks for no such locks
{
	$reader->run('BEGIN; SELECT count(*) FROM t');
	$migration->send('ALTER TABLE t ADD a int');
	wait_for($follower, q{pg_locks WHERE relation = 't'::regclass AND NOT granted});
	wait_for($follower, q{pg_locks WHERE relation = 't'::regclass AND pid = } . $follower->worker_pid('apply'));
	terminate_apply_worker();
	my $orphans = q{SELECT count(*) FROM pg_locks LEFT JOIN pg_stat_activity AS a USING (pid)
		WHERE relation = 't'::regclass AND a.pid IS NULL};
	ok(eval { QuorumCluster::wait_until('no orphaned lock', sub { $follower->sql($orphans) == 0 }, 30); 1 },
		'its locks go with it');
	$reader->run('COMMIT');
	$migration->outcome;
}

# ---- Its error text goes with it, too.

$migration->run('BEGIN; LOCK t');    # the donor waits for this
$reader->send('SELECT quorum.resync()');
wait_for($follower, 'quorum.status WHERE last_error IS NOT NULL');
terminate_apply_worker();
$reader->outcome;
$migration->run('COMMIT');
$leader->sql('INSERT INTO t VALUES (1, 1)');
$cluster->wait_applied;
is($follower->sql('SELECT last_error FROM quorum.status'), '', 'a node that applies the log again reports no error');

# ---- A cancel is not the fault of the index whose function is running.

$leader->sql(q{CREATE TABLE slow (); SELECT quorum.keep_rows_local('slow'); CREATE TABLE keyed (id int PRIMARY KEY);
	CREATE FUNCTION key(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_sleep(60) FROM public.slow WHERE id = 1;
			IF id = 2 AND EXISTS (TABLE public.slow) THEN RAISE query_canceled; END IF; RETURN id; END';
	CREATE INDEX by_key ON keyed (key(id))});
$cluster->wait_applied;
$follower->sql('SET default_transaction_read_only = off; INSERT INTO slow DEFAULT VALUES');
$reader->run(q{SET quorum.read_consistency = 'local'; SET default_transaction_read_only = off});
my $apply_pid = $follower->worker_pid('apply');
$leader->sql('INSERT INTO keyed VALUES (1)');
wait_for($follower, q{pg_stat_activity WHERE wait_event = 'PgSleep'});
$reader->run('DELETE FROM slow');
$reader->run("SELECT pg_cancel_backend($apply_pid)");
my $index_and_rows = q{SELECT indisvalid, (SELECT count(*) FROM keyed) FROM pg_index WHERE indexrelid = 'by_key'::regclass};
$cluster->all_show($index_and_rows, 't|1', 'the row is applied, and the index stays valid');
$reader->run('INSERT INTO slow DEFAULT VALUES');
$leader->sql('INSERT INTO keyed VALUES (2)');
$cluster->wait_applied;
is($follower->sql($index_and_rows), 'f|2', 'a function that raises the same SQLSTATE does not stall apply');

# ---- A plain REINDEX rebuilds what the canceled one has left.

my ($writer, $concurrent, $plain) = map { WaitingSession->new($leader) } 1 .. 3;
$writer->run('BEGIN; INSERT INTO t VALUES (2, 2)');
foreach my $step ([ $concurrent, 'REINDEX TABLE CONCURRENTLY t' ], [ $plain, 'REINDEX TABLE t' ])
{
	$step->[0]->send($step->[1]);
	wait_for($leader, 'pg_locks WHERE NOT granted AND pid = ' . $step->[0]->backend_pid);
}
$leader->sql('SELECT pg_cancel_backend(' . $concurrent->backend_pid . ')');
is($concurrent->outcome, '57014', 'REINDEX CONCURRENTLY is canceled');
$writer->run('COMMIT');
is($plain->outcome, '00000', 'and a plain one succeeds');
$cluster->wait_for_index_builder($follower);    # DDL would interrupt its REINDEX, which would leave an index behind
is($leader->sql(q{SELECT count(*) FROM pg_index WHERE indrelid = 't'::regclass AND indisvalid}), 2, 'the leftovers stay invalid');
$leader->sql('ALTER TABLE t DROP CONSTRAINT t_u_key');
is($leader->query('INSERT INTO t VALUES (3, 1)')->{stderr}, '', 'and reject no row once the constraint is dropped');

# ---- Nor does a replicated rewrite, if the leftover has appeared while apply was waiting for the table.

$leader->sql('CREATE TABLE rewritten (id int PRIMARY KEY)');
$cluster->wait_applied;
{
	my $holder = WaitingSession->new($follower);
	$holder->run(q{BEGIN READ WRITE; SET LOCAL quorum.ddl = 'local'; SET LOCAL allow_system_table_mods = on;
		CREATE INDEX rewritten_pkey_ccnew ON rewritten (id);
		UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'rewritten_pkey_ccnew'::regclass;
		DELETE FROM pg_seclabel WHERE objoid = 'rewritten_pkey_ccnew'::regclass});
	my $rewriter = WaitingSession->new($leader);
	$rewriter->send('ALTER TABLE rewritten SET UNLOGGED');
	wait_for($follower, q{pg_locks WHERE relation = 'rewritten'::regclass AND NOT granted});
	$holder->run('COMMIT');
	is($rewriter->outcome, '00000', 'a table is rewritten');
	$cluster->all_show(q{SELECT count(*) FROM pg_index WHERE indrelid = 'rewritten'::regclass AND indisvalid}, 1,
		'without making the leftover valid');
}

# ---- A builder that was ended after its swap leaves the old index with the flags of an unbuilt one.

$follower->sql(q{BEGIN READ WRITE; SET LOCAL quorum.ddl = 'local'; SET LOCAL allow_system_table_mods = on;
	CREATE INDEX t_pkey_ccold ON t (id);
	UPDATE pg_index SET indisvalid = false, indisready = false, indcheckxmin = true WHERE indexrelid = 't_pkey_ccold'::regclass;
	DELETE FROM pg_seclabel WHERE objoid = 't_pkey_ccold'::regclass; COMMIT;
	SET default_transaction_read_only = off; VACUUM FULL t});
is($follower->sql(q{SELECT count(*) FROM pg_index WHERE indexrelid = to_regclass('t_pkey_ccold') AND indisvalid}), 0,
	'VACUUM FULL does not make it valid');

# ---- The follower's REINDEX replaces the primary key while apply has the table open.

$leader->sql('CREATE TABLE swapped (id int PRIMARY KEY); CREATE TABLE gate (id int); INSERT INTO swapped VALUES (1), (2)');
$cluster->wait_applied;
my ($old_snapshot, $gate) = map { WaitingSession->new($follower) } 1 .. 2;
my $key = q{SELECT indexrelid FROM pg_index WHERE indrelid = 'swapped'::regclass AND indisprimary};
my ($old_key, $log_offset) = ($follower->sql($key), -s $follower->logfile);
$old_snapshot->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$leader->sql('REINDEX TABLE swapped');
wait_for($follower, q{pg_stat_progress_create_index WHERE phase = 'waiting for old snapshots' AND current_locker_pid <> 0});
$gate->run('BEGIN READ WRITE; LOCK gate IN SHARE MODE');
$leader->sql('BEGIN; DELETE FROM swapped WHERE id = 1; INSERT INTO gate VALUES (1); DELETE FROM swapped; COMMIT');
wait_for($follower, q{pg_locks WHERE relation = 'gate'::regclass AND NOT granted});
$old_snapshot->run('COMMIT');
QuorumCluster::wait_until('the new key', sub { $follower->sql("SET quorum.read_consistency = local; $key") != $old_key });
$gate->run('COMMIT');
$cluster->wait_for_index_builder($follower);
unlike(slurp_file($follower->logfile, $log_offset), qr/is missing from table|TRAP/, 'apply finds its rows after the swap');

# ---- A worker that starts reconciles derived state, and says so only if something was wrong.

# Returns the messages.  The entry is applied after the first passes.
sub reconciled_at_start
{
	my ($id) = @_;
	my $offset = -s $follower->logfile;
	terminate_apply_worker();
	$leader->sql("INSERT INTO t VALUES ($id, 0)");
	$cluster->wait_applied;
	return [ sort(slurp_file($follower->logfile, $offset) =~ /reconciliation at startup found (.*)/g) ];
}

$leader->sql('CREATE TABLE numbered (id serial)');
$cluster->wait_applied;
is_deeply(reconciled_at_start(4), [], 'nothing is to be done on an idle cluster');

$old_snapshot->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$leader->sql('REINDEX TABLE swapped');
wait_for($follower, q{pg_stat_progress_create_index WHERE phase = 'waiting for old snapshots' AND current_locker_pid <> 0});
is_deeply(reconciled_at_start(6), [], 'an index that is being rebuilt is no leftover');
$old_snapshot->run('COMMIT');
$cluster->wait_for_index_builder($follower);

$follower->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
	CREATE INDEX t_pkey_ccnew ON t (id);
	UPDATE pg_index SET indisvalid = false WHERE indexrelid = 't_pkey_ccnew'::regclass;
	UPDATE pg_sequence SET seqincrement = 4, seqmax = 2147483645 WHERE seqrelid = 'numbered_id_seq'::regclass});
is_deeply(reconciled_at_start(5), [ 'leftover index "t_pkey_ccnew"', 'sequences with an outdated interleaving' ],
	'a leftover index and a wrong interleaving are found');
my $step = q{SELECT seqincrement FROM pg_sequence WHERE seqrelid = 'numbered_id_seq'::regclass};
is($follower->sql($step), $leader->sql($step), 'the sequence is corrected');

# If the table was in use, the index builder drops it.
QuorumCluster::wait_until('the leftover to be dropped', sub { $follower->sql(q{SELECT to_regclass('t_pkey_ccnew')}) eq '' }, 60);

# ---- A worker that starts does not wait for ever behind maintenance whose blocker may be waiting for it.

$follower->append_conf('postgresql.conf', 'quorum.lock_grace_period = 200ms');
$follower->reload;
my ($holder, $vacuum, $killer) = map { WaitingSession->new($follower) } 1 .. 3;
$apply_pid = $follower->worker_pid('apply');
$holder->run('BEGIN; SELECT FROM quorum.replicated_table');
$killer->run('SELECT FROM pg_locks');    # loads what it will need while that is not locked
$vacuum->send('SET default_transaction_read_only = off; VACUUM FULL quorum.replicated_table');
QuorumCluster::wait_until('VACUUM to wait', sub { $killer->run('SELECT count(*) FROM pg_locks WHERE NOT granted') > 0 }, 60);
$killer->run("SELECT pg_terminate_backend($apply_pid)");
is($vacuum->outcome, '00000', 'the transaction that keeps a starting worker waiting is aborted');

done_testing();
