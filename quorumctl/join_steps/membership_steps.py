"""Step 3 of a join: makes the server a learner, and waits until it is ready to vote."""

import time

from ..auth import access
from ..base import db, files
from ..base.errors import Failure, Refused, Unreachable
from ..data import standby
from ..membership import discovery, voters
from ..membership import cluster as clusters
from ..node import settings
from .state import SUBSCRIPTION_WORKERS, JoinState

STALL_TIMEOUT_SECONDS = 60

# The enabled subscriptions that do not follow the leader.
OWN_SUBSCRIPTIONS = """
    SELECT string_agg(subname, ', ' ORDER BY subname)
    FROM pg_subscription JOIN pg_database AS d ON d.oid = subdbid
    WHERE subenabled AND NOT (datname = current_database()
                              AND subname IN (SELECT name FROM quorum.subscriptions))"""


class MembershipSteps(JoinState):
    def _join_call(self, conninfo: db.Conninfo) -> tuple[str, str, str, str]:
        """The statement that makes this server a learner, and its parameters."""
        via = self.via

        # Positional, because extension 1.5 has another name for overwrite.
        options = "false, true" if self.arguments.overwrite else "false"
        if self._is_independent:
            # The login is in place, so no statement need carry the password.
            call = f"join(%s, %s, %s, NULL, {options})"
            via = {"sslmode": "prefer", **via}  # the member may lack the TLS that this server has
        else:
            call = f"{'join_as_witness' if self.arguments.witness else 'join_cluster'}(%s, %s, %s, {options})"
        return f"SELECT quorum.{call}", self.name, db.format_conninfo(conninfo), db.format_conninfo(via)

    def _call_join(self) -> bool:
        """Returns False if the node is a member, but the outcome of the call is not known."""
        conninfo = self._own_conninfo()
        with self.server.connect_to_change(self.login.database) as local, local.another() as watcher:
            if self.server.node_name is not None:
                return False  # the call of an interrupted run has come first
            access.check_login(self.server, conninfo)
            self.report.step(f"join the cluster as {self.name}")
            try:
                local.run_watched(lambda: clusters.show_progress(watcher, self.report), *self._join_call(conninfo))
            except Failure as failure:
                if self._is_independent:
                    failure.hint = failure.hint.replace("quorum.join_cluster(..., overwrite => true)", "--overwrite")
                if self.server.node_name is not None:
                    if isinstance(failure, Unreachable):
                        return False
                    failure.hint = f"{failure.hint} Run this command again to finish the join.".lstrip()
                elif failure.sqlstate.startswith("08"):
                    failure.hint = (f'Run "quorumctl allow {self.node}" on every member, unless '
                                    "--peers named this address. " + failure.hint)
                elif failure.sqlstate == "55000" or (isinstance(failure, Refused)
                                                     and not self._mark().get("is_new")):
                    self._invalidate_data()
                raise
            finally:
                for warning in local.take_warnings():
                    self.report.warn(warning)
        return True

    def _wait_until_caught_up(self) -> None:
        target = self.cluster.on_leader(clusters.status_of)["chosen_index"]
        deadline = time.monotonic() + STALL_TIMEOUT_SECONDS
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
                    deadline = time.monotonic() + STALL_TIMEOUT_SECONDS
                elif status["role"] == "removed" or time.monotonic() > deadline:
                    if self._mark():
                        self._change_mark(is_new=False)
                    raise Failure("this node does not catch up: "
                                  + (status["last_error"] or "it has no contact with a leader"))
                if is_copying:
                    clusters.show_progress(local, self.report)
                else:
                    self.report.progress(status["last_error"] or f"catching up, at log index {position}")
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
        if self.arguments.logical and discovery.UNFINISHED not in self.overrides:  # run resets its own
            files.change_settings(self.server.auto_conf, {discovery.UNFINISHED: None})
            with self.server.connect(self.login.database) as local:
                access.reload(local)
        path = self.server.data / voters.WANTS_VOTE
        if self.arguments.learner:
            path.unlink(missing_ok=True)
        else:
            files.write(path, "")
