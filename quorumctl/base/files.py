"""Durable writes, and the format of postgresql.auto.conf."""

import errno
import os
import re
import stat
from pathlib import Path
from typing import Mapping, Optional

from .errors import Refused, UsageError

AUTO_CONF = "postgresql.auto.conf"
SETTING_NAME = re.compile(r"[A-Za-z_]\w*(?:\.[A-Za-z_]\w*)*", re.ASCII)


def read(path: Path) -> str:
    """A missing file is empty.  Bytes that are not UTF-8 survive a read and a write."""
    try:
        return path.read_bytes().decode(errors="surrogateescape")
    except FileNotFoundError:
        return ""


def sync_directory(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def not_writable(path: Path) -> Refused:
    return Refused(f'the server\'s account cannot write "{path}"',
                   "Give that account the right to create files in its directory.")


def write(path: Path, text: str, mode: Optional[int] = None) -> None:
    """Replaces the file atomically.  It keeps its mode by default; a new file is private."""
    path = path.resolve()
    if mode is None:
        mode = stat.S_IMODE(path.stat().st_mode) if path.exists() else 0o600
    temporary = path.with_name(path.name + ".quorumctl")
    try:
        temporary.unlink(missing_ok=True)
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    except OSError as error:
        if error.errno in (errno.EACCES, errno.EROFS) and os.geteuid() != 0:
            raise not_writable(path) from None
        raise
    with open(descriptor, "wb") as file:
        file.write(text.encode(errors="surrogateescape"))
        file.flush()
        os.fchmod(file.fileno(), mode)
        os.fsync(file.fileno())
    temporary.rename(path)
    sync_directory(path.parent)


def check_setting_name(name: str) -> str:
    if not SETTING_NAME.fullmatch(name) or name.lower().startswith("include"):
        raise UsageError(f'"{name}" is not the name of a setting')
    return name.lower()


def name_in_line(line: str) -> str:
    """The setting that a line of a configuration file assigns, if any."""
    match = SETTING_NAME.match(line.lstrip())
    return match[0].lower() if match else ""


def setting_line(name: str, value: str) -> str:
    if "\n" in value:
        # It could be escaped here, but the next ALTER SYSTEM would write it back unescaped.
        raise UsageError(f"the value of {name} must not contain a line break")
    quoted = value.replace("\\", "\\\\").replace("'", "''")
    return f"{name} = '{quoted}'\n"


def change_settings(path: Path, changes: Mapping[str, Optional[str]]) -> None:
    """Like ALTER SYSTEM, which needs a running server that knows the setting.  None resets."""
    lines = [line + "\n" for line in read(path).split("\n")
             if line and name_in_line(line) not in changes]
    lines += [setting_line(name, value) for name, value in changes.items() if value is not None]
    write(path, "".join(lines))
