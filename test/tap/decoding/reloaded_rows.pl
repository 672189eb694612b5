# Tier: extra
# The rows that a replica loads again after a table rewrite are no changes for its local slots.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "wal_level = logical\nquorum.check_interval = 0\n");
my ($n1, $n2) = $cluster->nodes;
$cluster->wait_for_newest_log_format;

# Enough rows for several chunks, and one value that is stored out of line.
$n1->sql(<<'SQL', timeout => 120);
CREATE TABLE account (id int PRIMARY KEY, body text);
INSERT INTO account SELECT g, repeat(md5(g::text), 30) FROM generate_series(1, 3000) AS g;
INSERT INTO account SELECT 0, string_agg(md5(g::text), '') FROM generate_series(1, 1000) AS g;
SELECT quorum.replicate('account');
SQL
$cluster->wait_applied;
$_->sql(q{SELECT pg_create_logical_replication_slot('} . $_->name . q{', 'test_decoding')}) foreach $n1, $n2;

sub decodes
{
	my ($sql, $expected, $name) = @_;
	$n1->sql($sql, timeout => 120);
	$cluster->wait_applied;
	foreach my $node ($n1, $n2)
	{
		my $slot = $node->name;
		$node->sql('CHECKPOINT');    # only flushed WAL is decoded
		is( $node->sql(qq{SELECT left(string_agg(substring(data FROM 'id.integer.:(-?[0-9]+)'), ' '), 100)
				FROM pg_logical_slot_get_changes('$slot', NULL, NULL) WHERE data ^@ 'table '}),
			$expected, "$name, on $slot");
	}
	return;
}

decodes(q{BEGIN; INSERT INTO account VALUES (-1); ALTER TABLE account ADD token uuid DEFAULT gen_random_uuid();
	INSERT INTO account VALUES (-2); COMMIT}, '-1 -2', 'only the changes around a volatile default are decoded');
decodes(q{ALTER TABLE account ALTER token TYPE text USING random(); INSERT INTO account VALUES (-3)},
	'-3', 'and those after a volatile conversion');
is($n2->digest('account'), $n1->digest('account'), 'the replica has the rewritten rows');

$n1->sql(q{CREATE SCHEMA shared; SELECT quorum.replicate_schema('shared')}, timeout => 120);
decodes('CREATE TABLE shared.filled AS SELECT 7 AS id', '7', 'the rows of a new table are decoded');

done_testing();
