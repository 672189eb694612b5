# Tier: long
# P26: a marked table has one definition.  The rows are the properties that PostgreSQL's catalogs keep of a table,
# and the columns are the ways in which a copy arises.  Each cell is equal, refused, or one of four local properties.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "fsync = off\nallow_system_table_mods = on\n");
$cluster->wait_for_newest_log_format;
my $first = $cluster->wait_for_leader;
my ($second, $away) = $cluster->followers;

my $create = 'CREATE TABLE @ (id serial PRIMARY KEY, n int, v varchar(9))';

sub of_class { my ($what) = @_; return "SELECT $what FROM pg_class WHERE oid = '\@'::regclass"; }
sub of_column { my ($what, $name) = @_; return "SELECT $what FROM pg_attribute WHERE attrelid = '\@'::regclass AND attname = '$name'"; }
sub of_constraint { my ($type) = @_; return "SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = '\@'::regclass AND contype = '$type'"; }
sub of_sequence { my ($what) = @_; return "SELECT $what FROM pg_sequence JOIN pg_class ON oid = seqrelid WHERE oid = pg_get_serial_sequence('\@', 'id')::regclass"; }
sub of_trigger { my ($what, $name) = @_; return "SELECT $what FROM pg_trigger WHERE tgrelid = '\@'::regclass AND tgname = '$name'"; }
sub of_policy { my ($what, $name) = @_; return "SELECT $what FROM pg_policy WHERE polrelid = '\@'::regclass AND polname = '$name'"; }

# Each has a kind, a name, the statement that sets it, and a query that shows it.  @ stands for the table.  The
# kinds are `structure`, `rule`, `trigger`, `setting` (a copy loses it without consent), `local` and `refused`.
my @properties = map { +{ kind => $_->[0], name => $_->[1], set => $_->[2], show => $_->[3] } } (
	[ structure => 'column', 'ALTER TABLE @ ADD c text COLLATE "C", ADD d int[]', of_column('atttypid, attcollation, attndims', 'c') ],
	[ structure => 'type', 'ALTER TABLE @ ALTER v TYPE varchar(20)', of_column('atttypmod', 'v') ],
	[ structure => 'not null', 'ALTER TABLE @ ALTER n SET NOT NULL', of_column('attnotnull', 'n') ],
	[ structure => 'default', q{ALTER TABLE @ ALTER v SET DEFAULT 'x'}, of_column('atthasdef', 'v') ],
	[ structure => 'identity', 'ALTER TABLE @ ADD i int GENERATED ALWAYS AS IDENTITY', of_column('attidentity', 'i') ],
	[ structure => 'generated', 'ALTER TABLE @ ADD g int GENERATED ALWAYS AS (n + 1) STORED', of_column('attgenerated', 'g') ],
	[ structure => 'check', 'ALTER TABLE @ ADD CHECK (n > 0)', of_constraint('c') ],
	[ structure => 'unique', 'ALTER TABLE @ ADD UNIQUE (n)', of_constraint('u') ],
	[ structure => 'foreign key', 'ALTER TABLE @ ADD FOREIGN KEY (n) REFERENCES parent', of_constraint('f') ],
	[ setting => 'owner', 'ALTER TABLE @ OWNER TO heir', of_class('relowner::regrole') ],
	[ rule => 'privilege', 'GRANT SELECT ON @ TO clerk WITH GRANT OPTION', of_class(q{has_table_privilege('clerk', oid, 'SELECT WITH GRANT OPTION')}) ],
	[ rule => 'public privilege', 'GRANT INSERT ON @ TO PUBLIC', of_class(q{has_table_privilege('clerk', oid, 'INSERT')}) ],
	[ rule => 'column privilege', 'GRANT UPDATE (n) ON @ TO clerk', of_column(q{has_column_privilege('clerk', attrelid, attnum, 'UPDATE')}, 'n') ],
	[ rule => "owner's privilege", 'DO $$BEGIN EXECUTE (' . of_class(q{'REVOKE TRUNCATE ON @ FROM ' || relowner::regrole}) . '); END$$',
		of_class(q{aclcontains(coalesce(relacl, acldefault('r', relowner)), makeaclitem(relowner, relowner, 'TRUNCATE', false))}) ],
	[ rule => 'row security', 'ALTER TABLE @ ENABLE ROW LEVEL SECURITY', of_class('relrowsecurity') ],
	[ rule => 'forced row security', 'ALTER TABLE @ FORCE ROW LEVEL SECURITY', of_class('relforcerowsecurity') ],
	[ rule => 'policy', q{CREATE POLICY p ON @ AS RESTRICTIVE FOR UPDATE TO clerk, heir USING (n > 1) WITH CHECK (v IN ('a', 'b'))},
		of_policy('polpermissive, polcmd, cardinality(polroles), pg_get_expr(polqual, polrelid), polwithcheck IS NULL', 'p') ],
	[ rule => 'function of a policy', q{CREATE FUNCTION @_sees(int) RETURNS bool STABLE LANGUAGE sql AS 'SELECT $1 > 0';
		CREATE POLICY f ON @ USING (@_sees(n)); CREATE OR REPLACE FUNCTION @_sees(int) RETURNS bool STABLE LANGUAGE sql AS 'SELECT $1 > 5'},
		of_policy(q{(SELECT prosrc FROM pg_proc WHERE proname = '@_sees')}, 'f') ],
	[ trigger => 'trigger', q{CREATE TRIGGER t BEFORE UPDATE OF n ON @ FOR EACH ROW WHEN (NEW.n > 1) EXECUTE FUNCTION nothing('a')},
		of_trigger('pg_get_triggerdef(oid)', 't') ],
	[ trigger => 'disabled trigger', 'CREATE TRIGGER d AFTER INSERT ON @ EXECUTE FUNCTION nothing(); ALTER TABLE @ DISABLE TRIGGER d',
		of_trigger('tgenabled', 'd') ],
	[ trigger => 'constraint trigger', 'CREATE CONSTRAINT TRIGGER k AFTER INSERT ON @ DEFERRABLE FOR EACH ROW EXECUTE FUNCTION nothing()',
		of_trigger('pg_get_triggerdef(oid)', 'k') ],
	[ setting => 'sequence options', 'ALTER SEQUENCE @_id_seq INCREMENT 3 MINVALUE 0 MAXVALUE 900 CACHE 2 CYCLE',
		of_sequence('seqmin, seqcache, seqcycle, seqmax < 1000') ],
	[ rule => 'sequence privilege', 'GRANT USAGE ON SEQUENCE @_id_seq TO clerk', of_sequence(q{has_sequence_privilege('clerk', oid, 'USAGE')}) ],
	[ setting => 'sequence comment', q{COMMENT ON SEQUENCE @_id_seq IS 'numbers'}, of_sequence(q{obj_description(oid, 'pg_class')}) ],
	[ setting => 'sequence name', 'ALTER TABLE @_id_seq RENAME TO @_number', of_sequence('relname') ],
	[ setting => 'comment', q{COMMENT ON TABLE @ IS 'it''s \ here'}, of_class(q{obj_description(oid, 'pg_class')}) ],
	[ setting => 'column comment', q{COMMENT ON COLUMN @.n IS 'n'}, of_column('col_description(attrelid, attnum)', 'n') ],
	[ setting => 'constraint comment', q{COMMENT ON CONSTRAINT @_pkey ON @ IS 'key'},
		q{SELECT obj_description(oid, 'pg_constraint') FROM pg_constraint WHERE conname = '@_pkey'} ],
	[ setting => 'index comment', q{COMMENT ON INDEX @_pkey IS 'index'}, q{SELECT obj_description('@_pkey'::regclass, 'pg_class')} ],
	[ setting => 'options', 'ALTER TABLE @ SET (fillfactor = 70)', of_class('reloptions') ],
	[ setting => 'options of a key', 'ALTER INDEX @_pkey SET (fillfactor = 60)', q{SELECT reloptions FROM pg_class WHERE relname = '@_pkey'} ],
	[ setting => 'column options', 'ALTER TABLE @ ALTER n SET (n_distinct = 7)', of_column(q{'n_distinct=7' = ANY (attoptions)}, 'n') ],
	[ setting => 'statistics target', 'ALTER TABLE @ ALTER n SET STATISTICS 7', of_column('attstattarget', 'n') ],
	[ setting => 'storage', 'ALTER TABLE @ ALTER v SET STORAGE MAIN', of_column('attstorage', 'v') ],
	[ setting => 'compression', 'ALTER TABLE @ ALTER v SET COMPRESSION pglz', of_column('attcompression', 'v') ],
	[ local => 'plain index', 'CREATE INDEX @_plain ON @ (n)', q{SELECT to_regclass('@_plain')} ],
	[ local => 'tablespace', 'ALTER TABLE @ SET TABLESPACE other', of_class('reltablespace <> 0') ],
	[ local => 'cluster mark', 'ALTER TABLE @ CLUSTER ON @_pkey', q{SELECT indisclustered FROM pg_index WHERE indexrelid = '@_pkey'::regclass} ],
	[ local => 'replica identity', 'ALTER TABLE @ REPLICA IDENTITY FULL', of_class('relreplident') ],
	[ refused => 'persistence', 'ALTER TABLE @ SET UNLOGGED' ],
	[ refused => 'rewrite rule', 'CREATE RULE r AS ON DELETE TO @ DO INSTEAD NOTHING' ],
	[ refused => 'child', 'CREATE TABLE @_child () INHERITS (@)' ],
	[ refused => 'exclusion constraint', 'ALTER TABLE @ ADD EXCLUDE (n WITH =)' ],
	[ refused => 'trigger in apply', 'CREATE TRIGGER a AFTER INSERT ON @ EXECUTE FUNCTION nothing(); ALTER TABLE @ ENABLE ALWAYS TRIGGER a' ]);
my @possible = grep { $_->{kind} ne 'refused' } @properties;

sub on { my ($table, $sql) = @_; return $sql =~ s/@/$table/gr; }
sub setting_up { my ($table, @chosen) = @_; return join('', map { on($table, "$_->{set};\n") } @chosen); }

sub shown
{
	my ($node, $table, @chosen) = @_;
	my @values = split /\n/, $node->sql(join('', map { on($table, "SELECT 'is ' || coalesce((SELECT r::text FROM ($_->{show}) r), '');\n") } @chosen));
	return map { $chosen[$_]{name} => $values[$_] } 0 .. $#chosen;
}

# One column.  A value counts only if it differs from that of a table on which nothing was set.
my %bare;

sub check_column
{
	my ($way, $table, @copies) = @_;
	$cluster->wait_applied;
	my %origin = shown($first, $table, @possible);
	foreach my $node (@copies)
	{
		my %copy = shown($node, $table, @possible);
		foreach my $name (map { $_->{name} } grep { $_->{kind} ne 'local' } @possible)
		{
			is($copy{$name}, $origin{$name} ne on($table, $bare{$name}) ? $origin{$name} : 'set on the origin', "$way: $name");
		}
	}
	return;
}

sub prepare_server
{
	my ($node) = @_;
	$node->sql(q{CREATE ROLE clerk; CREATE ROLE heir; SET allow_in_place_tablespaces = on; CREATE TABLESPACE other LOCATION '';
		CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'});
	return;
}

prepare_server($_) foreach $cluster->nodes;
my @marked = qw(stated logged replayed gapped resumed again gate parent);
$first->sql(on($_, $create)) foreach @marked, 'bare';
%bare = map { s/bare/@/gr } shown($first, 'bare', @possible);
$first->sql("SELECT quorum.replicate_tables('{" . join(',', @marked) . "}')");

# ---- a statement on the marked table
$first->sql(setting_up('stated', @possible));
check_column('a statement', 'stated', $second);
my %untouched = shown($second, 'stated', grep { $_->{kind} eq 'local' } @possible);
is($untouched{$_}, $bare{$_}, "a statement: $_ stays local") foreach sort keys %untouched;
foreach my $property (grep { $_->{kind} eq 'refused' } @properties)
{
	is($first->sqlstate('BEGIN; ' . setting_up('gate', $property) . 'COMMIT'), '0A000', "a statement: $property->{name} is refused");
	my $table = 'unfit_' . $property->{name} =~ s/\W/_/gr;
	like($first->sqlstate(on($table, "$create; $property->{set}; SELECT quorum.replicate('\@')")), qr/^(0A000|42809)$/,
		"marking: $property->{name} is refused");
}

# ---- marking
my @structure = grep { $_->{kind} eq 'structure' } @possible;
$first->sql(on('created', "$create;") . setting_up('created', @possible) . q{SELECT quorum.replicate('created')});
check_column('marking creates the copy', 'created', $second);

$second->sql(on('kept', "$create;") . setting_up('kept', @structure));
$first->sql(on('kept', "$create;") . setting_up('kept', @possible) . q{SELECT quorum.replicate('kept')});
check_column('marking keeps the copy', 'kept', $second);

# Only the copy has the property.  Without overwrite it loses nothing that can change a result.
foreach my $property (grep { $_->{kind} ne 'local' && $_->{name} ne 'owner' } @possible)
{
	my ($kind, $name) = @$property{qw(kind name)};
	my $table = 'own_' . $name =~ s/\W/_/gr;
	$second->sql(on($table, "$create; $property->{set}"));
	my %before = shown($second, $table, $property);
	my $error = $first->sqlstate(on($table, "$create; SELECT quorum.replicate('\@')"));
	is($error, $kind eq 'rule' || $kind eq 'structure' ? '55000' : '', "only the copy has it: $name is refused, or changes no result");
	next if $kind eq 'structure';
	$first->sql("SELECT quorum.replicate_tables('{$table}', overwrite => true)") if $error;
	$cluster->wait_applied;
	is_deeply({ shown($second, $table, $property) }, $kind eq 'trigger' ? \%before : { shown($first, $table, $property) },
		$kind eq 'trigger' ? "only the copy has it: $name stays its own" : "only the copy has it: $name is replaced");
}

$first->sql(setting_up('again', @structure) . q{SELECT quorum.unreplicate('again');}
	  . setting_up('again', grep { $_->{kind} ne 'structure' } @possible) . q{SELECT quorum.replicate('again')});
check_column('marking again', 'again', $second);

# ---- a resumption
$first->sql(q{SELECT quorum.suspend_tables('{resumed}')});
$cluster->wait_applied;
$_->sql(q{SET quorum.ddl = 'local';} . setting_up('resumed', $_ == $first ? @possible : @structure)) foreach $cluster->nodes;
$first->sql('SELECT quorum.resume_tables()');
check_column('a resumption', 'resumed', $second);

# ---- downtime
my $trigger = 'AFTER INSERT ON gapped EXECUTE FUNCTION nothing()';
$first->sql("CREATE TRIGGER dropped $trigger; CREATE TRIGGER old_name $trigger");
$away->sql("SET quorum.ddl = 'local'; CREATE TRIGGER own $trigger");
$first->sql(q{CREATE FUNCTION gapped_secret() RETURNS bool RETURN true; CREATE POLICY secret ON gapped USING (gapped_secret());
	ALTER FUNCTION gapped_secret SECURITY DEFINER; REVOKE ALL ON FUNCTION gapped_secret FROM PUBLIC;
	GRANT EXECUTE ON FUNCTION gapped_secret TO clerk});
$cluster->wait_applied;
$away->stop;
$first->sql(setting_up('logged', @possible));

# The node stops at a role that it lacks, so what follows can reach it only by the resync.
$_->sql('CREATE ROLE stranger') foreach $first, $second;
$first->sql('GRANT SELECT ON gate TO stranger;' . setting_up('replayed', @possible) . setting_up('gapped', @possible));
$first->sql('GRANT DELETE ON replayed, gapped TO clerk');
$first->sql(q{CREATE FUNCTION callee() RETURNS int RETURN 1; CREATE FUNCTION caller() RETURNS bool LANGUAGE sql AS 'SELECT callee() > 0';
	CREATE POLICY calls ON replayed USING (caller()); BEGIN; DROP FUNCTION callee; CREATE FUNCTION callee() RETURNS bigint RETURN 2; COMMIT});
$first->sql('DROP TRIGGER dropped ON gapped; ALTER TRIGGER old_name ON gapped RENAME TO new_name');
$first->sql('REVOKE ALL ON FUNCTION gapped_secret FROM clerk; GRANT EXECUTE ON FUNCTION gapped_secret TO heir');
$cluster->wait_applied;
$_->sql(q{DELETE FROM quorum.table_ddl WHERE statement ~ 'gapped' AND statement !~ 'replayed'}) foreach $first, $second;
$away->start;
QuorumCluster::wait_until('the node to stop', sub { ($away->status('last_error') // '') =~ /role "stranger"/ });
{
	local $ENV{PGOPTIONS} = '-c quorum.read_consistency=local';
	my @shared = grep { $_->{kind} ne 'local' } @possible;
	is_deeply({ shown($away, 'logged', @shared) }, { shown($second, 'logged', @shared) }, 'the log brings the rules before any resync');
}
$away->sql('SELECT quorum.resync()', timeout => 120);
check_column('the log', 'logged', $away);
check_column('a resync', 'replayed', $away);
is($away->sql('SELECT pg_typeof(callee())'), 'bigint', 'a resync: a function that was dropped and created again');
check_column('a resync with a gap in the history', 'gapped', $away);
is($away->sql(q{SELECT array_agg(tgname ORDER BY tgname) FROM pg_trigger WHERE tgrelid = 'gapped'::regclass AND NOT tgisinternal}),
	'{d,k,new_name,own,t}', "the gap leaves the node its own trigger, but none that the others have dropped or renamed");
is($away->sql(q{SELECT has_function_privilege(role, 'gapped_secret()', 'EXECUTE') FROM unnest('{clerk, heir}'::name[]) AS role}),
	"f\nt", 'nor the former privileges on a function');
$first->sql('DROP POLICY secret ON gapped');

# ---- a join
my $new = $cluster->add_instance('n4');
prepare_server($new);
$new->sql(on('parent', "$create;") . on('kept', "$create;") . setting_up('kept', @structure) . 'GRANT DELETE ON kept TO clerk');
$new->sql('SELECT quorum.resume_tables()');    # it has had the upgrade of the suspension above
my $joining = sprintf(q{SELECT quorum.join_cluster('n4', '%s', '%s'}, $new->peer_conninfo, $first->peer_conninfo);
$new->refuses('a join that would take a privilege away', "$joining)", '55000', qr/would lose these rules: GRANT DELETE/);
$new->sql("$joining, overwrite => true)", timeout => 120);
delete $new->{outside};
check_column('a join creates the copy', 'stated', $new);
check_column('a join keeps the copy', 'kept', $new);
is($new->sql(q{SELECT has_table_privilege('clerk', 'kept', 'DELETE')}), 'f', 'overwrite has taken the privilege away');
is($first->sql(q{SELECT string_agg(DISTINCT outcome, ' ') FROM quorum.verify_schema()}), 'equal', 'verify_schema() finds no difference');

done_testing();
