# A copy of quorum.database has its triggers.  Its writes must not be logged as those of the original.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 1, database => 1, conf => 'fsync = off');
my $node = $cluster->wait_for_leader;
$node->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)');

# The workers are connected to the template for as long as the server runs.
$node->stop;
IPC::Run::run([ 'postgres', '--single', '-D', $node->data_dir, '-c', 'shared_preload_libraries=', 'template1' ],
	'<', \"CREATE DATABASE copy TEMPLATE postgres\n", '>', \my $output, '2>&1')
  or die 'could not copy the database';
$node->start;
$cluster->wait_for_leader;

like($node->query($_, dbname => 'copy')->{stderr}, qr/0A000: cannot write replicated tables in a database that is not replicated/,
	"the copy refuses $_") foreach 'INSERT INTO t VALUES (2)', 'UPDATE t SET id = 3', 'DELETE FROM t', 'TRUNCATE t';
$node->sql('INSERT INTO t VALUES (4)');
is($node->sql('TABLE t', dbname => 'copy'), 1, 'the copy is unchanged, and can be read');
is($node->sql('TABLE t ORDER BY 1'), "1\n4", 'the original has only its own writes');

done_testing();
