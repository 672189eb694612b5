"""Evidence that the machine, and not pg_quorum, has caused a failover or a timeout.

The kernel reports how long each thread has waited for a CPU.  A worker that sleeps, loops or waits
for a lock by its own fault collects no such time.
"""
import collections
import time
from pathlib import Path

ELECTION_TIMEOUT = 2    # seconds, as in cluster.py

_INTERVAL = 0.2
_SHORTEST_TIMEOUT = 4   # of a client: a cancelled COMMIT is abandoned after 5 s, and others may have begun later
_AFTERMATH = 10         # quorum.commit_timeout, for which an election can go on failing clients


def _read_threads(pid):
    """For each thread: seconds spent waiting for a CPU, the number of time slices, and whether it waits for I/O."""
    threads = {}
    try:
        for path in Path(f'/proc/{pid}/task').iterdir():
            _, waited, slices = (path / 'schedstat').read_text().split()
            threads[path.name] = (int(waited) / 1e9, slices, ') D ' in (path / 'stat').read_text())
    except (OSError, ValueError):
        pass    # it has exited
    return threads


class Overload:
    def __init__(self, episode):
        self.episode = episode
        self.losses = []    # (time, thread, seconds for which it could not run)

    def run(self):
        """Samples the processes that carry the heartbeats."""
        pids, listed_at, before, then = [], 0, {}, time.time()
        while self.episode.is_running:
            if then > listed_at + ELECTION_TIMEOUT:
                listed_at, pids = then, [pid for node in self.episode.cluster.nodes
                                         for pid in node.children('quorum consensus|peer stream')]
                pids += self.episode.cluster.network.delayer_pids()
            self.episode.ended.wait(_INTERVAL)
            now, threads = time.time(), {name: each for pid in pids for name, each in _read_threads(pid).items()}
            for name in threads.keys() & before.keys():
                (waited, slices, waits_for_io), (waited_before, slices_before, _) = threads[name], before[name]
                is_stuck = waits_for_io and slices == slices_before
                self.losses.append((now, name, now - then if is_stuck else waited - waited_before))
            # The kernel counts nothing while the whole virtual machine is paused, but this thread is late too.
            if now - then > ELECTION_TIMEOUT / 2:
                self.losses.append((now, 'driver', now - then - _INTERVAL))
            before, then = threads, now

    def _longest_loss(self, began, ended):
        """Of any thread between these times.  The kernel reports a wait only at its end."""
        seconds = collections.Counter()
        for at, thread, lost in self.losses:
            seconds[thread] += max(0, min(at, ended) - max(at - lost, began))
        return max(seconds.values(), default=0)

    def explain(self, began, ended):
        """Both must hold: a timeout has expired, and one of those threads could not run for half of it."""
        for at in self.episode.logs.timeouts:
            # A follower waits for up to twice the election timeout.
            if began - _AFTERMATH <= at <= ended + ELECTION_TIMEOUT:
                if (lost := self._longest_loss(at - 2 * ELECTION_TIMEOUT, at)) >= ELECTION_TIMEOUT / 2:
                    return f'a thread could not run for {lost:.1f} s before an election or the loss of a link'
        if ended - began >= _SHORTEST_TIMEOUT and (lost := self._longest_loss(began, ended)) >= (ended - began) / 2:
            return f'a thread could not run for {lost:.1f} s of a wait of {ended - began:.1f} s'
        return None
