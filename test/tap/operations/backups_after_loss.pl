# Tier: long
# The pgBackRest set-up of docs/BACKUP.md outlives any one node.  The leader is lost and rebuilt,
# and then its successor is lost; each moment of that history can be restored.  The query behind
# the archiving alerts is checked on the way.
use strict;
use warnings;
use lib 'test/lib';
use File::Path qw(remove_tree);
use Machine;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($pgbackrest) = `sh -c 'command -v pgbackrest'` =~ /(.+)/ or plan(skip_all => 'needs pgBackRest');

my $page = Manual->new('docs/BACKUP.md', 'backup_and_restore');
my $after_rebuild = Manual->new('docs/BACKUP.md', 'backups_after_loss');
my ($archive_query) = slurp_file('monitoring/queries.yaml') =~ /^pg_quorum_archive:\n  query: \|\n(.*?)^  metrics:/ms
  or die 'no query for the archive';

# The page's commands run unchanged, with each machine's home directory in place of /etc.
my $shared = PostgreSQL::Test::Utils::tempdir;
append_to_file("$shared/pgbackrest", qq{#!/bin/sh\nexec $pgbackrest --config="\$HOME/pgbackrest.conf" "\$@"\n});
chmod(0755, "$shared/pgbackrest");
$ENV{PATH} = "$shared:$ENV{PATH}";

sub new_machine
{
	my ($name, $repository) = @_;
	my $machine = Machine->new($name);
	my $config = $page->block(qr/^\[app\]/m);
	$config =~ s{/var/lib/pgbackrest/n1}{$shared/$repository} or die 'the page has no path for each node';
	$config =~ s{/var/lib/postgresql/15/main}{$machine->{data}};
	$config =~ s{^\[global\]\n\K}{lock-path=$machine->{home}/lock\nlog-level-file=off\ncompress-type=lz4\n}m;
	append_to_file("$machine->{home}/pgbackrest.conf",
		$config . "pg1-port=$machine->{port}\npg1-socket-path=$machine->{home}\n");
	return $machine;
}

sub shell { my ($machine, $commands) = @_; return $machine->run_or_die('sh', '-ec', $commands); }

sub wait_for
{
	my ($machine, $condition) = @_;
	return QuorumCluster::wait_until($machine->name . ": $condition",
		sub { $machine->run($machine->psql("SELECT $condition"))->{out} eq "t\n" }, 180);
}

sub archive_metric
{
	my ($machine, $expression) = @_;
	return $machine->sql("SET ROLE pg_monitor; SELECT $expression FROM ($archive_query) metrics");
}

sub leader_of
{
	my @machines = @_;
	my $leader;
	QuorumCluster::wait_until('a leader', sub {
		($leader) = grep { $_->sql('SELECT role FROM quorum.status') eq 'leader' } @machines;
	}, 180);
	return $leader;
}

my @events;
my $all_events = q{SELECT string_agg(name, ', ' ORDER BY id) FROM event};

# Writes a row, and returns once all these nodes have applied it.
sub write_event
{
	my ($name, @machines) = @_;
	push @events, $name;
	my $insert = 'INSERT INTO event VALUES (' . @events . ", '$name') ON CONFLICT DO NOTHING";
	QuorumCluster::wait_until("a commit of \"$name\"", sub {
		my $leader = leader_of(@machines);
		return $leader->run($leader->psql($insert))->{status} == 0;
	}, 180);
	wait_for($_, "EXISTS (SELECT FROM event WHERE name = '$name')") foreach @machines;
	return;
}

# A moment between two commits, which the archives of these nodes cover, and the rows at that time.
sub archived_moment
{
	my ($name, @machines) = @_;
	my $start = time;
	write_event($name, @machines);
	QuorumCluster::wait_until('a later second than that of the last backup', sub { time > $start + 1 });
	my $moment = { time => $machines[0]->sql('SELECT clock_timestamp()'), rows => join(', ', @events) };
	write_event("after $name", @machines);
	foreach my $machine (@machines)
	{
		my $file = $machine->sql('SELECT pg_walfile_name(pg_switch_wal())');
		wait_for($machine, "last_archived_wal >= '$file' FROM pg_stat_archiver");
	}
	return $moment;
}

sub lose
{
	my ($machine) = @_;
	$machine->kill9;
	remove_tree($machine->{data});
	return;
}

# Restores on a new machine, and returns it with the result of quorumctl.
sub restore
{
	my ($repository, $moment) = @_;
	my $copy = new_machine('copy', $repository);
	shell($copy, $page->block(qr/--type=time/) =~ s/--target='\K[^']+/$moment->{time}/r);
	return ($copy, $copy->ctl('restore', $copy->as_node, '--log', $copy->{log}, '--set', "unix_socket_directories=$copy->{home}"));
}

sub assert_restores
{
	my ($repository, $moment, $what) = @_;
	my ($copy, $result) = restore($repository, $moment);
	is($result->{status}, 0, 'quorumctl restore') or diag($result->{err});
	is($copy->sql($all_events), $moment->{rows}, $what);
	is($copy->sql(q{INSERT INTO event VALUES (0, 'new') RETURNING name}), 'new', 'and the new cluster accepts writes');
	lose($copy);
	return;
}

# ---- Each node archives into its own repository, with the same postgresql.conf.
my ($n1, $n2, $n3) = map { new_machine($_, $_) } qw(n1 n2 n3);
$n1->create_server;
$n1->sql('CREATE TABLE event (id int PRIMARY KEY, name text)');
append_to_file("$n1->{data}/postgresql.conf", $page->block(qr/^archive_mode/m));
my $new_n1 = new_machine('n1', 'n1');
$n1->ctl_is([ 'init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart',
		'--peers', join(',', map { $_->address } $n2, $n3, $new_n1) ], 0, qr/n1 is ready/, 'init');
shell($n1, $page->block(qr/stanza-create/));
foreach my $machine ($n2, $n3)
{
	$machine->ctl_is([ $machine->join_through($n1), '--set', 'archive_mode=on' ], 0, qr/./, $machine->name . ' joins');
	shell($machine, $page->block(qr/stanza-create/));
}
my $before_loss = archived_moment('three nodes', $n1, $n2, $n3);
is(archive_metric($_, 'node_name, enabled, delay_seconds < 300'), $_->name . '|1|t', $_->name . ' reports that it archives')
  foreach $n1, $n2, $n3;

# ---- n1 is lost with its disk.
lose($n1);
my $after_loss = archived_moment('n1 is lost', $n2, $n3);
assert_restores('n2', $after_loss, "a survivor's repository has a moment after the loss");

# ---- It is rebuilt from another node, and its old repository refuses the new WAL at first.
$n1 = $new_n1;
$n1->ctl_is([ $n1->join_through(leader_of($n2, $n3)), '--rebuild', '--set', 'archive_mode=on' ], 0, qr/./, 'n1 is rebuilt');
write_event('n1 is back', $n1, $n2, $n3);
my $waiting = $n1->sql('SELECT pg_walfile_name(pg_switch_wal())');
wait_for($n1, 'failed_count > 0 FROM pg_stat_archiver');
is($n1->sql('SELECT archived_count FROM pg_stat_archiver'), '0', 'its WAL is not mixed with that of the old n1');
utime(time - 600, time - 600, "$n1->{data}/pg_wal/archive_status/$waiting.ready") or die "$waiting: $!";
is(archive_metric($n1, 'enabled, delay_seconds >= 600'), '1|t', 'the metric shows for how long WAL has waited');

shell($n1, $after_rebuild->block(qr/stanza-upgrade/));
is(archive_metric($n1, 'delay_seconds < 300'), 't', 'and falls when archiving resumes');

# ---- Now another node is lost.
lose($n2);
my $after_rebuilding = archived_moment('n2 is lost', $n1, $n3);
assert_restores('n1', $after_rebuilding, "the rebuilt node's repository has a moment after the second loss");
assert_restores('n1', $before_loss, 'and still one from before its own loss');

my ($copy, $result) = restore('n1', $after_loss);
ok(!$copy->postmaster, 'a moment in its gap gives no server with older rows');
like($result->{err}, qr/recovery ended before configured recovery target was reached/, 'but an error');

# ---- Without archive_timeout, commits can wait in the current WAL file for any length of time.
wait_for($n3, q{NOT EXISTS (SELECT FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready')});
$n3->sql($_) foreach 'ALTER SYSTEM SET archive_timeout = 0', 'SELECT pg_reload_conf()';
wait_for($n3, q{current_setting('archive_timeout') = '0'});
is(archive_metric($n3, 'delay_seconds > 0'), 't', 'then the time since the last archived file counts');

$after_rebuild->assert_all_used;
done_testing();
