# A follower tries the place where it found a row last time, before it asks the index (src/tables/rows/quick_update.c).  Here rows are deleted, moved or given
# another key, and other rows take their places.  Each update must still reach its own row.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

use constant ROWS => 500;

my $cluster = QuorumCluster->new(nodes => 2, conf => "autovacuum = off\nquorum.check_interval = 0");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

# Keys differ in their second column only, which is no value of fixed length.
$leader->sql(q{
	CREATE TABLE t (v int NOT NULL, tenant int, name text, PRIMARY KEY (tenant, name)) WITH (fillfactor = 30);
	SELECT quorum.replicate('t')});

sub apply
{
	my ($sql) = @_;
	$leader->sql($sql);
	$cluster->wait_applied;
	return;
}

sub insert
{
	my ($first, $last) = @_;
	return apply("INSERT INTO t SELECT 1000 * i, -1, 'n' || i FROM generate_series($first, $last) AS i");
}

# A follower that cannot apply the update stops, and the wait for it fails.
sub check_update
{
	my ($where, $name) = @_;
	my $rows = q{SELECT string_agg(name || '=' || v, ' ' ORDER BY name) FROM t};
	my $has_come = eval { apply("UPDATE t SET v = v + 1 WHERE $where"); 1 };

	return ok($has_come && $follower->sql($rows) eq $leader->sql($rows), $name);
}

sub place_of { my ($name) = @_; return $follower->sql("SELECT ctid FROM t WHERE name = '$name'"); }
sub pages { return $follower->sql(q{SELECT pg_relation_size('t') / 8192}); }

# Of the follower's primary key, once its statistics tell of that many updates.
sub index_scans_after
{
	my ($updates) = @_;
	my $of_table = q{FROM pg_stat_user_tables WHERE relname = 't'};

	# Those of table and index arrive one after the other.
	QuorumCluster::wait_until("$updates updates and a scan to be counted",
		sub { $follower->sql("SELECT n_tup_upd = $updates AND idx_scan > 0 $of_table") eq 't' });
	return $follower->sql("SELECT idx_scan $of_table");
}

# ---- a row stays where it is
insert(1, 1);
my $place = place_of('n1');
check_update('true', 'a row is updated');
my $scans = index_scans_after(1);
cmp_ok($scans, '>', 0, 'the index leads to it');
check_update('true', 'it is updated again');
is(index_scans_after(2), $scans, 'without the index');

# ---- another row has the place
apply('DELETE FROM t');
$follower->sql('VACUUM (TRUNCATE off, INDEX_CLEANUP on) t');
insert(2, 2);
is(place_of('n2'), $place, 'another row has taken its place');
insert(1, 1);
check_update(q{name = 'n1'}, 'the row at a known place has another key');

# ---- the row's dead version has it
apply(q{DELETE FROM t WHERE name = 'n1'});
insert(1, 1);
check_update(q{name = 'n1'}, 'the row at a known place is dead');

# ---- the table is shorter
insert(3, ROWS);
check_update('true', 'all rows are updated');
check_update('true', 'and once more');
my $before = pages();
apply('DELETE FROM t');
$follower->sql('VACUUM (INDEX_CLEANUP on) t');
insert(ROWS, ROWS);
cmp_ok(pages(), '<', $before, 'VACUUM has cut off pages');
check_update('true', 'a known place is behind the end of the table');

# ---- the table is written anew
insert(1, ROWS - 1);
check_update('true', 'all rows are updated again');
$follower->sql('CLUSTER t USING t_pkey');
check_update('true', 'CLUSTER has moved the rows');
apply(q{BEGIN; TRUNCATE t; INSERT INTO t SELECT i, -1, 'n' || i FROM generate_series(500, 400, -1) AS i; UPDATE t SET v = v + 1; COMMIT});
check_update('true', 'TRUNCATE and updates share a transaction');

# ---- rows exchange their keys
apply(q{
	BEGIN;
	UPDATE t SET name = 'between' WHERE name = 'n400';
	UPDATE t SET name = 'n400' WHERE name = 'n401';
	UPDATE t SET name = 'n401' WHERE name = 'between';
	COMMIT});
check_update(q{name = 'n400'}, 'two rows have exchanged their keys');

# ---- keys are stored compressed, and differ in their last letter
apply(q{INSERT INTO t SELECT i, -1, repeat('long', 1000) || i FROM generate_series(1, 2) AS i});
is($follower->sql(q{SELECT count(pg_column_compression(name)) FROM t}), 2, 'two keys are stored compressed');
check_update(q{name LIKE 'long%'}, 'their rows are updated');
check_update(q{name LIKE 'long%2'}, 'and one of them once more');

done_testing();
