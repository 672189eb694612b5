# Tier: extra
# All that pg_dumpall shows of the roles and of a replicated database is the same on all nodes: whether
# it was there before replicate_database() or came later, after a join, and after a resync of a node
# that has missed revocations.  Changes from another database are refused.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use Test::More;

my $conf = "quorum.election_timeout = 10s\nfsync = off\nmax_prepared_transactions = 1\n";
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, writes => 'leader', conf => $conf);
my ($n1, $n2) = ($cluster->wait_for_leader, $cluster->followers);

# Only client sessions have the provider.
my $load = q{LOAD '} . PowerLoss::build_module('label_provider') . q{';};

sub assert_same
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	return SameDatabase::assert_same_database($name, $n1, grep { $_ != $n1 } $cluster->nodes);
}

sub locally
{
	my ($node, $sql, %params) = @_;
	return $node->sql("SET default_transaction_read_only = off; SET quorum.ddl = 'local'; $sql", %params);
}

# One of each kind of property.  The names of the objects end in $n.
sub properties
{
	my ($n) = @_;
	return <<"SQL";
$load CREATE ROLE group$n; CREATE ROLE owner$n; CREATE ROLE leaver$n LOGIN;
CREATE ROLE user$n LOGIN CREATEDB PASSWORD 'one' CONNECTION LIMIT 7 VALID UNTIL '2100-01-01';
GRANT group$n, pg_monitor TO user$n WITH ADMIN OPTION; GRANT pg_read_all_data TO owner$n;
ALTER ROLE user$n SET work_mem = '5MB'; ALTER ROLE user$n IN DATABASE postgres SET search_path = s$n, "A b";
COMMENT ON ROLE user$n IS 'a user'; SECURITY LABEL ON ROLE user$n IS 'role';
GRANT SET ON PARAMETER log_statement TO group$n, leaver$n;
ALTER DATABASE postgres OWNER TO owner$n; ALTER DATABASE postgres CONNECTION LIMIT 5$n;
ALTER DATABASE postgres IS_TEMPLATE true; ALTER DATABASE postgres SET app.setting$n = 'on';
COMMENT ON DATABASE postgres IS 'database $n'; SECURITY LABEL ON DATABASE postgres IS 'database $n';
GRANT CREATE ON DATABASE postgres TO group$n WITH GRANT OPTION; REVOKE TEMP ON DATABASE postgres FROM PUBLIC;
SET ROLE group$n; GRANT CREATE ON DATABASE postgres TO leaver$n; RESET ROLE;
ALTER SCHEMA public OWNER TO owner$n; GRANT CREATE ON SCHEMA public TO group$n;
COMMENT ON SCHEMA public IS 'public $n'; SECURITY LABEL ON SCHEMA public IS 'schema $n';
REVOKE USAGE ON SCHEMA public FROM PUBLIC; REVOKE USAGE ON LANGUAGE plpgsql FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pg_ls_dir(text) TO group$n; REVOKE EXECUTE ON FUNCTION pg_sleep FROM PUBLIC;
GRANT SELECT (rolname) ON pg_authid TO group$n; GRANT SELECT ON quorum.log TO group$n;
CREATE SCHEMA s$n; ALTER DEFAULT PRIVILEGES IN SCHEMA s$n GRANT SELECT ON TABLES TO group$n;
ALTER DEFAULT PRIVILEGES FOR ROLE owner$n REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
CREATE TABLE t$n (id serial PRIMARY KEY, v text); INSERT INTO t$n (v) VALUES ('one');
ALTER TABLE t$n ALTER v SET STATISTICS 5, ALTER v SET STORAGE MAIN, CLUSTER ON t${n}_pkey;
SECURITY LABEL ON TABLE t$n IS 'table'; SECURITY LABEL FOR tags ON COLUMN t$n.v IS 'column';
SECURITY LABEL ON SEQUENCE t${n}_id_seq IS 'gone'; SECURITY LABEL ON SEQUENCE t${n}_id_seq IS NULL;
SECURITY LABEL ON TABLE t$n IS 'table'; COMMENT ON CONSTRAINT t${n}_pkey ON t$n IS 'key';
CREATE STATISTICS s$n.both_columns ON id, v FROM t$n; ALTER STATISTICS s$n.both_columns SET STATISTICS 9;
CREATE OPERATOR FAMILY s$n.family USING btree; ALTER OPERATOR FAMILY s$n.family USING btree ADD OPERATOR 1 < (int, int);
CREATE TEXT SEARCH CONFIGURATION s$n.words (COPY = simple);
ALTER TEXT SEARCH CONFIGURATION s$n.words ALTER MAPPING FOR word WITH english_stem;
CREATE PUBLICATION p$n FOR TABLE t$n (id) WHERE (id > 1) WITH (publish = 'insert');
CREATE PUBLICATION q$n FOR TABLES IN SCHEMA s$n; COMMENT ON PUBLICATION p$n IS 'news';
SECURITY LABEL ON PUBLICATION p$n IS 'publication';
CREATE FOREIGN DATA WRAPPER w$n; CREATE SERVER far$n FOREIGN DATA WRAPPER w$n OPTIONS (a '1');
CREATE USER MAPPING FOR user$n SERVER far$n OPTIONS (b '2'); GRANT USAGE ON FOREIGN SERVER far$n TO group$n;
SELECT lo_from_bytea(70$n, 'bytes'); GRANT SELECT ON LARGE OBJECT 70$n TO leaver$n;
COMMENT ON EXTENSION pg_quorum IS 'extension $n';
CREATE TYPE marks$n AS ENUM (E'\\n-- definitions\\n', E'\\n\\\\restrict a');
COMMENT ON ROLE owner$n IS E';\\n-- definitions\\n;\\n-- Dumped by pg_dump version 99\\n';
SQL
}

# ---- before and after replicate_database()
$n1->sql(properties(1), timeout => 120);
locally($n2, q{CREATE ROLE monitor LOGIN PASSWORD 'own' IN ROLE pg_monitor; ALTER ROLE monitor SET work_mem = '3MB';
	ALTER DATABASE postgres SET app.own = 'on'; ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC});
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
assert_same('what was there before');
$n1->sql(properties(2), timeout => 120);
assert_same('what came later');
is($n2->sql(q{SELECT datconnlimit, (SELECT count(*) FROM pg_seclabels WHERE provider = 'tags')
	FROM pg_database WHERE datname = 'postgres'}), '52|10', 'the replica has the limit and the labels');
is($n1->query("$load SECURITY LABEL ON TABLE t1 IS 'invalid'")->{sqlstate}, '42602', 'the origin checks a label');

foreach my $change ('datacl = NULL', 'datdba = 10', 'encoding = 0')
{
	like($n1->query("UPDATE pg_database SET $change WHERE datname = 'postgres'")->{stderr},
		qr/0A000: .*system catalog "pg_database"/, "UPDATE pg_database SET $change is refused");
}
is($n1->query(q{BEGIN; UPDATE pg_database SET datallowconn = true, datconnlimit = 53 WHERE datname = 'postgres';
	UPDATE pg_database SET datconnlimit = -1 WHERE datname = 'template1'; COMMIT})->{stderr},
	'', 'but not for other columns and databases');
$cluster->wait_applied;
is($n2->sql(q{SELECT datconnlimit FROM pg_database WHERE datname = 'postgres'}), '53', 'the replica has the updated limit');
$n1->sql('ALTER DATABASE postgres CONNECTION LIMIT 52');

# ---- from another database
sub elsewhere { my ($node, $sql) = @_; return $node->query($sql, dbname => 'template1'); }

foreach my $sql (
	'CREATE ROLE hired', 'ALTER ROLE user1 NOLOGIN', 'ALTER ROLE user1 RENAME TO other', 'REVOKE group1 FROM user1',
	'ALTER ROLE user1 RESET ALL', q{ALTER ROLE ALL SET work_mem = '1MB'}, 'COMMENT ON ROLE user1 IS NULL',
	"$load SECURITY LABEL ON ROLE user1 IS NULL", 'GRANT SET ON PARAMETER log_duration TO user1', 'DROP OWNED BY leaver1',
	q{UPDATE pg_authid SET rolcanlogin = false WHERE rolname = 'user1'},
	q{BEGIN; DELETE FROM pg_auth_members WHERE member = 'user1'::regrole; PREPARE TRANSACTION 'one'},
	'SET track_counts = off; CREATE ROLE hired',
	q{BEGIN; SET quorum.ddl = 'local'; CREATE ROLE hired; RESET quorum.ddl; CREATE ROLE hired_too; COMMIT})
{
	like(elsewhere($n1, $sql)->{stderr}, qr/0A000: roles can be changed only in database "postgres"/, $sql =~ s/^LOAD.*?; //r);
}
foreach my $sql (
	'ALTER DATABASE postgres CONNECTION LIMIT 9', 'ALTER DATABASE postgres RESET ALL', 'REASSIGN OWNED BY owner2 TO owner1',
	'ALTER ROLE user1 IN DATABASE postgres RESET ALL', 'COMMENT ON DATABASE postgres IS NULL',
	'GRANT TEMP ON DATABASE postgres TO user1')
{
	like(elsewhere($n2, $sql)->{stderr}, qr/0A000: database "postgres" cannot be changed from another/, $sql);
}
foreach my $sql (
	q{GRANT TEMP ON DATABASE template1 TO user1; COMMENT ON DATABASE template1 IS 'own'},
	q{ALTER ROLE user1 IN DATABASE template1 SET work_mem = '1MB'; ALTER DATABASE template1 CONNECTION LIMIT 9},
	'ALTER DATABASE postgres ALLOW_CONNECTIONS true',
	q{BEGIN; SET quorum.ddl = 'local'; SAVEPOINT s; DROP OWNED BY leaver1; ROLLBACK TO s; CREATE ROLE own_of_n1;
		RESET quorum.ddl; COMMENT ON DATABASE template1 IS NULL; COMMIT})
{
	is(elsewhere($n1, $sql)->{stderr}, '', 'permitted: ' . $sql =~ s/\s+/ /gr);
}

# ---- a join
my $n3 = $cluster->add_instance('n3', conf => $conf);
$n3->sql(q{CREATE ROLE user1 CONNECTION LIMIT 1; ALTER ROLE user1 SET app.own = 'on'; CREATE ROLE own_of_n3 LOGIN});
$cluster->join_node($n3, $n1);
assert_same('after a join');
my $own_roles = q{SELECT string_agg(rolname, ' ' ORDER BY rolname) FROM pg_roles WHERE rolname ~ '^own_|^monitor'};
is(join(',', map { $_->sql($own_roles) } $n1, $n2, $n3), 'own_of_n1,monitor,own_of_n3', 'local roles stay on their nodes');

# With three voters, this does not cost the leader its quorum.
$n2->restart;
like(elsewhere($n2, 'CREATE ROLE hired')->{stderr}, qr/0A000.*HINT:  createuser .* psql -d "postgres" -c "CREATE USER/s,
	'a node refuses it right after its start, and says what to type');
$cluster->wait_applied;

# ---- a resync

# A local publication is in the way of a replicated one, so that n2 misses the statements.
sub resync_after
{
	my ($sql) = @_;
	locally($n2, 'CREATE PUBLICATION obstacle');
	$n1->sql("$load CREATE PUBLICATION obstacle; DROP PUBLICATION obstacle; $sql", timeout => 120);
	QuorumCluster::wait_until('apply to stop', sub { $n2->status('last_error') });
	$n2->sql(q{SELECT quorum.resync('} . $n1->name . q{')}, timeout => 120);
	return;
}

elsewhere($n2, 'GRANT TEMP ON DATABASE template1 TO leaver2');
$n1->sql('ALTER SYSTEM SET quorum.confirm_ddl = off; SELECT pg_reload_conf()');
QuorumCluster::wait_until('the setting', sub { $n1->sql('SHOW quorum.confirm_ddl') eq 'off' });
resync_after(<<'SQL');
REVOKE CREATE ON DATABASE postgres FROM group1, group2 CASCADE; GRANT TEMP ON DATABASE postgres TO PUBLIC;
REVOKE ALL ON LARGE OBJECT 701, 702 FROM leaver1, leaver2;
REVOKE SET ON PARAMETER log_statement FROM group1, leaver1, leaver2; DROP ROLE leaver1, leaver2;
ALTER ROLE user1 PASSWORD NULL CONNECTION LIMIT -1; ALTER ROLE user1 RESET ALL;
ALTER ROLE user1 IN DATABASE postgres RESET ALL; COMMENT ON ROLE user1 IS NULL; SECURITY LABEL ON ROLE user1 IS NULL;
REVOKE group1 FROM user1; REVOKE ADMIN OPTION FOR group2 FROM user2; REVOKE pg_read_all_data FROM owner1;
DROP OWNED BY user2; DROP ROLE user2; CREATE ROLE user2; ALTER ROLE group2 RENAME TO renamed;
ALTER DATABASE postgres CONNECTION LIMIT -1 IS_TEMPLATE false; ALTER DATABASE postgres RESET ALL;
COMMENT ON DATABASE postgres IS NULL; SECURITY LABEL ON DATABASE postgres IS NULL;
ALTER SCHEMA public OWNER TO pg_database_owner; REVOKE CREATE ON SCHEMA public FROM group1;
GRANT USAGE ON SCHEMA public TO PUBLIC; COMMENT ON SCHEMA public IS 'standard public schema';
SECURITY LABEL ON SCHEMA public IS NULL; SECURITY LABEL ON TABLE t1 IS NULL; GRANT USAGE ON LANGUAGE plpgsql TO PUBLIC;
REVOKE EXECUTE ON FUNCTION pg_ls_dir(text) FROM group1; GRANT EXECUTE ON FUNCTION pg_sleep TO PUBLIC;
REVOKE SELECT (rolname) ON pg_authid FROM group1; REVOKE SELECT ON quorum.log FROM group1;
ALTER DEFAULT PRIVILEGES FOR ROLE owner1 GRANT EXECUTE ON FUNCTIONS TO PUBLIC; DROP SCHEMA s1 CASCADE;
SQL
assert_same('after a resync past revocations');
is($n2->sql(q{SELECT rolname, rolcanlogin FROM pg_roles WHERE rolname ~ '^leaver|_local$'}), 'leaver2|f',
	'a dropped role is gone, or locked if another database needs it');
is($n2->sql(q{SELECT rolcanlogin, rolconfig, pg_has_role(oid, 'pg_monitor', 'MEMBER') FROM pg_roles WHERE rolname = 'monitor'}),
	't|{work_mem=3MB}|t', 'a local role keeps what it has');

locally($n2, 'CREATE VIEW own_view AS TABLE t2');
resync_after('SECURITY LABEL ON TABLE t2 IS NULL');
assert_same('after a resync that keeps a table');
is($n2->sql('SELECT v FROM own_view'), 'one', 'for its local view');

# ---- the comparison itself
locally($n3, q{ALTER ROLE user1 SET work_mem = '1MB'; ALTER DATABASE postgres CONNECTION LIMIT 60});
like(join("\n", SameDatabase::differences({}, $n1, $n3)), qr/n3 has ALTER ROLE user1 SET.*n3 has .* LIMIT = 60/s,
	'the comparison finds differences');

$cluster->skip_final_comparison('its settings were changed to make a difference', $n3);
$cluster->cleanup;
done_testing();
