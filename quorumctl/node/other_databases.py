"""The databases of a server that pg_quorum does not replicate.

A physical copy has them too, as they were when it was made.  If they took writes, a client with the
cluster's host list would use one or the other, depending on which nodes are up.  So a copy gets
them read-only, which target_session_attrs=read-write respects.  By that setting the server knows
that they are frozen, and refuses current reads.
"""

import contextlib
from typing import Optional

from ..base import files
from ..base.db import Connection
from ..base.errors import Failure, Refused
from ..base.report import Report
from ..data.undo import Undo
from ..membership import cluster as clusters
from .server import Server

READ_ONLY = "default_transaction_read_only"

# Beside READ_ONLY in postgresql.auto.conf, it tells that quorumctl has written that line.
IS_TEMPORARY = "quorumctl.read_only_is_temporary"

HOW_TO_WRITE = ("To make one writable on a node, run in it: BEGIN READ WRITE; "
                f"ALTER DATABASE name RESET {READ_ONLY}; COMMIT")

OWN_TABLES = ("SELECT count(*) FROM pg_class"
              " WHERE oid >= 16384 AND relkind IN ('r', 'm', 'S') AND relpersistence <> 't'")

# Whatever is in a user's schema, unless an extension has created it; large objects; foreign servers.
OWN_OBJECTS = """
    SELECT EXISTS (SELECT FROM pg_depend AS d JOIN pg_namespace AS n ON (n.tableoid, n.oid) = (refclassid, refobjid)
                   WHERE objid >= 16384 AND classid <> 'pg_extension'::regclass AND nspname !~ '^pg_'
                       AND (classid, objid) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype IN ('e', 'i')))
        OR EXISTS (TABLE pg_largeobject_metadata) OR EXISTS (TABLE pg_foreign_server)"""


def is_empty(server: Server, name: str) -> bool:
    with server.connect(name, "SQL_ASCII") as local:
        return not (local.value(OWN_TABLES) or local.value(OWN_OBJECTS))


def is_unused(server: Server, name: str, allows_connections: bool, is_to_be_deleted: bool) -> bool:
    """For the databases of initdb, to which programs connect in order to manage the server."""
    if name not in ("postgres", "template0", "template1"):
        return False
    if not allows_connections:
        return name == "template0" or not is_to_be_deleted
    if is_to_be_deleted:
        return is_empty(server, name)
    with server.connect(name) as local:
        return not local.value(OWN_TABLES)


def names(server: Server, local: Connection, replicated: str, are_to_be_deleted: bool = False) -> dict[str, int]:
    """With their OIDs.  With "" for the replicated database, the server is no member, and all count.

    A database of initdb counts if it has tables.  Before a deletion, it counts unless it is known to be empty.
    """
    # A connection limit of -2 marks what an interrupted DROP DATABASE has left.
    found = local.databases(f"datname <> %s AND datconnlimit <> -2 AND NOT (%s AND {clusters.HAS_CLUSTERS_LABEL})",
                            replicated, bool(replicated))
    are_open = local.databases("datallowconn")
    return {name: oid for name, oid in found.items()
            if not is_unused(server, name, name in are_open, are_to_be_deleted)}


def frozen_copies(local: Connection, cluster: clusters.Cluster) -> set[str]:
    """Those that make_read_only() has left on this member, while another member still has the original."""
    is_frozen = "oid IN (SELECT setdatabase FROM pg_db_role_setting WHERE setrole = 0 AND %s = ANY (setconfig))"
    frozen = set(local.databases(is_frozen, f"{READ_ONLY}=on").items())
    originals: set[tuple[str, int]] = set()
    for member in cluster.members() if frozen else []:
        with contextlib.suppress(Failure), cluster.connect(member) as node:
            originals.update(node.databases(f"NOT {is_frozen}", f"{READ_ONLY}=on").items())
    return {name for name, _ in frozen & originals}


def local_in_instance(node: Connection) -> list[str]:
    """Empty unless the cluster replicates the whole instance."""
    if not clusters.replicates_instance(node):
        return []
    return [name for name, in node.run(
        "SELECT datname FROM pg_database WHERE datname <> 'template0' AND datconnlimit <> -2"
        f" AND NOT {clusters.HAS_CLUSTERS_LABEL} ORDER BY datname")]


def refuse_to_leave_behind(server: Server, local: Connection) -> None:
    if found := names(server, local, local.database):
        raise Refused(f"these databases would not be replicated, and would not fail over: {', '.join(found)}",
                      "Add --all-databases, which needs single-primary mode, or move them to another server.")


def warn_before_joins(server: Server, local: Connection, report: Report) -> None:
    if found := names(server, local, local.database):
        report.warn(f"these databases are not replicated, and do not fail over: {', '.join(found)}. "
                    f"Nodes that join get read-only copies, which are never updated. {HOW_TO_WRITE}")


def close_server(server: Server) -> None:
    """Before a copy starts or is promoted, since only then can its databases be altered."""
    if server.setting(READ_ONLY) == "off":
        files.change_settings(server.auto_conf, {READ_ONLY: "on", IS_TEMPORARY: "on"})


def _set_read_only(server: Server, values: dict[int, Optional[str]]) -> None:
    """By the OID of the database.  None removes the setting."""
    with server.connect("postgres") as local:
        local.run(f"SET {READ_ONLY} = off; SET quorum.ddl = 'local'")
        for oid, value in values.items():
            local.alter_database(oid, f"RESET {READ_ONLY}" if value is None
                                 else f"SET {READ_ONLY} = {local.literal(value)}")


def make_read_only(server: Server, replicated: str, undo: Undo, report: Report) -> None:
    """The server recognizes a copy by this setting."""
    with server.connect("postgres") as local:
        found = names(server, local, replicated)
        if not found:
            return
        report.step(f"make the copies of {', '.join(found)} read-only")
        before = {oid: local.value(
            "SELECT split_part(entry, '=', 2) FROM pg_db_role_setting, unnest(setconfig) AS entry"
            " WHERE setdatabase = %s AND setrole = 0 AND split_part(entry, '=', 1) = %s", oid, READ_ONLY)
            for oid in found.values()}
        undo.add(lambda: _set_read_only(server, before))
        _set_read_only(server, dict.fromkeys(before, "on"))

        # Older sessions do not have that setting, and would become writable with the server.
        local.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datid = ANY (%s::oid[])"
                  " AND backend_type = 'client backend' AND pid <> pg_backend_pid()", list(found.values()))
    report.warn("these databases are not replicated, so their copies here are read-only and are "
                f"never updated: {', '.join(found)}. {HOW_TO_WRITE}")


def open_server(server: Server) -> None:
    """Undoes close_server(), also that of an earlier run."""
    def check() -> None:
        with server.connect("postgres") as local:
            if local.value("SELECT current_setting(%s, true)", IS_TEMPORARY):
                local.run("SELECT pg_reload_conf()")
                raise Failure("this server has not reloaded its configuration")

    if IS_TEMPORARY in map(files.name_in_line, files.read(server.auto_conf).splitlines()):
        files.change_settings(server.auto_conf, {READ_ONLY: None, IS_TEMPORARY: None})
    clusters.retry(check)
