"""Replaces the contents of a data directory, so that an interruption at any point is harmless.

The directory itself stays, because it may be a mount point.  The new data is created below it:

  quorumctl.new/      is being written; it is deleted when the command runs again
  quorumctl.ready/    is complete; its entries are being moved up
  quorumctl.joining   a file that marks the data as that of a node whose join is not finished

The mark has the node's "name", "is_logical" for the kind of join, the "slot" that a standby leaves
on its primary, and "is_new" while the data is quorumctl's own work and not known to be unusable.
"""

import json
import shutil
from pathlib import Path
from typing import Any, Iterable, Optional

from . import files

NEW, READY, MARK = "quorumctl.new", "quorumctl.ready", "quorumctl.joining"


def is_kept(entry: Path) -> bool:
    """A server keeps its own configuration, certificates and logs."""
    return (entry.name in ("conf.d", "log", "lost+found")
            or entry.suffix in (".conf", ".crt", ".key", ".pem", ".crl", ".log"))


def old_entries(data: Path) -> list[Path]:
    if not data.exists():
        return []
    return [entry for entry in data.iterdir() if not is_kept(entry) and entry.name != NEW]


def tablespace_directories(data: Path) -> list[Path]:
    """A tablespace has a subdirectory for each major version that uses it."""
    version = files.read(data / "PG_VERSION").strip()
    return [path.resolve() for path in data.glob(f"pg_tblspc/*/PG_{version}_*")] if version else []


def _delete(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def is_begun(data: Path) -> bool:
    return (data / NEW).exists()


def is_ready(data: Path) -> bool:
    return (data / READY).exists()


def unfinished_tablespaces(data: Path) -> list[Path]:
    return [Path(name) for name in json.loads(files.read(data / NEW / "tablespaces") or "[]")]


def begin(data: Path, tablespaces: Iterable[Path]) -> Path:
    """Deletes the old data, and returns the place for the new.

    The tablespace directories are those that the new data will create outside of this directory.
    """
    # From here on, what is left of the old data is never mistaken for a server.
    (data / NEW).mkdir(mode=0o700, exist_ok=True)
    files.sync_directory(data)
    for path in [*unfinished_tablespaces(data), data / NEW / "data",
                 *tablespace_directories(data), *old_entries(data)]:
        _delete(path)
    files.write(data / NEW / "tablespaces", json.dumps([str(path) for path in tablespaces]))
    return data / NEW / "data"


def complete(data: Path) -> None:
    (data / NEW).rename(data / READY)
    files.sync_directory(data)


def install(data: Path) -> None:
    if data.stat().st_mode & 0o777 != 0o750:  # a server accepts only these two modes
        data.chmod(0o700)
    source = data / READY / "data"
    for entry in list(source.iterdir()) if source.exists() else []:
        if entry.name == files.AUTO_CONF or not (data / entry.name).exists():
            entry.rename(data / entry.name)
    files.sync_directory(data)
    shutil.rmtree(data / READY)
    files.sync_directory(data)


def read_mark(data: Path) -> Optional[dict[str, Any]]:
    text = files.read(data / MARK)
    return json.loads(text) if text else None


def write_mark(data: Path, mark: dict[str, Any]) -> None:
    files.write(data / MARK, json.dumps(mark))


def remove_mark(data: Path) -> None:
    (data / MARK).unlink(missing_ok=True)
