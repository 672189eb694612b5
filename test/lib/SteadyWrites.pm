
=head1 NAME

SteadyWrites - an application that keeps writing, and remembers what was acknowledged

=head1 SYNOPSIS

  my $writes = SteadyWrites->start(nodes => [ $cluster->nodes ], statement => 'INSERT INTO ledger VALUES ({id})');
  $writes->wait_for_more;                         # until a write that begins from now on is acknowledged
  $writes->stop;
  is(join(' ', $writes->missing_on($node, 'SELECT id FROM ledger')), '', 'no write is lost');

=head1 DESCRIPTION

The client is test/programs/steady_writes.py.  It logs in to C<database> (default C<app>) as the role C<shop>, and
finds the writable node through libpq's host list.  It sleeps C<pause> seconds between writes, and with
C<reconnect> it opens a new connection for each.  No two attempts of a test have the same id.

C<acknowledged> returns { id, began, ended, result, waited, errors } for each write that succeeded.  C<waited>
includes the failed attempts before it, whose messages are in C<errors>.

=cut

package SteadyWrites;

use strict;
use warnings;

use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Time::HiRes qw(time);

my $IDS_PER_CLIENT = 10_000_000;
my @clients;

sub start
{
	my ($class, %options) = @_;
	my $self = bless { acknowledged => [], failed => [], offset => 0 }, $class;
	my $number = push @clients, $self;
	my @nodes = @{ $options{nodes} };
	my $conninfo = sprintf('host=%s port=%s dbname=%s user=shop target_session_attrs=read-write',
		join(',', map { $_->host } @nodes), join(',', map { $_->port } @nodes), $options{database} // 'app');
	$self->{first_id} = $number * $IDS_PER_CLIENT;
	$self->{file} = "$PostgreSQL::Test::Utils::log_path/writes_${$}_$number.log";
	$self->{process} = IPC::Run::start(
		[ '/usr/bin/python3', "$ENV{TESTDIR}/test/programs/steady_writes.py",
			$conninfo, $options{statement}, $options{pause} // 0.01, $self->{first_id},
			$options{reconnect} ? 'reconnect' : () ],
		'<', '/dev/null', '>', $self->{file});
	return $self;
}

sub stop
{
	my ($self) = @_;
	my $process = delete $self->{process} or return;
	$process->kill_kill(grace => 5);
	return;
}

sub acknowledged
{
	my ($self) = @_;
	foreach my $line (slurp_file($self->{file}, $self->{offset}) =~ /^.*\n/mg)
	{
		$self->{offset} += length($line);
		my $attempt = decode_json($line);
		if ($attempt->{error})
		{
			push @{ $self->{failed} }, $attempt;
			next;
		}
		my @failed = splice(@{ $self->{failed} });
		$attempt->{waited} = $attempt->{ended} - ($failed[0] // $attempt)->{began};
		$attempt->{errors} = [ map { $_->{error} } @failed ];
		push @{ $self->{acknowledged} }, $attempt;
	}
	return @{ $self->{acknowledged} };
}

# The lowest and the highest id that this client may use.
sub id_range { my ($self) = @_; return ($self->{first_id}, $self->{first_id} + $IDS_PER_CLIENT - 1); }

# Whether an attempt has failed since the last success.
sub is_failing
{
	my ($self) = @_;
	$self->acknowledged;
	return scalar(@{ $self->{failed} });
}

sub wait_for_more
{
	my ($self) = @_;
	my $now = time();
	QuorumCluster::wait_until(
		'an acknowledged write',
		sub { my $last = ($self->acknowledged)[-1]; $last && $last->{began} > $now },
		$PostgreSQL::Test::Utils::timeout_default,
		sub { $self->is_failing ? $self->{failed}[-1]{error} : 'no answer' });
	return;
}

# The acknowledged ids that the query does not return on that node.
sub missing_on
{
	my ($self, $node, $query) = @_;
	my @ids = map { $_->{id} } $self->acknowledged;
	my %found = map { $_ => 1 } split(/\n/, $node->sql($query, timeout => 120));
	return grep { !$found{$_} } @ids;
}

END
{
	local $?;
	$_->stop foreach @clients;
}

1;
