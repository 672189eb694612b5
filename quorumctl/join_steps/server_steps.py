"""Step 2 of a join: configures the server, starts it, and promotes it if it is a standby."""

from ..auth import access, login_rules
from ..base import loopback
from ..base.db import Row
from ..base.errors import Refused
from ..data import identifier, new_data, preflight, standby
from ..membership import discovery
from ..membership import cluster as clusters
from ..node import independent, other_databases, server_settings, settings
from .checks import Checks
from .state import SUBSCRIPTION_WORKERS


class ServerSteps(Checks):
    def _wanted_settings(self) -> settings.Settings:
        if self._is_independent:
            wanted = independent.wanted_settings(self.server, self.donor, self.node, self.report)
        else:
            wanted = settings.for_joiner(self.server, self.donor, self.node)
            wanted["synchronous_standby_names"] = ""
        wanted["quorum.database"] = self.login.database
        if self.arguments.logical and self._mark().get("is_new"):
            wanted[discovery.UNFINISHED] = discovery.CLONING  # or its superuser would have no password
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
        if not independent.has_own_clients(self.donor):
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
                self._undo.mark_irreversible("the server has been promoted")
                standby.promote(local, report)
            settings.write(server, {"primary_conninfo": "", "primary_slot_name": ""}, report)
            access.reload(local)
        if slot := self._mark().get("slot"):
            standby.drop_slot(self.cluster, slot, report)
        if is_standby:
            clusters.retry(lambda: standby.allow_prepared_transactions(self.cluster, report))
        if not self.arguments.logical:
            other_databases.make_read_only(server, self.login.database, self._undo, report)
            self._renew_identifier()
        other_databases.open_server(server)

    def _renew_identifier(self) -> None:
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
