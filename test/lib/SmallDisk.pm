
=head1 NAME

SmallDisk - small file systems of their own for files of a server, so that a test can fill them

=head1 SYNOPSIS

  SmallDisk::can_be_made() or skip ...;
  SmallDisk::mount_for($node, 250);        # megabytes; stops the node and starts it again
  my $ballast = SmallDisk::fill($node);    # returns the path of a file; unlink it to make room

  SmallDisk::leave_mount_namespace();      # before the servers start that are to see the next one
  SmallDisk::mount($directory, 60);        # makes the directory
  $ballast = SmallDisk::fill_directory($directory);

  SmallDisk::cover($directory);            # servers that start from now on find it empty, until
  SmallDisk::uncover($directory);

The file systems lie in a mount namespace of the test, so that nothing is left of them.

=cut

package SmallDisk;

use strict;
use warnings;

use POSIX ();
use Test::More;

my %number_of = (POSIX::uname())[4] eq 'aarch64' ? (unshare => 97, mount => 40, umount => 39) : (unshare => 272, mount => 165, umount => 166);
my $has_namespace = 0;

# In a changed root that is no mount itself, mounts could not be kept from the rest of the machine.
sub can_be_made
{
	open(my $mounts, '<', '/proc/self/mountinfo') or return 0;
	return ($ENV{QUORUM_NAMESPACES} || '') eq 'yes' && grep({ (split(/ /))[4] eq '/' } <$mounts>) > 0;
}

sub system_call
{
	my ($what, @arguments) = @_;
	my $result = syscall($arguments[0], @arguments[ 1 .. $#arguments ]);
	die "$what failed: $!\n" if $result < 0;
	return;
}

sub leave_mount_namespace
{
	my ($new_namespace, $recursive, $private) = (0x20000, 0x4000, 0x40000);
	my ($none, $root) = ('none', '/');
	return if $has_namespace++;
	system_call('unshare', $number_of{unshare}, $new_namespace);
	system_call('making mounts private', $number_of{mount}, $none, $root, $none, $recursive | $private, 0);
	return;
}

sub mount
{
	my ($directory, $megabytes, @more_options) = @_;
	my ($type, $options) = ('tmpfs', join(',', "size=${megabytes}m,mode=0700", @more_options));
	mkdir($directory, 0700) or die "$directory: $!\n";
	system_call("mounting $directory", $number_of{mount}, $type, $directory, $type, 0, $options);
	return;
}

sub cover
{
	my ($directory) = @_;
	my $type = 'tmpfs';
	leave_mount_namespace();
	system_call("covering $directory", $number_of{mount}, $type, $directory, $type, 0, 0);
	return;
}

sub uncover { my ($directory) = @_; return system_call("uncovering $directory", $number_of{umount}, $directory, 0); }

sub mount_for
{
	my ($node, $megabytes) = @_;
	leave_mount_namespace();
	$node->stop;
	mount($node->data_dir . '/pg_quorum', $megabytes);
	$node->start;
	return;
}

sub fill { my ($node) = @_; return fill_directory($node->data_dir . '/pg_quorum', 'the disk with the journal of ' . $node->name); }

sub fill_directory
{
	my ($directory, $what) = @_;
	my $ballast = "$directory/ballast";
	open(my $file, '>', $ballast) or die "$ballast: $!\n";
	{
		no warnings 'closed';
		1 while syswrite($file, 'x' x 4096);
	}
	like("$!", qr/No space left/, ($what // 'the disk') . ' is full');
	close($file);
	return $ballast;
}

1;
