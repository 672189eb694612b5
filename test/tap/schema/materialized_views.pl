# The rows of a materialized view are computed once, on the origin.  Replicas get them through the
# log or by a resync, and never run the view's query.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2);
my $origin = $cluster->wait_for_leader;
my ($replica) = $cluster->followers;

sub rows_of
{
	return "SELECT count(*), md5(string_agg(v::text, ',' ORDER BY v::text)) FROM $_[0] AS v";
}

sub has_origins_rows
{
	my ($node, $view, $count, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	my $expected = $origin->sql(rows_of($view)) =~ s/^\d+/$count/r;
	is($node->sql(rows_of($view)), $expected, $name);
	return;
}

# Each run of the query gives other rows.
$origin->sql(q{CREATE TABLE size (n int); INSERT INTO size VALUES (3);
	CREATE VIEW drawn AS SELECT i, gen_random_uuid() AS u FROM size, generate_series(1, n) AS i;
	CREATE MATERIALIZED VIEW earlier AS TABLE drawn; CREATE MATERIALIZED VIEW unfilled AS TABLE drawn WITH NO DATA});
$origin->sql('SELECT quorum.replicate_database()', timeout => 120);
has_origins_rows($replica, 'earlier', 3, 'a view that existed before replication');
is($replica->query('TABLE unfilled')->{sqlstate}, '55000', 'an unpopulated view stays so');

$origin->sql('CREATE MATERIALIZED VIEW v AS TABLE drawn; CREATE UNIQUE INDEX ON v (i)');
has_origins_rows($replica, 'v', 3, 'CREATE');
$origin->sql('EXPLAIN ANALYZE CREATE MATERIALIZED VIEW explained AS TABLE drawn');
has_origins_rows($replica, 'explained', 3, 'CREATE within EXPLAIN ANALYZE');

my $reader = $replica->session;
$reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE size');
$origin->sql('UPDATE size SET n = 6000; REFRESH MATERIALIZED VIEW v');
has_origins_rows($replica, 'v', 6000, 'REFRESH with rows for several chunks');
my $seen = $reader->query_safe(rows_of('v'));
is($seen, $origin->sql(rows_of('v')), 'an older snapshot does not find the view empty');

$origin->sql('UPDATE size SET n = 5; REFRESH MATERIALIZED VIEW CONCURRENTLY v');
has_origins_rows($replica, 'v', 5, 'REFRESH CONCURRENTLY');
is($reader->query_safe(rows_of('v')), $seen, 'a reader on the replica goes on with its snapshot');
$reader->query_safe('COMMIT');
is($replica->sql('SET enable_seqscan = off; SELECT u FROM v WHERE i = 2'),
	$origin->sql('SELECT u FROM v WHERE i = 2'), 'the index finds the new row');

$origin->sql(q{BEGIN; REFRESH MATERIALIZED VIEW v; REFRESH MATERIALIZED VIEW CONCURRENTLY v; ALTER TABLE v RENAME TO renamed;
	SAVEPOINT s; REFRESH MATERIALIZED VIEW renamed; ROLLBACK TO s; ALTER TABLE renamed RENAME TO v; COMMIT});
has_origins_rows($replica, 'v', 5, 'several refreshes in a transaction, one rolled back');
$origin->sql('UPDATE size SET n = 0; REFRESH MATERIALIZED VIEW explained; UPDATE size SET n = 4');
has_origins_rows($replica, 'explained', 0, 'a query without rows');
$origin->sql('REFRESH MATERIALIZED VIEW earlier WITH NO DATA');
$cluster->wait_applied;
is($replica->query('TABLE earlier')->{sqlstate}, '55000', 'WITH NO DATA');

# On the replica this query would wait for a lock, and apply with it.
$reader->query_safe('SET client_min_messages = error; SELECT pg_advisory_lock(1)');
$origin->sql(q{CREATE MATERIALIZED VIEW slow AS SELECT pg_advisory_xact_lock(1)::text; REFRESH MATERIALIZED VIEW slow});
has_origins_rows($replica, 'slow', 1, 'the replica does not run the query');
is($reader->query_safe('SELECT pg_advisory_unlock(1)'), 't', 'nor does it end the session in its way');

$origin->sql(q{CREATE TYPE pair AS (a int, b int); CREATE MATERIALIZED VIEW pairs AS SELECT (1, 2)::pair});
my $refresher = $origin->session;
$refresher->query_safe('BEGIN; REFRESH MATERIALIZED VIEW pairs');
is($origin->query(q{SET lock_timeout = '100ms'; ALTER TYPE pair ADD ATTRIBUTE c int})->{sqlstate}, '55P03',
	'a change of a composite type waits for a refresh that has its values');
$refresher->query_safe('COMMIT');

# ---- copies
$origin->sql(q{CREATE ROLE app; SELECT set_config('search_path', '$user,My-Schema;,"a "" b"', false);
	ALTER ROLE app IN DATABASE postgres SET search_path FROM CURRENT});
$origin->sql(q{SET quorum.ddl = 'local'; CREATE MATERIALIZED VIEW mine AS SELECT 1});
my $new = $cluster->add_instance('n3');
$cluster->join_node($new, $origin);
has_origins_rows($new, 'v', 5, 'a new node gets the rows');
is($new->sql('SET enable_seqscan = off; SELECT u FROM v WHERE i = 2'),
	$origin->sql('SELECT u FROM v WHERE i = 2'), 'and its index finds them');
is($new->query('TABLE earlier')->{sqlstate}, '55000', 'an unpopulated view stays so there');
is($origin->query(q{SET ROLE quorum_link; BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
	CALL quorum.send_view('mine'::regclass)})->{sqlstate}, '42809', 'a peer cannot read a local view');
is($new->sql(q{SELECT setconfig[1] FROM pg_db_role_setting WHERE setrole = 'app'::regrole}),
	'search_path="$user", "my-schema;", "a "" b"', 'a list that FROM CURRENT stored without quotes is copied');

$origin->sql('REFRESH MATERIALIZED VIEW CONCURRENTLY v');
$cluster->wait_applied;
$new->sql("SELECT quorum.resync('" . $origin->name . "')", timeout => 120);
has_origins_rows($new, 'v', 4, 'a resync replaces the rows');

done_testing();
