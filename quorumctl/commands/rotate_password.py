"""rotate-password: gives the nodes a new password, while every link can still be made.

A role has one password, and its change cannot reach all servers and password files at once.  So the
nodes alternate between two roles, of which the second is a member of the first:

 1. Each machine gets the new password, for the role that is not in use.
 2. When every member can log in to every member as that role, the connection strings change.
 3. When all links use that role, the old one loses its password.

The password never leaves the machine, so the command runs on each of them.  It keeps no state: the
role to change to is the one that has the new password, or else the one that is not in use.
"""

import argparse
from typing import Callable, Optional

from ..auth import access
from ..auth.access import Login
from ..base import db, passwords
from ..base.db import Connection, Row
from ..base.errors import Exit, Failure, Refused
from ..base.report import Report
from ..membership import cluster as clusters
from ..node import server as servers

RELOAD_SECONDS = 2
RELINK_SECONDS = 10


class Pending(Failure):
    """The next step has to wait for another machine.  The links work meanwhile."""

    code = Exit.DEGRADED

    def __init__(self, reason: str) -> None:
        super().__init__(f"the rotation is not finished: {reason}",
                         "Run this command on every member's machine, with the same password, and "
                         "again where it did not finish. The links keep working meanwhile.")


def _role_of(member: Row) -> str:
    return clusters.conninfo_of(member).get("user", "")


def _conninfo(member: Row, role: str) -> db.Conninfo:
    return {**clusters.conninfo_of(member), "user": role}


def _can_log_in(node: Connection, role: str) -> bool:
    return bool(node.value("SELECT rolcanlogin FROM pg_roles WHERE rolname = %s", role))


class Rotation:
    def __init__(self, arguments: argparse.Namespace, report: Report) -> None:
        self.report = report
        self.password = access.read_password_file(arguments.password_file)
        self.server = servers.find(arguments)
        self.server.lock()
        self.local = self.server.connect_to_change(self.server.setting("quorum.database") or "postgres")
        self.cluster = clusters.Cluster(self.local, {})
        self.members = self.cluster.members()
        self.own = self.cluster.member(self.cluster.entry_name)
        self.old, self.new = self._choose_roles()

        # Other clusters on this machine may share the password file and the names of the roles.
        self.addresses = [*map(clusters.address_of, self.members),
                          *access.expected_peers(self.local, self.old),
                          *access.expected_peers(self.local, self.new)]

        # A node that is not the writer may still change roles that are not replicated.
        self.local.run("SET default_transaction_read_only = off")
        access.keep_out_of_log(self.local)

    def _choose_roles(self) -> tuple[str, str]:
        current = _role_of(self.own)
        other = access.other_role(current)
        in_use = {_role_of(member) for member in self.members}
        if not current or not in_use <= {current, other} or len(other.encode()) > 63:
            raise Refused("the members' connection strings must name one role, of up to 59 bytes",
                          "Change them with quorum.alter_node().")
        if self.local.value("SELECT true FROM pg_roles WHERE rolsuper AND rolname IN (%s, %s)",
                            current, other):
            raise Refused("the nodes connect as a superuser, whose login cannot be retired",
                          "Give them a role of their own, with quorum.alter_node().")
        if access.role_exists(self.local, other) and not self.local.value(
                "SELECT pg_has_role(%s, 'quorum_peer', 'usage')", other):
            raise Refused(f'role "{other}" exists, but is not a member of quorum_peer',
                          f'The nodes alternate between these names. Rename role "{other}".')
        if any("passfile" in clusters.conninfo_of(member) for member in self.members):
            raise Refused("a connection string names its own password file",
                          f'Move its lines to "{self.server.passfile}", and remove the option '
                          "with quorum.alter_node().")

        if access.has_password(self.local, current, self.password):
            return other, current
        if other in in_use and not access.has_password(self.local, other, self.password):
            raise Refused("a rotation to another password has begun", "Finish that one first.")
        return current, other

    def _owns_roles(self) -> bool:
        """Can roles be changed on this node?  A witness always has its own."""
        return self.own["role"] == "witness" or bool(self.local.value(
            "SELECT quorum.is_writer() OR NOT EXISTS"
            " (SELECT FROM quorum.replicated_schema WHERE schema_name = '')"))

    def _ask_all(self, role: str, check: Callable[[Connection], Optional[str]],
                 seconds: float = 0) -> None:
        """Waits until check() returns no objection on any member."""

        def attempt() -> None:
            for member in self.members:
                conninfo = {"hostaddr": "", "port": "5432", "passfile": str(self.server.passfile),
                            **_conninfo(member, role)}
                try:
                    with Connection(passwords.for_member(conninfo), f'node "{member["node_name"]}"') as node:
                        objection = check(node)
                except Refused:
                    raise
                except Failure as failure:
                    objection = str(failure)
                if objection:
                    raise Pending(objection)

        clusters.retry(attempt, seconds)

    # ---- 1. this machine ----

    def _set_up_role(self) -> None:
        local, new = self.local, self.local.identifier(self.new)
        if access.has_password(local, self.new, self.password) and _can_log_in(local, self.new):
            return
        if _can_log_in(local, self.new):
            # It is left from an unfinished rotation, and a node that is down may still use it.
            self._ask_all(self.old, lambda node: self._uses_other_role(node, self.old))
        if not self._owns_roles() or not self.report.step(f"give role {self.new} the new password"):
            return
        replication = local.value("SELECT rolreplication FROM pg_roles WHERE rolname = %s", self.old)
        options = (f"LOGIN {'' if replication else 'NO'}REPLICATION VALID UNTIL 'infinity' PASSWORD "
                   + local.literal(local.password_verifier(self.new, self.password)))
        if access.role_exists(local, self.new):
            local.run(f"ALTER ROLE {new} {options}")
        else:
            # A resync keeps only the direct membership in quorum_peer throughout.
            local.run(f"CREATE ROLE {new} {options} IN ROLE quorum_peer, {local.identifier(self.old)}")

    def prepare(self) -> None:
        login = Login(self.new, self.local.database, self.password,
                      access.needs_tls(clusters.conninfo_of(self.own)))
        self._set_up_role()
        access.store_password(self.server, login, self.addresses, self.report)
        access.copy_login_rules(self.server, self.old, self.new, self.report)
        if not self.report.dry_run:
            access.reload(self.local)
            if self._owns_roles():
                access.expect_peers(self.local, self.new, access.expected_peers(self.local, self.old),
                                    self.report)

    # ---- 2. the connection strings ----

    def _fails_to_log_in(self, node: Connection) -> Optional[str]:
        for member in self.members:
            if why := node.value("SELECT quorum.try_link(%s, %s)", member["node_name"],
                                 db.format_conninfo(_conninfo(member, self.new))):
                return f'{node.label} cannot log in to node "{member["node_name"]}": {why}'
        return None

    def switch(self) -> None:
        if not self.report.dry_run:
            self._ask_all(self.new, self._fails_to_log_in, RELOAD_SECONDS)
        for member in self.members:
            name = member["node_name"]
            if _role_of(member) != self.new and self.report.step(f"connect to {name} as {self.new}"):
                self.local.run("SELECT quorum.alter_node(%s, %s)", name,
                               db.format_conninfo(_conninfo(member, self.new)))

    # ---- 3. the old password ----

    def _uses_other_role(self, node: Connection, role: str) -> Optional[str]:
        name = clusters.status_of(node)["node_name"]
        for member in self.cluster.members(seen_from=node):
            if _role_of(member) != role or (member["node_name"] != name
                                            and member["link_state"] != "up"):
                return f'{node.label} has no link to node "{member["node_name"]}" as {role} yet'
        return None

    def _accepts_old_role(self, node: Connection) -> Optional[str]:
        return f"{node.label} still accepts role {self.old}" if _can_log_in(node, self.old) else None

    def retire(self) -> None:
        if not self.report.dry_run:
            self._ask_all(self.new, lambda node: self._uses_other_role(node, self.new), RELINK_SECONDS)
        if (_can_log_in(self.local, self.old) and self._owns_roles()
                and self.report.step(f"retire the password of role {self.old}")):
            self.local.run(f"ALTER ROLE {self.local.identifier(self.old)} NOLOGIN PASSWORD NULL")
        access.forget_password(self.server, self.old, self.addresses, self.report)
        if not self.report.dry_run:
            self._ask_all(self.new, self._accepts_old_role, RELOAD_SECONDS)


def rotate_password(arguments: argparse.Namespace, report: Report) -> Exit:
    rotation = Rotation(arguments, report)
    report.result["role"] = rotation.new
    rotation.prepare()
    rotation.switch()
    rotation.retire()
    if not report.dry_run:
        report.say(f"The nodes connect as {rotation.new}, and no node accepts the old password.")
    return Exit.OK
