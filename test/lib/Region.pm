
=head1 NAME

Region - independent servers that ask for passwords and are set up from psql alone

=head1 SYNOPSIS

  my ($n1, $n2, $n3) = Region::form(map { Region::server($_) } qw(n1 n2 n3));    # Machine objects
  my $standby = Region::standby_of($n3);
  Region::promote($standby);
  $standby->sql(Region::call('replace_node', 'n3', $n1, $n2));

=cut

package Region;

use strict;
use warnings;

use Lifecycle;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

our $password = q{hush:a\b 'c};

sub literal { my ($text) = @_; return q{'} . $text =~ s/'/''/gr . q{'}; }

# $programs is the directory of another installation, which runs the server until its next start.
sub server
{
	my ($name, $programs) = @_;
	my $machine = Machine->new($name);
	$machine->create_server;
	append_to_file("$machine->{data}/postgresql.conf", "shared_preload_libraries = pg_quorum\nfsync = off\njit = off\n");
	append_to_file("$machine->{data}/pg_hba.conf", "host all all 127.0.0.1/32 scram-sha-256\n");
	Lifecycle::stop($machine);
	$machine->run_or_die($programs ? "$programs/pg_ctl" : 'pg_ctl', qw(-s -w start -D), $machine->{data}, '-l', $machine->{log});
	$machine->sql('CREATE EXTENSION pg_quorum');
	return $machine;
}

sub restart { my ($machine) = @_; Lifecycle::stop($machine); return $machine->start; }

# A call of quorum.join() or quorum.replace_node().
sub call
{
	my ($function, $name, @via) = @_;
	return sprintf(q{SELECT quorum.%s('%s', 'host=127.0.0.1', via => 'host=%s port=%s', password => %s)}, $function, $name,
		join(',', map { $_->host } @via), join(',', map { $_->port } @via), literal($password));
}

# The manual's call of quorum.replace_node(), with the addresses and the password of the test.
sub on_loopback
{
	my ($text, @via) = @_;
	my $ports = join(',', map { $_->port } @via);
	$text =~ s/host=10\.0\.0\.1,10\.0\.0\.2/host=127.0.0.1,127.0.0.1 port=$ports/ or die "no via in $text";
	return $text =~ s/10\.0\.0\.13/127.0.0.1/r =~ s/'change-me'/literal($password)/er;
}

sub form
{
	my ($first, @others) = @_;
	$first->sql(sprintf(q{SELECT quorum.init('%s', 'host=127.0.0.1', password => %s)}, $first->name, literal($password)));
	$_->sql(call('join', $_->name, $first)) foreach @others;
	return ($first, @others);
}

sub standby_of
{
	my ($primary) = @_;
	my $standby = Machine->new($primary->name);
	$standby->run_or_die(qw(pg_basebackup --no-sync --no-manifest --checkpoint=fast -D), $standby->{data},
		'-h', $primary->{home}, '-p', $primary->port);
	append_to_file("$standby->{data}/postgresql.auto.conf", $standby->settings);
	follow($standby, $primary);
	return $standby;
}

# Starts a stopped server as a standby.
sub follow
{
	my ($standby, $primary) = @_;
	append_to_file("$standby->{data}/standby.signal", '');
	append_to_file("$standby->{data}/postgresql.auto.conf", "primary_conninfo = 'host=$primary->{home} port=$primary->{port}'\n");
	return $standby->start;
}

sub catch_up
{
	my ($standby, $primary) = @_;
	my $lsn = $primary->sql('SELECT pg_current_wal_flush_lsn()');
	return await($standby, "SELECT pg_last_wal_replay_lsn() >= '$lsn'", 't');
}

sub promote { my ($standby) = @_; return $standby->sql('SELECT pg_promote()'); }

# The rows, or the error with its SQLSTATE.  $sql may be a list of commands for one session.
sub answer
{
	my ($machine, $sql) = @_;
	my ($first, @more) = ref $sql ? @$sql : $sql;
	my $result = $machine->run($machine->psql($first), (map { ('-c', $_) } @more), '-v', 'VERBOSITY=verbose');
	return $result->{status} == 0 ? $result->{out} =~ s/\n\z//r : $result->{err};
}

sub await
{
	my ($machine, $sql, $expected) = @_;
	my $shown;
	return QuorumCluster::wait_until("$sql to give $expected", sub { ($shown = answer($machine, $sql)) eq $expected },
		$PostgreSQL::Test::Utils::timeout_default, sub { $shown });
}

sub await_links
{
	my (@machines) = @_;
	await($_, q{SELECT count(*) FILTER (WHERE link_state = 'up' AND is_voter), count(*) FROM quorum.nodes}, '3|3') foreach @machines;
	return;
}

sub refuses
{
	my ($machine, $what, $sql, $sqlstate, $pattern) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return like(answer($machine, $sql), qr/ERROR: +$sqlstate: .*$pattern/s, $what);
}

1;
