# Transactions of one node commit side by side.  One stands still in its COMMIT, and a later one commits ahead of it.  What becomes of both, what others see
# meanwhile, and what is left after a crash.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PowerLoss;
use QuorumCluster;
use Test::More;
use WaitingSession;

# Without a lease reads ask the consensus worker, which the cases hold up.
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 1, conf => "quorum.read_lease = 0\nquorum.commit_timeout = 60s");
my $node = $cluster->wait_for_leader;
$node->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, v int NOT NULL);
	CREATE TABLE late (id int PRIMARY KEY, u int UNIQUE DEFERRABLE INITIALLY DEFERRED);
	INSERT INTO t VALUES (1, 0), (2, 0), (3, 0);
	SELECT quorum.replicate('t');
	SELECT quorum.replicate('late')});

sub rows
{
	return $node->sql(q{SELECT string_agg(id || '=' || v, ' ' ORDER BY id) FROM t});
}

# What the node has, without asking for more.
sub local_rows
{
	my ($level) = @_;
	my $result = $node->query(qq{SET quorum.read_consistency = 'local'; SET quorum.commit_timeout = 100; BEGIN ISOLATION LEVEL $level;
		SELECT string_agg(id || '=' || v, ' ' ORDER BY id) FROM t});
	return $result->{sqlstate} || $result->{rows};
}

sub waits
{
	my ($session) = @_;
	return $node->sql(q{SELECT wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = } . $session->backend_pid) eq 't';
}

sub wait_in_gate
{
	my ($session) = @_;
	QuorumCluster::wait_until('it to wait for the quorum', sub { waits($session) });
	return;
}

# The first one stands before the second in the log, and stands still; the second commits.
sub let_second_go_ahead
{
	my ($first, $second, $first_sql, $second_sql) = @_;
	my $worker = $node->worker_pid('consensus');
	$node->sql('UPDATE t SET v = 0');
	$first->run("BEGIN; $first_sql");
	$second->run("BEGIN; $second_sql");
	kill('STOP', $worker);
	$first->send('COMMIT');
	wait_in_gate($first);
	kill('STOP', $first->backend_pid);
	$second->send('COMMIT');
	wait_in_gate($second);
	kill('CONT', $worker);
	return;
}

sub second_is_ahead
{
	my ($first_sql, $second_sql) = @_;
	my ($first, $second) = map { WaitingSession->new($node) } 1 .. 2;
	let_second_go_ahead($first, $second, $first_sql, $second_sql);
	is($second->outcome, '00000', 'a later transaction commits, though an earlier one stands still') or diag($second->error);
	return ($first, $second);
}

# ---- what others see meanwhile -----------------------------------------------------------------------------------------------------------------

my ($first, $second) = second_is_ahead('UPDATE t SET v = 1 WHERE id = 1', 'UPDATE t SET v = 2 WHERE id = 2');
is(local_rows($_), '25006', "$_: nobody sees the later one without the earlier one") foreach 'READ COMMITTED', 'REPEATABLE READ';
my $reader = WaitingSession->new($node);
$reader->send('SELECT sum(v) FROM t');
my $follower = WaitingSession->new($node);
$follower->run('SET enable_seqscan = off; SET enable_bitmapscan = off; BEGIN; UPDATE t SET v = v + 10 WHERE id = 2');
ok(!$reader->is_done, 'a linearizable read waits for what was acknowledged');
kill('CONT', $first->backend_pid);
is($first->outcome, '00000', 'the earlier one commits, too') or diag($first->error);
is($reader->outcome, '00000', 'and the read ends');
like($reader->output, qr/^3$/m, 'with both');
$follower->send('COMMIT');
is($follower->outcome, '00000', 'who had the lock of the later one has seen it') or diag($follower->error);
is(rows(), '1=1 2=12 3=0', 'all have taken effect');
$_->finish foreach $first, $second, $reader, $follower;

# ---- snapshots beside many commits ---------------------------------------------------------------------------------------------------------------

# Each writer notes where its row stands in the log.  So what a snapshot saw must end before all that it did not see.
$node->sql(q{
	CREATE TABLE side (id int PRIMARY KEY);
	SELECT quorum.replicate('side');
	CREATE TABLE place (id int, log_index bigint);
	CREATE TABLE seen (snapshot int, id int);
	CREATE FUNCTION highest() RETURNS int LANGUAGE sql AS 'SELECT max(id) FROM side';
	CREATE PROCEDURE look(first int, way text) LANGUAGE plpgsql AS $$
		DECLARE
			highest int;
			ids int[];
		BEGIN
			FOR n IN first .. first + 99 LOOP
				COMMIT;
				IF way = 'in a block' THEN
					COMMIT;
					PERFORM 1;
					BEGIN
						INSERT INTO seen SELECT n, id FROM side;
					EXCEPTION WHEN division_by_zero THEN
					END;
					CONTINUE;
				END IF;
				IF way = 'by a cursor' THEN
					COMMIT;
					FOR ids IN SELECT array_agg(id) FROM side LOOP
						INSERT INTO seen SELECT n, unnest(ids);
					END LOOP;
					CONTINUE;
				ELSIF way = 'behind a function' THEN
					highest := highest();
				END IF;
				INSERT INTO seen SELECT n, id FROM side;
			END LOOP;
		END$$});
my @writers = map { WaitingSession->new($node) } 1 .. 6;
my @readers = map { WaitingSession->new($node) } 1 .. 7;
foreach my $number (0 .. $#writers)
{
	$writers[$number]->send(join ";\n", map { "INSERT INTO side VALUES ($_); INSERT INTO place VALUES ($_, quorum.last_commit_index())" } map { $number * 1000 + $_ } 1 .. 250);
}
my @levels = ('READ COMMITTED', 'REPEATABLE READ', "READ COMMITTED; SET LOCAL quorum.read_consistency = 'local'");
foreach my $number (0 .. $#levels)
{
	$readers[$number]->send(join ";\n", map { "BEGIN ISOLATION LEVEL $levels[$number]; INSERT INTO seen SELECT " . ($number * 1000 + $_) . ', id FROM side; COMMIT' } 1 .. 100);
}
my %way = (3 => 'at once', 4 => 'behind a function', 5 => 'by a cursor', 6 => 'in a block');
$readers[$_]->send("SET default_transaction_isolation = 'repeatable read'; CALL look(${_}000, '$way{$_}')") foreach sort keys %way;
is(join(' ', map { $_->outcome } @writers, @readers), join(' ', ('00000') x 13), 'many write and read at once, in procedures, too');
my $gaps = $node->sql(q{
	SELECT string_agg(snapshot::text, ' ') FROM
		(SELECT snapshot FROM seen JOIN (SELECT id, row_number() OVER (ORDER BY log_index) AS number FROM place) AS p USING (id)
		 GROUP BY snapshot HAVING max(number) <> count(*)) AS s});
is($gaps, '', 'each snapshot is a prefix of the log');
cmp_ok($node->sql('SELECT count(DISTINCT snapshot) FROM seen'), '>', 300, 'of many that were taken meanwhile');
$writers[0]->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM side; INSERT INTO side VALUES (0); COMMIT');
is($node->sql('SELECT backend_xmin IS NULL FROM pg_stat_activity WHERE pid = ' . $writers[0]->backend_pid), 't', 'a session that has committed holds back no VACUUM');
$_->finish foreach @writers, @readers;

# ---- the earlier one fails ---------------------------------------------------------------------------------------------------------------------

($first, $second) = second_is_ahead('UPDATE t SET v = 1 WHERE id = 1', 'UPDATE t SET v = 2 WHERE id = 2');
my $waiter = WaitingSession->new($node);
$waiter->run('SET enable_seqscan = off; SET enable_bitmapscan = off');
$waiter->send('UPDATE t SET v = v + 10 WHERE id = 1');
QuorumCluster::wait_until('a third one to wait for its row',
	sub { $node->sql('SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $waiter->backend_pid) eq 'Lock' });
$node->sql('SELECT pg_cancel_backend(' . $first->backend_pid . ')');
kill('CONT', $first->backend_pid);
my $outcome = $first->outcome;
like($outcome, qr/^(?:00000|08007)$/, "the earlier one is cancelled: $outcome");
$outcome = $waiter->outcome;
like($outcome, qr/^(?:00000|40001)$/, "who waited for its row has it, or is told to try again: $outcome");
is(rows(), $outcome eq '00000' ? '1=11 2=2 3=0' : '1=1 2=2 3=0', 'what the log has is there once');
$_->finish foreach $first, $second, $waiter;

# ---- it fails when it may commit already -----------------------------------------------------------------------------------------------------------

# Its place in the ring is missing, so that its COMMIT ends in an error.  Whoever gets its row then has not seen what the log has of it.
$node->sql('UPDATE t SET v = 0');
my $place = ($node->sql('SELECT applied_index FROM quorum.status') + 1) % 64;
($first, $second) = map { WaitingSession->new($node) } 1 .. 2;
$_->run('SET enable_seqscan = off; SET enable_bitmapscan = off; BEGIN') foreach $first, $second;
$first->run('UPDATE t SET v = 1 WHERE id = 1');
$second->send('UPDATE t SET v = v + 10 WHERE id = 1');
QuorumCluster::wait_until('the second one to wait for the row',
	sub { $node->sql('SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $second->backend_pid) eq 'Lock' });
my $apply = $node->worker_pid('apply');
kill('STOP', $apply);
$node->sql("SET allow_system_table_mods = on; DELETE FROM quorum.position_ring WHERE place = $place");
$first->send('COMMIT');
is($first->outcome, '08007', 'a transaction fails after the log has it');
is($second->outcome, '00000', 'another one gets its row');
$second->send('COMMIT');
is($second->outcome, '40001', 'and is told that it has not seen what the log has') or diag($second->error);
$node->sql("SET allow_system_table_mods = on; INSERT INTO quorum.position_ring VALUES ($place, 0)");
kill('CONT', $apply);
is(rows(), '1=1 2=0 3=0', 'no update is lost');
$_->finish foreach $first, $second;

# ---- the server is killed ----------------------------------------------------------------------------------------------------------------------

($first, $second) = second_is_ahead('UPDATE t SET v = 1 WHERE id = 1', 'UPDATE t SET v = 2 WHERE id = 2');
$node->sql('CHECKPOINT');		# what was committed is on disk
$node->kill9(all => 1);
$node->start;
$cluster->wait_for_leader;
is(rows(), '1=1 2=2 3=0', 'after a crash the earlier one is performed behind the later one');
$node->sql('UPDATE t SET v = v + 10');
is(rows(), '1=11 2=12 3=10', 'and the node goes on');
$node->kill9(all => 1);
$node->start;
$cluster->wait_for_leader;
is(rows(), '1=11 2=12 3=10', 'after another crash, too');

# ---- readers under a lease ---------------------------------------------------------------------------------------------------------------------

# They do not wait for all that is chosen, but for all that somebody can know of.  Soon the consensus worker tells other nodes of it, and these readers to wait: so it stands still.
$node->append_conf('postgresql.conf', 'quorum.read_lease = 200ms');
$node->restart;
$cluster->wait_for_leader;
my $consensus = $node->worker_pid('consensus');
my $file = "$PostgreSQL::Test::Utils::tmp_check/commits_stand_still";

sub a_read_waits_for
{
	my ($name) = @_;
	my $late = WaitingSession->new($node);
	$late->send('SELECT v FROM t WHERE id = 2');
	QuorumCluster::wait_until('it to wait, or to end', sub { $late->is_done || waits($late) });
	ok(!$late->is_done, "a read under a lease waits for $name");
	kill('CONT', $first->backend_pid);
	unlink($file);
	is($late->outcome, '00000', 'and ends') or diag($late->error);
	like($late->output, qr/^2$/m, 'with it');
	kill('CONT', $consensus);
	$late->finish;
	return;
}

($first, $second) = second_is_ahead('UPDATE t SET v = 1 WHERE id = 1', 'UPDATE t SET v = 2 WHERE id = 2');
kill('STOP', $consensus);
a_read_waits_for('what was acknowledged');
$_->finish foreach $first, $second;

# One that waits for its turn is in the log, where an administrator may have seen it.
($first, my $administrator) = map { WaitingSession->new($node) } 1 .. 2;
$node->sql('UPDATE t SET v = 0');
my $new_entries = 'SELECT count(*) FROM quorum.log_entries(1 + ' . $node->sql('SELECT chosen_index FROM quorum.status') . ')';
$first->run('BEGIN; UPDATE t SET v = 2 WHERE id = 2');
kill('STOP', $consensus);
$first->send('COMMIT');
wait_in_gate($first);
kill('STOP', $first->backend_pid);
kill('CONT', $consensus);
QuorumCluster::wait_until('the entry to be chosen', sub { $administrator->run($new_entries) ne '0' });
kill('STOP', $consensus);
a_read_waits_for('what quorum.log_entries() has shown');
is($first->outcome, '00000', 'which is committed') or diag($first->error);
$_->finish foreach $first, $administrator;

# The later one is at the very end of its COMMIT.  Nobody was told, but who changes the same row finds it.
my $module = PowerLoss::build_module('slow_commit');
my $finder;
($first, $second, $finder) = map { WaitingSession->new($node) } 1 .. 3;
$finder->run('SET enable_seqscan = off; SET enable_bitmapscan = off');
$second->run("LOAD '$module'; SET slow_commit.file = '$file'");
my $is_visible = 'SELECT backend_xid IS NULL FROM pg_stat_activity WHERE pid = ' . $second->backend_pid;
PostgreSQL::Test::Utils::append_to_file($file, '');
let_second_go_ahead($first, $second, 'UPDATE t SET v = 1 WHERE id = 1', 'UPDATE t SET v = 2 WHERE id = 2');
QuorumCluster::wait_until('the commit to be visible', sub { $finder->run($is_visible) eq 't' });
kill('STOP', $consensus);
like($finder->run("BEGIN; UPDATE t SET v = v WHERE id = 2 AND v = 2;\n\\echo found :ROW_COUNT\nSELECT 1"), qr/^found 1$/m, 'a change finds what is about to end');
a_read_waits_for('what a change has found');
$finder->run('ROLLBACK');
is($second->outcome, '00000', 'and the later one ends') or diag($second->error);
$_->finish foreach $first, $second, $finder;

# ---- a value that nobody waits for -------------------------------------------------------------------------------------------------------------

my ($one, $other) = map { WaitingSession->new($node) } 1 .. 2;
$one->run('BEGIN; INSERT INTO late VALUES (1, 1)');
$other->run('BEGIN; INSERT INTO late VALUES (2, 1)');
$one->send('COMMIT');
$other->send('COMMIT');
is(join(' ', sort map { $_->outcome } $one, $other), '00000 23505', 'of two transactions with one deferred key the second fails');
is($node->sql('SELECT count(*) FROM late'), '1', 'and has left nothing');
$_->finish foreach $one, $other;
is($node->sql('SELECT last_error FROM quorum.status'), '', 'the node is well');

done_testing();
