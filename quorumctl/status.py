"""status: the members and their health, once."""

import argparse

from . import cluster as clusters
from . import top
from .errors import Exit
from .report import Report, table


def status(arguments: argparse.Namespace, report: Report) -> Exit:
    cluster = clusters.find(arguments)
    own = clusters.status_of(cluster.entry)
    members = cluster.members()
    report.result.update(status=own, nodes=members)

    rows = [["NODE", "ADDRESS", "ROLE", "VOTES", "LAG", "STATE"]]
    rows += [[member["node_name"], str(clusters.address_of(member)), member["role"] or "?",
              "yes" if member["is_voter"] else "no", top.seconds_text(member["lag_seconds"]),
              member["trouble"] or ("joining" if member.get("joining") else "ok")]
             for member in members]
    report.say(top.status_line(own), "", *table(rows))
    for member in members:
        detail = (member["last_error"] or member["trouble"] and member["link_error"]
                  or member.get("join_progress"))
        if detail:
            report.say(f"{member['node_name']}: {' '.join(detail.split())}")

    if not own["has_quorum"]:
        return Exit.NO_QUORUM
    return Exit.DEGRADED if any(member["trouble"] for member in members) else Exit.OK
