# No room for tables, temporary files or all of the data folder of one node: it says so, the others go on, and it goes on by itself when there is room again (P9, P10).  For
# the journal see 009_disk_full_and_torn_journal.pl.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use File::Temp qw(tempdir);
use PostgreSQL::Test::Utils;
use Filler;
use QuorumCluster;
use SmallDisk;
use Test::More;

plan(skip_all => 'a full disk needs mounts, and these root or sudo') unless SmallDisk::can_be_made();
SmallDisk::leave_mount_namespace();

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.check_interval = 0\nmin_wal_size = 32MB\nmax_wal_size = 48MB\n");
my $first = $cluster->wait_for_leader;
my ($second, $victim) = $cluster->followers;
my $disks = tempdir(CLEANUP => 1);
my $next_id = 0;

$first->sql(q{CREATE TABLE t (id int PRIMARY KEY, v text); ALTER TABLE t ALTER v SET STORAGE EXTERNAL});
$first->replicate('t');
$cluster->wait_applied;

sub write_megabytes
{
	my ($count) = @_;
	my $from = $next_id + 1;
	$next_id += $count;
	return $first->sql("INSERT INTO t SELECT i, repeat(md5(i::text), 32768) FROM generate_series($from, $next_id) AS i", timeout => 60);
}

# Writes go on while the victim has no room, which it says; and with room it has all rows, by itself.
sub goes_on
{
	my ($what, $directory) = @_;
	my $ballast = SmallDisk::fill_directory($directory);
	write_megabytes(1) foreach 1 .. 4;
	my $says_why = eval { QuorumCluster::wait_until('the node to say why', sub { ($victim->status('last_error') // '') =~ /No space left on device.*disk/s }, 20); };
	ok($says_why, "$what: quorum.status says why") or diag($victim->status('last_error') // 'no answer');
	is($second->sql('SELECT count(*) FROM t'), $next_id, "$what: the others go on");
	is($first->status('has_quorum'), 't', "$what: with a quorum");
	unlink($ballast);
	$cluster->assert_same_digest('t', "$what: with room again it catches up by itself");
	QuorumCluster::wait_until('the error to be gone', sub { ($victim->status('last_error IS NULL') // '') eq 't' });
	$first->sql('TRUNCATE t');
	$cluster->wait_applied;
	$next_id = 0;
	return;
}

# ---- tables
SmallDisk::mount("$disks/tables", 40);
foreach my $node ($cluster->is_whole_server ? $cluster->nodes : $victim)    # replicated DDL needs it everywhere
{
	my $location = $node == $victim ? "$disks/tables" : tempdir(CLEANUP => 1);
	$node->sql("SET default_transaction_read_only = off; CREATE TABLESPACE small LOCATION '$location'");
}
$cluster->writer($victim)->sql('ALTER TABLE t SET TABLESPACE small');
$cluster->wait_applied;
goes_on('tables', "$disks/tables");
$cluster->writer($victim)->sql('ALTER TABLE t SET TABLESPACE pg_default');

# ---- temporary files, of a transaction that is written there, and of one that comes from elsewhere
unless ($cluster->is_whole_server)
{
	$victim->sql('ALTER SYSTEM SET temp_tablespaces = small');
	$victim->reload;
	QuorumCluster::wait_until('the setting', sub { $victim->sql('SHOW temp_tablespaces') eq 'small' });
	my $ballast = SmallDisk::fill_directory("$disks/tables");
	my $insert = 'INSERT INTO t SELECT -i, ' . Filler::uncompressed(q{repeat('x', 1000000)}) . ' FROM generate_series(1, 4) AS i';
	my $result = $victim->query($insert, timeout => 60);
	is($result->{sqlstate}, '53100', 'temporary files: who writes there is told') or diag($result->{stderr});
	write_megabytes(4);
	is($second->sql('SELECT count(*) FROM t'), 4, 'temporary files: the others go on, and nothing of it was committed');
	unlink($ballast);
	$victim->sql($insert, timeout => 60);
	$cluster->assert_same_digest('t', 'temporary files: with room again all works');
	$victim->sql('ALTER SYSTEM RESET temp_tablespaces');
	$first->sql('TRUNCATE t');
	$cluster->wait_applied;
	$next_id = 0;
}

# ---- all of the data folder.  A server that has no room for WAL ends, as PostgreSQL does; whoever starts it again finds it as it was.
{
	my $data = $victim->data_dir;
	$victim->stop;
	SmallDisk::mount("$disks/data", 400);
	system('cp', '-a', $data, "$disks/data/pgdata") == 0 or die 'cp failed';
	rename($data, "$data.old") or die "rename: $!";
	symlink("$disks/data/pgdata", $data) or die "symlink: $!";
	$victim->start;
	$cluster->wait_applied;
	my $ballast = SmallDisk::fill_directory("$disks/data");
	write_megabytes(8) foreach 1 .. 6;
	my $noticed = eval { QuorumCluster::wait_until('the node to notice', sub { slurp_file($victim->logfile) =~ /(?:ERROR|PANIC|FATAL):.*No space left on device/ }, 30); };
	ok($noticed, 'all: the server log says why');
	is($second->sql('SELECT count(*) FROM t'), $next_id, 'all: the others go on');
	unlink($ballast);
	my $runs = eval { QuorumCluster::wait_until('an answer', sub { $victim->query('SELECT 1')->{ok} }, 5); };
	note($runs ? 'the server has gone on' : 'the server had ended, and is started');
	if (!$runs)
	{
		$victim->wait_for_remains;
		$victim->start;
	}
	$cluster->assert_same_digest('t', 'all: with room again it catches up');
}

done_testing();
