# Tier: upgrade
# A subscription from release 1.1 keeps working during a rolling upgrade, and follows the leader after
# it.  So does one that a server had before its database was adopted.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use Publisher;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.1');
my $publisher = Publisher->new;
my $conninfo = $publisher->conninfo;
my $conf = $Publisher::SUBSCRIBER_CONF . 'quorum.election_timeout = 10s';
my $tables = 'CREATE TABLE feed (n bigint PRIMARY KEY); CREATE TABLE own (n bigint)';
$publisher->sql("$tables; CREATE PUBLICATION feed FOR TABLE feed; CREATE PUBLICATION own FOR TABLE own");

sub wait_for { return Publisher::wait_for(@_); }

sub rows_keep_arriving
{
	my ($node, $when) = @_;
	wait_for($node, 'SELECT count(*) > ' . $node->sql('SELECT count(*) FROM feed') . ' FROM feed', 't');
	return pass("rows arrive $when");
}

# ---- a rolling upgrade of a cluster that replicates marked tables

my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension, conf => $conf);
$released->install($_) foreach $cluster->nodes;
$cluster->form;
my ($n1, $n2, $n3) = $cluster->nodes;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
$cluster->switch_over($n1);
$n1->sql($tables);
$n1->sql(q{SELECT quorum.replicate('feed')});
$n1->sql("CREATE SUBSCRIPTION s CONNECTION '$conninfo' PUBLICATION feed");
$n3->sql("SET default_transaction_read_only = off; CREATE TABLE own (n bigint);
	CREATE SUBSCRIPTION own CONNECTION '$conninfo' PUBLICATION own");
$publisher->start_load('feed', 'own');
rows_keep_arriving($n1, 'in release 1.1');

foreach my $node ($n1, $n2, $n3)
{
	$released->remove($node);
	$cluster->switch_over($n1);
	rows_keep_arriving($n1, 'with the new library on ' . $node->name);
}
wait_for($n1, 'SELECT log_format FROM quorum.status', 8);
$n1->sql('ALTER SUBSCRIPTION s SET (binary = true)');
$n1->sql('ALTER EXTENSION pg_quorum UPDATE');
wait_for($n1, 'SELECT name FROM quorum.subscriptions', 's');
rows_keep_arriving($n1, 'after the subscription was adopted while it ran');

$cluster->switch_over($n2);
wait_for($n1, 'SELECT last_error FROM quorum.subscriptions', 'the extension on the leader is older than version 1.2');
is($n2->query('DROP SUBSCRIPTION s')->{sqlstate}, '55000', 'a leader with the old extension says what to do');
$_->sql('BEGIN READ WRITE; ALTER EXTENSION pg_quorum UPDATE; COMMIT') foreach $n2, $n3;
rows_keep_arriving($n2, 'on another leader, once its extension is updated');

# ---- an owner that the next leader lacks

$n2->sql('CREATE ROLE boss SUPERUSER LOGIN; ALTER SUBSCRIPTION s OWNER TO boss');
$cluster->switch_over($n3);
wait_for($n1, q{SELECT last_error ~ 'role "boss".* does not exist' FROM quorum.subscriptions}, 't');
$n3->sql('CREATE ROLE boss SUPERUSER LOGIN');
rows_keep_arriving($n3, 'once the owner exists on the leader');
$publisher->stop_load;
$publisher->assert_received($n3, 'feed', 'none is missing');
$publisher->assert_received($n3, 'own', "a follower's subscription into a local table has stayed its own");
is($n3->sql('SELECT name, last_error FROM quorum.subscriptions'), 's|', 'only the other one follows the leader');

# ---- members that leave

$n2->sql('SELECT quorum.leave_cluster()', timeout => 60);
is($n2->sql('SELECT count(*) FROM pg_subscription UNION ALL SELECT count(*) FROM quorum.subscription'), "0\n0",
	'a member that leaves keeps nothing of the subscription');
$n1->sql('SELECT quorum.leave_cluster(force => true)', timeout => 60);
is($n1->sql('SELECT subname, subenabled, subslotname FROM pg_subscription'), 's|f|',
	'one that leaves by force cannot take or drop the slot');
$cluster->cleanup;

# ---- adoption of a server that has a subscription

$cluster = QuorumCluster->new(nodes => [qw(a1 a2)], form => 0, conf => $conf);
my ($a1, $a2) = $cluster->nodes;
$a1->sql('CREATE TABLE feed (n bigint)');
$a1->sql("CREATE SUBSCRIPTION adopted CONNECTION '$conninfo' PUBLICATION feed");
$publisher->start_load('feed');
rows_keep_arriving($a1, 'on a plain server');
$a1->sql(q{SELECT quorum.create_cluster('a1', '} . $a1->peer_conninfo . q{', 'leader')}, timeout => 60);
$a1->sql('CALL quorum.adopt_database()', timeout => 120);
wait_for($a1, 'SELECT name FROM quorum.subscriptions', 'adopted');
$cluster->join_node($a2, $a1);
$cluster->switch_over($a2);
rows_keep_arriving($a2, 'on a node that joined after the adoption');
$publisher->stop_load;
$publisher->assert_received($a2, 'feed', 'each once');

$cluster->cleanup;
done_testing();
