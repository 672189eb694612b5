# Tier: extra
# Why is it slow?  Sums and counts, the log line of a slow COMMIT, the workers among the sessions, and quorumctl top tell; quorum.leader_priority decides who leads.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.check_interval = 0\n");
my $leader = $cluster->wait_for_leader;
my ($other) = $cluster->followers;
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY, v int); SELECT quorum.replicate('t')});
$cluster->wait_applied;
$_->sql('CREATE ROLE watcher LOGIN IN ROLE pg_monitor') foreach $cluster->nodes;

# ---- workers_are_among_the_sessions, also those without a database
is($leader->sql(q{SELECT string_agg(backend_type, ', ' ORDER BY backend_type) FROM pg_stat_activity WHERE backend_type LIKE 'quorum %'}),
	'quorum apply, quorum check, quorum compactor, quorum consensus, quorum lock watcher', 'pg_stat_activity has all workers');
my $waits = $leader->sql(q{SELECT string_agg(DISTINCT wait_event, ', ') FROM pg_stat_activity WHERE backend_type = 'quorum lock watcher'});
is($waits, QuorumCluster::server_version() >= 17 ? 'QuorumLockWatcherMain' : 'Extension', 'and says what they wait for');

# ---- sums_and_counts: a COMMIT waits for the others, whose workers stand still for a moment
$leader->sql('SELECT quorum.reset_stats()');
is($leader->sql('SELECT transactions_committed, quorum_wait_time, now() - stats_reset < $$10 s$$ FROM quorum.stats'), '0|0|t', 'all begins anew with a reset');
my @workers = map { $_->worker_pid('consensus') } $cluster->followers;
my $log_start = -s $leader->logfile;
$leader->sql('INSERT INTO t VALUES (0, 0)');
my $session = $leader->session;
$session->query_safe(q{SET quorum.log_min_commit_duration = '200ms'; BEGIN; INSERT INTO t VALUES (1, 1)});
kill('STOP', @workers);
$session->query_until(qr/sent/, "\\echo sent\nCOMMIT;\n\\echo state :SQLSTATE\n");
usleep(300_000);
kill('CONT', @workers);
like($session->query_until(qr/state \w+/, ''), qr/state 00000/, 'a COMMIT that had to wait');
$session->quit;
is($leader->sql(q{SELECT transactions_committed, quorum_wait_time >= 250, journal_syncs > 0, journal_sync_time > 0 FROM quorum.stats}), '2|t|t|t',
	'quorum.stats has the time in its sums');
my @slow = PostgreSQL::Test::Utils::slurp_file($leader->logfile, $log_start) =~ /(COMMIT took .*)/g;
is(scalar(@slow), 1, 'where it is asked for the slow one is logged') or diag(explain(\@slow));
like($slow[0], qr/for the quorum, \d+\.\d+ ms for commit order/, "with what it has waited for: $slow[0]");
QuorumCluster::wait_until('round trips to both others', sub {
	$leader->sql('SELECT count(*) FROM quorum.peers WHERE round_trips > 0 AND round_trip_time > 0 AND journal_syncs > 0') eq '2' }, 20);
pass('quorum.peers has the network and the disk of each other node');

# ---- who_watches may see all, and change nothing
my $seen = $other->query(q{SET ROLE watcher; SELECT count(*) > 0 FROM quorum.log; SELECT count(*) FROM quorum.conflicts; SELECT count(*) FROM quorum.checks});
is($seen->{sqlstate}, '', 'pg_monitor reads it all') or diag($seen->{stderr});
is($other->query('SET ROLE watcher; SELECT quorum.reset_stats()')->{sqlstate}, '42501', 'and resets nothing');

# ---- quorumctl top, as that role
my ($out, $err) = ('', '');
IPC::Run::run([ 'quorumctl/quorumctl', 'top', '--once', '--interval', '0.2', '-d', $other->connstr('postgres') . ' user=watcher' ], '>', \$out, '2>', \$err, IPC::Run::timeout(60));
is($err, '', 'top has no complaint');
like($out, qr/^@{[ $other->name ]} \(follower\)   quorum, /, 'it says who was asked');
like($out, qr/^$_ .* up /m, "and how $_ is") foreach map { $_->name } $cluster->nodes;
is(join("\n", grep { /^n\d +\w/ && length > 80 } split(/\n/, $out)), '', 'in 80 columns');
note($out);

# ---- progress: of a table that takes a while to be replicated
$leader->sql('CREATE TABLE big (id int PRIMARY KEY, v text); INSERT INTO big SELECT i, md5(i::text) FROM generate_series(1, 400000) AS i; ANALYZE big');
my $replicating = $leader->session;
$replicating->query_until(qr/sent/, "\\echo sent\nSELECT quorum.replicate('big');\n\\echo state :SQLSTATE\n");
my $progress = '';
QuorumCluster::wait_until('progress', sub {
	$progress = $leader->sql('SELECT command, table_name, unit, total, done BETWEEN 1 AND total, per_second > 0, time_left IS NOT NULL FROM quorum.progress WHERE done > 0');
	return $progress ne '' || $leader->sql(q{SELECT count(*) FROM quorum.tables WHERE table_name = 'big'}) eq '1' }, 60);
is($progress, 'replicate|big|rows|400000|t|t|t', 'quorum.progress tells how far it is');
like($replicating->query_until(qr/state \w+/, ''), qr/state 00000/, 'it is replicated');
$replicating->quit;
is($leader->sql('SELECT count(*) FROM quorum.progress'), '0', 'and then there is none');

# ---- leader_priority: the leader hands over once, and the new one stays
my ($wanted) = grep { $_ != $leader } $cluster->nodes;
$wanted->sql('ALTER SYSTEM SET quorum.leader_priority = 7');
$wanted->sql('SELECT pg_reload_conf()');
my $led = eval { QuorumCluster::wait_until('the other node to lead', sub { ($wanted->status('role') // '') eq 'leader' }, 30) };
ok($led, 'the node with the highest priority leads') or diag($leader->sql('SELECT node_name, leader_priority, trouble, lag_entries FROM quorum.nodes'));
$cluster->wait_for_leader;
my $ballot = $wanted->status('ballot');
usleep(2_000_000);
is($wanted->status('ballot'), $ballot, 'without a fight');
is($leader->sql(q{SELECT string_agg(leader_priority::text, ',' ORDER BY leader_priority) FROM quorum.nodes}), '0,0,7', 'quorum.nodes has the priorities');

$cluster->assert_same_digest('t');
$cluster->cleanup;
done_testing();
