# Tier: long
# What runs in the background, and what reports, serves every database of a replicated instance.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use Test::More;

my $cluster = Instance->new(conf => "autovacuum = off\nquorum.election_timeout = '3s'\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $name = $follower->name;
my $locally = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

sub in { my ($node, $database, $sql) = @_; return $node->sql($sql, dbname => $database, timeout => 120); }

sub becomes
{
	my ($node, $database, $query, $expected, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $found;
	eval { QuorumCluster::wait_until($what, sub { ($found = eval { in($node, $database, $query) } // $@) =~ $expected }, 45) };
	return like($found, $expected, $what);
}

sub problem_becomes
{
	my ($problem, $expected, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return becomes($leader, 'b', "SELECT detail FROM quorum.problems WHERE problem = '$problem' AND node_name = '$name'",
		$expected, $what);
}

sub verify
{
	my ($database, $table) = @_;
	becomes($leader, 'postgres', 'SELECT voters_reachable FROM quorum.status', qr/^3$/, 'all nodes are reachable');
	return in($leader, $database, "SELECT count(*) FILTER (WHERE outcome = 'checked'), string_agg(node_name, ',')
		FILTER (WHERE NOT matches) FROM quorum.verify('$table', '60s')");
}

# Replaces a text in a table's file on the follower, which is stopped meanwhile.
sub damage
{
	my ($database, $table, $from, $to) = @_;
	$cluster->wait_applied;
	$follower->damage_table($table, { $from => $to }, dbname => $database);
	$follower->start;
	return;
}

# ---- views
my $states = q{SELECT string_agg(database || ' ' || state, ', ' ORDER BY database) FROM quorum.databases};
is($leader->sql($states), 'postgres replicated, template0 local, template1 local', 'at first one database is replicated');
$leader->sql('SELECT quorum.replicate_instance()', timeout => 120);
$leader->sql('CREATE DATABASE a', timeout => 120);
in($leader, 'a', q{CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'sound value');
	CREATE TABLE big (id int PRIMARY KEY, n int, pad text);
	INSERT INTO big SELECT i, i, repeat('x', 900) FROM generate_series(1, 12000) AS i});

# The copy has the same OIDs and table IDs, so anything that is not kept apart gets mixed up.
$leader->sql('CREATE DATABASE b TEMPLATE a', timeout => 120);
$leader->sql("$locally CREATE DATABASE mine", timeout => 120);
is(in($leader, 'a', $states), 'a replicated, b replicated, mine local, postgres replicated, template0 local, template1 replicated',
	'quorum.databases shows the state of each database');
is(in($leader, 'a', q{SELECT object FROM quorum.unreplicated_objects WHERE kind = 'database'}), 'mine',
	'only the local one would be left behind');
is(in($leader, 'a', q{SELECT role, (SELECT count(*) FROM quorum.nodes), (SELECT count(*) FROM quorum.progress),
	(SELECT count(*) FROM quorum.stats), (SELECT count(*) FROM quorum.peers) FROM quorum.status}), 'leader|3|0|1|2',
	'the views work in another database');

# ---- ANALYZE
in($leader, 'b', 'ANALYZE t');
my $analyzed = q{SELECT count(*) FROM pg_stats WHERE tablename = 't'};
becomes($follower, 'b', $analyzed, qr/^2$/, 'a follower repeats ANALYZE');
is(in($follower, 'a', $analyzed), '0', 'in that database only');

# ---- the index builder; a function keeps it busy on the follower until the test lets it go
my $slow = q{CREATE FUNCTION slow(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
	IF $1 = 1 THEN
		WHILE pg_stat_file('hold', true) IS DISTINCT FROM NULL LOOP PERFORM pg_sleep(0.1); END LOOP;
	END IF;
	RETURN $1; END$$};
in($leader, 'a', $slow);
my $hold = $follower->data_dir . '/hold';
PostgreSQL::Test::Utils::append_to_file($hold, '');
in($leader, 'a', 'CREATE INDEX CONCURRENTLY big_n ON big (slow(n))');
becomes($follower, 'b', 'SELECT command, database, table_name FROM quorum.progress', qr/^index build\|a\|$/,
	'quorum.progress names the database of a build');
is(in($follower, 'a', 'SELECT table_name FROM quorum.progress'), 'big', 'and in that database the table');
problem_becomes('index_missing', qr/^database "a": public.big_n$/, 'the missing index is a problem of the node');
my $builder = $follower->sql('SELECT pid FROM quorum.progress');
$follower->sql("SELECT pg_terminate_backend($builder)");
becomes($follower, 'b', "SELECT database FROM quorum.progress WHERE pid <> $builder", qr/^a$/, 'a builder that was ended returns');
in($leader, 'b', 'CREATE INDEX CONCURRENTLY big_n ON big (n)');
$cluster->wait_applied;
$follower->stop('immediate');
unlink($hold) or die "$hold: $!";
$follower->start;
my $indexes = q{SELECT string_agg(indexrelid::regclass || ' ' || indisvalid, ', ' ORDER BY indexrelid::regclass::text)
	FROM pg_index WHERE indrelid = 'big'::regclass};
becomes($follower, $_, $indexes, qr/^big_n true, big_pkey true$/, "the index of $_ is built after a crash") foreach 'a', 'b';

my $file = q{SELECT pg_relation_filenode('big_n')};
my %before = map { $_ => in($follower, $_, $file) } 'a', 'b';
in($leader, 'b', 'REINDEX INDEX CONCURRENTLY big_n');
becomes($follower, 'b', "$file <> $before{b}", qr/^t$/, 'a follower repeats REINDEX');
is(in($follower, 'a', $file), $before{a}, 'in that database only');

PostgreSQL::Test::Utils::append_to_file($hold, '');
in($leader, 'a', 'REINDEX INDEX CONCURRENTLY big_n');
becomes($follower, 'b', 'SELECT database FROM quorum.progress', qr/^a$/, 'the builder is busy again');
in($leader, 'postgres', $_) foreach 'CREATE TABLE t AS SELECT 1 AS id, 2 AS v', 'ANALYZE t';
becomes($follower, 'postgres', $analyzed, qr/^2$/, 'the home database does not wait for it');

# ---- a copy of a template, whose ANALYZE is held up on the follower too
$leader->sql('CREATE DATABASE model', timeout => 120);
in($leader, 'model', $_) foreach 'CREATE TABLE t WITH (autovacuum_enabled = off) AS SELECT 1 AS id, 2 AS v',
  $slow, 'CREATE STATISTICS of_slow ON slow(id) FROM t', 'ANALYZE t';
$leader->sql('CREATE DATABASE tenant TEMPLATE model', timeout => 120);
$cluster->wait_applied;
unlink($hold) or die "$hold: $!";
becomes($follower, 'tenant', $analyzed, qr/^2$/, 'the copy of a template gets the statistics that were pending');
$leader->sql("DROP DATABASE $_", timeout => 120) foreach 'model', 'tenant';

# ---- packages
my $library = "UPDATE pg_proc SET probin = '%s' WHERE oid = 'quorum.reset_stats'::regproc; SELECT pg_reload_conf()";
in($follower, 'a', $locally . sprintf($library, '$libdir/no_such_library'));
problem_becomes('package_missing', qr/^database "a": the library of extension "pg_quorum"/, 'a missing library is found');
in($follower, 'a', $locally . sprintf($library, '$libdir/pg_quorum'));
problem_becomes('package_missing', qr/^$/, 'and its cure too');

# ---- checks, quarantine and repair
is(verify('a', 't'), '3|', 'equal copies match');
is(in($leader, 'a', 'SELECT outcome FROM quorum.verify_schema()'), "equal\nequal", 'so do the definitions');
damage($_, 't', 'sound value', 'wrong value') foreach 'a', 'b';
is(verify($_, 't'), "3|$name", "the copy that differs is found in $_") foreach 'a', 'b';
my $last_error = 'SELECT last_error FROM quorum.status';
my $both = qr/^(?=.*in database "a": table public.t)(?=.*in database "b": table public.t)/;
becomes($follower, 'postgres', $last_error, $both, 'the node reports both tables');
$follower->restart;
becomes($follower, 'postgres', $last_error, $both, 'also after a restart');
like($follower->query('TABLE t', dbname => 'a')->{stderr}, qr/is quarantined/, 'the table is not served');
becomes($follower, 'postgres', 'SELECT has_quorum FROM quorum.status', qr/^t$/, 'the follower is back');
in($follower, 'a', q{SELECT quorum.repair('t')});
is(in($follower, 'a', 'SELECT v FROM t'), 'sound value', 'repair() restores the row');
becomes($follower, 'postgres', $last_error, qr/^quarantined in database "b"[^;]*$/, 'the other database still counts');
ok(!$leader->query("SELECT quorum.transfer_leadership('$name')", timeout => 60)->{ok}, 'so the node cannot lead');
$cluster->switch_over($leader);

my $oid = $follower->sql(q{SELECT oid FROM pg_database WHERE datname = 'b'});
my $notes = sub { my @found = glob($follower->data_dir . "/pg_quorum/*/*.db$oid"); scalar(@found) };
is($notes->(), 2, 'the database has directories for ANALYZE and for its indexes');
$leader->sql('DROP DATABASE b', timeout => 120);
becomes($follower, 'postgres', $last_error, qr/^$/, 'dropping the database ends its quarantine');
ok(eval { QuorumCluster::wait_until('their removal', sub { $notes->() == 0 }, 30); 1 }, 'and removes its directories');

# ---- the automatic check
$leader->sql('CREATE DATABASE b', timeout => 120);
in($leader, $_, q{CREATE TABLE u (v text); INSERT INTO u SELECT 'sound value' FROM generate_series(1, 1000)}) foreach 'postgres', 'a', 'b';
damage('b', 'u', 'sound value', 'wrong value');
$leader->sql(q{ALTER SYSTEM SET quorum.check_interval = '10s'; SELECT pg_reload_conf()});
becomes($leader, $_, q{SELECT count(*) >= 3 FROM quorum.checks WHERE table_name = 'u' AND outcome = 'checked'}, qr/^t$/,
	"the automatic check reaches $_") foreach 'postgres', 'a', 'b';
becomes($follower, 'postgres', $last_error, qr/in database "b": table public.u/, 'and finds the damage');
$leader->sql(q{ALTER SYSTEM SET quorum.check_interval = 0; SELECT pg_reload_conf()});
becomes($follower, 'b', q{SELECT quorum.repair('u'); SELECT DISTINCT v FROM u}, qr/^sound value\z/m, 'it is repaired');

# ---- damage of the extension's own tables
my $by_hand = "$locally SET allow_system_table_mods = on;";
my $row = in($follower, 'a', q{SELECT r FROM quorum.replicated_table AS r WHERE table_name = 'u'});
in($follower, 'a', "$by_hand DELETE FROM quorum.replicated_table WHERE table_name = 'u'");
becomes($follower, 'postgres', $last_error, qr/are damaged: database "a": quorum.replicated_table lacks 1/,
	'a lost row stops the node');
in($follower, 'a', "$by_hand INSERT INTO quorum.replicated_table SELECT (\$\$$row\$\$::quorum.replicated_table).*");
becomes($follower, 'postgres', $last_error, qr/^$/, 'until it is back');

becomes($_, 'postgres', q{SELECT count(*) FROM pg_stat_activity WHERE backend_type IN ('quorum visitor', 'quorum index builder')},
	qr/^0$/, 'no process stays for these duties on ' . $_->name) foreach $cluster->nodes;
my $commits = q{SELECT xact_commit FROM pg_stat_database WHERE datname = 'template1'};
my $is_left_alone = sub { my $first = $follower->sql($commits); sleep(7); $follower->sql($commits) == $first };
ok(eval { QuorumCluster::wait_until('a pause', $is_left_alone, 30); 1 }, 'an idle database is not visited again');
$cluster->assert_same_databases;

# ---- too few worker slots: the five permanent workers, the server's launcher, and one for all the rest
$follower->sql(q{ALTER SYSTEM SET max_worker_processes = 7});
$follower->restart;
in($leader, $_, q{INSERT INTO u VALUES ('more')}) foreach 'a', 'b';
problem_becomes('too_few_workers', qr/^max_worker_processes$/, 'a shortage of slots is reported');
$follower->sql(q{ALTER SYSTEM RESET max_worker_processes});
$follower->restart;
$cluster->assert_same_databases;

done_testing();
