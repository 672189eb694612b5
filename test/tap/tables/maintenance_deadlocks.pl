# Tier: extra
# Apply waits for REINDEX, and that waits for a process which depends on apply.  The lock watcher ends
# such a cycle after one grace period, before the server's deadlock check would fail the apply worker.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => <<'CONF');
fsync = off
quorum.election_timeout = 10s
quorum.read_lease = 0
quorum.confirm_ddl = off
CONF
my $writer = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$cluster->wait_for_newest_log_format;
$writer->sql(q{CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u (id int PRIMARY KEY);
	SELECT quorum.replicate_tables('{t, u}')});
$cluster->wait_applied;

my $apply = $node->worker_pid('apply');
my ($reindex, $client) = map { WaitingSession->new($node) } 1 .. 2;

# The server looks for a deadlock only once in each wait, so a client misses one that forms later.
$_->run(q{SET quorum.read_consistency = local; SET deadlock_timeout = '1h'}) foreach $reindex, $client;
END { kill('CONT', $apply) if $apply; }

sub wait_until_blocked
{
	my ($pid) = @_;
	return QuorumCluster::wait_until("process $pid to wait for a lock",
		sub { $node->sql("SELECT count(*) FROM pg_locks WHERE pid = $pid AND NOT granted") });
}

# The session that holds the locks of the other server's DDL keeps a snapshot until that is applied.
kill('STOP', $apply);
$writer->sql(q{COMMENT ON TABLE t IS 'first'});
$reindex->send('REINDEX INDEX CONCURRENTLY t_pkey');
wait_until_blocked($reindex->backend_pid);
kill('CONT', $apply);
is($reindex->outcome, '00000', "REINDEX finishes if it waits for the session of another server's DDL");
$cluster->wait_applied;
is($node->sql(q{SELECT obj_description('t'::regclass)}), 'first', 'and the DDL is applied');

# A client blocks REINDEX, and then needs a table that apply has written.
$client->run('BEGIN; SELECT FROM t WHERE id = 1');
$reindex->send('REINDEX TABLE t');
wait_until_blocked($reindex->backend_pid);
$writer->sql('BEGIN; INSERT INTO u VALUES (1); INSERT INTO t VALUES (1); COMMIT');
wait_until_blocked($apply);
$client->send('LOCK u IN SHARE MODE; COMMIT');
is($client->outcome . $client->error, '00000', 'apply gives way to a client that REINDEX waits for');
is($reindex->outcome, '00000', 'and REINDEX finishes');
$cluster->all_show('TABLE t', 1, 'the entry is applied');
unlike(slurp_file($node->logfile), qr/deadlock detected/, 'apply has found no deadlock');

# After giving way, apply shows an error until its retry has succeeded.  The server is not absent meanwhile (P27).
$node->sql($_) foreach 'CREATE TABLE own (id int REFERENCES u); INSERT INTO own VALUES (1)',
  q{ALTER SYSTEM SET quorum.lock_grace_period = '10min'}, 'SELECT pg_reload_conf()';
QuorumCluster::wait_until('the setting', sub { $node->sql('SHOW quorum.lock_grace_period') eq '10min' });
$cluster->wait_applied;
$client->run('BEGIN; LOCK t IN SHARE MODE');
$writer->sql('INSERT INTO t VALUES (2)');
wait_until_blocked($apply);
kill('INT', $apply);
QuorumCluster::wait_until('the writer to see the error', sub {
	$writer->sql(q{SELECT count(*) FROM quorum.nodes WHERE last_error IS NOT NULL AND blocked_by IS NOT NULL AND lag_time > '3s'}) });
my $deletion = WaitingSession->new($writer);
$deletion->send('DELETE FROM u');
$deletion->wait_until_waiting_or_done;
$client->run('COMMIT');
is($deletion->outcome, '23503', 'a server that retries an entry still confirms the deletion of a key');

# One that has really stopped holds up a deletion only until it lags.
$_->finish foreach $reindex, $client, $deletion;
$_->sql(q{CREATE TYPE mood AS ENUM ('good')}) foreach grep { $_ != $node } $cluster->nodes;
$node->stop;
$writer->sql('ALTER TABLE t ADD mood mood');
$node->start;
QuorumCluster::wait_until('the writer to see the stop', sub {
	$writer->sql(q{SELECT count(*) FROM quorum.nodes WHERE last_error LIKE '%mood%'}) });
is($writer->sqlstate('SET quorum.commit_timeout = 0; DELETE FROM u') || 'ok', 'ok', 'a server that cannot apply is absent');
$node->sql(q{CREATE TYPE mood AS ENUM ('good'); SELECT pg_reload_conf()});
$cluster->wait_applied;
QuorumCluster::wait_until('the orphan to be reported', sub {
	$node->sql(q{SELECT count(*) FROM quorum.problems WHERE problem = 'orphaned_rows'}) });
is($node->sql('DELETE FROM own RETURNING id'), 1, 'it keeps and reports its orphan');

done_testing();
