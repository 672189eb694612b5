"""The deterministic mode: every ordered pair of statements, in one transaction and interleaved in two.

A pair starts from freshly created subjects, and both statements aim at the same table and row.  So
it needs no luck, and a failure is reproduced by running that pair alone.  A new cluster takes over
after a failure, so that one run lists them all.
"""
import collections
import re
import threading
from dataclasses import dataclass

import psycopg

import schema
from oracles import differences, read_state
from refusals import judge_refusal
from servers import PATIENCE, wait_for
from sessions import Failure, Session
from statements import KINDS, STANDALONE, fill

JUDGE_EVERY = 200       # pairs; in between, only the logs and the pair's own subjects are checked
PAIRS_PER_CLUSTER = 1000    # its catalogs and caches grow, which slows it down
PAIRS_PER_SESSION = 20      # likewise, as PostgreSQL's type cache keeps every dropped table


@dataclass
class Entry:
    name: str           # such as "index.2"
    kind: str
    template: str
    subjects: list


def entries():
    return [Entry(f'{name}.{number}', name, template, kind.subjects.split())
            for name, kind in KINDS.items() if kind.setups != 'marked'
            for number, template in enumerate(kind.statements, 1)]


def select_pairs(pattern, share):
    """Those whose names, as "first,second", match.  share is (i, n), for every n-th from the i-th."""
    everything = entries()
    pairs = [(first, second) for first in everything for second in everything
             if re.fullmatch(pattern, f'{first.name},{second.name}')]
    return collections.deque(pairs[share[0] - 1::share[1]])


class Pair:
    def __init__(self, first, second):
        self.first, self.second = first, second
        text = f'{first.template} {second.template}'

        # Of a kind's subjects, only those that the statement names, if it names any.
        def named(entry):
            return [subject for subject in entry.subjects
                    if any(table in entry.template for table in schema.tables_of([subject]))] or entry.subjects

        subjects = named(first) + named(second) + ['scratch'] * ('{s}' in text) + ['kv'] * (' kv' in text)
        subjects += ['scratch', 'copies'] * bool(re.search(r'\bn{(old|new)}', text))
        self.table = None
        if '{t}' in text:
            tables = schema.tables_of(subjects)
            self.table = next((table for table in tables if re.search(rf'\b{table}\b', text)), 't0')
            self.table = 'part' if self.table == 'part1' else self.table    # a partition takes no new column
            subjects += ['scratch'] * (self.table == 't0')
        self.subjects = [name for name in schema.SUBJECTS if name in subjects]

    def reset_script(self):
        subjects = [schema.SUBJECTS[name] for name in self.subjects]
        script = 'SET LOCAL quorum.confirm_ddl = off; SET LOCAL ROLE app; DROP VIEW IF EXISTS v1;'
        script += ''.join(subject.drop_script() for subject in subjects)
        script += ''.join(subject.create for subject in subjects)
        if '{old}' in self.first.template + self.second.template and (self.table or 'scratch' in self.subjects):
            script += schema.PRECONDITIONS.format(t=self.table or 't0')
        return script

    def statements(self):
        values = dict(a=0, b=1, k=0, x=0, z=0, r=7, old=0, new=1, t=self.table, s='t0')
        # The second statement works on what the first has made, if that is of its kind.
        follows = self.first.kind == self.second.kind and '{new}' in self.first.template
        return fill(self.first.template, values), fill(self.second.template, values | dict(r=8, old=int(follows)))


class Pairs:
    def __init__(self, oracles):
        self.oracles, self.cluster, self.journal = oracles, oracles.cluster, oracles.journal
        self.ledger = oracles.ledger
        self.sessions, self.observers = [], {}

    def run(self, pairs):
        """Takes pairs from the queue while the cluster is of use."""
        for number in range(1, min(len(pairs), PAIRS_PER_CLUSTER) + 1):
            first, second = pairs.popleft()
            pair = Pair(first, second)
            for way in [self.in_one_transaction] + [self.interleaved] * (first.kind not in STANDALONE):
                self.journal.place = f'PAIRS={first.name},{second.name} ({way.__name__.replace("_", " ")})'
                self.journal.trace(f'PAIR {self.journal.place}')
                self._run_watched(pair, way)
                if self.journal.is_fatal:
                    return
            self.journal.counts['pairs'] += 1
            if number % PAIRS_PER_SESSION == 0:
                self._disconnect()
            if number % JUDGE_EVERY == 0 and not self.oracles.judge():
                return
        self.oracles.judge()

    def _run_watched(self, pair, way):
        thread = threading.Thread(name='first', target=self._run_and_compare, args=(pair, way), daemon=True)
        thread.start()
        thread.join(PATIENCE)
        if thread.is_alive():
            self.oracles.hang('the pair does not end', dict(self.journal.running))
        self.oracles.logs.scan()

    def _run_and_compare(self, pair, way):
        # A failover that the busy machine causes is no finding, unless it comes every time.
        for attempts_left in range(2, -1, -1):
            try:
                self._connect()
                self.observers[self.sessions[0].server].execute(pair.reset_script())
                way(pair)
                return self._compare(pair)
            except (Failure, psycopg.Error) as error:
                self._disconnect()
                self.oracles.check_recovery()
                if attempts_left == 0:
                    self.journal.report('pair', f'cannot be prepared or checked: {error}', fatal=True)

    def _connect(self):
        if not self.sessions:
            leader = self.cluster.wait_for_leader()
            others = [node for node in self.cluster.data_nodes if node is not leader]
            nodes = [leader, others[0] if self.cluster.writes == 'any' and others else leader]
            self.sessions = [Session(node, self.journal) for node in nodes]
            self.observers = {node: node.connect() for node in self.cluster.data_nodes}
        for session in self.sessions:
            session.sql(f'CLOSE ALL; DEALLOCATE ALL; {schema.PREPARED}')

    def _disconnect(self):
        for connection in [*self.sessions, *self.observers.values()]:
            connection.close()
        self.sessions, self.observers = [], {}

    def _begin(self, session, statements, entry, is_alone=False):
        """Runs the statements, and returns a function that commits them.  Errors are part of the game."""
        row = None if entry.kind in STANDALONE else self.ledger.begin()

        def ignoring_errors(action):
            try:
                action()
                return True
            except Failure as failure:
                if is_alone:
                    judge_refusal(self.oracles.logs, failure)
                if session.in_transaction():
                    session.sql('ROLLBACK')
                return False

        def run():
            if row:
                session.sql(f'BEGIN; INSERT INTO ledger VALUES ({row})')
            for statement in statements:
                session.run(statement)

        if not ignoring_errors(run) or not row:
            return lambda: None
        return lambda: ignoring_errors(lambda: self.ledger.commit(row, session, lambda: session.sql('COMMIT')))

    def in_one_transaction(self, pair):
        """Or one after the other in one session, if one of them cannot run in a transaction block."""
        first, second = pair.statements()
        if pair.first.kind in STANDALONE or pair.second.kind in STANDALONE:
            self._begin(self.sessions[0], first, pair.first, is_alone=True)()
            self._begin(self.sessions[0], second, pair.second, is_alone=True)()
        else:
            self._begin(self.sessions[0], first + second, pair.first, is_alone=True)()

    def interleaved(self, pair):
        """The first stays open until the second has committed, or waits for a lock."""
        first, second = pair.statements()
        session, failures = self.sessions[1], []

        def run_second():
            try:
                self._begin(session, second, pair.second)()
            except Failure as failure:
                failures.append(failure)

        def is_blocked():
            waiting = 'SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)'
            return any(observer.execute(waiting).fetchone()[0] for observer in self.observers.values())

        commit_first = self._begin(self.sessions[0], first, pair.first)
        thread = threading.Thread(name='second', target=run_second, daemon=True)
        thread.start()
        try:
            wait_for(lambda: thread.join(0.01) or not thread.is_alive() or is_blocked(), 3)
        finally:
            commit_first()
            thread.join()
        if failures:
            raise failures[0]

    def _compare(self, pair):
        tables, found = [*schema.tables_of(pair.subjects), 'lobs', 'summary', 'n'], {}

        def are_equal():
            states = {node.name: read_state(observer, tables) for node, observer in self.observers.items()}
            found.clear()
            found.update(differences(states))
            return not found

        if not wait_for(are_equal, 30):
            self.journal.report('differ', ', '.join(sorted(found)), found, fatal=True)
