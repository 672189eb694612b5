# Tier: long
# quorumctl leave: the leader, a follower and the last node become plain servers, under a writing client.
use strict;
use warnings;
use lib 'test/lib';
use Lifecycle;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

sub leave { my ($machine, @more) = @_; return [ 'leave', $machine->server, $machine->{debian} ? () : ('--log', $machine->{log}), @more ]; }

sub assert_plain
{
	my ($machine) = @_;
	my $dump = $machine->run_or_die('pg_dumpall', '--schema-only', '-h', $machine->{home}, '-p', $machine->{port});
	my $rules = $machine->sql('SELECT pg_read_file(current_setting($$hba_file$$))');
	my @lines = (split(/\n/, "$dump\n$rules\n" . slurp_file("$machine->{data}/postgresql.auto.conf")),
		$machine->sql('SHOW shared_preload_libraries'), map { s{.*/}{}r } glob("$machine->{data}/*"));
	is(join("\n", grep { /quorum/ && !/has_left|^# (BEGIN|END) pg_quorum|^cluster_name|^# ALTER SYSTEM/ } @lines), '', 'nothing is left on ' . $machine->name);
	is($machine->sql('SELECT count(*) FROM pg_trigger', $_), 0, "no trigger in $_") foreach qw(app shop);
	return;
}

foreach my $is_instance (0, 1)
{
	my ($n1, $n2, $n3) = my @machines = map { Machine->new($_) } qw(n1 n2 n3);
	Lifecycle::init($n1, [ $n2, $n3 ], '--tls', $Machine::tls, $is_instance ? '--all-databases' : ());
	$n2->create_debian_cluster if $is_instance && Machine::has_debian_layout();
	$n2->ctl_is([ $n2->join_through($n1), '--replace-data' ], 0, qr/n2 is a/, 'n2 joins');
	$n1->ctl_is(leave($n1), 3, qr/last voter/, 'the only voter does not leave a learner behind');
	$n3->ctl_is([ $n3->join_through($n1), $is_instance ? '--witness' : () ], 0, qr/n3 is a/, 'n3 joins');
	my $database = $is_instance ? 'shop' : 'app';
	my $writes = Lifecycle::write_to($database, $n1, $n2);
	$n1->sql(q{SELECT quorum.set('color', '"red"')});
	$n1->sql(q{BEGIN; SET LOCAL quorum.ddl = 'local'; CREATE TABLE notes AS SELECT 1 AS id; COMMIT}, $database);

	$n1->sql(q{SET quorum.ddl = 'local'; CREATE VIEW health AS SELECT role FROM quorum.status});
	$n1->ctl_is(leave($n1), 3, qr/\A[^\n]*need the extension:\n.*view public.health/, 'an object that needs the extension is not dropped');
	$n1->sql(q{SET quorum.ddl = 'local'; DROP VIEW health});
	$n1->ctl_is(leave($n1, '--dry-run'), 0, qr/would remove n1.*would drop the extension.*would restart.*would drop role quorum_link/s, 'a dry run');
	is($n1->voters, 'n1 n2 n3', 'changes nothing');

	# The client tries n1 first, so it would write there if it could.
	Lifecycle::assert_nothing_lost($writes, 'before it leaves', $n1);
	my $rows = $n1->sql('SELECT count(*) FROM ledger', $database);
	Lifecycle::interrupt($n1, leave($n1), $_) foreach qr/remove n1/, qr/ordinary ones/;
	$n1->ctl_is(leave($n1), 4, qr/must restart/, 'the leader leaves, up to the restart');
	Lifecycle::interrupt($n1, leave($n1, '--restart'), qr/drop role/);
	$n1->ctl_is(leave($n1, '--restart'), 0, qr/plain server\.\nThese databases are read-only: app/, 'and is a plain server after it');
	is_deeply($n1->ctl_is(leave($n1, '--json'), 0, qr/"read_only_databases": \[\s*"app"/, 'again')->{steps}, [], 'has nothing to do');
	assert_plain($n1);
	is($n1->sql("SELECT count(*) >= $rows, (TABLE notes) FROM ledger", $database), 't|1', 'it has its data');
	is($n1->sql('SHOW default_transaction_read_only', 'shop'), $is_instance ? 'on' : 'off', 'only replicated databases are read-only');

	$n3->ctl_is(leave($n3, '--restart'), 0, qr/plain server/, 'n3 leaves');
	Lifecycle::assert_nothing_lost($writes, 'as the only node', $n2);
	$n2->ctl_is(leave($n2, '--restart'), 3, qr/\A[^\n]*1 keys/, 'the last copy of the key-value store is not dropped unasked');
	$n2->ctl_is(leave($n2, '--restart', '--discard-queues'), 0, qr/plain server\.\n(?!These)/, 'the last node leaves');
	Lifecycle::assert_nothing_lost($writes, 'as a plain server', $n2);
	$writes->stop;
	assert_plain($n2);
	unlike(slurp_file("$n2->{home}/.pgpass"), qr/quorum/, 'nor in its password file');

	$n1->ctl_is(leave($n1, '--writable'), 0, qr/make app.* writable/, 'n1 becomes writable on request');
	is($n1->sql('INSERT INTO ledger VALUES (1) RETURNING id', $database), 1, 'and accepts a write');
	$_->kill9 foreach @machines;
}

# ---- A node that was removed before, and one whose cluster has no quorum

my ($m1, $m2, $m3) = map { Machine->new($_) } qw(m1 m2 m3);
Lifecycle::init($m1, [ $m2, $m3 ], '--tls', $Machine::tls);
$_->ctl_is([ $_->join_through($m1) ], 0, qr/m\d is a/, $_->name . ' joins') foreach $m2, $m3;
$m1->ctl_is([ 'remove', $m1->server, 'm3' ], 0, qr/remove m3/, 'm3 is removed');
$m3->ctl_is(leave($m3, '--restart'), 0, qr/read-only: app/, 'and leaves afterwards');
assert_plain($m3);
QuorumCluster::wait_until('a key', sub { $m1->run($m1->psql(q{SELECT quorum.set('color', '"red"')}))->{status} == 0 });
QuorumCluster::wait_until('m2 to have it', sub { $m2->sql('SELECT count(*) FROM quorum.setting') == 1 });
$m1->kill9;
QuorumCluster::wait_until('the loss of the quorum', sub { $m2->run($m2->psql('SELECT has_quorum FROM quorum.status'))->{out} eq "f\n" });
$m2->ctl_is(leave($m2, '--restart'), 3, qr/no quorum.*--force/s, 'without a quorum, a node does not leave');
$m2->ctl_is(leave($m2, '--restart', '--force'), 3, qr/\A[^\n]*1 keys/, '--force does not drop what may be the last copy of a key');
$m2->ctl_is(leave($m2, '--restart', '--force', '--discard-queues'), 0, qr/read-only: app.*may have commits that no other node has/s, 'unless forced, and keeps its journal');
done_testing();
