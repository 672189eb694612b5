
=head1 NAME

Etcd - three members of etcd on loopback, for the benchmarks that compare with it

=head1 SYNOPSIS

  use Etcd;

  my @endpoints = Etcd::start($delay);    # the first one leads
  my ($operations, $mean_ms) = Etcd::measure('get', $clients, $seconds, @endpoints);

=head1 DESCRIPTION

The variables ETCD and ETCD_CLIENT name the programs, which test/bench/get-etcd provides. The members are e1 to e3, and
have default settings apart from the election timeout. C<$delay> is optional, and is a function of two members' names that
returns the milliseconds for which their link delays each byte. The members run until C<stop>, or the program's end.

=cut

package Etcd;

use strict;
use warnings;

use BenchServers qw($folder run_or_die wait_until);
use DelayedLinks;
use FindBin;
use HTTP::Tiny;
use POSIX ();

my @pids;

END { stop(); }

sub stop
{
	local $? = 0;
	kill('KILL', @pids);
	waitpid($_, 0) foreach splice(@pids);
	return;
}

sub program
{
	my ($variable) = @_;
	return $ENV{$variable} || die "bench: $variable is not set\n";
}

sub version { return run_or_die(program('ETCD') . ' --version') =~ s/^etcd Version: (\S+).*/$1/sir; }

sub free_port { return 0 + run_or_die("$FindBin::Bin/../../tools/free-port"); }

sub new_member
{
	my ($name, $delay) = @_;
	my $port = free_port();
	my $outer_port = $delay ? DelayedLinks::to($port, sub { $delay->($name, @_) }) : $port;
	return {
		name => $name,
		listens => "http://127.0.0.1:$port",
		peer_url => "http://127.0.0.1:$outer_port",
		endpoint => '127.0.0.1:' . free_port()
	};
}

sub launch
{
	my ($member, @options) = @_;
	my $pid = fork() // die "fork: $!";
	return $pid if $pid;
	open(STDOUT, '>', "$folder/$member->{name}.log") or POSIX::_exit(1);
	open(STDERR, '>&', \*STDOUT) or POSIX::_exit(1);
	exec(program('ETCD'), '--name', $member->{name}, "--data-dir=$folder/$member->{name}", '--logger=zap',
		"--listen-peer-urls=$member->{listens}", "--initial-advertise-peer-urls=$member->{peer_url}",
		"--listen-client-urls=http://$member->{endpoint}", "--advertise-client-urls=http://$member->{endpoint}",
		'--initial-election-tick-advance=false', @options)
	  or POSIX::_exit(1);
}

sub is_leader
{
	my ($endpoint) = @_;
	return HTTP::Tiny->new(http_proxy => undef, proxy => undef)->get("http://$endpoint/metrics")->{content} =~
	  /^etcd_server_is_leader 1$/m;
}

sub start
{
	my ($delay) = @_;
	my @members = map { new_member("e$_", $delay) } 1 .. 3;
	my $cluster = '--initial-cluster=' . join(',', map { "$_->{name}=$_->{peer_url}" } @members);

	# The first member's timeout expires first.
	push @pids, launch($_, $cluster, '--election-timeout=' . ($_ == $members[0] ? 2000 : 20000)) foreach @members;
	my @endpoints = map { $_->{endpoint} } @members;
	wait_until('a leader of etcd', sub { is_leader($endpoints[0]) });
	measure('set', 3, 1, @endpoints);
	return @endpoints;
}

sub measure
{
	my ($mode, $clients, $seconds, @endpoints) = @_;
	return run_or_die(program('ETCD_CLIENT') . " $mode $clients $seconds @endpoints") =~ /^(\d+) ([\d.]+)$/m;
}

1;
