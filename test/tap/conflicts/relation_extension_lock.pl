# Who makes a table's file longer holds a lock for that moment, for which an agreed entry may have to wait.  That is no reason to abort his transaction.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3);
my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE TABLE t (id int PRIMARY KEY, v text); ALTER TABLE t ALTER v SET STORAGE PLAIN');
$leader->sql(q{SELECT quorum.replicate('t')});
$cluster->wait_applied;

my ($node) = $cluster->followers;
my $slow = $node->basedir . '/slow_growth';
$node->stop;
{
	local $ENV{LD_PRELOAD} = PowerLoss::build('slow_growth', '-shared', '-fPIC');
	local $ENV{SLOW_GROWTH_FILE} = $slow;
	$node->start;
}
$cluster->wait_applied;

my $session = WaitingSession->new($node);
append_to_file($slow, '');
$session->send(q{INSERT INTO t SELECT i, repeat('x', 5000) FROM generate_series(1, 300) AS i});
$leader->sql(qq{INSERT INTO t VALUES (1000 + $_, repeat('y', 5000))}) foreach 1 .. 60;
is($session->outcome, '00000', 'rows of another node come while a transaction needs page after page, and it succeeds') or diag($session->error);
unlink($slow);
$session->finish;
$cluster->assert_same_digest('t');
$cluster->cleanup;
done_testing();
