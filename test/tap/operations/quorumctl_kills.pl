# Tier: long
# Kills quorumctl, the new node or the donor at every step of init and of each kind of join, while a
# client writes.  The same command must then finish the job.
#
# Each step that the tool announces is hit as it begins.  If a later run announces it again, it is hit
# once more, in its middle.  A run that is not hit must succeed.  VICTIMS and SEED select a run.
use strict;
use warnings;
use lib 'test/lib';
use IPC::Run;
use Machine;
use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(sleep);

my $seed = $ENV{SEED} // int(rand(2**31));
srand($seed);
diag("SEED=$seed");

my ($donor, $writer, $acknowledged);

# The client ends at its first error, and is then started again.
sub keep_writing
{
	$writer->pump_nb if $writer && $writer->pumpable;
	return if $writer && $writer->pumpable;
	$writer->finish if $writer;
	my @psql = $donor->psql('');
	splice(@psql, -2);
	my $script = "INSERT INTO t (pad) VALUES ('') RETURNING id \\watch 0.1\n";
	local %ENV = $donor->environment;
	$writer = IPC::Run::start(\@psql, '<', \$script, '>', sub { $acknowledged .= $_[0] }, '2>', '/dev/null');
	$writer->pump_nb;
	return;
}

sub wait_for_middle
{
	my ($machine, $step, $pid) = @_;
	my $sign = { clone => 'quorumctl.new/data/base', join => 'pg_quorum/pgsql_tmp_journal/identity' }->{ $step =~ s/ .*//r };
	return sleep(rand(0.3)) unless $sign;
	QuorumCluster::wait_until("the middle of: $step",
		sub { -e "$machine->{data}/$sign" || QuorumNode::process_state($pid) =~ /^Z/ });
	return;
}

sub hit
{
	my ($victim, $machine, $pid) = @_;

	# A new node without a server can only fail with its whole machine.
	return kill('KILL', $pid) if $victim eq 'tool' || $victim eq 'node' && !$machine->postmaster;
	kill('STOP', $pid);
	($victim eq 'node' ? $machine : $donor)->kill9;
	kill('CONT', $pid);
	return unless $victim eq 'donor';
	$donor->start;
	return;
}

sub wait_for_donor
{
	QuorumCluster::wait_until('the donor to be ready',
		sub { $donor->run($donor->psql('SELECT quorum.is_ready()'))->{out} =~ /^t/ }, 180);
	return;
}

sub survives
{
	my ($victim, $machine, $arguments, $what, $steps, $between_runs) = @_;
	my (%hits, $announced, $status, $output);
	for (my $was_hit = 1; $was_hit;)
	{
		wait_for_donor() if $victim eq 'donor';
		keep_writing() if $donor->postmaster;
		($was_hit, $output) = (0, '');
		my $pid = open(my $tool, '-|') // die "fork: $!";
		if ($pid == 0)
		{
			%ENV = $machine->environment;
			open(STDIN, '<', '/dev/null') && open(STDERR, '>&', \*STDOUT) && exec($Machine::tool, @$arguments);
			POSIX::_exit(127);
		}
		while (my $line = <$tool>)
		{
			$output .= $line;
			my ($step) = $line =~ /^([a-z]+ [\w-]+)/ or next;
			next if $was_hit && $victim eq 'tool' || ($hits{$step} // 0) == 2;
			wait_for_middle($machine, $step, $pid) if $hits{$step}++;
			hit($victim, $machine, $pid);
			$output .= "    <killed the $victim>\n";
			$was_hit = 1;
		}
		close($tool);
		$status = $?;
		print "### $what, wait status $status\n$output";
		$announced .= $output;
		$between_runs->() if $between_runs;
	}
	is($status, 0, "$victim killed: $what finishes") or die $output;
	is(join(', ', grep { $announced !~ /^$_/m } @$steps), '', 'and went through all its steps');
	note('hit: ' . join(', ', map { "$_ ($hits{$_})" } sort keys %hits));
	return;
}

foreach my $victim (split(' ', $ENV{VICTIMS} // 'tool node donor'))
{
	my @machines = my ($n1, $n2, $n3, $n4) = map { Machine->new($_) } qw(n1 n2 n3 n4);
	($donor, $acknowledged) = ($n1, '');
	$n1->create_server;

	# The client knows only n1.
	$n1->sql($_) foreach 'CREATE TABLE t (id serial PRIMARY KEY, pad text)',
	  q{INSERT INTO t (pad) SELECT repeat('x', 100) FROM generate_series(1, 50000)};
	append_to_file("$n1->{data}/postgresql.conf", "quorum.leader_priority = 1\n");
	$n3->create_standby($n1);
	$n1->sql($_) foreach q{ALTER SYSTEM SET synchronous_standby_names = 'n3'}, 'SELECT pg_reload_conf()';

	my @init = ('init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', '--log', $n1->{log},
		'--peers', join(',', map { $_->address } $n2, $n3, $n4));
	$victim eq 'donor'
	  ? $n1->ctl_is(\@init, 0, qr/n1 is ready/, 'init has no donor')
	  : survives($victim, $n1, \@init, 'init', [ '(?:re)?start', 'create extension', 'create a cluster', 'replicate' ]);
	is($n1->sql('SELECT writes, state FROM quorum.status, quorum.capture_status'), 'leader|complete',
		'the database is replicated, in single-primary mode');

	# The data that is replaced is that of another server.  If an earlier step kills it, it is not stopped.
	$n2->create_server;
	survives($victim, $n2, [ $n2->join_through($n1), '--replace-data' ], 'a clone',
		[ $victim eq 'node' ? () : 'stop', qw(delete clone start join) ]);
	is($n1->voters, 'n1', 'it is a learner');

	my $unprotected = 0;
	survives($victim, $n3, [ $n3->join_through($n1) ], 'the join of a synchronous standby',
		[ 'make n2', 'clear', 'promote', 'drop slot', 'give the', 'join', 'make n3' ],
		sub { $unprotected++ if $n1->sql('SHOW synchronous_standby_names') eq '' && $n1->voters eq 'n1' });
	is($unprotected, 0, 'commits always had a second copy');
	is($n1->sql('SELECT count(*) FROM pg_replication_slots'), 0, 'its slot is gone');

	survives($victim, $n2, [ $n2->join_through($n1), '--rebuild' ], 'a rebuild', [qw(remove delete clone start join make)]);
	survives($victim, $n4, [ $n4->join_through($n1), '--logical' ], 'a logical copy', [ 'create an empty', 'start', 'join', 'make' ]);
	my %identifiers = map { $_->sql('SELECT system_identifier FROM pg_control_system()') => 1 } @machines;
	is(scalar keys %identifiers, 4, 'each node has its own system identifier');
	is($n4->voters, 'n1 n2 n3 n4', 'all vote');

	$writer->kill_kill;
	undef $writer;
	my @ids = $acknowledged =~ /^(\d+)\n/mg;
	cmp_ok(scalar @ids, '>', 10, 'the client has written');
	QuorumCluster::wait_until('all nodes to be healthy', sub { $n1->ctl('status', $n1->server)->{status} == 0 }, 180);
	foreach my $machine (@machines)
	{
		my %has = map { $_ => 1 } split(/\n/, $machine->sql('SELECT id FROM t'));
		is(scalar(grep { !$has{$_} } 1 .. 50000, @ids), 0, $machine->name . ' has every acknowledged row');
		is(join(' ', glob("$machine->{data}/quorumctl.*")), '', 'and no temporary files');
	}
	is($n1->sql('SELECT count(*) FROM quorum.log_holds WHERE NOT is_member'), 0, 'no hold is left');
	$_->kill9 foreach @machines;
}
done_testing();
