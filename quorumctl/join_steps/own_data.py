"""A rebuild deletes what only this server has if --delete-local-data says so, and never otherwise (P23).

  the old data                                      a replica             an independent server
  has nothing of its own                            is deleted            is deleted
  is a member's, and has something of its own       refusal               refusal
  is not this cluster's, or cannot be examined      its files are kept    refusal

--replace-data names the loss of a server that is no node.  It is not enough for an independent server
that has been one, such as its restored backup.
"""

import contextlib
from typing import Iterator

from ..base.db import Row
from ..base.errors import Failure, Refused
from ..data import old_data, staging, standby
from ..membership import other_clusters
from ..membership import cluster as clusters
from ..node import independent
from .classification import RECOVERY_FILES, Classification

RETRY_SECONDS = 10


class OwnData(Classification):
    def _was_independent(self) -> bool:
        """The old server may not answer, but all members replicate the same."""
        return clusters.capture_state(self.donor) == "off"

    def _is_former_node(self) -> bool:
        return self.server.node_name is not None and other_clusters.cluster_id(self.donor) == self.server.cluster_id

    def _may_delete_all(self) -> bool:
        data, mark = self.server.data, self._mark()
        if self.arguments.delete_local_data or staging.is_begun(data):
            return True

        # The data of a join that has failed.  Once it is a member, clients may have used it.
        if self.server.node_name is None and (
                mark.get("is_new") or mark.get("identifier") and staging.has_data_aside(data)):
            return True
        return not self.arguments.rebuild and not ((data / "pg_quorum").exists() and self._was_independent())

    @contextlib.contextmanager
    def _old_server_running(self) -> Iterator[None]:
        """Only this cluster's node is started.  Another server might revive its cluster, or end its recovery."""
        server = self.server
        if server.is_running():
            yield
            return
        if (not self._is_former_node() or any((server.data / name).exists() for name in RECOVERY_FILES)
                or not self.report.step("examine the data of the stopped server")):
            raise Failure("its server is not running")
        server.start()
        try:
            yield
        finally:
            if server.is_running():
                server.stop()

    def _list_own_data(self, members: list[Row]) -> list[str]:
        server = self.server
        if self._is_former_node():
            with server.connect(self.login.database) as local:
                return old_data.only_here(server, local, self.cluster)
        with server.connect("postgres") as local:
            if standby.in_recovery(local) and local.value(standby.RECEIVER) and self._is_physical_copy(members):
                return []  # its primary has it all
            return old_data.on_plain_server(server, local)

    def _refuse_loss(self, refusal: Refused) -> None:
        if self.server.node_name is None:
            way_back = self._how_to_keep_data()
        else:
            way_back = "" if self.arguments.witness else independent.HOW_TO_REJOIN + " "
        refusal.hint = f"{way_back}To DELETE what only this server has, add {old_data.OPTION}."
        if not self.report.dry_run:
            raise refusal
        self.report.warn(f"the command would be refused, because {refusal}\n{refusal.hint}")

    def _check_own_data(self, members: list[Row], has_room: bool) -> bool:
        """Returns whether the old files must outlast the join.  The answer holds only while nobody uses them."""
        if self._may_delete_all():
            return False
        try:
            with self._old_server_running():
                found = clusters.retry(lambda: self._list_own_data(members), RETRY_SECONDS)
        except Failure as failure:
            if self.report.dry_run and self._is_former_node() and not self.server.is_running():
                return False  # the real run starts it
            refusal = Refused(f'"{self.server.data}" may have data that no other node has, and cannot be '
                              f"examined: {failure}")
        else:
            if not found:
                return False
            refusal = old_data.refusal(found, "")
            if self._is_former_node():
                self._refuse_loss(refusal)
                return False
        if self._was_independent():
            self._refuse_loss(refusal)
        elif not has_room:
            self._refuse_loss(Refused(f"the disk has no room to keep the old data beside the new, and {refusal}"))
        return True
