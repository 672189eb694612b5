=head1 NAME

BenchServers - the servers that the benches measure: one plain instance, one with synchronous standbys, three with pg_quorum

=head1 SYNOPSIS

  use BenchServers;

  use_folder($path);                    # on a disk, not on a tmpfs
  make_system($_) foreach qw(plain sync quorum);
  sql($head{quorum}, 'SELECT ...');     # dies on an error
  wait_caught_up('quorum');             # until every node has in its tables what the head has

=head1 DESCRIPTION

C<%instances> are all servers by name, C<%members> the names of a system's, C<%head> where the clients of a system go:
C<find_leader> keeps that of pg_quorum. All settings are the same for all: PostgreSQL's defaults, and BENCH_SETTINGS, such as
C<shared_buffers=1GB max_wal_size=8GB>. Servers that still run when the
program ends are stopped at once. C<delay_links($ms)>: what the servers of systems that are made from then on send each other is under way for so long. It begins with
BENCH_DELAY_MS (0), and may be a function of two servers' names. C<drop_system> stops the servers of a system and removes their data.
The system C<slots> is a second cluster of pg_quorum, with quorum.cluster_slots. The system C<instance> is the README's
set-up: quorumctl creates it, and it replicates all databases. The clients' database, postgres, is not its quorum.database.
A cluster's name with a release, such as C<instance-1.3>, is the same set-up with that release, which test/bench/bench installs.
After C<use_tls>, new servers connect to each other with TLS and verify the certificate.

=cut

package BenchServers;

use strict;
use warnings;

use DelayedLinks;
use Exporter 'import';
use FindBin;
use IPC::Open2;
use POSIX qw(sysconf _SC_CLK_TCK);
use Time::HiRes qw(time usleep);

our @EXPORT = qw($folder %instances %members %head use_folder make_system drop_system delay_links use_tls start sql sql_or_undef run_or_die find_leader find_leader_of wait_caught_up
  wait_until children_of processes_of bytes_sent parse_pgbench allow_connections measure_cpu machine_ticks median stop_follower report_return
  selection select_workloads write_script pgbench_command load_tables is_cluster replicate_all ratio_within_rounds
  selected_systems title_of setup_of release_of print_row);

our $folder;
our %instances;       # name => { name, port, data, log, pid }
our %members = (plain => ['plain'], sync => [qw(sync1 sync2 sync3)], quorum => [qw(n1 n2 n3)], slots => [qw(s1 s2 s3)],
	instance => [qw(i1 i2 i3)]);
our %head = (plain => 'plain', sync => 'sync1', quorum => 'n1', slots => 's1', instance => 'i1');

my $ticks = sysconf(_SC_CLK_TCK);
my $delay_ms = $ENV{BENCH_DELAY_MS} || 0;
my $tls_settings = '';
my $tls_options = '';

my %titles = (plain => 'plain', sync => 'synchronous', instance => 'pg_quorum', quorum => 'one database',
	slots => 'cluster slots');

sub setup_of { my ($system) = @_; return $system =~ s/-.*//r; }
sub release_of { my ($system) = @_; return $system =~ /-(.*)/ ? $1 : ''; }
sub title_of { my ($system) = @_; return join(' ', $titles{ setup_of($system) }, release_of($system) || ()); }

# Those that BENCH_SYSTEMS names, or else the given ones.
sub selected_systems
{
	my (@default) = @_;
	my @systems = split ' ', $ENV{BENCH_SYSTEMS} // '';
	foreach my $system (@systems)
	{
		die "bench: unknown \"$system\" in BENCH_SYSTEMS; choose from: @{[ sort keys %titles ]}\n"
		  unless $titles{ setup_of($system) };
		die "bench: $system: only a cluster of pg_quorum has a release\n"
		  if release_of($system) && !is_cluster(setup_of($system));
		die "bench: $system: replicating all databases needs release 1.3\n" if $system =~ /^instance-1\.[0-2]$/;
	}
	return @systems ? @systems : @default;
}

sub delay_links { ($delay_ms) = @_; return; }

sub use_tls
{
	my ($certificate, $key) = ("$folder/server.crt", "$folder/server.key");
	run_or_die('openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes '
		  . "-subj /CN=127.0.0.1 -keyout $key -out $certificate && chmod 600 $key");
	$tls_settings = "ssl = on\nssl_cert_file = '$certificate'\nssl_key_file = '$key'\n";
	$tls_options = " sslmode=verify-full sslrootcert=$certificate";
	return;
}

sub use_folder
{
	($folder) = @_;
	$| = 1;
	$SIG{INT} = $SIG{TERM} = sub { exit 1 };
	$ENV{PGOPTIONS} = "-c client_min_messages=warning";
	$ENV{PGPASSFILE} = "$folder/pgpass";    # quorumctl must not write to the user's own
	adopt_orphans();
	return;
}

# ---- instances ------------------------------------------------------------------------------------------------------

# A killed postmaster must be reaped before its successor can start; in a container nobody else may do it.
sub adopt_orphans
{
	my %prctl_number = (x86_64 => 157, aarch64 => 167);
	my $number = $prctl_number{ (POSIX::uname())[4] };
	syscall($number, 36, 1, 0, 0, 0) if $number;
	return;
}

sub run_or_die
{
	my ($command) = @_;
	my $output = `($command) 2>&1 </dev/null`;
	die "bench: failed: $command\n$output" if $?;
	return $output;
}

sub new_instance
{
	my ($name) = @_;
	my ($port) = `$FindBin::Bin/../../tools/free-port` =~ /(\d+)/;
	$instances{$name} = { name => $name, port => $port, data => "$folder/$name", log => "$folder/$name.log", home => 'postgres' };
	return $instances{$name};
}

sub configure
{
	my ($instance, $lines) = @_;
	open(my $file, '>>', "$instance->{data}/postgresql.conf") or die "postgresql.conf: $!";
	print $file "port = $instance->{port}\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = '$folder'\n",
	  "cluster_name = '$instance->{name}'\n$tls_settings$lines", map { "$_\n" } split(' ', $ENV{BENCH_SETTINGS} // '');
	close($file);
	return;
}

sub start
{
	my ($instance) = @_;
	close_observer($instance);
	my $server = $instance->{wrapper} // program($instance, 'postgres');
	my $output = `pg_ctl -s -w -t 300 -p $server -D $instance->{data} -l $instance->{log} start 2>&1 </dev/null`;
	die "bench: could not start $instance->{name}: $output" . `tail -n 20 $instance->{log}` if $?;
	read_pid($instance);
	return;
}

sub program
{
	my ($instance, $name) = @_;
	my ($directory) = $instance->{release} ? "$FindBin::Bin/../../released/$instance->{release}/programs"
	  : run_or_die('pg_config --bindir') =~ /(.*)/;
	return "$directory/$name";
}

sub read_pid
{
	my ($instance) = @_;
	($instance->{pid}) = slurp("$instance->{data}/postmaster.pid") =~ /^(\d+)/;
	return;
}

sub make_instance
{
	my ($name, $lines, $home, $release) = @_;
	my $instance = new_instance($name);
	$instance->{release} = $release;
	run_or_die("initdb --auth=trust --username=postgres --encoding=UTF8 --locale=C -D $instance->{data}");
	if ($home && $home ne 'postgres')
	{
		run_or_die("echo 'CREATE DATABASE $home' | postgres --single -D $instance->{data} postgres");
		$instance->{home} = $home;
	}
	configure($instance, $lines);
	start($instance);
	return $instance;
}

sub is_cluster { my ($system) = @_; return $system ne 'plain' && $system ne 'sync'; }

sub make_system
{
	my ($system) = @_;
	my ($setup, $release) = (setup_of($system), release_of($system));
	$members{$system} //= [ map { "${_}_$release" =~ tr/./_/r } @{ $members{$setup} } ];
	if ($system eq 'plain')
	{
		make_instance('plain', '');
	}
	elsif ($system eq 'sync')
	{
		my $primary = make_instance('sync1', "synchronous_standby_names = 'ANY 1 (sync2, sync3)'\n");
		foreach my $name (qw(sync2 sync3))
		{
			my $standby = new_instance($name);
			run_or_die("pg_basebackup -c fast -h 127.0.0.1 -p $primary->{port} -U postgres -D $standby->{data}");
			run_or_die("touch $standby->{data}/standby.signal");
			configure($standby, "primary_conninfo = 'host=127.0.0.1 port=" . peer_port($primary) . " user=postgres application_name=$name$tls_options'\n");
			start($standby);
		}
		wait_until('the standbys', sub { sql('sync1', 'SELECT count(*) FROM pg_stat_replication WHERE state = $$streaming$$') == 2 });
	}
	elsif ($setup eq 'instance')
	{
		make_whole_server($system);
	}
	else
	{
		my ($first, @others) = @{ $members{$system} };
		my $home = 'postgres';
		my $settings = $setup eq 'slots' ? "wal_level = logical\nquorum.cluster_slots = on\n" : '';
		foreach my $name ($first, @others)
		{
			make_instance($name, "shared_preload_libraries = 'pg_quorum'\nquorum.database = '$home'\n$settings", $home, $release);
			sql($name, 'CREATE EXTENSION pg_quorum', $home);
			sql($name, 'CREATE ROLE quorum_link LOGIN REPLICATION IN ROLE quorum_peer');
		}
		sql($first, "SELECT quorum.create_cluster('$first', '" . peer_conninfo($first, 'quorum_link') . "')", $home);
		wait_until('a leader', sub { find_leader_of($system) });
		sql($_, "SELECT quorum.join_cluster('$_', '" . peer_conninfo($_, 'quorum_link') . "', '" . peer_conninfo($first, 'postgres') . "')", $home)
		  foreach @others;
		wait_until('a leader', sub { find_leader_of($system) });
	}
	return;
}

# The README's three commands, so that the servers have the settings that a user gets.
sub make_whole_server
{
	my ($system) = @_;
	my ($first, @others) = map { make_instance($_, '', 'home', release_of($system)) } @{ $members{$system} };
	my $address = sub { '127.0.0.1:' . peer_port($_[0]) };
	my $quorumctl = sub {
		my ($instance, $command, @options) = @_;
		run_or_die(join(' ', program($instance, 'quorumctl'), $command, "-D $instance->{data} -U postgres",
			"--name $instance->{name} --host", $address->($instance), "--password-file $folder/$system.pw", @options));
		read_pid($instance);
	};
	$quorumctl->($first, 'init', '-d home --restart --all-databases --peers', join(',', map { $address->($_) } @others),
		$tls_options ? "--tls '$tls_options'" : ());

	# With delayed links, the port in --host is the proxy's.
	$quorumctl->($_, 'join', "--replace-data --set port=$_->{port} --via '" . peer_conninfo($first->{name}, 'quorum_link') . "'")
	  foreach @others;
	wait_caught_up($system);
	return;
}

# Single-primary mode, and the whole database.  The whole server has both from the start.
sub replicate_all
{
	my ($system) = @_;
	return if setup_of($system) eq 'instance';
	sql($head{$system}, "SELECT quorum.set_writes('leader')");
	sql($head{$system}, 'SELECT quorum.replicate_database()');
	return;
}

# Restarts the servers of a system with another max_connections.
sub allow_connections
{
	my ($system, $count) = @_;
	foreach my $name (@{ $members{$system} })
	{
		sql($name, "ALTER SYSTEM SET max_connections = $count");
		run_or_die("pg_ctl -s -w -m fast -D $instances{$name}{data} stop");
		start($instances{$name});
	}
	wait_caught_up($system);
	return;
}

sub drop_system
{
	my ($system) = @_;
	foreach my $name (@{ $members{$system} })
	{
		my $instance = delete $instances{$name} or next;
		close_observer($instance);
		run_or_die("pg_ctl -s -w -m immediate -D $instance->{data} stop");
		run_or_die("rm -rf $instance->{data}");
	}
	return;
}

# Where other servers reach it.
sub peer_port
{
	my ($instance) = @_;
	my $delay = ref $delay_ms ? sub { $delay_ms->($instance->{name}, @_) } : $delay_ms;
	return $instance->{peer_port} //= $delay ? DelayedLinks::to($instance->{port}, $delay) : $instance->{port};
}

sub peer_conninfo
{
	my ($name, $user) = @_;
	my $instance = $instances{$name};
	return 'host=127.0.0.1 port=' . peer_port($instance) . " dbname=$instance->{home} user=$user$tls_options";
}

sub sql_or_undef
{
	my ($name, $statement, $database) = @_;
	my $instance = $instances{$name};
	open(my $psql, '-|', qw(psql -XqAt -v ON_ERROR_STOP=1 -h), $folder, '-p', $instance->{port}, qw(-U postgres -d), $database // 'postgres', '-c', $statement)
	  or die "psql: $!";
	my $output = join('', <$psql>);
	close($psql) or return;
	chomp($output);
	return $output;
}

sub sql
{
	my ($name, $statement, $database) = @_;
	my $output = sql_or_undef($name, $statement, $database);
	die "bench: $name: failed: $statement\n" unless defined $output;
	return $output;
}

# Like sql_or_undef, in a session that stays open and is left out of the CPU figures.  Polling
# with a new connection each time would charge a server for the time it takes to catch up.
sub observe
{
	my ($name, $query) = @_;
	my $instance = $instances{$name};
	if (!$instance->{observer})
	{
		my $pid = open2(my $from, my $to, qw(psql -XqAt -v ON_ERROR_STOP=1 -h), $folder,
			'-p', $instance->{port}, qw(-U postgres -d), $instance->{home});
		$instance->{observer} = { pid => $pid, from => $from, to => $to };
		my $backend = observe($name, 'SELECT pg_backend_pid()') // return;
		$instance->{observer}{backend} = $backend;
	}
	local $SIG{PIPE} = 'IGNORE';
	syswrite($instance->{observer}{to}, "$query;\n\\echo done\n");
	my $output = '';
	while (my $line = readline($instance->{observer}{from}))
	{
		return $output =~ s/\n\z//r if $line eq "done\n";
		$output .= $line;
	}
	close_observer($instance);
	return;
}

sub close_observer
{
	my ($instance) = @_;
	my $observer = delete $instance->{observer} or return;
	kill('TERM', $observer->{pid});
	waitpid($observer->{pid}, 0);
	return;
}

# Sets where the clients of pg_quorum go.
sub find_leader { my (@names) = @_; return find_leader_of('quorum', @names); }

sub find_leader_of
{
	my ($system, @names) = @_;
	foreach my $name (@names ? @names : @{ $members{$system} })
	{
		my $answer = observe($name, q{SELECT role = 'leader' AND has_quorum FROM quorum.status});
		return $head{$system} = $name if defined $answer && $answer eq 't';
	}
	return;
}

sub wait_until
{
	my ($what, $condition, $timeout_seconds) = @_;
	my $deadline = time() + ($timeout_seconds || 120);
	until ($condition->())
	{
		die "bench: timed out waiting for $what\n" if time() > $deadline;
		usleep(50_000);
	}
	return;
}

sub slurp
{
	my ($path) = @_;
	open(my $file, '<', $path) or return '';
	local $/;
	return <$file> // '';
}

# Until every standby or follower has in its tables what the head has.
sub wait_caught_up
{
	my ($system) = @_;
	if ($system eq 'sync')
	{
		wait_until('the standbys to replay',
			sub { (observe('sync1', 'SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= pg_current_wal_flush_lsn()') || 0) == 2 });
	}
	elsif (is_cluster($system))
	{
		my $chosen;
		wait_until('a leader',
			sub { find_leader_of($system) and $chosen = observe($head{$system}, 'SELECT chosen_index FROM quorum.status') });
		foreach my $name (@{ $members{$system} })
		{
			wait_until("$name to apply", sub { (observe($name, 'SELECT applied_index FROM quorum.status') || 0) >= $chosen });
		}
	}
	return;
}

# ---- workloads ------------------------------------------------------------------------------------------------------

# The words in an environment variable, or all known words if it is not set.
sub selection
{
	my ($variable, @known) = @_;
	my @words = split ' ', $ENV{$variable} // '';
	foreach my $word (@words)
	{
		die "bench: unknown \"$word\" in $variable; choose from: @known\n"
		  unless grep { $_ eq $word } @known;
	}
	return @words ? @words : @known;
}

# Those of the workloads that BENCH_WORKLOADS names, and whose extension is installed.
sub select_workloads
{
	my (@all) = @_;
	my %by_name = map { $_->{name} => $_ } @all;
	my $extensions = run_or_die('pg_config --sharedir') =~ s/\n/\/extension/r;
	my @selected;
	foreach my $workload (@by_name{ selection('BENCH_WORKLOADS', map { $_->{name} } @all) })
	{
		my $extension = $workload->{extension};
		if (!$extension || -f "$extensions/$extension.control") { push @selected, $workload; }
		else { print "`$workload->{name}` is left out: the extension `$extension` is not installed.\n\n"; }
	}
	return @selected;
}

sub write_script
{
	my ($text) = @_;
	open(my $file, '>', "$folder/script.sql") or die "script.sql: $!";
	print $file $text;
	close($file);
	return;
}

# Runs the script of write_script on that server.  The options say for how long.
sub pgbench_command
{
	my ($name, $clients, $options, $database) = @_;
	return join(' ',
		'pgbench -n -M', $ENV{BENCH_PROTOCOL} || 'prepared', "-c $clients -D clients=$clients -j", $clients > 1 ? 2 : 1,
		"$options -f $folder/script.sql -h $folder -p $instances{$name}{port} -U postgres", $database // 'postgres');
}

sub load_tables
{
	my ($system, $workload, $schema) = @_;
	$schema //= 'bench';

	# The checkpoint comes before the load.  After it, a short run would consist of little but
	# full-page images, which synchronous replication has to send and pg_quorum does not.
	wait_caught_up($system);
	sql($_, 'CHECKPOINT') foreach @{ $members{$system} };
	sql($head{$system}, "CREATE SCHEMA $schema");
	sql($head{$system}, "CREATE EXTENSION $workload->{extension}") if $workload->{extension};
	sql($head{$system}, $_) foreach @{ $workload->{tables} };
	wait_caught_up($system);

	# Each node of pg_quorum vacuums for itself.  Empty tables are left alone: once they are known
	# to be empty, foreign key checks are planned as sequential scans.
	my $filled = sql($head{$system}, qq{SELECT string_agg(relname, ', ') FROM pg_class
		WHERE relnamespace = '$schema'::regnamespace AND relkind = 'r' AND pg_relation_size(oid) > 0});
	return unless $filled;
	sql($_, "VACUUM ANALYZE $filled") foreach is_cluster($system) ? @{ $members{$system} } : $head{$system};
	wait_caught_up($system);
	return;
}

# ---- a follower that is away ----------------------------------------------------------------------------------------

# Returns its name.  It is no member in %members until report_return.
sub stop_follower
{
	wait_caught_up('quorum');
	my ($name) = grep { $_ ne $head{quorum} } @{ $members{quorum} };
	run_or_die("pg_ctl -s -w -m fast -D $instances{$name}{data} stop");
	$members{quorum} = [ grep { $_ ne $name } @{ $members{quorum} } ];
	return $name;
}

# Starts it again, and says how long it takes to catch up, beside the seconds in which the transactions that it missed were committed.
sub report_return
{
	my ($name, $transactions, $seconds) = @_;
	my $goal = sql($head{quorum}, 'SELECT chosen_index FROM quorum.status');
	my $began = time();
	start($instances{$name});
	push @{ $members{quorum} }, $name;
	wait_until("$name to catch up", sub { (sql_or_undef($name, 'SELECT applied_index FROM quorum.status') || 0) >= $goal }, 120 + 10 * $seconds);
	my $took = time() - $began;
	printf "%s missed %d transactions, committed in %.0f s; it had them %.1f s after its start, %.1f times as fast\n", $name, $transactions, $seconds, $took,
	  $seconds / $took;
	return;
}

# ---- CPU ------------------------------------------------------------------------------------------------------------

sub children_of
{
	my ($parent) = @_;
	my @children;
	foreach my $path (glob('/proc/[0-9]*/stat'))
	{
		my ($pid, $its_parent) = slurp($path) =~ /^(\d+) \(.*\) \S (\d+)/s or next;
		push @children, $pid if $its_parent == $parent;
	}
	return @children;
}

# The children of a server's postmaster, without the session of observe().
sub processes_of
{
	my ($name) = @_;
	my $observer = $instances{$name}{observer};
	return grep { !$observer || $_ != $observer->{backend} } children_of($instances{$name}{pid});
}

sub kind_of
{
	my ($title) = @_;
	my ($what) = $title =~ /^postgres: \w+: (.*)/s or return 'postmaster';
	return 'stream backends' if $what =~ /^(?:walsender )?quorum_link /;
	foreach my $kind ('quorum consensus', 'quorum apply', 'quorum lock watcher', 'walsender', 'walreceiver', 'startup', 'walwriter',
		'checkpointer', 'background writer', 'autovacuum')
	{
		return $kind if index($what, $kind) == 0;
	}
	return $what =~ /^\S+ \S+ (?:\[local\]|\d)/ ? 'client backends' : 'other';
}

# How many there are: what they used is in their postmaster's account only when they have ended.
sub client_backends
{
	my ($system) = @_;
	my @children = map { processes_of($_) } @{ $members{$system} };
	return scalar(grep { kind_of(title($_)) eq 'client backends' } @children);
}

sub title
{
	my ($pid) = @_;
	my $title = slurp("/proc/$pid/cmdline");
	$title =~ s/\0.*//s;
	return $title;
}

# CPU seconds so far of each kind of process of one server.  Processes that have exited are in the
# postmaster's account of its children; nearly all of them are client backends.
sub cpu_by_kind
{
	my ($name) = @_;
	my $postmaster = $instances{$name}{pid};
	my %sum;
	foreach my $pid ($postmaster, processes_of($name))
	{
		my ($rest) = slurp("/proc/$pid/stat") =~ /^\d+ \(.*\) (.*)/s or next;
		my ($user, $kernel, $children_user, $children_kernel) = (split ' ', $rest)[ 11 .. 14 ];
		$sum{ kind_of(title($pid)) } += ($user + $kernel) / $ticks;
		$sum{'client backends'} += ($children_user + $children_kernel) / $ticks;
	}
	return \%sum;
}

# Of a virtual machine: the ticks of all its processors so far, and those of them in which the host ran something else.
sub machine_ticks
{
	my (undef, @ticks) = split ' ', slurp('/proc/stat');
	my $all = 0;
	$all += $_ foreach @ticks[ 0 .. 7 ];
	return ($all, $ticks[7]);
}

# ---- network --------------------------------------------------------------------------------------------------------

# { connection => bytes } that a server has sent on each of its open TCP connections, as the kernel
# counts them.  Clients use the Unix socket, so these are the links to other servers.
sub bytes_sent
{
	my ($name) = @_;
	my %is_own = map { $_ => 1 } processes_of($name);
	my %sent;
	foreach my $line (split /\n/, run_or_die('ss -HOtinp state established'))
	{
		next unless grep { $is_own{$_} } $line =~ /\bpid=(\d+)/g;
		my ($bytes) = $line =~ /\bbytes_sent:(\d+)/;
		my ($retransmitted) = $line =~ /\bbytes_retrans:(\d+)/;
		$sent{ join(' ', (split ' ', $line)[ 2, 3 ]) } = ($bytes // 0) - ($retransmitted // 0);
	}
	return \%sent;
}

# ---- pgbench --------------------------------------------------------------------------------------------------------

# What it says at its end.
sub parse_pgbench
{
	my ($output) = @_;
	my %result = (failed => 0, retries => 0, output => $output);
	($result{tps}) = $output =~ /^tps = ([\d.]+)/m or die "bench: pgbench said: $output";
	($result{transactions}) = $output =~ /transactions actually processed: (\d+)/;
	($result{latency_ms}) = $output =~ /latency average = ([\d.]+)/;
	$result{failed} = $1 if $output =~ /failed transactions: (\d+)/;
	$result{retries} = $1 if $output =~ /total number of retries: (\d+)/;
	return \%result;
}

# Runs something that returns such a result, and adds what all processes of the system used until its nodes had caught up:
# {cpu} by kind of process and {cpu_of} by server, in seconds.
sub measure_cpu
{
	my ($system, $run) = @_;
	my %before = map { $_ => cpu_by_kind($_) } @{ $members{$system} };
	my $result = $run->();
	my $ended = time();
	wait_caught_up($system);
	$result->{lag} = time() - $ended;
	wait_until('the client backends to end', sub { !client_backends($system) });
	foreach my $name (keys %before)
	{
		my $used = cpu_by_kind($name);
		$used->{$_} -= $before{$name}{$_} foreach keys %{ $before{$name} };
		$result->{cpu}{$_} += $used->{$_} foreach keys %$used;
		$result->{cpu_of}{$name} += $_ foreach values %$used;
	}
	return $result;
}

# ---- numbers --------------------------------------------------------------------------------------------------------

sub print_row { my (@cells) = @_; print '| ', join(' | ', @cells), " |\n"; return; }

sub median
{
	my @sorted = sort { $a <=> $b } @_;
	return @sorted % 2 ? $sorted[ $#sorted / 2 ] : ($sorted[ @sorted / 2 - 1 ] + $sorted[ @sorted / 2 ]) / 2;
}

# The median ratio of two series, then the lowest and the highest.  Ratios are taken within each round, so
# that a slow period of the machine affects both sides.
sub ratio_within_rounds
{
	my ($values, $baseline) = @_;
	my @ratios = sort { $a <=> $b } map { $values->[$_] / $baseline->[$_] } 0 .. $#$values;
	return sprintf('**%.2f** (%.2f to %.2f)', median(@ratios), @ratios[ 0, -1 ]);
}

END
{
	my $status = $?;
	foreach my $instance (values %instances)
	{
		next unless -f "$instance->{data}/postmaster.pid";
		system("pg_ctl -s -m immediate -D $instance->{data} stop >/dev/null 2>&1");
	}
	$? = $status;
}

1;
