"""The reasons to refuse a join.  The steps call these before they do what cannot be undone."""

import contextlib
from pathlib import Path

from ..auth import access
from ..base import db, files
from ..base.address import networks_of
from ..base.db import Connection, Row
from ..base.errors import Failure, Refused
from ..data import preflight, staging, standby
from ..membership import discovery, other_clusters
from ..membership import cluster as clusters
from ..node import independent, settings
from .own_data import OwnData
from .state import Data, deletion_hint

MAX_MEMBERS = 16

# See src/schema/databases/database_stage.c.
OPEN_ADOPTION = """
    SELECT datname FROM pg_shseclabel JOIN pg_database AS d ON d.oid = objoid AND d.tableoid = classoid
    WHERE provider = 'pg_quorum' AND label ~ '^(adopting|receiving)'"""


class Checks(OwnData):
    def _check_may_replace(self, found: Data, members: list[Row]) -> None:
        arguments, data = self.arguments, self.server.data
        current = None if staging.is_begun(data) else self.server.node_name
        if current is not None and other_clusters.cluster_id(self.donor) != self.server.cluster_id:
            other_clusters.refuse_live_voter(self.server)
            if arguments.rebuild:
                self.report.warn(f'"{data}" belongs to node "{current}" of another cluster; '
                                 "if that cluster has lost its quorum, it may need this node")
        if current not in (None, self.name) and any(m["node_name"] == current for m in members):
            raise Refused(f'"{data}" belongs to node "{current}"',
                          f'Check --name. If node "{current}" runs on another machine and this is a copy '
                          "of its files, move the directory pg_quorum out of the copy. To give the node "
                          f'another name, run "quorumctl remove {current}" first.')
        if current is not None and not arguments.rebuild:
            way_back = independent.HOW_TO_REJOIN if self._was_independent() else deletion_hint("--rebuild")
            raise Refused(f'"{data}" belongs to a node "{current}" that is not a member of this '
                          "cluster at this address", "Check --via and --host. " + way_back)
        if found == Data.OTHER and not (arguments.replace_data or arguments.rebuild):
            wanted = "a running, empty server" if arguments.logical else "a copy of a member"
            raise Refused(f'"{data}" is neither empty nor {wanted}',
                          "Check that this is the right directory. " + self._how_to_keep_data()
                          + deletion_hint("--replace-data"))
        if found == Data.OTHER and not (staging.is_begun(data) or (data / "PG_VERSION").exists()):
            raise Refused(f'"{data}" is not empty, and is not a data directory',
                          "Name another directory, or move the files of this one and its pg_wal away.")

    def _check_options(self, found: Data, members: list[Row]) -> None:
        """An option that cannot take effect is an error, unless the result is as it asks anyway."""
        arguments, server = self.arguments, self.server
        if (found in (Data.USABLE, Data.MEMBER) and arguments.waldir
                and arguments.waldir.resolve() != (server.data / "pg_wal").resolve()):
            raise Refused("--waldir cannot take effect, because this server keeps its data",
                          "Stop it, move pg_wal there and leave a link. " + deletion_hint("--rebuild"))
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
                                  "Omit --witness, or replace the node. " + deletion_hint("--rebuild"))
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

    def _check_admission(self, members: list[Row]) -> None:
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
                if clusters.has_extension(own):
                    # A copy from before extension 1.2 does not know its cluster.
                    lineage = own.value("SELECT to_regclass('quorum.lineage')") and own.run(
                        "SELECT cluster_id, branch FROM quorum.lineage WHERE cluster_id IS NOT NULL")
                    theirs = discovery.lineage_of(self.donor)
                    if not lineage or None in theirs or lineage[0] == theirs:
                        return
                    problem = ("is a copy from another cluster, or from before a recovery, and may have "
                               "transactions that this cluster lacks")
                    sqlstate = "55000"
        self._invalidate_data()
        option = "--rebuild" if standby.in_recovery(local) else "--replace-data"
        raise Refused(f'"{self.server.data}" {problem}', "Check --via, and that this is the right directory. "
                      + ("" if sqlstate else self._how_to_keep_data()) + deletion_hint(option), sqlstate)

    def _check_kept_server(self, members: list[Row]) -> None:
        """What can be told without a restart."""
        if not (self.arguments.logical or self._mark().get("is_new")) and independent.can_join(self.donor):
            raise Refused(f'"{self.server.data}" has an independent server, whose other databases would '
                          "become read-only", "Start it as a primary, and use --logical.")
        self._check_admission(members)
        if self.server.config_file.exists():
            self._choose_certificate()
        self._check_machine(members, [])
        if self._is_independent and self.server.is_running():
            independent.check_server(self.server, self.donor, self.login.database, self.report)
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

    def _check_may_stop(self) -> None:
        self.server.check_may_stop("Stop the container, and start it with a new volume. Keep the old "
                                   "volume until you have what only this node stores.")

    def _check_before_promotion(self) -> None:
        conninfo = self._own_conninfo()
        access.check_login(self.server, conninfo)
        with self.server.connect(self.login.database) as local:
            clusters.retry(lambda: local.run("SELECT quorum.check_join(%s, %s, %s)", self.name,
                                             db.format_conninfo(conninfo), db.format_conninfo(self.via)))
