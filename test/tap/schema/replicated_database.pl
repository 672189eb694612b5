# Tier: check; also pg17, pg18
# A database that is replicated as a whole: schemas, roles with their passwords, memberships, settings, extensions.  What one node makes for itself stays there and stands in nobody's
# way.  An empty server gets everything by one call.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use SmallDisk;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, writes => 'leader', by_hand => 1);
my ($n1) = $cluster->nodes;
QuorumCluster::wait_until('one writer', sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });

sub assert_same
{
	my ($name, $first, @others) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied($first, @others);
	SameDatabase::assert_same_schemas($name, $first, @others);
	return;
}

sub last_errors { return join('; ', grep { $_ ne '' } map { $_->sql(q{SELECT coalesce(last_error, '') FROM quorum.status}) } $cluster->nodes); }

# ---- what is there
my $leader = $cluster->wait_for_leader;
$leader->sql(<<'SQL', timeout => 60);
CREATE ROLE app_owner LOGIN PASSWORD 'first'; CREATE ROLE app_reader; GRANT app_reader TO app_owner; ALTER ROLE app_owner SET search_path = app, public; CREATE SCHEMA app AUTHORIZATION app_owner;
CREATE EXTENSION hstore SCHEMA app; CREATE TABLE public.t (id serial PRIMARY KEY, v text); INSERT INTO t (v) SELECT 'v' || i FROM generate_series(1, 100) i;
GRANT REFERENCES ON t TO app_owner; SET ROLE app_owner; CREATE TABLE app.h (h app.hstore, i int REFERENCES public.t); RESET ROLE;
SQL
my $result = $leader->query('SELECT quorum.replicate_database()', timeout => 120);
ok($result->{ok}, 'the database is replicated') or diag($result->{stderr});
assert_same('at the beginning', $cluster->nodes);
is(last_errors(), '', 'no node stands still');
$cluster->assert_same_digest('public.t');

# ---- what comes
$leader->sql(<<'SQL', timeout => 60);
CREATE SCHEMA later; CREATE TABLE later.t (i int); INSERT INTO later.t VALUES (1); CREATE USER later_user PASSWORD 'Clear1' CONNECTION LIMIT 3; CREATE ROLE password; DO $$BEGIN EXECUTE format('ALTER ROLE password PASSWORD %L CREATEDB', 'Clear2'); END$$;
GRANT later_user TO password WITH ADMIN OPTION; ALTER ROLE later_user SET work_mem = '5MB'; ALTER ROLE later_user IN DATABASE postgres SET work_mem = '6MB'; ALTER DATABASE postgres SET app.tenant = 'acme';
REVOKE CONNECT ON DATABASE postgres FROM PUBLIC; GRANT CONNECT ON DATABASE postgres TO later_user; ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO app_reader; CREATE TABLE later.readable (i int);
CREATE FOREIGN DATA WRAPPER nowhere; CREATE SERVER far FOREIGN DATA WRAPPER nowhere; CREATE USER MAPPING FOR later_user SERVER far; CREATE FOREIGN TABLE later.far (i int) SERVER far; GRANT USAGE ON FOREIGN SERVER far TO app_owner;
CREATE FUNCTION later.nothing() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'; CREATE EVENT TRIGGER quiet ON ddl_command_end EXECUTE FUNCTION later.nothing();
GRANT EXECUTE ON FUNCTION pg_read_file(text) TO app_reader; GRANT SELECT ON pg_authid TO app_reader; CREATE PUBLICATION news FOR TABLE later.t; CREATE CAST (int AS app.hstore) WITH INOUT; COMMENT ON ROLE later_user IS 'one'; CREATE EXTENSION citext;
CREATE ROLE leaving; GRANT ALL ON SCHEMA later TO leaving; SET ROLE leaving; CREATE TABLE later.of_leaving (i int); RESET ROLE; REASSIGN OWNED BY leaving TO app_owner; DROP OWNED BY leaving; DROP ROLE leaving;
SQL
assert_same('later', $cluster->nodes);
is(last_errors(), '', 'no node stands still');
is($leader->query('ALTER EVENT TRIGGER quiet ENABLE ALWAYS')->{sqlstate}, '0A000', 'an event trigger that would fire on all nodes');
is(join(',', map { $_->sql(q{SELECT (SELECT string_agg(a::text, ',' ORDER BY a::text) FROM unnest(datacl) AS a) || (SELECT string_agg(setconfig::text, ',' ORDER BY setrole::regrole::text) FROM pg_db_role_setting WHERE setdatabase = d.oid) FROM pg_database AS d WHERE datname = 'postgres'}) } $cluster->nodes),
	join(',', ('=T/postgres,later_user=c/postgres,postgres=CTc/postgres,quorum_admin=c/postgres,quorum_peer=c/postgres{app.tenant=acme},{work_mem=6MB}') x 3), 'rights and settings of the database');
foreach my $node ($cluster->nodes)
{
	my $journal = join('', map { -f $_ ? PostgreSQL::Test::Utils::slurp_file($_) : '' } glob($node->data_dir . '/pg_quorum/pgsql_tmp_journal/*'));
	like($journal, qr/USER later_user/, 'the statement stands in the journal of ' . $node->name);
	unlike($journal, qr/Clear[12]/, 'and the password does not');
}

# ---- of one node alone
my ($follower) = $cluster->followers;
my $local = 'SET default_transaction_read_only = off; SET quorum.ddl = local;';
$result = $follower->query("$local CREATE TABLE later.report (id serial PRIMARY KEY, i int REFERENCES public.t); INSERT INTO later.report (i) VALUES (NULL); CREATE INDEX own_index ON public.t (v); CREATE VIEW later.own AS SELECT * FROM later.report;"
	  . 'CREATE SCHEMA reports; CREATE FUNCTION reports.f() RETURNS int LANGUAGE sql AS $$SELECT 1$$; RESET quorum.ddl; ALTER TABLE later.report ADD note text; CREATE TABLE reports.t (i int)');
ok($result->{ok}, 'a follower makes tables, an index, and a schema of its own') or diag($result->{stderr});
is($follower->query("$local $_")->{sqlstate}, '0A000', "what all nodes have is not changed on one: $_")
  foreach 'ALTER TABLE public.t ADD i int', 'DROP TABLE later.t', 'CREATE FUNCTION later.f() RETURNS int LANGUAGE sql AS $$SELECT 1$$', 'CREATE UNIQUE INDEX ON public.t (v)';
$leader->sql('CREATE TABLE later.report (i int); CREATE INDEX own_index ON later.report (i); INSERT INTO later.report VALUES (7); CREATE SCHEMA IF NOT EXISTS wanted');
$cluster->wait_applied;
is(last_errors(), '', 'an agreed table of that name is not held up');
is($follower->sql('SELECT (SELECT i FROM later.report), (SELECT count(*) FROM later.report_local), (SELECT count(*) FROM later.own)'), '7|1|1', 'the one of this node has another name');
$follower->sql('SET default_transaction_read_only = off; DROP VIEW later.own; DROP TABLE later.report_local; DROP INDEX public.own_index_local; DROP SCHEMA reports CASCADE');

# ---- the package of an extension that one node does not have
SKIP:
{
	skip('mounts need CAP_SYS_ADMIN', 5) unless SmallDisk::can_be_made();
	my ($packages) = split(/\n/, `pg_config --sharedir`);
	$packages .= '/extension';
	$follower->stop;
	SmallDisk::cover($packages);
	$follower->start;
	$cluster->wait_applied;
	QuorumCluster::wait_until('all links', sub { $leader->sql('SELECT bool_and(reachable) FROM quorum.nodes') eq 't' });
	$result = $leader->query('CREATE EXTENSION btree_gist');
	is($result->{sqlstate}, '0A000', 'an extension whose package a node does not have');
	like($result->{stderr}, qr/Install the package there/, 'what helps is told');
	$follower->stop;
	$leader->sql('CREATE EXTENSION btree_gist; CREATE TABLE later.excluding (i int, EXCLUDE USING gist (i WITH =))');
	$follower->start;
	my $last_error = sub { return $follower->sql(q{SELECT coalesce(last_error, '') FROM quorum.status}) };
	QuorumCluster::wait_until('it to stand still', sub { $last_error->() ne '' });
	like($last_error->(), qr/btree_gist.*must first be installed/s, 'a node that was away says what it needs');
	SmallDisk::uncover($packages);
	assert_same('once the package is there it goes on', $leader, $follower);
	is(last_errors(), '', 'no node stands still');
}

# ---- an empty server, where each node takes writes
$leader->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
QuorumCluster::wait_until('numbers of each node', sub { join(',', map { $_->sql(q{SELECT seqincrement FROM pg_sequence WHERE seqrelid = 'public.t_id_seq'::regclass}) } $cluster->nodes) eq '4,4,4' });
my $n4 = $cluster->add_instance('n4');
$n4->{outside} = 1;
$cluster->join_node($n4, $leader);
assert_same('an empty server', $leader, $n4);
delete $n4->{outside};
$n4->sql('ALTER TABLE public.t ADD made_by_n4 int; CREATE TABLE public.of_n4 (id serial PRIMARY KEY)');
$_->sql('INSERT INTO public.of_n4 DEFAULT VALUES; INSERT INTO public.t (v) VALUES (NULL)') foreach $cluster->nodes;
assert_same('changed by that one', $cluster->nodes);
$cluster->assert_same_digest('public.t');

# ---- the end of it
$leader->sql('SELECT quorum.unreplicate_database()', timeout => 60);
$cluster->wait_applied;
$leader->sql('CREATE TABLE public.own (i int)');
is($follower->sql(q{SELECT to_regclass('public.own') IS NULL}), 't', 'the database goes on on one node alone');
$cluster->cleanup;
done_testing();
