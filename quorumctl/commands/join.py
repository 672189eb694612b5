"""join: makes the server on this machine a member.

  1. Its data: a base backup, an empty server (--logical), or the standby or backup that is there.
  2. Its configuration, and a start or restart.  A standby is promoted.  A physical copy gets its own
     system identifier, and its other databases become read-only.
  3. quorum.join_cluster(), or quorum.join() on an independent server, as a learner.
  4. Its links to the voters, and the vote; see links.py and voters.py.

Steps 1 to 3 each have a file in join_steps/.

A refusal leaves the server as it was; see undo.py.  So checks come before the steps that cannot be
undone, above all before the promotion of a standby.

Where only some tables are replicated, a running server joins with its own data; see independent.py.

A witness begins as an empty server, like a node that joins with --logical, and copies nothing.
"""

import argparse

from ..auth import login_rules
from ..base import loopback
from ..base.db import Row
from ..base.errors import Exit, Failure, Refused
from ..base.report import Report
from ..data import staging
from ..data.undo import is_refusal
from ..join_steps.data_steps import DataSteps
from ..join_steps.membership_steps import MembershipSteps
from ..join_steps.server_steps import ServerSteps
from ..join_steps.state import Data, deletion_hint
from ..membership import links, voters
from ..membership import cluster as clusters
from ..node import heal_timer


class Join(DataSteps, ServerSteps, MembershipSteps):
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

    def _describe_remaining_steps(self, found: Data) -> None:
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
            self._describe_remaining_steps(found)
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
        self._judged.check_place()  # nothing may be undone on another disk

        # Until the final data is in place, an identity and a mark are those of the old data.
        if self._has_final_data and server.node_name is not None:
            if isinstance(failure, Refused) and self._mark():
                self._change_mark(is_new=False)
        elif is_refusal(failure) or found == Data.USABLE and self._undo.has_lost_server(failure):
            self._undo.run()
        if not self._has_final_data:
            return
        if self._mark().get("name") and not self._mark().get("is_new") and not self._is_independent:
            failure.hint = f"{failure.hint} If this copy is unusable, {deletion_hint('--rebuild')}".lstrip()
        if staging.has_data_aside(server.data):
            self.report.warn(f'the old data is kept in "{server.data / staging.OLD}"')

    def run(self) -> Exit:
        server, report = self.server, self.report
        members = self.cluster.current_members()
        self._complete_options()
        found = self._classify(members)
        self._judged.check()
        self._check_options(found, members)
        if found in (Data.NOTHING, Data.OTHER) and not self.arguments.logical:
            self._wait_for_donor()  # before the checks read its catalogs, and before anything is deleted
            self.login.all_databases = clusters.replicates_instance(self.donor)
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
        heal_timer.enable_like(server, self.donor, report)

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
        has_problems = voters.warn_of_problems(self.cluster, members, self.name, report)
        return Exit.DEGRADED if links.warn_of_missing_voters(members, report) or has_problems else Exit.OK


def join(arguments: argparse.Namespace, report: Report) -> Exit:
    return Join(arguments, report).run()
