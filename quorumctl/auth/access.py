"""How nodes log in to each other: the peer role, its password, and pg_hba.conf."""

import base64
import getpass
import hashlib
import hmac
import os
import re
import stringprep
import sys
import unicodedata
from dataclasses import dataclass
from pathlib import Path
from typing import Iterable, Optional

from ..base import address, files, passwords
from ..base.address import Address
from ..base.db import Connection, Conninfo
from ..base.errors import Refused, Unreachable, UsageError
from ..base.report import Report
from ..membership import cluster
from ..node.server import Server
from . import peer_rules

PEER_ROLE = "quorum_link"
SECOND_ROLE_SUFFIX = "_alt"

# A setting of the peer role, so that "join" learns which machines "init" was told to expect.
PEERS_SETTING = "quorumctl.peers"
TLS_OPTIONS = ("ssl", "channel_binding", "gssencmode")


@dataclass
class Login:
    role: str
    database: str
    password: Optional[str]  # None: a client certificate or an existing rule is enough
    needs_tls: bool
    all_databases: bool = False


def needs_tls(conninfo: Conninfo) -> bool:
    return conninfo.get("sslmode") in ("require", "verify-ca", "verify-full")


# ---- the password ----

def read_password_file(path: Path) -> str:
    try:
        password = path.read_text().split("\n")[0]
    except UnicodeError:
        password = ""
    if not password:
        raise UsageError(f'the first line of "{path}" is not a password')
    return password


def ask_for_password(role: str) -> Optional[str]:
    if password := os.environ.get("PGPASSWORD"):
        if "\n" in password or "\r" in password:
            raise UsageError("a password file cannot hold PGPASSWORD, which has a line break")
        return password
    return getpass.getpass(f"Password for role {role}: ") or None if sys.stdin.isatty() else None


def stored_addresses(passfile: Path, role: str) -> list[Address]:
    """The nodes for which the file has a line of their own."""
    return [Address(fields[0], int(fields[1])) for fields in map(passwords.fields, passwords.lines(passfile))
            if len(fields) >= 5 and fields[0] != "*" and fields[1].isdecimal() and fields[3] == role]


def store_password(server: Server, login: Login, nodes: Iterable[Address], report: Report) -> None:
    """Each line names its host: a password for "*" is sent to any server that asks for it."""
    missing = [node for node in dict.fromkeys(nodes) if not node.is_network and any(
        passwords.in_file(server.passfile, login.role, database, node) != login.password
        for database in ("*" if login.all_databases else login.database, "replication"))]
    if login.password is None or not missing:
        return
    if report.step(f'add {", ".join(map(str, missing))} to "{server.passfile}"'):
        entries = [[node.host, str(node.port), "*", login.role] for node in missing]
        new = [":".join(re.sub(r"([:\\])", r"\\\1", field) for field in [*entry, login.password])
               for entry in entries]
        old = [line for line in passwords.lines(server.passfile) if passwords.fields(line)[:4] not in entries]
        files.write(server.passfile, "\n".join(new + old) + "\n", mode=0o600)


def forget_password(server: Server, role: str, nodes: Iterable[Address], report: Report) -> None:
    """Other lines of the role, also those with a wildcard, may serve another cluster."""
    ours = [[node.host, str(node.port)] for node in nodes]
    lines = passwords.lines(server.passfile)
    kept = [line for line in lines
            if passwords.fields(line)[3:4] != [role] or passwords.fields(line)[:2] not in ours]
    if kept != lines and report.step(f'remove the password of {role} from "{server.passfile}"'):
        files.write(server.passfile, "\n".join(kept) + "\n", mode=0o600)


# ---- pg_hba.conf ----

def _hba_name(name: str) -> str:
    """Quotes keep a name from being a keyword, a list, a group or a file."""
    if not name.isprintable() or '"' in name or name.startswith("/"):
        raise Refused(f'the name "{name}" cannot be written to pg_hba.conf')
    return f'"{name}"'


def _rules(login: Login, role: str, nodes: Iterable[Address]) -> dict[str, str]:
    """A line for each network."""
    database = "all" if login.all_databases else _hba_name(login.database)
    return {network: f"{'hostssl' if login.needs_tls else 'host'}  "
                     f"{database},replication  {role}  {network}  scram-sha-256"
            for network in address.networks_of(nodes)}


def store_logins(local: Connection, login: Login, nodes: Iterable[Address], report: Report) -> None:
    """For all data nodes.  The rules name the group, so that they outlast a change of the role."""
    if not cluster.replicates_database(local):
        return
    for network, line in _rules(login, "+quorum_peer", nodes).items():
        if not local.value("SELECT true FROM quorum.configuration WHERE kind = 'login rule'"
                           " AND value = %s", line) and report.step(
                               f"store a login rule for {network} in the cluster"):
            local.run("SET default_transaction_read_only = off")
            local.run("SELECT quorum.set_login_rule(%s, %s)", f"peers {network}", line)
            for warning in local.take_warnings():
                report.warn(warning)


def _split_rules(server: Server, login: Login) -> tuple[list[str], list[str]]:
    """The lines of pg_hba.conf before and after the place for the peers."""
    lines = peer_rules.lines_of(peer_rules.read(Path(server.setting("hba_file"))))
    place = peer_rules.place_for_peers(lines, (login.role, other_role(login.role)))
    return lines[:place], lines[place:]


def missing_rules(server: Server, login: Login, nodes: Iterable[Address]) -> dict[str, str]:
    """A line that comes too late in the file is missing too."""
    present = [line.split() for line in _split_rules(server, login)[0]]
    lines = _rules(login, _hba_name(login.role), nodes)
    return {network: line for network, line in lines.items() if line.split() not in present}


def allow_logins(server: Server, login: Login, nodes: list[Address], report: Report) -> None:
    """The caller reloads."""
    path = Path(server.setting("hba_file"))
    before, after = _split_rules(server, login)
    missing = missing_rules(server, login, nodes)
    if missing and report.step(f'allow {login.role} from {", ".join(missing)} in "{path}"'):
        added = [line.split() for line in missing.values()]
        rest = "".join(line for line in after if line.split() not in added)
        peer_rules.write(path, "\n".join(["".join(before), peer_rules.HEADING, *missing.values(), rest]))

    # The method md5 uses SCRAM for a role that has such a secret.
    text = peer_rules.read(path)
    for network, line in _rules(login, _hba_name(login.role), nodes).items():
        number, method = peer_rules.first_match(text, line.split()[0], login.database, login.role, network)
        if method not in (None, "scram-sha-256", "md5") and not report.dry_run:
            report.warn(f'the rule for {login.role} from {network} has no effect, because line {number} '
                        f'of "{path}" matches first, with method {method}')


def copy_login_rules(server: Server, old: str, new: str, report: Report) -> None:
    """Each copy follows its original, so both roles meet the same rules.  The caller reloads."""
    path = Path(server.setting("hba_file"))
    field = r'(?:"[^"\n]*"|[^\s"#])+'
    rule = re.compile(rf"^([ \t]*(?:local|host\w*)[ \t]+{field}[ \t]+)({field})((?:\\\n|.)*)", re.MULTILINE)
    text = peer_rules.read(path)

    def words(line: str) -> list[str]:
        return line.replace('"', "").split()

    present = [words(match[0]) for match in rule.finditer(text)]

    def with_copy(match: "re.Match[str]") -> str:
        roles = match[2].replace('"', "").split(",")
        copy = match[1] + _hba_name(new) + match[3]
        is_needed = old in roles and new not in roles and words(copy) not in present
        return f"{match[0]}\n{copy}" if is_needed else match[0]

    changed = rule.sub(with_copy, text)
    if changed != text and report.step(f'copy the rules of {old} for {new} in "{path}"'):
        peer_rules.write(path, changed)


def reload(local: Connection) -> None:
    """A server would ignore a faulty file at a reload, and then fail to start with it."""
    errors = local.run("SELECT 'pg_hba.conf', line_number, error FROM pg_hba_file_rules"
                       " WHERE error IS NOT NULL")
    if errors:
        raise Refused("{}, line {}: {}".format(*errors[0]))
    local.run("SELECT pg_reload_conf()")


def check_login(server: Server, conninfo: Conninfo) -> None:
    """As the other nodes will log in.  A reload takes a moment, so a failure is retried."""
    try:
        login = passwords.for_member({"hostaddr": "", "passfile": str(server.passfile), **conninfo})
        cluster.retry(lambda: Connection(login, "this server as the peer role").close(), seconds=3)
    except Unreachable as failure:
        raise Refused(str(failure), "Check --host, the password, the certificate, and whether an "
                      "earlier line of pg_hba.conf matches.") from None


# ---- the role ----

def other_role(role: str) -> str:
    """The nodes alternate between two roles when their password is rotated."""
    first = role.removesuffix(SECOND_ROLE_SUFFIX)
    return first if first != role else role + SECOND_ROLE_SUFFIX


def role_exists(local: Connection, role: str) -> bool:
    return bool(local.value("SELECT true FROM pg_roles WHERE rolname = %s", role))


def is_wrong_password(local: Connection, role: str, password: str) -> bool:
    """Compares with the role's SCRAM secret, if any.  A login would prove nothing under "trust"."""
    secret = local.value("SELECT rolpassword FROM pg_authid WHERE rolname = %s", role)
    match = re.fullmatch(r"SCRAM-SHA-256\$([0-9]+):(.+)\$.+:(.+)", secret or "")
    if not match:
        return False

    # PostgreSQL normalizes a password with SASLprep, or uses it as it is if that fails.
    normalized = unicodedata.normalize("NFKC", "".join(
        " " if stringprep.in_table_c12(each) else "" if stringprep.in_table_b1(each) else each
        for each in password))
    keys = [hashlib.pbkdf2_hmac("sha256", text.encode(errors="surrogateescape"),
                                base64.b64decode(match[2]), int(match[1]))
            for text in (password, normalized)]
    return all(hmac.digest(key, b"Server Key", "sha256") != base64.b64decode(match[3]) for key in keys)


def has_password(local: Connection, role: str, password: str) -> bool:
    return bool(local.value("SELECT rolpassword ^@ 'SCRAM-SHA-256$' FROM pg_authid WHERE rolname = %s",
                            role)) and not is_wrong_password(local, role, password)


def keep_out_of_log(local: Connection) -> None:
    """The server sees only a password's verifier, but that allows guessing."""
    local.run("SET log_statement = none; SET log_min_error_statement = panic;"
              " SET log_min_duration_statement = -1; SET log_min_duration_sample = -1;"
              " SET log_transaction_sample_rate = 0")


def create_role(local: Connection, login: Login, report: Report) -> None:
    """An existing peer role keeps its password.  Any other role of that name gains nothing."""
    role = local.identifier(login.role)
    statements = []
    if not role_exists(local, login.role):
        password = "NULL" if login.password is None else local.literal(
            local.password_verifier(login.role, login.password))
        statements = [f"CREATE ROLE {role} LOGIN REPLICATION PASSWORD {password} IN ROLE quorum_peer"]
    elif not local.value("SELECT pg_has_role(%s, 'quorum_peer', 'member')", login.role):
        raise Refused(f'role "{login.role}" exists, but is not a member of quorum_peer',
                      "Grant quorum_peer to it, or choose another role with --peer-role.")
    elif local.value("SELECT has_parameter_privilege(%s, 'synchronous_standby_names',"
                     " 'ALTER SYSTEM')", login.role):
        return

    # Beyond what the nodes need, quorumctl compares and changes the settings of other nodes, and
    # ends synchronous replication to a standby that joins.
    settings = [name for name, in local.run("SELECT name FROM pg_settings WHERE name LIKE 'quorum.%'"
                                            " AND context <> 'internal'")]
    settings += ["max_worker_processes", "synchronous_standby_names"]
    statements += [
        f"GRANT quorum_admin, pg_monitor TO {role}",
        f"GRANT CONNECT ON DATABASE {local.identifier(login.database)} TO {role}",
        f"GRANT ALTER SYSTEM ON PARAMETER {', '.join(settings)} TO {role}"]
    if report.step(f"set up role {login.role}"):
        local.run("; ".join(statements))  # one transaction


def expected_peers(connection: Connection, role: str) -> list[Address]:
    return address.parse_list(connection.value(
        "SELECT split_part(entry, '=', 2) FROM pg_roles, unnest(rolconfig) AS entry"
        " WHERE rolname = %s AND split_part(entry, '=', 1) = %s", role, PEERS_SETTING) or "")


def expect_peers(local: Connection, role: str, peers: Iterable[Address], report: Report) -> None:
    known = expected_peers(local, role)
    listed = list(dict.fromkeys([*known, *peers]))
    text = ",".join(map(str, listed))
    if listed != known and report.step(f"record the addresses {text} for later joins"):
        local.run(f"ALTER ROLE {local.identifier(role)} SET {PEERS_SETTING} = {local.literal(text)}")
