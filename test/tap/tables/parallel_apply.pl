# Parallel workers apply a backlog, and whatever goes wrong in them is redone serially.
# test/soak/parallel_apply_stress.pl adds concurrent readers, more index types and killed workers.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

QuorumCluster::server_version() <= 18 or plan(skip_all => 'parallel apply is off on this version');

my $cluster = QuorumCluster->new(nodes => 3, conf => q{
	quorum.election_timeout = '10s'
	quorum.check_interval = 0
	quorum.log_level = log
	quorum.min_parallel_apply_backlog = 0
	max_connections = 20
	max_locks_per_transaction = 32
	max_worker_processes = 16});
my $leader = $cluster->wait_for_leader;
my ($replica, $other) = $cluster->followers;
my $worked = qr/parallel workers applied/;
my $failed = qr/parallel apply of log indexes \d+ to \d+ failed/;

$other->append_conf('postgresql.conf', 'wal_level = logical');
$other->restart;
$cluster->wait_for_leader;
$leader->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, u int UNIQUE, v int, body text);
	CREATE INDEX t_v ON t (v);
	ALTER TABLE t ALTER body SET STORAGE EXTERNAL;
	CREATE TABLE padded (id bpchar PRIMARY KEY, v int);
	CREATE TABLE keyless (v int);
	CREATE TABLE loaded (id int PRIMARY KEY, u int UNIQUE);
	CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY HASH (id);
	DO $$BEGIN FOR i IN 0..59 LOOP
		EXECUTE format('CREATE TABLE part%s PARTITION OF parts FOR VALUES WITH (MODULUS 60, REMAINDER %s)', i, i);
	END LOOP; END$$;
	INSERT INTO t SELECT i, i, i FROM generate_series(1, 200) i;
	INSERT INTO loaded SELECT -i, i FROM generate_series(1, 2000) i;
	SELECT quorum.replicate_database()}, timeout => 120);

# Returns what the replica logs from before the code until it has applied all of it.
sub log_of
{
	my ($code) = @_;
	$cluster->wait_applied;
	my $offset = -s $replica->logfile;
	$code->();
	$cluster->wait_applied;
	return slurp_file($replica->logfile, $offset);
}

sub in_one_round
{
	my ($statements, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $log = log_of(sub { $replica->without_apply(sub { $leader->sql($statements) }) });
	ok($log =~ $worked && $log !~ $failed, "$name: the workers succeed") or diag($log);
	return;
}

in_one_round(q{
	UPDATE t SET u = -u; UPDATE t SET u = 201 + u;
	UPDATE t SET body = repeat(id::text, 3000) WHERE id <= 10;
	UPDATE t SET body = body || 'x' WHERE id <= 5; UPDATE t SET v = v + 1000;
	DELETE FROM t WHERE id % 7 = 0; INSERT INTO t SELECT i, 1000 + i, i FROM generate_series(7, 200, 7) i},
	'unique values move between rows, and rows change repeatedly');
in_one_round(q{
	UPDATE t SET id = id + 1000; UPDATE t SET id = id - 1000, v = id;
	INSERT INTO padded SELECT i || ' ', 0 FROM generate_series(1, 100) i; DELETE FROM padded;
	INSERT INTO padded SELECT i, 1 FROM generate_series(1, 100) i;
	INSERT INTO keyless SELECT i % 10 FROM generate_series(1, 100) i;
	UPDATE keyless SET v = v + 1; DELETE FROM keyless WHERE v < 5},
	'keys change, are equal with other bytes, or are missing');
in_one_round(
	join('', 'DELETE FROM loaded;',
		map { "INSERT INTO loaded SELECT i, i FROM generate_series($_, 8000, 4) i;" } 1 .. 4),
	'runs of inserted rows take over unique values');
unlike(log_of(sub { $leader->sql('INSERT INTO parts SELECT generate_series(1, 1000)') }), qr/$worked|$failed/,
	'workers are not used if their locks would crowd the lock table');
$cluster->assert_same_digest($_) foreach qw(t padded keyless loaded parts);

my $other_log = slurp_file($other->logfile);
ok($other_log =~ /parallel workers prefetched/ && $other_log !~ /parallel workers applied/,
	'with wal_level = logical, workers only prefetch');

$leader->sql('BEGIN; INSERT INTO keyless VALUES (1); TRUNCATE keyless; INSERT INTO keyless VALUES (2); COMMIT');
$cluster->wait_applied;
is($replica->sql('SELECT * FROM keyless'), 2, 'TRUNCATE does not pass the rows before it');

# ---- a local transaction holds a row

my $session = WaitingSession->new($replica);
my $log = log_of(sub {
	$session->run('BEGIN; SELECT FROM t WHERE id = 1 FOR UPDATE');
	$leader->sql('UPDATE t SET v = id');
});
like($log, $failed, 'a worker does not wait for a local transaction');
$session->send('COMMIT');
is($session->outcome, '40001', 'the transaction is aborted as by serial apply');
$session->finish;
$cluster->assert_same_digest('t');

# ---- a true duplicate

sub set_unique
{
	my ($is_unique) = @_;
	$replica->sql("SET quorum.ddl = local; UPDATE pg_index SET indisunique = $is_unique WHERE indexrelid = 't_v'::regclass");
	return;
}

set_unique('true');
$leader->sql('UPDATE t SET v = least(id, 199)');
QuorumCluster::wait_until('apply to stop', sub { slurp_file($replica->logfile) =~ /has stopped applying the log/ });
like($replica->status('last_error'), qr/table public\.t: .*"t_v"/, 'a true duplicate stops apply');
is($replica->sql('SET quorum.read_consistency = local; SELECT count(DISTINCT v) FROM t'), 200, 'and is not committed');
set_unique('false');
$replica->reload;
QuorumCluster::wait_until('apply to resume', sub { slurp_file($replica->logfile) =~ /has resumed applying the log/ });
$cluster->assert_same_digest('t', 'apply resumes when the cause is gone');

done_testing();
