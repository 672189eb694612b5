# Tier: extra
# The tables of an extension are replicated.  Its scripts run on each node and compute other rows there,
# and then the origin's rows win.  test/application/extension_failover.pl does this with real extensions.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OwnInstallation;
use PowerLoss;
use QuorumCluster;
use SameDatabase;
use Test::More;

my $installation = OwnInstallation->new;
my @options = (install_path => $installation->path, conf => "quorum.election_timeout = '10s'\n");
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, @options);
my ($origin, $replica) = $cluster->nodes;

sub install { return $installation->add_extension_file(@_); }

sub assert_same
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	return SameDatabase::assert_same_database($name, $cluster->nodes);
}

install('toy.control', "default_version = '1'\nschema = toy\n");
install('toy--1.sql', q{
	CREATE TABLE kind (id serial PRIMARY KEY, secret float8 DEFAULT random());
	CREATE TABLE item (id serial PRIMARY KEY, kind int REFERENCES kind, secret float8 DEFAULT random());
	CREATE TABLE note (made_by int DEFAULT pg_backend_pid());
	CREATE TABLE old (id int PRIMARY KEY);
	CREATE TABLE pair (id int PRIMARY KEY, v int);
	INSERT INTO kind SELECT FROM generate_series(1, 3);
	INSERT INTO item (kind) VALUES (1), (2);
	INSERT INTO note DEFAULT VALUES;
	CREATE MATERIALIZED VIEW sample AS SELECT random();});
install('toy--1--2.sql', q{
	INSERT INTO kind DEFAULT VALUES;
	ALTER TABLE item ADD COLUMN added_by int DEFAULT pg_backend_pid(), ADD COLUMN key uuid DEFAULT gen_random_uuid();
	ALTER TABLE note DISABLE TRIGGER ALL;
	UPDATE note SET made_by = -pg_backend_pid();
	ALTER TABLE note ENABLE TRIGGER ALL;
	ALTER TABLE note RENAME TO remark;
	DROP TABLE old;
	CREATE TABLE new AS SELECT random();
	REFRESH MATERIALIZED VIEW sample;
	DO $$ BEGIN INSERT INTO public.history (what) VALUES (random()); EXCEPTION WHEN undefined_table THEN END $$;});
install('toy--2--3.sql', 'TRUNCATE remark; INSERT INTO remark DEFAULT VALUES;');
install('toy--ANY--3.sql', q{CREATE OR REPLACE FUNCTION forced() RETURNS int RETURN 1; INSERT INTO kind DEFAULT VALUES;});
install('tidy.control', "default_version = '1'\n");
install('tidy--1.sql', sprintf(q{DELETE FROM history WHERE current_setting('port') = '%d';}, $replica->port));
install('base.control', "default_version = '1'\n");
install('base--1.sql', 'CREATE TABLE base_rows AS SELECT random();');
install('top.control', "default_version = '1'\nrequires = base\n");
install('top--1.sql', 'INSERT INTO base_rows VALUES (random());');
install('timescaledb.control', "default_version = '1'\n");
install('timescaledb--1.sql', '');
install('toolkit.control', "default_version = '1'\nrequires = timescaledb\n");
install('toolkit--1.sql', '');

# ---- extensions that exist before the database is replicated
$origin->sql('CREATE EXTENSION timescaledb');
my $result = $origin->query('SELECT quorum.replicate_database()', timeout => 120);
like($result->{stderr}, qr/0A000: cannot replicate a database with extension "timescaledb"/,
	'replicate_database() refuses an extension that cannot work');
$origin->sql('DROP EXTENSION timescaledb');

$origin->sql('CREATE EXTENSION toy; DELETE FROM toy.item WHERE id = 1; INSERT INTO toy.kind DEFAULT VALUES');
$origin->sql('SELECT quorum.replicate_database()', timeout => 120);
assert_same('the rows from before replicate_database()');
is($replica->sql('SELECT count(*) FROM toy.kind'), 4, 'include those that the script does not create');

$origin->sql('SELECT quorum.unreplicate_database(); INSERT INTO toy.kind DEFAULT VALUES');
$cluster->wait_applied;
$origin->sql('SELECT quorum.replicate_database()', timeout => 120);
$cluster->wait_applied;
# The replica keeps its sequences, which were moved past all interleaved values when replication ended.
SameDatabase::assert_same_rows('replication ends and begins again', $cluster->nodes);
$origin->sql('DROP EXTENSION toy');

# ---- CREATE EXTENSION
like($origin->query("CREATE EXTENSION $_ CASCADE")->{stderr}, qr/0A000: cannot replicate extension "timescaledb"/,
	"CREATE EXTENSION $_ is refused") foreach 'timescaledb', 'toolkit';

$origin->sql(q{BEGIN; CREATE EXTENSION toy; UPDATE toy.kind SET secret = 1 WHERE id = 1; COMMIT;
	INSERT INTO toy.item (kind) VALUES (3); CREATE EXTENSION top CASCADE});
assert_same('CREATE EXTENSION, and later writes');
is($replica->sql('SELECT count(*) FROM base_rows'), 2, 'a script wrote to the table of an extension that it requires');
is($origin->sql(q{SELECT count(*) FROM quorum.verify('toy.kind') WHERE matches}, timeout => 120), 2,
	'verify() compares them');

# ---- an extension writes its table from C
my $module = PowerLoss::build_module('bypass_triggers');
$origin->sql("CREATE FUNCTION bypass_$_(regclass, int) RETURNS void AS '$module' LANGUAGE c") foreach 'insert', 'delete';
$origin->sql(q{CREATE TABLE own (LIKE toy.pair); SELECT bypass_insert('toy.pair', i) FROM generate_series(1, 4) AS i;
	BEGIN; SELECT bypass_delete('toy.pair', 1); INSERT INTO toy.pair VALUES (1, -1);
	SELECT bypass_delete('toy.pair', 2); SAVEPOINT s; SELECT bypass_delete('toy.pair', 3); DELETE FROM own; ROLLBACK TO s;
	SELECT bypass_insert('toy.pair', 5); SELECT bypass_delete('toy.pair', 5); CREATE INDEX ON own (v);
	INSERT INTO own VALUES (4) RETURNING bypass_delete('toy.pair', id); COMMIT});
is($replica->sql(q{SELECT string_agg(id || ' ' || (v = -1), ', ' ORDER BY id) FROM toy.pair}), '1 true, 3 false',
	'such changes are replicated in their order');
is($origin->query(q{SELECT bypass_insert('toy.pair', 6), bypass_insert('own', 6)})->{sqlstate}, '55000',
	'they do not excuse a change to another table');
is($origin->query(q{INSERT INTO toy.pair SELECT 1, 0 WHERE bypass_delete('toy.pair', 1)::text = ''})->{sqlstate}, '55000',
	'nor are they accepted inside a statement on the same table');
is($origin->query(q{DO $$ BEGIN PERFORM bypass_delete('toy.pair', 1);
	BEGIN INSERT INTO toy.pair VALUES (3, 0); EXCEPTION WHEN unique_violation THEN END; END $$})->{sqlstate}, '',
	'a change survives the rollback of the subtransaction that captured it');
is($origin->query(q{BEGIN; SELECT bypass_insert('toy.pair', 7);
	INSERT INTO own (id) SELECT 3 WHERE bypass_delete('toy.pair', 3)::text = ''; COMMIT})->{sqlstate}, '',
	'a statement before which one change is captured can make another');
is($replica->sql('SELECT id FROM toy.pair'), 7, 'and all three are replicated');

# A long transaction looks for such changes only once it has written a table of an extension.  Each
# INSERT below would hide the deletion before it, if that were not captured in time.
my $many = 'CREATE TEMP TABLE scratch (i int); FOR i IN 1 .. 300 LOOP INSERT INTO scratch VALUES (i); END LOOP;';
my $replace = q{PERFORM bypass_delete('toy.pair', 7); INSERT INTO toy.pair VALUES (7, 1);};
my $block = 'BEGIN %s EXCEPTION WHEN raise_exception THEN END;';
my $unrelated = 'INSERT INTO own VALUES (20); DELETE FROM own WHERE id = 20;';
my %ways = (
	'at the top level' => $replace,
	'in a subtransaction' => sprintf($block, $replace),
	'after a rollback' => sprintf($block, "$unrelated RAISE 'undo';") . sprintf($block, $replace),
	'in a subtransaction that has ended' =>
	  sprintf($block, "$unrelated PERFORM bypass_delete('toy.pair', 7);") . 'INSERT INTO toy.pair VALUES (7, 1);',
	'before a subtransaction' =>
	  q{PERFORM bypass_delete('toy.pair', 7);} . sprintf($block, 'INSERT INTO toy.pair VALUES (7, 1);'));
is($origin->sqlstate("DO \$\$ BEGIN $many $ways{$_} END \$\$"), '', "a change late in a long transaction, $_")
  foreach sort keys %ways;
is($replica->sql('TABLE toy.pair'), '7|1', 'they are replicated');
cmp_ok($origin->sql("BEGIN; DO \$\$ BEGIN $many END \$\$; SELECT pg_stat_get_xact_numscans('pg_depend_depender_index'::regclass); COMMIT"),
	'<', 100, 'a table is not looked up again for each statement');

# ---- ALTER EXTENSION UPDATE
$origin->sql('CREATE TABLE history (id serial PRIMARY KEY, what text)');
$origin->sql(q{BEGIN; INSERT INTO history (what) VALUES ('before'); DELETE FROM toy.item WHERE id = 1;
	SAVEPOINT first; ALTER EXTENSION toy UPDATE TO '2'; ROLLBACK TO first;
	SAVEPOINT second; ALTER EXTENSION toy UPDATE TO '2'; RELEASE second;
	UPDATE toy.kind SET secret = -secret; INSERT INTO history (what) VALUES ('after'); COMMIT});
assert_same('an update script that writes, alters, renames, drops and creates tables');
is($replica->sql('SELECT count(*) FROM history'), 3, 'its row in a table of the user is there once');
$origin->sql('SET session_replication_role = replica; INSERT INTO toy.remark DEFAULT VALUES');
is($replica->sql('SELECT count(*) FROM toy.remark'), 2, 'ENABLE TRIGGER ALL in a script does not weaken capture');
is($_->sql(q{SELECT table_name FROM quorum.replicated_table WHERE relation = 'toy.remark'::regclass}), 'remark',
	$_->name . ' follows a rename in a script') foreach $cluster->nodes;

my $file_of_own = q{SELECT pg_relation_filenode('own'), min(xmin::text) FROM own WHERE id = 3};
my $before = $replica->sql($file_of_own);
$origin->sql('BEGIN; INSERT INTO own VALUES (8); CREATE EXTENSION tidy; COMMIT');
is($replica->sql('SELECT count(*) FROM history'), 3, 'a table is sent even if the script changed no row on the origin');
is($replica->sql($file_of_own), $before, 'but not one that only an earlier statement wrote');
$origin->sql('DROP EXTENSION tidy');

# An event trigger runs on the origin only, for the statement and for each statement of the script.
$origin->sql(q{CREATE FUNCTION audit() RETURNS event_trigger LANGUAGE plpgsql AS
	$$ BEGIN INSERT INTO public.history (what) VALUES (tg_tag); UPDATE toy.remark SET made_by = made_by + 1; END $$;
	CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION audit();
	CREATE EXTENSION IF NOT EXISTS toy; ALTER EXTENSION toy UPDATE TO '3'; DROP EVENT TRIGGER audit});
assert_same('an event trigger writes the table that a script has filled');

# ---- an update from a version that is set by hand, as postgis_extensions_upgrade() does it
my $force = q{UPDATE pg_extension SET extversion = 'ANY' WHERE extname = 'toy'};
is($origin->query($force)->{sqlstate}, '0A000', 'a version cannot be set by hand alone');
is($origin->query("BEGIN; $force; ALTER EXTENSION toy UPDATE TO 'ANY'; COMMIT")->{sqlstate}, '0A000',
	'nor if no script follows');
$origin->sql("BEGIN; $force; ALTER EXTENSION toy UPDATE TO '3'; COMMIT");
assert_same('an update from such a version');
is($replica->sql('SELECT toy.forced()'), 1, 'runs the same script on the replica');

# ---- ADD and DROP
$result = $origin->query(q{ALTER EXTENSION toy ADD TABLE history; ALTER EXTENSION toy DROP TABLE toy.remark;
	INSERT INTO history (what) VALUES ('member'); DELETE FROM toy.remark});
like($result->{stderr}, qr/NOTICE.*may now differ from those that its script creates/, 'ADD and DROP mention copies');
assert_same('a table stays replicated when it becomes or ceases to be a member');
$origin->sql('ALTER EXTENSION toy DROP TABLE history; ALTER EXTENSION toy ADD TABLE toy.remark');

# ---- a new node
my $third = $cluster->add_instance('n3', @options);
$cluster->join_node($third, $origin);
$origin->sql('INSERT INTO toy.kind DEFAULT VALUES');
assert_same('a new node has the rows');

# ---- replication begins while a node is down
$origin->sql(q{DROP TABLE own, history; DROP FUNCTION audit, bypass_insert, bypass_delete;
	SELECT quorum.unreplicate_database()});
$cluster->wait_applied;
$third->stop;
$cluster->wait_for_leader;
$origin->refuses('a node that is down is not assumed to be empty', 'SELECT quorum.replicate_database()', '55000',
	qr/cannot compare .* node "n3".*overwrite => true/s);

done_testing();
