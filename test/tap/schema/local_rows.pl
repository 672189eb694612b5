# Tier: extra
# quorum.keep_rows_local(): all nodes have the definition of a table, and each has its own rows.
# quorum.unreplicated_objects lists such tables, and all else that a failover would leave behind.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, conf => "quorum.election_timeout = '10s'\n");
my $leader = $cluster->wait_for_leader;
my ($replica) = $cluster->followers;

sub on_each
{
	my ($query) = @_;
	$cluster->wait_applied;
	return join(' / ', map { $_->sql($query) } $leader, $replica);
}

sub rows_of { return on_each("SELECT string_agg(v, ',' ORDER BY v) FROM $_[0]"); }
sub on_replica { return $replica->sql("SET default_transaction_read_only = off; $_[0]"); }

sub listed
{
	my ($node) = @_;
	return $node->sql(q{SET ROLE pg_monitor; SELECT kind, object, reason, rows_only
		FROM quorum.unreplicated_objects ORDER BY kind COLLATE "C", object COLLATE "C"});
}

sub wait_for_donor
{
	$cluster->wait_applied;
	QuorumCluster::wait_until('a donor', sub { $replica->sql('SELECT count(trouble) FROM quorum.nodes') == 0 });
	return;
}

# ---- before the database is replicated

$_->sql(q{CREATE EXTENSION tcn; CREATE SEQUENCE run_id; CREATE TABLE run (id int DEFAULT nextval('run_id'), v text);
	ALTER EXTENSION tcn ADD TABLE run; ALTER EXTENSION tcn ADD SEQUENCE run_id;
	INSERT INTO run (v) VALUES ('} . ($_ == $leader ? 'leader' : 'replica') . "')")
  foreach $leader, $replica;
$leader->sql(q{CREATE TABLE single (id int PRIMARY KEY); SELECT quorum.replicate('single')});
is($leader->sqlstate(q{SELECT quorum.keep_rows_local('single')}), '55000', 'an individually replicated table is refused');
is(listed($leader), <<'ROWS' =~ s/\n\z//r, 'the view lists what is not replicated yet');
database|postgres|not replicated as a whole: roles, extensions and settings are local|f
role|quorum_link|the database is not replicated|f
role|quorum_operator|the database is not replicated|f
schema|public|the schema is not replicated|f
table|public.run|the schema is not replicated|f
ROWS
$leader->sql(q{SELECT quorum.unreplicate('single')});
$cluster->wait_applied;
$_->sql('DROP TABLE single') foreach $leader, $replica;

$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('writes', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
$leader->sql(q{CREATE ROLE app; GRANT CREATE ON SCHEMA public TO app;
	CREATE TABLE early (v text); INSERT INTO early VALUES ('leader'); SELECT quorum.keep_rows_local('early')});
like($leader->query('SELECT quorum.replicate_database()', timeout => 120)->{stderr},
	qr/55000: .*Node "n\d" has 1 row in table public.run/s, 'the first replicate_database() discards no rows of an extension');
$leader->sql(q{SELECT quorum.keep_rows_local('run')});
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
is(on_each('TABLE quorum.capture_status'), 'complete|0 / complete|0', 'capture is complete on all nodes');
is(rows_of('early'), 'leader / ', 'rows that were declared local before are not copied');
on_replica(q{INSERT INTO run (v) VALUES ('again')});
is(rows_of('run'), 'leader / again,replica', "an extension's table keeps its rows, and its sequence works on a replica");

# ---- declaring

$leader->sql(q{SET ROLE app; CREATE TABLE cache (id serial PRIMARY KEY, v text); INSERT INTO cache (v) VALUES ('both');
	BEGIN; INSERT INTO cache (v) VALUES ('before'); SELECT quorum.keep_rows_local('cache');
	INSERT INTO cache (v) VALUES ('leader'); COMMIT});
on_replica(q{INSERT INTO cache (v) VALUES ('replica')});
is(rows_of('cache'), 'before,both,leader / before,both,replica', 'an owner can keep rows local, from the call on');
$leader->sql(q{CREATE TABLE shared (id int PRIMARY KEY, v text);
	BEGIN; SELECT quorum.keep_rows_local('shared'); ROLLBACK; INSERT INTO shared VALUES (1, 'both')});
is(rows_of('shared'), 'both / both', 'the call can be rolled back');

is($leader->sqlstate(q{SET ROLE app; SELECT quorum.keep_rows_local('shared')}), '42501', 'other roles cannot');
is($leader->sqlstate("SELECT quorum.$_"), '42809', "$_ is refused")
  foreach "keep_rows_local('run_id')", "keep_rows_local('quorum.message')", "replicate_rows('quorum.replicated_schema')";
is($leader->sqlstate(q{SECURITY LABEL FOR pg_quorum_cluster ON TABLE shared IS 'complete'}), '0A000', 'so is another label');
is($leader->sqlstate(q{SET quorum.ddl = 'local'; SELECT quorum.replicate_rows('run')}), '0A000', 'and a change on one node');
is($replica->query(q{SET default_transaction_read_only = off; SELECT quorum.keep_rows_local('shared')})->{sqlstate},
	'25006', 'a replica refuses the call');
is($leader->sqlstate(q{SELECT quorum.verify('cache')}), '55000', 'verify() does not compare local rows');

# ---- DDL

$leader->sql(q{ALTER TABLE cache ALTER v TYPE text USING upper(v), ADD extra float8 NOT NULL DEFAULT random()});
is(rows_of('cache'), 'BEFORE,BOTH,LEADER / BEFORE,BOTH,REPLICA', 'each node rewrites its own rows');
on_replica(q{INSERT INTO cache (v) VALUES ('BOTH')});
ok(!$leader->query('CREATE UNIQUE INDEX ON cache (v)')->{ok}, "an index that a replica's rows violate is refused");
$leader->sql('TRUNCATE early, run');
is(rows_of('run'), ' / again,replica', 'TRUNCATE is local');

is($leader->sqlstate('ALTER TABLE shared ADD FOREIGN KEY (id) REFERENCES cache'), '0A000', 'no foreign key leads to local rows');
is($leader->sqlstate('ALTER TABLE cache ADD FOREIGN KEY (id) REFERENCES shared NOT VALID'), '0A000', 'or away from them');
is($leader->sqlstate('CREATE TABLE fresh (id int REFERENCES cache)'), '0A000', 'nor does that of a new table');
$leader->sql('CREATE UNLOGGED TABLE scratch (id int REFERENCES cache); CREATE TABLE detail (id int REFERENCES shared)');
is($leader->sqlstate('ALTER TABLE scratch SET LOGGED'), '0A000', 'nor that of a table that becomes logged');
is($leader->sqlstate("SELECT quorum.keep_rows_local('$_')"), '0A000', "a key keeps the rows of $_ replicated") foreach 'shared', 'detail';
$leader->sql('ALTER TABLE early ADD id int REFERENCES cache');
is($leader->sqlstate(q{SELECT quorum.replicate_rows('early')}), '0A000', 'a key between local rows keeps both tables local');
$leader->sql('DROP TABLE early; ALTER TABLE scratch DROP id');

$leader->sql(q{SELECT quorum.keep_rows_local('scratch'), quorum.replicate_rows('scratch')});

$leader->sql(q{CREATE TABLE events (id int GENERATED ALWAYS AS IDENTITY, v text) PARTITION BY LIST (v);
	CREATE TABLE events_a PARTITION OF events FOR VALUES IN ('a'); SELECT quorum.keep_rows_local('events');
	CREATE TABLE events_b PARTITION OF events FOR VALUES IN ('b'); INSERT INTO events (v) VALUES ('a'), ('b');
	CREATE TABLE events_c (id int NOT NULL, v text)});
on_replica(q{INSERT INTO events (v) VALUES ('b'), ('b')});
is(rows_of('events'), 'a,b / b,b', 'existing and new partitions follow their parent');
is($leader->sqlstate(q{SELECT quorum.replicate_rows('events_a')}), '0A000', 'one partition cannot differ');
is($leader->sqlstate(q{ALTER TABLE events ATTACH PARTITION events_c DEFAULT}), '0A000', 'nor can one that is attached');

# ---- the view

on_replica(q{SET quorum.ddl = 'local'; CREATE SCHEMA reports; CREATE TABLE reports.daily (); CREATE INDEX own ON shared (v);
	SELECT pg_create_physical_replication_slot('archive'); CREATE DATABASE other;
	SET allow_in_place_tablespaces = on; CREATE TABLESPACE fast LOCATION '';
	CREATE SUBSCRIPTION feed CONNECTION '' PUBLICATION feed WITH (connect = false, slot_name = NONE)});
is(listed($replica), <<'ROWS' =~ s/\n\z//r, 'the view lists all that is local, with the reason');
database|other|another database|f
index|public.own|declared local|f
replication slot|archive|each server has its own|f
schema|reports|declared local|f
subscription|feed|each server has its own|f
table|public.cache|keep_rows_local() was called|t
table|public.events_a|keep_rows_local() was called|t
table|public.events_b|keep_rows_local() was called|t
table|public.run|keep_rows_local() was called|t
table|public.scratch|unlogged|t
table|reports.daily|the schema is local|f
tablespace|fast|each server has its own|f
ROWS
is($replica->query('SET ROLE app; TABLE quorum.unreplicated_objects')->{sqlstate}, '42501', 'it is not public');

# ---- pg_dump

my $dump = "$PostgreSQL::Test::Utils::tmp_check/local_rows.$$.sql";
system_or_bail('pg_dump', '--clean', '--table=events*', "--file=$dump", $leader->connstr('postgres'));
$leader->sql(slurp_file($dump));
is(rows_of('events'), 'a,b / ', 'a restored dump keeps the rows local');

# ---- resync

# Only a physical change can make definitions differ, so the catalog is written directly.
sub resync_after
{
	my ($damage, $arguments) = @_;
	on_replica("SET quorum.ddl = 'local'; SET allow_system_table_mods = on; $damage");
	wait_for_donor();
	return $replica->query('SELECT quorum.resync(' . ($arguments // '') . ')', timeout => 120);
}

my $own_rows = rows_of('cache') . rows_of('run');
is(resync_after(q{UPDATE pg_attribute SET attname = 'w' WHERE attrelid = 'detail'::regclass AND attnum = 1;
	DELETE FROM pg_seclabel WHERE objoid = 'events_a'::regclass OR label = 'complete';
	INSERT INTO pg_seclabel VALUES ('shared'::regclass, 'pg_class'::regclass, 0, 'pg_quorum_cluster', 'local rows')})->{stderr},
	'', 'a resync rebuilds the schema');
is(rows_of('cache') . rows_of('run'), $own_rows, 'and keeps local rows');
is(on_each(q{SELECT string_agg(objoid::regclass::text, ',' ORDER BY objoid::regclass::text COLLATE "C")
	FROM pg_seclabel WHERE provider = 'pg_quorum_cluster'}),
	join(' / ', ('cache,events,events_a,events_b,quorum.replicated_schema,run') x 2), "the labels are the donor's");
like(resync_after(q{UPDATE pg_attribute SET attname = 'w' WHERE attrelid = 'cache'::regclass AND attname = 'extra'})->{stderr},
	qr/would drop local objects: rows of table (public\.)?cache/, 'it does not drop them with a table that has changed');
$replica->sql('SELECT quorum.resync(drop_local_objects => true)', timeout => 120);
is(rows_of('cache'), 'BEFORE,BOTH,LEADER / ', 'unless it is told to');

# ---- the way back

on_replica(q{INSERT INTO cache (v) VALUES ('replica')});
$leader->sql('CREATE INDEX unfinished ON cache (v)');
my $user = WaitingSession->new($leader);
$user->run('BEGIN; LOCK cache IN ACCESS SHARE MODE');
is($leader->sqlstate("SET lock_timeout = '1s'; DROP INDEX CONCURRENTLY unfinished"), '55P03', 'a drop is interrupted');
$user->finish;
$leader->sql(q{INSERT INTO cache (v) SELECT 'gone' FROM generate_series(1, 100); DELETE FROM cache WHERE v = 'gone';
	INSERT INTO cache (v) VALUES ('LAST'); SELECT quorum.replicate_rows('cache'), quorum.replicate_rows('events');
	INSERT INTO events (v) VALUES ('a')});
is(rows_of('cache'), join(' / ', ('BEFORE,BOTH,LAST,LEADER') x 2), "replicate_rows() replaces the other nodes' rows");
is(rows_of('events'), 'a,a,b / a,a,b', 'also in partitions, and later changes are replicated');
is($replica->sql('SELECT last_value >= (SELECT max(id) FROM cache) FROM cache_id_seq'), 't', 'the sequence has followed');
is(on_each(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'unfinished'::regclass}), 'f / f',
	'and an invalid index has stayed so');

# ---- multi-primary mode

$leader->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
QuorumCluster::wait_until('writes', sub { $replica->sql('SELECT quorum.is_writer()') eq 't' });
$replica->sql(q{SELECT quorum.keep_rows_local('cache'); DELETE FROM cache; INSERT INTO cache (v) VALUES ('one')});
is(rows_of('cache'), 'BEFORE,BOTH,LAST,LEADER / one', 'any node can declare rows local in multi-primary mode');
my $step = q{SELECT increment_by FROM pg_sequences WHERE sequencename = 'cache_id_seq'};
is(on_each($step), '1 / 1', 'which ends the interleaving of its sequence');
$replica->sql(q{SELECT quorum.replicate_rows('cache')});
$leader->sql(q{INSERT INTO cache (v) VALUES ('two')});
is(rows_of('cache'), 'one,two / one,two', 'and replicate its own again');
is(on_each($step), '2 / 2', 'with an interleaved sequence');
$leader->sql('ALTER TABLE cache SET UNLOGGED');
is(on_each($step), '1 / 1', 'SET UNLOGGED ends that too');
is(on_each('SELECT last_error FROM quorum.status'), ' / ', 'no node has stopped');

done_testing();
