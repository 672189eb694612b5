# Tier: long
# Extension 1.5 rebuilds an index of the replicated table of messages.  Queues work before, during and after
# that update, and nodes whose versions differ report no difference.
use strict;
use warnings;
use lib 'test/lib';
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, database => 1, extension => "VERSION '1.4'");
my ($n1, $n2) = $cluster->nodes;
$n1->sql(q{SELECT quorum.send('q', '0', id => 'later', delay => '1 day')});
$n1->sql(q{SELECT quorum.send('q', '0', id => i::text) FROM generate_series(1, 3) AS i});

my $receive = q{SELECT id FROM quorum.receive('q', ttl => '1 h')};
is($n1->sql($receive), 1, 'the old index serves');
foreach my $step ([ $n2, 2 ], [ $n1, 3 ])
{
	my ($node, $id) = @$step;
	$node->sql('BEGIN READ WRITE; ALTER EXTENSION pg_quorum UPDATE; COMMIT');
	like($node->sql(q{SELECT pg_get_indexdef('quorum.message_ready'::regclass)}), qr/INCLUDE/, 'the update rebuilds it');
	is($node->sql($receive), $id, 'the new index serves');
	like($node->sql('SELECT * FROM quorum.verify_schema()'), qr/^n\d\|equal\|+\z/, 'the definitions match');
	is($node->sql(q{SELECT bool_and(matches) FROM quorum.verify('quorum.message')}), 't', 'the rows match');
}
is($n2->sql($receive), '', 'the delayed message still waits');

done_testing();
