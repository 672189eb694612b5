# quorum.replicate_instance(), and the life of one database.  test/tap/schema/instance_databases.pl has the rest.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use Test::More;
use WaitingSession;

my $cluster = Instance->new(nodes => 2, conf => "fsync = off\nquorum.election_timeout = 10s");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $LIST = q{SELECT string_agg(datname || ':' || datdba::regrole, ' ' ORDER BY datname) FROM pg_database
	WHERE datname !~ '^(template|postgres|pg_quorum_)'};
my $local = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

like($leader->query($_, dbname => 'template1', timeout => 120)->{stderr}, qr/HINT: .*quorum\.replicate_instance\(\)/,
	"$_ points to the replication of all databases") foreach 'CREATE ROLE refused', 'CREATE DATABASE stays';
$leader->sql('DROP DATABASE stays', timeout => 120);

is($leader->sql('SELECT * FROM quorum.replicate_instance()', timeout => 180), "postgres|t|\ntemplate1|t|",
	'all databases are replicated');
$leader->sql('CREATE ROLE app CREATEDB; CREATE TABLE t AS SELECT 1 AS id', dbname => 'template1', timeout => 120);
my $created = $leader->query('SET ROLE app; CREATE DATABASE a', timeout => 120);
ok($created->{ok}, 'a role with CREATEDB creates a database') or diag($created->{stderr});
unlike($created->{stderr}, qr/not replicated/, 'and is not told that it stays on this node');
$leader->sql('INSERT INTO t VALUES (2)', dbname => 'a');
$cluster->all_show_in('a', 'SELECT sum(id) FROM t', 3, 'a new database has the rows of its template, and its own');

# A new schema makes a session read the list of replicated ones again, which needs pg_depend.
my ($migration, $blocker) = map { WaitingSession->new($leader, dbname => 'a') } 1, 2;
$migration->run(q{SET lock_timeout = '50ms'; CREATE TEMP SEQUENCE s});
$blocker->run('CREATE SCHEMA other');
$blocker->run('BEGIN; LOCK pg_depend');
$migration->send('CREATE FUNCTION f() RETURNS int RETURN 1');
is($migration->outcome, '55P03', 'a session fails while it reads that list');
$blocker->run('ROLLBACK');
$migration->run('RESET lock_timeout; CREATE FUNCTION f() RETURNS int RETURN 1');
$cluster->all_show_in('a', q{SELECT to_regproc('f')}, 'f', 'its next statement is replicated all the same');
$_->finish foreach $migration, $blocker;

# ---- stored names

# Returns the SQLSTATE of a transaction that stores the value, while the change commits in that database.
sub stored_beside
{
	my ($own_database, $column, $value, $database, $change) = @_;
	my $session = WaitingSession->new($leader, dbname => $own_database);
	$session->run("BEGIN; INSERT INTO audit ($column) VALUES ('$value')");
	$leader->sql($change, dbname => $database, timeout => 120);
	$session->send('COMMIT');
	my $outcome = $session->outcome;
	$session->finish;
	return $outcome;
}

$leader->sql('CREATE TABLE audit (source regclass, who regrole); CREATE TABLE x ()', dbname => $_) foreach 'postgres', 'a';
is(stored_beside('postgres', source => 'audit', a => 'ALTER TABLE x RENAME TO y'), '00000',
	'a rename does not fail a transaction that has stored a name in another database');
is(stored_beside('a', source => 'audit', postgres => 'DROP TABLE x; CREATE ROLE gone; DROP ROLE gone'), '00000',
	'nor does a drop in the home database, also of a role');
is(stored_beside('a', source => 'y', a => 'DROP TABLE y'), '40001', 'within one database it does');
$leader->sql('CREATE ROLE ada');
is(stored_beside('a', who => 'ada', postgres => 'ALTER ROLE ada RENAME TO eve'), '40001',
	'a stored role is protected from all databases');

# ---- direct changes of shared catalogs

my $OPTIONS = q{SELECT datallowconn, datistemplate, datconnlimit FROM pg_database WHERE datname = 'a'};
is($leader->sql(q{UPDATE pg_database SET datallowconn = false, datistemplate = true, datconnlimit = 40
	WHERE datname = 'a' RETURNING datname}, dbname => 'template1'), 'a', 'an UPDATE of pg_database succeeds');
$cluster->all_show_in('postgres', $OPTIONS, 'f|t|40', 'and closes the database on all nodes');
$leader->sql(q{BEGIN; WITH opened AS (UPDATE pg_database SET datallowconn = true, datistemplate = false WHERE datname = 'a') SELECT;
	SAVEPOINT s; UPDATE pg_database SET datconnlimit = -1; ROLLBACK TO s; COMMIT});
$cluster->all_show_in('postgres', $OPTIONS, 't|f|40', 'another opens it again, and one that is rolled back changes nothing');

$leader->sql("$local CREATE DATABASE own", timeout => 120);
my $of_a = q{(SELECT oid FROM pg_database WHERE datname = 'a')};
my $app = q{'app'::regrole};
foreach my $database ('a', 'own')
{
	foreach my $sql (
		q{UPDATE pg_database SET encoding = 8 WHERE datname = 'a'},
		q{UPDATE pg_database SET oid = 4242 WHERE datname = 'a'},
		q{DELETE FROM pg_database WHERE datname = 'a'},
		q{UPDATE pg_authid SET rolsuper = true WHERE rolname = 'app'},
		q{BEGIN; UPDATE pg_authid SET rolsuper = true WHERE rolname = 'app';
			ALTER DATABASE postgres REFRESH COLLATION VERSION; COMMIT},
		qq{INSERT INTO pg_db_role_setting VALUES ($of_a, $app, '{work_mem=1MB}')},
		qq{COPY pg_db_role_setting FROM STDIN;\n0\t0\t{work_mem=1MB}\n\\.\n},
		qq{DELETE FROM pg_shdepend WHERE refobjid = $app},
		qq{DELETE FROM pg_shseclabel WHERE objoid = $of_a})
	{
		is($leader->query($sql, dbname => $database)->{sqlstate}, '0A000', "refused in $database: " . $sql =~ s/\n.*//sr);
	}
}
is($leader->query(q{UPDATE pg_database SET datconnlimit = 1 WHERE datname = 'a'}, dbname => 'own')->{sqlstate}, '0A000',
	'a local database cannot replicate an UPDATE');
is($leader->query(q{UPDATE pg_database SET datconnlimit = 9, datacl = NULL WHERE datname = 'own'}, dbname => $_)->{stderr}, '',
	"the row of a local database can be updated in $_") foreach 'a', 'own';
$leader->sql("$local DROP DATABASE own", timeout => 120);

$follower->refuses('a follower refuses DROP DATABASE', 'DROP DATABASE a', '25006', qr/read-only/);

$follower->sql("$local UPDATE pg_database SET datname = 'lost' WHERE datname = 'a'");
like($leader->query($_, timeout => 120)->{stderr}, qr/replicated database "a" does not exist on this node/,
	"a replica that lacks the database refuses $_")
  foreach q{ALTER DATABASE a SET work_mem = '5MB'}, q{ALTER ROLE app IN DATABASE a SET work_mem = '5MB'},
  'GRANT CREATE ON DATABASE postgres, a TO app', q{COMMENT ON DATABASE a IS 'a'};

# While a node copies a database, that is there without the extension.
$follower->sql("$local CREATE DATABASE a TEMPLATE template0", timeout => 120);
$leader->sql('CREATE TABLE p (id int) PARTITION BY LIST (id); CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1)',
	dbname => 'a', timeout => 120);
my $detached = $leader->query('ALTER TABLE p DETACH PARTITION p1 CONCURRENTLY', dbname => 'a', timeout => 120);
ok($detached->{ok} && $detached->{stderr} eq '', 'a migration does not need the extension in the database of a replica')
  or diag($detached->{stderr});
$follower->sql("$local DROP DATABASE a WITH (FORCE)", timeout => 120);
$follower->sql("$local UPDATE pg_database SET datname = 'a' WHERE datname = 'lost'");
$cluster->all_show_in('postgres', 'SELECT count(*) FROM pg_db_role_setting', 0, 'and changes no other database instead');

my $reader = WaitingSession->new($follower, dbname => 'a');
$leader->sql('SET ROLE app; ALTER DATABASE a RENAME TO b', timeout => 120);
$reader->send('TABLE t');
is($reader->outcome, '57P01', 'a session on a follower does not go on reading a database that has lost its name');
$cluster->all_show_in('postgres', $LIST, 'b:app', 'its owner renames it');
$leader->sql('SET ROLE app; DROP DATABASE b; RESET ROLE; DROP ROLE app', timeout => 120);
$cluster->all_show_in('postgres', $LIST, '', 'and drops it');
ok($_->poll_query_until('postgres', 'SELECT count(*) = 3 FROM pg_database'), $_->name . ' removes it')
  foreach $cluster->nodes;

done_testing();
