# What is recorded about an index survives maintenance: the label of a local index stays with it when
# it is rebuilt, and CLUSTER marks the same index on all nodes.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = 10s\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $writable = 'SET default_transaction_read_only = off;';

$leader->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, v int, w int); CREATE INDEX t_w ON t (w); INSERT INTO t VALUES (1, 1, 1);
	CREATE TABLE p (id int PRIMARY KEY, v int) PARTITION BY LIST (id);
	CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)});
$cluster->wait_applied;

# ---- local indexes

foreach my $node ($leader, $follower)
{
	my $name = $node == $leader ? 'l' : 'f';
	$node->sql("$writable SET quorum.ddl = 'local'; CREATE INDEX t_$name ON t (v); CREATE INDEX p_$name ON p (v)");
}

sub local_indexes_are
{
	my ($partitions, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	my @found = map {
		$_->sql(q{SELECT string_agg(relname, ' ' ORDER BY relname COLLATE "C")
			FROM pg_seclabel JOIN pg_class ON oid = objoid WHERE provider = 'pg_quorum'})
	} $leader, $follower;
	return is_deeply(\@found, [ "$partitions p_l t_l", "$partitions p_f t_f" ], $name);
}

foreach my $statement ('ALTER TABLE t ALTER v TYPE bigint', 'ALTER TABLE t ALTER v TYPE bigint, ALTER w TYPE int',
	'ALTER TABLE p ALTER v TYPE bigint')
{
	is($leader->query($statement)->{stderr}, '', $statement);
	local_indexes_are('p1_v_idx', 'keeps local indexes local');
}
$leader->sql('REINDEX INDEX CONCURRENTLY t_l; REINDEX INDEX CONCURRENTLY p_l');
$follower->sql('REINDEX SCHEMA CONCURRENTLY public');
local_indexes_are('p1_v_idx', 'so does REINDEX CONCURRENTLY');
is($leader->query('CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2)')->{stderr}, '', 'a new partition');
local_indexes_are('p1_v_idx p2_v_idx', 'gets local copies of local indexes');
is($leader->query('ALTER TABLE p DETACH PARTITION p1')->{stderr}, '', 'a detached partition keeps them');
is($leader->sql('SELECT outcome FROM quorum.verify_schema()'), 'equal', 'the definitions are equal');

# ---- CLUSTER

my $marked = q{SELECT string_agg(indexrelid::regclass::text, ' ' ORDER BY indrelid) FROM pg_index WHERE indisclustered};

$leader->sql('CLUSTER t USING t_w; CLUSTER p USING p_pkey');
$cluster->all_show($marked, 't_w p2_pkey', 'CLUSTER marks the index on all nodes, also that of a partition');
$leader->sql('BEGIN; CLUSTER t USING t_pkey; ROLLBACK');
$cluster->all_show($marked, 't_w p2_pkey', 'unless it is rolled back');
like($follower->query('CLUSTER t USING t_pkey')->{stderr}, qr/NOTICE: .*"t_pkey" is not marked/, 'a follower may run it');
$cluster->all_show($marked, 't_w p2_pkey', 'but that changes no mark');

$leader->sql(q{CREATE ROLE keeper; CREATE SCHEMA closed; CREATE TABLE q (id int PRIMARY KEY) PARTITION BY LIST (id);
	CREATE TABLE closed.q1 PARTITION OF q DEFAULT; ALTER TABLE q OWNER TO keeper; ALTER TABLE closed.q1 OWNER TO keeper});
like($leader->query('SET ROLE keeper; CLUSTER q USING q_pkey')->{stderr}, qr/NOTICE: .*"q1_pkey" is not marked/,
	'a caller who may not alter the table gets a notice');
is($leader->query('CLUSTER closed.q1 USING q1_pkey')->{stderr}, '', 'the owner needs no privilege if a superuser runs it');
is($leader->sql($marked), 't_w p2_pkey closed.q1_pkey', 'and the index is marked');

$leader->sql(sprintf(q{DROP TABLE q; CREATE TABLE u (id int PRIMARY KEY);
	CREATE FUNCTION fragile(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN $1 / (current_setting(''port'')::int - %d); END';
	CREATE INDEX u_fragile ON u (fragile(id)); CLUSTER u USING u_pkey; INSERT INTO u VALUES (1)}, $follower->port));
$cluster->wait_applied;
is($follower->sql(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'u_fragile'::regclass}), 'f',
	'an index is invalid on the follower alone');
is($leader->query('CLUSTER u USING u_fragile')->{stderr}, '', 'the leader can cluster on it');
$cluster->wait_applied;
is_deeply([ map { $_->sql($marked) } $leader, $follower ], [ 't_w p2_pkey u_fragile', 't_w p2_pkey' ],
	'the follower goes on, with no mark on that table');
$leader->sql('DROP TABLE u');

unless ($cluster->is_whole_server)
{
	$cluster->set_writes('any');
	QuorumCluster::wait_until('the follower to accept writes', sub { $follower->sql('SELECT quorum.is_writer()') eq 't' });
	$follower->sql('CLUSTER t USING t_pkey');
	$cluster->all_show($marked, 't_pkey p2_pkey', 'in multi-primary mode any node marks it');
	$leader->sql('BEGIN; CLUSTER t USING t_w; CLUSTER t; INSERT INTO t VALUES (2, 2, 2); COMMIT');
	$cluster->all_show($marked, 't_w p2_pkey', 'also in a transaction block');
	$leader->sql('CLUSTER t USING t_l');
	is_deeply([ map { $_->sql($marked) } $leader, $follower ], [ 't_l p2_pkey', 't_w p2_pkey' ],
		'a local index is marked on its node');
}

done_testing();
