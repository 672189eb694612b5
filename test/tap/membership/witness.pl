# Tier: extra; starts early
# Two nodes and a witness, which votes and holds no tables: each of the two may fail, and nothing is lost that was acknowledged, also where the one that is left had not
# received it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my $short_log = "quorum.log_keep_size = '16MB'\nquorum.log_retention_size = '32MB'\nmax_wal_size = '4GB'\n";
my $cluster = QuorumCluster->new(nodes => 2, namespaces => 1, conf => $short_log);
my ($n1, $n2) = $cluster->nodes;
my $witness = $cluster->add_instance('w', conf => $short_log);
$witness->{outside} = 1;

sub join_as_witness
{
	my $statement = sprintf(q{SELECT quorum.join_as_witness('w', '%s', via => '%s')},
		$witness->peer_conninfo, $n1->peer_conninfo(user => 'quorum_operator'));
	return $witness->sql($statement, timeout => 60);
}

sub rows { my ($node) = @_; return $node->sql('SELECT count(*), sum(id) FROM t', timeout => 30); }

# ---- it_joins_a_cluster_whose_log_is_trimmed, and gets no table
# What a leader has in memory, 32 MB, does not reach back to the beginning either.
$n1->sql("CREATE TABLE t (id int PRIMARY KEY, v text); ALTER TABLE t ALTER v SET STORAGE EXTERNAL; SELECT quorum.replicate('t')");
my $id = 0;
QuorumCluster::wait_until('the log to be trimmed', sub {
	$id++;
	$n1->sql("INSERT INTO t SELECT $id, string_agg(md5((i * $id)::text), '') FROM generate_series(1, 60000) AS i", timeout => 30);
	return $id >= 25 && $n1->sql('SELECT first_held_index FROM quorum.stats') > 10;
}, 100);
join_as_witness();
delete $witness->{outside};
$cluster->wait_applied;
foreach my $node ($cluster->nodes)
{
	QuorumCluster::wait_until($node->name . ' to see the witness', sub {
		$node->sql(q{SELECT role, is_voter, trouble IS NULL FROM quorum.nodes WHERE node_name = 'w'}) eq 'witness|t|t' }, 20);
}
cmp_ok($witness->sql('SELECT first_held_index FROM quorum.stats'), '>', 10, 'its log begins where the others have it');
is($witness->sql(q{SELECT to_regclass('t') IS NULL, (SELECT count(*) FROM quorum.replicated_table), quorum.is_ready()}), 't|0|f', 'it holds no tables');
unlike($n1->sql('SELECT quorum.connection_string()'), qr/\Q$witness->{peer_address}\E/, 'clients are not sent there');

# ---- what is asked of a witness, and can't be
$witness->refuses('a lock', q{SELECT quorum.try_lock('job')}, '25006', qr/is a witness.*Connect to a data node/s);
$witness->refuses('a setting', q{SELECT quorum.get('job')}, '25006', qr/is a witness/);
$n1->refuses('the leadership', q{SELECT quorum.transfer_leadership('w')}, '55000', qr/is a witness, so it cannot lead/);
$witness->refuses('to go on alone', 'SELECT quorum.force_new_cluster(accept_data_loss => true)', '55000', qr/is a witness, and holds no tables/);
is($n1->sql(q{SELECT string_agg(node_name || ' ' || matches, ', ' ORDER BY node_name) FROM quorum.verify('t')}, timeout => 60), 'n1 true, n2 true', 'copies are compared without it');

# ---- each_of_the_two_fails: what only it and the witness have is taken over by the other
foreach my $turn ([ $n1, $n2 ], [ $n2, $n1 ])
{
	my ($leader, $other) = @$turn;
	my $name = $leader->name;
	$leader->sql("SELECT quorum.transfer_leadership('$name')") if $cluster->wait_for_leader != $leader;
	$leader->sql(q{SELECT quorum.set_writes('leader')}) if $leader == $n2;	# so this time it is the one writer that fails
	$cluster->cut($leader, $other);
	$leader->sql('INSERT INTO t VALUES (' . ++$id . ", 'not received')", timeout => 30) foreach 1 .. 3;
	$leader->sql("INSERT INTO t SELECT $id + i, repeat('large', 200) FROM generate_series(1, 2000) AS i", timeout => 30);
	$id += 2000;
	my $expected = rows($leader);
	$leader->kill9(all => 1);
	$cluster->heal;
	my $seconds = $cluster->write_until_ok('INSERT INTO t VALUES (' . ++$id . ", 'after') ON CONFLICT DO NOTHING");
	is($cluster->wait_for_leader, $other, sprintf("$name fails: the other one leads (%.1f s)", $seconds));
	is($other->sql("SELECT count(*), sum(id) FROM t WHERE id < $id"), $expected, "$name fails: nothing is lost");
	$leader->start;
	$cluster->wait_applied;
	is(rows($leader), rows($other), "$name comes back, and catches up");
}

# ---- the_witness_fails, and forgets nothing
$witness->kill9(all => 1);
$n1->sql('INSERT INTO t VALUES (' . ++$id . ", 'without the witness')", timeout => 30);
$witness->start;
$cluster->wait_applied;
is($witness->status('role'), 'witness', 'it comes back as one');

# ---- the_last_node_with_tables_stays
$n1->sql(q{SELECT quorum.remove_node('n2')}, timeout => 60);
$n2->{outside} = 1;
$cluster->wait_for_leader;
$n1->refuses('the last one with tables', q{SELECT quorum.remove_node('n1')}, '55000', qr/last voter of the cluster that holds tables/);

# ---- it_becomes_an_ordinary_node: nothing of what it passed over is taken for applied
$witness->sql('SELECT quorum.leave_cluster()', timeout => 60);
$witness->{outside} = 1;
$cluster->join_node($witness, $n1);
$cluster->assert_same_digest('t', 'a former witness has all rows when it joins as a node');

$cluster->cleanup;
done_testing();
