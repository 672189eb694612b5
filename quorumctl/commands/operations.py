"""switchover, resync and remove: one SQL function each, called on the right node."""

import argparse
import contextlib
import time

from ..base.errors import Exit, Failure, Refused, Unreachable
from ..base.report import Report
from ..membership import successor
from ..membership import cluster as clusters
from . import restart

OBJECT_IN_USE = "55006"


def switchover(arguments: argparse.Namespace, report: Report) -> Exit:
    cluster = clusters.find(arguments)
    target = arguments.node
    if target is not None:
        member = cluster.member(target)
        if not member["is_voter"] or member["role"] == "witness":
            raise Refused(f'node "{target}" is a {member["role"] or "learner"}, so it cannot lead')
    before = clusters.status_of(cluster.entry)["leader_name"]
    problems = clusters.problems_of(cluster.entry)  # those that compare a node with the leader end with the switchover

    def name_problems(name: str) -> None:
        report.result["problems"] = [problem for problem in problems if problem["node_name"] == name != before]
        for problem in report.result["problems"]:
            report.warn(clusters.describe_problem(problem))

    target, lockout = successor.choose(cluster, target)
    if target is not None:
        name_problems(target)
    if lockout and not arguments.force:
        raise Refused(lockout, "Correct that first; quorum.set_login_rule() gives all nodes a login rule. "
                      "Or add --force.")
    if lockout:
        report.warn(lockout)
    if before != target and report.step(f"switch over from {before} to {target or 'another node'}"):
        # A former primary closes its connections, before or after it has answered.
        with contextlib.suppress(Unreachable):
            cluster.entry.run("SELECT quorum.transfer_leadership(%s)", target)

    def new_leader() -> str:
        with cluster.entry.another() as node:
            leader: str = clusters.status_of(node)["leader_name"]
        if leader is None or (leader != target if target else leader == before):
            raise Failure(f"the leader is {leader or 'unknown'} after the switchover",
                          "A node that is behind, or has a lower quorum.leader_priority, passes "
                          "the role on.")
        return leader

    if not report.dry_run:
        report.result["leader"] = clusters.retry(new_leader, seconds=10)
        if target is None:
            name_problems(report.result["leader"])
        report.say(f"{report.result['leader']} is the leader.")
    return Exit.OK


def resync(arguments: argparse.Namespace, report: Report) -> Exit:
    cluster = clusters.find(arguments)
    member = cluster.member(arguments.node)
    if arguments.donor is not None:
        cluster.member(arguments.donor)
    consent = ", keep_references => true" if arguments.keep_references else ""      # extension 1.5 lacks it
    with cluster.connect(member) as node, node.another() as watcher:
        if not report.step(f"replace the replicated data of {arguments.node} with that of "
                           f"{arguments.donor or 'another node'}"):
            return Exit.OK
        while True:
            try:
                node.run_watched(lambda: clusters.show_progress(watcher, report),
                                 f"SELECT quorum.resync(%s, %s{consent})", arguments.donor,
                                 arguments.drop_local_objects)
                break
            except Failure as failure:
                # The resync of an interrupted run goes on, and nobody learns how it ends.
                if failure.sqlstate != OBJECT_IN_USE:
                    raise
                clusters.show_progress(watcher, report)
                time.sleep(clusters.RETRY_SECONDS)
    report.say(f"{arguments.node} is resynchronized.")
    return Exit.OK


def remove(arguments: argparse.Namespace, report: Report) -> Exit:
    """The node keeps its data.  The name may also be that of a join which was given up."""
    cluster = clusters.find(arguments)
    name = arguments.node
    members = cluster.members()
    is_member = any(member["node_name"] == name for member in members)
    if is_member:
        staying = [member for member in members if member["is_voter"] and member["node_name"] != name]
        if len(staying) == 2:
            report.warn("two voters remain, which tolerate no failure")

        # A removal that the cluster is going to refuse needs no switchover.
        running = [member["role"] for member in staying if member["reachable"]]
        if (clusters.status_of(cluster.entry)["leader_name"] == name
                and len(running) > len(staying) // 2 and set(running) != {"witness"}):
            restart.switch_over(cluster.entry, name, report, successor.for_departure(cluster, report).name)
            cluster.entry = cluster.entry.another()
        if report.step(f"remove {name} from the cluster"):
            try:
                cluster.entry.run("SELECT quorum.remove_node(%s)", name)
            except Unreachable:
                # A former primary closes its connections.
                cluster.entry = cluster.entry.another()
                if clusters.status_of(cluster.entry)["role"] != "removed":
                    cluster.entry.run("SELECT quorum.remove_node(%s)", name)
            for warning in cluster.entry.take_warnings():
                report.warn(warning)
    elif cluster.entry.value("SELECT true FROM quorum.log_holds WHERE node_name = %s", name):
        if report.step(f"stop keeping the log for {name}"):
            cluster.entry.run("SELECT quorum.release_log(%s)", name)
    else:
        report.warn(f'the cluster has no node named "{name}"')
    return Exit.OK
