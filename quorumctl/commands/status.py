"""status: the members and their health, once."""

import argparse

from ..base.errors import Exit
from ..base.report import Report, table
from ..membership import cluster as clusters
from ..membership.cluster import describe_problem, problems_of
from ..node import other_databases
from . import top


def status(arguments: argparse.Namespace, report: Report) -> Exit:
    cluster = clusters.find(arguments)
    own = clusters.status_of(cluster.entry)
    members = cluster.members()
    problems = problems_of(cluster.entry)
    report.result.update(status=own, nodes=members, problems=problems)

    rows = [["NODE", "ADDRESS", "ROLE", "VOTES", "LAG", "STATE"]]
    rows += [[member["node_name"], str(clusters.address_of(member)), member["role"] or "?",
              "yes" if member["is_voter"] else "no", top.seconds_text(member["lag_seconds"]),
              member["trouble"] or ("joining" if member["joining"] else "ok")]
             for member in members]
    report.say(top.status_line(own), "", *table(rows))
    for member in members:
        detail = (member["last_error"] or member["trouble"] and member["link_error"]
                  or member["join_progress"])
        if detail:
            report.say(f"{member['node_name']}: {' '.join(detail.split())}")
    for problem in problems:
        report.say(describe_problem(problem))
    if local_databases := other_databases.local_in_instance(cluster.entry):
        report.result["local_databases"] = local_databases
        report.say(f"These databases are local to {cluster.entry_name}, and do not fail over: "
                   f"{', '.join(local_databases)}.")
    if own["has_quorum"] and own["failures_tolerated"] == 0 and len(members) > 1:
        report.say("The cluster survives no further failure.")
    if own["failover_problem"]:
        report.say(f"No replica can take over: {own['failover_problem']}.")

    if not own["has_quorum"]:
        return Exit.NO_QUORUM
    return Exit.DEGRADED if any(member["trouble"] for member in members) else Exit.OK
