# Tier: check
# Statements on the rules of a marked table: what a node may keep for itself, which privileges they run with on
# the other nodes, and how rules that differ are reported and aligned.  one_table.pl covers each property.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, setup => 'tables', conf => "fsync = off\n");
$cluster->wait_for_newest_log_format;
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $local = q{SET quorum.ddl = 'local';};

$_->sql(<<'SQL') foreach $cluster->nodes;
CREATE ROLE app; CREATE ROLE heir; CREATE ROLE clerk; GRANT CREATE ON SCHEMA public TO app, heir;
CREATE DOMAIN cents AS int; CREATE TABLE own (id int);
CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
CREATE FUNCTION mighty() RETURNS trigger SECURITY DEFINER LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
SQL
$leader->sql(<<'SQL');
SET ROLE app;
CREATE TABLE letter (id serial PRIMARY KEY, who text, price cents); INSERT INTO letter (who) VALUES ('clerk'), ('boss');
RESET ROLE; SELECT quorum.replicate('letter');
SQL

# ---- once, on any node
is($follower->query(<<'SQL')->{stderr}, '', 'a migration of rules gives no notice');
SET ROLE app;
CREATE FUNCTION sees(text) RETURNS bool STABLE LANGUAGE sql AS 'SELECT $1 = current_user';
CREATE FUNCTION deny() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no'; END $$;
ALTER TABLE letter ENABLE ROW LEVEL SECURITY, ADD size int, REPLICA IDENTITY FULL;
CREATE POLICY mine ON letter TO clerk USING (sees(who));
CREATE TRIGGER deny BEFORE DELETE ON letter EXECUTE FUNCTION deny();
RESET ROLE; GRANT SELECT ON ALL TABLES IN SCHEMA public TO clerk;
SQL
$cluster->all_show('SET ROLE clerk; SELECT who FROM letter', 'clerk', 'the policy has brought its function');
is($leader->sqlstate('DELETE FROM letter'), 'P0001', 'and so has the trigger');
is($leader->sql(q{SELECT has_table_privilege('clerk', 'own', 'SELECT'), relreplident FROM pg_class WHERE relname = 'letter'}),
	'f|d', 'a local table and a local property change on the origin alone');
like($leader->query('CREATE INDEX ON letter (who)')->{stderr}, qr/NOTICE: .*created on this node only/, 'a plain index gives a notice');

# ---- no node switches a rule off
my @switching_off = map { "$local $_" } ('ALTER TABLE letter DISABLE ROW LEVEL SECURITY', 'DROP POLICY mine ON letter',
	'CREATE POLICY open ON letter USING (true)', 'ALTER TABLE letter DISABLE TRIGGER deny', 'ALTER FUNCTION sees STRICT',
	'ALTER SEQUENCE letter_id_seq OWNED BY NONE');
is($leader->sqlstate($_), '0A000', "refused: $_")
  foreach @switching_off, 'DROP FUNCTION sees CASCADE', 'DROP OWNED BY clerk', 'REASSIGN OWNED BY app TO heir',
  'ALTER ROLE clerk RENAME TO c', 'ALTER DOMAIN cents SET DEFAULT 1', 'ALTER SEQUENCE letter_id_seq OWNED BY own.id',
  'CREATE SCHEMA s GRANT INSERT ON public.letter TO clerk', q{SECURITY LABEL FOR mask ON COLUMN letter.who IS 'hidden'};

$_->sql('CREATE ROLE reader') foreach $cluster->nodes;
$leader->sql('GRANT EXECUTE ON FUNCTION sees TO reader');
is($leader->sqlstate($_), '0A000', "refused for a role that may call a function of the table: $_")
  foreach 'DROP OWNED BY reader', 'ALTER ROLE reader RENAME TO r';
$leader->sql('REVOKE EXECUTE ON FUNCTION sees FROM reader; ALTER FUNCTION sees OWNER TO reader');
is($leader->sqlstate('REASSIGN OWNED BY reader TO heir'), '0A000', 'and REASSIGN OWNED for one that owns it');
$leader->sql('ALTER FUNCTION sees OWNER TO app; CREATE FUNCTION spare() RETURNS int RETURN 1; GRANT ALL ON FUNCTION spare TO reader');
ok($leader->query('DROP OWNED BY reader; DROP ROLE reader')->{ok}, 'a privilege on another function is no rule');
$leader->refuses('the trigger of capture stays', 'DROP TRIGGER "!quorum_capture" ON letter', '0A000', qr/drop a trigger of/);

# ---- a node's own trigger
$follower->sql("$local CREATE TRIGGER audit AFTER INSERT ON letter EXECUTE FUNCTION nothing()");
$leader->refuses('a shared statement leaves it alone', 'DROP TRIGGER IF EXISTS audit ON letter', '42710', qr/trigger "audit" of its own/);
$leader->sql('ALTER TABLE letter DISABLE TRIGGER ALL');
$cluster->wait_applied;
is($follower->sql('SELECT tgname, tgenabled FROM pg_trigger WHERE tgrelid = $$letter$$::regclass AND NOT tgisinternal ORDER BY 1'),
	"audit|O\ndeny|D", 'and so does DISABLE TRIGGER ALL');

# ---- a role has only its own privileges on the other nodes
$leader->sql('GRANT heir TO app');
$follower->sql("REVOKE EXECUTE ON FUNCTION mighty FROM PUBLIC; CREATE FUNCTION open() RETURNS bool RETURN true");
$leader->sql("SET ROLE app; CREATE FUNCTION open() RETURNS bool RETURN true; CREATE POLICY open ON letter TO heir USING (open())");
is($leader->sqlstate("SET ROLE app; $_"), '42501', "not without the privilege there: $_")
  foreach 'ALTER TABLE letter OWNER TO heir', 'CREATE TRIGGER mighty AFTER INSERT ON letter EXECUTE FUNCTION mighty()',
  'CREATE OR REPLACE FUNCTION open() RETURNS bool RETURN false';
$leader->sql('SET ROLE app; CREATE TABLE lure (id int PRIMARY KEY); CREATE TRIGGER mighty AFTER INSERT ON lure EXECUTE FUNCTION mighty()');
$leader->refuses('nor by marking', q{SELECT quorum.replicate('lure')}, '55000', qr/mighty\(\).* is not the same on all nodes/);
$_->sql('CREATE FUNCTION fits(int) RETURNS bool IMMUTABLE RETURN $1 < ' . $_->port) foreach $cluster->nodes;
$leader->refuses('a CHECK whose function differs', 'ALTER TABLE letter ADD CHECK (fits(size))', '55000', qr/is not the same on all nodes/);

# ---- sequences
$leader->sql(<<'SQL');
CREATE TABLE fresh (LIKE letter INCLUDING DEFAULTS, PRIMARY KEY (id)); ALTER TABLE fresh OWNER TO app; SELECT quorum.replicate('fresh');
SET ROLE app; CREATE SEQUENCE spare OWNED BY letter.size; ALTER SEQUENCE letter_id_seq OWNED BY fresh.id;
SQL
$cluster->all_show(q{SELECT pg_get_serial_sequence('fresh', 'id'), pg_get_serial_sequence('letter', 'size')},
	'public.letter_id_seq|public.spare', 'OWNED BY is shared');
$follower->sql('DROP SEQUENCE spare');
$cluster->all_show(q{SELECT to_regclass('spare')}, '', 'and so is DROP SEQUENCE');
$follower->sql('CREATE TABLE counted (id serial PRIMARY KEY)');
$leader->sql(q{CREATE TABLE counted (id int PRIMARY KEY); SELECT quorum.replicate_tables('{counted}', overwrite => true)});
$cluster->all_show(q{SELECT pg_get_serial_sequence('counted', 'id')}, '', "a copy's own sequence does not belong to the marked table");

# ---- a REVOKE holds on all nodes, or is refused
$_->sql('CREATE ROLE deploy; CREATE ROLE guest') foreach $cluster->nodes;
$leader->sql('GRANT SELECT ON counted TO deploy, guest; ALTER TABLE counted OWNER TO heir; GRANT heir TO deploy');
$leader->refuses('by a role that owns the table on one node only', 'SET ROLE deploy; REVOKE SELECT ON counted FROM guest',
	'42501', qr/must be owner of replicated relation counted/);
$leader->sql('ALTER ROLE deploy SUPERUSER; SET ROLE deploy; REVOKE SELECT ON counted FROM guest');
$cluster->all_show(q{SELECT has_table_privilege('guest', 'counted', 'SELECT')}, 'f', "a superuser's takes effect everywhere");

$leader->sql(q{CREATE FUNCTION admits() RETURNS bool STABLE LANGUAGE sql AS 'SELECT true';
	CREATE POLICY admitted ON counted USING (admits()); ALTER FUNCTION admits SECURITY DEFINER});
my $differences = q{SELECT count(*) FROM quorum.verify_schema() WHERE outcome = 'differs'};
my $may_call = q{SELECT has_function_privilege('guest', 'admits()', 'EXECUTE')};
$leader->sql('REVOKE ALL ON FUNCTION admits FROM PUBLIC');
$cluster->all_show($may_call, 'f', 'a REVOKE on a function of the table is shared');
$follower->sql(q{CREATE FUNCTION apart() RETURNS int RETURN 1; GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO guest});
$cluster->all_show($may_call, 't', 'and so is a GRANT on all functions');
is($leader->sql(q{SELECT proacl FROM pg_proc WHERE proname = 'nothing'}), '', 'which leaves the local ones of other nodes alone');
$leader->refuses("a role's REVOKE on another's function", 'SET ROLE app; REVOKE ALL ON FUNCTION admits FROM guest', '42501',
	qr/must be owner of function/);
$leader->sql("$local REVOKE ALL ON FUNCTION admits FROM guest");
is($leader->sql($differences), 1, 'a local one is a difference');
$leader->sql('REVOKE ALL ON FUNCTION admits FROM guest');
is($leader->sql($differences), 0, 'until it is repeated for all');

my $executors = q{SELECT array_agg(a::text ORDER BY a::text) FROM pg_proc, unnest(proacl) AS a WHERE proname = 'admits' AND a::text !~ '^native'};
$follower->sql("CREATE ROLE native; $local GRANT EXECUTE ON FUNCTION admits TO PUBLIC, native;
	GRANT EXECUTE ON FUNCTION admits TO clerk, app WITH GRANT OPTION; SET ROLE app; GRANT EXECUTE ON FUNCTION admits TO guest");
$leader->sql("$local GRANT EXECUTE ON FUNCTION admits TO clerk; GRANT EXECUTE ON FUNCTION admits TO heir WITH GRANT OPTION");
is($leader->sqlstate(q{SELECT quorum.align_rules('counted')}), '', 'align_rules() accepts privileges that differ');
$cluster->wait_applied;
is($follower->sql($executors), $leader->sql($executors), 'and carries them');
is($follower->sql(q{SELECT has_function_privilege('native', 'admits()', 'EXECUTE')}), 't', "but for those of a node's own roles");

$_->sql('CREATE FUNCTION small(int) RETURNS bool IMMUTABLE RETURN $1 < 9; CREATE TABLE sized (id int PRIMARY KEY CHECK (small(id)))')
  foreach $cluster->nodes;
$leader->sql('REVOKE ALL ON FUNCTION small FROM PUBLIC');
$leader->refuses('a marking that would revoke one', q{SELECT quorum.replicate('sized')}, '55000', qr/would lose these rules: GRANT EXECUTE/);
$leader->sql(q{SELECT quorum.replicate_tables('{sized}', overwrite => true)});
$cluster->all_show(q{SELECT has_function_privilege('guest', 'small(int)', 'EXECUTE')}, 'f', 'overwrite does');

$_->sql('CREATE FUNCTION tiny(int) RETURNS bool IMMUTABLE RETURN $1 < 3') foreach $cluster->nodes;
$follower->sql('GRANT EXECUTE ON FUNCTION tiny TO guest');
$leader->sql('CREATE TABLE single (id int PRIMARY KEY CHECK (tiny(id)))');
$leader->refuses('also if that node lacks the table', q{SELECT quorum.replicate('single')}, '55000',
	qr/would lose these rules: GRANT EXECUTE.* TO guest.*overwrite => true/);
$leader->sql(q{SELECT quorum.replicate_tables('{single}', overwrite => true)});
$cluster->all_show(q{SELECT count(*) FROM pg_proc WHERE proname = 'tiny' AND proacl::text ~ 'guest'}, 0, 'until overwrite');

my $namesake = q{CREATE FUNCTION size_of(int) RETURNS int LANGUAGE %s AS 'int4abs';};
$follower->sql(sprintf($namesake, 'internal') . 'REVOKE ALL ON FUNCTION size_of FROM PUBLIC');
$leader->sql('SET ROLE app; SET check_function_bodies = off;' . sprintf($namesake, 'sql')
	  . q{CREATE TABLE posed (id int PRIMARY KEY); CREATE POLICY p ON posed USING (size_of(id) > 0); RESET ROLE; SELECT quorum.replicate('posed')});
$cluster->wait_applied;
is($follower->sql(q{SELECT has_function_privilege('app', 'size_of(int)', 'EXECUTE')}), 'f',
	"a role's function gives no privilege on an untrusted one with the same text");
$leader->sql('DROP TABLE posed CASCADE');

# ---- functions that only a quoted body calls
my $rate = q{CREATE OR REPLACE FUNCTION rate() RETURNS int LANGUAGE sql AS 'SELECT %d'};
my $stamp = q{CREATE OR REPLACE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n := %s; RETURN NEW; END'};
sub stamped { return $follower->sql('INSERT INTO priced DEFAULT VALUES RETURNING n'); }
$leader->sql(q{CREATE TABLE priced (id serial PRIMARY KEY, n int); SELECT quorum.replicate('priced')});
$leader->sql(sprintf("$rate; $stamp;", 1, 'Rate ()') . 'CREATE TRIGGER stamp BEFORE INSERT ON priced FOR EACH ROW EXECUTE FUNCTION stamp()');
$cluster->wait_applied;
is(stamped(), 1, 'a trigger brings them');
$leader->sql(sprintf($rate, 2));
$cluster->wait_applied;
is(stamped(), 2, 'replacing one is shared');
$leader->refuses("dropping it on one node: $_", $_, '0A000', qr/cannot drop a function of replicated table "priced"/)
  foreach 'DROP FUNCTION rate CASCADE', 'DROP FUNCTION IF EXISTS absent, rate';
$leader->refuses('a local function that takes its name',
	'BEGIN; CREATE FUNCTION fresh() RETURNS int RETURN 5; DROP FUNCTION rate; ALTER FUNCTION fresh() RENAME TO rate; COMMIT',
	'42883', qr/fresh\(\) does not exist/);

# psql runs each statement in a transaction of its own, unless there is a BEGIN.
my ($drop_trigger, $create_trigger) = ('DROP TRIGGER stamp ON priced',
	'CREATE TRIGGER stamp BEFORE INSERT ON priced FOR EACH ROW EXECUTE FUNCTION stamp()');
foreach my $case (
	[ 'it is dropped and created again', 3, 'DROP FUNCTION rate; ' . sprintf($rate, 3) ],
	[ 'the old one is kept under another name', 4, 'ALTER FUNCTION rate RENAME TO old_rate; ' . sprintf($rate, 4) ],
	[ 'it gets a parameter', 5, 'BEGIN; CREATE FUNCTION rate(int8) RETURNS int RETURN 5; ' . sprintf("$stamp; COMMIT", 'rate(1)') ],
	[ 'the caller comes first', 6, sprintf("$stamp; CREATE FUNCTION later() RETURNS int RETURN 6", 'later()') ],
	[ 'its trigger is dropped meanwhile', 7, sprintf("BEGIN; $drop_trigger; $stamp; $create_trigger; COMMIT", 7) ],
	[ 'so is the function', 8, sprintf("BEGIN; $drop_trigger; DROP FUNCTION stamp; $stamp; $create_trigger; COMMIT", 8) ])
{
	my ($title, $value, $migration) = @$case;
	is($leader->query($migration)->{stderr}, '', "a function changes: $title");
	$cluster->wait_applied;
	is(stamped(), $value, 'and other nodes call the new one');
}
$leader->sql(sprintf("$stamp; DROP FUNCTION rate(int8)", 'rate()'));

my $admin = 'CREATE FUNCTION is_admin() RETURNS bool SECURITY DEFINER RETURN %s; REVOKE ALL ON FUNCTION is_admin FROM PUBLIC';
my $admins = 'CREATE POLICY admins ON priced USING (is_admin())';
$_->sql(sprintf($admin, 'false')) foreach $cluster->nodes;
$leader->sql($admins);
is($leader->sqlstate(sprintf("BEGIN; DROP POLICY admins ON priced; DROP FUNCTION is_admin; $admin; $admins; COMMIT", 'true')),
	'', 'a function that no policy can bring is dropped and created again');
$cluster->all_show(q{SELECT is_admin(), has_function_privilege('clerk', 'is_admin()', 'EXECUTE')}, 't|f', 'with its privileges');
$follower->sql('CREATE VIEW admin_check AS SELECT is_admin()');
is($leader->sqlstate('BEGIN; DROP POLICY admins ON priced; DROP FUNCTION is_admin; COMMIT'), '', 'it is dropped for good');
$cluster->wait_applied;
is($follower->sql('TABLE admin_check'), 't', 'but stays where a local object uses it');

$follower->sql('CREATE FUNCTION suits(int) RETURNS bool RETURN true');
$leader->sql('CREATE FUNCTION suits(int8) RETURNS bool RETURN false');
$leader->refuses('a policy that would call an overload elsewhere', 'CREATE POLICY p ON priced USING (suits(1))',
	'55000', qr/would call another function than public.suits\(bigint\)/);

$leader->sql('CREATE SCHEMA aside; CREATE FUNCTION aside.rate() RETURNS int RETURN 1;'
	  . q{CREATE FUNCTION rate(bool) RETURNS int RETURN 1; DROP FUNCTION rate(bool)});
is($follower->sql(q{SELECT to_regnamespace('aside')}), '', 'a namesake that no body can mean stays local');
foreach my $case ([ bigint => 7, 'SECURITY DEFINER' ], [ int => 2, '' ])
{
	my ($type, $value, $options) = @$case;
	is($leader->sqlstate("BEGIN; DROP FUNCTION rate; CREATE FUNCTION rate() RETURNS $type $options LANGUAGE sql AS 'SELECT $value'; COMMIT"),
		'', "one transaction changes its type to $type");
	$cluster->all_show("SELECT pg_typeof(rate()) = '$type'::regtype", 't', 'on all nodes');
	is(stamped(), $value, 'whose triggers call the new one');
}
foreach my $owners ([ $cluster->nodes ], [$leader])
{
	$_->sql("$local CREATE FUNCTION rate(text) RETURNS int RETURN 4") foreach @$owners;
	is($leader->sqlstate('DROP FUNCTION rate(text)'), '', 'an overload is dropped');
	$cluster->all_show(q{SELECT to_regprocedure('rate(text)')}, '', 'wherever it exists');
}
$leader->sql(q{CREATE FUNCTION "Tax"() RETURNS int LANGUAGE sql AS 'SELECT rate() * 10';} . sprintf($stamp, 'public."Tax"()'));
$cluster->wait_applied;
is(stamped(), 20, 'a new body brings its own');
$leader->sql('CREATE FUNCTION secret() RETURNS int SECURITY DEFINER RETURN 1');
$leader->refuses('one that cannot be brought', sprintf($stamp, 'secret()'), '42883', qr/secret\(\).* does not exist/);
$follower->sql('CREATE FUNCTION secret() RETURNS int SECURITY DEFINER RETURN 2');
$leader->refuses('one that differs', sprintf($stamp, 'secret()'), '55000', qr/secret\(\).* is not the same on all nodes/);
$_->sql(sprintf(q{CREATE FUNCTION typed() RETURNS %s LANGUAGE sql AS 'SELECT 1'}, $_ == $leader ? 'int' : 'numeric')) foreach $cluster->nodes;
$leader->refuses('one of another type', sprintf($stamp, 'typed()'), '55000', qr/typed\(\).* is not the same on all nodes/);
foreach my $case ([ parentheses => '(a bool) RETURNS bool RETURN (a OR a) AND a', '(a bool) RETURNS bool RETURN a OR a AND a' ],
	[ default => '(a bool = true) RETURNS bool RETURN a', '(a bool = false) RETURNS bool RETURN a' ])
{
	my ($part, @definitions) = @$case;
	$_->sql("CREATE FUNCTION by_$part" . shift(@definitions)) foreach $leader, $follower;
	$leader->refuses("one with other $part", "CREATE POLICY p ON priced USING (by_$part(true))", '55000', qr/is not the same on all nodes/);
}
$leader->sql(q{CREATE FUNCTION listed(a varchar, b int) RETURNS bool RETURN a IN ('x', 'y') AND b BETWEEN 1 AND 2});
$follower->sql($leader->sql(q{SELECT pg_get_functiondef('listed'::regproc)}));
is($leader->sqlstate(q{CREATE POLICY p ON priced USING (listed('x', n))}), '', 'but a dump of it is the same function');
foreach my $node ($cluster->nodes)
{
	$node->sql("$local CREATE FUNCTION rate(int) RETURNS int RETURN 3");
	is($leader->sql($differences), 2, 'an overload on one node is a difference, and so is its privilege');
	$node->sql(q{SELECT quorum.align_rules('priced')});
	is($leader->sql($differences), 0, 'which align_rules() ends');
	$leader->sql('ALTER FUNCTION rate(int) RENAME TO unused_on_' . $node->name);
	$cluster->wait_applied;
}

$leader->sql(q{CREATE TABLE whole (id int PRIMARY KEY); SELECT quorum.replicate('whole');
	CREATE FUNCTION may_see(whole) RETURNS bool RETURN true; CREATE POLICY p ON whole USING (may_see(whole))});
is($leader->sqlstate('ALTER TABLE whole RENAME TO entire'), '', 'a table is renamed although a function takes its rows');

# ---- other statements that reach a type or function of the table
$_->sql(q{CREATE EXTENSION citext; CREATE SCHEMA checks; CREATE FUNCTION checks.is_mail(citext) RETURNS bool RETURN $1 ~ '@';
	CREATE DOMAIN mail AS citext CHECK (checks.is_mail(VALUE))}) foreach $cluster->nodes;
$leader->sql('ALTER TABLE priced ADD mail mail');
$leader->refuses($_->[0], $_->[0], '0A000', qr/cannot $_->[1] of replicated table "priced"/)
  foreach [ 'DROP FUNCTION checks.is_mail CASCADE', 'drop a constraint from a domain' ],
  [ 'ALTER EXTENSION citext SET SCHEMA checks', 'rename or move a type' ],
  [ 'ALTER SCHEMA checks RENAME TO rules', 'rename the schema of a function' ];
$_->sql("$local ALTER SCHEMA checks RENAME TO rules; ALTER EXTENSION citext SET SCHEMA rules") foreach $cluster->nodes;
is($leader->sql($differences), 0, 'each node can run them for itself');

# A search for the tables' functions scans quorum.replicated_table, so the statistics count the searches.
sub searches
{
	my ($sql) = @_;
	my $scans = q{SELECT seq_scan + idx_scan FROM pg_stat_xact_all_tables WHERE relid = 'quorum.replicated_table'::regclass};
	my ($before, $after) = split /\n/, $leader->sql("BEGIN; $scans; $sql; $scans; ROLLBACK");
	return $after - $before;
}
my $creation = join('', 'CREATE SCHEMA many;', map { "CREATE OR REPLACE FUNCTION many.f$_() RETURNS int RETURN 1;" } 1 .. 50);
cmp_ok(searches("$creation DROP SCHEMA many CASCADE"), '<', 25, 'local functions are created and dropped without a search for each');
cmp_ok(searches($creation . 'ALTER FUNCTION many.f1 STRICT;' x 50), '<', 100, 'and altered without repeating it');

$leader->sql('CREATE TABLE tally (id int REFERENCES counted); ALTER TABLE counted DISABLE TRIGGER ALL');
$follower->sql('ALTER TABLE counted ENABLE TRIGGER ALL');
$cluster->wait_applied;
is($leader->sql(q{SELECT DISTINCT tgenabled FROM pg_trigger WHERE tgconstrrelid = 'tally'::regclass}), 'O',
	"ENABLE TRIGGER ALL on another node enables a local foreign key's triggers again");

# ---- rules that differ
my $reported = q{SELECT coalesce(max(detail), 'nothing') FROM quorum.problems WHERE problem IN ('access_differs', 'definitions_differ')};
$follower->sql($_) foreach q{ALTER SYSTEM SET quorum.check_interval = '1s'}, 'SELECT pg_reload_conf()';
$follower->sql("CREATE ROLE report; $local GRANT SELECT ON letter TO report");
is($leader->sql('SELECT outcome FROM quorum.verify_schema()'), 'equal', 'a trigger and a role of one node are no difference');
$follower->sql("$local GRANT UPDATE (size) ON letter TO clerk");
ok($leader->poll_query_until('postgres', $reported, 'role clerk (UPDATE (size) ON TABLE public.letter)'), 'a local grant to a common role is reported');
$leader->sql("$local REVOKE SELECT ON letter FROM clerk; ALTER SEQUENCE letter_id_seq CACHE 5");
is($leader->sql(q{SELECT count(*) FROM quorum.verify_schema() WHERE outcome = 'differs'}), '3', 'verify_schema() lists all differences');
$leader->sql('SELECT quorum.align_rules()');
ok($leader->poll_query_until('postgres', $reported, 'nothing'), 'align_rules() ends them');
is($follower->sql(q{SELECT has_any_column_privilege('clerk', 'letter', 'SELECT, UPDATE'), has_table_privilege('report', 'letter', 'SELECT')
	FROM pg_trigger WHERE tgname = 'audit'}), 'f|t', "with the caller's rules, and beside the node's own");
$leader->refuses('a local table has none to align', q{SELECT quorum.align_rules('own')}, '42809', qr/not a marked table/);
$leader->sql("$local ALTER DOMAIN cents SET DEFAULT 1");
ok($leader->poll_query_until('postgres', $reported, 'type public.cents (default)'), 'a domain that differs is reported');

# The leader's side of that comparison, which would find no marked table in the file that its snapshot names.
my $comparison = WaitingSession->new($leader);
$comparison->run(q{SET application_name = 'pg_quorum schema check'; BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; SELECT 1});
$leader->sql('VACUUM FULL quorum.replicated_table');
$comparison->send(q{SELECT count(*) FROM quorum.definition_lines('', '*', 0)});
is($comparison->outcome, '40001', 'a comparison is postponed if the list of tables is rewritten meanwhile');
$comparison->finish;
$follower->sql("$local ALTER DOMAIN cents SET DEFAULT 1");

done_testing();
