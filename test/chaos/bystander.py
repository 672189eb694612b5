"""A client that shares nothing with the others, and so must not notice them (P21).

Each of its errors is a finding, unless outages.py or overload.py explains it.  Lost rows have no excuse.
"""
import collections
import contextlib
import random
import signal
import threading
import time

from servers import send_signal, wait_for
from sessions import Failure, Session, first_line
from workload import Client, Ledger

_TABLES = """
    CREATE TABLE bystander.{name} (id bigint PRIMARY KEY, source regclass);
    CREATE TABLE bystander.{name}_count (id int PRIMARY KEY, n int);
    INSERT INTO bystander.{name}_count VALUES (1, 0);"""

# PostgreSQL does not say beforehand which tables such code will use, but it needs no quorum either.
_LOCAL_CODE = """
    CREATE FUNCTION bystander.keep() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RETURN NEW; END$$;
    CREATE TRIGGER keep BEFORE INSERT ON bystander.site_receipt FOR EACH ROW EXECUTE FUNCTION bystander.keep();
    CREATE FUNCTION bystander.has(bigint) RETURNS boolean LANGUAGE plpgsql AS
        $$BEGIN RETURN EXISTS (SELECT FROM bystander.site_receipt WHERE id = $1); END$$;"""

# The node is None if no server has accepted the connection.
Attempt = collections.namedtuple('Attempt', 'node began ended failure')


def _read_in_report(session, query):
    session.sql('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM pg_am')
    rows = session.sql(query)
    session.sql('COMMIT')
    return rows


def _read_in_built_in_function(session, query):
    return session.sql(f"SELECT FROM ts_stat('SELECT id::text::tsvector FROM ({query}) AS q')")


class Receipts(Ledger):
    """The bystander's tables, and what it was told about their rows."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster, self.name = cluster, 'receipt'
        self.database = 'bystander' if cluster.layout.instance else cluster.database

    def create(self):
        leader = self.cluster.wait_for_leader()
        is_marked = self.cluster.layout.setup == 'marked'
        if not is_marked:       # there, each server has the role and its schema from the start
            leader.sql('CREATE ROLE bystander LOGIN')
        if self.cluster.layout.instance:
            leader.sql('CREATE DATABASE bystander OWNER bystander')
        leader.sql('CREATE SCHEMA AUTHORIZATION bystander;' * (not is_marked) + 'SET ROLE bystander;'
                   + _TABLES.format(name=self.name), dbname=self.database)
        for table in [self.name, f'{self.name}_count'] * is_marked:
            leader.sql(f"SELECT quorum.replicate('bystander.{table}')")
        for node in self.cluster.data_nodes:
            wait_for(lambda: node.attempt(f'TABLE bystander.{self.name}_count', dbname=self.database))

    def check(self):
        for node in self.cluster.data_nodes if self.outcomes else []:
            self.check_node(node)

    def check_node(self, node):
        (rows, count), = node.sql(f'SELECT ARRAY(SELECT id FROM bystander.{self.name}), n '
                                  f'FROM bystander.{self.name}_count', dbname=self.database)
        present = set(rows)
        wrong = {row: outcome for row, outcome in self.outcomes.items()
                 if outcome != 'unknown' and (row in present) != (outcome == 'acknowledged')}
        if wrong or count != len(rows):
            self.cluster.journal.report('bystander', f'{self.name} lacks acknowledged work, or has refused work',
                                        (node.name, wrong, count, len(rows)), fatal=True)


class LocalReceipts(Receipts):
    """The same for tables that only one server has, beside marked ones."""
    _EXIST = "SELECT FROM pg_class WHERE relname = 'site_receipt'"

    def __init__(self, cluster, node):
        super().__init__(cluster)
        self.node, self.name = node, 'site_receipt'

    def create_if_missing(self, session):
        if not session.sql(self._EXIST):
            self._forget_if_replaced()
            session.sql(_TABLES.format(name=self.name) + _LOCAL_CODE)

    def _forget_if_replaced(self):
        if self.node in self.cluster.replaced:
            self.outcomes, self.last_acknowledged = {}, None

    def check(self):
        if not self.node.sql(self._EXIST):
            self._forget_if_replaced()
        if self.outcomes:
            self.check_node(self.node)


class Bystander:
    """Writes wherever the host list leads it, and reads the row back on any node."""
    ways_to_read = [Session.sql, _read_in_report, _read_in_built_in_function]

    def __init__(self, episode, seed, receipts):
        self.episode, self.cluster, self.journal = episode, episode.cluster, episode.journal
        self.rng, self.receipts = random.Random(seed), receipts
        self.sessions, self.attempts = {}, []
        self.last_writer = None
        self.well_at = {}       # by session: when it last worked.  A fault since then may have closed it.

    def run(self):
        while self.episode.is_running:
            self.step()
            time.sleep(self.rng.random() * 0.1)
        for session in self.sessions.values():
            session.close()

    def step(self):
        self.attempt('writer', None, self.write)
        if self.receipts.last_acknowledged:
            node = self.rng.choice(self.cluster.data_nodes)
            self.attempt(node, node, self.read)

    def attempt(self, key, node, work):
        began, failure = self.well_at.get(key, time.time()), None
        try:
            if key not in self.sessions:
                self.sessions[key] = self.connect(node) if node else self.connect_to_writer()
            node = self.sessions[key].server
            work(self.sessions[key])
        except Failure as error:
            failure = error
        self.well_at[key] = time.time()
        self.attempts.append(Attempt(node, began, self.well_at[key], failure))
        if failure or self.rng.random() < 0.03:
            del self.well_at[key]
            if key in self.sessions:
                self.sessions.pop(key).close()

    def connect(self, node, **options):
        # The faults that cancel and terminate clients look for another application name.
        return Session(node, self.journal, 'bystander', dbname=self.receipts.database, application_name='bystander',
                       **options)

    def connect_to_writer(self):
        *others, last = self.rng.sample(self.cluster.data_nodes, len(self.cluster.data_nodes))
        for node in others:
            with contextlib.suppress(Failure):
                return self.connect(node, target_session_attrs='read-write')
        return self.connect(last, target_session_attrs='read-write')

    def write(self, session):
        # An UPDATE by key does not wait for the log, so on another node it could lose against our own last commit.
        if self.cluster.writes == 'any' and session.server is not self.last_writer:
            session.sql(f'TABLE bystander.{self.receipts.name}_count')
        self.last_writer = session.server
        receipts, row = self.receipts, self.receipts.begin()
        # Within one database, any rename may fail a transaction that has stored a name.
        stores_name = self.cluster.layout.instance and self.rng.random() < 0.2
        source = f"'bystander.{receipts.name}'" if stores_name else 'NULL'
        session.sql(f'BEGIN; INSERT INTO bystander.{receipts.name} VALUES ({row}, {source})')
        session.sql(f'UPDATE bystander.{receipts.name}_count SET n = n + 1 WHERE id = 1')
        time.sleep(self.rng.random() * 0.3)     # so that a transaction is open for most of the time
        receipts.commit(row, session, lambda: session.sql('COMMIT'))

    def read(self, session):
        row = self.receipts.last_acknowledged
        query = f'SELECT id FROM bystander.{self.receipts.name} WHERE id = {row}'
        way, began = self.rng.choice(self.ways_to_read), time.monotonic()
        try:
            rows = way(session, query)
        except Failure as error:
            # Beside marked tables, what begins like local work stops waiting for apply after a second.
            if not (self.cluster.layout.setup == 'marked' and way is not Session.sql and time.monotonic() - began >= 1
                    and error.sqlstate == '40001' and 'too old for a linearizable read' in str(error)):
                raise
            self.journal.counts['bystander reads that stopped waiting'] += 1
            rows = session.sql('ROLLBACK; ' * session.in_transaction() + query)
        if not rows:
            self.journal.report('bystander', 'an acknowledged commit is not seen', (session.label, row))

    def explain(self, attempt):
        return self.episode.outages.explain(attempt.node, attempt.began, attempt.ended)

    def explain_overload(self, attempt):
        return self.episode.outages.overload.explain(attempt.began, attempt.ended)

    def judge(self):
        """Only after the episode is it known how long each outage lasted, and which node led."""
        counts = self.journal.counts
        for attempt in self.attempts:
            if cause := self.explain(attempt):
                counts['bystander attempts during a fault'] += 1
            elif attempt.failure and (cause := self.explain_overload(attempt)):
                counts['bystander errors from overload'] += 1
            else:
                counts['bystander attempts without excuse'] += 1
            if not attempt.failure:
                continue
            where = (f"{attempt.node.name if attempt.node else 'no writer'} at "
                     f"{time.strftime('%H:%M:%S', time.gmtime(attempt.ended))}: {attempt.failure}")
            if cause:
                self.journal.trace(f'EXCUSED by {cause}: {where}')
            else:
                self.journal.report('bystander', f'{self.receipts.name}: {first_line(attempt.failure)}', where)


class LocalBystander(Bystander):
    """Uses no marked table, so only a fault of its own server may disturb it.  The loss of the quorum may not."""
    ways_to_read = [Session.sql] * 9 + [_read_in_report]

    def step(self):
        self.attempt('writer', self.receipts.node, self.work)

    def work(self, session):
        self.receipts.create_if_missing(session)
        self.write(session)
        self.read(session)
        session.sql(f'DO $$BEGIN ASSERT bystander.has({self.receipts.last_acknowledged}); END$$')

    def explain(self, attempt):
        return self.episode.outages.explain_local(attempt.node, attempt.began, attempt.ended)

    def explain_overload(self, attempt):
        """Local work has no timeouts."""
        return None


class ImpatientWriter(Client):
    """Has its own COMMIT cancelled or its session terminated, as a driver or a pooler does after a timeout."""
    think_time = 0.5
    commit_seconds = 0.01   # how long the last one took

    def step(self):
        session, row = self.session, self.ledger.begin()
        session.sql(f'BEGIN; INSERT INTO ledger VALUES ({row})')
        # These are the signals of pg_cancel_backend() and pg_terminate_backend(), which would come too late.
        number = signal.SIGINT if self.rng.random() < 0.8 else signal.SIGTERM
        timer = threading.Timer(self.rng.random() * self.commit_seconds, send_signal, ([session.pid], number))
        began = time.monotonic()
        timer.start()
        try:
            self.ledger.commit(row, session, lambda: session.sql('COMMIT'))
            self.commit_seconds = time.monotonic() - began
        finally:
            timer.cancel()
