# Tier: extra
# The leader answers reads without asking anybody.  It sees all the same what other nodes have acknowledged, and when it is cut off, or stands still, it never
# shows less than what was acknowledged before the read began.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(clock_gettime usleep CLOCK_MONOTONIC);
use WaitingSession;
use WireClient;

my $namespaces = ($ENV{QUORUM_NAMESPACES} || '') eq 'yes';
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, namespaces => $namespaces);
my $one = 'SELECT n FROM t WHERE id = 1';
my $add = 'UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n';
$cluster->wait_for_leader->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL);
	INSERT INTO t VALUES (1, 0);
	SELECT quorum.replicate('t')});
$cluster->wait_applied;

sub rounds_for_reads
{
	my ($node, $count) = @_;
	my $before = $node->sql('SELECT read_rounds FROM quorum.stats');
	my $client = WireClient->new($node);
	$client->value($one) for 1 .. $count;
	$client->close;
	return $node->sql('SELECT read_rounds FROM quorum.stats') - $before;
}

# ---- reads_on_the_leader_ask_nobody
{
	my $leader = $cluster->wait_for_leader;
	cmp_ok(rounds_for_reads($leader, 200), '<', 100, 'a read on the leader costs no round, as a rule');
}

# ---- reads_on_the_leader_see_what_others_acknowledged
{
	my $leader = $cluster->wait_for_leader;
	my ($writer, $reader) = map { WireClient->new($_) } ($cluster->followers)[0], $leader;
	my @stale = grep { $writer->value($add) != $reader->value($one) } 1 .. 100;
	is(scalar(@stale), 0, 'a read sees at once what another node has just acknowledged');

	my $session = WaitingSession->new($leader);
	my $snapshot = WaitingSession->new($leader);
	$snapshot->run('BEGIN ISOLATION LEVEL REPEATABLE READ');
	my $written;
	$leader->without_apply(sub {
		$written = $writer->value($add);
		$_->send($one) foreach $session, $snapshot;
		foreach my $waiting ($session, $snapshot)
		{
			QuorumCluster::wait_until(
				'the reader to wait',
				sub { $leader->sql('SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $waiting->backend_pid) eq 'Extension' });
		}
		pass('where the leader has not applied it yet a read waits');
	});
	foreach my $case ([ $session, 'a statement' ], [ $snapshot, 'the first one of REPEATABLE READ' ])
	{
		my ($waiting, $name) = @$case;
		is($waiting->outcome, '00000', "$name: it goes on");
		is($waiting->run($one), $written, "$name: and sees it");
		$waiting->finish;
	}
	$_->close foreach $writer, $reader;
}

# ---- no_read_misses_an_acknowledged_write

# Asks one node again and again, in a process of its own.  A line has when the read began, and what it showed, or why it did not.
sub start_reader
{
	my ($node) = @_;
	my $file = "$PostgreSQL::Test::Utils::tmp_check/reads.$$";
	open(my $output, '>', $file) or die "$file: $!";
	$output->autoflush;
	my $pid = fork() // die "fork: $!";
	return { pid => $pid, file => $file } if $pid;

	local $SIG{PIPE} = 'IGNORE';
	my $client;
	while (1)
	{
		$client //= eval { WireClient->new($node) };
		if (!$client) { usleep(5000); next; }
		my $began = clock_gettime(CLOCK_MONOTONIC);
		my $answer = eval { $client->query($one) } // 'lost';
		if ($answer =~ /^00000/) { print $output "$began ", substr($client->{rows}[0], 6), "\n"; }
		else { print $output "$began $answer\n"; }
		undef $client if $answer =~ /lost/;
	}
	POSIX::_exit(0);
}

sub stop_reader
{
	my ($reader) = @_;
	kill('KILL', $reader->{pid});
	waitpid($reader->{pid}, 0);
	return map { [ split(' ', $_, 2) ] } grep { /\n\z/ } split(/^/, slurp_file($reader->{file}));
}

# Adds on the others until they have acknowledged some; returns when each value was acknowledged.
sub write_elsewhere
{
	my ($others, $count) = @_;
	my @acknowledged;
	my $deadline = clock_gettime(CLOCK_MONOTONIC) + 60;
	while (@acknowledged < $count && clock_gettime(CLOCK_MONOTONIC) < $deadline)
	{
		my $result = $others->[ @acknowledged % @$others ]->query($add, timeout => 10);
		push @acknowledged, [ clock_gettime(CLOCK_MONOTONIC), $result->{rows} ] if $result->{ok};
	}
	return @acknowledged;
}

sub misses
{
	my ($reads, $acknowledged) = @_;
	my @misses;
	foreach my $read (grep { $_->[1] =~ /^\d+$/ } @$reads)
	{
		my ($newest) = map { $_->[1] } grep { $_->[0] < $read->[0] } reverse @$acknowledged;
		push @misses, "a read that began at $read->[0] shows $read->[1], and $newest was acknowledged before" if defined $newest && $read->[1] < $newest;
	}
	return @misses;
}

my @faults = (
	{ name => 'cut off', break => sub { $cluster->isolate($_[0]) } },
	{
		name => 'cut off while its consensus worker stands still',
		break => sub {
			my ($leader) = @_;
			$leader->{stopped_worker} = $leader->worker_pid('consensus');
			kill('STOP', $leader->{stopped_worker});
			$cluster->isolate($leader);
		},
		repair => sub { kill('CONT', $_[0]{stopped_worker}) }
	},
	{
		name => 'asleep, and cut off before it wakes up',
		break => sub { $_[0]->sigstop },
		meanwhile => sub { $cluster->isolate($_[0]); $_[0]->sigcont; }
	});
SKIP:
{
	skip('links can be cut by those only who may make network namespaces', 3 * @faults) unless $namespaces;
	foreach my $fault (@faults)
	{
		my $leader = $cluster->wait_for_leader;
		my @others = grep { $_ != $leader } $cluster->nodes;
		my $reader = start_reader($leader);
		my @acknowledged = write_elsewhere(\@others, 20);
		$fault->{break}->($leader);
		push @acknowledged, write_elsewhere(\@others, 40);
		$fault->{meanwhile}->($leader) if $fault->{meanwhile};
		push @acknowledged, write_elsewhere(\@others, 200);
		$fault->{repair}->($leader) if $fault->{repair};
		$cluster->heal;
		QuorumCluster::wait_until('the old leader to read again', sub { $leader->query($one)->{ok} });
		my @reads = stop_reader($reader);
		my @misses = misses(\@reads, \@acknowledged);
		is(scalar(@acknowledged), 260, "leader $fault->{name}: the others go on");
		cmp_ok(scalar(grep { $_->[1] =~ /^\d+$/ } @reads), '>', 0, "leader $fault->{name}: " . scalar(@reads) . ' reads were made there');
		is(scalar(@misses), 0, "leader $fault->{name}: none of them misses what was acknowledged before") or diag(join("\n", @misses));
	}
}

# ---- next_leader_waits_for_the_promises_and_no_longer
{
	my $fastest;
	foreach (1 .. 3)
	{
		my $leader = $cluster->wait_for_leader;
		my ($survivor) = $cluster->followers;
		my $before = $survivor->sql($one);
		$leader->kill9(all => 1);
		my $result = $survivor->query($one, timeout => 60);    # waits for the next leader
		is($result->{rows}, $before, 'after kill -9 of the leader a read waits for the next one') or diag($result->{stderr});
		$fastest = $result->{seconds} if !defined $fastest || $result->{seconds} < $fastest;
		$leader->start;
	}
	cmp_ok($fastest, '<', 1, sprintf('which was there after %.2f s', $fastest));
}

# ---- without_leases_each_read_asks
{
	my $leader = $cluster->wait_for_leader;
	my $result = $leader->query("ALTER SYSTEM SET quorum.read_lease = '501ms'");
	is($result->{sqlstate}, '22023', 'a lease that other nodes would not wait for is refused');
	foreach my $node ($cluster->nodes)
	{
		$node->sql('ALTER SYSTEM SET quorum.read_lease = 0');
		$node->restart;
		$cluster->wait_for_leader;
	}
	$leader = $cluster->wait_for_leader;
	cmp_ok(rounds_for_reads($leader, 200), '>=', 200, 'quorum.read_lease = 0: each read on the leader asks another node');
	my ($follower) = $cluster->followers;
	my $written = $follower->sql($add);
	is($leader->sql($one), $written, 'and sees what was acknowledged');
	$leader->kill9(all => 1);
	is($follower->sql($one, timeout => 60), $written, 'and another one leads after kill -9');
	$leader->start;
	$cluster->wait_applied;
	$cluster->assert_same_digest('t');
}

done_testing();
