# Tier: long
# quorum.alter_node(): a member is reached at another address from now on, whether it runs or not; after a move of all nodes the cluster starts again, and is one.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3);
my ($n1, $n2, $n3) = $cluster->nodes;
$cluster->wait_for_leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});

sub alter_sql
{
	my ($node, $conninfo) = @_;
	return "SELECT quorum.alter_node('" . $node->name . "', '" . ($conninfo || $node->peer_conninfo) . "')";
}

# To another port, while it is down.
sub move
{
	my ($node) = @_;
	$node->stop if $node->is_running;
	$node->{_port} = PostgreSQL::Test::Cluster::get_free_port();
	$node->append_conf('postgresql.conf', 'port = ' . $node->port);
	return;
}

sub addresses { my ($node) = @_; return $node->sql(q{SELECT string_agg(conninfo, ';' ORDER BY node_name) FROM quorum.nodes}); }

# ---- wrong_addresses
$n1->refuses('a node that is none', "SELECT quorum.alter_node('n9', '" . $n1->peer_conninfo . " application_name=x')", '42704', qr/no node named "n9"/);
$n1->refuses("another node's address", alter_sql($n2, $n3->peer_conninfo), '42710', qr/already used by node "n3"/);
$n1->refuses('the address of another node, written in another way', alter_sql($n2, $n3->peer_conninfo . ' application_name=x'), '22023', qr/a server other than node.*Node "n3" answers/s);

# ---- mistakes_that_would_cut_a_link
my $before = addresses($n1);
foreach my $node ($cluster->nodes)
{
	$n1->refuses('TLS options that do not work for ' . $node->name,
		alter_sql($node, $node->peer_conninfo . ' sslmode=verify-full sslrootcert=/mistyped.crt'),
		'22023', qr/cannot connect to node "n\d" with the new.*SSL/s);
}
$n2->refuses('an invalid option', alter_sql($n3, $n3->peer_conninfo . ' sslmode=requir'), '22023', qr/invalid sslmode/);
$n2->refuses('a role that does not exist', alter_sql($n3, $n3->peer_conninfo(user => 'typo')), '22023', qr/"typo" does not exist/);
$n3->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
	CREATE ROLE crowded LOGIN REPLICATION CONNECTION LIMIT 0 IN ROLE quorum_peer});
my $crowded = $n3->peer_conninfo(user => 'crowded');
$n2->refuses('no free connection', alter_sql($n3, $crowded), '53300', qr/too many connections/);
$n2->refuses('nor for the trial of another member', "SELECT quorum.try_link('n3', '$crowded')", '53300', qr/too many connections/);
is(addresses($n1), $before, 'none of them was stored');

# ---- a_node_that_has_not_moved_yet
{
	my $leader = $cluster->wait_for_leader;
	my ($early, $needed) = $cluster->followers;
	my $elsewhere = sub { $_[0]->peer_conninfo =~ s/port=\d+/'port=' . PostgreSQL::Test::Cluster::get_free_port()/er };
	my $result = $leader->query(alter_sql($early, $elsewhere->($early)));
	ok($result->{ok}, 'a running node gets its future address') or diag($result->{stderr});
	$leader->refuses('but not a second one', alter_sql($needed, $elsewhere->($needed)), '55000', qr/would lose its quorum/);
	$leader->sql(alter_sql($early));
	$cluster->wait_applied;
}

# ---- a_node_that_is_down_moves
move($n3);
my ($asked) = $cluster->followers;
like($asked->query(alter_sql($n3), timeout => 90)->{stderr}, qr/^$|no server responds/, 'a node that is down: its address is changed');
$n3->start;
$cluster->wait_for_leader->sql('INSERT INTO t VALUES (1)');
$cluster->assert_same_digest('t', 'a node that is down: it is reached at its new address');
is(addresses($n3), addresses($n1), 'all know where it is');

# ---- no_copy_takes_the_place_of_a_node_that_lives: its server answers, but there is no leader just now.  Nobody listens at the new address, in its own folder of sockets.
{
	my @workers = map { $_->worker_pid('consensus') } $n2, $n3;
	kill('STOP', @workers);
	QuorumCluster::wait_until('the leader to be missed', sub { ($n1->status('has_quorum') // '') eq 'f' }, 30);
	$n1->refuses('a node that answers at its old address', alter_sql($n2, 'host=' . $n2->host . ' port=1 dbname=postgres user=quorum_link'), '55000',
		qr/still answers at its old address.*split brain/s);
	kill('CONT', @workers);
	$cluster->wait_for_leader;
}

# ---- all_nodes_move
$_->stop foreach $cluster->nodes;
move($_) foreach $cluster->nodes;
$_->start foreach $cluster->nodes;
foreach my $node ($cluster->nodes)
{
	my $result = $node->query(join('; ', map { alter_sql($_) } $cluster->nodes), timeout => 120);
	ok($result->{ok}, $node->name . ' is told where all are') or diag($result->{stderr});
}
$cluster->wait_for_leader->sql('INSERT INTO t VALUES (2)');
$cluster->assert_same_digest('t', 'all nodes have moved: the cluster goes on');
QuorumCluster::wait_until('the log to know all addresses', sub { !grep { -e $_->data_dir . '/pg_quorum/pgsql_tmp_journal/moved_addresses' } $cluster->nodes }, 30);
foreach my $node ($cluster->nodes)
{
	my $known = addresses($node);
	is(scalar(grep { my $port = $_->port; $known =~ /port=$port\b/ } $cluster->nodes), 3, $node->name . ' has them from the log');
}
$_->restart foreach $cluster->nodes;
$cluster->wait_for_leader->sql('INSERT INTO t VALUES (3)');
$cluster->assert_same_digest('t', 'after a restart, too');

done_testing();
