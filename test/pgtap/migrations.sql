-- DDL on a replicated table: which statements are accepted, and the SQLSTATE of the others.
-- Not in one transaction, because each shared statement is to commit through the log.
SELECT plan(20);

SET client_min_messages = warning;
CREATE TABLE migrated (id int PRIMARY KEY, n int, old text);
CREATE TABLE unshared (id int PRIMARY KEY);
INSERT INTO migrated VALUES (1, 2, 'x');
DO $$ BEGIN PERFORM quorum.replicate('migrated'); END $$;

-- ---- shared
SELECT lives_ok($$ALTER TABLE migrated ADD note text NOT NULL DEFAULT 'none', DROP old$$, 'adding and dropping columns');
SELECT lives_ok('ALTER TABLE migrated ALTER n TYPE bigint USING n * 10', 'converting a column');
SELECT lives_ok('ALTER TABLE migrated ADD CONSTRAINT positive CHECK (n > 0)', 'adding a constraint');
SELECT lives_ok('CREATE UNIQUE INDEX by_n ON migrated (n)', 'creating a unique index');
SELECT lives_ok('ALTER TABLE migrated RENAME note TO remark', 'renaming a column');
SELECT results_eq('SELECT id, n, remark FROM migrated', $$VALUES (1, 20::bigint, 'none')$$, 'the row has followed');
SELECT throws_ok('INSERT INTO migrated VALUES (2, 20)', '23505', NULL, 'the index holds');

-- ---- local
SELECT lives_ok('CREATE INDEX plain ON migrated (remark)', 'creating a plain index');
SELECT lives_ok('ALTER TABLE migrated REPLICA IDENTITY FULL', 'setting the replica identity');
SELECT is((SELECT count(*) FROM quorum.table_ddl WHERE statement LIKE '% migrated %'), 5::bigint,
	'only the shared statements were replicated');

-- ---- refused
SELECT throws_ok('ALTER TABLE migrated DISABLE TRIGGER "!quorum_capture"', '0A000', NULL, 'the trigger of capture');
SELECT throws_ok('DROP INDEX by_n, plain', '0A000', NULL, 'a shared and a local index together');
SELECT throws_ok('ALTER TABLE migrated SET UNLOGGED', '0A000', NULL, 'an unlogged table');
SELECT throws_ok('ALTER TABLE migrated INHERIT unshared', '0A000', NULL, 'inheritance');
SELECT throws_ok($$SET LOCAL quorum.ddl = 'local'; ALTER TABLE migrated ADD x int$$, '0A000', NULL, 'a column on one node');
SELECT throws_ok('DROP TABLE migrated', '0A000', NULL, 'DROP TABLE without CASCADE');

-- ---- dropping
SELECT throws_ok('DROP TABLE migrated CASCADE', '55000', NULL, 'a table that has rows');
TRUNCATE migrated;
SELECT lives_ok('DROP TABLE migrated CASCADE', 'an empty table, with CASCADE');
SELECT hasnt_table('migrated');
SELECT is((SELECT count(*) FROM quorum.tables WHERE table_name = 'migrated'), 0::bigint, 'the table is no longer listed');

DROP TABLE unshared;
SELECT * FROM finish();
