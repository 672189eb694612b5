
=head1 NAME

SlotReader - a consumer of a logical replication slot that speaks the replication protocol itself

=head1 SYNOPSIS

  my $reader = SlotReader->new($node, application_name => 'feed');    # retries after 57P03
  my ($position, $snapshot) = $reader->create_slot('s', 'test_decoding');
  $reader->start('s', $position, 'skip-empty-xacts' => 1) or die $reader->error;
  my @transactions = $reader->read_until(qr/id\[integer\]:7/);
  $reader->confirm($transactions[-1]{end});
  $reader->close;

=head1 DESCRIPTION

Positions are texts such as 0/16B3748.  C<read_until> and C<read_transaction> understand the output of
test_decoding; C<read_data> serves any plugin.  A transaction is { changes => [texts], end => position }.
The readers return early if the stream ends, and C<error> then says why.  Nothing is confirmed unless
the test calls C<confirm>.  All methods of WireClient work while no stream is running.

=cut

package SlotReader;

use strict;
use warnings;

use IO::Socket::UNIX;
use QuorumCluster;
use WireClient;

our @ISA = ('WireClient');

sub lsn_text { my ($number) = @_; return sprintf('%X/%X', $number >> 32, $number & 0xffffffff); }
sub lsn_number { my ($text) = @_; my ($high, $low) = split(m{/}, $text); return hex($high) << 32 | hex($low); }

# The end of a log entry, in a cluster that has had log format 5 from its start.
sub position_of_index { my ($index) = @_; return (1 << 62) + (1 << 52) + ($index << 16); }

sub fields { my ($body) = @_; return { map { substr($_, 0, 1) => substr($_, 1) } grep { length } split(/\0/, $body) }; }

# The options are those of the startup packet: user, database, application_name, options.
sub try_new
{
	my ($class, $node, %options) = @_;
	my $socket = IO::Socket::UNIX->new(Peer => $node->host . '/.s.PGSQL.' . $node->port) or die $node->name . ": $!";
	my $self = bless { socket => $socket, buffer => '', timeout => 120, warnings => [] }, $class;
	my %parameters = (user => scalar(getpwuid($<)), database => 'postgres', replication => 'database',
		application_name => 'reader', %options);
	my $packet = join("\0", %parameters) . "\0\0";
	$self->send_bytes(pack('N N', 8 + length($packet), 196608) . $packet);
	$self->{login} = $self->answer;
	return $self;
}

sub new
{
	my ($class, $node, %options) = @_;
	my $self;
	QuorumCluster::wait_until($node->name . ' to accept consumers',
		sub { ($self = $class->try_new($node, %options))->error !~ /^57P03/ }, 120, sub { $self->error });
	die $node->name . ': no replication connection: ' . $self->error if $self->{error} || $self->{login} ne '00000 I';
	return $self;
}

sub send_bytes
{
	my ($self, $bytes) = @_;
	local $SIG{PIPE} = 'IGNORE';
	return $self->SUPER::send_bytes($bytes);
}

# The last error as "SQLSTATE message DETAIL: ... HINT: ...", or an empty text.
sub error
{
	my ($self) = @_;
	my $error = $self->{error} or return '';
	return "$error->{C} $error->{M} DETAIL: " . ($error->{D} // '') . ' HINT: ' . ($error->{H} // '');
}

# Returns the slot's position and the name of the exported snapshot, or nothing after an error.
sub create_slot
{
	my ($self, $slot, $plugin, $options) = @_;
	$self->query("CREATE_REPLICATION_SLOT $slot LOGICAL $plugin " . ($options // '')) =~ /^00000/ or return;
	my $row = substr($self->{rows}[0], 2);
	my @values;
	while (length $row)
	{
		my $length = unpack('l>', substr($row, 0, 4, ''));
		push @values, $length < 0 ? undef : substr($row, 0, $length, '');
	}
	return wantarray ? @values[ 1, 2 ] : $values[1];
}

# The next message that is neither a notice nor an error; nothing if the stream has ended.
sub next_message
{
	my ($self) = @_;
	while (my ($type, $body) = $self->read_message)
	{
		if ($type eq 'N') { push @{ $self->{warnings} }, fields($body)->{M}; }
		elsif ($type eq 'E') { $self->{error} = fields($body); }
		elsif ($type eq 'Z') { return; }
		else { return ($type, $body); }
	}
	return;
}

# Returns whether the stream has started.  Waits while the slots worker or an earlier reader has the slot.
sub start
{
	my ($self, $slot, $position, %options) = @_;
	my $list = join(', ', map { qq{"$_" '$options{$_}'} } sort keys %options);
	my $type;
	QuorumCluster::wait_until("slot $slot to be free", sub {
		delete @$self{qw(error keepalive)};
		$self->ask("START_REPLICATION SLOT $slot LOGICAL " . ($position // '0/0') . ($list ? " ($list)" : ''));
		($type) = $self->next_message;
		return $self->error !~ /^55006/;
	});
	return ($type // '') eq 'W';
}

sub confirm
{
	my ($self, $position) = @_;
	return $self->send('d', pack('a Q> Q> Q> Q> C', 'r', (lsn_number($position // '0/0')) x 3, 0, 0));
}

# One message of the stream: ('w', position, data) or ('k', position).  Data also sets {wal_end}, a number.
sub read_any
{
	my ($self) = @_;
	my ($type, $body) = $self->next_message;
	return unless ($type // '') eq 'd';
	(my ($kind, $number), $self->{wal_end}) = unpack('a Q> Q>', $body);
	return ($kind, lsn_text($number), substr($body, 25)) if $kind eq 'w';
	$self->confirm if substr($body, 17) ne "\0";
	return ($kind, $self->{keepalive} = lsn_text($number));
}

# The position and the data of the plugin's next message.
sub read_data
{
	my ($self) = @_;
	while (my ($kind, @message) = $self->read_any)
	{
		return @message if $kind eq 'w';
	}
	return;
}

sub read_transaction
{
	my ($self) = @_;
	my @changes;
	while (my ($position, $data) = $self->read_data)
	{
		return { changes => \@changes, end => $position } if $data =~ /^COMMIT/;
		push @changes, $data unless $data =~ /^BEGIN/;
	}
	return;
}

# The transactions up to the first with a change that matches.
sub read_until
{
	my ($self, $pattern) = @_;
	my @transactions;
	while (my $transaction = $self->read_transaction)
	{
		push @transactions, $transaction;
		last if grep { $_ =~ $pattern } @{ $transaction->{changes} };
	}
	return @transactions;
}

# Waits until the server has closed the connection, and so has released the slot.
sub close
{
	my ($self) = @_;
	$self->send('X');
	1 while () = $self->read_message;
	return $self->SUPER::close;
}

1;
