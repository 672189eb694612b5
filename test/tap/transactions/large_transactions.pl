# Tier: long
# A transaction may change any number of rows: what does not fit into one entry of the log travels in pieces, and nothing is different for anybody.  All nodes end
# equal whatever the transaction did on its way: savepoints, cascades, triggers, TRUNCATE, rows of megabytes.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Filler;
use QuorumCluster;
use WaitingSession;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3);
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

sub make_tables
{
	my (%definitions) = @_;
	foreach my $table (sort keys %definitions)
	{
		$leader->sql("CREATE TABLE $table ($definitions{$table})");
		$leader->sql("SELECT quorum.replicate('$table')", timeout => 60);
	}
	$cluster->wait_applied;
	return;
}

sub verdicts
{
	my ($verdict) = @_;
	return $leader->sql("SELECT count(*) FROM quorum.log WHERE verdict = '$verdict'");
}

sub files_left
{
	my ($node) = @_;
	return scalar(grep { !-d } glob($node->data_dir . '/base/pgsql_tmp/*'));
}

make_tables(
	item => 'id int PRIMARY KEY, n int NOT NULL DEFAULT 0, v text',
	parent => 'id int PRIMARY KEY, v text',
	zchild => 'id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE, v text',
	serial_item => 'id serial PRIMARY KEY, v text',
	note => 'id serial PRIMARY KEY, item int, v text');

# ---- a_large_transaction_is_small_entries
foreach my $node ($leader, $follower)
{
	my $first = $node == $leader ? 1 : 20001;
	my $before = verdicts('piece');
	$node->sql("INSERT INTO item SELECT i, 0, repeat(md5(i::text), 3) FROM generate_series($first, $first + 19999) AS i", timeout => 120);
	cmp_ok(verdicts('piece'), '>', $before, $node->name . ' sends it in pieces');
}
is($leader->sql('SELECT max(bytes) <= 262144 FROM quorum.log'), 't', 'no entry is larger than 256 kB');
$cluster->assert_same_digest('item', 'rows that were inserted are the same on all nodes');

# ---- others_of_the_same_node_write_the_same_table_meanwhile
foreach my $node ($leader, $follower)
{
	my @others = map {
		my $id = $_ + ($node == $leader ? 0 : 10);
		my $session = WaitingSession->new($node);
		$session->send("DO \$\$ BEGIN FOR i IN 1 .. 300 LOOP UPDATE item SET n = n + 1 WHERE id = $id; COMMIT; END LOOP; END \$\$");
		$session;
	} 1 .. 2;
	QuorumCluster::wait_until('the others to write', sub { $node->sql('SELECT count(*) FROM item WHERE id IN (1, 2, 11, 12) AND n > 0') >= 2 }, 60);
	my $result = $node->query("UPDATE item SET v = v || 'u' WHERE id > 100", timeout => 120);
	ok($result->{ok}, 'on ' . $node->name . ' 39,900 rows are changed beside others that write the same table') or diag($result->{stderr});
	is($_->outcome, '00000', 'and none of these fails') foreach @others;
	$_->finish foreach @others;
}
is($leader->sql('SELECT sum(n) FROM item'), 1200, 'and no update of theirs is lost');
$cluster->assert_same_digest('item', 'what was updated is the same on all nodes');

# ---- savepoints_across_the_border_to_the_file
$follower->sql(q{
	BEGIN;
	INSERT INTO parent SELECT i, 'kept' FROM generate_series(1, 10) AS i;
	SAVEPOINT a;
	INSERT INTO parent SELECT i, repeat('gone', 20) FROM generate_series(11, 6000) AS i;
	ROLLBACK TO a;
	INSERT INTO parent SELECT i, 'small' FROM generate_series(11, 20) AS i;
	SAVEPOINT b;
	INSERT INTO parent SELECT i, repeat('large', 20) FROM generate_series(21, 6000) AS i;
	SAVEPOINT c;
	UPDATE parent SET v = 'gone' WHERE id < 3000;
	ROLLBACK TO c;
	UPDATE parent SET v = v || '!' WHERE id % 3 = 0;
	RELEASE b;
	DO $$
	BEGIN
		FOR i IN 1 .. 20 LOOP
			BEGIN
				UPDATE parent SET v = v || i WHERE id BETWEEN i * 100 AND i * 100 + 150;
				IF i % 3 = 0 THEN RAISE division_by_zero; END IF;
			EXCEPTION WHEN division_by_zero THEN NULL;
			END;
		END LOOP;
	END $$;
	COMMIT}, timeout => 120);
is($leader->sql(q{SELECT count(*) || ' ' || count(*) FILTER (WHERE v LIKE '%gone%') FROM parent}), '6000 0', 'what savepoints took back has not travelled');
$cluster->assert_same_digest('parent', 'savepoints that were rolled back, released and nested');

# ---- all_of_it_rolled_back
$leader->sql(q{BEGIN; SAVEPOINT a; INSERT INTO zchild SELECT i, 1, repeat('x', 100) FROM generate_series(1, 5000) AS i; ROLLBACK TO a; COMMIT});
is($leader->sql('SELECT count(*) FROM zchild'), 0, 'a transaction that took all of it back commits nothing');

# ---- cascades_and_triggers_above_the_border
$leader->sql(q{INSERT INTO zchild SELECT i, 1 + i % 6000, repeat('c', 50) FROM generate_series(1, 12000) AS i}, timeout => 120);
$leader->sql(q{
	CREATE FUNCTION note_item() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN INSERT INTO note (item, v) VALUES (NEW.id, NEW.v); UPDATE parent SET v = v || '.' WHERE id = NEW.id % 7 + 1; RETURN NULL; END $$;
	CREATE TRIGGER note_item AFTER UPDATE ON item FOR EACH ROW WHEN (NEW.n < 0) EXECUTE FUNCTION note_item()});
$leader->sql('BEGIN; DELETE FROM parent WHERE id > 3000; UPDATE parent SET id = id + 100000 WHERE id > 2000; UPDATE item SET n = -1 WHERE id <= 4000; COMMIT',
	timeout => 120);
is($leader->sql('SELECT count(*) FROM note'), 4000, 'a trigger made rows for each row');
$cluster->assert_same_digest($_, "after cascades and triggers $_ is the same on all nodes") foreach qw(parent zchild item note);

# ---- truncate_and_sequences
$leader->sql(q{INSERT INTO serial_item (v) SELECT repeat('s', 60) FROM generate_series(1, 5000)}, timeout => 120);
$leader->sql(q{
	BEGIN;
	TRUNCATE parent, zchild, serial_item RESTART IDENTITY;
	INSERT INTO parent SELECT i, repeat('t', 60) FROM generate_series(1, 4000) AS i;
	INSERT INTO serial_item (v) SELECT repeat('t', 60) FROM generate_series(1, 3000);
	COMMIT}, timeout => 120);
$cluster->assert_same_digest($_, "TRUNCATE within a large transaction: $_") foreach qw(parent zchild serial_item);
$follower->sql(q{INSERT INTO serial_item (v) VALUES ('next')});
is($leader->sql(q{SELECT id > 3000 FROM serial_item WHERE v = 'next'}), 't', 'the sequence goes on behind it on another node');

# ---- rows_of_megabytes
$follower->sql(q{INSERT INTO note (item, v) SELECT i, } . Filler::uncompressed('repeat(md5(i::text), 100000)') . q{ FROM generate_series(1, 3) AS i}, timeout => 120);
$cluster->assert_same_digest('note', 'rows of 3 MB');

# ---- a_limit_that_was_set_holds
my $refused = $leader->query(q{SET quorum.max_transaction_size = '1MB'; INSERT INTO note (item, v) SELECT i, repeat('x', 1000) FROM generate_series(1, 2000) AS i});
is($refused->{sqlstate}, '54000', 'more than quorum.max_transaction_size is refused');
like($refused->{stderr}, qr/quorum\.max_transaction_size is 1024 kB/, 'and the limit is told');
is($leader->query(q{SET quorum.max_transaction_size = '5kB'})->{sqlstate}, '22023', 'a limit that leaves room for nothing is none');

# ---- a_large_value_is_refused_before_it_is_copied
# PostgreSQL itself copies the 100 MB in their compressed form, which has 1 MB.
$leader->sql(q{CREATE TABLE source AS SELECT repeat('x', 100000000) AS v}, timeout => 120);
my $PEAK_KB = q{SELECT substring(pg_read_file('/proc/self/status') FROM 'VmHWM:\s*(\d+)')};
my $peak_kb = $leader->sql(qq{SET quorum.max_transaction_size = '64kB';
	DO 'BEGIN INSERT INTO note (item, v) SELECT 1, v FROM source; RAISE ''accepted'';
		EXCEPTION WHEN program_limit_exceeded THEN END'; $PEAK_KB});
cmp_ok($peak_kb, '<', 80_000, 'a value over the limit is refused without being expanded');
$leader->sql(q{INSERT INTO note (item, v) SELECT -1, string_agg(md5(i::text), '') FROM generate_series(1, 5000) AS i});
is($leader->query(q{SET quorum.max_transaction_size = '64kB'; UPDATE note SET item = -2, v = v || '' WHERE item = -1})->{stderr},
	'', 'one that an UPDATE leaves unchanged does not count');

# ---- a_statement_that_is_cancelled_while_pieces_run
my $before = verdicts('applied');
my $session = WaitingSession->new($follower);
$session->send(q{INSERT INTO item SELECT i, 0, repeat(md5(i::text), 10) FROM generate_series(100001, 200000) AS i});
my $pieces = verdicts('piece');
QuorumCluster::wait_until('pieces to run', sub { verdicts('piece') > $pieces + 5 }, 60);
$follower->sql("SELECT pg_cancel_backend(" . $session->backend_pid . ")");
is($session->outcome, '57014', 'a cancel while pieces run is a plain one');
$session->finish;
is($leader->sql('SELECT count(*) FROM item WHERE id > 100000'), 0, 'and nothing of it took effect');
$leader->sql(q{INSERT INTO parent VALUES (5000, 'after')});
$cluster->assert_same_digest('item', 'on any node');
is(files_left($_), 0, 'no temporary file is left on ' . $_->name) foreach $cluster->nodes;

# ---- every_node_has_the_same_verdicts
my %logs = map { $_->name => $_->sql(q{SELECT md5(string_agg(l::text, ',' ORDER BY log_index)) FROM quorum.log AS l
	WHERE log_index <= (SELECT max(log_index) FROM quorum.log WHERE verdict = 'applied') - 5}) } $cluster->nodes;
ok((grep { $_ eq $logs{ $leader->name } } values %logs) == 3, 'all nodes have the same log') or diag(explain(\%logs));

done_testing();
