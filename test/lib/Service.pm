
=head1 NAME

Service - machines whose servers are started by "quorumctl run", as a service or a container would

=head1 SYNOPSIS

  my @nodes = Service::machines(qw(n1 n2 n3));
  launch($_, '--set', 'work_mem=5MB') foreach @nodes;
  says($nodes[0], qr/^create the cluster/m, 'the first node creates it');    # one test; waits for that output
  wait_ready(@nodes);
  halt('INT', @nodes);

=cut

package Service;

use strict;
use warnings;

use Exporter 'import';
use Machine;
use POSIX qw(WNOHANG);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More import => ['pass'];

our @EXPORT_OK = qw(command launch halt output says probe wait_ready writer cluster_id);

my (@nodes, $peers, %spawned);

sub machines
{
	my (@names) = @_;
	@nodes = map { Machine->new($_) } @names;
	$peers = join(',', map { $_->address } @nodes);
	append_to_file($Machine::password_file, "secret\n");
	return @nodes;
}

# $node->{options} are those that it gets at every start.
sub command
{
	my ($node, @options) = @_;
	return ('run', $node->as_node, '--peers', $peers, '-d', 'app', '--allow', '127.0.0.0/24,later.invalid',
		'--login-rule', 'host all all 10.9.9.9/32 scram-sha-256',
		(map { ('--set', $_) } "unix_socket_directories=$node->{home}", 'shared_buffers=32MB',
			'quorum.election_timeout=3s'), @{ $node->{options} // [] }, @options);
}

sub launch { my ($node, @options) = @_; return spawn($node, command($node, @options)); }

# For any Machine, with the whole command line of quorumctl.
sub spawn
{
	my ($node, @arguments) = @_;
	$spawned{$node} = $node;
	append_to_file($node->{log}, '');
	$node->{offset} = -s $node->{log};
	return if $node->{pid} = fork() // die "fork: $!";
	%ENV = $node->environment;
	open(STDOUT, '>>', $node->{log}) && open(STDERR, '>&', \*STDOUT) && exec($Machine::tool, @arguments);
	POSIX::_exit(1);
}

sub halt
{
	my ($signal, @stopped) = @_;
	my @pids = grep { defined } map { delete $_->{pid} } @stopped;
	kill($signal, @pids);
	waitpid($_, 0) foreach @pids;
	return;
}

END { local $?; halt('INT', values %spawned); }

sub output { my ($node) = @_; return slurp_file($node->{log}, $node->{offset}); }

sub wait_for
{
	my ($node, $what, $condition) = @_;
	QuorumCluster::wait_until($node->name . ": $what", sub {
		die $node->name . " has exited:\n" . output($node) if waitpid($node->{pid}, WNOHANG);
		return $condition->();
	});
	return;
}

sub says
{
	my ($node, $pattern, $what) = @_;
	wait_for($node, $what, sub { output($node) =~ $pattern });
	pass($what);
	return;
}

sub probe { my ($node, $question) = @_; return $node->run($Machine::tool, 'probe', $node->server, $question)->{status}; }

sub wait_ready
{
	foreach my $node (@_)
	{
		wait_for($node, 'the server', sub { ($node->postmaster // 0) == $node->{pid} });
		wait_for($node, 'ready', sub { probe($node, 'ready') == 0 });
	}
	return;
}

sub writer
{
	my @writers;
	QuorumCluster::wait_until('one writer', sub { (@writers = grep { probe($_, 'writer') == 0 } @nodes) == 1 });
	return $writers[0];
}

sub cluster_id { my ($node) = @_; return $node->sql('SELECT cluster_id FROM quorum.log_lineage(0)'); }

1;
