"""What would make a new copy fail, as far as that can be told before the old data is touched."""

import locale
import os
import re
import shutil
import tempfile
from collections import Counter
from pathlib import Path
from typing import Iterable, Mapping, Optional

from ..base import account, files
from ..base.db import Connection
from ..base.errors import Failure, Refused, UsageError
from ..membership import cluster
from ..node import settings
from ..node.server import Server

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
                raise unreadable(value, name)


def is_on(value: str) -> bool:
    return bool(re.fullmatch("on|t.*|y.*|1", value, re.IGNORECASE))


def unreadable(path: object, name: str) -> Refused:
    return Refused(f'the server cannot read "{path}", its {name}',
                   "Put the file there for the server's account, or change the setting (join: --set).")


def check_tls(server: Server, overrides: Mapping[str, str], is_needed: bool,
              gets_clone: bool = False) -> None:
    """Whether the next start would succeed, and admit the nodes.  A clone may bring files along."""
    def setting(name: str) -> str:
        return overrides[name] if name in overrides else server.setting(name)

    if not is_on(setting("ssl")):
        if is_needed:
            raise Refused("the cluster's links need TLS, and this server has ssl = off",
                          "Give it a certificate, and add --set ssl=on.")
        return
    for name in ("ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file"):
        value = setting(name)
        path = server.data / value
        if not value or gets_clone and not os.path.isabs(value) and not path.exists():
            continue
        if not os.access(path, os.R_OK, effective_ids=True):
            raise unreadable(path, name)
        status = path.stat()
        forbidden = {0: 0o037, server.owner.uid: 0o077}.get(status.st_uid, 0o777)
        if name == "ssl_key_file" and status.st_mode & forbidden:
            raise Refused(f'the server would reject its key "{path}", which others can access',
                          "Give it to the server's account with mode 0600, or to root with 0640.")


def check_own_configuration(server: Server, overrides: Mapping[str, str], needs_tls: bool) -> None:
    """It stays when the data is replaced, and so would its faults."""
    try:
        server.setting("port")
    except Failure as failure:
        raise Refused(str(failure), f'Correct "{server.config_file}" or "{server.auto_conf}".') from None
    check_tls(server, overrides, needs_tls, gets_clone=True)


def check_libraries(server: Server, donor: Connection, overrides: Mapping[str, str],
                    names: Iterable[str]) -> None:
    """Only where they must be in the installation's own directory."""
    if not server.program("pg_config").exists() or "dynamic_library_path" in overrides or (
            donor.setting("dynamic_library_path") != "$libdir"):
        return
    directory = account.run([server.program("pg_config"), "--pkglibdir"]).strip()
    for name in names:
        home, value = Path(directory), donor.setting(name)
        if name == "local_preload_libraries":  # which our sessions override
            home, value = home / "plugins", (settings.in_files(donor) or {}).get(name, "")
        for library in settings.split(overrides.get(name, value)):
            path = home / library.strip('"').replace("$libdir", directory)
            if not path.exists() and not Path(f"{path}.so").exists():
                raise Refused(f"library {library} of {name} is not installed on this machine",
                              "Install its package, or change the list with --set.")


def has_locale(name: str) -> bool:
    own = locale.setlocale(locale.LC_COLLATE)
    try:
        return bool(locale.setlocale(locale.LC_COLLATE, name))
    except locale.Error:
        return False
    finally:
        locale.setlocale(locale.LC_COLLATE, own)


def check_locales(donor: Connection) -> None:
    for name, in donor.run("SELECT DISTINCT unnest(ARRAY[datcollate, datctype]) FROM pg_database"
                           " WHERE datname IN (current_database(), 'postgres')"
                           f" OR {cluster.HAS_CLUSTERS_LABEL}"):
        if not has_locale(name):
            raise Refused(f'locale "{name}" of {donor.label} is not installed on this machine',
                          "Install it; on Debian, with dpkg-reconfigure locales.")


def check_writable(paths: Iterable[Path]) -> None:
    """These are created, or replaced by renaming another file."""
    for path in paths:
        if not os.access(_existing(path.resolve().parent), os.W_OK, effective_ids=True):
            raise files.not_writable(path)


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


def with_growth(needed: Mapping[Path, int], data: Path, wal: Path, donor: Connection) -> dict[Path, int]:
    ample = {path: size + int(size * GROWTH) for path, size in needed.items()}
    ample[wal] = ample.get(wal, 0) + min(int(donor.setting("max_wal_size")) * 2**20, needed[data])
    return ample
