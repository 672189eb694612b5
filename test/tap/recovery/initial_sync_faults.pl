# Tier: long
# A logical join under load ends with equal data, whatever is killed at whichever stage.  Then one
# more node joins while tables are truncated and replaced more often than a copy of all takes.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use Test::More;

my $conf = "quorum.election_timeout = '5s'\nmax_worker_processes = 16\n";
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 1, conf => $conf, power_loss => 1);
my $donor = $cluster->wait_for_leader;
my $count = 60;

# The index takes its time on a node that has the file "slow", so that each stage can be hit.
$donor->sql(q{CREATE FUNCTION slow(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
	IF i = 1 AND (pg_stat_file('slow', true)).size = 0 THEN PERFORM pg_sleep(0.3); END IF;
	RETURN i; END $$});
$donor->sql(join ';', map {
	"CREATE TABLE t$_ (id int PRIMARY KEY, v int, parent int REFERENCES t1); CREATE INDEX ON t$_ (slow(id));
	INSERT INTO t$_ SELECT i, 0, 1 FROM generate_series(1, 500) AS i" } 1 .. $count);
$donor->sql('CREATE MATERIALIZED VIEW summary AS SELECT count(*) FROM t1; SELECT lo_from_bytea(0, \'content\')');
$donor->sql('SELECT quorum.replicate_database()', timeout => 180);

sub start_load
{
	my ($name, $script, @options) = @_;
	my $file = "$PostgreSQL::Test::Utils::tmp_check/$name.sql";
	PostgreSQL::Test::Utils::append_to_file($file, $script) unless -e $file;
	return IPC::Run::start([ 'pgbench', '-n', '-T', 3600, @options, '-f', $file, $donor->load_connstr('postgres') ],
		'<', '/dev/null', '>&', '/dev/null');
}

sub start_writes
{
	return start_load('writes', "\\set t random(1, $count)\n\\set id random(2, 500)\nUPDATE t:t SET v = v + 1 WHERE id = :id;\n", '-R', 20);
}

# Returns the node, and the session that waits for the join.
sub begin_join
{
	my ($name) = @_;
	my $node = $cluster->add_instance($name, conf => $conf);
	$node->{outside} = 1;
	PostgreSQL::Test::Utils::append_to_file($node->data_dir . '/slow', '');
	my $session = $node->session(timeout => 3600);
	$session->query_until(qr/started/, "\\echo started\nSELECT quorum.join_cluster('$name', '" . $node->peer_conninfo
		  . "', via => '" . $donor->peer_conninfo(user => 'quorum_operator') . "', as_voter => false);\n");
	return ($node, $session);
}

sub wait_for_stage
{
	my ($node, $condition) = @_;
	QuorumCluster::wait_until($condition,
		sub { ($node->query("SELECT $condition OR phase = 'done' FROM quorum.snapshot_progress")->{rows} // '') eq 't' },
		300, sub { $node->sql('SELECT last_error FROM quorum.status') });
	return;
}

sub finish_join
{
	my ($node, $session, $what, @loads) = @_;
	wait_for_stage($node, 'false');
	$cluster->kill_load(@loads);
	eval { $session->quit };
	delete $node->{outside};
	$donor->sql('UPDATE t1 SET v = v + 1 WHERE id = 2', timeout => 60);
	$cluster->wait_applied;
	SameDatabase::assert_same_database($what, $donor, $node);
	is($node->sql("SET enable_seqscan = off; SELECT count(*) FROM (" . join(' UNION ALL ', map { "SELECT FROM t$_ WHERE id > 0" } 1 .. $count) . ') AS rows'),
		500 * $count, "$what: the indexes have all rows");
	$node->sql('CHECKPOINT');
	is($node->sql(q{SELECT count(*) FROM pg_database, pg_ls_dir('base/' || oid) AS file WHERE datname = current_database()
		AND CASE WHEN file ~ '^\d+$' THEN pg_filenode_relation(0, file::oid) IS NULL END}), 0, "$what: no dead file is left");
	$donor->sql("SELECT quorum.remove_node('" . $node->name . "')", timeout => 90);
	$node->stop('immediate');
	return;
}

sub terminate
{
	my ($node, $worker) = @_;
	my $pid = $node->worker_pid($worker) // $node->worker_pid('apply');
	kill('TERM', $pid) if $pid;
	return;
}

my $load = start_writes();
my @faults = (
	[ 'power cuts of the new node', sub { $_[0]->power_cut; $_[0]->start } ],
	[ 'crashes of the donor', sub {
		$donor->kill9(all => 1);
		$load->kill_kill(grace => 1);
		$donor->start;
		$cluster->wait_for_leader;
		$load = start_writes();
	} ],
	[ 'exits of the apply worker', sub { terminate($_[0], 'apply') } ],
	[ 'exits of a copy worker', sub { terminate($_[0], 'copy worker') } ]);
my @stages = (
	"phase <> 'waiting to retry'",
	"tables_done = 0 AND (SELECT count(*) > 0 FROM pg_class WHERE relname = 't1') OR tables_done > 0",
	"tables_done > 10", "tables_done > $count / 2", 'tables_done > 0 AND tables_done >= tables_total - 2');

my $joins = 0;
foreach my $fault (@faults)
{
	my ($what, $inject) = @$fault;
	my ($node, $session) = begin_join('new' . ++$joins);
	my $hits = 0;
	foreach my $stage (@stages)
	{
		wait_for_stage($node, $stage);
		my ($phase, $started) = split /\|/, $node->sql('SELECT phase, started_at FROM quorum.snapshot_progress');
		last if $phase eq 'done';
		note("$what: at $stage, in phase $phase");
		$inject->($node);
		$hits++;
		wait_for_stage($node, "started_at > '$started'");
	}
	cmp_ok($hits, '>=', 3, "$what have interrupted the copy");
	finish_join($node, $session, $what, $load);
	$load = start_writes();
}

# ---- tables that lose their files all the time ----

$donor->sql('CREATE TABLE cache_1 (id int); CREATE TABLE cache_2 (id int); CREATE TABLE staging (id int)');
my $replace = <<'SQL';
BEGIN; TRUNCATE cache_1, cache_2; INSERT INTO cache_1 VALUES (1); INSERT INTO cache_2 VALUES (2); COMMIT;
BEGIN; DROP TABLE staging; CREATE TABLE staging AS SELECT 3 AS id; COMMIT;
REFRESH MATERIALIZED VIEW summary;
SQL

my $churn = start_load('churn', $replace);
my ($node, $session) = begin_join('last');
wait_for_stage($node, 'false');
ok($churn->pumpable, 'the copy ends beside constant TRUNCATE and DROP, which go on without an error');
$churn->kill_kill(grace => 1);
unlike(PostgreSQL::Test::Utils::slurp_file($node->logfile), qr/was truncated/, 'no attempt has failed for them');
finish_join($node, $session, 'constant TRUNCATE and DROP', $load);

$cluster->cleanup;
done_testing();
