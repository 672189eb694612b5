# A subscriber and pg_recvlogical follow a busy cluster through 20 failovers and switchovers (FAILOVERS=n),
# migrations, a rolling restart and the replacement of a node.  A shorter run in multi-primary mode follows.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use ChangeConsumers;
use ChangeLoad;
use ClusterSlots;
use Test::More;

ClusterSlots::skip_all_if_unsupported();

ChangeConsumers::follow([ ChangeLoad::all_faults($ENV{FAILOVERS} // 20) ], writes => 'leader');
ChangeConsumers::follow([ ChangeLoad::all_faults(6) ], writes => 'any', restarts => 1);
done_testing();
