
=head1 NAME

DirectQuery - one statement in a session of its own, without a psql

=head1 SYNOPSIS

  my $result = DirectQuery::run($node, 'SELECT 1', dbname => 'postgres', timeout => 30) if DirectQuery::can_run($sql);

=head1 DESCRIPTION

Tests look at their servers thousands of times.  What a psql costs, started for each look, is more than what the server does.  So QuorumNode's C<query> asks the server itself
where a single statement is sent.  The result is what psql -XAtq would give with VERBOSITY=verbose: { ok, rows, stderr, sqlstate, timed_out }.

To start a session costs the server more than to look.  So while C<wait_until> repeats a look (C<< repeated => 1 >>), the session stays open for the next one:

  local $DirectQuery::open_sessions = {};    # they are closed where this goes out of scope

=cut

package DirectQuery;

use strict;
use warnings;

use IO::Socket::UNIX;
use Time::HiRes qw(time);
use WireClient;

our $open_sessions;

# Nothing that psql would split, read itself, or put values into.
sub can_run
{
	my ($sql) = @_;
	(my $statement = $sql) =~ s/[;\s]+\z//;
	return $statement =~ /\S/ && $statement !~ /[;\\]|--|\A\s*COPY\b|(?:\A|[^:]):['"A-Za-z_]/i;
}

my @detail_fields = (
	[ D => 'DETAIL' ], [ H => 'HINT' ], [ q => 'QUERY' ], [ W => 'CONTEXT' ], [ s => 'SCHEMA NAME' ], [ t => 'TABLE NAME' ],
	[ c => 'COLUMN NAME' ], [ d => 'DATATYPE NAME' ], [ n => 'CONSTRAINT NAME' ]);

sub message_text
{
	my ($body) = @_;
	my %field = map { substr($_, 0, 1) => substr($_, 1) } grep { length } split(/\0/, $body);
	my $text = "$field{S}:  $field{C}: $field{M}\n";
	$text .= "$_->[1]:  $field{ $_->[0] }\n" foreach grep { defined $field{ $_->[0] } } @detail_fields;
	$text .= "LOCATION:  $field{R}, $field{F}:$field{L}\n" if defined $field{R};
	return ($text, $field{S} =~ /^(?:ERROR|FATAL|PANIC)$/ ? $field{C} : undef);
}

sub row_text
{
	my ($body) = @_;
	my $count = unpack('n', $body);
	my ($place, @values) = (2);
	for (1 .. $count)
	{
		my $length = unpack('N', substr($body, $place, 4));
		$place += 4;
		if ($length == 0xffffffff) { push @values, ''; next; }
		push @values, substr($body, $place, $length);
		$place += $length;
	}
	return join('|', @values);
}

sub start_session
{
	my ($node, $dbname) = @_;
	my $directory = $node->isa('Machine') ? $node->{home} : $node->host;
	my $socket = IO::Socket::UNIX->new(Peer => "$directory/.s.PGSQL." . $node->port) or return;
	my %parameters = (user => $ENV{PGUSER} // scalar(getpwuid($<)), database => $dbname, application_name => $ENV{PGAPPNAME} // 'psql');
	$parameters{options} = $ENV{PGOPTIONS} if defined $ENV{PGOPTIONS};
	my $body = join("\0", %parameters) . "\0\0";
	local $SIG{PIPE} = 'IGNORE';
	$socket->syswrite(pack('N N', 8 + length($body), 196608) . $body);
	return bless { socket => $socket, buffer => '' }, 'WireClient';
}

sub end_session
{
	my ($client) = @_;
	local $SIG{PIPE} = 'IGNORE';
	$client->send('X');
	$client->close;
	return;
}

sub run
{
	my ($node, $sql, %params) = @_;
	my $sessions = $params{repeated} ? $open_sessions : undef;
	my $place = $node->name . " $params{dbname}";
	my $client = $sessions ? delete $sessions->{$place} : undef;
	my $result;
	if ($client)
	{
		local $SIG{PIPE} = 'IGNORE';
		$client->ask($sql);
		$result = read_result($node, $client, $sql, 1, %params);
		# A session that fails may have ended with its server: only a new one tells what is true now.
		end_session($client) unless $result->{ok};
	}
	if (!$result || !$result->{ok} && !$result->{timed_out})
	{
		$client = start_session($node, $params{dbname});
		$result = read_result($node, $client, $sql, 0, %params);
		end_session($client) if $client && !($sessions && $result->{ok});
	}
	$sessions->{$place} = $client if $sessions && $result->{ok};
	return $result;
}

# The answer to the statement, which is asked when the session is ready, or has been.
sub read_result
{
	my ($node, $client, $sql, $is_asked, %params) = @_;
	my %result = (ok => 0, rows => '', stderr => '', sqlstate => '', timed_out => 0);
	my $deadline = time() + $params{timeout};
	my (@rows, $is_answered);
	while ($client)
	{
		$client->{timeout} = $deadline - time();
		my ($type, $body) = eval { $client->read_message };
		if ($@) { $result{timed_out} = 1; last; }
		last unless defined $type;
		if ($type eq 'D') { push @rows, row_text($body); }
		elsif ($type eq 'E' || $type eq 'N')
		{
			my ($text, $sqlstate) = message_text($body);
			$result{stderr} .= $text;
			$result{sqlstate} ||= $sqlstate // '';
		}
		elsif ($type eq 'Z')
		{
			if ($is_asked) { $is_answered = 1; last; }
			local $SIG{PIPE} = 'IGNORE';
			$client->ask($sql);
			$is_asked = 1;
		}
	}
	if ($result{timed_out})
	{
		$result{stderr} .= "no answer within $params{timeout} s";
	}
	elsif (!$is_answered)
	{
		$result{stderr} .= $client ? 'server closed the connection unexpectedly' : 'could not connect to server: ' . $node->host;
		$result{sqlstate} ||= '08006';
	}
	chomp($result{stderr});
	$result{rows} = join("\n", @rows);
	$result{ok} = $is_answered && !$result{sqlstate} ? 1 : 0;
	$result{sqlstate} ||= '08006' unless $result{ok};
	return \%result;
}

1;
