# A cancel that arrives while a local table is compared with a definition ends the statement.  It is not
# reported as a reason why the table cannot be replicated.
use strict;
use warnings;
use lib 'test/lib';
use QuorumCluster;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 1);
my $node = $cluster->wait_for_leader;
$node->sql(q{CREATE TABLE t (id int PRIMARY KEY, v int);
	CREATE TABLE wanted AS SELECT quorum.table_shape('t') AS shape, quorum.table_definition('t') AS definition;
	ALTER TABLE t ADD CHECK (v > 0)});
my $check = q{SELECT quorum.check_replicate('public', 't', shape, definition) FROM wanted};
like($node->sql($check), qr/^The table exists there with other constraints/, 'the comparison finds the difference');

# The comparison locks writers out, and waits two seconds for that.
my $writer = WireClient->new($node);
$writer->value('BEGIN; INSERT INTO t VALUES (1) RETURNING id');
is($node->query("SET statement_timeout = '500ms'; $check")->{sqlstate}, '57014', 'statement_timeout cancels it');
like($node->sql($check), qr/is in use, so that the two cannot be compared/, 'its own lock timeout is a reason');

done_testing();
