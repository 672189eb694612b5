"""What would be lost with the data that "join", "recover", "heal" or "run" replaces (P23)."""

import re
import struct
from pathlib import Path
from typing import Any, Optional

from ..base.db import Connection
from ..base.errors import Failure, Refused
from ..base.report import Report
from ..membership import discovery
from ..membership import cluster as clusters
from ..node import independent, other_databases
from ..node.server import Server
from . import staging

PG_DATABASE, FIRST_NORMAL_OID, NAME_BYTES = 1262, 16384, 64

OPTION = "--delete-local-data"
MOST_NAMED = 10

UNREPLICATED = ("SELECT kind || ' ' || object || ' (' || reason || ')'"
                " FROM quorum.unreplicated_objects WHERE kind <> 'database' ORDER BY kind, object")

# The same, without what a join creates again.  A failover empties unlogged tables anyway, but in
# multi-primary mode their rows are local data.  An operator who asks for a rebuild has decided against a
# quarantined table, and about the place of each tablespace.  An automatic one spares the roles and tablespaces
# that it knows the clone to have, and physical slots, whose standbys cannot follow a clone anyway.
IRREPLACEABLE = """
    SELECT kind || ' ' || object || ' (' || reason || ')' FROM quorum.unreplicated_objects AS u
    WHERE CASE WHEN reason = 'unlogged' THEN %s AND pg_relation_size(objid) > 0
               WHEN kind IN ('role', 'tablespace') AND objid = ANY (%s::oid[]) THEN false
               WHEN kind = 'role' THEN objid NOT IN (SELECT member FROM pg_auth_members
                                                     WHERE roleid = 'quorum_peer'::regrole)
               WHEN rows_only THEN pg_relation_size(objid) > 0
               WHEN kind = 'replication slot' THEN NOT %s OR object NOT IN (
                   SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'physical')
               WHEN kind = 'tablespace' THEN %s
               WHEN (kind, object) = ('schema', 'public') THEN (%s OR reason = 'declared local') AND EXISTS (
                   SELECT FROM pg_depend WHERE (refclassid, refobjid) = ('pg_namespace'::regclass, u.objid))
               ELSE kind <> 'database' END
    UNION ALL
    SELECT 'the rows of quarantined table ' || relation FROM quorum.table_health
    JOIN quorum.replicated_table USING (table_id) WHERE quarantined_index IS NOT NULL AND %s
    ORDER BY 1"""

# Where the database is not replicated as a whole, an object needs no label to be local.  Of a marked
# table, only the constraints, defaults, sequences and unique indexes are shared.  IRREPLACEABLE has the
# local tables, and the parts of a local object go without saying.
UNLABELED = """
    WITH marked AS (
        SELECT 'pg_class'::regclass::oid AS classid, relation::oid AS objid FROM quorum.replicated_table
        WHERE schema_name <> 'quorum' AND schema_name NOT IN (SELECT schema_name FROM quorum.replicated_schema)),
    shared_schemas AS (
        SELECT tableoid, oid FROM pg_namespace
        WHERE nspname ~ '^pg_(toast_)?temp_' OR nspname = 'quorum'
            OR nspname IN (SELECT schema_name FROM quorum.replicated_schema)),
    passed_over AS (
        SELECT classid, objid FROM pg_depend
        WHERE deptype IN ('e', 'i') OR (refclassid, refobjid) IN (TABLE shared_schemas)
            OR deptype = 'a' AND refclassid = 'pg_class'::regclass AND (
                (refclassid, refobjid) NOT IN (TABLE marked)
                OR classid IN ('pg_constraint'::regclass, 'pg_attrdef'::regclass)
                OR objid IN (SELECT indexrelid FROM pg_index WHERE indisunique UNION SELECT seqrelid FROM pg_sequence))
            OR classid = 'pg_constraint'::regclass AND refclassid = 'pg_type'::regclass
        UNION SELECT tableoid, oid FROM pg_class WHERE relkind IN ('r', 'm')
        UNION SELECT tableoid, oid FROM pg_trigger WHERE tgisinternal
        UNION SELECT tableoid, oid FROM pg_extension WHERE extname = 'pg_quorum')
    SELECT pg_describe_object(classid, objid, 0) FROM (
        SELECT classid, objid FROM pg_depend WHERE objid >= 16384
        UNION SELECT tableoid, oid FROM pg_publication
        EXCEPT TABLE passed_over) AS own
    UNION ALL
    SELECT 'the privileges on table ' || oid::regclass FROM pg_class
    WHERE (tableoid, oid) IN (TABLE marked) AND (relrowsecurity OR relacl <> acldefault('r', relowner))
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


def _in_clone_of(donor: Connection, local: Connection) -> list[int]:
    """The OIDs of the donor's tablespaces here, and of the local roles that a join has copied and disabled."""
    tablespaces = [name for name, in donor.run("SELECT spcname FROM pg_tablespace")]
    roles = set(donor.run("SELECT oid, rolname FROM pg_roles"))
    return [oid for oid, name in local.run("SELECT oid, spcname FROM pg_tablespace") if name in tablespaces] + [
        role[0] for role in local.run("SELECT oid, rolname FROM pg_roles WHERE NOT rolcanlogin") if role in roles]


def _lines(rows: list[tuple[Any, ...]]) -> list[str]:
    """An object that is dropped during the query has no name."""
    return [line for line, in rows if line]


def _in_open_database(local: Connection, keeps_unlogged_rows: bool, in_clone: list[int],
                      is_automatic: bool) -> list[str]:
    if not clusters.has_extension(local):  # the node has stopped just after it created this database
        return ["tables"] if local.value(other_databases.OWN_TABLES) else []
    return _lines(local.run(IRREPLACEABLE, keeps_unlogged_rows, in_clone, *[is_automatic] * 4))


def _in_closed_database(local: Connection, oid: int) -> list[str]:
    return _lines(local.run("SELECT quorum.local_data(%s)", oid))


def only_here(server: Server, local: Connection, requested_in: Optional[clusters.Cluster] = None,
              cloned_from: Optional[clusters.Cluster] = None) -> list[str]:
    """What a clone would not bring back to this member.

    The cluster is given if an operator has asked for the rebuild.  An automatic one is also stopped by
    what is merely doubtful, and never replaces an independent server.  It has fewer doubts if it gives the
    cluster whose entry node it is going to clone.
    """
    is_automatic, state = requested_in is None, clusters.capture_state(local)
    is_independent = independent.is_independent(local)

    # Independent servers may well have unrelated databases with the same name and OID.
    cluster = requested_in or cloned_from
    copies = other_databases.frozen_copies(local, cluster) if cluster and not is_independent else set()
    in_clone = _in_clone_of(cloned_from.entry, local) if cloned_from else []
    found = [f"database {name}" for name in other_databases.names(server, local, local.database, are_to_be_deleted=True)
             if name not in copies]
    if state == "off" and not is_automatic:
        found += _lines(local.run(UNLABELED))
    elif is_independent or is_automatic and state != "complete" and not clusters.is_witness(local):
        found.append(f"the parts of database {local.database} that are not replicated")
    keeps_unlogged_rows = local.value("SELECT writes FROM quorum.write_mode") != "leader"
    in_home = _in_open_database(local, keeps_unlogged_rows, in_clone, is_automatic)
    are_open = local.databases("datallowconn")
    for name, oid in local.databases(f"datname <> current_database() AND {clusters.HAS_CLUSTERS_LABEL}"
                                     " AND datconnlimit <> -2").items():
        if name in are_open:
            with server.connect(name, "SQL_ASCII") as other:
                lines = _in_open_database(other, keeps_unlogged_rows, in_clone, is_automatic)
        else:
            lines = _in_closed_database(local, oid)

        # Every database lists the objects of the whole server, such as roles.
        found += [f"{line} in database {name}" for line in lines if line not in in_home]
    return in_home + found


def on_plain_server(server: Server, local: Connection) -> list[str]:
    """For a server that is no member, so that nothing of it is known to be in the cluster."""
    are_open = local.databases("datallowconn")
    return [f"database {name}" for name in other_databases.names(server, local, "", are_to_be_deleted=True)
            if name not in are_open or not other_databases.is_empty(server, name)
            ] + [line for line, in local.run(OF_THE_SERVER)]


def refusal(found: list[str], hint: str) -> Refused:
    more = f", and {len(found) - MOST_NAMED} more" if len(found) > MOST_NAMED else ""
    return Refused("only this node has " + ", ".join(found[:MOST_NAMED]) + more, hint)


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


def database_oids(data: Path) -> set[int]:
    return {int(entry.name) for parent in [data / "base", *staging.tablespace_directories(data)]
            for entry in parent.glob("[0-9]*") if entry.name.isdigit()}


def _read_files(data: Path, replicated: Optional[str]) -> list[str]:
    """Starting the server would change its data, and might revive a cluster that was given up."""
    catalog, lines = _read_pg_database(data), []
    for oid in sorted(database_oids(data)):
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
