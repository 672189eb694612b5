# Every value that commits can be read by the other nodes: whatever its type, and also while that type is being changed.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => "quorum.lock_grace_period = '60s'\n");
my $leader = $cluster->wait_for_leader;

# ---- a table that is replicated by itself: its types are each node's own, and must stay the same
$_->sql('CREATE DOMAIN town text; CREATE TABLE address (street text, town town)') foreach $cluster->nodes;
$leader->sql(q{CREATE TABLE single (id int PRIMARY KEY, v address); SELECT quorum.replicate('single')});
is($leader->query($_)->{sqlstate}, '0A000', "$_ is refused")
  foreach 'ALTER TABLE address ADD zip text', 'DROP DOMAIN town CASCADE', 'ALTER TABLE address RENAME street TO road', 'ALTER TABLE address RENAME TO place';
$leader->sql(q{SELECT quorum.unreplicate('single')});
$cluster->wait_applied;
$_->sql('DROP TABLE single, address; DROP DOMAIN town') foreach $cluster->nodes;

$leader->sql('SELECT quorum.replicate_database()', timeout => 120);

sub wait_for_lock
{
	my ($node, $session) = @_;
	QuorumCluster::wait_until('a session to wait for a lock',
		sub { $session->is_done || $node->sql(q{SELECT count(*) > 0 FROM pg_locks WHERE NOT granted AND locktype = 'relation'}) eq 't' });
	return;
}

# The migration runs on the leader while a transaction on $node has written a row.
sub change_beside
{
	my ($node, $write, $migration, $name) = @_;
	my ($client, $migrator) = (WaitingSession->new($node), WaitingSession->new($leader));
	$client->run("BEGIN; $write");
	$migrator->send($migration);
	wait_for_lock($node, $migrator);
	$client->send('COMMIT');
	is($client->outcome . ' ' . $migrator->outcome, '00000 00000', "$name: both commit");
	$_->finish foreach $client, $migrator;
	return;
}

# ---- multi-primary mode: the transaction is on another node
my ($other) = $cluster->followers;
$leader->sql('CREATE TYPE size AS (w int, h int); CREATE TABLE boxes (id int PRIMARY KEY, v size)');
change_beside($other, 'INSERT INTO boxes VALUES (1, ROW(2, 3))', 'ALTER TYPE size ADD ATTRIBUTE d int', 'ADD ATTRIBUTE, multi-primary');
change_beside($other, 'INSERT INTO boxes VALUES (2, ROW(4, 5, 6))', 'ALTER TYPE size DROP ATTRIBUTE w', 'DROP ATTRIBUTE, multi-primary');
$cluster->all_show(q{SELECT string_agg(v::text, ' ' ORDER BY id) FROM boxes}, '(3,) (5,6)', 'all nodes have both rows');

$leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('one writer', sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });
$leader = $cluster->wait_for_leader;

# ---- each way in which a stored type gains or loses an attribute
my $number = 0;
foreach my $case (
	[ 'CREATE TYPE c AS (a int, b int)', 'c', '(1,2)', 'ALTER TYPE c ADD ATTRIBUTE x int', '(1,2,)' ],
	[ 'CREATE TABLE c (a int, b int)', 'c[]', '{"(1,2)"}', 'ALTER TABLE c DROP a', '{(2)}' ],
	[ 'CREATE TABLE p (a int); CREATE TABLE c (b int) INHERITS (p)', 'c', '(1,2)', 'ALTER TABLE p ADD x int', '(1,2,)' ],
	[ 'CREATE TYPE p AS (a int, b int); CREATE TABLE c OF p', 'c', '(1,2)', 'ALTER TYPE p ADD ATTRIBUTE x int CASCADE', '(1,2,)' ],
	[ 'CREATE DOMAIN d int; CREATE TYPE c AS (a d, b int)', 'c', '(1,2)', 'DROP DOMAIN d CASCADE', '(2)' ],
	[ 'CREATE VIEW c AS SELECT 1 a', 'c', '(1)', 'CREATE OR REPLACE VIEW c AS SELECT 1 a, 2 b', '(1,)' ],
	[ 'CREATE TYPE c AS (a int); CREATE DOMAIN d c; CREATE TYPE o AS (i d)', 'o', '("(1)")', 'ALTER TYPE c ADD ATTRIBUTE x int', '("(1,)")' ])
{
	my ($setup, $type, $value, $migration, $expected) = @$case;
	my $schema = 's' . ++$number;
	$leader->sql("BEGIN; CREATE SCHEMA $schema; SET search_path = $schema; $setup; CREATE TABLE t (id int PRIMARY KEY, v $type); COMMIT");
	change_beside($leader, "INSERT INTO $schema.t VALUES (1, '$value')", "SET search_path = $schema; $migration", $migration);
	$cluster->all_show("SELECT v FROM $schema.t", $expected, 'all nodes have the row');
}

change_beside($leader, 'CREATE TABLE unseen (v size); INSERT INTO unseen VALUES (ROW(1, 2))', 'ALTER TYPE size ADD ATTRIBUTE w int', 'a table that is not committed yet');
$cluster->all_show('SELECT v FROM unseen', '(1,2,)', 'all nodes have its row');

$leader->sql(q{CREATE TYPE mood AS ENUM ('sad'); CREATE TYPE today AS (m mood); CREATE TABLE diary (d today); INSERT INTO diary VALUES ('(sad)');
	CREATE MATERIALIZED VIEW days AS TABLE diary});
change_beside($leader, 'REFRESH MATERIALIZED VIEW days', $_, "$_ beside a refresh")
  foreach q{ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'}, 'ALTER TYPE today ADD ATTRIBUTE n int';
$cluster->all_show('TABLE days', '(blue,)', 'all nodes have the rows of the view');

{
	my $client = WaitingSession->new($leader);
	$client->run('BEGIN; INSERT INTO boxes VALUES (3, ROW(7, 8, 9))');
	$leader->sql('ALTER TYPE size RENAME ATTRIBUTE h TO height; ALTER TYPE size RENAME TO extent');
	$client->run('COMMIT');
	$cluster->all_show('SELECT (v).height FROM boxes WHERE id = 3', '7', 'renaming waits for no writer');

	# This session has encoded rows of the table before.
	$leader->sql('ALTER TYPE extent ADD ATTRIBUTE at timestamp');
	$client->send(q{INSERT INTO boxes VALUES (4, ROW(1, 1, 1, '294276-12-31 23:59:59.9'::timestamp::timestamp(0)))});
	is($client->outcome, '22008', 'a new attribute is checked like the others');
	$client->finish;
}

# ---- a composite type in a key
$leader->sql(q{CREATE TYPE pair AS (a int, b int); CREATE TABLE keyed (k pair PRIMARY KEY, n int);
	INSERT INTO keyed SELECT ROW(i, 1000 - i)::pair, 0 FROM generate_series(1, 999) i; INSERT INTO keyed VALUES (ROW(0, 1), 0)});
is($leader->query('ALTER TYPE pair DROP ATTRIBUTE a')->{sqlstate}, '23505', 'an attribute that tells two keys apart cannot be dropped');
$leader->sql('DELETE FROM keyed WHERE (k).a = 0; ALTER TYPE pair DROP ATTRIBUTE a; UPDATE keyed SET n = 1');
$cluster->all_show('SELECT sum(n) FROM keyed', '999', 'otherwise replicas still find each row');

# ---- values that PostgreSQL computes, but does not accept as input
$leader->sql('CREATE TABLE computed (ts timestamp, tz timetz, stamps timestamptz[], span tsrange, figure circle)');
foreach my $case (
	[ ts => q{'294276-12-31 23:59:59.9'::timestamp::timestamp(0)}, '22008' ],
	[ tz => q{timetz '12:00+00' AT TIME ZONE interval '100 hours'}, '22009' ],
	[ stamps => q{ARRAY['294276-12-31 23:59:59.9+00'::timestamptz::timestamptz(0)]}, '22008' ],
	[ span => q{tsrange('2000-01-01', '294276-12-31 23:59:59.9'::timestamp::timestamp(0))}, '22008' ],
	[ figure => 'circle(point(0, 0), -1)', '22P03' ])
{
	my ($column, $value, $sqlstate) = @$case;
	my $result = $leader->query("INSERT INTO computed ($column) VALUES ($value)");
	like($result->{stderr}, qr/reading column "$column" of replicated table/, "$value is refused");
	is($result->{sqlstate}, $sqlstate, 'with the error of its type');
}
$leader->sql(q{INSERT INTO computed VALUES ('infinity', '24:00-15:59', '{-infinity,NULL}', 'empty', '<(0,0),0>')});
$cluster->all_show('SELECT * FROM computed', 'infinity|24:00:00-15:59|{-infinity,NULL}|empty|<(0,0),0>', 'values at the limits commit');

$cluster->cleanup;
done_testing();
