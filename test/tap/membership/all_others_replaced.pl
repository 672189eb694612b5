# Tier: extra
# A node dials only the members that it knows.  If all of them were replaced while it was down, it cannot come back by
# itself.  It then gives no stale answers, and the rejoin that the manual recommends keeps its own data.
use strict;
use warnings;
use lib 'test/lib';
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables');
my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE TABLE marked (id int PRIMARY KEY); INSERT INTO marked VALUES (1)');
$leader->replicate('marked');
$cluster->wait_applied;

my ($absent, $follower) = $cluster->followers;
$absent->sql('CREATE TABLE own (id int PRIMARY KEY REFERENCES marked); INSERT INTO own VALUES (1)');

# The first one joins before the leader has noticed that a member is down.
my @new = map { $cluster->add_instance($_) } qw(n4 n5);
$_->{outside} = 1 foreach @new;
$absent->stop('fast');
foreach my $old ($follower, $leader)
{
	my $via = $old == $follower ? $leader : $cluster->wait_for_leader;
	my $new = shift @new;
	$cluster->join_node($new, $via);
	$new->sql(sprintf(q{SELECT quorum.remove_node('%s')}, $old->name), timeout => 90);
	$old->stop('fast');
}
$cluster->write_until_ok('INSERT INTO marked VALUES (2) ON CONFLICT DO NOTHING');
$leader = $cluster->wait_for_leader;

$absent->start;
QuorumCluster::wait_until('the node to say what it waits for',
	sub { ($absent->status('last_error') // '') =~ /waits until .* can be asked/ });
is($absent->sqlstate('TABLE marked'), '25006', 'the node does not answer from its old rows');
is($absent->sql('TABLE own'), 1, 'but its own table can be read');

$absent->sql(sprintf(q{CALL quorum.rejoin_cluster('%s', '%s', via => '%s')},
	$absent->name, $absent->peer_conninfo, $leader->peer_conninfo(user => 'quorum_operator')), timeout => 120);
is($absent->sql('SELECT id FROM marked ORDER BY id'), "1\n2", 'after a rejoin it has the current rows');
is($absent->sql('TABLE own'), 1, 'and its own');

$leader->stop('fast');
$cluster->write_until_ok('INSERT INTO marked VALUES (3) ON CONFLICT DO NOTHING');
is($absent->sql('SELECT max(id) FROM marked'), 3, 'and its vote counts');

done_testing();
