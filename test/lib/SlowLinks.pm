
=head1 NAME

SlowLinks - links between nodes that carry so many bits a second, and no more

=head1 SYNOPSIS

  my $cluster = QuorumCluster->new(nodes => 3, form => 0);
  my $links = SlowLinks->new($cluster->nodes);    # from then on peer_conninfo leads through them
  $cluster->form;
  $links->limit(10);                              # Mbit/s, for each link and direction; at first there is no limit

=head1 DESCRIPTION

One process stands between the nodes, on loopback. It reads no faster than it may, and holds little, so what a link does not take waits with its sender.

=cut

package SlowLinks;

use strict;
use warnings;

use IO::Select;
use IO::Socket::INET;
use POSIX ();
use Socket qw(SOL_SOCKET SO_RCVBUF);
use Time::HiRes qw(time);

use constant { HELD_BYTES => 32768, LOOK_SECONDS => 0.004, BITS_WITHOUT_LIMIT => 1e11 };

my %running;

END { my $status = $?; kill('KILL', $_) foreach keys %running; $? = $status; }

sub new
{
	my ($class, @nodes) = @_;
	my @doors;
	foreach my $node (@nodes)
	{
		my $door = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 20) or die "no port for a link: $!";
		setsockopt($door, SOL_SOCKET, SO_RCVBUF, HELD_BYTES);
		$node->{peer_port} = $door->sockport;
		push @doors, [ $door, $node->port ];
	}
	pipe(my $orders, my $writer) or die "pipe: $!";
	my $pid = fork() // die "fork: $!";
	if (!$pid)
	{
		$SIG{TERM} = 'DEFAULT';
		$SIG{PIPE} = 'IGNORE';
		close($writer);
		eval { _carry($orders, @doors) };
		print STDERR $@;
		POSIX::_exit(0);
	}
	$running{$pid} = 1;
	return bless { orders => $writer }, $class;
}

sub limit
{
	my ($self, $megabits) = @_;
	syswrite($self->{orders}, pack('N', $megabits));
	return;
}

# Until the test is gone.
sub _carry
{
	my ($orders, @doors) = @_;
	my %port_of = map { $_->[0] => $_->[1] } @doors;
	my %way;    # by the socket that it begins at: { from, to, held, may }
	my ($bits, $last) = (BITS_WITHOUT_LIMIT, time);
	while (1)
	{
		my @waiting = grep { $_->{held} eq '' && $_->{may} <= 0 } values %way;
		my $readable = IO::Select->new($orders, (map { $_->[0] } @doors), map { $_->{from} } grep { $_->{held} eq '' && $_->{may} > 0 } values %way);
		my $writeable = IO::Select->new(map { $_->{to} } grep { $_->{held} ne '' } values %way);
		my ($in, $out) = IO::Select::select($readable, $writeable, undef, @waiting ? LOOK_SECONDS : undef);
		my $now = time;
		my $bytes = ($now - $last) * $bits / 8;
		$last = $now;
		foreach my $way (values %way)
		{
			$way->{may} += $bytes;
			$way->{may} = HELD_BYTES if $way->{may} > HELD_BYTES && $bits != BITS_WITHOUT_LIMIT;
		}
		foreach my $socket (@{ $in || [] })
		{
			if ($socket == $orders)
			{
				sysread($orders, my $order, 4) or return;
				$bits = unpack('N', $order) * 1e6;
			}
			elsif ($port_of{$socket})
			{
				my $near = $socket->accept or next;
				my $far = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port_of{$socket}) or next;
				$_->blocking(0) foreach $near, $far;
				$way{$near} = { from => $near, to => $far, held => '', may => HELD_BYTES };
				$way{$far} = { from => $far, to => $near, held => '', may => HELD_BYTES };
			}
			elsif (my $way = $way{$socket})
			{
				if (sysread($socket, $way->{held}, HELD_BYTES)) { $way->{may} -= length($way->{held}); }
				else { delete @way{ $way->{from}, $way->{to} }; }
			}
		}
		foreach my $way (grep { $_->{held} ne '' } values %way)
		{
			my $written = syswrite($way->{to}, $way->{held});
			if (defined $written) { substr($way->{held}, 0, $written, ''); }
			elsif (!$!{EAGAIN}) { delete @way{ $way->{from}, $way->{to} }; }
		}
	}
	return;
}

1;
