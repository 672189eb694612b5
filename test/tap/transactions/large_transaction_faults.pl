# Tier: long
# Whatever dies, fills up or starts anew while a large transaction travels: it is on all nodes or on none, its client is told the truth, and nothing is left over.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Filler;
use QuorumCluster;
use WaitingSession;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => "quorum.log_keep_size = '16MB'\n");
my $leader = $cluster->wait_for_leader;
my ($origin, $other) = $cluster->followers;
my $next_id = 0;

$leader->sql('CREATE TABLE item (id int PRIMARY KEY, v text)');
$leader->sql(q{SELECT quorum.replicate('item')});
$cluster->wait_applied;

sub count_pieces { my ($node) = @_; return $node->sql(q{SELECT count(*) FROM quorum.log WHERE verdict = 'piece'}); }

# Begins to insert so many rows of 700 bytes, and returns once their pieces run; with their first id.
sub begin_large
{
	my ($node, $rows) = @_;
	my $first = $next_id + 1;
	$next_id += $rows;
	my $session = WaitingSession->new($node);
	my $before = count_pieces($node);
	$session->send("INSERT INTO item SELECT i, repeat(md5(i::text), 20) FROM generate_series($first, $next_id) AS i");
	QuorumCluster::wait_until('pieces to run', sub { count_pieces($node) > $before + 5 || $session->is_done }, 60);
	return ($session, $first);
}

# All of its rows are there, or none; as its client was told, if he was told.
sub check_whole
{
	my ($first, $rows, $outcome, $name) = @_;
	$cluster->wait_for_leader;
	$cluster->write_until_ok(q{INSERT INTO item VALUES (-1, 'after') ON CONFLICT (id) DO UPDATE SET v = item.v || '.'});
	$cluster->assert_same_digest('(SELECT count(*), sum(hashtextextended(i::text, 0)) FROM item AS i)', "$name: all nodes are equal");
	my $found = $cluster->wait_for_leader->sql("SELECT count(*) FROM item WHERE id BETWEEN $first AND $first + $rows - 1");
	my $is_true = $outcome eq '00000' ? $found == $rows : $outcome =~ /^(?:08007|08006|lost)$/ ? ($found == 0 || $found == $rows) : $found == 0;
	ok($is_true, "$name: $found of $rows rows, and the client was told $outcome");
	return;
}

# ---- the_leader_dies_while_pieces_run
my ($session, $first) = begin_large($origin, 60000);
$leader->kill9(all => 1);
my $outcome = $session->outcome(120);
$session->finish;
$cluster->wait_for_leader(not => $leader);
$leader->start;
check_whole($first, 60000, $outcome, 'the leader dies');

# ---- a_follower_dies_while_pieces_run_and_before_it_has_applied_them
($leader) = $cluster->wait_for_leader;
($origin, $other) = $cluster->followers;
($session, $first) = begin_large($leader, 40000);
$other->kill9(all => 1);
$outcome = $session->outcome(120);
is($outcome, '00000', 'a follower that dies is not missed');
$session->finish;
$other->start;
$other->kill9(all => 1);
$other->start;
check_whole($first, 40000, $outcome, 'a follower dies twice');

# ---- the_worker_of_its_node_is_restarted
($session, $first) = begin_large($origin, 60000);
kill('TERM', $origin->worker_pid('consensus'));
$outcome = $session->outcome(120);
$session->finish;
check_whole($first, 60000, $outcome, 'the worker of its node is restarted');

# ---- two_at_once_on_one_node_and_on_two: of those on two nodes the second in the log may be rejected
foreach my $nodes ([ $origin, $origin ], [ $leader, $origin ])
{
	my @loads = map { [ begin_large($_, 15000) ] } @$nodes;
	my @outcomes = map { $_->[0]->outcome(120) } @loads;
	$_->[0]->finish foreach @loads;
	check_whole($loads[$_][1], 15000, $outcomes[$_], 'one of two at once') foreach 0, 1;
	my $committed = grep { $_ eq '00000' } @outcomes;
	cmp_ok($committed, '>=', $nodes->[0] == $nodes->[1] ? 2 : 1, "of two that write the same table at once $committed commit");
}

# ---- a_node_joins_while_pieces_run: its tables are a copy from the middle of it
my $joining = $cluster->add_instance('n4');
$joining->{outside} = 1;
($session, $first) = begin_large($leader, 40000);
$cluster->join_node($joining, $origin);
$outcome = $session->outcome(120);
is($outcome, '00000', 'a node that joins disturbs nobody');
$session->finish;
check_whole($first, 40000, $outcome, 'a node joins');

# ---- no_room_for_its_changes
my $full = $origin->query(q{SET temp_file_limit = '2MB'; INSERT INTO item SELECT i, repeat('x', 1000) FROM generate_series(1000001, 1010000) AS i}, timeout => 60);
is($full->{sqlstate}, '53400', 'no room for the temporary file: the statement says so');
$full = $origin->query(
	q{SET temp_file_limit = '2MB'; BEGIN; INSERT INTO item VALUES (1000000, 'before'); SAVEPOINT a;
	DO $$ BEGIN INSERT INTO item SELECT i, repeat('x', 1000) FROM generate_series(1000001, 1010000) AS i;
	EXCEPTION WHEN OTHERS THEN NULL; END $$; INSERT INTO item VALUES (1000001, 'behind'); COMMIT}, timeout => 60);
is($full->{sqlstate}, '58030', 'who goes on all the same does not commit half of it') or diag($full->{stderr});
is($leader->sql('SELECT count(*) FROM item WHERE id >= 1000000'), 0, 'nothing of it took effect');

# ---- nothing_is_left_over
sub journal_megabytes
{
	my ($node) = @_;
	my $bytes = 0;
	$bytes += -s $_ || 0 foreach glob($node->data_dir . '/pg_quorum/pgsql_tmp_journal/segment_*');
	return $bytes / 1024 / 1024;
}
QuorumCluster::wait_until('the journals to shrink', sub {
	$cluster->write_until_ok(q{INSERT INTO item VALUES (-2, 'more') ON CONFLICT (id) DO UPDATE SET v = }
		  . Filler::uncompressed(q{repeat(md5(random()::text), 3000)}));
	return !grep { journal_megabytes($_) > 100 } $cluster->nodes;
}, 120, sub { join(', ', map { $_->name . ': ' . int(journal_megabytes($_)) . ' MB' } $cluster->nodes) });
pass('the journals are as short as before');
is(scalar(grep { !-d } glob($_->data_dir . '/base/pgsql_tmp/*')), 0, $_->name . ' has no temporary files') foreach $cluster->nodes;
is($_->sql(q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead'}), 0, $_->name . ' performs nothing ahead any more') foreach $cluster->nodes;

done_testing();
