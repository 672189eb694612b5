"""The clients of an episode, and the ledger of what they were told."""
import contextlib
import functools
import itertools
import random
import re
import time

import schema
from cluster import identifier
from sessions import PROTOCOLS, Failure, Session
from statements import DDL, KINDS, LEDGER_READS, MAINTENANCE, READS, ROWS, STANDALONE, draw_values, fill, literal

_NOT_IN_PIPELINE = re.compile('COPY|LOCK|DECLARE|SET LOCAL|UPDATE acct')


class Ledger:
    """Most transactions insert a row into the table ledger, which shows later whether they committed."""

    def __init__(self):
        self.outcomes = {}          # by row: 'acknowledged', 'unknown', or how it was refused
        self.origins = {}           # by row: the server that was asked to commit it
        self.last_acknowledged = None
        self._history = []          # when each row was acknowledged
        self.numbers = set()        # what sequences gave to acknowledged transactions
        self._rows = itertools.count(1)

    def begin(self):
        row = next(self._rows)
        self.outcomes[row] = 'not committed'
        return row

    def commit(self, row, session, action):
        """Runs the action that commits.  The row may be None."""
        self.outcomes[row], self.origins[row] = 'unknown', session.server
        try:
            action()
        except Failure as failure:
            if not failure.leaves_outcome_unknown() and session.is_open():
                self.outcomes[row] = f'refused with {failure.sqlstate}'
            raise
        self.outcomes[row] = 'acknowledged'
        self.last_acknowledged = row or self.last_acknowledged
        session.journal.counts['commits'] += 1
        if row:
            self._history.append((time.monotonic(), row))

    def acknowledged_before(self, seconds):
        limit = time.monotonic() - seconds
        return next((row for when, row in reversed(self._history) if when <= limit), None)


class Client:
    """Repeats step() in a session, which it opens again on any node when it is lost."""
    user, writes, think_time = None, True, 0.03     # by default, the application's owner

    def __init__(self, episode, seed):
        self.episode, self.plan, self.rng = episode, episode.plan, random.Random(seed)
        self.cluster, self.journal, self.ledger = episode.cluster, episode.journal, episode.ledger
        self.session = None
        self.again = None       # repeats the last transaction

    def run(self):
        while self.episode.is_running:
            self.episode.refusals.give_way()
            try:
                if not self.session or not self.session.is_open():
                    self.connect()
                self.step()
                if self.rng.random() < 0.01:
                    self.session.close()
            except Failure as failure:
                self.recover(failure)
                self.episode.refusals.repeat(self, failure)
            time.sleep(self.rng.random() * self.think_time)
        if self.session:
            self.session.close()

    def connect(self):
        rng = self.rng
        self.session = Session(rng.choice(self.cluster.data_nodes), self.journal, self.user or self.cluster.owner,
                               rng.choice(PROTOCOLS), dbname=self.cluster.database,
                               target_session_attrs='read-write' if self.writes else 'any')
        try:
            if self.writes:
                self.session.sql(schema.PREPARED)
            if rng.random() < 0.15:
                self.session.sql(f"SET {rng.choice(['lock', 'statement'])}_timeout = {rng.choice([20, 100, 500])}")
        except Failure:
            self.session.close()
            raise

    def recover(self, failure):
        self.journal.counts['errors'] += 1
        if failure.sqlstate == '23505' and re.search('(child|audit)_pkey', str(failure)):
            self.journal.report('number', 'a serial key came twice', (self.session.label, failure))
        time.sleep(0.02 if failure.sqlstate else 0.1)
        if not self.session or not self.session.is_open():
            return
        try:
            if failure.sqlstate in ('25006', '26000'):      # read-only; after DISCARD ALL
                self.session.close()
            elif self.session.in_transaction():
                self.session.sql('ROLLBACK')
        except Failure:
            self.session.close()

    def draw(self, templates):
        values = draw_values(self.rng, self.plan.tables, self.session.server.name)
        return fill(self.rng.choice(templates), values)

    def choose_kind(self, names):
        """Half of the time, all clients work on the same subjects."""
        focus = self.episode.focus()
        focused = [name for name in names if KINDS[name].subjects == focus]
        return self.rng.choice(focused if focused and self.rng.random() < 0.5 else names)

    def draw_rows(self):
        return self.draw(ROWS[self.choose_kind(self.plan.rows)].statements)

    def transaction(self, groups):
        """Runs groups of statements.  A savepoint may undo a group, but never a part of one."""
        rng, session = self.rng, self.session
        self.again = functools.partial(self.transaction, list(groups))
        row = self.ledger.begin() if rng.random() < 0.75 else None
        if row:
            groups.insert(rng.randrange(len(groups) + 1), [literal(f'INSERT INTO ledger VALUES ({row})')])
        statements = [statement for group in groups for statement in group]
        if session.protocol == 'pipeline' and not any(_NOT_IN_PIPELINE.match(each.text) for each in statements):
            self.ledger.commit(row, session, lambda: session.run_pipeline(statements, rng.random() < 0.5))
            return

        session.sql('BEGIN' + rng.choice([''] * 4 + [' ISOLATION LEVEL REPEATABLE READ',
                                                     ' ISOLATION LEVEL SERIALIZABLE']))
        if row and not self.cluster.layout.plain and not self.cluster.layout.instance and rng.random() < 0.1:
            session.sql(f"SET LOCAL quorum.token = 't{row}'")
        numbers = []
        for group in groups:
            if self.plan.savepoints and 'ledger' not in group[0].text and rng.random() < 0.4:
                numbers += self.run_in_savepoint(group)
            else:
                numbers += self.run_group(group)
            if rng.random() < 0.06:
                time.sleep(rng.random() * 0.4)
        if rng.random() < 0.05:
            session.sql('ROLLBACK')
            return
        self.ledger.commit(row, session, lambda: session.run(literal('COMMIT')))
        for number in numbers:
            if number in self.ledger.numbers:
                self.journal.report('number', f'a number came twice: {number[0]}', (session.label, number))
            self.ledger.numbers.add(number)

    def run_group(self, group):
        """Returns the numbers that it drew, and that no other transaction may get."""
        numbers = []
        for statement in group:
            rows = self.session.run(statement)
            # A rewrite of the table hides its rows from older snapshots.  Half a transfer must not commit.
            if statement.text.startswith('UPDATE acct') and self.session.rows_changed != 1:
                self.session.sql('SELECT 1 / 0')
            if 'INTO numbers' in statement.text or ("nextval('loose')" in statement.text and not (
                    self.cluster.has_changed_writes or self.cluster.layout.setup == 'marked')):
                numbers.append((statement.text, rows[0][0]))
        return numbers

    def run_in_savepoint(self, group):
        self.session.sql('SAVEPOINT s')
        try:
            numbers = self.run_group(group)
            self.session.sql(self.rng.choice(['RELEASE s', 'RELEASE s', 'ROLLBACK TO s']))
            return numbers
        except Failure:
            if not self.session.is_open():
                raise
            self.session.sql('ROLLBACK TO s')
            return []


class Writer(Client):
    def step(self):
        groups = [self.draw_rows() for _ in range(self.rng.choice([1, 1, 2, 3]))]
        if self.cluster.layout.repeats and self.rng.random() < 0.2:
            groups.append(groups[-1])
        self.transaction(groups)


class Migrator(Client):
    think_time = 0.3

    def step(self):
        rng = self.rng
        kind = self.choose_kind(self.plan.ddl)
        if kind in STANDALONE:
            self.again = functools.partial(self.session.run, *self.draw(STANDALONE[kind].statements))
            self.again()
        else:
            others = rng.choices([name for name in self.plan.ddl if name in DDL], k=rng.choice([0, 0, 1]))
            groups = [self.draw(DDL[name].statements) for name in [kind, *others]]
            groups += [self.draw_rows() for _ in range(rng.choice([0, 0, 1, 2]))]
            rng.shuffle(groups)
            self.transaction(groups)
        self.journal.counts['migrations'] += 1


class Release(Client):
    """One statement of each kind of DDL, whatever the episode has drawn.  It is for a node that is away."""

    def run(self):
        for kind in self.rng.sample(self.plan.all_ddl, len(self.plan.all_ddl)):
            if self.episode.is_overdue():
                break
            try:
                if not self.session or not self.session.is_open():
                    self.connect()
                self.transaction([self.draw(DDL[kind].statements)])
                self.journal.counts['migrations'] += 1
            except Failure as failure:
                self.recover(failure)
        if self.session:
            self.session.close()


class Marker(Client):
    """Creates a table, a view and a foreign key on each server that answers, and then marks the table."""
    think_time = 3

    def connect(self):
        """Each step does that."""

    def step(self):
        rng, cluster = self.rng, self.cluster
        table, rows, differ = f'copy{rng.randrange(10 ** 9)}', rng.choice([0, 5, 500]), rng.random() < 0.3
        *others, origin = rng.sample(cluster.nodes, len(cluster.nodes))
        for node in others:
            with contextlib.suppress(Failure):
                self.run_on(node, self.definition(table, rows + differ * rng.randrange(-2, 3)))
        self.run_on(origin, self.definition(table, rows))
        self.run_on(origin, f"SELECT quorum.replicate_tables('{{{table}}}', overwrite => true)"
                    if differ or rng.random() < 0.7 else f"SELECT quorum.replicate('{table}')")
        cluster.marked.add(table)
        self.journal.counts['marked copies'] += 1
        self.run_on(origin, f'INSERT INTO {table} VALUES (-1)')
        with contextlib.suppress(Failure):
            self.run_on(origin, "SET check_function_bodies = off; SELECT set_config('search_path', '', false);"
                                f'INSERT INTO public.{table} VALUES (-2)')
            self.journal.report('local', 'a restore has written to a marked table that has rows', (origin.name, table))

    def definition(self, table, rows):
        """The copies differ in their defaults, which marking refuses, or with overwrite makes equal."""
        key = self.rng.choice(['int', 'serial', 'int GENERATED BY DEFAULT AS IDENTITY'])
        default = self.rng.choice(['', " DEFAULT 'a'", " DEFAULT 'b'"])
        return (f'CREATE TABLE {table} (id {key} PRIMARY KEY, v text{default});'
                f'CREATE VIEW site.{table} AS TABLE {table};'
                f'INSERT INTO {table} SELECT g, md5(g::text) FROM generate_series(1, {rows}) g;'
                f'CREATE TABLE site.uses_{table} (id int REFERENCES {table});'
                f'INSERT INTO site.uses_{table} SELECT 3 WHERE {rows} >= 3;'
                f"INSERT INTO site.inventory VALUES ('view {table}')")

    def run_on(self, node, text):
        self.session = Session(node, self.journal, self.cluster.owner)
        with contextlib.closing(self.session):
            self.session.sql(text)


class Maintainer(Client):
    user, writes, think_time = 'postgres', False, 1

    def step(self):
        kind = MAINTENANCE[self.rng.choice(self.plan.maintenance)]
        self.session.sql('SET default_transaction_read_only = off; RESET ROLE')
        if kind.by_owner and self.cluster.layout.setup != 'other':
            self.session.sql(f'SET ROLE {identifier(self.cluster.owner)}')
        for statement in self.draw(kind.statements):
            try:
                self.session.run(statement)
            except Failure as failure:
                self.recover(failure)
                if not self.session.is_open():
                    return


class Reader(Client):
    writes, think_time = False, 0.1

    def step(self):
        rng, session = self.rng, self.session
        staleness = rng.choice([0, 0, 0, 0, 100, 2000])
        # A plain server and an earlier release lack the setting.
        session.sql(f"SELECT set_config('quorum.max_staleness', '{staleness}', false) "
                    "WHERE current_setting('quorum.max_staleness', true) IS NOT NULL")
        row = self.ledger.acknowledged_before(staleness / 1000)
        is_local = rng.random() < 0.3 and not self.cluster.layout.plain
        level = rng.choice(['READ COMMITTED', 'READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE READ ONLY'])
        session.sql(f'BEGIN ISOLATION LEVEL {level}' + "; SET LOCAL quorum.read_consistency = 'local'" * is_local)
        ledger = rng.choice(['ledger', 'site.ledger']) if self.cluster.layout.setup == 'marked' else 'ledger'
        if row and not is_local and not session.run(*fill(rng.choice(LEDGER_READS), dict(r=row, ledger=ledger))):
            self.journal.report('read', 'an acknowledged commit is not seen', (session.label, row, level))

        (total, count), = session.run(literal('SELECT sum(balance), count(*) FROM acct'))
        # To a snapshot from before a rewrite, PostgreSQL shows the table as empty.
        if (total, count) != (str(schema.TOTAL), str(schema.ACCOUNTS)) and (count != '0' or level == 'READ COMMITTED'):
            self.journal.report('read', 'a wrong total', (session.label, total, count, level, is_local))

        session.run(*self.draw(READS))
        if self.cluster.layout.open_cursors and rng.random() < 0.2:
            session.sql(f'DECLARE idle CURSOR FOR TABLE {rng.choice(self.plan.tables)}; FETCH idle')
            time.sleep(3 * rng.random())
        elif rng.random() < 0.05:
            time.sleep(rng.random())
        session.sql('COMMIT')
        self.journal.counts['reads'] += 1
