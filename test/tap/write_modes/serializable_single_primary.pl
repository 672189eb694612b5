# In single-primary mode SERIALIZABLE aborts what one server aborts, and still allows no anomaly: not
# with a reader on a follower, an abandoned commit, a switchover or a change of the write mode.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

# The leader must keep its quorum during the five seconds for which a canceled COMMIT waits.
my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader',
	conf => "quorum.check_interval = 0\nquorum.election_timeout = 10s\nquorum.heartbeat_interval = 400ms\n");
$cluster->wait_for_newest_log_format;
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
foreach my $table (qw(account fee))
{
	$leader->sql("CREATE TABLE $table (id int PRIMARY KEY, n int); INSERT INTO $table VALUES (1, 0), (2, 0)");
	$leader->sql("SELECT quorum.replicate('$table')");
}

my $begin = 'BEGIN ISOLATION LEVEL SERIALIZABLE';
my $deposit = "$begin; UPDATE account SET n = n + 1 WHERE id = 1; COMMIT";
my $report = 'SELECT (SELECT sum(n) FROM account), (SELECT sum(n) FROM fee)';
my ($pivot, $other) = map { WaitingSession->new($leader) } 1 .. 2;

sub outcome
{
	my ($session, $sql) = @_;
	$session->send($sql);
	my $sqlstate = $session->outcome;
	$session->run('ROLLBACK') if $sqlstate eq '40001';
	return $sqlstate;
}

# The pivot charges a fee for a balance that a deposit then changes.  That is serializable, with the
# pivot first, unless somebody sees the deposit without the fee.
sub begin_pivot
{
	$pivot->run("$begin; SELECT sum(n) FROM account; UPDATE fee SET n = n + 1 WHERE id = 1");
	$leader->sql($deposit);
	return;
}

sub wait_for_writer
{
	my ($node) = @_;
	QuorumCluster::wait_until($node->name . ' to take writes', sub { $node->query('SELECT quorum.is_writer()')->{rows} eq 't' });
	return;
}

sub lone_pivot { begin_pivot(); return outcome($pivot, 'COMMIT'); }

# The followers stand still, so COMMIT waits for the quorum while $meanwhile runs.
sub while_committing
{
	my ($session, $meanwhile) = @_;
	my @workers = map { $_->worker_pid('consensus') } grep { $_ != $leader } $cluster->nodes;
	kill('STOP', @workers);
	$session->send('COMMIT');
	$session->wait_until_waiting;
	$meanwhile->();
	kill('CONT', @workers);
	return;
}

# ---- what one server allows
is(lone_pivot(), '00000', 'a single read-write dependency aborts nobody');

$pivot->run("$begin; SELECT sum(n) FROM account");
$leader->sql('INSERT INTO account VALUES (3, 0)');
is(outcome($pivot, 'INSERT INTO fee VALUES (3, 0); COMMIT'), '00000', 'nor does a writer in READ COMMITTED');

$pivot->run("$begin; SET LOCAL quorum.token = 'load'; SELECT n FROM account WHERE id = 2");
$pivot->run("INSERT INTO fee SELECT g, 0 FROM generate_series(100, 13000) g");
$leader->sql('INSERT INTO fee VALUES (4, 0)');
is(outcome($pivot, 'COMMIT'), '00000', 'nor a writer beside more rows than an entry lists');
$leader->sql('TRUNCATE fee; INSERT INTO fee VALUES (1, 0), (2, 0)');

# ---- what it does not
$pivot->run("$begin; SELECT sum(n) FROM account; UPDATE fee SET n = n + 1 WHERE id = 1");
$other->run("$begin; SELECT sum(n) FROM fee; UPDATE account SET n = n + 1 WHERE id = 1; COMMIT");
is(outcome($pivot, 'COMMIT'), '40001', 'write skew is refused');

begin_pivot();
$leader->sql("$begin READ ONLY; $report; COMMIT");
is(outcome($pivot, 'COMMIT'), '40001', 'so is the read-only anomaly');

# ---- readers on a follower
begin_pivot();
$follower->sql("BEGIN ISOLATION LEVEL REPEATABLE READ; $report; COMMIT");
is(outcome($pivot, 'COMMIT'), '00000', 'REPEATABLE READ on a follower costs the leader nothing');

begin_pivot();
my $reader = WaitingSession->new($follower);
$reader->run("$begin READ ONLY; $report");
is(outcome($pivot, 'COMMIT'), '40001', 'the read-only anomaly is refused if the reader is on a follower');
QuorumCluster::wait_until('SSI to resume', sub { $leader->sql($deposit); lone_pivot() eq '00000' });
is(outcome($reader, "$report; COMMIT"), '00000', 'the reader commits, though the leader has returned to SSI meanwhile');

begin_pivot();
$follower->sql("SET default_transaction_isolation = serializable; COPY account TO STDOUT");
is(outcome($pivot, 'COMMIT'), '40001', 'a single COPY counts as such a reader');

# ---- a switchover begins with SSI
$_->finish foreach $pivot, $other, $reader;
$leader->sql("SELECT quorum.transfer_leadership('" . $follower->name . "')", timeout => 60);
($leader, $follower) = ($follower, $leader);
wait_for_writer($leader);
($pivot, $other) = map { WaitingSession->new($leader) } 1 .. 2;
is(lone_pivot(), '00000', 'a new leader uses SSI at once');

# ---- an abandoned commit takes effect, though SSI takes it for rolled back
begin_pivot();
$other->run("$begin READ ONLY; SELECT sum(n) FROM account");
my $skewed = WaitingSession->new($leader);
$skewed->run("$begin; SELECT 1");
my $fee = $leader->sql('SELECT sum(n) FROM fee');
while_committing($pivot, sub {
	$pivot->wait_until_taken;
	$leader->sql('SELECT pg_cancel_backend(' . $pivot->backend_pid . ')');
	is($pivot->outcome, '08007', 'a canceled COMMIT has an unknown outcome');
});
QuorumCluster::wait_until('the abandoned commit', sub { $leader->query('SELECT sum(n) FROM fee')->{rows} eq $fee + 1 });
is(outcome($other, 'SELECT sum(n) FROM fee; COMMIT'), '40001', 'a reader that saw the deposit without its fee fails');
is(outcome($skewed, 'SELECT sum(n) FROM fee; UPDATE account SET n = 0 WHERE id = 2; COMMIT'), '40001', 'so does a writer');

# ---- back to multi-primary mode
wait_for_writer($leader);
$pivot->run("$begin; SELECT sum(n) FROM account; UPDATE fee SET n = n + 1 WHERE id = 1");
$skewed->run("$begin; SELECT sum(n) FROM account; UPDATE fee SET n = n + 1 WHERE id = 2");

# The change and then a COMMIT are queued while the consensus worker stands still.
my $worker = $leader->worker_pid('consensus');
kill('STOP', $worker);
$other->send(q{SELECT quorum.set_writes('any')});
QuorumCluster::wait_until('the change to be queued', sub {
	$leader->sql('SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $other->backend_pid) eq 'Extension';
});
$skewed->send('COMMIT');
$skewed->wait_until_waiting;
kill('CONT', $worker);
is($other->outcome, '00000', 'the write mode changes');
is($skewed->outcome, '40001', 'a transaction that relies on SSI cannot follow the change in the log');
wait_for_writer($follower);
$follower->sql("$begin; SELECT sum(n) FROM fee; UPDATE account SET n = n + 1 WHERE id = 1; COMMIT");
is(outcome($pivot, 'COMMIT'), '40001', 'write skew across a change of the write mode is refused');

$cluster->assert_same_digest($_) foreach qw(account fee);
done_testing();
