# Flyway and Liquibase migrate a replicated database while the leader is killed twice: within a transactional
# migration, and within CREATE UNIQUE INDEX CONCURRENTLY.  Two instances of the application start at once,
# and only the tool's own lock keeps them apart.  Each migration takes effect exactly once, on all nodes.
# test/run/check-migration-tools fetches the jars.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, "$FindBin::Bin/../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use ReplicatedDatabase;
use Test::More;
use WireClient;

my $jars = "$ENV{TESTDIR}/build/migration_tools";
my $database = ReplicatedDatabase->new;
my $cluster = $database->{cluster};
my ($leader) = $database->nodes;
my $url = $leader->sql(q{SELECT quorum.connection_string('jdbc')});
my $runs = 0;
my @running;

END { local $?; $_->{run}->kill_kill foreach @running; }

sub start_tool
{
	my ($command) = @_;
	my $log = "$PostgreSQL::Test::Utils::log_path/migration_tool_" . ++$runs . "_$command.log";
	local $ENV{REDGATE_DISABLE_TELEMETRY} = 'true';
	push @running, { log => $log, run => IPC::Run::start(
		[ 'java', '-XX:TieredStopAtLevel=1', '-cp', "$jars:$jars/*", 'Migrate', $command, "$url&ApplicationName=tool$runs",
			"$FindBin::Bin/tools" ], '<', '/dev/null', '>&', $log, IPC::Run::timeout(600)) };
	return;
}

sub logs { return join("\n", map { slurp_file($_->{log}) } @running); }

# Waits for the tools that run, and expects so many of them to succeed.
sub assert_successes
{
	my ($expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(scalar(grep { $_->{run}->finish } @running), $expected, $name) or diag(logs());
	@running = ();
	return;
}

# For a session of the tool that was started last.
sub wait_for_session
{
	my ($what, $condition) = @_;
	QuorumCluster::wait_until($what, sub {
		die "the tool has failed before $what:\n" . logs() if logs() =~ /^Exception in thread/m;
		return $leader->sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'tool$runs' AND $condition") > 0;
	}, 90, \&logs);
	return;
}

# Returns the old leader, which is still down.
sub fail_over
{
	my $old = $leader;
	$old->kill9(all => 1);
	$leader = $cluster->wait_for_leader(not => $old);
	QuorumCluster::wait_until('a writer', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
	return $old;
}

sub session_after
{
	my ($sql) = @_;
	my $session = WireClient->new($leader);
	$session->value($sql);
	return $session;
}

my %tools = (
	flyway => {
		schema => 'flyway',
		waits_for_lock => q{query LIKE '%pg_try_advisory_lock%'},
		history => q{SELECT string_agg(description, ', ' ORDER BY installed_rank) FROM flyway.flyway_schema_history WHERE type = 'SQL'},
		after_failover => sub { } },
	liquibase => {
		schema => 'public',
		waits_for_lock => q{state = 'idle' AND query = 'ROLLBACK'},
		history => q{SELECT string_agg(id, ', ' ORDER BY orderexecuted) FROM databasechangelog},
		# Its lock is a row, so it outlives the session, as it does when a single server restarts.
		after_failover => sub {
			is($leader->sql('SELECT locked FROM databasechangeloglock'), 't', 'liquibase: the new leader has the lock row');
			start_tool('releaseLocks');
			assert_successes(1, 'liquibase: release-locks frees it');
		} });

foreach my $name (sort keys %tools)
{
	my $tool = $tools{$name};
	my $purchase = "$tool->{schema}.purchase";

	my $gate = session_after('SELECT pg_advisory_lock(1)');
	start_tool($name);
	wait_for_session('the transactional migration', q{wait_event = 'advisory'});
	start_tool($name);
	wait_for_session('the second instance', $tool->{waits_for_lock});
	fail_over()->start;
	assert_successes(0, "$name: both instances report the lost connection");
	is($leader->sql($tool->{history}), 'tables', "$name: the history has the first migration only");
	is($leader->sql("SELECT sum(cents) FROM $purchase"), '100000', "$name: nothing of the second has taken effect");
	$tool->{after_failover}->();

	# An old snapshot keeps the index build from finishing.  The old leader returns only after the
	# migrations, with the invalid index that the build has left there.
	my $reader = session_after('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	start_tool($name);
	wait_for_session('the index build', q{wait_event = 'virtualxid' AND query LIKE '%CREATE UNIQUE INDEX CONCURRENTLY%'});
	ok($leader->query("UPDATE $purchase SET customer_id = 2 WHERE id = (SELECT min(id) FROM $purchase)")->{ok},
		"$name: the table takes writes during the build");
	my $old_leader = fail_over();
	assert_successes(0, "$name: the build is interrupted");
	is($leader->sql($tool->{history}), 'tables, backfill', "$name: the history has the second migration");
	$tool->{after_failover}->();

	start_tool($name) foreach 1 .. 2;
	assert_successes(2, "$name: two instances that start at once both succeed");
	$old_leader->start;
	$cluster->wait_applied;
	my $indexes = "SELECT string_agg(relname || ' ' || indisvalid, ', ' ORDER BY relname) FROM pg_index"
	  . " JOIN pg_class ON oid = indexrelid WHERE indrelid = '$purchase'::regclass";
	my $expected = 'purchase_by_customer true, purchase_by_reference true, purchase_pkey true';
	foreach my $node ($cluster->nodes)
	{
		my $on_node = "$name, " . $node->name;
		eval { QuorumCluster::wait_until('the background builds', sub { $node->sql($indexes) eq $expected }) };
		is($node->sql($indexes), $expected, "$on_node: exactly the intended indexes are there");
		is($node->sql($tool->{history}), 'tables, backfill, unique reference, constraints, indexes, reindex, views',
			"$on_node: each migration is recorded once");
		is($node->sql("TABLE $tool->{schema}.revenue"), '101000', "$on_node: the backfill has run once");
	}
	$database->assert_same($name);
}

$database->cleanup;
done_testing();
