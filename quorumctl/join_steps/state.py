"""The options, connections and marks that all steps of a join share."""

import argparse
import functools
import re
import time
from enum import Enum, auto
from typing import Optional

from ..auth import access, certificates
from ..auth.access import Login
from ..base import db, passwords
from ..base.address import Address
from ..base.db import Connection, Row
from ..base.errors import Refused, Unreachable, UsageError
from ..base.report import Report
from ..data import staging, standby
from ..data.undo import Undo
from ..membership import other_clusters
from ..membership import cluster as clusters
from ..membership.cluster import Cluster
from ..node import settings
from ..node import server as servers

HOLD_RENEWAL_SECONDS = 600

SUBSCRIPTION_WORKERS = "max_logical_replication_workers"

LOGIN_REJECTED = re.compile(r"password authentication failed|pg_hba\.conf")


class Data(Enum):
    """What the data directory contains."""

    NOTHING = auto()
    STAGED = auto()  # new data that is complete, but not yet in its place
    USABLE = auto()  # a physical copy of a member; with --logical, an empty or independent server
    MEMBER = auto()
    OTHER = auto()


def deletion_hint(option: str) -> str:
    return f"{option} DELETES this server's data; with --dry-run, it lists what the cluster lacks."


class JoinState:
    def __init__(self, arguments: argparse.Namespace, report: Report) -> None:
        self.arguments = arguments
        self.report = report
        self.name: str = arguments.name
        if arguments.witness and (arguments.logical or arguments.max_rate or arguments.tablespace_mapping):
            raise UsageError("a witness copies no data",
                             "Omit --logical, --max-rate and --tablespace-mapping.")
        if arguments.delete_local_data and not (arguments.rebuild or arguments.replace_data):
            raise UsageError("--delete-local-data needs --rebuild or --replace-data")
        arguments.logical |= arguments.witness
        self.node = settings.parse_host(arguments.host)
        self.overrides = settings.parse_overrides(arguments.set)
        self.mapping = settings.parse_pairs(arguments.tablespace_mapping, "--tablespace-mapping")
        via = {"user": access.PEER_ROLE, **db.parse_conninfo(arguments.via)}
        if "host" not in via and "hostaddr" not in via:
            raise UsageError("--via must name a host")
        password = arguments.password_file and access.read_password_file(arguments.password_file)
        self.server = servers.find(arguments, may_be_new=True)
        if self.server.data.exists():
            self.server.lock()

        # "run" has decided on what it saw earlier.
        self._judged: staging.Observation = getattr(arguments, "judged", None) or staging.Observation(self.server.data)
        self._held_at: Optional[float] = None
        self._has_final_data = False
        self._is_independent = False
        self._undo = Undo(self.server, report)
        self._log_in(via, password)

    def _log_in(self, via: db.Conninfo, password: Optional[str]) -> None:
        """After rotate-password, the nodes may use their second role."""
        roles = [via["user"]]
        if "user" not in db.parse_conninfo(self.arguments.via):
            roles.append(access.other_role(via["user"]))
        entry = clusters.address_of({"conninfo": db.format_conninfo(via)})
        known = {role: password or passwords.of_node(self.server.passfile, role, via.get("dbname", ""), entry)
                 for role in roles}

        # The user is asked at most once, and only after the known passwords have failed.
        ask = functools.cache(lambda: access.ask_for_password(via["user"]))
        failures = []
        for role in sorted(roles, key=lambda role: not known[role]):
            credentials = {"password": secret} if (secret := known[role] or ask()) else {}
            try:
                entry_node = Connection({"hostaddr": "", "port": "5432", **via, "user": role, **credentials},
                                        "the node of --via")
            except Unreachable as failure:
                failures.append(failure)
            else:
                self._connect(entry_node, credentials)
                return

        # The role that is not in use is always rejected, which says nothing.
        raise min(failures, key=lambda failure: bool(LOGIN_REJECTED.search(str(failure))))

    def _connect(self, entry: Connection, credentials: db.Conninfo) -> None:
        self.cluster = Cluster(entry, credentials)
        donor = self.cluster.member(self.cluster.entry_name)
        if self.name == donor["node_name"] or donor["role"] == "witness":
            raise Refused("--via must lead to another node that has the tables")

        # From here on, connect as the nodes do, with the cluster's TLS options.
        for member in self.cluster.members():
            if member["reachable"] and member["node_name"] != self.name:
                certificates.check_authority(member)
        self.via = clusters.conninfo_of(donor)
        self.donor = Connection({"hostaddr": "", "port": "5432", **self.via, **credentials},
                                f'node "{donor["node_name"]}"')
        self.login = Login(self.donor.user, self.donor.database, credentials.get("password"),
                           access.needs_tls(self.via), clusters.replicates_instance(self.donor))

    def _mark(self) -> Row:
        """A mark says nothing about other data that was put in its place, such as the old data."""
        mark = staging.read_mark(self.server.data) or {}
        return mark if mark.get("identifier") in (None, self.server.system_identifier()) else {}

    def _change_mark(self, **changes: object) -> None:
        self._judged.check_place()
        staging.write_mark(self.server.data, {**self._mark(), **changes})

    def _invalidate_data(self) -> None:
        """--replace-data then starts again, and can still tell this data from the old data."""
        if self._mark() and not self.report.dry_run:
            staging.write_mark(self.server.data, {"identifier": self._mark().get("identifier")})

    def _is_own_node(self) -> bool:
        return (self.server.node_name == self.name
                and other_clusters.cluster_id(self.donor) in (None, self.server.cluster_id))

    def _is_at_own_address(self, member: Row) -> bool:
        theirs = clusters.address_of(member)
        return theirs.host == self.node.host and self.node.port in (None, theirs.port)

    def _is_voter(self, members: list[Row]) -> bool:
        return any(member["node_name"] == self.name and member["is_voter"] for member in members)

    def _peers(self, members: list[Row]) -> list[Address]:
        return [*map(clusters.address_of, members), *access.expected_peers(self.donor, self.login.role)]

    def _own_conninfo(self) -> db.Conninfo:
        conninfo = {name: value for name, value in self.via.items() if name != "hostaddr"}
        if self.login.database != self.donor.database:
            conninfo["dbname"] = self.login.database
        return {**conninfo, "host": self.node.host, "port": str(self.node.port)}

    def _hold_log(self) -> None:
        if self._held_at is None or time.monotonic() - self._held_at > HOLD_RENEWAL_SECONDS:
            if self._held_at is not None or self.report.step(f"keep the log for {self.name}"):
                if not self.donor.value("SELECT true FROM quorum.log_holds WHERE node_name = %s", self.name):
                    self._undo.add(lambda: self.cluster.on_leader(
                        lambda leader: leader.run("SELECT quorum.release_log(%s)", self.name)))
                self.cluster.on_leader(lambda leader: leader.run("SELECT quorum.hold_log(%s)",
                                                                 self.name))
                self._held_at = time.monotonic()

    def _choose_certificate(self, gets_clone: bool = False) -> None:
        """The clients of an independent server may depend on its present one."""
        self.overrides.update(certificates.settings_for(self.server, self.donor, self._own_conninfo(), self.overrides,
                                                        gets_clone, may_replace=not self._is_independent))

    def _release_standby(self, local: Connection) -> None:
        standby.leave_synchronous_replication(self.cluster, local,
                                              self.arguments.allow_fewer_copies, self._undo, self.report)
