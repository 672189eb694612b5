# Tier: long
# quorumctl run and probe as a service would use them: who creates the cluster and who must not, kills
# during the set-up, a lost data directory, and removed nodes.  test/deploy runs them in containers.
use strict;
use warnings;
use lib 'test/lib';
use File::Path qw(rmtree);
use Lifecycle;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Service qw(command launch halt says probe wait_ready writer cluster_id);
use Test::More;

my @nodes = my ($n1, $n2, $n3) = Service::machines(qw(n1 n2 n3));

# ---- before there is a cluster ----

$n1->ctl_is([ command($n1, '--peers', $n2->address) ], 2, qr/must list each node once/, 'a list without this node');
$n1->ctl_is([ command($n1, '--set', "$_=/elsewhere") ], 2, qr/cannot set $_/, "$_ would have no effect")
  foreach qw(config_file data_directory);
$n1->ctl_is([ command($n1, '--dry-run') ], 5, qr/would wait for its peers/, 'a dry run does not wait');
is(probe($n1, 'alive'), 1, 'nothing is alive');
ok(!-e $n1->{data}, 'and neither has created the directory');

launch($n2);
launch($n1);
says($n1, qr/${\$n2->address} has no data; ${\$n3->address} does not answer/, 'the first node waits for a silent one');
is_deeply([ map { probe($n1, $_) } qw(alive ready writer) ], [ 0, 1, 1 ], 'meanwhile it is alive, and no more');
launch($n3, '--peers', join(',', map { $_->address } reverse @nodes));
says($_, qr/has other --peers/, $_->name . ' is first in its own list, but creates nothing') foreach $n1, $n3;
halt('TERM', $n3);
is($? >> 8, 130, 'SIGTERM ends the wait');
halt('TERM', $n1);
launch($n3);
says($n3, qr/${\$n2->address} has no data/, 'with the same list, the others wait for the first');
like($n1->ctl_is([ command($n1, '--dry-run', '--json') ], 0, qr/steps/, 'a dry run')->{steps}[0],
	qr/^create the cluster/, 'shows that it would create the cluster');

# ---- kills during the set-up ----

my $wal = "$n1->{home}/wal";
mkdir($_, 0700) foreach $n1->{data}, $wal;
symlink($wal, "$n1->{data}/pg_wal") or die "symlink: $!";
append_to_file("$n1->{data}/postgresql.auto.conf", "lock_timeout = '7min'\n");
foreach my $step ('create a data directory', 'start the server for its set-up', 'create a cluster with node')
{
	launch($n1);
	says($n1, qr/^$step/m, "n1 is killed at \"$step\"");
	halt('KILL', $n1);
}
launch($n1);
says($n2, qr/^clone n1/m, 'n2 is killed during its clone');
halt('KILL', $n2);
says($n3, qr/^waiting for its vote/m, 'n3 waits as a learner');
my $rules = q{SELECT count(*) FROM pg_hba_file_rules WHERE address = '10.9.9.9'};
is($n1->sql($rules), 0, 'a single voter has no login rule for clients');
halt('KILL', $n3);
$n3->kill9;
launch($_) foreach $n2, $n3;
wait_ready(@nodes);
is($n1->voters, 'n1 n2 n3', 'three voters, each in the process that was started');
is_deeply([ map { $_->sql($rules) } @nodes ], [ 1, 1, 1 ], 'now each node has it');
$n1->ctl_is([ command($n1) ], 3, qr/is already running/, 'a second run leaves the server alone');
ok(readlink("$n1->{data}/pg_wal") eq $wal && -d "$wal/archive_status", 'the first node has its WAL where the link led');
is($n1->sql('SHOW lock_timeout'), '7min', 'and the setting that was prepared');
my $id = cluster_id($n1);
my $writer = writer();
$writer->sql('CREATE DATABASE shop');
QuorumCluster::wait_until('a table', sub { $writer->run($writer->psql('CREATE TABLE t AS SELECT 1', 'shop'))->{status} == 0 });

# ---- the first node loses its data while the others are down ----

halt('INT', @nodes);
rmtree([ $n1->{data}, "$n1->{home}/.pgpass" ]);
launch($n1);
says($n1, qr/does not answer.*does not answer/, 'silence is no reason to create a cluster');
launch($n2, '--set', 'work_mem=5MB', '--json');
says($n2, qr/"run the server"\s*\],.*^\}.*starting PostgreSQL/ms, '--json prints its object before the server starts');
says($n1, qr/has data, but has no quorum/, 'nor is a member without a quorum');
launch($n3);
wait_ready(@nodes);
is(cluster_id($n1), $id, 'it has joined the old cluster');
is($n1->voters, 'n1 n2 n3', 'as a voter');
is($n1->sql('TABLE t', 'shop'), 1, 'with all databases');
is($n2->sql('SHOW work_mem'), '5MB', '--set counts at each start');

# ---- a removed node ----

halt('INT', $n2);
writer()->sql(q{SELECT quorum.remove_node('n2')});
launch($n2);
wait_ready($n2);
is($n2->voters, 'n1 n2 n3', 'a removed node that has nothing of its own joins again');
is($n2->sql('SHOW work_mem'), '4MB', 'a setting that is no longer given is reset');

halt('INT', $n2);
Lifecycle::interrupt($n2, [ 'join', $n2->as_node, '--via', "host=127.0.0.1 port=$n1->{port} dbname=app", '--rebuild',
	'--log', $n2->{log} ], qr/^make n2 .*voter/m);
Lifecycle::stop($n2);
append_to_file("$n2->{data}/quorumctl.joining", '{"name": "n2", "is_logical": false, "is_new": true}')
  unless -e "$n2->{data}/quorumctl.joining";    # if the kill came too late
launch($n2);
wait_ready($n2);
is($n2->voters, 'n1 n2 n3', 'run finishes a join that was begun by hand');

$n3->run_or_die($n3->psql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'}, 'shop'),
	'-c', 'CREATE TABLE mine AS SELECT 7');
halt('INT', $n3);
writer()->sql(q{SELECT quorum.remove_node('n3')});
launch($n3);
says($n3, qr/only it may have:.*mine.*^run the server.*ready to accept/ms, 'one with a local table is not rebuilt');
is($n3->sql('TABLE mine', 'shop'), 7, 'and keeps it');
is(probe($n3, 'ready'), 1, 'but is not ready');

halt('INT', $n2, $n3);
QuorumCluster::wait_until('the recovery',    # which is refused until n1 has noticed that it is alone
	sub { $n1->run($n1->psql('SELECT quorum.force_new_cluster(accept_data_loss => true)'))->{status} == 0 });
wait_ready($n1);
launch($n2);
says($n2, qr/only it may have:\s+commits from before.*^run the server/ms, 'nor is one that a recovery has left behind');

# ---- a server that is no member ----

rmtree($n3->{data});
$n3->create_server;
$n3->run_or_die(qw(pg_ctl -s -w stop -D), $n3->{data});
$n3->ctl_is([ command($n3) ], 3, qr/neither empty nor a copy of a member/, 'other data is not replaced');

halt('INT', @nodes);
done_testing();
