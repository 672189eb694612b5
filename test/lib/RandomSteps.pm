
=head1 NAME

RandomSteps - chooses the steps of an operator's random test, and runs them

=head1 SYNOPSIS

  RandomSteps::test(procedures => Procedures::table(), fixed => 'tls:n1 rebuild:n2:kill=4', rounds => 25,
      cluster => sub { OperatedCluster->new }, run => \&Procedures::run);

=head1 DESCRIPTION

SEED=n and ROUNDS=n choose the steps, or STEPS lists them.  Without either, the C<fixed> steps run.  The steps in
C<first> precede them all.  RELEASE=1.5 tests the library and quorumctl of that release.

A step is PROCEDURE:MACHINE[:CHANGE][:kill=N|:twice].  In the table of procedures, C<changes> lists the changes that
one accepts, of which the first is the default, and C<lines> says about how many lines its longest command prints.

=cut

package RandomSteps;

use strict;
use warnings;

use Carp qw(croak);
use Digest::SHA qw(sha256);
use List::Util qw(reduce);
use Machine;
use OlderBuild;
use QuorumCluster;
use Test::More;

# quorum.problems shows a difference between the nodes within this time.
my $REPORT_SECONDS = 25;

sub seed { return $ENV{STEPS} ? undef : $ENV{SEED}; }

sub _number { my (@key) = @_; return unpack('N', sha256("@key")); }

# Each choice is a hash of the seed and the position, and the name with the highest hash wins.  So a new name changes
# only the steps that it wins, and a longer run begins with the steps of a shorter one.
sub _choose
{
	my ($key, @names) = @_;
	return reduce { _number($key, $a) > _number($key, $b) ? $a : $b } sort @names;
}

sub _draw
{
	my ($procedures, $key) = @_;
	my $name = _choose($key, keys %$procedures);
	my ($changes, $lines) = @{ $procedures->{$name} }{qw(changes lines)};
	my $step = "$name:n" . (1 + _number($key, 'machine') % 3);
	$step .= ':' . _choose("$key change", @$changes) if $changes;
	return $step unless $lines;
	my @variants = (':kill=' . (1 + _number($key, 'line') % $lines)) x 2;
	return $step . (@variants, ':twice', ('') x 3)[ _number($key, 'variant') % 6 ];
}

sub _parse
{
	my ($procedures, $text) = @_;
	my %step = (text => $text);
	(my $name, @step{qw(machine change kill_after twice)}) =
	  $text =~ /\A([a-z-]+):(n[123])(?::([a-z-]+))??(?::kill=([1-9]\d*)|:(twice))?\z/;
	$step{procedure} = $procedures->{ $name // '' }
	  or croak("\"$text\" is not PROCEDURE:MACHINE[:CHANGE][:kill=N|:twice]; the procedures are "
		  . join(', ', sort keys %$procedures));
	my @changes = @{ $step{procedure}{changes} // [] };
	croak("\"$text\" has an unknown change; $name accepts " . (join(', ', @changes) || 'none'))
	  if $step{change} && !grep { $_ eq $step{change} } @changes;
	$step{change} //= $changes[0];
	return \%step;
}

# One test.  Returns false if the step has died, after which no later one could succeed.
sub _take
{
	my ($cluster, $run, $step, $number) = @_;
	my $label = "step $number, $step->{text}";
	local @$cluster{qw(kill_after twice)} = @$step{qw(kill_after twice)};
	my $has_ended = eval {
		note("$label, with the leader " . $cluster->leader->name);
		$run->($cluster, $step);
		$cluster->check("after $label");
		1;
	};
	is($@, '', "$label, ends with a healthy cluster");
	return $has_ended;
}

# replay: other variables that a replay needs.
sub test
{
	my (%test) = @_;
	my $seed = seed();
	my @texts = defined $seed
	  ? map { _draw($test{procedures}, "$seed $_") } 1 .. ($ENV{ROUNDS} || $test{rounds})
	  : split(' ', $ENV{STEPS} || $test{fixed});
	my @steps = map { _parse($test{procedures}, $_) } @{ $test{first} // [] }, @texts;
	my $origin = defined $seed ? "SEED=$seed" : 'the list of steps';
	diag("$origin: @texts");

	my $released = $ENV{RELEASE} && OlderBuild->released($ENV{RELEASE});
	local $ENV{PATH} = $released ? $released->installation . ":$ENV{PATH}" : $ENV{PATH};
	local $Machine::tool = $released ? $released->quorumctl : $Machine::tool;

	my $cluster = $test{cluster}->();
	my $number = @texts - @steps;
	foreach my $step (@steps)
	{
		last unless _take($cluster, $test{run}, $step, ++$number);
	}
	$cluster->stop_client;

	# What the last steps have left is not reported yet.
	if (QuorumCluster::is_long_run() && Test::More->builder->is_passing)
	{
		sleep($REPORT_SECONDS);
		is(join("\n", $cluster->problems), '', 'no problem appears later');
	}
	diag(join(' ', "$origin failed; to replay:", $test{replay} // (), qq{STEPS="@texts[0 .. $number - 1]"}))
	  unless Test::More->builder->is_passing;
	return;
}

1;
