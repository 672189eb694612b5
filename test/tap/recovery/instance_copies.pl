# Tier: extra
# A node of a replicated instance copies all databases and the roles by itself: when the log has gone, after a crash in the
# middle of that, on request, past an entry that fails, and when it joins by rows.
use strict;
use warnings;
use lib 'test/lib';
use Filler;
use Instance;
use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

my $conf = <<'CONF';
max_worker_processes = 16
quorum.check_interval = 0
quorum.election_timeout = 3s
quorum.log_keep_size = '16MB'
quorum.log_retention_size = '32MB'
quorum.copy_lock_timeout = '2min'
max_prepared_transactions = 2
CONF
FinalChecks::expect_automatic_resync();
my $cluster = Instance->new(conf => $conf);
my $leader = $cluster->wait_for_leader;
my ($replica, $other) = $cluster->followers;
my $local = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

sub in { my ($node, $database, $sql) = @_; return $node->sql($sql, dbname => $database, timeout => 120); }
sub write_in { return in($cluster->wait_for_leader, @_); }

sub create_database
{
	my ($name, $options) = @_;
	write_in('postgres', "CREATE DATABASE $name " . ($options // ''));
	write_in($name, "CREATE TABLE t (id serial PRIMARY KEY, v text); INSERT INTO t (v) SELECT '$name' FROM generate_series(1, 100);"
		. 'CREATE TABLE events (n int)');
	return;
}

sub wait_for
{
	my ($what, $node, $query) = @_;
	return QuorumCluster::wait_until($what, sub { $node->query($query)->{rows} eq 't' }, 180,
		sub { $node->status(q{concat_ws(': ', last_error, resync_status)}) });
}

# The copy writes to that table.  A prepared transaction outlasts a crash, and the lock watcher cannot abort it.
sub block_copy { return in($replica, $_[0], q{BEGIN; LOCK TABLE quorum.table_health IN SHARE MODE; PREPARE TRANSACTION 'block'}); }
sub unblock_copy { return in($replica, $_[0], q{SET default_transaction_read_only = off; ROLLBACK PREPARED 'block'}); }

sub wait_for_blocked_copy
{
	my ($database) = @_;
	return wait_for("the copy to wait in $database", $replica, "SELECT count(*) = 1 FROM pg_locks JOIN pg_database AS d ON d.oid = database"
		. " WHERE NOT granted AND mode = 'RowExclusiveLock' AND datname = '$database'");
}

sub wait_for_donors
{
	return wait_for('healthy nodes', $replica, 'SELECT bool_and(trouble IS NULL AND role IS NOT NULL) FROM quorum.nodes');
}

sub start_resync
{
	my ($errors, $arguments) = @_;
	wait_for_donors();
	return IPC::Run::start([ 'psql', '-XAtq', '-d', $replica->connstr('postgres'), '-c', 'SELECT quorum.resync(' . ($arguments // '') . ')' ],
		'<', '/dev/null', '>', '/dev/null', '2>', $errors, IPC::Run::timeout(QuorumCluster::time_limit(180)));
}

sub assert_equal
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->assert_same_databases("$name: the same databases and rows");
	my $shared = q{SELECT rolname, rolsuper, rolcanlogin FROM pg_roles ORDER BY 1;
		SELECT datname, encoding, pg_get_userbyid(datdba), datistemplate, datallowconn, datconnlimit, split_part(label, ' ', 2),
			(SELECT setconfig FROM pg_db_role_setting WHERE setdatabase = d.oid)
		FROM pg_database AS d JOIN pg_shseclabel ON objoid = d.oid
		WHERE provider = 'pg_quorum_cluster' AND label NOT LIKE '% dropped' ORDER BY 1};
	return $cluster->all_show_in('postgres', $shared, in($leader, 'postgres', $shared), "$name: the same roles, tags and properties");
}

# The table has no key, so an entry that is applied twice would show.
my $script = "$PostgreSQL::Test::Utils::tmp_check/events.$$.sql";
append_to_file($script, "INSERT INTO events VALUES (1);\n");

sub start_load
{
	return map {
		IPC::Run::start([ 'pgbench', '-n', '-c', 2, '-R', 100, '-T', 400, '-f', $script, $leader->load_connstr($_) ],
			'<', '/dev/null', '>', '/dev/null', '2>', '/dev/null')
	} @_;
}

write_in('postgres', 'CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE events (n int); CREATE ROLE leaver; CREATE ROLE demoted SUPERUSER');
is(write_in('postgres', 'SELECT bool_and(replicated) FROM quorum.replicate_instance()'), 't', 'the instance is replicated');
create_database($_) foreach qw(early late x y gone reborn);
write_in('early', 'CREATE TABLE owned (); ALTER TABLE owned OWNER TO leaver; CREATE TABLE of_demoted (); ALTER TABLE of_demoted OWNER TO demoted');
$cluster->wait_applied;
in($replica, 'postgres', "$local CREATE DATABASE $_ TEMPLATE template0") foreach qw(born mine);
in($replica, 'born', 'SET default_transaction_read_only = off; CREATE TABLE precious AS SELECT 42');

# ---- down while databases change and the log is compacted; then a crash in the middle of the copy ----

block_copy('late');
my $stopped_at = $cluster->wait_applied;
$replica->stop;
write_in('postgres', $_) foreach 'DROP DATABASE gone', 'DROP DATABASE reborn', 'ALTER DATABASE x RENAME TO z',
  'ALTER DATABASE y RENAME TO x', 'ALTER DATABASE z RENAME TO y', 'ALTER ROLE demoted NOSUPERUSER';
write_in('early', 'CREATE ROLE newcomer LOGIN; DROP TABLE owned; DROP ROLE leaver; ALTER TABLE t OWNER TO newcomer');
create_database('reborn');
create_database('born', q{TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C' OWNER newcomer CONNECTION LIMIT 50});
write_in('born', q{ALTER DATABASE born SET work_mem = '5MB'; SELECT lo_from_bytea(4711, 'large')});
write_in('x', 'DELETE FROM t WHERE id = 7');
system_or_bail('pgbench', '-n', '-c', 16, '-t', 320, '-f', $script, $leader->connstr('x'));
QuorumCluster::wait_until('the log to be compacted', sub {
	write_in('y', 'UPDATE t SET v = ' . Filler::uncompressed('repeat(md5(random()::text), 3000)') . ' WHERE id <= 40');
	return !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $stopped_at + 1 } $leader, $other;
}, 120);

my $log_start = -s $replica->logfile;
$replica->start;
wait_for_blocked_copy('late');
foreach my $moment ('during the copy', 'after a crash')
{
	# A session that has begun before the node knew the write mode is terminated.
	like($replica->query(q{SET quorum.read_consistency = 'local'; SELECT FROM t}, dbname => $_)->{stderr},
		qr/25006: cannot use "t"|not the cluster's writer any more/, "$moment, $_ serves nothing") foreach qw(early x postgres);
	last if $moment ne 'during the copy';
	$replica->kill9(all => 1);
	$replica->start;
}
wait_for_blocked_copy('late');
unblock_copy('late');
assert_equal('after an absence and a crash');
my $log = slurp_file($replica->logfile, $log_start);
like($log, qr/resync $_/, "the log says: $_") foreach 'drops database "gone"', 'drops database "reborn"', 'creates database "reborn"',
  'renames database "x" to "y"', 'dropped role leaver';
like($log, qr/(?:copied \d+ replicated tables of database "early".*){2}/s, 'the copy has started again');
like($log, qr/table public.t: 99 rows kept, 0 copied, 1 deleted/, 'equal rows are kept');
is(in($replica, 'born_local', 'TABLE precious') . in($replica, 'mine', 'SELECT 1'), '421', 'local databases are kept');
is(in($replica, 'born', q{SELECT convert_from(lo_get(4711), 'LATIN1')}), 'large', 'large objects are copied');
is(in($replica, 'early', q{SELECT tableowner FROM pg_tables WHERE tablename = 'of_demoted'}), 'demoted', 'a former superuser keeps its table');
wait_for('the dropped databases to be removed', $replica, q{SELECT count(*) = 0 FROM pg_database WHERE datname ~ '^pg_quorum'});

# ---- on request: what the donor does meanwhile must not show in the databases that come later ----

my @load = start_load(qw(late x postgres));
block_copy('early');
my $errors = '';
my $resync = start_resync(\$errors);
wait_for_blocked_copy('early');
is(join('', map { $_->sql(q{SELECT datname FROM pg_stat_activity WHERE query ~ '^sending the replicated' ORDER BY 1}) } $leader, $other),
	"early\npostgres", 'the donor has two sessions');
write_in('late', $_) foreach 'CREATE ROLE meanwhile', 'ALTER TABLE t OWNER TO meanwhile', q{UPDATE t SET v = 'new'}, 'DELETE FROM t WHERE id > 50',
  'ALTER TABLE t ALTER id TYPE bigint', 'TRUNCATE events';
write_in('postgres', 'ALTER ROLE meanwhile RENAME TO renamed');
create_database('during');
$cluster->wait_applied($leader, $other);
in($_, 'late', 'SET default_transaction_read_only = off; VACUUM') foreach $leader, $other;
unblock_copy('early');
$resync->finish;
is($errors, '', 'quorum.resync() succeeds under load');
$cluster->kill_load(@load);
assert_equal('after quorum.resync()');

like($leader->query(q{BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET LOCAL ROLE newcomer; SET TRANSACTION SNAPSHOT 'pg_quorum-2-1'},
	dbname => 'x')->{stderr}, qr/42501/, 'only a peer may import the snapshot of a copy');

# ---- a database that admits nobody, and hides its catalogs ----

write_in('late', 'REVOKE SELECT ON pg_roles, pg_database, pg_class, pg_trigger, pg_depend, pg_seclabel, pg_extension FROM PUBLIC');
write_in('postgres', 'ALTER DATABASE late CONNECTION LIMIT 0 ALLOW_CONNECTIONS false');
$cluster->wait_applied;
start_resync(\$errors)->finish;
is($errors, '', 'quorum.resync() copies a closed database');
is($replica->sql(q{SELECT datallowconn, datconnlimit FROM pg_database WHERE datname = 'late'}), 'f|0', 'which stays closed');

sub enter
{
	my ($database, $user, $name, $query) = @_;
	my (undef, $error) = run_command([ 'psql', '-XAtq', '-d', $leader->connstr($database) . " user=$user application_name='$name'",
		'-c', $query // 'SELECT FROM pg_roles' ]);
	return $error;
}
is(enter('late', 'quorum_link', 'pg_quorum test'), '', "the peer role's own sessions get in");

# The server removes this file whenever it changes the pg_class row of a catalog, as autovacuum does.
unlink($leader->data_dir . '/global/pg_internal.init');
is(enter('late', 'quorum_link', 'pg_quorum test'), '', 'also before the indexes of shared catalogs are cached');
like(enter(@$_), qr/not currently accepting connections/, "but not @$_")
  foreach [ 'late', 'newcomer', 'pg_quorum test' ], [ 'late', 'quorum_link', 'other' ], [ 'template0', 'quorum_link', 'pg_quorum test' ];
like(enter('late', 'quorum_link', 'pg_quorum test', 'TABLE pg_authid'), qr/permission denied/, 'they read only what was public');
write_in('postgres', 'ALTER DATABASE late CONNECTION LIMIT -1 ALLOW_CONNECTIONS true');
like(enter('late', 'newcomer', 'pg_quorum test'), qr/permission denied for view pg_roles/, 'and other roles not even that');
assert_equal('after that resync');

# ---- an error in the copy of another database ----

my $set_lock_timeout = sub { $replica->sql("ALTER SYSTEM SET quorum.copy_lock_timeout = '$_[0]'; SELECT pg_reload_conf()") };
$set_lock_timeout->('1s');
block_copy('late');
start_resync(\$errors)->finish;
is(scalar(() = $errors =~ /See pg_locks/g), 1, 'the advice for an error in another database is given once') or diag($errors);
unblock_copy('late');
$set_lock_timeout->('2min');
write_in('late', 'INSERT INTO events VALUES (3)');    # the node applies this only after its next attempt
assert_equal('after the cause of the error has gone');

# ---- a local object that is in the way is found before the first change ----

write_in('late', 'CREATE TABLE doomed (n int)');
$cluster->wait_applied;
in($replica, 'late', "$local CREATE VIEW in_the_way AS TABLE doomed; SET session_replication_role = replica;"
	. q{UPDATE pg_attribute SET atttypid = 'oid'::regtype WHERE attrelid = 'doomed'::regclass AND attname = 'n'});
start_resync(\$errors)->finish;
like($errors, qr/database "late".*would drop local objects: .*in_the_way/, 'quorum.resync() is refused');
is(in($replica, 'late', q{SET quorum.read_consistency = 'local'; SELECT count(*) FROM in_the_way}), 0, 'and the node still serves');

# ---- a requested resync that is interrupted goes on by itself, although the node has the log ----

block_copy('late');
$resync = start_resync(\$errors, 'drop_local_objects => true');
wait_for_blocked_copy('late');
$replica->kill9(all => 1);
$resync->finish;
write_in('early', 'CREATE ROLE after_crash; INSERT INTO events VALUES (2)');
write_in('late', 'DROP TABLE doomed');
$replica->start;
wait_for_blocked_copy('late');
unblock_copy('late');
assert_equal('after an interrupted request');
is(in($replica, 'late', q{SELECT to_regclass('in_the_way')}), '', 'which may still drop local objects');

# ---- past an entry that fails in another database ----

in($replica, 'x', "$local SET session_replication_role = replica;"
	. q{UPDATE pg_attribute SET atttypid = 'varbit'::regtype, attcollation = 0 WHERE attrelid = 't'::regclass AND attname = 'v'});
$replica->sql(q{ALTER SYSTEM SET quorum.resync_after = '1s'; SELECT pg_reload_conf()});
$log_start = -s $replica->logfile;
write_in('x', q{INSERT INTO t (v) VALUES ('no bit string')});
assert_equal('after an automatic resync');
like(slurp_file($replica->logfile, $log_start), qr/stopped applying the log.*automatic resync is about to start/s, 'which followed a stop');

# ---- a rejoin takes back the databases that the node had ----

my $oids = q{SELECT oid FROM pg_database WHERE datname IN ('early', 'earlier', 'late', 'mine') ORDER BY 1};
my $old_oids = $replica->sql($oids);
$replica->stop;
write_in('postgres', $_) foreach "SELECT quorum.remove_node('" . $replica->name . "')",
  'ALTER DATABASE early RENAME TO earlier', 'DROP DATABASE during';
write_in('earlier', 'DELETE FROM t WHERE id <= 3');
$log_start = -s $replica->logfile;
my $via = $cluster->wait_for_leader;
$replica->start;
$replica->sql(sprintf(q{CALL quorum.rejoin_cluster('%s', '%s', via => '%s')}, $replica->name, $replica->peer_conninfo,
	$via->peer_conninfo(user => 'quorum_operator')), timeout => 180);
assert_equal('after a rejoin');
is($replica->sql($oids), $old_oids, 'the databases are the old ones');
is($replica->sql(q{SELECT datname FROM pg_database WHERE datname ~ '_local|during'}), 'born_local', 'none is left beside them');
like(slurp_file($replica->logfile, $log_start), qr/table public.t: 97 rows kept, 0 copied, 3 deleted/, 'their rows are kept');

# ---- a join by rows ----

@load = start_load(qw(late postgres));
my $n4 = $cluster->add_instance('n4', conf => $conf);
$cluster->join_node($n4, $leader);
$cluster->kill_load(@load);
assert_equal('after a join by rows');
$cluster->switch_over($n4);
is(in($n4, 'born', q{INSERT INTO t (v) VALUES ('from the new node') RETURNING id > 100}), 't', 'the new node can lead, and has the sequences');
$cluster->assert_same_databases;

done_testing();
