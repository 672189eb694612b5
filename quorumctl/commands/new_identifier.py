"""new-identifier: gives a physical copy a system identifier of its own; see data/identifier.py."""

import argparse

from ..base.errors import Exit, Failure, Refused
from ..base.report import Report
from ..data import identifier
from ..membership import cluster as clusters
from ..node import server as servers
from ..node.server import Server


def _start(server: Server, report: Report) -> None:
    if report.step("start the server"):
        server.start()


def _is_shared(cluster: clusters.Cluster) -> bool:
    """A member that cannot be asked is an error, unless another has the same identifier."""
    own, unknown = identifier.of(cluster.entry), None
    for member in cluster.members():
        if member["node_name"] != cluster.entry_name:
            try:
                with cluster.connect(member) as node:
                    if identifier.of(node) == own:
                        return True
            except Failure as failure:
                unknown = failure
    if unknown:
        raise unknown
    return False


def _check_may_restart(cluster: clusters.Cluster) -> None:
    status = clusters.status_of(cluster.entry)
    if status["voters"] < 3 or not cluster.member(cluster.entry_name)["is_voter"]:
        return  # such a cluster stops with every restart
    if status["role"] == "leader":
        raise Refused("this node is the leader", 'Run "quorumctl switchover" first.')
    if status["voters_reachable"] <= status["quorum_size"]:
        raise Refused("the cluster would have no quorum while this node restarts",
                      'Wait until "quorumctl status" shows that all nodes are healthy.')


def new_identifier(arguments: argparse.Namespace, report: Report) -> Exit:
    server = servers.find(arguments)
    server.lock()
    is_member, was_running = server.node_name is not None, server.is_running()
    if any((server.data / name).exists() for name in ("standby.signal", "recovery.signal")):
        raise Refused("this server needs its source's identifier until it has left recovery",
                      "Promote it, or let its recovery end.")

    if is_member and not identifier.is_unfinished(server.data):
        if not was_running:
            _start(server, report)
            if report.dry_run:
                return Exit.OK
        with server.connect(server.setting("quorum.database") or "postgres") as local:
            cluster = clusters.Cluster(local, {"passfile": str(server.passfile)})
            clusters.retry(lambda: clusters.check_quorum(local))
            if not _is_shared(cluster):
                report.result["system_identifier"] = str(identifier.of(local))
                report.say("No other member has this server's system identifier.")
                return Exit.OK
            _check_may_restart(cluster)
    if server.is_running() and not identifier.is_unfinished(server.data):
        with server.connect("postgres") as local:
            identifier.check_unused(server, local)
            for slot, in local.run("SELECT slot_name FROM pg_replication_slots"
                                   " WHERE slot_type = 'physical'"):
                report.warn(f"the standby of slot {slot} cannot follow this server any more: "
                            "drop the slot, and create the standby again")
            if local.setting("archive_mode") != "off":
                report.warn("backups from before this change cannot use the WAL after it: give "
                            "this server a new archive or stanza, and take a full backup")

    identifier.renew(server, report)
    if is_member or was_running:
        _start(server, report)
    if not report.dry_run:
        report.result["system_identifier"] = str(server.system_identifier())
        report.say(f"The system identifier is now {server.system_identifier()}.")
    return Exit.OK
