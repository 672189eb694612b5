"""A running node's login rules, and the clients that one node admits and another does not."""

import ipaddress
import itertools
from dataclasses import dataclass
from typing import Iterable, Iterator, NamedTuple, Optional, Union

from ..base.db import Connection, Row
from ..membership import cluster as clusters
from . import access, peer_rules

Network = Union[ipaddress.IPv4Network, ipaddress.IPv6Network]
Field = Union[str, Network]

# The kinds of encryption that each type of rule is for.
ENCRYPTION = {"host": ("tls", "none"), "hostnogssenc": ("tls", "none"), "hostssl": ("tls",),
              "hostnossl": ("none",), "hostgssenc": ("gss",)}

# A client that passes one of these has what the others need.
PASSWORD_METHODS = ("scram-sha-256", "md5", "password")


class Clients(NamedTuple):
    encryption: Field
    database: Field
    role: Field
    address: Field


@dataclass(frozen=True)
class Rule:
    """An entry of pg_hba.conf or pg_ident.conf, or of a file that these include."""

    text: str
    path: str
    parsed: Row  # its row of pg_hba_file_rules or pg_ident_file_mappings
    block: str  # for a stored rule, the line that begins its block
    is_loaded: bool  # its file has not changed since the last reload

    def __str__(self) -> str:
        return f'line {self.parsed["line_number"]} of "{self.path}"'

    def addresses(self) -> list[Field]:
        address, mask = self.parsed["address"], self.parsed["netmask"]
        if address == "all":
            return [ipaddress.ip_network("0.0.0.0/0"), ipaddress.ip_network("::/0")]
        try:
            length = f"{int(ipaddress.ip_address(mask)):b}".count("1")
            return [ipaddress.ip_network(f"{address}/{length}", strict=False)]
        except ValueError:
            return [address]  # a host name or a keyword

    def clients(self) -> list[Clients]:
        """Without those on the socket, and those of physical replication."""
        if self.parsed["error"] or self.parsed["type"] not in ENCRYPTION:
            return []
        databases = [name for name in self.parsed["database"] if name != "replication"]
        return [Clients(*each) for each in itertools.product(
            ENCRYPTION[self.parsed["type"]], databases, self.parsed["user_name"], self.addresses())]


def read(node: Connection, setting: str = "hba_file") -> Optional[list[Rule]]:
    """In their order.  None if this role may not read them."""
    if not node.value("SELECT has_function_privilege('quorum.login_files(text)', 'EXECUTE')"):
        return None
    rules = []
    for file in node.rows("SELECT path, encode(content, 'hex') AS hex, is_loaded, entries"
                          " FROM quorum.login_files(%s)", setting):
        lines = peer_rules.lines_of(bytes.fromhex(file["hex"]).decode(errors="surrogateescape").replace("\r\n", "\n"))
        entries = {entry["line_number"]: entry for entry in file["entries"]}
        number = 1
        for line, block in zip(lines, peer_rules.blocks_of(lines)):
            if number in entries:
                rules.append(Rule(line.rstrip("\n") + "\n", file["path"], entries[number], block, file["is_loaded"]))
            number += line.count("\n")

    # Only PostgreSQL 16 and later include files, and have these numbers.
    rules.sort(key=lambda rule: rule.parsed.get("rule_number") or rule.parsed.get("map_number") or 0)
    return rules if rules or setting != "hba_file" else None


def is_own_machine(address: Field, members: Iterable[Row]) -> bool:
    """Each machine has its own rules for itself, which may name its address in the cluster."""
    hosts = [clusters.address_of(member).host for member in members]
    if isinstance(address, str):
        return address in ("samehost", "localhost", *hosts)
    return address.is_loopback or address.num_addresses == 1 and str(address[0]) in hosts


def peer_roles(members: Iterable[Row]) -> set[str]:
    roles = {clusters.conninfo_of(member).get("user", "") for member in members}
    return {*roles, *map(access.other_role, roles), "+quorum_peer"}


def _includes(wide: Field, narrow: Field) -> bool:
    """Groups, host names and regular expressions are compared as text."""
    if isinstance(wide, str):
        return wide in ("all", narrow)
    if isinstance(narrow, str):
        return wide.prefixlen == 0
    return narrow[0] in wide and narrow[-1] in wide


def _with_parts(clients: Clients, others: Iterable[Clients]) -> Iterator[Clients]:
    """These clients, and each part of them that another rule singles out."""
    yield clients
    for other in others:
        if all(_includes(a, b) or _includes(b, a) for a, b in zip(clients, other)):
            yield Clients(*(b if _includes(a, b) else a for a, b in zip(clients, other)))


def _first_match(rules: dict[Clients, Rule], clients: Clients) -> Optional[Rule]:
    return next((rule for each, rule in rules.items() if all(map(_includes, each, clients))), None)


def _method(rule: Optional[Rule]) -> str:
    method: str = rule.parsed["auth_method"] if rule else "reject"
    return "password" if method in PASSWORD_METHODS else method


def _by_clients(rules: list[Rule]) -> dict[Clients, Rule]:
    found: dict[Clients, Rule] = {}
    for rule in rules:
        for clients in rule.clients():
            found.setdefault(clients, rule)
    return found


def find_lockout(here: list[Rule], there: list[Rule], members: list[Row]) -> Optional[Rule]:
    """A rule of `here` that admits remote clients which `there` rejects, or asks for other credentials."""
    ours, theirs, peers = _by_clients(here), _by_clients(there), peer_roles(members)
    for clients in dict.fromkeys(part for each in ours for part in _with_parts(each, theirs)):
        rule = _first_match(ours, clients)
        if (_method(rule) != "reject" and _method(_first_match(theirs, clients)) not in (_method(rule), "trust")
                and clients.role not in peers and not is_own_machine(clients.address, members)):
            return rule
    return None
