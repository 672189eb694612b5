
=head1 NAME

OwnInstallation - a copy of the PostgreSQL installation to which a test can add extensions

=head1 SYNOPSIS

  my $installation = OwnInstallation->new;
  $installation->add_extension_file('toy.control', "default_version = '1'\n");
  my $cluster = QuorumCluster->new(install_path => $installation->path);

=head1 DESCRIPTION

The server finds its directories relative to its own program file.  So only that file is copied, with
pg_ctl, which starts the server next to it.  All other files are symbolic links.

=cut

package OwnInstallation;

use strict;
use warnings;

use File::Basename qw(basename dirname);
use File::Copy qw(cp);
use File::Path qw(make_path);
use PostgreSQL::Test::Utils;

sub _link_entries
{
	my ($root, $directory) = @_;
	make_path("$root$directory");
	foreach my $entry (grep { !-e "$root$_" } glob("$directory/*"))
	{
		symlink($entry, "$root$entry") or die "$root$entry: $!";
	}
	return;
}

# conda's server does not look relative to its program file.  Its directories were written into that
# file at installation, with room for longer names, and so they can be written again.
sub _relocate_conda_server
{
	my ($root, $program, @directories) = @_;
	my $bytes = slurp_file($program);
	my $room = length($root);
	foreach my $directory (@directories)
	{
		$bytes =~ s/(?<=\0)\Q$directory\E\0{$room}(?=\0)/$root$directory/g or die "$program has no room for $root$directory";
	}
	open(my $file, '>:raw', $program) or die "$program: $!";
	print $file $bytes;
	close($file) or die "$program: $!";
	return;
}

sub new
{
	my ($class) = @_;
	my $root = PostgreSQL::Test::Utils::tempdir;
	my ($bin, $share, $lib) = split(/\n/, `pg_config --bindir --sharedir --pkglibdir`);
	make_path("$root$bin");
	cp("$bin/$_", "$root$bin/$_") or die "$bin/$_: $!" foreach 'postgres', 'pg_ctl';
	_relocate_conda_server($root, "$root$bin/postgres", $share, $lib) if -d "$bin/../conda-meta";
	_link_entries($root, $_) foreach "$share/extension", $share, $bin, $lib;
	return bless { path => dirname("$root$bin"), extensions => "$root$share/extension", libraries => "$root$lib" }, $class;
}

sub path { return $_[0]{path}; }

sub replace_library
{
	my ($self, $file) = @_;
	my $target = "$self->{libraries}/" . basename($file);
	unlink($target);
	cp($file, $target) or die "$target: $!";
	return;
}

# Replaces an installed file of that name, without writing through its link.
sub add_extension_file
{
	my ($self, $name, $text) = @_;
	unlink("$self->{extensions}/$name");
	PostgreSQL::Test::Utils::append_to_file("$self->{extensions}/$name", $text);
	return;
}

1;
