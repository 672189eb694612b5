# REINDEX on a follower repairs the indexes that are invalid there alone.  One that an interrupted CREATE INDEX
# CONCURRENTLY has left on all nodes must stay invalid.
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
my $local = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

# Without the copies that a follower builds while it repeats the leader's REINDEX.
my $invalid = q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_index JOIN pg_class ON oid = indexrelid
	WHERE NOT indisvalid AND relname !~ '_cc'};

$leader->sql(sprintf(q{CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0);
	CREATE FUNCTION fragile(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN 1 / ($1 - current_setting(''port'')::int); END';
	CREATE INDEX failed ON t (fragile(id)); CREATE INDEX failed_too ON t (fragile(id));
	INSERT INTO t VALUES (%1$d, 1); DELETE FROM t WHERE id = %1$d}, $follower->port));
$leader->query('CREATE INDEX CONCURRENTLY shared ON t ((1 / n))');
$cluster->wait_applied;
$follower->query("$local CREATE INDEX CONCURRENTLY own ON t ((2 / n))");
$leader->sql('UPDATE t SET n = 1');
$cluster->wait_applied;
is($follower->sql($invalid), 'failed failed_too own shared', 'a follower has invalid indexes, for three reasons');

$follower->sql('REINDEX INDEX CONCURRENTLY failed_too');
is($follower->sql($invalid), 'failed own shared', 'it can repair one that has failed there concurrently');

foreach my $statement ('REINDEX TABLE t', 'REINDEX SCHEMA public', 'REINDEX DATABASE postgres',
	'REINDEX INDEX CONCURRENTLY shared', 'REINDEX INDEX shared')
{
	like($follower->query($statement)->{stderr}, qr/WARNING: .*index "shared" stays invalid/, "$statement warns");
	$cluster->all_show($invalid, 'shared', 'and repairs only the others');
}

# The follower has built the index and maintains it, so it can reject a row that the leader accepts.
my $is_ready = q{SELECT indisready FROM pg_index WHERE indexrelid = 'shared'::regclass};
is($leader->sql($is_ready) . $follower->sql($is_ready), 'ft', 'only the follower maintains the invalid index');
$leader->sql($_) foreach 'INSERT INTO t VALUES (2, 0)', 'UPDATE t SET n = 1';
$cluster->all_show('SELECT sum(n) FROM t', 2, 'a row that it rejects does not stop apply');
$follower->sql('REINDEX INDEX own');	# it has rejected that row too

$leader->sql('CREATE TABLE p (id int, n int) PARTITION BY LIST (id); CREATE INDEX ON p ((1 / n))');
is($leader->query('ALTER TABLE p ATTACH PARTITION t DEFAULT')->{stderr}, '', 'the table can become a partition');
$cluster->wait_applied;
is($leader->sql('SELECT outcome FROM quorum.verify_schema()'), 'equal', 'and gets the same index on both nodes');

is($leader->query('REINDEX TABLE t')->{stderr}, '', 'the leader can repair it');
$cluster->all_show($invalid, '', 'for all nodes');

$leader->sql('CREATE TABLE u (n int); INSERT INTO u VALUES (0)');
$leader->query('CREATE INDEX CONCURRENTLY u_n ON u ((1 / n))');
$leader->sql('DELETE FROM u');
$cluster->all_show($invalid, 'u_n', 'another build has failed');
$follower->sql("$local REINDEX TABLE u");
is_deeply([ map { $_->sql($invalid) } $leader, $follower ], [ 'u_n', '' ], 'local DDL repairs it on its own node');

$cluster->cleanup;
done_testing();
