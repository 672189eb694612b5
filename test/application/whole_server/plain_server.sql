-- A server without pg_quorum, with much of what pg_dumpall writes.
CREATE ROLE staff;
CREATE ROLE ann LOGIN CREATEDB PASSWORD 'secret' CONNECTION LIMIT 20 VALID UNTIL '2100-01-01' IN ROLE staff;
COMMENT ON ROLE staff IS 'everybody';
ALTER ROLE ann SET work_mem = '5MB';
GRANT pg_monitor TO staff;
GRANT SET ON PARAMETER log_statement TO staff;
CREATE TABLE note AS SELECT 'in postgres' AS place;

CREATE DATABASE store OWNER ann CONNECTION LIMIT 50;
COMMENT ON DATABASE store IS 'the main one';
REVOKE CONNECT ON DATABASE store FROM PUBLIC;
GRANT CONNECT ON DATABASE store TO staff;
ALTER DATABASE store SET search_path = sales, public;
ALTER ROLE ann IN DATABASE store SET statement_timeout = '1h';
CREATE DATABASE "Old Archive" TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C' IS_TEMPLATE true;

\connect store
CREATE EXTENSION citext SCHEMA public;
SET ROLE ann;
CREATE SCHEMA sales;
ALTER DEFAULT PRIVILEGES IN SCHEMA sales GRANT SELECT ON TABLES TO staff;
CREATE TYPE state AS ENUM ('open', 'paid');
CREATE TABLE customer (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, mail citext UNIQUE, photo oid);
CREATE TABLE sale (id serial, customer int REFERENCES customer, state state, PRIMARY KEY (id, state)) PARTITION BY LIST (state);
CREATE TABLE sale_open PARTITION OF sale FOR VALUES IN ('open');
CREATE TABLE sale_paid PARTITION OF sale DEFAULT;
INSERT INTO customer (mail, photo) SELECT i || '@example.org', lo_from_bytea(0, int4send(i)) FROM generate_series(1, 5) AS i;
INSERT INTO sale (customer, state) SELECT i % 5 + 1, (enum_range(NULL::state))[i % 2 + 1] FROM generate_series(1, 500) AS i;
CREATE MATERIALIZED VIEW total AS SELECT customer, count(*) FROM sale GROUP BY 1;
ALTER TABLE customer ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON customer USING (mail = current_user::citext);

\connect "Old Archive"
CREATE TABLE letter AS SELECT 'caf' || chr(233) AS word;

\connect template1
CREATE TABLE note AS SELECT 'in template1' AS place;
