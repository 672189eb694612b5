# Tier: long
# What a node has allocated for the frames of a link it gives back when the link breaks.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use PostgreSQL::Test::Utils;
use Test::More;

use constant { ROUNDS => 8, ROW_BYTES => 4_000_000 };

my $cluster = QuorumCluster->new(nodes => 3);
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql('CREATE TABLE t (id int PRIMARY KEY, v text)');
$leader->sql("SELECT quorum.replicate('t')");
$leader->sql('ALTER TABLE t ALTER v SET STORAGE EXTERNAL');

my $writer = $leader->session;
my $breaker = $follower->session;
my $number = 0;

sub own_kilobytes
{
	my ($kilobytes) = slurp_file('/proc/' . $follower->worker_pid('consensus') . '/status') =~ /^RssAnon:\s+(\d+) kB/m;
	return $kilobytes;
}

# How much more the follower's worker has when so many rows have come, each, if asked for, on a link of its own.
sub growth
{
	my ($breaks) = @_;
	my $before = own_kilobytes();
	for (1 .. ROUNDS)
	{
		$writer->query('INSERT INTO t VALUES (' . ++$number . ", repeat('x', " . ROW_BYTES . '))');
		$breaker->query('SELECT quorum.wait_for((SELECT max(chosen_index) FROM quorum.status))');
		next unless $breaks;
		$breaker->query("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE query LIKE 'peer stream%'");
		QuorumCluster::wait_until('the links', sub { $breaker->query("SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'peer stream%'") eq '2' });
	}
	return own_kilobytes() - $before;
}

growth(1);    # buffers that are kept
my $usual = growth(0);
my $with_breaks = growth(1);
note("the consensus worker has grown by $usual kB, with links that broke by $with_breaks kB");
cmp_ok($with_breaks - $usual, '<', ROUNDS * ROW_BYTES / 1000 / 2, 'links that broke have left nothing behind');
$_->quit foreach $writer, $breaker;
$cluster->cleanup;
done_testing();
