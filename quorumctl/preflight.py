"""What would make a new copy fail, as far as that can be told before the old data is touched."""

import locale
import os
import re
import shutil
import tempfile
from collections import Counter
from pathlib import Path
from typing import Iterable, Mapping, Optional

from . import account, cluster, settings
from .db import Connection
from .errors import Failure, Refused, UsageError
from .server import Server

# A copy grows while it is made.  Beside this share of its size, it needs room for the donor's WAL.
GROWTH = 0.1


def check_rate(rate: Optional[str]) -> None:
    match = re.fullmatch(r"([0-9]*\.?[0-9]+)([kM]?)\s*", rate or "32")
    if not match or not 32 <= float(match[1]) * (1024 if match[2] == "M" else 1) <= 1024**2:
        raise UsageError(f'"{rate}" is not a valid transfer rate', "Use 32k to 1024M.")


def check_settings(server: Server, overrides: Mapping[str, str]) -> None:
    """In an empty directory, because the old configuration may be what is broken."""
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "postgresql.conf").touch()
        for name, value in overrides.items():
            try:
                account.run([server.program("postgres"), "-C", "port", "-D", directory,
                             "-c", f"{name}={value}"], server.environment)
            except Failure as failure:
                raise UsageError(str(failure)) from None
            if (name.startswith("ssl_") and name.endswith("_file") and os.path.isabs(value)
                    and not os.access(value, os.R_OK, effective_ids=True)):
                raise Refused(f'the server cannot read "{value}", its {name}')


def check_libraries(server: Server, donor: Connection, overrides: Mapping[str, str],
                    names: Iterable[str]) -> None:
    """Only where they must be in the installation's own directory."""
    if not server.program("pg_config").exists() or "dynamic_library_path" in overrides or (
            donor.setting("dynamic_library_path") != "$libdir"):
        return
    directory = account.run([server.program("pg_config"), "--pkglibdir"]).strip()
    for name in names:
        home = Path(directory, "plugins" if name == "local_preload_libraries" else "")
        for library in settings.split(overrides.get(name, donor.setting(name))):
            path = home / library.strip('"').replace("$libdir", directory)
            if not path.exists() and not Path(f"{path}.so").exists():
                raise Refused(f"library {library} of {name} is not installed on this machine")


def check_locales(donor: Connection) -> None:
    own = locale.setlocale(locale.LC_COLLATE)
    for name, in donor.run("SELECT DISTINCT unnest(ARRAY[datcollate, datctype]) FROM pg_database"
                           " WHERE datname IN (current_database(), 'postgres')"
                           f" OR {cluster.HAS_CLUSTERS_LABEL}"):
        try:
            locale.setlocale(locale.LC_COLLATE, name)
        except locale.Error:
            raise Refused(f'locale "{name}" of {donor.label} is not installed on this machine') from None
        finally:
            locale.setlocale(locale.LC_COLLATE, own)


def check_writable(paths: Iterable[Path]) -> None:
    """These are created, or replaced by renaming another file."""
    for path in paths:
        if not os.access(_existing(path.resolve().parent), os.W_OK, effective_ids=True):
            raise Refused(f'the server\'s account cannot write "{path}"')


# ---- disk space ----

def _existing(path: Path) -> Path:
    return next(each for each in (path, *path.parents) if each.exists())


def _bytes_by_device(paths: Iterable[Path]) -> "Counter[int]":
    sizes: Counter[int] = Counter()
    for path in paths:
        if path.is_symlink():
            continue
        for file in [path, *(Path(parent, name) for parent, _, names in os.walk(path) for name in names)]:
            try:
                status = file.lstat()
            except FileNotFoundError:  # the server may be running
                continue
            sizes[status.st_dev] += status.st_blocks * 512
    return sizes


def missing_bytes(needed: Mapping[Path, int], deleted: Iterable[Path]) -> int:
    """How much room those directories lack once the other paths are deleted."""
    spare = _bytes_by_device(deleted)
    places = {_existing(path).stat().st_dev: _existing(path) for path in needed}
    for device, path in places.items():
        spare[device] += shutil.disk_usage(path).free
    for path, size in needed.items():
        spare[_existing(path).stat().st_dev] -= size
    return sum(max(-size, 0) for size in spare.values())


def with_growth(needed: Mapping[Path, int], data: Path, donor: Connection) -> dict[Path, int]:
    wal_bytes = int(donor.setting("max_wal_size")) * 2**20
    return {path: size + int(size * GROWTH) + (min(wal_bytes, size) if path == data else 0)
            for path, size in needed.items()}
