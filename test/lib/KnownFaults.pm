
=head1 NAME

KnownFaults - reports the faults that test/known_faults.txt lists

=head1 SYNOPSIS

  KnownFaults::report('name-of-the-fault', $output) if $output =~ /its symptom/;

=head1 DESCRIPTION

C<report> is a failed test, which is marked TODO for as long as the list has that name.  The caller then works around
the fault.

=cut

package KnownFaults;

use strict;
use warnings;

use PostgreSQL::Test::Utils;
use Test::More;

my %is_listed = map { $_ => 1 } slurp_file("$ENV{TESTDIR}/test/known_faults.txt") =~ /^([a-z][\w-]*)$/mg;

sub report
{
	my ($name, $evidence) = @_;
	my $builder = Test::More->builder;
	diag("known fault: $name") if $is_listed{$name};    # prove shows a TODO test only with -v
	$builder->todo_start('listed in test/known_faults.txt') if $is_listed{$name};
	fail("the fault $name does not occur");
	diag($evidence);
	$builder->todo_end if $is_listed{$name};
	return;
}

1;
