# Tier: long
# quorumctl on servers as people have them: other languages, configuration and certificates in any
# directory, and WAL on its own volume.  Also options that cannot take effect, and progress.
# test/deploy/systemd_hosts.py has host names that resolve to loopback.
use strict;
use warnings;
use lib 'test/lib';
use File::Copy qw(copy);
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SmallDisk;
use Test::More;

my $has_mounts = SmallDisk::can_be_made();
SmallDisk::leave_mount_namespace() if $has_mounts;
my ($n1, $n2, $n3, $n4) = my @machines = map { Machine->new($_) } qw(n1 n2 n3 n4);
my ($certificates) = $Machine::tls =~ m{sslrootcert=(.*)/};

sub stop { my ($machine) = @_; return $machine->run_or_die(qw(pg_ctl -s -w stop -D), $machine->{data}); }
sub leftovers { return join(' ', map { glob("$_/quorumctl.*") } @_); }

# Without the --set options of join_through(), so that the server's own configuration counts.
sub join_command
{
	my ($machine, @more) = @_;
	return [ 'join', $machine->as_node, '--log', $machine->{log}, '--learner',
		'--via', "host=127.0.0.1 port=$n1->{port} dbname=app $Machine::tls", @more ];
}

sub rebuild_and_check
{
	my ($machine, $what, @more) = @_;
	$machine->ctl_is(join_command($machine, '--rebuild', @more), 0, qr/is a learner/, "a rebuild $what");
	is($machine->sql('TABLE t'), 1, 'has the rows');
	return;
}

# ---- The first server speaks German, if this machine can make that locale.
my $is_german = $n1->run(qw(localedef -i de_DE -f UTF-8), "$n1->{home}/de_DE.UTF-8")->{status} == 0;
my @init = ('init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart',
	'--peers', join(',', map { $_->address } $n2, $n3, $n4));
{
	local @ENV{qw(LOCPATH LC_ALL)} = ($n1->{home}, 'de_DE.UTF-8') if $is_german;
	$n1->create_server;
	$n1->sql(q{CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)});
	$n1->sql(q{ALTER SYSTEM SET lc_messages = 'de_DE.UTF-8'}) if $is_german;

	my $started = $n1->postmaster;
	chmod(0644, "$certificates/server.key");
	$n1->ctl_is(\@init, 3, qr/would reject its key.*mode 0600/s, 'init refuses a restart that would fail');
	chmod(0600, "$certificates/server.key");
	is($n1->postmaster, $started, 'the server still runs');
	$n1->ctl_is(\@init, 0, qr/n1 is ready/, 'init');

	my $warnings = $n1->run_or_die('/usr/bin/python3', '-B', '-c', <<'PYTHON', $n1->{home}, $n1->port);
import sys
from quorumctl.base.db import Connection
local = Connection({"host": sys.argv[1], "port": sys.argv[2], "dbname": "app"}, "n1")
local.run("DO $$BEGIN RAISE NOTICE 'a notice'; RAISE WARNING 'a warning'; END$$")
print(local.take_warnings())
PYTHON
	is($warnings, "['a warning']", "the server's warnings are recognized");
}

# ---- Options that init cannot apply to a node.
$n1->ctl_is([ @init, @$_[ 0, 1 ] ], 3, $_->[2], "init refuses another $_->[0]")
  foreach [ '--tls', 'sslmode=require', qr/quorumctl tls/ ], [ '--host', $n4->address, qr/alter_node/ ],
  [ '--peer-role', 'other', qr/connect as role "quorum_link"/ ];
$n1->ctl_is(\@init, 0, qr/\An1 is ready/, 'but accepts the same options again');

# ---- Configuration with any name in the data directory, and pg_wal as a link.
$n2->create_server;
stop($n2);
mkdir("$n2->{data}/$_") foreach qw(tls pg_hba.d);
copy("$certificates/server.$_->[0]", "$n2->{data}/tls/$_->[1]") foreach [ 'crt', 'cert' ], [ 'key', 'private' ];
chmod(0600, "$n2->{data}/tls/private");
append_to_file("$n2->{data}/pg_hba.d/admins", "postgres\n");
append_to_file("$n2->{data}/pg_hba.conf", "host all \@pg_hba.d/admins 192.0.2.0/24 reject\n");
append_to_file("$n2->{data}/site.inc", "ssl_cert_file = 'tls/cert'\nssl_key_file = 'tls/private'\n");
append_to_file("$n2->{data}/postgresql.conf", "include 'site.inc'\n");
my ($wal, $other_wal) = map { "$n2->{home}/$_" } qw(wal other_wal);
rename("$n2->{data}/pg_wal", $wal) and symlink('../wal', "$n2->{data}/pg_wal") or die "pg_wal: $!";
append_to_file("$wal/README", 'mine');
$n2->start;
$n2->sql('CREATE TABLE precious AS SELECT 7');

my $started = $n2->postmaster;
$n2->ctl_is(join_command($n2, '--replace-data', @$_[ 0, 1 ]), $_->[2], $_->[3], "@$_[0, 1] is refused")
  foreach [ '--set', 'ssl=off', 3, qr/\A[^\n]*need TLS/ ], [ '--waldir', $n1->{home}, 3, qr/\A[^\n]*is not empty/ ],
  [ '--waldir', "$n2->{data}/wal", 2, qr/\A[^\n]*must not contain each other/ ];
rename("$n2->{data}/site.inc", "$n2->{home}/site.inc");
$n2->ctl_is(join_command($n2, '--replace-data'), 3, qr/\A[^\n]*site\.inc.*hint: Correct/s, 'so is a broken configuration');
rename("$n2->{home}/site.inc", "$n2->{data}/site.inc");
is($n2->postmaster, $started, 'all before the server is stopped');

append_to_file("$n1->{data}/unreadable", '');
chmod(0, "$n1->{data}/unreadable");
$n2->ctl_is(join_command($n2, '--replace-data'), 1, qr/is unchanged/, 'a base backup fails');
unlink("$n1->{data}/unreadable");
$n2->start;
is($n2->sql('TABLE precious') . leftovers($wal), 7, 'the old server still has its WAL');

$n2->ctl_is(join_command($n2, '--replace-data'), 0, $is_german ? qr/n2 is a learner.*lacks locale "de_DE/s : qr/n2 is a learner/,
	'--replace-data, on a machine without the language of the donor');
is($n2->sql('SHOW ssl_key_file'), 'tls/private', 'the configuration is in force');
is(readlink("$n2->{data}/pg_wal"), $wal, 'pg_wal leads where it did');
is(slurp_file("$wal/README") . leftovers($wal, $n2->{data}), 'mine', 'other files stay, and nothing is left over');

$n2->ctl_is(join_command($n2, @$_[ 0, 1 ]), 3, qr/\A[^\n]*$_->[0] cannot/, "$_->[0] is refused for a member")
  foreach [ '--waldir', $other_wal ], [ '--set', 'work_mem=77MB' ];
$n2->ctl_is(join_command($n2, '--waldir', $wal, '--set', 'ssl=on'), 0, qr/\An2 is a learner/, 'unless it has that already');
rebuild_and_check($n2, 'with --waldir and --logical', '--waldir', $other_wal, '--logical');
is(readlink("$n2->{data}/pg_wal") . ' ' . join(' ', glob("$wal/*")), "$other_wal $wal/README", 'and has moved the WAL');
$n2->kill9;

# ---- Configuration outside the data directory, named by -D or by config_file.
$n3->create_server;
stop($n3);
my $etc = "$n3->{home}/etc";
mkdir($etc);
rename("$n3->{data}/$_", "$etc/$_") foreach qw(postgresql.conf pg_hba.conf pg_ident.conf);
append_to_file("$etc/postgresql.conf", "data_directory = '$n3->{data}'\ncluster_name = 'mine'\n");
$n3->run_or_die(qw(pg_ctl -s -w start -D), $etc, '-l', $n3->{log});
chmod(0500, $etc);
$n3->ctl_is(join_command($n3, '--replace-data'), 3, qr/\A[^\n]*cannot write "[^"]*pg_hba.conf"/, 'pg_hba.conf must be writable');
chmod(0700, $etc);
rebuild_and_check($n3, "of a server that was started in its configuration's directory");
$n3->ctl_is([ 'status', '-D', $etc, '--json' ], 6, qr/"node_name": "n3"/, '-D takes that directory too');

stop($n3);
append_to_file("$etc/postgresql.conf", "hba_file = '$etc/pg_hba.conf'\nident_file = '$etc/pg_ident.conf'\n");
$n3->run_or_die(qw(pg_ctl -s -w start -D), $n3->{data}, '-l', $n3->{log}, '-o', "-c config_file=$etc/postgresql.conf");
rebuild_and_check($n3, 'of a server with config_file on its command line');
is($n3->sql(q{SELECT current_setting('cluster_name'), current_setting('hba_file')}), "mine|$etc/pg_hba.conf", 'and its configuration');
$n3->kill9;

# ---- pg_wal as a mount point.
SKIP:
{
	skip('no mount namespaces', 5) unless $has_mounts;
	mkdir($n4->{data}, 0700);
	SmallDisk::mount("$n4->{data}/pg_wal", 300);
	$n4->ctl_is([ $n4->join_through($n1), '--learner' ], 0, qr/n4 is a learner/, 'a join onto an empty WAL volume');
	rebuild_and_check($n4, 'with that volume');
	is(leftovers($n4->{data}, "$n4->{data}/pg_wal"), '', 'and leaves nothing');
	$n4->ctl_is(join_command($n4, '--rebuild', '--waldir', "$n4->{home}/wal"), 3, qr/\A[^\n]*mount point/, '--waldir cannot replace it');
}

# ---- A step that reports no progress itself.
like($n1->run('/usr/bin/python3', '-B', '-c', <<'PYTHON')->{out}, qr/^\d+ s: start the server$/m, 'a long step shows its time');
import io, sys, time
from quorumctl.base import report
report.SECONDS_BETWEEN_PROGRESS_LINES = 0
sys.stderr = io.StringIO()
report.Report(as_json=True, dry_run=False).step("start the server")
while "\n" not in sys.stderr.getvalue():
    time.sleep(0.1)
print(sys.stderr.getvalue())
PYTHON
done_testing();
