# A link takes a walsender of the other server, and an ordinary connection where there is none for it.  Whatever it takes, a server that is stopped under load hands
# over, is gone soon, and writes nothing behind its shutdown checkpoint.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use FaultLoad;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);

my $cluster = QuorumCluster->new(nodes => 3);
my ($one_walsender, $no_walsender, $no_right) = $cluster->nodes;

# Which backends serve the links of the others.
sub kinds
{
	my ($node) = @_;
	return $node->sql(
		q{SELECT string_agg(backend_type, ', ' ORDER BY backend_type) FROM pg_stat_activity WHERE application_name LIKE 'pg_quorum %' AND query LIKE 'peer stream%'});
}

sub await_kinds
{
	my ($node, $expected, $name) = @_;
	my $found;
	eval { QuorumCluster::wait_until('its links', sub { ($found = kinds($node)) eq $expected }) };
	is($found, $expected, $name);
	return;
}

# The records from the last checkpoint on, which is that of the shutdown.
sub last_records
{
	my ($node) = @_;
	my ($control) = run_command([ 'pg_controldata', $node->data_dir ]);
	my ($position) = $control =~ /^Latest checkpoint location:\s+(\S+)/m or die "no checkpoint in: $control";
	my ($records) = run_command([ 'pg_waldump', '-p', $node->data_dir . '/pg_wal', '-s', $position ]);
	return join(', ', $records =~ /desc: (\w+)/g);
}

sub stop_and_start
{
	my ($node, $mode) = @_;
	my $what = $node->name . " ($mode, " . $node->status('role') . ')';
	my $started = time;
	$node->stop($mode);
	cmp_ok(time - $started, '<', 10, "$what stops without delay");
	is(last_records($node), 'CHECKPOINT_SHUTDOWN', "$what has written nothing behind its shutdown checkpoint");
	$node->start;
	$cluster->wait_for_leader;
	return;
}

$one_walsender->append_conf('postgresql.conf', 'max_wal_senders = 1');
$no_walsender->append_conf('postgresql.conf', 'max_wal_senders = 0');
$no_right->sql('ALTER ROLE quorum_link NOREPLICATION');
my $load = FaultLoad->new($cluster, clients => 3, watch => 0, pause_us => 5000);
$load->start;
$load->wait_for_writes(20);
foreach my $node ($cluster->nodes)
{
	stop_and_start($node, 'fast');
	$load->wait_for_write(time);
}
stop_and_start($cluster->wait_for_leader, 'fast');
$load->wait_for_write(time);

await_kinds($one_walsender, 'client backend, walsender', 'max_wal_senders = 1: one of each');
await_kinds($no_walsender, 'client backend, client backend', 'max_wal_senders = 0: ordinary connections');
await_kinds($no_right, 'client backend, client backend', 'a role without REPLICATION: ordinary connections');

$no_right->sql('ALTER ROLE quorum_link REPLICATION');
$no_right->sql(q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'pg_quorum %'});
await_kinds($no_right, 'walsender, walsender', 'once it has REPLICATION the next links take walsenders');
$load->wait_for_write(time);
$load->stop;

stop_and_start($_, 'smart') foreach $cluster->nodes;
$load->check(least_acknowledged => 100);
unlike(slurp_file($_->logfile), qr/PANIC/, $_->name . ' has not panicked') foreach $cluster->nodes;
$cluster->cleanup;
done_testing();
