# Tier: extra
# Values that keep slow links busy depose no leader, and hold up nobody who only reads.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuietTime;
use Filler;
use QuorumCluster;
use SlowLinks;
use Test::More;

use constant CLIENTS => 24;

my $cluster = QuorumCluster->new(nodes => 3, form => 0);
my $links = SlowLinks->new($cluster->nodes);
$cluster->form;
my $leader = $cluster->wait_for_leader;
my ($writer, $reader) = $cluster->followers;
$leader->sql('CREATE TABLE bulk (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), v text); CREATE TABLE small (id int PRIMARY KEY)');
$leader->sql("SELECT quorum.replicate('bulk'); SELECT quorum.replicate('small')");
append_to_file("$PostgreSQL::Test::Utils::tmp_check/bulk.sql", "INSERT INTO bulk (v) SELECT " . Filler::uncompressed(q{repeat('x', 200000)}) . ";\n");
my $session = $reader->session;

sub elections
{
	my $sum = 0;
	$sum += $_->sql('SELECT elections_started FROM quorum.stats') foreach $cluster->nodes;
	return $sum;
}

# Clients write as fast as they may on one node, and one reads on another.
foreach my $case ([ 100, $writer ], [ 10, $leader ])
{
	my ($megabits, $origin) = @$case;
	my $what = "$megabits Mbit/s, written on " . ($origin == $leader ? 'the leader' : 'a follower');
	$links->limit($megabits);
	my ($before, $output, @seconds) = (elections(), '');
	my $transactions = $megabits / 10;	# by each: seconds of work for the links
	my $bench = IPC::Run::start(
		[ 'pgbench', '-n', '-c', CLIENTS, '-t', $transactions, '-f', "$PostgreSQL::Test::Utils::tmp_check/bulk.sql", $origin->connstr('postgres') ],
		'<', '/dev/null', '>&', \$output, IPC::Run::timeout(120));
	while ($bench->pumpable)
	{
		$bench->pump_nb;
		my $began = quiet_time();
		$session->query('SELECT count(*) FROM small');
		push @seconds, quiet_time() - $began;
	}
	$bench->finish;
	my ($count) = $output =~ /number of transactions actually processed: (\d+)/;
	my ($longest) = sort { $b <=> $a } @seconds;
	is(elections(), $before, "$what: no election");
	is($count, CLIENTS * $transactions, "$what: values of 200 kB are written") or diag($output);
	cmp_ok($longest, '<', 3, "$what: who reads does not wait for them");
	note(sprintf('%d values, %d reads, the longest took %.2f s', $count // 0, scalar(@seconds), $longest));
}
$session->quit;
$links->limit(1000);
$cluster->assert_same_digest('bulk');
$cluster->cleanup;
done_testing();
