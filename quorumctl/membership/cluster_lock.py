"""Lets one machine at a time act, when a command runs on all of them at once.

The turn is an advisory lock on every member that answers.  It needs no quorum, outlives the restart
of one server, and ends with the process that holds it.  Two processes that each reach a majority
of the voters have a server in common, so they cannot both have it.
"""

import contextlib
import random
import time
from typing import Iterator, NamedTuple

from .cluster import Cluster
from .db import Connection
from .errors import Failure, Unreachable
from .report import Report

TURN_LOCK = int.from_bytes(b"quorturn", "big")
RETRY_SECONDS = 1.0


class Members(NamedTuple):
    answering: dict[str, Connection]
    silent: dict[str, Failure]


@contextlib.contextmanager
def take(cluster: Cluster, report: Report) -> Iterator[Members]:
    """Waits for the turn, except in a dry run, and yields a connection to each member."""
    while True:
        with contextlib.ExitStack() as connections:
            members = Members({}, {})
            for member in cluster.members():  # in the same order on all machines
                try:
                    node = connections.enter_context(cluster.connect(member))
                    if not report.dry_run and not node.value("SELECT pg_try_advisory_lock(%s)", TURN_LOCK):
                        break
                    members.answering[member["node_name"]] = node
                except Unreachable as failure:
                    members.silent[member["node_name"]] = failure
            else:
                yield members
                return
        report.progress("waiting for quorumctl on another machine")
        pause()


def pause() -> None:
    time.sleep(RETRY_SECONDS * random.uniform(0.5, 1.5))
