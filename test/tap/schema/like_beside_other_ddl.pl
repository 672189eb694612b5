# CREATE TABLE (LIKE source) gives the same table on all nodes, also when the source has other
# indexes, statistics or comments by the time that a replica runs the statement.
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

my $local_index = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE INDEX ON source (id)};
my $indexes = q{SELECT indexname FROM pg_indexes WHERE tablename = 'copy'};
create_source();
$cluster->wait_applied;
$replica->sql($local_index);
$leader->sql($plain_copy);
$cluster->wait_applied;
is($replica->sql($indexes), 'copy_a_idx', 'a local index of a replica is not copied');

create_source();
$leader->sql($local_index);
is($leader->query($plain_copy)->{sqlstate}, '42710', 'copying a local index of the origin is refused');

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
