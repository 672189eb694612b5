"""Whether the nodes that are to survive a failure together can talk to each other.

The cluster admits a node that only the leader can reach.  A missing link between two other nodes
then does no harm until the leader fails.
"""

from typing import Optional

from . import cluster as clusters
from .cluster import Cluster
from .db import Row
from .errors import Failure, Unreachable
from .report import Report


def _missing(source: Row, target: Row, why: Optional[str]) -> Failure:
    one, other = source["node_name"], target["node_name"]
    return Failure(f'node "{one}" has no link to node "{other}"' + (f"\n{why}" if why else ""),
                   f'If a login fails, run "quorumctl allow {clusters.address_of(target)}" on {one} '
                   f'and "quorumctl allow {clusters.address_of(source)}" on {other}. Otherwise, '
                   "check the network between them. Then run this command again.")


def _check_once(cluster: Cluster, names: list[str]) -> None:
    members = {member["node_name"]: member for member in cluster.current_members()}
    nodes = {name: member for name, member in members.items()
             if name in names or member["is_voter"] and member["reachable"]}

    # Each node is asked, because only its own view is sure to include its own links.
    for name, member in nodes.items():
        try:
            with cluster.connect(member) as node:
                seen = {row["node_name"]: row for row in cluster.members(node)}
        except Unreachable as failure:
            if name == names[0]:
                raise
            raise _missing(nodes[names[0]], member, str(failure)) from None
        for other, target in nodes.items():
            row = seen.get(other, {})
            if other == name or row.get("link_state") == "up":
                continue

            # The view shows the worst of all links to a node, which may be a read replica's.
            error = row.get("link_error") or ""
            source = next((each for each in members if error.startswith(f"{each}: ")), name)
            if source in nodes:
                raise _missing(nodes[source], target, error.removeprefix(f"{source}: "))


def require(cluster: Cluster, names: list[str], report: Report) -> None:
    """Waits for all links among these nodes and the running voters.  The first name is our own."""
    def check() -> None:
        try:
            _check_once(cluster, names)
        except Failure as failure:
            report.progress(str(failure).partition("\n")[0])
            raise

    if not report.dry_run:
        clusters.retry(check)


def warn_of_missing_voters(members: list[Row], report: Report) -> bool:
    """Returns whether a voter is down, so that the links to it could not be checked."""
    voters = [member for member in members if member["is_voter"]]
    down = [member["node_name"] for member in voters if not member["reachable"]]
    spare = len(voters) - len(down) - (len(voters) // 2 + 1)
    for name in down:
        report.warn(f'voter "{name}" is unreachable, so this node has no link to it'
                    + (", and the loss of one more voter stops the cluster" if spare < 1 else "")
                    + f'. Start it and run this command again, or run "quorumctl remove {name}".')
    if len(voters) == 2 and not down:
        report.warn("two voters tolerate no failure. Join a third node or a witness.")
    return bool(down)
