# A commit is acknowledged only after the journal's sync has succeeded.  The clusters have one node,
# so no other node can supply what this one loses.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use Test::More;

my $create = q{CREATE TABLE t (id int PRIMARY KEY)};

{
	my $cluster = QuorumCluster->new(nodes => 1, power_loss => 1);
	my $node = $cluster->wait_for_leader;
	$node->sql($create);
	$node->replicate('t');
	my $session = $node->session;
	$session->query_safe("INSERT INTO t VALUES ($_)") foreach 1 .. 30;

	# If the last commit were acknowledged too early, the power cut would fall into its sync.
	$node->{power_loss}->slow_syncs(500_000);
	$session->query_safe('INSERT INTO t VALUES (31)');
	$cluster->power_cut([$node], keep => 'none');
	$session->quit;
	$node->{power_loss}->slow_syncs(0);
	$node->start;
	is($cluster->wait_for_leader->sql('SELECT count(*) FROM t'), 31, 'all commits survive a power cut');
	$cluster->cleanup;
}

{
	local $ENV{LD_PRELOAD} = PowerLoss::build('failing_sync', '-shared', '-fPIC');
	local $ENV{FAILING_SYNC_FILE} = PostgreSQL::Test::Utils::tempdir() . '/fail';
	my $cluster = QuorumCluster->new(nodes => ['failing']);
	my $node = $cluster->wait_for_leader;
	$node->sql($create);
	$node->replicate('t');

	append_to_file($ENV{FAILING_SYNC_FILE}, '');
	my $result = $node->query('INSERT INTO t VALUES (1)');
	unlink($ENV{FAILING_SYNC_FILE});
	ok(!$result->{ok}, 'a commit whose sync fails is not acknowledged');
	like(
		slurp_file($node->logfile),
		qr/PANIC: .*could not fdatasync file ".*segment_\w+": Input\/output error/,
		'the failed sync is a PANIC, as it is for WAL');
	$cluster->cleanup;
}

done_testing();
