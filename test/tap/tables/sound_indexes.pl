# Tier: long
# Replicas repeat REINDEX, and keep an index until its successor is built.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader',
	conf => "quorum.election_timeout = '3s'\nautovacuum = off");
$cluster->replicate_database;
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

sub files
{
	return map { split /\|/ } split /\n/, $follower->sql(
		q{SELECT relname, relfilenode FROM pg_class WHERE relkind = 'i' AND relnamespace::regnamespace::text IN ('public', 's')});
}

# The indexes that get a new file on the follower.
sub rebuilt_by
{
	my ($sql, $node) = @_;
	$cluster->wait_for_index_builder($follower);
	my %before = files();
	($node // $leader)->sql($sql);
	$cluster->wait_for_index_builder($follower);
	my %after = files();
	return join(' ', grep { $after{$_} != $before{$_} } sort keys %after);
}

# ---- what is repeated
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY, v int); CREATE INDEX t_v ON t (v); CREATE TABLE other (id int);
	CREATE SCHEMA s; CREATE TABLE s.p (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE s.p1 PARTITION OF s.p DEFAULT; CREATE ROLE visitor});
is(rebuilt_by($_->[0]), $_->[1], $_->[0])
  foreach [ 'REINDEX INDEX t_v', 't_v' ], [ 'REINDEX TABLE CONCURRENTLY t', 't_pkey t_v' ],
  [ 'REINDEX TABLE s.p', 'p1_pkey' ], [ 'REINDEX INDEX s.p_pkey', 'p1_pkey' ], [ 'REINDEX SCHEMA s', 'p1_pkey' ],
  [ 'REINDEX DATABASE postgres', 'p1_pkey t_pkey t_v' ],
  [ 'BEGIN; REINDEX INDEX t_v; SAVEPOINT a; REINDEX INDEX t_pkey; ROLLBACK TO a; COMMIT', 't_v' ],
  [ q{SET quorum.ddl = 'local'; REINDEX TABLE t}, '' ];
my $file = q{SELECT pg_relation_filenode('t_v')};
my $before = $leader->sql($file);
is(rebuilt_by('REINDEX INDEX t_v', $follower), 't_v', 'REINDEX works on a follower');
is($leader->sql($file), $before, 'and stays there');

# ---- a report holds up the rebuild, and the node restarts
sub hold_up_builds
{
	my $report = WaitingSession->new($follower);
	$report->run('BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; TABLE other');
	return $report;
}

sub wait_for_progress
{
	my ($table) = @_;
	QuorumCluster::wait_until("the build on $table to show in quorum.progress", sub {
		$follower->sql('SELECT command, phase, table_name FROM quorum.progress') eq "index build|waiting for older transactions|$table" });
	return;
}

# An outdated collation stands for a new library.
my $version = q{SELECT collversion FROM pg_collation WHERE collname = 'words'};
$leader->sql(q{CREATE COLLATION words (provider = icu, locale = 'en', version = 'old');
	CREATE TABLE names (name text COLLATE words UNIQUE, EXCLUDE (name WITH =))});
$cluster->wait_applied;
my %before = files();
my $report = hold_up_builds();
$leader->sql('REINDEX TABLE names; ALTER COLLATION words REFRESH VERSION; INSERT INTO names VALUES (1)');
wait_for_progress('names');
is($follower->sql('TABLE names'), '1', 'apply does not wait for the rebuild');
is($follower->sql($version), 'old', 'the version of the collation does');
$follower->restart;
$cluster->switch_over($leader);
$report->finish;
$cluster->wait_for_index_builder($follower);
my %after = files();
isnt($after{$_}, $before{$_}, "$_ is rebuilt after a restart") foreach qw(names_name_key names_name_excl);
is($follower->sql($version), $leader->sql($version), 'and then the version is refreshed');

# ---- a refresh rebuilds what no REINDEX has
$leader->sql(q{CREATE COLLATION terms (provider = icu, locale = 'en', version = 'old');
	CREATE TABLE terms (id int PRIMARY KEY, a text COLLATE terms UNIQUE, b text COLLATE terms UNIQUE);
	CREATE INDEX terms_partial ON terms (id) WHERE a > 'm'});
is(rebuilt_by('REINDEX INDEX terms_a_key'), 'terms_a_key', 'one index of an outdated collation is rebuilt');
is(rebuilt_by(q{SET quorum.ddl = 'local'; REINDEX TABLE terms; RESET quorum.ddl; ALTER COLLATION terms REFRESH VERSION}),
	'terms_b_key terms_partial', 'the refresh rebuilds the others');
isnt($follower->sql($version =~ s/words/terms/r), 'old', 'and changes the version');

# ---- an index is replaced
$leader->sql(q{CREATE TABLE large (id int PRIMARY KEY, v int, x text); CREATE UNIQUE INDEX old ON large (v);
	INSERT INTO large SELECT i, i, repeat('x', 1000) FROM generate_series(1, 8000) AS i;
	CREATE FUNCTION needs_memory(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS $$BEGIN ASSERT current_setting('maintenance_work_mem') = '77MB'; RETURN $1; END$$;
	INSERT INTO t VALUES (1, 1)});
$cluster->wait_applied;
$report = hold_up_builds();
$leader->sql('CREATE INDEX CONCURRENTLY new ON large (v) INCLUDE (id); DROP INDEX CONCURRENTLY old');
$leader->sql('INSERT INTO large VALUES (0, 7); CREATE INDEX old ON other (id)');
my $plan = 'SET enable_seqscan = off; EXPLAIN SELECT * FROM large WHERE v = 7';
like($follower->sql($plan), qr/old_standin/, 'the old index serves until the new one is built');
is($follower->sql('SELECT count(*) FROM large WHERE v = 7'), '2', 'and accepts duplicates');
$report->finish;
$cluster->wait_for_index_builder($follower);
like($follower->sql($plan), qr/ new /, 'then it is dropped');

$leader->sql(q{SET maintenance_work_mem = '77MB'; CREATE INDEX CONCURRENTLY ON t (needs_memory(id));
	CREATE INDEX CONCURRENTLY ON large (needs_memory(id)); CREATE INDEX ON large (needs_memory(v))});
$cluster->wait_for_index_builder($follower);
is($follower->sql('SELECT count(*) FROM pg_index WHERE NOT indisvalid'), '0', "builds have the origin's memory");
is(rebuilt_by(q{SET maintenance_work_mem = '77MB'; REINDEX INDEX t_needs_memory_idx}), 't_needs_memory_idx',
	'and so have rebuilds');

# ---- migrations while an index stands in
sub leave_stand_in
{
	my ($table, $definition) = @_;
	$leader->sql(qq{CREATE TABLE $table (id int, c text, x text); CREATE INDEX ${table}_old ON $table ($definition);
		INSERT INTO $table SELECT i, i, repeat('x', 1000) FROM generate_series(1, 8000) AS i});
	$cluster->wait_applied;
	$report = hold_up_builds();
	$leader->sql("CREATE INDEX CONCURRENTLY ${table}_new ON $table (id); DROP INDEX CONCURRENTLY ${table}_old");
	$cluster->wait_applied;
	is($follower->sql("SELECT count(*) FROM pg_class WHERE relname ~ '^${table}_old_standin'"), '1', "$table has a stand-in");
	return;
}

my $indexes = q{SELECT indexrelid::regclass::text, indisvalid FROM pg_index WHERE indrelid = '%s'::regclass ORDER BY 1};
$leader->sql(q{CREATE TABLE indexed (id int, c text, x text) PARTITION BY RANGE (id); CREATE INDEX ON indexed (c);
	CREATE TABLE bare (LIKE indexed) PARTITION BY RANGE (id)});
foreach (
	[ 'retyped', 'lower(c)', 'ALTER TABLE retyped ALTER c TYPE int USING c::int' ],
	[ 'attached', 'c', 'ALTER TABLE indexed ATTACH PARTITION attached DEFAULT' ],
	[ 'part', 'c', 'ALTER TABLE bare ATTACH PARTITION part DEFAULT; CREATE INDEX ON bare (c)' ])
{
	my ($table, $definition, $migration) = @$_;
	leave_stand_in($table, $definition);
	$leader->sql($migration);
	$report->finish;
	$cluster->wait_for_index_builder($follower);
	is($follower->sql(sprintf($indexes, $table)), $leader->sql(sprintf($indexes, $table)), $migration);
}

# ---- the builder ends after its swap, while the table is in use
leave_stand_in('busy', 'c');
my $reader = WaitingSession->new($follower);
$reader->run('BEGIN READ ONLY; LOCK busy IN ACCESS SHARE MODE');
$report->finish;
my $is_valid = q{SELECT bool_or(indisvalid) FROM pg_index WHERE indexrelid::regclass::text ~ '^%s'};
QuorumCluster::wait_until('the swap', sub { $follower->sql(sprintf($is_valid, 'busy_new$')) eq 't' });
$follower->sql(q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'quorum index builder'});
ok(eval { QuorumCluster::wait_until('the stand-in to retire',
	sub { $follower->sql(sprintf($is_valid, 'busy_old_standin')) eq 'f' }, 30); 1 }, 'a leftover keeps no stand-in');
$reader->finish;

# ---- the node with the stand-in becomes the origin
$cluster->wait_for_index_builder($follower);
leave_stand_in('moved', 'lower(c)');
$cluster->switch_over($follower);
my $end_builder = q{SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE backend_type = 'quorum index builder'};
ok($follower->query("$end_builder; ALTER TABLE moved ALTER c TYPE int USING c::int")->{ok}, 'the origin drops its stand-in too');
$report->finish;
$cluster->wait_applied;

$cluster->cleanup;
done_testing();
