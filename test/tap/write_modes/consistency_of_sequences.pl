# No value that nextval() gave to a committed transaction comes again after a failover or a power cut.
# ROUNDS=n runs longer; SEED=n repeats the random choices.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use SequenceLoad;
use Test::More;

my $seed = $ENV{SEED} // int(rand(2**31));
note("SEED=$seed");

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1, power_loss => 1);

srand($seed);
my $load = SequenceLoad->new($cluster);
my @faults = SequenceLoad::faults();
my $rounds = $ENV{ROUNDS} // @faults;
$load->round($faults[ $_ < @faults ? $_ : rand @faults ]) foreach 0 .. $rounds - 1;
$load->round;

cmp_ok($load->acknowledged, '>=', 100 * ($rounds + 1), 'the clients received values');
is(join("\n", $load->repeats), '', 'no value was given twice') or diag("SEED=$seed");

done_testing();
