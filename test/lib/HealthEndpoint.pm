
=head1 NAME

HealthEndpoint - "quorumctl probe --listen" beside a node

=head1 SYNOPSIS

  my $endpoint = HealthEndpoint->start($node);       # on a free port; in the node's namespace, on 8008
  my $endpoint = HealthEndpoint->start($directory);
  is($endpoint->status('/primary'), 200);            # not in a namespace
  is($endpoint->stop, 0);                            # done at the end of the test in any case

=cut

package HealthEndpoint;

use strict;
use warnings;

use HTTP::Tiny;
use IPC::Run;
use PostgreSQL::Test::Cluster;
use QuorumCluster;

my @running;

END
{
	local $? = $?;
	$_->kill_kill(grace => 2) foreach @running;
}

sub start
{
	my ($class, $node) = @_;
	my @namespace = ref $node ? $node->in_namespace : ();
	my $address = @namespace ? ':8008' : '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
	my $self = bless { address => $address }, $class;

	# Its output goes to the test's log.
	$self->{run} = IPC::Run::start(
		[ @namespace, 'quorumctl', 'probe', '-D', ref $node ? $node->data_dir : $node, '--listen', $address ], '<', '/dev/null');
	push @running, $self->{run};
	QuorumCluster::wait_until('the health endpoint', sub { $self->status('/liveness') == 200 }) unless @namespace;
	return $self;
}

sub request
{
	my ($self, $url, $method) = @_;
	return HTTP::Tiny->new(proxy => undef, http_proxy => undef)->request($method // 'GET', "http://$self->{address}$url");
}

sub status
{
	my ($self, @request) = @_;
	return $self->request(@request)->{status};
}

# Returns the wait status after SIGTERM.
sub stop
{
	my ($self) = @_;
	$self->{run}->signal('TERM');
	$self->{run}->finish;
	@running = grep { $_ != $self->{run} } @running;
	return $self->{run}->full_result(0) || 0;
}

1;
