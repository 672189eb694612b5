# Tier: extra; starts early
# A physical copy joins from the log alone.  The cluster holds its log for that, within limits, and
# refuses the copies from which its log does not lead on.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PhysicalCopies;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 1, conf => q{
	quorum.election_timeout = 10s
	quorum.commit_timeout = 120s
	quorum.read_lease = 0
	max_prepared_transactions = 1
	quorum.log_keep_size = 16MB
	quorum.log_retention_size = 32MB});
my ($n1) = $cluster->nodes;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
$n1->sql(q{
	CREATE TABLE t (id serial PRIMARY KEY, v int NOT NULL DEFAULT 0);
	CREATE TABLE events (what text);
	CREATE TABLE filler (id int PRIMARY KEY, body text); ALTER TABLE filler ALTER body SET STORAGE EXTERNAL;
	CREATE UNLOGGED TABLE cache (id int);
	CREATE TYPE mood AS ENUM ('good');
	CREATE TYPE pair AS (a int);
	CREATE DOMAIN amount AS int;
	CREATE TABLE diary (m mood, p pair, a amount);
	CREATE TABLE old (id int);
	INSERT INTO t (v) VALUES (0), (0);
	INSERT INTO filler VALUES (1, '')});
my $early = copy_of($cluster, $n1, 'early');
$n1->sql('SELECT quorum.replicate_database()', timeout => 60);

sub holds
{
	my ($node) = @_;
	return $node->sql(q{SELECT string_agg(node_name || ' ' || state, ', ') FROM quorum.log_holds});
}

sub first_held { my ($node) = @_; return $node->sql('SELECT first_held_index FROM quorum.stats'); }

sub write_megabytes
{
	my ($node, $megabytes) = @_;
	$node->sql(q{UPDATE filler SET body = repeat(md5(random()::text), 65536);} x ($megabytes / 2), timeout => 120);
	return;
}

sub compact_beyond
{
	my ($node, $index) = @_;
	QuorumCluster::wait_until("compaction beyond $index",
		sub { first_held($node) > $index + 1 or write_megabytes($node, 8) }, 120);
	return;
}

sub joins_from_log
{
	my ($node, $via, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = try_join($node, $via);
	$result->{ok} or die $result->{stderr};
	ok(!compared_rows($node), "$what joins without comparing rows");
	return $result;
}

sub is_refused
{
	my ($node, $via, $reason, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	like(try_join($node, $via)->{stderr}, qr/ERROR:\s+55000.*$reason/s, "$what is refused");
	return;
}

sub set_everywhere
{
	my ($setting) = @_;
	foreach my $node ($cluster->awake_nodes)
	{
		$node->append_conf('postgresql.conf', $setting);
		$node->reload;
	}
	return;
}

$early->start;
is_refused($early, $n1, qr/before the database was replicated/, 'a copy from before the adoption');
$early->stop('immediate');

# ---- The limits of a hold

is($n1->query(q{SELECT quorum.hold_log('late', '0')})->{sqlstate}, '22023', 'a hold needs a timeout');
$n1->sql(q{SELECT quorum.hold_log('late', '1 ms')});
QuorumCluster::wait_until('the hold to expire', sub { holds($n1) eq 'late expired' });
my $from = $n1->sql(q{SELECT quorum.hold_log('late')});
is(holds($n1), 'late active', 'an expired hold can be taken again');
$n1->sql(q{INSERT INTO events VALUES ('renewal')});
is($n1->sql(q{SELECT quorum.hold_log('late', '2 days')}), $from, 'a renewal keeps its index');

my $late = copy_of($cluster, $n1, 'late');
set_everywhere('quorum.log_hold_size = 20MB');
compact_beyond($n1, $n1->status('chosen_index'));
QuorumCluster::wait_until('the hold to be given up', sub { holds($n1) eq 'late too large' });
$late->start;
is_refused($late, $n1, qr/no longer held.*quorum\.log_hold_size/s, 'a copy whose hold grew too large');
$late->stop('immediate');
$n1->sql(q{SELECT quorum.release_log('late')}) foreach 1 .. 2;
is(holds($n1), '', 'release_log() ends a hold, and can be repeated');
set_everywhere('quorum.log_hold_size = 1GB');

# ---- A standby that is promoted

my $n2 = copy_of($cluster, $n1, 'n2', has_streaming => 1);
$n2->append_conf('postgresql.conf', q{synchronous_standby_names = 'absent'});
$n2->start;
is_refused($n2, $n1, qr/in recovery/, 'a standby that is not promoted');
$n1->sql(q{SELECT quorum.hold_log('n2'); CREATE DATABASE other; INSERT INTO t (v) VALUES (1)});
$n1->wait_for_catchup($n2, 'replay', $n1->lsn('insert'));
$n2->promote;
is($n2->query($_)->{sqlstate}, '25006', "before it joins, it refuses $_")
  foreach 'INSERT INTO t (v) VALUES (2)', 'TRUNCATE events', 'CREATE TABLE stray (id int)',
  'ALTER TABLE t ADD stray int', 'CREATE ROLE stray', 'SELECT lo_create(0)';
QuorumCluster::wait_until('the apply worker to wait for a cluster', sub {
	$n2->sql(q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum apply' AND wait_event_type = 'Extension'}) });
like($n2->query('SET synchronous_commit = local; CREATE ROLE stray', dbname => 'other')->{stderr},
	qr/roles can be changed only in database/, 'and roles from another database');
$n2->sql('SET synchronous_commit = local; INSERT INTO cache VALUES (1)');
$n1->sql('INSERT INTO t (v) VALUES (3)');
like(joins_from_log($n2, $n1, 'a promoted standby')->{stderr}, qr/WARNING:.*synchronous_standby_names is set(?!.*WARNING)/s,
	'with a warning about the setting that it inherited, and no other');
cmp_ok(first_held($n2), '>', first_held($n1), 'it has received only the log that it lacked');
QuorumCluster::wait_until('its unlogged table to be emptied', sub { $n2->sql(q{SELECT pg_relation_size('cache')}) == 0 });
like($n2->query('SELECT lo_get(1)', dbname => 'other')->{stderr}, qr/25006: database "other" is a frozen copy/,
	'its copy of a local database is marked as frozen');
$n2->append_conf('postgresql.conf', q{synchronous_standby_names = ''});
$n2->reload;

# ---- A base backup of the leader, with commits out of log order

$from = $n2->sql(q{SELECT quorum.hold_log('n3')});
is(holds($_), 'n3 active', $_->name . ' shows a hold that was taken on the follower') foreach $n1, $n2;

my ($first, $second) = map { WaitingSession->new($n1) } 1 .. 2;
my $consensus = $n1->worker_pid('consensus');
$first->run(q{BEGIN; INSERT INTO events VALUES ('first')});
$second->run(q{BEGIN; UPDATE t SET v = v + 10; INSERT INTO events VALUES ('second')});
kill('STOP', $consensus);
foreach my $session ($first, $second)
{
	$session->send('COMMIT');
	QuorumCluster::wait_until('COMMIT to wait', sub {
		$n1->sql(q{SELECT wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = } . $session->backend_pid) eq 't' });
	kill('STOP', $first->backend_pid);
}
kill('CONT', $consensus);
$second->outcome eq '00000' or die $second->error;
my $n3 = copy_of($cluster, $n1, 'n3');
kill('CONT', $first->backend_pid);
$first->outcome eq '00000' or die $first->error;
$n3->start;
is($n3->sql(q{SELECT string_agg(what, ' ' ORDER BY what) FROM events}), 'renewal second',
	'the backup has a commit, and lacks the one before it');

# The hold outlasts quorum.log_retention_size, on a node that restarts and then becomes the leader.
$n2->restart;
$cluster->write_until_ok(q{UPDATE filler SET body = ''});
write_megabytes($cluster->wait_for_leader, 70);
$cluster->switch_over($n2);
$cluster->write_until_ok('INSERT INTO t (id) VALUES (1000) ON CONFLICT DO NOTHING');
my $leader = $cluster->wait_for_leader;
cmp_ok($leader->sql('SELECT retained_bytes FROM quorum.log_holds'), '>', 64 * 1024 * 1024, 'the view shows what is kept');
joins_from_log($n3, $n1, 'a base backup');
$cluster->assert_same_digest($_) foreach 't', 'events';
QuorumCluster::wait_until('the hold to end', sub { holds($leader) eq '' });
QuorumCluster::wait_until('compaction to resume', sub { first_held($leader) > $from });

# ---- A voter that has lost its disk is rebuilt from a follower

$leader = $cluster->wait_for_leader;
my ($follower) = grep { $_ != $leader } $n1, $n2;
my $id_query = q{SELECT node_id FROM quorum.node_members() WHERE node_name = 'n3' AND is_voter};
my $old_id = $n3->sql($id_query);
$n3->stop('immediate');
$leader->sql(q{SELECT quorum.hold_log('n3')});
$cluster->wait_applied($follower);
rebuild($n3, $follower);
$leader->sql('ALTER TABLE t ADD w int; INSERT INTO t (v, w) VALUES (4, 4)');
$leader->sql($_) foreach q{ALTER TYPE mood ADD VALUE 'bad'}, 'ALTER TYPE pair ADD ATTRIBUTE b text',
  'DROP DOMAIN amount CASCADE; CREATE DOMAIN amount AS numeric; ALTER TABLE diary ADD a amount',
  'CREATE COLLATION bytes FROM "C"; CREATE TABLE words (word text COLLATE bytes PRIMARY KEY)',
  'CREATE EXTENSION hstore; CREATE ROLE author',
  'ALTER TABLE old RENAME TO older; CREATE TABLE old (h hstore); DROP TABLE older',
  q{INSERT INTO diary VALUES ('bad', (1, 'x'), 1.5)};
$n3->start;
joins_from_log($n3, $leader, 'a rebuilt voter');
is($n3->sql('SELECT * FROM diary'), 'bad|(1,x)|1.5', 'it has replayed the migrations since its backup');
cmp_ok($n3->sql($id_query), '>', $old_id, 'it votes under its old name, as a new member');
is($n3->status('voters'), 3, 'in place of the old one');
$cluster->switch_over($n3);
$cluster->write_until_ok('INSERT INTO t (v) VALUES (5)');
is($n3->sql('SELECT v FROM t WHERE id <> 1000 ORDER BY id DESC LIMIT 1'), 5, 'its sequence goes on after all others');
$cluster->assert_same_digest('t');

# ---- Copies of another history

my $members = $n3->sql('SELECT count(*) FROM quorum.nodes');
$late->start;
$late->sql(sprintf(q{SELECT quorum.create_cluster_from_backup('late', '%s', 'any')}, $late->peer_conninfo), timeout => 60);
my $twin = copy_of($cluster, $late, 'twin');
$twin->start;
is_refused($twin, $n3, qr/another cluster/, 'a copy of another cluster with the same tables');
is($n3->sql('SELECT count(*) FROM quorum.nodes'), $members, 'before it is a member');
joins_from_log($twin, $late, 'a copy from the current generation');
$_->sql('INSERT INTO t (v) SELECT 6 FROM generate_series(1, 5)') foreach $twin, $late, $twin;
is($late->sql('SELECT count(*) FROM t WHERE v = 6'), 15, 'in multi-primary mode, it draws its own share of a sequence');

# ---- A backup by a tool that copies all files, with the identity and the journal

$late->sql(sprintf(q{
	CREATE SUBSCRIPTION inherited CONNECTION '%s' PUBLICATION absent WITH (connect = false);
	ALTER SUBSCRIPTION inherited ENABLE}, $n1->connstr));
$late->sql(q{BEGIN; PREPARE TRANSACTION 'undecided'});
my $whole = copy_of($cluster, $late, 'whole');
PostgreSQL::Test::Utils::system_or_bail('cp', '-a', $late->data_dir . '/pg_quorum', $whole->data_dir);
$late->sql(q{ROLLBACK PREPARED 'undecided'});
$late->sql('ALTER SUBSCRIPTION inherited DISABLE; INSERT INTO t (v) VALUES (7)');
$whole->start;
ok(!-e $whole->data_dir . '/pg_quorum/pgsql_tmp_journal/identity', "a restored backup does not keep its source's identity");
is_refused($whole, $late, qr/subscription "inherited" is enabled/, "a copy that would consume its source's subscription");
$whole->sql('ALTER SUBSCRIPTION inherited DISABLE');
like(joins_from_log($whole, $late, 'a backup of all files')->{stderr}, qr/WARNING:.*has prepared transactions/,
	'with a warning about the prepared transaction that it inherited');
is($whole->sql('SELECT count(*) FROM t WHERE v = 7'), 1, 'it has the later commit, once');
$whole->sql(q{ROLLBACK PREPARED 'undecided'});

# ---- A copy that has run without the library

my $bare = copy_of($cluster, $twin, 'bare');
$bare->append_conf('postgresql.conf', q{shared_preload_libraries = ''});
$bare->start;
isnt($bare->query('INSERT INTO t (v) VALUES (7)')->{sqlstate}, '', 'without the library, a copy takes no rows');
$bare->sql('ALTER TABLE t ALTER v SET DEFAULT 7');
$bare->append_conf('postgresql.conf', q{shared_preload_libraries = 'pg_quorum'});
$bare->restart;
my $messages = try_join($bare, $late)->{stderr};
like($messages, qr/WARNING:.*pg_quorum was not loaded.*is a member now/s, 'the join warns before it goes on in the background');
like($messages, qr/ERROR:\s+55000.*definitions do not match.*public\.t\.v/s, 'and finds its DDL');

$cluster->cleanup;

# ---- Marked tables beside a replicated schema

$cluster = QuorumCluster->new(nodes => ['m1'], conf => 'quorum.commit_timeout = 120s');
my $m1 = $cluster->wait_for_leader;
my $grade = q{CREATE TYPE grade AS ENUM ('a')};
$m1->sql($_, timeout => 60)
  foreach "$grade; CREATE TYPE size AS ENUM ('s'); CREATE SCHEMA app; CREATE TABLE exam (g grade PRIMARY KEY)",
  q{SELECT quorum.replicate('exam')}, q{SELECT quorum.replicate_schema('app')}, q{SELECT quorum.hold_log('m2')};
my $m2 = copy_of($cluster, $m1, 'm2');
my $collation = $m1->has_icu ? q{provider = icu, locale = 'und-u-ks-level2', deterministic = false} : q{locale = 'C'};
$m1->sql($_, timeout => 60)
  foreach q{ALTER TYPE grade ADD VALUE 'b'}, q{ALTER TYPE size ADD VALUE 'm'},
  qq{CREATE TYPE app.color AS ENUM ('red'); CREATE COLLATION app.any_case ($collation);
	CREATE TABLE app.words (word text COLLATE app.any_case PRIMARY KEY)},
  'CREATE TABLE shirt (s size PRIMARY KEY, c app.color); CREATE TABLE sale (s size PRIMARY KEY REFERENCES shirt)',
  q{SELECT quorum.replicate('shirt')}, q{SELECT quorum.replicate('sale')},
  q{INSERT INTO exam VALUES ('b'); INSERT INTO shirt VALUES ('m', 'red')};
$m2->start;
is_refused($m2, $m1, qr/Type public\.size has the labels/, 'a copy that lacks a label which is not in the log');
$m2->sql(q{ALTER TYPE size ADD VALUE 'm'});
joins_from_log($m2, $m1, 'a copy that lacks a label which is in the log');
is($m2->sql('SELECT * FROM exam, shirt'), 'b|m|red', 'it has the rows with the new labels');

my $m3 = $cluster->add_instance('m3');
$m3->sql(qq{$grade; CREATE TYPE size AS ENUM ('s', 'm')});
is_refused($m3, $m1, qr/Type public\.grade has the labels/, 'an empty node whose own type lacks a label');
$m3->sql(q{ALTER TYPE grade ADD VALUE 'b'});
my @needs = (
	[ 'collation public.bytes', 'CREATE COLLATION bytes FROM "C"' ],
	[ 'function public.one', 'CREATE FUNCTION one() RETURNS int RETURN 1' ],
	[ 'operator class public.own_ops',
		'CREATE OPERATOR CLASS own_ops FOR TYPE int USING hash AS OPERATOR 1 =, FUNCTION 1 hashint4(int)' ],
	[ 'type public.amount', 'CREATE DOMAIN amount AS int' ]);
$_->sql(join('; ', map { $_->[1] } @needs)) foreach $m1, $m2;
$m1->sql(q{CREATE TABLE coat (id int PRIMARY KEY DEFAULT one(), c app.color, a amount, b text COLLATE bytes);
	CREATE INDEX ON coat USING hash (id own_ops); SELECT quorum.replicate('coat')}, timeout => 60);
foreach my $need (@needs)
{
	is_refused($m3, $m1, qr/"public\.coat".*\Q$need->[0]/s, "an empty node without $need->[0]");
	$m3->sql($need->[1]);
}
is(try_join($m3, $m1)->{sqlstate}, '', 'an empty node needs no type or collation of a replicated schema');
is($m3->sql('SELECT * FROM exam, shirt'), 'b|m|red', 'it has the rows that use them');

$cluster->cleanup;
done_testing();
