
=head1 NAME

OlderBuild - other builds of the extension than the one that is tested, and instances that run them

=head1 SYNOPSIS

  my $released = OlderBuild->released('1.5');    # or '1.0' to '1.4'; skips the test where there is none
  my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension);
  $released->install($_) foreach $cluster->nodes;    # stops the node, and starts it with that build
  $released->remove($node);                          # and with the one that is tested again

  my $newer = OlderBuild->new(macros => '-DLOG_FORMAT_NEWEST=9', of => qr/LOG_FORMAT_NEWEST/);
  my $small = OlderBuild->new(macros => '-DCERTIFIER_TOKEN_CAPACITY=1024u');

=head1 DESCRIPTION

Releases are built by test/run/released-build from the history of the repository; test/run/check-tap builds those that a test names. The others come from the sources that are tested, with macros; C<of> tells
which files name these, if no header depends on them: then only those are compiled.

Which library an instance loads is decided by its dynamic_library_path; for that the functions name the library without a path. The files of the extension are
those of the newest version in any case, so an instance of a release is told to create that release's version.

=cut

package OlderBuild;

use strict;
use warnings;

use Cwd;
use IPC::Run;
use OwnInstallation;
use PostgreSQL::Test::Utils;
use Test::More;

sub released
{
	my ($class, $version) = @_;
	plan(skip_all => $ENV{QUORUM_NO_RELEASED_BUILD}) if $ENV{QUORUM_NO_RELEASED_BUILD};
	my $folder = "$ENV{QUORUM_RELEASED_BUILDS}/$version";
	-e "$folder/pg_quorum.so" or die "test/run/check-tap has not built release $version";
	return bless { folder => $folder, version => $version }, $class;
}

sub new
{
	my ($class, %options) = @_;
	return bless { folder => _build(%options) }, $class;
}

sub version { my ($self) = @_; return $self->{version}; }

sub extension { my ($self) = @_; return "VERSION '$self->{version}'"; }

# From release 1.2 on.
sub quorumctl { my ($self) = @_; return "$self->{folder}/quorumctl/quorumctl"; }

# The directory of programs of a PostgreSQL installation that has this release, for servers that quorumctl sets up.
sub installation
{
	my ($self) = @_;
	return $self->{programs} if $self->{programs};
	my $installation = OwnInstallation->new;
	my $control = slurp_file("$ENV{TESTDIR}/pg_quorum.control") =~ s/^default_version = .*/default_version = '$self->{version}'/mr;
	$installation->replace_library("$self->{folder}/pg_quorum.so");
	$installation->add_extension_file('pg_quorum.control', $control);
	return $self->{programs} = $installation->path . '/bin';
}

# OlderBuild::make_leader($cluster, $node): a switchover, whichever releases the nodes run.
sub make_leader
{
	my ($cluster, $node) = @_;
	my $result;
	QuorumCluster::wait_until(
		$node->name . ' to lead',
		sub {
			my $leader = $cluster->wait_for_leader;
			return 1 if $leader == $node;

			# This is refused while the node is still catching up after its restart.
			$result = $leader->query("SELECT quorum.transfer_leadership('" . $node->name . "')", timeout => 60);
			return 0;
		},
		120,
		sub { $result->{stderr} });
	return;
}

# OlderBuild::wait_for_update($node): until a node that has started with an outdated extension has updated it.
sub wait_for_update
{
	my ($node) = @_;
	my $query = q{SELECT extversion >= '1.5' FROM pg_extension WHERE extname = 'pg_quorum'};
	QuorumCluster::wait_until($node->name . ' to update its extension', sub { $node->sql($query) eq 't' });
	return;
}

sub _run
{
	my @command = @_;
	my $output = '';
	IPC::Run::run(\@command, '<', '/dev/null', '>&', \$output) or die "@command failed: $output\n";
	return;
}

sub _names
{
	my ($file, $pattern) = @_;
	return PostgreSQL::Test::Utils::slurp_file($file) =~ $pattern;
}

sub _build
{
	my (%options) = @_;
	my $folder = PostgreSQL::Test::Utils::tempdir('older');
	my $sources = getcwd();
	_run('cp', '-r', "$sources/src", "$sources/extension", "$sources/Makefile", "$sources/pg_quorum.control", $folder);
	my @objects = glob("$folder/src/*.o $folder/src/*/*.o $folder/src/*/*/*.o $folder/src/*/*/*/*.o");
	my @stale = grep { my $source = s/o\z/c/r; !$options{of} || !-e $source || _names($source, $options{of}) } @objects;
	unlink(@stale);
	_run('touch', grep { -e } @objects) if $options{of};
	_run('make', '-s', '-j2', '-C', $folder, 'all', "COPT=$options{macros}");
	return $folder;
}

sub _restart_with
{
	my ($self, $node, $path) = @_;
	$node->sql(q{SET allow_system_table_mods = on; UPDATE pg_proc SET probin = 'pg_quorum' WHERE probin = '$libdir/pg_quorum'})
	  unless $node->{names_library_without_path}++;
	$node->stop('fast') if $node->is_running;
	$node->append_conf('postgresql.conf', "dynamic_library_path = '$path'");
	$node->start;
	return;
}

sub install { my ($self, $node) = @_; $self->_restart_with($node, "$self->{folder}:\$libdir"); return; }
sub remove { my ($self, $node) = @_; $self->_restart_with($node, '$libdir'); return; }

1;
