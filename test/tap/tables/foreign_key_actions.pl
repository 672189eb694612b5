# A local foreign key to a marked table acts on other servers' deletions and updates, and on nothing else (P23).
# The action has the privileges of the referencing table's owner (P12).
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
my ($node) = $cluster->followers;
$origin->sql(q{
	CREATE TABLE users (id int PRIMARY KEY, name text, since date DEFAULT '2001-02-03', n int, UNIQUE (name, since));
	INSERT INTO users (id, name) SELECT g, 'user "' || g FROM generate_series(1, 30) AS g;
	SELECT quorum.replicate('users')});
$cluster->wait_applied;

# "note" comes before "feed", and can lose its rows only after "entry" has.
$node->sql(q{
	CREATE ROLE app; CREATE ROLE other; GRANT CREATE ON SCHEMA public TO app; GRANT REFERENCES ON users TO app;
	SET ROLE app;
	CREATE TABLE note (id int PRIMARY KEY REFERENCES users ON DELETE CASCADE);
	CREATE TABLE feed (id int PRIMARY KEY, owner int REFERENCES users ON DELETE CASCADE ON UPDATE CASCADE);
	CREATE TABLE entry (feed int REFERENCES feed ON DELETE CASCADE, note int REFERENCES note);
	CREATE TABLE badge (id int, since date, name varchar(20),
		FOREIGN KEY (since, name) REFERENCES users (since, name) ON DELETE SET NULL (name) ON UPDATE CASCADE)
		PARTITION BY LIST (id);
	CREATE TABLE badge_rest PARTITION OF badge DEFAULT;
	CREATE TABLE bill (payer int REFERENCES users);
	CREATE TABLE audit (who text, escape text);
	CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
		BEGIN RESET ROLE; SET ROLE other; INSERT INTO audit VALUES (current_user, 'succeeded');
		EXCEPTION WHEN OTHERS THEN INSERT INTO audit VALUES (current_user, SQLSTATE); END;
		IF OLD.id = 20 THEN RAISE 'this feed must stay'; END IF;
		RETURN NULL; END$$;
	CREATE CONSTRAINT TRIGGER audit AFTER DELETE ON feed INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION audit();
	INSERT INTO feed SELECT g, g FROM generate_series(1, 30) AS g;
	INSERT INTO note VALUES (1); INSERT INTO entry VALUES (1, 1); INSERT INTO bill VALUES (21);
	INSERT INTO badge VALUES (1, '2001-02-03', 'user "1'), (2, '2001-02-03', 'user "2');
	ALTER TABLE feed ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY});

sub settle
{
	$cluster->wait_applied;
	return $node->poll_query_until('postgres', 'SELECT count(*) = 0 FROM quorum.removed_key') || die 'notes remain';
}

sub owners
{
	my (@feeds) = @_;
	return $node->sql("SELECT string_agg(coalesce(owner::text, '-'), ' ' ORDER BY id)"
		  . " FROM unnest('{@{[ join(',', @feeds) ]}}'::int[]) AS id LEFT JOIN feed USING (id)");
}

sub reports
{
	my ($pattern, $name) = @_;
	return ok($node->poll_query_until('postgres', qq{SELECT coalesce(max(detail), '') ~ '$pattern' FROM quorum.problems
		WHERE problem = 'orphaned_rows' AND node_name = '$node->{_name}'}), $name);
}

# ---- what the transactions do

$origin->sql($_) foreach 'DELETE FROM users WHERE id = 1', q{UPDATE users SET name = 'new, {name}' WHERE id = 2},
  'DELETE FROM users WHERE id = 3; INSERT INTO users (id) VALUES (3)',
  'UPDATE users SET id = 104 WHERE id = 4; UPDATE users SET id = 204 WHERE id = 104',
  'UPDATE users SET id = 105 WHERE id = 5; DELETE FROM users WHERE id = 105',
  'UPDATE users SET id = 0 WHERE id = 6; UPDATE users SET id = 6 WHERE id = 7; UPDATE users SET id = 7 WHERE id = 0',
  'DELETE FROM users WHERE id = 8; INSERT INTO users (id) VALUES (8); UPDATE users SET id = 108 WHERE id = 8';
settle();
is(owners(1), '-', 'a deletion cascades, whatever the policies say');
is($node->sql('SELECT count(*) FROM (SELECT FROM note UNION ALL SELECT FROM entry) AS rows'), 0,
	'also if another key has to act first');
is($node->sql('SELECT id, name, since FROM badge ORDER BY id'), "1||2001-02-03\n2|new, {name}|2001-02-03",
	'SET NULL and ON UPDATE CASCADE work with two columns and partitions');
is(owners(3), 3, 'a key that exists again keeps its references');
is(owners(4, 5), '204 -', 'references follow a key that changes twice, or changes and is deleted');
is(owners(6, 7), '7 6', 'and keys that are exchanged');
is(owners(8), 108, 'and a key that was inserted again and then changed');
is($node->sql('SELECT DISTINCT * FROM audit'), 'app|42501', 'a deferred trigger runs as the owner, and cannot change its role');

# An open transaction holds back the oldest running ID, and delays the action.  Its subtransaction references the new row.
$node->sql(q{CREATE TABLE post (id int, author int REFERENCES users ON UPDATE CASCADE); INSERT INTO post VALUES (1, 14)});
my $open = WaitingSession->new($node);
$open->run('BEGIN; SELECT FROM post FOR UPDATE; SAVEPOINT s; INSERT INTO post VALUES (2, NULL)');
$node->sql('INSERT INTO post VALUES (3, 14), (5, 14)');
$origin->sql('UPDATE users SET id = 114 WHERE id = 14; INSERT INTO users (id) VALUES (14)');
$cluster->wait_applied;
$node->sql('UPDATE post SET id = 6 WHERE id = 5');
$open->run('INSERT INTO post VALUES (4, 14); COMMIT');
$open->finish;
settle();
is($node->sql('SELECT id, author FROM post WHERE id < 5 ORDER BY id'), "1|114\n2|\n3|114\n4|14",
	'references follow their row exactly if they were committed before its key changed');
like(slurp_file($node->logfile), qr/WARNING: .*"post_author_fkey" may reference the wrong row.*\n.*\{14\} to \{114\}.* public\.post /,
	'one that was updated since then cannot be told from a new one, and draws a warning');
$node->sql('DROP TABLE post');

# ---- waits and crashes

$node->sql(q{BEGIN; SELECT FROM feed WHERE id = 9 FOR UPDATE; PREPARE TRANSACTION 'hold'});
$origin->sql('DELETE FROM users WHERE id IN (9, 2)');
ok($node->poll_query_until('postgres', 'SELECT count(name) = 0 FROM badge'), 'a locked row does not delay other tables');
$node->stop('immediate');
$origin->sql($_) foreach 'DELETE FROM users WHERE id = 10', 'UPDATE users SET id = 111 WHERE id = 11',
  'INSERT INTO users (id) SELECT generate_series(1000, 4000)', 'INSERT INTO users (id) VALUES (10), (11)';
$node->start;
$cluster->wait_applied;
$node->sql(q{INSERT INTO feed VALUES (31, 11)});
is(owners(9), 9, 'the action waits for the lock');
$node->sql(q{COMMIT PREPARED 'hold'});
settle();
is(owners(9, 10), '- 10', 'a note survives a crash, and a server that catches up sees that a key has come back');
is(owners(31), 11, 'a new reference to a reused key stays with the new row');

# The session's local UPDATE is rolled back, and the apply worker commits the deletion.
if (QuorumCluster::is_long_run())
{
	my $leader = $cluster->wait_for_leader;
	$leader->sql('CREATE TABLE visit (id int REFERENCES users ON DELETE CASCADE); INSERT INTO visit VALUES (12), (13)');
	my $session = WaitingSession->new($leader);
	$session->run('BEGIN; UPDATE visit SET id = 13; DELETE FROM users WHERE id = 12');
	my @stopped = map { $_->process_pid(qr/quorum consensus/) } $cluster->followers;
	kill('STOP', @stopped);
	$session->send('COMMIT');
	$session->wait_until_waiting($leader);
	$leader->sql("SELECT pg_terminate_backend($session->{backend_pid}, 10000)");
	kill('CONT', @stopped);
	ok($leader->poll_query_until('postgres', q{SELECT count(*) = 1 FROM quorum.problems
		WHERE problem = 'orphaned_rows' AND detail ~ 'visit'}), 'the origin reports the orphans, if the session has died');
	is($leader->sql('SELECT count(*) FROM visit'), 2, 'and keeps the rows that the session wanted to keep');
	$session->finish;
	$leader->sql('DROP TABLE visit');
	$cluster->switch_over($origin);    # the pause may have caused an election
	settle();
}

# ---- what deletes nothing

my $feeds = $node->sql('SELECT count(*) FROM feed');
$origin->sql($_) foreach 'ALTER TABLE users ALTER n TYPE bigint USING (random() * 9)::int', 'DELETE FROM users WHERE id = 20';
reports('^feed_owner_fkey on public.feed$', 'an action that fails is reported');
$origin->sql('INSERT INTO users (id) VALUES (20)');
settle();
is($node->sql('SELECT count(*) FROM feed'), $feeds, 'neither that nor a rewrite deletes a row');

$origin->sql('DELETE FROM users WHERE id = 21');
reports('^bill_payer_fkey on public.bill$', 'NO ACTION reports its orphans');
$node->sql('DELETE FROM bill');
reports('^$', 'until they are gone');
settle();

$feeds = $node->sql('SELECT count(*) FROM feed');
$origin->sql('CREATE TABLE saved AS TABLE users; TRUNCATE users');
reports('^feed_owner_fkey', 'TRUNCATE is reported');
$origin->sql('INSERT INTO users TABLE saved');
reports('^$', 'until the rows are back');

$origin->sql(q{SELECT quorum.unreplicate('users')});
$cluster->wait_applied;
$origin->sql(q{DELETE FROM users WHERE id = 22; SELECT quorum.replicate_tables('{users}', overwrite => true)});
reports('^feed_owner_fkey', 'overwrite is reported');
$origin->sql('INSERT INTO users (id) VALUES (22)');
reports('^$', 'until the row is back');

settle();
is($node->sql('SELECT count(*) FROM feed'), $feeds, 'neither deletes a row');

$node->sql('SET session_replication_role = replica; UPDATE feed SET owner = 9999 WHERE owner = 23');
$node->sql('SELECT quorum.resync()');
reports('^feed_owner_fkey', 'a resync reports orphans');
settle();
is(owners(23), 9999, 'and leaves them');

done_testing();
