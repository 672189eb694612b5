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
use Etcd;

use_folder(shift or die "usage: bench_services.pl <folder for data>\n");
my $seconds = $ENV{BENCH_SECONDS} || 6;
my $repeat = $ENV{BENCH_REPEAT} || 3;
my @clients = split ' ', $ENV{BENCH_CLIENTS} || '1 32';

my %script = (
	set => "SELECT quorum.set('bench/' || :client_id, 'true');\n",
	get => "SELECT quorum.get('bench/' || :client_id);\n",
	lock => "SELECT quorum.try_lock('bench/' || :client_id) AS token \\gset\nSELECT quorum.unlock('bench/' || :client_id, :token);\n",
	queue => "SELECT quorum.send('bench', '1');\nSELECT quorum.done('bench', id, token) FROM quorum.receive('bench');\n");

print "bench_services: $seconds s a run, median of $repeat; ", `nproc` =~ /(\d+)/, ' cores; etcd ', Etcd::version(), "\n\n";
make_system('quorum');
sql($head{quorum}, "SELECT quorum.set('bench/0', 'true')");
wait_caught_up('quorum');
my @endpoints = Etcd::start();
printf "%-6s %7s %12s %9s %12s %9s %7s\n", 'what', 'clients', 'pg_quorum/s', 'ms', 'etcd/s', 'ms', 'ratio';
foreach my $what (qw(set get lock queue))
{
	compare($what, $_) foreach @clients;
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
	my ($operations, $ms) = Etcd::measure($what, $count, $seconds, @endpoints);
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
