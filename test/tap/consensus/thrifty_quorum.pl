# Tier: long
# Where one node takes the writes, its commits may ask a quorum first, and the third node a moment later (src/consensus/core/thrifty.c).  No commit waits for a node that
# stands still, whichever it is; readers on each node see what was acknowledged; and nothing of that is lost with the leader.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(usleep);

my $clients = 4;
my $pause_seconds = 6;
my $patience_seconds = 3;    # a commit that waits for the node is as long as the pause; the machine may be busy

my $cluster = QuorumCluster->new(nodes => 3);
my $leader = $cluster->wait_for_leader;
$leader->sql(q{CREATE TABLE visit (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), client int); CREATE TABLE page (id int PRIMARY KEY, hits int)});
$leader->replicate(qw(visit page));
$leader->sql('INSERT INTO page VALUES (1, 0)');
$leader->sql(q{SELECT quorum.set_writes('leader')});
$cluster->wait_applied;

my $folder = PostgreSQL::Test::Utils::tempdir();
append_to_file("$folder/visit.sql", "INSERT INTO visit (client) VALUES (:client_id);\n");

# Starts clients that write as fast as they can, for so long or until their server dies.
sub start_load
{
	my ($name, $seconds) = @_;
	return IPC::Run::start(
		[
			'pgbench', '-n', '-M', 'prepared', '-c', $clients, '-T', $seconds, '-f', "$folder/visit.sql", '-l', "--log-prefix=$folder/$name",
			'-h', $leader->host, '-p', $leader->port, '-U', 'postgres', 'postgres'
		],
		'>&', "$folder/$name.out");
}

# The times that acknowledged transactions took, in seconds.
sub times_of
{
	my ($name) = @_;
	return map { (split ' ')[2] / 1e6 } map { split /\n/, slurp_file($_) } glob("$folder/$name.*[0-9]");
}

# ---- a follower stands still
foreach my $follower ($cluster->followers)
{
	my $name = 'beside_' . $follower->name;
	my $load = start_load($name, 2 * $pause_seconds);
	usleep(3_000_000);    # the leader finds out which way is faster
	$follower->sigstop;
	usleep($pause_seconds * 1_000_000);
	$follower->sigcont;
	$load->finish;
	my ($longest) = sort { $b <=> $a } times_of($name);
	cmp_ok($longest, '<', $patience_seconds, 'no commit waits for ' . $follower->name . ', which stands still');
}

# ---- readers
my $load = start_load('beside_readers', 600);
my %missed;
foreach my $round (1 .. 50)
{
	$leader->sql("UPDATE page SET hits = $round");
	foreach my $node ($cluster->nodes)
	{
		$missed{ $node->name }++ if $node->sql('SELECT hits FROM page') != $round;
	}
}
is_deeply(\%missed, {}, 'readers on each node see what was acknowledged just before');

# ---- the leader dies
$leader->kill9(all => 1);
$load->finish;
my $next = $cluster->wait_for_leader;
my $acknowledged = 0;
$acknowledged += times_of($_) foreach 'beside_readers', map { 'beside_' . $_->name } grep { $_ != $leader } $cluster->nodes;
my $found = $next->sql('SELECT count(*) FROM visit');
cmp_ok($acknowledged, '>', 1000, 'clients wrote');
cmp_ok($found, '>=', $acknowledged, 'all that was acknowledged is there');
cmp_ok($found, '<=', $acknowledged + $clients, 'and no more than what was under way');
$leader->start;
$cluster->assert_same_digest('visit');

done_testing();
