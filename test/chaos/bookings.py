"""A client that relies on rising serial numbers and on advisory locks, as it could on one server."""
import threading
import time

from workload import Client

SHOWS = 3


class Sales:
    """What the cashiers of an episode have been told."""

    def __init__(self):
        self.lock = threading.Lock()
        self.highest = {'seats': 0, 'receipts': 0}      # the highest acknowledged id of each table
        self.numbers = set()


class Cashier(Client):
    """Sells the next seat of a show, or writes a receipt, whose number is from a sequence with a MAXVALUE."""

    def step(self):
        self.rng.choice([self.sell_seat, self.write_receipt])()

    def insert(self, table, values, in_transaction):
        """Returns the new row, once it is committed."""
        sales = self.episode.sales
        earlier = sales.highest[table]
        row, = self.session.sql(f'INSERT INTO {table} {values} RETURNING *')
        if in_transaction:
            self.session.sql('COMMIT')
        if int(row[0]) <= earlier:
            self.journal.report('number', f'a later row of {table} got a lower id', (self.session.label, row, earlier))
        with sales.lock:
            sales.highest[table] = max(sales.highest[table], int(row[0]))
        self.journal.counts['sales'] += 1
        return row

    def write_receipt(self):
        sales, in_transaction = self.episode.sales, self.rng.random() < 0.5
        if in_transaction:
            self.session.sql('BEGIN' + self.rng.choice(['', ' ISOLATION LEVEL REPEATABLE READ; SELECT 1']))
        _, number = self.insert('receipts', 'DEFAULT VALUES', in_transaction)
        with sales.lock:
            if number in sales.numbers:
                self.journal.report('number', 'the number of a receipt came twice', (self.session.label, number))
            sales.numbers.add(number)

    def sell_seat(self):
        """No constraint protects the seats.  A session's lock spans a read and a write that commit separately."""
        session, show, in_transaction = self.session, self.rng.randrange(SHOWS), self.rng.random() < 0.5
        try:
            session.sql(f'BEGIN; SELECT pg_advisory_xact_lock({show})' if in_transaction
                        else f'SELECT pg_advisory_lock({show})')
            (sold, seats), = session.sql(f'SELECT count(*), count(DISTINCT seat) FROM seats WHERE show = {show}')
            if sold != seats:
                self.journal.report('lock', 'a seat was sold twice under an advisory lock', (session.label, show))
            time.sleep(self.rng.random() * 0.02)
            self.insert('seats', f'(show, seat) VALUES ({show}, {sold})', in_transaction)
            session.sql('SELECT pg_advisory_unlock_all()')
        except BaseException:
            session.close()
            raise
