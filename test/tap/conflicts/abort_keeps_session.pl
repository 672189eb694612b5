# Whoever stands in the way of an agreed entry loses his transaction, and nothing else: whatever his client and he are at, it is told 40001, its locks are free at
# once, and the session goes on.  Only one whose client is silent in the middle of a statement is ended.  The client speaks the protocol itself, since drivers
# never show some of these states.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);
use WireClient;

use constant LONG_COMMENT => 30_000_000;

my $cluster = QuorumCluster->new(nodes => 3, conf => "max_prepared_transactions = 5\n");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$leader->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, v text, u int UNIQUE);
	INSERT INTO t SELECT i, 'first', i FROM generate_series(1, 200) AS i;
	SELECT quorum.replicate('t')});
$cluster->wait_applied;
$node->sql(q{CREATE TABLE local (id int); CREATE ROLE writer LOGIN;
	SET quorum.ddl = 'local'; GRANT INSERT ON t TO writer; GRANT ALL ON local TO writer});

# Changes row $id on the leader, and returns once the node has applied it, though somebody there may hold it.
my $winner = WireClient->new($leader);
my $watcher = WireClient->new($node);
my $log_index;

sub change
{
	my ($change) = @_;
	die "$change: $winner->{error}{M}" unless $winner->query($change) eq '00000 I';
	$log_index = $winner->value('SELECT quorum.last_commit_index()');
	my $applied = $watcher->query("SET statement_timeout = '30s'; SELECT quorum.wait_for($log_index)");
	return $applied eq '00000 I' ? 1 : diag("$change: not applied: $watcher->{error}{M}") && 0;
}

my $log_start = length(slurp_file($node->logfile));
my ($id, $client, $name) = (0);

# A new row and a name; the client stays the same all the time.
sub begin_case
{
	($name) = @_;
	$id++;
	return;
}

sub loses_row { ok(change("UPDATE t SET v = 'agreed' WHERE id = $id"), "$name: the entry is applied"); return; }
sub answers { my ($answer, $expected, $to) = @_; is($answer, $expected, "$name: $to"); return; }

sub wait_until_asleep
{
	QuorumCluster::wait_until("$name: pg_sleep()",
		sub { $node->sql("SELECT wait_event FROM pg_stat_activity WHERE pid = $client->{pid}") eq 'PgSleep' });
	return;
}

sub lives_on
{
	answers($client->query('ROLLBACK'), '00000 I', 'the session can go on') if $client->query('SELECT 1') !~ /I$/;
	is($client->value('SELECT pg_backend_pid()'), $client->{pid}, "$name: it is the same session");
	is($client->value("SET quorum.read_consistency = 'local'; SELECT v FROM t WHERE id = $id"), 'agreed', "$name: it sees what was agreed");
	return;
}

$client = WireClient->new($node);
my $lock = sub { "SELECT * FROM t WHERE id = $id FOR UPDATE" };

# ---- an idle block, and what its client may send next
foreach my $next (
	[ 'SELECT 1' => '40001 E', 'SELECT 1' => '40001 E', 'COMMIT' => '40001 I' ],
	[ 'COMMIT' => '40001 I' ],
	[ 'ROLLBACK' => '00000 I' ],
	[ 'COMMIT AND CHAIN' => '40001 I' ],
	[ 'ROLLBACK AND CHAIN' => '00000 T', 'SELECT 1' => '00000 T', 'SELECT 1/0' => '22012 E', 'SELECT 1' => '25P02 E', 'COMMIT' => '00000 I' ],
	[ q{PREPARE TRANSACTION 'x'} => '40001 I' ],
	[ 'nonsense' => '42601 E', 'SELECT 1' => '40001 E' ],
	[ 'ROLLBACK TO s' => '40001 E', 'RELEASE s' => '40001 E', 'ROLLBACK' => '00000 I' ])
{
	my @next = @$next;
	begin_case("idle in a block, then $next[0]");
	answers($client->query("BEGIN; INSERT INTO local VALUES ($id); SAVEPOINT s; " . $lock->()), '00000 T', 'it has begun');
	loses_row();
	while (my ($sql, $expected) = splice(@next, 0, 2))
	{
		answers($client->query($sql), $expected, $sql);
		like($client->{error}{D}, qr/^The transaction held a lock that log index $log_index, of node "\Q@{[ $leader->name ]}\E", needs for key \(id\)=\($id\) of table "t"\./,
			"$name: which it is told") if $expected =~ /^40001/;
	}
	lives_on();
}

# ---- the signal arrives while the session rebuilds its cache entry for the table of an open cursor
begin_case('idle with a cursor on a table that has changed');
answers($client->query('BEGIN; DECLARE c CURSOR FOR TABLE local; FETCH c; ' . $lock->()), '00000 T', 'it has begun');
$node->sql('GRANT SELECT ON local TO PUBLIC');
loses_row();
answers($client->query('FETCH c'), '40001 E', 'FETCH');
lives_on();

# ---- the end of a block, while the server reads what it is told: a long comment takes it a moment
foreach my $end ('COMMIT', 'commit and chain', q{PREPARE TRANSACTION 'x'}, 'ROLLBACK', 'END')
{
	$client->query('SET log_min_messages = panic') if $end eq 'END';    # the last one without a log that shows errors
	my $answer = '';
	foreach my $attempt (1 .. 20)
	{
		begin_case("$end is being read, attempt $attempt");
		answers($client->query('BEGIN; ' . $lock->() . '; SAVEPOINT s'), '00000 T', 'it has begun');
		$client->ask("$end /*" . 'x' x LONG_COMMENT . '*/');
		loses_row();
		$answer = $client->answer;
		last if $answer !~ /^(?:00000|0A000)/;
		$client->query('ROLLBACK') if $answer =~ /T$/;    # it was faster; PREPARE is refused with replicated tables
	}
	answers($answer, '40001 I', 'the block is over');
	lives_on();
}
$client->query('RESET log_min_messages');

# ---- the next block, which begins in the same message as the last one ends: it is not over until its client says so
begin_case('COMMIT and what follows it in one message');
answers($client->query('BEGIN'), '00000 T', 'it has begun');
$client->ask('COMMIT; BEGIN; ' . $lock->() . '; SELECT pg_sleep(60)');
wait_until_asleep();
loses_row();
answers($client->answer, '40001 E', 'the statement');
answers($client->query('INSERT INTO local VALUES (-1)'), '25P02 E', 'nothing runs before the end of the block');
lives_on();

# ---- COMMIT itself is cancelled, in a trigger that it fires, which has run other statements before
$client->query(q{CREATE FUNCTION wait_a_while() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN SET LOCAL work_mem = 100; PERFORM pg_sleep(60); RETURN NULL; END'});
$client->query('CREATE TABLE checked (id int); CREATE CONSTRAINT TRIGGER late AFTER INSERT ON checked DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION wait_a_while()');
begin_case('a deferred trigger');
answers($client->query('BEGIN; INSERT INTO checked VALUES (1); ' . $lock->()), '00000 T', 'it has begun');
$client->ask('COMMIT');
wait_until_asleep();
loses_row();
answers($client->answer, '40001 I', 'COMMIT');
lives_on();

# ---- savepoints, cursors, and what outlives a transaction
begin_case('a failed savepoint among others');
answers($client->query('BEGIN; ' . $lock->() . join('', map { "; SAVEPOINT s$_" } 1 .. 50)), '00000 T', 'it has begun');
answers($client->query('SELECT 1/0'), '22012 E', 'its own error');
loses_row();
answers($client->query('ROLLBACK TO s3'), '40001 E', 'no savepoint is left');
lives_on();

begin_case('a cursor');
answers($client->query('DECLARE held CURSOR WITH HOLD FOR SELECT 42; PREPARE kept AS SELECT 43'), '00000 I', 'what is to stay');
answers($client->query("BEGIN; DECLARE c CURSOR FOR " . $lock->() . '; FETCH c'), '00000 T', 'it has begun');
loses_row();
answers($client->query('FETCH c'), '40001 E', 'FETCH');
lives_on();
is($client->value('FETCH held') . $client->value('EXECUTE kept'), '4243', "$name: a held cursor and a prepared statement of before are still there");

# ---- the extended protocol: inside a block, and without one before Sync
begin_case('between Bind and Execute');
answers($client->query('BEGIN; ' . $lock->()), '00000 T', 'it has begun');
$client->parse('SELECT 1')->bind->flush->wait_for('2');
loses_row();
answers($client->execute->sync, '40001 E', 'Execute');
lives_on();

begin_case('a portal with a row limit');
answers($client->query('BEGIN'), '00000 T', 'it has begun');
$client->parse("SELECT * FROM t WHERE id >= $id ORDER BY id FOR UPDATE")->bind(portal => 'p')->execute(1, 'p')->flush->wait_for('s');
loses_row();
answers($client->execute(1, 'p')->sync, '40001 E', 'the next rows');
lives_on();

begin_case('half a message is there');
answers($client->query('BEGIN; ' . $lock->()), '00000 T', 'it has begun');
my $whole = WireClient::message('Q', "SELECT 1\0");
$client->send_bytes(substr($whole, 0, 7));
loses_row();
answers($client->send_bytes(substr($whole, 7))->answer, '40001 E', 'the other half');
lives_on();

begin_case('a block, before Sync');
answers($client->query('BEGIN'), '00000 T', 'it has begun');
$client->parse($lock->())->bind->execute->flush->wait_for('C');
loses_row();
answers($client->sync, '00000 E', 'Sync');
answers($client->query('COMMIT'), '40001 I', 'COMMIT');
lives_on();

foreach my $next ([ 'Sync', sub { } ], [ 'Execute of its portal', sub { $client->execute } ], [ 'a new statement', sub { $client->parse('SELECT 1')->bind->execute } ])
{
	begin_case("no block, before Sync, then $next->[0]");
	$client->parse("INSERT INTO local VALUES (-1) RETURNING (SELECT v FROM t WHERE id = $id)")->bind->execute;
	$client->parse($lock->())->bind->execute->flush->wait_for('C');
	$client->wait_for('C');
	loses_row();
	$next->[1]->();
	answers($client->sync, '40001 I', $next->[0]);
	lives_on();
}
is($node->sql('SELECT count(*) FROM local'), 0, 'nothing that was aborted is there');

# ---- at a statement; with and without a log that shows errors
foreach my $messages ('warning', 'panic')
{
	answers($client->query("SET log_min_messages = $messages"), '00000 I', "log_min_messages = $messages");
	begin_case("at a statement in a savepoint, log_min_messages = $messages");
	answers($client->query('BEGIN; ' . $lock->() . '; SAVEPOINT s'), '00000 T', 'it has begun');
	$client->ask('SELECT pg_sleep(60)');
	wait_until_asleep();
	loses_row();
	answers($client->answer, '40001 E', 'the statement');
	like($client->{error}{D}, qr/log index $log_index, .* for key \(id\)=\($id\) of table "t"/, "$name: it is told why");
	answers($client->query('ROLLBACK TO s'), '40001 E', 'the savepoint is gone, too');
	lives_on();

	begin_case("an exception block, log_min_messages = $messages");
	answers($client->query('BEGIN; ' . $lock->()), '00000 T', 'it has begun');
	$client->ask(q{DO $$ BEGIN PERFORM pg_sleep(60); EXCEPTION WHEN others OR query_canceled THEN PERFORM pg_sleep(60); END $$});
	wait_until_asleep();
	loses_row();
	answers($client->answer, '40001 E', 'the statement');
	lives_on();

	begin_case("idle, log_min_messages = $messages");
	answers($client->query('BEGIN; ' . $lock->()), '00000 T', 'it has begun');
	loses_row();
	answers($client->query('SELECT 1'), '40001 E', 'a statement');
	answers($client->query('COMMIT'), '40001 I', 'COMMIT');
	lives_on();
}
answers($client->query('RESET log_min_messages'), '00000 I', 'log_min_messages as before');

# ---- a client that retries the whole from outside of a nested block
begin_case('a retry loop outside of a nested block');
my $tries = 0;
TRY: while (1)
{
	$tries++;
	foreach my $sql ('BEGIN', $lock->(), 'SAVEPOINT s', "UPDATE t SET v = v || '!' WHERE id = $id", 'RELEASE s', 'COMMIT')
	{
		loses_row() if $sql eq 'RELEASE s' && $tries == 1;
		my $answer = $client->query($sql);
		next if $answer =~ /^00000/;
		answers($answer, '40001 E', $sql);
		answers($client->query('ROLLBACK TO s'), '40001 E', 'what the inner block does');
		answers($client->query('ROLLBACK'), '00000 I', 'what the outer block does');
		next TRY;
	}
	last;
}
is("$tries " . $client->value("SELECT v FROM t WHERE id = $id"), '2 agreed!', "$name: the second try succeeds");

# ---- what is kept of it, and shown to whom
my @last = split(/\|/, $node->sql(q{SELECT schema_name, table_name, key, log_index IS NULL, winner_node, winner_index FROM quorum.conflicts ORDER BY occurred_at DESC LIMIT 1}));
is_deeply(\@last, [ 'public', 't', "(id)=($id)", 't', $leader->name, $log_index ], 'quorum.conflicts has the table, the key and the winner');
{
	begin_case('somebody who may not read the table');
	my $writer = WireClient->new($node, user => 'writer');
	answers($writer->query("BEGIN; INSERT INTO t VALUES (1000, 'never', 1001)"), '00000 T', 'it has begun');
	ok(change(q{INSERT INTO t VALUES (1001, 'secret', 1001)}), "$name: the entry is applied");
	answers($writer->query('SELECT 1'), '40001 E', 'a statement');
	like($writer->{error}{D}, qr/needs for table "t"\. It was not committed\.$/, "$name: is not told the key");
	$writer->close;
	is($node->sql(q{SELECT table_name || coalesce(key, ' without key') FROM quorum.conflicts ORDER BY occurred_at DESC LIMIT 1}), 't without key', "$name: nor is anybody else");
}

# ---- a session that stands in the way just when its transaction ends: its next statement is not cancelled in its place
{
	my $row = ++$id;
	my $pid = fork() // die 'fork failed';
	if ($pid == 0)
	{
		my $writer = WireClient->new($leader);
		$writer->query("UPDATE t SET v = 'busy' WHERE id = $row") while 1;
	}
	my %answers;
	my $wanted = $node->sql('SELECT blockers_aborted FROM quorum.stats') + 20;
	my $until = time() + 60;
	do
	{
		foreach (1 .. 30)
		{
			$client->query("BEGIN; SELECT * FROM t WHERE id = $row FOR UPDATE");
			usleep(rand(10_000));    # about as long as one is let be
			$client->query('COMMIT');
			$answers{ $client->query('SELECT count(*) FROM generate_series(1, 100)') }++;
		}
	} until $node->sql('SELECT blockers_aborted FROM quorum.stats') >= $wanted || time() > $until;
	kill('KILL', $pid);
	waitpid($pid, 0);
	cmp_ok(time(), '<=', $until, 'many transactions stood in the way');
	is_deeply([ keys %answers ], ['00000 I'], 'what comes after them is never cancelled');
}

my $log = slurp_file($node->logfile);
unlike(substr($log, $log_start), qr/FATAL|PANIC/, 'no session was lost');

# ---- a client that is silent in the middle of a statement: there the server hears of nothing but the end of the session
sub is_ended
{
	my ($session, $begin) = @_;
	answers($session->query('BEGIN; ' . $lock->()), '00000 T', 'it has begun');
	$begin->();
	my $started = time();
	loses_row();
	cmp_ok(time() - $started, '>=', 0.5, "$name: it was given half a second");
	return;
}
begin_case('COPY without data');
my $silent = WireClient->new($node);
is_ended($silent, sub { $silent->ask('COPY local FROM STDIN')->wait_for('G') });
answers($silent->answer, '40001 lost', 'it is told why');

begin_case('a result that is not read');
my $deaf = WireClient->new($node);
is_ended($deaf, sub {
	$deaf->ask(q{SELECT repeat('x', 1000) FROM generate_series(1, 100000)});
	$node->poll_query_until('postgres', "SELECT wait_event = 'ClientWrite' FROM pg_stat_activity WHERE pid = $deaf->{pid}");
});
my @fatal = grep { /FATAL/ } split(/\n/, substr(slurp_file($node->logfile), length($log)));
is(scalar(grep { /terminating connection: its transaction stood in the way of one that a quorum agreed on/ } @fatal), 2, 'the log says why both are ended')
  or diag(join("\n", @fatal));

$cluster->assert_same_digest('t', 'all nodes are the same');
done_testing();
