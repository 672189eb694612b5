"""new-identifier: gives a physical copy a system identifier of its own.

Nodes write different WAL.  Backup tools and standbys tell servers apart only by the identifier, so
with a shared one they combine the files of two nodes without an error.

The identifier is in pg_control and in the first page header of each WAL segment, which no checksum
covers.  Both are changed in place.  Unlike pg_resetwal, that keeps the WAL, which recovery and the
replication slots need.

A new identifier keeps the lower half of the old one, in which initdb has put the microseconds and
its process ID.  So "join" can still recognize a backup of a member that no longer exists.
"""

import argparse
import os
import re
import secrets
import struct
from pathlib import Path
from typing import Optional

from . import cluster as clusters
from . import files
from . import server as servers
from .db import Connection
from .errors import Exit, Failure, Refused
from .report import Report
from .server import Server

# Exists from before the first change until after the last.
UNFINISHED = "quorumctl.identifier"

IDENTIFIER, CHECKSUM = struct.Struct("Q"), struct.Struct("I")
CONTROL_BYTES = 512  # PostgreSQL keeps the contents within one sector, so that a write is atomic
SEGMENT_NAME = re.compile(r"[0-9A-F]{24}(\.partial)?")
PLACE_IN_SEGMENT = struct.calcsize("HHIQI0Q")  # after the short page header, and its padding


def of(node: Connection) -> int:
    return int(node.value("SELECT system_identifier FROM pg_control_system()")) % 2**64


def are_related(one: int, other: int) -> bool:
    """Whether both servers descend from one initdb."""
    return (one - other) % 2**32 == 0


# ---- the files ----

def _crc32c(data: bytes, crc: int = 0) -> int:
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def _read_control(path: Path) -> bytes:
    """The bytes before the checksum.  Their number depends on the version and the platform."""
    contents, crc = path.read_bytes()[:CONTROL_BYTES], 0
    for end in range(CHECKSUM.size, len(contents) - CHECKSUM.size + 1, CHECKSUM.size):
        crc = _crc32c(contents[end - CHECKSUM.size:end], crc)
        if end > IDENTIFIER.size and contents.startswith(CHECKSUM.pack(crc), end):
            return contents[:end]
    raise Refused(f'"{path}" has an incorrect checksum')


def _overwrite(path: Path, place: int, data: bytes) -> None:
    with open(path, "r+b") as file:
        file.seek(place)
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


def _of_segment(path: Path) -> int:
    """0 for a segment that has only been preallocated."""
    with open(path, "rb") as file:
        file.seek(PLACE_IN_SEGMENT)
        return int(IDENTIFIER.unpack(file.read(IDENTIFIER.size).ljust(IDENTIFIER.size, b"\0"))[0])


def is_unfinished(data: Path) -> bool:
    return (data / UNFINISHED).exists()


def replace(data: Path, wanted: Optional[int] = None) -> int:
    """For a data directory whose server does not run.  After an interruption, call it again."""
    if (data / "postmaster.pid").exists() and not is_unfinished(data):
        raise Failure(f'the server in "{data}" has not shut down',
                      "Start it, and run this command again.")
    path = data / "global" / "pg_control"
    control = _read_control(path)
    old = int(IDENTIFIER.unpack_from(control)[0])
    new = wanted or old
    while new == old:
        new = (2**30 + secrets.randbelow(2**30)) << 32 | old % 2**32  # a positive bigint
    control = IDENTIFIER.pack(new) + control[IDENTIFIER.size:]

    files.write(data / UNFINISHED, "Run the interrupted quorumctl command again.\n")
    _overwrite(path, 0, control + CHECKSUM.pack(_crc32c(control)))

    # Recovery takes a segment with another identifier for the end of WAL.  With the newest segment
    # first, a server that is started too early finds either no checkpoint, or all WAL after it.
    for segment in sorted((data / "pg_wal").iterdir(), reverse=True):
        if SEGMENT_NAME.fullmatch(segment.name) and are_related(_of_segment(segment), old):
            _overwrite(segment, PLACE_IN_SEGMENT, IDENTIFIER.pack(new))
    (data / UNFINISHED).unlink()
    files.sync_directory(data)
    return new


# ---- a running server ----

def check_unused(server: Server, local: Connection) -> None:
    """Refuses while something depends on the present identifier."""
    names = local.value("SELECT string_agg(r.application_name, ', ')"
                        " FROM pg_stat_replication AS r JOIN pg_stat_activity AS a USING (pid)"
                        " WHERE a.datid IS NULL AND r.state IN ('catchup', 'streaming', 'backup')")
    if names:
        raise Refused(f"standbys or backups that follow this server would be cut off: {names}",
                      "Stop them, and create them again after the identifier has changed.")
    for database in local.databases("datallowconn AND oid IN (SELECT subdbid FROM pg_subscription WHERE subenabled)"):
        with server.connect(database, "SQL_ASCII") as subscriber:
            # The name of the slot that such a table uses on the publisher has the identifier in it.
            if subscriber.value("SELECT true FROM pg_subscription_rel WHERE srsubstate IN ('d', 'f')"):
                raise Refused(f'a subscription in database "{database}" is copying a table',
                              "Wait until it has finished.")


def renew(server: Server, report: Report) -> None:
    """Leaves the server stopped."""
    if server.is_running() and report.step("stop the server"):
        server.stop()
    if report.step("give the server a system identifier of its own"):
        replace(server.data)


def _start(server: Server, report: Report) -> None:
    if report.step("start the server"):
        server.start()


# ---- the command ----

def _is_shared(cluster: clusters.Cluster) -> bool:
    """A member that cannot be asked is an error, unless another has the same identifier."""
    own, unknown = of(cluster.entry), None
    for member in cluster.members():
        if member["node_name"] != cluster.entry_name:
            try:
                with cluster.connect(member) as node:
                    if of(node) == own:
                        return True
            except Failure as failure:
                unknown = failure
    if unknown:
        raise unknown
    return False


def _check_may_restart(cluster: clusters.Cluster) -> None:
    status = clusters.status_of(cluster.entry)
    if status["voters"] < 3 or not cluster.member(cluster.entry_name)["is_voter"]:
        return  # such a cluster stops with every restart
    if status["role"] == "leader":
        raise Refused("this node is the leader", 'Run "quorumctl switchover" first.')
    if status["voters_reachable"] <= status["quorum_size"]:
        raise Refused("the cluster would have no quorum while this node restarts",
                      'Wait until "quorumctl status" shows that all nodes are healthy.')


def new_identifier(arguments: argparse.Namespace, report: Report) -> Exit:
    server = servers.find(arguments)
    server.lock()
    is_member, was_running = server.node_name is not None, server.is_running()
    if any((server.data / name).exists() for name in ("standby.signal", "recovery.signal")):
        raise Refused("this server needs its source's identifier until it has left recovery",
                      "Promote it, or let its recovery end.")

    if is_member and not is_unfinished(server.data):
        if not was_running:
            _start(server, report)
            if report.dry_run:
                return Exit.OK
        with server.connect(server.setting("quorum.database") or "postgres") as local:
            cluster = clusters.Cluster(local, {"passfile": str(server.passfile)})
            clusters.retry(lambda: clusters.check_quorum(local))
            if not _is_shared(cluster):
                report.result["system_identifier"] = str(of(local))
                report.say("No other member has this server's system identifier.")
                return Exit.OK
            _check_may_restart(cluster)
    if server.is_running() and not is_unfinished(server.data):
        with server.connect("postgres") as local:
            check_unused(server, local)
            for slot, in local.run("SELECT slot_name FROM pg_replication_slots"
                                   " WHERE slot_type = 'physical'"):
                report.warn(f"the standby of slot {slot} cannot follow this server any more: "
                            "drop the slot, and create the standby again")
            if local.setting("archive_mode") != "off":
                report.warn("backups from before this change cannot use the WAL after it: give "
                            "this server a new archive or stanza, and take a full backup")

    renew(server, report)
    if is_member or was_running:
        _start(server, report)
    if not report.dry_run:
        report.result["system_identifier"] = str(server.system_identifier())
        report.say(f"The system identifier is now {server.system_identifier()}.")
    return Exit.OK
