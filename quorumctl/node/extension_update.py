"""Updates the extension of a node whose library is newer, for a supervisor that calls this now and then.

An older library cannot serve a newer extension.  So the update waits until the cluster has left the older
release for good.  Until then, the operator can still put it back on any node.
"""

from ..base.db import Connection
from ..base.errors import Failure
from ..base.report import Report
from ..membership import cluster as clusters
from ..membership.cluster import version_numbers
from .server import Server

# Sessions that need the same lock queue up while the update waits for it.
LOCK_TIMEOUT = "100ms"
LOCK_NOT_AVAILABLE = "55P03"


def _is_safe(local: Connection, version: str) -> bool:
    status = clusters.status_of(local)
    if not status["has_quorum"]:
        return False
    members = local.rows("SELECT * FROM quorum.nodes")
    own = [member["newest_log_format"] for member in members if member["node_name"] == status["node_name"]]

    # The leader raises the format once all members have announced it, and no older library can follow then.
    if own != [status["log_format"]]:
        return False
    if any(member["version"] and version_numbers(member["version"]) < version_numbers(version)
           for member in members):
        return False

    # A clone under way has its donor's extension, and is refused if the leader's has become newer.
    return not any(member["joining"] for member in members) and not local.value("SELECT true FROM quorum.log_holds")


def _update(local: Connection, report: Report) -> bool:
    if not clusters.has_extension(local) or not clusters.library_is_loaded(local):
        return True
    installed, available = local.run("SELECT installed_version, default_version FROM pg_available_extensions"
                                     " WHERE name = 'pg_quorum'")[0]
    if version_numbers(installed) >= version_numbers(available):
        return True
    if clusters.is_outdated(local) or not _is_safe(local, available):
        return False
    if not report.step(f"update extension pg_quorum from {installed} to {available}"):
        return False
    local.run("SET default_transaction_read_only = off; SET lock_timeout = %s", LOCK_TIMEOUT)
    try:
        local.run("ALTER EXTENSION pg_quorum UPDATE")
    except Failure as failure:
        if failure.sqlstate != LOCK_NOT_AVAILABLE:
            raise
        report.say("the update is postponed, because a transaction uses objects of the extension")
        return False
    report.say(f"extension pg_quorum has version {available}")
    return True


def update_if_due(server: Server, report: Report) -> bool:
    """Returns whether nothing is left to do.  The server itself then updates its other databases."""
    try:
        if server.state() != "ready":
            return False
        with server.connect(server.setting("quorum.database") or "postgres") as local:
            return _update(local, report)
    except OSError as error:
        raise Failure(f"could not update the extension: {error}") from None
    finally:
        report.say()  # ends the step, whose duration would otherwise be shown until the next one
