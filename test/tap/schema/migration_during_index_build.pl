# Tier: extra
# Replicas may still be building an index when the next migration needs its table.  The build must
# yield at once: clients queue behind the migration, and the build would wait for its snapshot.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.lock_grace_period = '1h'\nquorum.election_timeout = '2s'\n");
my $leader = $cluster->wait_for_leader;
my @replicas = $cluster->followers;

# Only tables above 8 MB are indexed in the background.  This one has a page for each row.
$leader->sql(q{CREATE TABLE other (id int); CREATE TABLE t (id int PRIMARY KEY, v int, filler text) WITH (fillfactor = 10);
	INSERT INTO t SELECT i, i, repeat('x', 500) FROM generate_series(1, 1200) AS i});
$cluster->replicate_database;

my $waiting_builder = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum index builder' AND wait_event = 'virtualxid'};

foreach my $mode ($cluster->write_modes)
{
	$leader->sql("SELECT quorum.set_writes('$mode')", timeout => 60);
	$cluster->wait_applied;

	# An old snapshot holds up each build, which has locked the table by then.
	my @readers = map { WaitingSession->new($_) } @replicas;
	$_->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1') foreach @readers;
	$leader->sql("CREATE INDEX CONCURRENTLY index_$mode ON t (v)", timeout => 60);
	my @builders;
	QuorumCluster::wait_until('the builds to wait', sub { (@builders = grep { $_ } map { $_->sql($waiting_builder) } @replicas) == 2 });

	my $result = $leader->query("SET statement_timeout = '20s'; ALTER TABLE other ADD in_$mode int");
	is_deeply([ $result->{stderr}, map { $_->sql($waiting_builder) } @replicas ], [ '', @builders ],
		"$mode: a migration of another table leaves the builds alone");
	$result = $leader->query("SET statement_timeout = '20s'; ALTER TABLE t ADD in_$mode int");
	ok($result->{ok}, "$mode: a migration of the same table does not wait for them") or diag($result->{stderr});

	$_->send('SELECT 1') foreach @readers;
	is_deeply([ map { $_->outcome } @readers ], [ '00000', '00000' ], "$mode: no reader is aborted");
	$_->finish foreach @readers;
	foreach my $replica (@replicas)
	{
		QuorumCluster::wait_until('the index', sub { $replica->sql('SELECT bool_and(indisvalid) FROM pg_index') eq 't' });
		is($replica->sql(qq{SELECT to_regclass('index_$mode'), last_error FROM quorum.status}), "index_$mode|",
			"$mode: " . $replica->name . ' builds the index later, and reports no error');
	}
}

done_testing();
