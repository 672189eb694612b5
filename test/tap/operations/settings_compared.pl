# Tier: long
# Every setting that does not belong to the machine is compared with the leader's, and a promotion
# warns of a learner's problems.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use SmallDisk;
use Test::More;

SmallDisk::leave_mount_namespace() if SmallDisk::can_be_made();
my $cluster = QuorumCluster->new(setup => 'tables', database => 1, nodes => 3);
my ($n1, $n2, $n3) = $cluster->nodes;
$cluster->switch_over($n1);

sub reported
{
	my ($expected, $name) = @_;
	my $query = q{SELECT concat_ws(' ', node_name, problem, detail) FROM quorum.node_problems() ORDER BY 1};
	my $shown;
	eval { QuorumCluster::wait_until($name, sub { ($shown = $n1->sql($query)) eq $expected }, 90) };
	return is($shown, $expected, $name);
}

sub configure
{
	my ($node, @lines) = @_;
	$node->append_conf('postgresql.conf', join("\n", @lines));
	$node->reload;
	return;
}

my @shared = ("app.key = 'secret'", "deadlock_timeout = '2s'", 'jit = off', "quorum.commit_timeout = '1min'");
configure($n1, @shared, "shared_preload_libraries = 'pg_quorum, auto_explain'");
configure($n2, "app.key = 'Secret'", "deadlock_timeout = '3s'", 'enable_seqscan = off', 'auto_explain.log_analyze = on',
	"quorum.commit_timeout = '1min'", "shared_preload_libraries = 'pg_quorum, auto_explain'");

# These differ only in spelling, are defaults, or belong to the machine.
configure($n3, @shared, 'Deadlock_Timeout = 2000', 'jit = false', "quorum.commit_timeout = '60s'",
	"shared_preload_libraries = 'auto_explain,pg_quorum'", 'enable_seqscan = true', 'temp_file_limit = -1',
	'tcp_keepalives_idle = 77', 'work_mem = 9MB', 'log_lock_waits = on', "lc_messages = 'POSIX'",
	'quorum.apply_workers = 1', "quorumctl.declared_settings = 'port'");
$n3->sql('ALTER DATABASE postgres SET deadlock_timeout = 5000; ALTER DATABASE postgres SET random_page_cost = 2');
$_->restart foreach $cluster->nodes;
$cluster->switch_over($n1);
reported(q{n2 other_settings_differ app.key, deadlock_timeout = '3s' (leader: '2s'), jit = default (leader: 'off'),}
	  . q{ auto_explain.log_analyze = 'on' (leader: default), enable_seqscan = 'off' (leader: default)},
	'only real differences are reported');

my @many = map { "app.one_of_very_many_settings_$_ = 1" } 100 .. 199;
configure($_, @many) foreach $cluster->nodes;
configure($n3, 'app.one_of_very_many_settings_199 = 2');
QuorumCluster::wait_until('the report of n3',
	sub { $n1->sql(q{SELECT detail FROM quorum.node_problems() WHERE node_name = 'n3'}) eq '...' }, 90);
pass('settings that do not fit into a report are compared together');

configure($n2, 'quorum.leader_priority = 1');
QuorumCluster::wait_until('n2 to lead', sub { $n2->status('role') eq 'leader' }, 90);
pass('such differences do not lower the rank of a node');

$n2->sql(q{SELECT quorum.demote_node('n3')});
SKIP:
{
	skip('a full disk needs mounts, and these root or sudo', 2) unless SmallDisk::can_be_made();
	my $disk = PostgreSQL::Test::Utils::tempdir . '/small';
	my $full = q{SELECT count(*) FROM quorum.problems WHERE problem = 'cannot_write'};
	SmallDisk::mount($disk, 20);
	$n3->sql("CREATE TABLESPACE small LOCATION '$disk'");
	my $ballast = SmallDisk::fill_directory($disk);
	QuorumCluster::wait_until('the full disk', sub { $n2->sql($full) == 1 });
	$n2->refuses('a learner that cannot write is not promoted', q{SELECT quorum.promote_nodes('n3')}, '55000',
		qr/The node cannot write/);
	unlink($ballast);
	QuorumCluster::wait_until('room on the disk', sub { $n2->sql($full) == 0 });
}
configure($n3, 'shared_buffers = 48MB');
QuorumCluster::wait_until('the problem of n3',
	sub { $n2->sql(q{SELECT node_name FROM quorum.problems WHERE problem = 'restart_pending'}) eq 'n3' }, 90);
my $promotion = $n2->query(q{SELECT quorum.promote_nodes('n3')});
like($promotion->{stderr}, qr/WARNING.*node "n3" is a voter, but would be a poor leader/, 'a promotion warns of a problem');
is($n2->status('voters'), 3, 'and takes place');

done_testing();
