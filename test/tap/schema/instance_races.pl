# Tier: long
# What other sessions and nodes can do while databases are adopted, altered and applied.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use Test::More;
use WaitingSession;

my $cluster = Instance->new(nodes => 2, conf => "fsync = off\nquorum.election_timeout = 20s");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $WRITABLE = 'SET default_transaction_read_only = off;';

sub run { my ($sql, $database) = @_; return $leader->sql($sql, dbname => $database, timeout => 180); }

sub await_true
{
	my ($node, $query) = @_;
	$node->poll_query_until('postgres', $query) or die "timed out waiting for: $query";
	return;
}

sub in_background
{
	my ($node, $database, @sql) = @_;
	return IPC::Run::start([ 'psql', '-Xq', '-d', $node->connstr($database), map { ('-c', $_) } @sql ],
		'<', '/dev/null', '>', '/dev/null', '2>', '/dev/null');
}

# Runs the statements, and then sleeps until wake() is called.
sub hold
{
	my ($node, $database, @sql) = @_;
	my $process = in_background($node, $database, @sql, 'SELECT pg_sleep(600)');
	await_true($node, q{SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'});
	return $process;
}

sub wake
{
	my ($node, $process) = @_;
	$node->sql(q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'});
	$process->finish;
	return;
}

sub await_wait
{
	my ($event) = @_;
	await_true($leader, "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = '$event'");
	return;
}

# ---- adoption ----

run('CREATE ROLE app LOGIN CREATEDB; CREATE DATABASE app OWNER app; CREATE DATABASE planted OWNER app');
run('CREATE TABLE t (id int PRIMARY KEY)', 'app');
my $imitations = run(q{SELECT string_agg(format('CREATE TABLE %s AS SELECT 1 AS x', oid::regclass), ';')
	FROM pg_class WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'r'});
run("SET ROLE app; CREATE SCHEMA quorum; $imitations", 'planted');
$follower->sql("$WRITABLE CREATE DATABASE app");

# The adoption has examined the follower when it comes to wait for this schema.
my $delay = hold($leader, 'app', 'BEGIN', 'CREATE SCHEMA quorum');
my $caller = in_background($leader, 'postgres', 'SELECT quorum.replicate_instance()');
await_wait('transactionid');
is(run(q{SELECT count(*) FROM pg_shseclabel WHERE label ~ '^tag'}), 0, 'a database has no tag before it has the extension');
$follower->sql("$WRITABLE CREATE TABLE mine AS SELECT 7 AS id", dbname => 'app');
my $open = Instance::session($leader, 'app');
$open->query_safe('BEGIN');
wake($leader, $delay);
await_wait('virtualxid');
$cluster->wait_applied;

is($follower->sql(q{SELECT datallowconn FROM pg_database WHERE datname ~ '^pg_quorum_replaced_'}), 'f',
	'a replaced database is closed');
$leader->refuses('GRANT during an adoption', 'GRANT TEMP ON DATABASE app TO app', '55006', qr/being adopted/);
$leader->refuses('an admission during an adoption', q{SELECT quorum.request_membership('x', 'host=127.0.0.1 port=} . $follower->port . q{', '1')},
	'55000', qr/not finished adopting database "app"/);
$leader->backup('during');
$open->quit;
$caller->finish;
$cluster->wait_applied;
await_true($follower, q{SELECT count(*) = 0 FROM pg_database WHERE datname ~ '^pg_quorum_'});
is($follower->sql('SELECT id FROM mine', dbname => 'app_local'), 7, 'a database that was written after its examination is kept');
is($follower->sql(q{SELECT count(*) FROM pg_database WHERE datname ~ '_local'}), 1, 'an empty one is dropped');
is(join(' ', Instance::databases($leader)), 'app postgres template1', 'a database with its own schema "quorum" stays local');

my $copy = QuorumNode->new('copy');
$copy->init_from_backup($leader, 'during');
$copy->{peer_address} = '127.0.0.1';
$copy->start;
$copy->refuses('a backup from during an adoption',
	"SELECT quorum.join_cluster('copy', '" . $copy->peer_conninfo . "', '" . $leader->peer_conninfo(user => 'quorum_operator') . "')",
	'55000', qr/while database "app" was being adopted/);
$copy->stop;

# ---- statements ----

is(run('CREATE TABLE t AS SELECT 1 AS id; GRANT SELECT ON t TO app; TABLE t', 'planted'), 1, 'that schema is not read');
$leader->refuses('a reserved name', $_, '42939', qr/reserved/)
  foreach 'CREATE DATABASE pg_quorum_dropped_1', 'ALTER DATABASE app RENAME TO pg_quorum_replaced_1';
$leader->refuses('locking the peers out', 'REVOKE CONNECT ON DATABASE app FROM PUBLIC, quorum_peer, quorum_admin', '55006', qr/lock out/);

my $setter = Instance::session($leader, 'postgres');
$setter->query_safe(q{BEGIN; ALTER DATABASE app SET work_mem = '9MB'});
is($leader->query(q{SET lock_timeout = 200; ALTER DATABASE app RENAME TO x}, dbname => 'template1')->{sqlstate}, '55P03',
	'a rename waits for a transaction that has named the database');
$setter->query_safe('COMMIT');
$setter->quit;
$cluster->all_show_in('app', 'SHOW work_mem', '9MB', 'whose setting reaches the right database');

# ---- database workers ----

my $WORKER = q{FROM pg_stat_activity WHERE datname = 'app' AND backend_type = 'quorum database worker'};
run('INSERT INTO t VALUES (1)', 'app');
$cluster->wait_applied;
my $pid = $follower->sql("SELECT pid $WORKER") or die 'no database worker';
$follower->query("$WRITABLE ALTER DATABASE app SET TABLESPACE $_") foreach qw(missing pg_global pg_default);
run('INSERT INTO t VALUES (2)', 'app');
$cluster->wait_applied;
is($follower->sql("SELECT pid $WORKER"), $pid, 'a move that does not happen ends no worker');

# A move holds the lock on the database while it waits for a session to leave.
$follower->sql("$WRITABLE SET allow_in_place_tablespaces = on; CREATE TABLESPACE here LOCATION ''");
my $reader = hold($follower, 'app');
my $mover = in_background($follower, 'postgres', $WRITABLE, 'ALTER DATABASE app SET TABLESPACE here');
await_true($follower, "SELECT count(*) = 0 $WORKER");
my $log_start = -s $follower->logfile;
run('INSERT INTO t VALUES (3)', 'app');
$cluster->wait_applied;
$mover->finish;
wake($follower, $reader);
like(PostgreSQL::Test::Utils::slurp_file($follower->logfile, $log_start), qr/its transaction stood in the way/,
	'a session that keeps a database worker from connecting gives way');

# A move copies the files before it commits.
$follower->sql("$WRITABLE SET quorum.ddl = 'local'; CREATE DATABASE own TEMPLATE template0");
is($follower->query("$WRITABLE ALTER DATABASE app SET TABLESPACE $_", dbname => 'own')->{sqlstate} // '', '',
	"a session in a local database can move a replicated one to $_") foreach qw(here pg_default);
$follower->sql("$WRITABLE SET quorum.ddl = 'local'; DROP DATABASE own");

# ---- a follower's session, whose database gives its name to another one ----

my $pooled = WaitingSession->new($follower, dbname => 'app');
$pooled->run('SET quorum.read_consistency = local');
run('ALTER DATABASE app RENAME TO retired; CREATE DATABASE app', 'postgres');
$cluster->switch_over($follower);
$pooled->send('INSERT INTO t VALUES (4)');
is($pooled->outcome, '57P01', 'after a switchover, it does not write to the former database');
$cluster->assert_same_databases;

done_testing();
