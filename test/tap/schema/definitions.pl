# Nodes compare the definitions of their objects: on request, at each DDL commit, and after a copy.
# What may differ between healthy nodes must not count.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, conf => 'quorum.election_timeout = 2s');
my ($n1, $n2) = $cluster->nodes;

sub differences
{
	my ($node) = @_;
	return $node->sql('SELECT * FROM quorum.verify_schema() ORDER BY node_name, object, property');
}

# A restore changes attnum and the casts in the CHECK; the sequence has another start on each node.
$n1->sql(<<'SQL');
CREATE ROLE reader; CREATE ROLE clerk;
CREATE TYPE mood AS ENUM ('low', 'high');
CREATE TYPE span AS RANGE (subtype = float8);
CREATE TYPE pair AS (a int, gone int, b text); ALTER TYPE pair DROP ATTRIBUTE gone;
CREATE DOMAIN code AS varchar(3) NOT NULL CHECK (VALUE IN ('a', 'b'));
CREATE TABLE orders (id serial PRIMARY KEY, gone int, note text DEFAULT 'first',
	state varchar(8) CHECK (state IN ('new', 'paid') AND id BETWEEN 1 AND 99 AND note <> ''));
ALTER TABLE orders DROP gone;
INSERT INTO orders (state) VALUES ('new'), ('new');
CREATE VIEW open_orders AS SELECT id, 'open' FROM orders WHERE state IN ('new', 'held');
CREATE FUNCTION total(a int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT a';
CREATE POLICY own ON orders TO reader USING (note = current_user);
GRANT SELECT, UPDATE (note) ON orders TO reader;
CREATE DOMAIN score AS int DEFAULT 1;
SQL

# No script reproduces row security on a view, which only a change of the catalog can turn on.
my $view = 'CREATE VIEW odd AS SELECT 1 AS one';
my $undumpable = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
	UPDATE pg_class SET relrowsecurity = true WHERE oid = 'odd'::regclass};

sub refused
{
	my ($sql, $difference, $name) = @_;
	my $result = $n1->query($sql, timeout => 120);
	is($result->{sqlstate}, '55000', "$name is refused");
	like($result->{stderr}, $difference, "$name: the error shows the difference");
	return;
}

unless ($cluster->is_whole_server)
{
	$n1->sql("$view; $undumpable");
	refused('SELECT quorum.replicate_database()', qr/"row security" of view public.odd is "t(?:rue)?" on the origin/,
		'a script that gives another definition');
	$n1->sql('DROP VIEW odd');
	$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
}
$cluster->wait_applied;
$n2->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
	CREATE INDEX ON orders (note); CREATE TABLE notes (id int);
	CREATE SCHEMA reports; CREATE FUNCTION reports.one() RETURNS int RETURN 1; CREATE ROLE analyst});
$n1->query('CREATE INDEX CONCURRENTLY failed ON orders ((1 / (id - 1)))');
is($n1->sql(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'failed'::regclass}), 'f',
	'a failed build leaves an invalid index');
is(differences($n1), 'n2|equal||||', 'a restored schema, local objects and an invalid index are no difference');
is(differences($n2), 'n1|equal||||', 'nor are they seen from the other node');
$n1->sql('DROP INDEX failed');

# ---- differences from the past, made while the library is not loaded
$cluster->wait_applied;
$n2->stop;
$n2->append_conf('postgresql.conf', "shared_preload_libraries = ''");
$n2->start;
$n2->sql(<<'SQL');
SET session_replication_role = replica;
ALTER TABLE orders ALTER note SET DEFAULT 'second';
GRANT DELETE ON orders TO reader;
CREATE OR REPLACE FUNCTION total(a int DEFAULT 1) RETURNS int LANGUAGE sql AS 'SELECT -a';
CREATE FUNCTION stray() RETURNS int RETURN 1;
ALTER DOMAIN score SET DEFAULT 2;
ALTER DEFAULT PRIVILEGES GRANT USAGE ON SEQUENCES TO clerk;
SQL
$n2->stop;
$n2->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum'");
$n2->start;
$cluster->wait_for_leader;
$cluster->switch_over($n1);    # either may have won the election
$cluster->write_until_ok(q{UPDATE orders SET state = 'paid'});

my $old_differences = <<'ROWS' =~ s/\n\z//r;
n2|differs|default acl for role postgres on sequences|exists||true
n2|differs|default value for public.orders.note|expression|'first'|'second'
n2|differs|function public.stray()|exists||true
n2|differs|function public.total(integer)|source|SELECT a|SELECT -a
n2|differs|table public.orders|privileges of reader|r|rd
n2|differs|type public.score|default|1|2
ROWS
is(differences($n1), $old_differences, 'verify_schema() lists each difference');

my $verify = q{SELECT bool_and(matches) FROM quorum.verify('orders')};
is($n1->sql($verify), 't', 'verify() still finds the rows equal');
like($n1->query($verify)->{stderr},
	qr/table "orders" has a different definition on node "n2".*'first'.*'second'/s,
	'and warns of the definition');

# ---- a migration is judged by what it changes
$n1->sql(<<'SQL');
CREATE TABLE other (id int PRIMARY KEY, m mood, p pair, s span, c code);
ALTER TABLE orders ADD paid timestamptz DEFAULT now(), ALTER note SET NOT NULL;
GRANT SELECT ON orders TO clerk;
ALTER FUNCTION total STABLE;
ALTER DOMAIN score OWNER TO clerk;
CREATE FUNCTION port() RETURNS int STABLE RETURN current_setting('port')::int;
CREATE DOMAIN own_port AS int DEFAULT port();
ALTER TABLE orders ADD port own_port;
CREATE TABLE archive (LIKE orders INCLUDING CONSTRAINTS);
BEGIN;
SAVEPOINT s; CREATE TABLE undone (LIKE orders INCLUDING DEFAULTS); ROLLBACK TO s;
ALTER TABLE orders RENAME note TO remark; ALTER TABLE orders RENAME remark TO note;
COMMIT;
SQL
is(differences($n1), $old_differences, 'other changes commit beside old differences, even in the same objects');

refused('CREATE TABLE twin (LIKE orders INCLUDING DEFAULTS)',
	qr/public.twin.note is "'first'" on the origin, and "'second'" on the replica/, 'a different default');
refused('ALTER TABLE orders ADD points score',
	qr/"value in existing rows" of table column public.orders.points is "\{1\}"/, 'a different value in old rows');
refused('CREATE SEQUENCE counter',
	qr/"privileges of clerk" of sequence public.counter is not set on the origin/, 'a privilege on the replica only');

# Each query is a new session, so no other DDL has run in it before.
$_->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE SCHEMA own}) foreach $n1, $n2;
$n2->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
	CREATE FUNCTION own.abs(oid) RETURNS int IMMUTABLE RETURN 0});
$n1->sql('CREATE FUNCTION public.abs(oid) RETURNS int IMMUTABLE RETURN 1');
refused('SET search_path = own, public; CREATE INDEX CONCURRENTLY first_ddl ON orders (abs(id::oid))',
	qr/definition of index public.first_ddl differs/, "CREATE INDEX CONCURRENTLY as a session's first DDL");
is(differences($n1), $old_differences, 'the refused statements have left nothing');

is($n1->query(q{BEGIN; ALTER TYPE mood RENAME VALUE 'low' TO 'lower'; ALTER TYPE mood ADD VALUE 'low'; COMMIT})->{stderr},
	'', 'an enum label can be renamed and added again in one transaction');

# ---- after a copy
$n1->sql("$view; CREATE TABLE no_columns (); INSERT INTO no_columns DEFAULT VALUES");
$cluster->wait_applied;
$_->sql($undumpable) foreach $n1, $n2;    # either may be the donor
my $n3 = $cluster->add_instance('n3');
my $join = WaitingSession->new($n3, dbname => $n3->{home});
$join->send(sprintf(q{SELECT quorum.join_cluster('n3', '%s', via => '%s')},
	$n3->peer_conninfo, $n1->peer_conninfo(user => 'quorum_operator')));
if (QuorumCluster::is_long_run())    # the call gives up after 12 attempts
{
	$join->outcome(300);
	like($join->error, qr/55000: .*cannot copy its tables\nDETAIL: .*could not copy view public.odd exactly/,
		'a join is refused if the copy would differ');
}
my $report = qr/"row security" of view public.odd is "t(?:rue)?" on the donor/;
ok(QuorumCluster::wait_until('a failed copy', sub { $n3->log_contains($report) }, 120), 'the node reports what its copy lacks');
$n1->sql('DROP VIEW odd');
QuorumCluster::wait_until('the copy', sub { $n3->query('TABLE no_columns')->{ok} }, 120);
is($n3->sql('SELECT count(*) FROM no_columns'), 1, 'a table without columns is copied');
$join->outcome(120) unless QuorumCluster::is_long_run();
$join->finish;

# ---- without confirmation
$n1->sql('SET quorum.confirm_ddl = off;
	BEGIN; CREATE SEQUENCE counter; CREATE TABLE twin (LIKE orders INCLUDING DEFAULTS); COMMIT');
$cluster->wait_applied;
like(PostgreSQL::Test::Utils::slurp_file($n2->logfile), qr/WARNING: .*2 definitions differ .* origin\n.*public.twin/,
	'a replica logs committed differences in defaults and privileges, and goes on');
$n1->sql('SET quorum.confirm_ddl = off; ALTER TABLE orders ADD points score');
QuorumCluster::wait_until('n2 to stop', sub { $n2->status('last_error') });
like($n2->status('last_error'), qr/definition of table column public.orders.points differs/,
	'a replica stops at any other difference');

$cluster->skip_final_comparison('the replicas have stopped at a difference');
done_testing();
