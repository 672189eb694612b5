# The kernel syncs small batches of the journal while the worker goes on.  What is acknowledged outlives a power cut, also where the kernel refuses that (P1), and a
# sync that fails acknowledges nothing.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $faults = $ENV{ASYNC_SYNC_FAULTS} = PostgreSQL::Test::Utils::tempdir();

# One node, so no other has what this one loses.
my $cluster = QuorumCluster->new(nodes => 1, power_loss => 1);
my $node = $cluster->wait_for_leader;
$node->sql(q{CREATE TABLE t (id serial PRIMARY KEY, v text); SELECT quorum.replicate('t')});

foreach my $refused ('io_setup', 'io_submit', 'nothing')
{
	append_to_file("$faults/$refused", '');
	$node->stop;
	$node->start;
	$cluster->wait_for_leader;
	my $session = $node->session;
	$session->query_safe("INSERT INTO t (v) VALUES ('$refused')") foreach 1 .. 30;
	$node->{power_loss}->slow_syncs(500_000);    # an answer that came too early would be followed by the cut within this sync
	$session->query_safe("INSERT INTO t (v) VALUES ('$refused')");
	$cluster->power_cut([$node], keep => 'none');
	$session->quit;
	$node->{power_loss}->slow_syncs(0);
	unlink("$faults/$refused");
	$node->start;
	is($cluster->wait_for_leader->sql("SELECT count(*) FROM t WHERE v = '$refused'"), 31, "$refused is refused: all commits outlive a power cut");
}

SKIP:
{
	skip('this system allows no asynchronous I/O', 2) unless slurp_file('/proc/' . $node->worker_pid('consensus') . '/maps') =~ /\[aio\]/;
	append_to_file("$faults/io_getevents", '');
	my $result;
	QuorumCluster::wait_until('a sync by the kernel', sub { !($result = $node->query(q{INSERT INTO t (v) VALUES ('failed')}))->{ok} });
	unlink("$faults/io_getevents");
	unlike($result->{sqlstate}, qr/^(?:40|25006)/, 'a sync fails: the client is not told that nothing was committed');
	like(slurp_file($node->logfile), qr/PANIC: .*could not fdatasync file ".*segment_\w+": Input\/output error/, 'and the server stops, as for its WAL');
}

$cluster->cleanup;
done_testing();
