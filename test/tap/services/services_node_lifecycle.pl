# Tier: long
# The tables of locks, queues and settings go along with whatever happens to a node: it joins, is away, leaves, comes back, is restarted, or has its extension updated later than the others.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);

my $cluster = QuorumCluster->new(nodes => 3, extension => q{VERSION '1.5'});
my ($n1, $n2, $n3) = $cluster->nodes;
my @service_tables = map { "quorum.$_" } qw(lease message setting name_rule);

sub same_everywhere
{
	my ($name) = @_;
	$cluster->wait_applied;
	$cluster->assert_same_digest($_, "$name: $_") foreach @service_tables;
	return;
}

sub seconds_until_free
{
	my ($node, $name) = @_;
	my $start = time;
	QuorumCluster::wait_until("lock $name to be free", sub { $node->sql("SELECT quorum.try_lock('$name', '1 min')") ne '' }, 60);
	return time - $start;
}

# ---- the extension is updated on one node after the other
{
	$n1->sql('ALTER EXTENSION pg_quorum UPDATE');
	$n1->sql(q{SELECT quorum.set('a', '1'); SELECT quorum.send('q', '1', id => 'm'); SELECT quorum.try_lock('l', '1 h')}, timeout => 60);
	same_everywhere('before the update');
	$_->sql('ALTER EXTENSION pg_quorum UPDATE') foreach $n2, $n3;
	is($n3->sql(q{SELECT quorum.get('a')}), 1, 'a node that is updated later reads the tables');
	is($n3->sql(q{SELECT quorum.set('a', '2') IS NOT NULL}), 't', 'and writes them');
	same_everywhere('after the update');
}

# ---- a node that joins later, with the tables of its own extension
{
	my $n4 = $cluster->add_instance('n4');
	$n4->{outside} = 1;
	$cluster->join_node($n4, $n2);
	is($n4->sql(q{SELECT quorum.get('a')}), 2, 'a node that joins later gets them like any table');
	same_everywhere('joined');

	# ---- and leaves: what the cluster goes on with is not handed out there once more
	$n4->sql('SELECT quorum.leave_cluster()', timeout => 90);
	is($n4->sql('SELECT count(*) FROM quorum.message'), 0, 'a node that leaves keeps none of the cluster\'s messages');
	$n4->{outside} = 1;
	is($n4->query(q{SELECT quorum.try_lock('x')})->{sqlstate}, '25006', 'and has no services any more');
	$cluster->join_node($n4, $n1);
	is($n4->sql(q{SELECT count(*) FROM quorum.messages}), 1, 'until it joins again');
	same_everywhere('rejoined');
}

# ---- a dump is restored anywhere, by an ordinary owner too
{
	my $file = PostgreSQL::Test::Utils::tempdir . '/dump.sql';
	$n1->sql('CREATE ROLE owner LOGIN; CREATE TABLE t (id int PRIMARY KEY); ALTER TABLE t OWNER TO owner');
	my ($output, $error) = ('', '');
	ok(IPC::Run::run([ 'pg_dump', '--exclude-schema=quorum', '-f', $file, '-d', $n1->connstr('postgres') . ' user=owner' ], '>', \$output, '2>', \$error), 'pg_dump works for an ordinary role') or diag($error);
	my $other = $cluster->add_instance('other', extension => '');
	$other->{outside} = 1;
	$other->sql('DROP EXTENSION pg_quorum; CREATE ROLE owner');
	ok(IPC::Run::run([ 'psql', '-X', '-v', 'ON_ERROR_STOP=1', '-f', $file, $other->connstr('postgres') ], '>', \$output, '2>', \$error), 'and the dump is restored') or diag($error);
	is($other->sql('SELECT count(*) FROM quorum.settings'), 0, 'without the keys, which that role may not read');
	$other->stop;
	$cluster->{nodes} = [ grep { $_ != $other } $cluster->nodes ];
}

# ---- restarts: a lease goes on, and time in which nobody could renew it does not count
{
	my $token = $n1->sql(q{SELECT quorum.try_lock('long', '15 s')});
	usleep(4_000_000);
	$_->stop foreach $cluster->nodes;
	usleep(3_000_000);
	$_->start foreach $cluster->nodes;
	$cluster->wait_for_leader;
	QuorumCluster::wait_until('writes', sub { $n2->query(qq{SELECT quorum.renew('long', $token)})->{ok} }, 30);
	ok(1, 'a lease outlives a restart of all nodes');
	my $seconds = seconds_until_free($n2, 'long');
	cmp_ok($seconds, '>', 13, 'and lasts for its time');
	cmp_ok($seconds, '<', 30, 'not much longer');
	same_everywhere('restarted');
}

# ---- one writer: the services are where the writer is
{
	$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	my $leader = $cluster->wait_for_leader;
	my ($follower) = $cluster->followers;
	QuorumCluster::wait_until('the writer', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
	my $token = $leader->sql(q{SELECT quorum.try_lock('led', '1 h')});
	my $refused = $follower->query(q{SELECT quorum.try_lock('led')});
	is($refused->{sqlstate}, '25006', 'another node refuses, as it does other writes');
	like($refused->{stderr}, qr/The leader is/, 'and says where to go');
	$leader->sql('SELECT quorum.transfer_leadership()', timeout => 60);
	my $next = $cluster->wait_for_leader(not => $leader);
	QuorumCluster::wait_until('the next writer', sub { $next->sql('SELECT quorum.is_writer()') eq 't' });
	is($next->sql(q{SELECT quorum.try_lock('led')}), '', 'the next writer knows who has the lock');
	is($next->query(qq{BEGIN; SELECT quorum.require_lock('led', $token); SELECT quorum.set('b', '1'); COMMIT})->{sqlstate}, '', 'and commits under it');
}

# ---- the last member ends its cluster and begins another: places in the old log say nothing in the new one
{
	my ($node) = QuorumCluster->new(nodes => ['alone'])->nodes;
	$node->sql(q{CREATE TABLE filler (id int PRIMARY KEY); SELECT quorum.replicate('filler')}, timeout => 60);
	$node->sql("INSERT INTO filler VALUES ($_)") foreach 1 .. 100;
	$node->sql(q{SELECT quorum.try_lock('old', '1 h'); SELECT quorum.set('old', '1')}, timeout => 60);
	$node->sql("SELECT quorum.send('old', '1', id => '$_')") foreach 1 .. 3;
	$node->sql('SELECT quorum.leave_cluster()', timeout => 90);
	$node->sql("SELECT quorum.create_cluster('again', '" . $node->peer_conninfo . "')", timeout => 90);
	QuorumCluster::wait_until('the services of the new cluster', sub { $node->query(q{SELECT quorum.send('old', '1', id => '4')}, timeout => 60)->{ok} }, 60);
	cmp_ok($node->sql(q{SELECT quorum.try_lock('old', '1 h')}), '>', 0, 'locks end with their cluster');
	is($node->sql(q{SELECT string_agg(id, ' ') FROM quorum.receive('old', 9)}), '1 2 3 4', 'messages stay, the oldest first');
	is($node->sql(q{SELECT quorum.get('old')}), 1, 'and so do settings');
	usleep(6_000_000);
	$node->sql(q{SELECT quorum.try_lock('new', '5 s')});
	is($node->sql(q{SELECT quorum.try_lock('new', '5 s')}), '', 'a new lock lives for its time');
}

done_testing();
