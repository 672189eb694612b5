"""The passwords with which a server logs in to the other nodes, found as the server finds them.

They are in libpq's password file, or in the data directory; see src/base/node/node_passwords.h.
"""

import re
from pathlib import Path
from typing import Mapping, Optional

from . import files
from .address import Address

NODE_PASSWORDS = "pg_quorum/pgsql_tmp_passwords"

# Of the server that the command line names, if any.
data_directory: Optional[Path] = None


def lines(passfile: Path) -> list[str]:
    """Not splitlines(), which also splits at characters that a password may contain."""
    return re.findall(r"[^\r\n]+", files.read(passfile))


def fields(line: str) -> list[str]:
    return [re.sub(r"\\(.)", r"\1", field) for field in re.findall(r"((?:\\.|[^:\\])*):", line + ":")]


def in_file(passfile: Path, role: str, database: str, node: Address) -> Optional[str]:
    """What libpq would find: the first line that matches."""
    wanted = (node.host, str(node.port), database, role)
    for line in map(fields, lines(passfile)):
        if len(line) >= 5 and all(field in ("*", value) for field, value in zip(line, wanted)):
            return line[4]
    return None


def _crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def _in_data_directory(role: str, found: Optional[str]) -> Optional[str]:
    """None also if the password that libpq has found is newer."""
    if data_directory is None:
        return None
    content = files.read(data_directory / NODE_PASSWORDS).encode(errors="surrogateescape")
    version, *strings = content[:-4].decode(errors="surrogateescape").split("\0")
    if version != "1" or int.from_bytes(content[-4:], "big") != _crc32c(content[:-4]):
        return None
    for name, password, superseded in zip(strings[0::3], strings[1::3], strings[2::3]):
        if name == role and (not found or superseded == f"{_crc32c(found.encode(errors='surrogateescape')):08X}"):
            return password
    return None


def of_node(passfile: Path, role: str, database: str, member: Address) -> Optional[str]:
    """Only for the address of a member, or of --via: whoever answers there gets the password."""
    found = in_file(passfile, role, database, member)
    return _in_data_directory(role, found) or found


def for_member(conninfo: Mapping[str, str]) -> dict[str, str]:
    """Adds the password that libpq would miss, to a login that uses the server's password file."""
    if "password" in conninfo or not conninfo.keys() >= {"passfile", "user"}:
        return dict(conninfo)
    host, port = conninfo.get("host") or conninfo.get("hostaddr") or "", conninfo.get("port", "5432")
    member = Address(host, int(port) if port.isdecimal() else None)
    found = in_file(Path(conninfo["passfile"]), conninfo["user"], conninfo.get("dbname", ""), member)
    password = _in_data_directory(conninfo["user"], found)
    return {**conninfo, "password": password} if password else dict(conninfo)
