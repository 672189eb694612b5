# Tier: extra
# Other nodes perform a large transaction while its pieces come.  Then they have it a moment after its COMMIT, and whoever it would be in the way of goes first.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use WaitingSession;
use Test::More;
use Time::HiRes qw(time);

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => "quorum.log_level = 'log'\n");
my $leader = $cluster->wait_for_leader;
my ($near, $far) = $cluster->followers;
my $performed_ahead = qr/streaming apply of a large transaction from node \d+ finished/;

sub workers { my ($node) = @_; return $node->sql(q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum ahead'}); }

sub count_in_log
{
	my ($node, $pattern) = @_;
	my @found = PostgreSQL::Test::Utils::slurp_file($node->logfile) =~ /$pattern/g;
	return scalar(@found);
}

$leader->sql('CREATE TABLE item (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, v text)');
$leader->sql(q{SELECT quorum.replicate('item')});
$cluster->wait_applied;

# ---- they_have_it_when_it_commits
$leader->sql(q{INSERT INTO item SELECT i, 0, repeat(md5(i::text), 5) FROM generate_series(1, 40000) AS i}, timeout => 120);
$cluster->assert_same_digest('item', 'rows that were performed ahead are the same');
is(count_in_log($_, $performed_ahead), 1, $_->name . ' performed them ahead') foreach $near, $far;
is(count_in_log($leader, $performed_ahead), 0, 'where they come from they are there already');

# ---- a_table_that_begins_to_be_replicated
$near->sql('CREATE TABLE whole (id int PRIMARY KEY, v text); INSERT INTO whole SELECT i, repeat(md5(i::text), 5) FROM generate_series(1, 30000) AS i', timeout => 60);
$near->sql(q{SELECT quorum.replicate('whole')}, timeout => 120);
$cluster->assert_same_digest('whole', 'a table of many rows begins to be replicated');
is(count_in_log($far, $performed_ahead), 2, 'and was made ahead');

# ---- a_node_that_performs_slowly_holds_its_clients_up_for_a_moment: COMMIT waits for it
$leader->sql(q{CREATE TABLE indexed (id int PRIMARY KEY, v text); SELECT quorum.replicate('indexed')});
$cluster->wait_applied;
$far->sql('CREATE INDEX slow ON indexed (md5(repeat(v, 100)))');
my $begun = time;
$leader->sql(q{INSERT INTO indexed SELECT i, repeat(md5(i::text), 10) FROM generate_series(1, 40000) AS i}, timeout => 120);
my $committed = time;
$far->sql(q{INSERT INTO whole VALUES (0, 'small')}, timeout => 120);
note(sprintf('committed after %.1f s; a client of the slow node waited %.1f s then', $committed - $begun, time - $committed));
cmp_ok(time - $committed, '<', 0.4 * (time - $begun), 'a client of a node that performs slowly waits for the end of it only');

# ---- who_is_in_its_way_when_it_is_decided_loses
my $holder = WaitingSession->new($near);
$holder->run('BEGIN; UPDATE item SET n = 100 WHERE id = 20000');
my $update = $leader->query('UPDATE item SET n = n + 1', timeout => 120);
ok($update->{ok}, 'an update of all rows commits') or diag($update->{stderr});
$cluster->wait_applied;
is($near->sql('SELECT min(n), max(n) FROM item'), '1|1', 'also where a session had locked one of them');
$holder->send('COMMIT');
is($holder->outcome, '40001', 'which is told so');
$holder->finish;

# ---- it_gives_way_to_what_comes_first
my $large = WaitingSession->new($leader);
my $pieces = sub { $leader->sql(q{SELECT count(*) FROM quorum.log WHERE verdict = 'piece'}) };
my $before = $pieces->();
$large->send(q{UPDATE item SET v = v || repeat(v, 10)});
QuorumCluster::wait_until('pieces to run', sub { $pieces->() > $before + 8 || $large->is_done }, 60);
my $small = $near->query('SET lock_timeout = 0; UPDATE item SET n = 7 WHERE id = 39999', timeout => 60);
my $outcome = $large->outcome(120);
$large->finish;
note("the large one: $outcome, the small one: " . ($small->{sqlstate} || 'committed'));
ok($outcome eq '00000' || $outcome eq '40001', 'of two that change the same row on two nodes the second is rejected, or waits');
ok($small->{ok} || $small->{sqlstate} eq '40001', 'whichever that is');
$cluster->assert_same_digest('item', 'and all nodes are equal');

# ---- resync_waits_for_a_worker_that_has_its_final_entry, also if the apply worker's own wait is interrupted
$cluster->wait_applied;
$far->sql(q{ALTER SYSTEM SET quorum.lock_grace_period = '1min'});
$far->sql('SELECT pg_reload_conf()');
$holder = WaitingSession->new($far);
$holder->run('BEGIN; LOCK TABLE indexed IN SHARE MODE');
my $offset = -s $far->logfile;

# In multi-primary mode the worker aborts nobody for a TRUNCATE, and COMMIT waits only a while for it.
$leader->sql(q{BEGIN; INSERT INTO whole SELECT i, repeat(md5(i::text), 10) FROM generate_series(50001, 70000) AS i;
	TRUNCATE indexed; COMMIT}, timeout => 120);
my $blockers = q{SELECT pg_blocking_pids(pid) FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND wait_event_type = 'Lock'};
my $final = $leader->sql('SELECT applied_index FROM quorum.status');
QuorumCluster::wait_until('the handover',
	sub { $far->sql("SELECT chosen_index >= $final FROM quorum.status") eq 't' && $far->sql($blockers) =~ /\d/ });
is($far->sql($blockers), '{' . $holder->backend_pid . '}', 'a streaming worker is blocked at its final entry');
my $requester = WaitingSession->new($far);
$requester->send('SELECT quorum.resync()');
QuorumCluster::wait_until('the request', sub {
	$far->sql(q{SELECT wait_event_type FROM pg_stat_activity WHERE pid = } . $requester->backend_pid) eq 'Extension' });
$far->sql('SELECT pg_cancel_backend(' . $far->worker_pid('apply') . ')');
$far->wait_for_log(qr/canceling statement due to user request/, $offset);
$holder->finish;
is($requester->outcome(120), '00000', 'a resync that is requested then succeeds') or diag($requester->error);
$requester->finish;
like(slurp_file($far->logfile, $offset), qr/\A(?:(?!copying the replicated tables).)*$performed_ahead/s,
	'and begins only after that worker has committed');
$cluster->assert_same_digest('whole', 'with all of its rows');
$far->sql('ALTER SYSTEM RESET quorum.lock_grace_period');
$far->sql('SELECT pg_reload_conf()');

# ---- its_sender_dies
if (QuorumCluster::is_long_run())    # the others wait half a minute for more of it
{
	$large = WaitingSession->new($near);
	$before = $pieces->();
	$large->send(q{INSERT INTO whole SELECT i, repeat(md5(i::text), 20) FROM generate_series(100001, 200000) AS i});
	QuorumCluster::wait_until('pieces to run', sub { $pieces->() > $before + 8 || $large->is_done }, 60);
	ok(!$large->is_done, 'a node dies in the middle of a large transaction');
	$near->kill9(all => 1);
	$large->finish;
	$near->start;
	$cluster->write_until_ok(q{INSERT INTO whole VALUES (-1, 'after') ON CONFLICT DO NOTHING});
	QuorumCluster::wait_until('those that performed it to end', sub { workers($leader) + workers($far) == 0 }, 60);
	is($leader->sql('SELECT count(*) FROM whole WHERE id > 100000'), 0, 'nothing of it took effect');
	$cluster->assert_same_digest('whole', 'on any node');
}

done_testing();
