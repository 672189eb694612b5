# Tier: extra
# The procedures of the runbook, in random order, on one ageing cluster under a writing client.
#
# SEED=n and ROUNDS=n choose the steps, or STEPS="tls:n1 replace:n2:kill=5" lists them; see test/lib/Procedures.pm.
# Without either, a few fixed steps run.  RELEASE=1.5 tests the library and quorumctl of that release.
use strict;
use warnings;
use lib 'test/lib';
use OperatedCluster;
use Procedures;
use RandomSteps;
use Test::More;

RandomSteps::test(
	cluster => sub { OperatedCluster->new },
	procedures => Procedures::table(),
	run => \&Procedures::run,
	rounds => 25,
	first => ['backup:n1'],    # gives "restore" and "rollback" something to return to
	fixed => 'rule:n2 tls:n1:kill=2 setting:n3:twice rotate:n1:kill=2 rebuild:n1:kill=6');
done_testing();
