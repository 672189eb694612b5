# While nothing is written, a voter among independent servers reads without a message, and its reads stay linearizable.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => <<'CONF');
quorum.read_lease = 500ms
quorum.election_timeout = 3s
CONF
my $leader = $cluster->wait_for_leader;
my ($holder, $other) = $cluster->followers;
my $read = 'SELECT n FROM t WHERE id = 1';
my $add = 'UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n';
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0); SELECT quorum.replicate('t')});
$cluster->wait_applied;
my ($reader, $writer) = map { WireClient->new($_) } $holder, $leader;

sub await_lease
{
	my ($expected, $name) = @_;
	my $query = "SELECT holds_lease FROM quorum.nodes WHERE node_name = '" . $holder->name . "'";
	QuorumCluster::wait_until($name, sub { !grep { $_->sql($query) ne $expected } $leader, $holder });
	pass($name);
	return;
}

sub set_lease
{
	my ($value) = @_;
	$holder->sql("ALTER SYSTEM SET quorum.follower_lease = $value");
	$holder->reload;
	return;
}

sub waits_in_100_reads
{
	my $before = $reader->value('SELECT reads_waited FROM quorum.stats');
	$reader->value($read) foreach 1 .. 100;
	return $reader->value('SELECT reads_waited FROM quorum.stats') - $before;
}

# A busy machine can interrupt a lease, but not every time.
sub reads_need_no_message
{
	my ($name) = @_;
	QuorumCluster::wait_until($name, sub { waits_in_100_reads() == 0 }, 60);
	pass($name);
	return;
}

await_lease('t', 'by default, a voter holds a lease, and the other nodes show that');
reads_need_no_message('its reads wait for no message');
is(scalar(grep { $writer->value($add) != $reader->value($read) } 1 .. 100), 0, 'each read sees the latest commit');

# The backends of a holder go on using its lease while its consensus worker is paused.
{
	await_lease('t', 'the node holds a lease after the writes');
	my $worker = $holder->worker_pid('consensus');
	kill('STOP', $worker);
	my $written = $writer->value($add);
	my $outcome = $reader->query("SET LOCAL statement_timeout = 300; $read");
	kill('CONT', $worker);
	is($outcome, '57014 I', 'a write commits without a paused holder, but only once that has stopped reading');
	is($reader->value($read), $written, 'the node sees the write when it resumes');
	is($leader->sql("SELECT count(*) FROM quorum.problems WHERE problem = 'cannot_commit'"), 0,
		'the leader is not blamed for the wait');
}

($leader, $other) = ($cluster->switch_over($other), $leader);
await_lease('t', 'the next leader grants a lease');
is($leader->sql($add), $reader->value($read), 'under which reads are current');

set_lease('off');
await_lease('f', 'quorum.follower_lease = off ends the lease');
is(waits_in_100_reads(), 100, 'and quorum.stats counts each read as waiting');

set_lease('auto');
await_lease('t', 'auto brings it back');
$leader->sql("SELECT quorum.demote_node('" . $holder->name . "')");
QuorumCluster::wait_until('the demotion', sub { $holder->status('role') eq 'learner' });
is(waits_in_100_reads(), 100, 'by default, a learner has no lease');
set_lease('on');
reads_need_no_message('but it can ask for one');
is($leader->sql($add), $reader->value($read), 'and then reads the latest commit');

$leader->sql("SELECT quorum.promote_nodes('" . $holder->name . "')");
set_lease('auto');
await_lease('t', 'the node holds a lease as a voter again');
$_->close foreach $reader, $writer;
$leader->sql('TRUNCATE t; DROP TABLE t CASCADE');
$leader->sql('SELECT quorum.replicate_database()');
$cluster->wait_applied;
await_lease('f', 'auto means off once the whole database is replicated');

done_testing();
