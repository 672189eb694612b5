# Tier: extra; starts early
# A login rule works or is reported, a removed one is gone, and no accepted setting keeps a node from
# starting.  The cluster replicates all databases, and its pg_hba.conf has CRLF.
use strict;
use warnings;

use File::Path qw(rmtree);
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($n1, $n2) = map { Machine->new($_) } qw(n1 n2);
my $hba = "$n1->{data}/pg_hba.conf";
my $problem = q{SELECT detail FROM quorum.problems WHERE node_name = 'n1' AND problem = };

sub shows
{
	my ($node, $query, $expected, $name) = @_;
	my $shown;
	eval { QuorumCluster::wait_until($name, sub { ($shown = $node->run($node->psql($query))->{out}) eq "$expected\n" }, 60) };
	return is($shown, "$expected\n", $name);
}

# These return the call's warnings or its error.
sub call
{
	my ($function, $name, $value) = @_;
	return $n1->run($n1->psql("SELECT quorum.$function('$name', " . (defined $value ? "'$value'" : 'NULL') . ')'))->{err};
}
sub rule { my @arguments = @_; return call('set_login_rule', @arguments); }
sub setting { my @arguments = @_; return call('set_server_setting', @arguments); }

sub write_hba
{
	my ($text) = @_;
	unlink($hba);
	append_to_file($hba, $text);
	utime(1, 1, $hba);    # the server leaves a file alone for two seconds after an edit
	return;
}

sub roles_are
{
	my ($expected, $name) = @_;
	return shows($n1, q{SELECT string_agg(user_name[1], ' ' ORDER BY line_number) FROM pg_hba_file_rules WHERE type <> 'local'},
		$expected, $name);
}

sub logs_in
{
	my ($role) = @_;
	return $n1->run('psql', '-Xwc', 'SELECT', "host=127.0.0.1 port=$n1->{port} dbname=shop user=$role password=secret")->{status} == 0;
}

sub stop { my ($node) = @_; return $node->run_or_die(qw(pg_ctl -s -w stop -D), $node->{data}); }

# ---- The peers' own rules
$n1->create_server;
$n1->sql($_, 'postgres') foreach 'CREATE DATABASE shop', q{CREATE ROLE former LOGIN PASSWORD 'secret'}, 'CREATE ROLE health LOGIN';
write_hba("local all,replication all peer\r\nhost all all 192.0.2.0/24 ident \r\nhost all all all reject \r\n");
my @init = ('init', $n1->as_node, '-d', 'app', '--peers', $n2->address, '--tls', $Machine::tls, '--all-databases', '--restart');
$n1->ctl_is(\@init, 0, qr/n1 is ready/, 'init, with a file that ends by rejecting everybody');
roles_are('all quorum_link all', 'the rule for the peers precedes that line');
is_deeply($n1->ctl_is([ @init, '--json' ], 0, qr/./, 'init again')->{steps}, [], 'finds its rule in spite of CRLF');
$n2->ctl_is([ $n2->join_through($n1) ], 0, qr/n2 is a learner/, 'a peer logs in');
is(rule('90 others', 'host all all 198.51.100.0/24 reject'), '', 'a line with the same method hides nothing');
$n1->ctl_is([ 'allow', $n1->server, '192.0.2.7' ], 0, qr/line 2 of .* matches first, with method ident.*Line 2 of/s,
	'a stricter line stays first, with a warning');
roles_are('all quorum_link quorum_link all +quorum_peer all', "the peers' stored rule precedes a stored rule for all roles");
unlike(slurp_file($hba), qr/(?<!\r)\n/, 'all new lines have CRLF');
is(rule('90 others', undef) . rule('peers 192.0.2.7/32', undef), '', 'rules are removed from such a file');
roles_are('all quorum_link quorum_link all', 'and are gone');

# ---- Hidden rules
my ($own) = slurp_file($hba) =~ /^(hostssl.*\n)/m;
$own = "local all,replication all peer\r\n$own";
write_hba("${own}host all all 127.0.0.0/8 scram-sha-256\r\nhost shop +pg_monitor 10.0.0.0/8 md5\r\n");
$n1->sql('GRANT pg_monitor TO former');
foreach my $case (
	[ 'host all former all reject', qr/no effect on some connections.*Line 3 /s, 'a rejection with a gap' ],
	[ 'hostssl shop former 10.1.0.0/16 cert', qr/has no effect\n.*Line 4 /s, 'a line for a group of the role' ],
	[ 'host shop former 10.1.0.0/16 scram-sha-256', qr/\A\z/, 'md5 lets SCRAM through' ],
	[ 'host app former 10.1.0.0/16 reject', qr/\A\z/, 'another database' ],
	[ 'host all former ::1/128 reject', qr/\A\z/, 'another address family' ],
	[ 'host all all 10.0.0.0/8 reject', qr/\A\z/, 'a line for fewer roles is an exception' ],
	[ 'host all former 127.0.0.1/32 reject', qr/has no effect\n.*Line 3 /s, 'a line for all roles' ])
{
	like(rule('50 former', $case->[0]), $case->[1], "hidden or not: $case->[2]");
}
shows($n1, "$problem 'stored_config_differs'", 'pg_hba.conf line 7 (hidden by line 3)', 'a hidden rule is a problem');
ok(logs_in('former'), 'and indeed has no effect');
like(rule('40 first', 'host all health 10.2.0.0/16 reject') . rule('41 second', 'host all health 10.2.3.0/24 trust'),
	qr/"41 second" has no effect.*"40 first" matches first/s, 'one stored rule hides another');
rule($_, undef) foreach '40 first', '41 second';
like(rule('10 health', 'host all health 127.0.0.1/32 trust'), qr/has no effect/, 'a rule with trust is hidden too');
roles_are('quorum_link all +pg_monitor health former', 'the block is written');

# As release 1.3 left it in a container: the block follows the rule of "quorumctl run".
my ($block) = slurp_file($hba) =~ /^(# BEGIN pg_quorum.*)/ms;
write_hba("${own}host all all all scram-sha-256  # quorumctl run \r\n$block" . $block =~ s/\r/  /gr);
roles_are('quorum_link health former all', "the block moves before the container's default, and a second one goes");
shows($n1, "SELECT count(*) FROM ($problem 'stored_config_differs') AS p", 0, 'the problem goes');
ok(logs_in('health') && !logs_in('former'), 'both rules work');

($block) = slurp_file($hba) =~ /^(# BEGIN pg_quorum.*^# END pg_quorum\r\n)/ms;
write_hba($block . $own . "host all health 127.0.0.1/32 trust\r\n");
like(rule('00', 'local all all reject'), qr/could lock out role .* from a local socket/, 'the superuser keeps the socket');
like(rule('10 health', undef), qr/has a copy of the former login rule/, 'a removal warns of a copy outside the block');
write_hba($own . $block);

# ---- Settings
my $stored = q{SELECT count(*) FROM quorum.configuration WHERE kind = 'setting'};
my $no_library = "$n1->{data}/PG_VERSION";
like(setting(@$_[ 0, 1 ]), qr/ERROR: .*$_->[2]/s, "$_->[0] = $_->[1] is refused")
  foreach [ 'max_worker_processes', 7, 'must be at least 8' ],
  [ 'quorum.cluster_slots', 'on', 'would not start.*requires wal_level = logical' ],
  [ 'quorum.heartbeat_interval', '3s', 'election_timeout must be at least 6000 ms' ],
  [ 'quorum.election_timeout', '50ms', 'must be at least 100 ms' ],
  [ 'max_connections', 5, 'must be at least 6' ],
  [ 'superuser_reserved_connections', 5000, 'max_connections must be at least 5003' ],
  [ 'max_locks_per_transaction', 2000000000, 'would not start.*MB of shared memory' ],
  [ 'shared_preload_libraries', "pg_quorum, $no_library", 'would not start.*could not load library' ],
  [ 'session_preload_libraries', $no_library, 'could not load library' ],
  [ 'post_auth_delay', '10min', 'logins would fail' ], [ 'idle_session_timeout', 30, 'logins would fail' ];
is($n1->sql($stored), 0, 'none of them is stored');

my $peer = "host=127.0.0.1 port=$n1->{port} dbname=app user=quorum_link";
is($n1->run_or_die('psql', '-XAtc', "SELECT quorum.check_config('setting', '$_', 'pg_quorum, $no_library')", $peer),
	't', "the peer role cannot load a library through $_") foreach 'session_preload_libraries', 'shared_preload_libraries';

# Each second change needs the first, which is in no file yet, and whose name sorts after it.
is(setting('wal_level', 'logical') . setting('quorum.cluster_slots', 'on'), '', 'a value may rest on the previous change');
like(setting('wal_level', undef), qr/would not start.*requires wal_level/s, 'a reset is refused too');
like(setting('max_worker_processes', undef), qr/must be at least 9/, 'also if the default is too low');
like(setting('max_replication_slots', 0), qr/must be at least 1/, 'cluster slots need a slot');
shows($_, q{SELECT count(*) FROM pg_file_settings WHERE name IN ('wal_level', 'quorum.cluster_slots')}, 2,
	$_->name . ' writes both') foreach $n1, $n2;

# The settings of a machine are not stored.
$n1->sql('GRANT ALTER SYSTEM ON PARAMETER ssl, ssl_cert_file, ssl_key_file, shared_buffers, min_wal_size, listen_addresses,'
	  . ' unix_socket_directories, dynamic_library_path, hba_file TO quorum_link');
shows($n2, q{SELECT has_parameter_privilege('quorum_link', 'hba_file', 'ALTER SYSTEM')}, 't', 'n2 has the privileges');
append_to_file("$n1->{home}/closed.conf", "local all all peer\n");
my $files = slurp_file("$n1->{data}/postgresql.auto.conf");
$n1->ctl_is([ 'config', $n1->server, @$_[ 0, 1 ] ], 3, qr/$_->[2]/s, "quorumctl config refuses $_->[0] $_->[1]")
  foreach [ 'shared_buffers', '7TB', 'MB of shared memory' ], [ 'min_wal_size', '2MB', 'must be at least twice' ],
  [ 'ssl', 'off', 'only with TLS' ], [ 'ssl_key_file', $no_library, 'would not start.*private key' ],
  [ 'listen_addresses', '192.0.2.1', 'would no longer listen' ], [ 'dynamic_library_path', '/nowhere', 'not installed' ],
  [ 'unix_socket_directories', '/nowhere', 'cannot write to directory' ],
  [ 'hba_file', "$n1->{home}/closed.conf", 'could lock out' ];
is(slurp_file("$n1->{data}/postgresql.auto.conf"), $files, 'and writes nothing');
my $without_tls = q{SELECT quorum.check_setting('ssl', 'off')};
$n1->sql("SELECT quorum.alter_node('n1', '$peer sslmode=prefer')");
is($n1->run($n1->psql($without_tls))->{err}, '', 'TLS can be turned off once the links no longer need it');
$n1->sql("SELECT quorum.alter_node('n1', '$peer $Machine::tls')");
like($n1->run($n1->psql($without_tls))->{err}, qr/only with TLS/, 'and not after they need it again');
system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=127.0.0.1),
	'-keyout', "$n1->{home}/new.key", '-out', "$n1->{home}/new.crt");
like($n1->run($n1->psql("SELECT quorum.check_setting('ssl_cert_file', '$n1->{home}/new.crt')"))->{err},
	qr/\AWARNING: .* do not match/, 'a certificate can be changed before its key');
$n1->sql(q{ALTER SYSTEM SET max_wal_size = '1GB'});
append_to_file("$n1->{data}/postgresql.conf", "max_wal_size = 2MB\n");
$n1->ctl_is([ 'config', $n1->server, 'max_wal_size', '--reset' ], 3, qr/must be at least twice/, 'nor does it reset to a bad value');

# What an editor or release 1.3 has written is reported, and does not block its own cure.
append_to_file("$n1->{data}/postgresql.auto.conf", "superuser_reserved_connections = 5000\nmax_locks_per_transaction = 2000000000\n");
$n1->sql('SELECT pg_reload_conf()');
shows($n1, "SELECT detail ~ 'superuser_reserved_connections' FROM ($problem 'restart_would_fail') AS p", 't', 'a bad combination is a problem');
$n1->sql($_) foreach q{ALTER SYSTEM SET TimeZone = 'Asia/Tokyo'}, 'SELECT pg_reload_conf()';
shows($n1, q{SELECT detail ~ '^TimeZone .*Asia/Tokyo' FROM quorum.problems WHERE problem = 'settings_differ'}, 't', 'settings are still compared');
$n1->sql($_) foreach 'ALTER SYSTEM RESET TimeZone', 'SELECT pg_reload_conf()';
like(setting('superuser_reserved_connections', undef), qr/\AWARNING: .* with or without this change/, 'one of two faults is cured');
is(setting('max_locks_per_transaction', undef), '', 'and the other');
shows($n1, "SELECT count(*) FROM ($problem 'restart_would_fail') AS p", 0, 'that problem goes');
stop($n2);
$n2->start;
shows($n2, q{SELECT current_setting('quorum.cluster_slots'), quorum.is_ready()}, 'on|t', 'a node restarts with what was accepted');
is_deeply([ glob("$n2->{data}/base/pgsql_tmp/*") ], [], 'no trial leaves a file');

# ---- A restore meets a newer pg_hba.conf, as on Debian.
is(rule('50 former', 'host shop former 127.0.0.1/32 scram-sha-256'), '', 'a rule from before the backup');
$n1->run_or_die(qw(pg_basebackup --no-sync --checkpoint=fast -h), $n1->{home}, '-p', $n1->{port}, '-D', "$n1->{home}/backup");
is(rule('60 later', 'host shop health 127.0.0.1/32 trust'), '', 'and one from after it');
QuorumCluster::wait_until('both logins', sub { logs_in('former') && logs_in('health') });
my $newer = slurp_file($hba);
stop($_) foreach $n1, $n2;
rmtree($n1->{data});
rename("$n1->{home}/backup", $n1->{data}) or die "rename: $!";
write_hba($newer);
$n1->start;
$n1->sql("SELECT quorum.create_cluster_from_backup('n1', '$peer $Machine::tls')");
roles_are('quorum_link former', 'the restored cluster has the rules of its backup');
like(slurp_file($hba), qr/^# not in the backup: host shop health/m, 'the later rule remains as a comment');
is(rule('50 former', undef), '', 'the earlier rule is removed');
QuorumCluster::wait_until('the reload', sub { !logs_in('former') });
ok(!logs_in('health'), 'neither role logs in');

done_testing();
