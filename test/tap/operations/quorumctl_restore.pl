# Tier: long
# "quorumctl restore" on new machines, beside the original cluster, which replicates all databases and has rotated its
# password: a follower's backup with point-in-time recovery, and a staging copy.  And archiving after a rebuild.
use strict;
use warnings;
use lib 'test/lib';
use File::Path qw(remove_tree);
use Lifecycle;
use Machine;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $page = Manual->new('docs/BACKUP.md', 'quorumctl_restore');
my ($n1, $n2, $publisher, $r1, $r2, $copy, $by_hand) = map { Machine->new($_) } qw(n1 n2 publisher r1 r2 staging by_hand);

sub wait_for
{
	my ($machine, $condition) = @_;
	return QuorumCluster::wait_until("$machine->{name}: $condition",
		sub { $machine->run($machine->psql("SELECT $condition"))->{out} eq "t\n" }, 180);
}

sub archive_of { my ($machine) = @_; return "$machine->{home}/archive"; }
sub archive_command { my ($machine) = @_; return 'cp %p ' . archive_of($machine) . '/%f'; }

sub back_up
{
	my ($source, $target, @options) = @_;
	return $source->run_or_die(qw(pg_basebackup --no-sync --checkpoint=fast -D), $target->{data}, @options,
		'-d', "host=$source->{home} port=$source->{port} application_name=backup");
}

sub restore
{
	my ($machine, @options) = @_;
	return [ 'restore', $machine->as_node, '--log', $machine->{log}, '--set', "unix_socket_directories=$machine->{home}", @options ];
}

sub logins_at { my ($machine, $who) = @_; return scalar(() = slurp_file($machine->{log}) =~ /connection authorized: .*$who/g); }

# ---- the original, with a subscription that follows the leader and one that does not

$publisher->create_server;
Lifecycle::prepare($n1);
mkdir(archive_of($_)) or die "mkdir: $!" foreach $n1, $n2;
append_to_file("$_->{data}/postgresql.conf", "log_connections = on\nwal_level = logical\n") foreach $n1, $publisher;
append_to_file("$n1->{data}/postgresql.conf", "archive_mode = on\narchive_command = '" . archive_command($n1) . "'\n");
Lifecycle::stop($publisher);
$publisher->start;
$publisher->sql('CREATE TABLE ledger (id int PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE ledger; CREATE PUBLICATION nothing');
Lifecycle::init($n1, [$n2], '--all-databases', '--tls', $Machine::tls);
$n2->ctl_is([ $n2->join_through($n1), '--set', 'archive_mode=on', '--set', 'archive_command=' . archive_command($n2) ],
	0, qr/n2 is a learner/, 'n2 joins');
my $feed = "CONNECTION 'host=$publisher->{home} port=$publisher->{port} dbname=app'";
$n1->sql("CREATE SUBSCRIPTION following $feed PUBLICATION feed WITH (copy_data = false)");
$n1->sql("CREATE SUBSCRIPTION own $feed PUBLICATION nothing", 'postgres');
$n1->sql('ALTER DATABASE shop OWNER TO shop; INSERT INTO ledger VALUES (1)', 'shop');
back_up($n1, $copy, '--write-recovery-conf');
back_up($n2, $by_hand);

$n1->sql(q{SELECT quorum.set_server_setting('max_connections', '123')});
$n1->sql('INSERT INTO ledger VALUES (2)', 'shop');
is($n2->sql('SELECT count(*) FROM ledger', 'shop'), 2, 'the follower has applied the last row before the mistake');
$n2->sql(q{SELECT pg_create_restore_point('before')});
$n1->sql('DROP DATABASE shop');
my $last_file = $n2->sql('SELECT pg_walfile_name(pg_switch_wal())');
wait_for($n2, "last_archived_wal >= '$last_file' FROM pg_stat_archiver");

my $old_password = "$n1->{home}/old.pw";
rename($Machine::password_file, $old_password) or die "rename: $!";
append_to_file($Machine::password_file, "second\n");
QuorumCluster::wait_until('the rotation', sub {
	!grep { $_->ctl('rotate-password', $_->server, '--password-file', $Machine::password_file)->{status} } $n1, $n2 }, 180);

# From here on, any login at the publisher or as a standby is a copy's.
$n1->sql('ALTER SUBSCRIPTION following DISABLE');
$n1->sql('ALTER SUBSCRIPTION own DISABLE', 'postgres');
wait_for($n1, 'count(pid) = 0 FROM pg_stat_subscription');
my $contacts = sub { logins_at($publisher, 'application_name=(?:following|own)') . ' ' . logins_at($n1, 'application_name=backup') };
my $contacts_before = $contacts->();

# ---- what is not a backup

my $settings = slurp_file("$n1->{data}/postgresql.auto.conf");
$n1->ctl_is(restore($n1), 3, qr/belongs to node "n1"/, 'a member is refused');
is(slurp_file("$n1->{data}/postgresql.auto.conf"), $settings, 'and keeps its settings');
my $postmaster = $publisher->postmaster;
$publisher->ctl_is(restore($publisher, '-d', 'app'), 3, qr/not from a backup of a data node/, 'a plain server is refused');
is($publisher->postmaster, $postmaster, 'without a restart');

my $old_data = "$publisher->{data}/quorumctl.old";
mkdir($old_data) or die "$old_data: $!";
append_to_file("$old_data/PG_VERSION", "15\n");
$publisher->ctl_is(restore($publisher, '-d', 'app'), 3, qr/holds the old data/, 'so is a directory with data that a join has kept');
ok(-e "$old_data/PG_VERSION", 'which stays');
remove_tree($old_data);

# ---- a follower's backup, without the files that Debian keeps in /etc, and with the old machine's address

sub fetch_backup
{
	my ($machine, $target) = @_;
	remove_tree($machine->{data});
	system_or_bail('cp', '-a', $by_hand->{data}, $machine->{data});
	unlink(map { "$machine->{data}/$_" } qw(postgresql.conf pg_hba.conf pg_ident.conf)) == 3 or die "unlink: $!";
	append_to_file("$machine->{data}/recovery.signal", '');
	append_to_file("$machine->{data}/postgresql.auto.conf", <<"CONF");
listen_addresses = '192.0.2.1'
ssl_cert_file = '/nonexistent/n2.crt'
ssl_key_file = '/nonexistent/n2.key'
ssl_ca_file = '/nonexistent/ca.crt'
restore_command = 'cp @{[ archive_of($n2) ]}/%f %p'
recovery_target_name = '$target'
CONF
	return;
}

fetch_backup($r1, 'never');
my ($certificate) = $Machine::tls =~ /sslrootcert=(\S+)/;
my @verified = ('--ca', $certificate, '--cert', $certificate, '--key', $certificate =~ s/crt\z/key/r);
$r1->ctl_is(restore($r1, '--host', "localhost:$r1->{port}", @verified),
	3, qr/does not match host name "localhost"/, "another machine's certificate cannot be verified");
$settings = slurp_file("$r1->{data}/postgresql.auto.conf");
my $command = restore($r1, '--peers', $r2->address);
$r1->ctl_is([ @$command, '--dry-run' ], 0, qr/would create a cluster with node r1/, 'a dry run');
ok(slurp_file("$r1->{data}/postgresql.auto.conf") eq $settings && !-e "$r1->{data}/pg_quorum/pgsql_tmp_restore" && !$r1->postmaster,
	'changes nothing');

$r1->ctl_is($command, 1, qr/recovery ended before configured recovery target/, 'a target beyond the archive is an error');
is($r1->postmaster, undef, 'and no server runs');

fetch_backup($r1, 'before');
Lifecycle::interrupt($r1, $command, $_) foreach qr/start the server/, qr/create a cluster/, qr/system identifier/;
my $via = $r1->ctl_is([ @$command, '--json' ], 0, qr/does not archive its WAL/, 'the restore finishes')->{via};
is($r1->sql('SELECT string_agg(id::text, $$ $$ ORDER BY id) FROM ledger', 'shop'), '1 2', 'it has the rows at the target');
is($r1->sql(q{SELECT writes, current_setting('max_connections'), current_setting('hot_standby'), current_setting('restore_command'),
	current_setting('max_logical_replication_workers') FROM quorum.status}), 'leader|123|on||4',
	'the write mode and a setting that was stored after the backup, but none of the recovery');
my $identifier = 'SELECT system_identifier FROM pg_control_system()';
isnt($r1->sql($identifier), $n2->sql($identifier), 'and a system identifier of its own');
like($via, qr/sslmode=require/, 'its links have TLS');
wait_for($r1, 'NOT enabled FROM quorum.subscriptions');
is($r1->sql('SELECT slot_name FROM quorum.subscriptions'), 'following', 'the subscription is disabled, and keeps its slot');
$postmaster = $r1->postmaster;
$r1->ctl_is($command, 0, qr/r1 is ready/, 'the command can be repeated');
is($r1->postmaster, $postmaster, 'without a restart');
Lifecycle::stop($r1);
$r1->ctl_is([ @$command, '--host', $r2->address ], 3, qr/belongs to node "r1"/, 'a stopped copy of it is refused elsewhere');
$r1->ctl_is([ @$command, '--dry-run' ], 0, qr/would start the server/, 'but can be repeated on the stopped server');
is($r1->postmaster, undef, 'neither has started it');
$r1->ctl_is($command, 0, qr/r1 is ready/, 'the command does');

$r2->ctl_is([ 'join', $r2->as_node, '--via', $via, '--log', $r2->{log}, '--set', "unix_socket_directories=$r2->{home}" ],
	0, qr/r2 is a learner/, 'another machine joins with the present password');
$r1->sql('SET ROLE shop; INSERT INTO ledger VALUES (3)', 'shop');
is($r2->sql('SELECT count(*) FROM ledger', 'shop'), 3, 'and receives the writes to a second database');
wait_for($r1, q{string_agg(node_name || ' ' || problem, ', ') = 'r1 not_archiving' FROM quorum.node_problems()});
$r1->ctl_is($command, 3, qr/belongs to node "r1"/, 'now the node is refused like any member');
Lifecycle::stop($_) foreach $r2, $r1;
$r1->ctl_is($command, 3, qr/belongs to node "r1"/, 'also when it is stopped');
is($r1->postmaster, undef, 'which it remains');

SKIP:
{
	skip("needs Debian's layout", 2) unless Machine::has_debian_layout();
	my $debian = Machine->new('debian');
	$debian->create_debian_cluster;
	fetch_backup($debian, 'before');
	$debian->ctl_is(restore($debian, @verified), 0, qr/sslmode=verify-full/, 'a cluster of Debian, with its own certificate');
	is($debian->sql('SELECT count(*) FROM ledger', 'shop'), 2, 'has the rows at the target');
	Lifecycle::stop($debian);
}

# ---- a staging copy, on the original's machine

append_to_file("$copy->{data}/postgresql.conf", "data_directory = '$n1->{data}'\nhba_file = '$n1->{data}/pg_hba.conf'\n");
append_to_file("$copy->{data}/quorumctl.rejoin.conf", '[]');
system_or_bail('cp', '-p', "$n1->{home}/.pgpass", "$copy->{home}/.pgpass");
my $rules = slurp_file("$n1->{data}/pg_hba.conf");
$copy->ctl_is(restore($copy, '--staging', '--password-file', $_), 3, qr/has the password of the original/, 'a staging copy gets its own password')
  foreach $old_password, $Machine::password_file;
$copy->ctl_is(restore($copy), 3, qr/begun to make a staging copy/, 'and does not become anything else');

my $staging = $page->block(qr/--staging/) =~ s/^sudo quorumctl/$Machine::tool/r =~ s/10\.0\.0\.4/$copy->address/er;
$staging =~ s{--cluster 15/main}{-D $copy->{data} --log $copy->{log} --set unix_socket_directories=$copy->{home}};
$copy->run_or_die('sh', '-ec', "cd $copy->{home}\n$staging");
is($copy->sql('SELECT quorum.is_writer()'), 't', 'the staging copy accepts writes');
is($copy->sql(q{SELECT string_agg(subname, ' ' ORDER BY subname) FROM pg_subscription
	WHERE NOT subenabled AND subslotname IS NULL AND subconninfo ^@ 'host=/nonexistent'}), 'following own', 'its subscriptions are detached');
$copy->sql('DROP SUBSCRIPTION following');
is($publisher->sql('SELECT count(*) FROM pg_replication_slots'), 2, "dropping one leaves the original's slot");
isnt($copy->run('psql', '-Xw', '-c', '', '-d', "host=127.0.0.1 port=$copy->{port} dbname=app user=quorum_link password="
	  . slurp_file($old_password))->{status}, 0, "the backup's password is not accepted");
ok(!-e "$copy->{data}/quorumctl.rejoin.conf", 'the plan of a command that ran during the backup is gone');
is($contacts->(), $contacts_before, 'no copy has connected to the publisher or the original');
is(join(' ', map { glob(archive_of($_) . '/*.history') } $n1, $n2), '', 'or written to an archive');
is($copy->sql('SHOW archive_mode'), 'off', 'and none will');
is(slurp_file("$n1->{data}/pg_hba.conf"), $rules, "the original's login rules are unchanged");

# ---- the dropped database

my %server_at = ('10.0.0.1' => $n1, '10.0.0.4' => $copy);
$n1->run_or_die('sh', '-ec',
	"cd $n1->{home}\n" . $page->block(qr/pg_restore/) =~ s/-h (\S+)/-h $server_at{$1}{home} -p $server_at{$1}{port}/gr);
is($n2->sql('SET ROLE shop; SELECT count(*), (SELECT datdba::regrole FROM pg_database WHERE datname = current_database()) FROM ledger', 'shop'),
	'1|shop', 'the dropped database is back, and replicated');
Lifecycle::stop($copy);

# ---- in SQL, after the rotation

append_to_file("$by_hand->{data}/postgresql.auto.conf", $by_hand->settings . "archive_mode = off\n");
append_to_file("$by_hand->{home}/.pgpass", "127.0.0.1:*:*:quorum_link:second\n");
chmod(0600, "$by_hand->{home}/.pgpass");
$by_hand->start;
like($by_hand->run($by_hand->psql($_))->{err}, qr/not a running member/, "a restored backup refuses $_")
  foreach q{ALTER ROLE shop PASSWORD 'second'}, q{ALTER ROLE quorum_link CREATEDB PASSWORD 'second'};
$by_hand->sql(q{ALTER ROLE quorum_link PASSWORD 'second'});
$by_hand->sql("SELECT quorum.create_cluster_from_backup('by_hand', 'host=127.0.0.1 port=$by_hand->{port} dbname=app user=quorum_link')");
is($by_hand->sql('SELECT role FROM quorum.status'), 'leader', "but takes the peers' password, and then becomes a cluster");
Lifecycle::stop($by_hand);

# ---- archiving after a rebuild

my $reported = q{(SELECT string_agg(node_name || ': ' || detail, ', ') FROM quorum.problems WHERE problem = 'not_archiving')};
$n2->ctl_is([ $n2->join_through($n1), '--rebuild' ], 0, qr/archive_mode is turned off/, 'n2 is rebuilt');
wait_for($n1, "$reported = 'n2: archive_mode has been off since a rebuild or restore'");
$n2->sql("ALTER SYSTEM SET $_") foreach 'archive_mode = on', q{archive_command = 'false'};
Lifecycle::stop($n2);
$n2->start;
$n2->sql(q{SELECT pg_create_restore_point('wal')});
my $waiting = $n2->sql('SELECT pg_walfile_name(pg_switch_wal())');
wait_for($n2, "EXISTS (SELECT FROM pg_ls_archive_statusdir() WHERE name = '$waiting.ready')");
utime(time - 600, time - 600, "$n2->{data}/pg_wal/archive_status/$waiting.ready") or die "$waiting: $!";
wait_for($n1, "$reported ^@ 'n2: the archiver fails for '");
$n2->sql($_) foreach q{ALTER SYSTEM SET archive_command = 'true'}, 'SELECT pg_reload_conf()', q{SELECT pg_create_restore_point('wal')},
  'SELECT pg_switch_wal()';
wait_for($n1, "$reported IS NULL");
pass('archiving that is off or fails is reported until it works');

$page->assert_all_used;
done_testing();
