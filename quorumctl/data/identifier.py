"""Gives a physical copy a system identifier of its own.

Nodes write different WAL.  Backup tools and standbys tell servers apart only by the identifier, so
with a shared one they combine the files of two nodes without an error.

The identifier is in pg_control and in the first page header of each WAL segment, which no checksum
covers.  Both are changed in place.  Unlike pg_resetwal, that keeps the WAL, which recovery and the
replication slots need.

A new identifier keeps the lower half of the old one, in which initdb has put the microseconds and
its process ID.  So "join" can still recognize a backup of a member that no longer exists.
"""

import os
import re
import secrets
import struct
from pathlib import Path
from typing import Optional

from ..base import files
from ..base.db import Connection
from ..base.errors import Failure, Refused
from ..base.report import Report
from ..node.server import Server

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
