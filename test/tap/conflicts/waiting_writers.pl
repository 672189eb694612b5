# Tier: extra
# The writers of a row that several nodes write in turn wait for each other, as on one server.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

# The waits end after five times deadlock_timeout, which must not happen by accident.
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3,
	conf => "quorum.election_timeout = 4s\ndeadlock_timeout = 30s");
my $leader = $cluster->wait_for_leader;
my @followers = $cluster->followers;
$leader->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, n int, name text UNIQUE);
	INSERT INTO t SELECT i, 0, 'r' || i FROM generate_series(1, 100) AS i;
	SELECT quorum.replicate('t')});
$cluster->wait_applied;
$followers[0]->sql('CREATE TABLE own (n int)');
my ($near, $far, $other, $neighbor) = map { WaitingSession->new($_) } $leader, @followers, $followers[0];
my $last_id = 0;

sub increment { my ($id) = @_; return "UPDATE t SET n = n + 1 WHERE id = $id"; }
sub value { my ($id) = @_; return $near->run("SELECT n FROM t WHERE id = $id"); }

# Returns a new row, after these sessions have written it one after the other.
sub row_written_by
{
	my @sessions = @_;
	my $id = ++$last_id;
	$_->run("SELECT count(*) FROM t; UPDATE t SET n = 0 WHERE id = $id") foreach @sessions;
	$_->run('SELECT count(*) FROM t') foreach $near, $far, $other;
	return $id;
}

sub hot_row { return row_written_by($near, $far, $near); }

# Sends a statement, and returns whether it waits for longer than any exchange with the leader takes.
sub waits
{
	my ($session, $statement) = @_;
	my $event = QuorumCluster->server_version >= 17 ? "wait_event = 'QuorumRow'" : "wait_event_type = 'Extension'";
	my $query = "SELECT $event AND clock_timestamp() > query_start + '0.3 s' FROM pg_stat_activity WHERE pid = "
	  . $session->backend_pid;
	$session->send($statement);
	QuorumCluster::wait_until('a wait or an end', sub { $session->is_done || $session->{node}->sql($query) eq 't' });
	return !$session->is_done;
}

sub end_block
{
	my ($session, $statement) = @_;
	$session->send($statement // 'COMMIT');
	return $session->outcome;
}

# ---- each way to write a row waits, and then sees the holder's change
foreach my $case (
	[ $near, $far, increment('#'), 11 ],
	[ $far, $near, increment('#'), 11 ],
	[ $other, $far, 'BEGIN; INSERT INTO own VALUES (1); ' . increment('#') . '; COMMIT', 11 ],
	[ $far, $other, 'UPDATE t SET n = -1 WHERE id = # AND n = 0', 10 ],
	[ $near, $far, 'DELETE FROM t WHERE id = #', '' ],
	[ $near, $far, 'INSERT INTO t VALUES (#, 0) ON CONFLICT (id) DO UPDATE SET n = t.n + 1', 11 ],
	[ $near, $far, q{INSERT INTO t VALUES (999, 0, 'r#') ON CONFLICT (name) DO UPDATE SET n = t.n + 1}, 11 ],
	[ $near, $far, 'MERGE INTO t USING (SELECT) AS s ON id = # WHEN MATCHED THEN UPDATE SET n = n + 1', 11 ],
	[ $near, $far, "BEGIN; SELECT n FROM t WHERE id = # FOR UPDATE \\gset\nUPDATE t SET n = :n + 1 WHERE id = #; COMMIT", 11 ])
{
	my ($holder, $waiter, $statement, $expected) = @$case;
	my $id = hot_row();
	$holder->run("BEGIN; UPDATE t SET n = n + 10 WHERE id = $id");
	ok(waits($waiter, $statement =~ s/#/$id/gr), 'it waits: ' . $statement =~ s/\n/ /r);
	is(end_block($holder) . ' ' . $waiter->outcome . ' ' . value($id), "00000 00000 $expected", 'both commit');
}

# ---- what claims nothing
foreach my $case (
	[ 'a row of one node', sub { row_written_by($far, $far, $far) }, '' ],
	[ 'a row that moves between nodes', sub { row_written_by($near, $far, $far, $near) }, '' ],
	[ 'SKIP LOCKED', \&hot_row, 'SKIP LOCKED' ])
{
	my ($name, $make_row, $option) = @$case;
	my $id = $make_row->();
	$near->run("BEGIN; SELECT FROM t WHERE id = $id FOR UPDATE");
	$far->send("SET lock_timeout = '1ms'; BEGIN; SELECT FROM t WHERE id = $id FOR UPDATE $option");
	is($far->outcome, '00000', "no wait: $name");
	$_->run('ROLLBACK; RESET lock_timeout') foreach $near, $far;
}

# ---- one conflict makes a row hot
my $id = row_written_by();
$far->run('BEGIN; ' . increment($id));
$followers[0]->without_apply(sub {
	$near->run(increment($id));
	is(end_block($far), '40001', 'the first collision fails');
});
$near->run('BEGIN; SAVEPOINT s; ' . increment($id));
ok(waits($far, increment($id)), 'the second one waits');
$near->run('ROLLBACK TO s');
is($far->outcome, '00000', 'until the holder rolls back to a savepoint');
$near->run('COMMIT');

# ---- the wait ends
$id = hot_row();
$near->run('BEGIN; ' . increment($id));
$far->send("SET lock_timeout = '50ms'; " . increment($id));
is($far->outcome, '55P03', 'lock_timeout ends the wait');
like($far->error, qr/another node is writing the same row of table "t"/, 'with the reason');
$far->run('RESET lock_timeout');
ok(waits($far, increment($id)), 'another attempt waits');
$neighbor->run('SELECT pg_cancel_backend(' . $far->backend_pid . ')');
is($far->outcome, '57014', 'a cancel ends the wait');
$far->run("SET deadlock_timeout = '20ms'; " . increment($id) . '; RESET deadlock_timeout');
is(end_block($near) . ' ' . value($id), '40001 1', 'after five times deadlock_timeout, certification decides');

$id = hot_row();
$far->run("SET lock_timeout = '1ms'; " . increment($id) . '; RESET lock_timeout');
is(value($id), 1, 'the time that the leader takes to answer causes no lock timeout');

# ---- deadlocks
my @ids = (hot_row(), hot_row());
$far->run('BEGIN; ' . increment($ids[0]));
$other->run('BEGIN; ' . increment($ids[1]));
ok(waits($far, increment($ids[1])), 'one side of a deadlock waits');
$other->send(increment($ids[0]));
is($far->outcome . ' ' . $other->outcome, '00000 00000', 'the leader lets both go on');
is(end_block($far) . ' ' . end_block($other), '00000 40001', 'and the first to commit wins');

# Another node waits for a holder that waits for a transaction on its own node.
$id = hot_row();
$neighbor->run("BEGIN; SELECT FROM t WHERE id = $id FOR KEY SHARE");
$far->send("BEGIN; SELECT FROM t WHERE id = $id FOR UPDATE; " . increment($id) . '; COMMIT');
QuorumCluster::wait_until('the row lock', sub { $followers[0]->sql('SELECT count(*) FROM pg_locks WHERE NOT granted') });
ok(waits($near, increment($id)), 'a node waits for a holder that is blocked');
$neighbor->run(increment($id) . '; COMMIT');
is($far->outcome . ' ' . $near->outcome . ' ' . value($id), '00000 00000 3', 'the blocker does not queue');

# ---- REPEATABLE READ fails as on one server, but its retry is next
$id = hot_row();
my $attempt = 'BEGIN ISOLATION LEVEL REPEATABLE READ; ' . increment($id);
$near->run('BEGIN; ' . increment($id));
ok(waits($far, $attempt), 'REPEATABLE READ waits');
ok(waits($other, "SELECT FROM t WHERE id = $id FOR UPDATE; SELECT clock_timestamp()"), 'and a third node after it');
my $released = $near->run('SELECT clock_timestamp(); COMMIT');
is($far->outcome . ' ' . $other->outcome, '40001 00000', 'it fails if the holder has changed the row');
my ($granted) = $other->output =~ /^(\d.*)$/m;
is($near->run("SELECT '$granted' >= timestamptz '$released' + '0.25 s'"), 't',
	'the next node leaves time for a retry');
$far->run('ROLLBACK');

# ---- the loss of a holder's node
$id = hot_row();
$other->run('BEGIN; ' . increment($id));
ok(waits($far, increment($id)), 'a follower waits for the other');
$followers[1]->kill9;
is($far->outcome . ' ' . value($id), '00000 1', 'the claims of a silent node end');
$followers[1]->start;

$_->finish foreach $near, $far, $other, $neighbor;
done_testing();
