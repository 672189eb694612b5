# Instructions per transaction, counted by valgrind's callgrind.  Unlike timing, this
# compares two builds on a busy machine.  Run by `make bench BENCH=instructions`.
#
#	bench_instructions.pl <folder for data>
#
# One client runs each workload on the leader.  One follower is stopped, so that the other takes part in
# every commit.  The tables are loaded before the two servers are restarted under valgrind.
#
# Environment: BENCH_SYSTEMS (instance), BENCH_WORKLOADS, BENCH_SCALE (0.1) and BENCH_SETTINGS.
# BENCH_PROFILES names a directory that gets the profiles, for callgrind_annotate.
use strict;
use warnings;
use Fcntl qw(SEEK_END);
use File::Basename qw(basename);
use File::Copy qw(move);
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use List::Util qw(any sum0);
use POSIX qw(WIFSTOPPED WUNTRACED);
use Workloads;

use_folder(shift or die "usage: bench_instructions.pl <folder for data>\n");
my @systems = grep { is_cluster($_) } selected_systems('instance');

# With one client, and in instructions, the two that are left out equal "update".
my @workloads = select_workloads(grep { $_->{name} !~ /^(?:one-client|checkpoint)$/ }
	  Workloads::all(scale => $ENV{BENCH_SCALE} || 0.1, seconds => 0.1));

# The costlier a transaction, the fewer are counted.  The others run 200 times.
my %transactions = ('update-100' => 50, jsonb => 20, 'full-text' => 50, hnsw => 20, ddl => 10, 'ddl-unconfirmed' => 10,
	bulk => 1, import => 1);

# "others" are the processes that have exited meanwhile, and those with periodic work.
my @groups = ('session', 'leader: consensus', 'leader: others', 'follower: consensus', 'follower: apply', 'follower: others');

# Valgrind slows a server down some fifty times, which must not count as a failure.  Periodic work would be
# charged to too few transactions.  On the small tables, the planner would prefer sequential scans.
$ENV{BENCH_SETTINGS} = join(' ', qw(quorum.election_timeout=10s quorum.heartbeat_interval=100ms quorum.stall_timeout=0
	quorum.commit_timeout=0 quorum.max_apply_lag=0 quorum.apply_workers=0 quorum.check_interval=0 autovacuum=off fsync=off
	log_min_messages=fatal), $ENV{BENCH_SETTINGS} // ());
my $session_options = "$ENV{PGOPTIONS} -c enable_seqscan=off -c jit=off";

run_or_die('valgrind --version');
print "Thousands of instructions per transaction:\n\n";
print_row('workload', 'system', @groups, 'total');
print '|---|---|', '--:|' x (@groups + 1), "\n";
my %counts;
foreach my $system (@systems)
{
	local $ENV{PGOPTIONS} = $session_options;    # without the search_path of the previous system's workload
	make_system($system);
	replicate_all($system);
	foreach my $workload (@workloads)
	{
		use_schema($workload);
		load_tables($system, $workload, schema_of($workload));
	}
	run_or_die("pg_ctl -s -w -m fast -D $instances{$_}{data} stop") foreach @{ $members{$system} };

	# The members of an older release get their names from this list, so it must be whole again for them.
	local $members{$system} = [ @{ $members{$system} }[ 0, 1 ] ];
	restart_under_valgrind($system);
	foreach my $workload (@workloads)
	{
		$counts{ $workload->{name} }{$system} = count_workload($system, $workload);
		warn "$system: $workload->{name}: @{[ cells($counts{ $workload->{name} }{$system}) ]}\n";
	}
	drop_system($system);
}
foreach my $workload (@workloads)
{
	print_row($workload->{title}, title_of($_), cells($counts{ $workload->{name} }{$_})) foreach @systems;
}
exit 0;

sub schema_of { my ($workload) = @_; return 'bench_' . $workload->{name} =~ tr/-/_/r; }

sub use_schema
{
	my ($workload) = @_;
	$ENV{PGOPTIONS} = "$session_options -c search_path=" . schema_of($workload);
	return;
}

sub cells
{
	my ($of_group) = @_;
	my @values = map { $of_group->{$_} // 0 } @groups;
	return map { sprintf '%.1f', $_ / 1000 } @values, sum0(@values);
}

sub restart_under_valgrind
{
	my ($system) = @_;
	foreach my $instance (@instances{ @{ $members{$system} } })
	{
		$instance->{wrapper} = "$folder/$instance->{name}.sh";
		open(my $wrapper, '>', $instance->{wrapper}) or die "$instance->{wrapper}: $!";

		# A process starts from zero instead of the postmaster's counts.  It writes a profile when it is asked to log its
		# memory contexts or to reload, which is not counted itself.  With callgrind_control, forked processes crash.
		print $wrapper join(' ', "#!/bin/sh\nexec valgrind -q --tool=callgrind --vgdb=no",
			'--zero-before=InitPostmasterChild',
			'--dump-before=HandleLogMemoryContextInterrupt --toggle-collect=ProcessLogMemoryContextInterrupt',
			'--dump-before=ProcessConfigFile --toggle-collect=ParseConfigFile --collect-atstart=yes',
			"--callgrind-out-file=$folder/$instance->{name}.profile.%p", BenchServers::program($instance, 'postgres'), qq{"\$@"\n});
		close($wrapper);
		chmod(0755, $instance->{wrapper});
		start($instance);
	}
	wait_caught_up($system);
	return;
}

# Returns { group => instructions } for one transaction, or for one row of a load.
sub count_workload
{
	my ($system, $workload) = @_;
	my $counted = $transactions{ $workload->{name} } // 200;

	# The first transactions fill the caches; a prepared statement gets its final plan after five.  Then pgbench
	# stops itself before and after the counted ones, so that the start and end of its session are left out.
	my $first = $workload->{rows} ? 2 : 8;
	my $after_last = $first + $counted;
	my $pause = '\shell kill -STOP $PPID';
	write_script(join("\n", '\set turn :turn + 1', "\\if :turn = $first", ($workload->{reset} ? "$workload->{reset};" : ()), $pause,
		'\endif', "\\if :turn = $after_last", $pause, '\else', $workload->{script}, "\\endif\n"));
	use_schema($workload);
	my $leader = $head{$system};
	my $command = pgbench_command($leader, 1, "-t $after_last -D turn=0 --random-seed=1");
	my $pid = open(my $output, '-|', "exec $command 2>&1") or die "pgbench: $!";

	my @profiles;
	foreach my $moment ('before', 'after')
	{
		waitpid($pid, WUNTRACED);
		die 'bench: pgbench said: ' . join('', <$output>) unless WIFSTOPPED(${^CHILD_ERROR_NATIVE});
		unlink(map { $_->{path} } @profiles);

		# This program cannot exit while pgbench is stopped.
		local @SIG{qw(INT TERM)} = (sub { die "bench: interrupted\n" }) x 2;
		@profiles = eval { wait_caught_up($system); dump_profiles($system) };
		kill('CONT', $pid);
		die $@ if $@;
	}
	my $report = parse_pgbench(join('', <$output>));
	close($output);
	die "bench: a transaction failed, or the leader changed\n" if $report->{failed} || $head{$system} ne $leader;

	my %sum;
	foreach my $profile (@profiles)
	{
		$sum{ $profile->{group} } += $profile->{instructions} / $counted / ($workload->{rows} || 1);
		if (my $directory = $ENV{BENCH_PROFILES})
		{
			my $name = join('.', $system, $workload->{name}, $profile->{group} =~ s/\W+/_/r, basename($profile->{path}));
			move($profile->{path}, "$directory/$name") or die "$directory: $!";
		}
		unlink($profile->{path});
	}
	return \%sum;
}

# Makes each process write what it has counted since the last time.  Those that have exited did so themselves.
sub dump_profiles
{
	my ($system) = @_;
	my @profiles;
	foreach my $name (@{ $members{$system} })
	{
		my $role = $name eq $head{$system} ? 'leader' : 'follower';
		my %is_old = map { $_ => 1 } glob("$folder/$name.profile.*");
		my %group = split /[|\n]/, BenchServers::observe($name, qq{
			SELECT pid, CASE WHEN application_name = 'pgbench' THEN 'session'
				WHEN backend_type = 'quorum consensus' THEN '$role: consensus'
				WHEN backend_type ~ 'apply|database worker|ahead' AND '$role' = 'follower' THEN '$role: apply'
				ELSE '$role: others' END
			FROM pg_stat_activity
			WHERE CASE WHEN pid = pg_backend_pid() OR backend_type IN ('quorum compactor', 'quorum lock watcher') THEN false
				ELSE backend_type = 'quorum consensus' OR pg_log_backend_memory_contexts(pid) END});

		# The workers without a database cannot be asked for their memory contexts.  Only this one works for each commit.
		kill('HUP', grep { $group{$_} =~ /consensus/ } keys %group);
		foreach my $pid (keys %group)
		{
			wait_until("the profile of process $pid",
				sub { !kill(0, $pid) || any { !$is_old{$_} && defined instructions($_) } glob("$folder/$name.profile.$pid.*") });
		}
		foreach my $path (glob("$folder/$name.profile.*"))
		{
			my ($pid) = $path =~ /\.profile\.(\d+)/;
			my $instructions = instructions($path) // next;
			next if $pid == $instances{$name}{observer}{backend};
			push @profiles, { path => $path, instructions => $instructions, group => $group{$pid} // "$role: others" };
		}
	}
	return @profiles;
}

# From the last line of a profile.  Nothing while it is incomplete.
sub instructions
{
	my ($path) = @_;
	open(my $file, '<', $path) or die "$path: $!";
	seek($file, -200, SEEK_END);
	my ($total) = join('', <$file>) =~ /^totals: (\d+)\n/m;
	return $total;
}
