# A worker that ends while the postmaster is busy is started again within seconds, though no client connects (P9).
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use Test::More;

# One node, without autovacuum: nobody else wakes its postmaster.
my $cluster = QuorumCluster->new(nodes => 1, conf => 'autovacuum = off');
my ($node) = $cluster->nodes;
my $hold_file = $node->basedir . '/held_fork';

# The node's check of its postmaster connects to the first socket.  That would wake the postmaster,
# or be held in place of the session, so this socket is removed.
my $unused = PostgreSQL::Test::Utils::tempdir_short();
$node->append_conf('postgresql.conf', "unix_socket_directories = '$unused, " . $node->host . "'");
{
	local $ENV{LD_PRELOAD} = PowerLoss::build('held_fork', '-shared', '-fPIC', '-ldl');
	local $ENV{HELD_FORK_FILE} = $hold_file;
	$node->restart;
}
unlink("$unused/.s.PGSQL." . $node->port) or die "unlink: $!";

my @workers = ('logical replication', map { "quorum $_" } 'consensus', 'compactor', 'apply', 'lock watcher', 'check');
foreach my $worker ('apply', 'compactor', 'consensus')
{
	my $title = qr/: quorum $worker\b/;
	$cluster->wait_for_leader;
	QuorumCluster::wait_until('all workers', sub { !grep { !$node->process_pid(qr/: $_/) } @workers });
	my $pid = $node->process_pid($title);

	append_to_file($hold_file, '');
	my $session = $node->session;
	kill('TERM', $pid);
	QuorumCluster::wait_until("the $worker worker to end", sub { slurp_file("/proc/$pid/status") =~ /^State:\s+Z.*^Threads:\s+1$/ms });
	unlink($hold_file);

	my $is_back = eval { QuorumCluster::wait_until("a new $worker worker", sub { $node->process_pid($title) }, 20) };
	ok($is_back, "the $worker worker is started again") or diag($@);
	$session->quit;
}

done_testing();
