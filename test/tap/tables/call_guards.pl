# Tier: extra
# Independent servers refuse calls that would lose data, let their copies differ or grant privileges, and malformed
# requests of other nodes.  "make coverage" lists the errors that no test reaches.
use strict;
use warnings;
use lib 'test/lib';
use Guards;
use Publisher;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, setup => 'tables',
	conf => $Publisher::SUBSCRIBER_CONF . "quorum.election_timeout = 10s\nquorum.check_interval = 0\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my ($leader_name, $follower_name) = map { $_->name } $leader, $follower;
my ($leader_address, $follower_address) = map { $_->peer_conninfo } $leader, $follower;
$cluster->wait_for_newest_log_format;
$_->sql('CREATE ROLE stranger') foreach $cluster->nodes;
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'one'); CREATE TABLE own (id int PRIMARY KEY)});
$cluster->mark('t');
my $table_id = $leader->sql(q{SELECT table_id FROM quorum.replicated_table WHERE relation = 't'::regclass});
my $cluster_id = Guards::cluster_id($leader);
my $cluster_hex = sprintf('%x', $cluster_id);
my $leader_id = $leader->sql("SELECT node_id FROM quorum.node_members() WHERE node_name = '$leader_name'");

# ---- privileges that were granted too widely

sub stream
{
	my %given = (cluster => "'$cluster_hex'", from => 9, incarnation => q{'1'}, journal => q{'1:1:0'}, generation => q{''}, @_);
	return "CALL quorum.peer_stream(9, $given{cluster}, $given{from}, 'test', $leader_id, "
	  . join(', ', @given{qw(incarnation journal generation)}) . ')';
}

$leader->sql('GRANT EXECUTE ON ROUTINE quorum.force_new_cluster, quorum.peer_stream TO stranger');
Guards::check($leader,
	[ 'a new cluster for an ordinary role', 'SET ROLE stranger; SELECT quorum.force_new_cluster(true)', '42501', qr/to force a new/ ],
	[ 'a peer stream for an ordinary role', 'SET ROLE stranger; ' . stream(), '42501', qr/to open a peer stream/ ]);
$leader->sql('REVOKE EXECUTE ON ROUTINE quorum.force_new_cluster, quorum.peer_stream FROM stranger');

$leader->sql('GRANT EXECUTE ON FUNCTION quorum.keep_rows_local TO stranger; REVOKE EXECUTE ON FUNCTION txid_status FROM PUBLIC');
Guards::check($leader,
	[ "local rows for another role's table", q{SET ROLE stranger; SELECT quorum.keep_rows_local('own')}, '42501', qr/must be owner/ ],
	[ 'a way around a revoked function', 'SET ROLE stranger; SELECT quorum.xact_status(3::bigint)', '42501', qr/txid_status/ ]);
$leader->sql('REVOKE EXECUTE ON FUNCTION quorum.keep_rows_local FROM stranger');

# ---- requests of other nodes

my $PEER = 'SET ROLE quorum_peer;';
my $COPY = "$PEER BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY;";
Guards::check($leader,
	[ 'a stream in a transaction', "$PEER BEGIN; " . stream(), '25001', qr/outside of a transaction block/ ],
	[ 'a stream with a null', $PEER . stream(journal => 'NULL'), '22004', qr/must not be null/ ],
	[ 'a stream with a negative number', $PEER . stream(incarnation => q{'-1'}), '22023', qr/argument incarnation/ ],
	[ 'a stream with half a journal position', $PEER . stream(journal => q{'1:1'}), '22023', qr/argument journal/ ],
	[ 'a stream with a malformed generation', $PEER . stream(generation => q{'?'}), '22023', qr/argument generation/ ],
	[ 'a stream from node 0', $PEER . stream(from => 0), '08P01', qr/without a number/ ],

	[ 'a copy with a null', "$COPY CALL quorum.send_tables(2, NULL)", '22004', qr/must not be null/ ],
	[ 'a copy in an unknown format', "$COPY CALL quorum.send_tables(99, '$cluster_id')", '0A000', qr/protocol version 99/ ],
	[ 'a copy for another cluster', "$COPY CALL quorum.send_tables(2, '1')", '55000', qr/member of another cluster/ ],
	[ 'a copy without a snapshot', "$PEER CALL quorum.send_tables(2, '$cluster_id')", '25001', qr/send_tables\(\) must be called/ ],
	[ 'schemas without a snapshot', "$PEER SELECT quorum.hold_schemas(); SELECT quorum.schema_scripts()", '25001', qr/a copy must be read/ ],
	[ 'sums with a null', "$COPY CALL quorum.send_sums(NULL, 1)", '22004', qr/must not be null/ ],
	[ 'sums of too many buckets', "$COPY CALL quorum.send_sums($table_id, 2000000000)", '22023', qr/number of buckets/ ],
	[ 'rows outside of a copy', "$COPY CALL quorum.send_rows($table_id, 8, '\\xff')", '55000', qr/was not sent in this transaction/ ],
	[ 'too few bits for the buckets', "$COPY CALL quorum.send_tables(2, '$cluster_id'); CALL quorum.send_rows($table_id, 64, '\\xff')",
		'22023', qr/length of the bucket list/ ],
	[ 'a null for a view', "$COPY CALL quorum.send_view(NULL)", '22004', qr/must not be null/ ],
	[ 'a local table as a view', "$COPY CALL quorum.send_view('own'::regclass)", '42809', qr/not a replicated materialized view/ ],
	[ "an independent server's large objects", "$COPY CALL quorum.send_large_objects()", '55000', qr/are not replicated/ ],
	[ 'the hashes of a local table', "$PEER SELECT quorum.row_hashes('own'::regclass)", '42809', qr/not a table of an extension/ ],
	[ 'a comparison without buckets', "$PEER SELECT quorum.bucket_sums($table_id, 0)", '22023', qr/number of buckets/ ],
	[ 'a bucket beyond the last', "$PEER SELECT quorum.bucket_rows($table_id, 4, '{4}')", '22023', qr/no such bucket/ ],
	[ 'a null for a bucket', "$PEER SELECT quorum.bucket_rows($table_id, 4, '{NULL}')", '22023', qr/no such bucket/ ],
	[ 'a log snapshot of the future', "$PEER SELECT quorum.log_state(1000000)", '22023', qr/not in the log/ ],
	[ 'an unknown lock mode', "$PEER SELECT quorum.hold_tables(9, 0, '{public,t,99}', 0)", '22023', qr/in mode 99/ ],
	[ 'an unknown write mode', "$PEER SELECT quorum.request_writes(7)", '22023', qr/invalid write mode/ ],
	[ 'the demotion of all voters', "$PEER SELECT quorum.request_voters('{1,2}', false)", '22023', qr/only one node/ ],
	[ 'the promotion of a stranger', "$PEER SELECT quorum.request_voters('{99}', true)", '42704', qr/no longer a member/ ]);

# The node tries out a definition and returns why it does not fit.
my $create = 'CREATE TABLE public.new (id int PRIMARY KEY);';
my %definitions = (
	"$create CREATE ROLE boss SUPERUSER;" => qr/not needed to create the table/,
	"$create DROP TABLE public.own;" => qr/not needed to create the table/,
	"$create ALTER TABLE public.own OWNER TO stranger;" => qr/not needed to create the table/,
	"$create GRANT SELECT ON public.own TO stranger;" => qr/privileges for something else/,
	"$create DO LANGUAGE plpgsql 'BEGIN END';" => qr/an unknown block/);
foreach my $definition (sort keys %definitions)
{
	like($leader->sql("$PEER SELECT quorum.check_replicate('public', 'new', '', \$\$$definition\$\$)"),
		$definitions{$definition}, "refused: $definition");
}
is($leader->sql(q{SELECT to_regrole('boss'), to_regclass('new'), has_table_privilege('stranger', 'own', 'SELECT')}),
	'||f', 'the definitions have had no effect');

# ---- members

sub rejoin
{
	my ($name, $address) = @_;
	return "CALL quorum.rejoin_cluster($name, '$address', via => '" . $leader->peer_conninfo(user => 'quorum_operator') . q{')};
}

Guards::check($leader,
	[ "another node's address", "SELECT quorum.alter_node('$leader_name', '$follower_address')", '42710', qr/already used/ ],
	[ 'an address for a stranger', "SELECT quorum.alter_node('n9', '$follower_address')", '42704', qr/no node named/ ],
	[ 'holding the log for ever', q{SELECT quorum.hold_log('n9', '100 years')}, '22023', qr/at most \d+ days/ ],
	[ 'a second cluster beside a majority', 'SELECT quorum.force_new_cluster(true)', '55000', qr/cluster is not lost/ ],
	[ 'a rejoin of the leader', rejoin("'$leader_name'", $leader_address), '55000', qr/leader cannot rejoin/ ]);
Guards::check($follower,
	[ 'a rejoin in a transaction', 'BEGIN; ' . rejoin("'$follower_name'", $follower_address), '25001', qr/transaction block/ ],
	[ 'a rejoin without a name', rejoin('NULL', $follower_address), '22004', qr/must not be null/ ],
	[ "a rejoin under another node's name", rejoin("'$leader_name'", $follower_address), '42710', qr/but not both/ ]);

# ---- marked tables

Guards::check($leader,
	[ 'a write that cannot be counted', q{SET track_counts = off; INSERT INTO t VALUES (2, 'two')}, '55000', qr/track_counts/ ],
	[ 'a capture before the change', 'BEGIN; CREATE TRIGGER early BEFORE INSERT ON own FOR EACH ROW EXECUTE FUNCTION quorum.capture();'
		  . 'INSERT INTO own VALUES (1)', '39P01', qr/AFTER ROW trigger/ ],
	[ 'a captured truncation without one', 'BEGIN; CREATE TRIGGER wrong AFTER INSERT ON own EXECUTE FUNCTION quorum.capture_truncate();'
		  . 'INSERT INTO own VALUES (1)', '39P01', qr/TRUNCATE trigger/ ],
	[ 'a comparison under an old snapshot', q{BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT quorum.verify('t')}, '25001', qr/isolation/ ],
	[ 'a local table in place of a marked one', 'BEGIN; ALTER TABLE t RENAME TO old; ALTER TABLE own RENAME TO t; COMMIT',
		'0A000', qr/cannot give the name/ ],
	[ 'a schema with a marked table', q{SELECT quorum.replicate_schema('public')}, '55000', qr/replicated individually/ ],
	[ 'all databases in multi-primary mode', 'SELECT quorum.replicate_instance()', '0A000', qr/only in single-primary mode/ ],
	[ 'a null for overwrite', 'SELECT quorum.resume_tables(NULL)', '22004', qr/must not be null/ ]);

# ---- locks and queues

my $token = $leader->sql(q{SELECT quorum.lock('job', '1 hour')}, timeout => 120);
$leader->sql(q{SELECT quorum.send('jobs', '1', id => 'first')});
my $receipt = $leader->sql(q{SELECT token FROM quorum.receive('jobs', ttl => '1 hour')});
Guards::check($leader,
	[ 'locks on one node only', q{SELECT quorum.unreplicate('quorum.lease')}, '0A000', qr/stays replicated/ ],
	[ 'a lock without a name', q{SELECT quorum.try_lock('')}, '22023', qr/must have 1 to/ ],
	[ 'a lock that has expired already', q{SELECT quorum.try_lock('other', '-1 s')}, '22023', qr/positive interval/ ],
	[ 'a lock with too much data', q{SELECT quorum.try_lock('other', data => to_jsonb(repeat('x', 100000)))}, '54000', qr/lock data/ ],
	[ 'a lock whose release may be rolled back', "BEGIN; SELECT quorum.unlock('job', $token); SELECT quorum.try_lock('job')",
		'55006', qr/being released/ ],
	[ 'more time for a message that is done',
		"BEGIN; SELECT quorum.done('jobs', 'first', $receipt); SELECT quorum.extend('jobs', 'first', $receipt)", '55006', qr/marked done/ ]);

# ---- the border between a replicated schema and the rest

$leader->sql('CREATE SCHEMA shared; CREATE SCHEMA family; CREATE TABLE family.parent (id int PRIMARY KEY);'
	  . 'CREATE TABLE child (PRIMARY KEY (id)) INHERITS (family.parent); CREATE TYPE mood AS ENUM ()');
$cluster->set_writes('leader');
$leader->sql(q{SELECT quorum.replicate_schema('shared')}, timeout => 120);
$leader->sql('CREATE TABLE shared.s (id int PRIMARY KEY); ALTER TABLE shared.s OWNER TO stranger; GRANT USAGE ON SCHEMA shared TO stranger');
Guards::check($leader,
	[ 'the system catalogs', q{SELECT quorum.replicate_schema('pg_catalog')}, '42809', qr/cannot be replicated/ ],
	[ 'a schema twice', q{SELECT quorum.replicate_schema('shared')}, '55000', qr/already replicated/ ],
	[ 'a schema after a write', q{BEGIN; INSERT INTO own VALUES (1); SELECT quorum.replicate_schema('family')}, '25001', qr/before the/ ],
	[ 'a parent without its child', q{SELECT quorum.replicate_schema('family')}, '0A000', qr/belongs to one of schema/ ],
	[ 'a local child', 'ALTER TABLE own INHERIT shared.s', '0A000', qr/or neither/ ],
	[ 'a move into the schema', 'ALTER TABLE own SET SCHEMA shared', '0A000', qr/cannot move/ ],
	[ 'a move out of the schema', 'ALTER TABLE shared.s SET SCHEMA public', '0A000', qr/cannot move/ ],
	[ 'a column of a local type', 'ALTER TABLE shared.s ADD m mood', '0A000', qr/cannot depend on type mood/ ],
	[ 'DROP OWNED', 'DROP OWNED BY stranger', '0A000', qr/DROP OWNED/ ],
	[ 'one table of the schema as a local one', q{SELECT quorum.unreplicate('shared.s')}, '55000', qr/with its schema/ ],
	[ 'the end of what has not begun', 'SELECT quorum.unreplicate_database()', '55000', qr/database is not replicated/ ]);

# ---- a server that is not a member yet

my $outsider = $cluster->add_instance('n3');
$outsider->{outside} = 1;
my $address = $outsider->peer_conninfo;
my $join = "SELECT quorum.join_cluster('n3', '$address', via => '" . $leader->peer_conninfo(user => 'quorum_operator') . q{')};
$outsider->sql(q{ALTER ROLE quorum_link PASSWORD 'right'});
my $init = "SELECT quorum.init('n3', '$address passfile=" . $outsider->basedir . '/pgpass';
Guards::check($outsider,
	[ "a peer role's wrong password", "$init', 'wrong')", '28P01', qr/has another password/ ],
	[ 'a password of two lines', "$init user=new', E'a\\n*:*:*:*:b')", '22023', qr/line break/ ],
	[ 'a join with another table of that name', "CREATE TABLE t (id int PRIMARY KEY, v int); $join", '55000', qr/local table "public.t"/ ],
	[ 'a join with rows of its own', "ALTER TABLE t ALTER v TYPE text; INSERT INTO t VALUES (7); $join", '55000', qr/overwrite/ ],
	[ 'a join with a schema of its own', "DROP TABLE t; CREATE SCHEMA shared CREATE TABLE mine (); $join", '55000', qr/local schema "shared"/ ]);

# ---- a subscription that moves to the next leader

my $publisher = Publisher->new;
my $connection = q{CONNECTION '} . $publisher->conninfo . q{' PUBLICATION feed};
$publisher->sql('CREATE SCHEMA shared CREATE TABLE s (id int PRIMARY KEY); CREATE PUBLICATION feed FOR TABLE shared.s');
$follower->sql("SET default_transaction_read_only = off; CREATE SUBSCRIPTION feed $connection WITH (connect = false, slot_name = own)");
$leader->sql("CREATE ROLE feeder LOGIN SUPERUSER; SET ROLE feeder; CREATE SUBSCRIPTION feed $connection");
Publisher::wait_for($leader, 'SELECT tables_syncing FROM quorum.subscriptions', 0);
Guards::check($leader, [ 'a second subscription on its slot',
	"CREATE SUBSCRIPTION twin $connection WITH (connect = false, slot_name = feed)", '42710', qr/share its replication slot/ ]);
$leader->sql('ALTER ROLE feeder NOSUPERUSER');
$cluster->switch_over($follower);
foreach my $case (
	[ 'an owner that is missing', qr/does not exist on this node/, 'CREATE ROLE feeder LOGIN SUPERUSER' ],
	[ 'an owner with more privileges', qr/is a superuser only on this node/, 'ALTER ROLE feeder NOSUPERUSER' ],
	[ 'a local subscription of that name', qr/subscription of its own/ ])
{
	my ($name, $message, $remedy) = @$case;
	my $error;
	QuorumCluster::wait_until("the takeover to fail for $name",
		sub { ($error = $follower->sql('SELECT last_error FROM quorum.subscription')) =~ $message }, 60, sub { $error });
	like($error, $message, "refused: a takeover with $name");
	$follower->sql($remedy) if $remedy;
}

$cluster->all_show('SELECT * FROM t', '1|one', 'the marked table is unchanged');
$cluster->all_show('SELECT voters FROM quorum.status', 2, 'and so are the members');

done_testing();
