# A leader that cannot run a subscription says why, and the next leader goes on without a loss.
# With test/run/check-monitoring the alert fires, too.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use Monitoring;
use Publisher;
use QuorumCluster;
use Test::More;

my $publisher = Publisher->new;
my $cluster = QuorumCluster->new(nodes => 3, conf => $Publisher::SUBSCRIBER_CONF . 'quorum.election_timeout = 3s');
my ($n1, $n2, $n3) = $cluster->nodes;

sub lead { return Publisher::switch_over($cluster, @_); }

sub wait_for_error
{
	my ($node, $pattern) = @_;
	return Publisher::wait_for($node, "SELECT coalesce(last_error, '') ~ '$pattern' FROM quorum.subscriptions", 't');
}

$n2->append_conf('postgresql.conf', 'max_logical_replication_workers = 0');
$n2->restart;
$cluster->write_until_ok(q{SELECT quorum.set_writes('leader')});
$_->sql('BEGIN READ WRITE; CREATE ROLE watcher LOGIN IN ROLE pg_monitor; COMMIT') foreach $cluster->nodes;
$_->sql('BEGIN READ WRITE; CREATE ROLE boss SUPERUSER LOGIN; COMMIT') foreach $n1, $n2;
lead($n1);
$publisher->sql('CREATE TABLE feed (n bigint PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE feed');
$n1->sql(q{CREATE TABLE feed (n bigint PRIMARY KEY); SELECT quorum.replicate('feed')});
$n1->sql("CREATE SUBSCRIPTION s CONNECTION '" . $publisher->conninfo . "' PUBLICATION feed");
$n1->sql('ALTER SUBSCRIPTION s OWNER TO boss');
$publisher->assert_received($n1, 'feed', 'the subscription runs');
my $monitoring = Monitoring->new($cluster);

lead($n2);
wait_for_error($n1, 'max_logical_replication_workers is 0');
$monitoring->wait_for('QuorumSubscriptionNotRunning') if $monitoring;
$publisher->insert('feed', 10);

lead($n3);
wait_for_error($n1, 'role "boss".* does not exist');
$n3->sql('CREATE ROLE boss SUPERUSER LOGIN');
wait_for_error($n1, '^$');
$publisher->assert_received($n3, 'feed', 'the subscription resumes by itself once its owner exists');

if ($monitoring)
{
	$monitoring->wait_for('');
	$_->kill9(all => 1) foreach $n2, $n3;
	$monitoring->wait_for('QuorumLost');
	my (undef, @unknown) = $monitoring->unknown_metrics;
	is("@{[ grep { /subscriptions/ } @unknown ]}", '', 'a node without a quorum still gives the metric');
	$monitoring->stop;
}

$cluster->cleanup;
done_testing();
