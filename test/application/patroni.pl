# A Patroni cluster moves to pg_quorum and back by the commands of docs/MOVING.md, while an application
# writes.  On the way, the failovers of both are timed for docs/FAILURES.md.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, "$FindBin::Bin/../lib";
use List::Util qw(min);
use Manual;
use PatroniCluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Shell;
use SteadyWrites;
use Test::More;
use Time::HiRes qw(sleep time);

my $failovers = $ENV{FAILOVERS} // 3;
my $insert = 'INSERT INTO ledger VALUES ({id})';
my $page = Manual->new('docs/MOVING.md', 'patroni');
my $cluster = QuorumCluster->new(nodes => [], form => 0);
my $patroni = PatroniCluster->new($cluster, 'n1', 'n2', 'n3');
my @table;

my $primary = $patroni->wait_until_healthy;
$primary->sql('CREATE ROLE shop LOGIN; CREATE DATABASE app OWNER shop', dbname => 'postgres');
$primary->sql('SET ROLE shop; CREATE TABLE ledger (id bigint PRIMARY KEY)');
my $writes = SteadyWrites->start(nodes => [ $cluster->nodes ], statement => $insert);

sub assert_nothing_lost
{
	my ($name, @nodes) = @_;
	$writes->wait_for_more;
	is(join(' ', $writes->missing_on($_, 'SELECT id FROM ledger')), '', "$name: " . $_->name . ' has all acknowledged writes')
	  foreach @nodes;
	return;
}

# The seconds from the fault until another node acknowledges a write.  Each has a client of its own,
# so that no client's timeout is measured.
sub time_failover
{
	my ($victim, $fault, $before) = @_;
	my @clients = map { SteadyWrites->start(nodes => [$_], statement => $insert) } grep { $_ != $victim } $cluster->nodes;
	$patroni->wait_for('the other nodes to refuse writes', sub { !grep { !$_->is_failing } @clients });
	$before->() if $before;
	my $began = time();
	$fault->();
	$patroni->wait_for('a new primary', sub { grep { $_->acknowledged } @clients });
	$_->stop foreach @clients;
	my $ended = min(map { $_->{ended} } map { $_->acknowledged } @clients);
	$ended > $began or die 'there was a failover before the fault';
	return $ended - $began;
}

sub add_row
{
	my ($name, @seconds) = @_;
	@seconds = sort { $a <=> $b } @seconds or return;
	my $median = ($seconds[ $#seconds / 2 ] + $seconds[ @seconds / 2 ]) / 2;
	my $format = $median < 10 ? '%.2f' : '%.1f';
	push @table, sprintf("| %s | $format s | $format to $format s |", $name, $median, @seconds[ 0, -1 ]);
	return;
}

# Patroni's time depends on when the lock was last renewed, so the kills are spread evenly over its loop.
sub time_patroni
{
	my ($name, $loop_wait) = @_;
	my @seconds;
	foreach my $round (1 .. $failovers)
	{
		my $victim = $patroni->wait_until_healthy;
		push @seconds, time_failover($victim, sub { $patroni->kill_machine($victim) },
			sub { $patroni->wait_for_renewal($victim); sleep($loop_wait * ($round - 0.5) / $failovers) });
		$patroni->start($victim);
	}
	add_row($name, @seconds);
	assert_nothing_lost($name, $patroni->wait_until_healthy);
	return;
}

# ---- Patroni's failovers

time_patroni('Patroni, default timing (`ttl` 30, `loop_wait` 10, `retry_timeout` 10)', 10);
$patroni->change_settings(ttl => 20, loop_wait => 1, retry_timeout => 3);
time_patroni('Patroni, lowest allowed values (20, 1, 3)', 1);

# ---- The move.  The page's machines are ports here, and its names go to the nodes that have these roles now.

$primary = $patroni->wait_until_healthy;
my $synchronous = $patroni->synchronous_standby;
my ($replica) = grep { $_ != $primary && $_ != $synchronous } $cluster->nodes;
my @machines = ($primary, $replica, $synchronous);
$ENV{PATRONICTL_CONFIG_FILE} = $primary->{patroni_file};

like(Shell::run($primary, $page->block(qr/patronictl pause/)), qr/${\ $synchronous->name} .*Sync Standby/,
	'patronictl names the synchronous standby');
$patroni->stop($_) foreach @machines;

my %command_on = Shell::by_machine($page->block(qr/quorumctl init/));
foreach my $number (1 .. 3)
{
	my $node = $machines[ $number - 1 ];
	my $command = $command_on{"10.0.0.$number"};
	$command =~ s{/srv/pgdata}{$node->data_dir}e;
	$command =~ s/--name \Kn\d/$node->name/e;
	$command =~ s/host=10\.0\.0\.(\d)/'host=127.0.0.1 port=' . $machines[ $1 - 1 ]->port/ge;
	$command =~ s/10\.0\.0\.(\d)/'127.0.0.1:' . $machines[ $1 - 1 ]->port/ge;
	Shell::run($node, $command);
	$writes->wait_for_more;
}
$_->sql($page->block(qr/pg_drop_replication_slot/)) foreach $replica, $synchronous;
assert_nothing_lost('after the move', @machines);
is($_->sql(q{SELECT voters, current_setting('synchronous_standby_names'), (SELECT count(*) FROM pg_replication_slots)
	FROM quorum.status}), '3||0', $_->name . ' is one of three voters, and has nothing left of streaming replication')
  foreach @machines;

# ---- Our failovers.  A killed process closes its connections, which a machine that hangs does not.

sub wait_for_all_voters
{
	QuorumCluster::wait_until('all voters', sub { ($cluster->wait_for_leader->status('voters_reachable') // 0) == 3 });
	$cluster->wait_applied;
	$writes->wait_for_more;
	return $cluster->wait_for_leader;
}

sub time_pg_quorum
{
	my ($name, $fault) = @_;
	my @seconds;
	foreach (1 .. $failovers)
	{
		my $victim = wait_for_all_voters();

		# A node that has just started does not vote at once; Patroni's standbys had time to settle too.
		push @seconds, time_failover($victim, sub { $fault->($victim) }, sub { sleep(3) });
		$victim->kill9(all => 1);
		Shell::as_account_of($victim, sub { $victim->start });
	}
	add_row($name, @seconds);
	wait_for_all_voters();
	assert_nothing_lost($name, @machines);
	return;
}

time_pg_quorum('pg_quorum, default settings', sub { $_[0]->kill9(all => 1) });
time_pg_quorum('pg_quorum, default settings, primary frozen instead of killed', sub { $_[0]->sigstop });
diag(join("\n", PatroniCluster::versions() . ", $failovers failovers each", @table));

# ---- Back to a plain server.

$primary = wait_for_all_voters();
my @others = grep { $_ != $primary } @machines;
my $leave = Manual->new('docs/RUNBOOK.md', 'runbook')->block(qr/quorumctl leave/);
foreach my $node (@others)
{
	Shell::run($node, $leave);
	$node->stop;
}
Shell::run($primary, $leave);
is($primary->sql('SHOW shared_preload_libraries'), '', 'the library is no longer loaded');
assert_nothing_lost('as a plain server', $primary);

# ---- Back to Patroni

Shell::run($primary, $page->block(qr/patronictl remove/), input => "shop\nYes I am aware\n" . $machines[0]->name . "\n");
$patroni->start($primary);
$patroni->wait_for('Patroni to take over', sub { $patroni->primary && `patronictl list shop` =~ /Maintenance mode: on/ });
Shell::run($primary, $page->block(qr/patronictl resume/));
foreach my $node (@others)
{
	rename($node->data_dir, $node->data_dir . '.old') or die "rename: $!";
	$patroni->start($node);
}
my $victim = $patroni->wait_until_healthy;
is($victim->name, $primary->name, 'Patroni has a primary and two standbys again');
time_failover($victim, sub { $patroni->kill_machine($victim) });
assert_nothing_lost('after another failover of Patroni', $patroni->primary);

$page->assert_all_used;
done_testing();
