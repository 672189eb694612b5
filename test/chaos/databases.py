"""For the layout `instance`: the client that runs database commands, and the oracles for all databases."""
import contextlib
import re

import schema
from servers import PATIENCE, wait_for
from sessions import Failure, Session
from statements import DATABASES, MAINTENANCE, draw_values, fill
from workload import Client, Ledger

SHORT_LIVED = ['d0', 'd1', 'd2']

_PROPERTIES = """
    SELECT datname, concat_ws(' ', datname, datdba::regrole, encoding, datcollate, datistemplate, datallowconn,
        datconnlimit, shobj_description(oid, 'pg_database'), ARRAY(SELECT unnest(datacl)::text ORDER BY 1),
        ARRAY(SELECT concat(setrole::regrole, setconfig) FROM pg_db_role_setting WHERE setdatabase = d.oid ORDER BY 1))
    FROM pg_database d JOIN quorum.databases ON datid = oid WHERE state = 'replicated'"""

# A server that joins by rows keeps its own template1 under another name.
_UNFINISHED = "SELECT database, state FROM quorum.databases WHERE state <> 'replicated' AND database !~ '^template'"


class DatabaseLedger(Ledger):
    """Also knows which databases must exist, and with which rows."""

    def __init__(self):
        super().__init__()
        # By name: a set of rows, or None if there must be no such database.  A name in doubt is left out.
        self.expected = dict.fromkeys(SHORT_LIVED) | {'postgres': set(), 'template1': set()}

    def rows_of(self, name):
        return set(self.expected.get(name) or ())

    def effect_of(self, text):
        """What the statement changes in self.expected if it succeeds."""
        if match := re.match(r'CREATE DATABASE (\w+) TEMPLATE (\w+)', text):
            return {match[1]: self.rows_of(match[2])}
        if match := re.match(r'ALTER DATABASE (\w+) RENAME TO (\w+)', text):
            return {match[1]: None, match[2]: self.rows_of(match[1])}
        if match := re.match(r'DROP DATABASE (\w+)', text):
            return {match[1]: None}
        return {}


class Administrator(Client):
    """Has a new session for each step, because an open one keeps its database from being copied."""
    think_time = 0.2

    def __init__(self, episode, seed):
        super().__init__(episode, seed)
        self.ledger = episode.oracles.database_ledger

    def connect(self):
        """Each step does that."""

    def step(self):
        # Works around the known fault copy-starts-again, as the manual advises.
        if self.episode.faults_ended.is_set() and self.episode.outages.unfinished_copies():
            return None
        rng, expected = self.rng, self.ledger.expected
        present = [name for name in SHORT_LIVED if expected.get(name, ()) is not None]
        absent = [name for name in SHORT_LIVED if expected.get(name) is None]
        if self.plan.configures and rng.random() < 0.2:
            return self.configure()
        if rng.random() < 0.5:
            return self.insert_row(rng.choice(['postgres', 'template1', *present, *present]))
        values = draw_values(rng, ['']) | dict(d=rng.choice(present or SHORT_LIVED),
                                               e=rng.choice(absent or SHORT_LIVED))
        statement, = fill(rng.choice(DATABASES[rng.choice(self.plan.databases)].statements), values)
        with contextlib.ExitStack() as sessions:
            if rng.random() < 0.15:     # a session in the way, on any node
                sessions.enter_context(contextlib.closing(
                    Session(rng.choice(self.cluster.data_nodes), self.journal, dbname=values['d'])))
            others = [name for name in present if name != values['d']]
            self.run_command(rng.choice(['postgres', self.cluster.database, *others]), statement.text)

    @contextlib.contextmanager
    def on_leader(self, database):
        leader = self.cluster.leader() or self.cluster.nodes[0]
        self.session = Session(leader, self.journal, 'postgres', dbname=database, target_session_attrs='read-write')
        with contextlib.closing(self.session):
            yield self.session

    def run_command(self, database, text):
        effect = self.ledger.effect_of(text)
        with self.on_leader(database) as session:
            try:
                session.sql(text)
            except Failure as failure:
                if failure.leaves_outcome_unknown() or not session.is_open():
                    for name in effect:
                        self.ledger.expected.pop(name, None)
                raise
        for name, rows in effect.items():
            self.note(name, rows, existed=rows is None)
        self.journal.counts['database commands'] += 1

    def configure(self):
        """That works only in quorum.database, to which no other client connects."""
        statement, = fill(self.rng.choice(MAINTENANCE['configuration'].statements), draw_values(self.rng, ['']))
        with self.on_leader('postgres') as session:
            session.sql(statement.text)
        self.journal.counts['configuration changes'] += 1

    def insert_row(self, database):
        row = self.ledger.begin()
        with self.on_leader(database) as session:
            if not session.sql("SELECT FROM pg_class WHERE relname = 'ledger'"):
                session.sql(schema.LEDGER)
            self.ledger.commit(row, session, lambda: session.sql(f'INSERT INTO ledger VALUES ({row})'))
        self.note(database, self.ledger.rows_of(database) | {row}, existed=True)

    def note(self, name, rows, existed):
        """A statement has succeeded, which also shows whether the database existed before."""
        expected = self.ledger.expected
        if name in expected and (expected[name] is not None) != existed:
            self.journal.report('ledger', f"a database {'has appeared' if existed else 'was lost'}", name, fatal=True)
        expected[name] = rows


def read_databases(node):
    """The properties of all replicated databases, and the rows of their ledgers."""
    properties = dict(node.sql(_PROPERTIES))
    state = {'databases': list(properties.values())}
    for name in properties:
        with node.connect(dbname=name, options=f'-c statement_timeout={PATIENCE}s') as connection:
            has_ledger = connection.execute("SELECT FROM pg_class WHERE relname = 'ledger'").fetchall()
            state[f'ledger of {name}'] = [row for row, in connection.execute('TABLE ledger')] if has_ledger else []
            state[f'extensions of {name}'] = connection.execute(
                'SELECT extname, extversion FROM pg_extension').fetchall()
    return state


def check_database_ledger(node, ledger, journal):
    state = read_databases(node)
    refused = {row for row, outcome in ledger.outcomes.items() if outcome not in ('acknowledged', 'unknown')}
    for name, rows in ledger.expected.items():
        found = state.get(f'ledger of {name}')
        if (found is None) != (rows is None):
            journal.report('ledger', f"a database {'has appeared' if rows is None else 'was lost'}",
                           (node.name, name), fatal=True)
        elif found is not None and (wrong := rows - set(found) | refused & set(found)):
            journal.report('ledger', 'a database lacks acknowledged rows, or has refused ones',
                           (node.name, name, {row: ledger.outcomes[row] for row in wrong}), fatal=True)


def check_leftovers(node, journal):
    def leftovers():
        directories = {path.name for path in (node.data / 'base').glob('[0-9]*')}
        unfinished = node.sql(_UNFINISHED)
        databases = {oid for oid, in node.sql('SELECT oid::text FROM pg_database')}
        return unfinished + sorted(directories - databases)

    if not wait_for(lambda: not leftovers()):
        journal.report('leftover', 'a database or its directory stays behind', (node.name, leftovers()))
