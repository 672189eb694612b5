# PostgreSQL's own suites, unedited, on the leader of three nodes that replicate the database and on a
# plain server; test/run/check-upstream has fetched them.  After each script every node has applied all
# entries and has the same complete dump as the leader, and the output is the plain server's, unless
# upstream_differences.txt gives the reason.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use Digest::MD5 qw(md5_hex);
use File::Copy;
use File::Path qw(make_path remove_tree);
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use Test::More;
use Time::HiRes qw(time);
use UpstreamSuites;

my $sources = $ENV{QUORUM_UPSTREAM_SOURCES} or die 'run test/run/check-upstream';
my $output = $ENV{QUORUM_UPSTREAM_OUTPUT};
my $started = time();
my $servers = 0;

# For both kinds of server.  Plans and the order of rows depend on shared_buffers.
my $CONF = <<'CONF';
fsync = off
full_page_writes = off
shared_buffers = 128MB
wal_level = replica
max_wal_senders = 10
max_worker_processes = 24
max_prepared_transactions = 2
log_statement = none
CONF

# A script that keeps the machine busy must not cause a failover.
my $QUORUM_CONF = <<'CONF';
quorum.election_timeout = 10s
quorum.commit_timeout = 2min
CONF

# ---- servers ----

# Like the usual data directories, but the database with the extension has the name that a suite expects.
sub templates_for
{
	my ($database) = @_;
	my $directory = "$PostgreSQL::Test::Utils::tmp_check/templates_$database";
	return $directory if -d $directory;
	make_path($directory);
	foreach my $name ('plain', 'with_extension')
	{
		system_or_bail('cp', '-a', QuorumNode::template($name), $directory);
		my $sql = "ALTER DATABASE postgres RENAME TO $database\nCREATE DATABASE postgres\n";
		IPC::Run::run([ 'postgres', '--single', '-F', '-c', 'exit_on_error=on', '-D', "$directory/$name", 'template1' ],
			'<', \$sql, '>', '/dev/null') or die "could not rename the database of template $name";
	}
	return $directory;
}

sub start_plain_server
{
	my ($suite) = @_;
	local $ENV{QUORUM_DATA_TEMPLATES} = templates_for($suite->{database});
	my $node = QuorumNode->new('plain' . ++$servers);
	$node->init;
	$node->append_conf('postgresql.conf', $CONF . $suite->{conf});
	$node->start;
	$node->{database} = $suite->{database};
	$node->sql("CREATE EXTENSION $_") foreach @{ $suite->{extensions} };
	return $node;
}

sub start_cluster
{
	my ($suite) = @_;
	local $ENV{QUORUM_DATA_TEMPLATES} = templates_for($suite->{database});
	my $suite_conf = $suite->{conf} =~ s/^(shared_preload_libraries = ')/$1pg_quorum, /mr;
	my $number = ++$servers;
	my $cluster = QuorumCluster->new(setup => 'tables', nodes => [ map { "c${number}n$_" } 1 .. 3 ], form => 0, by_hand => 1,
		conf => "$CONF$QUORUM_CONF${suite_conf}quorum.database = '$suite->{database}'\n");
	$_->{database} = $suite->{database} foreach $cluster->nodes;
	$cluster->skip_final_comparison('the scripts change catalogs, and the nodes are compared after each one');
	$cluster->form;
	my $leader = $cluster->wait_for_leader;
	$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	QuorumCluster::wait_until('single-primary mode',
		sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });
	$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
	$leader->sql("CREATE EXTENSION $_") foreach @{ $suite->{extensions} };
	return { cluster => $cluster, leader => $leader, followers => [ $cluster->followers ], known_lines => {},
		table_versions => {} };
}

sub stop_cluster
{
	my ($suite, $run) = @_;
	$run->{cluster}->cleanup;
	foreach my $node ($run->{cluster}->nodes)
	{
		move($node->logfile, "$output/$suite->{name}/" . $node->name . '.log');
		remove_tree($node->basedir);
	}
	return;
}

# ---- the plain server ----

# The directory with its output, which is kept for later runs of the same scripts on the same server.
sub plain_results
{
	my ($suite) = @_;
	my $key = md5_hex(join("\n", `postgres --version`, $CONF, $suite->{name}, @{ $suite->{scripts} }));
	my $directory = "$sources/plain/$key";
	return "$directory/results" if -d $directory;
	my $node = start_plain_server($suite);
	foreach my $script (@{ $suite->{scripts} })
	{
		UpstreamSuites::run_script($suite, $script, $node, "$directory.$$")
		  or diag("$suite->{name}/$script: the plain server's output is not the one that PostgreSQL expects");
	}
	$node->stop('immediate');
	remove_tree($node->basedir);
	rename("$directory.$$", $directory) or remove_tree("$directory.$$");
	return "$directory/results";
}

# ---- after each script ----

# Dies if a node has crashed or has stopped applying, or if there was a failover.
sub wait_for_followers
{
	my ($run) = @_;
	my ($role, $chosen) = $run->{leader}->status('role', 'chosen_index');
	die "the leader is gone\n" if ($role // '') ne 'leader';
	foreach my $node (@{ $run->{followers} })
	{
		my $failing_since;
		QuorumCluster::wait_until($node->name . " to apply entry $chosen", sub {
			my ($applied, $error) = $node->status('applied_index', 'last_error');
			return 1 if ($applied || 0) >= $chosen;
			# The apply worker cures some errors by trying again.
			$failing_since = $error ? $failing_since // time() : undef;
			die $node->name . " has stopped applying: $error\n" if $error && time() > $failing_since + 10;
			return 0;
		}, 300);
	}
	foreach my $node ($run->{cluster}->nodes)
	{
		my $log = slurp_file($node->logfile, $node->{log_read});
		$node->{log_read} += length($log);
		die $node->name . " has crashed: $1\n" if $log =~ /^(.*(?:was terminated by signal|PANIC: |TRAP: ).*)$/m;
	}
	return;
}

# A difference that lasts is blamed on one script, the first.
sub new_differences
{
	my ($run) = @_;
	my $leader = $run->{leader};
	my $compare = sub { grep { !$run->{known_lines}{$_} } SameDatabase::differences(@_, $leader, @{ $run->{followers} }) };
	my %versions = %{ $run->{table_versions} };
	my @lines = $compare->($run->{table_versions});

	# What an aborted transaction did to a sequence is replicated with the next write.
	if (grep { /^\S+ sequence / } @lines)
	{
		$leader->sql('BEGIN; CREATE SCHEMA next_write; DROP SCHEMA next_write; COMMIT');
		wait_for_followers($run);
		@lines = $compare->(\%versions);
	}
	push @lines, split(/\n/, $leader->sql(q{SELECT * FROM quorum.verify_schema() WHERE outcome <> 'equal'}, timeout => 300));
	return grep { !$run->{known_lines}{$_}++ } @lines;
}

# Returns the number of lines that differ, and keeps them in $script.diff.
sub compare_output
{
	my ($plain_results, $directory, $script) = @_;
	my $difference = '';
	IPC::Run::run([ 'diff', '-a', '-U5', "$plain_results/$script.out", "$directory/results/$script.out" ], '>', \$difference)
	  and return 0;
	append_to_file("$directory/$script.diff", $difference);
	return (() = $difference =~ /^[-+]/gm) - 2;
}

# ---- the run ----

# Script or suite => the number of lines that may differ.
sub listed_differences
{
	my %lines;
	foreach my $line (grep { !/^(?:#|\z)/ } split(/\n/, slurp_file("$FindBin::Bin/upstream_differences.txt")))
	{
		$line =~ /^(\S+)\s+(\d+|any)\z/ or die "upstream_differences.txt has a malformed line: $line";
		$lines{$1} = $2 eq 'any' ? 'Inf' : $2;
	}
	return %lines;
}

my %listed = listed_differences();
my %lines_found;
my ($scripts, $matches) = (0, 0);

# Returns whether the cluster can go on.
sub check_script
{
	my ($suite, $script, $run, $plain_results) = @_;
	my ($name, $directory, $began) = ("$suite->{name}/$script", "$output/$suite->{name}", time());
	my ($is_expected, @differences);
	eval {
		$is_expected = UpstreamSuites::run_script($suite, $script, $run->{leader}, $directory);
		wait_for_followers($run);
		@differences = new_differences($run);
	};
	my $trouble = $@;
	is($trouble, '', "$name: all nodes have applied it");
	is(join("\n", @differences), '', "$name: all nodes have the same dump");

	# Some scripts have several right outputs, and timing decides between them.
	my $lines = $is_expected ? 0 : compare_output($plain_results, $directory, $script);
	my $entry = $listed{ $suite->{name} } ? $suite->{name} : $name;
	cmp_ok($lines, '<=', $listed{$entry} // 0, "$name: the output differs in no more lines than listed");
	$lines_found{$entry} += $lines;
	$scripts++;
	$matches++ if !$lines;
	append_to_file("$output/summary.txt", sprintf("%-60s %6.1f s %6d lines differ%s%s\n", $name, time() - $began, $lines,
		@differences ? ', nodes differ' : '', $trouble ? ', ' . $trouble =~ s/\n.*//sr : ''));
	return !$trouble;
}

sub check_suite
{
	my ($suite) = @_;
	my $plain_results = plain_results($suite);
	my $run = start_cluster($suite);
	my @setup;
	foreach my $script (@{ $suite->{scripts} })
	{
		if (check_script($suite, $script, $run, $plain_results))
		{
			push @setup, grep { $_ eq $script } @{ $suite->{setup} };
			next;
		}
		# The remaining scripts get a new cluster.
		stop_cluster($suite, $run);
		$run = start_cluster($suite);
		UpstreamSuites::run_script($suite, $_, $run->{leader}, "$output/$suite->{name}/again") foreach @setup;
		wait_for_followers($run);
	}

	# After a script, only the tables that the leader has changed were read.
	$run->{table_versions} = {};
	is(join("\n", new_differences($run)), '', "$suite->{name}: all nodes have the same rows in all tables");
	stop_cluster($suite, $run);
	return;
}

my %exists = map { my $suite = $_; map { ($_ => 1) } $suite->{name}, map { "$suite->{name}/$_" } @{ $suite->{scripts} } }
  UpstreamSuites::all($sources);
diag("$_ is listed as different, but there is no such script") foreach grep { !$exists{$_} } sort keys %listed;
check_suite($_) foreach UpstreamSuites::chosen($sources, $ENV{UPSTREAM_SUITES}, $ENV{UPSTREAM_SCRIPTS});
diag("$_ is listed as different, but its output matches") foreach grep { !($lines_found{$_} // 1) } sort keys %listed;
diag(sprintf('%d of %d scripts have the output of a plain server (%.0f minutes)', $matches, $scripts, (time() - $started) / 60));
done_testing();
