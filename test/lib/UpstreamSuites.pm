
=head1 NAME

UpstreamSuites - PostgreSQL's own test suites, as its schedules and makefiles list them

=head1 SYNOPSIS

  foreach my $suite (UpstreamSuites::chosen($sources, 'core contrib', 'domain hstore'))
  {
      my $is_expected = UpstreamSuites::run_script($suite, $_, $node, $directory) foreach @{ $suite->{scripts} };
  }

=head1 DESCRIPTION

A suite is a list of scripts that run one after the other in a new database:

  name        core, isolation, plpgsql, contrib/hstore, contrib/postgres_fdw/isolation, ...
  directory   its sources
  driver      pg_regress or pg_isolation_regress
  database    the name that its scripts expect
  conf        the lines that it needs in postgresql.conf
  extensions  those to create before its first script
  scripts     their names, in order
  setup       the scripts that create what later ones use

=cut

package UpstreamSuites;

use strict;
use warnings;

use File::Basename;
use File::Path qw(make_path);
use IPC::Run;
use PostgreSQL::Test::Utils;

my $SCRIPT_TIMEOUT_SECONDS = $ENV{UPSTREAM_TIMEOUT} || 600;

# A step of an isolation test that blocks for longer is canceled.  PostgreSQL 16 and later wait
# twice PG_TEST_TIMEOUT_DEFAULT instead.
my $STEP_TIMEOUT_SECONDS = 20;

my $pg_regress = $ENV{PG_REGRESS};
my $pg_isolation_regress = dirname(dirname($pg_regress)) . '/isolation/pg_isolation_regress';

sub scheduled_scripts
{
	my ($schedule) = @_;
	return map { split(' ') } slurp_file($schedule) =~ /^test:(.*)$/gm;
}

# The words of a makefile's variable, as make computes them.  The sources are not configured, so the
# included files are left out, and $(top_srcdir) is empty.
sub make_variable
{
	my ($directory, $name) = @_;
	my $makefile = slurp_file("$directory/Makefile") =~ s/^include .*//gmr . "\nshow-variable: ; \@echo \$($name)\n";
	delete local @ENV{qw(MAKEFLAGS MAKELEVEL)};
	IPC::Run::run([qw(make -f - with_zlib=yes show-variable)], \$makefile, \my $value)
	  or die "could not read $name from $directory/Makefile\n";
	return split(' ', $value);
}

sub contrib_suites
{
	my ($sources, $directory) = @_;
	my $module = basename($directory);
	my @suites;
	foreach my $kind ([ 'REGRESS', '', $pg_regress, 'contrib_regression' ],
		[ 'ISOLATION', '/isolation', $pg_isolation_regress, 'isolation_regression' ])
	{
		my ($variable, $suffix, $driver, $database) = @$kind;
		my @scripts = make_variable($directory, $variable) or next;
		my $options = join(' ', make_variable($directory, "${variable}_OPTS"));
		my ($conf) = $options =~ /--temp-config[ =](\S+)/;
		push @suites, {
			name => "contrib/$module$suffix",
			directory => $directory,
			driver => $driver,
			database => $database,
			conf => $conf ? slurp_file("$sources$conf") : '',
			extensions => [ $options =~ /--load-extension=(\S+)/g ],
			scripts => \@scripts,
			setup => $suffix ? [] : [ $scripts[0] ] };
	}
	return @suites;
}

# The modules for PL/Perl and PL/Python need packages of their own, and sepgsql needs SELinux.
sub all
{
	my ($sources) = @_;
	my ($core, $isolation, $plpgsql) = map { "$sources/src/$_" } 'test/regress', 'test/isolation', 'pl/plpgsql/src';
	my @core_scripts = scheduled_scripts("$core/parallel_schedule");
	my @modules = grep { -e "$_/Makefile" && !/(?:_plperl|_plpython|sepgsql)\z/ } glob("$sources/contrib/*");
	return map { +{ conf => '', extensions => [], setup => [], sources => $sources, %$_ } } (
		{ name => 'core', directory => $core, driver => $pg_regress, database => 'regression', scripts => \@core_scripts,
			setup => [ grep { /^(?:test_setup|create_(?:misc|index|view|aggregate))\z/ } @core_scripts ] },
		{ name => 'isolation', directory => $isolation, driver => $pg_isolation_regress, database => 'isolation_regression',
			scripts => [ scheduled_scripts("$isolation/isolation_schedule") ] },
		{ name => 'plpgsql', directory => $plpgsql, driver => $pg_regress, database => 'pl_regression',
			scripts => [ make_variable($plpgsql, 'REGRESS') ] },
		map { contrib_suites($sources, $_) } @modules);
}

# The suites and scripts that two lists of names select; an empty list selects all.
sub chosen
{
	my ($sources, $suite_names, $script_names) = @_;
	my @suite_names = split(' ', $suite_names // '');
	my @script_names = split(' ', $script_names // '');
	my (@chosen, %is_found);
	foreach my $suite (all($sources))
	{
		my @names = grep { index("$suite->{name}/", "$_/") == 0 } @suite_names;
		next if @suite_names && !@names;
		$is_found{$_} = 1 foreach @names;
		if (@script_names)
		{
			my @scripts = grep {
				my $script = $_;
				@names = grep { $_ eq $script || $_ eq "$suite->{name}/$script" } @script_names;
				$is_found{$_} = 1 foreach @names;
				@names;
			} @{ $suite->{scripts} } or next;
			$suite->{setup} = [ $suite->{setup}[0] // () ];
			$suite->{scripts} = [ @{ $suite->{setup} }, grep { $_ ne ($suite->{setup}[0] // '') } @scripts ];
		}
		push @chosen, $suite;
	}
	my @unknown = grep { !$is_found{$_} } @suite_names, @script_names;
	die "there is no such suite or script: @unknown\n" if @unknown;
	return @chosen;
}

# Runs one script, which leaves its output in $directory/results/$script.out.  Returns whether that is
# an output that PostgreSQL expects, and dies if the script hangs.
sub run_script
{
	my ($suite, $script, $node, $directory) = @_;
	my $messages = '';
	make_path($directory);
	local $ENV{PGISOLATIONTIMEOUT} = $STEP_TIMEOUT_SECONDS;
	local $ENV{PG_TEST_TIMEOUT_DEFAULT} = $STEP_TIMEOUT_SECONDS / 2;
	my @command = (
		$suite->{driver}, '--use-existing', "--bindir=$suite->{sources}", '--host=' . $node->host, '--port=' . $node->port,
		"--dbname=$suite->{database}", "--inputdir=$suite->{directory}", "--outputdir=$directory",
		"--dlpath=$suite->{sources}/lib", $script);
	# Scripts read their data files by relative paths.
	my $run = IPC::Run::start(\@command, '<', '/dev/null', '>&', \$messages,
		init => sub { chdir($suite->{directory}) or die "$suite->{directory}: $!" },
		IPC::Run::timeout($SCRIPT_TIMEOUT_SECONDS));
	if (!eval { $run->finish; 1 })
	{
		$run->kill_kill;
		die "the script has not ended after $SCRIPT_TIMEOUT_SECONDS seconds\n";
	}
	die "@command failed:\n$messages" if $run->full_result(0) != 0 && $run->full_result(0) != 1 << 8;
	unlink("$directory/regression.diffs", "$directory/regression.out");
	return $run->full_result(0) == 0;
}

1;
