# Merging a long GIN pending list would stop apply on all replicas at once, and delay a failover.
# So apply only appends, and the index builder merges.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, database => 1,
	conf => "autovacuum = off\nquorum.election_timeout = 10s\ngin_pending_list_limit = 256kB\n"
	  . "quorum.apply_workers = 0\nquorum.min_parallel_apply_backlog = 0\nmax_worker_processes = 16\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql(q{
	CREATE EXTENSION pgstattuple;
	CREATE TABLE t (id serial PRIMARY KEY, a text[], b text[]);
	CREATE INDEX usual ON t USING gin (a);
	CREATE INDEX own_limit ON t USING gin (b) WITH (gin_pending_list_limit = 64);
	CREATE INDEX no_list ON t USING gin ((a[1:1])) WITH (fastupdate = off);
	CREATE FUNCTION held(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN n; END';
	CREATE TABLE brake AS SELECT 1 AS n;
	CREATE STATISTICS slow ON (held(n)) FROM brake}, timeout => 120);

sub rows
{
	my $tags = q{ARRAY['all', md5(i::text)]};
	return "INSERT INTO t (a, b) SELECT $tags, $tags FROM generate_series(1, $_[0]) AS i;";
}

sub pending_pages
{
	my ($node) = @_;
	$cluster->wait_applied;
	return $node->sql(q{SELECT (pgstatginindex('usual')).pending_pages, (pgstatginindex('own_limit')).pending_pages,
		(pgstatginindex('no_list')).pending_pages});
}

sub finds_all
{
	my ($count, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($follower->sql(q{SET enable_seqscan = off; SELECT count(*) FROM t WHERE a @> '{all}'
		UNION ALL SELECT count(*) FROM t WHERE b @> '{all}'}), "$count\n$count", $name);
	return;
}

# ---- while the builder is busy
$cluster->wait_applied;
my $brake = $follower->session(timeout => 600);
$brake->query_safe('SELECT pg_advisory_lock(1)');
$leader->sql('ANALYZE brake');
QuorumCluster::wait_until('the builder to wait',
	sub { $follower->sql(q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted}) eq '1' });

$leader->sql(rows(2000));
my ($usual) = split(/\|/, pending_pages($leader));
cmp_ok($usual, '>', 10, 'the writer has a pending list below its limit');
is(pending_pages($follower), "$usual|$usual|0", 'apply appends as much, and does not merge a list that is full');
$leader->sql(rows(4000) x 5, timeout => 120);
is(pending_pages($follower), '129|33|0', 'a list stops growing at four times its limit');
finds_all(22000, 'later rows have gone into the index itself');

# ---- when it is free again
$brake->quit;
my $count = 22000;
QuorumCluster::wait_until('the builder to merge both lists', sub {
	$leader->sql(rows(1));
	$count++;
	return pending_pages($follower) =~ /^[0-8]\|[0-8]\|0$/ }, 120);
finds_all($count, 'the merged lists have lost no row');
$leader->sql(rows(500));
like(pending_pages($follower), qr/^[1-9]\d*\|\d+\|0$/, 'apply appends again');

# ---- the builder cannot help a transaction that has locked the table
$leader->sql('BEGIN; ALTER TABLE t ADD c int;' . rows(6000) . 'COMMIT', timeout => 120);
like(pending_pages($follower), qr/^([12]?\d|3[012])\|[0-8]\|0$/, 'after DDL, apply merges as the writer does');
finds_all($count + 6500, 'and loses no row');

# ---- parallel workers share a table with GIN indexes, also outside quorum.database
SKIP:
{
	skip('parallel apply is off on this version', 2) unless QuorumCluster::server_version() <= 18;
	$follower->append_conf('postgresql.conf', "quorum.apply_workers = 4\nquorum.log_level = log");
	$follower->reload;
	$count += 6500;

	# The setting takes a moment to arrive, and the index builder may have the table locked.
	ok(QuorumCluster::wait_until('a parallel round', sub {
		$leader->sql(rows(500));
		$count += 500;
		$cluster->wait_applied;
		return slurp_file($follower->logfile) =~ /parallel workers applied/ }), 'several workers insert');
	finds_all($count, 'and lose no row');
}

done_testing();
