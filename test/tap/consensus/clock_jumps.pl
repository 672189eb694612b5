# Tier: extra
# The wall clock of a node jumps, as after a pause of its machine or by an operator's hand: nobody is told a false outcome, and nothing waits until the clock has caught up.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use List::Util qw(max);
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => "quorum.check_interval = 0\nquorum.commit_timeout = '60s'\n");
$cluster->wait_for_leader->sql(q{CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT i, 0 FROM generate_series(1, 9) AS i});
$cluster->mark('t');

# A follower starts again with a clock that the test sets.
my ($node, $other) = $cluster->followers;
my $file = $node->basedir . '/clock_shift';
open(my $clock, '+>:raw', $file) or die "$file: $!";
$clock->autoflush(1);
sub clock_is_ahead
{
	my ($hours) = @_;
	seek($clock, 0, 0);
	print $clock pack('q', $hours * 3600);
	return;
}
clock_is_ahead(0);
$node->stop;
{
	local $ENV{LD_PRELOAD} = PowerLoss::build('clock_shift', '-shared', '-fPIC');
	local $ENV{CLOCK_SHIFT_FILE} = $file;
	$node->start;
}
$cluster->wait_applied;

# The others' consensus workers stand still, so that a COMMIT waits while the clock jumps.
sub commit_meanwhile
{
	my ($name, $id, $hours) = @_;
	my @workers = map { $_->worker_pid('consensus') } grep { $_ != $node } $cluster->nodes;
	my $session = $node->session;
	$session->query_safe("BEGIN; UPDATE t SET v = v + 1 WHERE id = $id");
	kill('STOP', @workers);
	$session->query_until(qr/sent/, "\\echo sent\nCOMMIT;\n\\echo state :SQLSTATE\n");
	QuorumCluster::wait_until('the COMMIT to wait', sub {
		$node->sql(q{SET quorum.read_consistency = 'local'; SELECT count(*) FROM pg_stat_activity WHERE query ~ '^COMMIT' AND state = 'active'}) eq '1' }, 30);
	clock_is_ahead($hours);
	$node->sql(q{SET quorum.read_consistency = 'local'; SELECT pg_sleep(0.2)});
	kill('CONT', @workers);
	my $state = $session->query_until(qr/state \w+/, '');
	like($state, qr/state 00000/, "$name: COMMIT succeeds") or diag($state . $session->{stderr});
	$session->quit;
	$cluster->wait_for_leader;
	$cluster->assert_same_digest('t', "$name: all nodes have the row");
	return;
}
commit_meanwhile('an hour ahead', 1, 1);
commit_meanwhile('two hours back', 2, -1);

# ---- who stands in the way of an agreed row is still told to go, though the clock is set back between two signals
{
	my $blocker = $node->session;
	foreach my $hours (0, -3)
	{
		clock_is_ahead($hours);
		$blocker->query('BEGIN; SELECT * FROM t WHERE id = 3 FOR UPDATE');
		$other->sql('UPDATE t SET v = v + 1 WHERE id = 3');
		$cluster->assert_same_digest('t', "a row lock, clock $hours hours ahead: the row is applied");
		$blocker->query('ROLLBACK');
	}
	$blocker->quit;
}

# ---- what failed for a cause of this node is tried again within seconds, though the clock is set back meanwhile
{
	$_->sql(q{CREATE TYPE mood AS ENUM ('sad', 'glad')}) foreach $cluster->nodes;
	$other->sql(q{CREATE TABLE person (id int PRIMARY KEY, m mood); SELECT quorum.replicate('person')});
	$cluster->wait_applied;
	$node->sql(q{SET allow_system_table_mods = on; UPDATE pg_enum SET enumlabel = 'other' WHERE enumlabel = 'glad'});
	$other->sql(q{INSERT INTO person VALUES (1, 'glad')});
	QuorumCluster::wait_until('the node to say what is wrong', sub { ($node->status(q{coalesce(last_error, '')}) // '') =~ /person/ }, 30);
	clock_is_ahead(-5);
	$node->sql(q{SET allow_system_table_mods = on; UPDATE pg_enum SET enumlabel = 'glad' WHERE enumlabel = 'other'});
	$cluster->assert_same_digest('person', 'a node that could not apply goes on when the cause is gone');
}

# ---- locks of the cluster are counted by a clock that nobody sets: nobody gets one early, whether his own clock jumps or that of who holds it
$other->sql(q{SELECT quorum.try_lock('first', '1 ms')}, timeout => 60);
foreach my $case ([ 'of who waits', $other, $node ], [ 'of who holds it', $node, $other ])
{
	my ($whose, $holder, $waiting) = @$case;
	my @hours = (-1, 1, 0, 2);
	my $most = 0;
	my $began = time;
	is(scalar($holder->sql(qq{SELECT quorum.try_lock('$whose', '3 s') IS NOT NULL})), 't', 'a lock for three seconds');
	QuorumCluster::wait_until('the lock to be free', sub {
		push @hours, shift @hours;
		clock_is_ahead($hours[0]);
		$most = max($most, abs($node->sql('SELECT extract(epoch FROM clock_timestamp())') - time));
		return $waiting->sql(qq{SELECT quorum.try_lock('$whose', '1 min')}) ne '';
	}, 30);
	my $seconds = time - $began;
	cmp_ok($most, '>', 3000, "control: the clock $whose has jumped");
	cmp_ok($seconds, '>=', 3, 'it is not free earlier');
	cmp_ok($seconds, '<', 10, 'nor much later');
}
clock_is_ahead(0);

done_testing();
