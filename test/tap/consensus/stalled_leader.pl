# Tier: extra
# A leader whose disk hangs switches over, unless the disks of the others hang too (P18).
# stalled_leader_causes.pl has the other causes and layouts.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use StallingDisk;
use Test::More;
use WaitingSession;

StallingDisk::enable();
my $cluster = QuorumCluster->new(nodes => 3,
	conf => "quorum.election_timeout = '3s'\nquorum.stall_timeout = '3s'\nquorum.commit_timeout = 0");
my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE TABLE t (id int PRIMARY KEY)');
$leader->replicate('t');
$cluster->wait_applied;

# ---- the journal hangs during a commit
my $session = WaitingSession->new($leader);
my $sick = $leader;
StallingDisk::stall($sick, 'journal');
$session->send('INSERT INTO t VALUES (1)');
$leader = $cluster->wait_for_leader(not => $sick, timeout => 120);
ok($leader->query('INSERT INTO t VALUES (2)')->{ok}, 'writes resume while the journal of the old leader hangs');
like(StallingDisk::await_problem($leader, $sick), qr/journal/, 'that node says why');
QuorumCluster::wait_until('the old leader to step back', sub { $sick->sql('SELECT quorum.is_writer()') eq 'f' })
  if $cluster->is_whole_server;    # otherwise every node is a writer
StallingDisk::cure($sick);
my $is_committed = $session->outcome eq '00000';
$session->finish;
StallingDisk::await_health($cluster);
ok(!$is_committed || $cluster->wait_for_leader->sql('SELECT count(*) FROM t') == 2, 'no acknowledged commit is lost');

# ---- the WAL of all nodes hangs, and no client gives evidence
$leader = $cluster->wait_for_leader;
my @followers = $cluster->followers;
$cluster->wait_applied;
StallingDisk::stall($_, 'wal') foreach @followers;
my $retreats = StallingDisk::retreats($cluster->nodes);
StallingDisk::stall($leader, 'wal');

# A follower probes only after the leader has reported its stall, and so the leader has looked for a successor.
like(StallingDisk::await_problem($leader, $_), qr/WAL/, 'a probe finds that the WAL of ' . $_->name . ' hangs')
  foreach $leader, @followers;
is(StallingDisk::retreats($cluster->nodes), $retreats, 'the leader stays while no node is better');
StallingDisk::cure($cluster->nodes);
StallingDisk::await_health($cluster);
$cluster->assert_same_digest('t');

done_testing();
