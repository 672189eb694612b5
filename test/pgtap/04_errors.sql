-- The SQLSTATE of each refusal: what programs rely on.
BEGIN;
SELECT plan(34);

CREATE FUNCTION pg_temp.own_conninfo() RETURNS text LANGUAGE sql AS 'SELECT conninfo FROM quorum.nodes';
CREATE FUNCTION pg_temp.nobody() RETURNS text LANGUAGE sql AS $$SELECT 'port=1 host=' || current_setting('unix_socket_directories')$$;
CREATE TABLE pg_temp.has_key (id int PRIMARY KEY);

-- ---- names and conninfos
SELECT throws_ok($$SELECT quorum.create_cluster('No Such Name!', pg_temp.nobody())$$, '42602', NULL, 'an invalid name');
SELECT throws_ok($$SELECT quorum.create_cluster('n9', 'no conninfo')$$, '22023', NULL, 'a conninfo that libpq does not understand');
SELECT throws_ok($$SELECT quorum.create_cluster('n9', pg_temp.nobody() || ' password=secret')$$, '22023', NULL, 'a conninfo with a password');
SELECT throws_ok($$SELECT quorum.create_cluster('n9', 'dbname=x')$$, '22023', NULL, 'a conninfo without a host');

-- ---- a node that is a member already
SELECT throws_ok($$SELECT quorum.create_cluster('n9', pg_temp.own_conninfo())$$, '55000',
	'this node is already a member of a cluster', 'create_cluster() twice');
SELECT throws_ok($$SELECT quorum.join_cluster('n9', pg_temp.own_conninfo(), pg_temp.own_conninfo())$$, '55000',
	'this node is already a member of a cluster', 'joining after that');

-- ---- what no rollback undoes
SELECT throws_ok('SELECT quorum.force_new_cluster(true)', '25001', NULL, 'forcing a new cluster within a transaction');

-- ---- requests to the leader
SELECT throws_ok($$SELECT * FROM quorum.request_membership('n1', pg_temp.nobody(), 'x')$$, '42710',
	'the cluster already has a node named "n1"', 'a name that is taken');
SELECT throws_ok($$SELECT * FROM quorum.request_membership('n9', pg_temp.nobody(), 'x')$$, '08001', NULL,
	'a conninfo that answers nothing');
SELECT throws_ok($$SELECT * FROM quorum.request_membership('n9', replace(pg_temp.own_conninfo(), 'dbname=postgres', 'dbname=template1'), 'x')$$,
	'42704', NULL, 'a database without the extension');
SELECT throws_ok($$SELECT * FROM quorum.request_membership('n9', pg_temp.own_conninfo() || ' connect_timeout=9', 'x')$$, '22023',
	'conninfo points to a different server', 'a conninfo that leads elsewhere');
SELECT is((SELECT count(*) FROM quorum.nodes), 1::bigint, 'none of them was taken in');

-- ---- members and the leadership
SELECT throws_ok($$SELECT quorum.remove_node('n1')$$, '55000', 'node "n1" is the last voter of the cluster', 'removing the last voter');
SELECT throws_ok($$SELECT quorum.transfer_leadership('n9')$$, '42704', 'the cluster has no node named "n9"', 'handing over to nobody');
SELECT throws_ok($$SELECT quorum.transfer_leadership()$$, '55000', NULL, 'handing over with nobody else there');
SELECT throws_ok($$SELECT quorum.leave_cluster()$$, '25001', NULL, 'leaving in a transaction block');

-- ---- tables
CREATE TABLE no_key (id int);
CREATE VIEW some_view AS SELECT 1 AS id;
SELECT throws_ok($$SELECT quorum.replicate('nowhere')$$, '42P01', NULL, 'a table that does not exist');
SELECT throws_ok($$SELECT quorum.replicate('some_view')$$, '42809', NULL, 'a view');
SELECT throws_ok($$SELECT quorum.replicate('pg_class')$$, '42809', NULL, 'a system table');
SELECT throws_ok($$SELECT quorum.replicate('quorum.position')$$, '42809', NULL, 'a table of an extension');
SELECT throws_ok($$SELECT quorum.replicate('has_key')$$, '0A000', NULL, 'a temporary table');
SELECT throws_ok($$SELECT quorum.replicate('no_key')$$, '55000', NULL, 'a table without a primary key');
SELECT throws_ok($$SELECT quorum.replicate_tables('{no_key,NULL}')$$, '22004', NULL, 'a null among several tables');
SELECT throws_ok($$SELECT quorum.replicate_tables('{no_key}', NULL)$$, '22004', NULL, 'a null for overwrite');
SELECT throws_ok($$SELECT quorum.replicate_tables('{quorum.setting}', true)$$, '42809', NULL, 'overwriting a table of pg_quorum');
SELECT throws_ok($$SELECT quorum.check_marking(1, 0, '\x0000000001ffffffff')$$, 'XX001', NULL, 'a truncated request of another node');
SELECT lives_ok($$SELECT quorum.replicate_tables('{}')$$, 'no tables at all');
SELECT throws_ok($$SELECT quorum.unreplicate('no_key')$$, '55000', NULL, 'unreplicating what is not replicated');
SELECT ok(quorum.replicate(NULL) IS NULL, 'NULL is not a table');
SELECT is((SELECT count(*) FROM quorum.tables), 0::bigint, 'no table was replicated');

-- ---- checks
SELECT throws_ok($$SELECT * FROM quorum.verify('no_key')$$, '55000', NULL, 'comparing what is not replicated');
SELECT throws_ok($$SELECT quorum.repair('no_key')$$, '55000', NULL, 'repairing it');
SELECT throws_ok($$SELECT * FROM quorum.diverging_keys('no_key')$$, '55000', NULL, 'listing what differs in it');
SELECT throws_ok($$SELECT quorum.bucket_sums(1, 16)$$, '42P01', NULL, 'a table that another node asks for and that is not here');

SELECT * FROM finish();
ROLLBACK;
