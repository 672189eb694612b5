# Tier: long
# A session in a tagged database has all that one in the home database has, nothing leaks between
# databases, and what stays in the home database is refused elsewhere.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use Instance;
use IPC::Run;
use QuorumCluster;
use SlotReader;
use Test::More;
use WireClient;

my $has_cluster_slots = ClusterSlots::are_supported();
my $cluster = Instance->new(conf => <<'CONF');
wal_level = logical
quorum.cluster_slots = on
quorum.slot_sync_interval = 1s
quorum.election_timeout = 10s
wal_sender_timeout = 0
wal_retrieve_retry_interval = 500ms
fsync = off
CONF
my $leader = $cluster->wait_for_leader;
my ($follower, $third) = $cluster->followers;
my $LOCAL = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

sub client { my ($node, $database) = @_; return WireClient->new($node, database => $database); }
sub in { my ($database, $sql) = @_; return $leader->sql($sql, dbname => $database, timeout => 120); }

sub is_refused
{
	my ($node, $database, $sql, $sqlstate, $message) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = $node->query($sql, dbname => $database, timeout => 90);
	return like("$result->{sqlstate} $result->{stderr}", qr/^$sqlstate .*$message/s, "$database refuses $sql");
}

sub switch_over_to
{
	my ($node) = @_;
	$leader = $cluster->switch_over($node);
	$cluster->wait_applied;
	return;
}

sub has_ended
{
	my ($client) = @_;
	return eval { QuorumCluster::wait_until('the session to end', sub { !eval { $client->value('SELECT 1') } }) };
}

# ---- adoption: roles, and sessions that were open before
in(postgres => q{CREATE ROLE app LOGIN PASSWORD 'secret' CONNECTION LIMIT 9; ALTER ROLE app SET work_mem = '5MB';
	GRANT pg_monitor TO app; GRANT SET ON PARAMETER log_statement TO app; CREATE ROLE pooled LOGIN IN ROLE quorum_writer});
$cluster->add_database_by_hand('a');
$_->sql("$LOCAL CREATE DATABASE own") foreach $cluster->nodes;
$_->sql("$LOCAL CREATE DATABASE b") foreach $cluster->nodes;
my ($early, $early_reader) = map { client($_, 'b') } $leader, $follower;
$_->value('SELECT 1') foreach $early, $early_reader;
foreach my $node ($cluster->nodes)
{
	$node->sql("$LOCAL SECURITY LABEL FOR pg_quorum_cluster ON DATABASE b IS 'tag 77'");
	$node->sql("$LOCAL CREATE EXTENSION pg_quorum", dbname => 'b', timeout => 120);
}
is_refused($leader, b => 'CREATE ROLE too_early', '0A000', 'has not begun yet');
in(b => "$LOCAL CREATE ROLE owner_of_b");
in(b => 'CREATE TABLE old AS SELECT 1 AS n; ALTER TABLE old OWNER TO owner_of_b');
in(b => 'SELECT quorum.replicate_database()');
$cluster->all_show_in(b => q{SELECT relowner::regrole, (TABLE old) FROM pg_class WHERE relname = 'old'},
	'owner_of_b|1', 'a database brings the local role that owns its tables');
$cluster->all_show_in(postgres => q{SELECT rolconnlimit, rolpassword IS NOT NULL, pg_has_role('app', 'pg_monitor', 'USAGE'),
		has_parameter_privilege('app', 'log_statement', 'SET'), (SELECT setconfig FROM pg_db_role_setting WHERE setrole = r.oid)
	FROM pg_authid AS r WHERE rolname = 'app'}, '9|t|t|t|{work_mem=5MB}', 'and leaves the roles of the cluster alone');
is($early->query('INSERT INTO old VALUES (2)'), '00000 I', 'an older session on the leader goes on writing');
ok(has_ended($early_reader), 'one on a follower is ended');

# ---- drivers find the writer
sub port_for
{
	my ($conninfo) = @_;
	IPC::Run::run([ 'psql', '-XAtc', 'SHOW port', '-d', $conninfo ], '>', \my $out, '2>', \my $error);
	return $out =~ s/\n//r || $error;
}
my $conninfo = in(a => 'SELECT quorum.connection_string()');
like($conninfo, qr/ dbname=a /, 'the connection string names the database');
like(in(a => q{SELECT quorum.connection_string('jdbc')}), qr{/a\?}, 'for JDBC too');
is(port_for($conninfo), $leader->port, 'and leads to the leader');
is($follower->sql('SHOW in_hot_standby', dbname => 'a'), 'on', 'a follower looks like a standby');
is($follower->sql('SHOW in_hot_standby', dbname => 'own'), 'off', 'but not in a local database');
like(port_for($follower->connstr('a') . ' user=pooled'), qr/takes no writes now/, 'it turns quorum_writer away');

# ---- reads and writes
in($_ => q{CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0); CREATE SEQUENCE s;
	CREATE SEQUENCE aborted; CREATE UNLOGGED TABLE cache (n int PRIMARY KEY); SELECT lo_from_bytea(4711, 'x')})
  foreach qw(a b postgres);
my %writer = map { $_ => client($leader, $_) } qw(a b);
is_refused($follower, a => 'UPDATE t SET n = 0', '25006', 'only the leader');
is_refused($follower, a => 'LISTEN channel', '25006', 'is for the leader');
is_refused($leader, a => 'DELETE FROM pg_largeobject', '0A000', 'cannot replicate');
my $reader = client($follower, 'a');
is_deeply([ map { in(a => "UPDATE t SET n = $_"); $reader->value('SELECT n FROM t') } 1 .. 20 ], [ 1 .. 20 ],
	'a follower reads what was committed');
is(in(b => 'SELECT DISTINCT outcome FROM quorum.verify_schema()'), 'equal', 'other nodes are asked in the same database');

# ---- notifications
foreach my $database (qw(a b))
{
	like($leader->safe_psql($database, q{LISTEN c; NOTIFY c, 'hello'}), qr/payload "hello"/, "NOTIFY works in $database");
}

# ---- roles
in(a => q{CREATE ROLE hired LOGIN; CREATE ROLE gone; ALTER ROLE hired IN DATABASE a SET work_mem = '6MB'});
in(b => q{ALTER ROLE hired RENAME TO staff; ALTER ROLE staff IN DATABASE a SET lock_timeout = '7s';
	ALTER ROLE staff IN DATABASE postgres SET work_mem = '8MB'; GRANT SELECT ON t TO gone});
$cluster->all_show_in(postgres => q{SELECT string_agg(datname || setconfig::text, ' ' ORDER BY datname)
	FROM pg_db_role_setting JOIN pg_database AS d ON d.oid = setdatabase WHERE setrole = 'staff'::regrole},
	'a{work_mem=6MB,lock_timeout=7s} postgres{work_mem=8MB}', 'roles are changed from any database');
is_refused($leader, a => 'DROP ROLE gone', '2BP01', 'in database b');
in(b => 'DROP OWNED BY gone');
in(a => 'DROP ROLE gone');
$cluster->all_show_in(b => q{SELECT to_regrole('gone') IS NULL}, 't', 'a role is dropped once no database needs it');
is_refused($leader, own => $_, '0A000', 'only from a replicated database')
  foreach 'CREATE ROLE stray', 'GRANT CREATE ON DATABASE a TO app', q{ALTER ROLE app IN DATABASE b SET work_mem = '1MB'};
is($leader->query(q{ALTER DATABASE own SET work_mem = '1MB'}, dbname => 'own')->{sqlstate}, '', 'a local database changes itself');

# ---- what stays in the home database
is_refused($leader, a => $_, '0A000', 'only in database "postgres"')
  foreach q{SELECT quorum.try_lock('l', '1 min')}, q{SELECT quorum.send('q', '1')}, q{SELECT quorum.get('k')},
  'TABLE quorum.settings', 'TABLE quorum.slots', q{SELECT quorum.outcome('mine')},
  q{SET quorum.token = 'mine'; UPDATE t SET n = 0}, "SELECT quorum.remove_node('${\ $third->name}')",
  'SELECT quorum.leave_cluster()', 'SELECT quorum.resync()';
is(in(a => 'SELECT n FROM t'), 20, 'the transaction with a key was not committed');
is($leader->query(q{SELECT quorum.set('k', '1')})->{sqlstate}, '', 'the home database has the services');

my $subscribe = q{CREATE SUBSCRIPTION s CONNECTION '} . ($third->connstr('own') =~ s/'/''/gr)
  . q{' PUBLICATION p WITH (connect = false, slot_name = NONE)};
like($leader->query($subscribe, dbname => 'a')->{stderr}, qr/does not follow the leader/, 'a subscription warns that it is local');
is(in(a => q{SELECT count(*) FROM quorum.unreplicated_objects WHERE kind = 'subscription'}), 1, 'and is listed as such');
in(a => 'DROP SUBSCRIPTION s');
in(postgres => "CREATE ROLE subscriber SUPERUSER; SET ROLE subscriber; $subscribe");
is_refused($leader, a => 'ALTER ROLE subscriber RENAME TO other', '0A000', 'owns subscription "s"');
in(postgres => 'DROP SUBSCRIPTION s');

# ---- slots
my $create_slot = q{SELECT pg_create_logical_replication_slot('mine', 'test_decoding')};
is_refused($leader, a => $create_slot, '0A000', 'would not survive a failover');
in(a => "SET quorum.local_slot = on; $create_slot");
in($_ => q{INSERT INTO t VALUES (2, 0)}) foreach qw(b a);
my $consumer = SlotReader->new($leader, database => 'a');
$consumer->start('mine') or die $consumer->error;
is_deeply([ map { @{ $_->{changes} } } $consumer->read_until(qr/INSERT/) ], ['table public.t: INSERT: id[integer]:2 n[integer]:0'],
	'a local slot has the changes of its database, and none of the extension');
$consumer->close;
QuorumCluster::wait_until('the slot to be listed',
	sub { $follower->sql(q{SELECT kind FROM quorum.slots WHERE slot_name = 'mine'}) eq 'local' });
$follower->sql("SET quorum.local_slot = on; $create_slot", dbname => 'a', timeout => 120);
$consumer = SlotReader->new($follower, database => 'a');
ok(!$consumer->start('mine'), 'a consumer cannot change to a slot of the same name on another node');
like($consumer->error, qr/^55000 .*also exists on node/, 'and is told why');
$consumer->close;
$_->sql(q{SELECT pg_drop_replication_slot('mine')}, dbname => 'a') foreach $leader, $follower;
if ($has_cluster_slots)
{
	ClusterSlots::wait_for_anchors($cluster);
	in(a => 'UPDATE t SET n = n + 1');
	in(postgres => q{SELECT pg_create_logical_replication_slot('shared', 'test_decoding')});
	in($_ => q{INSERT INTO t VALUES (3, 0)}) foreach qw(a postgres b);
	QuorumCluster::wait_until('all nodes to serve the slot',
		sub { in(postgres => q{SELECT count(*) FROM quorum.slots WHERE slot_name = 'shared' AND can_serve}) == 3 });
	foreach my $node ($leader, $follower)
	{
		$consumer = SlotReader->new($node);
		$consumer->start('shared') or die $consumer->error;
		is_deeply([ map { @{ $_->{changes} } } $consumer->read_until(qr/INSERT/) ],
			['table public.t: INSERT: id[integer]:3 n[integer]:0'], 'a cluster slot that began after an entry of another database works');
		$consumer->close;
	}
}

# ---- a subscription that stays on its node; the table has no key, so that a repeated row would show
$third->sql('CREATE TABLE feed AS SELECT 1 AS n; CREATE PUBLICATION p FOR TABLE feed', dbname => 'own');
in(a => 'CREATE TABLE feed (n int)');
in(a => $subscribe =~ s/ WITH .*//r);

sub feed_becomes
{
	my ($rows, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $query = q{SELECT string_agg(n::text, ' ' ORDER BY n) FROM feed};
	QuorumCluster::wait_until('the subscription', sub { length(in(a => $query)) >= length($rows) });
	return $cluster->all_show_in(a => $query, $rows, $name);
}
$third->sql('INSERT INTO feed VALUES (2)', dbname => 'own');
feed_becomes('1 2', 'the rows of a local subscription are replicated');

# ---- a switchover
my %drawn = map { $_ => in($_ => q{SELECT nextval('s')}) } qw(a b);
in(a => q{BEGIN; SELECT setval('aborted', 500); ROLLBACK});
in($_ => 'UPDATE t SET n = n + 1') foreach qw(b a);
in($_ => 'INSERT INTO cache VALUES (1)') foreach qw(a b);
in(a => 'ALTER TABLE cache SET LOGGED; ALTER TABLE cache SET UNLOGGED');	# leaves a row on the follower
$cluster->wait_applied;
$reader->query('BEGIN; LOCK cache IN ACCESS SHARE MODE');
my $bystander = client($follower, 'a');
$bystander->value('SELECT 1');
my $xid = in(a => 'SELECT pg_current_xact_id()');
my $old_leader = $leader;
switch_over_to($follower);
ok(has_ended($writer{a}), 'the sessions of the former leader are ended');
ok(has_ended($early), 'also one that is older than the tag');
is(port_for($conninfo), $leader->port, 'the connection string leads to the new leader');
is(in(a => 'SELECT count(*) FROM cache'), 0, 'which has no unlogged rows from its time as a follower');
ok(has_ended($reader), 'a transaction that was in the way of that is ended');
is($bystander->query('BEGIN; INSERT INTO cache VALUES (3); UPDATE t SET n = 0; COMMIT'), '00000 I', 'another reader can write now');
cmp_ok(in($_ => q{SELECT nextval('s')}), '>', $drawn{$_}, "the sequence of $_ goes on") foreach qw(a b);
cmp_ok(in(a => q{SELECT nextval('aborted')}), '>', 500, 'a commit in another database does not lose an aborted setval()');
cmp_ok(in(a => 'SELECT pg_current_xact_id()'), '>', $xid, 'transaction IDs go on');
is($old_leader->query('TABLE cache', dbname => 'a')->{sqlstate}, '25006', 'the former leader shows no unlogged rows');
my $log_offset = -s $old_leader->logfile;
$third->sql('INSERT INTO feed VALUES (3)', dbname => 'own');
ok($old_leader->wait_for_log(qr/only the leader takes writes/, $log_offset), 'its subscription fails');

# Nobody has used b there in the meantime, and the mark must outlast a clean restart.
$old_leader->restart;
switch_over_to($old_leader);
feed_becomes('1 2 3', 'the subscription goes on where it stopped');
in(a => 'DROP SUBSCRIPTION s');
in(postgres => 'CREATE DATABASE c TEMPLATE b');
is(in(c => 'SELECT count(*) FROM cache'), 0, 'a copy of a database does not get its stale rows');
is(in(b => 'SELECT count(*) FROM cache'), 0, 'unlogged rows do not come back after two switchovers');
in(b => 'INSERT INTO cache VALUES (4)');
is(in(b => 'SELECT count(*) FROM cache'), 1, 'and new ones stay');

# ---- a local copy has no tag for its entries
in(postgres => "$LOCAL CREATE DATABASE d TEMPLATE b");
in(d => 'INSERT INTO t VALUES (99, 0)');
$cluster->all_show_in($_ => 'SELECT count(*) FROM t WHERE id = 99', 0, "a write in a local copy does not reach $_")
  foreach qw(b postgres);

# ---- copies of a template have the same table ids, OIDs and files
%writer = map { $_ => client($leader, $_) } qw(b c);
my @answers;
foreach my $round (1 .. 30)
{
	$_->query(q{BEGIN; UPDATE t SET n = n + 1; SELECT lo_put(4711, 0, current_database()::text::bytea)}) foreach values %writer;
	push @answers, map { $_->query('COMMIT') } values %writer;
}
is_deeply([ grep { $_ ne '00000 I' } @answers ], [], 'their rows do not conflict');
in(b => q{SELECT nextval('s') FROM generate_series(1, 1000)});
my $last = in(c => q{SELECT max(nextval('s')) FROM generate_series(1, 500)});
switch_over_to($third);
cmp_ok(in(c => q{SELECT nextval('s')}), '>', $last, 'the reserve of one sequence does not count for its copy');
$cluster->all_show_in($_ => 'SELECT convert_from(lo_get(4711), $$SQL_ASCII$$)', $_, "all nodes have the large object of $_")
  foreach qw(b c);

# The rows of the home database keep changing, because the nodes report their slots there.
$cluster->wait_applied;
is_deeply([ map { @{ Instance::contents($_) }{qw(a b c)} } $cluster->nodes ], [ (@{ Instance::contents($leader) }{qw(a b c)}) x 3 ],
	'the tagged databases are the same on all nodes');
done_testing();
