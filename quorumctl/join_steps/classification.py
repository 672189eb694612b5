"""What a join finds in the data directory, and whether the server keeps its own configuration."""

from ..base.db import Row
from ..base.errors import Refused, Unreachable, UsageError
from ..data import identifier, staging, standby
from ..node import independent, settings
from .state import Data, JoinState

RECOVERY_FILES = ("standby.signal", "recovery.signal", "backup_label")


class Classification(JoinState):
    def _complete_options(self) -> None:
        """An independent server joins as it is, and with its own database."""
        arguments, server = self.arguments, self.server
        if independent.can_join(self.donor) and not arguments.witness:
            is_kept = not (arguments.replace_data or arguments.rebuild) and (server.data / "PG_VERSION").exists()
            if is_kept and not arguments.logical:
                mark = self._mark()
                arguments.logical = mark["is_logical"] if "is_logical" in mark else self._is_primary()
            own = server.setting("quorum.database") if is_kept and arguments.logical else ""
            if own and server.node_name is not None:
                self.login.database = own
            elif arguments.logical:
                self.login.database = arguments.dbname or (own if own != "postgres" else "") or self.login.database
        if arguments.dbname not in (None, self.login.database):
            raise Refused(f'this node\'s database must be "{self.login.database}"',
                          "Omit -d. Only an independent server that is not a member yet can choose another.")
        if arguments.overwrite and not arguments.logical:
            raise UsageError("--overwrite needs --logical")
        for name, value in self.overrides.items():
            settings.check_change(name, value, self.login.database)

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
        return self._may_have_own_data() and not self._mark().get("is_new")

    def _how_to_keep_data(self) -> str:
        return "" if self.arguments.witness else independent.how_to_join(self.donor)
