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

sub workers_become
{
	my ($count) = @_;
	my $query = q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND backend_xid IS NOT NULL};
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

sub chunk_count { return $leader->sql(q{SELECT count(*) FROM quorum.log WHERE verdict = 'piece'}); }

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

begin_load(6000);
$followers[0]->restart;
$writer->run(load(3000) . '; ' . load(1));
commit_gives(9002, 'a replica may restart in the middle');

# ---- the primary starts over

begin_load();
$leader->sql('CREATE TABLE other (v text)');
$leader->sql(q{INSERT INTO other SELECT repeat('y', 1000) FROM generate_series(1, 18000)}, timeout => 120);
$writer->run(load(3000) . '; ' . load(1));
follower_logs($canceled, 'a transaction that would hold back too much of the log cancels its chunks');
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
$writer->run('DELETE FROM keyless WHERE n > 1000; ' . load(1));
$leader->sql(q{INSERT INTO keyless VALUES (0, 'new')});
$writer->run('DELETE FROM keyless WHERE n = 0; ' . load(3000) . '; ALTER TABLE keyless ADD m int');
commit_gives(6002, 'a transaction deletes a row without a key that was committed after its first chunks');
unlike(slurp_file($followers[0]->logfile, $offset), qr/was abandoned/, 'and the worker finds it');

# ---- several at once; COPY; a loop

begin_load();
my $second = WaitingSession->new($leader);
my $before = chunk_count();
$second->run('BEGIN; ' . load(3000) . '; ' . load(1));
is(chunk_count(), $before, 'only one transaction at a time sends early chunks');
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
$writer->run('SELECT pg_sleep(1); COMMIT');    # after quorum.max_apply_lag, COMMIT waits for a replica
$cluster->all_show_in('a', 'SELECT count(*) FROM item', 6001, 'and the transaction commits');
worker_finishes();
$writer->finish;

done_testing();
