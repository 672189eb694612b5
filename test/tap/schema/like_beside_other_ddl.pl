# Tier: extra
# CREATE TABLE (LIKE source) gives the same table on all nodes, also when the source has other
# indexes, statistics or comments by the time that a replica runs the statement.
# No definition commits with a reference to an object that a concurrent transaction has dropped.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use SameDatabase;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1);
my $leader = $cluster->wait_for_leader;
my ($replica) = grep { $_ != $leader } $cluster->nodes;

my $migration = WireClient->new($leader);
my $plain_copy = 'CREATE TABLE copy (LIKE source INCLUDING ALL)';
my $unique_index = 'CREATE UNIQUE INDEX ON source (id, a)';

sub create_source
{
	$leader->sql(<<'SQL');
DROP SCHEMA IF EXISTS other CASCADE;
DROP TABLE IF EXISTS source, copy;
CREATE TABLE source (id int, a int CONSTRAINT positive CHECK (a > 0), "b ""c" int);
CREATE INDEX by_a ON source (a);
CREATE STATISTICS pair ON id, a FROM source;
COMMENT ON COLUMN source.a IS 'old';
COMMENT ON INDEX by_a IS 'old';
SQL
	return;
}

sub copy_beside
{
	my ($name, $copy, $change, $sqlstate) = @_;
	create_source();
	is($migration->query("BEGIN; $copy"), '00000 T', "$name: the table is copied");
	$leader->sql($change);
	is($migration->query('COMMIT'), ($sqlstate // '00000') . ' I', "$name: COMMIT after the source has changed");
	$cluster->wait_applied;
	SameDatabase::assert_same_schemas($name, $leader, $replica);
	return;
}

copy_beside('index', $plain_copy, 'CREATE INDEX ON source USING hash (a)');
copy_beside('unique index', "$plain_copy; INSERT INTO copy VALUES (1, 1), (1, 1)", $unique_index);
copy_beside('partitioned table', "$plain_copy PARTITION BY LIST (id)", $unique_index);
copy_beside('CREATE SCHEMA', "CREATE SCHEMA other $plain_copy CREATE INDEX ON copy (id)", $unique_index);
copy_beside('no confirmation', "SET LOCAL quorum.confirm_ddl = off; $plain_copy", $unique_index);
copy_beside('statistics', $plain_copy, 'CREATE STATISTICS late ON id, "b ""c" FROM source');
copy_beside('comments', "SET LOCAL quote_all_identifiers = on; $plain_copy", <<'SQL');
COMMENT ON COLUMN source.a IS NULL; COMMENT ON COLUMN source."b ""c" IS 'new'; COMMENT ON INDEX by_a IS 'new';
COMMENT ON CONSTRAINT positive ON source IS 'new'; COMMENT ON STATISTICS pair IS 'new';
SQL
copy_beside('dropped statistics', $plain_copy, 'DROP STATISTICS pair', '40001');
copy_beside('index options', $plain_copy, 'ALTER INDEX by_a SET (fillfactor = 50)', '40001');

# ---- a new definition and a DROP of what it needs: the second to commit is refused
$leader->sql('CREATE TABLE typed (id int PRIMARY KEY, n int)');
my $function = 'FUNCTION needed() RETURNS int IMMUTABLE RETURN 1';
my $enum = q{TYPE needed AS ENUM ('a')};
my @cases = (
	[ 'EXTENSION hstore', 'EXTENSION hstore', q{ALTER TABLE typed ADD h hstore DEFAULT 'a=>1'} ],
	[ $enum, 'TYPE needed', 'CREATE FUNCTION takes(needed) RETURNS int RETURN 1' ],
	[ $function, 'FUNCTION needed', 'ALTER TABLE typed ALTER n SET DEFAULT needed()' ],
	[ $function, 'FUNCTION needed', 'CREATE VIEW calls AS SELECT needed()' ],
	[ 'COLLATION needed FROM "C"', 'COLLATION needed', 'ALTER TABLE typed ADD c text COLLATE needed' ],
	[ 'SCHEMA needed', 'SCHEMA needed', 'CREATE FUNCTION needed.one() RETURNS int RETURN 1' ]);

# Recent minor releases of PostgreSQL lock what a definition refers to, so there the DROP waits.
$leader->sql("CREATE $enum");
$migration->query('BEGIN; CREATE FUNCTION takes(needed) RETURNS int RETURN 1');
my $server_locks = $leader->sql(q{SELECT count(*) FROM pg_locks
	WHERE classid = 'pg_type'::regclass AND objid = 'needed'::regtype});
$migration->query('ROLLBACK');
$leader->sql('DROP TYPE needed');
note 'this server prevents the race itself' if $server_locks;

foreach my $case ($server_locks ? () : @cases)
{
	my ($create, $object, $use) = @$case;
	my $drop = "DROP $object CASCADE";
	foreach my $order ([ $use, $drop ], [ $drop, $use ])
	{
		my ($loser, $winner) = @$order;
		$leader->sql("CREATE $create");

		# Without confirmation, no replica can refuse in place of the origin.
		is($migration->query("BEGIN; SET LOCAL quorum.confirm_ddl = off; $loser"), '00000 T', $loser);
		$leader->sql($winner);
		is($migration->query('COMMIT'), '40001 I', "its COMMIT is refused after $winner");
	}
	is($migration->query($drop), '00000 I', "$drop succeeds when it is retried");
}
$leader->sql("CREATE $enum; CREATE TABLE kept (e needed)");
is($migration->query('BEGIN; SAVEPOINT s; DROP TYPE needed CASCADE; ROLLBACK TO s; DROP TABLE typed; COMMIT'),
	'00000 I', 'a DROP that was rolled back does not count');
$cluster->wait_applied;
SameDatabase::assert_same_schemas('definitions beside DROP', $leader, $replica);

my $local_index = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE INDEX ON source (id)};
my $indexes = q{SELECT indexname FROM pg_indexes WHERE tablename = 'copy'};
create_source();
$cluster->wait_applied;
$replica->sql($local_index);
$leader->sql($plain_copy);
$cluster->wait_applied;
is($replica->sql($indexes), 'copy_a_idx', 'a local index of a replica is not copied');

foreach my $confirm ('on', 'off')
{
	create_source();
	$leader->sql($local_index);
	$leader->sql("SET quorum.confirm_ddl = $confirm; $plain_copy");
	$cluster->wait_applied;
	is($_->sql("$indexes ORDER BY 1"), "copy_a_idx\ncopy_id_idx",
		"confirm_ddl = $confirm: " . $_->name . " has the copy of the origin's local index") foreach $cluster->nodes;
	is($leader->sql(q{SELECT count(*) FROM pg_seclabel WHERE objoid = 'copy_id_idx'::regclass}), 0, 'that copy is not local');
}

# No replica confirms these, so the origin alone must keep them from stopping apply.
my $unconfirmed = 'SET quorum.confirm_ddl = off';
create_source();
$leader->sql(q{SET quorum.ddl = 'local'; CREATE SCHEMA own; CREATE FUNCTION own.f(int) RETURNS int IMMUTABLE RETURN $1;
	CREATE INDEX ON source (own.f(id))});
is($leader->query("$unconfirmed; $plain_copy")->{sqlstate}, '0A000', 'an index on a local function is not copied');

$leader->sql('CREATE TABLE parent (id int) PARTITION BY LIST (id)');
$leader->sql(q{SET quorum.ddl = 'local'; CREATE INDEX ON parent (id)});
$leader->sql("$unconfirmed; $_") foreach 'CREATE TABLE child PARTITION OF parent FOR VALUES IN (1)',
	'CREATE TABLE twin (LIKE parent INCLUDING ALL) PARTITION BY LIST (id)';
$cluster->wait_applied;
is($replica->sql(q{SELECT indexname FROM pg_indexes WHERE tablename IN ('parent', 'child', 'twin')}), 'twin_id_idx',
	"a new partition's index stays local like its parent's, and the copy by LIKE does not");
$leader->sql('DROP TABLE parent, twin, source');
$leader->sql(q{SET quorum.ddl = 'local'; DROP SCHEMA own CASCADE});

create_source();
$leader->sql(<<'SQL');
CREATE FUNCTION rename_copies() RETURNS event_trigger LANGUAGE plpgsql AS
	'BEGIN ALTER INDEX copy_a_idx RENAME TO renamed; ALTER STATISTICS copy_id_a_stat RENAME TO renamed; END';
CREATE EVENT TRIGGER rename_copies ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION rename_copies();
SQL
$leader->sql($plain_copy);
$cluster->wait_applied;
SameDatabase::assert_same_schemas('copies that an event trigger renames', $leader, $replica);

done_testing();
