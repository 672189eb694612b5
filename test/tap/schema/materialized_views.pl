# Tier: extra
# The rows of a materialized view are computed once, on the origin.  Replicas get them through the
# log or by a resync, and never run the view's query.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PowerLoss;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(all_databases => 0, nodes => 2, conf => "quorum.election_timeout = '10s'");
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
$cluster->replicate_database unless $cluster->replicates_database;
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

# ---- a concurrent refresh sends the rows that it has changed
$cluster->wait_for_newest_log_format;
my $refresh = 'REFRESH MATERIALIZED VIEW CONCURRENTLY big';
sub change { return "UPDATE item SET n = n + 1 WHERE id <= $_[0]; $refresh"; }

sub sends
{
	my ($what, $statement, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $proposed = 'SELECT bytes_proposed FROM quorum.stats';
	my $bytes = -$origin->sql($proposed);
	$origin->sql($statement);
	$bytes += $origin->sql($proposed);
	is($bytes < 10_000 ? 'changes' : $bytes > 200_000 ? 'all rows' : "$bytes bytes", $what, "$name: sends $what");
	has_origins_rows($replica, 'big', 4002, "$name: the rows");
	return;
}

SKIP:
{
	skip('this server has no XML support', 1) unless $origin->query(q{SELECT '<a/>'::xml})->{ok};
	$origin->sql(q{CREATE MATERIALIZED VIEW page AS SELECT 1 AS id, E'<?xml version="1.0"?>\n\n<a/>'::xml AS body;
		CREATE UNIQUE INDEX ON page (id)});
	is($origin->query('REFRESH MATERIALIZED VIEW CONCURRENTLY page')->{sqlstate} || '00000', '00000',
		'a view with a value that its text form changes can be refreshed');
	$origin->sql('DROP MATERIALIZED VIEW page');
}

# Two rows have no key, and are equal.
$origin->sql(q{CREATE TABLE item AS SELECT i AS id, 0 AS n FROM generate_series(1, 4000) AS i; ALTER TABLE item ADD PRIMARY KEY (id);
	CREATE MATERIALIZED VIEW big AS SELECT id, n, md5(id::text) FROM item UNION ALL VALUES (NULL::int, 0, ''), (NULL, 0, '');
	CREATE UNIQUE INDEX ON big (id)});
my $versions = q{SELECT count(*) FROM big WHERE xmin = (SELECT xmin FROM big WHERE id = 1)};
sends('changes', change(10), 'ten rows');
is($replica->sql($versions), 12, 'the replica writes only those, and the ones without a key');
is($replica->sql('SET enable_seqscan = off; SELECT n FROM big WHERE id = 2'), 1, 'its index finds a new row');
sends('changes', $refresh, 'no row');
sends('changes', join('; ', 'BEGIN', change(3), change(5), 'COMMIT'), 'twice in a transaction');
$origin->sql('VACUUM FULL big');
sends('changes', change(3), 'after a rewrite');
sends('all rows', join('; ', 'BEGIN; SAVEPOINT s', change(3), 'ROLLBACK TO s', change(5), 'COMMIT'), 'after a rollback');
$origin->sql(change(2000));
has_origins_rows($replica, 'big', 4002, 'changes for several operations');

$origin->sql(qq{CREATE FUNCTION again() RETURNS event_trigger LANGUAGE plpgsql AS \$\$ BEGIN
		IF current_setting('test.again', true) = 'on' THEN SET test.again = off; @{[ change(7) ]}; END IF; END \$\$;
	CREATE EVENT TRIGGER again ON ddl_command_end WHEN TAG IN ('REFRESH MATERIALIZED VIEW') EXECUTE FUNCTION again()});
$origin->sql('SET test.again = on; ' . change(3));
has_origins_rows($replica, 'big', 4002, 'a refresh within a refresh');
$origin->sql('DROP FUNCTION again CASCADE');

my $module = PowerLoss::build_module('delete_row');

# Stands for a copy that C code has written, or that release 1.1 has computed.
sub spoil
{
	my ($node) = @_;
	$cluster->wait_applied;
	$node->sql(qq{SET default_transaction_read_only = off;
		CREATE FUNCTION pg_temp.delete_row(regclass, tid) RETURNS void LANGUAGE c AS '$module';
		SELECT pg_temp.delete_row('big', (SELECT ctid FROM big WHERE id = 4000))});
	return;
}

spoil($replica);
$origin->refuses('changes for a copy that differs', $refresh, 'XX001', qr/has other rows.*Repeat the refresh/s);
sends('all rows', $refresh, 'the next refresh');
spoil($origin);
sends('all rows', $refresh, 'if the origin\'s copy differs');

# ---- copies
$origin->sql(q{CREATE ROLE app; SELECT set_config('search_path', '$user,My-Schema;,"a "" b"', false);
	ALTER ROLE app IN DATABASE postgres SET search_path FROM CURRENT});
$origin->sql(q{SET quorum.ddl = 'local'; CREATE MATERIALIZED VIEW mine AS SELECT 1});

# The lock stops the new node after the donor's snapshot.  The rewrite then makes the donor send rows
# that already have the changes which follow the snapshot in the log, if it has not kept the old file.
# A donor of release 1.3 never does, and here the file's marker is removed.
my $new = $cluster->add_instance('n3', conf => "quorum.lock_grace_period = '1h'\nquorum.copy_lock_timeout = '2h'\n");
my $brake = $new->session(timeout => 600);
$brake->query_safe('BEGIN; LOCK pg_rewrite IN SHARE MODE');
my $join = $new->session(timeout => 600);
$join->query_until(qr/joining/, sprintf("\\echo joining\nSELECT quorum.join_cluster('n3', '%s', via => '%s');\n",
		$new->peer_conninfo, $origin->peer_conninfo(user => 'quorum_operator')));
QuorumCluster::wait_until('the copy to stop',
	sub { $brake->query_safe(q{SELECT count(*) FROM pg_locks WHERE relation = 'pg_rewrite'::regclass AND NOT granted}) eq '1' }, 120);
$origin->sql($_) foreach change(2000), change(5);
QuorumCluster::wait_until('the donor to have them', sub { $replica->sql(rows_of('big')) eq $origin->sql(rows_of('big')) });
$_->sql('VACUUM FULL big') foreach $origin, $replica;
unlink(glob($_->data_dir . '/pg_quorum/pgsql_tmp_kept_files/*')) foreach $origin, $replica;
$brake->quit;
$join->query('SELECT 1');
unlike($join->{stderr}, qr/ERROR/, 'the node joins');
$join->quit;
has_origins_rows($new, 'big', 4002, 'a copy that is ahead of the log');
is($new->sql('SELECT count(DISTINCT xmin::text) FROM big'), 1, 'has skipped the changes that it had');
sends('changes', change(3), 'after a join');
has_origins_rows($new, 'big', 4002, 'and applies later ones');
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
