# pg_partman, PostGIS, PgQ and pg_cron go on working after a failover, and on a node that joins or
# resynchronizes.  pg_cron is set up as docs/REPLICATED.md says; its jobs run once a minute.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use Manual;
use QuorumCluster;
use SameDatabase;
use Test::More;

my $page = Manual->new('docs/REPLICATED.md', 'extension_failover');
my $conf = $page->block(qr/^cron\.use_background_workers/m) =~ s/'app'/'postgres'/r . "quorum.election_timeout = '5s'\n";
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => $conf);
my $leader = $cluster->wait_for_leader;
$leader->sql(q{SELECT quorum.set_writes('leader')});

sub run
{
	return $leader->sql($_[0], timeout => 600);
}

sub assert_same
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	return SameDatabase::assert_same_database($name, $cluster->awake_nodes);
}

# ---- pg_partman exists before the database is replicated
run(q{CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman;
	CREATE TABLE event (id bigint NOT NULL) PARTITION BY RANGE (id);
	SELECT partman.create_parent('public.event', 'id', 'native', '10', p_premake => 2)});
run('SELECT quorum.replicate_database()');
run('INSERT INTO event SELECT generate_series(1, 25); SELECT partman.run_maintenance()');
assert_same('pg_partman');

# ---- PostGIS
run(q{CREATE EXTENSION postgis_topology CASCADE;
	INSERT INTO spatial_ref_sys SELECT 990000, 'own', 1, srtext, proj4text FROM spatial_ref_sys WHERE srid = 3857;
	SELECT topology.CreateTopology('roads', 990000);
	CREATE TABLE road (id int PRIMARY KEY);
	SELECT topology.AddTopoGeometryColumn('roads', 'public', 'road', 'shape', 'LINE');
	INSERT INTO road VALUES (1, topology.toTopoGeom('SRID=990000;LINESTRING(0 0, 10 10)'::geometry, 'roads', 1))});
assert_same('PostGIS with a topology');
like(run('SELECT postgis_extensions_upgrade()'), qr/completed/, 'postgis_extensions_upgrade()');
assert_same('after it');

# ---- PgQ
sub consume
{
	run(q{SELECT pgq.force_tick('mail'); SELECT pgq.ticker('mail')});
	my @events;
	while ((my $batch = run(q{SELECT pgq.next_batch('mail', 'sender')})) ne '')
	{
		push @events, split(/\n/, run("SELECT ev_data FROM pgq.get_batch_events($batch) ORDER BY ev_id"));
		run("SELECT pgq.finish_batch($batch)");
	}
	return "@events";
}

run(q{CREATE EXTENSION pgq; SELECT pgq.create_queue('mail'); SELECT pgq.register_consumer('mail', 'sender')});

# The leader's transaction ids get far ahead of the number of transactions that the others apply.
run(q{DO $$ BEGIN FOR i IN 1 .. 5000 LOOP PERFORM txid_current(); ROLLBACK; END LOOP; END $$});
run(q{SELECT pgq.insert_event('mail', 'send', 'first')});
is(consume(), 'first', 'PgQ delivers an event');
run(q{SELECT pgq.insert_event('mail', 'send', 'second')});
assert_same('PgQ');

# ---- pg_cron
run('CREATE TABLE report (made_at timestamptz DEFAULT now())');
run($page->block(qr/CREATE EXTENSION pg_cron/));

sub jobs
{
	return $_[0]->sql(q{SELECT string_agg(jobname || ' ' || command, ', ' ORDER BY jobname) FROM cron.job WHERE jobname <> 'report'});
}

sub schedule { return "SELECT cron.schedule('$_[0]', '0 0 1 1 *', 'SELECT $_[1]');"; }

my ($follower) = $cluster->followers;
run(join '', map { schedule($_, 1) } 'a' .. 'f');
run(q{SELECT cron.unschedule('a')});
run(q{SELECT cron.unschedule('b'), cron.schedule('b', '0 0 1 1 *', 'SELECT 2')});
run(q{BEGIN; SELECT cron.unschedule(jobid) FROM cron.job WHERE jobname = 'c';
	SAVEPOINT s; SELECT cron.unschedule('d');} . schedule('c', 2) . 'ROLLBACK TO s;' . schedule('g', 1)
	  . q{SELECT cron.unschedule('g'); CREATE TABLE task (name name PRIMARY KEY); COMMIT});
run(q{CREATE FUNCTION cancel() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM cron.unschedule(OLD.name); RETURN NULL; END $$;
	CREATE TRIGGER cancel AFTER DELETE ON task FOR EACH ROW EXECUTE FUNCTION cancel();
	INSERT INTO task VALUES ('e'), ('f'); DELETE FROM task});
is(jobs($follower), 'b SELECT 2, d SELECT 1', 'cron.unschedule() is replicated: alone, before an INSERT, in savepoints and triggers');

is($follower->query(q{SET default_transaction_read_only = off; SELECT cron.unschedule('b')})->{sqlstate},
	'25006', 'a follower refuses it');
ok($follower->query(q{SET default_transaction_read_only = off; BEGIN; SELECT cron.unschedule('b'); ROLLBACK})->{ok},
	'but can roll it back');
is($leader->query(q{UPDATE cron.job SET command = 'SELECT 3' WHERE jobname = 'b' AND cron.unschedule('d')})->{sqlstate},
	'55000', 'it is refused within a statement that writes the same table');
is(jobs($_), 'b SELECT 2, d SELECT 1', 'and nothing has changed on ' . $_->name) foreach $leader, $follower;

# Every node starts the job.  Waits until all have finished it in the same minute.
sub assert_job_takes_effect_once
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	run($page->block(qr/cron\.schedule/) =~ s/'0 3 \* \* \*'/'* * * * *'/r);
	$cluster->wait_applied;
	my $minute = run(q{SELECT date_trunc('minute', now() + interval '65 s')});
	foreach my $node ($cluster->awake_nodes)
	{
		QuorumCluster::wait_until($node->name . ' to run the job',
			sub { $node->sql("SELECT count(*) FROM cron.job_run_details WHERE start_time >= '$minute' AND end_time IS NOT NULL") }, 300);
	}
	run(q{SELECT cron.unschedule('report')});
	is(run("SELECT count(*) FROM report WHERE date_trunc('minute', made_at) = '$minute'"), 1, $name);
	return;
}

assert_job_takes_effect_once('a job takes effect once');
assert_same('pg_cron');

# ---- failover
my $partitions = q{SELECT count(*) FROM pg_inherits WHERE inhparent = 'event'::regclass};
my $before = run($partitions);
my $old_leader = $leader;
$old_leader->kill9(all => 1);
$leader = $cluster->wait_for_leader(not => $old_leader);
QuorumCluster::wait_until('the new leader to write', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });

run('INSERT INTO event SELECT generate_series(26, 45); SELECT partman.run_maintenance()');
is(run($partitions), $before + 2, 'pg_partman creates partitions on the new leader');
run(q{INSERT INTO road VALUES (2, topology.toTopoGeom('SRID=990000;LINESTRING(0 10, 10 0)'::geometry, 'roads', 1))});
is(run('SELECT count(*) FROM roads.edge'), 4, 'the topology splits its edges');
is(run(q{SELECT ST_SRID(ST_Transform('SRID=4326;POINT(1 1)'::geometry, 990000))}), 990000, 'PostGIS knows the added system');
run(q{SELECT pgq.insert_event('mail', 'send', 'third')});
is(consume(), 'second third', 'PgQ delivers the events from before and after, once');
$old_leader->start;

# ---- a new node, and a resync
my $new_node = $cluster->add_instance('n4', conf => $conf);
$cluster->join_node($new_node, $leader);
assert_same('a new node');
$old_leader->sql('SELECT quorum.resync()', timeout => 600);
assert_same('a resync');
assert_job_takes_effect_once('a job takes effect once after all that');

run(q{SELECT quorum.set_writes('any')});
assert_job_takes_effect_once('and in multi-primary mode');
assert_same('the end');

$page->assert_all_used;
done_testing();
