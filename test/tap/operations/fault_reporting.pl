# Tier: extra; also monitoring
# What goes wrong with one node is told alike by quorum.nodes on each that lives, within two seconds; nobody else is blamed, and it is over when the cause is gone.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Monitoring;
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuietTime;
use QuorumCluster;
use SmallDisk;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

# The nodes log in to each other with a password, which their servers read from a file.
my $passfile = "$PostgreSQL::Test::Utils::tmp_check/passfile";
open(my $file, '>', $passfile) or die "$passfile: $!";
print $file "*:*:*:quorum_link:right\n";
close($file);
chmod(0600, $passfile);
local $ENV{PGPASSFILE} = $passfile;

my $cluster = QuorumCluster->new(
	nodes => 3, namespaces => 1, form => 0, by_hand => 1,
	conf => "quorum.lock_grace_period = '60s'\nquorum.check_interval = 0\n");
my ($first, $second, $third) = $cluster->nodes;

my $delay_file = $third->basedir . '/slow_sync';

sub sync_takes
{
	my ($milliseconds) = @_;
	open(my $handle, '>', "$delay_file.new") or die "$delay_file: $!";
	print $handle $milliseconds;
	close($handle);
	rename("$delay_file.new", $delay_file) or die "$delay_file: $!";
	return;
}

sync_takes(0);
foreach my $node ($cluster->nodes)
{
	local $ENV{LD_PRELOAD} = $node == $third ? PowerLoss::build('slow_sync', '-shared', '-fPIC', '-ldl') : $ENV{LD_PRELOAD} // '';
	local $ENV{SLOW_SYNC_FILE} = $delay_file;
	$node->sql(q{ALTER ROLE quorum_link PASSWORD 'right'});
	my $hba = PostgreSQL::Test::Utils::slurp_file($node->data_dir . '/pg_hba.conf');
	open(my $handle, '>', $node->data_dir . '/pg_hba.conf') or die $!;
	print $handle "host all quorum_link 10.213.0.0/16 scram-sha-256\n$hba";
	close($handle);
	$node == $third ? SmallDisk::mount_for($node, 120) : $node->restart;
}
$cluster->form;
$cluster->wait_for_leader;
$_->sql(q{CREATE TYPE mood AS ENUM ('sad', 'glad')}) foreach $cluster->nodes;
$first->sql(q{CREATE TABLE t (id int PRIMARY KEY, m mood, v text); SELECT quorum.replicate('t'); INSERT INTO t VALUES (0, 'sad')});
$cluster->wait_applied;
QuorumCluster::wait_until('the first node to lead', sub {
	($first->status('role') // '') eq 'leader' || ($cluster->leader || $first)->query(q{SELECT quorum.transfer_leadership('n1')}) && 0 });

my $next_id = 1;
sub write_row
{
	my ($mood, $length) = @_;
	return $first->query(sprintf(q{INSERT INTO t VALUES (%d, '%s', (SELECT string_agg(md5(i::text || %d), '') FROM generate_series(1, %d) AS i))},
		$next_id++, $mood || 'sad', $next_id, ($length || 32) / 32));
}

# With test/run/check-monitoring each trouble has its alarm, too.
$_->sql('CREATE ROLE watcher LOGIN IN ROLE pg_monitor') foreach $cluster->nodes;
my $monitoring = Monitoring->new($cluster);

# The promise.  But beside other tests the kernel takes its time, too, to find that a link is cut.
my $due_seconds = $monitoring ? 2 : 8;

# As the manual says: | fault | `trouble` | alarm | …
my %alarm_of = slurp_file("$ENV{TESTDIR}/docs/MONITORING.md") =~ /^\| [^|]+ \| `([a-z ]+)` \| (Quorum\w+) \|/mg;

# Who has what trouble, as a node sees it.
sub troubles
{
	my ($node) = @_;
	return $node->sql(q{SELECT coalesce(string_agg(node_name || ' ' || trouble, ', ' ORDER BY node_name), '') FROM quorum.nodes});
}

# $by: the nodes that live.  $show: columns of the row of the third node, which are to be the same on all of them, too.
sub is_told
{
	my ($what, $expected, $by, $show, $meanwhile) = @_;
	my ($trouble) = $expected =~ /n3 (.*)/;
	ok($alarm_of{$trouble}, "$what: the manual has a row for it");
	my $began = quiet_time();
	my (%said, @rows);
	my $told = eval {
		QuorumCluster::wait_until($what, sub {
			$meanwhile->() if $meanwhile;
			$said{ $_->name } = troubles($_) foreach @$by;
			@rows = map { $_->sql("SELECT $show FROM quorum.nodes WHERE node_name = 'n3'") } @$by;
			return !(grep { $_ ne $expected } values %said) && !(grep { $_ ne $rows[0] } @rows);
		}, 20);
	};
	my $seconds = quiet_time() - $began;
	ok($told, "$what: \"$expected\" on each living node, and alike") or diag(explain(\%said, \@rows));
	cmp_ok($seconds, '<', $due_seconds, sprintf('%s: in time (%.2f s)', $what, $seconds));
	note("$what: $rows[0]");
	$monitoring->wait_for($alarm_of{$trouble}, $meanwhile) if $monitoring;
	return $rows[0];
}

sub all_is_well
{
	my ($what) = @_;
	my $well = eval { QuorumCluster::wait_until('the end of it', sub { !grep { troubles($_) ne '' } $cluster->nodes }, 40) };
	ok($well, "$what: over when the cause is gone") or diag(map { troubles($_) . "\n" } $cluster->nodes);
	$monitoring->wait_for('') if $monitoring;
	return;
}

all_is_well('at first');
foreach my $node ($cluster->nodes)
{
	QuorumCluster::wait_until('all to be reachable from ' . $node->name, sub { $node->sql('SELECT bool_and(reachable) FROM quorum.nodes') eq 't' });
}
is($second->sql(q{SELECT count(*) FROM quorum.nodes WHERE accepted_index = 0}), '0', 'what a follower does not know of the others is NULL');
if ($monitoring)
{
	my ($asked, @unknown) = $monitoring->unknown_metrics;
	cmp_ok($asked, '>', 20, 'dashboard and alarms ask for metrics');

	# Only a cluster with slots has their metrics: see test/tap/decoding/slot_upkeep.pl.
	is_deeply([ grep { !/^pg_quorum_slot_/ } @unknown ], [], 'all of which the exporter gives');
}

sub start_third
{
	local $ENV{LD_PRELOAD} = PowerLoss::build('slow_sync');
	local $ENV{SLOW_SYNC_FILE} = $delay_file;
	return $third->start;
}

# ---- a_node_is_killed
$third->kill9(all => 1);
is(is_told('killed', 'n3 unreachable', [ $first, $second ], 'role, link_state'), '|down', 'killed: what it does now is not known');
$third->wait_for_remains;
start_third();
all_is_well('killed');

# ---- applying_stops at an entry that the node can't perform
my $rename = q{SET quorum.read_consistency = local; SET allow_system_table_mods = on; UPDATE pg_enum SET enumlabel = '%s' WHERE enumlabel = '%s'};
$third->sql(sprintf($rename, 'other', 'glad'));
write_row('glad');
like(is_told('stopped apply', 'n3 not applying', [ $cluster->nodes ], 'stopped_at_index = applied_index + 1, last_error'), qr/^t\|.*table public\.t: invalid input value/,
	'stopped apply: where, and why');
$third->sql(sprintf($rename, 'glad', 'other'));
$third->sql('SELECT pg_reload_conf()');
all_is_well('stopped apply');

# ---- a_link_is_cut between two followers, who have nothing to say to each other
$cluster->cut($second, $third);
is_told('cut link', 'n2 link down, n3 link down', [ $cluster->nodes ], 'role, link_state, link_error');
$cluster->heal;
all_is_well('cut link');

# ---- a_password_is_wrong: the others can't log in any more
$third->sql(q{ALTER ROLE quorum_link PASSWORD 'other'; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'pg_quorum %'});
like(is_told('wrong password', 'n3 refused', [ $cluster->nodes ], 'link_state, link_error'), qr/^refused\|.*password authentication failed/, 'wrong password: why');
$third->sql(q{ALTER ROLE quorum_link PASSWORD 'right'});
$_->sql(q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'pg_quorum n3 %'}) foreach $first, $second;
all_is_well('wrong password');

# ---- a_disk_is_slow
sync_takes(250);
like(is_told('slow disk', 'n3 slow disk', [ $cluster->nodes ], q{journal_sync_time > '0.1 s'}, \&write_row), qr/^t$/, 'slow disk: how slow');
sync_takes(0);
write_row() foreach 1 .. 20;
all_is_well('slow disk');

# ---- a_node_lags
$cluster->wait_applied;
$third->without_apply(sub {
	write_row() foreach 1 .. 3;
	is(is_told('lagging node', 'n3 lagging', [ $cluster->nodes ], q{lag_entries, lag_time > '0.5 s'}), '3|t', 'lagging node: by how much');
});
all_is_well('lagging node');

# ---- a_long_transaction_is_in_the_way
my $session = $third->session;
my $pid = $session->query_safe('BEGIN; LOCK TABLE t IN SHARE MODE; SELECT pg_backend_pid()');
write_row();
is(is_told('long transaction', 'n3 blocked', [ $cluster->nodes ], 'blocked_by'), $pid, 'long transaction: whose');
$session->query_safe('ROLLBACK');
$session->quit;
all_is_well('long transaction');

# ---- a_row_is_damaged on the disk of one node, and the next comparison finds that
$first->sql(q{INSERT INTO t VALUES (-1, 'sad', 'a sound row')});
$cluster->wait_applied;
$third->damage_table('t', { 'a sound row' => 'a wrong row' });
start_third();
all_is_well('damaged row, which nobody has noticed');
$first->sql(q{SELECT quorum.verify('t', '60s')}, timeout => 90);
like(is_told('damaged row', 'n3 impaired', [ $cluster->nodes ], 'last_error'), qr/quarantined table public\.t: its rows differ/, 'damaged row: which table');
$third->sql(q{SELECT quorum.repair('t')}, timeout => 90);
all_is_well('damaged row');
is($third->sql('SELECT v FROM t WHERE id = -1'), 'a sound row', 'damaged row: it is right again');

# ---- a_disk_is_full
my $ballast = SmallDisk::fill($third);
my $log_start = -s $third->logfile;
foreach (1 .. 60)
{
	write_row('sad', 1024 * 1024);
	last if PostgreSQL::Test::Utils::slurp_file($third->logfile, $log_start) =~ /ERROR:.*No space left on device/;
}
like(is_told('full disk', 'n3 stopped', [ $cluster->nodes ], 'last_error'), qr/No space left on device/, 'full disk: why');
unlink($ballast);
all_is_well('full disk');

# ---- there is no quorum
is($first->sql('SELECT no_quorum_since IS NULL, now() - worker_seen_at < $$1 s$$ FROM quorum.status'), 't|t', 'there is a quorum, and the worker lives');
$_->kill9 foreach $second, $third;
QuorumCluster::wait_until('the quorum to be missed', sub { $first->status('no_quorum_since IS NOT NULL') eq 't' });
$monitoring->wait_for('QuorumLost') if $monitoring;
is($first->sql(q{SELECT no_quorum_since > now() - interval '30 s' FROM quorum.status}), 't', 'quorum.status tells since when there is none');

$monitoring->stop if $monitoring;
$cluster->cleanup;
done_testing();
