# Tier: extra; also assertions
# A local foreign key to a marked table acts on other servers' changes as on one server (P27), and deletes nothing else
# (P23).  Its triggers gain no privilege (P12).  random_key_changes.pl compares the plain cases with one server.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables',
	conf => "quorum.min_parallel_apply_backlog = 0\nmax_prepared_transactions = 1");
my $origin = $cluster->wait_for_leader;
my ($node, $third) = $cluster->followers;
$origin->sql(q{
	CREATE TABLE users (id int PRIMARY KEY, name text);
	INSERT INTO users SELECT g, 'old' FROM generate_series(1, 60) AS g;
	CREATE TABLE tally (n int PRIMARY KEY);
	SELECT quorum.replicate_tables('{users, tally}')});
$cluster->wait_applied;
$_->sql('CREATE ROLE app; CREATE ROLE web') foreach $cluster->nodes;

# The trigger does what the row says.
$node->sql(q{
	CREATE SCHEMA shop; GRANT ALL ON SCHEMA public, shop TO app, web;
	SET quorum.ddl = 'local'; GRANT REFERENCES ON users TO app; GRANT ALL ON tally TO app; RESET quorum.ddl;
	CREATE TABLE shop.audit (line text); GRANT ALL ON shop.audit TO PUBLIC;
	ALTER DATABASE postgres SET search_path = public, shop; ALTER ROLE web SET datestyle = German;
	SET ROLE app;
	CREATE TABLE feed (id int PRIMARY KEY, owner int REFERENCES users ON DELETE CASCADE ON UPDATE CASCADE, statement text);
	CREATE TABLE bill (payer int REFERENCES users DEFERRABLE INITIALLY DEFERRED);
	CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN EXECUTE coalesce(OLD.statement, ''); RETURN NULL; END$$;
	CREATE CONSTRAINT TRIGGER act AFTER DELETE ON feed INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION act();
	INSERT INTO feed SELECT g, g FROM generate_series(1, 60) AS g;
	INSERT INTO bill VALUES (21), (22), (23);
	GRANT REFERENCES ON feed TO web;
	ALTER TABLE feed ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
	SET ROLE web;
	CREATE TABLE note (feed int REFERENCES feed ON DELETE CASCADE, statement text);
	CREATE TRIGGER act AFTER DELETE ON note FOR EACH ROW EXECUTE FUNCTION act()});

sub feeds
{
	my (@ids) = @_;
	$cluster->wait_applied;
	return $node->sql("SELECT string_agg(coalesce(owner::text, '-'), ' ' ORDER BY id)"
		  . " FROM unnest('{@{[ join(',', @ids) ]}}'::int[]) AS id LEFT JOIN feed USING (id)");
}

sub reports
{
	my ($problem, $pattern, $name) = @_;
	return ok($origin->poll_query_until('postgres', qq{SELECT coalesce(max(detail), '') ~ '$pattern' FROM quorum.problems
		WHERE problem = '$problem' AND node_name = '@{[ $node->name ]}'}), $name);
}

sub while_absent
{
	my (@transactions) = @_;
	$node->stop;
	$origin->sql($_) foreach @transactions;
	$node->start;
	return;
}

# ---- refusals

$origin->refuses('a referenced row', 'DELETE FROM users WHERE id IN (20, 21)', '23503',
	qr/node "@{[ $node->name ]}" .* on table "bill"/);
is(feeds(20, 21), '20 21', 'no cascade has run');
$origin->refuses('TRUNCATE', 'TRUNCATE users', '23503', qr/truncation of table "users" violates/);

# ---- triggers

$node->sql(q{ALTER SYSTEM SET timezone = 'Asia/Tokyo'});
$node->reload;
$node->poll_query_until('postgres', q{SELECT current_setting('timezone') = 'Asia/Tokyo'});
my $log = q{INSERT INTO audit SELECT concat_ws(' ', current_user, current_setting('timezone'), '2001-02-03'::date)};
$node->sql("UPDATE feed SET statement = \$\$$log\$\$ WHERE id = 1; INSERT INTO note VALUES (1, \$\$$log\$\$)");
$origin->sql('DELETE FROM users WHERE id = 1');
is(feeds(1), '-', 'a deletion cascades, whatever the policies say');
is($node->sql('TABLE audit ORDER BY 1'), "app Asia/Tokyo 2001-02-03\nweb Asia/Tokyo 03.02.2001",
	'each trigger runs as the owner of its table, with the settings of the server, the database and that role');

foreach my $case (
	[ 'SET ROLE web', '42501' ], [ 'SELECT 1 / 0', '22012' ], [ 'INSERT INTO tally VALUES (0)', '0A000' ],
	[ 'TRUNCATE tally', '0A000' ], [ 'SET CONSTRAINTS ALL DEFERRED', '0A000' ])
{
	my ($statement, $sqlstate) = @$case;
	$node->sql("UPDATE feed SET statement = '$statement' WHERE id = 2");
	$origin->refuses("a trigger with $statement", 'DELETE FROM users WHERE id = 2', '23503',
		qr/action on table "feed" failed with SQLSTATE $sqlstate/);
}

my $listener = WaitingSession->new($node);
$listener->run('LISTEN gone');
$node->sql(q{UPDATE feed SET statement = format('SELECT pg_notify(''gone'', ''%s''), pg_advisory_lock(1)', id) WHERE id IN (3, 4)});
$origin->sql("DELETE FROM users WHERE id = $_") foreach 3, 4;
like($listener->run('SELECT FROM users; SELECT 1'), qr/payload "3".*payload "4"/s, 'triggers can notify');
is($node->sql('SELECT pg_try_advisory_lock(1)'), 't', 'and keep no lock');
$listener->finish;

# ---- changes that fire no action on their origin

foreach my $switch ([ 'ALTER TABLE users DISABLE TRIGGER ALL', 'ALTER TABLE users ENABLE TRIGGER ALL' ],
	[ 'SET session_replication_role = replica', 'RESET session_replication_role' ])
{
	my $session = WaitingSession->new($origin);
	$session->run($_) foreach $switch->[0], 'DELETE FROM users WHERE id IN (5, 21)',
	  q{INSERT INTO users VALUES (5, 'old'), (21, 'old')}, $switch->[1];
	$session->finish;
	is(feeds(5, 21), '5 21', "a reload after $switch->[0] deletes nothing");
}
$origin->sql('DELETE FROM users WHERE id = 5');
is(feeds(5), '-', 'afterwards the keys act again');

$origin->sql(q{
	CREATE FUNCTION reload(int) RETURNS int LANGUAGE sql SET session_replication_role = replica
		AS $$DELETE FROM users WHERE id = $1; INSERT INTO users VALUES ($1, 'old') RETURNING id$$;
	DELETE FROM users WHERE id = 6 RETURNING reload(7)});
is(feeds(6, 7), '- 7', 'one statement can have changes of both kinds');

# The node's report of its doubt comes later than the next statement, and the third server has no key to warn it.
foreach my $writer ($origin, $third)
{
	QuorumCluster::wait_until('the doubt to end', sub { !$node->sql('SELECT count(*) FROM quorum.doubtful_table') });
	my $index = $origin->sql('UPDATE users SET name = name WHERE id = 21; SELECT quorum.last_commit_index()');
	$writer->poll_query_until('postgres', "SELECT min(applied_index) >= $index FROM quorum.nodes");    # a newer report
	my $session = WaitingSession->new($writer);
	$node->without_apply(sub {
		$origin->sql('SET session_replication_role = replica; DELETE FROM users WHERE id = 21');
		$session->run('SELECT count(*) FROM users');
		$session->send(q{INSERT INTO users VALUES (21, 'new')});
		$session->wait_until_waiting_or_done;
	});
	is($session->outcome, '23503', 'a key that was just deleted without its actions is refused on ' . $writer->name);
	$session->finish;
	$origin->sql(q{SET session_replication_role = replica; INSERT INTO users VALUES (21, 'old')});
}

QuorumCluster::wait_until('the doubt to end', sub { !$node->sql('SELECT count(*) FROM quorum.doubtful_table') });
$cluster->wait_applied;
$origin->poll_query_until('postgres', 'SELECT min(applied_index) >= ' .
	  $origin->sql('UPDATE users SET name = name WHERE id = 21; SELECT quorum.last_commit_index()') . ' FROM quorum.nodes');
$node->without_apply(sub {
	$origin->sql('SET session_replication_role = replica; INSERT INTO tally VALUES (-7)');
	is($third->sqlstate(q{SELECT FROM tally; SET statement_timeout = '20s'; INSERT INTO users VALUES (777, 'new')}), '',
		'a load without actions makes no writer wait for a slow server');
});
$origin->sql('DELETE FROM tally WHERE n = -7; DELETE FROM users WHERE id = 777');

$node->sql(q{CREATE TABLE login (id int PRIMARY KEY, mail text UNIQUE); INSERT INTO login VALUES (1, 'a');
	SELECT quorum.replicate('login'); CREATE TABLE session (login int REFERENCES login)});
is($node->sql(q{SET session_replication_role = replica; UPDATE login SET mail = 'b' \; COMMIT \;
	SELECT count(*) FROM quorum.doubtful_table WHERE relation = 'login'::regclass}), 0,
	'a column that no key references causes no doubt');

# ---- a trigger's statements have ends of their own

$origin->sql(q{
	CREATE FUNCTION renew() RETURNS trigger LANGUAGE plpgsql
		AS $$BEGIN DELETE FROM users WHERE id = 50; INSERT INTO users VALUES (50, 'new'); RETURN NULL; END$$;
	CREATE TRIGGER renew AFTER INSERT ON tally FOR EACH ROW EXECUTE FUNCTION renew()});
$node->sql('CREATE TABLE loan (id int REFERENCES users); INSERT INTO loan VALUES (50)');
$origin->refuses('a key that a trigger deletes and inserts again', 'INSERT INTO tally VALUES (-1)', '23503', qr/on table "loan"/);
$origin->sql('DROP TRIGGER renew ON tally');

# ---- a writer that has only just started

foreach my $round (1 .. 3)
{
	$third->restart;
	my $outcome = $third->sqlstate(q{
		DO $$BEGIN WHILE NOT quorum.is_writer() LOOP PERFORM pg_sleep(0.001); END LOOP; END$$;
		DELETE FROM users WHERE id = 50});
	is($outcome, '23503', 'a server asks the others as soon as it can write');
}
$node->sql('DROP TABLE loan');

# ---- rivals

# Each holds its own row, and waits for the other's on the other's server.
$_->sql('CREATE TABLE visit (id int REFERENCES users ON DELETE CASCADE)') foreach $origin, $third;
my @rivals = map { WaitingSession->new($_) } $origin, $third;
$_->run('BEGIN; DELETE FROM users WHERE id = 8') foreach @rivals;
$_->send('COMMIT') foreach @rivals;
is(join(' ', sort map { $_->outcome } @rivals), '00000 40001', 'of two servers that delete one key, one gives way');
is(feeds(8), '-', 'and the cascade has run');

# The third server cannot answer yet, so the transaction stays undecided after the node has confirmed it.
my $reader = WaitingSession->new($node);
$reader->run('SET quorum.read_consistency = local');
$third->without_apply(sub {
	$rivals[0]->send('DELETE FROM users WHERE id = 9');
	$node->poll_query_until('postgres',
		q{SELECT count(*) = 1 FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND state = 'idle in transaction'});
	$reader->send('INSERT INTO bill VALUES (9)');
	$node->poll_query_until('postgres', 'SELECT count(*) > 0 FROM pg_locks WHERE NOT granted');
});
is($rivals[0]->outcome . ' ' . $reader->outcome, '00000 23503', 'a new reference waits for a confirmed deletion');
$_->finish foreach @rivals, $reader;

$third->without_apply(sub {
	$origin->refuses('a server that hangs', q{SET quorum.commit_timeout = '1s'; SET statement_timeout = '30s';
		DELETE FROM users WHERE id = 40}, '53400', qr/node "@{[ $third->name ]}" has not confirmed/);
});
$_->sql('DROP TABLE visit') foreach $origin, $third;

# ---- an absent server

$node->sql(q{BEGIN; SELECT FROM feed WHERE id = 13 FOR UPDATE; PREPARE TRANSACTION 'unfinished'});
while_absent('DELETE FROM users WHERE id = 13');
ok($node->poll_query_until('postgres', q{SELECT count(*) = 1 FROM pg_locks WHERE now() - waitstart > '9s'}),
	'an action waits for a blocker that cannot be aborted');
$node->sql(q{COMMIT PREPARED 'unfinished'});
is(feeds(13), '-', 'and runs afterwards');

while_absent('DELETE FROM users WHERE id = 10', q{INSERT INTO users VALUES (10, 'new')}, 'UPDATE users SET id = 111 WHERE id = 11',
	q{INSERT INTO users VALUES (11, 'new')}, 'DELETE FROM users WHERE id IN (12, 21)', 'DELETE FROM users WHERE id = 2');
is(feeds(10, 11), '- 111', 'a server that catches up runs the actions in the order of the log');
is(feeds(2, 12, 21), '2 12 21', 'but none of a transaction for which one fails');
$node->sql('DELETE FROM feed WHERE id IN (12, 21); UPDATE feed SET statement = NULL; DELETE FROM feed WHERE id = 2');
reports('orphaned_rows', '^bill_payer_fkey on public.bill: SELECT', 'it reports the orphans');
is($node->sql($node->sql(q{SELECT substring(detail FROM 'SELECT.*') FROM quorum.problems WHERE problem = 'orphaned_rows'})),
	21, 'with the query that finds them');

$node->restart;
reports('orphaned_rows', '^bill_payer_fkey', 'also after a restart');
$_->refuses('their key on ' . $_->name, q{INSERT INTO users VALUES (21, 'new')}, '23503', qr/orphaned rows of local table "bill"/)
  foreach $origin, $node;
is($node->sqlstate(q{BEGIN; INSERT INTO bill VALUES (70); INSERT INTO users VALUES (70, 'old'); COMMIT}), '',
	'a row that is written before the one that it references is no orphan');
$origin->sql(q{SET session_replication_role = replica; INSERT INTO users VALUES (21, 'old')});
reports('orphaned_rows', '^$', 'the report ends when the owner is back');

while_absent('DELETE FROM users WHERE id = 22', q{INSERT INTO users VALUES (22, 'new')});
reports('local_object_blocks', '^orphaned rows of local table', 'a server that has missed a reuse stops');
is($node->sql('SET quorum.read_consistency = local; SELECT count(*) FROM users WHERE id = 22'), 0, 'before the new row');
$node->sql('DELETE FROM bill WHERE payer = 22; DELETE FROM feed WHERE id = 22');
$node->reload;
reports('local_object_blocks', '^$', 'and goes on when the orphans are gone');

# ---- a key that becomes local

$origin->sql(q{
	CREATE TABLE team (id int PRIMARY KEY); CREATE TABLE player (id int PRIMARY KEY, team int REFERENCES team);
	INSERT INTO team VALUES (1); SELECT quorum.replicate_tables('{team, player}')});
$cluster->wait_applied;

# The check worker would find the key too, a moment later.
my $checker = $origin->worker_pid('check');
$origin->stop_at_rest($checker);
$origin->sql(q{SELECT quorum.unreplicate('player')});
$origin->sql('INSERT INTO player VALUES (1, 1)');
$third->refuses('a key that unreplicate() has just made local', 'DELETE FROM team', '23503', qr/on table "player"/);
kill('CONT', $checker);

$origin->sql(q{CREATE TABLE fan (id int PRIMARY KEY, team int REFERENCES team ON DELETE CASCADE);
	INSERT INTO team VALUES (2); INSERT INTO fan VALUES (1, 2); SELECT quorum.replicate('fan')});
$origin->sql(q{SELECT quorum.unreplicate('fan')});
$cluster->wait_applied;
is($third->sqlstate('DELETE FROM team WHERE id = 2'), '', 'the read-only copies that it leaves prevent no deletion');
$cluster->all_show('SELECT count(*) FROM fan', 0, 'and their keys cascade');

# ---- without a worker, nothing would keep new references out until the commit

$node->restart;    # ends a worker that waits for its next task
$cluster->wait_applied;
$node->sql('CREATE TABLE wide WITH (parallel_workers = 16) AS SELECT generate_series(1, 10000) AS n');
my $query = WaitingSession->new($node);
$query->send(q{SET max_parallel_workers = 16; SET max_parallel_workers_per_gather = 16; SET parallel_setup_cost = 0;
	SET parallel_tuple_cost = 0; SELECT count(*) FROM wide WHERE pg_sleep(600) IS NULL});
$node->poll_query_until('postgres', q{SELECT count(*) > 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'}) or die;
$origin->refuses('a deletion while a server has no free worker slot', 'DELETE FROM users WHERE id = 31', '40001',
	qr/max_worker_processes/);
$node->sql(q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query ~ 'FROM wide' AND backend_type = 'client backend'
	AND pid <> pg_backend_pid()});
$query->finish;
$origin->sql('DELETE FROM users WHERE id = 31');
is(feeds(31), '-', 'succeeds when one is free again');

# ---- what deletes nothing

$cluster->wait_applied;
$origin->sql(q{SELECT quorum.unreplicate('users')});
$cluster->wait_applied;
$origin->sql(q{DELETE FROM users WHERE id = 30; SELECT quorum.replicate_tables('{users}', overwrite => true)});
reports('orphaned_rows', '^feed_owner_fkey', 'overwrite is reported');
is(feeds(30), 30, 'and deletes nothing');

done_testing();
