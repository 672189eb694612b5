
=head1 NAME

WireClient - a client that speaks the protocol itself, message by message

=head1 SYNOPSIS

  my $client = WireClient->new($node, user => 'somebody');
  is($client->query('BEGIN'), '00000 T');               # SQLSTATE of the first error, and the state in ReadyForQuery
  $client->parse('SELECT $1::int')->bind(1)->execute->flush;    # extended protocol; nothing is waited for ...
  $client->wait_for('C');                               # ... but this: CommandComplete
  is($client->sync, '00000 T');
  is($client->value('SELECT pg_backend_pid()'), $client->{pid});
  like($client->{error}{D}, qr/log index/);             # fields of the last error
  $client->close;

After the server has closed the connection an answer has the state C<lost>.

=cut

package WireClient;

use strict;
use warnings;

use IO::Select;
use IO::Socket::UNIX;
use Time::HiRes qw(time);

sub new
{
	my ($class, $node, %options) = @_;
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or die $node->name . ": $!";
	my $self = bless { socket => $socket, buffer => '', timeout => 60 }, $class;
	my $parameters = join("\0", user => $options{user} || scalar(getpwuid($<)), database => $options{database} || 'postgres') . "\0\0";
	$socket->syswrite(pack('N N', 8 + length($parameters), 196608) . $parameters);
	my $answer = $self->answer;
	die $node->name . ": no session: $answer " . ($self->{error}{M} // '') unless $answer eq '00000 I';
	return $self;
}

sub close { my ($self) = @_; CORE::close($self->{socket}); return; }

# Bytes as they are: half a message, for instance.
sub send_bytes { my ($self, $bytes) = @_; $self->{socket}->syswrite($bytes); return $self; }

sub message { my ($type, $body) = @_; return $type . pack('N', 4 + length($body)) . $body; }

sub send { my ($self, $type, $body) = @_; return $self->send_bytes(message($type, $body // '')); }

# ---- what is sent; each returns the client

sub parse { my ($self, $sql, $name) = @_; return $self->send('P', ($name // '') . "\0$sql\0" . pack('n', 0)); }

sub bind
{
	my ($self, %names) = @_;
	return $self->send('B', ($names{portal} // '') . "\0" . ($names{statement} // '') . "\0" . pack('n n n', 0, 0, 0));
}
sub execute { my ($self, $rows, $portal) = @_; return $self->send('E', ($portal // '') . "\0" . pack('N', $rows // 0)); }
sub flush { my ($self) = @_; return $self->send('H'); }

# ---- what is read

# Whether there is something to read before then.  A signal, of a child that ends, say, interrupts a wait.
sub can_read_before
{
	my ($socket, $deadline) = @_;
	while ((my $left = $deadline - time()) > 0)
	{
		return 1 if IO::Select->new($socket)->can_read($left);
	}
	return 0;
}

# One message: its type and body; nothing if the connection is closed.
sub read_message
{
	my ($self) = @_;
	my $deadline = time() + $self->{timeout};
	while (length($self->{buffer}) < 5 || length($self->{buffer}) < 1 + unpack('N', substr($self->{buffer}, 1, 4)))
	{
		die "no answer within $self->{timeout} s\n" unless can_read_before($self->{socket}, $deadline);
		return unless $self->{socket}->sysread($self->{buffer}, 65536, length($self->{buffer}));
	}
	my $length = unpack('N', substr($self->{buffer}, 1, 4));
	my $message = substr($self->{buffer}, 0, 1 + $length, '');
	return (substr($message, 0, 1), substr($message, 5));
}

# Reads up to a message of that type; an error is kept, and counts for the answer that it belongs to.
sub wait_for
{
	my ($self, $wanted) = @_;
	while (my ($type, $body) = $self->read_message)
	{
		$self->{first_error} //= $self->{error} = { map { substr($_, 0, 1) => substr($_, 1) } grep { length } split(/\0/, $body) } if $type eq 'E';
		$self->{pid} = unpack('N', $body) if $type eq 'K';
		push @{ $self->{rows} }, $body if $type eq 'D';
		return $body if $type eq $wanted;
	}
	return;
}

sub answer
{
	my ($self) = @_;
	$self->{rows} = [];
	my $state = $self->wait_for('Z') // 'lost';
	my $error = delete $self->{first_error};
	return ($error ? $error->{C} : '00000') . " $state";
}

sub sync { my ($self) = @_; return $self->send('S')->answer; }
sub ask { my ($self, $sql) = @_; return $self->send('Q', "$sql\0"); }
sub query { my ($self, $sql) = @_; return $self->ask($sql)->answer; }

# The first column of the first row; dies on an error.
sub value
{
	my ($self, $sql) = @_;
	my $answer = $self->query($sql);
	die "$sql: $answer: $self->{error}{M}\n" unless $answer =~ /^00000/;
	my (undef, $length) = unpack('n N', $self->{rows}[0] // return);
	return $length == 0xffffffff ? undef : substr($self->{rows}[0], 6, $length);
}

1;
