# A value that PostgreSQL compresses is replicated compressed.  A test that needs many bytes in the log,
# whichever node writes them, wraps its text expression in Filler::uncompressed().
package Filler;

use strict;
use warnings;

# pglz gives up unless it finds a repetition in the first kilobyte.  No three of these letters recur.
my $PREFIX = join('', map { my $first = $_; map { "$first$_" } 'A' .. 'Z' } 'a' .. 'z');

sub uncompressed { return "('$PREFIX' || $_[0])"; }

1;
