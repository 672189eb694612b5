
=head1 NAME

NodeNames - nodes in namespaces that know each other by name, and a name server that can fall silent

=head1 SYNOPSIS

  my $cluster = QuorumCluster->new(nodes => 3, namespaces => 1, form => 0);
  my $names = NodeNames->new($cluster);    # restarts the nodes; n1 is n1.cluster.test for all of them
  $cluster->form;
  $names->set(n1 => [ '10.213.0.77', $n1_address ]);    # a name with two addresses
  $names->silence;                         # no name is known any more, and who asks gets no answer

=head1 DESCRIPTION

Each server runs in a mount namespace with files of the test's at /etc/hosts and /etc/resolv.conf. What answers is the file; the name server is one of the other nodes, which
drops what is asked. So nothing leaves the namespaces.

=cut

package NodeNames;

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use POSIX ();

# Puts pairs of files in place of others, for itself and what it then becomes.  mount(8) would ask who the user is, and not what he may do.
my $mounter = <<'PERL';
my %mount = (x86_64 => 165, aarch64 => 40);
my $call = $mount{ (POSIX::uname())[4] } or die "unknown machine\n";
my ($bind, $none) = (4096, '');
while (@ARGV && $ARGV[0] ne '--')
{
	my ($from, $to) = splice(@ARGV, 0, 2);
	syscall($call, $from, $to, $none, $bind, $none) == 0 or die "mount $from: $!\n";
}
shift(@ARGV);
exec(@ARGV) or die "exec: $!\n";
PERL

sub new
{
	my ($class, $cluster) = @_;
	my $folder = PostgreSQL::Test::Utils::tempdir('names');
	my $self = bless { hosts => "$folder/hosts", known => {} }, $class;
	my @nodes = $cluster->nodes;
	$self->{known}{ $_->name } = [ $_->{peer_address} ] foreach @nodes;
	$self->_write;
	foreach my $i (0 .. $#nodes)
	{
		my $node = $nodes[$i];
		my $server = $nodes[ ($i + 1) % @nodes ]->{peer_address};
		append_to_file("$folder/resolv." . $node->name, "nameserver $server\n");
		_ignore_questions($node);
		$node->{peer_name} = $node->name . '.cluster.test';
		$node->{wrapped} = [
			'unshare', '--mount', '--propagation', 'private', 'perl', '-MPOSIX', '-e', $mounter,
			$self->{hosts}, '/etc/hosts', "$folder/resolv." . $node->name, '/etc/resolv.conf', '--' ];
		$node->restart;
	}
	return $self;
}

sub _ignore_questions
{
	my ($node) = @_;
	my ($rules, $output) = ("table inet names {\n\tchain arriving {\n\t\ttype filter hook input priority 0; policy accept;\n\t\tudp dport 53 drop\n\t}\n}\n", '');
	IPC::Run::run([ $node->in_namespace, 'nft', '-f', '-' ], '<', \$rules, '>&', \$output) or die "nft failed: $output\n";
	return;
}

# In place: the file itself is mounted.
sub _write
{
	my ($self) = @_;
	open(my $file, '>', $self->{hosts}) or die "$self->{hosts}: $!";
	print $file "127.0.0.1 localhost\n";
	foreach my $name (sort keys %{ $self->{known} })
	{
		print $file "$_ $name.cluster.test\n" foreach @{ $self->{known}{$name} };
	}
	close($file);
	return;
}

sub set
{
	my ($self, $name, $addresses) = @_;
	$self->{known}{$name} = $addresses;
	$self->_write;
	return;
}

sub silence
{
	my ($self) = @_;
	$self->{known} = {};
	$self->_write;
	return;
}

1;
