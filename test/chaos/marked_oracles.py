"""What must hold for marked tables: the shared parts are equal, and each server has kept what is its own."""
import collections

from oracles import Oracles, differences
from servers import PATIENCE, wait_for
from setups import KEPT_OBJECTS

_MARKED = """
    SELECT c.* FROM quorum.replicated_table JOIN pg_class c ON c.oid = relation
    WHERE relnamespace <> 'quorum'::regnamespace"""

# Each query returns lines of text.  A failed REINDEX CONCURRENTLY leaves its invalid index on the node that ran it.
_SHARED_DEFINITIONS = {
    'marked tables': f'SELECT oid::regclass::text FROM ({_MARKED}) c',
    'columns': f"""
        SELECT concat_ws(' ', attrelid::regclass, rank() OVER (PARTITION BY attrelid ORDER BY attnum), attname,
                         format_type(atttypid, atttypmod), attnotnull, attidentity, attgenerated,
                         pg_get_expr(adbin, adrelid))
        FROM pg_attribute JOIN ({_MARKED}) c ON c.oid = attrelid
             LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
        WHERE attnum > 0 AND NOT attisdropped""",
    'constraints': f"""
        SELECT concat_ws(' ', conrelid::regclass, conname, pg_get_constraintdef(pg_constraint.oid))
        FROM pg_constraint JOIN ({_MARKED}) c ON c.oid = conrelid""",
    'unique indexes': f"""
        SELECT concat_ws(' ', pg_get_indexdef(indexrelid), indisvalid)
        FROM pg_index JOIN ({_MARKED}) c ON c.oid = indrelid
        WHERE indisunique AND (indisvalid OR indexrelid::regclass::text !~ '_cc(new|old)')""",
    'rules': f"""
        SELECT concat_ws(' ', oid::regclass, relowner::regrole, relrowsecurity, relforcerowsecurity,
                         ARRAY(SELECT unnest(reloptions) ORDER BY 1), obj_description(oid, 'pg_class'),
                         ARRAY(SELECT unnest(coalesce(relacl, acldefault(translate(relkind::text, 'S', 's')::"char",
                                                                         relowner)))::text ORDER BY 1))
        FROM pg_class
        WHERE oid IN (SELECT oid FROM ({_MARKED}) c)
           OR relkind = 'S' AND oid IN (SELECT objid FROM pg_depend JOIN ({_MARKED}) c ON c.oid = refobjid)""",
    'rules of columns': f"""
        SELECT concat_ws(' ', attrelid::regclass, attname, attstattarget, ARRAY(SELECT unnest(attacl)::text ORDER BY 1))
        FROM pg_attribute JOIN ({_MARKED}) c ON c.oid = attrelid WHERE attnum > 0 AND NOT attisdropped""",
    'policies': 'SELECT p::text FROM pg_policies p',
    'triggers': f"""
        SELECT pg_get_triggerdef(t.oid) || tgenabled::text FROM pg_trigger t JOIN ({_MARKED}) c ON c.oid = tgrelid
        WHERE NOT tgisinternal AND tgname !~ '^(local|kept)_n'""",
    'functions of rules': "SELECT prosrc FROM pg_proc WHERE proname = 'permits'",
}

# The statements create these only in the transaction that marks them.
_UNMARKED = f"""
    SELECT oid::regclass::text FROM pg_class
    WHERE relkind = 'r' AND relname ~ '^([mt][0-9]|hen|egg)$' AND oid NOT IN (SELECT oid FROM ({_MARKED}) c)"""

# The views of the schema site that show a table in full: their names, their columns, and the table.
_VIEWS = """
    SELECT relname, (SELECT string_agg(attname, ', ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid),
           coalesce(to_regclass('public.' || relname), to_regclass('public.invoice'))::text
    FROM pg_class c WHERE relnamespace = 'site'::regnamespace AND relkind = 'v' AND relname !~ '^local_'"""

# The names of local objects; for an index, with its table.
_LOCAL_OBJECTS = """
    SELECT * FROM (SELECT relname, indrelid::regclass::text FROM pg_class LEFT JOIN pg_index ON indexrelid = oid
                   UNION ALL SELECT tgname, NULL FROM pg_trigger
                   UNION ALL SELECT conname, NULL FROM pg_constraint) objects
    WHERE relname ~ '^(local|kept)_n'"""

# A resync saves the rows of a copy that differs, and reports that until they are dropped.  So does a late
# node with the table that its upgrade has written.  Nothing else may be there.
_SAVED_COPIES = """
    SELECT nspname FROM pg_namespace n JOIN pg_class ON relnamespace = n.oid
    WHERE nspname ^@ 'set_aside_' GROUP BY 1 HAVING bool_and(relname ~ '^(copy|ballast)')"""


def read_shared_state(node):
    with node.connect(options=f'-c statement_timeout={PATIENCE}s') as connection:
        connection.execute('SELECT FROM ledger LIMIT 0')    # waits until the node is current
        state = {name: [line for line, in connection.execute(query)] for name, query in _SHARED_DEFINITIONS.items()}
        for table in state['marked tables']:
            state[f'rows of {table}'] = [line for line, in connection.execute(
                f'SELECT left(line, 60) || md5(line) FROM (SELECT t::text AS line FROM {table} t OFFSET 0) lines')]
    return state


class MarkedOracles(Oracles):
    def check_nodes_are_equal(self):
        states, found = {}, {}

        def are_equal():
            states.update({node.name: read_shared_state(node) for node in self.cluster.nodes})
            found.clear()
            found.update(differences(states))
            if not found:
                rows = self.cluster.nodes[0].sql('SELECT * FROM quorum.verify_schema() WHERE object IS NOT NULL')
                found.update({'verify_schema()': rows[:5]} if rows else {})
            return not found

        # Replicas may still be building indexes.
        if not wait_for(are_equal, 30):
            self.journal.report('differ', ', '.join(sorted(found)), found, fatal=True)
        for node in self.cluster.nodes:
            marked = {'bill' if table == 'invoice' else table for table in states[node.name]['marked tables']}
            if tables := self.cluster.marked - marked | {table for table, in node.sql(_UNMARKED)}:
                self.journal.report('ledger', 'a table was marked, but is not replicated', (node.name, tables),
                                    fatal=True)

    def check_no_problems(self):
        for node in self.cluster.nodes:
            for name, in node.sql(_SAVED_COPIES):
                node.sql(f'DROP SCHEMA {name} CASCADE')
        super().check_no_problems()

    def check_local_objects(self):
        for node in self.cluster.nodes:
            self._check_objects_are_kept(node)
            self._check_foreign_key_has_acted(node)
            self._check_views_are_current(node)
            self._check_nothing_has_spread(node)
        self._check_only_absent_keys_fail()
        self._check_local_rows()

    def _check_objects_are_kept(self, node):
        for line, in node.sql(f'TABLE site.inventory EXCEPT ({KEPT_OBJECTS})'):
            self.journal.report('local', f'a local object is gone or has changed: {line}', node.name)
        if rows := node.sql('SELECT account FROM site.orders EXCEPT SELECT id FROM acct'):
            self.journal.report('local', 'a local row refers to no account', (node.name, rows))

    def _check_foreign_key_has_acted(self, node):
        own = '(TABLE site.post UNION ALL TABLE site.dues) own'
        is_orphan = 'member NOT IN (SELECT id FROM member)'
        reported = f"SELECT FROM quorum.problems WHERE node_name = '{node.name}' AND problem = 'orphaned_rows'"

        if rows := node.sql(f'SELECT * FROM {own} JOIN member ON id = own.member WHERE own.person <> member.person'):
            self.journal.report('local', 'a local row has passed to another owner', (node.name, rows[:5]))
        if not wait_for(lambda: not node.sql(f'SELECT FROM {own} WHERE {is_orphan}') or node.sql(reported)):
            self.journal.report('local', 'orphans are not reported', node.name)
        for table in 'site.post', 'site.dues':
            orphans = node.sql(f'DELETE FROM {table} WHERE {is_orphan} RETURNING member')
            self.journal.counts['reported orphans'] += len(orphans)
            if orphans and not self.outages.any_absence(node):
                self.journal.report('local', 'a node that was never absent has orphans', (node.name, table, orphans))
        if rows := node.sql('SELECT generate_series(30, 39) EXCEPT SELECT member FROM site.post'):
            self.journal.report('local', 'a local row is gone, but not the row that it refers to', (node.name, rows))

    def _check_only_absent_keys_fail(self):
        self.logs.scan()
        while self.logs.failed_keys:
            at, node, message = self.logs.failed_keys.pop()
            self.journal.counts['failed key actions'] += 1
            if not self.outages.explain_absence(node, at):
                self.journal.report('local', 'a key has failed on a node that was not absent', f'{node.name} {message}')

    def _check_views_are_current(self, node):
        with node.connect(options=f'-c statement_timeout={PATIENCE}s') as connection:
            for view, columns, table in connection.execute(_VIEWS).fetchall():
                shown, current = f'TABLE site.{view}', f'SELECT {columns} FROM {table}'
                if rows := connection.execute(f'({shown} EXCEPT ALL {current}) UNION ALL ({current} EXCEPT ALL {shown})'
                                              ' LIMIT 5').fetchall():
                    self.journal.report('local', f'the view {view} does not show current rows', (node.name, rows))

    def _check_nothing_has_spread(self, node):
        """A node that receives a whole table gets the plain indexes of its donor with it."""
        for name, table in node.sql(_LOCAL_OBJECTS):
            was_received = table and (node in self.cluster.replaced or table in ('t0', 't1'))
            if name.split('_')[1] != node.name and not was_received:
                self.journal.report('local', 'a local object has reached another node', (node.name, name, table))

    def _check_local_rows(self):
        """A trigger notes each row of the ledger in a local table, on the node that has written it."""
        written = collections.Counter(row for node in self.cluster.nodes for row, in node.sql('TABLE site.written'))
        committed = {row for row, in self.cluster.nodes[0].sql('SELECT id FROM ledger')}
        needed = {row for row in committed if self.ledger.origins[row] not in self.cluster.replaced}
        for what, rows in (('a local trigger has fired on two nodes', {row for row in written if written[row] > 1}),
                           ('a local row has committed without the shared one', set(written) - committed),
                           ('a shared row has committed without the local one', needed - set(written))):
            if rows:
                self.journal.report('local', what, sorted(rows)[:20])
