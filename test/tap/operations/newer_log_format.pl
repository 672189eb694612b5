# A build whose cluster has gone on to a log format that it does not understand stands still, says so, and goes on when it is upgraded.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;

my $newer = OlderBuild->new(macros => '-DLOG_FORMAT_NEWEST=9 -DTRANSPORT_NEWEST_VERSION=11', of => qr/LOG_FORMAT_NEWEST|TRANSPORT_NEWEST_VERSION/);
my $cluster = QuorumCluster->new(nodes => 2);
my ($first, $second) = $cluster->nodes;
is($first->status('log_format'), 8, 'a new cluster has the newest format');
$first->sql("CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t'); INSERT INTO t VALUES (1)");

$newer->install($first);
my $leads = eval {
	$cluster->wait_for_leader;
	$second->sql(q{SELECT quorum.transfer_leadership('n1')}, timeout => 60);
	QuorumCluster::wait_until('n1 to lead', sub { ($second->status('leader_name') // '') eq 'n1' }, 30);
	1;
};
ok($leads, 'one newer build can lead') or diag($@);
$cluster->write_until_ok("INSERT INTO t VALUES ($_) ON CONFLICT DO NOTHING") foreach 10, 11;
is($first->status('log_format'), 8, 'and does not raise it');
is($first->sql('SELECT string_agg(node_name || newest_log_format, chr(32) ORDER BY node_name) FROM quorum.nodes'), 'n19 n28', 'quorum.nodes tells who keeps it from that');
$newer->install($second);
QuorumCluster::wait_until('the next format', sub { ($first->status('log_format') // '') eq '9' && ($second->status('log_format') // '') eq '9' });

$newer->remove($second);
my $reason = qr/log of this cluster has format 9, and th(is|at) build of pg_quorum understands formats up to 8/;
QuorumCluster::wait_until('last_error to say what is wrong', sub { ($second->status('last_error') // '') =~ $reason }, 60,
	sub { $second->status('last_error') });
is($second->query('INSERT INTO t VALUES (2)', timeout => 30)->{sqlstate}, '25006', 'the node takes no writes');

$newer->install($second);
$cluster->wait_for_leader;
$cluster->write_until_ok('INSERT INTO t VALUES (3) ON CONFLICT DO NOTHING');
is($second->status('last_error') // '', '', 'upgraded, it goes on');
$cluster->assert_same_digest('t');
$cluster->cleanup;
done_testing();
