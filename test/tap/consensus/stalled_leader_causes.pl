# Tier: long; starts early
# A leader that cannot commit hands over, whatever the cause, also beside a witness.
# The probes of an idle leader leave no trace.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use StallingDisk;
use Test::More;
use Time::HiRes qw(time);
use WaitingSession;

my $CONF = "quorum.election_timeout = '3s'\nautovacuum = off\nquorum.check_interval = 0\n";
my $cluster;
StallingDisk::enable();

sub create_table
{
	my $leader = $cluster->wait_for_leader;
	$leader->sql('CREATE TABLE t (id uuid PRIMARY KEY DEFAULT gen_random_uuid())');
	$leader->replicate('t');
	$cluster->wait_applied;
	return;
}

# $cause gets the leader, and returns the cure.
sub hands_over
{
	my ($name, $detail, $cause, $message) = @_;
	my $sick = $cluster->wait_for_leader;
	my ($log_start, $began) = (-s $sick->logfile, time());
	my $cure = $cause->($sick);
	my $leader = $cluster->wait_for_leader(not => $sick, timeout => 120);
	QuorumCluster::wait_until('a write', sub { $leader->query('INSERT INTO t DEFAULT VALUES')->{ok} });
	note(sprintf('%s: writes resume after %.1f s', $name, time() - $began));
	$message //= 'switching over';
	like(slurp_file($sick->logfile, $log_start), qr/$message[^\n]* because this node cannot commit.*\n.*$detail/,
		"$name: the leader hands over, and says why");
	$cure->();
	StallingDisk::await_health($cluster);
	$cluster->wait_applied;
	return;
}

sub stalled_disk
{
	my @how = @_;
	return sub {
		my ($node) = @_;
		StallingDisk::stall($node, @how);
		return sub { StallingDisk::cure($node) };
	};
}

sub stalled_commit
{
	my ($node) = @_;
	my $session = WaitingSession->new($node);
	StallingDisk::stall($node, 'journal');
	$session->send('INSERT INTO t DEFAULT VALUES');
	return sub { StallingDisk::cure($node); $session->outcome; $session->finish };
}

$cluster = QuorumCluster->new(nodes => 3, conf => $CONF);
create_table();

# ---- idle.  Other work may come at any time, so each count begins again after it.
{
	my $leader = $cluster->wait_for_leader;
	my $traces = q{SELECT chosen_index, pg_snapshot_xmax(pg_current_snapshot()) FROM quorum.status};
	my $flushed = 'SELECT pg_current_wal_flush_lsn()';
	my ($before, $position, $flushes);

	QuorumCluster::wait_until('five probes that add no entry and use no transaction ID', sub {
		my ($now, $new_position) = map { $leader->sql($_) } $traces, $flushed;
		($before, $flushes) = ($now, 0) if $now ne ($before // '');
		$flushes++ if $new_position ne ($position // '');
		$position = $new_position;
		return $flushes > 5;
	});
	pass('an idle leader probes its WAL, without log entries or transaction IDs');

	$leader->append_conf('postgresql.conf', "archive_mode = on\narchive_command = 'true'\narchive_timeout = 1");
	$leader->restart;
	$cluster->switch_over($leader);
	my $segment = 'SELECT pg_walfile_name(pg_current_wal_insert_lsn() + 1)';
	($before, $flushes) = ('', 0);
	QuorumCluster::wait_until('three probes in one segment', sub {
		my ($now, $new_position) = map { $leader->sql($_) } $segment, $flushed;
		($before, $flushes) = ($now, 0) if $now ne $before;
		$flushes++ if $new_position ne $position;
		$position = $new_position;
		return $flushes > 3;
	}, 120);
	pass('nor does archive_timeout archive a segment for them');
	$leader->append_conf('postgresql.conf', 'archive_timeout = 0');
	$leader->reload;
}

# ---- causes
hands_over('an idle journal hangs', 'journal', stalled_disk('journal'));
hands_over('an idle WAL hangs', 'WAL', stalled_disk('wal'));
hands_over('the disk crawls', 'does not finish in time', stalled_disk('all', 4));

my $module = PowerLoss::build_module('no_more_xids');
hands_over('the wraparound limit', 'transaction ID', sub {
	my ($node) = @_;
	$node->sql("LOAD '$module'");
	is($node->sqlstate('INSERT INTO t DEFAULT VALUES'), '54000', 'clients get no transaction ID');
	return sub { $node->restart };
});

# The entry of a lock is applied by the apply worker, and later commits wait for it.
SKIP:
{
	skip('in multi-primary mode a switchover would not help', 1) unless $cluster->is_whole_server;
	my $leader = $cluster->wait_for_leader;
	$leader->sql(q{SELECT quorum.try_lock('first')}, dbname => $leader->{home});
	hands_over('the apply worker hangs', 'commits wait for an entry', sub {
		my ($node) = @_;
		my ($session, $worker) = (WaitingSession->new($node, dbname => $node->{home}), $node->worker_pid('apply'));
		kill('STOP', $worker);
		$session->send(q{SELECT quorum.try_lock('second')});
		return sub { kill('CONT', $worker); $session->outcome; $session->finish };
	});
}

hands_over('a change of members prevents a switchover', 'journal', sub {
	my ($node) = @_;
	my ($follower) = $cluster->followers;
	my $session = WaitingSession->new($node, dbname => $node->{home});
	StallingDisk::stall($node, 'journal');
	$session->send(sprintf(q{SELECT quorum.alter_node('%s', '%s application_name=moved')},
		$follower->name, $follower->peer_conninfo));
	return sub { StallingDisk::cure($node); $session->outcome; $session->finish };
}, 'stepping down');

# ---- without the leader's journal there is no majority, so nobody else could be elected
{
	my $leader = $cluster->wait_for_leader;
	my ($absent, $other) = $cluster->followers;
	my $retreats = StallingDisk::retreats($leader);
	$absent->stop;
	StallingDisk::stall($leader, 'journal');
	StallingDisk::await_problem($other, $leader);
	sleep(5);    # over twice the time after which it would switch over
	is(StallingDisk::retreats($leader), $retreats, 'a leader whose journal the majority needs stays');
	$absent->start;
	$cluster->wait_for_leader(not => $leader, timeout => 120);
	pass('until the other follower is back');
	StallingDisk::cure($leader);
	StallingDisk::await_health($cluster);
}
$cluster->cleanup;

# ---- a witness
$cluster = QuorumCluster->new(nodes => [ 'a', 'b' ], setup => 'tables', writes => 'leader', conf => $CONF);
my $witness = $cluster->add_instance('w', conf => $CONF);
$witness->sql(sprintf(q{SELECT quorum.join_as_witness('w', '%s', via => '%s')},
	$witness->peer_conninfo, $cluster->node('a')->peer_conninfo(user => 'quorum_operator')), timeout => 60);
QuorumCluster::wait_until('the witness to vote', sub { $cluster->wait_for_leader->status('voters') == 3 });
create_table();
hands_over('beside a witness', 'journal', \&stalled_commit);
$cluster->cleanup;

done_testing();
