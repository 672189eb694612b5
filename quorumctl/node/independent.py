"""Servers that have data and a configuration of their own, and share only some tables.

A server is independent if its database is not replicated as a whole.  quorumctl gives such a server no
other settings than those of pg_quorum.  data/old_data.py finds the data that only one server has,
whether or not that is independent.
"""

import re

from ..base.address import Address
from ..base.db import Connection
from ..base.errors import Refused
from ..base.report import Report
from ..data import new_data
from ..membership import cluster as clusters
from . import settings, suitability
from .server import Server

HOW_TO_REJOIN = ("To make it a member again, call quorum.rejoin_cluster() on it. That keeps its local data, "
                 "and gives its replicated tables the cluster's rows.")


def is_independent(node: Connection) -> bool:
    """For a member.  A witness replicates no database, but is not meant to have data either."""
    return clusters.capture_state(node) == "off" and not clusters.is_witness(node)


def has_own_clients(node: Connection) -> bool:
    """And so its own settings and login rules.  In single-primary mode, the clients follow the leader."""
    return can_join(node) and not clusters.is_witness(node)


def can_join(donor: Connection) -> bool:
    """In single-primary mode, a follower could not write to its own tables."""
    return clusters.capture_state(donor) == "off" and clusters.status_of(donor)["writes"] == "any"


def how_to_join(donor: Connection) -> str:
    """The beginning of a hint for a server that has data of its own."""
    if can_join(donor):
        return "To join with its own data, start the server if it is stopped, and use --logical. "
    if clusters.capture_state(donor) == "off":
        return "To join with its own data, call quorum.set_writes('any') on a member, and use --logical. "
    return ""


def _plain_locale(name: object) -> str:
    """At least as lenient as the server's check, which follows."""
    return re.sub("[^a-z0-9]", "", str(name).lower()).replace("posix", "c")


def check_server(server: Server, donor: Connection, database: str, report: Report) -> None:
    """The server is in use, so it should not be restarted only to be refused."""
    with server.connect("postgres") as local:
        if suitability.show(suitability.server_findings(local), report):
            raise Refused("this server cannot become a node")
        if not local.databases("datname = %s", database):
            return
    with server.connect(database) as local:
        ours = new_data.locale_of(local)
    for name, theirs in new_data.locale_of(donor).items():
        if _plain_locale(ours.get(name)) != _plain_locale(theirs):
            raise Refused(f'database "{database}" has {name} "{ours.get(name)}" here, and "{theirs}" on '
                          f"{donor.label}", "Restore it into a database with the cluster's encoding and locale.")


def wanted_settings(server: Server, donor: Connection, node: Address, report: Report) -> settings.Settings:
    """What needs a restart.  quorum.join() copies the other settings, and likewise keeps the server's own."""
    at_start = {name for name, in donor.run("SELECT name FROM pg_settings WHERE context = 'postmaster'")}
    wanted = {name: value for name, value in settings.of_pg_quorum(donor).items()
              if name in at_start and not server.setting(name)}
    wanted.update(settings.for_node(server, donor.database, node))
    if donor.setting("quorum.cluster_slots") == "on":
        wanted["wal_level"] = "logical"
    if not server.is_running():  # an interrupted run has decided on the limits
        return {name: value for name, value in wanted.items() if name not in settings.MINIMUM}
    with server.connect("postgres") as local:
        settings.protect_standbys(server, local, wanted, report)
    return wanted
