# Tier: long
# Rows that leave before COMMIT: the transaction commits whatever becomes of its early chunks, and
# all nodes end with the same rows.
use strict;
use warnings;
use lib 'test/lib';
use Instance;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = Instance->new(
	conf => "quorum.log_level = log\nquorum.election_timeout = 5s\nquorum.log_retention_size = 32MB\nfsync = off\n");
my $leader = $cluster->wait_for_leader;
my @followers = $cluster->followers;
my $writer = WaitingSession->new($leader);

$leader->sql('CREATE TABLE item (id serial PRIMARY KEY, v text)');

# Each row has 1 kB.
sub load { my ($rows) = @_; return "INSERT INTO item (v) SELECT repeat('x', 1000) FROM generate_series(1, $rows)"; }

my $workers = q{FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND backend_xid IS NOT NULL};

sub workers_become
{
	my ($count) = @_;
	my $query = "SELECT count(*) $workers";
	QuorumCluster::wait_until("$count streaming workers", sub { !grep { $_->sql($query) != $count } @followers }, 120);
	return;
}

my ($offset, %offsets);

sub begin_load
{
	my ($rows) = @_;
	$writer->run('TRUNCATE item RESTART IDENTITY');
	$cluster->wait_applied;
	%offsets = map { $_->name => -s $_->logfile } @followers;
	$offset = $offsets{ $followers[0]->name };
	$writer->run($_) foreach 'BEGIN', load($rows // 3000), load(1);
	workers_become(1);
	return;
}

sub follower_logs
{
	my ($pattern, $name) = @_;
	return ok(eval { $followers[0]->wait_for_log($pattern, $offset) }, $name);
}

sub commit_gives
{
	my ($rows, $name) = @_;
	$writer->run('COMMIT');
	$cluster->all_show('SELECT count(*) FROM item', $rows, $name);
	$cluster->assert_same_digest('item', 'and the rows are equal');
	return;
}

sub newest_chunk { return $leader->sql(q{SELECT max(log_index) FROM quorum.log WHERE verdict = 'piece'}); }

# COMMIT waits for the first replica only, so the other's new worker may come too late.
sub worker_finishes
{
	my $has_finished = sub { slurp_file($_[0]->logfile, $offsets{ $_[0]->name }) =~ /large transaction from node \d+ finished/ };
	return ok(QuorumCluster::wait_until('a worker to finish', sub { grep { $has_finished->($_) } @followers }), 'with another worker');
}

my $canceled = qr/was abandoned: (the origin node canceled|canceling statement)/;

# ---- the replicas start over

begin_load(6000);
follower_logs(qr/abandoned: no further chunks arrived/, 'a worker does not wait for an idle transaction for ever');
workers_become(0);
commit_gives(6001, 'which still commits');
worker_finishes();

# When COMMIT begins, the primary is told that both workers are nearly done.  They exit before they learn of it.
begin_load(6000);
$cluster->wait_applied;
my @workers = map { $_->sql("SELECT pid $workers") } @followers;
my $before = newest_chunk();
$followers[0]->without_apply(sub {
	$followers[1]->without_apply(sub {
		$writer->send('COMMIT');
		QuorumCluster::wait_until('the last chunks', sub { newest_chunk() > $before });
		kill('INT', @workers);
		QuorumCluster::wait_until('the workers to exit', sub { !kill(0, @workers) });
	});
});
is($writer->outcome, '00000', 'a transaction commits although its workers exit as COMMIT begins');
worker_finishes();

begin_load(6000);
$followers[0]->restart;
$writer->run(load(3000) . '; ' . load(1));
commit_gives(9002, 'a replica may restart in the middle');

# On the replicas, a row of this table takes 3 ms once test.is_slow is set, and all of them over 30 s.
$leader->sql(q{CREATE FUNCTION slowly(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
	$$ BEGIN IF current_setting('test.is_slow', true) = 'on' THEN PERFORM pg_sleep(0.003); END IF; RETURN n; END $$});
$leader->sql('CREATE TABLE slow (id int PRIMARY KEY, v text); CREATE UNIQUE INDEX ON slow (slowly(id))');
$cluster->wait_applied;
$writer->run(q{BEGIN; INSERT INTO slow SELECT g, repeat('x', 1000) FROM generate_series(1, 11000) AS g; } . load(1));
workers_become(1);
foreach my $node (@followers)
{
	$node->sql('VACUUM FULL slow');
	$node->append_conf('postgresql.conf', 'test.is_slow = on');
	$node->reload;
	QuorumCluster::wait_until('the reload', sub { $node->sql(q{SELECT current_setting('test.is_slow', true)}) eq 'on' });
}
workers_become(0);
%offsets = map { $_->name => -s $_->logfile } @followers;
$writer->send('COMMIT');
workers_become(1);
$leader->sql(load(6000), timeout => 120);
$cluster->all_show('SELECT count(*) FROM item', 15002, 'another large transaction commits');
is($leader->sql('SELECT count(*) FROM slow'), 0, 'while the replicas start over');
is($writer->outcome(180), '00000', 'the load commits too');
$cluster->wait_applied;
unlike(slurp_file($_->logfile, $offsets{ $_->name }), qr/no further chunks arrived/, 'a long backlog is not taken for silence')
  foreach @followers;
$cluster->assert_same_digest('slow', 'and the rows are equal');
$leader->sql('DROP TABLE slow');

# ---- the primary starts over

begin_load();
$leader->sql('CREATE TABLE other (v text)');
$leader->sql(q{INSERT INTO other SELECT repeat('y', 1000) FROM generate_series(1, 18000)}, timeout => 120);
$writer->run('SELECT 1');
follower_logs($canceled, 'any statement cancels chunks that would hold back too much of the log');
$writer->run(load(3000) . '; ' . load(1));
commit_gives(6002, 'and sends them again');

begin_load();
$writer->run(load(3000) . '; SAVEPOINT s');
$_->sigstop foreach @followers;
$writer->send(load(1));
QuorumCluster::wait_until('the statement to wait for its chunks', sub {
	$leader->sql('SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = ' . $writer->backend_pid .
		q{ AND wait_event_type = 'Extension'}) eq 't';
});
$_->sigcont foreach @followers;
is($writer->outcome, '57014', 'the wait for early chunks can be canceled');
$writer->run('ROLLBACK TO s');
commit_gives(6001, 'and the transaction goes on from its savepoint');

# ---- what the transaction sees meanwhile

$leader->sql(q{CREATE TABLE keyless AS SELECT g AS n, repeat('z', 1000) AS v FROM generate_series(1, 4000) AS g});
begin_load();
$before = newest_chunk();
$writer->run('DELETE FROM keyless WHERE n > 1000; ' . load(1));
is(newest_chunk(), $before, 'deletions from a table without a key wait for COMMIT');
$leader->sql(q{INSERT INTO keyless VALUES (0, 'new')});
$writer->run('DELETE FROM keyless WHERE n = 0; ' . load(3000) . '; ALTER TABLE keyless ADD m int');
commit_gives(6002, 'a transaction deletes a row without a key that was committed after its first chunks');
unlike(slurp_file($followers[0]->logfile, $offset), qr/was abandoned/, 'and the worker finds it');

# ---- several at once; COPY; a loop

begin_load();
my $second = WaitingSession->new($leader);
$before = newest_chunk();
$second->run('BEGIN; ' . load(3000) . '; ' . load(1));
is(newest_chunk(), $before, 'only one transaction at a time sends early chunks');
$second->run('COMMIT');
$second->finish;
commit_gives(6002, 'an idle one does not hold up another');

$writer->run('BEGIN; ' . load(3000) . qq{; COPY item (v) FROM STDIN;\ncopied\n\\.\nSELECT});
workers_become(1);
commit_gives(9003, 'COPY sends the rows before it');

$writer->run('BEGIN; DO $$ BEGIN FOR i IN 1..30 LOOP ' . load(100) . '; END LOOP; END $$');
workers_become(1);
commit_gives(12003, 'so does a statement in a loop');

# ---- a failover

begin_load();
$leader->kill9(all => 1);
$writer->finish;
follower_logs(qr/abandoned: a new leader term has begun/, 'a failover ends the workers');
$cluster->write_until_ok(q{INSERT INTO item VALUES (1, 'new')});
$leader->start;
$cluster->all_show('SELECT v FROM item', 'new', 'the rows are gone, and their keys are free');

# ---- another database

$cluster->add_database_by_hand('a');
$leader = $cluster->wait_for_leader;
@followers = $cluster->followers;
$writer = WaitingSession->new($leader, dbname => 'a');
$writer->run('CREATE TABLE item (id serial PRIMARY KEY, v text)');
begin_load(6000);
$_->sql('VACUUM FULL item', dbname => 'a') foreach @followers;
follower_logs(qr/abandoned: another process waits/, 'in a tagged database too, a worker gives way');
$writer->run('COMMIT');
$cluster->all_show_in('a', 'SELECT count(*) FROM item', 6001, 'and the transaction commits');
worker_finishes();
$writer->finish;

done_testing();
