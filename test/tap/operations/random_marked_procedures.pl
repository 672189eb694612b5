# Tier: extra
# Dumps, restores, migrations and repairs, in random order, on independent servers that share marked tables.
# Each server's local rows and objects change only by what was asked of that server (P23).
#
# See test/lib/RandomSteps.pm for SEED, ROUNDS, STEPS and RELEASE, and test/lib/MarkedProcedures.pm for the steps.
# FORM=sql or FORM=quorumctl says how the cluster is formed.  The default is quorumctl for odd seeds, and otherwise SQL.
use strict;
use warnings;
use lib 'test/lib';
use IndependentCluster;
use MarkedProcedures;
use RandomSteps;
use Test::More;

my $form = $ENV{FORM} || ((RandomSteps::seed() // 0) % 2 ? 'quorumctl' : 'sql');

RandomSteps::test(
	cluster => sub { IndependentCluster->new($form) },
	procedures => MarkedProcedures::table(),
	run => \&MarkedProcedures::run,
	rounds => 12,
	fixed => 'migrate:n2:drop-column restore-all:n3 migrate:n1:overwrite rebuild:n3:add-column',
	replay => "SETUP=tables FORM=$form");
done_testing();
