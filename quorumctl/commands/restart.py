"""restart: restarts this machine's server, while the other nodes can do without it.

No node can restart another, so the command runs on each machine.  If it runs on several at once,
one acts at a time (cluster_lock.py), and the leader's waits until no other is left.
"""

import argparse
import contextlib
import time
from typing import Optional

from ..base import db
from ..base.db import Connection, Row
from ..base.errors import Exit, Failure, Refused, Unreachable
from ..base.report import Report
from ..data import preflight
from ..membership import cluster_lock, successor
from ..membership import cluster as clusters
from ..membership.cluster import Cluster, problems_of
from ..node import settings
from ..node import server as servers
from ..node.server import Server

# Held on a node's own server while its command runs.  pg_locks shows the two numbers as they are.
QUEUE_LOCK = (int.from_bytes(b"quor", "big"), int.from_bytes(b"rest", "big"))
IS_QUEUED = ("SELECT true FROM pg_locks WHERE locktype = 'advisory' AND classid = %s AND objid = %s"
             " AND objsubid = 2")

# Commands that were started together have all queued after this long.
LEADER_GRACE_SECONDS = 5


def check_would_start(server: Server, local: Connection) -> None:
    """A running server ignores faulty files."""
    try:
        preflight.check_tls(server, {}, is_needed=False)
        libraries = {"shared_preload_libraries": server.setting("shared_preload_libraries")}
        for line, error in local.run("SELECT line_number, error FROM pg_hba_file_rules"
                                     " WHERE type IS NULL AND error IS NOT NULL"):
            raise Failure(f"pg_hba.conf, line {line}: {error}")
        preflight.check_libraries(server, local, libraries, libraries)
    except Unreachable:
        raise
    except Failure as failure:
        raise Refused(f"the server would not start again: {failure}", "Correct that first.") from None


def switch_over(local: Connection, name: str, report: Report, target: Optional[str] = None) -> None:
    if report.step(f"switch over from {name} to {target or 'another node'}"):
        # A former primary closes its connections, before or after it has answered.
        with contextlib.suppress(Unreachable):
            local.run("SELECT quorum.transfer_leadership(%s)", target)


def _is_pending(local: Connection) -> bool:
    """Asks the files, because pending_restart shows a change only after a reload."""
    return bool(local.value(
        "SELECT true FROM pg_settings WHERE pending_restart UNION SELECT true FROM pg_file_settings"
        " WHERE error IS NOT NULL"))


def _health_problem(node: Connection, members: list[Row]) -> Optional[str]:
    """Why another member cannot be counted on.  Each is asked itself, because reports can be old."""
    status = clusters.status_of(node)
    if not status["has_quorum"] or status["last_error"]:
        return str(status["last_error"] or "it has no quorum")
    if status["role"] != "witness" and not node.value("SELECT quorum.is_ready()"):
        return "it is catching up"
    for problem in problems_of(node):
        if problem["node_name"] == status["node_name"] and problem["cannot_serve"]:
            return f"it {problem['description']}"
    seen = {row["node_name"]: row for row in node.rows("SELECT node_name, reachable FROM quorum.nodes")}
    for member in members:
        if not seen.get(member["node_name"], {}).get("reachable", False):
            return f"it has no link to {member['node_name']}"
    return None


class Restart:
    def __init__(self, arguments: argparse.Namespace, report: Report) -> None:
        self.arguments = arguments
        self.report = report
        self.server = servers.find(arguments)
        self.server.lock()
        if self.server.node_name is None:
            raise Refused(f'"{self.server.data}" is not a member of a cluster')
        self.name: str = self.server.node_name
        self.server.check_may_stop("Restart the container.")

        # Not from the configuration, which may have errors.
        self.database = (db.parse_conninfo(self.server.identity("conninfo") or "", allow_password=True)
                         .get("dbname") or self.server.setting("quorum.database") or "postgres")

    def _check_stays_member(self) -> None:
        """Otherwise the server would come back as a second primary."""
        libraries = self.server.setting("shared_preload_libraries")
        if settings.with_libraries(libraries, ["pg_quorum"]) != libraries:
            raise Refused(f"{self.name} would start without pg_quorum, and look like a primary",
                          'Add pg_quorum to shared_preload_libraries again, or run "quorumctl leave".')
        if (self.server.setting("quorum.database") or "postgres") != self.database:
            raise Refused(f"{self.name} would start with another quorum.database, and look like a primary",
                          f'Set quorum.database to "{self.database}" again.')

    def _objection(self, cluster: Cluster, nodes: cluster_lock.Members) -> Optional[str]:
        members = cluster.members()
        voters = [member for member in members if member["is_voter"]]
        if self.name not in (voter["node_name"] for voter in voters):
            return None
        running = [voter for voter in voters
                   if voter["node_name"] != self.name and voter["node_name"] in nodes.answering]
        reasons = {name: str(failure) for name, failure in nodes.silent.items()}
        fit = []
        for voter in running:
            node = nodes.answering[voter["node_name"]]
            if why := _health_problem(node, [other for other in running if other is not voter]):
                reasons[voter["node_name"]] = why
            else:
                fit.append(clusters.status_of(node)["role"])
        if len(fit) <= len(voters) // 2 or set(fit) == {"witness"}:
            return "\n".join([f"the other nodes could not take over from {self.name}",
                              *(f"{name}: {why}" for name, why in reasons.items())])

        # A link outlives its password and certificate, but not a restart.
        for voter in running:
            if why := cluster.entry.value("SELECT quorum.try_link(%s, %s)", voter["node_name"],
                                          voter["conninfo"]):
                return f"{self.name} could not link to {voter['node_name']} again: {why}"
        return None

    def _others_go_first(self, nodes: cluster_lock.Members, began: float) -> bool:
        others = [node for name, node in nodes.answering.items() if name != self.name]
        return bool(others) and not self.report.dry_run and (
            time.monotonic() < began + LEADER_GRACE_SECONDS
            or any(node.value(IS_QUEUED, *QUEUE_LOCK) for node in others))

    def _wait_until_back(self) -> None:
        """The next machine gets the lock afterwards.  A long backlog is no failure."""
        position, deadline = None, time.monotonic() + clusters.TIMEOUT_SECONDS
        while True:
            try:
                with self.server.connect(self.database) as local:
                    status = clusters.status_of(local)
                    why = _health_problem(local, [])
                if why is None:
                    return
                if status["applied_index"] != position:
                    position = status["applied_index"]
                    deadline = time.monotonic() + clusters.TIMEOUT_SECONDS
            except Unreachable as failure:
                why = str(failure)
            if time.monotonic() > deadline:
                raise Failure(f"the server was started, but {self.name} is not back: {why}",
                              'See "quorumctl status" and the server log.')
            self.report.progress(f"waiting for {self.name}: {why}")
            time.sleep(clusters.RETRY_SECONDS)

    def _restart_under_lock(self, local: Connection, began: float) -> Optional[str]:
        """Waits while other machines restart.  Returns an objection, or None after the restart."""
        cluster = Cluster(local, {"passfile": str(self.server.passfile)})
        local.run("SELECT pg_advisory_lock_shared(%s, %s)", *QUEUE_LOCK)
        while True:
            with cluster_lock.acquire(cluster, self.report) as nodes:
                status = clusters.status_of(local)
                is_leader = status["role"] == "leader"
                objection = self._objection(cluster, nodes)
                if objection and not self.arguments.allow_outage:
                    if status["voters"] < 3:
                        raise Refused(objection, "With fewer than three voters, every restart stops "
                                      "writes. --allow-outage accepts that.")
                    return objection
                if not (is_leader and self._others_go_first(nodes, began)):
                    if objection:
                        self.report.warn(objection)
                    if not self.report.dry_run:
                        local.run("CHECKPOINT")  # the shutdown then has little to write
                    lockout = None
                    if is_leader and not objection:
                        target, lockout = successor.for_departure(cluster, self.report)
                        switch_over(local, self.name, self.report, target)
                    if self.report.step(f"restart {self.name}"):
                        self.server.restart()
                        self.report.result["restarted"] = True
                        if status["has_quorum"] or not objection:
                            self._wait_until_back()
                    if lockout:  # clients then miss only the time of the restart
                        with self.server.connect(self.database) as restarted:
                            switch_over(restarted, "the new leader", self.report, self.name)
                    return None
            self.report.progress("the leader waits for the other nodes to restart")
            cluster_lock.back_off()

    def _restart(self) -> None:
        began = time.monotonic()
        objections = 0
        while True:
            with self.server.connect(self.database) as local:
                try:
                    objection = self._restart_under_lock(local, began)
                except Unreachable as failure:
                    objection = str(failure)  # as after a failover
            if objection is None:
                return
            objections += 1  # not a deadline, because the wait for the lock has no limit
            if self.report.dry_run or objections * cluster_lock.RETRY_SECONDS > clusters.TIMEOUT_SECONDS:
                raise Refused(objection, 'Cure what "quorumctl status" shows, or use --allow-outage.')
            self.report.progress(objection.partition("\n")[0])
            cluster_lock.back_off()

    def run(self) -> Exit:
        report = self.report
        report.result.update(node_name=self.name, restarted=False)
        if not self.server.is_running():
            self._check_stays_member()
            if report.step("start the server"):
                self.server.start()
                report.result["restarted"] = True
                self._wait_until_back()
        else:
            with self.server.connect(self.database) as local:
                check_would_start(self.server, local)
                self._check_stays_member()
                if self.arguments.if_pending and not _is_pending(local):
                    report.say(f"No setting of {self.name} needs a restart.")
                    return Exit.OK
            self._restart()
        if not report.dry_run:
            report.say(f"{self.name} is restarted.")
        return Exit.OK


def restart(arguments: argparse.Namespace, report: Report) -> Exit:
    return Restart(arguments, report).run()
