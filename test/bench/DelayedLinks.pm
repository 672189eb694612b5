
=head1 NAME

DelayedLinks - links between servers of one machine on which each byte is under way for so long, as between machines

=head1 SYNOPSIS

  my $port = DelayedLinks::to($server_port, 0.5);    # who connects there reaches the server 0.5 ms later, and its answer takes as long

=head1 DESCRIPTION

A process per server stands before it, on loopback, until the program ends. It holds back what comes and limits nothing else.
The delay may be a function of the cluster_name of the server that connects.

=cut

package DelayedLinks;

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use POSIX ();
use Socket qw(IPPROTO_TCP TCP_NODELAY);
use Time::HiRes qw(time);

my %running;

END { my $status = $?; kill('KILL', $_) foreach keys %running; $? = $status; }

sub to
{
	my ($server_port, $delay_ms) = @_;
	my $door = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 20) or die "no port for a link: $!";
	my $port = $door->sockport;
	my $pid = fork() // die "fork: $!";
	if (!$pid)
	{
		$SIG{TERM} = $SIG{INT} = 'DEFAULT';
		$SIG{PIPE} = 'IGNORE';
		eval { carry($door, $server_port, $delay_ms) };
		print STDERR $@;
		POSIX::_exit(0);
	}
	$running{$pid} = 1;
	return $port;
}

# Returns the cluster_name in the title of the process at the other end, or etcd's --name, or an empty string.
sub caller_of
{
	my ($socket) = @_;
	my $from = $socket->peerport or return '';
	my $to = $socket->sockport;
	my ($pid) = `ss -Htnp sport = :$from and dport = :$to` =~ /\bpid=(\d+)/ or return '';
	open(my $title, '<', "/proc/$pid/cmdline") or return '';
	return (<$title> // '') =~ /(?|^postgres: (\w+):|\0--name\0(\w+))/ ? $1 : '';
}

# Each way has what came from one socket, with the time at which the other is to get it; undef stands for the end.
sub carry
{
	my ($door, $server_port, $delay_ms) = @_;
	my %way;
	while (1)
	{
		my $now = time;
		my $next;
		foreach my $way (values %way)
		{
			while (my $held = $way->{held}[0])
			{
				last if $held->[0] > $now;
				my $written = defined $held->[1] ? syswrite($way->{to}, $held->[1]) : undef;
				if (defined $written && $written < length($held->[1])) { substr($held->[1], 0, $written, ''); last; }
				if (!defined $written && defined $held->[1] && $!{EAGAIN}) { last; }
				shift @{ $way->{held} };
				if (!defined $written) { shutdown($way->{to}, 1); delete $way{ $way->{from} }; last; }
			}
			my $held = $way->{held}[0] or next;
			my $due = $held->[0] > $now ? $held->[0] : $now + 0.0005;    # or the socket is full
			$next = $due if !defined $next || $due < $next;
		}
		my $readable = IO::Select->new($door, map { $_->{from} } grep { !$_->{has_ended} } values %way);
		foreach my $socket ($readable->can_read(defined $next ? ($next > $now ? $next - $now : 0) : undef))
		{
			if ($socket == $door)
			{
				my $near = $door->accept or next;
				my $far = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $server_port) or next;
				foreach ($near, $far) { $_->blocking(0); setsockopt($_, IPPROTO_TCP, TCP_NODELAY, 1); }
				my $delay = (ref $delay_ms ? $delay_ms->(caller_of($near)) : $delay_ms) / 1000;
				$way{$near} = { from => $near, to => $far, held => [], delay => $delay };
				$way{$far} = { from => $far, to => $near, held => [], delay => $delay };
			}
			elsif (my $way = $way{$socket})
			{
				my $count = sysread($socket, my $bytes, 65536);
				next if !defined $count && $!{EAGAIN};
				$way->{has_ended} = !$count;
				push @{ $way->{held} }, [ time + $way->{delay}, $count ? $bytes : undef ];
			}
		}
	}
	return;
}

1;
