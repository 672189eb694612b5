"""Whether the nodes that are to survive a failure together can talk to each other.

The cluster admits a node that only the leader can reach.  A missing link between two other nodes
then does no harm until the leader fails.
"""

from typing import Optional

from ..base.db import Connection, Row
from ..base.errors import Failure, Unreachable
from ..base.report import Report
from . import cluster as clusters
from .cluster import Cluster

# For this long after a start, a voter that refuses the links may only have an old address of this node.
SECONDS_FOR_NAME_SERVERS = 60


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


def awaited_after_start(local: Connection) -> Optional[str]:
    """The link without which the loss of another voter would stop the cluster.  Voters that are down do not count.

    This node's own view is enough: it has the reports of the voters that it reaches, with all of their links.
    """
    own, is_new = local.run("SELECT node_name, now() < pg_postmaster_start_time() + make_interval(secs => %s)"
                            " FROM quorum.status", SECONDS_FOR_NAME_SERVERS)[0]
    members = {row["node_name"]: row for row in local.rows("SELECT * FROM quorum.nodes")}
    voters = {name: member for name, member in members.items() if member["is_voter"]}
    if own not in voters:
        return None
    running = {name for name, voter in voters.items() if name != own and not (
        voter["trouble"] in ("unreachable", "stopped") or voter["role"] == "removed" or voter["joining"]
        or voter["trouble"] == "refused" and voter["role"] is None and not is_new)}
    missing = {}
    for name in sorted(running):
        if voters[name]["role"] is None or voters[name]["reported_at"] is None:
            missing[name] = f'this node has no link to node "{name}"'
    for name in [*sorted(running), own] if running else []:
        # The view shows the worst of all links to a node.  One that is still connecting has no error.
        if voters[name]["link_state"] != "up":
            source = (voters[name]["link_error"] or "").partition(": ")[0]
            if source not in members:
                missing.update(dict.fromkeys(running if name == own else [name], f'a link to node "{name}" is not up'))
            elif source in running or source == own:
                missing[source if name == own else name] = f'node "{source}" has no link to node "{name}"'

    # With this node and without the next one, as many remain as there are others with links.
    return None if len(running) - len(missing) > len(voters) // 2 else next(iter(missing.values()), None)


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
