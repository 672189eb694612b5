# Tier: extra
# The procedures of the runbook, in random order, on one ageing cluster under a writing client.
#
# SEED=n and ROUNDS=n choose the steps, or STEPS="tls:n1 replace:n2:kill=5" lists them; see test/lib/Procedures.pm.
# Without either, a few fixed steps run.  RELEASE=1.3 tests the library and quorumctl of that release.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use OlderBuild;
use OperatedCluster;
use Procedures;
use QuorumCluster;
use Test::More;

# quorum.problems shows a difference between the nodes within this time.
my $REPORT_SECONDS = 25;

my $FIXED_STEPS = 'rule:n2 tls:n1:kill=2 setting:n3:twice rotate:n1:kill=2 rebuild:n1:kill=6';

my $seed = $ENV{STEPS} ? undef : $ENV{SEED};
my @steps = defined $seed ? Procedures::draw($seed, $ENV{ROUNDS} || 25) : split(' ', $ENV{STEPS} || $FIXED_STEPS);
Procedures::parse($_) foreach @steps;
my $origin = defined $seed ? "SEED=$seed" : 'the list of steps';
diag("$origin: @steps");

my $released = $ENV{RELEASE} && OlderBuild->released($ENV{RELEASE});
local $ENV{PATH} = $released ? $released->installation . ":$ENV{PATH}" : $ENV{PATH};
local $Machine::tool = $released ? $released->quorumctl : $Machine::tool;

my $cluster = OperatedCluster->new;
my @begun;

# The first step gives "restore" and "rollback" something to return to.
foreach my $step ('backup:n1', @steps)
{
	push @begun, $step;
	my $has_ended = eval {
		note("step $#begun, $step, with the leader " . $cluster->leader->name);
		Procedures::run($cluster, $step);
		$cluster->check("after step $#begun, $step");
		1;
	};
	is($@, '', "step $#begun, $step, ends with a healthy cluster");
	last unless $has_ended;
}
$cluster->stop_client;

# What the last steps have left is not reported yet.
if (QuorumCluster::is_long_run() && Test::More->builder->is_passing)
{
	sleep($REPORT_SECONDS);
	is(join("\n", $cluster->problems), '', 'no problem appears later');
}

diag(qq{$origin failed; to replay: STEPS="@begun[1 .. $#begun]"}) unless Test::More->builder->is_passing;
done_testing();
