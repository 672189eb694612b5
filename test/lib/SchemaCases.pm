
=head1 NAME

SchemaCases - the small changes of a schema in schema_cases.sql

=head1 SYNOPSIS

  foreach my $case (SchemaCases::all())
  {
      $node->sql($_) foreach @{ $case->{everywhere} };
      $node->sql($case->{script});
      # { query => ..., is => ... or undef }
      ask_all_nodes($_->{query}) foreach @{ $case->{checks} };
  }

=cut

package SchemaCases;

use strict;
use warnings;

use File::Basename qw(dirname);
use QuorumCluster;

# SCHEMA_CASES=3|17 in the environment leaves the others out.
sub all
{
	my $file = dirname(__FILE__) . '/schema_cases.sql';
	open(my $handle, '<', $file) or die "$file: $!";
	my (undef, @texts) = split(/^-- case /m, join('', <$handle>));
	close($handle);
	return grep { !$ENV{SCHEMA_CASES} || $_->{number} =~ /^(?:$ENV{SCHEMA_CASES})$/ } map { _read($_) } @texts;
}

sub _read
{
	my ($head, @lines) = split(/\n/, $_[0]);
	my ($number, $title) = $head =~ /^(\d+): (.*)/ or die "no number in: $head";
	my %case = (number => $number, title => $title, everywhere => [], checks => []);
	my @script;
	foreach my $line (@lines)
	{
		if ($line =~ /^-- everywhere: (.*)/) { push @{ $case{everywhere} }, $1; }
		elsif ($line =~ /^-- same: (.*)/) { push @{ $case{checks} }, { query => $1 }; }
		elsif ($line =~ /^-- is: (.*)/) { $case{checks}[-1]{is} = $1; }
		elsif ($line =~ /^-- before (\d+): (.*)/)
		{
			my ($version, $statements) = ($1, $2);
			push @script, $statements if QuorumCluster::server_version() < $version;
		}
		else { push @script, $line; }
	}
	$case{script} = join("\n", @script);
	return \%case;
}

1;
