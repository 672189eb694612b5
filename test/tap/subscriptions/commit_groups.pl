# A subscription commits the publisher's waiting transactions in groups.  The tables have no key, so
# a row that is applied twice shows.  test/soak/subscriptions.pl adds failovers.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use Publisher;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $publisher = Publisher->new;
my $cluster = QuorumCluster->new(nodes => 1, writes => 'leader', database => 1,
	conf => $Publisher::SUBSCRIBER_CONF . "quorum.commit_timeout = 120s\n");
my $leader = $cluster->wait_for_leader;

sub wait_for { return Publisher::wait_for($leader, @_); }
sub received { return $publisher->assert_received($leader, @_); }

sub transactions
{
	my ($first, $last) = @_;
	return "DO \$\$ BEGIN FOR i IN $first..$last LOOP INSERT INTO feed VALUES (i); COMMIT; END LOOP; END \$\$;";
}

sub wait_until_sent
{
	my $lsn = $publisher->sql('SELECT pg_current_wal_flush_lsn()');
	return QuorumCluster::wait_until('the publisher to send everything',
		sub { $publisher->sql("SELECT sent_lsn >= '$lsn' FROM pg_stat_replication") eq 't' });
}

# The worker waits at the first row until the other transactions are in its socket.
my $holder = WaitingSession->new($leader);

sub with_backlog
{
	my ($sql) = @_;
	$holder->run('SELECT pg_advisory_lock(1)');
	$publisher->sql("INSERT INTO feed VALUES (0); $sql");
	wait_until_sent();
	$holder->run('SELECT pg_advisory_unlock(1)');
	return;
}

sub commits_of
{
	my ($first, $last) = @_;
	return $leader->sql("SELECT count(DISTINCT xmin::text) FROM feed WHERE n BETWEEN $first AND $last");
}

$publisher->sql(q{
	CREATE TABLE feed (n bigint); CREATE TABLE emptied (n bigint); CREATE PUBLICATION p FOR TABLE feed, emptied;
	ALTER TABLE feed REPLICA IDENTITY FULL; SELECT setval('numbers', 1000000);
	SELECT pg_replication_origin_create('elsewhere')});
$leader->sql(q{
	CREATE TABLE feed (n bigint CHECK (n >= 0)); CREATE TABLE emptied (n bigint); CREATE TABLE seen (n bigint, last bigint);
	CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN PERFORM pg_advisory_lock(1); PERFORM pg_advisory_unlock(1); RETURN NEW; END $$;
	CREATE TRIGGER hold BEFORE INSERT ON feed FOR EACH ROW WHEN (NEW.n = 0) EXECUTE FUNCTION hold();
	CREATE FUNCTION look() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN INSERT INTO public.seen SELECT NEW.n, max(n) FROM public.feed WHERE n < 1000; RETURN NULL; END $$;
	CREATE CONSTRAINT TRIGGER look AFTER INSERT ON feed INITIALLY DEFERRED
		FOR EACH ROW WHEN (NEW.n BETWEEN 1 AND 10) EXECUTE FUNCTION look();
	ALTER TABLE feed ENABLE ALWAYS TRIGGER hold, ENABLE ALWAYS TRIGGER look});
$leader->sql("CREATE SUBSCRIPTION s CONNECTION '" . $publisher->conninfo . q{' PUBLICATION p
	WITH (copy_data = false, disable_on_error = true, streaming = off)});
received('feed', 'a lone transaction does not wait for others');

# A group has at least two transactions, however slow the machine is.
with_backlog(transactions(1, 30));
received('feed', 'each transaction of a backlog is applied once');
cmp_ok(commits_of(1, 30), '<=', 20, 'in groups');
is($leader->sql('SELECT count(*), count(*) FILTER (WHERE last = n) FROM seen'), '10|10',
	'a deferred trigger sees the end of its own transaction');

with_backlog(q{SELECT pg_replication_origin_session_setup('elsewhere');
	SELECT pg_replication_origin_xact_setup('0/1', now());} . transactions(101, 120));
received('feed', 'transactions that the publisher has from another origin arrive');
cmp_ok(commits_of(101, 120), '<=', 15, 'in groups');

with_backlog('BEGIN; INSERT INTO feed VALUES (201); TRUNCATE emptied; COMMIT; INSERT INTO feed VALUES (202)');
received('feed', 'so does a TRUNCATE');
is(commits_of(201, 202), 2, 'which ends its group');
is($leader->sql('SELECT apply_error_count FROM pg_stat_subscription_stats'), 0, 'none of this is an error');

# ---- An error in the second transaction of a group

my $log_offset = -s $leader->logfile;
with_backlog('INSERT INTO feed VALUES (-1);' . transactions(301, 310));
wait_for('SELECT enabled FROM quorum.subscriptions', 'f');
is($leader->sql('SELECT count(*) FILTER (WHERE n = 0), count(*) FILTER (WHERE n BETWEEN 301 AND 310) FROM feed'),
	'4|0', 'disable_on_error stops exactly before the failing transaction');
my $log = slurp_file($leader->logfile, $log_offset);
like($log, qr/CONTEXT: +applying a group of remote transactions/, 'after the group has failed');
my @positions = $log =~ /finished at (\w+\/\w+)/g;
is(scalar(@positions), 1, 'the position to skip is logged only then');
$publisher->sql('DELETE FROM feed WHERE n < 0');
$leader->sql("ALTER SUBSCRIPTION s SKIP (lsn = '$positions[0]')");
$leader->sql('ALTER SUBSCRIPTION s ENABLE');
received('feed', 'SKIP skips that transaction alone');

# ---- A crash in a group, after the worker has sent feedback from within its second transaction.
# That transaction is too large for the socket, so a stopped walsender leaves it unfinished.

my $walsender = $publisher->sql('SELECT pid FROM pg_stat_replication');
$holder->run('SELECT pg_advisory_lock(1)');
$publisher->sql('INSERT INTO feed VALUES (0)');
my $first_end = $publisher->sql('SELECT pg_current_wal_flush_lsn()');
$publisher->sql('INSERT INTO feed SELECT generate_series(1001, 31000)');
QuorumCluster::wait_until('the socket to be full', sub {
	$publisher->sql("SELECT wait_event FROM pg_stat_activity WHERE pid = $walsender") eq 'WalSenderWriteData' });
kill('STOP', $walsender);
my $ok = eval {
	$holder->run('SELECT pg_advisory_unlock(1)');
	wait_for(q{SELECT wait_event, backend_xid IS NOT NULL FROM pg_stat_activity JOIN pg_stat_subscription USING (pid)},
		'LogicalApplyMain|t');
	is($leader->sql('SELECT count(*) FROM feed WHERE n = 0'), 4, 'nothing of an open group is visible');
	$holder->finish;
	$leader->stop('immediate');
	1;
};
kill('CONT', $walsender);
$ok or die $@;
QuorumCluster::wait_until('the walsender to exit', sub { $publisher->sql('SELECT active FROM pg_replication_slots') eq 'f' });
is($publisher->sql("SELECT confirmed_flush_lsn < '$first_end' FROM pg_replication_slots"), 't',
	'nor is it confirmed to the publisher');
$leader->start;
received('feed', 'so it is applied once after a crash');

$cluster->cleanup;
done_testing();
