"""Gives a server that joins for the first time the leader's rules in pg_hba.conf, and their user name maps.

The first rule that matches decides.  So the rules keep their order, the server's own come before them,
and none is taken over after one that cannot be: it might admit clients which that one keeps out.
"""

import itertools
import re
from pathlib import Path
from typing import Optional

from ..base.db import Connection, Row
from ..base.errors import Failure
from ..base.report import Report
from ..data import preflight
from ..membership.cluster import Cluster
from ..node import independent
from ..node.server import Server
from . import client_rules, peer_rules
from .access import Login
from .client_rules import Rule
from .peer_rules import FIELD, fields_of

# It begins like the heading of the peers' lines, so "leave" removes it.
WITNESS_NOTE = f"{peer_rules.HEADING}: as a witness, this server has not taken over the rules for clients\n"

HOW_TO_ADD = "Correct pg_hba.conf here, or store the rule with quorum.set_login_rule()."

# Without the leader's revocation lists, a rule would admit certificates that the leader rejects.
CLIENT_CERTIFICATES = ("ssl_ca_file", "ssl_crl_file", "ssl_crl_dir")

NAMES = rf"{FIELD}(?:(?<=,)\s+{FIELD})*"
PARTS = re.compile(rf"\s*(\w+)\s+({NAMES})\s+({NAMES})\s+(.*)")
KEYWORD = re.compile(r"all|sameuser|samerole|samegroup|replication|[+/].*")


class CannotCopy(Exception):
    """The message completes the words "because it"."""


def _includes_file(text: str) -> bool:
    return bool(re.search(r"(^|[\s,])@", re.sub(r'"[^"]*"|#.*', "_", text)))


def without_files(rule: Rule) -> str:
    """The line, with the names in place of each @file."""
    if not _includes_file(rule.text):
        return rule.text
    match = PARTS.match(rule.text.replace("\\\n", ""))
    if not match or _includes_file(match[4]):
        raise CannotCopy("includes a file")
    lists = []
    for text, names in ((match[2], rule.parsed["database"]), (match[3], rule.parsed["user_name"])):
        if _includes_file(text):
            # The server does not show whether a word was quoted in the file, and so is a mere name.
            if any(KEYWORD.fullmatch(name) or '"' in name or not name.isascii() for name in names):
                raise CannotCopy("includes a file that has more than plain names")
            text = ",".join(f'"{name}"' for name in names)
        lists.append(text)
    return "  ".join([match[1], *lists, match[4]]) + "\n"


def _option(rule: Rule, name: str) -> Optional[str]:
    options: dict[str, str] = dict(option.split("=", 1) for option in rule.parsed["options"] or [])
    return options.get(name)


def _read_lines(path: Path) -> list[str]:
    return [line.rstrip("\n") + "\n" for line in peer_rules.lines_of(peer_rules.read(path))]


class TakeOver:
    def __init__(self, server: Server, leader: Connection, members: list[Row], login: Login) -> None:
        self.members = members
        self.login = login
        self.peers = client_rules.peer_roles(members)
        self.label = leader.label
        self.rules = client_rules.read(leader)
        uses_maps = any(_option(rule, "map") for rule in self.rules or [])
        self.maps = client_rules.read(leader, "ident_file") or [] if uses_maps else []
        self.has_tls = preflight.is_on(server.setting("ssl"))
        self.lacks_for_certificates = [name for name in CLIENT_CERTIFICATES if not server.setting(name)
                                       and (name == "ssl_ca_file" or leader.setting(name))]
        self.lacks_patterns = int(server.setting("server_version_num")) // 10000 < 16 <= leader.major_version
        self.hba_file, self.ident_file = Path(server.setting("hba_file")), Path(server.setting("ident_file"))

    def _belongs_to_machine(self, rule: Rule) -> bool:
        """The accounts of the leader's machine say nothing about those of this one."""
        return rule.parsed["type"] == "local" or rule.parsed["auth_method"] in ("trust", "ident") and all(
            client_rules.is_own_machine(address, self.members) for address in rule.addresses())

    def _missing_map(self, rule: Rule) -> list[str]:
        name = _option(rule, "map")
        if name is None:
            return []
        theirs = [each.text for each in self.maps if each.parsed["map_name"] == name]
        ours = [fields for fields in map(fields_of, _read_lines(self.ident_file)) if fields[:1] == [name]]
        if ours and ours != list(map(fields_of, theirs)):
            raise CannotCopy(f'uses the map "{name}", which has other entries in "{self.ident_file}"')
        if any(map(_includes_file, theirs)):
            raise CannotCopy(f'uses the map "{name}", which includes a file')
        return [] if ours else theirs

    def _line_for(self, rule: Rule) -> str:
        parsed = rule.parsed
        if parsed["error"] or parsed["type"] is None:
            raise CannotCopy("has an error")
        if parsed["type"] == "hostssl" and not self.has_tls:
            raise CannotCopy("needs TLS, and this server has ssl = off")
        if _option(rule, "clientcert") and self.lacks_for_certificates:
            raise CannotCopy("checks client certificates, and this server has no "
                             + " and no ".join(self.lacks_for_certificates))
        if parsed["address"] == "samenet" and parsed["auth_method"] in ("trust", "ident"):
            raise CannotCopy("trusts all networks of its machine, which may be others here")
        if self.lacks_patterns and any(name.startswith("/") for name in parsed["database"] + parsed["user_name"]):
            raise CannotCopy("has a regular expression, which needs PostgreSQL 16")
        line = without_files(rule)
        needs_tls = self.login.needs_tls and not rule.block and peer_rules.is_for_peers(line, self.peers)
        return peer_rules.with_tls(line) if needs_tls else line

    def _copyable(self, present: list[list[str]], report: Report) -> list[tuple[Rule, str]]:
        """The leader's rules, each with the line that it has or is to have in this server's file."""
        found = []
        for rule in self.rules or []:
            if not rule.block and (self._belongs_to_machine(rule) or peer_rules.is_of_run(rule.text)):
                continue
            try:
                if fields_of(rule.text) in present:
                    found.append((rule, rule.text))
                else:
                    self._missing_map(rule)
                    found.append((rule, self._line_for(rule)))
            except CannotCopy as reason:
                report.warn(f"the login rules of {self.label} are taken over only up to {rule}, because it "
                            f"{reason}. {HOW_TO_ADD}")
                break
        return found

    def _additions(self, lines: list[str], report: Report) -> dict[int, list[tuple[Rule, str]]]:
        """The rules to insert, by the index of the line that they precede."""
        own = [[] if block else fields_of(line) for line, block in zip(lines, peer_rules.blocks_of(lines))]
        rules = self._copyable(own, report)

        # A line that only this server has may be a restriction, so no new rule may precede it.
        known = [fields_of(line) for _, line in rules]
        floor = max((index + 1 for index, fields in enumerate(own) if fields[:1] not in ([], ["local"])
                     and fields not in known and not peer_rules.is_for_peers(lines[index], self.peers)), default=0)

        # Nor may a new rule precede a line that it follows on the leader.
        floors = list(itertools.accumulate((own.index(fields) + 1 if fields in own else 0 for fields in known),
                                           max, initial=floor))
        place = end = peer_rules.place_for_peers(lines, self.peers)

        # From the end, so that each rule precedes those that follow it on the leader.  The stored rules
        # and the peers' lines arrive by themselves, and are copied only to keep their place before others.
        additions: dict[int, list[tuple[Rule, str]]] = {}
        for (rule, line), floor in reversed(list(zip(rules, floors))):
            if not rule.block and fields_of(line) in own:
                place = min(place, own.index(fields_of(line)))
            elif floor > end:
                continue  # it would follow the rule for all other clients with which the file ends
            elif additions or not (rule.block or peer_rules.is_for_peers(line, self.peers)):
                additions.setdefault(max(floor, place), []).insert(0, (rule, line))
        return additions

    def _text_of(self, rules: list[tuple[Rule, str]]) -> str:
        text, block = f"# Taken over from {self.label}\n", ""
        for rule, line in rules:
            if rule.block != block:
                text, block = text + (rule.block or peer_rules.END_MARK + "\n"), rule.block
            text += line
        return text + (peer_rules.END_MARK + "\n" if block else "")

    def write(self, lines: list[str], report: Report) -> None:
        if self.rules is None:
            report.warn(f"could not read the login rules of {self.label}, which needs a member of quorum_peer. "
                        f'Make sure that "{self.hba_file}" admits your clients.')
        additions = self._additions(lines, report)
        maps = dict.fromkeys(line for rules in additions.values() for rule, _ in rules
                             for line in self._missing_map(rule))
        if maps and report.step(f'take over the user name maps of {self.label} in "{self.ident_file}"'):
            peer_rules.write(self.ident_file, "".join([*_read_lines(self.ident_file), *maps]))
        for place in sorted(additions, reverse=True):
            lines.insert(place, self._text_of(additions[place]))
        if (report.step(f'take over the login rules of {self.label} in "{self.hba_file}"') if additions
                else WITNESS_NOTE in lines):
            peer_rules.write(self.hba_file, "".join(line for line in lines if line != WITNESS_NOTE))


def take_over(server: Server, cluster: Cluster, login: Login, is_witness: bool, report: Report) -> None:
    """Before the peers' lines are written.  The caller reloads."""
    path = Path(server.setting("hba_file"))
    lines = _read_lines(path)

    # The file of a clone has the rules already.  That of a rebuilt node is as its operator has left it.
    if WITNESS_NOTE not in lines and any(line.startswith(peer_rules.HEADING) for line in lines):
        return
    if not is_witness:
        members = cluster.members()
        cluster.on_leader(lambda leader: TakeOver(server, leader, members, login)).write(lines, report)
    elif WITNESS_NOTE not in lines:
        peer_rules.write(path, "".join([WITNESS_NOTE, *lines]))


def warn_of_differences(server: Server, cluster: Cluster, database: str, report: Report) -> None:
    """For a data node that has joined.  It may not have written the stored rules yet, so they do not count."""
    try:
        with server.connect(database) as local:
            ours = None if independent.has_own_clients(local) else client_rules.read(local)
        theirs, members = ours and cluster.on_leader(client_rules.read), cluster.members()
    except Failure as failure:
        report.warn(f"could not compare the login rules with the leader's: {failure}")
        return
    if ours and theirs:
        # "run" writes its own rules only after the join, and has suspended those that the server inherited.
        is_of_run = any(map(peer_rules.is_of_run, _read_lines(Path(server.setting("hba_file")))))
        ours, theirs = ([rule for rule in rules if not (rule.block or is_of_run and peer_rules.is_of_run(rule.text))]
                        for rules in (ours, theirs))
        if rule := client_rules.find_lockout(theirs, ours, members):
            report.warn(f"this server would lock out clients that the leader admits by {rule}. {HOW_TO_ADD}")
        if rule := client_rules.find_lockout(ours, theirs, members):
            report.warn(f"this server admits clients by {rule} that the leader does not admit in that way")
