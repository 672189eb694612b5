# Tier: extra; starts early
# Every command of quorumctl, on the way from a server with TLS and a synchronous standby to three voters.
# test/tap/operations/quorumctl_options.pl has the other options, and quorumctl_kills.pl interrupts the commands.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);
my $password = q{a:b\c'd"e $(f) %s};
append_to_file($Machine::password_file, "$password\n");

sub files_of_n1 { return join('', map { -e $_ ? slurp_file($_) : '' } glob("$n1->{data}/*.conf"), "$n1->{home}/.pgpass"); }

$n1->create_server;
$n1->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(1, 1000); CREATE UNLOGGED TABLE scratch (id int)');
$n3->create_standby($n1);

# Neither the standby nor a base backup has these, since their file is outside the data directory.
append_to_file("$n1->{home}/shared.conf", "datestyle = 'iso, dmy'\nsearch_path = 'public, shop'\napp.region = 'eu'\n");
append_to_file("$n1->{data}/postgresql.conf", "include '$n1->{home}/shared.conf'\n");
$n1->sql($_) foreach q{ALTER SYSTEM SET synchronous_standby_names = 'n3'}, 'SELECT pg_reload_conf()';

# ---- check and init
my @init = ('init', $n1->as_node, '-d', 'app', '--peers', $n3->address, '--tls', $Machine::tls);
$n1->ctl_is(['status'], 2, qr/no node is named/, 'there is no default node');
$n1->ctl_is([ 'status', '-d', "host=127.0.0.1 port=$n2->{port}" ], 5, qr/could not connect/, 'a node that is down');
$n1->ctl_is([ 'status', '-d', "host=127.0.0.1 port=$n2->{port} password=x" ], 2, qr/must not contain a password/, 'no passwords in arguments');
$n1->ctl_is([ @init, '--peers', "127.0.0.1 trust\n" ], 2, qr/not a valid address/, 'an address cannot carry more into pg_hba.conf');
$n3->ctl_is([ 'check', $n3->server, '-d', 'app' ], 3, qr/is a standby/, 'check refuses a standby');
$n1->ctl_is([ 'check', $n1->server, '-d', 'app' ], 4, qr/server is suitable/, 'without the library, check looks at the server only');

my ($files, $postmaster) = (files_of_n1(), $n1->postmaster);
$n1->ctl_is([ @init, '--restart', '--dry-run' ], 0, qr/would restart the server.*would create a cluster/s, 'a dry run of init');
is(files_of_n1(), $files, 'changes no file');
$n1->ctl_is(\@init, 4, qr/must restart/, 'init stops before a restart that it was not told to do');
is($n1->postmaster, $postmaster, 'the server still runs');
$n1->ctl_is([ @init, '--restart' ], 0, qr/max_worker_processes stays at 8/, 'init, which does not make the standby pause');
is($n1->sql('SELECT writes, state FROM quorum.status, quorum.capture_status'), 'leader|complete', 'the database is replicated');
is_deeply($n1->ctl_is([ @init, '--restart', '--json' ], 0, qr/verify-full/, 'init again')->{steps}, [], 'has nothing to do');
$files = files_of_n1();
$n1->ctl_is([ @init, '--password-file', "$n1->{home}/lost" ], 0, qr/write the password/, 'init with a missing password file');
is(slurp_file("$n1->{home}/lost"), "$password\n", 'writes the password that works');
append_to_file("$n1->{home}/wrong", "wrong\n");
$n1->ctl_is([ @init, '--password-file', "$n1->{home}/wrong" ], 3, qr/has another password/, 'a wrong one is refused');
is(files_of_n1(), $files, "neither changes the server's password file");
$n1->ctl_is([ 'check', $n1->server, '-d', 'app' ], 0, qr/^local: .*scratch/m, 'check lists what stays local');
is($n1->sql(q{SELECT DISTINCT type, auth_method FROM pg_hba_file_rules WHERE type <> 'local'}), 'hostssl|scram-sha-256', 'peers need TLS and a password');

# ---- join
my @join3 = $n3->join_through($n1);
$n3->ctl_is(\@join3, 3, qr/fewer than 2 copies/, 'the synchronous standby cannot join first');
is($n3->sql('SELECT pg_is_in_recovery()') . $n1->sql('SHOW synchronous_standby_names'), 'tn3', 'and is still that');

Machine::has_debian_layout() ? $n2->create_debian_cluster : $n2->create_server;
my @join2 = $n2->join_through($n1);
my $control = slurp_file("$n2->{data}/global/pg_control");
$n2->ctl_is(\@join2, 3, qr/--replace-data DELETES/, 'join does not delete a data directory unasked');
$n2->ctl_is([ @join2, '--replace-data', '--dry-run' ], 0, qr/would delete.*would clone/s, 'a dry run of join');
is(substr(slurp_file("$n2->{data}/global/pg_control"), 0, 8), substr($control, 0, 8), 'the data is still there');
$n2->ctl_is([ @join2, '--replace-data' ], 1, qr/quorumctl allow 127.0.0.1:$n2->{port}/, 'the leader has no password for an unexpected address');
$n1->ctl_is([ 'allow', $n1->server, $n2->address ], 0, qr/\.pgpass/, 'allow');
$n2->ctl_is([ @join2, '--replace-data' ], 0, qr/\A(?!.*clone).*n2 is a learner until/s, 'the same command goes on, without a second clone');
is($n1->voters, 'n1', 'no two voters');
is($n2->sql('SELECT name FROM quorum.configuration'), 'peers 127.0.0.1/32', 'the cluster stores the rule of allow');

$n1->sql('CREATE DATABASE other', 'postgres');
$n3->ctl_is(\@join3, 3, qr/does not replicate: other/, 'another database would lose its synchronous copy');
$n1->sql('DROP DATABASE other', 'postgres');
$n3->ctl_is([ @join3, '--name', 'n2' ], 3, qr/\A[^\n]*already has a node named "n2"/, 'a name that is taken is refused before any step');
$n1->sql($_) foreach 'INSERT INTO t VALUES (0)', q{SET quorum.ddl = 'local'; CREATE TABLE notes (id int)};
$n3->ctl_is(\@join3, 0,
	qr/make n2 a voter.*clear synchronous_standby_names on n1.*restart.*promote.*n3 is a voter.*synchronous copy: public\.notes\n/s,
	'the standby stays synchronous until a second node votes; a local table gets a warning');
is($n1->voters, 'n1 n2 n3', 'three voters');
is($_->sql(q{SELECT count(*), current_setting('synchronous_standby_names'), (SELECT count(*) FROM pg_replication_slots) FROM t}), '1001||0',
	$_->name . ' has the rows, and neither a synchronous standby nor a slot') foreach $n1, $n2, $n3;
is($_->sql(q{SELECT date '03/04/2025', current_setting('search_path'), current_setting('app.region')}), '2025-04-03|public, shop|eu',
	$_->name . ' has the settings of its source') foreach $n2, $n3;
is_deeply($n2->ctl_is([ @join2, '--replace-data', '--json' ], 0, qr/"is_voter": true/, 'join again')->{steps}, [], 'has nothing to do');

# ---- status and top
QuorumCluster::wait_until('all nodes to be healthy', sub { $n1->ctl('status', $n1->server)->{status} == 0 });
my @remote = ('-d', "host=127.0.0.1 port=$n1->{port} dbname=app user=quorum_link $Machine::tls");
is(join(' ', map { $_->{node_name} } @{ $n3->ctl('status', @remote, '--json')->{json}{nodes} }), 'n1 n2 n3', 'status, over TLS');
$n2->ctl_is([ 'top', $n2->server, '--once', '--interval', '0.1' ], 0, qr/^n2 \(.*^per second/ms, 'top');

# ---- config
$n2->sql($_) foreach q{ALTER SYSTEM SET work_mem = '9MB'}, q{ALTER SYSTEM SET lock_timeout = '300s'}, 'SELECT pg_reload_conf()';
QuorumCluster::wait_until('the reload', sub { $n2->sql('SHOW work_mem') eq '9MB' });
my $settings = $n1->ctl_is([ 'config', $n1->server, '--json' ], 0, qr/./, 'config')->{settings};
is_deeply([ @$settings{qw(work_mem port wal_level)} ], [ { n1 => '4MB', n2 => '9MB', n3 => '4MB' }, undef, undef ], 'shows unexpected differences only');
is_deeply($settings->{lock_timeout}, { n1 => '0', n2 => '5min', n3 => '0' }, 'also of a setting that its own session changes');
is(join(' ', grep { /^(tcp_|search_path|datestyle|app\.)/ } keys %$settings), '', 'and none that only the sessions have');
$n1->sql('GRANT ALTER SYSTEM ON PARAMETER shared_preload_libraries, ssl_key_file TO quorum_link');
$files = files_of_n1();
$n1->ctl_is([ 'config', $n1->server, 'shared_preload_libraries', 'pg_quorum, pg_stat_statments' ], 3,
	qr/library "pg_stat_statments" .* is not installed/, 'a mistyped library is refused');
$n1->ctl_is([ 'config', $n1->server, 'shared_preload_libraries', '$libdir/plpgsql, pg_quorum', '--dry-run' ], 0, qr/would set/, 'installed libraries are accepted');
foreach my $node ($n1, $n2)
{
	append_to_file("$node->{data}/new.key", slurp_file($node->sql('SHOW ssl_key_file')));
	chmod(0600, "$node->{data}/new.key");
}
$n1->ctl_is([ 'config', $n1->server, 'ssl_key_file', 'new.key' ], 3, qr/node "n3": .*cannot read file "new.key"/, 'a file that the last node lacks is refused');
is(files_of_n1(), $files, 'the first node has written nothing');
$n1->ctl_is([ 'config', $n1->server, 'temp_buffers', '5MB' ], 3, qr/may not change temp_buffers on node "n2"/, 'a change needs the privilege on all nodes');
is($n1->sql('SHOW temp_buffers'), '8MB', 'or no node has it');
$n1->ctl_is([ 'config', @remote, 'quorum.lock_grace_period', q{1'; DROP TABLE t; --} ], 3, qr/invalid value/, 'a value stays text');
$n1->ctl_is([ 'config', @remote, 'quorum.lock_grace_period', '3s' ], 0, qr/on n3/, 'a setting for all nodes');
is($_->sql('SHOW quorum.lock_grace_period'), '3s', $_->name . ' has it') foreach $n1, $n2, $n3;
$n1->ctl_is([ 'config', @remote, 'quorum.read_lease', '100ms' ], 4, qr/Restart n1, n2, n3/, 'a setting that needs a restart');
$n1->ctl_is([ 'config', $n1->server, @$_ ], 3, qr/must contain pg_quorum|must remain "app"|might not reach/, "config @$_ is refused")
  foreach [qw(shared_preload_libraries --reset)], [qw(shared_preload_libraries pg_quorum2)], [qw(quorum.database --reset)],
  [qw(quorum.database postgres)], [qw(listen_addresses --reset)];

# ---- switchover, resync, remove
$n1->ctl_is([ 'switchover', @remote, q{n2'} ], 3, qr/no node named "n2'"/, 'an unknown node');
$n1->ctl_is([ 'switchover', @remote, 'n2' ], 0, qr/^n2 is the leader/m, 'switchover');
$n2->ctl_is([ 'resync', $n2->server, 'n2' ], 3, qr/cannot resynchronize the leader/, "the server's refusal is passed on");
$n2->ctl_is([ 'resync', $n2->server, 'n3', '--drop-local-objects' ], 0, qr/n3 is resynchronized/, 'resync of another node');
is($n3->sql('SELECT phase FROM quorum.snapshot_progress'), 'done', 'which has copied the tables');

$n3->kill9;
QuorumCluster::wait_until('status to notice', sub { $n2->ctl('status', $n2->server)->{status} == 6 });
$n2->ctl_is([ 'config', $n2->server, 'quorum.leader_priority', '--reset' ], 5, qr/node "n3"/, 'no setting of the machine changes while a node is down');
$n1->ctl_is([ 'config', $n1->server, 'lock_timeout', '7min' ], 6, qr/gets the change when it returns/,
	'a superuser on a follower stores another setting, without a GRANT');
is($_->sql('SHOW lock_timeout'), '7min', $_->name . ' has it, whatever ALTER SYSTEM had set') foreach $n1, $n2;
$n2->ctl_is([ 'remove', $n2->server, 'n3' ], 0, qr/tolerate no failure/, 'remove');
is($n2->voters, 'n1 n2', 'two voters remain');
$n2->ctl_is([ 'remove', $n2->server, 'n3' ], 0, qr/no node named/, 'remove again');
$n1->kill9;
QuorumCluster::wait_until('status to notice', sub { $n2->ctl('status', $n2->server)->{status} == 7 });

unlike(join('', $Machine::all_output, map { slurp_file($_->{log}) } $n1, $n2, $n3), qr/\$\(f\)/, 'the password is in no output and no log');
done_testing();
