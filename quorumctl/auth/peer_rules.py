"""Reads and writes pg_hba.conf, and changes the lines that admit the peers and nobody else."""

import ipaddress
import re
from pathlib import Path
from typing import Callable, Iterable, Iterator, Optional

from ..base import files

FIELD = r'(?:"[^"\n]*"|[^\s"#])+'
RULE = re.compile(rf"[ \t]*host\w*[ \t]+{FIELD}[ \t]+({FIELD})[ \t].*(?<!\\)\n?")

# The server writes the cluster's stored rules between these; see src/replica/config/hba_block.c.
BEGIN_MARK, END_MARK = "# BEGIN pg_quorum", "# END pg_quorum"
HEADING = "# Nodes of pg_quorum"
RUN_SUFFIX = "  # quorumctl run"

# Has the place of a rule of "run", which does not change it.  deploy/image/docker-entrypoint.sh writes this.
KEPT_SUFFIX = "  # kept" + RUN_SUFFIX

EVERYWHERE = ("all", "0.0.0.0/0", "::/0")


def read(path: Path) -> str:
    """With line feeds in place of CRLF, which PostgreSQL reads in the same way."""
    return files.read(path).replace("\r\n", "\n")


def write(path: Path, text: str) -> None:
    """The file keeps its kind of line ending."""
    files.write(path, text.replace("\n", "\r\n") if "\r\n" in files.read(path) else text)


def lines_of(text: str) -> list[str]:
    """Each with its line feed, and with the lines that continue it."""
    return [line for line in re.findall(r"(?:\\\n|.)*\n?", text) if line]


def fields_of(line: str) -> list[str]:
    found = re.findall(rf"{FIELD}|#.*", line.replace("\\\n", ""))
    return [field.replace('"', "") for field in found if not field.startswith("#")]


def is_of_run(line: str) -> bool:
    return line.rstrip().endswith(RUN_SUFFIX)


def is_kept(line: str) -> bool:
    return line.rstrip().endswith(KEPT_SUFFIX)


def is_for_peers(line: str, roles: Iterable[str]) -> bool:
    match = RULE.fullmatch(line)
    return bool(match and set(match[1].replace('"', "").split(",")) <= {*roles, "+quorum_peer"})


def with_tls(line: str) -> str:
    """A rule that rejects must go on rejecting connections without TLS."""
    if "reject" in fields_of(line)[4:6]:  # the address may have a separate mask
        return line
    return re.sub(r"^(\s*host)(?=\s)", r"\1ssl", line)


def blocks_of(lines: Iterable[str]) -> Iterator[str]:
    """For each line, the mark that begins the block of stored rules which it is in, or nothing."""
    block = ""
    for line in lines:
        if line.lstrip().startswith((BEGIN_MARK, END_MARK)):
            block = line if line.lstrip().startswith(BEGIN_MARK) else ""
        yield block


def change(text: str, roles: Iterable[str], edit: Callable[[str], str]) -> str:
    """Leaves the stored rules alone."""
    lines = lines_of(text)
    return "".join(edit(line) if not block and is_for_peers(line, roles) else line
                   for line, block in zip(lines, blocks_of(lines)))


def without_peers(text: str, roles: Iterable[str]) -> str:
    """For a server that leaves.  The other stored rules stay, because applications need them.

    So do the marks around them.  If the server joins again, the cluster then replaces these rules, and
    one that it has removed meanwhile does not stay in effect.
    """
    lines: list[str] = []
    for line in lines_of(text):
        mark = line.lstrip()
        if mark.startswith(BEGIN_MARK):
            lines.append(f"{mark.partition(':')[0].rstrip()}: the former cluster's rules; joining replaces them\n")
        elif mark.startswith(END_MARK) and lines and lines[-1].startswith(BEGIN_MARK):
            lines.pop()
        elif not mark.startswith(HEADING) and not is_for_peers(line, roles):
            lines.append(line)
    return "".join(lines)


def place_for_peers(lines: list[str], roles: Iterable[str]) -> int:
    """After the server's own rules, so that the peers' lines never override a stricter one.

    But they precede the stored rules, and the defaults for all other clients with which a file ends.
    """
    place, is_stored = len(lines), False
    for index, line in reversed(list(enumerate(lines))):
        fields, mark = fields_of(line), line.lstrip()
        is_default = (fields[:3] in (["host", "all", "all"], ["host", "replication", "all"])
                      and len(fields) == 5 and fields[3] in EVERYWHERE and fields[4] == "reject"
                      or fields[1:4] == ["all", "all", "all"] and is_of_run(line))
        if mark.startswith((BEGIN_MARK, END_MARK)):
            place, is_stored = index, mark.startswith(END_MARK)
        elif is_default and not is_stored:
            place = index
        elif fields and not is_stored and not is_for_peers(line, roles):
            break
    return place


def _method_for(network: str, fields: list[str]) -> Optional[str]:
    """The method of a rule whose addresses include that whole network.  Host names count as no match."""
    if fields[3] == "all":
        return fields[4]
    has_mask = "/" not in fields[3]
    try:
        wanted = ipaddress.ip_network(network)
        own = ipaddress.ip_network("/".join(fields[3:4 + has_mask]), strict=False)
        return fields[4 + has_mask] if wanted[0] in own and wanted[-1] in own else None
    except (ValueError, IndexError):
        return None


def first_match(text: str, kind: str, database: str, role: str, network: str) -> tuple[int, Optional[str]]:
    """The number and the method of the first line that a peer's login certainly matches."""
    number = 1
    for line in lines_of(text):
        fields = fields_of(line)
        if (len(fields) >= 5 and fields[0] in ("host", "hostssl" if kind == "hostssl" else "hostnossl")
                and {"all", database} & set(fields[1].split(","))
                and {"all", "+quorum_peer", role} & set(fields[2].split(","))
                and (method := _method_for(network, fields))):
            return number, method
        number += line.count("\n")
    return number, None
