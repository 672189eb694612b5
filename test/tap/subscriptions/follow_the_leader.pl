# Tier: extra; also pg17, pg18
# A subscription into the cluster follows the leader, with its definition and its progress.  The
# tables have no key, so a row that is applied twice shows.  test/soak/subscriptions.pl adds kills.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use OlderBuild;
use Publisher;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $publisher = Publisher->new;
my $conninfo = $publisher->conninfo;
my $cluster = QuorumCluster->new(nodes => 3,
	conf => $Publisher::SUBSCRIBER_CONF . "quorum.election_timeout = 10s\nquorum.commit_timeout = 120s");
my ($n1, $n2, $n3) = $cluster->nodes;
my $leader;

sub lead { return $leader = $cluster->switch_over(@_); }
sub wait_for { return Publisher::wait_for(@_); }
sub received { return $publisher->assert_received($leader, @_); }
sub wait_for_syncs { return wait_for($leader, 'SELECT sum(tables_syncing) FROM quorum.subscriptions', 0); }

sub wait_for_state
{
	my ($table, $state) = @_;
	return wait_for($leader, "SELECT state FROM quorum.subscription_progress WHERE table_name = '$table'", $state);
}

sub wait_for_slots
{
	my ($slots) = @_;
	return QuorumCluster::wait_until("the slots \"$slots\"", sub { $publisher->slots eq $slots },
		120, sub { $publisher->slots });
}

my $tables = join('', map { "CREATE TABLE $_ (n bigint);" } qw(feed copying copied dropped scratch));
$publisher->sql("$tables CREATE PUBLICATION feed FOR TABLE feed; CREATE PUBLICATION more");
$publisher->insert($_, 10) foreach qw(feed copying copied dropped);
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
lead($n1);
$n1->sql("$tables ALTER TABLE scratch SET UNLOGGED; DROP TABLE copied;
	CREATE TABLE copied (n bigint) PARTITION BY RANGE (n); CREATE TABLE part PARTITION OF copied DEFAULT;
	CREATE ROLE boss SUPERUSER LOGIN;
	CREATE ROLE reader IN ROLE pg_read_all_data, pg_write_all_data, pg_monitor, quorum_admin");
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);

# ---- CREATE, and a switchover under load

$n1->sql("CREATE SUBSCRIPTION s CONNECTION '$conninfo' PUBLICATION feed WITH (disable_on_error = true)");
is($n2->sql('SELECT name, enabled, node_name, publications, slot_name, tables FROM quorum.subscriptions'),
	's|t|n1|{feed}|s|1', 'all nodes list a new subscription');
is($n1->sql(q{SELECT count(*) FROM quorum.unreplicated_objects WHERE kind = 'subscription'}), 0,
	'it is not among what a failover leaves behind');
wait_for_syncs();
$publisher->start_load('feed');
wait_for($n1, 'SELECT count(*) > 20 FROM feed', 't');
lead($n2);
wait_for($n2, 'SELECT count(*) > ' . $n2->sql('SELECT count(*) FROM feed') . ' FROM feed', 't');
$publisher->stop_load;
received('feed', 'each row arrives once across a switchover, which does not count as an error');
wait_for($n1, 'SELECT count(*) FROM pg_subscription', 0);
foreach my $statement ('DROP SUBSCRIPTION IF EXISTS s', 'ALTER SUBSCRIPTION s DISABLE',
	q{CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION feed})
{
	like($n1->query("BEGIN READ WRITE; $statement")->{stderr},
		qr/25006: subscription "s" follows the leader/, "a follower refuses $statement");
}

# ---- ALTER, and a former leader that returns with an outdated copy

$n2->stop('fast');
$leader = $cluster->wait_for_leader(not => $n2);
wait_for($leader, 'SELECT quorum.is_writer()', 't');
$leader->sql($_) foreach (
	'ALTER SUBSCRIPTION s RENAME TO "New name"',
	qq{ALTER SUBSCRIPTION "New name" CONNECTION '$conninfo application_name=moved'},
	'ALTER SUBSCRIPTION "New name" ADD PUBLICATION more',
	'ALTER SUBSCRIPTION "New name" SET (binary = true, streaming = on, synchronous_commit = local)',
	'ALTER SUBSCRIPTION "New name" OWNER TO boss',
	q{COMMENT ON SUBSCRIPTION "New name" IS 'it''s ours'},
	'BEGIN; ALTER SUBSCRIPTION "New name" SET (binary = false); ROLLBACK',
	'ALTER ROLE boss RENAME TO chief');
my $definition = q{SELECT to_jsonb(s) - 'oid' - 'subdbid' - 'subowner', subowner::regrole,
	obj_description(oid, 'pg_subscription') FROM pg_subscription AS s};
my $altered = $leader->sql($definition);
$n2->start;
wait_for($n2, 'SELECT count(*) FROM pg_subscription', 0);
lead($n2);
received('feed', 'a restarted former leader takes the subscription over again');
is($n2->sql($definition), $altered, 'with all that was altered meanwhile');
$n2->sql('ALTER SUBSCRIPTION "New name" RENAME TO s');

# ---- disable_on_error, SKIP, a moved origin, and ENABLE

sub fail_on
{
	my ($number) = @_;
	$publisher->sql("INSERT INTO feed VALUES ($number)");
	wait_for($leader, 'SELECT enabled FROM quorum.subscriptions', 'f');
	return (slurp_file($leader->logfile) =~ /finished at (\w+\/\w+)/g)[-1];
}

$n2->sql('ALTER TABLE feed ADD CHECK (n > 0)');
$n2->sql(q{ALTER SUBSCRIPTION s SKIP (lsn = '} . fail_on(-1) . q{')});
lead($n3);
wait_for($n3, 'SELECT subenabled, subskiplsn > $$0/0$$ FROM pg_subscription', 'f|t');
$n3->sql('ALTER SUBSCRIPTION s ENABLE');
wait_for($n1, q{SELECT skip_lsn = '0/0' FROM quorum.subscription}, 't');
my $failed_at = fail_on(-2);

# This fails until the worker has released the origin, which is the last thing that it does.
wait_for($n3, "SELECT count(pg_replication_origin_advance('pg_' || oid, pg_lsn '$failed_at' + 1))
	FROM pg_subscription", 1);
lead($n1);
$n1->sql('ALTER SUBSCRIPTION s ENABLE');
$publisher->sql('ALTER TABLE feed REPLICA IDENTITY FULL; DELETE FROM feed WHERE n < 0');
received('feed', 'SKIP and a moved origin take effect on the next leader');

# ---- REFRESH, and switchovers during table syncs

# An open transaction on the publisher holds the sync while it creates its slot.
my $blocker = WaitingSession->new($publisher);

sub begin_sync
{
	my ($table) = @_;
	$publisher->sql("ALTER PUBLICATION more ADD TABLE $table");
	$blocker->run('BEGIN; SELECT pg_current_xact_id()');
	$leader->sql('ALTER SUBSCRIPTION s REFRESH PUBLICATION');
	QuorumCluster::wait_until('the slot of the sync', sub { $publisher->slots =~ /_sync_/ });
	return;
}

# Stops the subscription's apply worker where it holds no lock, and returns its PID.
sub stop_idle_worker
{
	my $pid;
	QuorumCluster::wait_until('the apply worker to be idle', sub {
		$pid = $leader->sql('SELECT pid FROM pg_stat_subscription WHERE relid IS NULL') or return 0;
		kill('STOP', $pid);
		QuorumCluster::wait_until('it to stop', sub { (QuorumNode::process_state($pid) // 'T') eq 'T' });
		return 1 if $leader->query("SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", timeout => 10)
		  ->{rows} eq 'LogicalApplyMain';
		kill('CONT', $pid);
		return 0;
	});
	return $pid;
}

# The sync cannot get beyond its COPY while the subscription's apply worker is stopped.
sub switch_over_after_copy
{
	my ($table, $node, $before) = @_;
	begin_sync($table);
	my $pid = stop_idle_worker();
	my $ok = eval {
		$blocker->run('COMMIT');
		wait_for_state($table, 'f');
		$publisher->insert($table, 5);
		$before->() if $before;
		lead($node);
	};
	kill('CONT', $pid);
	$ok or die $@;
	return;
}

begin_sync('copying');
lead($n2);
$blocker->run('COMMIT');
wait_for_syncs();
received('copying', 'a sync that had not committed its COPY starts again');
wait_for_slots('s');

switch_over_after_copy('copied', $n3);
wait_for_syncs();
received('copied', 'a sync that had committed its COPY catches up on the next leader');
wait_for_slots('s');
pass('neither leaves a slot on the publisher');

# ---- DDL on the tables

$publisher->sql('ALTER TABLE copied RENAME TO renamed; ALTER PUBLICATION more DROP TABLE copying');
$n3->sql('ALTER TABLE copied RENAME TO renamed; DROP TABLE copying; CREATE TABLE copying (n bigint)');
lead($n1);
received('renamed', 'a renamed table stays subscribed');
unlike(slurp_file($n1->logfile), qr/WARNING:.*not closed/, 'a row that is routed to a partition raises no warning');
is($n1->sql('SELECT srrelid::regclass::text FROM pg_subscription_rel ORDER BY 1'), "feed\nrenamed",
	'a table that was dropped and created again does not');

# ---- local tables

$publisher->sql('CREATE PUBLICATION mixed FOR TABLE scratch, copying');
is($n1->query('ALTER SUBSCRIPTION s ADD PUBLICATION mixed')->{sqlstate}, '0A000',
	'a subscription that follows the leader cannot gain a local table');
like($n1->query($_)->{stderr}, qr/0A000: subscription "s" follows the leader, so table "public\.\w+" must be/,
	"nor can its tables become local: $_")
  foreach 'ALTER TABLE feed SET UNLOGGED', q{SELECT quorum.keep_rows_local('feed')}, 'SELECT quorum.unreplicate_database()';
like($n1->query("CREATE SUBSCRIPTION own CONNECTION '$conninfo' PUBLICATION mixed")->{stderr},
	qr/WARNING:.*"own" does not follow the leader/, 'a new one with a local table stays on its node');
received('scratch', 'and works there');
is($n1->sql(q{SELECT object FROM quorum.unreplicated_objects WHERE kind = 'subscription'}), 'own', 'and is listed');

# PostgreSQL can leave a slot on the publisher if a subscription is dropped while a sync creates it.
wait_for($n1, q{SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'}, 0);
wait_for_slots('own,s');
$n1->sql('DROP SUBSCRIPTION own');

# ---- passwords

is($n2->sql('SET ROLE reader; SELECT count(*) FROM quorum.subscription'), 0, 'only superusers read the rows');
is($n1->query(q{SET ROLE reader; INSERT INTO quorum.subscription (id, name) VALUES (gen_random_uuid(), 'x')})->{sqlstate},
	'42501', 'or write them');
like($n2->sql('SET ROLE reader; SELECT * FROM quorum.subscriptions'), qr/\As\|chief\|(?!.*$Publisher::PASSWORD)/s,
	'the view has no password');
is($n1->query(q{SELECT quorum.unreplicate('quorum.subscription')})->{sqlstate}, '0A000', 'the rows stay replicated');

# ---- multi-primary mode

$n1->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
OlderBuild::make_leader($cluster, $n2);
$publisher->assert_received($n3, 'feed', 'in multi-primary mode the subscription goes on');
like($n2->query('DROP SUBSCRIPTION s')->{stderr}, qr/25006: subscription "s" runs on node "n1"/, 'on the same node');
$n2->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
lead($n2);
received('feed', 'and follows the leader again in single-primary mode');

# ---- DROP, with the slot of a table sync from before a switchover

switch_over_after_copy('dropped', $n3, sub { $leader->sql('ALTER SUBSCRIPTION s DISABLE') });
$n3->sql('DROP SUBSCRIPTION s');
is($publisher->slots, '', 'DROP SUBSCRIPTION drops all its slots');
wait_for($_, 'SELECT count(*) FROM (SELECT FROM pg_subscription UNION ALL SELECT FROM pg_replication_origin
	UNION ALL SELECT FROM quorum.subscription UNION ALL SELECT FROM quorum.subscription_progress
	UNION ALL SELECT FROM quorum.subscription_copy) AS remains', 0) foreach $cluster->nodes;
$cluster->assert_same_digest('feed');
unlike(slurp_file($_->logfile), qr/$Publisher::PASSWORD/, 'no password in the log of ' . $_->name)
  foreach $cluster->nodes;

$blocker->finish;
$cluster->cleanup;
done_testing();
