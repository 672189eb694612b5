# A small write set waits beside its slot of the proposal queue, a larger one in a shared area (src/ipc/proposal_queue.c).  Sessions commit rows of each length around
# that limit at the same time, so a write set that reaches into its neighbour's place damages it.  Each row must arrive whole on each node.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

use constant CLIENTS => 12;
use constant LONGEST => 700;

my $cluster = QuorumCluster->new(nodes => 3);
my $leader = $cluster->wait_for_leader;
$leader->sql(q{CREATE TABLE t (client int, length int, v text NOT NULL, PRIMARY KEY (client, length)); SELECT quorum.replicate('t')});
$cluster->wait_applied;

my $script = PostgreSQL::Test::Utils::tempdir() . '/longer.sql';
append_to_file($script, "\\set length :length + 1\nINSERT INTO t VALUES (:client_id, :length, repeat(chr(65 + :client_id), :length));\n");
ok(run_log([ 'pgbench', '-n', '-c', CLIENTS, '-t', LONGEST, '-D', 'length=0', '-f', $script, $leader->connstr('postgres') ]), 'no session gets an error');
$cluster->wait_applied;

foreach my $node ($cluster->nodes)
{
	is($node->sql('SELECT count(*) FROM t WHERE v = repeat(chr(65 + client), length)'), CLIENTS * LONGEST, $node->name . ' has each row whole');
}
done_testing();
