# Tier: extra; also monitoring
# While no replica keeps up, commits are delayed and the views say why.  The rates themselves are
# tested on simulated time, in test/unit/test_flow_rule.c.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Monitoring;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => <<'CONF');
quorum.election_timeout = '10s'
test.row_delay = 0
CONF
my $leader = $cluster->wait_for_leader;
my ($slow, $other) = $cluster->followers;
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
$leader->sql(q{
	CREATE ROLE watcher LOGIN IN ROLE pg_monitor;
	CREATE FUNCTION delayed(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
		BEGIN PERFORM pg_catalog.pg_sleep(pg_catalog.current_setting('test.row_delay')::float8); RETURN i; END $$;
	CREATE TABLE t (id serial PRIMARY KEY, v text);
	CREATE INDEX ON t (delayed(id))});
my $token = $leader->sql(q{SELECT quorum.try_lock('job', '1 hour')});
$cluster->wait_applied;
my $monitoring = Monitoring->new($cluster);

sub configure
{
	my ($node, $name, $value) = @_;
	$node->append_conf('postgresql.conf', "$name = $value");
	$node->reload;
	QuorumCluster::wait_until($name, sub { $node->sql("SHOW $name") eq $value });
	return;
}

sub throttled { return $leader->sql('SELECT transactions_throttled FROM quorum.stats'); }

sub large_insert
{
	my ($mark) = @_;
	return "INSERT INTO t (v) SELECT '$mark' || string_agg(md5(i::text), '') FROM generate_series(1, 3000) i";
}

# A few commits in a row.  Returns whether any was delayed.
sub is_delayed
{
	my $before = throttled();
	$leader->sql('INSERT INTO t DEFAULT VALUES;' x 4);
	return throttled() > $before;
}

# ---- Both replicas get five minutes of work.  The rows are wide, so that the limit leaves room for
# several small commits a second.
$slow->without_apply(sub { $other->without_apply(sub {
	$leader->sql('DO $$ BEGIN FOR i IN 1..600 LOOP INSERT INTO t (v) SELECT lpad(g::text, 1900) FROM generate_series(1, 5) g; COMMIT; END LOOP; END $$',
		timeout => 180);
	configure($_, 'test.row_delay', '0.1') foreach $slow, $other;
}) });

foreach my $mode ('any', 'leader')
{
	$leader->sql("SELECT quorum.set_writes('$mode')");
	QuorumCluster::wait_until('the cause to be shown', sub {
		is_delayed() && $leader->sql(q{SELECT throttled_by <> node_name AND write_limit > 0 FROM quorum.status}) eq 't' });
	pass("writes = $mode: commits are delayed, and quorum.status names a replica");
}
is($leader->sql('SELECT throttle_wait_time > 0 FROM quorum.stats'), 't', 'quorum.stats has the time');
QuorumCluster::wait_until('the backlogs', sub {
	$leader->sql(q{SELECT count(*) FROM quorum.nodes WHERE apply_backlog > '10 s' AND NOT is_leader}) eq '2' });
pass('quorum.nodes has the backlog of each replica');
QuorumCluster::wait_until('the log', sub {
	is_delayed();
	$leader->log_contains(qr/flow control is delaying commits.*\n.*The fastest replica, node "n\d"/) });
pass('so does the server log');
$monitoring->wait_for('QuorumNodeLags, QuorumWritesThrottled', \&is_delayed) if $monitoring;

# ---- A large commit makes the next large one wait for seconds.  A stall of the machine may lift
# the limit for a moment, and then this is tried again.
my $session = WaitingSession->new($leader);
my $pid = $session->backend_pid;
my $event = QuorumCluster->server_version >= 17 ? 'QuorumFlowControl' : 'Extension';
my $attempt = 0;
QuorumCluster::wait_until('a COMMIT to be canceled while it is delayed', sub {
	$attempt++;
	$leader->sql(large_insert('first'));
	$session->run('BEGIN; ' . large_insert("second $attempt "));
	$session->send('COMMIT');

	# Only flow control keeps a COMMIT waiting for long while another one gets through.
	$leader->sql('INSERT INTO t DEFAULT VALUES');
	QuorumCluster::wait_until('the COMMIT', sub {
		$session->is_done || $leader->sql(qq{SELECT pg_cancel_backend(pid) FROM pg_stat_activity
			WHERE pid = $pid AND wait_event = '$event' AND query_start < now() - interval '0.3 s'}) eq 't' });
	return $session->outcome eq '57014';
}, 120);
is($leader->sql("SELECT count(*) FROM t WHERE v LIKE 'second $attempt %'"), 0,
	'canceling a delayed COMMIT is an ordinary cancel');
$session->finish;

my $before = throttled();
$leader->sql("SELECT quorum.renew('job', $token) FROM generate_series(1, 20)");
$leader->sql('SET quorum.confirm_ddl = off; BEGIN; CREATE TABLE u (); ' . large_insert('ddl') . '; COMMIT');
is(throttled(), $before, 'neither renewals nor DDL are delayed');

# ---- What ends it
configure($leader, 'quorum.max_apply_lag', 0);
QuorumCluster::wait_until('commits to pass', sub { !is_delayed() });
is($leader->sql('SELECT throttled_by IS NULL AND write_limit IS NULL FROM quorum.status'), 't',
	'quorum.max_apply_lag = 0 turns flow control off');
configure($leader, 'quorum.max_apply_lag', '1s');
QuorumCluster::wait_until('commits to be delayed', \&is_delayed);

configure($other, 'test.row_delay', 0);
$cluster->wait_applied($other);
QuorumCluster::wait_until('commits to pass', sub { !is_delayed() });
cmp_ok($slow->status('chosen_index - applied_index'), '>', 0, 'one slow replica delays nobody');

configure($slow, 'test.row_delay', 0);
$cluster->assert_same_digest('t');

# ---- One replica needs two minutes for a load, at a steady pace.
my $wide_load = 'INSERT INTO t (v) SELECT repeat(md5(i::text), 32) FROM generate_series(1, 30000) i';
my $size = q{SET quorum.read_consistency = local; SELECT pg_relation_size('t')};
configure($slow, 'test.row_delay', '0.004');
$leader->sql($wide_load, timeout => 300);
cmp_ok($slow->sql($size), '<', $leader->sql($size) / 2, 'a load does not wait for one slow replica');
configure($slow, 'test.row_delay', 0);
$slow->restart;    # workers do not reload settings within a transaction
$cluster->assert_same_digest('t');

# ---- Even the first load waits, if the streaming workers of both replicas need hours for it.
configure($_, 'test.row_delay', '1') foreach $slow, $other;
$session = WaitingSession->new($leader);
$pid = $session->backend_pid;
$session->run(q{SET quorum.commit_timeout = '5min'; BEGIN; } . $wide_load);
$session->send('COMMIT');
QuorumCluster::wait_until('the COMMIT to wait with all rows sent', sub {
	die 'the COMMIT has ended' if $session->is_done;
	return $leader->sql(q{SELECT throttled_by IS NOT NULL AND write_limit IS NULL FROM quorum.status}) eq 't';
});
$leader->sql("SELECT pg_cancel_backend($pid)");
is($session->outcome, '57014', 'a load that the replicas are still streaming waits, and quorum.status names a replica');
$session->finish;
configure($_, 'test.row_delay', 0) foreach $slow, $other;
$cluster->assert_same_digest('t');

# ---- Streamed transactions give no rate, so each waits until a replica has applied its rows.
$leader->sql('CREATE TABLE loaded (v text)');
my $load = 'INSERT INTO loaded SELECT md5(i::text) FROM generate_series(1, 20000) i';
QuorumCluster::wait_until('loads to pass again', sub {
	my $before_load = throttled();
	$leader->sql($load);
	$cluster->wait_applied;
	return throttled() == $before_load;
});
$slow->without_apply(sub { $other->without_apply(sub {
	$leader->sql($load);
	QuorumCluster::wait_until('the next load to be delayed without a rate', sub {
		my $before_load = throttled();
		$leader->query("SET quorum.commit_timeout = '1s'; $load");
		return throttled() > $before_load && $leader->sql('SELECT write_limit FROM quorum.status') eq '' && !is_delayed();
	});
	pass('a streamed transaction waits for replicas that lack the last one, and small ones pass');
}) });
$cluster->assert_same_digest('loaded');

if ($monitoring)
{
	$monitoring->wait_for('');
	$monitoring->stop;
}
$cluster->cleanup;
done_testing();
