"""restore: makes a restored backup the only node of a new cluster.

 1. Before its first start, the server gets a configuration that suits this machine, and with which it
    writes to no other system; see restored_config.py.
 2. It recovers, without admitting clients.
 3. The peer role gets the given password, which the backup may not know.
 4. quorum.create_cluster_from_backup().  The subscriptions are disabled.
 5. A restart, with a system identifier of its own and without the temporary settings.

The command never connects to another server.
"""

import argparse
import json
import secrets
import shlex
import shutil
import time
from typing import Optional

from ..auth import access
from ..auth.access import Login
from ..base import account, address, db, files, loopback, passwords
from ..base.db import Connection, Row
from ..base.errors import Exit, Failure, Refused, UsageError
from ..base.report import Report
from ..data import identifier, staging, standby
from ..data.undo import Undo
from ..membership import cluster as clusters
from ..node import heal_timer, other_databases, restored_config, settings
from ..node import server as servers
from . import heal

# What a later run cannot find out again.  Backups skip this name, and it is deleted with the data.
NOTE = "pg_quorum/pgsql_tmp_restore"

# PostgreSQL 16 and later want a password in the connection string of an ordinary role's subscription.
NOWHERE = "host=/nonexistent dbname=staging_copy password=none"

PEER_ROLES = """
    SELECT rolname::text FROM pg_roles AS r JOIN pg_auth_members ON member = r.oid
    WHERE roleid = to_regrole('quorum_peer') AND NOT rolsuper ORDER BY rolcanlogin DESC, 1"""

SUBSCRIPTIONS = """
    SELECT subname FROM pg_subscription JOIN pg_database AS d ON d.oid = subdbid
    WHERE datname = current_database()"""

UNWRITTEN_SETTINGS = """
    SELECT string_agg(name, ', ') FROM quorum.config_item WHERE kind = 'setting' AND position(
        ',' || change_id || ',' IN coalesce(current_setting('quorumctl.stored_changes', true), '')) = 0"""


class NoBackup(Refused):
    """The server turns out to be something else."""


class RecoveryFailed(Failure):
    """Most often, the archive ends before the recovery target."""


def _has(local: Connection, table: str) -> bool:
    """A backup may have an older version of the extension."""
    return local.value("SELECT to_regclass(%s)", table) is not None


class Restore:
    def __init__(self, arguments: argparse.Namespace, report: Report, password: Optional[str] = None) -> None:
        self.arguments = arguments
        self.report = report
        self.node = settings.parse_host(arguments.host)
        self.peers = address.parse_list(arguments.peers)
        self.overrides = settings.parse_overrides(arguments.set)
        self.tls = restored_config.link_options(arguments)
        path = arguments.password_file
        self.password = password or (access.read_password_file(path) if path.exists() else None)
        self.server = server = servers.find(arguments)
        server.lock()

        # Recovery renames this file.  A tool that copies all files has also brought a note and an identity.
        self.is_fresh = (server.data / "backup_label").exists() and not (server.node_name and server.is_running())
        self.note: Row = json.loads(files.read(server.data / NOTE) or "{}")
        if self.is_fresh and self.note.get("is_finished"):
            self.note = {}
        self.is_member = server.node_name is not None and not self.is_fresh
        self.database: str = ""

    def _note(self, **changes: object) -> None:
        self.note.update(changes)
        (self.server.data / NOTE).parent.mkdir(mode=0o700, exist_ok=True)
        files.write(self.server.data / NOTE, json.dumps(self.note))

    def _connect(self, database: str = "", encoding: str = "UTF8") -> Connection:
        local = self.server.connect_to_change(database or self.database, encoding)
        local.run("SET default_transaction_read_only = off")
        return local

    # ---- before anything changes ----

    def _is_alone_here(self) -> bool:
        """Whether this node is the only member, at the given address.  Only a running server knows that."""
        def is_here(member: Row) -> bool:
            known = clusters.address_of(member)
            return known == self.node.with_default_port(known.port or 5432)

        def read_members() -> list[Row]:
            with server.connect(self.database) as local:
                if members := local.rows("SELECT conninfo FROM quorum.nodes"):
                    return members
            raise Failure("this node does not know the members of its cluster")

        server = self.server
        was_running = server.is_running()
        if not was_running:
            # A copy of these files on another machine would start as a second primary.
            if not is_here({"conninfo": server.identity("conninfo")}):
                return False
            if not self.report.step("start the server"):
                return True
            server.start()
        members = clusters.retry(read_members)
        is_alone = len(members) == 1 and is_here(members[0])
        if not is_alone and not was_running:
            server.stop()
        return is_alone

    def _check_is_own_work(self) -> None:
        """The same command may be repeated, until another node has joined."""
        server = self.server
        is_same = (self.note.get("name"), self.note.get("is_staging")) == (self.arguments.name, self.arguments.staging)
        if is_same and server.node_name == self.arguments.name and not self.note.get("is_finished"):
            return
        if is_same and self.note.get("cluster_id") == server.cluster_id and self._is_alone_here():
            return
        raise Refused(f'"{server.data}" belongs to node "{server.node_name}" of a cluster',
                      "Restore a backup into an empty directory. If this is a disk snapshot or another copy of "
                      "that node's files, delete the directory pg_quorum in the copy.")

    def _check(self) -> None:
        server, data = self.server, self.server.data
        self.database = self.arguments.dbname or restored_config.database_of(server)
        if self.is_member:
            self._check_is_own_work()
        elif self.note.get("is_finished"):
            self.note = {}  # that node has left its cluster since
        if self.note.get("is_staging") and not self.arguments.staging:
            raise Refused("an earlier run has begun to make a staging copy here",
                          "Add --staging, or restore the backup again.")
        if not self.is_fresh and not self.note:
            if (data / "standby.signal").exists():
                raise Refused(f'"{data}" belongs to a standby', "Promote it first.")
            if staging.read_mark(data) is not None or staging.is_begun(data) or staging.is_ready(data):
                raise Refused(f'"{data}" belongs to a node that is joining a cluster',
                              "Finish that join, or restore a backup into an empty directory.")

        # A clone that has not started yet looks like a backup, and _forget_commands() would delete this.
        if staging.has_data_aside(data):
            raise Refused(f'"{data / staging.OLD}" holds the old data of a node that was being replaced',
                          "Finish that join. If this is a restored backup, move that directory away or delete it.")
        if not self.database:
            raise Refused("the configuration does not name quorum.database",
                          "If this is the backup of a node, give that database with -d.")
        for name, value in self.overrides.items():
            settings.check_change(name, value, self.database)
        restored_config.check_certificate(server, self.arguments, self.node, self.tls)
        if not self.note and server.is_running() and server.state() == "ready":
            with server.connect("postgres") as local:
                is_recovered = not standby.in_recovery(local)
            if is_recovered:
                self._check_is_backup()
        if server.is_running() and not self.note.get("is_finished"):
            server.check_may_stop("Run this command in the container's entry point, before the server starts.")

    def _check_is_backup(self) -> None:
        with self.server.connect("postgres") as local:
            exists = local.databases("datname = %s", self.database)
        if exists:
            with self.server.connect(self.database) as local:
                # A witness has a position too, but no lineage.
                if clusters.has_extension(local) and (
                        local.value("SELECT true FROM quorum.replicated_table") or _has(local, "quorum.lineage")
                        and local.value("SELECT true FROM quorum.lineage, quorum.position"
                                        " WHERE cluster_id IS NOT NULL AND applied_index > 0")):
                    return
        raise NoBackup(f'database "{self.database}" is not from a backup of a data node',
                       'Check -d and the recovery target. "quorumctl init" makes a cluster of a plain server.')

    # ---- 1. and 2. the server ----

    def _forget_commands(self) -> None:
        """The plan of a command that ran during the backup would lead back to the old cluster."""
        for path in [*self.server.data.glob("quorumctl.*"), *self.server.data.glob(heal.PLAN)]:
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()

    def _start(self) -> None:
        server = self.server
        if not server.is_running():
            self.report.step("start the server")
            server.start()
        if server.state() != "ready":
            self.report.step("wait for the end of recovery")
        while (state := server.state()) != "ready":
            if state is None:
                raise server.failure("the server has stopped before the end of its recovery")
            time.sleep(servers.POLL_SECONDS)

    def _recover(self) -> None:
        server, report = self.server, self.report
        undo = Undo(server, report)
        if not self.is_fresh and not self.note:
            undo.begin()  # only a start can show whether this is a backup at all
        if server.is_running():
            report.step("stop the server")
            server.stop()
        if self.is_fresh:
            self._forget_commands()
        if not self.note:
            self._note(identifier=server.system_identifier(), lines=restored_config.lines_to_keep(server))
        self._note(name=self.arguments.name, is_staging=self.arguments.staging)
        restored_config.repair_files(server, self.arguments.staging, report)
        self.node = restored_config.adapt(server, self.arguments, self.database, self.node, self.peers,
                                          self.overrides, report)
        restored_config.set_up_tls(server, self.arguments, self.node, self.overrides,
                                   access.needs_tls(self.tls), report)
        restored_config.isolate(server, report)
        if self.is_fresh and self.overrides.get("archive_mode", "off") != "off":
            restored_config.begin_new_timeline(server, report)
        try:
            self._start()
        except Failure as failure:
            if not (server.data / "recovery.signal").exists():
                raise
            raise RecoveryFailed(f"the backup has not been recovered, and no cluster was created: {failure}",
                                 f"{failure.hint} If the archive ends before the recovery target, empty the "
                                 "directory, and restore the backup again with an earlier target or none.") from None
        try:
            self._check_is_backup()
        except NoBackup:
            if not self.is_fresh:
                (server.data / NOTE).unlink()
                undo.run()
            raise
        self._forget_commands()  # of a disk snapshot

    # ---- 3. the peers' login ----

    def _choose_role(self, local: Connection) -> str:
        """Of the two roles that rotate-password alternates between, the first."""
        roles = [role for role, in local.run(PEER_ROLES)]
        for role in [self.arguments.peer_role] if self.arguments.peer_role else [
                access.PEER_ROLE, *(role.removesuffix(access.SECOND_ROLE_SUFFIX) for role in roles), *roles]:
            if role in roles:
                return str(role)
        raise Refused("the backup has no such member of quorum_peer, other than a superuser",
                      "Check --peer-role. If the nodes connected as a superuser, create a role for them with "
                      "quorum.ddl set to \"local\", and run this command again.")

    def _check_password_is_new(self, local: Connection, password: str, nodes: list[address.Address]) -> None:
        """A password from after the backup may still be in this machine's password file."""
        for role, in local.run(PEER_ROLES):
            known = [passwords.in_file(self.server.passfile, name, self.database, peer)
                     for peer in access.expected_peers(local, role) if peer not in nodes
                     for name in (role, access.other_role(role))]
            if access.has_password(local, role, password) or password in known:
                raise Refused(f'"{self.arguments.password_file}" has the password of the original cluster',
                              "A staging copy needs its own. Name a file that does not exist yet.")

    def _set_password(self, local: Connection, role: str, nodes: list[address.Address]) -> None:
        report, path = self.report, self.arguments.password_file
        if self.password is None:
            self.password = secrets.token_urlsafe(24)
            report.step(f'write the password of {role} to "{path}"')
            with account.privileges_of_caller():
                files.write(path, f"{self.password}\n", mode=0o600)
        if self.arguments.staging and not self.note.get("has_own_password"):
            self._check_password_is_new(local, self.password, nodes)
            self._note(has_own_password=True)
        statements = [f"ALTER ROLE {local.identifier(role)} LOGIN VALID UNTIL 'infinity' PASSWORD "
                      + local.literal(local.password_verifier(role, self.password))]
        statements += [f"ALTER ROLE {local.identifier(other)} NOLOGIN PASSWORD NULL" for other, in local.run(PEER_ROLES)
                       if other != role and (self.arguments.staging or other == access.other_role(role))]

        # Joins would otherwise admit the old machines, and store the password for them.
        statements += [f"ALTER ROLE {local.identifier(each)} RESET {access.PEERS_SETTING}"
                       for each, in local.run(PEER_ROLES)]
        report.step(f"give role {role} the password")
        with local.another() as alone:
            access.keep_out_of_log(alone)

            # There is no log yet.  The nodes that join copy these roles with everything else.
            alone.run("SET default_transaction_read_only = off; SET quorum.ddl = 'local'")
            alone.run("; ".join(statements))

    def _set_up_login(self, local: Connection, nodes: list[address.Address]) -> db.Conninfo:
        server, report = self.server, self.report
        if _has(local, "quorum.config_item") and local.value(
                "SELECT true FROM quorum.config_item WHERE kind = 'login rule' AND value ^@ 'hostssl'"):
            restored_config.set_up_tls(server, self.arguments, self.node, self.overrides,
                                       "ssl" not in self.overrides, report)
        role = self._choose_role(local)
        conninfo = {"host": self.node.host, "port": str(self.node.port), "dbname": self.database, "user": role,
                    **({"sslmode": "require"} if server.setting("ssl") == "on" else {}), **self.tls}
        self._set_password(local, role, nodes)
        login = Login(role, self.database, self.password, access.needs_tls(conninfo),
                      clusters.replicates_instance(local))
        access.store_password(server, login, nodes, report)
        access.allow_logins(server, login, nodes + loopback.aliases(self.node, nodes), report)
        access.reload(local)
        access.check_login(server, conninfo)
        return conninfo

    # ---- 4. the cluster ----

    def _nodes(self) -> list[address.Address]:
        self.node = self.node.with_default_port(int(self.server.setting("port")))
        return [each.with_default_port(self.node.port or 5432) for each in (self.node, *self.peers)]

    def _create_cluster(self) -> None:
        with self._connect() as local:
            conninfo = self._set_up_login(local, self._nodes())

            # The function sets the mode last, so after an interruption the database may record another.
            self._note(writes=self.arguments.writes or _has(local, "quorum.write_mode")
                       and local.value("SELECT writes FROM quorum.write_mode") or "any")
            self.report.step(f"create a cluster with node {self.arguments.name}")
            local.run("SELECT quorum.create_cluster_from_backup(%s, %s, %s)", self.arguments.name,
                      db.format_conninfo(conninfo), self.note["writes"])
            for warning in local.take_warnings():
                self.report.warn(warning)

    def _check_quorum(self) -> None:
        with self.server.connect(self.database) as local:
            clusters.check_quorum(local)

    def _wait_until_ready(self) -> db.Conninfo:
        """Returns this node's connection string."""
        def attempt() -> db.Conninfo:
            with self._connect() as local:
                clusters.check_quorum(local)
                if clusters.status_of(local)["writes"] != self.note["writes"]:
                    local.run("SELECT quorum.set_writes(%s)", self.note["writes"])
                if not local.value("SELECT quorum.is_writer()"):
                    raise Failure("this node does not accept writes")
                return clusters.conninfo_of(clusters.Cluster(local, {}).member(self.arguments.name))

        return clusters.retry(attempt)

    def _complete_role(self, role: str) -> None:
        """For a cluster that was set up in SQL, and has not been joined by quorumctl before."""
        with self._connect() as local:
            access.create_role(local, Login(role, self.database, None, False), self.report)
            access.expect_peers(local, role, self._nodes(), self.report)

    def _stop_subscriptions(self) -> None:
        """A publisher has no changes from before those that the original has confirmed."""
        with self.server.connect(self.database) as local:
            names = local.databases("datallowconn AND (datname = current_database()"
                                    " OR oid IN (SELECT subdbid FROM pg_subscription))")
        for name in names:
            with self._connect(name, "SQL_ASCII") as local:
                following = " SELECT name FROM quorum.subscriptions" if name == self.database and _has(
                    local, "quorum.subscriptions") else " SELECT NULL"
                if self.arguments.staging:
                    # Even DROP SUBSCRIPTION would connect, to drop the slots of the original.
                    query = f"{SUBSCRIPTIONS} UNION {following}"
                    actions = ["DISABLE", "SET (slot_name = NONE)", f"CONNECTION {local.literal(NOWHERE)}"]
                else:
                    # The server disables those that follow the leader, and says why in last_error.
                    query, actions = f"{SUBSCRIPTIONS} AND subenabled EXCEPT {following}", ["DISABLE"]
                if found := local.value(f"SELECT string_agg(subname, ', ') FROM ({query}) AS s"):
                    self.report.step(f"disable the subscriptions {found} in database {name}")
                    for action in actions:
                        clusters.retry(lambda: local.run_generated(
                            f"SELECT format('ALTER SUBSCRIPTION %I %s', subname, {local.literal(action)})"
                            f" FROM ({query}) AS s WHERE subname IS NOT NULL"))

    def _warn_of_foreign_servers(self) -> None:
        with self.server.connect(self.database) as local:
            names = local.databases("datallowconn AND datconnlimit <> -2")
        for name in names:
            with self.server.connect(name, "SQL_ASCII") as local:
                if found := local.value("SELECT string_agg(srvname, ', ') FROM pg_foreign_server"):
                    self.report.warn(f"queries in database {name} still reach the foreign servers {found}")

    def _wait_for_stored_settings(self) -> None:
        """Those that were stored between the backup and the recovery target may need the restart."""
        def check_written() -> None:
            with self.server.connect(self.database) as local:
                if _has(local, "quorum.config_item") and (names := local.value(UNWRITTEN_SETTINGS)):
                    raise Failure(f"this server has not applied the stored settings {names}; see its log")

        try:
            clusters.retry(check_written)
        except Failure as failure:
            self.report.warn(str(failure))

    # ---- all of it ----

    def _describe(self) -> None:
        """A dry run cannot look into a server that has not recovered."""
        arguments, step = self.arguments, self.report.step
        if not self.is_member:
            step("configure the server for this machine, with archiving off, and let it recover")
            step(f'give the peer role the password in "{arguments.password_file}"')
            step(f"create a cluster with node {arguments.name}")
        step("detach the subscriptions from their publishers" if arguments.staging else "disable the subscriptions")
        step("restart the server with a system identifier of its own")

    def _take_steps(self) -> None:
        server, report = self.server, self.report
        if not self.is_member:
            self._recover()
            self._create_cluster()
        elif identifier.is_unfinished(server.data):
            identifier.renew(server, report)
        self._start()
        self._complete_role(self._wait_until_ready()["user"])
        self._stop_subscriptions()
        self._wait_for_stored_settings()

        report.step("stop the server")
        server.stop()
        if server.system_identifier() == self.note["identifier"]:
            identifier.renew(server, report)
        restored_config.keep_old_wal_out_of_archive(server)
        restored_config.end_isolation(server, self.note["lines"], self.arguments.staging, self.overrides, report)
        self._start()
        self._wait_until_ready()
        other_databases.open_server(server)
        heal_timer.enable(server, False, report)  # the backup has the setting, but not the old machine's timer
        if self.arguments.staging:
            self._warn_of_foreign_servers()
        self._note(is_finished=True, cluster_id=server.cluster_id)

    def run(self) -> Exit:
        arguments, report = self.arguments, self.report
        self._check()
        if not self.note.get("is_finished"):
            if report.dry_run:
                self._describe()
                return Exit.OK
            self._take_steps()
        elif not self.server.is_running():  # in a dry run
            return Exit.OK
        else:
            clusters.retry(self._check_quorum)
        with self.server.connect(self.database) as local:
            conninfo = clusters.conninfo_of(clusters.Cluster(local, {}).member(arguments.name))
            if not arguments.staging and local.setting("archive_mode") == "off":
                report.warn("this server does not archive its WAL; set up its backups again")
        if conninfo.get("sslmode") == "require":
            report.warn('the links are encrypted, but verify no certificate; "quorumctl tls --ca" changes that')
        via = db.format_conninfo({name: value for name, value in conninfo.items()
                                  if (name, value) != ("user", access.PEER_ROLE)})
        report.result.update(node_name=arguments.name, via=via)
        report.say(f"{arguments.name} is ready. Other machines join with --via {shlex.quote(via)}")
        return Exit.OK


def restore(arguments: argparse.Namespace, report: Report) -> Exit:
    if bool(arguments.cert) != bool(arguments.key):
        raise UsageError("--cert and --key go together")
    return Restore(arguments, report).run()
