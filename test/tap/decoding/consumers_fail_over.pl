# A subscriber and pg_recvlogical follow a busy cluster through each kind of fault, once.
# test/soak/change_data_capture.pl is the long form.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ChangeConsumers;
use ClusterSlots;
use Test::More;

ClusterSlots::skip_all_if_unsupported();

ChangeConsumers::follow([ 'failover', 'replacement', 'switchover', 'rolling restart' ], writes => 'leader', restarts => 1);
done_testing();
