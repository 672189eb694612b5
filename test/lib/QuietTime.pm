
=head1 NAME

QuietTime - how long something took, without the time in which the machine was busy

=head1 SYNOPSIS

  my $began = quiet_time();
  ...
  cmp_ok(quiet_time() - $began, '<', 2, 'at once');

=head1 DESCRIPTION

A promise such as "within two seconds" is kept or broken by what the nodes wait for: a timer, a message, each other.  On a machine that runs other tests as well,
everything may take several times as long.  So this clock stands still while some process of the machine waits for a processor or for the disk, as the kernel counts it
(F</proc/pressure>).  Where it does not count that, this is the ordinary time.

=cut

package QuietTime;

use strict;
use warnings;

use Exporter 'import';
use Time::HiRes qw(time);

our @EXPORT = ('quiet_time');

sub _waited_seconds
{
	my ($resource) = @_;
	open(my $file, '<', "/proc/pressure/$resource") or return 0;
	my ($microseconds) = (readline($file) // '') =~ /^some .*total=(\d+)/;
	close($file);
	return ($microseconds // 0) / 1e6;
}

sub quiet_time
{
	return time() - _waited_seconds('cpu') - _waited_seconds('io');
}

1;
