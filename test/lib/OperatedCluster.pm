
=head1 NAME

OperatedCluster - the README's cluster, its application, and what its operator expects of them

=head1 SYNOPSIS

  my $cluster = OperatedCluster->new;                   # init and two joins, with all databases
  $cluster->start_client($cluster->machine('n2'));      # whose host list begins with n2
  $cluster->ctl($machine, [ 'restart' ]);               # dies unless it succeeds
  $cluster->check('after the restart');

=head1 DESCRIPTION

Procedures.pm changes the cluster, and records in these fields what must hold from then on:

  settings     the values that all data nodes have
  has_guest    whether a stored login rule admits the role "guest"
  witness      the machine that is a witness, if any
  authority    the path of the CA that the links verify, if any, without ".crt" or ".key"

The client is the ordinary role "shop" in the database "shop".  It connects through the host list for every write.

=cut

package OperatedCluster;

use strict;
use warnings;

use Lifecycle;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SteadyWrites;
use Test::More;

# A node renews its report of a failed login once a minute.
my $PATIENCE_SECONDS = 90;

# The password "shop", hashed once instead of 4096 times.  Logins would otherwise take most of the test's CPU time.
my $SHOP_SECRET =
  'SCRAM-SHA-256$1:c2FsdA==$edKtHnVC+q/eT0WslMAmthA+4UtODVHEmEDCUcXYjDA=:oDVlWsv4wijTu/zSxPYQ/DXtkTvBEfkNPifZ/9G/8G0=';

# The commands that may start a server.
my %takes_log = map { $_ => 1 } qw(heal join leave recover restart restore);

sub new
{
	my ($class) = @_;
	my ($first, @others) = my @machines = map { Machine->new($_) } qw(n1 n2 n3);
	my $self = bless { machines => \@machines, rows => {}, settings => { statement_timeout => 0, max_connections => 100 } },
	  $class;
	Lifecycle::prepare($first);
	$first->sql(q{ALTER TABLE ledger ALTER id TYPE bigint; CREATE ROLE guest LOGIN PASSWORD 'guest'}, 'shop');
	$first->sql("ALTER ROLE shop PASSWORD '$SHOP_SECRET'");
	append_to_file("$first->{data}/pg_hba.conf", "host shop partner 192.0.2.0/24 scram-sha-256\n");
	Lifecycle::init($first, \@others, '--all-databases');
	foreach my $machine (@others)
	{
		$machine->create_server;
		$self->ctl($machine, [ $self->join_command($machine), '--replace-data' ]);
	}
	return $self;
}

# ---- the machines

sub machines { my ($self) = @_; return @{ $self->{machines} }; }
sub machine { my ($self, $name) = @_; return (grep { $_->name eq $name } $self->machines)[0]; }
sub others { my ($self, $machine) = @_; return grep { $_ != $machine } $self->machines; }
sub is_witness { my ($self, $machine) = @_; return $machine == ($self->{witness} // 0); }
sub data_nodes { my ($self) = @_; return grep { !$self->is_witness($_) } $self->machines; }

# The rows, or the error.
sub answer
{
	my ($machine, @query) = @_;
	my $result = $machine->run($machine->psql(@query));
	return ($result->{status} == 0 ? $result->{out} : $result->{err}) =~ s/\n\z//r;
}

# Waits until the function has no more complaints, and dies with them if that takes too long.
sub await
{
	my ($what, $complaints) = @_;
	my @found;
	return QuorumCluster::wait_until($what, sub { @found = $complaints->(); !@found },
		$PATIENCE_SECONDS, sub { join("\n", @found) });
}

sub leader
{
	my ($self) = @_;
	my @writers;
	await('one leader', sub {
		@writers = grep { answer($_, 'SELECT quorum.is_writer()') eq 't' } $self->data_nodes;
		return @writers == 1 ? () : @writers . ' nodes accept writes';
	});
	return $writers[0];
}

sub conninfo_of
{
	my ($self, $machine) = @_;
	return $self->leader->sql("SELECT conninfo FROM quorum.nodes WHERE node_name = '$machine->{name}'");
}

# ---- quorumctl

sub command_line
{
	my ($machine, $command, @options) = @_;
	return ($command, $machine->server, $takes_log{$command} ? ('--log', $machine->{log}) : (), @options);
}

sub join_command
{
	my ($self, $machine) = @_;
	return ('join', '--name', $machine->name, '--host', $machine->address, '--password-file', $Machine::password_file,
		'--via', 'host=127.0.0.1 dbname=app port=' . $self->leader->port, $self->is_witness($machine) ? '--witness' : ());
}

# Returns the exit code and the output.  If the field kill_after is set, a first run is killed after that many lines
# of output.  If the field twice is set, a command that has succeeded is repeated.
sub try_ctl
{
	my ($self, $machine, $command) = @_;
	my @arguments = command_line($machine, @$command);
	if (my $lines = $self->{kill_after})
	{
		my $output = Lifecycle::kill_at($machine, \@arguments, qr/\A(?:.*\n){$lines}/);
		print "### $machine->{name}, to be killed: quorumctl @arguments\n$output";
	}
	my $result = $machine->ctl(@arguments);
	$result = $machine->ctl(@arguments) if $self->{twice} && $result->{status} == 0;
	return ($result->{status}, $result->{out} . $result->{err});
}

# Dies unless the exit code is 0 or one of those given.  Returns it.
sub ctl
{
	my ($self, $machine, $command, @accepted) = @_;
	my ($status, $output) = $self->try_ctl($machine, $command);
	die "quorumctl $command->[0] on $machine->{name} exits with $status:\n$output"
	  unless grep { $_ == $status } 0, @accepted;
	return $status;
}

# ---- the application

# libpq takes the first host that looks writable, so the machine that is being worked on comes first.
sub start_client
{
	my ($self, $first) = @_;
	$self->stop_client;
	local $ENV{PGPASSWORD} = 'shop';
	$self->{client} = SteadyWrites->start(nodes => [ grep { !$self->is_witness($_) } $first, $self->others($first) ],
		database => 'shop', statement => 'INSERT INTO ledger VALUES ({id})', pause => 0.25, reconnect => 1);
	return;
}

sub stop_client
{
	my ($self) = @_;
	my $client = $self->{client} or return;
	$client->stop;
	$self->acknowledged;
	delete $self->{client};
	return;
}

sub wait_for_write { my ($self) = @_; return $self->{client}->wait_for_more; }

# The ids that must not be lost.
sub acknowledged
{
	my ($self) = @_;
	$self->{rows}{ $_->{id} } //= 'required' foreach $self->{client} ? $self->{client}->acknowledged : ();
	return grep { $self->{rows}{$_} eq 'required' } keys %{ $self->{rows} };
}

# For a procedure that may lose data: of the rows so far, only these are still required.
sub require_only
{
	my ($self, @ids) = @_;
	my %is_kept = map { $_ => 1 } @ids;
	$self->{rows}{$_} = 'excused' foreach grep { !$is_kept{$_} } $self->acknowledged;
	return;
}

sub _admits
{
	my ($machine, $role, $kind) = @_;
	return $machine->run('psql', '-Xw', '-c', '', '-d', "host=127.0.0.1 port=$machine->{port} dbname=shop user=$role"
		  . " password=$role target_session_attrs=$kind")->{status} == 0;
}

# ---- the checks

# One test, for a machine that is in the host list but must not attract the application.
sub check_passed_over
{
	my ($self, $machine, $state) = @_;
	ok(!_admits($machine, 'shop', 'read-write'), "$machine->{name} does not look writable $state");
	$self->wait_for_write;
	return;
}

sub _unhealthy_members
{
	my ($self, $machine) = @_;
	my $expected = join("\n", map { "$_->{name}|t|" . ($self->is_witness($_) ? 't|' : 'f|') } $self->machines);
	my $found = answer($machine, q{SELECT node_name, is_voter, role = 'witness', trouble FROM quorum.nodes ORDER BY 1});
	return $found eq $expected ? () : "$machine->{name} shows these members (name, voter, witness, trouble):\n$found";
}

sub problems
{
	my ($self) = @_;
	return map { answer($_, 'SELECT node_name, problem, detail FROM quorum.problems') || () } $self->machines;
}

# quorum.problems reports a difference or a failed login only after it has lasted a while, by when the next step may
# have hidden it.  The following two look for the same at once.
sub _broken_logins
{
	my ($machine) = @_;
	return answer($machine, qq{SELECT '$machine->{name} cannot log in to ' || node_name || ': ' || why
		FROM quorum.nodes, quorum.try_link(node_name, conninfo) AS why WHERE why IS NOT NULL}) || ();
}

sub _different_settings
{
	my ($self) = @_;
	my $machine = $self->machine('n1');
	my $result = $machine->run($Machine::tool, 'config', $machine->server);
	return $result->{out} eq "No settings differ.\n" ? () : $result->{out} . $result->{err};
}

sub _wrong_configuration
{
	my ($self, $machine) = @_;
	my @wrong;
	foreach my $name (sort keys %{ $self->{settings} })
	{
		my $value = answer($machine, "SHOW $name");
		push @wrong, "$name is $value instead of $self->{settings}{$name}" if $value ne $self->{settings}{$name};
	}
	push @wrong, 'the application cannot log in' unless _admits($machine, 'shop', 'any');
	push @wrong, "the first server's own login rule is missing or repeated"
	  if answer($machine, q{SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{partner}'}) ne '1';
	push @wrong, $self->{has_guest} ? 'a stored login rule has no effect' : 'a removed login rule is in effect'
	  if _admits($machine, 'guest', 'any') xor $self->{has_guest};
	return map { "on $machine->{name}, $_" } @wrong;
}

sub _check_rows
{
	my ($self, $when) = @_;
	my @ids = $self->acknowledged;
	foreach my $machine ($self->data_nodes)
	{
		my %has = map { $_ => 1 } split(/\n/, $machine->sql('SELECT id FROM ledger', 'shop'));
		is(join(' ', sort grep { !$has{$_} } @ids), '', "$machine->{name} has all acknowledged rows $when");

		# A lost row is reported once.
		$self->{rows}{$_} = 'excused' foreach grep { !$has{$_} } @ids;
	}
	return;
}

# Dies if the cluster does not become healthy, since every later step would then fail too.
sub check
{
	my ($self, $when) = @_;
	await('three healthy voters', sub { map { $self->_unhealthy_members($_) } $self->machines });
	await('the stored configuration', sub { map { $self->_wrong_configuration($_) } $self->data_nodes });
	await('equal settings', sub { $self->_different_settings });
	await('logins between all nodes', sub { map { _broken_logins($_) } $self->machines });
	await('an empty quorum.problems', sub { $self->problems });
	$self->wait_for_write;
	$self->_check_rows($when);
	my $leader = $self->leader;
	is(join(' ', map { $_->name } grep { _admits($_, 'shop', 'read-write') } $self->machines), $leader->name,
		"only the leader looks writable $when");
	return;
}

1;
