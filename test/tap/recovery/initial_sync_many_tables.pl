# Tier: long
# A database with more tables than one transaction can lock is adopted, and joined by a logical copy,
# with the default size of the lock table.  The new node is killed on the way, a migration runs meanwhile, and the
# second attempt has no free worker slot.  TABLES sets their number.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $count = $ENV{TABLES} || 5000;
my $conf = "quorum.election_timeout = '10s'\nmax_connections = 100\nmax_locks_per_transaction = 64\nfsync = off\n";
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 1, conf => $conf);
my $donor = $cluster->wait_for_leader;
my $new = $cluster->add_instance('new', conf => $conf);
$new->{outside} = 1;

for (my $first = 1; $first <= $count; $first += 100)
{
	$donor->sql(join(';', map { "CREATE TABLE t$_ (id serial PRIMARY KEY, v text); INSERT INTO t$_ (v) VALUES ($_)" }
		grep { $_ <= $count } $first .. $first + 99), timeout => 600);
}
$donor->sql('CALL quorum.adopt_database()', timeout => 600);

# Any error but the one that the test provokes would be retried without end.
sub wait_for_progress
{
	my ($condition) = @_;
	my $started = time();
	QuorumCluster::wait_until($condition, sub {
		my ($is_met, $attempts) = split /\|/, $new->sql("SELECT $condition, failed_attempts FROM quorum.snapshot_progress");
		die 'an attempt failed: ' . $new->sql('SELECT last_error FROM quorum.status') if ($attempts // 0) > 0;
		return ($is_met // '') eq 't';
	}, 1200);
	note("$condition after " . (time() - $started) . ' s');
	return;
}

my $joiner = $new->session(timeout => 3600);
$joiner->query_until(qr/started/, "\\echo started\nSELECT quorum.join_cluster('new', '" . $new->peer_conninfo . "', via => '"
	  . $donor->peer_conninfo(user => 'quorum_operator') . "', as_voter => false);\n");
wait_for_progress("phase IN ('copying rows', 'building indexes')");
wait_for_progress("tables_done > $count / 2");
$new->kill9(all => 1);
eval { $joiner->quit };

$donor->sql("ALTER TABLE t1 ADD COLUMN w int DEFAULT 1; UPDATE t2 SET v = 'changed'; UPDATE t$count SET v = 'changed'", timeout => 120);
$new->append_conf('postgresql.conf', 'max_worker_processes = 6');
$new->start;
wait_for_progress("phase IN ('copying rows', 'building indexes')");
wait_for_progress("phase = 'done'");
cmp_ok($new->sql('SELECT rows_kept FROM quorum.snapshot_progress'), '>', $count / 4, 'the finished tables were kept');

delete $new->{outside};
$donor->sql("INSERT INTO t3 (v) VALUES ('later')", timeout => 120);
$cluster->assert_same_digest("t$_") foreach 1, 2, 3, $count;
my $rows = 0;
for (my $first = 1; $first <= $count; $first += 500)
{
	$rows += $new->sql('SELECT count(*) FROM (' . join(' UNION ALL ', map { "SELECT FROM t$_" }
		grep { $_ <= $count } $first .. $first + 499) . ') AS rows', timeout => 120);
}
is($rows, $count + 1, 'all tables have their rows');
is($new->sql("SELECT count(DISTINCT starelid) FROM pg_statistic JOIN pg_class ON oid = starelid WHERE relname ~ '^t[0-9]+\$'"),
	$count, 'and are analyzed');

$cluster->cleanup;
done_testing();
