# What local work pays for pg_quorum: TPC-B on local tables, on a follower of three nodes that share
# one marked table, beside a plain server.  Then what a transaction there pays for writing a local table
# along with the marked one.  Run by `make bench`, or alone with BENCH=local.
#
#	bench_local.pl <folder for data>
#
# Environment: BENCH_REPEAT (7) rounds of BENCH_SECONDS (2), BENCH_SCALE (1), BENCH_PROTOCOL and
# BENCH_SETTINGS.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use BenchServers;
use Workloads;

use_folder(shift or die "usage: bench_local.pl <folder for data>\n");
my $seconds = $ENV{BENCH_SECONDS} || 2;
my $repeat = $ENV{BENCH_REPEAT} || 7;
my ($workload) = grep { $_->{name} eq 'tpcb' } Workloads::all(scale => $ENV{BENCH_SCALE} || 1, seconds => 1);
my @systems = qw(plain quorum);

make_system($_) foreach @systems;
sql($head{quorum}, 'CREATE TABLE marked (id int PRIMARY KEY, n int)');
sql($head{quorum}, q{SELECT quorum.replicate('marked')});
wait_caught_up('quorum');
my %server = (plain => 'plain', quorum => (grep { $_ ne $head{quorum} } @{ $members{quorum} })[0]);

write_script($workload->{script});
foreach my $system (@systems)
{
	sql($server{$system}, $_) foreach 'CHECKPOINT', @{ $workload->{tables} }, 'VACUUM ANALYZE branch, teller, account';
}
run_once($_) foreach @systems;    # warms the caches

my (%rates, %cpu);
foreach my $round (1 .. $repeat)
{
	foreach my $system ($round % 2 ? @systems : reverse @systems)
	{
		my $run = run_once($system);
		push @{ $rates{$system} }, $run->{tps};
		push @{ $cpu{$system} }, 1e6 * $run->{cpu_of}{ $server{$system} } / $run->{transactions};
	}
}

printf "\n### Local tables beside a marked one\n\n%d rounds of %d s; transactions per second, and the server's CPU time "
  . "in microseconds for each:\n\n", $repeat, $seconds;
print "| workload | clients | plain | pg_quorum | pg_quorum / plain | CPU: plain | CPU: pg_quorum |\n|---|", '--:|' x 6, "\n";
printf "| %s | %d | %.0f | %.0f | %s | %.0f | %.0f |\n", @$workload{qw(title clients)}, (map { median(@$_) } @rates{@systems}),
  ratio_within_rounds(@rates{qw(quorum plain)}), map { median(@$_) } @cpu{@systems};

my $MIXED_CLIENTS = 8;
my $UPDATE = "UPDATE marked SET n = n + 1 WHERE id = :client_id;\n";
my %scripts = (
	marked => "BEGIN;\n${UPDATE}COMMIT;\n",
	mixed => "BEGIN;\n${UPDATE}INSERT INTO invoice VALUES (:client_id);\nCOMMIT;\n");
my %commits;
sql($server{quorum}, $_) foreach 'CREATE TABLE invoice (account int)',
  "INSERT INTO marked SELECT generate_series(0, $MIXED_CLIENTS - 1), 0";
foreach my $round (1 .. $repeat)
{
	foreach my $kind ($round % 2 ? qw(marked mixed) : qw(mixed marked))
	{
		write_script($scripts{$kind});
		push @{ $commits{$kind} }, run_once('quorum', $MIXED_CLIENTS)->{tps};
	}
}

print "\n### Marked and local tables in one transaction\n\nTransactions per second:\n\n",
  "| clients | marked UPDATE | with a local INSERT | ratio |\n|", '--:|' x 4, "\n";
printf "| %d | %.0f | %.0f | %s |\n", $MIXED_CLIENTS, (map { median(@$_) } @commits{qw(marked mixed)}),
  ratio_within_rounds(@commits{qw(mixed marked)});
exit 0;

sub run_once
{
	my ($system, $clients) = @_;
	my $command = pgbench_command($server{$system}, $clients // $workload->{clients}, "-T $seconds");
	return measure_cpu($system, sub { parse_pgbench(run_or_die($command)) });
}
