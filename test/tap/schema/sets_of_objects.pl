# A statement that names a set of objects reaches the same ones on all nodes, also when another
# transaction adds to the set before it commits.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1);
my $leader = $cluster->wait_for_leader;
$leader->sql(<<'SQL');
CREATE ROLE reader; CREATE ROLE leaving; CREATE ROLE heir;
CREATE SCHEMA app; CREATE SCHEMA empty;
CREATE TABLE app.early (id serial PRIMARY KEY);
CREATE FUNCTION app.f(int[]) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE PROCEDURE app.p(int) LANGUAGE sql AS 'SELECT 1';
SQL

my $migration = WireClient->new($leader);
is($migration->query(<<'SQL'), '00000 T', 'a transaction grants and revokes on whole schemas');
BEGIN;
GRANT SELECT ON ALL TABLES IN SCHEMA app TO reader;
GRANT SELECT ON ALL TABLES IN SCHEMA empty TO reader;
GRANT USAGE ON ALL SEQUENCES IN SCHEMA app TO reader;
REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA app FROM PUBLIC;
REVOKE EXECUTE ON ALL PROCEDURES IN SCHEMA app FROM PUBLIC;
SQL
$leader->sql(<<'SQL');
CREATE TABLE app.late (id serial PRIMARY KEY); CREATE TABLE empty.first (id int);
CREATE FUNCTION app.f(int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE PROCEDURE app.p(text) LANGUAGE sql AS 'SELECT 1';
SQL
is($migration->query('COMMIT'), '00000 I', 'and commits after another has added objects');
$cluster->all_show(q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class WHERE relacl::text LIKE '%reader=%'},
	'early early_id_seq', 'only the earlier relations are granted');
$cluster->all_show(q{SELECT string_agg(oid::regprocedure::text, ' ' ORDER BY proname) FROM pg_proc
	WHERE pronamespace = 'app'::regnamespace AND NOT has_function_privilege('reader', oid, 'EXECUTE')},
	'app.f(integer[]) app.p(integer)', 'only the earlier routines are revoked');

$leader->sql('GRANT UPDATE (id) ON ALL TABLES IN SCHEMA app TO reader');
$cluster->all_show(q{SELECT count(*) FROM pg_attribute WHERE attacl::text LIKE '%reader=w%'}, 2, 'a column is granted in all tables');

foreach my $statement ('REASSIGN OWNED BY leaving TO heir', 'DROP OWNED BY leaving')
{
	is($migration->query("BEGIN; $statement"), '00000 T', $statement);
	is($leader->query(q{SET lock_timeout = '50ms'; ALTER TABLE app.late OWNER TO leaving})->{sqlstate},
		'55P03', 'keeps the role from gaining an object');
	is($migration->query('COMMIT'), '00000 I', 'until it commits');
}

done_testing();
