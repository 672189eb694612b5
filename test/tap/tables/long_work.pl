# P29: while the other servers repeat long work on one marked table, they read and write the others.  The work is done once.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "fsync = off\nquorum.election_timeout = 10s\n");
$cluster->wait_for_newest_log_format;
my $origin = $cluster->wait_for_leader;
my @replicas = $cluster->followers;

# This stands for the size of a table: pass(-n) takes until the server's gate has reached n.
$_->sql(<<'SQL') foreach $origin, @replicas;
CREATE SEQUENCE gate MINVALUE 0;
CREATE FUNCTION pass(n bigint) RETURNS bigint IMMUTABLE LANGUAGE plpgsql SET search_path = public AS $$
BEGIN
	IF n < 0 THEN
		RAISE LOG 'at gate %.', -n;
		WHILE (SELECT last_value FROM gate) < -n LOOP PERFORM pg_sleep(0.02); END LOOP;
	END IF;
	RETURN n;
END $$;
CREATE TABLE note (n int);
SQL
$origin->sql(<<'SQL');
SELECT setval('gate', 100);
CREATE TABLE busy (id int PRIMARY KEY, n int);
CREATE TABLE indexed (id int PRIMARY KEY);
CREATE TABLE plan (id int PRIMARY KEY, n int);
CREATE TABLE loaded (id int PRIMARY KEY, body text);
CREATE UNIQUE INDEX ON loaded (pass(id));
CREATE UNIQUE INDEX ON plan (pass(n));
CREATE UNIQUE INDEX ON busy (pass(id));
INSERT INTO busy VALUES (1, 0), (2, 0);
INSERT INTO indexed VALUES (-1);
INSERT INTO plan VALUES (1, 1), (2, 2);
SQL
$origin->replicate(qw(busy indexed plan loaded));
$cluster->wait_applied;
$_->sql('CREATE TABLE invoice (plan int REFERENCES plan ON DELETE CASCADE); INSERT INTO invoice VALUES (1), (2)') foreach @replicas;
my $migration = WaitingSession->new($origin);

sub visits { my ($node, $gate) = @_; return scalar(() = PostgreSQL::Test::Utils::slurp_file($node->logfile) =~ /at gate $gate\./g); }
sub open_gate { my ($gate) = @_; $_->sql("SELECT setval('gate', $gate)") foreach @replicas; return; }

sub await_gate
{
	my ($gate, @nodes) = @_;
	return QuorumCluster::wait_until("gate $gate to be reached", sub { !grep { !visits($_, $gate) } @nodes });
}

# A transaction counts as long after 250 ms.
sub begin_long_work
{
	my ($gate, $sql) = @_;
	$migration->send("BEGIN; SELECT pg_sleep(0.3); $sql; COMMIT");
	return await_gate($gate, @replicas);
}

my $load = q{INSERT INTO loaded SELECT g, repeat('x', 1500) FROM generate_series(1, 1200) g};
my $gate = 0;
foreach my $case (
	[ 'a unique index', 'CREATE UNIQUE INDEX ON indexed (pass(id))' ],
	[ 'a rewrite', 'ALTER TABLE plan ALTER n TYPE bigint USING 4 * id - 6' ],
	[ 'TRUNCATE with a load', "TRUNCATE loaded; INSERT INTO loaded VALUES (-3); $load" ],
	[ 'a backfill', 'ALTER TABLE loaded ADD c text; UPDATE loaded SET c = body, id = CASE id WHEN -3 THEN -4 ELSE id END' ],
	[   'a mixed migration with rules and key actions',
		'INSERT INTO note VALUES (1); GRANT SELECT ON plan TO PUBLIC; DELETE FROM plan WHERE id = 2;
		CREATE UNIQUE INDEX ON plan (pass(id - 6))' ])
{
	my ($name, $sql) = @$case;
	begin_long_work(++$gate, $sql);
	is(join('', map { $_->sqlstate("SET statement_timeout = '8s'; UPDATE busy SET n = n + 1") } @replicas, $origin),
		'', "all servers write another table during $name");
	open_gate($gate);
	is($migration->outcome, '00000', 'which then commits') or diag($migration->error);
	$cluster->wait_applied;
	is(join(' ', map { visits($_, $gate) } @replicas), '1 1', 'and has run once');
}
$cluster->all_show(q{SELECT count(c), min(id), has_table_privilege('public', 'plan', 'SELECT') FROM loaded}, '1200|-4|t',
	'all servers have the results');
is(join(' ', $origin->sql('TABLE note'), map { $_->sql('TABLE invoice') } @replicas), '1 1 1', 'and their local halves');

# ---- The worker ignores the apply worker's locks, so it gives up if both write one table, whichever comes first.
begin_long_work(6, 'UPDATE busy SET n = -1 WHERE id = 1; INSERT INTO indexed VALUES (-6); ALTER TABLE indexed ADD a int');
$origin->sql('UPDATE busy SET n = -1 WHERE id = 2');
QuorumCluster::wait_until('the dry runs', sub { !grep { visits($_, 6) < 2 } @replicas });
open_gate(6);
is($migration->outcome, '00000', 'a dry run takes over when an entry writes a table of the migration');
$cluster->wait_applied;

begin_long_work(7, 'INSERT INTO indexed VALUES (-7); ALTER TABLE indexed ADD b int; UPDATE busy SET n = -2 WHERE id = 1');
$origin->sql('INSERT INTO busy VALUES (-8, -2)');
await_gate(8, @replicas);
open_gate(7);
QuorumCluster::wait_until('the workers to give up',
	sub { !grep { $_->sql(q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead'}) } @replicas }, 20);
open_gate(8);
is($migration->outcome, '00000', 'and when the migration reaches a table that an entry is writing');
$cluster->all_show('SELECT sum(n) FROM busy', -5, 'no write is lost');

# ---- The worker waits for users only until the migration has committed, here without its server.
my $cut_off = $replicas[1];
my $user = WaitingSession->new($cut_off);
begin_long_work(9, 'INSERT INTO indexed VALUES (-9); ALTER TABLE plan ADD d int');
$cut_off->sql(q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE query ~ 'hold_tables' AND pid <> pg_backend_pid()});
$user->run('BEGIN; LOCK plan IN ROW EXCLUSIVE MODE');
open_gate(9);
QuorumCluster::wait_until('the worker to wait for the user',
	sub { $cut_off->sql(q{SELECT count(*) FROM pg_locks WHERE relation = 'plan'::regclass AND NOT granted}) });
my $consensus = $cut_off->worker_pid('consensus');
kill('STOP', $consensus);
is($migration->outcome, '00000', 'a migration commits without a server that has fallen silent');
kill('CONT', $consensus);
QuorumCluster::wait_until('that server to apply it',
	sub { $cut_off->sql(q{SET quorum.read_consistency = local; SELECT count(*) FROM pg_attribute WHERE attname = 'd'}) }, 40);
$user->send('SELECT');
is($user->outcome, '40001', 'whose user then gives way');
$user->finish;

# ---- A learner confirms what has taken two seconds.
$origin->sql(sprintf q{SELECT quorum.demote_node('%s')}, $replicas[0]->name);
begin_long_work(10, 'SELECT pg_sleep(2); INSERT INTO indexed VALUES (-10); ALTER TABLE indexed ADD c int');
is($replicas[0]->sqlstate(q{SET statement_timeout = '8s'; UPDATE busy SET n = 0 WHERE id = 1}), '', 'a learner goes on too');
open_gate(10);
is($migration->outcome, '00000', 'and the migration commits');

done_testing();
