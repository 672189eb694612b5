# Tier: long
# Applications that take all connection slots, and logins that never end, don't keep the nodes apart: when all links have broken, and one node was started anew,
# there is a leader with a quorum within five seconds, and it stays.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use GreedyClients;
use PostgreSQL::Test::Utils;
use QuietTime;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(sleep);

use constant DUE_SECONDS => 5;

my $cluster = QuorumCluster->new(nodes => 3, conf => "max_connections = 100\nauthentication_timeout = 10min");
my ($first) = $cluster->nodes;
my $writes = 0;
foreach my $node ($cluster->nodes)
{
	$node->sql('CREATE ROLE application LOGIN');
	my $access = $node->data_dir . '/pg_hba.conf';
	my $lines = slurp_file($access);
	unlink($access);
	$node->append_conf('pg_hba.conf', "host all without_password 127.0.0.1/32 scram-sha-256\n$lines");
	$node->sql('SELECT pg_reload_conf()');
	$node->{asks_as_walsender} = 1;
}
$first->sql('CREATE TABLE t (id int PRIMARY KEY)');
$first->sql("SELECT quorum.replicate('t')");

# What the node says of its leader, '' if it has no quorum.  In a session that is open already: a login takes its time where many want in.
sub leader_of
{
	my ($session) = @_;
	return $session->query("SELECT CASE WHEN has_quorum THEN leader_name || ' ' || ballot END FROM quorum.status") // '';
}

# All links break, and one node is started anew.  Returns how long no leader had a quorum, and whether the one that came was still there five writes later.
sub break_links
{
	my $restarted = $cluster->wait_for_leader;
	my @others = grep { $_ != $restarted } $cluster->nodes;
	$restarted->restart;
	my @sessions = map { $_->session } @others, $restarted;
	my $started = quiet_time();
	$_->query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'pg_quorum %'") foreach @sessions;
	my %led;
	my $agree = sub { %led = map { leader_of($_) => 1 } @_; return keys %led == 1 && !$led{''} };
	QuorumCluster::wait_until('one leader with a quorum, for two nodes', sub { $agree->(@sessions[ 0, 1 ]) });
	my $seconds = quiet_time() - $started;
	QuorumCluster::wait_until('the third node, whose links wait in line with the clients, to hear it', sub { $agree->(@sessions) });
	for (1 .. 5)
	{
		sleep(1);
		$sessions[0]->query('INSERT INTO t SELECT coalesce(max(id), 0) + 1 FROM t');
		$writes++;
	}
	my $stays = join(',', keys %led) eq join(',', keys %{ { map { leader_of($_) => 1 } @sessions } });
	$_->quit foreach @sessions;
	return ($seconds, $stays);
}

# A machine that is busy otherwise may delay a node for seconds; clients that keep the nodes apart do so each time.
sub ordeal
{
	my ($what, $clients) = @_;
	my ($seconds, $stays);
	$clients->await_refusals;
	for (1 .. 3)
	{
		($seconds, $stays) = break_links();
		note(sprintf('%s: %.2f s%s', $what, $seconds, $stays ? '' : ', and another leader soon'));
		last if $seconds < DUE_SECONDS && $stays;
	}
	cmp_ok($seconds, '<', DUE_SECONDS, "$what: there is a leader with a quorum soon after all links broke");
	ok($stays, "$what: it stays");
	$clients->stop;
	return;
}

ordeal('a pool takes all slots', GreedyClients->start([ $cluster->nodes ], count => 105, user => 'application'));
ordeal('110 logins wait for their password', GreedyClients->start([ $cluster->nodes ], count => 110, user => 'without_password'));

$_->{asks_as_walsender} = 0 foreach $cluster->nodes;
is($first->sql('SELECT count(*) FROM t'), $writes, 'all that was written meanwhile is there');
$cluster->assert_same_digest('t');
$cluster->cleanup;
done_testing();
