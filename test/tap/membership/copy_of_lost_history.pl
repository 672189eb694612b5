# A sole voter that is rolled back by a disk snapshot reuses log indexes.  Copies from the history
# that it has lost cannot join; copies from before the snapshot can, across restarts and crashes.
use strict;
use warnings;
use File::Path 'rmtree';
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PhysicalCopies;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 1, conf => "quorum.commit_timeout = 120s\nfsync = off\n");
my $source = $cluster->wait_for_leader;
$source->sql(q{CREATE TABLE events (what text); INSERT INTO events VALUES ('first')});
$source->sql(q{SELECT quorum.replicate_database(); SELECT quorum.hold_log('older')}, timeout => 60);
cmp_ok($source->sql('SELECT applied_index FROM quorum.position'), '>', 0, 'with a hold, even a new cluster has a position to copy');
$source->sql(q{SELECT quorum.release_log('older')}, timeout => 60);

sub note_event { my ($what) = @_; $cluster->write_until_ok("INSERT INTO events VALUES ('$what')"); return; }

my $older = copy_of($cluster, $source, 'older');
note_event('kept');

# The snapshot is taken while the server runs.
my $snapshot = $source->basedir . '/snapshot';
$source->sql('CHECKPOINT');
$source->sigstop;
system_or_bail('cp', '-a', $source->data_dir, $snapshot);
$source->sigcont;
unlink("$snapshot/postmaster.pid") or die "postmaster.pid: $!";

note_event('lost');
my $same_start = copy_of($cluster, $source, 'same_start');
$source->restart;
note_event('lost after a restart');
my $later_start = copy_of($cluster, $source, 'later_start');

$source->stop('immediate');
rmtree($source->data_dir);
rename($snapshot, $source->data_dir) or die "$snapshot: $!";
$source->start;
note_event('instead') foreach 1 .. 10;
my $newer = copy_of($cluster, $source, 'newer');
$source->kill9(all => 1);
$source->start;
note_event('last');

foreach my $copy ($same_start, $later_start)
{
	$copy->start;
	like(try_join($copy, $source, ', as_voter => false')->{stderr},
		qr/ERROR:\s+55000.*transactions that its source no longer has/, 'copy ' . $copy->name . ' is refused');
	$copy->stop('immediate');
}
is($source->sql('SELECT count(*) FROM quorum.nodes'), 1, 'before they are members');

foreach my $copy ($older, $newer)
{
	$copy->start;
	my $result = try_join($copy, $source, ', as_voter => false');
	ok($result->{ok} && !compared_rows($copy), 'copy ' . $copy->name . ' joins from the log') or diag($result->{stderr});
}
$cluster->assert_same_digest('events');

$cluster->cleanup;
done_testing();
