# 100,000 rows in one transaction over links of 100 and of 10 Mbit/s, from a follower, beside single rows written on the leader: no election, and both commit.  Prints
# how long it took and what the others waited.  make check-bulk
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use List::Util qw(sum0);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlowLinks;
use Test::More;
use Time::HiRes qw(time);

my $rows = $ENV{BULK_SLOW_ROWS} || 100_000;
my $cluster = QuorumCluster->new(nodes => 3, form => 0);
my $links = SlowLinks->new($cluster->nodes);
$cluster->form;
my $leader = $cluster->wait_for_leader;
my ($origin) = $cluster->followers;
$leader->sql('CREATE TABLE bulk (id int PRIMARY KEY, v text); CREATE TABLE small (id int PRIMARY KEY, n int); INSERT INTO small VALUES (1, 0)');
$leader->sql("SELECT quorum.replicate('$_')") foreach qw(bulk small);
$cluster->wait_applied;

sub elections { return sum0(map { $_->sql('SELECT elections_started FROM quorum.stats') } $cluster->nodes); }

my $first = 1;
foreach my $megabits (100, 10)
{
	$links->limit($megabits);
	my $elections = elections();
	my $session = $leader->session;
	my ($began, $error, @times) = (time, '');
	my $last = $first + $rows - 1;
	my $load = IPC::Run::start(
		[ 'psql', '-X', '-d', $origin->connstr('postgres'), '-c', "INSERT INTO bulk SELECT i, repeat('x', 100) FROM generate_series($first, $last) AS i" ],
		'<', '/dev/null', '>&', \$error, IPC::Run::timeout(600));
	while ($load->pumpable)
	{
		my $asked = time;
		$load->pump_nb;
		$session->query('UPDATE small SET n = n + 1');
		push @times, time - $asked;
	}
	ok($load->finish, "$rows rows at $megabits Mbit/s commit") or diag($error);
	my $took = time - $began;
	@times = sort { $a <=> $b } @times;
	is(elections(), $elections, "$megabits Mbit/s: no election");
	cmp_ok($times[-1], '<', 10, "$megabits Mbit/s: others' commits go on");
	$cluster->wait_applied;
	diag(sprintf("%d rows at %d Mbit/s: %.1f s, %.1f s later all nodes have them; others' commits meanwhile: %d, p50 %.0f ms, p99 %.0f ms, longest %.0f ms",
		$rows, $megabits, $took, time - $began - $took, scalar(@times), map { 1000 * $times[ $#times * $_ ] } 0.5, 0.99, 1));
	$session->quit;
	$first = $last + 1;
}
$links->limit(1000);
$cluster->assert_same_digest('bulk');
$cluster->cleanup;
done_testing();
