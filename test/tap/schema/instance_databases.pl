# Tier: extra
# quorum.replicate_instance() and the database commands, also with crashes and a node that is down.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use PostgreSQL::Test::Utils;
use POSIX ();
use Test::More;
use Time::HiRes ();
use WaitingSession;

my $cluster = Instance->new(database => 0, conf => "fsync = off\nquorum.election_timeout = 3s");
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->followers;

my $WRITABLE = 'SET default_transaction_read_only = off;';
my $LOCAL = "$WRITABLE SET quorum.ddl = 'local';";
my $PROPERTIES = q{SELECT datname, datdba::regrole, encoding, datcollate, datistemplate, datallowconn, datconnlimit,
	(SELECT array_agg(a::text ORDER BY a::text) FROM unnest(datacl) AS a), shobj_description(d.oid, 'pg_database'),
	(SELECT array_agg(setconfig::text ORDER BY setconfig::text) FROM pg_db_role_setting WHERE setdatabase = d.oid), label
	FROM pg_database AS d JOIN pg_shseclabel ON objoid = d.oid AND provider = 'pg_quorum_cluster'
	WHERE label !~ 'dropped' ORDER BY 1};

sub run { my ($sql, $database) = @_; return $leader->sql($sql, dbname => $database, timeout => 180); }
sub has_database { my ($node, $name) = @_; return $node->sql("SELECT count(*) FROM pg_database WHERE datname = '$name'"); }

sub find_roles
{
	$leader = $cluster->wait_for_leader;
	($follower, $other) = $cluster->followers;
	return;
}

# No database is half done, and each directory belongs to one.
sub wait_for_upkeep
{
	my $left = q{SELECT string_agg(what, ', ') FROM (
		SELECT label FROM pg_shseclabel WHERE provider = 'pg_quorum' AND classoid = 'pg_database'::regclass
		UNION ALL SELECT datname FROM pg_database WHERE datname ~ '^pg_quorum_'
		UNION ALL SELECT pg_ls_dir('pg_quorum/databases')
		UNION ALL (SELECT pg_ls_dir('base') EXCEPT SELECT oid::text FROM pg_database EXCEPT SELECT 'pgsql_tmp')) AS t (what)};
	foreach my $node (@_)
	{
		QuorumCluster::wait_until('the upkeep of ' . $node->name, sub { $node->sql($left) eq '' }, 90, sub { $node->sql($left) });
	}
	return;
}

sub assert_equal
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	wait_for_upkeep($cluster->awake_nodes);
	$cluster->all_show_in('postgres', $PROPERTIES, run($PROPERTIES), "$name: all nodes list the same databases");
	$cluster->assert_same_databases("$name: with the same rows");
	return;
}

sub in_background
{
	my ($node, $database, $sql) = @_;
	return IPC::Run::start([ 'psql', '-Xq', '-d', $node->connstr($database), map { ('-c', $_) } @$sql ],
		'<', '/dev/null', '>', '/dev/null', '2>', '/dev/null');
}

sub await_true
{
	my ($node, $query) = @_;
	$node->poll_query_until('postgres', $query) or die "timed out waiting for: $query";
	return;
}

# A session that stays until it is terminated.
sub occupy
{
	my ($node, $database) = @_;
	my $process = in_background($node, $database, ['SELECT pg_sleep(600)']);
	await_true($node, "SELECT count(*) = 1 FROM pg_stat_activity WHERE datname = '$database' AND wait_event = 'PgSleep'");
	return $process;
}

# ---- adoption ----

run(q{CREATE ROLE app LOGIN CREATEDB; CREATE ROLE nobody LOGIN; CREATE TABLE home AS SELECT 1 AS id;
	CREATE DATABASE latin OWNER app TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C' CONNECTION LIMIT 40;
	ALTER DATABASE latin SET work_mem = '7MB'; COMMENT ON DATABASE latin IS 'old';
	CREATE DATABASE twice; CREATE DATABASE unfit; CREATE DATABASE closed ALLOW_CONNECTIONS false});
run('SET ROLE app; CREATE TABLE t (id serial PRIMARY KEY, v text); INSERT INTO t (v) VALUES (chr(228))', 'latin');
run('CREATE TABLE t AS SELECT 1 AS id', 'twice');
run(q{CREATE FUNCTION f() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END';
	CREATE EVENT TRIGGER e ON sql_drop EXECUTE FUNCTION f(); ALTER EVENT TRIGGER e ENABLE ALWAYS}, 'unfit');
$follower->sql("$WRITABLE CREATE DATABASE twice; CREATE DATABASE unfit; COMMENT ON DATABASE unfit IS 'mine'");
$follower->sql("$WRITABLE CREATE TABLE t AS SELECT 2 AS id", dbname => 'twice');

$follower->refuses('a follower cannot begin', 'SELECT quorum.replicate_instance()', '25006', qr/leader|primary/);
$leader->refuses('nor a transaction block', 'BEGIN; SELECT quorum.replicate_instance()', '25001', qr/transaction block/);
my $result = $leader->query('SELECT database, replicated FROM quorum.replicate_instance()', timeout => 300);
is($result->{rows}, "postgres|t\nclosed|f\nlatin|t\ntemplate1|t\ntwice|f\nunfit|f", 'the result lists each database')
  or BAIL_OUT($result->{stderr});
like($result->{stderr}, qr/"twice" stays local: database "twice" of node "\w+" is not empty/, 'another copy is named');
like($result->{stderr}, qr/"unfit" stays local: event trigger "e"/, 'so is an obstacle');
assert_equal('after the adoption');
$cluster->all_show_in('latin', 'SELECT ascii(v), current_setting($$work_mem$$) FROM t', '228|7MB', 'rows and settings have arrived');
is($follower->sql('SELECT id FROM t', dbname => 'twice'), 2, 'the other copy is untouched');
is($follower->sql(q{SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = 'unfit'}), 'mine',
	'a failed adoption gives a node its own database back');
is(has_database($other, 'unfit'), 0, 'and leaves none where there was none');
is(run(q{SELECT count(*) FROM pg_extension WHERE extname = 'pg_quorum'}, 'unfit'), 0, 'the source is as before');

run('DROP DATABASE unfit; DROP DATABASE closed');
is(run('SELECT bool_and(replicated) FROM quorum.replicate_instance(overwrite => true)'), 't', 'a second call can overwrite');
$cluster->all_show_in('twice', 'SELECT id FROM t', 1, 'the copy is replaced');
is($follower->sql('SELECT id FROM t', dbname => 'twice_local'), 2, 'and kept under another name');
$follower->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; DROP DATABASE twice_local});

# ---- CREATE DATABASE ----

my $odd = q{"it's; a ""name"" \\"};
run('CREATE TABLE seed (id serial PRIMARY KEY); INSERT INTO seed DEFAULT VALUES', 'template1');
run("SET ROLE app; CREATE DATABASE a; CREATE DATABASE $odd STRATEGY file_copy", 'twice');
run("DROP DATABASE $odd");
run(q{SET ROLE app; CREATE DATABASE zero TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C' CONNECTION LIMIT 30});
run('SET ROLE app; CREATE TABLE z AS SELECT 5 AS id', 'zero');
$cluster->all_show_in('zero', 'SELECT id FROM z', 5, 'a copy of template0 is writable at once');
run('INSERT INTO seed DEFAULT VALUES', 'a');
my $reader = occupy($follower, 'a');
run('CREATE DATABASE b TEMPLATE a', 'a');
$reader->finish;
$cluster->all_show_in('b', 'SELECT sum(id) FROM seed', 3, 'the current database can be the template, and a reader elsewhere yields');

# That reader may take a while to exit: here a second, of the five that PostgreSQL allows.
$reader = occupy($follower, 'a');
my $reader_pid = $follower->sql(q{SELECT pid FROM pg_stat_activity WHERE datname = 'a' AND wait_event = 'PgSleep'});
my $log_offset = -s $follower->logfile;
my $creator = WaitingSession->new($leader);
kill('STOP', $reader_pid);
$creator->send('CREATE DATABASE slow TEMPLATE a');
QuorumCluster::wait_until('SIGTERM to be pending',
	sub { slurp_file("/proc/$reader_pid/status") =~ /^ShdPnd:.*(\w{4})$/m && hex($1) & (1 << (POSIX::SIGTERM() - 1)) });
sleep 1;
kill('CONT', $reader_pid);
is($creator->outcome, '00000', 'a reader that is slow to exit does not prevent the copy');
$_->finish foreach $creator, $reader;
$cluster->wait_applied;
unlike(slurp_file($follower->logfile, $log_offset), qr/is being accessed by other users/, 'and causes no error on its node');
run('DROP DATABASE slow');

$leader->refuses('no privilege', 'SET ROLE nobody; CREATE DATABASE x', '42501', qr/permission denied/);
$leader->refuses('a foreign template', 'SET ROLE app; CREATE DATABASE x TEMPLATE twice', '42501', qr/permission denied to copy/);
$leader->refuses('a name in use', 'CREATE DATABASE a', '42P04', qr/already exists/);
$leader->refuses('a missing template', 'CREATE DATABASE x TEMPLATE missing', '3D000', qr/does not exist/);
$leader->refuses('the home database as template', 'CREATE DATABASE x TEMPLATE postgres', '55006', qr/workers of pg_quorum/);
$leader->refuses('a transaction block', 'BEGIN; CREATE DATABASE x', '25001', qr/transaction block/);
is($follower->sqlstate("$WRITABLE $_"), '25006', "a follower refuses $_")
  foreach 'CREATE DATABASE x', 'DROP DATABASE a', 'ALTER DATABASE a RENAME TO x', 'ALTER DATABASE a SET work_mem = 100';

run(q{SET allow_in_place_tablespaces = on; CREATE TABLESPACE here LOCATION ''});
$leader->refuses('a replica that lacks the tablespace', 'CREATE DATABASE x TABLESPACE here', '42704', qr/cannot apply/);
wait_for_upkeep($leader);
is($leader->sqlstate('DROP TABLESPACE here'), '', 'the refused copy leaves no files');

$_->sql("$LOCAL CREATE DATABASE own") foreach $leader, $follower;
is($follower->sql('INSERT INTO seed VALUES (77); SELECT count(*), (SELECT count(*) FROM pg_extension) FROM seed', dbname => 'own'),
	'2|1', 'a local copy of template1 is an ordinary database');
$leader->refuses('a local template', 'CREATE DATABASE x TEMPLATE own', '0A000', qr/not replicated/);
is($leader->query($_, dbname => 'own')->{sqlstate}, '0A000', "a local database cannot send $_")
  foreach 'CREATE DATABASE x', 'DROP DATABASE b', 'ALTER DATABASE b RENAME TO x';
$leader->refuses('a GRANT on both kinds', 'GRANT TEMP ON DATABASE a, own TO app', '0A000', qr/replicated and local/);
$leader->refuses('a local DROP', "$LOCAL DROP DATABASE a", '0A000', qr/quorum.ddl/);
run('DROP DATABASE own; CREATE DATABASE own');
$cluster->wait_applied;
is($follower->sql('SELECT max(id) FROM seed', dbname => 'own_local'), 77, 'a local database gives up its name');

# ---- ALTER DATABASE ----

run(q{SET ROLE app; ALTER DATABASE a RENAME TO c; ALTER DATABASE c SET work_mem = '9MB'; COMMENT ON DATABASE c IS 'new';
	REVOKE CONNECT ON DATABASE c, zero FROM PUBLIC; RESET ROLE; ALTER ROLE app IN DATABASE c SET jit = off;
	ALTER DATABASE b OWNER TO nobody; ALTER DATABASE own CONNECTION LIMIT 9 IS_TEMPLATE true;
	BEGIN; ALTER DATABASE b RENAME TO x; ROLLBACK;
	BEGIN; ALTER DATABASE b RENAME TO d; GRANT CREATE ON DATABASE d, postgres TO app; COMMIT}, 'twice');
run('ALTER DATABASE own ALLOW_CONNECTIONS false; CREATE DATABASE e TEMPLATE own');
$cluster->all_show_in('postgres', q{SELECT datallowconn FROM pg_database WHERE datname = 'own'}, 'f', 'a template can be closed');
run('ALTER DATABASE own ALLOW_CONNECTIONS true; ALTER EXTENSION pg_quorum UPDATE');
$cluster->all_show_in('c', 'SHOW work_mem', '9MB', 'a renamed database has its setting');
assert_equal('after ALTER DATABASE');
is($leader->query($_, dbname => 'c')->{sqlstate}, '55006', "refused: $_")
  foreach 'ALTER DATABASE postgres RENAME TO x', 'DROP DATABASE postgres WITH (FORCE)', 'DROP DATABASE c';
$leader->refuses('a direct update', q{UPDATE pg_database SET datname = 'x' WHERE datname = 'own'}, '0A000', qr/catalog/);

# ---- DROP DATABASE ----

$leader->refuses('another owner', 'SET ROLE app; DROP DATABASE d', '42501', qr/must be owner/);
$leader->refuses('a template', 'DROP DATABASE own', '42809', qr/template/);
$leader->refuses('a missing database', 'DROP DATABASE x', '3D000', qr/does not exist/);
is($leader->sqlstate('DROP DATABASE IF EXISTS x'), '', 'IF EXISTS');
my @users = map { occupy($_, 'c') } $leader, $follower;
$leader->refuses('a database in use', 'DROP DATABASE c', '55006', qr/being accessed/);
$leader->refuses('FORCE against a superuser', 'SET ROLE app; DROP DATABASE c WITH (FORCE)', '42501', qr/terminate/);
push @users, map { in_background($leader, 'c', [q{DO 'BEGIN LOOP INSERT INTO seed DEFAULT VALUES; COMMIT; END LOOP; END'}]) } 1 .. 3;
$leader->poll_query_until('c', 'SELECT count(*) > 30 FROM seed') or die 'the writers do not write';
run('DROP DATABASE c WITH (FORCE); CREATE DATABASE c');
$_->finish foreach @users;
$cluster->all_show_in('c', 'SELECT count(*) FROM seed', 1, 'FORCE ends writers and readers, and the name is free at once');
run('DROP DATABASE d; DROP ROLE nobody');
assert_equal('after DROP DATABASE');

# ---- a node is down ----

$other->stop('immediate');
run('CREATE DATABASE f TEMPLATE template0');
run('CREATE TABLE t AS SELECT 1 AS id', 'f');
run('CREATE DATABASE g TEMPLATE f');
run('INSERT INTO t VALUES (2)', 'f');
run('INSERT INTO t VALUES (10); ALTER DATABASE f RENAME TO h; DROP DATABASE e; CREATE DATABASE f TEMPLATE h; DROP DATABASE h', 'g');
$other->start;
assert_equal('after an absence');
is($other->sql('SELECT sum(id) FROM t', dbname => $_->[0]), $_->[1], "$_->[0] was copied at the right moment")
  foreach [ 'f', 3 ], [ 'g', 11 ];

# ---- crashes ----

# A failed CREATE DATABASE removes its directory, but does not flush the WAL record of that.
my $unreadable = $leader->data_dir . '/' . run(q{SELECT pg_relation_filepath('t')}, 'g');
run('CHECKPOINT');
$leader->stop_walwriter;
chmod(0, $unreadable) or die "chmod: $!";
$leader->refuses('a template that cannot be read', 'CREATE DATABASE x TEMPLATE g', '42501', qr/could not open file/);
chmod(0600, $unreadable) or die "chmod: $!";
QuorumCluster::wait_until('the upkeep', sub { !(() = glob($leader->data_dir . '/pg_quorum/databases/*')) });
my $crashed = $leader;
$crashed->kill9(all => 1);
$crashed->start;
find_roles();
assert_equal('after a failed CREATE DATABASE and a crash');

my $seed = $ENV{SEED} // int(rand(1e9));
note("SEED=$seed");
srand($seed);
foreach my $round (1 .. 6)
{
	my @commands = map {
		("CREATE DATABASE r${round}_$_" . ($_ % 2 ? ' TEMPLATE template0' : ''),
			"ALTER DATABASE r${round}_$_ RENAME TO s${round}_$_", $_ > 1 ? "DROP DATABASE s${round}_$_" : ())
	} 1 .. 5;
	my $client = in_background($leader, $round % 3 ? 'postgres' : 'g', \@commands);
	my $victim = $round % 2 ? $leader : $follower;
	Time::HiRes::sleep(rand(3));    # chooses the moment of the crash
	$victim->kill9(all => 1);
	$victim->start;
	$client->finish;
	find_roles();
}
assert_equal('after crashes');
run('CREATE TABLE after_crash AS SELECT 1 AS id', $_) foreach grep { /^[rs]\d/ } Instance::databases($leader);
assert_equal('each surviving database is writable');

# ---- an adoption is interrupted ----

run("$LOCAL CREATE DATABASE late TEMPLATE template0");
run('CREATE TABLE t AS SELECT 1 AS id', 'late');
my $source = $leader;
my $blocker = in_background($leader, 'late', [ 'BEGIN', 'SELECT pg_sleep(600)' ]);
await_true($leader, q{SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'});

sub begin_adoption
{
	my $process = in_background($leader, 'postgres', ['SELECT quorum.replicate_instance()']);
	await_true($leader, q{SELECT count(*) = 1 FROM pg_stat_activity WHERE datname = 'late' AND wait_event = 'virtualxid'});
	return $process;
}

my $caller = begin_adoption();
$cluster->wait_applied;
is($follower->query("$WRITABLE CREATE TABLE u ()", dbname => 'late')->{sqlstate}, '25006', 'an empty copy takes no writes');
like($follower->query("$WRITABLE UPDATE pg_database SET datconnlimit = 5 WHERE datname = 'latin'", dbname => 'late')->{stderr},
	qr/25006: database "late" does not accept writes yet/, 'nor changes of shared catalogs, with the same error');
run(q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query = 'SELECT quorum.replicate_instance()'});
$caller->finish;
wait_for_upkeep($cluster->nodes);
is(has_database($follower, 'late'), 0, 'a canceled adoption is undone');

$caller = begin_adoption();
is($leader->query('INSERT INTO t VALUES (2)', dbname => 'late')->{sqlstate}, '', 'the source serves during its adoption');
$leader->kill9(all => 1);
$_->finish foreach $blocker, $caller;
$cluster->wait_for_leader(not => $source);
$source->start;
find_roles();
await_true($leader, q{SELECT count(*) = 0 FROM pg_database WHERE datname = 'late'});
assert_equal('after a failover during an adoption');
$cluster->switch_over($source);
find_roles();
run('SELECT quorum.replicate_instance()');
$cluster->all_show_in('late', 'SELECT sum(id) FROM t', 3, 'the next call adopts the database');

# ---- leaving ----

# The node is still deleting a dropped database, for which it needs a checkpoint.
run('CREATE DATABASE brief');
$cluster->wait_applied;
wait_for_upkeep($other);
my $checkpointer = $other->sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'});
kill('STOP', $checkpointer);
END { kill('CONT', $checkpointer) if $checkpointer; }
run('DROP DATABASE brief');
await_true($other, q{SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event ~ '^Checkpoint(Start|Done)'});
my $leaver = WaitingSession->new($other);
my $leaver_pid = $leaver->backend_pid;
$leaver->send('SELECT quorum.leave_cluster()');
await_true($other, "SELECT count(*) > 0 FROM pg_locks WHERE pid = $leaver_pid AND NOT granted");
kill('CONT', $checkpointer);
is($leaver->outcome(120), '00000', 'a node leaves while it deletes a dropped database');
$leaver->finish;
wait_for_upkeep($other);
is($other->sql(q{SELECT count(*) FROM pg_shseclabel WHERE classoid = 'pg_database'::regclass}), 0, 'a node that has left has no tags');
is($other->sql('INSERT INTO t VALUES (4); CREATE DATABASE alone; DROP DATABASE f; SELECT sum(id) FROM t', dbname => 'late'), 7,
	'and its databases are ordinary ones');
$other->stop;

done_testing();
