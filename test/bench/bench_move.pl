# Times the move of a busy server with a synchronous standby to three voters (test/lib/ServerWithStandby.pm):
# how long writes wait, and how long a join takes compared with pg_basebackup.  Fails if a target is missed.
#
#	MOVE_MB=10240 MOVE_TABLES=1000		needs a little over three times that size on disk
#	MOVE_CLONE_DIRECTORY=path			for the new machine's third of that.  On the primary's disk, the
#										fsync that ends any base backup also delays the primary's commits.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use File::Path qw(remove_tree);
use List::Util qw(max);
use QuorumCluster;
use ServerWithStandby;
use Test::More;
use Time::HiRes qw(sleep time);

QuorumCluster->skip_all_without_namespaces;

my $tables = $ENV{MOVE_TABLES} || 1000;
my $move = ServerWithStandby->new(megabytes => $ENV{MOVE_MB} || 10240, tables => $tables, migration_pause => 2,
	clone_directory => $ENV{MOVE_CLONE_DIRECTORY});
my ($n1, $n2) = $move->{cluster}->nodes;
my $size = $n1->sql(q{SELECT pg_size_pretty(pg_database_size('app'))});
my @steps;

# A step's writes include those until the next migration has committed, so that late effects count.
sub step
{
	my ($name, $code) = @_;
	my $step = { name => $name, began => time() };
	$code->();
	$step->{seconds} = time() - $step->{began};
	$move->wait_for_clients;
	$step->{until} = time();
	push @steps, $step;
	return $step;
}

system('sync', '--file-system', $n1->basedir);
step('before the move', sub { sleep(10) });
step('quorumctl init', sub { $move->follow_manual('n1') });
my $backup = step('pg_basebackup, for comparison', sub { $move->base_backup($n2, $n2->basedir . '/backup') });
remove_tree($n2->basedir . '/backup');
system('sync', '--file-system', $n2->basedir);
my $clone = step('quorumctl join, new machine', sub { $move->follow_manual('n2') });
my $standby = step('quorumctl join, standby', sub { $move->follow_manual('n3') });
step('after the move', sub { sleep(10) });
$move->assert_moved;

my ($restarted, $others) = $move->writes_by_restart;
foreach my $step (@steps)
{
	my @writes = grep { $_->{ended} >= $step->{began} && $_->{ended} <= $step->{until} } @$others;
	$step->{writes} = @writes;
	$step->{longest} = max(map { $_->{waited} } @writes);
}
my $longest = max(map { $_->{longest} } grep { $_ != $backup } @steps[ 1 .. $#steps ]);
my $join_target = 1.3 * $backup->{seconds} + 10;

diag(join("\n",
	"$size in $tables tables, " . $move->{migrations}->acknowledged . ' migrations',
	'| step | duration | writes | longest wait of a write |',
	'|---|---|---|---|',
	(map { sprintf('| %s | %.1f s | %d | %.3f s |', @$_{qw(name seconds writes longest)}) } @steps),
	sprintf('The restart, which is not in the table, delayed a write by %.1f s.', $restarted->[0]{waited}),
	sprintf('Longest wait otherwise: %.3f s (target: under 1 s).', $longest),
	sprintf('Join: %.1f s, %.2f times pg_basebackup (target: at most %.1f s).',
		$clone->{seconds}, $clone->{seconds} / $backup->{seconds}, $join_target)));
cmp_ok($longest, '<', 1, 'apart from the restart, no write waits for a second');
cmp_ok($_->{seconds}, '<=', $join_target, "$_->{name}: at most 1.3 times pg_basebackup, plus 10 s") foreach $clone, $standby;
done_testing();
