# A new node commits its initial sync table by table, with several workers.  It keeps the finished
# tables when it or its donor is killed, also across migrations, and serves nothing until the end.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $conf = "max_worker_processes = 16\nautovacuum = off\n";
my $cluster = QuorumCluster->new(nodes => 1, database => 0, conf => $conf);
my $donor = $cluster->wait_for_leader;
my $new = $cluster->add_instance('new', conf => $conf);
$new->{outside} = 1;

# The copy of table "gated" crawls in its index build while the new node has the file "closed".
my $closed = $new->data_dir . '/closed';
my $close = sub { open(my $file, '>', $closed) or die "$closed: $!"; close $file; };
my @kept = qw(same changed indexed);
my @tables = (@kept, qw(altered constrained emptied parts gated));
$donor->sql(join ';', map { "CREATE TABLE $_ (id serial PRIMARY KEY, v int);
	INSERT INTO $_ (v) SELECT i % 100 FROM generate_series(1, 200) AS i" } @kept, qw(altered constrained emptied dropped));
$donor->sql(q{
	CREATE TABLE parts (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
	CREATE TABLE part_1 PARTITION OF parts FOR VALUES FROM (0) TO (100); INSERT INTO parts VALUES (1, 1);
	CREATE TABLE part_3 PARTITION OF parts FOR VALUES FROM (200) TO (300);
	ALTER TABLE parts ADD CHECK (v > 0) NOT VALID; ALTER TABLE parts DETACH PARTITION part_3;
	CREATE TYPE mood AS ENUM ('sad', 'fine');
	CREATE VIEW of_same AS TABLE same;
	CREATE FUNCTION gate(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
		IF (pg_stat_file('closed', true)).size = 0 THEN PERFORM pg_sleep(0.1); END IF;
		RETURN i; END $$;
	CREATE TABLE gated (id int PRIMARY KEY, v int); INSERT INTO gated SELECT i, i FROM generate_series(1, 5000) AS i;
	CREATE INDEX ON gated (gate(v))});
$donor->sql(join ';', map { "CREATE TABLE filler_$_ (id int PRIMARY KEY, m mood)" } 1 .. 25);
$donor->sql('SELECT quorum.replicate_database()', timeout => 180);

$donor->sql('CREATE TABLE leaving (id int) PARTITION BY LIST (id); CREATE TABLE pending PARTITION OF leaving FOR VALUES IN (1)');
{
	my ($reader, $detach) = map { WaitingSession->new($donor) } 1 .. 2;
	$reader->run('BEGIN; TABLE leaving');
	$detach->send('ALTER TABLE leaving DETACH PARTITION pending CONCURRENTLY');
	QuorumCluster::wait_until('the detach to be pending',
		sub { $detach->is_done || $donor->sql('SELECT bool_or(inhdetachpending) FROM pg_inherits') eq 't' });
	$donor->sql('SELECT pg_cancel_backend(' . $detach->backend_pid . ')');
	is($detach->outcome, '57014', 'a partition stays pending detach');
	$_->finish foreach $reader, $detach;
}

sub locally { my ($node, $sql) = @_; return $node->query("SET quorum.read_consistency = 'local'; $sql"); }
sub wait_for { my ($what, $sql) = @_; QuorumCluster::wait_until($what, sub { (locally($new, $sql)->{rows} // '') eq 't' }); return; }
sub wait_at_gate
{
	wait_for('all tables but one are done', q{SELECT tables_done = tables_total - 1
		AND EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep') FROM quorum.snapshot_progress});
	return;
}
sub files_of_kept { return $new->sql("SET quorum.read_consistency = 'local'; SELECT " . join(', ', map { "pg_relation_filenode('$_')" } @kept, 'same_pkey')); }
sub join_call
{
	my ($node, $more) = @_;
	return "SELECT quorum.join_cluster('" . $node->name . "', '" . $node->peer_conninfo . "', via => '"
	  . $donor->peer_conninfo(user => 'quorum_operator') . "'$more)";
}

$close->();
my $joiner = $new->session;
$joiner->query_until(qr/started/, "\\echo started\n" . join_call($new, ', as_voter => false') . ";\n");
wait_at_gate();
pass('the other tables are committed while one worker is busy');

# In multi-primary mode a migration locks its tables on all nodes until they have applied it.
$donor->sql('ALTER TABLE filler_1 ADD added int', timeout => 120);
is(locally($new, q{SELECT count(*) FROM pg_locks WHERE relation = 'filler_1'::regclass AND mode = 'AccessExclusiveLock'})->{rows},
	0, 'a migration leaves no lock that the copy would wait for');
wait_for("the migration's session has ended", q{SELECT count(*) = 0 FROM pg_stat_activity WHERE query LIKE 'SELECT quorum.wait_for%'});

ok($donor->query(q{SELECT quorum.set('first', '1')}, timeout => 120)->{ok}, 'the services start without the new node');

# ---- a half-copied node serves nothing ----

like(locally($new, $_)->{stderr}, qr/before this node's initial sync has ended/, "refused: $_")
  foreach 'TABLE same', 'TABLE of_same', 'TABLE parts', 'COPY same TO STDOUT', 'DO $$ BEGIN PERFORM FROM same; END $$';
ok(!locally($new, $_)->{ok}, "refused: $_")
  foreach 'INSERT INTO same VALUES (0, 0)', "SELECT nextval('same_id_seq')", 'TRUNCATE same', 'DROP TABLE changed';

$new->backup('half');
my $restored = PostgreSQL::Test::Cluster->new('restored');
$restored->init_from_backup($new, 'half');
$restored->append_conf('postgresql.conf', "listen_addresses = ''");
$restored->start;
foreach my $call ("create_cluster_from_backup('r', 'host=r')", "join_cluster('r', 'host=r', 'host=r')")
{
	like(($restored->psql('postgres', "SELECT quorum.$call"))[2], qr/holds an unfinished copy/, "its backup refuses $call");
}
like(($restored->psql('postgres', 'TABLE same'))[2], qr/initial sync/, 'and queries');
like(($restored->psql('postgres', 'SELECT quorum.leave_cluster()'))[2], qr/WARNING: .*incomplete/, 'leaving warns');
is($restored->safe_psql('postgres', 'SELECT count(*) FROM same'), 200, 'and releases the tables');
$restored->stop('immediate');

# ---- the new node is killed, and migrations run meanwhile ----

my $files = files_of_kept();
$new->sql('CHECKPOINT');
$new->kill9(all => 1);
eval { $joiner->quit };
$donor->sql($_) foreach
	'UPDATE changed SET v = -1 WHERE id = 1; DELETE FROM changed WHERE id = 2; INSERT INTO changed (v) VALUES (7)',
	'CREATE INDEX ON indexed (v)', 'ALTER TABLE altered ADD COLUMN w int DEFAULT 5', 'TRUNCATE emptied',
	'DELETE FROM constrained WHERE id > 100', 'ALTER TABLE constrained ADD UNIQUE (v)', 'DROP TABLE dropped',
	'CREATE TABLE part_2 PARTITION OF parts FOR VALUES FROM (100) TO (200)', 'INSERT INTO parts VALUES (101, 1)',
	'ALTER TABLE parts ATTACH PARTITION part_3 FOR VALUES FROM (200) TO (300)',
	"ALTER TYPE mood ADD VALUE 'happy'", 'GRANT SELECT ON same TO PUBLIC';
$new->start;
like(locally($new, 'TABLE same')->{stderr}, qr/initial sync/, 'queries are refused after the restart too');
wait_at_gate();
is(files_of_kept(), $files, 'the finished tables are kept');

# ---- the donor is killed, and no worker is left ----

$new->sql('ALTER SYSTEM SET quorum.copy_workers = 0');
$new->reload;
$donor->kill9(all => 1);
$donor->start;
$cluster->wait_for_leader;
$donor->sql('UPDATE changed SET v = -2 WHERE id = 3');
my $old = $new->session;
$old->query_safe("SET quorum.read_consistency = 'local'; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1");
$old->query_safe('CREATE FUNCTION pg_temp.try() RETURNS text LANGUAGE plpgsql AS $$ BEGIN PERFORM FROM changed;
	RETURN 0; EXCEPTION WHEN OTHERS THEN RETURN SQLSTATE; END $$');
unlink $closed or die "$closed: $!";
wait_for('the copy is done', "SELECT phase = 'done' FROM quorum.snapshot_progress");
is($old->query_safe('SELECT pg_temp.try()'), '40001', 'a snapshot from during the copy stays refused');
$old->quit;

delete $new->{outside};
$cluster->wait_for_leader;
$donor->sql("INSERT INTO $_ (v) VALUES (1000)") foreach @kept;
$cluster->assert_same_digest($_) foreach @tables;
is(files_of_kept(), $files, 'the finished tables were never copied again');
is($new->sql('SELECT DISTINCT outcome FROM quorum.verify_schema()'), 'equal', 'the definitions are equal');
is($new->sql("SELECT 'mood'::regtype::oid"), $donor->sql("SELECT 'mood'::regtype::oid"), 'and the OID of a type');
is($new->sql("SELECT count(*) FROM pg_trigger WHERE tgrelid = 'same'::regclass"), 2, 'a kept table captures its changes');
is($new->sql("SELECT count(*) FROM pg_stats WHERE tablename IN ('same', 'gated')"), 4, 'the tables are analyzed');
$new->sql('CHECKPOINT');
is($new->sql(q{SELECT count(*) FROM pg_database, pg_ls_dir('base/' || oid) AS file
	WHERE datname = current_database() AND CASE WHEN file ~ '^\d+$' THEN pg_filenode_relation(0, file::oid) IS NULL END}),
	0, 'no file of an interrupted attempt is left');

$cluster->cleanup;
done_testing();
