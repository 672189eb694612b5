# Tier: long
# quorumctl makes a cluster of three servers that each have their own data, roles, settings and login rules.
# No command deletes those, blocks them, or passes them on to another server.
use strict;
use warnings;
use lib 'test/lib';
use Lifecycle;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use RollingUpgrade 'wait_for';
use Test::More;

my ($n1, $n2, $n3) = my @machines = map { Machine->new($_) } qw(n1 n2 n3);

foreach my $i (1 .. 3)
{
	my $machine = $machines[ $i - 1 ];
	$machine->create_server;
	$machine->sql($_) foreach "CREATE ROLE clerk$i", "CREATE DATABASE wiki OWNER clerk$i",
	  "CREATE TABLE orders AS SELECT $i AS id; CREATE TABLE account (id int PRIMARY KEY)",
	  'CREATE VIEW accounts AS TABLE account', "ALTER SYSTEM SET lock_timeout = '${i}min'",
	  'ALTER SYSTEM SET max_connections = ' . (60 - 10 * $i), "ALTER SYSTEM SET synchronous_standby_names = 'spare$i'",
	  'ALTER SYSTEM SET synchronous_commit = local';
	$machine->sql("CREATE TABLE page AS SELECT $i AS id", 'wiki');
	append_to_file("$machine->{data}/pg_hba.conf", "host wiki clerk$i 192.0.2.$i/32 scram-sha-256\n");
}
$n1->sql(q{ALTER SYSTEM SET shared_preload_libraries = 'auto_explain'});
$n1->sql('ALTER SYSTEM RESET synchronous_standby_names');

# Values that a second server takes over, that it has one of its own for, and that belong to the machine.
sub configure_pair
{
	my ($first, $second) = @_;
	append_to_file("$first->{data}/postgresql.conf",
		"quorum.lock_grace_period = 3s\nquorum.commit_timeout = 1min\nquorum.copy_workers = 1\n");
	append_to_file("$second->{data}/postgresql.conf", "quorum.commit_timeout = 2min\n");
	return;
}
configure_pair($n1, $n2);

# Also shows that both databases accept writes.
sub own_state
{
	my ($machine) = @_;
	return join("\n", $machine->sql('UPDATE page SET id = id RETURNING id', 'wiki'),
		$machine->sql('UPDATE orders SET id = id RETURNING id'), $machine->sql(q{
			SELECT system_identifier, to_regclass('accounts'), ARRAY(SELECT rolname FROM pg_roles WHERE rolname ^@ 'clerk'),
				ARRAY(SELECT address FROM pg_hba_file_rules WHERE database = '{wiki}'),
				ARRAY(SELECT setting FROM pg_file_settings WHERE name ~ '^(lock_timeout|max_connections|synchronous)'
					AND sourcefile ~ 'auto' ORDER BY name)
			FROM pg_control_system()}));
}

my %before = map { $_->name => own_state($_) } @machines;

sub keeps_its_own
{
	my ($machine, $when) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return is(own_state($machine), $before{ $machine->name }, $machine->name . " keeps what is its own $when");
}

sub is_refused
{
	my ($machine, $arguments, $pattern, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return $machine->ctl_is($arguments, 3, qr/\Aquorumctl: error: .*$pattern/s, "$what is refused before any step");
}

# ---- init and join

my @init = ('init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', '--log', $n1->{log},
	'--peers', join(',', map { $_->address } $n2, $n3));
$n1->ctl_is([ @init, '--independent' ], 0, qr/\A(?!.*read-only).*keeps its own data/s, 'init says how to join');
$n1->sql(q{SELECT quorum.set_writes('leader')});
is_refused($n2, [ $n2->join_through($n1), '--logical' ], qr/set_writes\('any'\)/, 'a join in single-primary mode');
$n1->sql(q{SELECT quorum.set_writes('any')});
$n2->ctl_is([ $n2->join_through($n1) ], 0, qr/n2 is a learner until/, 'a join needs no --logical');
is($_->sql('SHOW quorum.read_lease'), '500ms', 'independent servers get the longest lease') foreach $n1, $n2;
is($n2->sql('SHOW shared_preload_libraries'), 'pg_quorum', "the member's other libraries are not taken over");
is_refused($n1, \@init, qr/Add --no-adopt/, 'an adoption');

{
	my ($s1, $s2) = my @in_sql = map { Machine->new($_) } qw(s1 s2);
	$_->create_server foreach @in_sql;
	configure_pair(@in_sql);
	foreach my $machine (@in_sql)
	{
		append_to_file("$machine->{data}/postgresql.conf", "shared_preload_libraries = pg_quorum\n");
		append_to_file("$machine->{data}/pg_hba.conf", "host all,replication quorum_link 127.0.0.1/32 scram-sha-256\n");
		Lifecycle::stop($machine);
		$machine->start;
		$machine->sql('CREATE EXTENSION pg_quorum');
	}
	like($s1->run($s1->psql(q{SELECT quorum.init('s1', 'host=127.0.0.1', NULL)}))->{err}, qr/role "quorum_link" does not exist/,
		'a new peer role needs a password');
	$s1->sql(q{SELECT quorum.init('s1', 'host=127.0.0.1', 'hush')});
	$s2->sql("SELECT quorum.join('s2', 'host=127.0.0.1', 'host=127.0.0.1 port=$s1->{port}', 'hush')");

	my $settings = q{SELECT name, setting, pending_restart FROM pg_settings WHERE name ^@ 'quorum.' ORDER BY name};
	is($n1->sql($settings), $s1->sql($settings), 'quorumctl init and quorum.init() give equal settings');
	is($n2->sql($settings), $s2->sql($settings), 'and so do quorumctl join and quorum.join()');
	is(join(' ', map { $n2->sql("SHOW quorum.$_") } qw(lock_grace_period commit_timeout copy_workers)), '3s 2min 2',
		"which take over the member's values, except their own and the machine's");
	is(join(' ', map { $_->sql('SELECT quorum.wants_vote()') } $n2, $s2), 't t', 'both learners wait for a vote');
	Lifecycle::stop($_) foreach @in_sql;
}

$n1->sql(q{INSERT INTO account VALUES (1)});
$n1->sql(q{SELECT quorum.replicate('account')});
$n3->sql($_, 'postgres') foreach 'ALTER DATABASE app RENAME TO real_app', q{CREATE DATABASE app ENCODING 'LATIN1' TEMPLATE template0};
is_refused($n3, [ $n3->join_through($n2), '--logical' ], qr/encoding "LATIN1" here/, 'a database with another encoding');
$n3->ctl_is([ $n3->join_through($n2), qw(-d real_app --dry-run) ], 0, qr/join the cluster/, '-d names another database');
$n3->sql($_, 'postgres') foreach 'DROP DATABASE app', 'ALTER DATABASE real_app RENAME TO app';
$n3->sql('INSERT INTO account VALUES (3)');
$n3->ctl_is([ $n3->join_through($n2), '--logical' ], 3, qr/\A(?!.*(?:could not undo|--rebuild)).*has rows.*--overwrite/s,
	'rows in a marked table are not replaced unasked');
is($n3->sql('TABLE accounts'), 3, 'and are still there');
$n3->ctl_is([ $n3->join_through($n2), qw(--logical --overwrite) ], 0, qr/n3 is a voter/, '--overwrite replaces them');
$n3->sql('INSERT INTO account VALUES (2)');
is($_->sql('SELECT sum(id) FROM accounts'), 3, $_->name . ' shares the marked table') foreach @machines;
keeps_its_own($_, 'in the cluster') foreach @machines;

# ---- other commands

my $superuser = "host=$n1->{home} port=$n1->{port} dbname=app";
is_refused($n1, [ 'config', '-d', $superuser, qw(max_worker_processes 20) ], qr/ALTER SYSTEM/, 'a setting for all servers');
$n1->ctl_is([ 'config', $n1->server, qw(quorum.lock_grace_period 2s) ], 0, qr/on n3/, "pg_quorum's own settings can be changed");
is_refused($n3, [ $n3->join_through($n1), '--rebuild' ], qr/rejoin_cluster/, 'a rebuild');
is_refused($n3, [ 'recover', $n3->server, qw(--accept-data-loss --rebuild) ], qr/local data/, 'a rebuild after a recovery');
is_refused($n3, [ 'leave', $n3->server, '--restart' ], qr/--writable/, 'leaving a read-only database behind');

# The leader compares the settings at once before it hands over, and would keep its place if they counted.
$n1->ctl_is([ 'switchover', $n1->server, 'n1' ], 0, qr/n1 is the leader/, 'a switchover');
$n3->sql($_) foreach 'ALTER SYSTEM SET quorum.leader_priority = 1', 'SELECT pg_reload_conf()';
ok(wait_for($n1, 'SELECT leader_name FROM quorum.status', 'n3'), 'a server with settings and login rules of its own can lead');
is($n1->sql(q{SELECT count(*) FROM quorum.problems WHERE problem ~ 'differ|lower'}), 0, 'and no difference is reported');
$n3->sql($_) foreach 'ALTER SYSTEM RESET quorum.leader_priority', 'SELECT pg_reload_conf()';

# ---- out of the cluster, and back

$n1->ctl_is([ 'remove', $n1->server, 'n3' ], 0, qr/remove n3/, 'remove');
wait_for($n3, 'SELECT role FROM quorum.status', 'removed');
is_refused($n3, [ $n3->join_through($n1), '--logical' ], qr/rejoin_cluster/, 'the join of a removed node');
$n3->sql(sprintf(q{CALL quorum.rejoin_cluster('n3', '%s', via => '%s')},
	map { "host=127.0.0.1 port=$_->{port} dbname=app user=quorum_link $Machine::tls" } $n3, $n1));
is($n1->voters, 'n1 n2 n3', 'it rejoins as the hint says');
keeps_its_own($n3, 'through a rejoin');

# ---- a dead server is restored from its own backup

$n2->run_or_die(qw(pg_basebackup --no-sync --checkpoint=fast -h), $n2->{home}, '-p', $n2->{port}, '-D', "$n2->{home}/backup");
$n2->kill9;
$n2->{data} = "$n2->{home}/backup";
$n2->start;
is($n2->sql(q{DO $$BEGIN PERFORM quorum.request_transfer(0); EXCEPTION WHEN read_only_sql_transaction THEN END$$; SELECT 'retry'}),
	'retry', 'a node that still takes it for the leader is told to ask again');
$n1->ctl_is([ 'remove', $n1->server, 'n2' ], 0, qr/remove n2/, 'the old member is removed');
$n1->sql('INSERT INTO account VALUES (10)');
$n2->ctl_is([ $n2->join_through($n1) ], 0, qr/n2 is a voter/, 'the backup joins as it is');
is($n2->sql('DELETE FROM account WHERE id = 10 RETURNING id'), 10, 'and has caught up');
keeps_its_own($n2, 'after a restore');

# ---- the nodes' password, which each server has for itself

my $new_password = "$n1->{home}/new_password";
append_to_file($new_password, "second\n");
$_->ctl('rotate-password', $_->server, '--password-file', $new_password) foreach @machines, @machines;
$n1->ctl_is([ 'rotate-password', $n1->server, '--password-file', $new_password ], 0, qr/no node accepts the old/, 'a rotation');

# ---- leaving

$n3->ctl_is([ 'leave', $n3->server, qw(--restart --writable --log), $n3->{log} ], 0, qr/plain server/, 'leave --writable');
keeps_its_own($n3, 'after leaving');
is($n3->sql('SELECT sum(id) FROM accounts'), 3, 'with the rows of the marked table');

done_testing();
