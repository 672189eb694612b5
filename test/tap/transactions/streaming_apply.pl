# In single-primary mode, replicas do the work of a large transaction before its final entry, so
# that reads and failovers do not wait for it afterwards.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(
	nodes => 3,
	writes => 'leader',
	database => 1,
	conf => "quorum.log_level = 'log'\nquorum.lock_grace_period = '200ms'\nquorum.election_timeout = '3s'\n");
my $leader = $cluster->wait_for_leader;
my @followers = $cluster->followers;
my $follower = $followers[0];

$leader->sql('CREATE TABLE item (id serial PRIMARY KEY, v text)');

sub transaction { return join('; ', 'BEGIN', @_, 'COMMIT'); }

# Each row has 1 kB.
sub load { my ($rows) = @_; return "INSERT INTO item (v) SELECT repeat('x', 1000) FROM generate_series(1, $rows)"; }

# Returns the fewest chunks that a streaming worker had left at the final entry, if there was one.
sub chunks_left_by
{
	my ($commit) = @_;
	my %offset = map { $_->name => -s $_->logfile } @followers;
	$commit->();
	$cluster->wait_applied;
	my @left;
	foreach my $node (@followers)
	{
		QuorumCluster::wait_until('the streaming worker to finish', sub {
			$node->sql(q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND state <> 'idle'}) == 0;
		});
		push @left, slurp_file($node->logfile, $offset{ $node->name }) =~ /left at the final entry: (\d+) of/g;
	}
	return (sort { $a <=> $b } @left)[0] // 'Inf';
}

# COMMIT does not wait for a replica whose reports are late, as they may be on a busy machine.  The
# last chunk moves a sequence, which has to wait for the final entry.
sub is_applied_ahead
{
	my ($commit, $name) = @_;
	my $left;
	foreach (1 .. 5) { last if ($left = chunks_left_by($commit)) <= 1; }
	return cmp_ok($left, '<=', 1, $name);
}

# ---- TRUNCATE and a load

is_applied_ahead(
	sub { $leader->sql(transaction('TRUNCATE item RESTART IDENTITY', load(1500), 'REINDEX TABLE item', load(8000))) },
	'a reload is applied before its final entry, also past a REINDEX');
$cluster->all_show('SELECT count(*), max(id) FROM item', '9500|9500', 'all nodes have the new rows');

# The table has more than 8 MB now, so the replicas lock it.
is_applied_ahead(
	sub {
		my @readers = map { WaitingSession->new($_) } @followers;
		$_->run('BEGIN; SELECT count(*) FROM item') foreach @readers;
		$leader->sql(transaction('TRUNCATE item', load(9000)));
		$cluster->wait_applied;
		$_->send('SELECT count(*) FROM item') foreach @readers;
		is($_->outcome, '40001', 'a reader that blocks the TRUNCATE is aborted') foreach @readers;
		$_->finish foreach @readers;
	},
	'and the load is still applied before its final entry');
$cluster->assert_same_digest('item', 'all nodes have the same rows');

done_testing();
