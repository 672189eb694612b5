
=head1 NAME

GreedyClients - applications that take every connection that they can get, for tests of what must go on all the same

=head1 SYNOPSIS

  my $clients = GreedyClients->start([ $cluster->nodes ], count => 30, user => 'application');
  $clients->await_refusals;    # until all slots are taken on each node
  $clients->stop;              # done at the end of the test in any case

=head1 DESCRIPTION

So many clients per node, all in one process. Each sends its startup packet, takes what it is given, and says nothing more: as a session of a pool, or, if the
server asks for a password, as a login that never ends. One that is refused or disconnected tries again at once.

=cut

package GreedyClients;

use strict;
use warnings;

use Errno qw(EINPROGRESS);
use IO::Select;
use IO::Socket::INET;
use POSIX ();
use QuorumCluster;
use Time::HiRes qw(time usleep);
use WireClient;

my %running;

END { my $status = $?; $_->stop foreach values %running; $? = $status; }

sub start
{
	my ($class, $nodes, %options) = @_;
	my @addresses = map { [ $_->{peer_address}, $_->port ] } @$nodes;
	my $startup = pack('N', 196608) . "user\0$options{user}\0database\0postgres\0\0";
	pipe(my $reader, my $writer) or die "pipe: $!";
	my $pid = fork() // die "fork: $!";
	if (!$pid)
	{
		$SIG{TERM} = 'DEFAULT';
		$SIG{PIPE} = 'IGNORE';
		close($reader);
		eval { _want(\@addresses, $options{count}, pack('N', 4 + length($startup)) . $startup, $writer) };
		print STDERR $@;
		POSIX::_exit(1);
	}
	close($writer);
	return $running{$pid} = bless { pid => $pid, refusals => $reader, servers => scalar(@addresses) }, $class;
}

sub _connect
{
	my ($address) = @_;
	return IO::Socket::INET->new(PeerAddr => $address->[0], PeerPort => $address->[1], Blocking => 0);
}

# Never returns.  Tells the number of each server once it has refused a client for want of a slot.
sub _want
{
	my ($addresses, $count, $startup, $writer) = @_;
	my ($readable, $writeable) = (IO::Select->new, IO::Select->new);
	my (%server_of, %told);
	my @wanted = map { ($_) x $count } 0 .. $#$addresses;
	while (1)
	{
		foreach my $server (splice(@wanted))
		{
			my $socket = _connect($addresses->[$server]);
			if (!$socket) { push @wanted, $server; next; }
			$server_of{$socket} = $server;
			$writeable->add($socket);
		}
		usleep(10_000) if @wanted;    # a server that does not listen
		my ($with_input, $connected) = IO::Select::select($readable, $writeable, undef, @wanted ? 0 : 1);
		foreach my $socket (@{ $connected || [] })
		{
			$writeable->remove($socket);
			$readable->add($socket);
			syswrite($socket, $startup);
		}
		foreach my $socket (@{ $with_input || [] })
		{
			my $server = $server_of{$socket};
			my $got = sysread($socket, my $bytes, 65536);
			syswrite($writer, chr($server)) if $got && $bytes =~ /C53300\0/ && !$told{$server}++;
			next if $got;
			$readable->remove($socket);
			delete $server_of{$socket};
			close($socket);
			push @wanted, $server;
		}
	}
	return;
}

# Each server refuses somebody, so all its slots are taken.
sub await_refusals
{
	my ($self) = @_;
	my %refusing;
	while (keys %refusing < $self->{servers})
	{
		die "not all servers refuse clients\n" unless WireClient::can_read_before($self->{refusals}, time() + 60);
		sysread($self->{refusals}, my $server, 1) or die "the greedy clients have ended\n";
		$refusing{ ord($server) } = 1;
	}
	return;
}

sub stop
{
	my ($self) = @_;
	delete $running{ $self->{pid} };
	kill('KILL', $self->{pid});
	waitpid($self->{pid}, 0);
	return;
}

1;
