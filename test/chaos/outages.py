"""Records which injected faults were in force on which node, and decides which errors they explain."""
import contextlib
import math
import threading
import time
from dataclasses import dataclass
from typing import Optional

import psycopg

from overload import ELECTION_TIMEOUT, Overload
from servers import Server

# Ordinary work, or no more than a delay.  These faults and disturbances explain no error of another client.
HARMLESS = {'cancel', 'terminate', 'peer-role', 'two-phase-commit', 'follower-lease', 'delay-links',
            'sleep', 'reset-caches', 'cancel-client', 'end-client'}

# Any other fault hits only the node for which it was drawn.
_HIT_EVERY_NODE = {'power-cut', 'switchover', 'write-mode', 'suspend', 'miss-resumption', 'interrupt-commits'}

# A server without pg_quorum would suffer from these too.  No other fault may disturb work on local tables.
_HIT_THE_SERVER = {'crash', 'kill', 'miss-release', 'power-cut', 'restart', 'full-disk', 'rejoin-empty',
                   'rejoin-from-backup', 'outlast-retention', 'block-migration', 'rebuild', 'hanging-disk',
                   'crawling-disk', 'miss-resumption'}

_IS_WELL = 'SELECT has_quorum AND voters = 3 AND voters_reachable = 3 AND last_error IS NULL FROM quorum.status'


def _accepts_writers(node):
    try:
        node.connect(user='app', target_session_attrs='read-write').close()
        return True
    except psycopg.Error:
        return False


@dataclass
class Outage:
    """Lasts from a fault until its node has served again for an election timeout.  Times are those of the logs."""
    name: str
    node: Server
    began: float
    struck_until: float = math.inf          # when the fault's function returned
    job: Optional[threading.Thread] = None  # a join or a repair that the fault has started
    ended: float = math.inf

    def is_struck(self):
        return self.struck_until == math.inf or self.job is not None and self.job.is_alive()


class Outages:
    """Those of one episode."""

    def __init__(self, episode):
        self.episode, self.cluster, self.logs = episode, episode.cluster, episode.logs
        self.all, self._striking = [], []
        self.overload = Overload(episode)
        # Like actors, each has a thread while the episode runs.
        self.watchers = [self.overload, _DisturbanceWatcher(self), _RecoveryWatcher(self)]

    @contextlib.contextmanager
    def fault(self, name, node):
        nodes = [] if name in HARMLESS else self.cluster.nodes if name in _HIT_EVERY_NODE else [node]
        self._striking = [Outage(name, each, time.time()) for each in nodes]
        self.all.extend(self._striking)
        yield
        for outage in self._striking:
            outage.struck_until = time.time()

    def note_job(self, job):
        for outage in self._striking:
            outage.job = job

    def unfinished_copies(self):
        return [outage for outage in self.all
                if outage.ended == math.inf and (outage.job or outage.name in ('resync', 'outlast-retention'))]

    def during(self, began, ended):
        return [outage for outage in self.all if outage.began <= ended and began <= outage.ended]

    def explain(self, node, began, ended):
        """The fault that may have failed replicated work on this node, or on any if it is None.

        The loss of one follower must not show on the other nodes.  The logs must have been scanned.
        """
        outages = self.during(began, ended)
        for outage in outages:
            if outage.node is node or outage.node in self.logs.leaders_during(outage.began, min(outage.ended, ended)):
                return outage.name
        return 'faults on two nodes' if len({outage.node for outage in outages}) > 1 else None

    def explain_absence(self, node, at):
        """Why this node may be applying a deletion at this time that it was not asked to confirm."""
        return self.explain(node, at, at) or self.overload.explain(at, at)

    def any_absence(self, node):
        times = [*(outage.began for outage in self.all), *self.logs.timeouts]
        return any(self.explain_absence(node, at) for at in times)

    def explain_local(self, node, began, ended):
        """The same for work on local tables."""
        return next((outage.name for outage in self.during(began, ended)
                     if outage.node is node and outage.name in _HIT_THE_SERVER), None)


class _DisturbanceWatcher:
    """A disturbance begins an outage when it hits a process, not while it is merely enabled."""

    def __init__(self, outages):
        self.outages, self.episode, self.cluster = outages, outages.episode, outages.cluster

    def run(self):
        def read():
            return time.time(), {(node, name): count for node, each in self.cluster.disturbances.items()
                                 for name, count in each.counts().items() if name not in HARMLESS}

        then, before = read()
        while self.episode.is_running:
            self.episode.ended.wait(0.1)
            now, counts = read()
            self.outages.all.extend([Outage(name, node, then, now) for (node, name), count in counts.items()
                                     if count != before[node, name]])
            then, before = now, counts


class _RecoveryWatcher:
    """Ends the outages of the nodes that serve again."""

    def __init__(self, outages):
        self.outages, self.episode, self.cluster = outages, outages.episode, outages.cluster

    def run(self):
        well_since = {}
        while not self.episode.ended.wait(0.5):
            for node in self.cluster.nodes:
                now = time.time()
                waiting = [outage for outage in self.outages.all
                           if outage.node is node and outage.ended == math.inf and not outage.is_struck()]
                if not waiting or not self._serves(node):
                    well_since.pop(node, None)
                    continue
                # A signal or a lost link may take effect after the fault's function has returned.
                for outage in waiting:
                    if now >= max(well_since.setdefault(node, now), outage.struck_until) + ELECTION_TIMEOUT:
                        outage.ended = now
                        self.episode.journal.trace(f'RECOVERED {node.name} from {outage.name}')

    def _serves(self, node):
        cluster = self.cluster
        return (node.attempt(_IS_WELL, 5) == [(True,)]
                and (node not in cluster.data_nodes
                     or node.attempt('SELECT FROM ledger LIMIT 1', 5, cluster.database) is not None)
                and any(_accepts_writers(each) for each in cluster.data_nodes))
