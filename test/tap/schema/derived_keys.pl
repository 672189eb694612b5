# Tier: extra
# pg_dump leaves out the foreign keys that PostgreSQL derives for partitions.  A node that joins or is
# resynchronized must still end with the donor's keys, under the donor's names.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 1, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = 10s\n");
my $leader = $cluster->wait_for_leader;

$leader->sql(q{
	CREATE TABLE target (n int PRIMARY KEY);

	-- The partition's own key has the name of its parent's.
	CREATE TABLE namesake (n int) PARTITION BY LIST (n);
	CREATE TABLE namesake1 PARTITION OF namesake (CONSTRAINT b FOREIGN KEY (n) REFERENCES target) DEFAULT;
	ALTER TABLE namesake ADD CONSTRAINT a FOREIGN KEY (n) REFERENCES target;
	ALTER TABLE namesake1 ADD CONSTRAINT a FOREIGN KEY (n) REFERENCES target;

	-- The dump has the partitions' own keys before the equal ones of their ancestors.
	CREATE TABLE twin (n int CONSTRAINT z REFERENCES target MATCH FULL) PARTITION BY LIST (n);
	CREATE TABLE twin1 PARTITION OF twin DEFAULT PARTITION BY LIST (n);
	CREATE TABLE twin11 PARTITION OF twin1 DEFAULT;
	ALTER TABLE twin1 ADD CONSTRAINT y FOREIGN KEY (n) REFERENCES target MATCH FULL;
	ALTER TABLE twin11 ADD CONSTRAINT x FOREIGN KEY (n) REFERENCES target MATCH FULL;
	COMMENT ON CONSTRAINT x ON twin11 IS 'own';

	-- A key is derived for each referenced partition, and numbered in the order of their creation.
	CREATE TABLE tree (n int PRIMARY KEY) PARTITION BY LIST (n);
	CREATE TABLE r (n int REFERENCES tree);
	ALTER TABLE r ADD FOREIGN KEY (n) REFERENCES target;
	CREATE TABLE tree3 PARTITION OF tree FOR VALUES IN (3);
	CREATE TABLE tree2 PARTITION OF tree FOR VALUES IN (2);
	CREATE TABLE tree1 PARTITION OF tree FOR VALUES IN (1);
	ALTER TABLE tree DETACH PARTITION tree2});

my $follower = $cluster->add_instance('n2');
$cluster->join_node($follower, $leader);

sub keys_are_equal
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $keys = q{SELECT concat_ws(' ', k.conrelid::regclass, k.conname, k.confrelid::regclass, k.confmatchtype,
			parent.conname, obj_description(k.oid, 'pg_constraint'))
		FROM pg_constraint AS k LEFT JOIN pg_constraint AS parent ON parent.oid = k.conparentid
		WHERE k.contype = 'f' AND k.connamespace = 'public'::regnamespace ORDER BY 1};
	$cluster->wait_applied;
	return is($follower->sql($keys), $leader->sql($keys), "equal keys after $name");
}
keys_are_equal('a join');

# The local view keeps the partitions' tables.
$follower->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
	CREATE VIEW mine AS TABLE namesake1 UNION TABLE twin11 UNION TABLE r});
$follower->sql('SELECT quorum.resync()', timeout => 120);
keys_are_equal('a resync');

foreach my $statement (
	'ALTER TABLE r ADD FOREIGN KEY (n) REFERENCES target',
	'ALTER TABLE namesake1 DROP CONSTRAINT a',
	'ALTER TABLE namesake DETACH PARTITION namesake1; ALTER TABLE namesake1 DROP CONSTRAINT b',
	'ALTER TABLE twin11 DROP CONSTRAINT x; ALTER TABLE twin1 DROP CONSTRAINT y')
{
	$leader->sql($statement);
	keys_are_equal($statement);
}
is($follower->sql('SELECT DISTINCT outcome FROM quorum.verify_schema()'), 'equal', 'the definitions are equal');

done_testing();
