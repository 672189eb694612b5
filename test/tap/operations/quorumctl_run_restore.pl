# Tier: long
# "quorumctl run" makes a restored backup a new cluster, but only when no member of the old one can be left.
use strict;
use warnings;
use lib 'test/lib';
use File::Path qw(rmtree);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use RollingUpgrade qw(wait_for);
use Service qw(command launch halt says probe wait_ready writer cluster_id);
use Test::More;

my @nodes = my ($n1, $n2, $n3) = Service::machines(qw(n1 n2 n3));
my $backup = "$n2->{home}/backup";
my $ROWS = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM payment};
my $RULES = q{SELECT string_agg(auth_method, ' ') FROM pg_hba_file_rules WHERE address IN ('10.9.9.9', 'all')};

# This archive_command overwrites files, so nothing but their names protects the old archive.
foreach my $node (@nodes)
{
	mkdir($node->{archive} = "$node->{home}/archive") or die "mkdir: $!";
	$node->{options} = [ '--login-rule', 'host all all all md5', '--set', 'archive_mode=on',
		'--set', "archive_command=cp %p $node->{archive}/%f" ];
}

sub archive_all
{
	my ($node) = @_;
	$node->sql($_) foreach 'CHECKPOINT', q{SELECT pg_create_restore_point('any')}, 'SELECT pg_switch_wal()', 'CHECKPOINT';
	return wait_for($node, q{SELECT count(*) FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'}, 0);
}

sub first_timeline { my ($node) = @_; return $node->run_or_die('cksum', glob("$node->{archive}/00000001*")); }

sub put_backup
{
	my ($node, $target) = @_;
	rmtree($node->{data});
	system_or_bail('cp', '-a', $backup, $node->{data});
	return unless $target;
	append_to_file("$node->{data}/recovery.signal", '');
	append_to_file("$node->{data}/postgresql.auto.conf",
		"restore_command = 'cp $n2->{archive}/%f %p'\nrecovery_target_name = '$target'\n");
	return;
}

# ---- the original, and a backup of n2

launch($_, '--set', 'work_mem=5MB') foreach @nodes;
wait_ready(@nodes);
my $old_id = cluster_id($n1);
writer()->sql('CREATE TABLE payment AS SELECT 1 AS id');
wait_for($n2, $ROWS, '1');
$n2->run_or_die(qw(pg_basebackup --no-sync --checkpoint=fast -D), $backup, '-h', $n2->{home}, '-p', $n2->port);
writer()->sql('INSERT INTO payment VALUES (2)');
wait_for($n2, $ROWS, '1 2');
$n2->sql(q{SELECT pg_create_restore_point('before')});
writer()->sql('INSERT INTO payment VALUES (3)');
wait_for($n2, $ROWS, '1 2 3');
archive_all($n2);
halt('INT', @nodes);
my $old_archive = first_timeline($n2);
unlink($Machine::password_file, map { "$_->{home}/.pgpass" } $n1, $n2);
append_to_file($Machine::password_file, "another\n");

# ---- while a member may be left

put_backup($n1, 'never');
rmtree($n2->{data});
launch($_) foreach $n1, $n2;
says($n1, qr/has no data; \S+ does not answer.*only if all of them answer/, 'a silent peer keeps the backup waiting');
says($n2, qr/has a restored backup/, 'and the empty node says why it waits');
is(probe($n1, 'alive'), 0, 'meanwhile the node is alive');
launch($n3);
says($n1, qr/has no data; \S+ (?:admits no login: .*password|has data)/, 'so does a member without a quorum');
ok(-e "$n1->{data}/backup_label", 'the backup has not been started');
halt('INT', $n1, $n3);
rmtree([ $n3->{data}, "$n3->{home}/.pgpass" ]);
launch($n3);
says($n2, qr/does not answer.*; \S+ has no data/, 'now no peer has data');

# ---- point-in-time recovery

$n1->ctl_is([ command($n1, '-d', 'postgres') ], 2, qr/backup has quorum.database "app"/, 'another database is refused');
$n1->ctl_is([ command($n1) ], 1, qr/no cluster was created.*recovery ended before configured recovery target.*earlier target/s,
	"a target beyond the archive is an error $_")
  foreach 'at first', 'and at the next start';

put_backup($n1, 'before');
foreach my $step ('start the server', 'create a cluster with node', 'give the server a system identifier')
{
	launch($n1);
	says($n1, qr/^$step/m, "n1 is killed at \"$step\"");
	halt('KILL', $n1);
	$n1->kill9 if $step eq 'start the server' && $n1->postmaster;
}
halt('INT', $n3);
launch($n1);
says($n2, qr/^waiting for its vote/m, 'the restore finishes, and n2 clones it');
is($n1->sql($RULES), 'reject', 'clients are not admitted while there is a single voter');
launch($n3);
wait_ready(@nodes);
is($n1->voters, 'n1 n2 n3', 'three voters');
isnt(cluster_id($n1), $old_id, 'of a new cluster');
is($_->sql($ROWS), '1 2', $_->name . ' has the rows at the target') foreach @nodes;
is($_->sql($RULES), 'scram-sha-256 md5', $_->name . ' admits clients') foreach @nodes;
is($n1->sql(q{SELECT current_setting('work_mem'), current_setting('archive_mode'), current_setting('archive_command'),
	current_setting('restore_command')}), "4MB|on|cp %p $n1->{archive}/%f|", 'the settings are those of the new command line');
is($n1->sql('SHOW cluster_name'), 'n1', "and the server does not keep the name of the backup's node");
writer()->sql('INSERT INTO payment VALUES (4)');
archive_all($n2);
is(first_timeline($n2), $old_archive, "a clone leaves its predecessor's WAL files alone");

# ---- a base backup alone, and on another peer than the first

halt('INT', @nodes);
rmtree([ $n1->{data}, $n3->{data}, glob("$n2->{archive}/00000002*") ]);
put_backup($_) foreach $n2, $n3;
launch($_) foreach @nodes;
says($n2, qr/has no data; \S+ has a restored backup/, 'of two backups, neither becomes a cluster');
halt('INT', $n3);
rmtree($n3->{data});
launch($n3);
wait_ready(@nodes);
is($n1->sql($ROWS), '1', 'the one that remains does');
archive_all($n2);
is(first_timeline($n2), $old_archive, 'it leaves the WAL files of the original alone');
ok(scalar(() = glob("$n2->{archive}/00000002*")), 'and archives its own');

# ---- a disk snapshot without its identity

halt('INT', @nodes);
rmtree([ "$n1->{data}/pg_quorum", $n2->{data}, $n3->{data} ]);
launch($_) foreach $n2, $n3;
$n1->ctl_is([ command($n1) ], 3, qr/neither its identity nor a backup_label.*quorumctl restore/s, 'a snapshot is refused');
$n1->ctl_is([ 'restore', $n1->as_node, '--peers', '127.0.0.0/24' ], 0, qr/n1 is ready/, 'restore makes it a cluster');
$n1->run_or_die(qw(pg_ctl -s stop -D), $n1->{data});
launch($n1);
wait_ready(@nodes);
is($n3->sql($ROWS), '1', 'which the others join');

halt('INT', @nodes);
done_testing();
