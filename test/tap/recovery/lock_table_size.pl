# Tier: extra
# A copy in one transaction is refused before it begins if the lock table is too small, and the value
# that the hint names is enough.  A copy in steps needs no larger lock table.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PhysicalCopies;
use QuorumCluster;
use Test::More;

my $conf = "quorum.election_timeout = 10s\nquorum.commit_timeout = 120s\nfsync = off\n";
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 1, conf => $conf);
my $leader = $cluster->wait_for_leader;

# 600 relations, which are 1,320 objects with their types, constraints, defaults and triggers.
my $create = join ';', map { "CREATE TABLE t$_ (id serial PRIMARY KEY, v text); INSERT INTO t$_ (v) VALUES ($_)" } 1 .. 120;
$leader->sql($create, timeout => 120);
$leader->sql('CALL quorum.adopt_database()', timeout => 120);

# With these settings the lock table is sized for about 35 processes and prepared transactions.
sub small_node
{
	my ($name) = @_;
	my $small = "max_connections = 10\nmax_wal_senders = 5\nautovacuum_max_workers = 1\n";
	$small .= "autovacuum_worker_slots = 1\n" if QuorumCluster::server_version() >= 18;
	my $node = $cluster->add_instance($name, conf => $conf . $small);
	$node->{outside} = 1;
	return $node;
}

sub set_locks
{
	my ($node, $locks) = @_;
	$node->append_conf('postgresql.conf', "max_locks_per_transaction = $locks");
	$node->restart;
	return;
}

sub advice_in
{
	my ($result, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	like($result->{stderr}, qr/55000.*max_locks_per_transaction is too low/s, "$what is refused");
	my ($locks) = $result->{stderr} =~ /Set max_locks_per_transaction to at least (\d+)/ or die 'no value is advised';
	return $locks;
}

sub resync
{
	my ($node) = @_;
	my $result;
	QuorumCluster::wait_until('a donor', sub {
		$result = $node->query('SELECT quorum.resync()', timeout => 180);
		return $result->{ok} || $result->{stderr} =~ /max_locks_per_transaction/;
	}, 180, sub { $result->{stderr} });
	return $result;
}

my $empty = small_node('empty');
set_locks($empty, 10);
ok(try_join($empty, $leader, ', as_voter => false')->{ok}, 'an empty node joins with a small lock table');
my $advised = advice_in(resync($empty), 'its resync');

# Now the relations fit, but not the objects that a change of the definitions makes the copy drop.
set_locks($empty, 25);
$empty->sql(q{SET quorum.read_consistency = 'local'; SET quorum.ddl = 'local';
	UPDATE pg_attribute SET attstattarget = 7 WHERE attrelid = 't1'::regclass AND attname = 'v'});
advice_in(resync($empty), 'a resync that replaces the definitions');
set_locks($empty, $advised);
ok(resync($empty)->{ok}, 'the value that was advised first is enough for that too');
$cluster->assert_same_digest('t100');

my $filled = small_node('filled');
$filled->sql($create, timeout => 120);
set_locks($filled, 10);
my $options = ', as_voter => false, overwrite => true';
$advised = advice_in(try_join($filled, $leader, $options), 'a join that keeps rows');
is($leader->sql(q{SELECT count(*) FROM quorum.nodes WHERE node_name = 'filled'}), 0, 'before the node is a member');
set_locks($filled, $advised);
ok(try_join($filled, $leader, $options)->{ok}, 'and succeeds with the advised value');
$cluster->assert_same_digest('t100');

$cluster->cleanup;
done_testing();
