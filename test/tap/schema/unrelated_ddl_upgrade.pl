# Tier: upgrade
# A replica of release 1.3 follows one confirmation at a time, so even unrelated DDL queues until it is upgraded.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $released = OlderBuild->released('1.3');
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, form => 0, writes => 'leader', extension => $released->extension,
	conf => "fsync = off\nmax_worker_processes = 16\nquorum.election_timeout = 10s\nquorum.lock_grace_period = 1h");
my ($old, $new) = $cluster->nodes;
$released->install($old);
$cluster->form;
$cluster->wait_for_leader == $old or die 'the founder does not lead';
QuorumCluster::wait_until('the format of 1.3', sub { $old->status('log_format') == 5 });
$old->sql('SELECT quorum.replicate_database(); SELECT quorum.replicate_instance(); CREATE TABLE t (id int PRIMARY KEY)', timeout => 180);

# Starts a migration that is held up on the old node, and then unrelated DDL.  Returns their sessions and the blocker.
sub start_both
{
	my ($name) = @_;
	$cluster->wait_applied;
	$cluster->switch_over($new) unless $cluster->wait_for_leader == $new;
	QuorumCluster::wait_until('a writer', sub { $new->sql('SELECT quorum.is_writer()') eq 't' });
	my $blocker = WaitingSession->new($old);
	my ($first, $second) = map { WaitingSession->new($new) } 1, 2;
	$blocker->run('BEGIN; TABLE t');
	$first->send("ALTER TABLE t ADD $name int");
	QuorumCluster::wait_until('the confirmation', sub {
		$old->sql(q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND wait_event_type = 'Lock'}) });
	$second->send("CREATE ROLE $name");
	return ($first, $second, $blocker);
}

my ($first, $second, $blocker) = start_both('mixed');
my $is_blocked = 'SELECT ' . $first->backend_pid . ' = ANY (pg_blocking_pids(' . $second->backend_pid . '))';
ok(QuorumCluster::wait_until('the second to wait', sub { $second->is_done || $new->sql($is_blocked) eq 't' }) && !$second->is_done,
	'beside release 1.3, unrelated DDL waits');
$blocker->finish;
is($first->outcome . ' ' . $second->outcome, '00000 00000', 'and then both commit');

$released->remove($old);
$cluster->wait_for_newest_log_format;
($first, $second, $blocker) = start_both('upgraded');
is($second->outcome, '00000', 'after the upgrade it passes, even before the extension is updated');
$blocker->finish;
is($first->outcome, '00000', 'and the first commits later');

done_testing();
