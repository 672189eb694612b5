# Tier: extra
# Large objects in a replicated database have the same OID, contents, owner, privileges and comment
# on all nodes: through the log, through a copy, and after a failover.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IO::Select;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WireClient;

my ($INV_WRITE, $INV_READ) = (0x20000, 0x40000);

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, writes => 'leader',
	conf => "quorum.election_timeout = '10s'\nmax_prepared_transactions = 1");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
QuorumCluster::wait_until('one writer', sub { join('', map { $_->sql('SELECT quorum.is_writer()') } $leader, $follower) eq 'tf' });

# Page by page, so that holes count too.
my $all_objects = q{SELECT count(*), md5(string_agg(concat_ws(' ', m.oid, lomowner::regrole, lomacl,
		obj_description(m.oid, 'pg_largeobject'),
		(SELECT string_agg(deptype::text || refobjid::regrole, ',' ORDER BY refobjid::regrole::text)
		 FROM pg_shdepend WHERE classid = 'pg_largeobject'::regclass AND objid = m.oid),
		(SELECT md5(string_agg(pageno || md5(data), ',' ORDER BY pageno)) FROM pg_largeobject WHERE loid = m.oid)),
	';' ORDER BY m.oid)) FROM pg_largeobject_metadata AS m};

sub on_all_nodes
{
	my ($sql, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	my @found = map { $_->sql("SELECT * FROM ($sql) AS answer, ($all_objects) AS objects") } $cluster->awake_nodes;
	my ($objects) = $found[0] =~ /(\|\d+\|\w+)\z/;
	is_deeply(\@found, [ ($expected . $objects) x @found ], $name);
	return;
}

sub text_of { return "SELECT encode(lo_get($_[0]), 'escape')"; }
sub metadata_of { return "SELECT lomowner::regrole, lomacl FROM pg_largeobject_metadata WHERE oid = $_[0]"; }
sub count_of { return "SELECT count(*) FROM pg_largeobject_metadata WHERE oid IN ($_[0])"; }

my %function_oid = map { split /\|/ } split /\n/, $leader->sql(q{SELECT proname, oid FROM pg_proc
	WHERE proname IN ('lo_open', 'loread', 'lowrite', 'lo_create', 'lo_truncate')});

# Sends a call on the fast path.  An argument is an integer, or a reference to bytes.
sub send_call
{
	my ($client, $name, @arguments) = @_;
	return $client->send('F', pack('N n n n', $function_oid{$name}, 1, 1, scalar(@arguments))
		. join('', map { pack('N/a*', ref $_ ? $$_ : pack('N', $_)) } @arguments) . pack('n', 1));
}

# The bytes that the call returns, or the SQLSTATE of its error.
sub call_result
{
	my ($client) = @_;
	my $result;
	while (my ($type, $body) = $client->read_message)
	{
		$result = substr($body, 4) if $type eq 'V';
		($result) = $body =~ /\0C(\w{5})\0/ if $type eq 'E';
		last if $type eq 'Z';
	}
	return $result;
}

sub call { return call_result(send_call(@_)); }

sub wait_until_waiting
{
	my ($node, $client) = @_;
	QuorumCluster::wait_until('the session to wait or finish', sub {
		IO::Select->new($client->{socket})->can_read(0)
		  || $node->sql("SELECT wait_event_type IN ('Lock', 'Extension') FROM pg_stat_activity WHERE pid = $client->{pid}") eq 't';
	});
	return;
}

sub in_transaction
{
	my ($node, $sql) = @_;
	my $client = WireClient->new($node);
	$client->value("BEGIN; $sql");
	return $client;
}

# ---- objects that exist before

$leader->sql(q{CREATE ROLE author; CREATE ROLE editor; CREATE ROLE reader;
	SET ROLE author; SELECT lo_from_bytea(1, 'early'), lo_put(1, 100000, 'after a hole'), lo_create(2);
	GRANT ALL ON LARGE OBJECT 1 TO editor WITH GRANT OPTION; COMMENT ON LARGE OBJECT 1 IS 'a comment';
	SET ROLE editor; GRANT SELECT ON LARGE OBJECT 1 TO reader, PUBLIC});
is($leader->query(q{SELECT quorum.verify('pg_largeobject')})->{sqlstate}, '55000', 'nothing to verify before replication');
my $straddling = in_transaction($leader, q{SELECT lo_from_bytea(3, 'straddles'), lo_put(2, 0, 'too')});
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
on_all_nodes(metadata_of(1), 'author|{author=rw/author,editor=r*w*/author,reader=r/editor,=r/editor}',
	'replicate_database() sends existing objects');
is($straddling->query('COMMIT'), '00000 I', 'a transaction that began before it commits');
on_all_nodes(text_of(3) . ' || lo_get(2)::text', 'straddles\x746f6f', 'and is replicated');

# ---- reads on a follower wait for the log, even in a database without tables

my %reads = (
	'lo_get()' => [ text_of(3), qr/version/ ],
	'a prepared statement' => [ 'EXECUTE read', qr/version/ ],
	'REPEATABLE READ' => [ 'BEGIN ISOLATION LEVEL REPEATABLE READ; ' . text_of(3), qr/version/ ],
	'the catalog' => [ 'SELECT encode(data, $$escape$$) FROM pg_largeobject WHERE loid = 3', qr/version/ ]);
my %reader = map { $_ => WireClient->new($follower) } keys %reads;
$reader{'a prepared statement'}->value('PREPARE read AS ' . text_of(3) . '; EXECUTE read');
my %fast_reader = map { $_ => in_transaction($follower, "SET TRANSACTION ISOLATION LEVEL $_") } 'READ COMMITTED', 'REPEATABLE READ';
$follower->without_apply(sub {
	$leader->sql(q{SELECT lo_put(3, 0, 'version 2')});
	wait_until_waiting($follower, $reader{$_}->ask($reads{$_}[0])) foreach keys %reads;
	wait_until_waiting($follower, send_call($_, 'lo_open', 3, $INV_READ)) foreach values %fast_reader;
});
foreach my $name (sort keys %reads)
{
	$reader{$name}->answer;
	like($reader{$name}{rows}[0], $reads{$name}[1], "$name sees the acknowledged write");
	$reader{$name}->close;
}
foreach my $level (sort keys %fast_reader)
{
	my $descriptor = unpack('N', call_result($fast_reader{$level}));
	is(call($fast_reader{$level}, 'loread', $descriptor, 20), 'version 2', "so does the fast path in $level");
	$fast_reader{$level}->close;
}

# ---- the functions

my $file = $leader->basedir . '/imported';
append_to_file($file, 'imported ' x 3000);
$leader->sql("SELECT lo_import('$file', 10)");
on_all_nodes('SELECT length(lo_get(10))', 27000, 'lo_import()');
$leader->sql(q{SELECT lo_put(10, 2040, 'across two pages'), lo_put(10, 5000000000, 'far')});
on_all_nodes(q{SELECT encode(lo_get(10, 2040, 16) || lo_get(10, 4999999999, 9), 'escape')}, 'across two pages\000far', 'lo_put() and a hole');
$leader->sql("SELECT lo_truncate64(lo_open(10, $INV_WRITE), 4096)");
on_all_nodes('SELECT length(lo_get(10))', 4096, 'truncation at the end of a page');
$leader->sql("SELECT lo_truncate(lo_open(10, $INV_WRITE), 1), lo_put(10, 4096, 'again')");
on_all_nodes(q{SELECT string_agg(pageno || ':' || length(data), ' ' ORDER BY pageno) FROM pg_largeobject WHERE loid = 10},
	'0:1 2:5', 'a page that is deleted and written again');
$leader->sql(q{SELECT lo_unlink(10), lo_from_bytea(10, 'second'), lo_create(11), lo_unlink(11)});
on_all_nodes(text_of(10), 'second', 'an OID that is used again in one transaction');

my $client = in_transaction($leader, '');
call($client, 'lo_create', 12);
$client->value('COMMIT; BEGIN');
my $descriptor = unpack('N', call($client, 'lo_open', 12, $INV_WRITE));
call($client, 'lowrite', $descriptor, \('fast path' x 1000));
call($client, 'lo_truncate', $descriptor, 9);
$client->value('COMMIT');
on_all_nodes(text_of(12), 'fast path', 'the fast path');

$leader->sql(q{BEGIN; SELECT lo_from_bytea(13, 'kept');
	SAVEPOINT a; GRANT SELECT ON LARGE OBJECT 13 TO reader; SELECT lo_put(13, 0, 'lost'), lo_unlink(12), lo_create(14); ROLLBACK TO a;
	SAVEPOINT b; SELECT lo_put(12, 0, 'last'); RELEASE b;
	SAVEPOINT c; SAVEPOINT d; SELECT lo_put(12, 5, 'lost'), lo_unlink(13); RELEASE d; ROLLBACK TO c; COMMIT});
on_all_nodes(text_of('13) || lo_get(12'), 'keptlast path', 'savepoints');

$leader->sql(q{SELECT lo_from_bytea(15, (SELECT string_agg(sha512(int4send(i)), '') FROM generate_series(1, 50000) AS i))});
on_all_nodes('SELECT length(lo_get(15))', 3200000, 'an object that is larger than a log entry');

# ---- owners, privileges and DDL

$leader->sql(q{BEGIN; CREATE ROLE guest; SET ROLE guest; SELECT lo_from_bytea(20, 'twenty'), lo_create(21); RESET ROLE;
	ALTER ROLE guest RENAME TO visitor; GRANT SELECT ON LARGE OBJECT 20 TO reader; COMMENT ON LARGE OBJECT 20 IS 'new';
	ALTER LARGE OBJECT 21 OWNER TO author; SELECT lo_put(15, 0, 'changed'); COMMIT});
on_all_nodes(metadata_of(20), 'visitor|{visitor=rw/visitor,reader=r/visitor}', 'DDL and large objects in one transaction');
$leader->sql('REVOKE ALL ON LARGE OBJECT 20 FROM reader; ALTER LARGE OBJECT 21 OWNER TO visitor; COMMENT ON LARGE OBJECT 21 IS $$alone$$');
on_all_nodes(metadata_of(21), 'visitor|', 'DDL alone');
$leader->sql('BEGIN; SET ROLE visitor; SELECT lo_create(22); RESET ROLE; REASSIGN OWNED BY visitor TO editor; COMMIT');
on_all_nodes(metadata_of(22), 'editor|', 'REASSIGN OWNED');
$leader->sql(q{BEGIN; ALTER LARGE OBJECT 20 OWNER TO visitor; SELECT lo_put(20, 0, 'x'); SET ROLE visitor; SELECT lo_create(23);
	RESET ROLE; DROP OWNED BY visitor; SELECT lo_from_bytea(20, 'reborn'); DROP ROLE visitor; COMMIT});
on_all_nodes(text_of(20), 'reborn', 'DROP OWNED');

my $creator = in_transaction($leader, q{SET LOCAL ROLE reader; SELECT lo_create(24); COMMENT ON LARGE OBJECT 24 IS 'sent early'});
wait_until_waiting($leader, $client->ask('ALTER ROLE reader RENAME TO viewer'));
$creator->value('COMMIT');
$client->answer;
on_all_nodes(metadata_of(24), 'viewer|', 'the owner is renamed during the creation');

$leader->sql(q{DO $$BEGIN EXECUTE format('COMMENT ON LARGE OBJECT 24 IS %L', (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 500) AS i)); END$$});
$leader->sql('SELECT lo_unlink(24)');
on_all_nodes(count_of(24), 0, 'an object with a long comment is unlinked');

$leader->sql(q{SET quorum.ddl = 'local'; CREATE ROLE only_here});
is($leader->query('SET ROLE only_here; SELECT lo_create(0)')->{sqlstate}, '0A000', 'a local role cannot own an object');
is($leader->query(q{BEGIN; SELECT lo_from_bytea(25, 'x'), lo_put(15, 0, 'refused'); GRANT SELECT ON LARGE OBJECT 25 TO only_here; COMMIT})->{sqlstate},
	'42704', 'a replica refuses the DDL of a transaction');
on_all_nodes(q{SELECT encode(lo_get(15, 0, 7), 'escape'), (} . count_of(25) . ')', 'changed|0', 'which leaves nothing behind');

$leader->sql(q{CREATE EXTENSION lo; CREATE TABLE upload (id int PRIMARY KEY, body lo, copy oid);
	CREATE TRIGGER manage BEFORE UPDATE OR DELETE ON upload FOR EACH ROW EXECUTE FUNCTION lo_manage(body);
	INSERT INTO upload SELECT i, lo_from_bytea(30 + i, 'first') FROM generate_series(1, 3) AS i;
	UPDATE upload SET body = lo_from_bytea(34, 'second') WHERE id = 1; DELETE FROM upload WHERE id = 2});
on_all_nodes(count_of('31, 32, 33, 34'), 2, 'lo_manage');
$leader->sql(q{BEGIN; DROP TRIGGER manage ON upload; ALTER TABLE upload ADD note text DEFAULT 'note';
	ALTER TABLE upload ALTER note DROP DEFAULT, ALTER note TYPE oid USING lo_from_bytea(0, note::bytea);
	ALTER TABLE upload ALTER copy TYPE bytea USING lo_get(note); COMMIT});
on_all_nodes(q{SELECT count(*) FROM upload WHERE lo_get(note) = 'note' AND copy = 'note'}, 2, 'columns are converted to and from large objects');

# ---- concurrent transactions on one node

my $writer = in_transaction($leader, q{SELECT lo_put(13, 4096, 'one')});
$leader->sql(q{SELECT lo_put(13, 8192, 'other')});
is($writer->query('COMMIT'), '00000 I', 'two transactions write different pages');
on_all_nodes('SELECT count(*) FROM pg_largeobject WHERE loid = 13', 3, 'and both take effect');

$writer = in_transaction($leader, q{SELECT lo_put(13, 20480, 'orphan')});
$leader->sql('SELECT lo_unlink(13)');
$writer->value('COMMIT');
on_all_nodes(count_of(13), 0, 'a write commits after the unlink');
$leader->sql('SELECT lo_create(13)');
on_all_nodes('SELECT length(lo_get(13))', 20486, 'and the next object with that OID inherits the page, as on one server');

my $replacer = in_transaction($leader, q{SELECT lo_unlink(12), lo_from_bytea(12, 'new')});
$leader->sql(q{SELECT lo_put(12, 4096, 'meanwhile')});
$replacer->value('COMMIT');
on_all_nodes('SELECT length(lo_get(12))', 4105, 'a write commits while the object is being replaced');

# ---- refusals

foreach my $write ('SELECT lo_create(0)', 'SELECT lo_unlink(3)', q{SELECT lo_put(3, 0, 'x')}, "SELECT lo_truncate(lo_open(3, $INV_WRITE), 0)",
	'GRANT SELECT ON LARGE OBJECT 3 TO viewer')
{
	is($follower->query("BEGIN READ WRITE; $write; ROLLBACK")->{sqlstate}, '25006', "a follower refuses $write");
}
is(call(WireClient->new($follower), 'lo_create', 0), '25006', 'also on the fast path');
is($leader->query(q{BEGIN; SELECT lo_put(3, 0, 'x'); PREPARE TRANSACTION 'p'})->{sqlstate}, '0A000', 'PREPARE is refused');
$leader->sql(q{CREATE FUNCTION hidden_put(oid, bigint, bytea) RETURNS void LANGUAGE internal AS 'be_lo_put'});
foreach my $also ('', ', lo_create(0)')
{
	is($leader->query("SELECT hidden_put(3, 0, 'x')$also")->{sqlstate}, '0A000', "a write that no lo_ function announces is refused$also");
}
on_all_nodes(text_of(3), 'version 2', 'none of these took effect');

$leader->sql(sprintf(q{CREATE FUNCTION attempt(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
		IF current_setting('port') = '%d' THEN EXECUTE $1; END IF; RETURN $1;
		EXCEPTION WHEN read_only_sql_transaction THEN RETURN $1; END $$;
	CREATE TABLE attempts (statement text); CREATE INDEX ON attempts (attempt(statement));
	INSERT INTO attempts VALUES ('SELECT lo_create(26)'), ('SELECT lo_put(3, 0, ''x'')'), ('SELECT lo_unlink(2)')},
	$follower->port));
on_all_nodes('SELECT count(*) FROM attempts', 3, 'an index function cannot change large objects during apply');
$leader->sql('DROP TABLE attempts');

# ---- copies and verify()

$leader->sql(q{SELECT count(lo_from_bytea(0, int4send(i))) FROM generate_series(1, 1100) AS i});
my $new = $cluster->add_instance('n3', conf => "quorum.election_timeout = '10s'");
$new->sql('SELECT lo_create(99)');
like(eval { $cluster->join_node($new, $leader); '' } // $@, qr/large object 99/, 'a node with large objects of its own cannot join');
$new->sql('SELECT lo_unlink(99)');
$cluster->join_node($new, $leader);
on_all_nodes(q{SELECT obj_description(1, 'pg_largeobject')}, 'a comment', 'a new node gets all objects');

my $count = $leader->sql('SELECT count(*) FROM pg_largeobject_metadata');
my $verify = q{SELECT string_agg(concat_ws(' ', outcome, row_count, matches), ', ' ORDER BY node_name = 'n3') FROM quorum.verify('pg_largeobject')};
is($leader->sql($verify), join(', ', ("checked $count t") x 3), 'verify() finds the nodes equal');

$new->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; UPDATE pg_largeobject SET data = 'wrong' WHERE loid = 3;
	UPDATE pg_largeobject_metadata SET lomacl = '{}' WHERE oid = 2; UPDATE pg_largeobject_metadata SET oid = 4000000000 WHERE oid = 10});
my $result = $leader->query($verify . '; SELECT');
is($result->{rows} =~ s/\n\z//r, "checked $count t, checked $count t, checked $count f", 'verify() finds the node that differs');
like($result->{stderr}, qr/Only on this node: large object 10\. Only on that node: large object 4000000000\. Different: large objects 2, 3\./,
	'and names the objects');
$new->sql('SELECT quorum.resync()', timeout => 120);
on_all_nodes(text_of(3), 'version 2', 'a resync replaces them');

# ---- multi-primary mode

$leader->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
$cluster->wait_applied;
$follower->sql(q{SELECT lo_put(3, 8, '3')});
$new->sql(q{GRANT SELECT ON LARGE OBJECT 3 TO viewer; SELECT lo_from_bytea(40, 'forty')});
on_all_nodes(text_of(3), 'version 3', 'each node writes');

my @conflicts = (
	[ 'different pages of an object', q{SELECT lo_put(40, 4096, 'loser')}, q{SELECT lo_put(40, 0, 'F')} ],
	[ 'the same OID', q{SELECT lo_from_bytea(41, 'loser')}, q{SELECT lo_from_bytea(41, 'winner')} ],
	[ 'a write and an unlink', q{SELECT lo_put(41, 4096, 'loser')}, 'SELECT lo_unlink(41)' ],
	[ 'a comment and an unlink', q{COMMENT ON LARGE OBJECT 2 IS 'loser'}, 'SELECT lo_unlink(2)' ],
	[ 'a write beside DDL, and an unlink', q{SELECT lo_put(22, 0, 'loser'); COMMENT ON LARGE OBJECT 1 IS 'loser'}, 'SELECT lo_unlink(22)' ]);
foreach my $conflict (@conflicts)
{
	my ($name, $first, $second) = @$conflict;
	my $loser = in_transaction($follower, $first);
	$new->sql($second);
	like($loser->query('COMMIT'), qr/^40001/, "conflict: $name");
}
$follower->sql('SELECT lo_create(45)');
$writer = in_transaction($follower, q{SELECT lo_put(45, 0, 'loser')});
$new->sql('SELECT lo_unlink(45)');
$follower->sql('SELECT FROM pg_largeobject_metadata');    # a read waits for apply
like($writer->query('COMMIT'), qr/^40001/, 'conflict: a write and an unlink that was applied before COMMIT');
is($follower->sql('SELECT count(*) FROM pg_largeobject WHERE loid = 45'), 0, 'no orphan page is left');

$writer = in_transaction($follower, q{SELECT lo_put(3, 8, '4')});
$new->sql(q{SELECT lo_put(40, 1, 'O')});
is($writer->query('COMMIT'), '00000 I', 'different objects do not conflict');
on_all_nodes(text_of('3) || lo_get(40'), 'version 4FOrty', 'the winners are on all nodes');

# The objects take the OIDs that the follower would pick next, and it has not applied them yet.
my $picker = WireClient->new($follower);
my $next = $picker->value('BEGIN; SELECT lo_creat(-1)') + 1;
$picker->value('ROLLBACK');
$follower->without_apply(sub {
	$new->sql("SELECT count(lo_create(($next + i)::oid)) FROM generate_series(0, 49) AS i");
	wait_until_waiting($follower, $picker->ask('SELECT lo_creat(-1)'));
});
is($picker->answer, '00000 I', 'a node does not pick an OID that another has just taken');
on_all_nodes("SELECT count(*) FROM pg_largeobject_metadata WHERE oid BETWEEN $next AND $next + 1000", 51, 'but a later one');

$leader->sql('CREATE ROLE leaving; SET ROLE leaving; SELECT lo_create(44)');
$cluster->wait_applied;
$creator = in_transaction($follower, 'SET LOCAL ROLE leaving; SELECT lo_create(42)');
$new->sql('DROP OWNED BY leaving');
like($creator->query('COMMIT'), qr/^40001/, 'conflict: a creation and DROP OWNED');

# A dry run confirms DDL in this mode.
$follower->sql(q{BEGIN; SELECT lo_from_bytea(43, 'dry'), lo_unlink(15); ALTER LARGE OBJECT 43 OWNER TO author; COMMIT});
on_all_nodes(metadata_of(43), 'author|', 'DDL and large objects in one transaction');

# ---- vacuumlo, and a new leader

$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
$cluster->wait_applied;
$leader->sql("SELECT quorum.transfer_leadership('n3')", timeout => 60);
$leader = $cluster->wait_for_leader(not => $leader);
QuorumCluster::wait_until('a writer', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
$leader->sql(q{INSERT INTO upload (id, body) SELECT i, lo_from_bytea(0, int4send(i)) FROM generate_series(101, 200) AS i});
on_all_nodes('SELECT count(*) FROM upload WHERE lo_get(body) = int4send(id)', 100, 'the new leader picks free OIDs');

command_ok([ 'vacuumlo', '-h', $leader->host, '-p', $leader->port, 'postgres' ], 'vacuumlo');
on_all_nodes('SELECT count(*) FROM pg_largeobject_metadata', 104, 'removes the unreferenced objects everywhere');

done_testing();
