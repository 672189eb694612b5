# Tier: long
# quorumctl recover: the most advanced survivor continues, and the others join it again.
use strict;
use warnings;
use lib 'test/lib';
use File::Path qw(remove_tree);
use Lifecycle;
use Machine;
use QuorumCluster;
use Test::More;

sub recover { my ($machine, @more) = @_; return [ 'recover', $machine->server, '--log', $machine->{log}, @more ]; }

sub wait_for_loss
{
	my ($machine) = @_;
	QuorumCluster::wait_until('the loss of the quorum', sub { $machine->run($machine->psql('SELECT has_quorum FROM quorum.status'))->{out} eq "f\n" });
	return;
}

# A former leader may have a longer log, whose end the next leader has replaced.
is(Machine->new('operator')->run_or_die('/usr/bin/python3', '-B', '-c', <<'PYTHON'), "b\nno survivor is ahead of all others", 'the choice of a survivor');
from quorumctl.base import errors
from quorumctl.commands import recover
def choose(**logs):
    return recover.most_advanced([recover.Survivor(name, None, {"chosen_index": chosen, "last_error": None}, {"accepted_index": accepted}, True)
                                  for name, (chosen, accepted) in logs.items()]).name
print(choose(a=(100, 100), b=(100, 101), c=(90, 101)))
try:
    print(choose(a=(100, 110), b=(105, 105)))
except errors.Refused as refusal:
    print(refusal)
PYTHON

my $empty = Machine->new('empty');
is($empty->run_or_die('/usr/bin/python3', '-B', '-c', <<'PYTHON', $empty->port), "False\nTrue", 'a run that waits for data is no running node, unlike a silent listener');
import socket, sys
from quorumctl.base import address
from quorumctl.commands import recover
from quorumctl.membership import discovery
node = address.Address("127.0.0.1", int(sys.argv[1]))
member = {"conninfo": f"host={node.host} port={node.port}"}
with discovery.answering(node, [node]):
    print(recover.may_be_running(member))
with socket.create_server((node.host, node.port)):
    print(recover.may_be_running(member))
PYTHON

# The first site has the voters n1 and n2.  The second has the voter n3 and the read replica n4.
my ($n1, $n2, $n3, $n4, $w) = map { Machine->new($_) } qw(n1 n2 n3 n4 w);
Lifecycle::init($n1, [ $n2, $n3, $n4, $w ], '--tls', $Machine::tls, '--all-databases');
$_->ctl_is([ $_->join_through($n1), $_ == $n4 ? '--learner' : () ], 0, qr/n\d is a/, $_->name . ' joins') foreach $n2, $n3, $n4;
my $writes = Lifecycle::write_to('shop', $n1, $n2, $n3, $n4);
is_deeply($n3->ctl_is(recover($n3, '--accept-data-loss', '--rebuild', '--json'), 0, qr/./, 'a cluster with a quorum')->{steps}, [], 'is left alone');

# n3 falls behind.  Without n2, no write is acknowledged that n4 could lack for long.
Lifecycle::stop($n3);
$writes->wait_for_more foreach 1 .. 3;
$n2->kill9;
wait_for_loss($n1);
my $chosen = $n1->sql('SELECT chosen_index FROM quorum.status');
QuorumCluster::wait_until('n4 to have the log', sub { $n4->sql('SELECT chosen_index FROM quorum.status') >= $chosen });
$n1->kill9;
wait_for_loss($n4);

my $plan = $n3->ctl_is(recover($n3, '--json'), 3, qr/--accept-data-loss/, 'a recovery needs consent');
like($plan->{warnings}[0], qr/if n4 continues.*after log index \d+ that only n1, n2 received/s, 'it names the best survivor and the loss');
$n3->ctl_is(recover($n3, '--survivor', 'n3', '--dry-run'), 0, qr/would make n3 the only.*which n4 has/s, 'another survivor would lose more');
$n3->ctl_is(recover($n3, '--survivor', 'n1', '--accept-data-loss'), 3, qr/not a surviving/, 'a lost node cannot continue');
$n4->sql(q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE backend_type = 'quorum consensus'}) eq 't'
  or die 'the consensus worker was not ended';
$n4->ctl_is(recover($n4, '--survivor', 'n4', '--dry-run'), 0, qr/would make n4 the only/, 'a restarting worker is waited for');
is($n4->sql('SELECT voters FROM quorum.status'), 3, 'nothing has changed so far');

$n3->ctl_is(recover($n3, '--accept-data-loss'), 6, qr/make n4 the only voter.*goes on without n3/s, 'n4 continues, although the command runs on n3');
Lifecycle::assert_nothing_lost($writes, 'after the recovery', $n4);
is_deeply($n4->ctl_is(recover($n4, '--accept-data-loss', '--rebuild', '--json'), 0, qr/./, 'the command on n4')->{steps}, [], 'has nothing to do');
Lifecycle::interrupt($n3, recover($n3, '--rebuild'), qr/start the server/);
$n3->ctl_is(recover($n3, '--rebuild'), 0, qr/n3 is a learner until/, 'n3 joins again');
is_deeply($n3->ctl_is(recover($n3, '--rebuild', '--json'), 0, qr/./, 'again')->{steps}, [], 'has nothing to do');

# ---- A lost node returns
$n2->ctl_is(recover($n2, '--accept-data-loss', '--rebuild'), 0, qr/\A(?!.*only voter).*make n2 and n3 voters/s, 'a node of the first site joins too');
Lifecycle::assert_nothing_lost($writes, 'with three voters', $n2, $n3, $n4);

# ---- Two of four voters survive, one of them a witness.  The command runs on both at once.
$w->ctl_is([ $w->join_through($n4), '--witness' ], 0, qr/w is a witness and a voter/, 'a witness joins');
$writes->stop;
Lifecycle::assert_nothing_lost($writes, 'before the second loss', $n3);
$_->kill9 foreach $n2, $n4;
wait_for_loss($_) foreach $n3, $w;
my @results = Lifecycle::at_once(map { [ $_, @{ recover($_, '--accept-data-loss', '--rebuild') } ] } $w, $n3);
is(join(' ', map { $_->{exit_code} } @results), '0 0', 'both succeed');
is(join(', ', grep { /only voter/ } map { @{ $_->{steps} } } @results), 'make n3 the only voter', 'with one new cluster');
is($w->sql(q{SELECT leader_name, to_regclass('public.ledger') FROM quorum.status}), 'n3|', 'which the witness has joined without tables');
$w->ctl_is([ $w->join_through($n3), '--witness' ], 0, qr/w is a witness and a learner until/, 'and in which it waits for a second data node');
Lifecycle::assert_nothing_lost($writes, 'after the second recovery', $n3);

# ---- The witness of another cluster has taken the name and address of this one's.
$_->kill9 foreach $n3, $w;
remove_tree($w->{data});
my $other = Machine->new('other');
Lifecycle::init($other, [$w], '--tls', $Machine::tls);
$w->ctl_is([ $w->join_through($other), '--witness' ], 0, qr/w is a witness/, 'w joins another cluster');
$n2->start;
$n2->ctl_is(recover($n2, '--dry-run', '--rebuild'), 0, qr/would make n2 the only voter/, 'it is no survivor, and does not lead n2 there');
done_testing();
