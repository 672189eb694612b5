-- The arguments and errors of quorum.init(), join() and allow_peer(), and the calls of release 1.4 beside them.
BEGIN;
SELECT plan(19);

SELECT is(pg_get_function_arguments('quorum.init'::regproc),
	$$node_name text, conninfo text, password text, writes text DEFAULT 'any'::text$$, 'the arguments of init()');
SELECT is(pg_get_function_arguments('quorum.join'::regproc),
	'node_name text, conninfo text, via text, password text, as_voter boolean DEFAULT true, overwrite boolean DEFAULT false',
	'the arguments of join()');

SELECT throws_ok($$SELECT quorum.init('n9', NULL, password => 'pw')$$, '22004', NULL, 'a null conninfo');
SELECT throws_ok($$SELECT quorum.init('n9', 'host=127.0.0.1', password => '')$$, '22023', NULL, 'an empty password');
SELECT throws_ok($$SELECT quorum.init('n9', 'host=127.0.0.1', password => E'a\nb')$$, '22023', NULL, 'a password of two lines');
SELECT throws_ok($$SELECT quorum.init('N 9', 'host=127.0.0.1', 'pw')$$, '42602', NULL, 'an invalid name');
SELECT throws_ok($$SELECT quorum.init('n9', 'host=127.0.0.1', 'pw', writes => 'all')$$, '22023', NULL, 'an unknown write mode');
SELECT throws_ok($$SELECT quorum.init('n9', 'host=127.0.0.1 password=pw', 'pw')$$, '22023', NULL, 'a password in the conninfo');
SELECT throws_ok($$SELECT quorum.join('n9', 'host=127.0.0.1', via => 'dbname=x', password => 'pw')$$, '22023', NULL, 'via without a host');
SELECT throws_ok($$SELECT quorum.allow_peer('host=127.0.0.1')$$, '22023', NULL, 'allow_peer() without a user');

-- Each of these calls finds its function, and gets as far as the check of the membership.
SELECT throws_ok('SELECT quorum.' || call, '55000', 'this node is already a member of a cluster', call)
FROM (VALUES ($$init('n9', 'host=127.0.0.1', password => 'pw')$$),
			 ($$join('n9', 'host=127.0.0.1', via => 'host=127.0.0.1', password => 'pw', as_voter => false)$$),
			 ($$create_cluster('n9', 'host=127.0.0.1')$$),
			 ($$create_cluster('n9', 'host=127.0.0.1', 'leader')$$),
			 ($$join_cluster('n9', 'host=127.0.0.1', 'host=127.0.0.1', 'false')$$),
			 ($$join_cluster('n9', 'host=127.0.0.1', via => 'host=127.0.0.1', overwrite => true)$$)) AS calls (call);
SELECT is(ARRAY[current_setting('quorum.report_recovery'), current_setting('quorum.token_retention_age')], '{on,3d}',
	'a cluster from create_cluster() has the safe defaults too');

CREATE ROLE tap_installer IN ROLE quorum_admin;
GRANT EXECUTE ON FUNCTION quorum.init TO tap_installer;
SET ROLE tap_installer;
SELECT throws_ok($$SELECT quorum.init('n9', 'host=127.0.0.1', 'pw')$$, '42501', 'must be superuser to call quorum.init()',
	'a grant is not enough');
SELECT throws_ok($$SELECT quorum.allow_peer('host=127.0.0.1 user=x')$$, '42501', NULL, 'quorum_admin cannot send the password elsewhere');
RESET ROLE;

SELECT * FROM finish();
ROLLBACK;
