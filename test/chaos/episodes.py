"""The random mode: each episode draws a few kinds of statements and faults, and runs them together."""
import math
import random
import re
import threading
import time
import traceback
from dataclasses import dataclass, field, replace

import schema
from bookings import Cashier, Sales
from bystander import Bystander, ImpatientWriter, LocalBystander
from databases import Administrator
from disturbances import RATES
from faults import FAULTS, Nemesis
from outages import HARMLESS, Outages
from refusals import Refusals
from servers import PATIENCE
from statements import ALL_SETUPS, DATABASES, DDL, KINDS, MAINTENANCE, ROWS, STANDALONE
from workload import Maintainer, Marker, Migrator, Reader, Writer

FOCUS_SECONDS = 3
CALM_SHARE = 0.2        # of the episodes lose all faults that could excuse an error of the bystander

# PostgreSQL does not detect that VACUUM waits for the pin of a cursor whose session queues behind it for a lock.
_END_PIN_DEADLOCK = """
    SELECT pg_cancel_backend(pid) FROM pg_stat_activity
    WHERE wait_event = 'BufferPin' AND query ~* '^vacuum'
      AND pid IN (SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity WHERE application_name = 'chaos')"""


@dataclass
class Plan:
    rows: list
    ddl: list
    maintenance: list
    faults: list
    disturbances: list
    tables: list            # for {t}
    savepoints: bool
    strength: float         # factor for the rates of the disturbances
    sleep_doublings: int
    databases: list
    configures: bool            # the administrator changes the stored configuration
    all_ddl: list = field(repr=False)       # the kinds that it could have drawn
    marks: bool = False         # a client marks tables that all servers have
    sells: bool = False         # clients rely on advisory locks and on rising serial numbers
    is_healthy: bool = False    # nothing goes wrong, so no node may report a problem

    @classmethod
    def draw(cls, seed, layout, options):
        """Small subsets collide more often than everything together."""
        # Each name has a generator of its own, so that a new name does not shift the numbers of the others.
        # The common generator must be used equally often, whatever the tables contain.
        rng = random.Random(seed)

        def number(name):
            return random.Random(f'{seed} {name}').random()

        def some(group, names, share, least=0):
            numbers = {name: number(f'{group} {name}') for name in names if not re.fullmatch(options.without, name)}
            chosen = [name for name in numbers if numbers[name] < share or re.fullmatch(options.always, name)]
            return chosen or sorted(numbers, key=numbers.get)[:least]

        def usable(kinds):
            setups = ALL_SETUPS if kinds is ROWS or kinds is MAINTENANCE else 'server other'
            return [name for name, kind in kinds.items() if layout.setup in (kind.setups or setups)
                    and not (kind.needs_extension and layout.plain or kind.home_only and layout.instance)]

        def related(names, chosen, others):
            """The kinds that are not chosen yet, and have the same subjects as one of the others."""
            subjects = {KINDS[name].subjects for name in others} - {''}
            return [name for name in names if name not in chosen and KINDS[name].subjects in subjects
                    and not re.fullmatch(options.without, name)]

        rows = some('rows', usable(ROWS), rng.choice([0.08, 0.15, 0.25, 0.6]), least=2)
        tables = schema.tables_of(sorted({name for kind in rows for name in ROWS[kind].subjects.split()}))
        tables = [table for table in tables if layout.setup != 'marked' or table in schema.MARKED] or ['kv']
        plan = cls(
            rows=rows,
            ddl=some('ddl', usable(DDL | STANDALONE), rng.choice([0.1, 0.2, 0.3, 0.7])),
            maintenance=some('maintenance', usable(MAINTENANCE), 0.3),
            faults=some('faults', [name for name, fault in FAULTS.items() if fault.fits(layout)],
                        rng.choice([0, 0.15, 0.4])),
            disturbances=(some('disturbances', ['sleep'], 0.85)
                          + some('disturbances', [name for name in RATES if name not in ('sleep', 'crash')], 0.25)),
            tables=sorted(tables, key=number)[:rng.choice([1, 2, 5])],
            savepoints=rng.random() < 0.6,
            strength=rng.choice([0.3, 1, 2]),
            sleep_doublings=rng.choice([7, 9, 11]),
            databases=some('databases', DATABASES, 1) if layout.instance else [],
            configures=layout.instance and bool(some('administrator', ['configuration'], 0.3)),
            marks=layout.setup == 'marked' and bool(some('marker', ['mark-copies'], 0.5)),
            sells=layout.setup == 'marked' and bool(some('cashier', ['sell-seats'], 0.5)),
            all_ddl=[name for name in usable(DDL) if not re.fullmatch(options.without, name)])
        if layout.related_kinds:
            plan.rows, plan.ddl = (plan.rows + related(usable(ROWS), plan.rows, plan.ddl),
                                   plan.ddl + related(usable(DDL), plan.ddl, plan.rows))
        if number('calm') < CALM_SHARE:
            plan.faults, plan.disturbances = (
                [name for name in names if name in HARMLESS or re.fullmatch(options.always, name)]
                for names in (plan.faults, plan.disturbances))
        return replace(plan, faults=[], disturbances=[], is_healthy=True) if options.healthy else plan


class Episode:
    def __init__(self, oracles, plan):
        self.oracles, self.plan = oracles, plan
        oracles.may_have_pending_detach |= 'detach-concurrently' in plan.ddl
        self.cluster, self.journal, self.ledger, self.logs = (oracles.cluster, oracles.journal, oracles.ledger,
                                                              oracles.logs)
        self.ended, self.ended_at = threading.Event(), None
        self.faults_ended = threading.Event()
        self.outages, self.refusals = Outages(self), Refusals(self)
        oracles.outages = self.outages
        self.sales = Sales()

    @property
    def is_running(self):
        return not self.ended.is_set()

    def focus(self):
        """Subjects that have both rows and DDL in this episode, or None.  They take turns."""
        shared = sorted({KINDS[name].subjects for name in self.plan.rows}
                        & {KINDS[name].subjects for name in self.plan.ddl} - {''})
        if not shared or not self.cluster.layout.related_kinds:
            return None
        return shared[int(time.monotonic() / FOCUS_SECONDS) % len(shared)]

    def is_overdue(self):
        """Faults and disturbances have ended, and whatever still runs has had its time."""
        return self.journal.is_fatal or self.ended.is_set() and time.monotonic() > self.ended_at + PATIENCE + 10

    def disturb(self, node, *more):
        if not self.faults_ended.is_set():
            self.cluster.disturbances[node].set([*self.plan.disturbances, *more], self.plan.strength,
                                                self.plan.sleep_doublings)

    def run(self, rng, seconds):
        self.journal.trace(f'EPISODE {self.journal.place} {self.plan}')
        actors = [Nemesis] + [Writer] * 4 + [Reader] * 2
        actors += [Migrator] * rng.choice([1, 2, 2]) * bool(self.plan.ddl) + [Maintainer] * bool(self.plan.maintenance)
        actors += [Administrator] * bool(self.plan.databases) + [Marker] * self.plan.marks
        actors += [Cashier] * 3 * self.plan.sells
        actors = [actor(self, rng.random()) for actor in [*actors, ImpatientWriter]]
        bystanders = [Bystander(self, rng.random(), self.oracles.receipts)]
        bystanders += [LocalBystander(self, rng.random(), receipts) for receipts in self.oracles.local_receipts]
        threads = [threading.Thread(name=f'{type(actor).__name__.lower()}{number}', daemon=True,
                                    target=self._run_actor, args=(actor,))
                   for number, actor in enumerate([*actors, *bystanders, *self.outages.watchers])]
        began = time.monotonic()
        for thread in threads:
            thread.start()
        try:
            while time.monotonic() < began + seconds and not self.journal.is_fatal:
                for node in self.cluster.nodes:
                    self.disturb(node)
                time.sleep(2.5)
                self.logs.scan()
                if self.plan.is_healthy:
                    self.oracles.sample_problems()
            self._await_copies()
        finally:
            self.faults_ended.set()
            self.ended_at = time.monotonic()
            self.ended.set()
        self.journal.counts['seconds of load'] += round(self.ended_at - began)
        self._wait_for(threads)
        self.logs.scan()
        for bystander in bystanders:
            bystander.judge()

    def _await_copies(self):
        """The faults end, but the load goes on: a join, a resync or a repair must not need a quiet cluster."""
        self.faults_ended.set()
        began = time.time()
        while (copies := self.outages.unfinished_copies()) and not self.journal.is_fatal:
            # The last fault may still be keeping its node down.
            since = max([began] + [each.struck_until for each in copies if each.struck_until < math.inf])
            if time.time() > since + PATIENCE:
                name = 'heal' if copies[0].job and copies[0].job.name == 'heal' else copies[0].name
                return self.journal.report('hang', f'{name} does not end while the load runs', copies[0].node.name)
            self._calm()
            time.sleep(0.5)
            self.logs.scan()

    def _run_actor(self, actor):
        try:
            actor.run()
        except Exception as error:
            self.journal.report('driver', repr(error), traceback.format_exc(), fatal=True)

    def _wait_for(self, threads):
        for thread in threads:
            while thread.is_alive() and not self.is_overdue():
                self._calm()
                thread.join(2)
                if time.monotonic() > self.ended_at + PATIENCE / 3:
                    for node in self.cluster.data_nodes:
                        node.attempt(_END_PIN_DEADLOCK, 5)
                self.logs.scan()
        self._calm()
        if stuck := [thread.name for thread in threads if thread.is_alive()]:
            running = dict(self.journal.running)
            statements = sorted({text[:30] for _, _, text in running.values()})
            self.oracles.hang(f'this does not end: {statements or stuck}', running)

    def _calm(self):
        for disturbances in self.cluster.disturbances.values():
            disturbances.set([])
