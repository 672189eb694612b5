"""A cluster, seen from the node that the user named, and connections to its other members."""

import argparse
import os
import re
import time
from typing import Callable, Optional, TypeVar

from ..base import db, passwords
from ..base.address import Address
from ..base.db import Connection, Conninfo, Row
from ..base.errors import Failure, Refused, Unreachable, UsageError
from ..base.report import Report
from ..node import server

PREVIOUS_RELEASE = "1.5"

TIMEOUT_SECONDS = 30
RETRY_SECONDS = 0.2

# A condition on pg_database.  The server labels the databases of a replicated instance.
HAS_CLUSTERS_LABEL = ("oid IN (SELECT objoid FROM pg_shseclabel WHERE provider = 'pg_quorum_cluster'"
                      " AND classoid = 'pg_database'::regclass)")

T = TypeVar("T")


def retry(attempt: Callable[[], T], seconds: float = TIMEOUT_SECONDS) -> T:
    """Repeats an idempotent action for as long as an election or a reconnection may take."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            return attempt()
        except Failure as failure:
            if isinstance(failure, Refused) or time.monotonic() > deadline:
                raise
        time.sleep(RETRY_SECONDS)


def conninfo_of(member: Row) -> Conninfo:
    return db.parse_conninfo(member["conninfo"])


def address_of(member: Row) -> Address:
    conninfo = conninfo_of(member)
    return Address(conninfo.get("host") or conninfo["hostaddr"], int(conninfo.get("port", 5432)))


def library_is_loaded(local: Connection) -> bool:
    return local.setting("quorum.database") == local.database


def has_extension(local: Connection) -> bool:
    return bool(local.value("SELECT true FROM pg_extension WHERE extname = 'pg_quorum'"))


def version_numbers(version: str) -> list[int]:
    return [int(part) for part in re.findall("[0-9]+", version)]


def is_outdated(node: Connection) -> bool:
    """Whether the extension is older than the previous release.  This release's library updates it at its start."""
    version = node.value("SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum'")
    return version is not None and version_numbers(version) < version_numbers(PREVIOUS_RELEASE)


def status_of(connection: Connection) -> Row:
    if connection.value("SELECT to_regclass('quorum.status')") is None:
        raise Refused(f'database "{connection.database}" of {connection.label} does not have the '
                      "extension pg_quorum", "Name the database of the setting quorum.database.")
    return connection.rows("SELECT * FROM quorum.status")[0]


def check_quorum(local: Connection) -> None:
    status = status_of(local)
    if not status["has_quorum"] or not local.value("SELECT quorum.is_ready()"):
        raise Failure("this node has no quorum", status["last_error"] or "")


def problems_of(node: Connection) -> list[Row]:
    """What the nodes report of themselves, without their trouble and the state of the quorum.

    Empty if the role may not monitor the cluster."""
    if not node.value("SELECT has_table_privilege('quorum.problems', 'SELECT')"):
        return []
    return node.rows("SELECT * FROM quorum.node_problems() ORDER BY node_name, problem")


def describe_problem(problem: Row) -> str:
    about = f" ({problem['detail']})" if problem["detail"] else ""
    return f"{problem['node_name']} {problem['description']}{about}. {problem['remedy']}"


def can_store_config(node: Connection) -> bool:
    """Whether this session could change the settings and login rules that the cluster stores."""
    return bool(status_of(node)["has_quorum"] and node.value("SELECT current_setting('is_superuser')::bool"))


def capture_state(node: Connection) -> str:
    return str(node.value("SELECT state FROM quorum.capture_status"))


def replicates_database(node: Connection) -> bool:
    return capture_state(node) in ("complete", "incomplete")


def replicates_instance(node: Connection) -> bool:
    """Reads the catalog, so that any database can answer."""
    return bool(node.value("SELECT true FROM pg_shseclabel WHERE provider = 'pg_quorum_cluster'"
                           " AND classoid = 'pg_database'::regclass AND label = 'instance'"))


def may_call(node: Connection, function: str) -> bool:
    """Also false if the function does not exist."""
    return bool(node.value("SELECT has_function_privilege(to_regproc(%s), 'EXECUTE')", function))


def reload_function(node: Connection) -> str:
    """Extension 1.5 lacks the first, and its peer role may call the second."""
    return "quorum.reload_conf" if may_call(node, "quorum.reload_conf") else "pg_reload_conf"


def is_witness(node: Connection) -> bool:
    """The role shows that only of a voter."""
    try:
        status = status_of(node)
        if status["role"] == "witness" or status["node_name"] is None:
            return bool(status["role"] == "witness")
        return bool(node.value("SELECT is_witness FROM quorum.node_identity()"))
    except Refused:
        return False


def is_joining(node: Connection) -> bool:
    """Asks the node itself, because its reports reach the others later."""
    return bool(node.value(
        "SELECT joining FROM quorum.nodes WHERE node_name = (SELECT node_name FROM quorum.status)"))


def show_progress(node: Connection, report: Report) -> None:
    """Of the copy or other long operation that runs on the node."""
    for copy in node.rows("SELECT * FROM quorum.snapshot_progress WHERE phase <> 'done'"):
        if copy["phase"] == "waiting to retry" and (reason := status_of(node)["last_error"]):
            report.progress(reason)
            return
        report.progress(f"{copy['phase']}, {copy['tables_done']} of {copy['tables_total']} tables",
                        (copy["bytes_received"] or 0) / max(copy["bytes_estimated"] or 0, 1))
        return
    for work in node.rows("SELECT * FROM quorum.progress WHERE total > 0 LIMIT 1"):
        report.progress(f"{work['done']} of {work['total']} {work['unit']}",
                        work["done"] / work["total"])


class Cluster:
    def __init__(self, entry: Connection, credentials: Conninfo) -> None:
        """The credentials override those in the members' connection strings."""
        self.entry = entry
        self._credentials = credentials
        self.entry_name: str = status_of(entry)["node_name"]
        if self.entry_name is None:
            raise Refused(f"{entry.label} is not a member of a cluster")
        if is_outdated(entry):
            raise Failure(f"the extension on {entry.label} is older than version {PREVIOUS_RELEASE}",
                          "Stop all nodes, install this release, and start them. Each then updates its extension.")

    def members(self, seen_from: Optional[Connection] = None) -> list[Row]:
        return (seen_from or self.entry).rows(
            "SELECT *, extract(epoch FROM lag_time) AS lag_seconds FROM quorum.nodes"
            " ORDER BY node_name")

    def member(self, name: str) -> Row:
        for member in self.members():
            if member["node_name"] == name:
                return member
        raise Refused(f'the cluster has no node named "{name}"')

    def connect(self, member: Row) -> Connection:
        if member["node_name"] == self.entry_name:
            return self.entry.another()
        conninfo = {"hostaddr": "", "port": "5432", **conninfo_of(member)}
        if self._credentials.get("user", conninfo.get("user")) != conninfo.get("user"):
            for option in ("sslcert", "sslkey", "passfile"):  # these are the peer role's
                conninfo.pop(option, None)
        return Connection(passwords.for_member({**conninfo, **self._credentials}), f'node "{member["node_name"]}"')

    def on_leader(self, action: Callable[[Connection], T]) -> T:
        """Runs an idempotent action on the leader, and again if there is a failover."""

        def attempt() -> T:
            leaders = [member for member in self.members() if member["is_leader"]]
            if leaders:
                with self.connect(leaders[0]) as leader:
                    status = status_of(leader)
                    if status["role"] == "leader" and status["has_quorum"]:
                        return action(leader)
            raise Failure("the cluster has no leader", "Start a majority of its voters.")

        def attempt_unless_cut_off() -> T:
            try:
                return attempt()
            except Unreachable:
                # A failover closes the connections of the former primary.
                self.entry.close()
                self.entry = self.entry.another()
                raise

        return retry(attempt_unless_cut_off)

    def current_members(self) -> list[Row]:
        """As the leader knows them; another node may be behind."""
        return self.on_leader(self.members)


def connect(arguments: argparse.Namespace) -> Connection:
    """To the node that the command line names.  There is no default."""
    if arguments.cluster or arguments.pgdata:
        local = server.find(arguments)
        return local.connect(arguments.dbname or local.setting("quorum.database") or "postgres")
    if arguments.dbname is None and not os.environ.keys() & {"PGHOST", "PGSERVICE"}:
        raise UsageError("no node is named", "Use -d with a connection string, --cluster or -D.")
    conninfo = db.parse_conninfo(arguments.dbname or "")
    if arguments.username:
        conninfo["user"] = arguments.username
    return Connection(conninfo, "the node")


def find(arguments: argparse.Namespace) -> Cluster:
    entry = connect(arguments)
    if entry.is_local or arguments.cluster or arguments.pgdata:
        # A local login means nothing to the other nodes, so use the peer role as the server does.
        return Cluster(entry, {name: value for name, value in entry.conninfo.items()
                               if name == "passfile"})
    credentials = {name: value for name, value in entry.conninfo.items()
                   if name not in ("host", "hostaddr", "port", "dbname", "target_session_attrs")}
    return Cluster(entry, {**credentials, "user": entry.user})
