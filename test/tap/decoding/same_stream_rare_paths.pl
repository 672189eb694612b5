# Tier: long
# Cluster slots where rows reach a node's tables in a rare way.  test/tap/decoding/same_stream.pl has the common ones.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use NodeStreams;
use OwnInstallation;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

ClusterSlots::skip_all_if_unsupported();

my $installation = OwnInstallation->new;
my @options = (install_path => $installation->path, conf => q{
	wal_level = logical
	quorum.cluster_slots = on
	quorum.election_timeout = '10s'
	quorum.heartbeat_interval = '1s'
	quorum.check_interval = 0
	max_worker_processes = 16
	wal_writer_delay = 5ms
	wal_sender_timeout = 0
	fsync = off});
my $cluster = QuorumCluster->new(nodes => 3, @options);
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->followers;
my $streams = NodeStreams->new($cluster);

# ---- marked tables ----

$leader->sql(q{
	CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'original');
	BEGIN; INSERT INTO t VALUES (2, 'before'); SELECT quorum.replicate('t'); INSERT INTO t VALUES (3, 'after'); COMMIT});
$streams->are($leader, 'a table is in the stream from quorum.replicate() on', q{t: INSERT: id:3 v:'after'});

$leader->sql(q{
	CREATE TABLE brief (id int PRIMARY KEY); SELECT quorum.replicate('brief');
	BEGIN; INSERT INTO brief VALUES (1); SELECT quorum.unreplicate('brief'); INSERT INTO brief VALUES (2); COMMIT});
$streams->are($leader, '... and until quorum.unreplicate()', 'brief: INSERT: id:1');

# ---- a session that gives up after its transaction was proposed ----

# The leader proposes for two heartbeat intervals after it has last heard a majority, and then refuses.
my $abandoning = WaitingSession->new($leader);
$abandoning->run(q{
	BEGIN; SELECT pg_logical_emit_message(true, 'app', 'once'); INSERT INTO t VALUES (4, 'abandoned');
	SET quorum.commit_timeout = '1s'});
$_->sigstop foreach $follower, $other;
$abandoning->send('COMMIT');
is($abandoning->outcome, '08007', 'a commit is abandoned');
$_->sigcont foreach $follower, $other;
$abandoning->finish;
$streams->are($leader, '... and decoded once, from the apply worker', [ 'message app content:once', q{t: INSERT: id:4 v:'abandoned'} ]);

# ---- a damaged table ----

$streams->close($other);
$other->damage_table('t', { 'original' => 'damaged!' });
$other->start;
$cluster->wait_applied;
QuorumCluster::wait_until('the quarantine', sub {
	$leader->sql(q{SELECT count(*) FROM quorum.verify('t')}, timeout => 120);
	return $other->sql(q{SELECT state FROM quorum.tables WHERE table_name = 't'}) eq 'quarantined';
});
$leader->sql('UPDATE t SET id = 10 WHERE id = 1');
$streams->open($other);
my $reader = $streams->detach($other);
is($reader->read_transaction, undef, 'a node with a quarantined table sends no transaction');
like($reader->error, qr/^55000 .*quarantined/, '... but an error');
$reader->close;
$streams->are($leader, 'the others go on', q{t: UPDATE: old-key: id:1 new-tuple: id:10 v:'original'});

$other->sql(q{SELECT quorum.repair('t')}, timeout => 120);
$streams->are($leader, 'a repair is not in their streams');
$streams->open($other);
$leader->sql('DELETE FROM t WHERE id = 10');
$streams->are($leader, 'the repaired node serves later positions', 't: DELETE: id:10');

# ---- a whole schema ----

$leader->sql('CREATE SCHEMA app; CREATE TABLE app.older AS SELECT 1 AS v');
$leader->sql(q{SELECT quorum.replicate_schema('app')}, timeout => 120);
$leader->sql('INSERT INTO app.older VALUES (2)');
$streams->are($leader, 'quorum.replicate_schema() shows no rows', 'older: INSERT: v:2');

# ---- a skipped entry ----

$_->sql(q{CREATE TYPE mood AS ENUM ('glad')}) foreach $cluster->nodes;
$leader->sql(q{CREATE TABLE person (id int PRIMARY KEY, m mood); SELECT quorum.replicate('person')});
$streams->are($leader, 'a new table shows nothing');
$streams->close($other);
$other->sql(q{SET allow_system_table_mods = on; UPDATE pg_enum SET enumlabel = 'other' WHERE enumlabel = 'glad'});
$leader->sql(q{INSERT INTO person VALUES (1, 'glad')});
wait_for_result($other, q{SELECT last_error ~ 'invalid input value' FROM quorum.status}, 't');

# The error is shown while apply still retries, but only a node that has stopped may skip the entry.
$other->wait_for_log(qr/has stopped applying the log\n.*invalid input value/);
$other->sql('SELECT quorum.skip_entry(applied_index + 1, accept_data_loss => true) FROM quorum.status', timeout => 120);
$leader->sql('INSERT INTO person VALUES (2, NULL)');
$cluster->wait_applied;
$streams->open($other);
foreach my $node ($cluster->nodes)
{
	$reader = $streams->detach($node);
	is(scalar(() = $reader->read_until(qr/person: .*:2 /)), $node == $other ? 0 : 1,
		'the stream of ' . $node->name . ' ends at a skipped entry, or at the decision to skip it');
	like($reader->error, qr/^55000 .*skip_entry.*HINT: .*new initial copy/, '... with an error');
	$reader->close;
}
ok(wait_for_servers($leader, 's'), 'the view shows that no node can serve the slot');
create_slot($other, 'after_skip');
$leader->sql('INSERT INTO t VALUES (20)');
is(peek($other, 'after_skip', 20), 20, 'a new slot works');

# ---- extensions, whose tables are replicated with a whole database ----

$cluster->cleanup;
$cluster = QuorumCluster->new(nodes => [qw(m1 m2)], @options);
$leader = $cluster->wait_for_leader;
($follower) = $cluster->followers;
wait_for_anchors($cluster);
$leader->sql(q{SELECT quorum.set_writes('leader')});
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
$streams = NodeStreams->new($cluster);

$installation->add_extension_file('toy.control', "default_version = '1'\nschema = toy\n");
$installation->add_extension_file('toy--1.sql', 'CREATE TABLE kind (id int PRIMARY KEY); INSERT INTO kind VALUES (1);');
$installation->add_extension_file('toy--1--2.sql', 'INSERT INTO kind VALUES (3);');
$leader->sql('CREATE EXTENSION toy; INSERT INTO toy.kind VALUES (2)');
$streams->are($leader, "the first rows of an extension's table are left out", 'kind: INSERT: id:2');

$leader->sql(q{ALTER EXTENSION toy UPDATE TO '2'});
my $read = $streams->read_all($leader);
is_deeply([ map { $_->{changes} } @{ $read->{ $leader->name } } ], [ ['kind: INSERT: id:3'] ],
	'the writer shows what an update script changes');
is_deeply([ map { $_->{changes} } @{ $read->{ $follower->name } } ],
	[ [ 'kind: TRUNCATE: (no-flags)', map { "kind: INSERT: id:$_" } 1 .. 3 ] ], 'another node shows the result');

# ---- a subscription, which truncates without a statement ----

my $tables = q{
	CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id);
	CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10); CREATE TABLE p2 PARTITION OF p DEFAULT;};
my $source = PostgreSQL::Test::Cluster->new('source');
$source->init(allows_streaming => 'logical');
$source->start;
$source->safe_psql('postgres', "$tables CREATE PUBLICATION feed FOR TABLE p WITH (publish_via_partition_root)");
$leader->sql($tables);
$leader->sql("CREATE SUBSCRIPTION feed CONNECTION '" . $source->connstr . " dbname=postgres' PUBLICATION feed WITH (copy_data = false)");
$source->safe_psql('postgres', 'BEGIN; INSERT INTO p VALUES (1); TRUNCATE p; INSERT INTO p VALUES (20); COMMIT; TRUNCATE p; INSERT INTO p VALUES (2)');
QuorumCluster::wait_until('the last row', sub { $leader->sql('SELECT count(*) FROM p WHERE id = 2') });
$streams->are($leader, 'the changes of a subscription',
	[ 'p1: INSERT: id:1', 'p, p1, p2: TRUNCATE: (no-flags)', 'p2: INSERT: id:20' ], 'p, p1, p2: TRUNCATE: (no-flags)', 'p1: INSERT: id:2');
$leader->sql('DROP SUBSCRIPTION feed');
$source->stop;

done_testing();
