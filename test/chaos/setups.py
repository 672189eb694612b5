"""The two set-ups that users run: the whole server, and marked tables on independent servers."""
import schema
from cluster import Cluster, identifier
from key_operator import KeyOperator

# Each server has these before it joins.
_SITE = """
    CREATE SCHEMA site;
    CREATE TABLE site.inventory (object text PRIMARY KEY);
    CREATE TABLE site.written (id bigint PRIMARY KEY);
    CREATE TABLE site.orders (id serial PRIMARY KEY, account int);
    INSERT INTO site.orders (account) SELECT generate_series(0, 9);
    CREATE TABLE member (id int PRIMARY KEY, person int DEFAULT 0);
    INSERT INTO member SELECT generate_series(0, 39);
    CREATE TABLE site.post (member int, person int DEFAULT 0);
    CREATE TABLE site.dues (LIKE site.post);
    INSERT INTO site.post SELECT generate_series(30, 39);
    CREATE FUNCTION site.check_owners() RETURNS void LANGUAGE plpgsql AS $$BEGIN
        IF EXISTS (SELECT FROM (TABLE site.post UNION ALL TABLE site.dues) own JOIN member ON id = own.member
                   WHERE own.person <> member.person) THEN
            RAISE 'a local row has passed to another owner';
        END IF; END$$;
    CREATE FUNCTION site.note_written() RETURNS trigger LANGUAGE plpgsql AS
        $$BEGIN INSERT INTO site.written VALUES (NEW.id) ON CONFLICT DO NOTHING; RETURN NULL; END$$;
    ALTER TABLE numbers ADD tag uuid PRIMARY KEY DEFAULT gen_random_uuid();
"""

# A view in the schema site has the name of its table.  No statement changes the columns that these use.
VIEWS = {'ledger': 'id', 'acct': 'id, balance', 'kv': 'id, v', 'child': 'id, parent', 'big': 'id, v', 'bill': 'id, v'}

_OWN_TRIGGER = """SET LOCAL quorum.ddl = 'local';
    CREATE OR REPLACE TRIGGER kept_{node} AFTER INSERT ON ledger FOR EACH ROW EXECUTE FUNCTION site.note_written();
    RESET quorum.ddl"""

# The objects that depend on marked tables.  The policy is shared, and the others are each server's own.
# Each step can be repeated, and locks one marked table: apply would always abort a transaction that locks them all.
_DEPENDENTS = [
    """ALTER TABLE site.orders DROP CONSTRAINT IF EXISTS kept_{node},
       ADD CONSTRAINT kept_{node} FOREIGN KEY (account) REFERENCES acct""",
    """DO $$BEGIN
           ALTER TABLE site.post ADD CONSTRAINT kept_{node}_post
               FOREIGN KEY (member) REFERENCES member ON DELETE CASCADE ON UPDATE CASCADE;
           ALTER TABLE site.dues ADD CONSTRAINT kept_{node}_dues FOREIGN KEY (member) REFERENCES member;
       EXCEPTION WHEN duplicate_object THEN END$$""",
    _OWN_TRIGGER,
    'CREATE INDEX IF NOT EXISTS kept_{node}_kv ON kv (v, id)',
    'CREATE INDEX IF NOT EXISTS kept_{node}_wide ON wide (n)',
    """ALTER TABLE kv ENABLE ROW LEVEL SECURITY;
       CREATE OR REPLACE FUNCTION permits(int) RETURNS bool STABLE LANGUAGE sql AS 'SELECT true';
       DROP POLICY IF EXISTS kept_rows ON kv;
       CREATE POLICY kept_rows ON kv USING (v IS DISTINCT FROM 'hidden' AND permits(0));
       GRANT REFERENCES ON kv TO o0""",
    """DO $$BEGIN
           EXECUTE format('CREATE OR REPLACE VIEW site.bill AS SELECT id, v FROM %s',
                          coalesce(to_regclass('bill'), to_regclass('invoice')));
       END$$""",
    *(f'CREATE OR REPLACE VIEW site.{table} AS SELECT {columns} FROM {table}'
      for table, columns in VIEWS.items() if table != 'bill')]

# Describes the objects that a server must keep.  site.inventory has the lines from when they were created.
KEPT_OBJECTS = """
    SELECT 'view ' || relname FROM pg_class WHERE relnamespace = 'site'::regnamespace AND relkind = 'v' UNION ALL
    SELECT concat_ws(' ', 'key', conname, confrelid::regclass, convalidated) FROM pg_constraint
    WHERE conname ~ '^kept_' UNION ALL
    SELECT concat_ws(' ', 'trigger', tgname, tgrelid::regclass, tgenabled) FROM pg_trigger
    WHERE tgname ~ '^kept_' UNION ALL
    SELECT concat_ws(' ', 'index', indexrelid::regclass, indrelid::regclass, indisvalid) FROM pg_index
    WHERE indexrelid::regclass::text ~ '^kept_n._[a-z]+$' UNION ALL
    SELECT concat_ws(' ', 'policy', polname, pg_get_expr(polqual, polrelid)) FROM pg_policy
    WHERE polname ~ '^kept_' UNION ALL
    SELECT concat_ws(' ', 'security', relrowsecurity, has_table_privilege('o0', oid, 'REFERENCES')) FROM pg_class
    WHERE oid = 'public.kv'::regclass"""


class WholeServer(Cluster):
    """Built by the README's three commands, from a server that has the application's data."""

    def create(self):
        first, *others = self.nodes
        for node in self.nodes:
            node.initdb()
        first.start(recording=False)
        self.create_application(first)
        first.sql('GRANT pg_checkpoint TO app')
        self._must(first.quorumctl('init', '-d', 'postgres', '--peers', ','.join(node.address() for node in others),
                                   '--restart', '--all-databases'))
        first.sql('GRANT quorum_client TO app')
        for node in others:
            self._must(self.join_clone(node, first, '--replace-data'))
        for node in reversed(self.nodes):
            node.restart_recording()

    @staticmethod
    def _must(error):
        if error:
            raise RuntimeError(f'quorumctl has failed with {error}')

    def join_clone(self, node, via, *options):
        """Returns None if the node is a voter or waits for a third one, or else the error."""
        error = node.quorumctl('join', '--via', via.peer_conninfo(), *options)
        # This code says that the node has joined, while a fault has hit another.  The oracles judge the rest.
        return None if error and error.startswith('exit code 6:') else error


class MarkedTables(Cluster):
    """Three servers with their own data, which share the tables of schema.MARKED."""
    join_options = ', overwrite => true'    # a client may have given a new server its copy of a table

    def __init__(self, layout, directory, journal):
        super().__init__(layout, directory, journal)
        self.marked = set(schema.MARKED)    # and those that the clients have marked
        self.replaced = set()               # the nodes that have lost their own rows
        self.key_operator = KeyOperator(self)

    def create(self):
        first, *others = self.nodes
        with_copies = self.nodes if self.layout.equal_copies else [first]
        for node in self.nodes:
            self._install(node, node in with_copies)
        first.sql(f"SELECT quorum.create_cluster('n1', '{first.peer_conninfo()}', 'any')")
        for node in others:
            node.sql(self._join_statement(node, first))
        if self.layout.equal_copies:
            for node in self.nodes:
                self._add_dependents(node)
            # Marking would share the first server's trigger, and makes the others' their own.
            first.sql('DROP TRIGGER kept_n1 ON ledger', user=self.owner)
            first.sql(f"SELECT quorum.replicate_tables('{{{','.join(schema.MARKED)}}}')", user=self.owner)
            first.sql(_OWN_TRIGGER.format(node='n1'), user=self.owner)
        else:
            for table in schema.MARKED:
                first.sql(f"SELECT quorum.replicate('{table}')", user=self.owner)
            (index,), = first.sql('SELECT chosen_index FROM quorum.status')
            for node in self.nodes:
                node.sql(f'SELECT quorum.wait_for({index})')
                self._add_dependents(node)

    def _install(self, node, has_copies):
        super().install(node)
        self.create_application(node, _SITE + f"DROP TABLE {', '.join(schema.MARKED)};" * (not has_copies))
        # The owner is no member of quorum_admin, because those are exempt from some guards.
        node.sql(f'GRANT quorum_client, pg_checkpoint TO {identifier(self.owner)};'
                 'GRANT EXECUTE ON FUNCTION quorum.replicate, quorum.replicate_tables TO app;'
                 'CREATE ROLE bystander LOGIN; CREATE SCHEMA AUTHORIZATION bystander')

    def install(self, node):
        self.replaced.add(node)
        self._install(node, has_copies=False)

    def _dependents_steps(self, node):
        return [*(step.format(node=node.name) for step in _DEPENDENTS),
                f'INSERT INTO site.inventory {KEPT_OBJECTS} ON CONFLICT DO NOTHING']

    def _add_dependents(self, node):
        node.sql(';'.join(self._dependents_steps(node)), user=self.owner)

    def finish_join(self, node):
        return (node.attempt("SELECT FROM site.inventory WHERE object = 'view ledger'")
                or all(any(node.attempt(step, user=self.owner) is not None for _ in range(5))
                       for step in self._dependents_steps(node)))


CLUSTERS = {'server': WholeServer, 'marked': MarkedTables, 'other': Cluster}
