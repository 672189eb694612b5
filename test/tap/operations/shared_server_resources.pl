# Tier: extra; also pg18
# The extension shares its server: it leaves callback slots free, holds no transaction while idle,
# and reports a worker that dies.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, conf => "wal_level = logical\nautovacuum = off");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $is_link = q{query LIKE 'peer stream from%'};

sub eventually
{
	my ($node, $query, $expected, $name) = @_;
	my $found;
	eval { QuorumCluster::wait_until($name, sub { ($found = $node->sql($query)) =~ $expected }, 30) };
	return like($found, $expected, $name);
}

# ---- callback slots
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
$leader->sql('CREATE TABLE t (id serial PRIMARY KEY, v text); CREATE PUBLICATION p FOR TABLE t');
$leader->sql(q{SELECT pg_create_logical_replication_slot('s', 'pgoutput')});
is( $leader->safe_psql(
		'postgres', q{
	INSERT INTO t (v) VALUES ('first');
	ALTER TABLE t ADD n int;
	CREATE TEMP TABLE scratch AS SELECT 1;
	SELECT pg_filenode_relation(0, pg_relation_filenode('t'));
	SELECT count(*) > 0 FROM pg_logical_slot_peek_binary_changes('s', NULL, NULL, 'proto_version', '1', 'publication_names', 'p')}),
	"t\nt",
	'a session that wrote and ran DDL has relcache callback slots left for logical decoding');
$leader->sql(q{SELECT pg_drop_replication_slot('s')});

# ---- no transaction while idle
my $in_transaction = q{SELECT count(*) FROM pg_stat_activity
	WHERE pid <> pg_backend_pid() AND (xact_start IS NOT NULL OR state <> 'idle' OR pid IN (SELECT pid FROM pg_locks))};

sub link_holds_no_transaction
{
	my ($kind) = @_;
	eventually($follower, "SELECT backend_type, ssl FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) WHERE $is_link",
		qr/^\Q$kind\E$/, "the link is of the kind $kind");
	eventually($follower, $in_transaction, qr/^0$/, "$kind: no link and no worker is active or in a transaction");
	eventually($follower, "SELECT state_change > query_start + interval '0.5 s' FROM pg_stat_activity WHERE $is_link",
		qr/^t$/, "$kind: nor does the link look abandoned");
	return;
}

sub reconnect { return $follower->sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE $is_link"); }

$leader->sql(q{SELECT quorum.try_lock('starts the services worker')});
eventually($leader, q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum keeper'}, qr/^1$/, 'the services worker runs');
eventually($leader, $in_transaction, qr/^0$/, 'and nothing on its node is active or in a transaction');
link_holds_no_transaction('walsender|f');

$leader->sql('ALTER ROLE quorum_link NOREPLICATION');
$cluster->wait_applied;
reconnect();
link_holds_no_transaction('client backend|f');

my $key = $follower->data_dir . '/server.key';
system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=follower),
	'-keyout', $key, '-out', $follower->data_dir . '/server.crt');
chmod(0600, $key);
$follower->append_conf('postgresql.conf', 'ssl = on');
$follower->reload;
eventually($follower, 'SHOW ssl', qr/^on$/, 'TLS is on');
reconnect();
link_holds_no_transaction('client backend|t');

my $nested = $follower->query(q{DO $$ BEGIN CALL quorum.peer_stream(1, '1', 1, 'n1', 1, '1'); END $$});
is($nested->{sqlstate}, '25001', 'a link does not end the transaction under a procedure that calls it');

# ---- a worker that dies
my $last_error = q{SELECT coalesce(last_error, '') FROM quorum.status};
foreach my $worker ('apply', 'check')
{
	my $session = $follower->session;
	$session->query_safe("SET quorum.read_consistency = 'local'");

	# While the postmaster is stopped it cannot start a successor.
	my ($postmaster) = slurp_file($follower->data_dir . '/postmaster.pid') =~ /^(\d+)/;
	my $pid = $follower->process_pid(qr/: quorum $worker\b/);
	my $shown;
	kill('STOP', $postmaster);
	kill('TERM', $pid);
	eval { QuorumCluster::wait_until('last_error', sub { $shown = $session->query_safe($last_error) }, 10) };
	kill('CONT', $postmaster);
	$session->quit;
	like($shown, qr/^worker "quorum $worker" exited: terminating .* administrator command/, "the end of the $worker worker is reported");
	eventually($follower, $last_error, qr/^$/, 'until it runs again');
}

# The index is large enough for the index builder, which retries after a lack of resources.
$leader->sql(q{
	CREATE FUNCTION key_of(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN
		IF current_setting('test.fail', true) = 'on' THEN RAISE out_of_memory USING MESSAGE = 'secret ' || n; END IF;
		RETURN n;
	END $$;
	CREATE TABLE large (n int PRIMARY KEY, filler text);
	INSERT INTO large SELECT n, repeat('x', 1000) FROM generate_series(1, 10000) AS n}, timeout => 60);
$cluster->wait_applied;

sub let_index_fail
{
	my ($value) = @_;
	$follower->append_conf('postgresql.conf', "test.fail = $value");
	$follower->reload;
	QuorumCluster::wait_until('the reload', sub { $follower->sql(q{SELECT current_setting('test.fail', true)}) eq $value });
	return;
}
let_index_fail('on');
$leader->sql('CREATE INDEX ON large (key_of(n))', timeout => 60);
eventually($follower, $last_error, qr/^worker "quorum index builder" exited: error with SQLSTATE 53200; see the server log$/,
	'an error that ends a worker is reported, without values of rows');
let_index_fail('off');
eventually($follower, "SELECT count(*), ($last_error) FROM pg_index WHERE NOT indisvalid", qr/^0\|$/, 'the report ends when the cause is gone');

done_testing();
