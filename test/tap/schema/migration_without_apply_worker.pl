# Tier: extra
# In multi-primary mode a node accepts writes while its apply worker restarts.  A migration must
# lock its tables there all the same, or say that it has not.  A migration that has passed over a
# node must not deadlock with one that begins there.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);
use WaitingSession;

# A migration waits this long for the worker.  If an overloaded machine takes longer, the case is repeated.
my $patience_seconds = 2;
my $notice = qr/NOTICE: .*node "n2" is not applying the log: its writers do not wait/;

# The last case delays the start of workers.  This exempts the test's own connections.
$ENV{PGOPTIONS} = '-c post_auth_delay=0';

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3);
my ($n1, $n2) = $cluster->nodes;
$n1->sql('CREATE SCHEMA app; CREATE TABLE app.t (id int PRIMARY KEY); CREATE TABLE app.other (id int)');
$n1->sql(q{SELECT quorum.replicate_schema('app')}, timeout => 60);

sub end_apply_worker
{
	my $sql = q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE backend_type = 'quorum apply'};
	QuorumCluster::wait_until('the apply worker to exit', sub { $n2->sql($sql) eq 't' });
	return;
}

sub locks_after_restart
{
	my ($earlier_statements) = @_;
	foreach my $attempt (1 .. 5)
	{
		$cluster->wait_applied;
		my $migration = WaitingSession->new($n1);
		$migration->run($earlier_statements);
		end_apply_worker();
		my $began = time();
		$migration->run('ALTER TABLE app.t ADD v int');
		my $gave_up = $migration->error =~ $notice && time() - $began >= $patience_seconds;
		my $locks = $n2->sql(q{SELECT mode FROM pg_locks WHERE relation = 'app.t'::regclass AND granted});
		$migration->run('ROLLBACK');
		$migration->finish;
		return $locks unless $gave_up;
	}
	return 'the worker was late every time';
}

is(locks_after_restart('BEGIN'), 'AccessExclusiveLock', 'a migration locks its table on a node whose apply worker restarts');
is(locks_after_restart('BEGIN; ALTER TABLE app.other ADD v int'), 'AccessExclusiveLock',
	'also if it was connected to that node before');

# Runs the first statements of a migration while the node accepts no new connections.
sub begin_without
{
	my ($node, $session, $sql) = @_;
	my $file = $node->data_dir . '/pg_hba.conf';
	rename($file, "$file.saved") or die "rename: $!";
	$node->append_conf('pg_hba.conf', "local all all reject\nhost all all all reject");
	$node->reload;
	QuorumCluster::wait_until('connections to be refused', sub { !$node->query('SELECT')->{ok} });
	$session->run("BEGIN; $sql");
	die 'the node was not passed over' unless $session->error =~ /cannot be reached/;
	rename("$file.saved", $file) or die "rename: $!";
	$node->reload;
	QuorumCluster::wait_until('connections to be accepted', sub { $node->query('SELECT')->{ok} });
	return;
}

sub wait_for_lock_wait
{
	my ($node, $type) = @_;
	my $sql = "SELECT count(*) > 0 FROM pg_locks WHERE locktype = '$type' AND NOT granted";
	QuorumCluster::wait_until('a lock wait', sub { $node->sql($sql) eq 't' });
	return;
}

{
	my ($early, $late) = map { WaitingSession->new($_) } $n2, $n1;
	begin_without($n1, $early, 'CREATE TABLE app.early (id int)');
	is( $n1->query(q{SET lock_timeout = 100; CREATE TABLE app.impatient ()})->{sqlstate},
		'55P03', 'lock_timeout limits the wait for a migration that has passed over this node');
	$late->send('ALTER TABLE app.other ADD late int');
	wait_for_lock_wait($n2, 'object');
	$early->send('CREATE INDEX ON app.other (id)');
	is($early->outcome(15), '00000', 'a migration returns to a node where another one has begun');
	ok(!$late->is_done, 'which keeps waiting');
	$early->run('COMMIT');
	is($late->outcome, '00000', 'and succeeds afterwards');
	$_->finish foreach $early, $late;
}

{
	my ($first, $second, $third) = map { WaitingSession->new($_) } $n2, $n1, $n1;
	begin_without($n1, $first, 'CREATE TABLE app.first ()');
	begin_without($n2, $second, 'CREATE TABLE app.second ()');
	$third->run('BEGIN; SELECT pg_advisory_xact_lock(1)');
	$second->send('SELECT pg_advisory_xact_lock(1)');
	wait_for_lock_wait($n1, 'advisory');
	$first->send('ALTER TABLE app.other ADD first int');
	wait_for_lock_wait($n1, 'object');
	$third->send('CREATE TABLE app.third ()');
	is($third->outcome(30), '00000', 'a migration that blocks a running one does not wait forever');
	like($third->error, qr/node "n2" is running another schema change/, 'and the client is told');
	$third->run('ROLLBACK');
	$second->outcome;
	$second->send('ALTER TABLE app.t ADD second int');
	is($second->outcome(30), '00000', 'nor do two migrations that have passed over each other');
	$second->run('ROLLBACK');
	is($first->outcome, '00000', 'the remaining migration goes on');
	$first->run('ROLLBACK');
	$_->finish foreach $first, $second, $third;
}

sub delay_new_processes
{
	my ($seconds) = @_;
	$n2->sql("ALTER SYSTEM SET post_auth_delay = $seconds");
	$n2->reload;
	QuorumCluster::wait_until('the reload', sub { $n2->log_contains(qq{"post_auth_delay" changed to "$seconds"}) });
	return;
}

delay_new_processes(600);
end_apply_worker();
QuorumCluster::wait_until('the next worker to be forked', sub { $n2->worker_pid('apply') });
delay_new_processes(0);
my $result = $n1->query('ALTER TABLE app.t ADD v int', timeout => 60);
ok($result->{ok}, 'a worker that does not come back does not stop a migration') or diag($result->{stderr});
like($result->{stderr}, $notice, 'and the client is told');

$n2->kill9(all => 1);
$n2->start;
$cluster->write_until_ok('INSERT INTO app.t VALUES (1, 2) ON CONFLICT DO NOTHING');
$cluster->assert_same_digest('app.t', 'the node applies the migration later');

done_testing();
