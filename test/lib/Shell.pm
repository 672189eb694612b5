
=head1 NAME

Shell - runs the manual's shell commands on the machine of a node

=head1 SYNOPSIS

  my %command_on = Shell::by_machine($page->block(qr/quorumctl init/));
  Shell::run($node, $command_on{'10.0.0.1'});    # one test: it succeeds

=head1 DESCRIPTION

The commands run in the node's network namespace, with a home directory of its own, and without
C<sudo>.  C<--cluster 15/main> stands for the node's data directory.  All machines have the same working
directory, which takes the place of copying a file between them.

=cut

package Shell;

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

my $working_directory;

# The parts of a block, by the address in their first line: "# on 10.0.0.1 ...".
sub by_machine
{
	my ($block) = @_;
	return map { /^# on ([\d.]*\d)/ ? ($1 => $_) : die "where is this to be run: $_" } split(/\n\n/, $block);
}

# Runs the code with the environment of the node's account, which a server that it starts inherits.
sub as_account_of
{
	my ($node, $code) = @_;
	local %ENV = %ENV;
	delete @ENV{qw(PGHOST PGPORT PGDATABASE PGAPPNAME)};
	$ENV{HOME} = $node->basedir;
	$ENV{PGPASSFILE} = $node->basedir . '/.pgpass';
	$ENV{PATH} = "$ENV{TESTDIR}/quorumctl:$ENV{PATH}";
	return $code->();
}

# Returns the output.  input => what the user types; status => the expected exit status (0).
sub run
{
	my ($node, $commands, %options) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$working_directory //= PostgreSQL::Test::Utils::tempdir;
	my $name = $node->name . ': ' . join(', ', $commands =~ /^(?:sudo )?(\w+ \S+)/mg);
	my $server = '-D ' . $node->data_dir . ' --log ' . $node->logfile;
	$commands =~ s/^sudo //mg;
	$commands =~ s{--cluster 15/main}{$server}g;

	# Files, because a server that the commands start would keep a pipe open.
	my ($input, $output) = map { "$working_directory/$_" } 'input', 'output';
	unlink($input);
	append_to_file($input, $options{input} // '');
	my $status = as_account_of($node, sub {
		@ENV{qw(PGHOST PGPORT)} = ($node->host, $node->port) if $commands =~ /^psql/m;
		IPC::Run::run([ $node->in_namespace, 'sh', '-ec', "cd $working_directory\n$commands" ],
			'<', $input, '>', $output, '2>&1');
		return $? & 127 ? -1 : $? >> 8;
	});
	my $text = slurp_file($output);
	print "$commands\n$text";
	$node->_update_pid(-1);
	is($status, $options{status} // 0, $name) or die "$commands\n$text";
	return $text;
}

1;
