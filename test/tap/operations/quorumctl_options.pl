# Tier: long
# The options of quorumctl that test/tap/operations/quorumctl.pl leaves out, the kinds of data directory
# that join accepts or refuses, and names that need quoting.
use strict;
use warnings;
use lib 'test/lib';
use IPC::Run;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

sub wait_for_health
{
	my ($machine) = @_;
	return QuorumCluster::wait_until('all nodes to be healthy', sub { $machine->ctl('status', $machine->server)->{status} == 0 }, 180);
}

sub copy_backup
{
	my ($machine, $source) = @_;
	$machine->run_or_die(qw(pg_basebackup --no-sync --checkpoint=fast -h), $source->{home}, '-p', $source->{port}, '-D', $machine->{data});
	return;
}

sub rows { my ($machine) = @_; return $machine->sql('SELECT count(*) FROM t'); }

# ---- Names stay text, in SQL, connection strings, configuration files and command lines.
{
	my ($n1, $n2, $n3) = my @machines = map { Machine->new($_) } qw(n1 n2 n3);
	my ($database, $role) = (q{a, b'c\d;%s $(e) :#é}, q{x y'z\;%s `w` :+});
	my $quoted_database = "dbname='" . ($database =~ s/(['\\])/\\$1/gr) . "'";
	$n1->create_server;
	$n1->sql(qq{ALTER DATABASE app RENAME TO "$database"}, 'postgres');
	$_->{database} = $quoted_database foreach @machines;
	$n1->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');

	my @init = ('init', $n1->as_node, '-d', $database, '--peer-role', $role, '--tls', $Machine::tls, '--restart',
		'--peers', join(',', map { $_->address } $n2, $n3), '--writes', 'any', '--bindir', `pg_config --bindir` =~ s/\n//r);
	$n1->ctl_is([ @init, '--name', q{n'1} ], 2, qr/lower-case letters/, 'the name of a node is checked first');
	$n1->ctl_is([ @init, '--tls', 'host=elsewhere' ], 2, qr/only libpq's options for encryption/, '--tls takes nothing else');
	$n1->ctl_is([ @init, '--log', "$n1->{home}/\$(id)" ], 2, qr/pg_ctl cannot use the path/, "no path reaches pg_ctl's shell");
	$n1->ctl_is([ @init, '--peers', '0.0.0.0/0', '--dry-run' ], 0, qr/would create a cluster/, 'a node at a loopback address may admit a network');
	$n1->ctl_is([ @init, '--no-adopt' ], 0, qr/n1 is ready/, 'init with unusual names');
	is($n1->sql('SELECT writes, state FROM quorum.status, quorum.capture_status'), 'any|off', '--writes, --no-adopt');
	is((stat $Machine::password_file)[2] & 0777, 0600, 'the new password file is private');
	my $via = $n1->ctl_is([ (grep { !/^(--writes|any)$/ } @init), '--json' ], 0, qr/replicate database/, 'init adopts the database later')->{via};
	is($n1->sql('SELECT writes FROM quorum.status'), 'any', 'and keeps the mode without --writes');
	$n1->ctl_is([ @init, '--name', 'other' ], 3, qr/already node "n1"/, 'a node keeps its name');

	my $text = qq{it's \\ "\$(id)" # %s};
	$n2->ctl_is([ $n2->join_through($n1), '--via', $via, '--set', "app.note=\nfsync=off" ], 2, qr/\A[^\n]*line break/,
		'a line break would not survive ALTER SYSTEM');
	$n2->ctl_is([ $n2->join_through($n1), '--via', $via, '--set', 'fsync=maybe' ], 2, qr/requires a Boolean/, 'an invalid value is an error');
	unlike(slurp_file("$n2->{data}/postgresql.auto.conf"), qr/maybe/, 'and is not written');
	$n2->ctl_is([ $n2->join_through($n1), '--via', $via, '--set', 'fsync=on', '--set', "app.note=$text" ], 0, qr/learner until/,
		'join with unusual names, and a corrected value');
	is($n2->sql('SHOW app.note'), $text, '--set passes its value as it is');
	$n3->ctl_is([ $n3->join_through($n1), '--via', $via, '--logical' ], 0, qr/make n2 and n3 voters/, '--logical; two learners vote together');
	$n3->sql('INSERT INTO t VALUES (2)');
	is(rows($_), 2, $_->name . ' has the rows') foreach @machines;
	$n2->ctl_is([ 'config', $n2->server, 'quorum.lock_grace_period', '2s' ], 0, qr/on n3/, 'the peer role reaches all nodes');
	$_->kill9 foreach @machines;
}

# ---- Joins that must be refused, or have failed.
{
	my ($n1, $n2, $n3, $n4, $n5) = my @machines = map { Machine->new($_) } qw(n1 n2 n3 n4 n5);
	my $slots = sub { $n1->sql(q{SELECT string_agg(slot_name, ' ' ORDER BY slot_name) FROM pg_replication_slots}) };
	$n1->create_server;
	$n1->sql(join('; ', map { "CREATE TABLE a$_ (id int PRIMARY KEY)" } 1 .. 20));
	$n1->sql('CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1)');
	$_->create_standby($n1) foreach $n3, $n4, $n5;
	$n1->sql($_) foreach q{ALTER SYSTEM SET synchronous_standby_names = 'n3'}, 'SELECT pg_reload_conf()';
	my @init = ('init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', '--peers', join(',', map { $_->address } @machines));
	$n1->ctl_is([ @init, '--no-adopt' ], 0, qr/n1 is ready/, 'init without adoption');
	$n3->ctl_is([ $n3->join_through($n1) ], 3, qr/not replicated as a whole/, 'the synchronous standby has the only second copy of the tables');

	# An open transaction stops the adoption after its first 16 tables.
	{
		local %ENV = $n1->environment;
		my ($input, $output) = ("BEGIN; INSERT INTO t VALUES (2) RETURNING 'written';\n", '');
		my @psql = $n1->psql('');
		my $writer = IPC::Run::start([ @psql[ 0 .. $#psql - 2 ] ], '<', \$input, '>', \$output, IPC::Run::timeout(180));
		$writer->pump until $output =~ /written/;
		$n1->run($n1->psql(q{SET lock_timeout = '1s'}), '-c', 'CALL quorum.adopt_database()');
		$writer->finish;
	}
	is($n1->sql('SELECT state FROM quorum.capture_status'), 'adopting', 'the adoption is interrupted');
	$_->ctl_is([ $_->join_through($n1) ], 3, qr/\A[^\n]*not finished adopting/, $_->name . ' is refused before any step') foreach $n2, $n4;
	is($n4->sql('SELECT pg_is_in_recovery()'), 't', 'the standby is still one');
	$n1->ctl_is(\@init, 0, qr/replicate database/, 'init finishes the adoption');
	$n4->ctl_is([ $n4->join_through($n1), '--set', 'shared_preload_libraries=' ], 3, qr/\A[^\n]*must contain pg_quorum/, '--set cannot unload the library');

	# This backup has run without the library, and has a definition of its own.
	copy_backup($n2, $n1);
	append_to_file("$n2->{data}/postgresql.auto.conf", $n2->settings . "shared_preload_libraries = ''\nsynchronous_standby_names = ''\n");
	$n2->start;
	$n2->sql('ALTER TABLE t ALTER v SET DEFAULT 7');
	$n2->ctl_is([ $n2->join_through($n1), '--voter' ], 3, qr/definitions do not match.*public\.t\.v/s, "a diverged copy fails at the $_ run")
	  foreach 'first', 'second';

	$_->ctl_is([ $_->join_through($n1), '--set', 'fsync=maybe' ], 2, qr/\A[^\n]*requires a Boolean/, 'the join of standby ' . $_->name . ' is refused before any step') foreach $n4, $n5;
	$n4->ctl_is([ $n4->join_through($n1), '--rebuild', '--dry-run' ], 0, qr/would drop slot n4.*would delete/s, 'a dry run of its rebuild');
	$n4->ctl_is([ $n4->join_through($n1), '--rebuild' ], 0, qr/drop slot n4 on n1.*clone n1.*n4 is a learner until/s,
		'--rebuild replaces it, and the diverged node is not the second learner');
	$n5->ctl_is([ $n5->join_through($n1), '--logical', '--replace-data', '--learner' ], 0, qr/drop slot n5 on n1.*create an empty server/s,
		'so does --logical --replace-data');
	is($slots->() . ' ' . $n1->voters, 'n3 n1', 'their slots are gone, and no other node votes');

	# The promotion outlasts the server's patience with a learner that is behind.
	{
		my $apply = $n4->sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum apply'});
		local %ENV = $n2->environment;
		kill('STOP', $apply);
		$n1->sql('INSERT INTO t VALUES (3)');
		my $output = '';
		my $join = IPC::Run::start([ $Machine::tool, $n2->join_through($n1), '--rebuild' ], '<', '/dev/null', '>&', \$output);
		my $was_refused = eval {
			QuorumCluster::wait_until('the refusal', sub { slurp_file($n1->{log}) =~ /"n4" is not ready to become a voter/ }, 180);
			1;
		};
		kill('CONT', $apply);
		ok($join->finish && $was_refused, 'join repeats a promotion that was refused') or diag($output);
		like($output, qr/remove the old node n2.*clone n1.*make n2 and n4 voters/s, '--rebuild replaces the diverged node');
	}
	is($n2->sql('SELECT count(*) FROM pg_attrdef WHERE adrelid = $$t$$::regclass'), 0, 'which has lost its own definition');

	$n3->kill9;
	$n3->ctl_is([ $n3->join_through($n1), '--rebuild', '--dry-run' ], 0, qr/\A(?!.*would drop slot).*slot n3 may remain/s,
		'the slot of a standby that is down is only named');
	$_->kill9 foreach @machines;
}

# ---- The kinds of data directory.
my ($n1, $n2, $n3, $n4, $n5) = map { Machine->new($_) } qw(n1 n2 n3 n4 n5);
$n1->create_server;

# A machine from the same image has the same system identifier, but is no copy of the database.
$n1->sql('DROP DATABASE app', 'postgres');
copy_backup($n2, $n1);
append_to_file("$n2->{data}/postgresql.conf", $n2->settings);
$n2->start;
$n1->sql('CREATE DATABASE app', 'postgres');
$n1->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 1000)');

# As Patroni starts a server.
$n3->create_standby($n1);
$n3->run_or_die(qw(pg_ctl -s -w restart -D), $n3->{data}, '-l', $n3->{log}, '-o',
	"--config-file=$n3->{data}/postgresql.conf --max_worker_processes=8 -c max_connections=123 -p $n3->{port}");
$n1->sql($_) foreach q{ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (n3)'}, 'SELECT pg_reload_conf()';

$n1->ctl_is([ 'init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', '--peers',
		join(',', map { $_->address } $n2, $n3, $n4, $n5) ], 0, qr/n1 is ready/, 'init');

$n3->ctl_is([ $n3->join_through($n1), '--allow-fewer-copies', '--learner' ], 0, qr/command line sets max_worker_processes.*/s,
	'a standby with options on its command line; --allow-fewer-copies, --learner');
is($n3->sql(q{SELECT current_setting('max_worker_processes'), current_setting('max_connections')}), '16|123', 'only that option is dropped');
is($n1->sql('SHOW synchronous_standby_names'), '', 'commits no longer wait for it');

$n2->ctl_is([ $n2->join_through($n1) ], 3, qr/neither empty nor a copy/, 'a server from the same image is no copy');
ok($n2->postmaster, 'and still runs');
$n2->ctl_is([ $n2->join_through($n1), '--replace-data' ], 0, qr/clone n1.*n2 is a learner until/s, 'a read replica is not the second learner');
$n2->ctl_is([ $n2->join_through($n1), '--voter' ], 0, qr/\Amake n2 a voter/, '--voter');
is($n1->voters, 'n1 n2', 'two voters');
$n2->ctl_is([ $n2->join_through($n1), '--rebuild' ], 3, qr/only one copy/, 'one of two voters is not rebuilt');
$n3->ctl_is([ $n3->join_through($n1) ], 0, qr/\Amake n3 a voter/, 'a read replica becomes a voter');

# Nothing here may be deleted.
my $identity = slurp_file("$n2->{data}/pg_quorum/pgsql_tmp_journal/identity");
$n2->ctl_is([ $n2->join_through($n1), '--name', 'other', $_ ], 3, qr/belongs to node "n2"/, "$_ spares another member")
  foreach '--replace-data', '--rebuild';
$n2->ctl_is([ $n2->join_through($n1), '--host', $n4->address, '--replace-data' ], 3, qr/--rebuild DELETES/, 'and a member at another address');
$n2->ctl_is([ $n2->join_through($n1), '--rebuild', '--dry-run' ], 0, qr/would remove.*would delete/s, 'a dry run of a rebuild');
is(slurp_file("$n2->{data}/pg_quorum/pgsql_tmp_journal/identity"), $identity, 'the node is as it was');
is($n1->voters, 'n1 n2 n3', 'and votes');

mkdir($n4->{data}, 0755);
append_to_file("$n4->{data}/thesis.txt", 'the only copy');
$n4->ctl_is([ $n4->join_through($n1), $_ ], 3, qr/is not a data directory/, "$_ spares other files") foreach '--replace-data', '--rebuild';
ok(unlink("$n4->{data}/thesis.txt"), 'which are still there');
$n4->ctl_is([ $n4->join_through($n1), '--name', 'n2' ], 3, qr/already has a node named "n2"/, 'a name is not taken over');
$n4->ctl_is([ $n4->join_through($n1), '--name', 'n2', '--rebuild' ], 3, qr/running at another address/, 'nor is a running node replaced');

# A restored backup, from before the last writes.
$n1->sql(q{SELECT quorum.hold_log('n5')});
copy_backup($n5, $n1);
$n1->sql('INSERT INTO t VALUES (0)');
$n5->ctl_is([ $n5->join_through($n1), '--replace-data', '--learner' ], 0, qr/\A(?!.*(clone|delete)).*n5 is a learner\./s, 'a backup is used as it is');
is(rows($n5), 1001, 'and catches up');
is($n5->sql('SELECT count(*) FROM quorum.snapshot_progress'), 0, 'from the log');

# A removed node keeps its data until it is told otherwise.
$n1->ctl_is([ 'remove', $n1->server, 'n5', '--dry-run' ], 0, qr/would remove n5/, 'a dry run of remove');
$n1->ctl_is([ 'remove', $n1->server, 'n5' ], 0, qr/^remove n5/, 'remove');
$n5->ctl_is([ $n5->join_through($n1), '--replace-data' ], 3, qr/--rebuild DELETES/, 'a removed node is not replaced');
$n5->kill9;

# --logical uses an empty server, but not one with tables.
$n5 = do { my $port = $n5->{port}; my $new = Machine->new('n5'); $new->{port} = $port; $new };
$n5->create_server;
$n5->sql('CREATE TABLE precious (id int)');
$n5->ctl_is([ $n5->join_through($n1), '--logical' ], 3, qr/nor a running, empty server/, '--logical spares a server with tables');
$n5->sql('DROP TABLE precious');
$n5->ctl_is([ $n5->join_through($n1), '--logical', '--learner' ], 0, qr/\A(?!.*(create an empty|delete)).*n5 is a learner\./s, 'and uses an empty one');
is(rows($n5), 1001, 'which gets the rows');
$n1->ctl_is([ 'remove', $n1->server, 'n5' ], 0, qr/^remove n5/, 'remove it');
$n5->kill9;

# Tablespaces, and the progress bar, in a directory that mkdir left open to others.
mkdir("$n2->{home}/space");
$n2->sql("CREATE TABLESPACE space LOCATION '$n2->{home}/space'", 'postgres');
$n4->ctl_is([ $n4->join_through($n2) ], 3, qr/tablespace directory .* is not empty/, "the donor's tablespace is spared");
my @join4 = ($n4->join_through($n2), '--learner', '--tablespace-mapping', "$n2->{home}/space=$n4->{home}/space");
$n4->ctl_is([ @join4, '--max-rate', 'fast' ], 1, qr/transfer rate/, '--max-rate is passed on');
$n1->ctl_is([ 'remove', $n1->server, 'n4' ], 0, qr/stop keeping the log for n4/, 'remove ends the hold of an abandoned join');
{
	local %ENV = $n4->environment;
	my $terminal = '';
	ok(IPC::Run::run([ $Machine::tool, @join4, '--max-rate', '20M' ], '<', '/dev/null', '>pty>', \$terminal, '2>&1'), 'join on a terminal');
	like($terminal, qr/\[#+ *\] +\d+% \d+ of \d+ MB/, 'draws a progress bar');
}
is($n4->sql(q{SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'space'}), "$n4->{home}/space", '--tablespace-mapping');

# ---- The other commands.
wait_for_health($n1);
my $leader = $n1->ctl('status', $n1->server, '--json')->{json}{status}{leader_name};
my $follower = $leader eq 'n3' ? $n1 : $n3;
$n1->ctl_is([ 'switchover', $n1->server, '--dry-run' ], 0, qr/would switch over from $leader/, 'a dry run of switchover');
$n1->ctl_is([ 'switchover', $n1->server, 'n4' ], 3, qr/cannot lead/, 'a learner cannot lead');
$n1->ctl_is([ 'switchover', $n1->server, $leader ], 0, qr/\A$leader is the leader/, 'a switchover to the leader does nothing');
$n1->ctl_is([ 'resync', $n1->server, $follower->name, '--dry-run' ], 0, qr/would replace/, 'a dry run of resync');
$n1->ctl_is([ 'resync', $n1->server, $follower->name, '--donor', 'n2' ], 0, qr/is resynchronized/, '--donor');
is($follower->sql('SELECT donor_name FROM quorum.snapshot_progress'), 'n2', 'is the donor');
wait_for_health($n1);
isnt($n1->ctl_is([ 'switchover', $n1->server, '--json' ], 0, qr/./, 'a switchover to any node')->{leader}, $leader, 'changes the leader');

my @config = ('config', $n1->server);
my $before = $n1->sql('SHOW quorum.lock_grace_period');
$n1->ctl_is([ @config, '--all' ], 0, qr/^port +$n1->{port} +$n2->{port}/m, 'config --all');
$n1->ctl_is([ @config, 'quorum.lock_grace_period', '7s', '--dry-run' ], 0, qr/would set/, 'a dry run of config');
$n1->ctl_is([ @config, 'quorum.lock_grace_period' ], 0, qr/^quorum.lock_grace_period( +$before){4}$/m, 'changes nothing');
$n1->ctl_is([ @config, 'quorum.lock_grace_period', $_ ], 0, qr/on n4/, "config $_") foreach '7s', '--reset';
is($n4->sql('SHOW quorum.lock_grace_period'), $before, 'the default is back');
$n1->ctl_is([ @config, 'work_mem; SELECT 1', '1MB' ], 2, qr/not the name of a setting/, 'a name is checked');

my $socket = "host=$n1->{home} port=$n1->{port} dbname=app";
is(scalar @{ $n1->ctl_is([ 'top', '-d', $socket, '--json' ], 0, qr/./, 'top --json')->{nodes} }, 4, 'has all nodes');
{
	local %ENV = ($n1->environment, TERM => 'xterm');
	my ($keys, $terminal) = ('', '');
	my $top = IPC::Run::start([ $Machine::tool, 'top', '-d', $socket ], '<pty<', \$keys, '>pty>', \$terminal, IPC::Run::timeout(180));
	$top->pump until $terminal =~ /q: quit/;
	$keys = 'q';
	ok($top->finish && $terminal =~ /TROUBLE/, 'top draws its view until q is pressed');
}
isnt($n1->ctl('top', '--once', '-d', "host=$n5->{home} port=$n5->{port}")->{status}, 0, 'and fails if the node is down');

wait_for_health($n1);
$n1->ctl_is([ 'switchover', $n1->server, 'n2' ], 0, qr/n2 is the leader/, 'a switchover through another node');
$n2->ctl_is([ 'remove', $n2->server, 'n2' ], 0, qr/^switch over from n2.*^remove n2/ms, 'the leader switches over, and removes itself');
QuorumCluster::wait_until('the others to know', sub { $n1->voters eq 'n1 n3' });
done_testing();
