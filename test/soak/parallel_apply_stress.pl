# Stress test of parallel apply.  Every batch of one replica is a round, while its workers are
# killed.  Every snapshot there and on its physical standby must be a prefix of the log, and in the
# end all tables and indexes must be right.  The other replica has a logical slot.
#
# To add a major version, raise the limit below and in VERSION_IS_TESTED, and run this and
# test/tap/tables/parallel_apply_page_locks.pl with assertions.
# SEED=n repeats a run's choices; SOAK_SECONDS=n makes it longer.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);

QuorumCluster::server_version() <= 18 or plan(skip_all => 'parallel apply is off on this version');

my $seed = $ENV{SEED} || 1 + int(rand(1_000_000_000));
my $seconds = int(($ENV{SOAK_SECONDS} || 120) / 3) || 1;
diag("SEED=$seed");
srand($seed);

my $cluster = QuorumCluster->new(nodes => 3, conf => q{
	fsync = off
	deadlock_timeout = '50ms'
	max_worker_processes = 16
	max_parallel_workers_per_gather = 0
	max_replication_slots = 4
	wal_keep_size = 2GB
	hot_standby_feedback = on
	autovacuum_naptime = 2s
	gin_pending_list_limit = 64kB
	quorum.election_timeout = '10s'
	quorum.commit_timeout = '120s'
	quorum.check_interval = 0
	quorum.log_level = log
	quorum.min_parallel_apply_backlog = 0});
my $leader = $cluster->wait_for_leader;
my ($replica, $decoder) = $cluster->followers;
$leader->append_conf('postgresql.conf', 'quorum.apply_workers = 0');
$leader->reload;
$decoder->append_conf('postgresql.conf', 'wal_level = logical');
$decoder->restart;
$cluster->wait_for_leader;

$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 120);
$leader->sql('SELECT quorum.replicate_database()', timeout => 300);
$leader->sql(q{
	CREATE EXTENSION amcheck;
	CREATE TYPE mood AS ENUM ('good', 'bad');
	CREATE FUNCTION twice(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN 2 * $1; END';
	CREATE TABLE counter (id int PRIMARY KEY, n int);
	CREATE TABLE account (id int PRIMARY KEY, balance int) WITH (fillfactor = 90);
	CREATE TABLE history (n int PRIMARY KEY, account int REFERENCES account, serial bigserial);
	CREATE TABLE seat (id text PRIMARY KEY, holder int UNIQUE, mood mood, moves int);
	CREATE UNIQUE INDEX ON seat ((holder + 1)) WHERE holder % 2 = 0;
	CREATE TABLE renamed (id int PRIMARY KEY, slot int UNIQUE);
	CREATE TABLE scaled (id numeric PRIMARY KEY, v int);
	CREATE TABLE keyless (slot int, v int);
	CREATE TABLE document (id int PRIMARY KEY, reads int, body text);
	ALTER TABLE document ALTER body SET STORAGE EXTERNAL;
	CREATE TABLE tagged (id int PRIMARY KEY, tags int[]);
	CREATE INDEX ON tagged USING gin (tags);
	CREATE TABLE shape (id int PRIMARY KEY, h int, g point, s point, b int);
	CREATE INDEX ON shape USING hash (h);
	CREATE INDEX ON shape USING gist (g);
	CREATE INDEX ON shape USING spgist (s);
	CREATE INDEX ON shape USING brin (b) WITH (pages_per_range = 1, autosummarize = on);
	CREATE TABLE booking (id int PRIMARY KEY, during int4range, EXCLUDE USING gist (during WITH &&));
	CREATE TABLE computed (id int PRIMARY KEY, v int);
	CREATE INDEX ON computed (twice(v));
	CREATE TABLE wide (id int PRIMARY KEY, v int) PARTITION BY HASH (id);
	CREATE TABLE wide0 PARTITION OF wide FOR VALUES WITH (MODULUS 2, REMAINDER 0);
	CREATE TABLE wide1 PARTITION OF wide FOR VALUES WITH (MODULUS 2, REMAINDER 1);
	CREATE TABLE scratch (id bigserial PRIMARY KEY, v int);
	CREATE TABLE ticket (id numeric PRIMARY KEY, code int UNIQUE, body text);
	ALTER TABLE ticket ALTER body SET STORAGE EXTERNAL;
	INSERT INTO counter VALUES (1, 0);
	INSERT INTO account SELECT i, 0 FROM generate_series(1, 200) i;
	INSERT INTO seat SELECT i, i, 'good', 0 FROM generate_series(1, 200) i;
	INSERT INTO renamed SELECT i, i FROM generate_series(1, 200) i;
	INSERT INTO keyless SELECT i % 200 + 1, 0 FROM generate_series(1, 400) i;
	INSERT INTO booking SELECT i, int4range(i, i + 1) FROM generate_series(1, 200) i;
	INSERT INTO computed SELECT i, 0 FROM generate_series(1, 200) i;
	INSERT INTO wide SELECT i, 0 FROM generate_series(1, 3000) i;
	SELECT lo_create(4711);

	CREATE FUNCTION step(kind int, x int, y int) RETURNS void LANGUAGE plpgsql AS $$
	DECLARE
		mine int;
		other int;
	BEGIN
		CASE WHEN kind < 250 THEN
			UPDATE counter SET n = n + 1 RETURNING n INTO mine;
			UPDATE account SET balance = balance - mine WHERE id = x;
			UPDATE account SET balance = balance + mine WHERE id = y;
			INSERT INTO history VALUES (mine, x);
		WHEN kind < 450 THEN
			SELECT holder INTO mine FROM seat WHERE id = x::text FOR UPDATE;
			SELECT holder INTO other FROM seat WHERE id = y::text FOR UPDATE;
			UPDATE seat SET holder = NULL, mood = 'bad' WHERE id = x::text;
			UPDATE seat SET holder = mine WHERE id = y::text;
			UPDATE seat SET holder = other WHERE id = x::text;
			UPDATE seat SET moves = moves + 1 WHERE id = x::text;
		WHEN kind < 480 THEN
			UPDATE renamed SET id = -id WHERE slot IN (x, y);
		WHEN kind < 520 THEN
			DELETE FROM scaled WHERE id = x % 20;
			INSERT INTO scaled VALUES (round(x % 20, y % 4), y) ON CONFLICT DO NOTHING;
		WHEN kind < 560 THEN
			UPDATE keyless SET v = v + 1 WHERE slot = x;
		WHEN kind < 630 THEN
			INSERT INTO document VALUES (x % 30, 0, repeat(md5(y::text), 100 + y))
				ON CONFLICT (id) DO UPDATE SET body = excluded.body;
			UPDATE document SET reads = reads + 1 WHERE id = y % 30;
			DELETE FROM document WHERE id = (x + y) % 90;
		WHEN kind < 700 THEN
			INSERT INTO tagged SELECT i, ARRAY(SELECT generate_series(y, y + 40)) FROM generate_series(x, x + 5) i
				ON CONFLICT (id) DO UPDATE SET tags = excluded.tags;
		WHEN kind < 880 THEN
			INSERT INTO shape SELECT x * 100 + i, y + i, point(y + i, x), point(y + i, x), y + i
				FROM generate_series(y % 60, y % 60 + 30) i
				ON CONFLICT (id) DO UPDATE SET (h, g, s, b) = (excluded.h, excluded.g, excluded.s, excluded.b);
			DELETE FROM shape WHERE id BETWEEN y * 100 AND y * 100 + 5;
		WHEN kind < 910 THEN
			DELETE FROM booking WHERE id = x RETURNING lower(during) INTO mine;
			SELECT lower(during) INTO other FROM booking WHERE id = y FOR UPDATE;
			UPDATE booking SET during = int4range(mine, mine + 1) WHERE id = y AND mine + other IS NOT NULL;
			INSERT INTO booking SELECT x, int4range(coalesce(other, mine), coalesce(other, mine) + 1) WHERE mine IS NOT NULL;
		WHEN kind < 930 THEN
			UPDATE computed SET v = y WHERE id = x;
		WHEN kind < 950 THEN
			UPDATE computed SET v = y WHERE id = 1;    -- large objects have no locks of their own
			PERFORM lo_put(4711, x, y::text::bytea);
		WHEN kind < 960 THEN
			UPDATE computed SET v = y WHERE id = 2;
			DELETE FROM ticket;
			INSERT INTO ticket SELECT i, (i + x) % 50, repeat('x', 60 * i) FROM generate_series(1, 50) i;
		WHEN kind < 985 THEN
			-- The largest give each lane a run that is long enough to be stored together.
			INSERT INTO scratch (v) SELECT generate_series(1, CASE WHEN x <= 20 THEN 5000 ELSE 5 * x END);
		WHEN kind < 992 THEN
			UPDATE wide SET v = v + 1;
		WHEN kind < 995 THEN
			UPDATE computed SET v = y WHERE id = x;
			NOTIFY changes;
		ELSE
			INSERT INTO scratch (v) VALUES (x), (y);
			TRUNCATE scratch;
			INSERT INTO scratch (v) VALUES (x), (y);
		END CASE;
	END$$}, timeout => 300);
my @tables = qw(counter account history seat renamed scaled keyless document tagged shape booking computed wide scratch ticket);

# Transfers are numbered in commit order.  Whatever is missing or comes early breaks one of these.
my $is_prefix = q{SELECT
	(SELECT n FROM counter) = ALL (SELECT unnest(ARRAY[count(*), coalesce(max(n), 0)]) FROM history),
	(SELECT sum(balance) = 0 AND count(*) = 200 FROM account),
	(SELECT count(DISTINCT holder) = 200 AND count(*) = 200 FROM seat),
	(SELECT count(*) = 200 FROM renamed),
	(SELECT count(DISTINCT v) = 1 AND count(*) = 3000 FROM wide)};

$cluster->wait_applied;
$decoder->sql(q{SELECT pg_create_logical_replication_slot('changes', 'test_decoding')}, timeout => 120);
$replica->append_conf('postgresql.conf', 'quorum.read_consistency = local');
$replica->reload;
$replica->backup('base');
my $standby = QuorumNode->new('standby');
$standby->init_from_backup($replica, 'base', has_streaming => 1);
$standby->start;

sub start_clients
{
	my ($node, $clients, $kinds) = @_;
	my $script = $node->basedir . "/steps$seed.sql";
	append_to_file($script, "\\set kind random(0, $kinds)\n\\set x random(1, 200)\n\\set y random(1, 200)\n"
		  . "SELECT step(:kind, :x, :y);\n");
	return IPC::Run::start([ 'pgbench', '-n', '-c', $clients, '-T', $seconds, '--max-tries', 3, '--random-seed', $seed++,
			'-f', $script, $node->connstr('postgres') ], '<', '/dev/null', '>>', "$PostgreSQL::Test::Utils::log_path/clients.log", '2>&1');
}

my (%reads, @wrong_reads, %faults);

sub read_both
{
	foreach my $node ($replica, $standby)
	{
		my $result = $node->query($is_prefix, timeout => 120);
		next unless $result->{ok};    # the server may be restarting
		$reads{ $node->name }++;
		push @wrong_reads, $node->name . ": $result->{rows}" if $result->{rows} ne 't|t|t|t|t';
	}
	return;
}

# A backlog makes the next round large.
sub hold_apply
{
	return unless $replica->worker_pid('apply');
	$replica->without_apply(sub { usleep(200_000 + rand(600_000)) });
	return;
}

# Returns false if no worker was running.
sub interrupt_round
{
	my ($fault) = @_;
	my $result = $replica->query(q{SELECT w.pid, a.pid FROM pg_stat_activity w, pg_stat_activity a
		WHERE w.backend_type = 'parallel worker' AND w.backend_xmin IS NOT NULL AND a.backend_type = 'quorum apply' LIMIT 1});
	my ($worker, $apply) = split(/\|/, $result->{rows} // '') or return 0;
	my ($signal, $victim) = split(' ', $fault);
	kill($signal, $victim eq 'apply' ? $apply : $worker) or return 0;
	$faults{$fault}++;
	return 1;
}

sub run_phase
{
	my ($name, $runs, $now_and_then) = @_;
	my ($end, $next) = (time() + $seconds, time() + 1);
	while (time() < $end)
	{
		read_both();
		$next = time() + 1 + rand(2) if time() >= $next && $now_and_then->();
	}
	is(scalar(grep { !$_->finish } @$runs), 0, "$name: no client gets an unexpected error");
	QuorumCluster::wait_until('the replica to answer', sub { $replica->query('SELECT 1')->{ok} }, 300);
	$cluster->wait_applied;
	return;
}

sub causes_of_failed_rounds
{
	return slurp_file($_[0]->logfile) =~ /so they are applied serially\n.*?DETAIL:  (.*)/g;
}

# ---- without faults

my $turn = 0;
my @maintenance = ('ALTER TABLE shape ADD extra int DEFAULT 1', 'CREATE INDEX CONCURRENTLY more ON shape USING gin ((ARRAY[h]))',
	'ALTER TABLE shape DROP extra', 'DROP INDEX CONCURRENTLY more');
run_phase('single-primary', [ start_clients($leader, 4, 999) ], sub {
	hold_apply();
	$leader->sql($maintenance[ $turn / 2 % @maintenance ], timeout => 300) if $turn++ % 2 == 0;
	return 1;
});
$leader->sql('DROP INDEX IF EXISTS more', timeout => 300);
is_deeply([ grep { !/canceling statement/ } causes_of_failed_rounds($replica) ], [], 'no round fails, except to wait for a lock');

# ---- workers are killed

my @faults = ('TERM worker', 'KILL worker', 'TERM apply', 'INT worker', 'TERM worker');
$turn = 0;
run_phase('killed workers', [ start_clients($leader, 4, 999) ], sub { interrupt_round($faults[ $turn % @faults ]) && ++$turn });
ok($faults{'TERM worker'} && $faults{'KILL worker'}, 'workers were killed');

# ---- local writers hold locks, also shared ones through the foreign key

$leader->sql(q{SELECT quorum.set_writes('any')}, timeout => 120);
$cluster->wait_applied;
run_phase('multi-primary', [ start_clients($leader, 3, 984), start_clients($replica, 2, 449) ], sub { hold_apply(); 1 });

# ---- the outcome

my $log = slurp_file($replica->logfile);
my $rounds = () = $log =~ /parallel workers (?:applied|prefetched)/g;
my @causes = causes_of_failed_rounds($replica);
diag(join(', ', $leader->sql('SELECT chosen_index FROM quorum.status') . ' entries', "$rounds rounds",
		scalar(() = $log =~ /parallel workers applied/g) . ' of them with writing workers', @causes . ' failed',
		(map { "$reads{$_} reads on $_" } sort keys %reads), map { "$faults{$_} times $_" } sort keys %faults));
cmp_ok($rounds, '>', 10, 'there were rounds');
is_deeply([ grep { !/canceling statement|terminating|lost connection|failed to initialize/ } @causes ], [],
	'rounds failed only because of locks and signals');
cmp_ok($reads{ $_->name } // 0, '>', 10, $_->name . ' was read') foreach $replica, $standby;
is_deeply(\@wrong_reads, [], 'every snapshot was a prefix of the log');
unlike(slurp_file($_->logfile), qr/TRAP:|PANIC:|by signal (?!9\b)|has stopped applying|WARNING:.*(?:leak|not closed)/,
	$_->name . ' logged no failure') foreach $cluster->nodes, $standby;

$cluster->assert_same_digest($_) foreach @tables;
is($replica->sql('SELECT md5(lo_get(4711))'), $leader->sql('SELECT md5(lo_get(4711))'), 'so is the large object');
$replica->wait_for_catchup($standby, 'replay', $replica->sql('SELECT pg_current_wal_lsn()'));
is_deeply([ map { $standby->digest($_) } @tables ], [ map { $replica->digest($_) } @tables ], 'the standby has the same rows');

is($replica->sql(q{SELECT count(*) FROM pg_class c, verify_heapam(c.oid, check_toast => true)
	WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace}, timeout => 300), 0, 'amcheck finds nothing in the heaps');
is($replica->query(q{SELECT bt_index_check(c.oid, true) FROM pg_class c JOIN pg_am a ON a.oid = relam
	WHERE relkind = 'i' AND amname = 'btree' AND relnamespace IN ('public'::regnamespace, 'pg_toast'::regnamespace)},
		timeout => 300)->{stderr}, '', 'nor in the B-trees');

# Each search has to find exactly the rows that hold the value.
my $box = 'box(point(i, 0), point(i, 200))';
foreach my $case (
	[ hash => 'shape', 'h = i', 'h' ], [ GiST => 'shape', "g <@ $box", 'g[0]' ], [ 'SP-GiST' => 'shape', "s <@ $box", 's[0]' ],
	[ BRIN => 'shape', 'b = i', 'b' ], [ GIN => 'tagged', 'tags @> ARRAY[i]', 'unnest(tags)' ])
{
	my ($method, $table, $condition, $value) = @$case;
	my $search = "SELECT i, unnest(ARRAY(SELECT id FROM $table WHERE $condition)) FROM generate_series(0, 300) i";
	my $digest = q{SELECT count(*), md5(string_agg(i || ' ' || id, ',' ORDER BY i, id)) FROM};
	like($replica->sql("SET enable_seqscan = off; EXPLAIN $search"), qr/Index Cond/, "$method is used");
	is($_->sql("SET enable_seqscan = off; SET jit = off; $digest ($search) r (i, id)", timeout => 300),
		$leader->sql("$digest (SELECT $value, id FROM $table) r (i, id)"), "$method agrees with the heap on " . $_->name)
	  foreach $replica, $standby;
}

like(slurp_file($decoder->logfile), qr/parallel workers prefetched/, 'workers ran beside the slot');
is($decoder->sql(q{SELECT count(*), count(*) FILTER (WHERE n <> place) FROM (
		SELECT substring(data FROM 'n\[integer\]:(\d+)')::int AS n, row_number() OVER () AS place
		FROM pg_logical_slot_get_changes('changes', NULL, NULL) WHERE data LIKE 'table public.history: INSERT%') r},
		timeout => 600),
	$leader->sql('SELECT n, 0 FROM counter'), 'the slot delivers every transfer, in commit order');

$standby->stop;
done_testing();
