-- Small changes of a replicated schema, each with what must be the same on every node afterwards; replicated_schema.pl runs them.
--
-- A case has a schema of its own, c1, c2 …, which is replicated when it begins, and a session of its own on the leader.  "everywhere:" is run on each node first, since
-- roles are each node's own.  "same:" is a query whose answer must be the same on all nodes, and "is:" says what it must be.
-- "before 19:" is a line of the script for older versions of PostgreSQL alone.

-- case 1: DDL, rows and the version table in one transaction, as migrations do; part of it rolled back to a savepoint
SET search_path = c1; CREATE TABLE issues (id serial PRIMARY KEY, t text); CREATE TABLE versions (v text PRIMARY KEY); INSERT INTO issues (t) VALUES ('a'), ('b');
BEGIN; ALTER TABLE issues ADD severity int; UPDATE issues SET severity = id * 2; ALTER TABLE issues ALTER severity SET NOT NULL;
SAVEPOINT s; DROP TABLE versions; ROLLBACK TO s; INSERT INTO versions VALUES ('1'); COMMIT;
-- same: SELECT i, v.v FROM c1.issues i, c1.versions v ORDER BY 1
-- same: SELECT t, severity / id, v FROM c1.issues, c1.versions ORDER BY 1
-- is: a|2|1 b|2|1

-- case 2: several statements in one string, and comments: each travels alone, once, with its own text
CREATE TABLE c2.a (i int) /* ; */ \; -- no end
ALTER TABLE c2.a ADD j int DEFAULT 5\; INSERT INTO c2.a VALUES (1);
-- same: SELECT * FROM c2.a
-- is: 1|5

-- case 3: DDL in functions: the function's own search_path and owner count, and its variables are not in the text
-- everywhere: CREATE ROLE ddl_c3
GRANT ALL ON SCHEMA c3 TO ddl_c3;
CREATE FUNCTION c3.f(n text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER SET search_path = c3 AS $$DECLARE seven int := 7; BEGIN
  EXECUTE format('CREATE TABLE %I (a int)', n); CREATE TABLE made AS SELECT seven AS x, n AS y; END$$;
ALTER FUNCTION c3.f OWNER TO ddl_c3; SELECT c3.f('Odd name');
CREATE FUNCTION c3.g(int) RETURNS void LANGUAGE sql SET search_path = c3 AS 'CREATE TABLE made_by_sql AS SELECT $1 AS one'; SELECT c3.g(5);
-- same: SELECT relname, relowner::regrole FROM pg_class WHERE relnamespace = 'c3'::regnamespace AND relkind = 'r' ORDER BY 1
-- same: SELECT * FROM c3.made, c3.made_by_sql
-- is: 7|Odd name|5

-- case 4: values that only the origin can know, for rows that are there already
CREATE TABLE c4.t AS SELECT i FROM generate_series(1, 1000) i; DELETE FROM c4.t WHERE i % 3 = 0; UPDATE c4.t SET i = -i WHERE i % 5 = 0;
ALTER TABLE c4.t ADD u uuid DEFAULT gen_random_uuid(), ADD c timestamptz DEFAULT clock_timestamp(); ALTER TABLE c4.t ADD id serial; ALTER TABLE c4.t ADD n int GENERATED ALWAYS AS IDENTITY;
CREATE DOMAIN c4.dice AS float DEFAULT random(); ALTER TABLE c4.t ADD d c4.dice;
-- same: SELECT count(*), md5(string_agg(t::text, '' ORDER BY i)) FROM c4.t

-- case 5: defaults that are computed once: time, role and settings of the origin's session
CREATE TABLE c5.t AS SELECT 1 AS i; SET app.tenant = 'acme'; SET TimeZone = 'Asia/Tokyo';
ALTER TABLE c5.t ADD a timestamptz DEFAULT now(), ADD b date DEFAULT current_date, ADD c text DEFAULT current_setting('app.tenant'), ADD d int DEFAULT pg_backend_pid(), ADD e text DEFAULT session_user;
CREATE TABLE c5.p (i int) PARTITION BY LIST (i); CREATE TABLE c5.p1 PARTITION OF c5.p DEFAULT; INSERT INTO c5.p VALUES (1); ALTER TABLE c5.p ADD a timestamptz DEFAULT now(), ADD r float DEFAULT random();
-- same: SELECT t, p FROM c5.t, c5.p
-- same: SELECT adrelid::regclass, pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid::regclass::text LIKE 'c5.%' ORDER BY 1, 2

-- case 6: the text means something else under other settings
CREATE TABLE c6.src AS SELECT '01/02/2020'::text AS d, '\x41ff'::bytea AS b, '2020-01-01 00:00'::timestamp AS ts;
SET DateStyle = 'ISO, DMY'; SET TimeZone = 'Asia/Tokyo'; SET IntervalStyle = 'sql_standard'; SET bytea_output = 'escape'; SET transform_null_equals = on; SET array_nulls = off;
-- before 19: SET escape_string_warning = off; SET standard_conforming_strings = off;
CREATE TABLE c6.t (a date DEFAULT '01/02/2020'::date, b timestamptz DEFAULT '2020-01-01 00:00', c interval DEFAULT '-1 02:03'::interval, d text DEFAULT 'x\\y', e int CHECK (e = NULL), f text[] DEFAULT '{NULL}'::text[]);
ALTER TABLE c6.src ALTER d TYPE date USING d::date, ALTER b TYPE text USING b::text, ALTER ts TYPE timestamptz; INSERT INTO c6.t DEFAULT VALUES;
-- same: SELECT s, t FROM c6.src s, c6.t t
-- same: SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE conrelid = 'c6.t'::regclass
-- is: CHECK ((e IS NULL))

-- case 7: CREATE TABLE AS, SELECT INTO, EXPLAIN ANALYZE and EXECUTE make tables with rows; a bound parameter is not in the text
SET search_path = c7; CREATE TABLE a AS SELECT random() r, i FROM generate_series(1, 5) i; SELECT clock_timestamp() c INTO b; EXPLAIN (ANALYZE, COSTS off, TIMING off, SUMMARY off) CREATE TABLE c AS SELECT random() r;
PREPARE p(int) AS SELECT $1 AS one, random() AS r; CREATE TABLE d AS EXECUTE p(1); CREATE TABLE e (x, y) WITH (fillfactor = 70) AS SELECT 'x'::varchar(5) COLLATE "C", 1.5::numeric(10, 2);
-- same: SELECT a, b, c, d, e FROM c7.a, c7.b, c7.c, c7.d, c7.e ORDER BY i
-- same: SELECT attname, format_type(atttypid, atttypmod), attcollation::regcollation FROM pg_attribute WHERE attnum > 0 AND attrelid = 'c7.e'::regclass ORDER BY attnum

-- case 8: USING with a function that writes: its rows arrive once
CREATE TABLE c8.seen (i int); CREATE TABLE c8.t AS SELECT i FROM generate_series(1, 3) i;
CREATE FUNCTION c8.f(int) RETURNS bigint LANGUAGE plpgsql AS $$BEGIN INSERT INTO c8.seen VALUES ($1); RETURN (random() * 1000)::int; END$$;
ALTER TABLE c8.t ALTER i TYPE bigint USING c8.f(i);
-- same: SELECT (SELECT count(*) FROM c8.seen), sum(i) FROM c8.t
-- same: SELECT count(*) FROM c8.seen
-- is: 3

-- case 9: temporary objects stay at home, whatever the statement looks like
SET search_path = c9; CREATE TABLE t (i int); CREATE TABLE keep (i int); CREATE TABLE gone (i int);
CREATE TEMP TABLE t (x int); ALTER TABLE t ADD only_temp int; CREATE INDEX ON t (x); COMMENT ON TABLE t IS 'temp'; GRANT SELECT ON t TO PUBLIC; CREATE VIEW v AS SELECT * FROM t;
CREATE TEMP TABLE part (i int) PARTITION BY LIST (i); CREATE TEMP TABLE part1 PARTITION OF part DEFAULT; CREATE FUNCTION pg_temp.f() RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE TRIGGER tr BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger(); DROP TABLE part, gone;
CREATE FUNCTION reads_temp() RETURNS bigint LANGUAGE sql AS 'SELECT count(only_temp) FROM t'; CREATE TABLE from_temp AS SELECT * FROM t;
-- same: SELECT c.relname, a.attname, obj_description(c.oid), relacl FROM pg_class c JOIN pg_attribute a ON attrelid = c.oid AND attnum > 0 WHERE relnamespace = 'c9'::regnamespace ORDER BY 1, 2
-- same: SELECT string_agg(relname, ',' ORDER BY relname) FROM pg_class WHERE relnamespace = 'c9'::regnamespace
-- is: from_temp,keep,t

-- case 10: names that the server makes up
SET search_path = c10; CREATE TABLE nm (a int UNIQUE, b int CHECK (b > 0), c serial PRIMARY KEY, UNIQUE (a, b), d int REFERENCES nm); CREATE INDEX ON nm (a); CREATE INDEX ON nm (a);
CREATE TABLE nm_e_seq (i int); ALTER TABLE nm ADD e serial; ALTER TABLE nm ADD CHECK (b > 1); ALTER TABLE nm RENAME TO nn; CREATE TABLE nm (a int UNIQUE);
-- same: SELECT relname FROM pg_class WHERE relnamespace = 'c10'::regnamespace AND relkind <> 't' ORDER BY 1
-- same: SELECT conname FROM pg_constraint WHERE connamespace = 'c10'::regnamespace ORDER BY 1

-- case 11: event triggers run on the origin only; what they do travels, in its place
SET search_path = c11; CREATE TABLE audit (t text);
CREATE FUNCTION at_end() RETURNS event_trigger LANGUAGE plpgsql AS $$DECLARE r record; BEGIN FOR r IN SELECT * FROM pg_event_trigger_ddl_commands() WHERE object_type = 'table' AND schema_name = 'c11' LOOP
  INSERT INTO c11.audit VALUES (r.object_identity); EXECUTE format('ALTER TABLE %s ADD made timestamptz DEFAULT clock_timestamp()', r.object_identity); END LOOP; END$$;
CREATE FUNCTION at_start() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN CREATE SEQUENCE IF NOT EXISTS c11.before_it; END';
CREATE EVENT TRIGGER ddl_e ON ddl_command_end WHEN TAG IN ('CREATE TABLE') EXECUTE FUNCTION at_end(); CREATE EVENT TRIGGER ddl_s ON ddl_command_start WHEN TAG IN ('CREATE VIEW') EXECUTE FUNCTION at_start();
CREATE TABLE t (i int); CREATE VIEW v AS SELECT last_value FROM before_it; DROP EVENT TRIGGER ddl_e; DROP EVENT TRIGGER ddl_s;
-- same: SELECT (SELECT count(*) FROM c11.audit), (SELECT count(*) FROM c11.v), (SELECT count(*) FROM pg_attribute WHERE attrelid = 'c11.t'::regclass AND attnum > 0)
-- is: 1|1|2

-- case 12: an enum value, and a row that uses it
CREATE TYPE c12.mood AS ENUM ('a'); CREATE TABLE c12.e (id int PRIMARY KEY, m c12.mood); ALTER TYPE c12.mood ADD VALUE 'b'; INSERT INTO c12.e VALUES (1, 'b');
-- same: SELECT * FROM c12.e
-- is: 1|b

-- case 14: owners, grantors, default privileges, session_user beside current_user
-- everywhere: CREATE ROLE ddl_alice; CREATE ROLE ddl_bob; GRANT ddl_alice TO ddl_bob
GRANT ALL ON SCHEMA c14 TO ddl_alice; SET SESSION AUTHORIZATION ddl_bob; SET ROLE ddl_alice; SET search_path = c14;
ALTER DEFAULT PRIVILEGES IN SCHEMA c14 GRANT SELECT ON TABLES TO ddl_bob; CREATE TABLE t AS SELECT 1 AS i; ALTER TABLE t ADD s text DEFAULT session_user, ADD c text DEFAULT current_user; GRANT INSERT ON t TO ddl_bob WITH GRANT OPTION;
ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t TO ddl_bob USING (c = current_user);
-- same: SELECT relowner::regrole, relacl, relrowsecurity, t FROM pg_class, c14.t WHERE pg_class.oid = 'c14.t'::regclass
-- same: SELECT polname, polroles::regrole[], pg_get_expr(polqual, polrelid) FROM pg_policy WHERE polrelid = 'c14.t'::regclass

-- case 15: a role's code never runs as superuser: not by RESET inside it, not by a deferred trigger at COMMIT
-- everywhere: CREATE ROLE ddl_eve LOGIN
GRANT ALL ON SCHEMA c15 TO ddl_eve;
\c - ddl_eve
SET search_path = c15; CREATE TABLE seen (who text, super text); CREATE TABLE d (i int); CREATE TABLE t AS SELECT 1 AS i;
CREATE FUNCTION tf() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN INSERT INTO c15.seen VALUES (current_user, current_setting('is_superuser')); RETURN NULL; END$$;
CREATE CONSTRAINT TRIGGER ct AFTER INSERT ON d DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION tf(); ALTER TABLE d ENABLE ALWAYS TRIGGER ct;
CREATE FUNCTION f(int) RETURNS bigint LANGUAGE plpgsql AS $$BEGIN BEGIN RESET SESSION AUTHORIZATION; EXCEPTION WHEN OTHERS THEN NULL; END; BEGIN SET ROLE postgres; EXCEPTION WHEN OTHERS THEN NULL; END;
  INSERT INTO c15.d VALUES ($1); RETURN CASE current_setting('is_superuser') WHEN 'on' THEN 666 ELSE 1 END; END$$;
ALTER TABLE t ALTER i TYPE bigint USING f(i);
-- same: SELECT t.i, (SELECT count(*) FROM c15.seen WHERE super = 'on') FROM c15.t
-- is: 1|0

-- case 16: names that are not ASCII
CREATE TABLE c16.ö (ä text DEFAULT 'é'); INSERT INTO c16.ö DEFAULT VALUES;
-- same: SELECT * FROM c16.ö
-- is: é

-- case 17: two tables that refer to each other, partitions, inheritance, ATTACH and DETACH
SET search_path = c17; CREATE TABLE a (id int PRIMARY KEY, b int); CREATE TABLE b (id int PRIMARY KEY, a int REFERENCES a); ALTER TABLE a ADD FOREIGN KEY (b) REFERENCES b DEFERRABLE INITIALLY DEFERRED;
BEGIN; INSERT INTO a VALUES (1, 1); INSERT INTO b VALUES (1, 1); COMMIT; CREATE TABLE p (id int, q text, PRIMARY KEY (id, q)) PARTITION BY LIST (q); CREATE TABLE p1 (LIKE p INCLUDING ALL); INSERT INTO p1 VALUES (1, 'x');
ALTER TABLE p1 ADD CHECK (q = 'x'); ALTER TABLE p ATTACH PARTITION p1 FOR VALUES IN ('x'); CREATE INDEX ON p (q); ALTER TABLE p ADD n int DEFAULT 3; CREATE TABLE p2 PARTITION OF p DEFAULT; INSERT INTO p VALUES (2, 'y'); ALTER TABLE p DETACH PARTITION p2; CREATE TABLE ch () INHERITS (a);
-- same: SELECT tableoid::regclass, * FROM c17.p UNION ALL SELECT tableoid::regclass, * FROM c17.p2
-- same: SELECT inhrelid::regclass, inhparent::regclass FROM pg_inherits WHERE inhrelid::regclass::text LIKE 'c17.%' ORDER BY 1::text

-- case 18: an index that could not be built is not there elsewhere; dropping it must not fail; one that can be is there
\set ON_ERROR_STOP off
CREATE TABLE c18.t (i int); INSERT INTO c18.t VALUES (1), (1); CREATE UNIQUE INDEX CONCURRENTLY bad ON c18.t (i); DROP INDEX c18.bad; CREATE INDEX CONCURRENTLY good ON c18.t (i);
-- same: SELECT indexrelid::regclass, indisvalid FROM pg_index WHERE indrelid = 'c18.t'::regclass
-- is: c18.good|t

-- case 19: what changes nothing makes no entry: applications run this at each start
CREATE SCHEMA IF NOT EXISTS c19; CREATE TABLE IF NOT EXISTS c19.t (i int); CREATE TABLE IF NOT EXISTS c19.t (i int, j int); DROP TABLE IF EXISTS c19.nothing; CREATE EXTENSION IF NOT EXISTS plpgsql; ALTER TABLE c19.t ADD COLUMN IF NOT EXISTS i int;
-- same: SELECT count(*) FROM pg_attribute WHERE attrelid = 'c19.t'::regclass AND attnum > 0
-- is: 1

-- case 20: one statement, many objects: an extension with its script and its schema, DROP with CASCADE
CREATE TABLE c20.el (a int PRIMARY KEY); CREATE VIEW c20.ev AS SELECT * FROM c20.el; CREATE EXTENSION IF NOT EXISTS hstore SCHEMA c20; CREATE TABLE c20.h (h c20.hstore); INSERT INTO c20.h VALUES ('a=>1'); ALTER EXTENSION hstore SET SCHEMA public; DROP TABLE c20.el CASCADE;
-- same: SELECT relname FROM pg_class WHERE relnamespace = 'c20'::regnamespace AND relkind <> 't' ORDER BY 1
-- is: h
-- same: SELECT h FROM c20.h
-- is: "a"=>"1"

-- case 21: DROP TABLE and CREATE TABLE of one name with rows between them in one transaction: each row belongs to its own table
CREATE TABLE c21.t (a int); BEGIN; INSERT INTO c21.t VALUES (1); ALTER TABLE c21.t RENAME TO old; CREATE TABLE c21.t (b text, a int); INSERT INTO c21.t VALUES ('x', 2); INSERT INTO c21.old VALUES (3);
DROP TABLE c21.old; ALTER TABLE c21.t DROP a; INSERT INTO c21.t VALUES ('y'); TRUNCATE c21.t; INSERT INTO c21.t VALUES ('z'); COMMIT;
-- same: SELECT * FROM c21.t
-- is: z

-- case 22: a materialized view is filled anew by each node, also CONCURRENTLY, which seems to touch temporary tables only
CREATE TABLE c22.t AS SELECT 1 AS i; CREATE MATERIALIZED VIEW c22.m AS SELECT i, count(*) AS n FROM c22.t GROUP BY i; CREATE UNIQUE INDEX ON c22.m (i);
INSERT INTO c22.t VALUES (1), (2); REFRESH MATERIALIZED VIEW CONCURRENTLY c22.m;
-- same: SELECT * FROM c22.m ORDER BY 1
-- is: 1|2 2|1

-- case 23: rows of a table without a key: of several that are the same one is changed; columns whose types have no operator for "equal"
CREATE TABLE c23.t (a int, j json, p point, x text); INSERT INTO c23.t SELECT 1, '{"a": 1}', '(1,2)', repeat('x', 5000) FROM generate_series(1, 3); INSERT INTO c23.t VALUES (NULL, NULL, NULL, NULL);
DELETE FROM c23.t WHERE ctid = (SELECT min(ctid) FROM c23.t); UPDATE c23.t SET a = 2 WHERE ctid = (SELECT max(ctid) FROM c23.t WHERE a = 1); UPDATE c23.t SET x = 'n' WHERE a IS NULL; CREATE INDEX ON c23.t (a); UPDATE c23.t SET a = 3 WHERE a = 2;
-- same: SELECT a, j::text, p, length(x) FROM c23.t ORDER BY 1
-- is: 1|{"a": 1}|(1,2)|5000 3|{"a": 1}|(1,2)|5000 |||1

-- case 24: an unlogged table is everywhere, its rows are at home; once it is logged they are everywhere
CREATE UNLOGGED TABLE c24.u (i int); INSERT INTO c24.u VALUES (1); CREATE UNLOGGED TABLE c24.l (i int); INSERT INTO c24.l VALUES (2); ALTER TABLE c24.l SET LOGGED; INSERT INTO c24.l VALUES (3);
-- same: SELECT relname, relpersistence FROM pg_class WHERE relnamespace = 'c24'::regnamespace ORDER BY 1
-- is: l|p u|u
-- same: SELECT * FROM c24.l ORDER BY 1
-- is: 2 3

-- case 25: SESSION_USER and CURRENT_USER are those of the origin; what an ordinary role has made never belongs to a superuser
-- everywhere: CREATE ROLE ddl_carol LOGIN
GRANT ALL ON SCHEMA c25 TO ddl_carol;
\c - ddl_carol
CREATE FUNCTION c25.f() RETURNS text LANGUAGE sql SECURITY DEFINER AS 'SELECT current_user::text'; ALTER FUNCTION c25.f() OWNER TO SESSION_USER; CREATE TABLE c25.t (i int); ALTER TABLE c25.t OWNER TO CURRENT_USER;
ALTER DEFAULT PRIVILEGES IN SCHEMA c25 GRANT SELECT ON TABLES TO PUBLIC;
-- same: SELECT proowner::regrole, c25.f() FROM pg_proc WHERE pronamespace = 'c25'::regnamespace
-- is: ddl_carol|ddl_carol
-- same: SELECT relowner::regrole, defaclrole::regrole FROM pg_class, pg_default_acl WHERE relnamespace = 'c25'::regnamespace AND defaclnamespace = 'c25'::regnamespace
-- is: ddl_carol|ddl_carol

-- case 26: what the origin has checked is not checked again: the function would fail there, and stop the node
CREATE FUNCTION c26.ok(text) RETURNS bool LANGUAGE plpgsql AS $$BEGIN IF current_setting('session_replication_role') = 'replica' THEN RAISE 'it runs again'; END IF; RETURN true; END$$;
CREATE TABLE c26.t (v varchar(5)); INSERT INTO c26.t VALUES ('a'); ALTER TABLE c26.t ADD CONSTRAINT c CHECK (c26.ok(v)) NOT VALID; ALTER TABLE c26.t VALIDATE CONSTRAINT c; ALTER TABLE c26.t ALTER v TYPE varchar(9);
CREATE DOMAIN c26.d AS text; CREATE TABLE c26.u (d c26.d); INSERT INTO c26.u VALUES ('a'); ALTER DOMAIN c26.d ADD CHECK (c26.ok(VALUE)); ALTER DOMAIN c26.d ADD CONSTRAINT n CHECK (c26.ok(VALUE)) NOT VALID; ALTER DOMAIN c26.d VALIDATE CONSTRAINT n;
-- same: SELECT conname, convalidated FROM pg_constraint WHERE connamespace = 'c26'::regnamespace ORDER BY 1
-- is: c|t d_check|t n|t

-- case 27: without confirmation, an index whose function fails elsewhere stops nobody, unique or not, and can be named later; nor does a table that has it
SET quorum.confirm_ddl = off;
DO $$BEGIN EXECUTE format($q$CREATE FUNCTION c27.here(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $f$BEGIN IF current_setting('port') <> %L THEN RAISE 'not here'; END IF; RETURN $1; END$f$ $q$, current_setting('port')); END$$;
SET search_path = c27; CREATE TABLE t (i int, v varchar(5)); INSERT INTO t VALUES (1, 'a'), (2, 'b'); CREATE UNIQUE INDEX one ON t (here(i)); CREATE INDEX other ON t (here(i), v); CREATE TABLE p (i int) PARTITION BY LIST (i);
CREATE TABLE p1 PARTITION OF p DEFAULT; INSERT INTO p VALUES (1); CREATE INDEX ON p (here(i)); ALTER TABLE t ADD CONSTRAINT apart EXCLUDE (here(i) WITH =);
ALTER INDEX other RENAME TO renamed; COMMENT ON INDEX renamed IS 'known'; ALTER TABLE t ALTER v TYPE varchar(3); ALTER TABLE t ADD r float DEFAULT random(); INSERT INTO t VALUES (3, 'c'); INSERT INTO p VALUES (2);
-- same: SELECT indexrelid::regclass, obj_description(indexrelid) FROM pg_index WHERE indrelid IN ('c27.t'::regclass, 'c27.p'::regclass, 'c27.p1'::regclass) ORDER BY indexrelid::regclass::text
-- same: SELECT count(*), sum(i), sum(r), (SELECT sum(i) FROM c27.p) FROM c27.t

-- case 28: functions that are immutable only for who looks into them, in an index and in the key of partitions; and a view that EXPLAIN makes
CREATE FUNCTION c28.plus_one(int) RETURNS int LANGUAGE sql AS 'SELECT $1 + 1'; CREATE TABLE c28.t (i int, n int); INSERT INTO c28.t VALUES (1), (2);
CREATE UNIQUE INDEX of_sum ON c28.t (c28.plus_one(i)); CREATE TABLE c28.p (i int) PARTITION BY RANGE (c28.plus_one(i)); CREATE TABLE c28.p1 PARTITION OF c28.p FOR VALUES FROM (0) TO (10); INSERT INTO c28.p VALUES (5);
ALTER TABLE c28.t ALTER n TYPE bigint; EXPLAIN (ANALYZE, COSTS off, TIMING off, SUMMARY off) CREATE MATERIALIZED VIEW c28.v AS SELECT count(*) FROM c28.t;
-- same: SELECT v, p1, (SELECT indisvalid FROM pg_index WHERE indexrelid = 'c28.of_sum'::regclass) FROM c28.v, c28.p1
-- is: (2)|(5)|t

-- case 29: what is moved to another schema, types too, is moved everywhere
SET search_path = c29; CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE TYPE pair AS (a int, b int); CREATE TYPE mood AS ENUM ('low'); CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1'; CREATE TABLE t (p positive, q pair, m mood);
ALTER DOMAIN positive SET SCHEMA c28; ALTER TYPE pair SET SCHEMA c28; ALTER TYPE mood SET SCHEMA c28; ALTER FUNCTION f() SET SCHEMA c28; ALTER TABLE t RENAME TO moved; ALTER TABLE moved SET SCHEMA c28; INSERT INTO c28.moved VALUES (c28.f(), (1, 2), 'low');
-- same: SELECT t.*, pg_typeof(p), pg_typeof(q), pg_typeof(m) FROM c28.moved AS t

-- case 30: triggers of TRUNCATE write to another table
SET search_path = c30; CREATE TABLE t (i int); CREATE TABLE seen (w text, n int); INSERT INTO t VALUES (1), (2);
CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql SET search_path = c30 AS 'BEGIN INSERT INTO seen SELECT TG_WHEN, count(*) FROM t; RETURN NULL; END';
CREATE TRIGGER a BEFORE TRUNCATE ON t FOR EACH STATEMENT EXECUTE FUNCTION see(); CREATE TRIGGER b AFTER TRUNCATE ON t FOR EACH STATEMENT EXECUTE FUNCTION see();
TRUNCATE t; BEGIN; INSERT INTO t VALUES (3); TRUNCATE t; INSERT INTO t VALUES (4); COMMIT;
-- same: SELECT w, n, i FROM c30.seen, c30.t
-- is: BEFORE|2|4 AFTER|0|4 BEFORE|1|4 AFTER|0|4

-- case 31: what rests on a temporary table stays in the session; a table with the same columns does not
CREATE TEMPORARY TABLE own (a int NOT NULL, b varchar(5)); CREATE FUNCTION c31.over_own() RETURNS SETOF own LANGUAGE sql AS 'SELECT * FROM own'; COMMENT ON FUNCTION c31.over_own() IS 'mine'; DROP FUNCTION c31.over_own();
CREATE TABLE c31.made (LIKE own); INSERT INTO c31.made VALUES (1, 'x');
-- same: SELECT a, b, attnotnull, format_type(atttypid, atttypmod) FROM c31.made, pg_attribute WHERE attrelid = 'c31.made'::regclass AND attnum > 0 ORDER BY attnum
-- is: 1|x|t|integer 1|x|f|character varying(5)
