# Tier: extra
# A distant node that returns gets many frames of the missed log in each round trip, and none twice.
# With one frame for each, it would never catch up beside a few megabytes of writes a second.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib", "$FindBin::Bin/../../bench";
use DelayedLinks;
use Filler;
use List::Util qw(max);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# With this timeout, a busy machine does not make the leader repeat a batch.
my $cluster = QuorumCluster->new(nodes => 3, form => 0, conf => "quorum.election_timeout = '10s'");
my $distant = $cluster->node('n3');
$distant->{peer_port} = DelayedLinks::to($distant->port, 30);
$cluster->form;
my $leader = $cluster->wait_for_leader(not => $distant);
$leader->sql('CREATE TABLE t (id int PRIMARY KEY, v text)');
$leader->replicate('t');
$cluster->wait_applied;

# Each row needs a frame of its own.  The leader has the last 32 MB in memory, and reads the others from its journal.
$distant->stop;
my $value = Filler::uncompressed(q{repeat('x', 200000)});
$leader->sql("DO \$\$ BEGIN FOR i IN 1 .. 400 LOOP INSERT INTO t VALUES (i, $value); COMMIT; END LOOP; END \$\$");
$leader->append_conf('postgresql.conf', 'log_min_messages = debug2');
$leader->reload;
$distant->start;
$cluster->assert_same_digest('t');

my @batches = map { [/sent log entries (\d+) to (\d+)/] } grep { /sent log entries/ } split(/\n/, slurp_file($leader->logfile));
is(max(0, map { $_->[1] - $_->[0] + 1 } @batches), 16, 'one request is answered with 3 MB, however many frames that takes');

# The leader starts again when it sees the node's new incarnation.
shift @batches while @batches > 1 && $batches[1][0] == $batches[0][0];
is(scalar(grep { $batches[$_][0] <= $batches[ $_ - 1 ][1] } 1 .. $#batches), 0, 'after that, no entry is sent twice');

done_testing();
