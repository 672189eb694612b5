-- DDL on replicated tables, as one node sees it.
CREATE TABLE shelf (id int PRIMARY KEY, label text);
CREATE TABLE item (id int PRIMARY KEY, old text, price int);
CREATE TABLE unshared (id int PRIMARY KEY);
INSERT INTO shelf VALUES (1, 'top');
INSERT INTO item VALUES (1, 'x', 3);
SET client_min_messages = warning;
DO $$ BEGIN PERFORM quorum.replicate('shelf'), quorum.replicate('item'); END $$;
RESET client_min_messages;

-- shared_statements_enter_the_history
BEGIN;
ALTER TABLE item ADD shelf_id int NOT NULL DEFAULT 1 REFERENCES shelf, DROP old;
CREATE INDEX item_shelf ON item (shelf_id);
ALTER TABLE item ALTER price TYPE bigint USING price * 100;
ALTER TABLE item SET (fillfactor = 80);
COMMIT;
CREATE UNIQUE INDEX CONCURRENTLY shelf_label ON shelf (label);
ALTER TABLE item RENAME TO article;
BEGIN;
ALTER TABLE article ADD never int;
ROLLBACK;
SELECT statement FROM quorum.table_ddl WHERE statement <> '' ORDER BY place;
TABLE article;
SELECT table_name, state FROM quorum.tables WHERE table_name IN ('item', 'article');

-- refusals_say_what_to_do
DROP TABLE article;
DROP TABLE article, unshared CASCADE;
SET quorum.ddl = 'local';
ALTER TABLE article ADD more int;
RESET quorum.ddl;

-- the_table_must_be_replicable_at_commit
ALTER TABLE article DROP CONSTRAINT item_pkey;
BEGIN;
ALTER TABLE article DROP CONSTRAINT item_pkey;
ALTER TABLE article ADD PRIMARY KEY (id, shelf_id);
COMMIT;

-- only_empty_tables_can_be_dropped
DROP TABLE article, shelf CASCADE;
TRUNCATE article, shelf;
DROP TABLE article, shelf CASCADE;
SELECT count(*) FROM quorum.tables WHERE table_name IN ('shelf', 'article');
DROP TABLE unshared;
