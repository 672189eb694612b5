# A local session that is slow at the end of its COMMIT, as on a busy machine, only delays the apply
# worker.  The node neither stops applying the log nor drops a notification.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, conf => "quorum.check_interval = 0\n");
my ($first, $second) = $cluster->nodes;
$cluster->wait_for_newest_log_format;
my $module = PowerLoss::build_module('slow_commit');
my $file = "$PostgreSQL::Test::Utils::tmp_check/slow";
END { unlink($file) if $file; }

# ---- it has created a table whose name another node replicates
$first->sql('CREATE TABLE namesake (id int PRIMARY KEY); INSERT INTO namesake VALUES (1)');
my ($replicating, $making) = map { WaitingSession->new($_) } $first, $second;
$replicating->run(q{BEGIN; SELECT quorum.replicate('namesake')});

# The apply worker finds the name free, and then waits for the uncommitted catalog row.  The lock
# watcher would abort that transaction, so it stands still.
my $watcher = $second->worker_pid('lock watcher');
kill('STOP', $watcher);
$making->run("LOAD '$module'; SET slow_commit.file = '$file'; BEGIN; CREATE TABLE namesake (id text)");
$replicating->run('COMMIT');
my $awaited = 'SELECT locktype FROM pg_locks WHERE NOT granted AND pid = ' . $second->worker_pid('apply');
QuorumCluster::wait_until('the apply worker to wait', sub { $second->sql($awaited) eq 'transactionid' });

# The table becomes visible, but no cache is invalidated.  A retry must find it all the same.
append_to_file($file, '');
$making->send('COMMIT');
QuorumCluster::wait_until('the table to be visible', sub {
	$second->sql(q{SELECT count(*) FROM pg_class WHERE relname = 'namesake'}) eq '1';
});
$second->sql('SELECT pg_cancel_backend(' . $second->worker_pid('apply') . ')');
my $stopped = sub { slurp_file($second->logfile) =~ /this node has stopped applying the log/ };
QuorumCluster::wait_until('the retry', sub { $stopped->() || $second->sql($awaited) eq 'object' });
ok(!$stopped->(), 'the apply worker waits until the session is done with the schema');
unlink($file);
is($making->outcome, '00000', 'the local table is committed');
kill('CONT', $watcher);
$cluster->assert_same_digest('namesake', 'the replicated table takes the name');
is($second->sql(q{SELECT count(*) FROM pg_tables WHERE tablename = 'namesake' AND schemaname ~ '^set_aside'}),
	'1', 'and the local one is set aside');

# ---- a slow commit holds the server's lock for notifications while a setting arrives
$first->sql(q{SELECT quorum.set('color', '1')}, timeout => 60);
$cluster->wait_applied;
my $listener = WaitingSession->new($second);
$listener->run('LISTEN "quorum.settings"');
$making = WaitingSession->new($second, dbname => 'template1');    # where NOTIFY is not replicated
$making->run("LOAD '$module'; SET slow_commit.file = '$file'; BEGIN; NOTIFY slow");
append_to_file($file, '');
$making->send('COMMIT');
QuorumCluster::wait_until('the lock', sub {
	$second->sql(q{SELECT count(*) FROM pg_locks WHERE classid = 'pg_database'::regclass AND objid = 0 AND granted}) eq '1';
});
my $index = $first->sql(q{SELECT FROM quorum.set('color', '2'); SELECT chosen_index FROM quorum.status}) =~ s/\s//gr;
QuorumCluster::wait_until('the apply worker to go on, or to have waited for a second', sub {
	$second->sql(qq{SELECT applied_index >= $index OR EXISTS (SELECT FROM pg_stat_activity
		WHERE backend_type = 'quorum apply' AND xact_start < now() - interval '1s') FROM quorum.status}) eq 't';
});
unlink($file);
is($making->outcome, '00000', 'the slow commit ends');
$cluster->wait_applied;
like($listener->run('SELECT 1'), qr/"quorum.settings" with payload "color"/, 'the listener is notified of the setting');

# ---- the check worker gets no processor for two seconds
my $checker = $second->worker_pid('check');
kill('STOP', $checker);
$replicating->send(q{SELECT string_agg(outcome, ' ') FROM quorum.verify('namesake')});
QuorumCluster::wait_until('the apply worker to go on, or to have waited for two seconds', sub {
	$second->sql(q{SELECT EXISTS (SELECT FROM quorum.checks) OR EXISTS (SELECT FROM pg_stat_activity
		WHERE backend_type = 'quorum apply' AND xact_start < now() - interval '2s')}) eq 't';
});
kill('CONT', $checker);
$replicating->outcome;
like($replicating->output, qr/^checked checked$/m, 'quorum.verify() does not skip the slow node');

done_testing();
