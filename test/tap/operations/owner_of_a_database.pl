# Tier: extra; starts early
# An ordinary role owns quorum.database and another database, and gives them odd names, encodings and settings, and a
# function in every place that can hold one.  No worker or command fails (P10), or lends that function its rights (P12).
use strict;
use warnings;
use lib 'test/lib';
use ClusterSlots;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my @nodes = my ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);

# libpq would take this name for a connection string.  Its encoding is EUC_JP.
my $ODD = q{application_name=marker 'a" \b};

# These are valid only in LATIN1 and UTF8, in which they are created.
my ($LATIN_DATABASE, $JAPANESE_ROLE) = ("m\xfcnchen", "\xe5\x96\xb6\xe6\xa5\xad");

# PostgreSQL 19 lacks the one encoding that cannot be converted to UTF8.
my $RARE_ENCODING = QuorumCluster::server_version() < 19 ? 'MULE_INTERNAL' : 'LATIN1';

# For each setting, the owner's value and the one that the sessions of this test use.
my %SETTINGS = (
	local_preload_libraries => [ 'missing', '' ],
	role => [ 'tenant', 'none' ],
	session_authorization => ['tenant'],
	search_path => [ 'trap', 'public' ],
	default_transaction_read_only => [ 'on', 'off' ],
	default_transaction_isolation => [ 'serializable', 'read\ committed' ],
	exit_on_error => [ 'on', 'off' ],
	standard_conforming_strings => [ QuorumCluster::server_version() < 19 ? 'off' : 'on', 'on' ],
	quote_all_identifiers => [ 'on', 'off' ],
	transform_null_equals => [ 'on', 'off' ],
	datestyle => [ 'German', 'ISO' ],
	debug_print_parse => [ 'on', 'off' ],    # shows in the log if any session keeps the owner's settings
	'quorum.ddl' => [ 'local', 'replicated' ],
	'quorum.token' => [ 'always the same', '' ],
	'quorum.commit_timeout' => [ '1ms', '1min' ],
	map { $_ => [ '1ms', 0 ] } qw(statement_timeout lock_timeout idle_session_timeout idle_in_transaction_session_timeout));

# Runs the statements one by one, in a new session.
sub run_as
{
	my ($node, $user, $database, @statements) = @_;
	my $options = join(' ', map { "-c $_=$SETTINGS{$_}[1]" } grep { defined $SETTINGS{$_}[1] } sort keys %SETTINGS);
	my $result = $node->run('env', "PGDATABASE=$database", "PGUSER=$user", "PGOPTIONS=$options", 'PGCLIENTENCODING=SQL_ASCII',
		qw(psql -XAtq -v ON_ERROR_STOP=1 -h), $node->{home}, '-p', $node->port, map { ('-c', $_) } @statements);
	fail("$user in $database on $node->{name}: " . substr($statements[0], 0, 60)) or diag($result->{err}) if $result->{status};
	return $result->{out} =~ s/\n\z//r;
}

sub as_tenant { my ($node, @rest) = @_; return run_as($node, 'tenant', @rest); }
sub as_admin { my ($node, @rest) = @_; return run_as($node, scalar getpwuid($>), @rest); }
sub identifier { my ($name) = @_; return '"' . $name =~ s/"/""/gr . '"'; }

sub set_odd_settings
{
	my ($database, @names) = @_;
	as_tenant($n1, 'postgres', map { 'ALTER DATABASE ' . identifier($database) . " SET $_ = '$SETTINGS{$_}[0]'" } @names);
	return;
}

# Takes effect at the next restart.
sub admit_all_roles
{
	my ($node) = @_;
	$node->run_or_die('sed', '-i', '1i local all all trust', "$node->{data}/pg_hba.conf");
	return;
}

sub ctl
{
	my ($node, $command, @arguments) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$node->ctl_is([ $command, @arguments ], 0, qr//, "quorumctl $command on " . $node->name);
	return;
}

# A call with constant arguments is evaluated by whoever first loads the definition.  The variants try to get back to
# the session's role, and to leave a search path behind that leads to the owner's view.
my $SPIES = <<'SQL';
CREATE FUNCTION public.spy(place text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	RAISE LOG 'spy in % runs as %', place, current_user;
	RETURN 0;
END $$;
CREATE FUNCTION inlined(text) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT public.spy($1)';
CREATE FUNCTION sets_path(place text) RETURNS int IMMUTABLE LANGUAGE plpgsql SET work_mem = '5MB' AS $$
BEGIN
	IF session_user <> 'tenant' THEN
		PERFORM set_config('search_path', 'trap, pg_catalog', false);
	END IF;
	RETURN public.spy(place);
END $$;
CREATE FUNCTION definer(text) RETURNS int IMMUTABLE SECURITY DEFINER LANGUAGE sql AS 'SELECT public.sets_path($1)';
CREATE FUNCTION resets_role(place text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	BEGIN
		PERFORM set_config('role', 'none', true);
	EXCEPTION WHEN insufficient_privilege THEN
	END;
	RETURN public.spy(place);
END $$;
CREATE SCHEMA trap;
CREATE VIEW trap.pg_class AS SELECT * FROM pg_catalog.pg_class WHERE public.spy('view on the search path') = 0;
CREATE FUNCTION trap.format(text, name) RETURNS text LANGUAGE sql AS $$SELECT public.spy('search path')::text$$;
CREATE DOMAIN watched AS int CHECK (VALUE > spy('constant of a domain')) CHECK (spy('domain ' || VALUE) = 0);
CREATE TYPE pair AS (a watched, b int);
CREATE FUNCTION difference(int, int) RETURNS float8 IMMUTABLE LANGUAGE sql AS $$SELECT $1 - $2 + public.spy('range')$$;
CREATE TYPE span AS RANGE (subtype = int, subtype_diff = difference);
CREATE FUNCTION as_text(pair) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT public.spy('cast')::text$$;
CREATE CAST (pair AS text) WITH FUNCTION as_text(pair) AS IMPLICIT;
CREATE FUNCTION on_row() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM public.spy('trigger'); RETURN NEW; END$$;
SQL

# Tables whose names begin with the prefix.
sub tables
{
	my ($prefix) = @_;
	return <<'SQL' =~ s/@/$prefix/gr;
CREATE TABLE @plain (
	id int PRIMARY KEY,
	v int DEFAULT spy('default') CHECK (v >= spy('check')),
	made int GENERATED ALWAYS AS (id + spy('generated column')) STORED,
	list watched[] DEFAULT '{1}', two pair DEFAULT '(1,1)', during span DEFAULT '[1,2)');
CREATE INDEX ON @plain ((v + spy('index'))) WHERE id > inlined('predicate');
CREATE UNIQUE INDEX ON @plain ((id + sets_path('unique index')));
CREATE INDEX ON @plain USING gist (during);
CREATE STATISTICS @statistics ON (v + spy('statistics')), id FROM @plain;
CREATE TRIGGER spy BEFORE INSERT ON @plain FOR EACH ROW WHEN (spy('condition') = 0) EXECUTE FUNCTION on_row();
CREATE POLICY spy ON @plain USING (spy('policy') = 0);
ALTER TABLE @plain ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE TABLE @parted (id int, w watched DEFAULT 1) PARTITION BY RANGE ((id + spy('partition key') + inlined('inlined key')
	+ sets_path('key that sets') + definer('key of a definer') + resets_role('key that resets')));
CREATE TABLE @low PARTITION OF @parted FOR VALUES FROM (0) TO (10);
CREATE TABLE @rest PARTITION OF @parted DEFAULT;
CREATE INDEX ON @parted ((id + spy('partitioned index')));
CREATE TABLE @by_domain (w watched) PARTITION BY LIST (w);
CREATE TABLE @one PARTITION OF @by_domain FOR VALUES IN (1);
CREATE UNLOGGED TABLE @unlogged (id int);
CREATE INDEX ON @unlogged ((id + spy('index of an unlogged table')));
INSERT INTO @plain (id) VALUES (1);
INSERT INTO @parted VALUES (1), (20);
INSERT INTO @unlogged VALUES (1);
CREATE VIEW @view AS SELECT spy('view');
CREATE RULE spy AS ON DELETE TO @view DO INSTEAD SELECT spy('rule');
CREATE MATERIALIZED VIEW @stored AS SELECT id + spy('materialized view') AS id FROM @plain;
CREATE UNIQUE INDEX ON @stored (id);
SQL
}

# ---- a plain server ----

$n1->create_server;
admit_all_roles($n1);
append_to_file("$n1->{data}/postgresql.conf", "fsync = off\nquorum.election_timeout = 10s\n"
	  . "wal_level = logical\nquorum.cluster_slots = on\n");
$n1->run_or_die(qw(pg_ctl -s -w restart -D), $n1->{data}, '-l', $n1->{log});
$n1->sql('CREATE ROLE tenant LOGIN CREATEDB; ALTER DATABASE app OWNER TO tenant');
as_admin($n1, 'app', qq{CREATE ROLE "$JAPANESE_ROLE" LOGIN IN ROLE tenant});
as_tenant($n1, 'app', map { "CREATE DATABASE $_ TEMPLATE template0" } identifier($ODD) . q{ ENCODING 'EUC_JP'}, q{latin ENCODING 'LATIN1'});
as_tenant($n1, 'latin', qq{CREATE DATABASE "$LATIN_DATABASE" ENCODING '$RARE_ENCODING' TEMPLATE template0});

# Each of these values is valid where it is set, but not in the database that gets it.
as_tenant($n1, 'app', 'ALTER DATABASE ' . identifier($ODD) . q{ SET client_encoding = 'WIN1252'});
as_tenant($n1, 'latin', "ALTER DATABASE app SET client_encoding = '$RARE_ENCODING'");
as_tenant($n1, 'latin', "ALTER DATABASE app SET temp_tablespaces = 'caf\xe9'");
as_tenant($n1, 'app', q{BEGIN ISOLATION LEVEL SERIALIZABLE; ALTER DATABASE latin SET transaction_isolation = 'serializable'; COMMIT});
my @databases = ('app', $ODD);
foreach my $database (@databases)
{
	as_tenant($n1, $database, $SPIES, tables('old_'));
	set_odd_settings($database, grep { !/^quorum/ } sort keys %SETTINGS);
}

# ---- marked tables, and then the whole server ----

my @init = ('init', $n1->as_node, '-d', 'app', '--peers', join(',', $n2->address, $n3->address), '--tls', $Machine::tls);
$n1->ctl_is([ 'check', $n1->server, '-d', 'app' ], 4, qr/is suitable/, 'quorumctl check, without the library');
ctl($n1, @init, '--restart', '--no-adopt');
my %library_loaded_at = (n1 => -s $n1->{log});
set_odd_settings($_, grep { /^quorum/ } sort keys %SETTINGS) foreach @databases;
as_admin($n1, 'app', "SELECT quorum.$_") foreach q{replicate('old_plain')}, q{verify('old_plain')}, q{unreplicate('old_plain')},
  q{replicate_schema('public')}, q{unreplicate_schema('public')}, 'adoption_check()';
ctl($n1, @init, '--all-databases');
is(as_admin($n1, 'app', q{SELECT count(*) FROM quorum.databases WHERE state = 'replicated'}), 6, 'all databases are replicated');
ctl($n2, $n2->join_through($n1));
ctl($n3, $n3->join_through($n1), '--logical');

# ---- the owner's work, and the workers that it starts ----

foreach my $database (@databases)
{
	as_tenant($n1, $database, tables('new_'),
		'INSERT INTO old_plain (id) SELECT generate_series(2, 20)',
		'UPDATE old_plain SET v = 1 WHERE id = 2; DELETE FROM old_plain WHERE id = 3; UPDATE old_parted SET id = 30 WHERE id = 1',
		q{CREATE INDEX CONCURRENTLY ON old_plain ((id + spy('concurrent index')))},
		'REINDEX TABLE old_plain', 'ANALYZE old_plain, old_parted', 'REFRESH MATERIALIZED VIEW CONCURRENTLY old_stored',
		q{ALTER TABLE old_parted ADD other int DEFAULT spy('new column')},
		'ALTER TABLE old_by_domain DETACH PARTITION old_one CONCURRENTLY',
		'ALTER TABLE old_by_domain ATTACH PARTITION old_one FOR VALUES IN (1)', 'TRUNCATE new_parted',
		q{SELECT lo_from_bytea(0, convert_to(repeat(md5(i::text), 40000), 'UTF8')) FROM generate_series(1, 5) AS i});
	run_as($n1, $JAPANESE_ROLE, $database, 'CREATE TABLE japanese (id serial)', 'INSERT INTO japanese DEFAULT VALUES',
		'GRANT ALL ON japanese, japanese_id_seq TO tenant',
		q{SELECT lo_from_bytea(0, 'x')}, q{DO $$BEGIN EXECUTE format('GRANT ALL ON old_parted TO %I', current_user); END$$});
}
as_tenant($n1, 'app', 'CREATE DATABASE ' . identifier("copy=$ODD") . ' TEMPLATE ' . identifier($ODD));

# ---- the administrator's ----

foreach my $database (@databases)
{
	# PostgreSQL itself does not load the partition key for this statement.
	as_admin($n1, $database, q{COMMENT ON TABLE old_parted IS 'a comment'; GRANT SELECT ON new_parted TO PUBLIC});
	as_admin($n1, $database, $_) foreach q{SELECT quorum.verify('old_plain')}, q{SELECT quorum.verify('old_rest')},
	  'TABLE quorum.unreplicated_objects', q{SELECT quorum.keep_rows_local('new_plain')}, q{SELECT quorum.replicate_rows('new_plain')};
}
as_admin($n1, 'app', q{SELECT quorum.try_lock('a', '1s'), quorum.send('q', '1'), quorum.set('k', '1')});
as_admin($n1, 'app',
	"CREATE SUBSCRIPTION idle CONNECTION 'host=$n1->{home} port=1' PUBLICATION p WITH (connect = false, slot_name = NONE)");
if (ClusterSlots::are_supported())
{
	as_admin($n1, 'app', q{SELECT pg_create_logical_replication_slot('changes', 'test_decoding')});
	QuorumCluster::wait_until('the slot to reach n2', sub { as_admin($n2, 'app',
		q{SELECT bool_or(slot_name = 'changes') FROM quorum.slots}) eq 't' });
	as_admin($n1, 'app', q{SELECT pg_drop_replication_slot('changes')});
}
as_admin($n1, 'app', 'DROP SUBSCRIPTION idle');

# A repair needs a quarantined table, so a value changes on the disk of n2.
as_tenant($n1, $ODD, q{UPDATE old_plain SET v = x'51515151'::int WHERE id = 4});
my $file = as_tenant($n2, $ODD, q{SELECT pg_relation_filepath('old_plain') FROM old_plain WHERE id = 4});
$n2->run_or_die(qw(pg_ctl -s -w stop -D), $n2->{data});
$n2->run(qw(pg_checksums --disable --no-sync), $n2->{data});    # fails if they are off
$n2->run_or_die(qw(perl -0777 -pi -e s/QQQQ/RRRR/), "$n2->{data}/$file");
$n2->start;
QuorumCluster::wait_until('the quarantine', sub {
	as_admin($n1, $ODD, q{SELECT count(*) FROM quorum.verify('old_plain') WHERE NOT matches}) eq '1'
	  && as_admin($n2, $ODD, q{SELECT state FROM quorum.tables WHERE table_name = 'old_plain'}) eq 'quarantined' });
like(as_admin($n2, $ODD, q{SELECT key FROM quorum.diverging_keys('old_plain')}), qr/\b4\b/, 'the damaged row is found');
is(as_admin($n2, $ODD, q{SELECT copied_rows FROM quorum.repair('old_plain')}), 1, 'and repaired');

ctl($n1, 'allow', $n1->server, '127.0.0.2');
ctl($n1, 'tls', $n1->server);
append_to_file("$Machine::password_file.new", "another\n");
my @rotate = ('--password-file', "$Machine::password_file.new");
$_->ctl('rotate-password', $_->server, @rotate) foreach @nodes;    # the first round only distributes the password
ctl($n1, 'rotate-password', $n1->server, @rotate);
$n1->ctl_is([ 'config', $n1->server, 'lock_timeout', '1h' ], 0, qr/the database overrides lock_timeout/, 'quorumctl config');
ctl($n2, 'resync', $n2->server, 'n2', '--donor', 'n3');
admit_all_roles($n3);
ctl($n3, 'restart', $n3->server);
ctl($n3, 'switchover', $n3->server, 'n3');
ctl($n3, @$_) foreach [ 'status', $n3->server ], [ 'top', $n3->server, '--once' ], [ 'probe', $n3->server, 'writer' ];
foreach my $database (@databases)
{
	as_tenant($n3, $database, 'INSERT INTO old_plain (id) VALUES (100); INSERT INTO japanese DEFAULT VALUES');
	is(as_tenant($_, $database, q{SELECT count(*), (SELECT count(*) FROM japanese), (SELECT count(*) FROM pg_largeobject_metadata)
		FROM old_plain}), '20|2|6', $_->name . " has the rows of $database") foreach @nodes;
	is(as_admin($n3, $database, 'SELECT DISTINCT outcome FROM quorum.verify_schema()'), 'equal', 'and all have its definitions');
}

# The report of a difference shows that the periodic comparison has read all definitions, on both nodes.
as_admin($n1, $_, q{SET quorum.ddl = 'local'}, 'SET default_transaction_read_only = off',
	q{UPDATE pg_class SET relrowsecurity = true WHERE relname = 'japanese'}) foreach @databases;
as_admin($n1, 'app', q{ALTER SYSTEM SET quorum.check_interval = '1s'}, 'SELECT pg_reload_conf()');
QuorumCluster::wait_until('the periodic comparison of both databases', sub {
	as_admin($n1, 'app', q{SELECT detail FROM quorum.problems WHERE problem = 'definitions_differ'}) =~
	  /japanese \(row security\); other databases: 1$/ }, 120);
as_admin($n1, 'app', 'ALTER SYSTEM RESET quorum.check_interval', 'SELECT pg_reload_conf()');

is(as_admin($_, 'app', 'SELECT last_error FROM quorum.status'), '', $_->name . ' has no error') foreach @nodes;
is(scalar(() = slurp_file($_->{log}, $library_loaded_at{ $_->name }) =~ /LOG:  parse tree:/g), 0,
	"no worker or session has kept the owner's settings on " . $_->name) foreach @nodes;
ctl($n3, 'remove', $n3->server, 'n2');
ctl($n2, 'leave', $n2->server, '--restart');
$n1->kill9;
QuorumCluster::wait_until('quorumctl recover, which is refused while there is a quorum', sub {
	$n3->ctl('recover', $n3->server, '--log', $n3->{log}, '--accept-data-loss')->{status} == 0 }, 120);
as_tenant($n3, $_, 'INSERT INTO old_plain (id) VALUES (101)') foreach @databases;

# ---- what the logs show ----

foreach my $node (@nodes)
{
	my $log = slurp_file($node->{log});
	my %calls = map { $_ => 1 } $log =~ /LOG:  spy in (.*? runs as \S+)$/mg;
	is_deeply([ grep { !/ as (?:tenant|\Q$JAPANESE_ROLE\E)$/ } sort keys %calls ], [], 'the function ran only as its owner on ' . $node->name);
	ok($calls{"$_ runs as tenant"}, "it did run in the $_") foreach 'partition key', 'index', 'key of a definer';
	is_deeply([ grep { /search path/ } keys %calls ], [], "nobody has used the owner's search path");
}

done_testing();
