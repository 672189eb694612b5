"""join: makes the server on this machine a member.

  1. Its data: a base backup, an empty server (--logical), or the standby or backup that is there.
  2. Its configuration, and a start or restart.  A standby is promoted.  A physical copy gets its own
     system identifier, and its other databases become read-only.
  3. quorum.join_cluster(), as a learner.
  4. Its links to the voters, and the vote; see links.py and voters.py.

A refusal leaves the server as it was; see undo.py.  So checks come before the steps that cannot be
undone, above all before the promotion of a standby.

Where only some tables are replicated, --logical also takes a server with data of its own; see independent.py.

A witness begins as an empty server, like a node that joins with --logical, and copies nothing.
"""

import argparse
import contextlib
import functools
import re
import time
from enum import Enum, auto
from pathlib import Path
from typing import Optional

from . import access, check, db, files, identifier, independent, init, links, loopback, new_data, old_data
from . import other_clusters, other_databases, preflight, server_settings, settings, staging
from . import certificates, login_rules, roll_call, standby, timer, voters
from . import cluster as clusters
from . import server as servers
from .access import Login
from .address import Address, networks_of
from .cluster import Cluster
from .db import Connection, Row
from .errors import Exit, Failure, Refused, Unreachable, UsageError
from .report import Report
from .undo import Undo, is_refusal

HOLD_RENEWAL_SECONDS = 600
STALL_PATIENCE_SECONDS = 60
EMPTY_SERVER_BYTES = 64 * 2**20
MAX_MEMBERS = 16
LOG_FORMAT_NEEDED = 4  # for quorum.hold_log() and quorum.promote_nodes()

SUBSCRIPTION_WORKERS = "max_logical_replication_workers"

# The enabled subscriptions that do not follow the leader.
OWN_SUBSCRIPTIONS = """
    SELECT string_agg(subname, ', ' ORDER BY subname)
    FROM pg_subscription JOIN pg_database AS d ON d.oid = subdbid
    WHERE subenabled AND NOT (datname = current_database()
                              AND subname IN (SELECT name FROM quorum.subscriptions))"""

# See src/schema/databases/database_stage.c.
OPEN_ADOPTION = """
    SELECT datname FROM pg_shseclabel JOIN pg_database AS d ON d.oid = objoid AND d.tableoid = classoid
    WHERE provider = 'pg_quorum' AND label ~ '^(adopting|receiving)'"""

LOGIN_REJECTED = re.compile(r"password authentication failed|pg_hba\.conf")

RECOVERY_FILES = ("standby.signal", "recovery.signal", "backup_label")


class Data(Enum):
    """What the data directory contains."""

    NOTHING = auto()
    STAGED = auto()  # new data that is complete, but not yet in its place
    USABLE = auto()  # a physical copy of a member; with --logical, an empty or independent server
    MEMBER = auto()
    OTHER = auto()


def _deletion_hint(option: str) -> str:
    return f"{option} DELETES this server's data; with --dry-run, it lists what the cluster lacks."


class Join:
    def __init__(self, arguments: argparse.Namespace, report: Report) -> None:
        self.arguments = arguments
        self.report = report
        self.name: str = arguments.name
        if arguments.witness and (arguments.logical or arguments.max_rate or arguments.tablespace_mapping):
            raise UsageError("a witness copies no data",
                             "Omit --logical, --max-rate and --tablespace-mapping.")
        if arguments.overwrite and not arguments.logical:
            raise UsageError("--overwrite needs --logical")
        arguments.logical |= arguments.witness
        self.node = init.own_address(arguments.host)
        self.overrides = settings.parse_overrides(arguments.set)
        self.mapping = settings.parse_pairs(arguments.tablespace_mapping, "--tablespace-mapping")
        via = {"user": access.PEER_ROLE, **db.parse_conninfo(arguments.via)}
        if "host" not in via and "hostaddr" not in via:
            raise UsageError("--via must name a host")
        password = arguments.password_file and access.read_password_file(arguments.password_file)
        self.server = servers.find(arguments, may_be_new=True)
        if self.server.data.exists():
            self.server.lock()
        self._held_at: Optional[float] = None
        self._has_final_data = False
        self._is_independent = False
        self._undo = Undo(self.server, report)
        self._log_in(via, password)
        for name, value in self.overrides.items():
            settings.check_change(name, value, self.login.database)

    def _log_in(self, via: db.Conninfo, password: Optional[str]) -> None:
        """After rotate-password, the nodes may use their second role."""
        roles = [via["user"]]
        if "user" not in db.parse_conninfo(self.arguments.via):
            roles.append(access.other_role(via["user"]))
        entry = clusters.address_of({"conninfo": db.format_conninfo(via)})
        known = {role: password or access.stored_password(self.server.passfile, role,
                                                          via.get("dbname", ""), entry)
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
                           init.needs_tls(self.via), clusters.replicates_instance(self.donor))
        if self.donor.value("SELECT to_regclass('quorum.log_holds')") is None:
            raise Refused("the cluster's extension is older than version 1.2",
                          "Upgrade the cluster, or call quorum.join_cluster().")

    # ---- 1. the data ----

    def _mark(self) -> Row:
        """A mark says nothing about other data that was put in its place, such as the old data."""
        mark = staging.read_mark(self.server.data) or {}
        return mark if mark.get("identifier") in (None, self.server.system_identifier()) else {}

    def _change_mark(self, **changes: object) -> None:
        staging.write_mark(self.server.data, {**self._mark(), **changes})

    def _give_up_data(self) -> None:
        """--replace-data then starts again, and can still tell this data from the old data."""
        if self._mark() and not self.report.dry_run:
            staging.write_mark(self.server.data, {"identifier": self._mark().get("identifier")})

    def _classify(self, members: list[Row]) -> Data:
        data = self.server.data
        if staging.is_ready(data):
            return Data.STAGED
        if staging.is_empty(data):
            return Data.NOTHING
        if staging.is_begun(data) or not (data / "PG_VERSION").exists():
            return Data.OTHER
        mark = self._mark()
        is_marked = (mark.get("name"), mark.get("is_logical")) == (self.name, self.arguments.logical)

        # Only the data that an interrupted run has created is not created again.
        if self.arguments.rebuild and not (is_marked and mark.get("is_new")):
            return Data.OTHER
        if self.server.node_name is not None:
            is_listed = any(member["node_name"] == self.name and self._is_at_own_address(member)
                            for member in members)
            return Data.MEMBER if is_listed and self._is_own_node() else Data.OTHER
        if is_marked:
            return Data.USABLE
        if self.arguments.logical:
            is_kept = self._is_primary() and (self._may_have_own_data() and not self.arguments.replace_data
                                              or not self._has_tables())
            return Data.USABLE if is_kept else Data.OTHER

        # After an interrupted logical join, a server from the members' machine image looks like a copy.
        return Data.USABLE if not mark.get("is_logical") and self._is_physical_copy(members) else Data.OTHER

    def _is_own_node(self) -> bool:
        return (self.server.node_name == self.name
                and other_clusters.cluster_id(self.donor) in (None, self.server.cluster_id))

    def _is_at_own_address(self, member: Row) -> bool:
        theirs = clusters.address_of(member)
        return theirs.host == self.node.host and self.node.port in (None, theirs.port)

    def _is_physical_copy(self, members: list[Row]) -> bool:
        # The system identifier is not enough: machines from one image share that of its empty
        # server.
        data = self.server.data
        own = self.server.system_identifier()
        if own is None:
            return False
        if not any((data / name).exists() for name in RECOVERY_FILES):
            table = self.donor.value("SELECT pg_relation_filepath('quorum.lineage')")
            if self.arguments.replace_data or not (data / table).parent.exists():
                return False
        for member in members:
            try:
                with self.cluster.connect(member) as node:
                    if identifier.are_related(identifier.of(node), own):
                        return True
            except Unreachable:
                continue
        return False

    def _is_primary(self) -> bool:
        if not self.server.is_running():
            return False
        with self.server.connect("postgres") as local:
            return not standby.in_recovery(local)

    def _has_tables(self) -> bool:
        with self.server.connect("postgres") as local:
            if local.databases("NOT datistemplate AND NOT datallowconn"):
                return True
            names = local.databases("NOT datistemplate")
        for name in names:
            with self.server.connect(name, "SQL_ASCII") as local:
                if local.value("SELECT true FROM pg_stat_user_tables WHERE schemaname <> 'quorum'"):
                    return True
        return False

    def _may_have_own_data(self) -> bool:
        return self.arguments.logical and not self.arguments.witness and independent.can_join(self.donor)

    def _keeps_own_configuration(self) -> bool:
        """For a server that keeps its data.  An interrupted run may have left it stopped."""
        return self._may_have_own_data() and not self._mark().get("is_new") and (
            independent.is_set_in(self.donor) or independent.is_set_on(self.server)
            or self.server.is_running() and self._has_tables())

    def _how_to_keep_data(self) -> str:
        return "" if self.arguments.witness else independent.how_to_join(self.donor)

    def _check_may_replace(self, found: Data, members: list[Row]) -> None:
        arguments, data = self.arguments, self.server.data
        current = None if staging.is_begun(data) else self.server.node_name
        if current is not None and other_clusters.cluster_id(self.donor) != self.server.cluster_id:
            other_clusters.refuse_live_voter(self.server, members)
            if arguments.rebuild:
                self.report.warn(f'"{data}" belongs to node "{current}" of another cluster; '
                                 "if that cluster has lost its quorum, it may need this node")
        if current not in (None, self.name) and any(m["node_name"] == current for m in members):
            raise Refused(f'"{data}" belongs to node "{current}"',
                          f'Check --name. If node "{current}" runs on another machine and this is a copy '
                          "of its files, move the directory pg_quorum out of the copy. To give the node "
                          f'another name, run "quorumctl remove {current}" first.')
        if current is not None and not arguments.rebuild:
            way_back = independent.HOW_TO_REJOIN if independent.is_set_on(self.server) else _deletion_hint("--rebuild")
            raise Refused(f'"{data}" belongs to a node "{current}" that is not a member of this '
                          "cluster at this address", "Check --via and --host. " + way_back)
        if found == Data.OTHER and not (arguments.replace_data or arguments.rebuild):
            wanted = "a running, empty server" if arguments.logical else "a copy of a member"
            raise Refused(f'"{data}" is neither empty nor {wanted}',
                          "Check that this is the right directory. " + self._how_to_keep_data()
                          + _deletion_hint("--replace-data"))
        if found == Data.OTHER and not staging.is_begun(data) and not self._mark().get("is_new"):
            independent.refuse_deletion(self.server)
        if found == Data.OTHER and not (staging.is_begun(data) or (data / "PG_VERSION").exists()):
            raise Refused(f'"{data}" is not empty, and is not a data directory',
                          "Name another directory, or move the files of this one and its pg_wal away.")

    def _check_options(self, found: Data, members: list[Row]) -> None:
        """An option that cannot take effect is an error, unless the result is as it asks anyway."""
        arguments, server = self.arguments, self.server
        if (found in (Data.USABLE, Data.MEMBER) and arguments.waldir
                and arguments.waldir.resolve() != (server.data / "pg_wal").resolve()):
            raise Refused("--waldir cannot take effect, because this server keeps its data",
                          "Stop it, move pg_wal there and leave a link. " + _deletion_hint("--rebuild"))
        if arguments.overwrite and not self._may_have_own_data():
            raise Refused("--overwrite needs a cluster in multi-primary mode that does not replicate its "
                          "whole database", "Omit the option.")
        if found != Data.MEMBER:
            return
        if arguments.learner and self._is_voter(members):
            raise Refused(f'--learner cannot take effect, because node "{self.name}" is a voter',
                          "Omit the option, or call quorum.demote_node().")
        written = files.read(server.auto_conf).splitlines(keepends=True)
        for name, value in self.overrides.items():
            if files.setting_line(name, value) not in written and server.setting(name) != value:
                raise Refused(f"--set cannot change {name}, because this server has joined already",
                              'Use ALTER SYSTEM or "quorumctl config".')

    def _check_cluster(self, found: Data, members: list[Row]) -> None:
        """What the cluster would refuse only after a removal, a clone or a promotion."""
        arguments = self.arguments
        if found == Data.MEMBER and arguments.witness and self.server.is_running():
            with self.server.connect(self.login.database) as local:
                if not clusters.is_witness(local):
                    raise Refused(f'node "{self.name}" is a data node',
                                  "Omit --witness, or replace the node. " + _deletion_hint("--rebuild"))
        if found == Data.MEMBER:
            needs_format = not arguments.learner and not self._is_voter(members)
        else:
            needs_format = not (arguments.learner and arguments.logical)
        if needs_format and self.cluster.on_leader(clusters.status_of)["log_format"] < LOG_FORMAT_NEEDED:
            raise Refused("a member of the cluster runs a release older than 1.2",
                          "Upgrade all nodes, or call quorum.join_cluster().")
        if found != Data.MEMBER and self.login.all_databases:
            preflight.check_locales(self.donor)
        if found != Data.MEMBER and clusters.capture_state(self.donor) == "adopting":
            raise Refused("the cluster has not finished adopting its database",
                          'Let "quorumctl init" finish, or run it again.')
        if found != Data.MEMBER and (name := self.donor.value(OPEN_ADOPTION)):
            raise Refused(f'the cluster has not finished adopting database "{name}"',
                          "Run this command again when quorum.replicate_instance() has ended.", "55000")

        # A member of this name and address may be left from an interrupted run, and gives way.
        if found == Data.USABLE and any(member["node_name"] == self.name
                                        and not self._is_at_own_address(member) for member in members):
            raise Refused(f'the cluster already has a node named "{self.name}"',
                          f'Choose another name, or run "quorumctl remove {self.name}" first.')

    def _check_place(self, members: list[Row]) -> None:
        """A member of the same name gives way, so only the others count."""
        others = [member for member in members if member["node_name"] != self.name]
        if len(others) >= MAX_MEMBERS:
            raise Failure(f"the cluster has the maximum of {MAX_MEMBERS} members", sqlstate="54000")
        node = self.node
        with contextlib.suppress(Failure, ValueError):  # a clone gets its configuration later
            node = node.with_default_port(int(self.overrides.get("port") or self.server.setting("port")))
        for member in others:
            if clusters.address_of(member) == node:
                raise Refused(f'node "{member["node_name"]}" has the address {node}',
                              "Check --host and --name.", "42710")

    def _is_voter(self, members: list[Row]) -> bool:
        return any(member["node_name"] == self.name and member["is_voter"] for member in members)

    def _check_may_remove(self, members: list[Row]) -> None:
        for member in members:
            if member["node_name"] != self.name:
                continue
            if not self.arguments.rebuild:
                raise Refused(f'the cluster already has a node named "{self.name}"',
                              "Choose another name, or replace that node with --rebuild.")
            if member["reachable"] and not self._is_at_own_address(member):
                raise Refused(f'node "{self.name}" is running at another address')
            if (member["is_voter"] and sum(each["is_voter"] for each in members) == 2
                    and not self.arguments.allow_fewer_copies):
                raise Refused("during the rebuild, commits would have only one copy",
                              "Join a third node first, or use --allow-fewer-copies.")

    def _retire_standby(self, members: list[Row]) -> Optional[Row]:
        """For a standby whose data is to be deleted.  Returns the slot to drop once it has stopped."""
        server, slot = self.server, self._mark().get("slot")
        if staging.is_begun(server.data) or not (server.data / "standby.signal").exists():
            return slot
        if server.is_running():
            with server.connect("postgres") as local:
                self._release_standby(local)
                if not slot and local.value(standby.RECEIVER) and self._is_physical_copy(members):
                    slot = standby.find_slot(self.cluster, local, self.report)
                    if not self.report.dry_run:
                        self._change_mark(slot=slot)
                    return slot

        # Unless it streams from a member, a slot of that name may be another standby's.
        with contextlib.suppress(Failure):  # its configuration may be what is broken
            if not slot and (name := server.setting("primary_slot_name")):
                standby.warn_of_slot(name, self.report)
        return slot

    def _hold_log(self) -> None:
        if self._held_at is None or time.monotonic() - self._held_at > HOLD_RENEWAL_SECONDS:
            if self._held_at is not None or self.report.step(f"keep the log for {self.name}"):
                if not self.donor.value("SELECT true FROM quorum.log_holds WHERE node_name = %s", self.name):
                    self._undo.add(lambda: self.cluster.on_leader(
                        lambda leader: leader.run("SELECT quorum.release_log(%s)", self.name)))
                self.cluster.on_leader(lambda leader: leader.run("SELECT quorum.hold_log(%s)",
                                                                 self.name))
                self._held_at = time.monotonic()

    def _check_new_server(self, members: list[Row], tablespaces: list[Path]) -> None:
        """What would otherwise fail only after the old data has made way."""
        server = self.server
        preflight.check_rate(self.arguments.max_rate)
        self._check_machine(members, tablespaces)
        preflight.check_locales(self.donor)
        for entry in staging.old_entries(server.data):
            if staging.is_mount_point(entry):
                raise Refused(f'"{entry}" is a mount point, so it cannot be replaced',
                              "Stop the server, and move that volume's files into the data directory.")

    def _choose_certificate(self, gets_clone: bool = False) -> None:
        """The clients of an independent server may depend on its present one."""
        self.overrides.update(certificates.settings_for(self.server, self.donor, self._own_conninfo(), self.overrides,
                                                        gets_clone, may_replace=not self._is_independent))

    def _check_machine(self, members: list[Row], tablespaces: list[Path]) -> None:
        server = self.server
        preflight.check_settings(server, self.overrides)
        preflight.check_libraries(server, self.donor, self.overrides,
                                  [name for name in settings.LIBRARY_LISTS
                                   if name in self.overrides or not self._is_independent])
        if server.config_file.exists():
            preflight.check_own_configuration(server, self.overrides, self.login.needs_tls)
            if access.missing_rules(server, self.login, [self.node, *self._peers(members)]):
                preflight.check_writable([Path(server.setting("hba_file"))])
        preflight.check_writable([server.auto_conf, *tablespaces,
                                  *([server.passfile] if self.login.password else [])])
        networks_of([self.node, *self._peers(members)])  # for pg_hba.conf

    def _check_is_copy(self, local: Connection) -> None:
        """Needs no library.  Servers from one machine image look related until one looks inside."""
        problem, sqlstate = "is not a copy of a member, or is older than the cluster", ""
        if access.role_exists(local, self.login.role) and local.value(
                "SELECT true FROM pg_database WHERE datname = %s", self.login.database):
            with self.server.connect(self.login.database) as own:
                if check.has_extension(own):
                    # A copy from before extension 1.2 does not know its cluster.
                    lineage = own.value("SELECT to_regclass('quorum.lineage')") and own.run(
                        "SELECT cluster_id, branch FROM quorum.lineage WHERE cluster_id IS NOT NULL")
                    theirs = roll_call.lineage_of(self.donor)
                    if not lineage or None in theirs or lineage[0] == theirs:
                        return
                    problem = ("is a copy from another cluster, or from before a recovery, and may have "
                               "transactions that this cluster lacks")
                    sqlstate = "55000"
        self._give_up_data()
        option = "--rebuild" if standby.in_recovery(local) else "--replace-data"
        raise Refused(f'"{self.server.data}" {problem}', "Check --via, and that this is the right directory. "
                      + ("" if sqlstate else self._how_to_keep_data()) + _deletion_hint(option), sqlstate)

    def _check_kept_server(self, members: list[Row]) -> None:
        """What can be told without a restart."""
        if not (self.arguments.logical or self._mark().get("is_new")) and independent.is_set_on(self.server):
            raise Refused(f'"{self.server.data}" has an independent server, whose other databases would '
                          "become read-only", "Start it as a primary, and use --logical.")
        self._check_place(members)
        if self.server.config_file.exists():
            self._choose_certificate()
        self._check_machine(members, [])
        if self._is_independent and self.server.is_running():
            independent.check_server(self.server, self.donor, self.report)
        if self.arguments.logical or not self.server.is_running():
            return
        with self.server.connect("postgres") as local:
            if standby.in_recovery(local):
                # A standby that lags behind init is a copy all the same.  One that has stopped its
                # replay may only need the settings that join gives it, so it is examined later.
                if not standby.is_streaming(local):
                    return
                try:
                    standby.finish_replay(self.cluster, local, True, self.report)
                except Failure:
                    return
            self._check_is_copy(local)

    def _peers(self, members: list[Row]) -> list[Address]:
        return [*map(clusters.address_of, members), *access.expected_peers(self.donor, self.login.role)]

    def _plan_room(self, members: list[Row], tablespaces: dict[str, Path],
                   wal: Optional[Path]) -> tuple[bool, bool]:
        """Returns whether to keep the present data, and the data that an earlier run has set aside."""
        data = self.server.data
        needed = {data: EMPTY_SERVER_BYTES} if self.arguments.witness else new_data.sizes(
            self.server, self.donor, tablespaces, self.arguments.logical)
        ample = preflight.with_growth(needed, data, wal or data, self.donor)
        unfinished = [data / staging.NEW, *staging.unfinished_tablespaces(data)]
        present = [*unfinished, *staging.tablespace_directories(data), *staging.old_entries(data),
                   *staging.wal_entries(data)]
        aside = staging.set_aside(data)
        if missing := preflight.missing_bytes(needed, present + aside):
            raise Refused(f"the disk lacks {missing // 2**20 + 1} MB for the new data, even without "
                          "the old", "Make room. If the file system compresses, move the old data away.")
        if staging.has_data_aside(data):
            if not self._mark().get("identifier") and not staging.is_begun(data):
                raise Refused(f'"{data / staging.OLD}" has the data from before an earlier join, '
                              f'but the data in "{data}" is not from that join',
                              "Move that directory elsewhere. It may have the only copy of that data.")
            if not self._is_voter(members):
                # The present data is then only that of a join which has failed.
                return False, not preflight.missing_bytes(ample, present)
        has_room = not preflight.missing_bytes(ample, unfinished + aside)
        return has_room and not staging.is_begun(data), False

    def _name_losses(self, members: list[Row]) -> None:
        """A node that is not a member any more may have transactions that the cluster lacks."""
        if not staging.is_begun(self.server.data):
            is_member = self._is_own_node() and any(m["node_name"] == self.name for m in members)
            old_data.name_losses(self.server, self.login.database if is_member else None, self.report)

    def _announce_deletion(self, keeps_present: bool, keeps_aside: bool) -> None:
        data, report = self.server.data, self.report
        if keeps_present:
            report.step(f'delete the data in "{data}" once the new data has joined')
        else:
            if not keeps_aside and not staging.is_begun(data):
                report.warn("the disk has no room to keep the old data until the new data has joined")
            report.step(f'delete the data in "{data}"')
        if not keeps_aside:
            self._delete_set_aside()
        for entry in filter(Path.is_symlink, staging.old_entries(data)):
            report.warn(f'"{entry.resolve()}" is no longer used for {entry.name}')

    def _delete_set_aside(self) -> None:
        data = self.server.data
        if staging.set_aside(data) and self.report.step(f'discard the old data in "{data / staging.OLD}"'):
            staging.delete_set_aside(data)

    def _check_may_stop(self) -> None:
        self.server.check_may_stop("Stop the container, and start it with a new volume. Keep the old "
                                   "volume until you have what only this node stores.")

    def _remove_old_node(self) -> None:
        """The cluster refuses if it cannot do without that node."""
        self.cluster.on_leader(lambda leader: leader.run("SELECT quorum.remove_node(%s)", self.name))

    def _stop_old_server(self) -> None:
        self.server.stop()

    def _create_data(self, found: Data, members: list[Row]) -> None:
        server, report, is_logical = self.server, self.report, self.arguments.logical

        # All that can be checked is checked before anything is deleted.
        self._check_may_replace(found, members)
        server.find_programs(None if is_logical else self.donor.major_version)
        tablespaces = {}
        if not is_logical:
            if servers.major_version(server.program("postgres")) != self.donor.major_version:
                raise Refused(f"{self.donor.label} runs PostgreSQL {self.donor.major_version}, and "
                              "this server another major version", "Use --logical.")
            new_data.check_replication_login(self.donor)
            tablespaces = new_data.tablespace_directories(server, self.donor, self.mapping)
        wal = new_data.wal_directory(server, self.arguments.waldir)
        self._check_may_remove(members)
        self._check_place(members)
        self._choose_certificate(gets_clone=not is_logical)
        if server.is_running():
            self._check_may_stop()
        keeps_present = keeps_aside = False
        if found == Data.OTHER:
            self._check_new_server(members, list(tablespaces.values()))
            keeps_present, keeps_aside = self._plan_room(members, tablespaces, wal)
            self._name_losses(members)

        self._undo.begin()
        slot = self._retire_standby(members)
        if (any(member["node_name"] == self.name for member in members)
                and report.step(f"remove the old node {self.name} from the cluster")):
            self._remove_old_node()
            self._undo.give_up("the old node has been removed from the cluster")
        if not is_logical:
            access.store_password(server, self.login, map(clusters.address_of, members), report)
            self._hold_log()
        if server.is_running() and report.step("stop the server"):
            self._stop_old_server()
        if slot:
            standby.drop_slot(self.cluster, slot, report)
            self._undo.give_up("the standby's replication slot has been dropped")
        if found == Data.OTHER:
            self._announce_deletion(keeps_present, keeps_aside)
            if not keeps_present:
                self._undo.give_up("the data that was in the directory has been deleted")
        if not report.step("create an empty server" if is_logical else
                           f"clone {self.cluster.entry_name} with pg_basebackup"):
            return
        elsewhere = [*tablespaces.values(), *([wal] if wal else [])]
        try:
            self._fill(staging.begin(server.data, elsewhere, keeps_present), tablespaces, wal)
        except (Failure, OSError, KeyboardInterrupt):
            if keeps_present:
                staging.abandon(server.data)
                report.warn(f'the old data in "{server.data}" is unchanged, and its server was stopped')
            raise
        staging.complete(server.data)

    def _fill(self, copy: Path, tablespaces: dict[str, Path], wal: Optional[Path]) -> None:
        server, is_logical = self.server, self.arguments.logical
        options = [f"--waldir={wal}"] if wal else []
        if is_logical:
            new_data.initdb(server, self.donor, copy, options)
        else:
            options += [new_data.mapping_option(*pair) for pair in tablespaces.items()]
            options += [f"--max-rate={self.arguments.max_rate}"] if self.arguments.max_rate else []
            new_data.base_backup(server, self.donor, copy, options, self.report, self._hold_log)
            identifier.replace(copy)
        new_data.adapt_configuration(server, copy, self.name, self.report)
        staging.write_mark(copy, {"name": self.name, "is_logical": is_logical, "is_new": True,
                                  "identifier": servers.system_identifier(copy)})

    def _check_staged(self, members: list[Row]) -> None:
        """The old server may have been started and used since the run that staged the new data."""
        if staging.old_data_is_in_place(self.server.data):
            self._check_may_replace(Data.OTHER, members)
            self._name_losses(members)
            self._announce_deletion(keeps_present=True, keeps_aside=True)
            self._undo.begin()

    # ---- 2. the server ----

    def _release_standby(self, local: Connection) -> None:
        standby.leave_synchronous_replication(self.cluster, local,
                                              self.arguments.allow_fewer_copies, self._undo, self.report)

    def _wanted_settings(self) -> settings.Settings:
        if self._is_independent:
            wanted = independent.wanted_settings(self.server, self.donor, self.node, self.report)
        else:
            wanted = settings.for_joiner(self.server, self.donor, self.node)
            wanted["synchronous_standby_names"] = ""
        if self.arguments.witness and independent.SETTING in wanted:
            wanted[independent.SETTING] = "off"  # it has no data to protect
        wanted[voters.WANTS_VOTE] = "off"  # until the join has succeeded
        if not self.arguments.logical:
            # A copy must not write to the original's archive, or consume its subscriptions.
            if self.server.setting("archive_mode") != "off" and "archive_mode" not in self.overrides:
                wanted["archive_mode"] = "off"
                self.report.warn("archive_mode is turned off here: each node needs its own archive")
                if self.arguments.rebuild or self.arguments.replace_data:
                    wanted[settings.ARCHIVING_STOPPED] = self.name

            # In an old backup, even a subscription that follows the leader by now is an ordinary one.
            # So none may run until _allow_subscriptions() has looked at the copy itself.
            if clusters.retry(lambda: bool(self.donor.value(
                    "SELECT true FROM pg_subscription WHERE subenabled"
                    " UNION SELECT true FROM quorum.subscriptions"))):
                wanted[SUBSCRIPTION_WORKERS] = "0"
        return {**wanted, **self.overrides}

    def _configure(self, members: list[Row]) -> settings.Settings:
        server = self.server
        new_data.complete_configuration(server, self.donor)
        self._choose_certificate()
        wanted = self._wanted_settings()
        peers = self._peers(members)
        aliases = loopback.aliases(self.node, peers)
        if "listen_addresses" not in self.overrides:
            settings.listen_at(wanted, aliases)
        settings.write(server, wanted, self.report)
        preflight.check_tls(server, {}, self.login.needs_tls)
        self.node = self.node.with_default_port(int(server.setting("port")))
        nodes = [self.node, *peers]
        access.store_password(server, self.login, nodes, self.report)
        if not (self._is_independent or independent.is_set_in(self.donor)):
            login_rules.take_over(server, self.cluster, self.login, self.arguments.witness, self.report)
        access.allow_logins(server, self.login, nodes + aliases, self.report)
        return wanted

    def _start(self, members: list[Row]) -> None:
        """Ends with a server that runs with its final settings and is not in recovery."""
        server, report = self.server, self.report
        is_standby = (server.data / "standby.signal").exists()
        if is_standby:
            if not server.is_running():
                self._configure(members)
                report.step("start the server")
                server.start()
            with server.connect("postgres") as local:
                self._release_standby(local)
        self._change_mark(name=self.name, is_logical=self.arguments.logical)
        if not self.arguments.logical:
            self._hold_log()

        wanted = self._configure(members)
        if not self.arguments.logical:
            other_databases.close_server(server)
        if identifier.is_unfinished(server.data):
            identifier.renew(server, report)
        if not server.is_running():
            report.step("start the server")
            server.start()
        with server.connect("postgres") as local:
            access.reload(local)
            shared = {} if self._is_independent else server_settings.take_over(server, local, self.donor,
                                                                               wanted, report)
            pending = settings.need_restart(local, {**shared, **wanted})
        if pending:
            report.step("restart the server")
            server.restart()
        with server.connect("postgres") as local:
            if standby.in_recovery(local):
                if is_standby and not self._mark().get("slot"):
                    self._change_mark(slot=standby.find_slot(self.cluster, local, report))
                standby.finish_replay(self.cluster, local, is_standby, report)
            if not self.arguments.logical:
                self._check_is_copy(local)
            if standby.in_recovery(local):
                self._check_before_promotion()
                self._undo.give_up("the server has been promoted")
                standby.promote(local, report)
            settings.write(server, {"primary_conninfo": "", "primary_slot_name": ""}, report)
            access.reload(local)
        if slot := self._mark().get("slot"):
            standby.drop_slot(self.cluster, slot, report)
        if not self.arguments.logical:
            other_databases.make_read_only(server, self.login.database, self._undo, report)
            self._give_identifier()
        other_databases.open_server(server)

    def _check_before_promotion(self) -> None:
        conninfo = self._own_conninfo()
        init.check_login(self.server, conninfo)
        with self.server.connect(self.login.database) as local:
            if local.value("SELECT to_regproc('quorum.check_join')"):  # since extension 1.4
                clusters.retry(lambda: local.run("SELECT quorum.check_join(%s, %s, %s)", self.name,
                                                 db.format_conninfo(conninfo), db.format_conninfo(self.via)))

    def _give_identifier(self) -> None:
        """A standby or a restored backup has needed its source's identifier until now."""
        if self._mark().get("identifier"):
            return
        try:
            with self.server.connect("postgres") as local:
                identifier.check_unused(self.server, local)
        except Refused as refusal:
            self.report.warn(f"this server keeps the system identifier of its source, because {refusal}."
                             f' {refusal.hint} Run "quorumctl new-identifier" before you back it up.')
            return
        identifier.renew(self.server, self.report)
        self._change_mark(identifier=self.server.system_identifier())
        self.report.step("start the server")
        self.server.start()

    def _create_database(self) -> None:
        database = self.login.database
        with self.server.connect_to_change("postgres") as local:
            if not local.value("SELECT true FROM pg_database WHERE datname = %s", database):
                self.report.step(f"create database {database}")
                options = " ".join(f"{name} {local.literal(value)}"
                                   for name, value in new_data.locale_of(self.donor).items())
                local.run(f"CREATE DATABASE {local.identifier(database)} TEMPLATE template0 {options}")
                self._undo.note_new_database(database)
        with self.server.connect_to_change(database) as local:
            self._undo.note_extension_and_roles(local, self.login.role)
            local.run("CREATE EXTENSION IF NOT EXISTS pg_quorum")
            access.create_role(local, self.login, self.report)
            if self._is_independent:  # roles and their settings are not replicated
                access.expect_peers(local, self.login.role, access.expected_peers(self.donor, self.login.role),
                                    self.report)

    # ---- 3. the membership ----

    def _own_conninfo(self) -> db.Conninfo:
        conninfo = {name: value for name, value in self.via.items() if name != "hostaddr"}
        return {**conninfo, "host": self.node.host, "port": str(self.node.port)}

    def _call_join(self) -> bool:
        """Returns False if the node is a member, but the outcome of the call is not known."""
        conninfo = self._own_conninfo()
        with self.server.connect_to_change(self.login.database) as local, local.another() as watcher:
            if self.server.node_name is not None:
                return False  # the call of an interrupted run has come first
            init.check_login(self.server, conninfo)
            self.report.step(f"join the cluster as {self.name}")
            function = "join_as_witness" if self.arguments.witness else "join_cluster"
            options = "as_voter => false" + (", keep_rows => true" if self.arguments.overwrite else "")
            try:
                local.run_watched(lambda: clusters.show_progress(watcher, self.report),
                                  f"SELECT quorum.{function}(%s, %s, %s, {options})",
                                  self.name, db.format_conninfo(conninfo), db.format_conninfo(self.via))
            except Failure as failure:
                if self._is_independent:
                    failure.hint = failure.hint.replace("quorum.join_cluster(..., keep_rows => true)", "--overwrite")
                if self.server.node_name is not None:
                    if isinstance(failure, Unreachable):
                        return False
                elif failure.sqlstate.startswith("08"):
                    failure.hint = (f'Run "quorumctl allow {self.node}" on every member, unless '
                                    "--peers named this address. " + failure.hint)
                elif failure.sqlstate == "55000" or (isinstance(failure, Refused)
                                                     and not self._mark().get("is_new")):
                    self._give_up_data()
                raise
            finally:
                for warning in local.take_warnings():
                    self.report.warn(warning)
        return True

    def _wait_until_caught_up(self) -> None:
        target = self.cluster.on_leader(clusters.status_of)["chosen_index"]
        deadline = time.monotonic() + STALL_PATIENCE_SECONDS
        with self.server.connect(self.login.database) as local:
            while True:
                status = clusters.status_of(local)
                position = status["chosen_index" if self.arguments.witness else "applied_index"]
                behind = target - (position or 0)

                # Of two nodes that join at once, the later one must see the other as finished.
                if status["has_quorum"] and behind <= 0 and not clusters.is_joining(local):
                    break
                is_copying = local.value("SELECT true FROM quorum.snapshot_progress"
                                         " WHERE phase NOT IN ('done', 'waiting to retry')")
                if is_copying or status["has_quorum"] and not status["last_error"]:
                    deadline = time.monotonic() + STALL_PATIENCE_SECONDS
                elif status["role"] == "removed" or time.monotonic() > deadline:
                    if self._mark():
                        self._change_mark(is_new=False)
                    raise Failure("this node does not catch up: "
                                  + (status["last_error"] or "it has no contact with a leader"))
                if is_copying:
                    clusters.show_progress(local, self.report)
                else:
                    self.report.progress(f"catching up, at log index {position}")
                time.sleep(standby.POLL_SECONDS)
            slots = local.value("SELECT string_agg(slot_name, ', ') FROM pg_replication_slots"
                                " WHERE NOT active AND slot_name IN (SELECT object"
                                " FROM quorum.unreplicated_objects WHERE kind = 'replication slot')")
        if slots:
            self.report.warn(f"unused replication slots keep WAL on this server: {slots}")

    def _allow_subscriptions(self) -> None:
        """After a failover, this node needs workers for the subscriptions that follow the leader."""
        with self.server.connect(self.login.database) as local:
            if SUBSCRIPTION_WORKERS in self.overrides or local.setting(SUBSCRIPTION_WORKERS) != "0":
                return
            inherited = clusters.retry(lambda: str(local.value(OWN_SUBSCRIPTIONS) or ""))
        if inherited:
            self.report.warn(f"{SUBSCRIPTION_WORKERS} is 0 here, because the copy has subscriptions "
                             f"of its source that do not follow the leader: {inherited}. No "
                             "subscription can run on this node until you disable those here, "
                             "reset the setting and restart the server.")
            return
        workers = self.donor.setting(SUBSCRIPTION_WORKERS)
        if workers == "0":
            return
        settings.write(self.server, {SUBSCRIPTION_WORKERS: workers}, self.report)
        self.report.step("restart the server")
        self.server.restart()
        self._wait_until_caught_up()

    def _compare_definitions(self) -> None:
        """The last step of quorum.join_cluster(), for a copy that may have run without the library."""
        voting = [member["node_name"] for member in self.cluster.current_members() if member["is_voter"]]
        with self.server.connect(self.login.database) as local:
            rows = local.rows("SELECT * FROM quorum.verify_schema() WHERE node_name = ANY (%s)", voting)
        if any(row["outcome"] == "equal" for row in rows):
            return
        for row in rows:
            if row["outcome"] == "differs":
                raise Refused("this node has joined the cluster, but its definitions do not match the "
                              f'cluster\'s: {row["object"]} differs on node "{row["node_name"]}"',
                              "See quorum.verify_schema(). Save what only this node has, and run "
                              f'"quorumctl resync {self.name}".')
        raise Failure("no voter could be asked for its definitions")

    def _set_wants_vote(self) -> None:
        """From now on, the join of another node may make this one a voter."""
        wanted = "off" if self.arguments.learner else "on"
        with self.server.connect(self.login.database) as local:
            def has_it() -> None:
                if local.value("SELECT current_setting(%s, true)", voters.WANTS_VOTE) != wanted:
                    raise Failure("this server has not reloaded its configuration")

            files.change_settings(self.server.auto_conf, {voters.WANTS_VOTE: wanted})
            local.run("SELECT pg_reload_conf()")
            clusters.retry(has_it)

    # ---- all of it ----

    def _become_member(self, found: Data, members: list[Row]) -> None:
        """Ends with a member that has caught up, and is fit to vote."""
        has_succeeded = False
        if found != Data.MEMBER:
            self._start(members)
            if self.arguments.logical:
                self._create_database()
            has_succeeded = self._call_join()
        elif not self.server.is_running() and self.report.step("start the server"):
            self.server.start()
        if self.report.dry_run:
            return
        self._wait_until_caught_up()
        links.require(self.cluster, [self.name], self.report)
        if not self._is_voter(members) or found != Data.MEMBER:
            mark = self._mark()
            if not has_succeeded and mark and not mark.get("is_new") and not mark.get("is_logical"):
                clusters.retry(self._compare_definitions)
            if mark and not mark.get("is_logical"):
                self._allow_subscriptions()
            self._set_wants_vote()

    def _describe_the_rest(self, found: Data) -> None:
        """A dry run cannot look at a server that does not exist yet."""
        if found == Data.USABLE and (self.server.data / "standby.signal").exists():
            if self.server.is_running():
                with self.server.connect("postgres") as local:
                    self._release_standby(local)
            self.report.step("promote this server")
        self.report.step("configure the server, and start or restart it")
        if not self.arguments.logical:
            self.report.step("give it a system identifier of its own, and make its copies of "
                             "databases that are not replicated read-only")
        self.report.step(f"join the cluster as {self.name}")

    def _take_steps(self, found: Data, members: list[Row]) -> None:
        server, report = self.server, self.report
        if found in (Data.NOTHING, Data.OTHER):
            self._create_data(found, members)
        elif found == Data.STAGED:
            self._check_staged(members)
        elif found == Data.USABLE:
            self._is_independent = self._keeps_own_configuration()
            self._check_kept_server(members)
            self._undo.begin()
        if report.dry_run and found != Data.MEMBER:
            self._describe_the_rest(found)
            return
        if staging.is_ready(server.data):
            if server.is_running() and report.step("stop the server"):
                self._stop_old_server()  # it was started after an interruption
            self._undo.has_moved_data_aside = staging.old_data_is_in_place(server.data)
            staging.install(server.data)
        self._has_final_data = True
        self._become_member(found, members)

    def _handle_failure(self, failure: Failure, found: Data) -> None:
        server = self.server

        # Until the final data is in place, an identity and a mark are those of the old data.
        if self._has_final_data and server.node_name is not None:
            if isinstance(failure, Refused) and self._mark():
                self._change_mark(is_new=False)
        elif is_refusal(failure) or found == Data.USABLE and self._undo.has_lost_server(failure):
            self._undo.run()
        if not self._has_final_data:
            return
        if self._mark().get("name") and not self._mark().get("is_new") and not independent.is_set_on(server):
            failure.hint = f"{failure.hint} If this copy is unusable, {_deletion_hint('--rebuild')}".lstrip()
        if staging.has_data_aside(server.data):
            self.report.warn(f'the old data is kept in "{server.data / staging.OLD}"')

    def run(self) -> Exit:
        server, report = self.server, self.report
        members = self.cluster.current_members()
        found = self._classify(members)
        self._check_options(found, members)
        self._check_cluster(found, members)
        if found != Data.MEMBER:
            loopback.aliases(self.node, self._peers(members))  # refuses before any step
        try:
            self._take_steps(found, members)
        except Failure as failure:
            self._handle_failure(failure, found)
            raise
        if report.dry_run and found != Data.MEMBER:
            return Exit.OK
        self._delete_set_aside()
        timer.enable_like(server, self.donor, report)

        condition = None
        if not self.arguments.learner:
            condition = voters.after_join(self.cluster, self.name, self.arguments.voter,
                                          self.arguments.allow_fewer_copies, report)
        if report.dry_run:
            return Exit.OK
        staging.remove_mark(server.data)
        members = self.cluster.current_members()
        is_voter = self._is_voter(members)
        report.result.update(node_name=self.name, is_voter=is_voter)
        report.say(f"{self.name} is a {'witness and a ' if self.arguments.witness else ''}"
                   f"{'voter' if is_voter else 'learner'}"
                   + (f" until {condition}." if condition else "."))
        if not self.arguments.witness:
            login_rules.warn_of_differences(server, self.cluster, self.login.database, report)
        is_unfit = voters.warn_of_problems(self.cluster, members, self.name, report)
        return Exit.DEGRADED if links.warn_of_missing_voters(members, report) or is_unfit else Exit.OK


def join(arguments: argparse.Namespace, report: Report) -> Exit:
    return Join(arguments, report).run()
