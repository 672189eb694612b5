"""The database that the chaos test works on, as subjects that can be dropped and created one by one."""
from dataclasses import dataclass

ACCOUNTS = 30
TOTAL = 100 * ACCOUNTS      # the sum of all balances, in every snapshot


@dataclass
class Subject:
    """Objects that belong together.  Its tables have the columns id, n and v, so any DDL fits them."""
    tables: str
    create: str
    drop: str = ''          # what DROP TABLE ... CASCADE leaves behind

    def drop_script(self):
        tables = ', '.join(self.tables.split())
        return (f'DROP TABLE IF EXISTS {tables} CASCADE;' if tables else '') + self.drop


LEDGER = 'CREATE TABLE ledger (id bigint PRIMARY KEY);'

# No statement changes the definition of these.
FIXED = LEDGER + """
    CREATE TABLE inbox (id bigint PRIMARY KEY, n int, v text);
    CREATE TABLE ballast (id int PRIMARY KEY, v text);
    CREATE TABLE numbers (id bigserial, n int);
    CREATE TABLE seats (id bigserial PRIMARY KEY, show int, seat int);
    CREATE TABLE receipts (id bigserial PRIMARY KEY, number int GENERATED ALWAYS AS IDENTITY (MAXVALUE 999999999));
    CREATE TABLE audit (id bigserial PRIMARY KEY, v text);
    CREATE UNLOGGED TABLE unlogged (id int PRIMARY KEY, n int);
    CREATE ROLE o0; CREATE ROLE o1; GRANT o0, o1 TO CURRENT_USER;
    CREATE SCHEMA aux; CREATE SCHEMA spare; GRANT ALL ON SCHEMA aux, spare TO PUBLIC;
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
        $$BEGIN INSERT INTO public.audit (v) VALUES (TG_OP); RETURN NULL; END$$;
    CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN $1 * 2; END$$;
    CREATE FUNCTION by_search_path(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT twice($1)';
    CREATE FUNCTION recorded(k bigint) RETURNS bigint STABLE LANGUAGE plpgsql AS $$
    BEGIN
        PERFORM FROM pg_am;
        ASSERT EXISTS (SELECT FROM public.ledger WHERE id = k), 'an acknowledged commit is not seen';
        RETURN k;
    END$$;
    CREATE FUNCTION noise(int) RETURNS text LANGUAGE sql AS
        $$SELECT string_agg(md5(random()::text), '') FROM generate_series(1, $1)$$;
    CREATE PROCEDURE steps(k int) LANGUAGE plpgsql AS $$
    BEGIN
        UPDATE kv SET n = n + 1 WHERE id = k;
        COMMIT;
        BEGIN
            INSERT INTO kv (id) VALUES (k);
        EXCEPTION WHEN unique_violation THEN
            DELETE FROM kv WHERE id = k;
        END;
    END$$;
"""

SUBJECTS = {
    'acct': Subject('acct', f"""
        CREATE TABLE acct (id int PRIMARY KEY, n int, v text, balance bigint NOT NULL);
        INSERT INTO acct (id, balance) SELECT generate_series(0, {ACCOUNTS - 1}), 100;"""),
    'kv': Subject('kv', """
        CREATE TABLE kv (id int PRIMARY KEY, n int, v text);
        INSERT INTO kv SELECT g, g, 'v' FROM generate_series(0, 99) g;"""),
    'unique': Subject('uq ud', """
        CREATE TABLE uq (id int PRIMARY KEY, u int UNIQUE, n int, v text);
        CREATE TABLE ud (id int PRIMARY KEY, u int UNIQUE DEFERRABLE INITIALLY DEFERRED, n int, v text);
        INSERT INTO uq SELECT g, g FROM generate_series(0, 39) g;
        INSERT INTO ud SELECT g, g FROM generate_series(0, 39) g;"""),
    'family': Subject('parent child', """
        CREATE TABLE parent (id int PRIMARY KEY, n int, v text);
        CREATE TABLE child (id bigserial PRIMARY KEY, n int, v text,
                            parent int REFERENCES parent ON DELETE CASCADE ON UPDATE CASCADE);
        INSERT INTO parent SELECT generate_series(0, 19);
        INSERT INTO child (parent) SELECT generate_series(0, 19);"""),
    'part': Subject('part part1', """
        CREATE TABLE part (id int, k int, n int, v text, PRIMARY KEY (id, k)) PARTITION BY RANGE (k);
        CREATE TABLE part0 PARTITION OF part FOR VALUES FROM (0) TO (10);
        CREATE TABLE part1 PARTITION OF part FOR VALUES FROM (10) TO (20);
        CREATE TABLE part2 PARTITION OF part FOR VALUES FROM (20) TO (30);
        INSERT INTO part SELECT g, g % 30 FROM generate_series(0, 59) g;"""),
    'keyless': Subject('keyless', """
        CREATE TABLE keyless (id int, n int, v text);
        INSERT INTO keyless SELECT g % 20, g % 3 FROM generate_series(0, 59) g;
        CREATE MATERIALIZED VIEW summary AS SELECT id, n FROM keyless GROUP BY 1, 2;
        CREATE UNIQUE INDEX ON summary (id, n);"""),
    # No key, and types without an equality operator.
    'markup': Subject('markup', """
        CREATE TABLE markup (id int, n int, v text, x xml, xs xml[], j json, p point);
        INSERT INTO markup (id, x) SELECT g % 10, '<a/>' FROM generate_series(0, 19) g;"""),
    'doc': Subject('doc', """
        CREATE TABLE doc (id int PRIMARY KEY, n int, v text, tags int[]);
        CREATE INDEX ON doc USING gin (tags);
        INSERT INTO doc (id, v) SELECT generate_series(0, 9), noise(150);"""),
    'big': Subject('big', """
        CREATE TABLE big (id int PRIMARY KEY, n int, v text);
        INSERT INTO big SELECT generate_series(0, 39);"""),
    # Over 1,000 pages, so that a replica builds its indexes in the background.
    'wide': Subject('wide', """
        CREATE TABLE wide (id int PRIMARY KEY, n int, v text) WITH (fillfactor = 10);
        INSERT INTO wide SELECT g, g, repeat('w', 450) FROM generate_series(0, 1099) g;"""),
    'serial': Subject('ser', """
        CREATE TABLE ser (id bigint GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY, n int, v text);
        INSERT INTO ser (n) SELECT generate_series(1, 9);"""),
    'exclusion': Subject('excl', """
        CREATE TABLE excl (id int PRIMARY KEY, r int4range, n int, v text, EXCLUDE USING gist (r WITH &&));
        INSERT INTO excl VALUES (0, '[0, 3)');"""),
    'typed': Subject('typed', """
        CREATE TYPE mood AS ENUM ('a', 'b');
        CREATE TYPE pair AS (a int, b text, x0 int);
        CREATE DOMAIN small AS int CHECK (VALUE >= 0) CONSTRAINT c0 CHECK (VALUE < 1000);
        CREATE TABLE typed (id int PRIMARY KEY, n int, v text, m mood, p pair, d small);
        INSERT INTO typed VALUES (0, 0, '', 'a', ROW (1, 'b', 2), 1);""", """
        DROP TYPE IF EXISTS mood, pair, small CASCADE;"""),
    'scratch': Subject('t0 t1', """
        CREATE TABLE t0 (id int PRIMARY KEY, n int, v text);
        CREATE TABLE t1 (id int PRIMARY KEY, n int, v text);
        INSERT INTO t0 SELECT g, g FROM generate_series(0, 9) g;"""),
    'copies': Subject('', 'CREATE TABLE n0 (LIKE t0); CREATE TABLE aux.n0 (LIKE t0);',
                      'DROP TABLE IF EXISTS n0, n1, aux.n0, aux.n1 CASCADE;'),
    'names': Subject('refs', """
        CREATE SEQUENCE q0; CREATE SEQUENCE q1;
        CREATE TABLE refs (id int PRIMARY KEY, n int, v text, c regclass, o regrole);""", """
        DROP SEQUENCE IF EXISTS q0, q1;"""),
    'own': Subject('own', 'CREATE TABLE own (id serial PRIMARY KEY, n int, v text);'),
    'sequences': Subject('', 'CREATE SEQUENCE loose; CREATE SEQUENCE s0;',
                         'DROP SEQUENCE IF EXISTS loose, s0, s1;'),
    'large-objects': Subject('', """
        CREATE TABLE lobs (id int PRIMARY KEY, o oid);
        INSERT INTO lobs VALUES (0, lo_from_bytea(0, noise(90)::bytea));
        SELECT lo_from_bytea(900000, noise(90)::bytea);""", """
        DROP TABLE IF EXISTS lobs; SELECT lo_unlink(oid) FROM pg_largeobject_metadata;"""),
    'roles': Subject('', 'CREATE ROLE r0;', """
        DO $$DECLARE r name; BEGIN
            FOR r IN SELECT rolname FROM pg_roles WHERE rolname ~ '^r[0-9]$' LOOP
                EXECUTE format('REVOKE ALL ON ALL TABLES IN SCHEMA public FROM %I; DROP ROLE %1$I', r);
            END LOOP;
        END$$;"""),
    'functions': Subject('', 'CREATE FUNCTION f0() RETURNS int RETURN 0;',
                         'DROP FUNCTION IF EXISTS f0, f1;'),
    'bill': Subject('bill', """
        CREATE TABLE bill (id int PRIMARY KEY, n int, v text);
        INSERT INTO bill SELECT g, g FROM generate_series(0, 9) g;
        CREATE FUNCTION rate(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 % 1000 + 7';""", """
        DROP TABLE IF EXISTS aux.bill, spare.bill; DROP FUNCTION IF EXISTS rate(int), aux.rate, spare.rate CASCADE;"""),
    'hstore': Subject('', '', 'DROP EXTENSION IF EXISTS hstore CASCADE;'),
}

# The tables that the set-up `marked` shares, parents first.  Each server keeps its own rows in the others.
MARKED = ('ledger ballast numbers seats receipts audit acct kv uq ud parent child doc big wide ser typed bill t0 t1 '
          'member').split()

# What statements with {old} expect of their table.  A long random run makes these by itself.
PRECONDITIONS = """
    ALTER TABLE {t} ADD IF NOT EXISTS x0 int, ADD CONSTRAINT c0 CHECK (id <> -1) NOT VALID;
    CREATE INDEX {t}_i0 ON {t} (n);
    CREATE OR REPLACE VIEW v0 AS SELECT 0 AS id;
"""

# Prepared in each session that writes.
PREPARED = """
    PREPARE bump(int) AS UPDATE kv SET n = n + 1 WHERE id = $1;
    PREPARE move(int, int) AS UPDATE part SET k = $2 WHERE id = $1;
    PREPARE put(int) AS INSERT INTO kv (id, n) VALUES ($1, 0) ON CONFLICT (id) DO UPDATE SET n = 0;
"""


def create_script():
    """It gives the same rows on every server."""
    return 'SELECT setseed(0);' + FIXED + ''.join(subject.create for subject in SUBJECTS.values())


def tables_of(subjects):
    return [table for name in subjects for table in SUBJECTS[name].tables.split()]
