"""Step 1 of a join: replaces the old data with a base backup or an empty server."""

import contextlib
import time
from pathlib import Path
from typing import NamedTuple, Optional

from ..auth import access
from ..base.db import Row
from ..base.errors import Failure, Refused
from ..data import identifier, new_data, old_data, preflight, staging, standby
from ..membership import cluster as clusters
from ..node import server as servers
from .checks import Checks
from .state import Data

EMPTY_SERVER_BYTES = 64 * 2**20

# A donor under load is always a little behind, which is not worth a line.
USUAL_LAG_SECONDS = 3
DONOR_STALL_SECONDS = 120


class Replacement(NamedTuple):
    """Where the new data is staged, and what becomes of the old."""

    tablespaces: dict[str, Path]
    wal: Optional[Path]
    keeps_present: bool
    keeps_aside: bool
    is_for_good: bool

    @property
    def elsewhere(self) -> list[Path]:
        return [*self.tablespaces.values(), *([self.wal] if self.wal else [])]


class DataSteps(Checks):
    def _wait_for_donor(self) -> None:
        """The leader may have removed entries that the donor has yet to apply.  A clone would need them."""
        target = self.cluster.on_leader(clusters.status_of)["chosen_index"]
        began = advanced_at = time.monotonic()
        position, is_announced = 0, False
        while (applied := (status := clusters.status_of(self.donor))["applied_index"] or 0) < target:
            if applied > position:
                position, advanced_at = applied, time.monotonic()
            elif time.monotonic() - advanced_at > DONOR_STALL_SECONDS:
                raise Failure(f"{self.donor.label} does not catch up, so it cannot be cloned: "
                              + (status["last_error"] or f"it stays at log index {applied} of {target}"),
                              'See "quorumctl status", or name another member in --via.')
            if not is_announced and time.monotonic() - began > USUAL_LAG_SECONDS:
                is_announced = True
                if not self.report.step(f"wait until {self.donor.label} has applied log index {target}"):
                    return
            time.sleep(standby.POLL_SECONDS)

    def _prepare_donor(self) -> None:
        """Ends with a donor whose files are at least as new as the beginning of the held log."""
        self._hold_log()
        if self.report.dry_run:
            return
        self._wait_for_donor()
        if self.login.all_databases:
            # Such a node writes its position only now and then, and this call makes it do so.  If the call
            # fails, the clone is most likely new enough all the same, and the join checks that.
            with contextlib.suppress(Failure):
                self.donor.run("SELECT quorum.hold_log(%s)", self.name)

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

    def _plan_space(self, members: list[Row], tablespaces: dict[str, Path],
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

    def _report_losses(self, members: list[Row]) -> None:
        """A node that is not a member any more may have transactions that the cluster lacks."""
        if not staging.is_begun(self.server.data):
            is_member = self._is_own_node() and any(m["node_name"] == self.name for m in members)
            old_data.report_losses(self.server, self.login.database if is_member else None, self.report)

    def _announce_deletion(self, keeps_present: bool, keeps_aside: bool, is_for_good: bool) -> None:
        data, report = self.server.data, self.report
        if is_for_good:
            report.step(f'set the data in "{data}" aside, since it may be the only copy')
        elif keeps_present:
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
        self._judged.check_place()
        if staging.is_kept_for_good(data):
            if self.report.step(f'move the old data out of "{data / staging.OLD}"'):
                places = ", ".join(f'"{path}"' for path in staging.retire_set_aside(data))
                self.report.warn(f"the old data is kept in {places}, because no other node may have some of it. "
                                 "Delete it when you are sure that nobody needs it.")
        elif staging.set_aside(data) and self.report.step(f'discard the old data in "{data / staging.OLD}"'):
            staging.delete_set_aside(data)

    def _remove_old_node(self) -> None:
        """The cluster refuses if it cannot do without that node."""
        self.cluster.on_leader(lambda leader: leader.run("SELECT quorum.remove_node(%s)", self.name))

    def _stop_old_server(self) -> None:
        self.server.stop()

    def _create_data(self, found: Data, members: list[Row]) -> None:
        server, is_logical = self.server, self.arguments.logical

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
        self._check_admission(members)
        self._choose_certificate(gets_clone=not is_logical)
        if server.is_running():
            self._check_may_stop()
        keeps_present = keeps_aside = is_for_good = False
        if found == Data.OTHER:
            self._check_new_server(members, list(tablespaces.values()))
            keeps_present, keeps_aside = self._plan_space(members, tablespaces, wal)
            is_for_good = self._check_own_data(members, keeps_present)
            self._report_losses(members)

        self._judged.check()
        self._replace_data(found, members, Replacement(tablespaces, wal, keeps_present, keeps_aside, is_for_good))

    def _announce_new_data(self) -> bool:
        return self.report.step("create an empty server" if self.arguments.logical else
                                f"clone {self.cluster.entry_name} with pg_basebackup")

    def _replace_data(self, found: Data, members: list[Row], replacement: Replacement) -> None:
        """Ends with the new data staged, and the old member removed."""
        server, report, is_logical = self.server, self.report, self.arguments.logical
        tablespaces, wal, keeps_present, keeps_aside, is_for_good = replacement
        self._undo.begin()
        slot = self._retire_standby(members)
        if (any(member["node_name"] == self.name for member in members)
                and report.step(f"remove the old node {self.name} from the cluster")):
            self._remove_old_node()
            self._undo.mark_irreversible("the old node has been removed from the cluster")
        if not is_logical:
            access.store_password(server, self.login, map(clusters.address_of, members), report)
            self._prepare_donor()
        self._judged.check()
        if server.is_running() and report.step("stop the server"):
            if not (server.data / "standby.signal").exists():  # clients may have written during the waits above
                is_for_good = self._check_own_data(members, keeps_present)
            self._stop_old_server()
        if slot:
            standby.drop_slot(self.cluster, slot, report)
            self._undo.mark_irreversible("the standby's replication slot has been dropped")
        if found == Data.OTHER:
            self._announce_deletion(keeps_present, keeps_aside, is_for_good)
            if not keeps_present:
                self._undo.mark_irreversible("the data that was in the directory has been deleted")
        if not self._announce_new_data():
            return
        stopped_at = staging.control_file(server.data)
        try:
            self._fill(staging.begin(server.data, self._judged, replacement.elsewhere, keeps_present), tablespaces, wal)

            # A service manager may have started the old server again, which changes its control file.
            if keeps_present and staging.control_file(server.data) != stopped_at:
                is_for_good = self._check_own_data(members, has_room=True)
        except (Failure, OSError, KeyboardInterrupt):
            if keeps_present:
                staging.abandon(server.data)
                report.warn(f'the old data in "{server.data}" is unchanged, and its server was stopped')
            raise
        if is_for_good:
            staging.keep_for_good(server.data)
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
            is_for_good = self._check_own_data(members, has_room=True)
            self._report_losses(members)
            self._announce_deletion(True, True, is_for_good)
            if is_for_good and not self.report.dry_run:
                staging.keep_for_good(self.server.data)
            self._undo.begin()
