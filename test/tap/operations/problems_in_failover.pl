# Tier: long
# A healthy cluster reports nothing, also while its nodes restart.  Then each kind of problem is caused
# on n2: it is reported with its remedy, a failover passes n2 over, and the report ends with the cure.
use strict;
use warnings;

use File::Temp qw(tempdir);
use List::Util qw(uniq);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SmallDisk;
use Test::More;
use WaitingSession;

QuorumCluster->skip_all_without_namespaces;
plan(skip_all => 'a full disk needs mounts') unless SmallDisk::can_be_made();
SmallDisk::leave_mount_namespace();
my $cluster = QuorumCluster->new(nodes => 3, namespaces => 1, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = '2s'\nquorum.log_level = log");
my ($leader, $sick, $healthy) = $cluster->nodes;
my $locally = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};
my $rows = q{SELECT concat_ws(' ', node_name, problem, detail, '/', remedy) FROM quorum.node_problems()};

$cluster->switch_over($leader);
$leader->sql(q{CREATE EXTENSION citext;
	CREATE COLLATION words (provider = icu, locale = 'en');
	CREATE FUNCTION f(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
	CREATE TABLE t (id serial PRIMARY KEY, name text COLLATE words UNIQUE);
	CREATE TABLE fragile (i int PRIMARY KEY); CREATE INDEX fragile_f ON fragile (f(i));
	CREATE TABLE large AS SELECT i, repeat('x', 1000) FROM generate_series(1, 8000) AS i});
my $disk = tempdir(CLEANUP => 1) . '/disk';
SmallDisk::mount($disk, 20);
$sick->sql("$locally CREATE TABLESPACE small LOCATION '$disk'");

# ---- a rolling restart

my %reported;

sub watch
{
	my $end = time() + $_[0];
	QuorumCluster::wait_until('the time to pass', sub {
		$reported{$_} = 1 foreach map { split /\n/, $_->sql($rows, repeated => 1) } $cluster->awake_nodes;
		return time() > $end;
	});
	return;
}

foreach my $node ($leader, $sick, $healthy)
{
	$node->stop('fast');
	$_->reload foreach $cluster->awake_nodes;    # they try their links at once, and again after 5 s
	watch(7);
	$node->start;
	watch(2);
	$cluster->wait_applied;
}
watch(20);    # a difference from the leader is reported after 15 s
is(join("\n", sort keys %reported), '', 'nothing is reported during a rolling restart');

# ---- the problems.  Each cause returns its cure.

sub rewrite
{
	my ($path, $text) = @_;
	append_to_file("$path.new", $text);
	rename("$path.new", $path) or die "$path: $!";
	return;
}

# $load is the method that makes a node read the file.  The first login rule wins, but the last setting.
sub add_line
{
	my ($file, $line, $load, @nodes) = @_;
	my %before = map { $_ => slurp_file($_) } map { $_->data_dir . "/$file" } @nodes;
	rewrite($_, $file eq 'pg_hba.conf' ? "$line\n$before{$_}" : "$before{$_}\n$line\n") foreach keys %before;
	$_->$load foreach @nodes;
	return sub {
		rewrite($_, $before{$_}) foreach keys %before;
		$_->$load foreach @nodes;
	};
}

sub set { return add_line('postgresql.conf', @_, $sick); }

sub run_locally
{
	my ($cause, $cure) = @_;
	$sick->sql("$locally $cause");
	$sick->reload;    # makes it look at once
	return sub { $sick->sql("$locally $cure"); $sick->reload };
}

sub expire_in
{
	my $date = $sick->sql("SELECT now() + '$_[0]'");
	$sick->sql("$locally ALTER ROLE quorum_link VALID UNTIL '$date'");
	$sick->reload;
	return sub {
		$leader->sql(q{ALTER ROLE quorum_link VALID UNTIL 'infinity'});
		$cluster->wait_applied;
		$sick->reload;
	};
}

sub reject_logins
{
	my $rule = "host all quorum_link $sick->{peer_address}/32 reject";
	my $cure = add_line('pg_hba.conf', $rule, 'reload', $leader, $healthy);
	QuorumCluster::wait_until('the rule to take effect', sub {
		$sick->sql(sprintf(q{SELECT quorum.try_link('%s', '%s')}, $healthy->name, $healthy->peer_conninfo)) =~ /rejects/ });
	$sick->reload;
	return $cure;
}

my $define_f = q{UPDATE pg_proc SET prosrc = 'BEGIN RETURN %s; END' WHERE proname = 'f'};
my $move_library = q{UPDATE pg_proc SET probin = '$libdir/%s' WHERE proname = 'citext_eq'};

# problem, detail, remedy, cause
my @problems = (
	[ 'cannot_write', 'the disk of pg_tblspc/\d+ is full', 'Free some disk space', sub {
		my $ballast = SmallDisk::fill_directory($disk);
		return sub { unlink($ballast) };
	} ],
	[ 'admits_no_client', 'the postmaster does not accept connections', 'Find out why the postmaster', sub {
		kill('STOP', $sick->{_pid});
		return sub { kill('CONT', $sick->{_pid}) };
	} ],
	[ 'cannot_relink', 'to n\d: .*pg_hba.conf rejects.*', 'Correct the password, certificate, address or pg_hba',
		\&reject_logins ],
	[ 'credential_expires', 'the password of role "quorum_link" is valid until .*', 'Renew the password',
		sub { expire_in('2 days') } ],
	[ 'credential_expired', 'the password of role "quorum_link" is valid until .*', 'Renew it before',
		sub { my @cures = (reject_logins(), expire_in('-1 day')); return sub { $_->() foreach @cures } } ],
	[ 'index_missing', 'public.large_i_idx', 'Wait until that node has built the index', sub {
		my $report = WaitingSession->new($sick);
		$report->run('BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; TABLE fragile');
		$leader->sql('CREATE INDEX CONCURRENTLY ON large (i)');
		return sub { $report->finish };
	} ],
	[ 'index_invalid', 'public.fragile_f', 'Rebuild the index with REINDEX, or drop it', sub {
		my $restore = run_locally(map { sprintf($define_f, $_) } '1 / 0', '$1');
		$leader->sql('INSERT INTO fragile VALUES (1)');
		return sub { $restore->(); $sick->sql('REINDEX INDEX fragile_f') };
	} ],
	[ 'index_unchecked', 'public.t_name_key', 'Rebuild the index with REINDEX, and then refresh', sub {
		$sick->sql("$locally UPDATE pg_collation SET collversion = 'old' WHERE collname = 'words'");
		return sub { $leader->sql('REINDEX TABLE t; ALTER COLLATION words REFRESH VERSION') };
	} ],
	[ 'settings_differ', q{DateStyle = 'iso, dmy' \(leader: '.*'\)}, 'Give the settings the same values',
		sub { set("datestyle = 'iso, dmy'", 'reload') } ],
	[ 'limit_is_lower', 'max_locks_per_transaction = 32 \(leader: 64\)', 'Raise the setting',
		sub { set('max_locks_per_transaction = 32', 'restart') } ],
	[ 'login_rules_differ', 'pg_hba.conf has the extra line 1', 'Give pg_hba.conf the same rules',
		sub { add_line('pg_hba.conf', 'host all app 192.0.2.0/24 scram-sha-256', 'reload', $sick) } ],
	[ 'package_missing', 'the library of extension "citext" is not installed', 'Install the package',
		sub { run_locally(map { sprintf($move_library, $_) } 'not_installed', 'citext') } ],
	[ 'restart_pending', 'shared_buffers', 'Restart the server', sub { set('shared_buffers = 48MB', 'reload') } ],
	[ 'restart_would_fail', 'work_mem', 'Correct the errors', sub { set("work_mem = 'plenty'", 'reload') } ],
	[ 'restart_would_leave', 'shared_preload_libraries', 'Before that node restarts, restore pg_quorum',
		sub { set(q{shared_preload_libraries = ''}, 'reload') } ],
	[ 'stored_config_differs', q{quorum.lock_grace_period = '4s' \(stored: '3s'\)}, "Remove that node's own value", sub {
		$leader->sql(q{SELECT quorum.set_server_setting('quorum.lock_grace_period', '3s')});
		QuorumCluster::wait_until('the setting', sub { $sick->sql('SHOW quorum.lock_grace_period') eq '3s' });
		$sick->sql(q{ALTER SYSTEM SET quorum.lock_grace_period = '4s'});
		return sub { $sick->sql('ALTER SYSTEM RESET quorum.lock_grace_period') };
	} ],
);

# These do not count in a failover; settings_compared.pl, instance_background_tasks.pl, periodic_comparison.pl and local_work.pl test them.
# consensus/stalled_leader.pl tests cannot_commit.  A tablespace has a kind of its own, with the name cannot_write.
# The tests of marked tables, log retention, heal, restore and privileges have the rest.
my @kinds = uniq grep { !/^(?:cannot_commit|other_settings_differ|too_few_workers|definitions_differ|orphaned_rows
	|tables_suspended|not_upgraded
	|copy_differs|local_object_blocks|table_set_aside|retention_half_used|lost_state|needs_clone|clone_refused
	|commit_in_doubt|not_archiving|stray_privileges|access_differs)$/x }
  slurp_file("$ENV{TESTDIR}/src/ipc/status/node_problems.c") =~ /\[PROBLEM_\w+\] = \{\s*"(\w+)"/g;
is_deeply([ sort map { $_->[0] } @problems ], [ sort @kinds ], 'the table has every kind of problem');

sub shown_by
{
	my ($nodes, $query, $pattern, $name) = @_;
	my $shown;
	my $all_agree = sub { !grep { ($shown = $_->sql($query, repeated => 1)) !~ $pattern } @$nodes };
	eval { QuorumCluster::wait_until($name, $all_agree, 90) };
	return like($shown, $pattern, $name);
}

# Only n2 sees the leader's connections close, so it would campaign within half an election timeout.
# The other node has to wait for a whole one.  Returns when the old leader runs again.
sub fail_over
{
	my $winner;
	$cluster->cut_one_way($leader, $healthy);
	$leader->kill9(all => 1);
	QuorumCluster::wait_until('a new leader', sub {
		$winner = $healthy->status('leader_name');
		return $winner && $winner ne $leader->name;
	});
	$cluster->heal;
	$leader->start;
	($leader, $healthy) = ($healthy, $leader);
	return $winner;
}

sub settle
{
	$cluster->switch_over($leader);
	$leader->sql('INSERT INTO t DEFAULT VALUES');
	$cluster->wait_applied;
	shown_by([ $cluster->nodes ], q{SELECT count(*) FROM quorum.nodes WHERE link_state = 'up' AND trouble IS NULL},
		qr/^3$/, 'all nodes are linked');
	return;
}

settle();
foreach (@problems)
{
	my ($problem, $detail, $remedy, $cause) = @$_;
	my $report = qr/^n2 $problem $detail \/ \Q$remedy\E.*\z/;
	my $cure = $cause->();

	# While the postmaster of n2 hangs, the others may rightly say that they cannot log in to it.
	# An expiry is urgent only while logins fail.
	my $query = $rows . ($problem =~ /admits_no_client|credential_expired/ ? q{ WHERE problem <> 'cannot_relink'} : '');
	$query .= q{ WHERE problem <> 'restart_pending'} if $problem eq 'restart_would_leave';
	shown_by([ $leader, $healthy ], $query, $report, "$problem is reported with its remedy, and nothing else");

	my ($successor, $log_start) = ($healthy->name, -s $sick->logfile);
	is(fail_over(), $successor, "$problem: the failover passes the node over");
	unlike(slurp_file($sick->logfile, $log_start), qr/node "n2" is now candidate/, "$problem: it does not campaign");
	shown_by([$leader], $query, $report, "$problem: the new leader reports it too");

	$cure->();
	shown_by([ $cluster->nodes ], $rows, qr/^\z/, "$problem: the cure ends the report");
	settle();
}

# The control.  The winner is not asserted, because the other node's timer may end just as it can vote.
my $log_start = -s $sick->logfile;
note('without a problem, the winner is ' . fail_over());
like(slurp_file($sick->logfile, $log_start), qr/node "n2" is now candidate/, 'without a problem n2 does campaign');

done_testing();
