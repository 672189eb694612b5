# Tier: long
# The log is kept for an absent member: by default within a quarter of the disk, and otherwise up to the size that
# the user has set.  The leader warns at half of the limit.  Beyond the limit, the member copies the tables.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Filler;
use QuorumCluster;
use SmallDisk;
use Test::More;

plan skip_all => 'needs small file systems' unless SmallDisk::can_be_made();

my $MB = 1024 * 1024;
my $cluster = QuorumCluster->new(nodes => 3, form => 0, conf => "quorum.log_keep_size = 16MB\nfsync = off\n");
SmallDisk::mount_for($_, 400) foreach $cluster->nodes;
$cluster->form;

sub fill
{
	my ($megabytes) = @_;
	my $value = Filler::uncompressed(q{repeat(md5(random()::text), 32768)});
	$cluster->write_until_ok("UPDATE big SET v = $value") foreach 1 .. $megabytes;
	return;
}

sub set_retention
{
	my ($value) = @_;
	foreach my $node ($cluster->awake_nodes)
	{
		$node->sql("ALTER SYSTEM SET quorum.log_retention_size = $value");
		$node->reload;
	}
	return;
}

# Waits until the detail of the warning matches.  Without a warning, it is empty.
sub warns
{
	my ($pattern, $name) = @_;
	my $query = q{SELECT detail FROM quorum.problems WHERE problem = 'retention_half_used'};
	my $detail;
	QuorumCluster::wait_until($name, sub { ($detail = $cluster->wait_for_leader->sql($query)) =~ $pattern }, 60, sub { $detail });
	return like($detail, $pattern, $name);
}

sub first_held { return $cluster->wait_for_leader->sql('SELECT first_held_index FROM quorum.stats'); }

$cluster->wait_for_leader->sql(q{
	CREATE TABLE big (id int PRIMARY KEY, v text);
	ALTER TABLE big ALTER v SET STORAGE EXTERNAL;
	INSERT INTO big VALUES (1, '')});
$cluster->wait_for_leader->replicate('big');
$cluster->wait_applied;
my ($away) = $cluster->followers;
my $name = $away->name;
my $next_index = $away->status('chosen_index') + 1;
$away->stop('fast');

fill(60);
warns(qr/^node "$name" needs \d+ of at most (?:9\d|100) MB$/, 'by default, the limit is a quarter of the disk');
set_retention(q{'300MB'});
warns(qr/^$/, 'a higher limit ends the warning');
fill(100);
warns(qr/ of at most 300 MB$/, 'a limit that is set may exceed a quarter of the disk');
cmp_ok(first_held(), '<=', $next_index, 'and the log is kept up to it');

set_retention('DEFAULT');
ok(QuorumCluster::wait_until('compaction',
		sub { $cluster->wait_for_leader->sql('SELECT journal_bytes FROM quorum.stats') <= 100 * $MB }),
	'without the setting, the journal shrinks to a quarter of the disk');
cmp_ok(first_held(), '>', $next_index, 'although the absent member needs more');

# The node cannot vote before its copy ends, so there is no majority while it waits for a donor that hangs.
$away->start;
my $donor_name;
QuorumCluster::wait_until('the copy to begin', sub { $donor_name = $away->sql('SELECT donor_name FROM quorum.snapshot_progress') });
my ($donor) = grep { $_->name eq $donor_name } $cluster->nodes;
$donor->sigstop;
ok(QuorumCluster::wait_until('the copy from the other node',
		sub { $away->sql('SELECT phase FROM quorum.snapshot_progress') eq 'done' }, 55),
	'a donor that hangs is abandoned before the timeout of a query');
$cluster->write_until_ok(q{UPDATE big SET v = 'without the donor'});
$donor->sigcont;
$cluster->assert_same_digest('big', 'the member returns by a copy');
warns(qr/^$/, 'its return ends the warning');
done_testing();
