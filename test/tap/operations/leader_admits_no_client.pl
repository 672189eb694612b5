# Tier: long
# A leader that new clients cannot enter switches over.  node_problems_over_time.pl has a postmaster
# that hangs.
use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.election_timeout = '2s'");

# Runs $break on the leader while an idle session is open there.  Returns that node and the session.
sub switches_over
{
	my ($name, $detail, $break) = @_;
	my $old = $cluster->wait_for_leader;
	my ($other) = $cluster->followers;
	my $session = WaitingSession->new($old);
	my $old_name = $old->name;

	$break->($old);
	QuorumCluster::wait_until('another leader',
		sub { $other->sql("SELECT leader_name <> '$old_name' FROM quorum.status") eq 't' }, 90);
	is($other->sql("SELECT detail FROM quorum.problems WHERE node_name = '$old_name' AND problem = 'admits_no_client'"),
		$detail, $name);
	return ($old, $session);
}

sub wait_for_cure
{
	QuorumCluster::wait_until('the problem to end', sub {
		!grep { $_->sql(q{SELECT count(*) FROM quorum.problems WHERE problem = 'admits_no_client'}) } $cluster->nodes;
	}, 90);
	return;
}

my ($node, $idle) = switches_over('a smart shutdown that waits for a session', 'the server is shutting down',
	sub { kill('TERM', $_[0]->{_pid}) });
$node->stop('fast');
$idle->finish;
$node->start;
wait_for_cure();

# A reload makes the nodes try their logins at once.
($node, $idle) = switches_over('sessions fail as they start', 'the server cannot start a session', sub {
	my ($leader) = @_;
	$leader->append_conf('postgresql.conf', "session_preload_libraries = 'missing'");
	$leader->reload;
	QuorumCluster::wait_until('logins to fail', sub { $leader->psql('postgres', 'SELECT 1') != 0 });
	$_->reload foreach grep { $_ != $leader } $cluster->nodes;
});
$node->append_conf('postgresql.conf', "session_preload_libraries = ''");
$node->reload;
QuorumCluster::wait_until('logins to work', sub { $node->psql('postgres', 'SELECT 1') == 0 });
$idle->finish;
wait_for_cure();

done_testing();
