# A replicated database that was restored from a backup serves reads, and the cluster that is created
# from it has the write mode of the original unless the caller names one.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 1, database => 1);
my ($original) = $cluster->nodes;
$original->sql(q{CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);
	SELECT quorum.set('greeting', '1')}, timeout => 60);

my $copies = 0;

sub restore
{
	my $name = 'copy' . ++$copies;
	my $copy = QuorumNode->new($name);
	$original->backup($name);
	$copy->init_from_backup($original, $name);
	$copy->{peer_address} = '127.0.0.1';
	$copy->start;
	return $copy;
}

# Returns the new cluster's write mode, and the messages of the call.
sub create_cluster
{
	my ($copy, $more_arguments) = @_;
	my $result = $copy->query(sprintf(q{SELECT 1; SELECT quorum.create_cluster_from_backup('%s', '%s'%s)},
			$copy->name, $copy->peer_conninfo, $more_arguments), timeout => 60);
	my $writes = $copy->status('writes');
	$copy->stop('immediate');
	return ($writes, $result->{stderr});
}

sub set_writes
{
	my ($writes) = @_;
	$original->sql("SELECT quorum.set_writes('$writes')", timeout => 60);
	QuorumCluster::wait_until('the mode to be recorded',
		sub { !grep { $_->sql('SELECT writes FROM quorum.write_mode') ne $writes } $cluster->nodes }, 20);
	return;
}

my $copy = restore();
is($copy->query('SELECT id FROM t')->{rows}, '1', 'a restored copy serves reads');
is($copy->query("BEGIN ISOLATION LEVEL $_; SELECT id FROM t; COPY t TO STDOUT; COMMIT")->{rows},
	"1\n1", "also in $_") foreach 'REPEATABLE READ', 'SERIALIZABLE';
is($copy->query(q{SELECT quorum.get('greeting')})->{rows}, '1', 'and of the key-value store');
is($copy->query('INSERT INTO t VALUES (2)')->{sqlstate}, '25006', 'but takes no writes');
isnt($copy->query(q{SELECT quorum.try_lock('job', '1 min')})->{sqlstate}, '', 'and grants no locks');

# A node that quorumctl rebuilds is in the applications' host lists, and has started before it joins.
my $mark = $copy->data_dir . '/quorumctl.joining';
PostgreSQL::Test::Utils::append_to_file($mark, '{}');
is($copy->query("BEGIN ISOLATION LEVEL $_; SELECT id FROM t")->{sqlstate}, '25006',
	"a copy that is about to join refuses a read in $_") foreach 'READ COMMITTED', 'REPEATABLE READ';
is($copy->sql('SET quorum.read_consistency = local; SELECT id FROM t'), '1', 'unless the read may be stale');
unlink($mark);

$copy->stop('immediate');

set_writes('leader');
is((create_cluster(restore(), ''))[0], 'leader', 'single-primary mode is restored');
is((create_cluster(restore(), q{, 'any'}))[0], 'any', 'unless another one is asked for');

set_writes('any');
my ($writes, $messages) = create_cluster(restore(), '');
is($writes, 'any', 'a later change of the mode is restored too');
unlike($messages, qr/WARNING/, 'without a warning');

my $follower = $cluster->add_instance('n2');
$follower->{outside} = 1;
$cluster->join_node($follower, $original);
set_writes('leader');
($original) = $cluster->followers;
is((create_cluster(restore(), ''))[0], 'leader', 'the backup of a follower has the mode as well');

$cluster->cleanup;
done_testing();
