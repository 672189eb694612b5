# Where each node takes writes, listeners hear of what is notified on any of them: as on one server, that is once for each transaction, in the order of commits, and only if it
# was committed.  Nor is a notification lost if its backend gives the transaction up and the log commits it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use WaitingSession;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "quorum.heartbeat_interval = 400ms\nquorum.election_timeout = 2s");
my $leader = $cluster->wait_for_leader;
my ($node, $other) = $cluster->followers;
$_->sql(q{
	CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_notify('news', 'row ' || new.id); RETURN NULL; END $$;
	CREATE FUNCTION tell_in_sql(text) RETURNS void LANGUAGE sql AS $$ SELECT pg_notify('news', $1) $$;
	CREATE FUNCTION tell_in_body(text) RETURNS void BEGIN ATOMIC SELECT pg_notify('news', $1); END}) foreach $cluster->nodes;
$leader->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, v text);
	CREATE TRIGGER tell AFTER INSERT ON t FOR EACH ROW WHEN (new.v = 'told') EXECUTE FUNCTION tell();
	CREATE TABLE mark (id int PRIMARY KEY);
	SELECT quorum.replicate_tables('{t, mark}')});
$cluster->wait_applied;

my @listeners = map { WaitingSession->new($_) } $leader, $node, $other;
$_->run('LISTEN news') foreach @listeners;

my $marks = 0;

# What these listeners have heard since the last call: all that comes before a mark which the node notifies now.
sub heard
{
	my ($notifier, @hearing) = @_;
	my $mark = 'mark ' . ++$marks;
	my @heard;
	$notifier->sql("BEGIN; INSERT INTO mark VALUES ($marks); NOTIFY news, '$mark'; COMMIT");
	foreach my $listener (@hearing)
	{
		my @payloads;
		QuorumCluster::wait_until($mark, sub {
			$listener->run('SELECT 1');    # psql shows what has come behind a statement
			push @payloads, $listener->output =~ /^Asynchronous notification "news" with payload "(.*)" received/mg;
			return @payloads && $payloads[-1] eq $mark;
		}, 30, sub { "heard: @payloads" });
		pop @payloads;
		push @heard, join(' / ', @payloads);
	}
	return join("\n", @heard);
}

sub all_hear
{
	my ($sql, $expected, $name) = @_;
	my $result = $node->query($sql);
	diag($result->{stderr}) if !$result->{ok};
	is(heard($node, @listeners), join("\n", ($expected) x 3), $name);
	return;
}

# ---- an independent server's local work stays local
$node->sql(q{
	CREATE TABLE job (id int);
	CREATE TRIGGER tell AFTER INSERT ON job FOR EACH ROW EXECUTE FUNCTION tell()});
foreach my $sql (q{NOTIFY news, 'row 1'}, 'INSERT INTO job VALUES (1)',
	q{BEGIN; SET LOCAL quorum.token = 'job'; INSERT INTO job VALUES (1); COMMIT},
	q{BEGIN; SELECT FROM mark FOR UPDATE; INSERT INTO job VALUES (1); COMMIT},
	q{BEGIN; INSERT INTO job VALUES (1); SAVEPOINT s; INSERT INTO t VALUES (1); ROLLBACK TO s; COMMIT})
{
	$node->sql($sql);
	is(heard($node, @listeners), "\nrow 1\n", "only its own server hears: $sql");
}
all_hear(q{BEGIN; INSERT INTO t VALUES (5); NOTIFY news, 'marked'; COMMIT}, 'marked', 'with a write to a marked table');

# ---- a replicated database
$node->sql('DROP TABLE job');
$leader->sql(q{SELECT quorum.unreplicate('t'), quorum.unreplicate('mark')});
$cluster->wait_applied;
$_->sql('DROP TABLE t, mark; DROP FUNCTION tell, tell_in_sql, tell_in_body') foreach $node, $other;
$leader->sql('SELECT quorum.replicate_database()');
$cluster->wait_applied;
all_hear(q{NOTIFY news, 'hello'}, 'hello', 'NOTIFY');
all_hear(q{SELECT pg_notify('news', v) FROM (VALUES ('one'), ('two')) AS s (v)}, 'one / two', 'pg_notify() in a query');
all_hear(q{SELECT tell_in_sql('in SQL')}, 'in SQL', 'a function in SQL');
all_hear(q{SELECT tell_in_body('in a body')}, 'in a body', 'a function whose body was parsed before');
all_hear(q{DO $$ BEGIN EXECUTE 'NOTIFY news, ''dynamic'''; PERFORM * FROM pg_notify('news', 'as a table'); END $$}, 'dynamic / as a table', 'a block');
all_hear(q{INSERT INTO t VALUES (1, 'told'), (2, 'told')}, 'row 1 / row 2', 'a trigger, with rows');
all_hear(q{BEGIN; NOTIFY news, 'a'; SAVEPOINT s; NOTIFY news, 'b'; ROLLBACK TO s; NOTIFY news, 'c'; SAVEPOINT s; NOTIFY news, 'd'; RELEASE s; NOTIFY news, 'a'; COMMIT}, 'a / c / d',
	'savepoints, and each once');
all_hear(q{BEGIN; NOTIFY news, 'no'; INSERT INTO t VALUES (3); ROLLBACK}, '', 'nothing of a transaction that is rolled back');
all_hear(q{BEGIN READ ONLY; NOTIFY news, 'read only'; COMMIT}, 'read only', 'a transaction that only reads');
all_hear(q{BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM t; NOTIFY news, 'serializable'; COMMIT}, 'serializable', 'a serializable one');
is($node->query(q{SELECT pg_notify('', 'x')})->{sqlstate}, '22023', 'a wrong channel is refused as by the server');
is($node->query(q{SELECT pg_notify('news', repeat('x', 8000))})->{sqlstate}, '22023', 'and too long a text');

my $local_change = 'BEGIN; CREATE TEMP TABLE scratch () ON COMMIT DROP';
$node->without_apply(sub {
	$leader->sql('INSERT INTO t VALUES (6)');
	$node->sql("SET quorum.read_consistency = local; $local_change; NOTIFY news, 'local'; COMMIT", timeout => 10);
});
all_hear('SELECT 1', 'local', 'a transaction with only local changes does not wait for apply');
ok(!$node->query("$local_change; NOTIFY news, 'failed';
	CREATE TEMP TABLE a (id int PRIMARY KEY) ON COMMIT DELETE ROWS; CREATE TEMP TABLE b (id int REFERENCES a);
	COMMIT")->{ok}, 'a COMMIT fails after its notifications were prepared');
$node->sql("$local_change; SELECT count(pg_notify('news', repeat('x', 5000) || i)) FROM generate_series(1, 70) AS i; COMMIT");
is(heard($node, @listeners) =~ s/x//gr, join("\n", (join(' / ', 1 .. 70)) x 3), 'notifications may exceed one log entry');
$node->sql("$local_change; SET LOCAL quorum.token = 'job 11'; NOTIFY other; COMMIT");
is($other->sql(q{SELECT outcome FROM quorum.outcome('job 11')}), 'committed', 'an idempotency key is still recorded');

# Two transactions that say the same are two notifications, also where they are applied together.
$other->without_apply(sub { $node->sql(q{NOTIFY news, 'again'}) foreach 1 .. 3; });
all_hear('SELECT 1', 'again / again / again', 'what three transactions say alike comes three times');

# ---- what its backend gives up and the log commits
my $session = WaitingSession->new($leader);
my @workers = map { $_->worker_pid('consensus') } $node, $other;
$session->run(q{SET quorum.commit_timeout = '300ms'});
$session->run(q{BEGIN; INSERT INTO t VALUES (10, 'told')});
kill('STOP', @workers);
$session->send('COMMIT');
my $outcome = $session->outcome;
kill('CONT', @workers);
is($outcome, '08007', 'the backend gives up');
QuorumCluster::wait_until('the row', sub { $leader->query('SELECT count(*) FROM t WHERE id = 10')->{rows} eq '1' });
all_hear('SELECT 1', 'row 10', 'its notification comes with the row, on its own node, too');
$session->finish;

# ---- one writer: nobody would hear it elsewhere
$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
$leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
is($follower->query(q{SELECT pg_notify('news', 'x')})->{sqlstate}, '25006', 'where one node writes the others refuse to notify');
my $listener = WaitingSession->new($leader);
$listener->run('LISTEN news');
$leader->sql(q{NOTIFY news, 'here'; INSERT INTO t VALUES (20, 'told')});
is(heard($leader, $listener), 'here / row 20', 'and on the writer it is as on one server');

$cluster->assert_same_digest('t');

# ---- without a quorum
$leader->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
$cluster->wait_applied;
$_->stop foreach $cluster->followers;
QuorumCluster::wait_until('the loss of the quorum', sub { $leader->status('has_quorum') eq 'f' });
like($leader->query('NOTIFY news')->{stderr}, qr/WARNING.*this node only/, 'NOTIFY warns that it stays local');
$cluster->skip_final_comparison('two nodes are stopped');
$_->finish foreach @listeners, $listener;
done_testing();
