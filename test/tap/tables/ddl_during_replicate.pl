# Tier: extra
# What changes a table, or what the table needs, while quorum.replicate() is under way for it: it waits, here and on the other nodes, and is then judged as if it came
# afterwards.  No node stops, and no definition differs (P10).
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.check_interval = 0\n");
my ($first, $second) = $cluster->nodes;
$cluster->wait_for_newest_log_format;

$_->sql(<<'SQL') foreach $cluster->nodes;
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TYPE pair AS (a int, m mood);
CREATE FUNCTION strip(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT pg_catalog.btrim($1)';
CREATE SEQUENCE invoice;
CREATE ROLE reader;
CREATE SCHEMA place;
SQL
$first->sql(<<'SQL');
CREATE TABLE place.thing (id int PRIMARY KEY DEFAULT nextval('invoice'), v text CHECK (public.strip(v) <> ''), p pair[], n int);
CREATE POLICY readers ON place.thing FOR SELECT TO reader USING (true);
INSERT INTO place.thing VALUES (1, 'a', '{"(1,sad)"}', 1), (2, 'b', NULL, 1);
SQL
ok(!$first->query('CREATE UNIQUE INDEX CONCURRENTLY remains ON place.thing (n)')->{ok}, 'a unique index cannot be made');

# Sends a statement that has to wait for a lock.
sub begin_to_wait
{
	my ($node, $sql) = @_;
	my $session = WaitingSession->new($node);
	$session->send($sql);
	QuorumCluster::wait_until("to wait: $sql", sub {
		return $session->is_done || $node->sql('SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $session->backend_pid) eq 'Lock';
	});
	ok(!$session->is_done, $node->name . " waits: $sql") or diag($session->output, $session->error);
	return $session;
}

# ---- the_table_is_on_its_way
my $replicating = WaitingSession->new($first);
$replicating->run(q{BEGIN; SELECT quorum.replicate('place.thing')});
my @later = (
	[ $first, 'ALTER TABLE place.thing ADD COLUMN more int', '40001' ],
	[ $first, 'ALTER TABLE place.thing RENAME v TO w', '40001' ],
	[ $first, 'ALTER TABLE place.thing SET SCHEMA public', '40001' ],
	[ $first, 'CREATE UNIQUE INDEX ON place.thing (v)', '40001' ],
	[ $first, 'CREATE UNIQUE INDEX CONCURRENTLY ON place.thing (v)', '40001' ],
	[ $first, 'REINDEX INDEX place.remains', '0A000' ],
	[ $first, 'CREATE RULE none AS ON DELETE TO place.thing DO INSTEAD NOTHING', '0A000' ],
	[ $first, 'CREATE TABLE child () INHERITS (place.thing)', '0A000' ],
	[ $first, 'DROP TABLE place.thing', '0A000' ],
	[ $first, 'ALTER SCHEMA place RENAME TO elsewhere', '0A000' ],
	map {
		my $node = $_;
		(
			[ $node, 'ALTER TYPE pair ADD ATTRIBUTE c int', '0A000' ],
			[ $node, 'ALTER TYPE pair RENAME TO couple', '0A000' ],
			[ $node, 'DROP TYPE mood CASCADE', '0A000' ],
			[ $node, 'DROP FUNCTION strip(text)', '2BP01' ],
			[ $node, 'DROP SEQUENCE invoice', '2BP01' ],
			[ $node, 'DROP ROLE reader', '2BP01' ])
	} $first, $second);
push @$_, begin_to_wait($_->[0], $_->[1]) foreach @later;
my $label = begin_to_wait($second, q{ALTER TYPE mood ADD VALUE 'calm'});
$replicating->run('COMMIT');
# Elsewhere a statement that waits may be in the way of the table, which does not wait for it.
foreach my $case (@later)
{
	my ($node, $sql, $expected, $session) = @$case;
	like($session->outcome, $node == $first ? qr/^$expected$/ : qr/^(?:$expected|40001)$/, $node->name . ' refuses afterwards: ' . $sql) or diag($session->error);
	$session->finish;
}
like($label->outcome, qr/^(?:00000|40001)$/, 'a label of an enum that waited is added, or can be') or diag($label->error);
$second->sql(q{ALTER TYPE mood ADD VALUE IF NOT EXISTS 'calm'});
$first->sql(q{SELECT quorum.wait_for(chosen_index) FROM quorum.status; INSERT INTO place.thing VALUES (3, 'c', '{"(1,calm)"}')});
$cluster->assert_same_digest('place.thing', 'and travels');

# ---- the_other_way_round: replicate() waits, and takes what it finds then, whatever its transaction sees
$first->sql('CREATE TABLE grown (id int PRIMARY KEY)');
my $changing = WaitingSession->new($first);
$replicating->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM pg_class');
$changing->run('BEGIN; ALTER TABLE grown ADD COLUMN more mood');
$replicating->send(q{SELECT quorum.replicate('grown')});
QuorumCluster::wait_until('replicate() to wait', sub { $first->sql('SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $replicating->backend_pid) eq 'Lock' });
$changing->run('COMMIT');
is($replicating->outcome, '00000', 'a table that has just got a column is replicated') or diag($replicating->error);
$replicating->run(q{COMMIT; INSERT INTO grown VALUES (1, 'glad')});
$cluster->assert_same_digest('grown', 'with that column');

# ---- privileges: PostgreSQL changes them without a lock, but each change is in the marking or follows it
$_->sql('CREATE ROLE clerk; CREATE TABLE till (id serial PRIMARY KEY); GRANT SELECT ON till TO clerk') foreach $cluster->nodes;
$changing->run('BEGIN; GRANT UPDATE (id) ON till TO clerk');
my $marking = begin_to_wait($first, q{BEGIN; SELECT quorum.replicate('till')});
$changing->run('COMMIT');
is($marking->outcome, '00000', 'a marking follows an open GRANT') or diag($marking->error);
my $granting = begin_to_wait($first, 'GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO clerk');
my $revoking = begin_to_wait($second, 'REVOKE SELECT ON till FROM clerk');
$marking->run('COMMIT');
foreach my $case ([ $granting, 'GRANT USAGE ON SEQUENCE till_id_seq TO clerk' ], [ $revoking, 'REVOKE SELECT ON till FROM clerk' ])
{
	my ($session, $retry) = @$case;
	like($session->outcome, qr/^(?:00000|40001)$/, "then it runs, or can be repeated: $retry") or diag($session->error);
	$first->sql($retry) if $session->outcome eq '40001';
}
$cluster->wait_applied;
is($_->sql(q{SELECT has_column_privilege('clerk', 'till', 'id', 'UPDATE'), has_sequence_privilege('clerk', 'till_id_seq', 'USAGE'),
		has_table_privilege('clerk', 'till', 'SELECT')}), 't|t|f', $_->name . ' has all three changes') foreach $cluster->nodes;

# ---- dropped_elsewhere, and not committed yet
$_->sql('CREATE TYPE brief AS (a int)') foreach $cluster->nodes;
$first->sql('CREATE TABLE letter (id int PRIMARY KEY, b brief)');
my $dropping = WaitingSession->new($second);
$dropping->run('BEGIN; DROP TYPE brief');
my $waiting = WaitingSession->new($first);
$waiting->send(q{SELECT quorum.replicate('letter')});
QuorumCluster::wait_until('replicate() to wait for the other node', sub { $second->sql(q{SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ 'check_marking'}) > 0 });
$dropping->run('COMMIT');
is($waiting->outcome, '55000', 'a type that another node has just dropped is missed') or diag($waiting->error);
like($waiting->error, qr/node "n2" cannot accept table "letter".*brief/s, 'by name');

# ---- another_one_of_its_name is made and dropped on another node all the time, also while the table comes there
my $making = WaitingSession->new($second);
foreach my $name (map { "namesake$_" } 1 .. 5)
{
	$first->sql("CREATE TABLE $name (id int PRIMARY KEY)");
	$replicating->run("BEGIN; SELECT quorum.replicate('$name')");
	$making->send(join(';', ("CREATE TABLE $name (id text PRIMARY KEY)", "DROP TABLE $name") x 150));
	$replicating->run('COMMIT');
	$making->outcome;
	$first->sql("INSERT INTO $name VALUES (1)");
	$cluster->assert_same_digest($name, "$name: the one that is replicated is everywhere");
}
is(join("\n", slurp_file($second->logfile) =~ /LOG:  this node has stopped applying the log\n.*DETAIL:  (.*)/g), '', 'and no node has stopped');

# ---- a table arrives under a name that the transaction has found to be unused
$making->run('BEGIN; DROP TABLE IF EXISTS arrived');
$first->sql(q{CREATE TABLE arrived (id int PRIMARY KEY); SELECT quorum.replicate('arrived')});
$cluster->wait_applied;
$making->run('ALTER TABLE arrived ADD more int; COMMIT');
$cluster->all_show(q{SELECT relnatts FROM pg_class WHERE relname = 'arrived'}, 2, 'DDL on a table that has just arrived is replicated');

# ---- or while the statement is starting: the event trigger runs before the server looks up the name
$second->sql(<<'SQL');
CREATE TABLE gate ();
CREATE FUNCTION pass() RETURNS event_trigger LANGUAGE plpgsql AS
	$$BEGIN IF current_setting('application_name') = 'gated' THEN LOCK gate IN ACCESS SHARE MODE; END IF; END$$;
CREATE EVENT TRIGGER pass ON ddl_command_start EXECUTE FUNCTION pass();
SQL
$making->run('BEGIN; LOCK gate');
my @starting = (
	[ 'ALTER TABLE arriving ADD more int', '40001' ],
	[ 'ALTER TABLE arriving RENAME CONSTRAINT positive TO other', '40001' ],
	[ 'ALTER TABLE arriving RENAME v TO w', '40001' ],
	[ 'CREATE UNIQUE INDEX ON arriving (v)', '40001' ],
	[ 'CREATE RULE none AS ON DELETE TO arriving DO INSTEAD NOTHING', '0A000' ],
	[ 'CREATE TABLE heir () INHERITS (arriving)', '0A000' ],
	[ 'DROP TABLE arriving CASCADE', '0A000' ]);
push @$_, begin_to_wait($second, "SET application_name = gated; $_->[0]") foreach @starting;
$first->sql(q{CREATE TABLE arriving (id int PRIMARY KEY, v int CONSTRAINT positive CHECK (v > 0)); SELECT quorum.replicate('arriving')});
$cluster->wait_applied;
$making->run('COMMIT');
foreach my $case (@starting)
{
	my ($sql, $expected, $session) = @$case;
	is($session->outcome, $expected, "refused on a table that has arrived meanwhile: $sql") or diag($session->error);
	$session->finish;
}
$second->sql('DROP EVENT TRIGGER pass');

# ---- what_follows_at_once, here and on another node, finds the table there
my @missing;
foreach my $number (1 .. 30)
{
	$first->sql("CREATE TABLE brief$number (id int PRIMARY KEY); INSERT INTO brief$number VALUES (1)");
	$first->sql("SELECT quorum.replicate('brief$number')");
	my $result = $second->query("SELECT count(*) FROM brief$number");
	push @missing, $result->{sqlstate} . $result->{rows} if $result->{rows} ne '1';
	$first->sql("SELECT quorum.unreplicate('brief$number')");
	$first->sql("CREATE TABLE short$number (id int PRIMARY KEY)");
	$replicating->run("SELECT quorum.replicate('short$number'); SELECT quorum.unreplicate('short$number')");
}
is("@missing", '', 'a table that was replicated a moment ago is on the other nodes');
$cluster->wait_applied;
is(join(' ', map { $_->sql(q{SELECT count(*) FROM quorum.tables WHERE table_name ~ '^(brief|short)'}) } $cluster->nodes), '0 0 0', 'and ends everywhere when it is taken out at once');

is(join('', map { $_->sql(q{SELECT coalesce(last_error, '') FROM quorum.status}) } $cluster->nodes), '', 'no node complains of anything');
is($second->sql(q{SELECT count(*) FROM pg_stat_activity WHERE state = 'idle in transaction'}), '0', 'and nobody has left a transaction behind');

# ---- others_hear_late of what a session has committed: the server tells them of changed catalogs at the very end of COMMIT, when the next entry may be under way
my $module = PowerLoss::build_module('slow_commit');
my $file = "$PostgreSQL::Test::Utils::tmp_check/slow";
$first->sql("ALTER SYSTEM SET shared_preload_libraries = '$module', 'pg_quorum'");    # the first to be loaded is the last to be called
$first->restart;
$cluster->wait_for_leader;
$first->sql('CREATE TABLE late (id int PRIMARY KEY)');
my $slow = WaitingSession->new($first);
$slow->run("SET slow_commit.file = '$file'; BEGIN; SELECT quorum.replicate('late')");
append_to_file($file, '');
$slow->send('COMMIT');
QuorumCluster::wait_until('the other node to have the table', sub { $second->sql(q{SELECT count(*) FROM quorum.tables WHERE table_name = 'late' AND state = 'active'}) eq '1' });
$second->sql(q{SELECT quorum.unreplicate('late')});
my $index = $second->sql('SELECT chosen_index FROM quorum.status');
QuorumCluster::wait_until('the entry to be looked at', sub {
	return $first->sql("SELECT applied_index >= $index OR EXISTS (SELECT FROM pg_locks WHERE NOT granted) FROM quorum.status") eq 't';
});
unlink($file);
is($slow->outcome, '00000', 'a session that is slow at the end of its COMMIT') or diag($slow->error);
$cluster->wait_applied;
is(join(' ', map { $_->sql(q{SELECT count(*) FROM quorum.tables WHERE table_name = 'late'}) } $cluster->nodes), '0 0 0', 'what it had begun to replicate ends on its node, too');

done_testing();
