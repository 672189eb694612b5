# Tier: extra
# A transaction on marked and local tables is prepared behind the client's back.  Ordinary features keep
# working in it, the others are refused without any effect, and users' own two-phase commit stays disabled.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2,
	conf => "quorum.election_timeout = 10s\nmax_prepared_transactions = 0\n");
my $node = $cluster->wait_for_leader;
my ($other) = $cluster->followers;
$cluster->wait_for_newest_log_format;
$node->sql(q{
	CREATE TABLE shared (id int PRIMARY KEY); SELECT quorum.replicate('shared');
	CREATE TABLE own (id int PRIMARY KEY); CREATE TABLE late (id int);
	CREATE FUNCTION pass_on() RETURNS trigger LANGUAGE plpgsql
		AS $$BEGIN INSERT INTO shared VALUES (NEW.id); RETURN NULL; END$$;
	CREATE CONSTRAINT TRIGGER pass_on AFTER INSERT ON late INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION pass_on();
	CREATE ROLE app; SET quorum.ddl = 'local'; GRANT ALL ON shared, own TO app});

my $id = 0;
my $BOTH = 'INSERT INTO shared VALUES (#); INSERT INTO own VALUES (#)';

sub with_id { my ($sql) = @_; return $sql =~ s/#/$id/gr; }
sub parts { return $other->sql("SELECT count(*) FROM shared WHERE id = $id") . $node->sql("SELECT count(*) FROM own WHERE id = $id"); }

# Only a prepared transaction is the guard of a position row, which has its ID above the place.
my $newest_guard = 0;
sub was_prepared
{
	my $before = $newest_guard;
	$newest_guard = $node->sql('SELECT max(place / 64) FROM quorum.position_ring');
	return $newest_guard > $before ? 't' : 'f';
}

# Runs the statements in a new session; its last one must show true.
sub works
{
	my ($name, $sql, $prepared) = @_;
	$id++;
	was_prepared();
	my $session = WaitingSession->new($node);
	my $output = $session->run(with_id($sql));
	is(join(' ', (split /\n/, $output)[-1], parts(), was_prepared(), $session->error =~ /(ERROR.*|WARNING.*)/),
		't 11 ' . ($prepared // 't'), $name);
	$session->finish;
	return $output;
}

sub is_refused
{
	my ($name, $before, $inside) = @_;
	$id++;
	my $session = WaitingSession->new($node);
	$session->run(with_id("$before; BEGIN; $inside; $BOTH"));
	$session->send('COMMIT');
	is($session->outcome, '0A000', "refused: $name");
	like($session->error, qr/HINT: +Split the transaction/, 'with a hint');
	is($session->run('SELECT now() = statement_timestamp()') . parts(), 't00', 'and the block has ended without an effect');
	$session->finish;
	return;
}

sub temporary_files { return $node->sql(q{SELECT count(*) FROM pg_ls_dir('base/' || (SELECT oid FROM pg_database
	WHERE datname = current_database())) AS f WHERE f ~ '^t\d'}); }

# ---- temporary tables

works('a new temporary schema, and ON COMMIT DROP', qq{
	BEGIN; CREATE TEMP TABLE gone (i int PRIMARY KEY, t text) ON COMMIT DROP; INSERT INTO gone VALUES (1);
	SAVEPOINT s; TRUNCATE gone; RELEASE s; $BOTH; COMMIT; SELECT to_regclass('gone') IS NULL});
is(temporary_files(), 0, 'its files are gone');
works('a migration with a temporary table', qq{
	BEGIN; CREATE TEMP TABLE saved AS TABLE shared; ALTER TABLE shared ADD c int; DROP TABLE saved; $BOTH; COMMIT;
	CREATE TEMP TABLE saved (); SELECT count(c) = 0 FROM shared});
works('rows of temporary tables', qq{
	CREATE TEMP TABLE kept (i int); CREATE TEMP TABLE emptied (i int) ON COMMIT DELETE ROWS;
	BEGIN; INSERT INTO kept VALUES (1); INSERT INTO emptied VALUES (1); ALTER TABLE kept ADD j int; $BOTH; COMMIT;
	SELECT (SELECT i FROM kept) = 1 AND NOT EXISTS (TABLE emptied)});
works('temporary tables and LISTEN are free without local changes', q{
	INSERT INTO own VALUES (#); BEGIN; CREATE TEMP TABLE kept AS SELECT 1; LISTEN news; ALTER TABLE shared DROP c;
	INSERT INTO shared VALUES (#); COMMIT; SELECT (TABLE kept) = 1}, 'f');
is_refused('a temporary table that stays', 'SELECT', 'CREATE TEMP TABLE kept ()');
is_refused('truncating an older one', 'CREATE TEMP TABLE kept ()', 'TRUNCATE kept');
is_refused('dropping an older one', 'CREATE TEMP TABLE kept ()', 'DROP TABLE kept');

# ---- other features

my $heard = works('NOTIFY', qq{
	LISTEN news; BEGIN; NOTIFY news, 'one'; SAVEPOINT s; NOTIFY news, 'undone'; LISTEN more; ROLLBACK TO s;
	SELECT pg_notify('news', 'two'), pg_notify('news', 'one'); $BOTH; COMMIT; SELECT true});
is(join(' ', $heard =~ /payload "(\w+)"/g), 'one two', 'each notification arrives once');
works('open savepoints, and AND CHAIN', qq{
	BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT s; $BOTH; SAVEPOINT t; COMMIT AND CHAIN;
	SELECT current_setting('transaction_isolation') = 'serializable'});
works('a deferred trigger', 'BEGIN; INSERT INTO own VALUES (#); SAVEPOINT s; INSERT INTO late VALUES (#); COMMIT; SELECT true');
works('SET stays, and SET LOCAL does not', qq{
	SET app.tenant = 1; SET work_mem = '5MB'; BEGIN; SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; $BOTH; CREATE ROLE hired;
	SET app.tenant = 2; SET LOCAL app.tenant = 3; RESET work_mem; SET SESSION AUTHORIZATION hired; COMMIT;
	SELECT (current_user, session_user, current_setting('app.tenant'), current_setting('work_mem')) = ('hired', 'hired', '2', '4MB')});
works('SET lock_timeout stays', qq{
	SET lock_timeout = '1min'; BEGIN; SET lock_timeout = '2min'; $BOTH; COMMIT; SELECT current_setting('lock_timeout') = '2min'});
works('a held cursor', "BEGIN; DECLARE held CURSOR WITH HOLD FOR SELECT true; $BOTH; COMMIT; FETCH held");
works('a procedure', "DO \$\$DECLARE r record; BEGIN FOR r IN SELECT 1 LOOP $BOTH; COMMIT; END LOOP; END\$\$; SELECT true");
works('one statement', 'WITH w AS (INSERT INTO own VALUES (#)) INSERT INTO shared VALUES (#); SELECT true');
works('an idempotency key of an ordinary role', qq{
	SET ROLE app; SET default_transaction_read_only = on; BEGIN READ WRITE; SET LOCAL quorum.token = 'order #'; $BOTH; COMMIT;
	RESET ALL; SELECT outcome = 'committed' AND current_user = 'app' FROM quorum.outcome('order #')});
works('marking a new table', qq{
	BEGIN; CREATE TABLE marked AS SELECT 1 AS id; ALTER TABLE marked ADD PRIMARY KEY (id); SELECT quorum.replicate('marked');
	$BOTH; COMMIT; SELECT true});
is($other->sql('TABLE marked'), 1, 'which the other node has');

works('a statement with a shared and a local command', q{
	INSERT INTO own VALUES (#); INSERT INTO shared VALUES (#); ALTER TABLE shared ADD d int, CLUSTER ON shared_pkey; SELECT true});
$node->sql(q{
	CREATE FUNCTION add_view() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN CREATE VIEW derived AS SELECT true; END';
	CREATE EVENT TRIGGER add_view ON ddl_command_end WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION add_view()});
works('an event trigger with local DDL', q{
	INSERT INTO own VALUES (#); INSERT INTO shared VALUES (#); ALTER TABLE shared DROP d; DROP EVENT TRIGGER add_view; TABLE derived});
$node->sql(q{CREATE SCHEMA common; CREATE TABLE common.one (id int PRIMARY KEY); CREATE TABLE two ()});
$node->sql(q{SELECT quorum.replicate_schema('common')}, timeout => 120);
works('one DROP of a replicated and a local table', q{
	INSERT INTO own VALUES (#); INSERT INTO shared VALUES (#); DROP TABLE common.one, two; SELECT true});

# A donor's reader gets the lock, and then looks for the file's marker.
my ($donor, $writer) = map { WaitingSession->new($node) } 1 .. 2;
$donor->run('SELECT quorum.hold_schemas()');
$writer->run('BEGIN; TRUNCATE late; INSERT INTO shared VALUES (-1)');
$donor->send(q{DO $$BEGIN LOCK late IN ACCESS SHARE MODE; ASSERT EXISTS (SELECT pg_ls_dir('pg_quorum/pgsql_tmp_kept_files')); END$$});
$node->poll_query_until('postgres', 'SELECT count(*) > 0 FROM pg_locks WHERE NOT granted');
$writer->run('COMMIT');
is($donor->outcome, '00000', 'a file that a donor needs is marked as kept before its lock is released');
$_->finish foreach $donor, $writer;

$id++;
my $script = $node->basedir . '/pipeline.sql';
PostgreSQL::Test::Utils::append_to_file($script, with_id("\\startpipeline\n$BOTH;\n\\endpipeline\n") =~ s/; /;\n/r);
PostgreSQL::Test::Utils::command_ok([ qw(pgbench -n -t 1 -M extended -f), $script, $node->connstr('postgres') ], 'a pipeline');
is(parts() . was_prepared(), '11t', 'commits both parts');

is_refused('LISTEN', 'SELECT', 'LISTEN news; NOTIFY news');
is_refused('an exported snapshot', 'SELECT', 'SELECT pg_export_snapshot()');

# ---- deferred checks share one wait for the log

$other->sql('CREATE TABLE visit (id int REFERENCES shared INITIALLY DEFERRED)');
my $reads = 'SELECT linearizable_reads FROM quorum.stats';
my $reads_before = $other->sql($reads);
$other->sql('BEGIN; INSERT INTO visit SELECT 1 FROM generate_series(1, 1000); COMMIT');
cmp_ok($other->sql($reads) - $reads_before, '<', 100, 'COMMIT does not wait for each row');

# ---- an entry that only moves a sequence has no outcome to look up

$node->sql(q{CREATE SEQUENCE ticket OWNED BY shared.id});
foreach my $is_canceled (0, 1)
{
	my $timeout = $is_canceled ? '1min' : '1s';
	my $drawer = WaitingSession->new($node);
	$cluster->wait_applied;
	$drawer->run(qq{BEGIN; INSERT INTO own VALUES (-nextval('ticket')); SET quorum.commit_timeout = '$timeout'});
	$other->sigstop;
	$drawer->send('COMMIT');
	if ($is_canceled)
	{
		$drawer->wait_until_waiting_or_done;
		$node->sql('SELECT pg_cancel_backend(' . $drawer->backend_pid . ')');
	}
	is($drawer->outcome, $is_canceled ? '57014' : '40001', 'local work with a shared number that reaches no quorum is rolled back');
	$other->sigcont;
	$drawer->finish;
}
is($node->sql('SELECT count(*) FROM own WHERE id < 0'), 0, 'as the error says');

# ---- users' two-phase commit

is($node->sql('SHOW max_prepared_transactions'), 0, 'the setting shows what was configured');
$node->refuses('PREPARE TRANSACTION', q{BEGIN; INSERT INTO own VALUES (0); PREPARE TRANSACTION 'mine'},
	'55000', qr/prepared transactions are disabled/);
$node->sql(q{ALTER SYSTEM SET work_mem = '7MB'; SELECT pg_reload_conf()});
QuorumCluster::wait_until('the reload', sub { $node->sql('SHOW work_mem') eq '7MB' });
unlike(PostgreSQL::Test::Utils::slurp_file($node->logfile), qr/cannot be changed without restarting/,
	'a reload asks for no restart');
is($node->sql('SELECT count(*) FROM pg_prepared_xacts'), 0, 'nothing is left');

done_testing();
