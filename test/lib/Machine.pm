
=head1 NAME

Machine - a server that quorumctl sets up, with its own home directory, port and certificate

=head1 SYNOPSIS

  my $one = Machine->new('n1');
  $one->create_server;                              # a plain server with TLS, passwords and a database "app"
  $one->ctl('init', $one->as_node, '-d', 'app', '--restart');     # { status, out, err }
  my $two = Machine->new('n2');                     # nothing there yet; ->create_debian_cluster for Debian's layout
  $two->ctl($two->join_through($one));

=cut

package Machine;

use strict;
use warnings;

use Cwd;
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More ();

my $root = PostgreSQL::Test::Utils::tempdir_short();
our $tool = Cwd::abs_path('quorumctl/quorumctl');
my @machines;

our $all_output = '';
our $password_file = "$root/password";
our $tls = "sslmode=verify-full sslrootcert=$root/server.crt";

QuorumNode::adopt_orphans();

sub new
{
	my ($class, $name) = @_;
	my $place = $name . '_' . @machines;
	my $home = "$root/$place";
	mkdir($home) or die "$home: $!";
	unless (-e "$root/server.crt")
	{
		system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30 -subj /CN=127.0.0.1),
			'-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', "$root/server.key", '-out', "$root/server.crt");
		chmod(0600, "$root/server.key");
	}
	my $self = bless { name => $name, home => $home, data => "$home/data", port => PostgreSQL::Test::Cluster::get_free_port(),
		log => "$PostgreSQL::Test::Utils::log_path/quorumctl_$$\_$place.log", database => 'app' }, $class;
	push @machines, $self;
	FinalChecks::watch_log($self->{log});
	return $self;
}

sub name { my ($self) = @_; return $self->{name}; }
sub host { return '127.0.0.1'; }
sub port { my ($self) = @_; return $self->{port}; }
sub address { my ($self) = @_; return "127.0.0.1:$self->{port}"; }

# The options that name its server, and those that also name the node.
sub server { my ($self) = @_; return $self->{debian} ? ('--cluster', $self->{debian}) : ('-D', $self->{data}); }

sub as_node
{
	my ($self) = @_;
	return ($self->server, '--name', $self->name, '--host', $self->address, '--password-file', $password_file);
}

sub join_through
{
	my ($self, $member) = @_;
	return ('join', $self->as_node, '--via', "host=127.0.0.1 port=$member->{port} dbname=app $tls",
		$self->{debian} ? () : ('--log', $self->{log}),
		map { ('--set', $_) } "unix_socket_directories=$self->{home}", 'ssl=on', "ssl_cert_file=$root/server.crt", "ssl_key_file=$root/server.key");
}

# Nothing of the test's environment, and nothing of the real machine's clusters.
sub environment
{
	my ($self) = @_;
	return ((map { $_ => $ENV{$_} } grep { !/^PG/ } keys %ENV),
		HOME => $self->{home}, PG_CLUSTER_CONF_ROOT => "$self->{home}/etc", PGSYSCONFDIR => "$self->{home}/etc");
}

sub run
{
	my ($self, @command) = @_;
	local %ENV = $self->environment;
	my ($out, $err) = ('', '');
	IPC::Run::run(\@command, '<', '/dev/null', '>', \$out, '2>', \$err, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
	return { status => $? >> 8, out => $out, err => $err };
}

sub run_or_die
{
	my ($self, @command) = @_;
	my $result = $self->run(@command);
	die "@command: $result->{err}" if $result->{status} != 0;
	return $result->{out} =~ s/\n\z//r;
}

# Lines of progress appear only after ten seconds, so the result leaves out those before the first warning or error.
sub ctl
{
	my ($self, @arguments) = @_;
	my $result = $self->run($tool, @arguments);
	print "### $self->{name}: quorumctl @arguments\n$result->{out}$result->{err}";
	$all_output .= $result->{out} . $result->{err};
	$result->{err} =~ s/\A(?:(?!quorumctl\b).*\n)+// if $result->{err} !~ /^Traceback/m;
	$result->{json} = decode_json($result->{out}) if grep { $_ eq '--json' } @arguments;
	return $result;
}

# One test: the exit code, and a pattern for what it prints.  Returns the output of --json.
sub ctl_is
{
	my ($self, $arguments, $status, $pattern, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = $self->ctl(@$arguments);
	my $output = $result->{out} . $result->{err};
	Test::More::ok($result->{status} == $status && $output =~ $pattern, $what)
	  or Test::More::diag("exit code $result->{status}\n$output");
	return $result->{json};
}

sub voters
{
	my ($self) = @_;
	return $self->sql(q{SELECT string_agg(node_name, ' ' ORDER BY node_name) FROM quorum.nodes WHERE is_voter});
}

sub psql { my ($self, $sql, $database) = @_; return (qw(psql -XAtq -h), $self->{home}, '-p', $self->{port}, '-d', $database // $self->{database}, '-c', $sql); }
sub sql { my ($self, @what) = @_; return $self->run_or_die($self->psql(@what)); }

sub settings
{
	my ($self) = @_;
	return <<"CONF";
port = $self->{port}
listen_addresses = '127.0.0.1'
unix_socket_directories = '$self->{home}'
CONF
}

sub start { my ($self) = @_; return $self->run_or_die(qw(pg_ctl -s -w -t 180 start -D), $self->{data}, '-l', $self->{log}); }

sub create_server
{
	my ($self) = @_;
	$self->run_or_die(qw(initdb --no-sync --auth-local=peer --auth-host=scram-sha-256 --encoding=UTF8 --locale=C -D), $self->{data});
	append_to_file("$self->{data}/postgresql.conf", $self->settings . <<"CONF");
ssl = on
ssl_cert_file = '$root/server.crt'
ssl_key_file = '$root/server.key'
shared_buffers = 32MB
quorum.election_timeout = 3s
CONF

	# Unlike initdb's file, this one lets nobody in by TCP.
	unlink("$self->{data}/pg_hba.conf");
	append_to_file("$self->{data}/pg_hba.conf", "local all,replication all peer\n");
	$self->start;
	$self->sql('CREATE DATABASE app', 'postgres');
	return;
}

# A standby of that server, whose application_name and slot have the name of this machine.
sub create_standby
{
	my ($self, $primary) = @_;
	$self->run_or_die(qw(pg_basebackup --no-sync --checkpoint=fast --write-recovery-conf --create-slot --slot), $self->name, '-D', $self->{data},
		'-d', "host=$primary->{home} port=$primary->{port} application_name=$self->{name}");
	append_to_file("$self->{data}/postgresql.auto.conf", $self->settings);
	$self->start;
	return;
}

sub has_debian_layout { return `pg_config --bindir` =~ m{^/usr/lib/postgresql/}; }

# As the package leaves it: initialized, with its configuration in another directory.
sub create_debian_cluster
{
	my ($self) = @_;
	my $version = QuorumCluster::server_version();
	mkdir("$self->{home}/etc");
	append_to_file("$self->{home}/etc/environment", "HOME = '$self->{home}'\n");
	append_to_file("$self->{home}/etc/createcluster.conf", "ssl = off\nexternal_pid_file = '$self->{home}/pid'\n");
	$self->run_or_die('pg_createcluster', $version, "quorumctl_test_$$", '--locale=C', '--no-status', '-d', $self->{data}, '-s', $self->{home},
		'-p', $self->{port}, '-l', $self->{log}, '--', '--no-sync');
	$self->{debian} = "$version/quorumctl_test_$$";
	return;
}

sub postmaster
{
	my ($self) = @_;
	open(my $file, '<', "$self->{data}/postmaster.pid") or return;
	my ($pid) = (<$file> // '') =~ /^(\d+)$/ or return;
	return (readlink("/proc/$pid/cwd") // '') eq Cwd::abs_path($self->{data}) ? $pid : undef;
}

# SIGKILL for all processes of its server, if that runs.
sub kill9
{
	my ($self) = @_;
	my $node = bless { _pid => scalar $self->postmaster, _name => $self->name }, 'QuorumNode';
	return unless $node->{_pid};
	QuorumNode::kill_at_once($node);
	$node->wait_for_remains;

	# A postmaster that is killed while it creates this file leaves it empty, and PostgreSQL then refuses to start.
	unlink(grep { -z } "$self->{home}/.s.PGSQL.$self->{port}.lock");
	return;
}

# Copies the data directory as a volume snapshot would: the server is suspended meanwhile.
sub take_snapshot
{
	my ($self, $directory) = @_;
	my $node = bless { _pid => scalar $self->postmaster, _name => $self->name }, 'QuorumNode';
	$node->sigstop;
	my $result = $self->run('cp', '-a', $self->{data}, $directory);
	$node->sigcont;
	die "cp: $result->{err}" if $result->{status} != 0;
	unlink("$directory/postmaster.pid");
	return;
}

END
{
	local $?;
	$_->run(qw(pg_ctl -s -w -m immediate stop -D), $_->{data}) foreach grep { $_->postmaster } @machines;
}

1;
