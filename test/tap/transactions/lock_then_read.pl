# A session that gets a lock sees what the previous holder committed, also while an unrelated COMMIT
# that is earlier in the log stalls. First single cases, then a workload with a checker.
# ROUNDS=n stalls more commits under the workload.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PowerLoss;
use QuorumCluster;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1,
	conf => "quorum.commit_timeout = 120s\nquorum.election_timeout = 2s");
my $leader = $cluster->wait_for_leader;

# Each way locks an account, reads the number of its last booking and books the next one.
$leader->sql(q{
	CREATE TABLE unrelated (v int);
	CREATE TABLE account (id int PRIMARY KEY, uses int DEFAULT 0);
	INSERT INTO account SELECT generate_series(1, 40);
	CREATE TABLE booking (account int, n int);
	CREATE INDEX ON booking (account, n);
	CREATE FUNCTION book(k int) RETURNS void LANGUAGE plpgsql AS $$
		BEGIN INSERT INTO booking SELECT k, coalesce(max(n), 0) + 1 FROM booking WHERE account = k; END $$;
	CREATE FUNCTION by_row_lock(k int) RETURNS void LANGUAGE plpgsql AS $$
		BEGIN PERFORM FROM account WHERE id = k FOR UPDATE; PERFORM book(k); END $$;
	CREATE FUNCTION by_advisory_lock(k int) RETURNS void LANGUAGE sql AS
		'SELECT pg_advisory_xact_lock(k); SELECT book(k)';
	CREATE FUNCTION by_skip_locked(k int) RETURNS void LANGUAGE plpgsql AS $$
		BEGIN
			LOOP
				PERFORM FROM account WHERE id = k FOR UPDATE SKIP LOCKED;
				EXIT WHEN FOUND;
				PERFORM pg_sleep(0.002);
			END LOOP;
			PERFORM book(k);
		END $$;
	CREATE FUNCTION book_new() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM book(NEW.id); RETURN NULL; END $$;
	CREATE TRIGGER book AFTER UPDATE ON account FOR EACH ROW EXECUTE FUNCTION book_new();
	CREATE FUNCTION by_trigger(k int) RETURNS void LANGUAGE sql AS 'UPDATE account SET uses = uses + 1 WHERE id = k'});
my @ways = qw(by_row_lock by_advisory_lock by_skip_locked by_trigger);

my $observer = WireClient->new($leader);

sub session
{
	my ($settings) = @_;
	my $session = WireClient->new($leader);
	$session->value($settings) if $settings;
	return $session;
}

sub wait_type { return $observer->value("SELECT wait_event_type FROM pg_stat_activity WHERE pid = $_[0]{pid}") // ''; }
sub has_answer { return WireClient::can_read_before($_[0]{socket}, Time::HiRes::time() + 0.001); }

sub wait_until_waiting
{
	my ($session, $type) = @_;
	QuorumCluster::wait_until("a session to wait for $type", sub { has_answer($session) || wait_type($session) =~ $type });
	return;
}

sub bookings { return $observer->value("SELECT string_agg(n::text, ' ' ORDER BY n) FROM booking WHERE account = $_[0]"); }

# Runs the code while an unrelated COMMIT is frozen between its proposal and its local commit.
my $stalled = session();

sub beside_stalled_commit
{
	my ($code) = @_;
	my $worker = $leader->worker_pid('consensus');
	$stalled->value('BEGIN; INSERT INTO unrelated VALUES (1)');
	kill('STOP', $worker);
	$stalled->ask('COMMIT');
	wait_until_waiting($stalled, qr/Extension/);
	kill('STOP', $stalled->{pid});
	kill('CONT', $worker);
	my $has_run = eval { $code->(); 1 };
	kill('CONT', $stalled->{pid});
	die $@ unless $has_run;
	$stalled->answer eq '00000 I' or die "the stalled COMMIT failed: $stalled->{error}{M}";
	return;
}

# Returns a session that holds the account's lock, and one that waits for it.
sub holder_and_waiter
{
	my ($way, $account, $settings) = @_;
	my ($holder, $waiter) = (session(), session($settings));
	$holder->value("BEGIN; SELECT $way($account)");
	$waiter->ask("SELECT $way($account)");
	wait_until_waiting($waiter, qr/Lock|Timeout/);
	return ($holder, $waiter);
}

# ---- The next holder waits for the stalled commit; when that wait runs out, it gets an error.

my @cases;
foreach my $way (@ways)
{
	foreach my $consistency ('linearizable', 'local')
	{
		foreach my $timeout ('120s', '100ms')
		{
			my $account = @cases + 1;
			my @sessions = holder_and_waiter($way, $account,
				"SET quorum.read_consistency = '$consistency'; SET quorum.commit_timeout = '$timeout'");
			push @cases, { name => "$way, $consistency", account => $account, is_patient => $timeout eq '120s',
				holder => $sessions[0], waiter => $sessions[1] };
		}
	}
}
beside_stalled_commit(
	sub {
		$_->{holder}->value('COMMIT') foreach @cases;
		is($_->{waiter}->answer, '25006 I', "$_->{name}: a wait that runs out is an error")
		  foreach grep { !$_->{is_patient} } @cases;
		is(session(q{SET default_transaction_isolation = 'repeatable read'})->value('SELECT role FROM quorum.status'),
			'leader', 'quorum.status answers meanwhile');
		my $block = session(q{SET quorum.read_consistency = 'local'; SET quorum.commit_timeout = '100ms'});
		is($block->query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1'), '00000 T', 'a transaction can begin');
		is($block->query('SELECT count(*) FROM booking'), '25006 E', 'but cannot read under a snapshot with a gap');
	});
foreach my $case (grep { $_->{is_patient} } @cases)
{
	is($case->{waiter}->answer . ' ' . bookings($case->{account}), '00000 I 1 2', "$case->{name}: the next holder sees the last one");
}
$_->close foreach map { @$_{qw(holder waiter)} } @cases;

# ---- A row lock is free before its holder has finished its COMMIT.

my $module = PowerLoss::build_module('slow_commit');
my $file = "$PostgreSQL::Test::Utils::tmp_check/holder_is_frozen";
my ($holder, $waiter) = holder_and_waiter('by_skip_locked', 20);
$holder->value("LOAD '$module'; SET slow_commit.file = '$file'");
PostgreSQL::Test::Utils::append_to_file($file, '');
beside_stalled_commit(
	sub {
		$holder->ask('COMMIT');
		wait_until_waiting($waiter, qr/Extension/);
	});
unlink($file);
is(join(' ', $holder->answer, $waiter->answer, bookings(20)), '00000 I 00000 I 1 2', 'a commit that is visible but unfinished is seen');

# ---- All queries of a STABLE function read under one snapshot.

$leader->sql(q{
	CREATE FUNCTION growth() RETURNS bigint STABLE LANGUAGE plpgsql AS $$
		DECLARE before bigint;
		BEGIN
			SELECT count(*) INTO before FROM unrelated;
			PERFORM pg_advisory_xact_lock(99);
			RETURN (SELECT count(*) FROM unrelated) - before;
		END $$;
	CREATE FUNCTION call_growth() RETURNS bigint LANGUAGE plpgsql AS $$ BEGIN RETURN growth(); END $$});
$holder->value('BEGIN; SELECT pg_advisory_xact_lock(99); INSERT INTO unrelated VALUES (2)');
$waiter->ask('SELECT call_growth()');
wait_until_waiting($waiter, qr/Lock/);
$holder->value('COMMIT');
is($waiter->answer . ' ' . substr($waiter->{rows}[0], 6), '00000 I 0', 'a STABLE function sees no commit between its queries');

# ---- The snapshot that a STABLE function inherits survives the function's EXCEPTION block.

$leader->sql(q{
	CREATE FUNCTION lookup(k int) RETURNS int STABLE LANGUAGE plpgsql AS $$
		BEGIN
			SELECT id INTO STRICT k FROM account WHERE id = k;
			RETURN k;
		EXCEPTION WHEN no_data_found THEN
			RETURN (SELECT count(*) FROM account);
		END $$;
	CREATE FUNCTION call_lookup(k int) RETURNS int LANGUAGE plpgsql AS $$ BEGIN k := lookup(k); RETURN lookup(k); END $$});
is(session(q{SET quorum.read_consistency = 'local'})->value('SELECT call_lookup(0)'), 40, 'an EXCEPTION block, in a local read');
is(($cluster->followers)[0]->sql('PREPARE p(int) AS SELECT $1; EXECUTE p(call_lookup(0))'), 40, 'and in an argument of EXECUTE');

# ---- The workload: clients book in all ways, and commits stall for longer than two seconds.

$leader->sql('DELETE FROM booking');
my @scripts;
foreach my $number (0 .. $#ways)
{
	my $script = "$PostgreSQL::Test::Utils::tmp_check/$ways[$number].sql";
	PostgreSQL::Test::Utils::append_to_file($script, "SELECT $ways[$number](" . ($number + 1) . ");\n");
	push @scripts, '-f', $script;
}
my $count = q{SELECT count(*) FROM booking};
my @clients = map {
	IPC::Run::start([ 'pgbench', '-n', '-c', 6, '-T', 3600, @scripts,
		$leader->load_connstr('postgres') . " options='-c quorum.read_consistency=$_'" ], '>&', '/dev/null')
} 'linearizable', 'local';
foreach (1 .. $ENV{ROUNDS} || 2)
{
	my $before = $observer->value($count);
	QuorumCluster::wait_until('more bookings', sub { $observer->value($count) > $before + 300 });
	beside_stalled_commit(sub { Time::HiRes::sleep(2.5) });    # the fault, not a wait for anything
}
is($observer->value(q{SELECT count(*) FROM pg_stat_activity WHERE application_name = 'load'}), 12, 'no client got an error');
$cluster->kill_load(@clients);

# The checker: each account's bookings are numbered 1, 2, 3, ... on every node.
my $anomalies = q{
	SELECT count(*) FROM (SELECT n, row_number() OVER (PARTITION BY account ORDER BY n) AS expected FROM booking) AS b
	WHERE n <> expected};
is($_->sql($anomalies), 0, $_->name . ': no booking missed the one before it') foreach $cluster->nodes;
$cluster->assert_same_digest('booking');

done_testing();
