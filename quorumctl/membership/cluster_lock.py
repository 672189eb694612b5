"""Lets one machine at a time act, when a command runs on all of them at once.

The lock is an advisory lock on every member that answers.  It needs no quorum, outlives the restart
of one server, and ends with the process that holds it.  Two processes that each reach a majority
of the voters have a server in common, so they cannot both have it.
"""

import contextlib
import random
import time
from typing import Iterator, NamedTuple

from ..base.db import Connection
from ..base.errors import Failure, Unreachable
from ..base.report import Report
from .cluster import Cluster

LOCK_KEY = int.from_bytes(b"quorturn", "big")
RETRY_SECONDS = 1.0


class Members(NamedTuple):
    answering: dict[str, Connection]
    silent: dict[str, Failure]


@contextlib.contextmanager
def acquire(cluster: Cluster, report: Report) -> Iterator[Members]:
    """Waits for the lock, except in a dry run, and yields a connection to each member."""
    while True:
        with contextlib.ExitStack() as connections:
            members = Members({}, {})
            for member in cluster.members():  # in the same order on all machines
                try:
                    node = connections.enter_context(cluster.connect(member))
                    if not report.dry_run and not node.value("SELECT pg_try_advisory_lock(%s)", LOCK_KEY):
                        break
                    members.answering[member["node_name"]] = node
                except Unreachable as failure:
                    members.silent[member["node_name"]] = failure
            else:
                yield members
                return
        report.progress("waiting for quorumctl on another machine")
        back_off()


def back_off() -> None:
    time.sleep(RETRY_SECONDS * random.uniform(0.5, 1.5))
