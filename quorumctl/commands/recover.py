"""recover: continues a cluster that has lost the majority of its voters.

The same command runs on each survivor, in any order or on all at once.  The first one compares the
survivors, and makes the most advanced one the only voter of a new generation of the cluster.  That
leaves the others behind, and each of them then joins again by "join --rebuild".
"""

import argparse
import json
import re
import socket
from typing import NamedTuple, Optional

from ..base import db, files
from ..base.db import Connection, Row
from ..base.errors import Exit, Failure, Refused, Unreachable, UsageError
from ..base.report import Report
from ..data import old_data, staging
from ..membership import cluster_lock, discovery, other_clusters, voters
from ..membership import cluster as clusters
from ..membership.cluster import Cluster
from ..node import independent
from ..node import server as servers
from . import join

# The options of a join that has begun, and has perhaps deleted the node's identity.  A join takes
# a directory with only such files for an empty one.
PLAN = "quorumctl.rejoin.conf"

NOT_CONFIRMED = "quorum_not_confirmed"  # see src/api/cluster/force_new_cluster.c
SETTLING_SECONDS = 10


class Survivor(NamedTuple):
    name: str
    node: Connection
    status: Row
    member: Row  # as it describes itself
    has_tables: bool

    @property
    def chosen(self) -> int:
        return int(self.status["chosen_index"] or 0)

    @property
    def accepted(self) -> int:
        return max(int(self.member.get("accepted_index") or 0), self.chosen)

    def __str__(self) -> str:
        return (f"{self.name}{'' if self.has_tables else ' (witness)'} has the log up to index "
                f"{self.accepted}, and knows it to be chosen up to {self.chosen}")


class NotLost(Failure):
    """A majority is running, or a survivor's consensus worker is restarting.  There may be a leader in a moment."""

    code = Exit.REFUSED


def may_be_running(member: Row) -> bool:
    address = clusters.address_of(member)
    try:
        socket.create_connection((address.host, address.port or 5432), timeout=3).close()
        return not discovery.has_no_data(address)
    except OSError:
        return False


def most_advanced(candidates: list[Survivor]) -> Survivor:
    """The longest log is not enough: the end of a former leader's may have been replaced since."""
    best = max(candidates, key=lambda each: (each.accepted, each.chosen, not each.status["last_error"],
                                             bool(each.member.get("is_voter")), each.name))
    if any(each.chosen > best.chosen for each in candidates):
        raise Refused("no survivor is ahead of all others",
                      "Name one with --survivor. The one with the highest chosen index has every "
                      "transaction that is known to be committed.")
    return best


class Recovery:
    def __init__(self, arguments: argparse.Namespace, report: Report) -> None:
        self.arguments = arguments
        self.report = report
        self.server = servers.find(arguments, may_be_new=True)
        self.server.lock()
        self.plan = self.server.data / PLAN
        self.is_independent = False

    def _survey(self, cluster: Cluster, nodes: cluster_lock.Members) -> list[Survivor]:
        survivors = []
        answering = dict(nodes.answering)
        answering.setdefault(cluster.entry_name, cluster.entry)  # a removed node does not list itself
        for name, node in answering.items():
            status = clusters.status_of(node)
            if name == cluster.entry_name or (status["node_name"] == name and
                                              other_clusters.cluster_id(node) in (None, self.server.cluster_id)):
                own = [row for row in cluster.members(node) if row["node_name"] == name]
                survivors.append(Survivor(name, node, status, own[0] if own else {},
                                          not clusters.is_witness(node)))
        return survivors

    def _check_is_lost(self, cluster: Cluster, nodes: cluster_lock.Members, survivors: list[Survivor]) -> None:
        members = cluster.members()
        for member in members:
            if member["node_name"] in nodes.silent and may_be_running(member):
                raise Refused(f'node "{member["node_name"]}" may be running, but cannot be asked\n'
                              f'{nodes.silent[member["node_name"]]}',
                              "Let it admit this node, or shut it down for good.")
        voting = {member["node_name"] for member in members if member["is_voter"]}
        running = sorted(voting & {each.name for each in survivors if each.status["role"] != "stopped"})
        if len(running) >= voters.majority(len(voting)):
            raise NotLost(f"a majority of the voters is running: {', '.join(running)}",
                          'See "quorumctl status", and check the network between them. If a data node '
                          "and a witness elect no leader, shut the witness down for good.")

    def _choose(self, survivors: list[Survivor]) -> Survivor:
        report, wanted = self.report, self.arguments.survivor
        report.say(*map(str, survivors))
        report.result["survivors"] = [{"node_name": each.name, "accepted_index": each.accepted,
                                       "chosen_index": each.chosen} for each in survivors]
        candidates = [each for each in survivors if each.has_tables and wanted in (None, each.name)]
        if not candidates:
            raise Refused(f'node "{wanted}" is not a surviving data node' if wanted else
                          "no data node has survived", "Start one, or restore a backup.")
        return most_advanced(candidates)

    def _report_losses(self, best: Survivor, survivors: list[Survivor], lost: list[str]) -> None:
        try:
            best.node.run("SELECT quorum.force_new_cluster()")
        except Refused as refusal:
            if refusal.name != NOT_CONFIRMED:
                refusal.hint += " --survivor names another node."
                # An interrupted recovery goes on in the server, and restarts the consensus worker.
                if "stopped" in (best.status["role"], clusters.status_of(best.node)["role"]):
                    raise NotLost(str(refusal), refusal.hint) from None
                raise
        losses = [f"transactions after log index {best.accepted} that only {', '.join(lost)} received"
                  ] if lost else []
        losses += [f"the log up to index {each.accepted}, which {each.name} has"
                   for each in survivors if each.accepted > best.accepted or each.chosen > best.chosen]
        if best.accepted > best.chosen:
            losses.append(f"the true outcome of {best.accepted - best.chosen} undecided log entries, "
                          "which become final")
        losses += [line for line, in best.node.run(
            "SELECT DISTINCT 'the position of slot ' || slot_name FROM quorum.slots"
            " WHERE kind = 'cluster' UNION SELECT 'the position of subscription ' || name"
            " || ', which is disabled' FROM quorum.subscriptions")]
        losses.append("whatever the other nodes acknowledge from now on, if they are only cut off")
        self.report.result["may_be_lost"] = losses
        self.report.warn("\n".join([f"if {best.name} continues, this may be lost:",
                                    *(f"    {line}" for line in losses)]))

    def _find_or_force(self, cluster: Cluster) -> tuple[Optional[Row], int]:
        """Returns a data node of the cluster that goes on, unless that includes this node."""
        with cluster_lock.acquire(cluster, self.report) as nodes:
            if cluster.entry_name in nodes.silent:
                raise nodes.silent[cluster.entry_name]
            survivors = self._survey(cluster, nodes)
            own, = (each for each in survivors if each.name == cluster.entry_name)
            going_on = [each for each in survivors if each.status["has_quorum"]]
            if own in going_on:
                # For an election timeout after the loss, a node still reports a quorum.
                voting = {member["node_name"] for member in cluster.members() if member["is_voter"]}
                if len(voting & nodes.answering.keys()) < voters.majority(len(voting)):
                    raise NotLost(f"{own.name} reports a quorum, but no majority of the voters answers",
                                  "Run this command again when quorum.election_timeout has passed.")
                return None, 0
            for each in going_on:
                members = cluster.members(each.node)
                if own.status["role"] != "removed" and any(m["node_name"] == own.name for m in members):
                    raise NotLost(f"{each.name} has a quorum, and {own.name} is still a member",
                                  'Check the links of this node with "quorumctl status".')
                for member in members:
                    if member["is_leader"]:
                        return member, int(re.split("[^0-9]", member["server_version"] or "0")[0])
            if going_on or own.status["role"] == "removed":
                raise NotLost("the cluster has gone on without this node, and its leader does not answer",
                              "Run this command again when the leader answers. It then lists what only "
                              "this node has, which may include commits.")

            survivors = [each for each in survivors if each.status["role"] != "removed"]
            self._check_is_lost(cluster, nodes, survivors)
            best = self._choose(survivors)
            self._report_losses(best, survivors, sorted(
                {*nodes.answering, *nodes.silent} - {each.name for each in survivors}))
            if not self.arguments.accept_data_loss and not self.report.dry_run:
                raise Refused("a recovery can lose committed transactions",
                              "Bring a majority back if you can. Otherwise make sure that the lost "
                              "nodes cannot start, and add --accept-data-loss.")
            self.report.result["survivor"] = best.name
            if self.report.step(f"make {best.name} the only voter"):
                # A new primary ends the sessions that hold advisory locks, such as the cluster lock.
                with best.node.another() as node:
                    node.run("SELECT quorum.force_new_cluster(accept_data_loss => true)")
                others = [each.name for each in survivors if each is not best]
                then = ("call quorum.rejoin_cluster() on them" if self.is_independent else
                        "with --rebuild, which DELETES their data")
                self.report.say(f"{best.name} accepts writes, and has the only copy. " + (
                    f"Run this command on {', '.join(others)} to see what only they have, and then {then}."
                    if others else 'Add nodes with "quorumctl join".'))
            return (None, 0) if best is own else (best.member, best.node.major_version)

    def _join_options(self, local: Connection, leader: Row, major: int) -> list[str]:
        own = {"conninfo": self.server.identity("conninfo")}
        with_name = local.rows("SELECT * FROM quorum.nodes WHERE node_name = %s", self.server.node_name)
        options = [f"--name={self.server.node_name}", "--rebuild",
                   f"--host={clusters.address_of(with_name[0] if with_name else own)}",
                   f"--via={db.format_conninfo(clusters.conninfo_of(leader))}"]
        if clusters.is_witness(local):
            options.append("--witness")
        elif major != local.major_version:
            options.append("--logical")
        if with_name and not with_name[0]["is_voter"] and not (self.server.data / voters.WANTS_VOTE).exists():
            options.append("--learner")
        return options

    def _join(self, options: list[str]) -> Exit:
        given = self.arguments
        options = options + [f"--{name}={getattr(given, name)}" for name in
                             ("cluster", "pgdata", "bindir", "log", "username") if getattr(given, name)]
        options += [old_data.OPTION] if given.delete_local_data else []
        code = join.join(given.parse(["join", *options, *(["--dry-run"] if given.dry_run else [])]),
                         self.report)
        if not given.dry_run:
            self.plan.unlink()
        return code

    def run(self) -> Exit:
        server, report = self.server, self.report
        if self.arguments.delete_local_data and not self.arguments.rebuild:
            raise UsageError(f"{old_data.OPTION} needs --rebuild")
        is_joining = (server.node_name is None or staging.is_begun(server.data)
                      or staging.is_ready(server.data) or staging.read_mark(server.data) is not None)
        if self.plan.exists() and is_joining and self.arguments.rebuild:
            return self._join(json.loads(files.read(self.plan)))
        if not is_joining and not report.dry_run:
            self.plan.unlink(missing_ok=True)  # the join was finished in another way
        if server.node_name is None:
            raise Refused(f'"{server.data}" is not a member of a cluster',
                          "Add --rebuild to finish its join." if self.plan.exists() else "")
        if not server.is_running():
            if not report.step("start the server"):
                return Exit.OK
            server.start()
        if self.arguments.rebuild:
            server.check_may_stop("Omit --rebuild. If the cluster then goes on without this node, stop "
                                  "the container, and start it with a new volume. The old volume may have "
                                  "commits that no other node has.")
        database = server.setting("quorum.database") or "postgres"

        def attempt() -> tuple[Optional[Row], int]:
            with server.connect(database) as local:
                try:
                    self.is_independent = independent.is_independent(local)
                    if (self.arguments.rebuild and not self.arguments.delete_local_data
                            and independent.has_own_clients(local)):
                        raise Refused("--rebuild would delete the local data of an independent server",
                                      "Omit the option. The command then says how to continue.")
                    return self._find_or_force(Cluster(local, {"passfile": str(server.passfile)}))
                except (NotLost, Unreachable, Refused):
                    raise
                except Failure as failure:
                    raise Refused(str(failure), failure.hint) from None

        try:
            leader, major = clusters.retry(attempt, SETTLING_SECONDS)
        except Unreachable:
            # A primary without a quorum ends its sessions, which may take longer than that.
            leader, major = clusters.retry(attempt, SETTLING_SECONDS)
        if leader is None:
            if "survivor" not in report.result:
                report.say(f"{server.node_name} is a member of a cluster that has a quorum.")
            return Exit.OK
        if self.is_independent and not self.arguments.rebuild:
            report.warn(f"the cluster goes on without {server.node_name}, whose replicated tables may have rows "
                        f"that no other node has. Save those. {independent.HOW_TO_REJOIN}")
            return Exit.OK if report.dry_run else Exit.DEGRADED
        if not self.arguments.rebuild:
            old_data.report_losses(server, database, report)
            report.warn(f"the cluster goes on without {server.node_name}. Save what only this server "
                        "has, and run this command with --rebuild, which DELETES its data and joins again.")
            return Exit.OK if report.dry_run else Exit.DEGRADED
        if report.dry_run:
            old_data.report_losses(server, database, report)
            report.step(f"replace this server's data, and join {leader['node_name']}")
            return Exit.OK
        with server.connect(database) as local:
            options = self._join_options(local, leader, major)
        files.write(self.plan, json.dumps(options))
        return self._join(options)


def recover(arguments: argparse.Namespace, report: Report) -> Exit:
    return Recovery(arguments, report).run()
