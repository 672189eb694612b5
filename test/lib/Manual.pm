
=head1 NAME

Manual - the README and the pages under docs/ as a reader follows them

=head1 SYNOPSIS

  use Manual;

  my $page = Manual->new('docs/BACKUP.md', 'backup_and_restore');
  my $settings = $page->block(qr/^archive_mode/m);     # the only one that has this
  ...
  $page->assert_all_used;                                 # one test: no block of this test was left out

A block of code says in the line that opens it which test runs it (C<```sql test=backup_and_restore>), or that it is an example. test/run/check-docs
finds those that say neither.

  my $node = Manual::machine($cluster, 'n1');             # a server as a distribution leaves it, on a machine of its own: port 5432, a database "app"

=cut

package Manual;

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

sub new
{
	my ($class, $path, $test) = @_;
	my @blocks;
	my $text = PostgreSQL::Test::Utils::slurp_file("$ENV{TESTDIR}/$path");
	while ($text =~ /^( *)```\w+ test=(\w+)\n(.*?)^\1```$/msg)
	{
		my ($indent, $name, $code) = ($1, $2, $3);
		push @blocks, { text => $code =~ s/^$indent//mgr, used => 0 } if $name eq $test;
	}
	@blocks or die "$path has no blocks of $test";
	return bless { path => $path, blocks => \@blocks }, $class;
}

# The text of the only block in which the pattern is found.
sub block
{
	my ($self, $pattern) = @_;
	my @found = grep { $_->{text} =~ $pattern } @{ $self->{blocks} };
	@found == 1 or die "$self->{path} has " . @found . " blocks with $pattern";
	$found[0]{used} = 1;
	return $found[0]{text};
}

# All of them, in the order of the page.
sub all_blocks
{
	my ($self) = @_;
	$_->{used} = 1 foreach @{ $self->{blocks} };
	return map { $_->{text} } @{ $self->{blocks} };
}

# Each statement of a block, in a session of psql, is one test: it succeeds.  A result that the page shows behind it (C<-- 26>, C<-- order-17 | 23>) has as many
# fields; where it is a number the real one takes its place in all that follows.
sub follow
{
	my ($session, $block, $numbers) = @_;
	my $statement = '';
	foreach my $line (split(/\n/, $block))
	{
		my ($code, $shown) = $line =~ /^(.*?)\s*(?:-- (.*))?$/;
		$statement .= "$code\n";
		next unless $code =~ /;$/;
		$statement =~ s/\b(\d+)\b/$numbers->{$1} \/\/ $1/ge;

		# query() adds a semicolon.  A second one would send an empty statement, which fails if this
		# statement ends its own session, as a switchover does.
		my $output = $session->query($statement =~ s/;$//r);
		is($session->{stderr} =~ /(ERROR.*)/s ? $1 : '', '', $statement);
		$session->{stderr} = '';
		note_numbers($shown, $output, $numbers) if defined $shown && $shown =~ /^\d+$|\w \| \d/;
		$statement = '';
	}
	return;
}

sub note_numbers
{
	my ($shown, $output, $numbers) = @_;
	my @shown = split(/ \| /, $shown);
	my @found = split(/\|/, $output);
	is(scalar(@found), scalar(@shown), "it gives what the page shows: $shown") or diag($output);
	foreach my $i (0 .. $#shown)
	{
		$numbers->{ $shown[$i] } = $found[$i] if $shown[$i] =~ /^\d\d+$/;
	}
	return;
}

sub assert_all_used
{
	my ($self) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is(join("\n", map { $_->{text} } grep { !$_->{used} } @{ $self->{blocks} }), '', "all commands of $self->{path} were run");
	return;
}

# The cluster has namespaces => 1, network => '10.0.0', form => 0, nodes => [].  The n-th machine has the address 10.0.0.n.
sub machine
{
	my ($cluster, $name, $postgresql_conf, $pg_hba_conf) = @_;
	my $node = QuorumNode->new($name, port => 5432);
	$node->{_host} = PostgreSQL::Test::Utils::tempdir_short;
	$node->{database} = 'app';
	push @{ $cluster->{nodes} }, $node;
	$cluster->_make_namespace($node);
	$node->{settings} = { 'postgresql.conf' => $postgresql_conf, 'pg_hba.conf' => $pg_hba_conf };
	return $node;
}

# initdb, settings and the database; for a machine that is to have a data folder of its own.
sub set_up
{
	my ($node) = @_;
	$node->init;
	configure($node);
	$node->start;
	$node->sql('CREATE DATABASE app', dbname => 'postgres');
	return;
}

# A newly installed server that is not running.  No template, so that it has its own system identifier.
sub install
{
	my ($node) = @_;
	local $ENV{QUORUM_DATA_TEMPLATES};
	$node->init;
	configure($node);
	return;
}

sub configure
{
	my ($node) = @_;
	$node->append_conf($_, $node->{settings}{$_}) foreach sort keys %{ $node->{settings} };
	return;
}

1;
