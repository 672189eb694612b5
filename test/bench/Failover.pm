
=head1 NAME

Failover - kills the leader of BenchServers' cluster, and times the next write

=head1 SYNOPSIS

  Failover::prepare('quorum');    # once, in a replicated database
  my $seconds = Failover::measure('quorum', before => sub { ... }, after => sub { ... });
  my $seconds = Failover::under_load('quorum', sub { @commands }, sub { sleep(10) });

=head1 DESCRIPTION

C<measure> kills all processes of the leader, and returns the time until a client has an INSERT
acknowledged. The client is connected to each of the other nodes and tries every 5 ms. The optional
C<before> runs just before the kill, and C<after> before the old leader is started again.

C<under_load> first starts the commands, and kills the leader when its last argument returns.

=cut

package Failover;

use strict;
use warnings;

use BenchServers;
use IO::Select;
use IPC::Open2;
use POSIX qw(:sys_wait_h);
use Time::HiRes qw(time usleep);

sub prepare
{
	my ($system) = @_;
	sql($head{$system}, 'CREATE TABLE public.bench_failover (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), value int)');
	return;
}

sub measure
{
	my ($system, %hooks) = @_;
	wait_caught_up($system);
	wait_until('all three to be reachable', sub { sql($head{$system}, 'SELECT voters_reachable FROM quorum.status') == 3 });
	my $old = $instances{ $head{$system} };
	my %client = map { $_ => open_client($_) } grep { $_ ne $old->{name} } @{ $members{$system} };
	$hooks{before}->() if $hooks{before};
	find_leader_of($system, $old->{name}) or die "bench: the leader changed before it was killed\n";

	my @processes = ($old->{pid}, children_of($old->{pid}));
	my $killed = time();
	kill('KILL', @processes);
	my $seconds = first_success(\%client, $killed);

	close_client($_) foreach values %client;
	$hooks{after}->() if $hooks{after};
	wait_until('the killed processes to end', sub { waitpid($_, WNOHANG) foreach @processes; !grep { -d "/proc/$_" } @processes });
	start($old);
	return $seconds;
}

sub under_load
{
	my ($system, $commands, $wait, %hooks) = @_;
	my @pids;
	return measure($system,
		before => sub {
			foreach my $command ($commands->())
			{
				push @pids, fork() // die "fork: $!";
				exec("exec $command >>$folder/load.log 2>&1") or POSIX::_exit(1) unless $pids[-1];
			}
			$wait->();
			die 'bench: the load ended early: ' . `tail -n 5 $folder/load.log` if grep { waitpid($_, WNOHANG) } @pids;
		},
		after => sub {
			kill('TERM', @pids);
			waitpid($_, 0) foreach @pids;
			$hooks{after}->() if $hooks{after};
		});
}

sub open_client
{
	my ($name) = @_;
	my $pid = open2(my $from, my $to,
		"exec psql -XqAt -h $folder -p $instances{$name}{port} -U postgres -d postgres 2>/dev/null");
	$to->autoflush(1);
	my $client = { name => $name, pid => $pid, from => $from, to => $to, buffer => '' };
	ask($client, "SELECT 'connected';");
	wait_until("a connection to $name", sub { defined answer($client, 0.05) });
	return $client;
}

# One statement; its rows, then a line "done".
sub ask
{
	my ($client, $statement) = @_;
	$client->{buffer} = '';
	print { $client->{to} } "$statement\n\\echo done\n";
	$client->{waiting} = 1;
	return;
}

# What came before "done", or undef if it is not there within the time.
sub answer
{
	my ($client, $timeout_seconds) = @_;
	if (IO::Select->new($client->{from})->can_read($timeout_seconds))
	{
		sysread($client->{from}, $client->{buffer}, 65536, length($client->{buffer}));
	}
	return unless $client->{buffer} =~ /^(.*?)done\n/s;
	$client->{waiting} = 0;
	return $1;
}

sub first_success
{
	my ($clients, $killed) = @_;
	while (time() < $killed + 60)
	{
		foreach my $client (values %$clients)
		{
			if (!$client->{waiting})
			{
				ask($client, "INSERT INTO bench_failover (value) VALUES (1) RETURNING 'acknowledged';");
			}
			my $rows = answer($client, 0.0025);
			return time() - $killed if defined $rows && $rows =~ /acknowledged/;
		}
		usleep(2_500);
	}
	die "bench: no write was acknowledged within 60 s of the kill\n";
}

sub close_client
{
	my ($client) = @_;
	close($client->{to});
	kill('TERM', $client->{pid});
	waitpid($client->{pid}, 0);
	return;
}

1;
