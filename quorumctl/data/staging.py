"""Replaces the contents of a data directory, so that an interruption at any point is harmless.

The directory itself stays, because it may be a mount point.  The new data is created below it:

  quorumctl.new/      is being written; it is deleted when the command runs again
  quorumctl.ready/    is complete; its entries are being moved up
  quorumctl.keep      a file that says that the old data is to be kept, and is still in its place
  quorumctl.old/      the old data, from then until the node has joined
  pgsql_tmp_old_data_TIME/  the same afterwards, if it may be the only copy; base backups skip such a name
  quorumctl.joining   a file that marks the data as that of a node whose join is not finished;
                      until it is a member, its server refuses linearizable reads

The directory of a tablespace has a quorumctl.new and a quorumctl.old of its own, and so has a
pg_wal that is a link or a mount point.  Only the files that PostgreSQL writes count as data.  All
others stay where they are, because the server's configuration may refer to them.

The mark has the node's "name", "is_logical" for the kind of join, the "slot" that a standby leaves
on its primary, the system "identifier" once that is its own, and "is_new" while the data
is quorumctl's own work and not known to be unusable.  "is_healing" says that heal has created it.
"""

import json
import re
import shutil
import time
from pathlib import Path
from typing import Any, Iterable, Optional

from ..base import files
from ..base.errors import Failure

NEW, READY, MARK = "quorumctl.new", "quorumctl.ready", "quorumctl.joining"
KEEP, OLD = "quorumctl.keep", "quorumctl.old"
CONTROL_FILE = "global/pg_control"

# The text of KEEP, and later a file in OLD, if only the operator may delete the old data.
FOR_GOOD = "quorumctl.keep_for_good"

# postmaster.opts is not among them: it has the server's command line.
DATA = re.compile(
    r"PG_VERSION|base|global|postmaster\.pid|current_logfiles|(standby|recovery)\.signal|promote"
    r"|(backup_label|tablespace_map)(\.old)?|backup_manifest|quorumctl\.(joining|identifier)"
    r"|pg_(commit_ts|dynshmem|logical|multixact|notify|replslot|serial|snapshots|stat|stat_tmp"
    r"|subtrans|tblspc|twophase|wal|xact|clog|xlog|quorum|quorum_plugins)")
WAL = re.compile(r"[0-9A-F]{8}\.history|[0-9A-F]{24}.*|archive_status|summaries|xlogtemp\..*|RECOVERY.*")


def _entries(directory: Optional[Path]) -> list[Path]:
    return list(directory.iterdir()) if directory and directory.exists() else []


def is_mount_point(path: Path) -> bool:
    """Path.is_mount() misses a bind mount from the same file system."""
    escaped = re.sub(r"[ \t\n\\]", lambda match: f"\\{ord(match[0]):03o}", str(path))
    return path.is_mount() or any(line.split(" ")[4:5] == [escaped]
                                  for line in files.read(Path("/proc/self/mountinfo")).split("\n"))


def wal_directory(data: Path) -> Optional[Path]:
    """None if pg_wal is an ordinary directory."""
    path = data / "pg_wal"
    return path.resolve() if path.is_symlink() or is_mount_point(path) else None


def wal_entries(data: Path) -> list[Path]:
    return [entry for entry in _entries(wal_directory(data)) if WAL.fullmatch(entry.name)]


def old_entries(data: Path) -> list[Path]:
    """Without a pg_wal that has a place of its own, which outlasts the data."""
    return [entry for entry in _entries(data) if DATA.fullmatch(entry.name)
            and not (entry.name == "pg_wal" and wal_directory(data))]


def is_empty(data: Path) -> bool:
    """Whether it has no data, and does not look like a directory with another purpose."""
    if old_entries(data) or wal_entries(data):
        return False
    names = {entry.name for entry in _entries(data)
             if entry.suffix not in (".crt", ".key", ".pem", ".crl", ".log")}
    return bool(names & {NEW, "postgresql.conf", "postmaster.opts"}) or all(
        name.endswith(".conf") for name in names - {"conf.d", "log", "lost+found", "pg_wal", KEEP, OLD})


def control_file(data: Path) -> bytes:
    path = data / CONTROL_FILE
    return path.read_bytes() if path.exists() else b""


class DirectoryChanged(Failure):
    """What was decided about the data directory no longer holds."""


class Observation:
    """The data directory at the moment of a decision.  Later, a disk may be mounted on it, or files copied in."""

    def __init__(self, data: Path) -> None:
        self._data = data
        self._place, self._contents = self._find_place(), self._find_contents()

    def _find_place(self) -> Optional[tuple[int, int]]:
        try:
            status = self._data.stat()
        except FileNotFoundError:
            return None
        return status.st_dev, status.st_ino

    def _find_contents(self) -> tuple[bool, bool, bytes]:
        """The control file begins with the system identifier."""
        data = self._data
        return bool(old_entries(data)), bool(wal_entries(data)), control_file(data)[:8]

    def holds(self) -> bool:
        return (self._find_place(), self._find_contents()) == (self._place, self._contents)

    def _fail(self) -> None:
        raise DirectoryChanged(f'"{self._data}" has changed since it was examined',
                               "Mount all of the server's disks before this command starts.")

    def check(self) -> None:
        if not self.holds():
            self._fail()

    def check_place(self) -> None:
        """For the time after the command has changed the contents itself."""
        if self._find_place() != self._place:
            self._fail()


def tablespace_directories(data: Path) -> list[Path]:
    """A tablespace has a subdirectory for each major version that uses it."""
    version = files.read(data / "PG_VERSION").strip()
    return [path.resolve() for path in data.glob(f"pg_tblspc/*/PG_{version}_*")] if version else []


def set_aside(data: Path) -> list[Path]:
    """The directories with the data from before the join, the one that links to the others last."""
    if not (data / OLD).exists():
        return []
    return [*(path.resolve() for place in ("pg_tblspc/*", "pg_wal")
              for path in data.glob(f"{OLD}/{place}/{OLD}")), data / OLD]


def has_data_aside(data: Path) -> bool:
    """An empty directory remains when the operator has moved the old data back."""
    return (data / OLD / "PG_VERSION").exists()


def _delete(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def is_begun(data: Path) -> bool:
    """Whether the deletion of the old data has begun.  That takes the control file first.

    NEW alone proves nothing: a server's files may have been copied in beside it.
    """
    return (data / NEW).exists() and not (data / KEEP).exists() and not (data / CONTROL_FILE).exists()


def is_ready(data: Path) -> bool:
    return (data / READY).exists()


def old_data_is_in_place(data: Path) -> bool:
    """Whether the old server can still be started, although new data is staged."""
    return (data / KEEP).exists() and (data / "PG_VERSION").exists()


def _tablespaces(staged: Path) -> list[Path]:
    return [Path(name) for name in json.loads(files.read(staged / "tablespaces") or "[]")]


def unfinished_tablespaces(data: Path) -> list[Path]:
    return _tablespaces(data / NEW)


def begin(data: Path, judged: Observation, tablespaces: Iterable[Path], keeps_old: bool) -> Path:
    """Returns the place for the new data.  Deletes the old data first, unless that is kept.

    The tablespaces are the directories that the new data will create elsewhere, also for its WAL.
    """
    # The list comes before the check, so that nothing is deleted from a directory that was empty.
    old = [] if keeps_old else [*tablespace_directories(data), *old_entries(data), *wal_entries(data)]
    judged.check()
    if keeps_old:
        files.write(data / KEEP, "")
    else:
        (data / KEEP).unlink(missing_ok=True)

    (data / NEW).mkdir(mode=0o700, exist_ok=True)
    files.sync_directory(data)

    # What is left of the old data is from here on never mistaken for a server.
    if old and (data / CONTROL_FILE).exists():
        (data / CONTROL_FILE).unlink()
        files.sync_directory((data / CONTROL_FILE).parent)
    for path in [*unfinished_tablespaces(data), data / NEW / "data", *old]:
        judged.check_place()
        _delete(path)
    files.write(data / NEW / "tablespaces", json.dumps([str(path) for path in tablespaces]))
    return data / NEW / "data"


def abandon(data: Path) -> None:
    """Leaves the old data as it was before begin() kept it."""
    if is_ready(data):
        assert old_data_is_in_place(data)
        (data / READY).rename(data / NEW)  # so that a part of it is never taken for the whole
        files.sync_directory(data)
    for path in [*unfinished_tablespaces(data), data / NEW, data / KEEP]:
        _delete(path)
        files.sync_directory(data)


def check_is_vacant(data: Path) -> None:
    """New data must not be installed among files that have appeared since begin()."""
    if not (data / KEEP).exists() and (old_entries(data) or wal_entries(data)):
        abandon(data)
        raise DirectoryChanged(f'other data has appeared in "{data}" while the new data was created')


def complete(data: Path) -> None:
    check_is_vacant(data)
    copy = data / NEW / "data"
    for name in (NEW, READY, KEEP, OLD):  # a base backup brings those of the donor
        _delete(copy / name)
    for link in [*copy.glob("pg_tblspc/*"), copy / "pg_wal"]:
        if link.is_symlink() and (target := link.readlink()).name == NEW:
            link.unlink()
            link.symlink_to(target.parent)
    files.sync_directory(copy / "pg_tblspc")
    files.sync_directory(copy)
    (data / NEW).rename(data / READY)
    files.sync_directory(data)


def _move_old_aside(data: Path) -> None:
    (data / OLD).mkdir(mode=0o700, exist_ok=True)
    if files.read(data / KEEP) == FOR_GOOD:
        files.write(data / OLD / FOR_GOOD, "")
    files.write(data / OLD / files.AUTO_CONF, files.read(data / files.AUTO_CONF))
    for directory in tablespace_directories(data):
        # It keeps its name below OLD, so that it is clear how to move it back.
        (directory.parent / OLD).mkdir(mode=0o700, exist_ok=True)
        directory.rename(directory.parent / OLD / directory.name)
        files.sync_directory(directory.parent)

    # Without PG_VERSION, no server starts on the files that an interruption leaves behind.
    for entry in sorted(old_entries(data), key=lambda entry: entry.name != "PG_VERSION"):
        entry.rename(data / OLD / entry.name)
    if (wal := wal_directory(data)) and wal.exists():
        if not (data / OLD / "pg_wal").is_symlink():
            (data / OLD / "pg_wal").symlink_to(wal)
        (wal / OLD).mkdir(mode=0o700, exist_ok=True)
        for entry in wal_entries(data):
            entry.rename(wal / OLD / entry.name)
        files.sync_directory(wal / OLD)
        files.sync_directory(wal)
    files.sync_directory(data / OLD)
    files.sync_directory(data)
    (data / KEEP).unlink()
    files.sync_directory(data)


def install(data: Path) -> None:
    if (data / KEEP).exists():
        _move_old_aside(data)
    if data.stat().st_mode & 0o777 != 0o750:  # a server accepts only these two modes
        data.chmod(0o700)
    for staged in _tablespaces(data / READY):
        if staged.name == NEW and staged.exists():  # release 1.2 wrote them in their place
            for entry in list(staged.iterdir()):
                entry.rename(staged.parent / entry.name)
            staged.rmdir()
            files.sync_directory(staged.parent)
    source = data / READY / "data"
    for entry in list(source.iterdir()) if source.exists() else []:
        if entry.name == "pg_wal" and (data / entry.name).is_symlink():
            (data / entry.name).unlink()
        if entry.name == files.AUTO_CONF or not (data / entry.name).exists():
            entry.rename(data / entry.name)
    files.sync_directory(data)
    shutil.rmtree(data / READY)
    files.sync_directory(data)


def move_old_back(data: Path) -> None:
    """Undoes an install() that has kept the old data, and deletes the new data."""
    begin(data, Observation(data), [], keeps_old=False)

    # While NEW exists, the next run would delete whatever is in the directory.
    _delete(data / NEW)
    files.sync_directory(data)
    for aside in set_aside(data)[:-1]:
        for entry in _entries(aside):
            entry.rename(aside.parent / entry.name)
        aside.rmdir()
        files.sync_directory(aside.parent)
    if (data / "pg_wal").is_symlink():
        (data / "pg_wal").unlink()
    elif (data / "pg_wal").exists():  # a mount point
        (data / OLD / "pg_wal").unlink()

    # No server may start before all of its files are back.
    for entry in _entries(data / OLD):
        if entry.name not in ("PG_VERSION", FOR_GOOD):
            entry.rename(data / entry.name)
    files.sync_directory(data)
    (data / OLD / "PG_VERSION").rename(data / "PG_VERSION")
    (data / OLD / FOR_GOOD).unlink(missing_ok=True)
    (data / OLD).rmdir()
    files.sync_directory(data)


def keep_for_good(data: Path) -> None:
    assert (data / KEEP).exists()
    files.write(data / KEEP, FOR_GOOD)


def is_kept_for_good(data: Path) -> bool:
    return (data / OLD / FOR_GOOD).exists()


def retire_set_aside(data: Path) -> list[Path]:
    """Gives the old data a name that no command deletes.  Returns its directories."""
    name = time.strftime("pgsql_tmp_old_data_%Y%m%d_%H%M%S")
    places = []
    for path in set_aside(data):
        places.append(path.rename(path.with_name(name)))
        files.sync_directory(path.parent)
    return places


def delete_set_aside(data: Path) -> None:
    for path in set_aside(data):
        _delete(path)


def read_mark(data: Path) -> Optional[dict[str, Any]]:
    text = files.read(data / MARK)
    return json.loads(text) if text else None


def write_mark(data: Path, mark: dict[str, Any]) -> None:
    files.write(data / MARK, json.dumps(mark))


def remove_mark(data: Path) -> None:
    (data / MARK).unlink(missing_ok=True)
