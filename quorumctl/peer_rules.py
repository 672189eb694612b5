"""Changes the lines of pg_hba.conf that admit the peers, and nobody else."""

import re
from typing import Callable, Iterable

FIELD = r'(?:"[^"\n]*"|[^\s"#])+'
RULE = re.compile(rf"[ \t]*host\w*[ \t]+{FIELD}[ \t]+({FIELD})[ \t].*(?<!\\)\n?")

# The server writes the cluster's stored rules between these; see src/replica/config/login_rules.c.
BEGIN_MARK, END_MARK = "# BEGIN pg_quorum", "# END pg_quorum"


def is_for_peers(line: str, roles: Iterable[str]) -> bool:
    match = RULE.fullmatch(line)
    return bool(match and set(match[1].replace('"', "").split(",")) <= {*roles, "+quorum_peer"})


def with_tls(line: str) -> str:
    """A rule that rejects must go on rejecting connections without TLS."""
    fields = [field.strip('"') for field in re.findall(rf"{FIELD}|#.*", line)]
    if "reject" in fields[4:6]:  # the address may have a separate mask
        return line
    return re.sub(r"^(\s*host)(?=\s)", r"\1ssl", line)


def change(text: str, roles: Iterable[str], edit: Callable[[str], str]) -> str:
    """Leaves the stored rules alone."""
    lines, is_stored = [], False
    for line in re.findall(r"(?:\\\n|.)*\n?", text):
        is_stored = line.startswith(BEGIN_MARK) or is_stored and not line.startswith(END_MARK)
        lines.append(edit(line) if not is_stored and is_for_peers(line, roles) else line)
    return "".join(lines)
