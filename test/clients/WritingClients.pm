
=head1 NAME

WritingClients - programs that write row after row through changes of the writer

=head1 SYNOPSIS

  my $clients = WritingClients->new({ psycopg2 => [ '/usr/bin/python3', 'write.py', $conninfo ] });
  $clients->all_write_since($moment);      # dies if one of them is not told of a row that it wrote later than that
  $clients->tell_pauses('kill -9', $began, $ended);    # and returns the longest of each, by name
  $clients->finish;
  $clients->check_rows($leader);           # one test for each

=head1 DESCRIPTION

Each is one of the programs in this folder that begin with "write". It prints the moment and the number of each row that it was told to be there, and the moment and text
of each error. They end with the test.

=cut

package WritingClients;

use strict;
use warnings;

use IPC::Run;
use List::Util qw(max);
use QuorumCluster;
use Test::More;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

my %running;

END { my $status = $?; eval { $_->{run}->kill_kill(grace => 2) } foreach values %running; $? = $status; }

sub new
{
	my ($class, $commands) = @_;
	my %clients;
	foreach my $name (sort keys %$commands)
	{
		my %client = (output => '', errors => '');
		$client{run} = IPC::Run::start($commands->{$name}, '<', '/dev/null', '>', \$client{output}, '2>', \$client{errors});
		$clients{$name} = $running{$name} = \%client;
	}
	return bless \%clients, $class;
}

sub now { return clock_gettime(CLOCK_MONOTONIC); }

# When it was told that a row is there.
sub successes { my ($client) = @_; return $client->{output} =~ /^([\d.]+) \d+$/mg; }

sub all_write_since
{
	my ($self, $moment) = @_;
	QuorumCluster::wait_until('all clients to write', sub {
		foreach my $client (values %$self)
		{
			$client->{run}->pump_nb;
			return 0 if max(0, successes($client)) < $moment;
		}
		return 1;
	}, 90, sub { join('', map { "$_: " . substr($self->{$_}{output}, -300) . $self->{$_}{errors} . "\n" } sort keys %$self) });
	return;
}

sub tell_pauses
{
	my ($self, $name, $began, $ended) = @_;
	my %pauses;
	foreach my $client (sort keys %$self)
	{
		my @times = ($began, grep { $_ > $began && $_ < $ended } successes($self->{$client}));
		my $pause = $pauses{$client} = max(map { $times[$_] - $times[ $_ - 1 ] } 1 .. $#times);
		my @errors = grep { /^([\d.]+) (?!\d+$)/ && $1 > $began && $1 < $ended } split(/\n/, $self->{$client}{output});
		diag(sprintf('%-22s %-14s %5.2f s, %d errors, the first: %s', $name, $client, $pause, scalar(@errors), substr($errors[0] || '-', 0, 120)));
	}
	return %pauses;
}

sub finish
{
	my ($self) = @_;
	$_->{run}->kill_kill(grace => 2) foreach values %$self;
	delete @running{ keys %$self };
	return;
}

sub check_rows
{
	my ($self, $node) = @_;
	foreach my $client (sort keys %$self)
	{
		my $told = max(0, $self->{$client}{output} =~ /^[\d.]+ (\d+)$/mg);
		is($node->sql("SELECT count(*) FROM written WHERE client = '$client' AND number <= $told"), $told, "$client: each row that it was told of is there");
	}
	return;
}

1;
