# Replicas repeat REINDEX, and keep an index until its successor is built.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader',
	conf => "quorum.election_timeout = '3s'\nautovacuum = off");
$cluster->replicate_database;
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

sub wait_for_builder
{
	$cluster->wait_applied;
	my $notes = $follower->data_dir . '/pg_quorum/pgsql_tmp_journal/indexes';
	QuorumCluster::wait_until('the index builder', sub {
		!(() = glob("$notes/[rlvm].*")) && $follower->sql(q{SELECT count(*) FROM pg_class WHERE relname ~ '_cc(new|old)'}) == 0 });
	return;
}

sub files
{
	return map { split /\|/ } split /\n/, $follower->sql(
		q{SELECT relname, relfilenode FROM pg_class WHERE relkind = 'i' AND relnamespace::regnamespace::text IN ('public', 's')});
}

# The indexes that get a new file on the follower.
sub rebuilt_by
{
	my ($sql, $node) = @_;
	wait_for_builder();
	my %before = files();
	($node // $leader)->sql($sql);
	wait_for_builder();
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
wait_for_builder();
my %after = files();
isnt($after{$_}, $before{$_}, "$_ is rebuilt after a restart") foreach qw(names_name_key names_name_excl);
is($follower->sql($version), $leader->sql($version), 'and then the version is refreshed');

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
wait_for_builder();
like($follower->sql($plan), qr/ new /, 'then it is dropped');

$leader->sql(q{SET maintenance_work_mem = '77MB'; CREATE INDEX CONCURRENTLY ON t (needs_memory(id));
	CREATE INDEX CONCURRENTLY ON large (needs_memory(id)); CREATE INDEX ON large (needs_memory(v))});
wait_for_builder();
is($follower->sql('SELECT count(*) FROM pg_index WHERE NOT indisvalid'), '0', "builds have the origin's memory");
is(rebuilt_by(q{SET maintenance_work_mem = '77MB'; REINDEX INDEX t_needs_memory_idx}), 't_needs_memory_idx',
	'and so have rebuilds');

$cluster->cleanup;
done_testing();
