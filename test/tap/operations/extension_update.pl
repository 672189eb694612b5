# Tier: long; also upgrade
# The image's update of the extension waits until no node can go back to the old release, and for no lock.
use strict;
use warnings;
use lib 'test/lib';
use IPC::Run;
use Lifecycle;
use Machine;
use OlderBuild;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use RollingUpgrade qw(wait_for start);
use Test::More;

my $released = OlderBuild->released('1.5');
my @nodes = my ($n1, $n2) = map { Machine->new($_) } qw(n1 n2);
my $VERSION = q{SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum'};

sub update
{
	my ($node) = @_;
	return $node->run_or_die('/usr/bin/python3', '-B', '-c', <<'PYTHON', $node->{data});
import sys
from quorumctl import cli
from quorumctl.base import report
from quorumctl.node import extension_update, server
node = server.find(cli.create_parser().parse_args(["status", "-D", sys.argv[1]]))
print(extension_update.update_if_due(node, report.Report(False, False)))
PYTHON
}

append_to_file($Machine::password_file, "secret\n");
{
	local $ENV{PATH} = $released->installation . ":$ENV{PATH}";
	local $Machine::tool = $released->quorumctl;
	Lifecycle::init($n1, [$n2], '--all-databases', '--tls', $Machine::tls);
	$n2->ctl_is([ $n2->join_through($n1), '--bindir', $released->installation ], 0, qr/n2 is a learner/, 'n2 joins');
}

Lifecycle::stop($n1);
is(update($n1), 'False', 'a stopped server is left for later');
start($n1);
wait_for($n1, 'SELECT count(*) FROM quorum.log_holds', 0);
is(update($n1), 'False', 'no update while a member runs the old release');
Lifecycle::stop($n2);
is(update($n1), 'False', 'nor while that member is down');

$n1->sql(q{SELECT quorum.hold_log('n3')});
start($n2);
wait_for($_, q{SELECT log_format, (SELECT count(*) FROM quorum.nodes WHERE version = '1.6') FROM quorum.status}, '8|2') foreach @nodes;
is(update($n1), 'False', 'nor while a node clones');
$n1->sql(q{SELECT quorum.release_log('n3')});
wait_for($_, 'SELECT count(*) FROM quorum.log_holds', 0) foreach @nodes;

my $input = "BEGIN; LOCK pg_default_acl IN ROW EXCLUSIVE MODE; SELECT 1;\n";
my $reader = IPC::Run::start([ qw(psql -XAtq -d app -h), $n1->{home}, '-p', $n1->port ], '<', \$input, '>', \my $output);
$reader->pump until length($output // '');
like(update($n1), qr/is postponed.*False\z/s, 'the update does not queue up for a lock');
$reader->finish;
is($n1->sql($VERSION), '1.5', 'so far nothing has changed');

foreach my $node (@nodes)
{
	QuorumCluster::wait_until('the update', sub { update($node) =~ /True\z/ });
	is($node->sql($VERSION), '1.6', $node->name . ' is updated');
	QuorumCluster::wait_until('its other database to follow', sub { $node->sql($VERSION, 'shop') eq '1.6' });
	is(update($node), 'True', 'and then has nothing left to do');
}
done_testing();
