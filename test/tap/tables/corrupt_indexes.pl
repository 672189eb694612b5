# Tier: long
# Corrupt, unbuilt and outdated indexes are found and reported, and never make the rows of nodes differ.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader', conf => "quorum.election_timeout = '3s'");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $locally = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

# As a new library would.  Processes cache collations, hence the restart.
sub change_order
{
	my ($node, $locale) = @_;
	$cluster->wait_applied if $node == $follower;
	my $column = $node->sql('SHOW server_version_num') >= 170000 ? 'colllocale' : 'colliculocale';
	$node->sql("$locally UPDATE pg_collation SET $column = '$locale' WHERE collname = 'words'");
	$node->restart;
	$cluster->switch_over($leader);
	return;
}

sub problems_become
{
	my ($expected, $name) = @_;
	my $query = q{SELECT string_agg(problem || ' ' || detail, ', ' ORDER BY problem) FROM quorum.problems
		WHERE problem ~ '^index' AND node_name = '} . $follower->name . q{'};
	eval { QuorumCluster::wait_until($name, sub { $leader->sql($query) eq $expected }, 40) };
	is($leader->sql($query), $expected, $name);
	return;
}

# ---- adoption
my $fill = 'INSERT INTO t SELECT i, %d FROM generate_series(1, 3000, %d) AS i ON CONFLICT DO NOTHING';
$leader->sql(q{CREATE COLLATION words (provider = icu, locale = 'en');
	CREATE TABLE t (name text COLLATE words PRIMARY KEY, version int) WITH (fillfactor = 50);} . sprintf($fill, 0, 1));
my $errors = q{SELECT object, problem FROM quorum.adoption_check() WHERE severity = 'error'};
is($leader->sql($errors), '', 'a sound index passes the adoption check');
change_order($leader, 'en-u-kn');
like($leader->sql($errors), qr/^public.t\|unique index "t_pkey" of table "t" is corrupt/, 'a corrupt one does not');
is($leader->sql(q{SELECT count(*) FROM pg_extension WHERE extname = 'amcheck'}), '0', 'no extension is created');
change_order($leader, 'en');
$cluster->replicate_database;
$cluster->wait_applied;

# ---- a sound key
ok($leader->query(q{BEGIN; UPDATE t SET version = 5 WHERE name = '1'; UPDATE t SET name = 'x' WHERE name = '1';
	INSERT INTO t VALUES ('1', 0); DELETE FROM t WHERE name IN ('x', '1'); INSERT INTO t VALUES ('1', 0);
	UPDATE t SET version = 0; COMMIT})->{ok}, 'rows with a sound key can be changed repeatedly');

# ---- the daily check
change_order($follower, 'en-u-kn');
$cluster->on_each(q{ALTER SYSTEM SET quorum.check_interval = '1s'; SELECT pg_reload_conf()});
problems_become('index_invalid public.t_pkey', 'the daily check finds a corrupt index');
$cluster->on_each(q{ALTER SYSTEM SET quorum.check_interval = 0; SELECT pg_reload_conf()});
$leader->sql('REINDEX TABLE t');
problems_become('', "the leader's REINDEX cures it");

# ---- the check gives way to a migration
$leader->sql(q{CREATE FUNCTION slow_order(int, int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
		PERFORM pg_sleep(600) FROM pg_stat_activity WHERE pid = pg_backend_pid() AND backend_type = 'quorum check';
		RETURN btint4cmp($1, $2); END$$;
	CREATE OPERATOR CLASS slow_ops FOR TYPE int USING btree AS OPERATOR 1 <, OPERATOR 3 =, FUNCTION 1 slow_order(int, int);
	CREATE TABLE slow (i int); INSERT INTO slow VALUES (1), (2); CREATE UNIQUE INDEX ON slow (i slow_ops)});
$leader->sql(q{ALTER SYSTEM SET quorum.check_interval = '1s'; SELECT pg_reload_conf()});
QuorumCluster::wait_until('amcheck to run on both nodes', sub {
	join('', $cluster->on_each(q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'})) eq '11' }, 60);
$leader->sql(q{ALTER SYSTEM SET quorum.check_interval = 0; SELECT pg_reload_conf()});
ok($leader->query(q{SET lock_timeout = '10s'; DROP TABLE slow})->{ok}, 'amcheck gives way to a migration');

# ---- duplicate keys
change_order($leader, 'en-u-kn');
change_order($follower, 'en');
$follower->sql('REINDEX TABLE t');
change_order($follower, 'en-u-kn');
$leader->sql(sprintf($fill, 1, 7));
cmp_ok($leader->sql('SELECT count(*) FROM t'), '>', 3000, 'a corrupt key lets duplicates in');
my $older = q{version = 0 AND name COLLATE "C" IN (SELECT name COLLATE "C" FROM t WHERE version = 1)};
$leader->refuses("$_ of a hidden copy", "$_ WHERE $older", 'XX002', qr/primary key "t_pkey" .* is corrupt/)
  foreach 'DELETE FROM t', 'UPDATE t SET version = 2';
$leader->sql("ALTER TABLE t DROP CONSTRAINT t_pkey; DELETE FROM t WHERE $older; ALTER TABLE t ADD PRIMARY KEY (name)");
$cluster->assert_same_digest('t', 'the repair that the hint describes leaves the same rows');

# ---- an outdated collation, and a rebuild that fails
my $version = q{SELECT collversion FROM pg_collation WHERE collname = 'words'};
$leader->sql(q{CREATE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
	CREATE INDEX t_f ON t (f(version))});
$cluster->wait_applied;
$follower->sql("$locally UPDATE pg_collation SET collversion = 'old' WHERE collname = 'words'");
problems_become('index_unchecked public.t_pkey', 'an outdated collation is reported');
my $define = q{UPDATE pg_proc SET prosrc = 'BEGIN RETURN %s; END' WHERE proname = 'f'};
$follower->sql($locally . sprintf($define, '1 / 0'));
my $repair = 'REINDEX TABLE t; ALTER COLLATION words REFRESH VERSION';
$leader->sql($repair);
problems_become('index_invalid public.t_f, index_unchecked public.t_pkey', 'so is a rebuild that fails');
is($follower->sql($version), 'old', 'which keeps the old version');
$follower->sql($locally . sprintf($define, '$1'));
$leader->sql($repair);
problems_become('', 'until a rebuild succeeds');

# ---- a build that fails on the origin, and an index that fails here alone
$leader->sql(q{CREATE TABLE fragile (i int PRIMARY KEY); INSERT INTO fragile VALUES (0);
	CREATE INDEX fails_here ON fragile (f(i))});
ok(!$leader->query('CREATE INDEX CONCURRENTLY fails_there ON fragile (f(1 / i))')->{ok}, 'a concurrent build fails');
$cluster->wait_applied;
$follower->sql($locally . sprintf($define, '1 / 0'));
$leader->sql('INSERT INTO fragile VALUES (1)');
problems_become('index_invalid public.fails_here', 'only the index that this node gave up is reported');
$follower->sql($locally . sprintf($define, '$1'));
$follower->sql('REINDEX INDEX fails_here');
problems_become('', 'until it is rebuilt');
$leader->sql('DROP TABLE fragile');

# ---- an unbuilt index, and migrations while the old one stands in
$leader->sql(q{CREATE TABLE large (id int PRIMARY KEY, v int, x text); CREATE INDEX old ON large (v);
	INSERT INTO large SELECT i, i, repeat('x', 1000) FROM generate_series(1, 8000) AS i});
$cluster->wait_applied;
my $report = WaitingSession->new($follower);
$report->run('BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SELECT FROM t LIMIT 1');
$leader->sql('CREATE INDEX CONCURRENTLY new ON large (v, id); DROP INDEX CONCURRENTLY old');
problems_become('index_missing public.new', 'an unbuilt index is reported');
$leader->sql('ALTER TABLE large ADD y int; CREATE TABLE copied (LIKE large INCLUDING ALL)');
my $names = q{SELECT string_agg(indexname, ' ' ORDER BY indexname) FROM pg_indexes WHERE tablename IN ('large', 'copied')};
like($follower->sql($names), qr/old_standin/, 'the stand-in outlasts a migration');
$report->finish;
problems_become('', 'the report ends when the index is built');
QuorumCluster::wait_until('the stand-in to go', sub { $follower->sql($names) !~ /_cc/ });
is($follower->sql($names), $leader->sql($names), 'the nodes have the same indexes');

# ---- the collation of the database
$leader->sql('CREATE TABLE plain (name text PRIMARY KEY)');
$cluster->wait_applied;
my $column = $leader->sql('SHOW server_version_num') >= 170000 ? 'datlocale' : 'daticulocale';
foreach my $node ($leader, $follower)
{
	$node->sql("$locally UPDATE pg_database SET datlocprovider = 'i', $column = 'en', datcollversion = 'old'"
		  . ' WHERE datname = current_database()');
	$node->restart;
}
$cluster->switch_over($leader);
problems_become('index_unchecked public.plain_pkey', 'an outdated default collation is reported');
$leader->sql('REINDEX DATABASE postgres; ALTER DATABASE postgres REFRESH COLLATION VERSION');
problems_become('', "the database's version is refreshed too");

$cluster->cleanup;
done_testing();
