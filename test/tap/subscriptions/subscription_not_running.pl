# Tier: long; also monitoring
# A leader that cannot run a subscription says why, and the next leader goes on without a loss.
# With test/run/check-monitoring the alert fires, too.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Monitoring;
use OlderBuild;
use Publisher;
use QuorumCluster;
use Test::More;

my $publisher = Publisher->new;
my $cluster = QuorumCluster->new(nodes => 3, conf => $Publisher::SUBSCRIBER_CONF . 'quorum.election_timeout = 3s');
my ($n1, $n2, $n3) = $cluster->nodes;

sub lead { return $cluster->switch_over(@_); }

sub wait_for_error
{
	my ($node, $pattern) = @_;
	return Publisher::wait_for($node, "SELECT coalesce(last_error, '') ~ '$pattern' FROM quorum.subscriptions", 't');
}

$n2->append_conf('postgresql.conf', 'max_logical_replication_workers = 0');
$n2->restart;
$_->sql('CREATE ROLE watcher LOGIN IN ROLE pg_monitor') foreach $cluster->nodes;
$_->sql('CREATE ROLE boss SUPERUSER LOGIN; ALTER ROLE boss SET default_transaction_read_only = on') foreach $n1, $n2;
$publisher->sql('CREATE TABLE feed (n bigint PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE feed');
$n1->sql('CREATE TABLE feed (n bigint PRIMARY KEY)');
OlderBuild::make_leader($cluster, $n2);
$n1->sql(q{SELECT quorum.replicate('feed')});
$cluster->wait_applied;

# As if n2 had been cloned from n1, it has an idle duplicate of the subscription.  And it leads first.
my $create = "CREATE SUBSCRIPTION s CONNECTION '" . $publisher->conninfo . "' PUBLICATION feed";
$n1->sql($create);
$n2->sql("$create WITH (create_slot = false)");
$n2->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
lead($n2);
$n2->sql('ALTER SUBSCRIPTION s SET (binary = true)');
lead($n1);
Publisher::wait_for($n1, 'SELECT node_name FROM quorum.subscriptions', 'n1');
is($n1->sql('SELECT subbinary FROM pg_subscription'), 'f', 'the subscription that runs is adopted');

$n1->sql('ALTER SUBSCRIPTION s OWNER TO boss');
$publisher->assert_received($n1, 'feed', "it runs although its owner's transactions are read-only by default");
is($n1->query(q{SELECT quorum.unreplicate('feed')})->{sqlstate}, '0A000', 'its table stays replicated');
my $monitoring = Monitoring->new($cluster);

lead($n2);
wait_for_error($n1, 'max_logical_replication_workers is 0');
is($n2->sql('SELECT subbinary FROM pg_subscription'), 'f', 'it replaces the duplicate when that node leads');
$monitoring->wait_for('QuorumSubscriptionNotRunning') if $monitoring;
$publisher->insert('feed', 10);

lead($n3);
wait_for_error($n1, 'role "boss".* does not exist');
$n3->sql('CREATE ROLE boss SUPERUSER LOGIN; ALTER ROLE boss SET default_transaction_read_only = on');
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
