"""leave: makes this machine's node a plain server, which keeps its data.

 1. The cluster removes the node.  If others go on, the replicated databases become read-only,
    because clients that still have this server in their host list would otherwise write to it.
 2. quorum.leave_cluster(), and DROP EXTENSION in each database.
 3. A restart without the library.
 4. What is left: security labels, roles, login rules, passwords and files.

Nothing of the user's is deleted: an object that needs the extension is an error, and a role that
has been given a use stays.
"""

import argparse
import json
import shutil
from pathlib import Path
from typing import Iterator, Optional

from ..auth import access, peer_rules
from ..base import files
from ..base.address import Address
from ..base.db import Connection, Row
from ..base.errors import Exit, Failure, Refused, RestartNeeded
from ..base.report import Report
from ..data import staging, standby
from ..membership import successor
from ..membership import cluster as clusters
from ..node import heal_timer, independent, settings
from ..node import server as servers
from ..node.other_databases import READ_ONLY
from . import restart

# What the server no longer knows after step 2; see _write_note().
NOTE = "quorumctl.leaving"

# quorum.leave_cluster() writes this, and clients that look for the primary then pass the server over.
FORMER_MEMBER = "pg_quorum/pgsql_tmp_former_member"

# Beside READ_ONLY in a database's settings, it tells that this command has set that.
HAS_LEFT = "quorumctl.has_left"

GROUPS = ("quorum_peer", "quorum_admin", "quorum_client", "quorum_writer", "quorum_nobody")
OWN_SETTINGS = ("quorum.", "quorumctl.")
OWN_LABELS = "provider IN ('pg_quorum', 'pg_quorum_cluster')"
HAS_DEPENDENTS = "2BP01"

# Objects that DROP EXTENSION would refuse to take along.  The capture triggers are gone by then.
DEPENDENTS = """
    WITH RECURSIVE own AS (
        SELECT tableoid AS classid, oid AS objid FROM pg_extension WHERE extname = 'pg_quorum'
        UNION SELECT d.classid, d.objid FROM pg_depend AS d
        JOIN own ON (d.refclassid, d.refobjid) = (own.classid, own.objid) AND d.deptype <> 'n')
    SELECT DISTINCT pg_describe_object(d.classid, d.objid, d.objsubid) FROM pg_depend AS d
    JOIN own ON (d.refclassid, d.refobjid) = (own.classid, own.objid)
    WHERE (d.classid, d.objid) NOT IN (TABLE own)
      AND (d.classid, d.objid) NOT IN (SELECT tableoid, oid FROM pg_trigger WHERE tgisinternal)"""

ROLE_SETTINGS = f"""
    SELECT format('ALTER ROLE %s%s RESET %s', coalesce(quote_ident(rolname), 'ALL'),
                  ' IN DATABASE ' || quote_ident(datname), split_part(entry, '=', 1))
    FROM pg_db_role_setting LEFT JOIN pg_roles AS r ON r.oid = setrole
    LEFT JOIN pg_database AS d ON d.oid = setdatabase, unnest(setconfig) AS entry
    WHERE entry ~ '^quorum(ctl)?[.][a-z_]+=' AND entry <> '{HAS_LEFT}=on'"""


def _is_library(item: str) -> bool:
    return item.strip('"').rpartition("/")[2].removesuffix(".so") == "pg_quorum"


class Departure:
    def __init__(self, arguments: argparse.Namespace, report: Report) -> None:
        self.arguments = arguments
        self.report = report
        self.server = servers.find(arguments)
        self.server.lock()
        if not self.server.is_running():
            if not report.step("start the server"):
                raise Refused("a dry run needs a running server")
            self.server.start()
        self.note: Row = json.loads(files.read(self.server.data / NOTE) or "{}")
        self.database: str = (self.note.get("database") or self.server.setting("quorum.database")
                              or "postgres")

    def _connect(self, database: str, encoding: str = "UTF8") -> Connection:
        local = self.server.connect_to_change(database, encoding)
        local.run("SET default_transaction_read_only = off")
        return local

    def _each_database(self) -> Iterator[Connection]:
        with self.server.connect(self.database) as local:
            names = local.databases("datallowconn AND datconnlimit <> -2 AND NOT datname ^@ 'pg_quorum_dropped_'")
        for name in names:
            with self._connect(name, "SQL_ASCII") as local:
                yield local

    # ---- before anything changes ----

    def _check(self, local: Connection) -> None:
        if standby.in_recovery(local):
            raise Refused("this server is a standby", "Promote it first.")
        if self.arguments.restart and clusters.library_is_loaded(local):
            self.server.check_may_stop("Stop the container, and run this command in a new one that "
                                       "has its volume.")
        restart.check_would_start(self.server, local)
        if closed := local.value("SELECT string_agg(datname, ', ') FROM pg_database WHERE NOT datallowconn"
                                 f" AND NOT datname ^@ 'pg_quorum_dropped_' AND {clusters.HAS_CLUSTERS_LABEL}"):
            raise Refused(f"these replicated databases accept no connections: {closed}",
                          "Run ALTER DATABASE with ALLOW_CONNECTIONS true.")

    def _check_dependents(self) -> None:
        found = [f"    {name}, in database {local.database}" for local in self._each_database()
                 for name, in local.run(DEPENDENTS)]
        if found:
            raise Refused("\n".join(["these objects need the extension:", *found]),
                          'Drop or change them. "quorumctl remove" only takes a node out of the cluster.')

    def _check_last_copies(self, local: Connection) -> None:
        (messages, keys), = local.run("SELECT (SELECT count(*) FROM quorum.message WHERE state <> 'done'),"
                                      " (SELECT count(*) FROM quorum.setting WHERE key <> '')")
        if (messages or keys) and not self.arguments.discard_queues:
            raise Refused(f"the extension holds {messages} messages and {keys} keys of applications",
                          "Save quorum.messages and quorum.settings, and add --discard-queues.")

    # ---- 1. the membership ----

    def _write_note(self, local: Connection, members: list[Row]) -> None:
        conninfos = [clusters.conninfo_of(member) for member in members]
        roles = {role for conninfo in conninfos if "user" in conninfo
                 for role in (conninfo["user"], access.other_role(conninfo["user"]))}
        roles = roles or {access.PEER_ROLE, access.other_role(access.PEER_ROLE)}
        addresses = [*map(clusters.address_of, members),
                     *(peer for role in roles for peer in access.expected_peers(local, role))]
        hosts = [clusters.address_of(member).host for member in members]
        own_hosts = [host for host, member in zip(hosts, members)
                     if member["node_name"] == self.server.node_name]
        self.note = {"database": self.database, "roles": sorted(roles),
                     "addresses": sorted(set(map(str, addresses))),
                     "others_go_on": any(m["node_name"] != self.server.node_name for m in members),
                     "shares_machine": any(hosts.count(host) > 1 for host in own_hosts)}
        if not self.report.dry_run:
            files.write(self.server.data / NOTE, json.dumps(self.note))

    def _remove(self, cluster: clusters.Cluster, members: list[Row]) -> None:
        name = cluster.entry_name
        staying = [member for member in members if member["is_voter"] and member["node_name"] != name]
        if all(member["role"] == "witness" for member in staying):
            raise Refused(f"{name} is the last voter that has the tables",
                          'Let the other members leave first, or run "quorumctl remove" for them.')
        if not clusters.status_of(cluster.entry)["has_quorum"]:
            try:
                clusters.retry(lambda: clusters.check_quorum(cluster.entry), seconds=10)
            except Failure as failure:
                raise Refused(str(failure), 'Start a majority, or run "quorumctl recover". --force '
                              "leaves without telling the others.") from None
        if len(staying) == 2:
            self.report.warn("two voters remain, which tolerate no failure")

        def attempt() -> None:
            # A former primary closes its connections, and a witness cannot remove anybody.
            with self.server.connect(self.database) as local:
                if clusters.status_of(local)["role"] != "removed":
                    clusters.Cluster(local, {"passfile": str(self.server.passfile)}).on_leader(
                        lambda leader: leader.run("SELECT quorum.remove_node(%s)", name))
                    raise Failure("this node has not learned of its removal")

        self._write_note(cluster.entry, members)
        if clusters.status_of(cluster.entry)["role"] == "leader":
            restart.switch_over(cluster.entry, name, self.report, successor.for_departure(cluster, self.report).name)
        if self.report.step(f"remove {name} from the cluster"):
            clusters.retry(attempt)

    def _make_read_only(self) -> None:
        """Local databases stay as they are, because they may be in use."""
        with self._connect(self.database) as local:
            local.run("SET quorum.ddl = 'local'")
            names = local.databases("datallowconn AND datconnlimit <> -2"
                                    f" AND (datname = current_database() OR {clusters.HAS_CLUSTERS_LABEL})")
            if not self.report.step(f"make {', '.join(names)} read-only"):
                return
            for oid in names.values():
                local.alter_database(oid, f"SET {READ_ONLY} = on", f"SET {HAS_LEFT} = on")

            # Older sessions do not have that setting.
            local.run("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE datid = ANY (%s::oid[])"
                      " AND backend_type = 'client backend' AND pid <> pg_backend_pid()", list(names.values()))

    def _read_only_databases(self) -> list[str]:
        """Returns those that are still read-only after --writable has had its effect."""
        with self._connect(self.database) as local:
            names = local.databases("oid IN (SELECT setdatabase FROM pg_db_role_setting WHERE %s = ANY (setconfig))",
                                    f"{HAS_LEFT}=on")
            if not (names and self.arguments.writable
                    and self.report.step(f"make {', '.join(names)} writable")):
                return list(names)
            for oid in names.values():
                local.alter_database(oid, f"RESET {READ_ONLY}", f"RESET {HAS_LEFT}")
            return []

    def _end_membership(self) -> None:
        with self.server.connect(self.database) as local:
            cluster = clusters.Cluster(local, {})
            members = cluster.members()
            is_removed = clusters.status_of(local)["role"] == "removed"
            is_last = not is_removed and [m["node_name"] for m in members] == [cluster.entry_name]
            if not is_last and not self.arguments.writable and independent.has_own_clients(local):
                raise Refused(f'database "{self.database}" would become read-only, including its local tables',
                              "Add --writable. Writes to the tables that were replicated then stay on this server.")
            if is_last:
                self._check_last_copies(local)
                for slot, in local.run("SELECT slot_name FROM quorum.slots WHERE kind = 'cluster'"):
                    self.report.warn(f"slot {slot} ends with the cluster, so its consumer must start over")
            elif not is_removed and not self.arguments.force:
                self._remove(cluster, members)
            elif not is_removed:
                self._check_last_copies(local)  # the others may be lost
                self.report.warn(f'the other members must still run "quorumctl remove {cluster.entry_name}"')
        with self.server.connect(self.database) as local:
            if not self.note or is_last:
                self._write_note(local, members)
        if not is_last and not self.arguments.writable:
            self._make_read_only()

    # ---- 2. the extension ----

    def _leave_cluster(self) -> None:
        """Also for the tables of a node whose identity an interrupted call has deleted."""
        with self._connect(self.database) as local:
            if not clusters.has_extension(local) or not clusters.library_is_loaded(local):
                return
            is_member = self.server.node_name is not None
            if not is_member and not self.note["others_go_on"]:
                self._check_last_copies(local)
            if (is_member or clusters.replicates_database(local) or local.value(
                    "SELECT true FROM quorum.replicated_table")) and self.report.step(
                        "make the replicated tables ordinary ones"):
                local.run("SELECT quorum.leave_cluster(%s)", self.arguments.force)
                for warning in local.take_warnings():
                    self.report.warn(warning)

    def _drop_extension(self) -> None:
        def check_released(local: Connection) -> None:
            if local.value("SELECT true FROM pg_trigger JOIN pg_proc AS p ON p.oid = tgfoid"
                           " WHERE tgisinternal AND pronamespace = to_regnamespace('quorum')"):
                raise Failure(f'database "{local.database}" still has the triggers of pg_quorum',
                              "End the transactions that are open in it.")
            local.run("DROP EXTENSION IF EXISTS pg_quorum")

        for local in self._each_database():
            if clusters.has_extension(local) and self.report.step(f"drop the extension in {local.database}"):
                clusters.retry(lambda: check_released(local))

    # ---- 3. the library ----

    def _unload_library(self) -> None:
        server, report = self.server, self.report
        libraries = settings.split(server.setting("shared_preload_libraries"))
        changes: dict[str, Optional[str]] = {
            name: None for name in map(files.name_in_line, files.read(server.auto_conf).splitlines())
            if name.startswith(OWN_SETTINGS)}
        if any(map(_is_library, libraries)):
            changes["shared_preload_libraries"] = ", ".join(
                library for library in libraries if not _is_library(library))
        if options := [name for name in server.command_line()
                       if name in changes or name.startswith(OWN_SETTINGS)]:
            server.drop_options(options)
            report.warn(f"the server's command line sets {', '.join(options)}; quorumctl starts it "
                        "without that, and so must whatever else starts it")
        if changes and report.step(f'take pg_quorum out of "{server.auto_conf}"'):
            files.change_settings(server.auto_conf, changes)
        with server.connect(self.database) as local:
            if not clusters.library_is_loaded(local):
                return
            if not self.arguments.restart and not report.dry_run:
                raise RestartNeeded("the server must restart to unload the library",
                                    "Restart it and run this command again, or add --restart.")
            if not report.step("restart the server"):
                return
            local.run("CHECKPOINT")
        server.restart()

    # ---- 4. what is left ----

    def _delete_labels(self) -> None:
        """A dump with these labels could not be restored without the library."""
        for local in self._each_database():
            for catalog in ("pg_seclabel", "pg_shseclabel"):
                if local.value(f"SELECT true FROM {catalog} WHERE {OWN_LABELS}") and self.report.step(
                        f"delete pg_quorum's rows of {catalog} in {local.database}"):
                    local.run(f"DELETE FROM {catalog} WHERE {OWN_LABELS}")

    def _drop_roles(self) -> list[str]:
        """Returns the peer roles that stay."""
        with self._connect(self.database) as local:
            if any([self.report.step(f"run {statement}") for statement, in local.run(ROLE_SETTINGS)]):
                local.run_generated(ROLE_SETTINGS)
            peers = {role: has_other_use for role, has_other_use in local.run(
                "SELECT rolname::text, rolsuper OR EXISTS (SELECT FROM pg_shdepend WHERE refobjid = r.oid"
                " AND deptype <> 'a') FROM pg_roles AS r WHERE rolname = ANY (%s)", self.note["roles"])}
            kept = [role for role, has_other_use in peers.items() if has_other_use]
            groups = [role for role in GROUPS if access.role_exists(local, role)]
            for role in [*sorted(peers.keys() - kept), *groups]:
                if self.report.step(f"drop role {role}"):
                    name = local.identifier(role)
                    statements = f"SELECT {local.literal(f'DROP ROLE {name}')}"
                    if role in peers:  # it only has privileges
                        statements = f"SELECT {local.literal(f'DROP OWNED BY {name}')} UNION ALL {statements}"
                    elif role in ("quorum_peer", "quorum_admin"):
                        statements = (f"SELECT format('REVOKE CONNECT ON DATABASE %I FROM {role}', datname)"
                                      " FROM pg_database WHERE datacl IS NOT NULL AND datconnlimit <> -2"
                                      f" UNION ALL {statements}")
                    try:
                        local.run_generated(statements)  # one transaction
                    except Refused as refusal:
                        if refusal.sqlstate != HAS_DEPENDENTS:
                            raise
                        kept.append(role)
        if kept:
            self.report.warn(f"these roles stay, because they have other uses: {', '.join(kept)}")
        return kept

    def _remove_logins(self, roles: list[str]) -> None:
        server, report = self.server, self.report
        path = Path(server.setting("hba_file"))
        text = peer_rules.read(path)

        changed = peer_rules.without_peers(text, roles)
        if changed != text and report.step(f'remove the peers from "{path}"'):
            peer_rules.write(path, changed)
            with server.connect(self.database) as local:
                access.reload(local)
        if self.note["shares_machine"]:
            report.warn(f'"{server.passfile}" stays as it is, because another member on this host may use it')
            return
        for role in roles:
            access.forget_password(server, role, map(Address.parse, self.note["addresses"]), report)

    def _delete_files(self) -> None:
        directory = self.server.data / "pg_quorum"
        journals = list(directory.glob("pgsql_tmp_left_*"))
        for journal in journals:
            self.report.warn(f'"{journal}" may have commits that no other node has. Delete it when '
                             "you are sure that nobody needs them.")
        if directory.exists() and not journals and self.report.step(f'delete "{directory}"'):
            shutil.rmtree(directory)
        with self.server.connect(self.database) as local:
            for source, in local.run("SELECT DISTINCT sourcefile FROM pg_file_settings WHERE name ^@ 'quorum.'"
                                     " OR name = 'shared_preload_libraries' AND setting ~ 'pg_quorum'"):
                if not self.report.dry_run:
                    self.report.warn(f'your lines for pg_quorum in "{source}" have no effect any more')

    def run(self) -> Exit:
        server, report = self.server, self.report
        with server.connect(self.database) as local:
            self._check(local)
            if server.node_name is None and not self.note and (
                    clusters.has_extension(local) or clusters.library_is_loaded(local)):
                self._write_note(local, [])
        self._check_dependents()
        if server.node_name is not None:
            self._end_membership()
        heal_timer.disable(server, report)
        if self.note:
            self._leave_cluster()
            if self.arguments.writable and not report.dry_run:
                (server.data / FORMER_MEMBER).unlink(missing_ok=True)
            self._drop_extension()
            self._unload_library()
            self._delete_labels()
            kept = self._drop_roles()
            self._remove_logins([role for role in self.note["roles"] if role not in kept])
            self._delete_files()
        read_only = self._read_only_databases()
        if not report.dry_run:
            staging.remove_mark(server.data)
            (server.data / NOTE).unlink(missing_ok=True)
            report.result["read_only_databases"] = read_only
            report.say("This is a plain server.")
            if read_only:
                report.say(f"These databases are read-only: {', '.join(read_only)}. Once no application "
                           "has this server in its host list, --writable ends that.")
        return Exit.OK


def leave(arguments: argparse.Namespace, report: Report) -> Exit:
    return Departure(arguments, report).run()
