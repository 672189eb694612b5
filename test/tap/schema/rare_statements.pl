# Statements that migrations seldom use behave in a replicated database as on a plain server, and take
# effect on all nodes.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, database => 1, conf => 'quorum.election_timeout = 10s');
my $origin = $cluster->wait_for_leader;
my ($replica) = $cluster->followers;

sub on_both
{
	my ($statement, $query, $expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $error = $origin->query($statement)->{stderr};
	$cluster->wait_applied;
	is($error . join(' / ', map { $_->sql($query) } $origin, $replica), "$expected / $expected", $statement);
	return;
}

# ---- ALTER TABLE accepts any kind of relation
$origin->sql(q{CREATE TABLE t (id int PRIMARY KEY, v int); CREATE INDEX doubled ON t ((v * 2));
	CREATE TABLE parted (id int) PARTITION BY LIST (id); CREATE INDEX parted_doubled ON parted ((id * 2))});
on_both('ALTER TABLE doubled SET (fillfactor = 70)',
	q{SELECT reloptions FROM pg_class WHERE relname = 'doubled'}, '{fillfactor=70}');
on_both('ALTER TABLE parted_doubled ALTER 1 SET STATISTICS 7',
	q{SELECT attstattarget FROM pg_attribute WHERE attrelid = 'parted_doubled'::regclass}, 7);
like($origin->query('ALTER TABLE doubled ALTER expr TYPE bigint')->{stderr}, qr/cannot be performed on relation "doubled"/,
	'an action that is not for indexes gets the error of PostgreSQL');

# ---- the server calls no hook for the object that these statements change
my $members = q{SELECT count(*) FROM pg_amop JOIN pg_opfamily AS f ON f.oid = amopfamily WHERE opfname = };
$origin->sql('CREATE OPERATOR FAMILY family USING btree');
on_both('ALTER OPERATOR FAMILY family USING btree ADD OPERATOR 1 < (int4, int2), OPERATOR 5 > (int4, int2)',
	"$members 'family'", 2);
on_both('ALTER OPERATOR FAMILY family USING btree DROP OPERATOR 5 (int4, int2)', "$members 'family'", 1);
$origin->sql(q{CREATE FUNCTION same(bool, int) RETURNS bool RETURN $1::int = $2;
	CREATE OPERATOR = (LEFTARG = bool, RIGHTARG = int, FUNCTION = same)});
on_both('ALTER OPERATOR FAMILY bool_ops USING btree ADD OPERATOR 3 = (bool, int)',
	"$members 'bool_ops' AND amoprighttype = 'int'::regtype", 1);

my $dependents = q{SELECT count(*) FROM pg_depend WHERE deptype = 'x'};
$origin->sql(q{CREATE EXTENSION citext; CREATE FUNCTION f() RETURNS int RETURN 1;
	CREATE TRIGGER quiet BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()});
on_both('ALTER FUNCTION f() DEPENDS ON EXTENSION citext', $dependents, 1);
on_both('ALTER INDEX doubled DEPENDS ON EXTENSION citext', $dependents, 2);
on_both('ALTER TRIGGER quiet ON t DEPENDS ON EXTENSION citext', $dependents, 3);
on_both('ALTER INDEX doubled NO DEPENDS ON EXTENSION citext', $dependents, 2);
on_both('DROP EXTENSION citext', q{SELECT to_regproc('f') IS NULL, to_regclass('doubled') IS NULL}, 't|f');

# ---- the replica's position in a sequence lies outside the new bounds
sub position_of { return "SELECT last_value, is_called FROM $_[0]"; }
$origin->sql(q{CREATE SEQUENCE narrowed; CREATE SEQUENCE widened; CREATE SEQUENCE rewound;
	CREATE TABLE numbered (id int GENERATED ALWAYS AS IDENTITY)});
unless ($cluster->is_whole_server)
{
	$replica->sql(q{SELECT setval('narrowed', 50), setval('widened', 7)});
	$cluster->wait_applied;
	on_both(q{BEGIN; SELECT setval('narrowed', 5); ALTER SEQUENCE narrowed MAXVALUE 20; COMMIT},
		q{SELECT max_value, last_value <= 20 FROM pg_sequences WHERE sequencename = 'narrowed'}, '20|t');
	on_both('ALTER SEQUENCE widened MINVALUE -5', position_of('widened'), '7|t');
}

$origin->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('single-primary mode', sub { $replica->sql('SELECT quorum.is_writer()') eq 'f' });
$origin->sql(q{CREATE SEQUENCE reserved; SELECT nextval('reserved'); SELECT setval('rewound', 100000);
	SELECT setval('numbered_id_seq', 100000)});
on_both('ALTER SEQUENCE reserved MAXVALUE 20', position_of('reserved'), '1|t');
on_both(q{BEGIN; SELECT setval('reserved', 15); ALTER SEQUENCE reserved MINVALUE 10 START 10; COMMIT},
	position_of('reserved'), '15|t');
on_both(q{BEGIN; SELECT setval('rewound', 3); ALTER SEQUENCE rewound AS smallint; COMMIT}, position_of('rewound'), '3|t');
on_both(q{BEGIN; SELECT setval('numbered_id_seq', 3); ALTER TABLE numbered ALTER id TYPE smallint; COMMIT},
	position_of('numbered_id_seq'), '3|t');

# ---- GRANT takes no lock on the table, or ACCESS SHARE from PostgreSQL 18 on
my $holder = $origin->session;
$holder->query_safe('BEGIN; LOCK TABLE numbered' . (QuorumCluster::server_version() >= 18 ? ' IN EXCLUSIVE MODE' : ''));
on_both(q{SET lock_timeout = '5s'; GRANT SELECT ON numbered TO PUBLIC},
	q{SELECT has_table_privilege('public', 'numbered', 'SELECT')}, 't');
$holder->quit;

# ---- a direct change of a catalog would stay on one node
$origin->sql(q{CREATE TYPE state AS ENUM ('new', 'old')});
my $relabel = q{UPDATE pg_enum SET enumlabel = 'done' WHERE enumlabel = 'old'};
is($origin->query($_)->{sqlstate}, '0A000', "refused: $_")
  foreach $relabel, "WITH changed AS ($relabel) SELECT", q{DELETE FROM pg_description WHERE objoid = 'pg_class'::regclass},
  q{UPDATE pg_class SET reltuples = 1, relhastriggers = false WHERE relname = 't'};
on_both(q{UPDATE pg_class SET reltuples = 1, relpages = 1 WHERE relname = 't'}, 'SELECT enum_range(NULL::state)', '{new,old}');
is($origin->sql("BEGIN; SET LOCAL quorum.ddl = 'local'; $relabel RETURNING enumlabel; ROLLBACK"), 'done',
	'a catalog can be changed on one node on purpose');
$origin->sql('CREATE TABLE fixture (id int PRIMARY KEY, parent int CONSTRAINT checked_again REFERENCES fixture)');
on_both(q{DO $$ BEGIN UPDATE pg_constraint SET convalidated = false WHERE conname = 'checked_again';
	ALTER TABLE fixture VALIDATE CONSTRAINT checked_again; END $$}, q{SELECT convalidated FROM pg_constraint WHERE conname = 'checked_again'}, 't');

# ---- the rows of a table that becomes unlogged are no longer replicated, whatever would make a rewrite send them
$origin->sql(q{CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 2 * $1; END'});
foreach my $case ([ indexed => 'SET UNLOGGED' ], [ widened_too => 'SET UNLOGGED, ADD drawn float8 DEFAULT random()' ])
{
	my ($table, $change) = @$case;
	$origin->sql("CREATE TABLE $table (id int PRIMARY KEY CHECK (twice(id) > 0)); CREATE UNIQUE INDEX ON $table (twice(id));
		INSERT INTO $table VALUES (1)");
	on_both("ALTER TABLE $table $change", "SELECT relpersistence FROM pg_class WHERE relname = '$table'", 'u');
	on_both("ALTER TABLE $table SET LOGGED", "SELECT id FROM $table", 1);
	$cluster->assert_same_digest($table, "$table is replicated again");
}

# ---- pg_quorum does not count as the provider that SECURITY LABEL may leave out
like($origin->query(q{SECURITY LABEL ON TABLE t IS 'secret'})->{stderr}, qr/no security label providers have been loaded/,
	'a label without a provider is not for pg_quorum');
is($origin->query(q{SECURITY LABEL FOR pg_quorum ON TABLE t IS 'local'})->{sqlstate}, '0A000',
	'a replicated table cannot be labeled as local');
$origin->sql(q{SET quorum.ddl = 'local'; CREATE TABLE mine (id int)});
is($origin->query(q{SECURITY LABEL FOR pg_quorum ON TABLE mine IS 'local'})->{stderr}, '',
	'the label of a local table can be restored from a dump');

$cluster->cleanup;
done_testing();
