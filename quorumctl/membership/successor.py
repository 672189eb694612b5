"""Which node should lead after a planned switchover, and whether clients could log in to it."""

import contextlib
import time
from typing import NamedTuple, Optional

from ..auth import client_rules
from ..auth.client_rules import Rule
from ..base.db import Row
from ..base.errors import Failure
from ..base.report import Report
from ..node import independent
from . import cluster as clusters
from .cluster import Cluster, problems_of

# A node writes a stored rule within a few seconds of the change, or of its join.
STORED_RULES_SECONDS = 10


class Choice(NamedTuple):
    name: Optional[str]  # None leaves the choice to the cluster
    lockout: Optional[str] = None  # how the switchover would lock clients out


def _rules_in_effect(cluster: Cluster, member: Row) -> Optional[list[Rule]]:
    with contextlib.suppress(Failure), cluster.connect(member) as node:
        rules = client_rules.read(node)
        if rules and all(rule.is_loaded and rule.parsed["type"] for rule in rules):
            return rules
    return None


def _lockout_by_rules(cluster: Cluster, leader: Row, member: Row, is_reported: bool) -> Optional[str]:
    """The nodes' own report comes late, and does not say which of them admits more.  So it is the fallback."""
    name, deadline = member["node_name"], time.monotonic() + STORED_RULES_SECONDS
    while (ours := _rules_in_effect(cluster, leader)) and (theirs := _rules_in_effect(cluster, member)):
        rule = client_rules.find_lockout(ours, theirs, cluster.members())
        if rule is None:
            return None
        stored = [[each.text for each in rules if each.block] for rules in (ours, theirs)]
        if stored[0] == stored[1] or time.monotonic() > deadline:
            return f'{name} would lock out clients that {leader["node_name"]} admits by {rule}'
        time.sleep(clusters.RETRY_SECONDS)
    return f"{name} has other login rules than the leader, and may lock out clients" if is_reported else None


def choose(cluster: Cluster, target: Optional[str] = None) -> Choice:
    status, members, problems = clusters.status_of(cluster.entry), cluster.members(), problems_of(cluster.entry)
    leader = next((member for member in members if member["is_leader"]), None)
    unable = {problem["node_name"]: problem["description"] for problem in problems if problem["cannot_serve"]}

    # Any node is better than a leader that cannot serve, and reading its files might hang.
    if leader is None or not status["has_quorum"] or leader["node_name"] in unable:
        return Choice(target)
    clients_follow = status["writes"] == "leader" and not independent.has_own_clients(cluster.entry)
    reported = [problem["node_name"] for problem in problems if problem["problem"] == "login_rules_differ"]
    candidates = [member for member in members if member is not leader and member["is_voter"] and member["reachable"]
                  and member["role"] != "witness" and target in (None, member["node_name"])]
    lockouts = {}
    for member in candidates:
        name = member["node_name"]
        if name in unable:
            lockouts[name] = f"{name} {unable[name]}"
        elif clients_follow and (why := _lockout_by_rules(cluster, leader, member, name in reported)):
            lockouts[name] = why
    if not lockouts:
        return Choice(target)
    fit = [member for member in candidates if member["node_name"] not in lockouts]
    if not fit:
        return Choice(target, "\n".join(lockouts.values()))
    best = min(fit, key=lambda member: (bool(member["trouble"]), bool(member["problems"]),
                                        member["lag_seconds"] or 0))
    return Choice(best["node_name"])


def for_departure(cluster: Cluster, report: Report) -> Choice:
    """For a command that stops or removes the leader, and so needs some successor."""
    choice = choose(cluster)
    if choice.lockout:
        report.warn(choice.lockout)
    return choice
