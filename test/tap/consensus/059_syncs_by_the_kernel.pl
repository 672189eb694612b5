# The kernel syncs small batches of the journal while the worker goes on.  What is acknowledged outlives a power cut, also where the kernel refuses that (P1), and a
# sync that fails acknowledges nothing.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $faults = $ENV{ASYNC_SYNC_FAULTS} = PostgreSQL::Test::Utils::tempdir();

# One node, so no other has what this one loses.
my $cluster = QuorumCluster->new(nodes => 1, power_loss => 1, conf => 'quorum.check_interval = 0');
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
	skip('this system allows no asynchronous I/O', 3) unless slurp_file('/proc/' . $node->worker_pid('consensus') . '/maps') =~ /\[aio\]/;
	my $session = $node->session;
	my $insert = q{INSERT INTO t (v) VALUES ('more')};

	append_to_file("$faults/slow", '');
	my $began = time;
	QuorumCluster::wait_until('a sync by the kernel', sub { $session->query_safe($insert); -s "$faults/slow" });
	$session->query_safe($insert) foreach 1 .. 50;
	cmp_ok(-s "$faults/slow", '<=', 1 + (time - $began + 1) / 10, 'a worker that was held up leaves the journal to the thread for ten seconds');
	unlink("$faults/slow");
	$session->quit;

	append_to_file("$faults/io_getevents", '');
	my $result;
	QuorumCluster::wait_until('the next sync by the kernel', sub { $result = $node->query($insert); -s "$faults/io_getevents" });
	unlink("$faults/io_getevents");
	ok(!$result->{ok}, 'a sync fails: its commit is not acknowledged');
	like(slurp_file($node->logfile), qr/PANIC: .*could not fdatasync file ".*segment_\w+": Input\/output error/, 'and the server stops, as for its WAL');
}

$cluster->cleanup;
done_testing();
