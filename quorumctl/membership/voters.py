"""When learners become voters.

Two voters tolerate no failure, so the first node that joins remains a learner until there is a
second.  Also, with more than one voter a commit no longer waits for synchronous standbys, so a
majority of the voters must be as many copies as those provided.
"""

import re
import time
from typing import Optional

from ..base.db import Connection, Row
from ..base.errors import Refused, Unreachable
from ..base.report import Report
from . import links
from . import cluster as clusters
from .cluster import Cluster, describe_problem, problems_of

# Tells a learner that waits for a second one from a read replica, or from one whose join has failed.
# The server reads this file (src/base/node/identity.h).
WANTS_VOTE = "pg_quorum/pgsql_tmp_journal/wants_vote"

READY_TIMEOUT_SECONDS = 120


def majority(voters: int) -> int:
    return voters // 2 + 1


def synchronous_standbys(node: Connection) -> tuple[int, list[str]]:
    """From synchronous_standby_names: how many a commit waits for, and their names in lower case."""
    value = node.setting("synchronous_standby_names").strip()
    match = re.fullmatch(r"(?:(?:ANY|FIRST)\s+)?([0-9]+)\s*\((.*)\)", value, re.I | re.S)
    names = [(quoted.replace('""', '"') or plain).lower() for quoted, plain in
             re.findall(r'"((?:[^"]|"")*)"|([^\s,"]+)', match[2] if match else value)]
    return (int(match[1]) if match else min(len(names), 1)), names


def waiting_learners(cluster: Cluster, members: list[Row], report: Report) -> list[str]:
    """Those that have joined to become voters, and that have their data."""
    def is_waiting(member: Row) -> bool:
        with cluster.connect(member) as node:
            wish = ("quorum.wants_vote()" if clusters.may_call(node, "quorum.wants_vote") else
                    "current_setting('quorumctl.wants_vote', true) = 'on'")  # release 1.5
            return bool(node.value(f"SELECT {wish}")) and not clusters.is_joining(node)

    names = []
    for member in members:
        try:
            if not member["is_voter"] and is_waiting(member):
                names.append(member["node_name"])
        except Unreachable as failure:
            report.warn(f"{failure}\nSo that learner does not become a voter now.")
    return names


def promote(cluster: Cluster, names: list[str], report: Report) -> None:
    if not report.step(f"make {' and '.join(names)} {'voters' if names[1:] else 'a voter'}"):
        return
    deadline = time.monotonic() + READY_TIMEOUT_SECONDS
    while True:
        try:
            cluster.on_leader(lambda leader: leader.run(
                "SELECT quorum.promote_nodes(VARIADIC %s)", names))
            return
        except Refused as refusal:
            # The server waits only 5 s for a learner, which on a busy machine may be further behind.
            if refusal.sqlstate != "55000" or time.monotonic() > deadline:
                raise
            report.progress(str(refusal))
            time.sleep(clusters.RETRY_SECONDS)


def after_join(cluster: Cluster, name: str, alone_too: bool, allow_fewer_copies: bool,
               report: Report) -> Optional[str]:
    """Makes the node a voter if it is time to.  Otherwise, returns what it waits for."""
    members = cluster.current_members()
    voters = [member["node_name"] for member in members if member["is_voter"]]
    if name in voters:
        return None
    names = [name]
    if len(voters) == 1:
        names += [other for other in waiting_learners(cluster, members, report) if other != name]
        if len(names) == 1 and not alone_too:
            return "another node joins"
        standbys, _ = cluster.on_leader(synchronous_standbys)
        if majority(1 + len(names)) <= standbys and not allow_fewer_copies:
            return f"a majority has as many copies as the primary and its {standbys} standbys"
        links.require(cluster, names, report)
    promote(cluster, sorted(names), report)
    return None


def warn_of_problems(cluster: Cluster, members: list[Row], name: str, report: Report) -> bool:
    """Names the new node's problems.  Returns whether it or a voter cannot serve or link again."""
    voters = [member["node_name"] for member in members if member["is_voter"]]
    problems = [problem for problem in cluster.on_leader(problems_of)
                if problem["node_name"] == name or problem["node_name"] in voters and _is_severe(problem)]
    for problem in problems:
        report.warn(describe_problem(problem))
    report.result.update(problems=problems)
    return any(map(_is_severe, problems))


def _is_severe(problem: Row) -> bool:
    # Not cannot_relink: the report of a login rule that was just corrected lasts for some seconds.
    return bool(problem["cannot_serve"]) or problem["problem"] in ("cannot_write", "credential_expired")
