
=head1 NAME

PatroniCluster - Patroni and etcd on loopback, in charge of the nodes of a QuorumCluster

=head1 SYNOPSIS

  my $patroni = PatroniCluster->new($cluster, 'n1', 'n2', 'n3');
  my $primary = $patroni->wait_until_healthy;    # a QuorumNode
  $patroni->kill_machine($primary);              # its Patroni and all processes of its server
  $patroni->start($primary);

=head1 DESCRIPTION

The cluster is named C<shop>, and has Patroni's default timing, C<synchronous_mode> and C<use_pg_rewind>.
A function before the names may return further C<parameters> and C<callbacks> for each node.
etcd has one member, which no test kills.  test/run/check-patroni puts both programs into build/patroni.

=cut

package PatroniCluster;

use strict;
use warnings;

use File::Basename;
use HTTP::Tiny;
use IPC::Run;
use JSON::PP;
use POSIX qw(:sys_wait_h);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Shell;

my $build = "$ENV{TESTDIR}/build/patroni";
my $http = HTTP::Tiny->new(timeout => 10, proxy => undef, http_proxy => undef);
my %processes;    # by name: etcd, and the Patroni of each node

sub new
{
	my ($class, $cluster, @names) = @_;
	my $self = bless { cluster => $cluster, options_of => ref $names[0] ? shift @names : sub { () } }, $class;

	# Variables of these programs would override the addresses that are given here.
	delete @ENV{ grep { /^(?:PATRONI(?:CTL)?|ETCD)_|_proxy$/i } keys %ENV };
	$ENV{PYTHONPATH} = "$build/python";
	$ENV{PATH} = "$build/python/bin:$ENV{PATH}";

	$self->start_etcd;
	foreach my $name (@names)
	{
		my $node = QuorumNode->new($name);
		@$node{qw(database peer_address)} = ('app', '127.0.0.1');
		push @{ $cluster->{nodes} }, $node;
		$self->configure($node);
		$self->start($node);
		$self->wait_for('a primary', sub { $self->primary });
	}
	return $self;
}

sub free_address { return '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port(); }

sub log_of { my ($name) = @_; return "$PostgreSQL::Test::Utils::log_path/patroni_$name.out"; }

sub spawn
{
	my ($name, @command) = @_;
	$processes{$name} = IPC::Run::start(\@command, '<', '/dev/null', '>>', log_of($name), '2>&1');
	return;
}

sub end_process
{
	my ($name, $signal) = @_;
	my $process = delete $processes{$name} or return;
	$process->signal($signal);
	$process->finish;
	return;
}

sub start_etcd
{
	my ($self) = @_;
	my ($clients, $peers) = (free_address(), free_address());
	$self->{etcd} = $clients;
	spawn('etcd', "$build/etcd/usr/bin/etcd", '--name=etcd', '--data-dir=' . PostgreSQL::Test::Utils::tempdir,
		"--listen-client-urls=http://$clients", "--advertise-client-urls=http://$clients",
		"--listen-peer-urls=http://$peers", "--initial-advertise-peer-urls=http://$peers",
		"--initial-cluster=etcd=http://$peers");
	$self->wait_for('etcd', sub { $http->get("http://$clients/health")->{success} });
	return;
}

sub configure
{
	my ($self, $node) = @_;
	my $address = '127.0.0.1:' . $node->port;
	my %options = $self->{options_of}->($node);
	$node->{patroni_api} = free_address();
	$node->{patroni_file} = $node->basedir . '/patroni.yml';
	append_to_file($node->{patroni_file}, encode_json({
		scope => 'shop',
		name => $node->name,
		restapi => { listen => $node->{patroni_api}, connect_address => $node->{patroni_api} },
		etcd3 => { hosts => $self->{etcd} },
		watchdog => { mode => 'off' },
		bootstrap => {
			dcs => { synchronous_mode => JSON::PP::true, postgresql => { use_pg_rewind => JSON::PP::true } },
			initdb => [ { encoding => 'UTF8' }, { locale => 'C' } ] },
		postgresql => {
			listen => $address,
			connect_address => $address,
			data_dir => $node->data_dir,
			pgpass => $node->basedir . '/patroni.pgpass',
			authentication => {
				superuser => { username => scalar(getpwuid($<)), password => 'superuser' },
				replication => { username => 'replicator', password => 'replicator' } },
			callbacks => $options{callbacks} // {},
			parameters => {
				%{ $options{parameters} // {} },
				unix_socket_directories => $node->host,
				logging_collector => 'on',
				log_directory => dirname($node->logfile),
				log_filename => basename($node->logfile) },
			basebackup => { checkpoint => 'fast' },
			pg_hba => [ 'local all all trust', map { "host $_ all 127.0.0.1/32 scram-sha-256" } 'all', 'replication' ] } }));
	return;
}

sub start
{
	my ($self, $node) = @_;
	$node->wait_for_remains;
	Shell::as_account_of($node, sub { spawn($node->name, 'patroni', $node->{patroni_file}) });
	return;
}

# As its service manager does.  In a paused cluster the server keeps running.
sub stop
{
	my ($self, $node) = @_;
	end_process($node->name, 'TERM');
	return;
}

sub kill_machine
{
	my ($self, $node) = @_;
	end_process($node->name, 'KILL');
	$node->kill9(all => 1);
	return;
}

# The test has adopted the postmasters, and Patroni waits for one that has ended until it is reaped.
sub wait_for
{
	my ($self, $what, $condition) = @_;
	my %postmasters = map { $_->{_pid} ? ($_->{_pid} => 1) : () } $self->{cluster}->nodes;
	QuorumCluster::wait_until($what, sub {
		foreach my $node ($self->{cluster}->nodes)
		{
			$postmasters{$1} = 1 if (eval { slurp_file($node->data_dir . '/postmaster.pid') } // '') =~ /^(\d+)\n/;
		}
		waitpid($_, WNOHANG) foreach keys %postmasters;
		return $condition->();
	}, 300);
	return;
}

sub answers
{
	my ($node, $path) = @_;
	return $processes{ $node->name } && $http->get("http://$node->{patroni_api}/$path")->{success};
}

sub primary { my ($self) = @_; return (grep { answers($_, 'primary') } $self->{cluster}->nodes)[0]; }

sub synchronous_standby { my ($self) = @_; return (grep { answers($_, 'sync') } $self->{cluster}->nodes)[0]; }

# Until both standbys stream, and Patroni knows that one is synchronous.  Returns the primary.
sub wait_until_healthy
{
	my ($self) = @_;
	my $primary;
	$self->wait_for('a primary with two standbys', sub {
		$primary = $self->primary or return 0;
		my $states = $primary->query(q{SELECT sync_state FROM pg_stat_replication WHERE state = 'streaming' ORDER BY 1},
			dbname => 'postgres');
		return $states->{rows} eq "async\nsync" && $self->synchronous_standby;
	});
	$_->_update_pid(1) foreach $self->{cluster}->nodes;
	return $primary;
}

# Until the primary's Patroni has just renewed the leader lock.
sub wait_for_renewal
{
	my ($self, $primary) = @_;
	my $log = log_of($primary->name);
	my $offset = -s $log;
	$self->wait_for('a renewal', sub { slurp_file($log, $offset) =~ /the leader with the lock/ });
	return;
}

sub change_settings
{
	my ($self, %settings) = @_;
	my $primary = $self->primary;
	system_or_bail('patronictl', '-c', $primary->{patroni_file}, 'edit-config', '--force', '--quiet',
		map { "--set=$_=$settings{$_}" } sort keys %settings);

	# The loop that is asleep now still has the old timing.
	$self->wait_for_renewal($primary) foreach 1 .. 2;
	return;
}

sub versions
{
	my ($patroni) = `patroni --version` =~ /([\d.]+)/;
	my ($etcd) = `$build/etcd/usr/bin/etcd --version` =~ /([\d.]+)/;
	return "Patroni $patroni, etcd $etcd";
}

END
{
	local $?;
	end_process($_, 'KILL') foreach keys %processes;

	# So that the servers are stopped, whoever has started them.
	$_->_update_pid(-1) foreach @PostgreSQL::Test::Cluster::all_nodes;
}

1;
