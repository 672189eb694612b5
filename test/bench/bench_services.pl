# Settings, locks and queues beside those of etcd: three nodes of each on one machine, in turns, each through its own client.  Run by `make bench BENCH=services`.
#
#	bench_services.pl <folder for data>
#
# What an operation is:
#	set, get	one key of its own for each client; get is linearizable in both
#	lock		take and give back a lock of its own: try_lock() and unlock(); Mutex.Lock and Unlock
#	queue		send a message and have one done: send(), receive() and done(), which hands it out again if the consumer dies; Queue.Enqueue and Dequeue, which does not
#
# The clients of pg_quorum are pgbench's, at the leader; etcd's, at all nodes, are in etcd_client/main.go.  The table shows medians, and medians of the ratios that the repetitions had.
#
# Environment: BENCH_SECONDS (6) per run, BENCH_REPEAT (3), BENCH_CLIENTS ("1 32"); ETCD, ETCD_CLIENT: the programs, from test/bench/get-etcd.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;

use_folder(shift or die "usage: bench_services.pl <folder for data>\n");
my $seconds = $ENV{BENCH_SECONDS} || 6;
my $repeat = $ENV{BENCH_REPEAT} || 3;
my @clients = split ' ', $ENV{BENCH_CLIENTS} || '1 32';
my $etcd = $ENV{ETCD} or die "bench: ETCD is not set\n";
my $etcd_client = $ENV{ETCD_CLIENT} or die "bench: ETCD_CLIENT is not set\n";
my @etcd_pids;

my %script = (
	set => "SELECT quorum.set('bench/' || :client_id, 'true');\n",
	get => "SELECT quorum.get('bench/' || :client_id);\n",
	lock => "SELECT quorum.try_lock('bench/' || :client_id) AS token \\gset\nSELECT quorum.unlock('bench/' || :client_id, :token);\n",
	queue => "SELECT quorum.send('bench', '1');\nSELECT quorum.done('bench', id, token) FROM quorum.receive('bench');\n");

print "bench_services: $seconds s a run, median of $repeat; ", `nproc` =~ /(\d+)/, ' cores; ', (`$etcd --version` =~ /(etcd Version: \S+)/i), "\n\n";
make_system('quorum');
sql($head{quorum}, "SELECT quorum.set('bench/0', 'true')");
wait_caught_up('quorum');
my @endpoints = start_etcd();
printf "%-6s %7s %12s %9s %12s %9s %7s\n", 'what', 'clients', 'pg_quorum/s', 'ms', 'etcd/s', 'ms', 'ratio';
foreach my $what (qw(set get lock queue))
{
	compare($what, $_) foreach @clients;
}

sub start_etcd
{
	my @nodes = map { my ($peer, $client) = map { `$FindBin::Bin/../../tools/free-port` =~ /(\d+)/ } 1 .. 2; { name => "e$_", peer => $peer, client => $client } } 1 .. 3;
	my $cluster = join(',', map { "$_->{name}=http://127.0.0.1:$_->{peer}" } @nodes);
	foreach my $node (@nodes)
	{
		my $pid = fork() // die "fork: $!";
		if ($pid == 0)
		{
			open(STDOUT, '>', "$folder/$node->{name}.log");
			open(STDERR, '>&', \*STDOUT);
			exec($etcd, '--name', $node->{name}, '--data-dir', "$folder/$node->{name}", '--logger', 'zap',
				'--listen-peer-urls', "http://127.0.0.1:$node->{peer}", '--initial-advertise-peer-urls', "http://127.0.0.1:$node->{peer}",
				'--listen-client-urls', "http://127.0.0.1:$node->{client}", '--advertise-client-urls', "http://127.0.0.1:$node->{client}",
				'--initial-cluster', $cluster, '--initial-cluster-state', 'new') or POSIX::_exit(1);
		}
		push @etcd_pids, $pid;
	}
	my @found = map { "127.0.0.1:$_->{client}" } @nodes;
	wait_until('etcd', sub { `$etcd_client set 1 1 $found[0] 2>/dev/null` =~ /^\d+ / });
	return @found;
}

sub run_quorum
{
	my ($what, $count) = @_;
	my $leader = find_leader() or die "bench: there is no leader\n";
	my $threads = $count < 2 ? 1 : 2;
	open(my $file, '>', "$folder/$what.sql") or die "$what.sql: $!";
	print $file $script{$what};
	close($file);
	my $result = parse_pgbench(run_or_die("pgbench -n -M prepared -c $count -j $threads -T $seconds -f $folder/$what.sql -h $folder -p $instances{$leader}{port} -U postgres postgres"));
	return ($result->{tps}, $result->{latency_ms});
}

sub run_etcd
{
	my ($what, $count) = @_;
	my ($operations, $ms) = run_or_die("$etcd_client $what $count $seconds @endpoints") =~ /^(\d+) ([\d.]+)$/m;
	return ($operations / $seconds, $ms);
}

sub compare
{
	my ($what, $count) = @_;
	my (@quorum, @etcd, @ratios);
	foreach my $round (1 .. $repeat)
	{
		my %result;
		foreach my $system ($round % 2 ? qw(quorum etcd) : qw(etcd quorum))
		{
			$result{$system} = [ $system eq 'quorum' ? run_quorum($what, $count) : run_etcd($what, $count) ];
		}
		push @quorum, $result{quorum};
		push @etcd, $result{etcd};
		push @ratios, $result{quorum}[0] / $result{etcd}[0];
	}
	printf "%-6s %7d %12.0f %9.2f %12.0f %9.2f %7.2f\n", $what, $count, median(map { $_->[0] } @quorum), median(map { $_->[1] } @quorum),
	  median(map { $_->[0] } @etcd), median(map { $_->[1] } @etcd), median(@ratios);
	return;
}

END
{
	my $status = $?;
	kill('KILL', @etcd_pids) if @etcd_pids;
	waitpid($_, 0) foreach @etcd_pids;
	$? = $status;
}
