# P21: DDL that a replica takes long to confirm, or an index that it cannot finish, delays only what is related to it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

# With this grace period, a lock on the only replica holds up a confirmation until the test releases it.
my $cluster = QuorumCluster->new(nodes => 2, setup => 'server',
	conf => "fsync = off\nautovacuum = off\nquorum.lock_grace_period = 1h\nquorum.election_timeout = 20s");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

sub start
{
	my ($database, $sql) = @_;
	my $session = WaitingSession->new($leader, dbname => $database);
	$session->send($sql);
	return $session;
}

sub commits
{
	my ($database, $sql, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = $leader->query($sql, dbname => $database, timeout => 60);
	return ok($result->{ok}, $name) || diag($result->{stderr});
}

sub wait_for_process
{
	my ($node, $condition) = @_;
	return QuorumCluster::wait_until($condition, sub { $node->sql("SELECT count(*) FROM pg_stat_activity WHERE $condition") });
}

# Returns the session of a statement that the follower cannot confirm yet, and the session that blocks it there.
sub held_up
{
	my ($sql, $lock) = @_;
	$cluster->wait_applied;
	my $blocker = WaitingSession->new($follower);
	$blocker->run("BEGIN READ WRITE; SET LOCAL quorum.ddl = 'local'; $lock");
	my $session = start('postgres', $sql);
	wait_for_process($follower, $blocker->backend_pid . q{ = ANY (pg_blocking_pids(pid)) AND backend_type = 'quorum ahead'});
	return ($session, $blocker);
}

# ---- a long CREATE DATABASE
my ($creation, $blocker) = held_up('CREATE DATABASE other', q{COMMENT ON DATABASE template1 IS 'in the way'});
commits('postgres', q{CREATE ROLE team; CREATE ROLE migrator IN ROLE team; CREATE ROLE keeper; CREATE ROLE readers;
	CREATE ROLE spare; CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t OWNER TO migrator; GRANT SELECT ON t TO keeper},
	'DDL commits while a database is being created');
ok(!$creation->is_done, 'which is still waiting');
$blocker->finish;
is($creation->outcome, '00000', 'and then commits too');
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t OWNER TO migrator; INSERT INTO t VALUES (1);
	CREATE FUNCTION slow(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.8); RETURN $1; END'},
	dbname => 'other');

# ---- a long migration, which also creates a role
(my $migration, $blocker) = held_up('DO $$ BEGIN CREATE ROLE newcomer; SET ROLE migrator; ALTER TABLE t ADD n int; END $$', 'TABLE t');
commits('other', q{SET lock_timeout = '200ms'; CREATE INDEX slow ON t (slow(id)); RESET lock_timeout; DROP INDEX slow},
	'DDL in another database commits, and the blocker does not count for its lock_timeout');
commits('postgres', q{CREATE ROLE visitor; GRANT team TO visitor; ALTER ROLE migrator CONNECTION LIMIT 5; DROP ROLE visitor;
	ALTER DATABASE other SET work_mem = '5MB'}, 'so do unrelated changes of roles and databases');

my %related = (
	'DDL in the same database' => start('postgres', 'CREATE TABLE second ()'),
	'a change of a group of its role' => start('other', 'GRANT readers TO team'),
	'a change of a role with privileges in its database' => start('other', 'ALTER ROLE keeper NOINHERIT'),
	'renaming any role' => start('other', 'ALTER ROLE spare RENAME TO reserve'));
my %waits = map { $_ => $migration->backend_pid . ' = ANY (pg_blocking_pids(pid)) AND pid = ' . $related{$_}->backend_pid } keys %related;
ok(wait_for_process($leader, $waits{$_}), "$_ waits") foreach sort keys %related;
my $role_change = $related{'a change of a role with privileges in its database'}->backend_pid;
ok(wait_for_process($leader, "pid = $role_change AND pid IN (SELECT pid FROM pg_locks WHERE locktype = 'object'
	AND waitstart < now() - interval '500 ms')"), 'a change of a role keeps its place in the queue of that database');
commits('other', 'SET ROLE migrator; ALTER TABLE t ADD n int', 'other DDL does not queue behind those');
ok(!$migration->is_done, 'the migration is still waiting');
$leader->sql('SELECT pg_cancel_backend(' . $related{'renaming any role'}->backend_pid . ')');
is($related{'renaming any role'}->outcome, '57014', 'a cancel ends such a wait');
delete $related{'renaming any role'};
$blocker->finish;
is(join(' ', map { $_->outcome } $migration, values %related), '00000 00000 00000 00000', 'in the end all the rest commits');

# ---- an index build that waits for a report
$cluster->wait_applied;
my $file = q{SELECT pg_relation_filenode('t_pkey')};
my %before = map { $_ => $follower->sql($file, dbname => $_) } 'postgres', 'other';
my $report = WaitingSession->new($follower);
$report->run('BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE second');
$leader->sql('REINDEX INDEX CONCURRENTLY t_pkey', timeout => 60);
wait_for_process($follower, q{backend_type = 'quorum index builder' AND wait_event = 'virtualxid'});
$leader->sql('REINDEX INDEX CONCURRENTLY t_pkey', dbname => 'other', timeout => 60);
ok(QuorumCluster::wait_until('the other index', sub { $follower->sql($file, dbname => 'other') != $before{other} }),
	'the follower rebuilds an index of another database');
is($follower->sql($file), $before{postgres}, 'while the first one waits for a report');
$report->finish;
ok(QuorumCluster::wait_until('the first index', sub { $follower->sql($file) != $before{postgres} }), 'and is rebuilt afterwards');

done_testing();
