"""From a physical standby, or a backup in recovery, to a promoted copy."""

import functools
import re
import time
from typing import Any, Optional

from ..base import db
from ..base.db import Connection, Row
from ..base.errors import Failure, Refused
from ..base.report import Report
from ..membership import voters
from ..membership import cluster as clusters
from ..membership.cluster import Cluster
from ..node import settings
from .undo import Undo

POLL_SECONDS = 0.1
STREAMING_TIMEOUT_SECONDS = 30
TABLES_NAMED = 10

# Links between nodes appear in pg_stat_replication too, but never stream.
STANDBYS = "SELECT lower(application_name) FROM pg_stat_replication WHERE state = 'streaming'"
RECEIVER = "SELECT pid FROM pg_stat_wal_receiver WHERE status = 'streaming'"

OPTION = re.compile(r"(\w+)\s*=\s*(?:'(?:\\.|[^'\\])*'|(?:\\.|[^\s\\])*)")  # of a connection string


def in_recovery(local: Connection) -> bool:
    return bool(local.value("SELECT pg_is_in_recovery()"))


def _application_name(local: Connection) -> str:
    text = local.setting("primary_conninfo")
    if not text.startswith(("postgres://", "postgresql://")):
        # The driver's libpq may be older than the server's, and would refuse the newer options.
        text = " ".join(match[0] for match in OPTION.finditer(text) if match[1] == "application_name")
    conninfo = db.parse_conninfo(text, allow_password=True)
    return (conninfo.get("application_name") or local.setting("cluster_name") or "walreceiver").lower()


def _copies_lost_without(name: str, primary: Connection) -> int:
    """How many copies the primary's commits have, if they cannot do without that standby; else 0."""
    count, names = voters.synchronous_standbys(primary)
    if name not in names and "*" not in names:
        return 0
    others = [other for other, in primary.run(STANDBYS) if other in names or "*" in names]
    if name in others:
        others.remove(name)
    return 0 if len(others) >= count else count + 1


def _data_nodes(cluster: Cluster) -> list[Row]:
    return [member for member in cluster.current_members()
            if member["role"] != "witness" and member["reachable"]]


def leave_synchronous_replication(cluster: Cluster, local: Connection, allow_fewer_copies: bool,
                                  undo: Undo, report: Report) -> None:
    """Before the standby restarts or is promoted, no commit may wait for it.

    But first the voters must provide the copies that it did.
    """
    name = _application_name(local)
    for member in _data_nodes(cluster):
        with cluster.connect(member) as primary:
            copies = _copies_lost_without(name, primary)
            if copies == 0:
                continue
            if not allow_fewer_copies:
                _refuse_other_databases(primary)
                _refuse_partial_replication(primary)
                _provide_copies(cluster, copies, report)
            _warn_of_local_tables(primary, report)
            if report.step(f"clear synchronous_standby_names on {member['node_name']}"):
                undo.add_after_restore(functools.partial(
                    _restore_names, cluster, member, name, _restoring_statement(primary), report))
                _clear_names(primary)


def _refuse_other_databases(primary: Connection) -> None:
    others = primary.value("SELECT string_agg(datname, ', ' ORDER BY datname) FROM pg_database"
                           " WHERE NOT datistemplate AND datname NOT IN ('postgres', current_database())"
                           f" AND NOT {clusters.HAS_CLUSTERS_LABEL}")
    if others:
        raise Refused(f"this synchronous standby also protects databases that pg_quorum does not "
                      f"replicate: {others}", "Move them elsewhere, or use --allow-fewer-copies.")


def _refuse_partial_replication(primary: Connection) -> None:
    if clusters.capture_state(primary) != "complete":
        raise Refused("this synchronous standby also protects data that pg_quorum does not replicate, "
                      f'because database "{primary.database}" is not replicated as a whole',
                      "See quorum.unreplicated_objects. Replicate the database first, or use "
                      "--allow-fewer-copies.")


def _warn_of_local_tables(primary: Connection, report: Report) -> None:
    """A standby does not have the rows of unlogged tables either."""
    names = [name for name, in primary.run(
        "SELECT object FROM quorum.unreplicated_objects JOIN pg_class ON oid = objid"
        " WHERE kind = 'table' AND relpersistence = 'p' ORDER BY object")]
    if names:
        more = f" and {len(names) - TABLES_NAMED} more" if names[TABLES_NAMED:] else ""
        report.warn(f"local tables of {primary.label} lose their synchronous copy: "
                    + ", ".join(names[:TABLES_NAMED]) + more)


def _provide_copies(cluster: Cluster, copies: int, report: Report) -> None:
    members = cluster.current_members()
    count = sum(member["is_voter"] for member in members)
    if voters.majority(count) >= copies:
        return
    learners = voters.waiting_learners(cluster, members, report)
    if voters.majority(count + len(learners)) < copies:
        raise Refused(f"without this synchronous standby, commits would have fewer than {copies} "
                      "copies", "Join a new node first, and this standby after it. Or use "
                      "--allow-fewer-copies.")
    voters.promote(cluster, learners, report)


def _clear_names(primary: Connection) -> None:
    primary.run("ALTER SYSTEM SET synchronous_standby_names = ''")
    primary.run(f"SELECT {clusters.reload_function(primary)}()")

    def check() -> None:
        if primary.setting("synchronous_standby_names"):
            raise Failure(f"{primary.label} still has synchronous_standby_names",
                          "Remove the setting from its command line.")

    clusters.retry(check)


def _restoring_statement(primary: Connection) -> str:
    """A value from another file must not end up in postgresql.auto.conf, where it would hide later edits."""
    value, source = primary.run("SELECT setting, sourcefile FROM pg_settings"
                                " WHERE name = 'synchronous_standby_names'")[0]
    if source and not source.endswith("/postgresql.auto.conf"):
        return "ALTER SYSTEM RESET synchronous_standby_names"
    return f"ALTER SYSTEM SET synchronous_standby_names = {primary.literal(value)}"


def _restore_names(cluster: Cluster, member: Row, name: str, statement: str, report: Report) -> None:
    """Only once the standby streams again, because until then every commit would wait."""
    def restore() -> None:
        with cluster.connect(member) as primary:
            if (name,) not in primary.run(STANDBYS):
                raise Failure("this standby does not stream from it")
            primary.run(statement)
            primary.run(f"SELECT {clusters.reload_function(primary)}()")

    report.step(f"restore synchronous_standby_names on {member['node_name']}")
    try:
        clusters.retry(restore, STREAMING_TIMEOUT_SECONDS)
    except Failure as failure:
        report.warn(f"commits on {member['node_name']} no longer wait for a synchronous standby: {failure}\n"
                    f"Once the standby streams, run there: {statement}; SELECT pg_reload_conf();")


def _not_replaying() -> Failure:
    return Failure("this standby does not replay WAL from its primary",
                   "See its log. To use it as it is, promote it and run this command again.")


def warn_of_slot(slot: str, report: Report) -> None:
    report.warn(f"replication slot {slot} may remain on this standby's upstream server, and keep "
                "WAL until the disk is full; drop it there with pg_drop_replication_slot()")


def find_slot(cluster: Cluster, local: Connection, report: Report) -> Optional[dict[str, Any]]:
    """The replication slot that this standby uses, and the member that has it."""
    slot = local.setting("primary_slot_name")
    if not slot or not local.setting("primary_conninfo"):
        return None

    def find() -> list[str]:
        # Several members may have a slot of this name.  Ours is active for as long as we stream.
        pid, found = local.value(RECEIVER), []
        for member in _data_nodes(cluster) if pid else []:
            with cluster.connect(member) as node:
                if node.value("SELECT active FROM pg_replication_slots WHERE slot_name = %s", slot):
                    found.append(member["node_name"])
        if pid is None or pid != local.value(RECEIVER):
            raise _not_replaying()
        return found

    found = clusters.retry(find, STREAMING_TIMEOUT_SECONDS)
    if len(found) != 1:
        warn_of_slot(slot, report)
        return None
    return {"node": found[0], "name": slot}


def drop_slot(cluster: Cluster, slot: dict[str, Any], report: Report) -> None:
    """It would keep WAL until the disk is full."""
    def drop() -> None:
        with cluster.connect(cluster.member(slot["node"])) as node:
            active = node.value("SELECT active FROM pg_replication_slots WHERE slot_name = %s",
                                slot["name"])
            if active and not report.dry_run:
                raise Failure(f"replication slot {slot['name']} on {slot['node']} is still in use")
            if active is not None and report.step(f"drop slot {slot['name']} on {slot['node']}"):
                node.run("SELECT pg_drop_replication_slot(%s)", slot["name"])

    clusters.retry(drop)


def allow_prepared_transactions(cluster: Cluster, report: Report) -> None:
    """Undoes settings.protect_standbys() on the members whose last standby has joined."""
    for member in _data_nodes(cluster):
        with cluster.connect(member) as node:
            if (node.value("SELECT current_setting(%s, true) = 'on' AND has_parameter_privilege(%s, 'ALTER SYSTEM')",
                           settings.PLAIN_STANDBYS, settings.PLAIN_STANDBYS)
                    and not settings.has_standbys(node)
                    and report.step(f"reset {settings.PLAIN_STANDBYS} on {member['node_name']}")):
                node.run(f"ALTER SYSTEM SET {settings.PLAIN_STANDBYS} = off")
                report.warn(f"after its next restart, {member['node_name']} accepts transactions that write "
                            "both replicated and local tables; a standby of it that has not joined must load "
                            "pg_quorum before then, or its replay pauses")


def _primary_position(cluster: Cluster, local: Connection) -> Optional[str]:
    """Where the WAL ends of the member that this standby follows: the one with its timeline."""
    timeline = local.value("SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming'")
    name = _application_name(local)
    for member in _data_nodes(cluster) if timeline else []:
        with cluster.connect(member) as node:
            if (name,) in node.run(STANDBYS) and timeline == node.value(
                    "SELECT timeline_id FROM pg_control_checkpoint()"):
                return str(node.value("SELECT pg_current_wal_flush_lsn()"))
    # A cascading standby knows only how far its own upstream server is.
    position = local.value("SELECT latest_end_lsn FROM pg_stat_wal_receiver"
                           " WHERE status = 'streaming' AND NOT pg_is_wal_replay_paused()")
    return position and str(position)


def _catch_up(cluster: Cluster, local: Connection, report: Report) -> None:
    """Replays what the primary has written until now.  The cluster holds its log from there on."""
    deadline = time.monotonic() + STREAMING_TIMEOUT_SECONDS
    target, replayed = None, None
    while True:
        target = target or _primary_position(cluster, local)
        position, behind = local.run("SELECT lsn, pg_wal_lsn_diff(%s, lsn)"
                                     " FROM pg_last_wal_replay_lsn() AS lsn", target)[0]
        if behind is not None:
            if behind <= 0:
                return
            report.progress(f"{behind // 2**20} MB of WAL to replay")
        if position != replayed:
            replayed, deadline = position, time.monotonic() + STREAMING_TIMEOUT_SECONDS
        elif time.monotonic() > deadline:
            raise _not_replaying()
        time.sleep(POLL_SECONDS)


def is_streaming(local: Connection) -> bool:
    return bool(local.value(RECEIVER + " AND NOT pg_is_wal_replay_paused()"))


def finish_replay(cluster: Cluster, local: Connection, is_standby: bool, report: Report) -> None:
    if is_standby and local.setting("primary_conninfo"):
        _catch_up(cluster, local, report)
        return

    # A restored backup ends its recovery by itself, or pauses at its target.  A standby that reads
    # an archive waits for more.
    while local.value("SELECT CASE WHEN pg_is_in_recovery() THEN NOT pg_is_wal_replay_paused() END"):
        if is_standby and local.value("SELECT wait_event ^@ 'Recovery' FROM pg_stat_activity"
                                      " WHERE backend_type = 'startup'"):
            return
        report.progress(f"recovering, at {local.value('SELECT pg_last_wal_replay_lsn()')}")
        time.sleep(POLL_SECONDS)


def promote(local: Connection, report: Report) -> None:
    if report.step("promote this server"):
        local.run("SELECT pg_promote(wait => false)")
        while in_recovery(local):
            time.sleep(POLL_SECONDS)
