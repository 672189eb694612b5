"""The table of statements.  A feature is not done until its statements are here.

A kind names the subjects of schema.py that it uses, and has statements.  Parts that are separated
by " ; " are sent one by one, and belong in one transaction.  The placeholders are:

    {a} {b}      keys below 40            {t}          one of the episode's tables
    {k}          a key below 30           {s}          t0 or t1, which may be dropped
    {x}          a number below 4         {z}          0 or 1
    {r}          a number below 10^6      {old} {new}  suffix of an object that should exist, or not
    {node}       the session's node   {d} {e}      a database that should exist, or not
"""
import re
from dataclasses import dataclass


@dataclass
class Kind:
    subjects: str
    statements: list
    needs_extension: bool = False       # so it is left out of the control run on a plain server
    home_only: bool = False             # it works only in quorum.database
    setups: str = ''                    # that draw it.  By default all do, but `marked` draws no DDL
    by_owner: bool = False              # maintenance that needs no superuser


ALL_SETUPS = 'server marked other'


ROWS = {
    'bank': Kind('acct', [
        'UPDATE acct SET balance = balance - {x} WHERE id = {k} ; '
        'UPDATE acct SET balance = balance + {x} WHERE id = {a} % 30',
        # Four hot rows, in any order: writers wait for each other across nodes, and some deadlock.
        'SELECT FROM acct WHERE id = {x} FOR UPDATE ; UPDATE acct SET balance = balance - 1 WHERE id = {x} ; '
        'UPDATE acct SET balance = balance + 1 WHERE id = {a} % 4']),
    'upsert': Kind('kv', [
        'INSERT INTO kv (id, n) VALUES ({a}, 1), ({b} + 40, 1) ON CONFLICT (id) DO UPDATE SET n = kv.n + 1',
        'INSERT INTO kv (id, n) VALUES ({a}, {r}) ON CONFLICT DO NOTHING',
        'UPDATE kv SET n = n + 1 WHERE id = {a}',
        'UPDATE kv SET n = {r} + id WHERE id % 2 = {x}',
        'UPDATE kv SET id = {b} WHERE id = {a} AND NOT EXISTS (SELECT FROM kv WHERE id = {b})',
        'DELETE FROM kv WHERE id = {a}']),
    'reuse-key': Kind('kv', [
        'DELETE FROM kv WHERE id = 200 + {x}',
        'INSERT INTO kv (id, n) VALUES (200 + {x}, {x})',
        'UPDATE kv SET id = 200 + {a} % 3, n = 1 / n WHERE id = 200 + {x}']),
    'merge': Kind('kv', [
        'MERGE INTO kv USING (SELECT generate_series({a}, {a} + 4) i) s ON id = i '
        'WHEN MATCHED AND n % 5 = 0 THEN DELETE WHEN MATCHED THEN UPDATE SET n = n + 1 '
        'WHEN NOT MATCHED THEN INSERT (id, n) VALUES (i, {r})',
        'WITH d AS (DELETE FROM kv WHERE id = {a} RETURNING id, n) '
        'INSERT INTO kv (id, n) SELECT id, n + 1 FROM d']),
    'locks': Kind('kv', [
        'SELECT FROM kv WHERE id = {a} FOR UPDATE',
        'SELECT FROM {t} LIMIT 3 FOR SHARE',
        'LOCK {t} IN SHARE MODE',
        'UPDATE kv SET n = n + 1 WHERE id IN (SELECT id FROM kv LIMIT 2 FOR UPDATE SKIP LOCKED)']),
    'swap': Kind('unique', [
        'UPDATE uq SET u = NULL WHERE u = {a} OR id = {b} ; UPDATE uq SET u = {a} WHERE id = {b}',
        'DELETE FROM uq WHERE id = {a} OR u = {b} ; INSERT INTO uq (id, u) VALUES ({a}, {b})',
        'INSERT INTO uq (id, u) VALUES ({a}, {b}) ON CONFLICT DO NOTHING',
        'UPDATE ud SET u = CASE u WHEN {a} THEN {b} ELSE {a} END WHERE u IN ({a}, {b})',
        'UPDATE ud SET u = (u + 1) % 40',
        'INSERT INTO ud (id, u) VALUES ({a}, {b}) ON CONFLICT (id) DO NOTHING']),
    'cascade': Kind('family', [
        'INSERT INTO parent (id) VALUES ({k}) ON CONFLICT DO NOTHING ; '
        'INSERT INTO child (parent) VALUES ({k}), ({k})',
        'INSERT INTO child (parent) SELECT id FROM parent WHERE id = {k}',
        'UPDATE parent SET id = {a} WHERE id = {b} AND NOT EXISTS (SELECT FROM parent WHERE id = {a})',
        'UPDATE parent SET n = {r} WHERE id = {k}',
        'DELETE FROM parent WHERE id = {k}']),
    'move': Kind('part', [
        'UPDATE part SET k = {k} WHERE id = {a}',
        'INSERT INTO part (id, k) VALUES ({a}, {k}) ON CONFLICT DO NOTHING',
        'DELETE FROM part WHERE id = {a}',
        'UPDATE part1 SET n = {r} WHERE id < {a} + 11',
        'INSERT INTO part1 (id, k) VALUES ({a}, {k} % 10 + 10) ON CONFLICT DO NOTHING']),
    'keyless': Kind('keyless', [
        'INSERT INTO keyless (id, n) VALUES ({k}, {x}), ({k}, {x})',
        'UPDATE keyless SET n = {x} WHERE id = {k}',
        'UPDATE keyless SET v = noise(100) WHERE id = {k}',
        'DELETE FROM keyless WHERE id = {k}',
        'DELETE FROM keyless WHERE ctid = (SELECT min(ctid) FROM keyless WHERE id = {k})']),
    'toast': Kind('doc', [
        'INSERT INTO doc (id, v, tags) VALUES ({k}, noise(150), ARRAY[{a}, {b}]) '
        'ON CONFLICT (id) DO UPDATE SET v = excluded.v',
        'UPDATE doc SET n = {r}, tags = ARRAY[{b}] WHERE id = {k}',
        'UPDATE doc SET id = {a} WHERE id = {k} AND NOT EXISTS (SELECT FROM doc WHERE id = {a})',
        'DELETE FROM doc WHERE id = {k}']),
    'large': Kind('big doc', [
        "INSERT INTO big (id, n, v) SELECT g, {r}, repeat('x', 1500) "
        'FROM generate_series({x} * 300, {x} * 300 + 249) g '
        "ON CONFLICT (id) DO UPDATE SET n = excluded.n, v = excluded.v || 'y'",
        'UPDATE big SET n = n + 1 WHERE id = {x} * 300 + {a}',
        'DELETE FROM big WHERE id / 300 = {x}',
        'UPDATE doc SET v = noise(12000) WHERE id = {k}']),
    'values': Kind('doc keyless', [
        'UPDATE doc SET v = repeat(noise({k} + 1), 3000) WHERE id = {k}',
        'SET LOCAL default_toast_compression = lz4 ; UPDATE keyless SET v = repeat(noise(2), 500) WHERE id = {k}',
        'UPDATE doc SET tags = ARRAY(SELECT generate_series({a}, 30000)) WHERE id = {k}',
        'UPDATE keyless SET n = {x} WHERE id = {k} ; REFRESH MATERIALIZED VIEW CONCURRENTLY summary']),
    'load': Kind('big', [
        "INSERT INTO big (id, n, v) SELECT g, {r}, repeat('x', 1500) FROM generate_series(0, 1599) g "
        'ON CONFLICT (id) DO UPDATE SET n = excluded.n, v = excluded.v || excluded.n ; '
        'UPDATE big SET n = n + 1 WHERE id = {a} ; ' + rest
        for rest in ('DELETE FROM big WHERE id >= 40', 'SELECT pg_sleep({x} / 10.0)', 'TRUNCATE big',
                     "COMMENT ON TABLE big IS '{r}'")] + [
        "TRUNCATE big ; INSERT INTO big (id, n, v) SELECT g, {r}, repeat('x', 1500) FROM generate_series(0, 1199) g"]),
    'wide': Kind('wide', [
        'UPDATE wide SET n = {r} WHERE id = {a}',
        'INSERT INTO wide (id, n) VALUES ({a}, {b}) ON CONFLICT DO NOTHING',
        'DELETE FROM wide WHERE id = {a}']),
    'copy': Kind('serial keyless', [
        'COPY ser (n) FROM STDIN',
        'COPY keyless (id) FROM STDIN',
        'INSERT INTO ser (n) VALUES (1), (2)',
        'DELETE FROM ser WHERE id % 4 = {x}']),
    'large-object': Kind('large-objects', [
        'INSERT INTO lobs SELECT {new}, lo_from_bytea(0, noise(90)::bytea) '
        'WHERE NOT EXISTS (SELECT FROM lobs WHERE id = {new})',
        'SELECT lo_put(o, {a} * 200, noise({k} + 1)::bytea) FROM lobs WHERE id = {old}',
        'SELECT lo_truncate(lo_open(o, 131072), {a} * 150) FROM lobs WHERE id = {old}',
        'SELECT length(lo_get(o)) FROM lobs',
        'WITH d AS (DELETE FROM lobs WHERE id = {old} RETURNING o) SELECT lo_unlink(o) FROM d',
        'SELECT lo_create(900000 + {new}) '
        'WHERE NOT EXISTS (SELECT FROM pg_largeobject_metadata WHERE oid = 900000 + {new})',
        'SELECT lo_put(oid, {a} * 200, noise({k} + 1)::bytea) '
        'FROM pg_largeobject_metadata WHERE oid = 900000 + {old}',
        'SELECT lo_unlink(oid) FROM pg_largeobject_metadata WHERE oid = 900000 + {old}']),
    'owned': Kind('large-objects', [
        'SET LOCAL ROLE o{z} ; SELECT lo_create(0) ; RESET ROLE',
        "SELECT lo_unlink(min(oid)) FROM pg_largeobject_metadata WHERE lomowner = 'o{z}'::regrole"]),
    'sequence': Kind('serial sequences', [
        'INSERT INTO numbers (n) VALUES (1) RETURNING id',
        "SELECT nextval('loose')",
        "SELECT setval('ser_id_seq', nextval('ser_id_seq') + 100)"]),
    'exclude': Kind('exclusion', [
        'INSERT INTO excl (id, r) VALUES ({k}, int4range({a}, {a} + 3)) ON CONFLICT DO NOTHING',
        'DELETE FROM excl WHERE r @> {a}']),
    'typed': Kind('typed', [
        'INSERT INTO typed (id, m, p, d) VALUES ({k}, enum_last(NULL::mood), '
        "jsonb_populate_record(NULL::pair, jsonb_build_object('a', 1, 'x0', 2)), {a}) "
        'ON CONFLICT (id) DO UPDATE SET m = excluded.m, p = excluded.p, d = excluded.d',
        'DELETE FROM typed WHERE id = {k}']),
    'scratch': Kind('scratch', [
        'INSERT INTO {s} (id, n) VALUES ({a}, {b}) ON CONFLICT DO NOTHING',
        'UPDATE {s} SET n = n + 1 WHERE id <= {a}',
        'DELETE FROM {s} WHERE id = {a}']),
    'truncate': Kind('scratch keyless family part serial big doc', [
        'TRUNCATE {s}', 'TRUNCATE keyless', 'TRUNCATE parent CASCADE', 'TRUNCATE part1',
        'TRUNCATE ser RESTART IDENTITY', 'TRUNCATE big, doc', 'TRUNCATE audit']),
    'local-rows': Kind('own', [
        'INSERT INTO own (id, n) VALUES ({a}, 1) ON CONFLICT (id) DO UPDATE SET n = own.n + 1',
        'DELETE FROM own WHERE id = {a}',
        'INSERT INTO unlogged VALUES ({a}, 1) ON CONFLICT DO NOTHING',
        'CREATE TEMP TABLE IF NOT EXISTS temporary ON COMMIT DROP AS SELECT id FROM kv']),
    'message': Kind('', [
        "NOTIFY channel, '{r}'",
        "SELECT pg_current_xact_id(), pg_notify('channel', '{r}')",
        "SELECT pg_logical_emit_message(true, 'p', '{r}')"]),
    'cursor': Kind('kv', [
        'DECLARE c{r} CURSOR FOR SELECT id FROM kv WHERE id >= {a} FOR UPDATE ; FETCH c{r} ; '
        'UPDATE kv SET n = 0 WHERE CURRENT OF c{r} ; CLOSE c{r}',
        'DECLARE h{r} CURSOR WITH HOLD FOR SELECT id FROM {t} LIMIT 5']),
    'prepared': Kind('kv part', ['EXECUTE bump({a})', 'EXECUTE move({a}, {k})', 'EXECUTE put({a})']),
    'names': Kind('names', [
        "INSERT INTO refs (id, c, o) VALUES ({k}, 'q{z}', 'o{z}') "
        'ON CONFLICT (id) DO UPDATE SET c = excluded.c, o = excluded.o',
        "INSERT INTO refs (id, c) VALUES ({r}, 'q{z}') ON CONFLICT DO NOTHING",     # no later write hides a wrong one
        'DELETE FROM refs WHERE id = {k}',
        "SELECT nextval('q{z}')"]),
    'coordination': Kind('', [
        "SELECT quorum.send('q', '1')",
        "SELECT quorum.done('q', id, token) FROM quorum.receive('q')",
        "SELECT quorum.set('k{x}', '{r}')"], needs_extension=True, home_only=True),
    'markup': Kind('markup', [
        'INSERT INTO markup (id, x, xs, j) SELECT {k}, x, ARRAY[x], json_build_array({a}) '
        '''FROM CAST('<?xml version="1.0"?> <a/>' AS xml) x''',
        'UPDATE markup SET x = xmlelement(NAME b, noise({a} * 3)), p = point({x}, 0) WHERE id = {k}',
        'DELETE FROM markup WHERE id = {k}']),
    # The kind truncate mostly meets tables that are empty already.
    'renew': Kind('keyless', [
        f'{empty} ; INSERT INTO keyless (id, n) SELECT g % 20, {{x}} FROM generate_series(0, 59) g'
        for empty in ('TRUNCATE keyless', 'TRUNCATE keyless ; TRUNCATE keyless, audit')]),
    'accents': Kind('kv', ["UPDATE kv SET v = chr(233) || 'ö' WHERE id = {a}"]),
    # Each server's own rows, which refer to shared ones.  setups.py has these objects.
    'site-rows': Kind('acct kv', [
        'INSERT INTO site.orders (account) VALUES ({k})',
        'DELETE FROM site.orders WHERE account = {k}',
        'UPDATE site.kv SET v = {r} WHERE id = {a}'], setups='marked'),
    # No statement deletes the members from 30 on, or changes a person.  A new node has no foreign key at first.
    'delete-referenced': Kind('kv', [
        'INSERT INTO site.post SELECT id, person FROM member, pg_constraint '
        "WHERE id % 4 = {x} AND id < 30 AND conname = 'kept_{node}_post' FOR KEY SHARE OF member",
        'INSERT INTO site.dues SELECT id, person FROM member, pg_constraint '
        "WHERE id = {k} AND conname = 'kept_{node}_dues' FOR KEY SHARE OF member",
        'DELETE FROM site.dues WHERE member % 2 = {z}',
        'DELETE FROM member WHERE id = {k}',
        'DELETE FROM member WHERE id = {k} ; INSERT INTO member VALUES ({k}, {r}) ON CONFLICT DO NOTHING',
        'UPDATE member SET id = {k} WHERE id = {a} % 30 AND NOT EXISTS (SELECT FROM member WHERE id = {k})',
        'INSERT INTO member VALUES ({k}, {r}) ON CONFLICT DO NOTHING',
        'SELECT site.check_owners()'], setups='marked'),
    'newly-marked-rows': Kind('bill', [
        'INSERT INTO m{old} (id, n) VALUES ({a}, {b}) ON CONFLICT (id) DO UPDATE SET n = excluded.n',
        'DELETE FROM m{old} WHERE id = {a}',
        'UPDATE hen SET n = {r} WHERE id = {x}',
        'UPDATE site.bill SET v = {r} WHERE id = {k}'], setups='marked'),
}

DDL = {
    'column': Kind('', [
        'ALTER TABLE {t} ADD IF NOT EXISTS x{new} int',
        'ALTER TABLE {t} ADD IF NOT EXISTS x{new} int DEFAULT {a}',
        'ALTER TABLE {t} RENAME x{old} TO x{new}',
        'ALTER TABLE {t} DROP IF EXISTS x{old}'], setups=ALL_SETUPS),
    'rewrite': Kind('', [
        'ALTER TABLE {t} ADD IF NOT EXISTS x{new} int DEFAULT random() * 100',
        'ALTER TABLE {t} ADD IF NOT EXISTS x{new} serial',
        'ALTER TABLE {t} ALTER x{old} TYPE bigint',
        'ALTER TABLE {t} ALTER x{old} TYPE int USING {a}',
        'ALTER TABLE {t} DROP IF EXISTS x{old} CASCADE',
        'ALTER TABLE {s} SET UNLOGGED ; ALTER TABLE {s} SET LOGGED'], setups=ALL_SETUPS),
    'index': Kind('', [
        'CREATE INDEX IF NOT EXISTS {t}_i{new} ON {t} (n)',
        'CREATE INDEX IF NOT EXISTS {t}_i{new} ON {t} (twice(n))',
        'CREATE INDEX IF NOT EXISTS {t}_i{new} ON {t} (by_search_path(n))',
        'CREATE UNIQUE INDEX IF NOT EXISTS {t}_i{new} ON {t} (n, id)',
        'ALTER INDEX IF EXISTS {t}_i{old} RENAME TO {t}_i{new}',
        'DROP INDEX IF EXISTS {t}_i{old}',
        'REINDEX TABLE {t}']),
    'unique': Kind('', [
        'CREATE UNIQUE INDEX IF NOT EXISTS {t}_i{new} ON {t} ((coalesce(n, id) % 64)) WHERE id < 8',
        'DROP INDEX IF EXISTS {t}_i{old} CASCADE',
        'ALTER TABLE {s} ADD CONSTRAINT c{new} UNIQUE (n)',
        'ALTER TABLE {s} DROP CONSTRAINT IF EXISTS c{old}'], setups=ALL_SETUPS),
    'constraint': Kind('', [
        'ALTER TABLE {t} ADD CONSTRAINT c{new} CHECK (id <> {a} + 3 * {b} + 60)',
        'ALTER TABLE {t} ADD CONSTRAINT c{new} CHECK (id <> {a}) NOT VALID',
        'ALTER TABLE {t} VALIDATE CONSTRAINT c{old}',
        'ALTER TABLE {s} ADD CONSTRAINT c{new} FOREIGN KEY (id) REFERENCES kv '
        'ON DELETE CASCADE ON UPDATE CASCADE',
        'ALTER TABLE {t} DROP CONSTRAINT IF EXISTS c{old}'], setups=ALL_SETUPS),
    'key': Kind('', [
        'ALTER TABLE {s} DROP CONSTRAINT IF EXISTS {s}_pkey',
        'ALTER TABLE {s} DROP CONSTRAINT IF EXISTS {s}_pkey ; ALTER TABLE {s} ADD PRIMARY KEY (id)',
        'ALTER TABLE {t} REPLICA IDENTITY FULL',
        'ALTER TABLE {s} ALTER id TYPE bigint',
        'ALTER TABLE {s} ALTER id TYPE int'], setups=ALL_SETUPS),
    'table': Kind('scratch', [
        'DROP TABLE IF EXISTS {s} CASCADE ; CREATE TABLE {s} (id int PRIMARY KEY, n int, v text)',
        'DROP TABLE IF EXISTS {s} CASCADE ; CREATE TABLE {s} AS SELECT id, n, v FROM kv',
        'ALTER TABLE t0 RENAME TO tx ; ALTER TABLE t1 RENAME TO t0 ; ALTER TABLE tx RENAME TO t1',
        'CREATE TABLE IF NOT EXISTS n{new} (LIKE {s} INCLUDING ALL)',
        'ALTER TABLE n{old} INHERIT t1',
        'ALTER TABLE n{old} NO INHERIT t1',
        'DROP TABLE IF EXISTS n{old} CASCADE']),
    'partition': Kind('part', [
        'ALTER TABLE part DETACH PARTITION part1',
        'DELETE FROM part1 WHERE k / 10 <> 1 ; '
        'ALTER TABLE part ATTACH PARTITION part1 FOR VALUES FROM (10) TO (20)',
        'DROP TABLE IF EXISTS part2 ; CREATE TABLE part2 PARTITION OF part FOR VALUES FROM (20) TO (30)']),
    'type': Kind('typed', [
        "ALTER TYPE mood ADD VALUE 'm{r}'",
        "ALTER TYPE mood RENAME VALUE 'a' TO 'z'",
        "ALTER TYPE mood RENAME VALUE 'z' TO 'a'",
        "ALTER TYPE mood RENAME VALUE 'b' TO 'r{r}' ; ALTER TYPE mood ADD VALUE 'b'",
        'ALTER TYPE pair ADD ATTRIBUTE x{new} int',
        'ALTER TYPE pair DROP ATTRIBUTE IF EXISTS x{old}',
        'ALTER DOMAIN small ADD CONSTRAINT c{new} CHECK (VALUE <> {a})',
        'ALTER DOMAIN small DROP CONSTRAINT IF EXISTS c{old}']),
    'view': Kind('keyless', [
        'REFRESH MATERIALIZED VIEW summary',
        'REFRESH MATERIALIZED VIEW CONCURRENTLY summary',
        'CREATE OR REPLACE VIEW v{new} AS SELECT id::int FROM {t}',
        'DROP VIEW IF EXISTS v{old}']),
    'code': Kind('functions', [
        'CREATE OR REPLACE TRIGGER g AFTER INSERT OR UPDATE OR DELETE ON {t} '
        'FOR EACH ROW EXECUTE FUNCTION note()',
        'DROP TRIGGER IF EXISTS g ON {t}',
        'ALTER TABLE {t} DISABLE TRIGGER USER ; ALTER TABLE {t} ENABLE TRIGGER USER',
        'ALTER FUNCTION twice COST 1{x}',
        'CREATE OR REPLACE FUNCTION f{new}() RETURNS int RETURN {a}',
        'DROP FUNCTION IF EXISTS f{old}',
        "COMMENT ON TABLE {t} IS '{r}'",
        'ALTER TABLE {t} SET (autovacuum_enabled = on)']),
    'role': Kind('roles large-objects', [
        'CREATE ROLE r{new}',
        'GRANT SELECT ON {t} TO r{old}',
        'REVOKE ALL ON ALL TABLES IN SCHEMA public FROM r{old}',
        'GRANT r{old} TO r{new}',
        'REVOKE r{old} FROM r{new}',
        "ALTER ROLE r{old} SET work_mem = '1{a}MB'",
        'DROP ROLE IF EXISTS r{old}',
        'GRANT SELECT ON LARGE OBJECT 90000{old} TO PUBLIC',
        'GRANT SELECT ON {t} TO PUBLIC',
        'REVOKE SELECT ON {t} FROM PUBLIC']),
    'owner': Kind('scratch', [
        'ALTER TABLE {s} OWNER TO o{z}',
        'REASSIGN OWNED BY o{z} TO CURRENT_USER',
        'REASSIGN OWNED BY o{z} TO CURRENT_USER ; DROP OWNED BY o{z}',
        'ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO o{z}',
        'CREATE TABLE IF NOT EXISTS aux.n{new} (LIKE {t} INCLUDING ALL)',
        'DROP TABLE IF EXISTS aux.n{old} CASCADE',
        'ALTER TABLE {s} SET SCHEMA aux ; ALTER TABLE aux.{s} SET SCHEMA public']),
    'extension': Kind('hstore', [
        'CREATE EXTENSION IF NOT EXISTS hstore',
        "CREATE EXTENSION IF NOT EXISTS hstore ; ALTER TABLE {t} ADD IF NOT EXISTS h hstore DEFAULT 'a=>1'",
        'DROP EXTENSION IF EXISTS hstore CASCADE']),
    'own-rows': Kind('own', [
        "SELECT quorum.keep_rows_local('own')",
        "SELECT quorum.replicate_rows('own')"], needs_extension=True),
    'rename': Kind('names', [
        'ALTER ROLE o0 RENAME TO ox ; ALTER ROLE o1 RENAME TO o0 ; ALTER ROLE ox RENAME TO o1',
        'ALTER SEQUENCE q0 RENAME TO qx ; ALTER SEQUENCE q1 RENAME TO q0 ; ALTER SEQUENCE qx RENAME TO q1']),
    'alter-sequence': Kind('sequences serial', [
        'ALTER SEQUENCE loose CACHE 1{x}',
        'ALTER SEQUENCE loose CACHE 1',
        'ALTER TABLE ser ALTER id RESTART WITH {r}',
        'CREATE SEQUENCE IF NOT EXISTS s{new}',
        "SELECT nextval('s{old}')",
        'DROP SEQUENCE IF EXISTS s{old}'], setups=ALL_SETUPS),
    # PostgreSQL chooses among equal indexes and constraints by OID, whose order differs on a joined node.
    'twins': Kind('family part kv', [
        'CREATE UNIQUE INDEX IF NOT EXISTS parent_i{new} ON parent (id)',
        'ALTER TABLE parent DROP CONSTRAINT parent_pkey CASCADE ; ALTER TABLE parent ADD PRIMARY KEY (id) ; '
        'ALTER TABLE child DROP CONSTRAINT IF EXISTS child_parent_fkey, '
        'ADD FOREIGN KEY (parent) REFERENCES parent (id) ON DELETE CASCADE ON UPDATE CASCADE',
        'DROP INDEX IF EXISTS parent_i{old} CASCADE',
        'ALTER TABLE part1 ADD CONSTRAINT c{new} FOREIGN KEY (k) REFERENCES kv ON DELETE CASCADE',
        'ALTER TABLE part ADD CONSTRAINT c{new} FOREIGN KEY (k) REFERENCES kv ON DELETE CASCADE',
        'ALTER TABLE part DROP CONSTRAINT IF EXISTS c{old} ; ALTER TABLE part1 DROP CONSTRAINT IF EXISTS c{old}']),
    'indexed-column': Kind('', [
        'ALTER TABLE {t} ADD IF NOT EXISTS x{new} int ; CREATE INDEX IF NOT EXISTS {t}_i{new} ON {t} (x{new})',
        'ALTER TABLE {t} RENAME n TO m ; CREATE INDEX IF NOT EXISTS {t}_i{new} ON {t} (m) ; '
        'ALTER TABLE {t} RENAME m TO n']),
    'rename-schema': Kind('scratch', [
        'ALTER SCHEMA aux RENAME TO auxx ; ALTER SCHEMA spare RENAME TO aux ; ALTER SCHEMA auxx RENAME TO spare']),
    # What is created in aux hides the objects of the first three.
    'shadow': Kind('bill', [
        f'SET LOCAL search_path = aux, public ; {statement} ; SET LOCAL search_path = DEFAULT' for statement in (
            'ALTER TABLE bill ALTER n TYPE int USING n % 1000 + {a} + 1',
            'GRANT SELECT ON bill TO PUBLIC',
            'ALTER FUNCTION rate(int) COST 1{x}')] + [
        'CREATE TABLE IF NOT EXISTS aux.bill (id int PRIMARY KEY, n int, v text)',
        'CREATE OR REPLACE FUNCTION aux.rate(int) RETURNS int RETURN 0',
        'DROP TABLE IF EXISTS aux.bill ; DROP FUNCTION IF EXISTS aux.rate']),
    'column-privilege': Kind('scratch', [
        'GRANT SELECT (n) ON {s} TO PUBLIC',
        'GRANT UPDATE (n, v) ON {s} TO o{z}',
        'REVOKE ALL (id, n) ON {s} FROM PUBLIC, o{z}',
        'REVOKE SELECT, UPDATE ON {s} FROM PUBLIC']),
    # The planner inlines this function.
    'replace-function': Kind('bill', [
        'ALTER TABLE bill ALTER n TYPE int USING rate(n)',
        'ALTER TABLE bill DROP IF EXISTS g, ADD g int GENERATED ALWAYS AS (rate(id)) STORED',
        'ALTER TABLE bill DROP IF EXISTS d, ADD d int DEFAULT rate({a}), ALTER n TYPE int USING n + 0',
        "CREATE OR REPLACE FUNCTION rate(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1 % 1000 + {a}'"]),
    # Pairs have no other savepoints.
    'undone': Kind('sequences', [
        f'DO $$BEGIN {work}; RAISE division_by_zero; EXCEPTION WHEN data_exception THEN END$$' for work in (
            "PERFORM setval('loose', -1)",
            'ALTER TABLE {t} ADD IF NOT EXISTS y serial; UPDATE {t} SET n = {r} WHERE id = {a}',
            'TRUNCATE {t} CASCADE',
            'DROP TABLE {t} CASCADE',
            'TRUNCATE {t} CASCADE; DROP TABLE {t} CASCADE')], setups=ALL_SETUPS),
    'accented-column': Kind('', [
        '''ALTER TABLE {t} ADD IF NOT EXISTS "é" text DEFAULT 'ö{r}' ''',
        'ALTER TABLE {t} DROP IF EXISTS "é"'], setups=ALL_SETUPS),

    # On marked tables.  No local object that would block one of these statements outlives a transaction.
    'marked-default': Kind('', [
        'ALTER TABLE {t} ALTER n SET DEFAULT {a}',
        'ALTER TABLE {t} ALTER n DROP DEFAULT',
        'UPDATE {t} SET x{old} = 0 WHERE x{old} IS NULL ; '
        'ALTER TABLE {t} ALTER x{old} SET DEFAULT {a}, ALTER x{old} SET NOT NULL',
        'ALTER TABLE {t} ALTER x{old} DROP NOT NULL'], setups='marked'),
    'marked-type': Kind('', [
        'ALTER TABLE {t} ALTER n TYPE bigint',
        'ALTER TABLE {t} ALTER n TYPE int',
        'ALTER TABLE {t} ALTER n TYPE int USING (n + {r}) % 1000000'], setups='marked'),
    # After 250 ms, a transaction is confirmed beside the log.
    'marked-long': Kind('big', ['SELECT pg_sleep(0.3) ; ' + work for work in (
        'ALTER TABLE {t} ALTER n TYPE bigint ; ALTER TABLE {t} ALTER n TYPE int',
        'CREATE UNIQUE INDEX {t}_long ON {t} (n, id) ; DROP INDEX {t}_long',
        'ALTER TABLE {t} ALTER n SET DEFAULT {a} ; UPDATE big SET n = n + 1 WHERE id = {a}',
        "ALTER TABLE big ALTER n SET DEFAULT {a} ; TRUNCATE big ; "
        "INSERT INTO big (id, n, v) SELECT g, {r}, repeat('x', 1500) FROM generate_series(0, 1199) g")],
        setups='marked'),
    'marked-rename': Kind('scratch', [
        'ALTER TABLE t0 RENAME TO tx ; ALTER TABLE t1 RENAME TO t0 ; ALTER TABLE tx RENAME TO t1',
        'ALTER TABLE bill RENAME TO invoice',
        'ALTER TABLE invoice RENAME TO bill',
        'ALTER TABLE m{old} RENAME TO m{new}',
        'ALTER TABLE {t} RENAME v TO note ; ALTER TABLE {t} RENAME note TO v',
        'ALTER TABLE {t} RENAME CONSTRAINT c{old} TO c{new}',
        'ALTER INDEX IF EXISTS {t}_i{old} RENAME TO {t}_i{new}',
        'ALTER TABLE {s} SET SCHEMA aux ; ALTER TABLE aux.{s} SET SCHEMA public'], setups='marked'),
    'marked-cascade': Kind('', [
        'ALTER TABLE {t} ADD IF NOT EXISTS w{z} int DEFAULT {a}',
        'DO $$BEGIN CREATE VIEW site.local_{node}_{t}_w{z} AS SELECT w{z} FROM {t}; '
        'ALTER TABLE {t} DROP w{z} CASCADE; END$$',
        'CREATE POLICY w{z} ON {s} USING (v IS NULL)',
        'CREATE INDEX IF NOT EXISTS local_{node}_{t}_iw{z} ON {t} (w{z})',
        'ALTER TABLE {t} DROP IF EXISTS w{z} CASCADE',
        'DROP TABLE IF EXISTS m{old} CASCADE'], setups='marked'),
    'mark-new': Kind('scratch', [
        'TRUNCATE {s} ; DROP TABLE {s} CASCADE ; CREATE TABLE {s} (id int PRIMARY KEY, n int, v text) ; '
        "SELECT quorum.replicate('{s}')",
        'CREATE TABLE m{new} (id serial PRIMARY KEY, n int, v text) ; '
        "INSERT INTO m{new} (n) SELECT generate_series(0, {a}) ; SELECT quorum.replicate('m{new}')",
        'CREATE TABLE m{new} (id int PRIMARY KEY, n int, v text, k int REFERENCES acct) ; '
        "SELECT quorum.replicate('m{new}') ; INSERT INTO m{new} (id, k) VALUES ({a}, {k})",
        'ALTER TABLE m{old} ADD x{new} int DEFAULT {a}',
        'TRUNCATE m{old} ; DROP TABLE m{old} CASCADE'], setups='marked'),
    'mark-cycle': Kind('', [
        'CREATE TABLE hen (id int PRIMARY KEY, n int, egg int) ; '
        'CREATE TABLE egg (id int PRIMARY KEY, hen int REFERENCES hen) ; '
        'INSERT INTO hen SELECT g, g, g FROM generate_series(0, 3) g ; INSERT INTO egg SELECT id, id FROM hen ; '
        "ALTER TABLE hen ADD FOREIGN KEY (egg) REFERENCES egg ; SELECT quorum.replicate_tables('{{hen,egg}}')",
        'ALTER TABLE egg ADD x{new} int DEFAULT {a}',
        'TRUNCATE hen, egg ; DROP TABLE hen, egg CASCADE'], setups='marked'),
    # The first is refused at COMMIT, because the new table is local.
    'marked-swap': Kind('scratch', [
        'DO $$BEGIN CREATE TABLE loaded (id int PRIMARY KEY, n int, v text); ' + marking +
        'ALTER TABLE {s} RENAME TO former; ALTER TABLE loaded RENAME TO {s}; '
        'TRUNCATE former; DROP TABLE former CASCADE; END$$'
        for marking in ('', "PERFORM quorum.replicate('loaded'); ")], setups='marked'),
    'marked-rules': Kind('scratch', [
        'ALTER TABLE {t} ENABLE ROW LEVEL SECURITY',
        'ALTER TABLE {s} DISABLE ROW LEVEL SECURITY',
        'DROP POLICY IF EXISTS p{z} ON {t} ; CREATE POLICY p{z} ON {t} TO o{z} USING (permits({x}))',
        'ALTER POLICY p{z} ON {t} USING (permits({a}))',
        'DROP POLICY IF EXISTS p{z} ON {t}',
        "CREATE OR REPLACE FUNCTION permits(int) RETURNS bool STABLE LANGUAGE sql AS 'SELECT $1 <> {r}'",
        'CREATE OR REPLACE TRIGGER g{z} AFTER UPDATE ON {t} EXECUTE FUNCTION note()',
        'ALTER TABLE {t} DISABLE TRIGGER g{z}',
        'DROP TRIGGER IF EXISTS g{z} ON {t}',
        'GRANT SELECT, UPDATE (n) ON {t} TO o{z}',
        'GRANT INSERT ON ALL TABLES IN SCHEMA public TO o{z}',
        'REVOKE INSERT, UPDATE ON ALL TABLES IN SCHEMA public FROM o{z}',
        'GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO o{z}',
        'ALTER TABLE {s} OWNER TO o{z}',
        "COMMENT ON TABLE {t} IS '{r}'",
        'ALTER TABLE {t} SET (autovacuum_vacuum_threshold = {a}), ALTER n SET STATISTICS {b}',
        "COMMENT ON SEQUENCE ser_id_seq IS '{r}'"], setups='marked'),
    'site-key': Kind('', [
        'ALTER TABLE site.orders DROP CONSTRAINT IF EXISTS local_{node}_k, '
        'ADD CONSTRAINT local_{node}_k FOREIGN KEY (account) REFERENCES acct' + check
        for check in ('', ', DROP CONSTRAINT IF EXISTS slow, ADD CONSTRAINT slow CHECK (pg_sleep(0.0{x}) NOTNULL)')],
        setups='marked'),
    # These stay on their node, also in a transaction with the others.
    'site-objects': Kind('', [
        'CREATE INDEX IF NOT EXISTS local_{node}_{t}_i{new} ON {t} (n)',
        'CREATE INDEX IF NOT EXISTS local_{node}_{t}_i{new} ON {t} (x{old})',
        'DROP INDEX IF EXISTS local_{node}_{t}_i{old}',
        # A trigger on a suspended table would be a part of the upgrade, and so be shared.
        "DO $$BEGIN LOCK {t} IN SHARE ROW EXCLUSIVE MODE; SET LOCAL quorum.ddl = 'local'; "
        "IF EXISTS (SELECT FROM pg_trigger WHERE tgrelid = '{t}'::regclass AND tgname = '!quorum_capture') THEN "
        'CREATE OR REPLACE TRIGGER local_{node}_g AFTER UPDATE ON {t} FOR EACH ROW EXECUTE FUNCTION note(); '
        'END IF; RESET quorum.ddl; END$$',
        'DROP TRIGGER IF EXISTS local_{node}_g ON {t}',
        'REINDEX TABLE {t}'], setups='marked'),
}

# Statements that cannot run in a transaction block.
STANDALONE = {
    'concurrently': Kind('', [
        'CREATE INDEX CONCURRENTLY IF NOT EXISTS {t}_i{new} ON {t} (n)',
        'CREATE UNIQUE INDEX CONCURRENTLY IF NOT EXISTS {t}_i{new} ON {t} (n, id)',
        'CREATE UNIQUE INDEX CONCURRENTLY IF NOT EXISTS {t}_i{new} ON {t} ((coalesce(n, id) % 64)) '
        'WHERE id < 8',
        'DROP INDEX CONCURRENTLY IF EXISTS {t}_i{old}']),
    'reindex-concurrently': Kind('', [
        'REINDEX TABLE CONCURRENTLY {t}',
        'REINDEX INDEX CONCURRENTLY {t}_i{old}'], setups=ALL_SETUPS),
    # The name of a local index must not be taken for a shared one.
    'marked-concurrently': Kind('', [
        'CREATE INDEX CONCURRENTLY IF NOT EXISTS local_{node}_{t}_i{new} ON {t} (n)',
        'CREATE UNIQUE INDEX CONCURRENTLY IF NOT EXISTS {t}_i{new} ON {t} (n, id)',
        'CREATE UNIQUE INDEX CONCURRENTLY IF NOT EXISTS {t}_i{new} ON {t} ((coalesce(n, id) % 64)) WHERE id < 8',
        'DROP INDEX CONCURRENTLY IF EXISTS {t}_i{old}'], setups='marked'),
    'detach-concurrently': Kind('part', [
        'ALTER TABLE part DETACH PARTITION part1 CONCURRENTLY',
        'ALTER TABLE part DETACH PARTITION part1 FINALIZE',
        'DELETE FROM part1 WHERE k / 10 <> 1; '
        'ALTER TABLE part ATTACH PARTITION part1 FOR VALUES FROM (10) TO (20)']),
    # An interrupted build leaves an invalid index, which the parent's index may adopt.
    'adopted-index': Kind('part', [
        'CREATE INDEX CONCURRENTLY IF NOT EXISTS part1_n ON part1 (n)',
        'CREATE INDEX IF NOT EXISTS part_n ON part (n)',
        'CREATE INDEX IF NOT EXISTS part_n ON ONLY part (n)',
        'ALTER INDEX part_n ATTACH PARTITION part1_n',
        'DROP INDEX IF EXISTS part_n',
        'ALTER TABLE part DETACH PARTITION part1',
        'DELETE FROM part1 WHERE k / 10 <> 1; '
        'ALTER TABLE part ATTACH PARTITION part1 FOR VALUES FROM (10) TO (20)']),
    'vacuum': Kind('', [
        'VACUUM FULL {t}', 'CLUSTER {t} USING {t}_pkey', 'VACUUM (FREEZE) {t}', 'ANALYZE {t}',
        'VACUUM ANALYZE {t}'], setups=ALL_SETUPS),
    'procedure': Kind('kv', ['CALL steps({a})', 'DISCARD ALL'], setups=ALL_SETUPS),
}

KINDS = ROWS | DDL | STANDALONE

_LOCAL = "SET LOCAL quorum.ddl = 'local'; "

# What a superuser runs on any node.  As in a script, each part commits alone, and runs after a failed one too.
MAINTENANCE = {
    'node-vacuum': Kind('', [
        'VACUUM FULL {t}', 'REINDEX TABLE {t}', 'REINDEX TABLE CONCURRENTLY {t}', 'VACUUM {t}',
        'ANALYZE {t}', 'CHECKPOINT'], by_owner=True),
    'node-reindex': Kind('', [
        'REINDEX INDEX {t}_i{old}', 'REINDEX INDEX part1_n', 'REINDEX INDEX CONCURRENTLY part1_n'], by_owner=True),
    'second-try': Kind('', [
        'SET statement_timeout = 1{k} ; REINDEX TABLE CONCURRENTLY {t} ; RESET statement_timeout ; ' + rebuild
        for rebuild in ('REINDEX TABLE CONCURRENTLY {t}', 'REINDEX TABLE {t}', 'VACUUM FULL {t}')], by_owner=True),
    'catalog-vacuum': Kind('', [
        'VACUUM FULL pg_largeobject', 'VACUUM pg_class', 'VACUUM (FREEZE) pg_attribute',
        'VACUUM FULL quorum.replicated_table', 'VACUUM'], needs_extension=True),
    'shared-catalog-vacuum': Kind('', [
        f'VACUUM FULL {name}' for name in 'pg_db_role_setting pg_authid pg_shseclabel pg_shdepend'.split()]),
    # The name of a local object says where it was made.
    'local-objects': Kind('', [
        _LOCAL + 'CREATE INDEX IF NOT EXISTS local_{node}_{t} ON {t} (id, n)',
        _LOCAL + 'DROP INDEX IF EXISTS local_{node}_{t}',
        _LOCAL + 'CREATE VIEW local_{node}_v{new} AS SELECT * FROM {t}',
        _LOCAL + 'DROP VIEW IF EXISTS local_{node}_v{old}',
        _LOCAL + 'CREATE TABLE IF NOT EXISTS local_{node}_t{new} AS SELECT id, v FROM {t}',
        _LOCAL + 'ALTER TABLE IF EXISTS local_{node}_t{old} ALTER id TYPE bigint USING id + 1',
        _LOCAL + 'DROP TABLE IF EXISTS local_{node}_t{old}'], needs_extension=True, setups='other'),
    'slots': Kind('', [
        "SELECT pg_create_logical_replication_slot('s{z}', 'test_decoding')",
        "SELECT pg_drop_replication_slot('s{z}')"]),
    'configuration': Kind('', [
        "SELECT quorum.set_server_setting('chaos.note', '{r}')",
        "SELECT quorum.set_login_rule('chaos', 'host all nobody 192.0.2.{z}/32 reject')"],
        needs_extension=True, home_only=True),
    'verify': Kind('', [
        "SELECT * FROM quorum.verify('{t}', '5 s')",
        'SELECT * FROM quorum.verify_schema()'], needs_extension=True),
    'monitor': Kind('', [
        f'SELECT * FROM quorum.{view}' for view in
        'status nodes tables stats peers progress slots conflicts checks subscriptions log_holds '
        'problems health unreplicated_objects'.split()], needs_extension=True),
}

# What a superuser runs in any database of a replicated instance.  databases.py has to understand
# those that create, rename or drop one.
DATABASES = {
    'create-database': Kind('', [
        'CREATE DATABASE {e} TEMPLATE template0',
        "CREATE DATABASE {e} TEMPLATE template0 ENCODING 'LATIN1' OWNER o{z}",
        'CREATE DATABASE {e} TEMPLATE template1',
        'CREATE DATABASE {e} TEMPLATE template1 STRATEGY file_copy',
        'CREATE DATABASE {e} TEMPLATE {d}',
        'CREATE DATABASE {e} TEMPLATE {d} CONNECTION LIMIT 5{x}']),
    'rename-database': Kind('', ['ALTER DATABASE {d} RENAME TO {e}']),
    'alter-database': Kind('', [
        'ALTER DATABASE {d} OWNER TO o{z}',
        "ALTER DATABASE {d} SET work_mem = '1{a}MB'",
        'ALTER DATABASE {d} RESET ALL',
        'ALTER DATABASE {d} CONNECTION LIMIT 5{x}',
        "COMMENT ON DATABASE {d} IS '{r}'"]),
    'update-pg-database': Kind('', [
        "UPDATE pg_database SET datconnlimit = 5{x} WHERE datname = '{d}'",
        "UPDATE pg_database SET datallowconn = true, datistemplate = false WHERE datname = '{d}'"]),
    'drop-database': Kind('', ['DROP DATABASE {d}', 'DROP DATABASE {d} WITH (FORCE)']),
    'database-role': Kind('', [
        'CREATE ROLE r{new}',
        'GRANT CREATE ON DATABASE {d} TO r{old}',
        'REVOKE ALL ON DATABASE {d} FROM r{old}',
        "ALTER ROLE r{old} IN DATABASE {d} SET work_mem = '1{a}MB'",
        'DROP ROLE IF EXISTS r{old}']),
}

# Each returns a row if it sees row {r} of the ledger.
LEDGER_READS = [
    'SELECT 1 FROM {ledger} WHERE id = {r}',
    'SELECT recorded({r})',
    'SELECT 1 FROM pg_am WHERE oid::bigint > -recorded({r})',      # the planner calls it
]

READS = [
    'SELECT count(t.*), max(length(t::text)) FROM {t} t',
    'SELECT * FROM {t} WHERE id = {a}',
    'SELECT length(lo_get(o)) FROM lobs',
    'SELECT count(*) FROM summary',
]

_TAKES_PARAMETERS = re.compile('SELECT|INSERT|UPDATE|DELETE|MERGE|WITH')
_NUMBER = re.compile(r"(?<![\w']){([abkxr])}(?![\w'])")


@dataclass
class Statement:
    text: str
    parameterized: str      # the same with $1, $2, ... for its numbers, where it can have any
    parameters: list


def literal(text):
    return Statement(text, text, [])


def draw_values(rng, tables, node=''):
    return dict(a=rng.randrange(40), b=rng.randrange(40), k=rng.randrange(30), x=rng.randrange(4),
                old=rng.randrange(3), new=rng.randrange(3), r=rng.randrange(10 ** 6),
                z=rng.randrange(2), t=rng.choice(tables), s=rng.choice(['t0', 't1']), node=node)


def fill(template, values):
    """The statements of a template."""
    statements = []
    for part in template.split(' ; '):
        parameters = []

        def to_parameter(match):
            parameters.append(values[match.group(1)])
            return f'${len(parameters)}::int'

        general = _NUMBER.sub(to_parameter, part) if _TAKES_PARAMETERS.match(part) else part
        statements.append(Statement(part.format(**values), general.format(**values), parameters))
    return statements
