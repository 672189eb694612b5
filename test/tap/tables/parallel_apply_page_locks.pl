# Tier: long
# Stress test of parallel apply into GIN and HNSW indexes, whose workers leave their lock group.
# Every batch of the follower is a round.  Meanwhile it vacuums, merges pending lists, queues for table
# locks, reads the lock table, and loses workers.  Run it with assertions too; SOAK_SECONDS=n makes it longer.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);

QuorumCluster::server_version() <= 18 or plan(skip_all => 'parallel apply is off on this version');

my $seconds = $ENV{SOAK_SECONDS} || 30;
my $cluster = QuorumCluster->new(nodes => 2, setup => 'server', conf => q{
	fsync = off
	autovacuum = off
	deadlock_timeout = '10ms'
	max_worker_processes = 24
	max_parallel_workers_per_gather = 0
	max_parallel_maintenance_workers = 0
	gin_pending_list_limit = 64kB
	quorum.election_timeout = '20s'
	quorum.commit_timeout = '120s'
	quorum.check_interval = 0
	quorum.log_level = log
	quorum.min_parallel_apply_backlog = 0});
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $has_vector = $leader->sql(q{SELECT count(*) FROM pg_available_extensions WHERE name = 'vector'});
diag('pgvector is not installed, so HNSW and IVFFlat are not tested') unless $has_vector;

sub as_owner { my ($sql) = @_; return $leader->sql("SET ROLE tenant; $sql", timeout => 300); }

$leader->sql('CREATE ROLE tenant; GRANT CREATE ON SCHEMA public TO tenant; CREATE EXTENSION pg_trgm', timeout => 120);
as_owner(q{
	CREATE TABLE doc (id int PRIMARY KEY, tags int[], body text);
	CREATE INDEX doc_tags ON doc USING gin (tags);
	CREATE INDEX ON doc USING gin (to_tsvector('simple', body)) WITH (fastupdate = off);
	CREATE INDEX ON doc USING gin (body gin_trgm_ops);
	CREATE TABLE name (id int PRIMARY KEY, body text);
	CREATE INDEX ON name USING gist (body gist_trgm_ops)});
if ($has_vector)
{
	$leader->sql('CREATE EXTENSION vector', timeout => 120);
	as_owner(q{
		CREATE FUNCTION any_vector() RETURNS vector VOLATILE RETURN ARRAY[random(), random(), random(), random()]::vector;
		CREATE TABLE point (id int PRIMARY KEY, v vector(4));
		CREATE INDEX ON point USING hnsw (v vector_l2_ops);
		CREATE TABLE listed (id int PRIMARY KEY, v vector(4));
		INSERT INTO listed SELECT i, any_vector() FROM generate_series(1, 100) i;
		CREATE INDEX ON listed USING ivfflat (v vector_l2_ops) WITH (lists = 4);
		CREATE TABLE tiny (id int PRIMARY KEY, v vector(4)) PARTITION BY RANGE (id);
		CREATE INDEX ON tiny USING hnsw (v vector_l2_ops);}
		  . join('', map { "CREATE TABLE tiny$_ PARTITION OF tiny FOR VALUES FROM (${_}00) TO (${_}99);" } 1 .. 20));
}

sub log_of
{
	my ($sql) = @_;
	$cluster->wait_applied;
	my $offset = -s $follower->logfile;
	as_owner($sql);
	$cluster->wait_applied;
	return slurp_file($follower->logfile, $offset);
}

# ---- which tables the workers share

my $worked = qr/parallel workers applied/;
my $rows = 'FROM generate_series(1, 100) i';
like(log_of("INSERT INTO doc SELECT i, ARRAY[i], 'w' || i $rows"), $worked, 'several workers insert into GIN indexes');
like(log_of("INSERT INTO name SELECT i, 'w' || i $rows"), $worked, 'and use the GiST operator class of pg_trgm');
like(log_of("INSERT INTO point SELECT i, any_vector() $rows"), $worked, 'and insert into HNSW') if $has_vector;

$leader->sql(q{CREATE TYPE span AS RANGE (subtype = float8); ALTER EXTENSION pg_trgm ADD TYPE span}, timeout => 120);
as_owner('CREATE TABLE spans (id int PRIMARY KEY, s span)');
unlike(log_of("INSERT INTO spans SELECT i, span(i, i + 1) $rows"), $worked, 'a type is not trusted for being added to an extension');
$leader->sql('ALTER EXTENSION pg_trgm DROP TYPE span');

# ---- empty indexes

# Of two workers that both find a graph empty, one would add a row that no search reaches.  In so small
# a graph no link is ever dropped, so all rows must be found.
SKIP:
{
	skip('pgvector is not installed', 2) unless $has_vector;
	my $found = join(' + ', map { "(SELECT count(*) FROM (SELECT FROM tiny$_ ORDER BY v <-> '[0,0,0,0]' LIMIT 99) s)" } 1 .. 20);
	my $search = "SET enable_seqscan = off; SET jit = off; %s SELECT $found";
	like($leader->sql(sprintf($search, 'EXPLAIN')), qr/Index Scan using tiny1_v_idx/, 'HNSW is used');
	my @counts;
	for (my $end = time() + $seconds / 3; time() < $end || @counts < 3;)
	{
		as_owner('TRUNCATE tiny');

		# A small table is emptied row by row, which leaves the graph as it is.
		$cluster->wait_applied;
		$follower->sql('SET default_transaction_read_only = off; VACUUM FULL tiny', timeout => 300);
		log_of('INSERT INTO tiny SELECT p * 100 + i, any_vector() FROM generate_series(1, 20) p, generate_series(1, 25) i')
		  =~ $worked or next;
		push @counts, $follower->sql(sprintf($search, ''));
	}
	is_deeply([ grep { $_ != 500 } @counts ], [], 'no row is lost in ' . (20 * @counts) . ' graphs that began empty');
}

# ---- under load

sub start_clients
{
	my ($node, $name, $script) = @_;
	my $file = $node->basedir . "/$name.sql";
	append_to_file($file, $script);
	local $ENV{PGOPTIONS} = '-c default_transaction_read_only=off -c quorum.read_consistency=local';
	my $output = '';
	my $run = IPC::Run::start([ 'pgbench', '-n', '-T', $seconds, '-f', $file, $node->connstr('postgres') ],
		'<', '/dev/null', '>', \$output, '2>&1');
	return { name => $name, run => $run, output => \$output };
}

# Now and then all rows go, so that VACUUM empties the indexes while the workers fill them again.
sub changes
{
	my ($table, $columns, $values) = @_;
	return "INSERT INTO $table SELECT i, $values FROM generate_series(:x, :x + 150) i
			ON CONFLICT (id) DO UPDATE SET ($columns) = ROW(" . $columns =~ s/(\w+)/excluded.$1/gr . ");
		DELETE FROM $table WHERE :y < 10 OR id BETWEEN 5 * :y AND 5 * :y + 30;\n";
}

my $random = "\\set x random(1, 1000)\n\\set y random(1, 200)\n";
my @tables = ('doc', 'name', $has_vector ? qw(point listed) : ());
my $text = q{'w' || (i + :y) % 300 || ' ' || md5(i::text)};
my @clients = (
	start_clients($leader, 'texts', $random . changes('doc', 'tags, body', "ARRAY(SELECT generate_series(i % 300, i % 300 + 20)), $text")
		  . changes('name', 'body', $text)),
	$has_vector ? start_clients($leader, 'vectors', $random . join('', map { changes($_, 'v', 'any_vector()') } qw(point listed))) : (),
	start_clients($follower, 'vacuum', join('', map { "VACUUM (ANALYZE, INDEX_CLEANUP ON) $_;\n" } @tables)
		  . "SELECT gin_clean_pending_list('doc_tags');\n\\sleep 50 ms\n"),
	start_clients($follower, 'locks', q{DO $$BEGIN SET LOCAL lock_timeout = 100; LOCK doc IN SHARE MODE; RAISE lock_not_available;
		EXCEPTION WHEN lock_not_available THEN END$$;} . "\n\\sleep 1500 ms\n"));

my (%outside, %signals);
my ($end, $next_signal) = (time() + $seconds, time() + 2);
my $observer = $follower->session(timeout => 600 + $seconds);
$observer->query_safe('SET quorum.read_consistency = local');
while (time() < $end)
{
	# pg_blocking_pids() walks the lock groups, and the deadlock detector does so in the other sessions.
	my @workers = split(/\n/, $observer->query_safe(q{SELECT pid FROM pg_stat_activity, pg_sleep(0.05)
		WHERE backend_type = 'parallel worker' AND pg_blocking_pids(pid) IS NOT NULL AND leader_pid IS NULL
		AND pid IN (SELECT pid FROM pg_locks WHERE mode = 'RowExclusiveLock')}));
	$outside{$_} = 1 foreach @workers;
	next if !@workers || time() < $next_signal;
	my $signal = keys(%signals) % 2 ? 'INT' : 'TERM';
	$signals{ $workers[0] } = 1 if kill($signal, $workers[0]);
	$next_signal = time() + 4;
}
$observer->quit;
ok($_->{run}->finish, "the client \"$_->{name}\" gets no error") or diag(${ $_->{output} }) foreach @clients;
as_owner('INSERT INTO point SELECT i, any_vector() FROM generate_series(2001, 2500) i') if $has_vector;
$cluster->wait_applied;

my $log = slurp_file($follower->logfile);
my @causes = $log =~ /so they are applied serially\n.*?DETAIL:  (.*)/g;
note(scalar(() = $log =~ /$worked/g) . ' rounds, ' . @causes . ' failed, ' . keys(%signals) . ' workers signaled');
cmp_ok(scalar(keys %outside), '>', 0, 'workers have left their lock group');
is_deeply([ grep { !/canceling statement|terminating|lost connection/ } @causes ], [], 'rounds failed only because of locks and signals');
unlike($log, qr/TRAP:|PANIC:|by signal|deadlock detected|has stopped applying|is marked invalid|WARNING:.*(?:leak|not closed)/,
	'the follower logged no failure');
$cluster->assert_same_digest($_) foreach @tables;

# ---- the indexes

my $by_index = 'SET enable_seqscan = off; SET jit = off;';
foreach my $case (
	[ 'GIN', 'doc', 'tags @> ARRAY[i]' ],
	[ 'full-text GIN', 'doc', q{to_tsvector('simple', body) @@ to_tsquery('simple', 'w' || i)} ],
	[ 'trigram GIN', 'doc', q{body LIKE 'w' || i || ' %'} ],
	[ 'trigram GiST', 'name', q{body LIKE 'w' || i || ' %'} ])
{
	my ($method, $table, $condition) = @$case;
	my $search = "SELECT md5(string_agg(i || ARRAY(SELECT id FROM $table WHERE $condition ORDER BY id + 0)::text, ',' ORDER BY i))
		FROM generate_series(0, 320, 3) i";
	like($follower->sql("$by_index EXPLAIN $search"), qr/Index Cond/, "$method is used");
	is($follower->sql("$by_index $search", timeout => 300),
		$leader->sql("SET enable_indexscan = off; SET enable_bitmapscan = off; $search", timeout => 300), "$method agrees with the heap");
}

SKIP:
{
	skip('pgvector is not installed', 2) unless $has_vector;
	my $missed = q{SELECT count(*) FROM %1$s p WHERE (SELECT v <-> p.v FROM %1$s ORDER BY v <-> p.v LIMIT 1) IS DISTINCT FROM 0};
	is($follower->sql("$by_index SET ivfflat.probes = 4;" . sprintf($missed, 'listed'), timeout => 300), 0, 'IVFFlat has every row');

	# The search is approximate on any server.
	cmp_ok($follower->sql("$by_index SET hnsw.ef_search = 200;" . sprintf($missed, 'point'), timeout => 300), '<=', 5,
		'HNSW finds the rows');
}

done_testing();
