"""Logical replication out of the cluster and into it, each with its oracle."""
import contextlib
import random
import select
import struct
import threading
import time

import psycopg
from psycopg import pq

from network import Host
from servers import Server, wait_for


class Consumer(threading.Thread):
    """Reads a cluster slot, from one node after the other, and collects the rows of the ledger."""

    def __init__(self, cluster):
        super().__init__(name='consumer', daemon=True)
        self.cluster, self.journal, self.rng = cluster, cluster.journal, random.Random(cluster.journal.seed)
        self.rows, self.position, self.is_wanted = set(), 0, True
        with cluster.wait_for_leader().connect(replication='database') as connection:
            connection.execute('CREATE_REPLICATION_SLOT feed LOGICAL test_decoding')
        self.start()

    def run(self):
        while self.is_wanted:
            try:
                node = self.rng.choice(self.cluster.data_nodes)
                with contextlib.closing(node.connect(replication='database')) as connection:
                    self.read(connection.pgconn, time.monotonic() + self.rng.uniform(3, 20))
            except psycopg.Error as error:
                self.journal.trace(f'! {error}')
                time.sleep(0.3)

    def read(self, libpq, deadline):
        started = libpq.exec_(b'START_REPLICATION SLOT feed LOGICAL %X/%X' % divmod(self.position, 2 ** 32))
        if started.status != pq.ExecStatus.COPY_BOTH:
            raise psycopg.OperationalError(started.error_message.decode())
        rows = set()
        while self.is_wanted and time.monotonic() < deadline:
            length, data = libpq.get_copy_data(1)
            message = bytes(data)
            if length < 0:
                raise psycopg.OperationalError('the stream has ended')
            if length == 0:
                select.select([libpq.socket], [], [], 0.5)
                libpq.consume_input()
            elif message[:1] == b'k':
                self.confirm(libpq)
            elif message[25:].startswith(b'table public.ledger: INSERT'):
                rows.add(int(message.rsplit(b':', 1)[1]))
            elif message[25:].startswith(b'COMMIT'):
                if self.rows & rows:
                    self.journal.report('stream', 'a commit came again after its position', rows)
                self.rows, rows = self.rows | rows, set()
                self.position, = struct.unpack_from('!Q', message, 1)
                self.confirm(libpq)

    def confirm(self, libpq):
        libpq.put_copy_data(struct.pack('!cQQQQ?', b'r', self.position, self.position, self.position, 0, False))
        libpq.flush()

    def judge(self, node):
        committed = {row for row, in node.sql('SELECT id FROM ledger')}
        wait_for(lambda: committed <= self.rows)
        for what, rows in ('lacks commits', committed - self.rows), ('has rows of no commit', self.rows - committed):
            if rows:
                self.journal.report('stream', f'the change stream {what}', (len(rows), sorted(rows)[:20]), fatal=True)

    def close(self):
        self.is_wanted = False


class Publisher(threading.Thread):
    """A plain server that writes to the table inbox, to which the cluster subscribes."""

    def __init__(self, cluster):
        super().__init__(name='publisher', daemon=True)
        self.journal, self.rng = cluster.journal, random.Random(cluster.journal.seed)
        self.is_wanted, self.writing = True, threading.Lock()
        self.server = Server('publisher', cluster.directory, Host(), cluster.journal,
                             'wal_level = logical\nwal_sender_timeout = 10s')
        self.server.initdb()
        self.server.start()
        try:
            self.server.sql('CREATE TABLE inbox (id bigserial PRIMARY KEY, n int, v text);'
                            'INSERT INTO inbox (n) SELECT generate_series(1, 100);'
                            'CREATE PUBLICATION inbox FOR TABLE inbox')
            leader = cluster.wait_for_leader()
            leader.sql(f"CREATE SUBSCRIPTION inbox CONNECTION '{self.server.conninfo()}' PUBLICATION inbox")
        except BaseException:
            self.server.kill()
            raise
        self.start()

    def run(self):
        # A repeated or skipped transaction would show as a duplicate key or a wrong n.
        with self.server.connect() as connection:
            while True:
                with self.writing:
                    if not self.is_wanted:
                        return
                    count = self.rng.choice([1, 1, 1, 2, 50])
                    connection.execute(f'INSERT INTO inbox (n) SELECT generate_series(1, {count});'
                                       f'UPDATE inbox SET n = n + 1 WHERE id = {self.rng.randrange(100)}')
                    if count == 2:      # a burst, which the subscription commits in groups
                        connection.execute('DO $$ BEGIN FOR i IN 1..30 LOOP'
                                           ' INSERT INTO inbox (n) VALUES (i); COMMIT; END LOOP; END $$')
                time.sleep(self.rng.random() * 0.2)

    def wait_until_received(self, node):
        """The caller holds self.writing."""
        query = 'SELECT count(*), sum(id * n) FROM inbox'
        sent = self.server.sql(query)
        if not wait_for(lambda: node.attempt(query) == sent):
            self.journal.report('stream', "the subscription does not have the publisher's rows",
                                (sent, node.attempt(query), node.attempt('TABLE quorum.subscriptions')), fatal=True)

    def close(self):
        with self.writing:
            self.is_wanted = False
        self.server.kill()
