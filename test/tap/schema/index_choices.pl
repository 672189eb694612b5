# PostgreSQL goes through the indexes of a table in the order of their OIDs, which differs between nodes.
# Statements that generate index names or adopt indexes must still have the same result everywhere.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 1, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = 10s\n");
my $leader = $cluster->wait_for_leader;

# A node that joins creates the indexes in the order of their names.
$leader->sql(q{
	CREATE TABLE p (id int, n int, v text) PARTITION BY RANGE (id);
	CREATE INDEX p_z ON p (n) WHERE v IS NULL;
	CREATE INDEX p_y ON p USING hash (n);
	CREATE INDEX p_x ON p (n);
	CREATE INDEX p_w ON p (n DESC);
	ALTER TABLE p ADD CONSTRAINT p_v UNIQUE (id, n), ADD CONSTRAINT p_u UNIQUE (id) INCLUDE (n);
	CREATE TABLE t (id int, n int, v text);
	CREATE INDEX t_z ON t (lower(v));
	CREATE INDEX t_y ON t (lower(v) text_pattern_ops);
	COMMENT ON INDEX t_z IS 'z';
	CREATE TABLE twins (id int, n int, v text);
	CREATE INDEX "twins Z" ON twins (n) WITH (fillfactor = 50);
	CREATE INDEX "twins Y" ON twins (n);
	CREATE INDEX "twins X" ON twins (n);
	ALTER TABLE twins ADD CONSTRAINT twins_v UNIQUE (id, n), ADD CONSTRAINT twins_u UNIQUE (id, n);
	CREATE TABLE q (n int) PARTITION BY LIST (n);
	CREATE TABLE q1 PARTITION OF q FOR VALUES IN (1);
	CREATE INDEX q1_z ON q1 (n);
	CREATE INDEX q1_y ON q1 (n)});
my $follower = $cluster->add_instance('n2');
$cluster->join_node($follower, $leader);
$cluster->wait_applied;

sub indexes_of
{
	my ($node) = @_;
	return $node->sql(q{
		SELECT concat_ws(' ', pg_get_indexdef(indexrelid), inhparent::regclass, obj_description(indexrelid),
			(SELECT c.conname || ' of ' || coalesce(p.conname, 'none')
			FROM pg_constraint c LEFT JOIN pg_constraint p ON p.oid = c.conparentid WHERE c.conindid = indexrelid))
		FROM pg_index JOIN pg_class ON oid = indexrelid LEFT JOIN pg_inherits ON inhrelid = indexrelid
		WHERE relnamespace::regnamespace::text IN ('public', 's') ORDER BY 1});
}

my $order = q{SELECT string_agg(indexrelid::regclass::text, ' ' ORDER BY indexrelid) FROM pg_index
	WHERE indrelid = 'p'::regclass};
isnt($follower->sql($order), $leader->sql($order), 'the nodes have the indexes in different orders');

foreach my $statement (
	'CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10)',
	'CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (20) PARTITION BY HASH (id)',
	'CREATE TABLE p20 PARTITION OF p2 FOR VALUES WITH (MODULUS 1, REMAINDER 0)',
	'CREATE TABLE p3 (LIKE p); ALTER TABLE p ATTACH PARTITION p3 FOR VALUES FROM (20) TO (30)',
	'ALTER TABLE p ATTACH PARTITION twins FOR VALUES FROM (30) TO (40)',
	'ALTER TABLE p DETACH PARTITION p2; ALTER TABLE p ATTACH PARTITION p2 FOR VALUES FROM (10) TO (20)',
	'CREATE TABLE copy (LIKE t INCLUDING ALL)',
	'CREATE SCHEMA s CREATE TABLE copy (LIKE public.p INCLUDING INDEXES)',
	'CREATE INDEX q_n ON q (n)',
	'DROP INDEX q_n, p_x',
	'ALTER TABLE p ALTER n TYPE bigint')
{
	is($leader->query($statement)->{stderr}, '', $statement);
	$cluster->wait_applied;
	is(indexes_of($follower), indexes_of($leader), 'gives the same indexes');
}

done_testing();
