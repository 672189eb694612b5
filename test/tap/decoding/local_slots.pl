# Logical slots that belong to one node: publications and streams leave out the extension's tables, an
# initial copy succeeds beside writers, and whatever would make a consumer miss changes is an error.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use File::Copy qw(copy);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotReader;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, conf => <<'CONF');
wal_level = logical
logical_decoding_work_mem = 64kB
quorum.election_timeout = 10s
fsync = off
CONF
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql('SELECT quorum.replicate_database()');
$leader->sql('CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION everything FOR ALL TABLES');
$cluster->wait_applied;

# ---- publications
is($_->sql('SELECT schemaname, tablename FROM pg_publication_tables'), 'public|t',
	'FOR ALL TABLES lists only the table of the application') foreach $leader, $follower;
is($leader->sql(q{SELECT (pg_get_publication_tables('everything')).relid::regclass}), 't', 'also in a select list');
is($leader->sql(q{SELECT (SELECT count(*) FROM pg_get_publication_tables('everything'))}), 1, 'and in a subquery');
my $other_variant = QuorumCluster::server_version() >= 16 ? q{'everything'::text} : q{VARIADIC '{everything}'::text[]};
is($leader->query("SELECT quorum.publication_tables($other_variant)")->{sqlstate}, '0A000',
	'the function for other server versions is refused');

# The server still counts them as published, and refuses UPDATE without a replica identity.
is( $leader->sql(q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class AS c
		WHERE relnamespace = 'quorum'::regnamespace AND relkind = 'r' AND relreplident = 'd'
			AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary)}),
	'position position_ring service_dump', 'the tables that the extension updates by SQL have a replica identity');
$leader->sql("SELECT quorum.set_writes('$_')") foreach 'leader', 'any';
$cluster->wait_applied;

# ---- initial copies
my $reader = SlotReader->new($follower);
$reader->query('BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ');
$reader->create_slot('used', 'test_decoding', 'USE_SNAPSHOT') or die $reader->error;
$leader->sql('INSERT INTO t VALUES (1)');
$cluster->wait_applied;
is(eval { $reader->value('SELECT count(*) FROM t') } // $@, 0, 'a walsender reads under the snapshot of its slot');
is($reader->query('COPY t TO STDOUT'), '00000 T', 'with COPY too');
$reader->query('COMMIT');

my (undef, $snapshot) = $reader->create_slot('exported', 'test_decoding');
$leader->sql('INSERT INTO t VALUES (2)');
is($follower->query("BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '$snapshot'; TABLE t")->{rows},
	1, 'another session reads under the exported snapshot');

# ---- streams
$leader->sql(q{SELECT quorum.set('key', '1')});
$leader->sql('INSERT INTO t VALUES (3)');
$reader->start('exported') or die $reader->error;
is_deeply([ map { @{ $_->{changes} } } $reader->read_until(qr/:3$/) ],
	[ map { "table public.t: INSERT: id[integer]:$_" } 2, 3 ], 'the stream has no table of the extension');
$reader->close;

sub decoded
{
	my ($node, $slot, %options) = @_;
	$node->sql('CHECKPOINT');
	return $node->query(qq{SELECT DISTINCT substring(data FROM '^(?:table [^:]*|message|streaming \\w+)') AS kind
		FROM pg_logical_slot_peek_changes('$slot', NULL, NULL, 'stream-changes', '@{[ $options{stream} // 'off' ]}')
		WHERE data ~ '^(table|message|streaming)' ORDER BY kind}, dbname => $options{dbname} // 'postgres');
}
is(decoded($follower, 'used')->{rows}, 'table public.t', 'nor has what the SQL functions return');
is($follower->sql(q{SELECT FROM pg_logical_slot_peek_changes('used', NULL, NULL) LIMIT 0; SHOW dynamic_library_path}),
	'$libdir', 'they leave the library path of the session as it was');
is($follower->query(q{SELECT pg_create_logical_replication_slot('absent', 'no_such_plugin')})->{ok}, 0,
	'a plugin that does not exist is an error');

# ---- start positions from elsewhere
$reader = SlotReader->new($follower);
ok(!$reader->start('used', 'FF/0'), 'a start position beyond the WAL is refused');
like($reader->error, qr/^55000 .*does not belong.*own LSNs.*new initial copy/, 'with the remedy');
ok(!$reader->start('used', '40000000/100'), 'so is the position of a cluster slot');
like($reader->error, qr/^55000 .*from a cluster slot/, 'with its reason');
$reader->close;

# ---- changes under a replication origin, as those of a subscription are
$_->sql("SELECT pg_create_logical_replication_slot('back_" . $_->name . "', 'test_decoding')") foreach $leader, $follower;

sub local_changes
{
	my ($node, $only_local) = @_;
	$cluster->wait_applied;
	$node->sql('CHECKPOINT');
	return $node->query(qq{SELECT count(*) FROM pg_logical_slot_peek_changes('back_${\ $node->name}', NULL, NULL,
		'only-local', '$only_local') WHERE data ~ 'INSERT'});
}
$leader->sql('INSERT INTO t VALUES (4)');
is(local_changes($follower, 'on')->{rows}, 1, 'a filter by origin passes ordinary changes');
$leader->sql(q{SELECT pg_replication_origin_create('upstream')});
$leader->sql(q{SELECT pg_replication_origin_session_setup('upstream'); INSERT INTO t VALUES (5)});
is(local_changes($leader, 'on')->{rows}, 1, 'the writer leaves out changes that have an origin');
is(local_changes($follower, 'on')->{sqlstate}, '0A000', 'another node cannot, and fails');
is(local_changes($follower, 'off')->{rows}, 2, 'unless the consumer takes all origins');
$_->sql("SELECT pg_drop_replication_slot('back_" . $_->name . "')") foreach $leader, $follower;

# ---- other databases
$follower->sql('CREATE DATABASE other');
$follower->sql(q{SELECT pg_create_logical_replication_slot('elsewhere', 'test_decoding')}, dbname => 'other');
$follower->sql('CREATE SCHEMA quorum; CREATE TABLE quorum.mine AS SELECT 1; CREATE PUBLICATION p FOR ALL TABLES',
	dbname => 'other');
is($follower->sql('SELECT tablename FROM pg_publication_tables', dbname => 'other'), 'mine',
	'another database publishes a schema named quorum');
is(decoded($follower, 'elsewhere', dbname => 'other')->{rows}, 'table quorum.mine', 'and decodes it');
$reader = SlotReader->new($follower, database => 'other');
is($reader->value('SHOW dynamic_library_path'), '$libdir', 'its walsenders have the configured library path');
ok($reader->start('elsewhere', 'FF/0'), 'and accept any start position');
$reader->close;

# ---- a node leaves while everything is published
$leader->sql("SELECT quorum.remove_node('" . $follower->name . "')");
QuorumCluster::wait_until('the node to know of its removal', sub { ($follower->status('role') // '') eq 'removed' });
my $left = $follower->query('SELECT quorum.leave_cluster()');
ok($left->{ok}, 'leave_cluster() works with FOR ALL TABLES') or diag($left->{stderr});

# ---- the links lead to another file than the preloaded one, as after the installation of a new package
my $directory = PostgreSQL::Test::Utils::tempdir();
copy($follower->sql(q{SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'}) . '/pg_quorum.so', $directory) or die $!;
$follower->append_conf('postgresql.conf', "dynamic_library_path = '$directory:\$libdir'");
$follower->restart;
$reader = SlotReader->new($follower);
$reader->start('used', 'FF/0');
like($reader->error, qr/^55000 .*does not belong/, 'the preloaded library still wraps the plugin');
$reader->close;

done_testing();
