"""What would be lost with the data that "join", "heal" or "run" replaces."""

import re
import struct
from pathlib import Path
from typing import Optional

from ..base.db import Connection
from ..base.errors import Failure
from ..base.report import Report
from ..membership import discovery
from ..membership import cluster as clusters
from ..node import other_databases
from ..node.server import Server
from . import staging

PG_DATABASE, FIRST_NORMAL_OID, NAME_BYTES = 1262, 16384, 64

UNREPLICATED = ("SELECT kind || ' ' || object || ' (' || reason || ')'"
                " FROM quorum.unreplicated_objects WHERE kind <> 'database' ORDER BY kind, object")

# The same, without what a join creates again.  A failover empties unlogged tables anyway, but in
# multi-primary mode their rows are local data.  A quarantined table may be right, and the majority wrong.
IRREPLACEABLE = """
    SELECT kind || ' ' || object || ' (' || reason || ')' FROM quorum.unreplicated_objects AS u
    WHERE CASE WHEN reason = 'unlogged' THEN %s AND pg_relation_size(objid) > 0
               WHEN kind = 'role' THEN objid NOT IN (SELECT member FROM pg_auth_members
                                                     WHERE roleid = 'quorum_peer'::regrole)
               WHEN (kind, object) = ('schema', 'public') THEN EXISTS (
                   SELECT FROM pg_depend WHERE (refclassid, refobjid) = ('pg_namespace'::regclass, u.objid))
               ELSE kind <> 'database' END
    UNION ALL
    SELECT 'the rows of quarantined table ' || relation FROM quorum.table_health
    JOIN quorum.replicated_table USING (table_id) WHERE quarantined_index IS NOT NULL
    ORDER BY 1"""
OF_THE_SERVER = """
    SELECT 'role ' || rolname FROM pg_roles WHERE oid >= 16384
    UNION ALL SELECT 'tablespace ' || spcname FROM pg_tablespace WHERE oid >= 16384
    UNION ALL SELECT 'subscription ' || subname FROM pg_subscription
    UNION ALL SELECT 'replication slot ' || slot_name FROM pg_replication_slots
    UNION ALL SELECT 'prepared transaction ' || gid FROM pg_prepared_xacts"""


def _databases(server: Server, local: Connection, replicated: Optional[str]) -> list[str]:
    return [f"database {name} ({local.value('SELECT pg_size_pretty(pg_database_size(%s::oid))', oid)})"
            for name, oid in other_databases.names(server, local, replicated or "", are_to_be_deleted=True).items()]


def lineage(local: Connection) -> tuple[int, ...]:
    """As discovery.lineage_of(), but also if the journal is damaged."""
    for found in (discovery.lineage_of(local), *local.run("SELECT cluster_id, branch FROM quorum.lineage")):
        if None not in found:
            return found
    raise Failure("this node does not know which cluster its data is from")


def _in_open_database(local: Connection, keeps_unlogged_rows: bool) -> list[str]:
    if not clusters.has_extension(local):  # the node has stopped just after it created this database
        return ["tables"] if local.value(other_databases.OWN_TABLES) else []
    return [line for line, in local.run(IRREPLACEABLE, keeps_unlogged_rows)]


def _in_closed_database(local: Connection, oid: int) -> list[str]:
    if not local.value("SELECT to_regproc('quorum.local_data')"):  # since extension 1.4
        return ["whatever is local"]
    return [line for line, in local.run("SELECT quorum.local_data(%s)", oid) if line]


def only_here(server: Server, local: Connection) -> list[str]:
    """What a clone would not bring back to this member."""
    found = [f"database {name}"
             for name in other_databases.names(server, local, local.database, are_to_be_deleted=True)]
    if clusters.capture_state(local) != "complete" and not clusters.is_witness(local):
        found.append(f"the parts of database {local.database} that are not replicated")
    keeps_unlogged_rows = local.value("SELECT writes FROM quorum.write_mode") != "leader"
    in_home = _in_open_database(local, keeps_unlogged_rows)
    are_open = local.databases("datallowconn")
    for name, oid in local.databases(f"datname <> current_database() AND {clusters.HAS_CLUSTERS_LABEL}"
                                     " AND datconnlimit <> -2").items():
        if name in are_open:
            with server.connect(name, "SQL_ASCII") as other:
                lines = _in_open_database(other, keeps_unlogged_rows)
        else:
            lines = _in_closed_database(local, oid)

        # Every database lists the objects of the whole server, such as roles.
        found += [f"{line} in database {name}" for line in lines if line not in in_home]
    return in_home + found


def _ask_server(server: Server, replicated: Optional[str]) -> list[str]:
    with server.connect(replicated or "postgres") as local:
        return _databases(server, local, replicated) + [
            line for line, in local.run(UNREPLICATED if replicated else OF_THE_SERVER)]


def _read_pg_database(data: Path) -> bytes:
    """The catalog's file has another number after a VACUUM FULL."""
    try:
        mapping = (data / "global" / "pg_filenode.map").read_bytes()
        pairs = struct.iter_unpack("II", mapping[:len(mapping) // 8 * 8])
        number = next((number for oid, number in pairs if oid == PG_DATABASE), PG_DATABASE)
        return (data / "global" / str(number)).read_bytes()
    except OSError:
        return b""


def _read_files(data: Path, replicated: Optional[str]) -> list[str]:
    """Starting the server would change its data, and might revive a cluster that was given up."""
    catalog, lines = _read_pg_database(data), []
    oids = {int(entry.name) for parent in [data / "base", *staging.tablespace_directories(data)]
            for entry in parent.glob("[0-9]*") if entry.name.isdigit()}
    for oid in sorted(oids):
        # A row begins with the OID and the padded name.  A renamed database has several rows.
        rows = re.findall(re.escape(struct.pack("I", oid)) + b"(?=(.{%d}))" % NAME_BYTES, catalog, re.S)
        found = sorted({row.rstrip(b"\0").decode(errors="replace") for row in rows
                        if re.fullmatch(b"[^\0]+\0+", row)})
        name = " or ".join(found) or f"with OID {oid}"
        if name == replicated:
            lines.append(f"any local objects in database {name}")
        elif oid >= FIRST_NORMAL_OID or name not in ("template0", "template1"):
            lines.append(f"database {name}")
    return lines + [f"replication slot {slot.name}" for slot in sorted(data.glob("pg_replslot/*"))]


def report_losses(server: Server, replicated: Optional[str], report: Report) -> None:
    """"replicated" is the database that the cluster has too, if this server is a member of it."""
    try:
        lines, advice = _ask_server(server, replicated), []
    except Failure:
        lines = _read_files(server.data, replicated)
        advice = ["The server does not answer; while it runs, --dry-run shows more."]
    report.result["only_on_this_server"] = lines
    if lines:
        report.warn("\n".join([f'the data in "{server.data}" includes what the cluster does not '
                               "replicate:", *(f"    {line}" for line in lines), *advice]))
