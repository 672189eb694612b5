"""heal: "join --rebuild" for a node that waits for a clone.  A timer runs it, so each run resumes the last.

  1. The server asks for a clone; see src/ipc/status/clone_wait.h.  --force and --dry-run need no such request.
  2. heal checks the cluster, and that the node has nothing of its own.  If it refuses, it tells the server.
  3. It writes a plan, and clones a member beside the old server, which goes on running.  If no member can be
     cloned, it tells the server, which is still a member and can resync.
  4. It removes the node from the cluster.  The rest is an ordinary join, which must keep the old data until
     the new node has caught up.
  5. It runs the command of --after, and deletes the plan.

The plan has what the old server can no longer be asked, but no stage: each run looks at the data directory
and at the members.  If they show that an operator has dealt with the node, the plan is discarded.

A server that is a container's main process takes this command with it when it stops.  "run" then joins
with the clone, after the container has restarted.
"""

import argparse
import contextlib
import json
import os
import signal
import time
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Optional

from ..auth import access
from ..base import account, db, files, passwords
from ..base.db import Connection, Row
from ..base.errors import Exit, Failure, Refused
from ..base.report import Report
from ..data import identifier, old_data, staging
from ..join_steps.data_steps import Replacement
from ..join_steps.state import Data
from ..membership import discovery, other_clusters, voters
from ..membership import cluster as clusters
from ..membership.cluster import Cluster
from ..node import independent
from ..node import server as servers
from ..node.server import Server
from .join import Join

PLAN = "pgsql_tmp_heal"  # base backups skip such a name

# The server's files; see src/ipc/status/clone_wait.c and src/replica/resync/resync.c.
REFUSAL = "pg_quorum/pgsql_tmp_journal/clone_refusal"
LAST_RESYNC = "pg_quorum/pgsql_tmp_journal/last_resync"

TIMEOUT_SECONDS = 10

TABLESPACES = "SELECT spcname, pg_tablespace_location(oid) FROM pg_tablespace WHERE pg_tablespace_location(oid) ^@ '/'"

# Each clone loads the donor, so one that keeps failing is repeated only now and then.
PROMPT_ATTEMPTS, PAUSE_SECONDS = 3, 3600

BY_HAND = 'To DELETE this server\'s data all the same, use "quorumctl join --rebuild".'
NO_MAJORITY = 'Start a majority of the voters. If that is lost for good, only "quorumctl recover" helps.'
IN_CONTAINER = "To DELETE this server's data all the same, stop the container and empty its volume."


class NotNow(Failure):
    """The cluster or the disk is not fit for a rebuild, which may change in a moment."""

    code = Exit.REFUSED


class ContainerRestarts(Exception):
    """The server was the container's main process, and has been told to stop."""


@dataclass
class Plan:
    name: str
    node_id: Optional[str]  # these two identify the old data
    system_identifier: Optional[int]
    cluster_id: Optional[int]
    lineage: list[int]  # empty for a witness
    conninfo: str
    others: list[str]  # the connection strings of the other members
    needed_index: int  # the donor must have applied it
    major_version: int
    is_witness: bool
    is_learner: bool
    is_main_process: bool
    archive_mode: str
    last_resync: Optional[float]  # the time of the last automatic resync, which may be this one
    tablespaces: dict[str, str] = field(default_factory=dict)  # the location of each on this machine
    is_forced: bool = False
    has_old_member: bool = False  # until just before its removal, nothing needs to be resumed
    removed_id: Optional[str] = None  # the member that heal has removed last
    failures: int = 0  # of runs that had begun a clone, or had ended the container for one
    failed_at: float = 0

    @staticmethod
    def read(server: Server) -> Optional["Plan"]:
        text = files.read(server.data / PLAN)
        try:
            return Plan(**json.loads(text)) if text else None
        except (ValueError, TypeError):
            raise Refused(f'"{server.data / PLAN}" is damaged',
                          'Delete it, and finish the rebuild with "quorumctl join --rebuild".') from None

    def write(self, server: Server) -> None:
        files.write(server.data / PLAN, json.dumps(asdict(self)))

    def count_failure(self, server: Server) -> None:
        self.failures, self.failed_at = self.failures + 1, time.time()
        self.write(server)


def _connect(server: Server) -> Connection:
    return server.connect(server.setting("quorum.database") or "postgres")


def is_asked_for(local: Connection) -> bool:
    return (clusters.may_call(local, "quorum.clone_request")
            and bool(local.value("SELECT is_pending FROM quorum.clone_request()")))


def _entry_fails(local: Connection) -> bool:
    return bool(local.value("SELECT entry_fails FROM quorum.clone_request()"))


def asks_for_clone(server: Server) -> bool:
    if server.state() != "ready" or server.node_name is None:
        return False
    with _connect(server) as local:
        return is_asked_for(local)


def _is_healthy(member: Row) -> bool:
    """In the leader's view.  Lesser troubles, such as lag or a broken link to this node, do not count."""
    return bool(member["reachable"] and member["role"] not in (None, "stopped", "removed")
                and member["trouble"] not in ("stopped", "not applying"))


class KeepingJoin(Join):
    """A join that keeps the old data until the new node has caught up, or does not begin.  "run" uses it too."""

    def __init__(self, arguments: argparse.Namespace, report: Report, plan: Plan) -> None:
        super().__init__(arguments, report)
        self.plan = plan

    def _has_old_data(self) -> bool:
        return self.server.identity("node_id") == self.plan.node_id

    def _list_own_data(self, members: list[Row]) -> list[str]:
        """By the rule for automatic rebuilds, which heal has applied before it ended the container."""
        if not self._is_former_node():
            return super()._list_own_data(members)
        with self.server.connect(self.login.database) as local:
            return old_data.only_here(self.server, local)

    def _plan_space(self, members: list[Row], tablespaces: dict[str, Path],
                    wal: Optional[Path]) -> tuple[bool, bool]:
        keeps_present, keeps_aside = super()._plan_space(members, tablespaces, wal)
        if not keeps_present and (self._has_old_data() or not keeps_aside):
            raise NotNow("the disk has no room to keep the old data beside a clone",
                         "Make room. " + (IN_CONTAINER if self.plan.is_main_process else BY_HAND))
        return keeps_present, keeps_aside


class Rebuild(KeepingJoin):
    """A join that deletes nothing unexamined, and records its first irreversible step."""

    def __init__(self, arguments: argparse.Namespace, report: Report, plan: Plan) -> None:
        super().__init__(arguments, report, plan)
        self.has_begun_clone = False
        self._warnings: set[str] = set()
        self.mapping = {theirs: ours for name, theirs in self.donor.run(TABLESPACES)
                        if (ours := plan.tablespaces.get(name))}

    def _warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            self.report.warn(text)

    def _classify(self, members: list[Row]) -> Data:
        found = super()._classify(members)

        # The old data may still have the mark of the join that created it.
        return Data.OTHER if found == Data.MEMBER and self._has_old_data() else found

    def _check_may_stop(self) -> None:
        if self.plan.is_main_process and (self.plan.is_witness or self.plan.is_learner):
            raise Refused('after the restart of the container, "run" would make this node a voter with data')

    def _check_own_data(self, members: list[Row], has_room: bool) -> bool:
        """On every run, because the old server may have been started and used since the last one."""
        server = self.server
        if staging.has_data_aside(server.data) and not self._has_old_data():
            return False  # the present data is only a clone that has failed
        if not server.is_running():
            if not self.report.step("start the old server, to examine its data"):
                return False
            server.start()
        try:
            self._examine_old_data()
        except Failure as failure:
            # After the restart of a container, "run" would not replace such data.
            if not self.plan.is_forced or self.plan.is_main_process:
                raise
            self._warn_once(f"the rebuild is forced, although {failure}")
            return True
        return False

    def _examine_old_data(self) -> None:
        is_cloned_here = not (self.plan.is_witness or self.plan.is_main_process)
        with _connect(self.server) as local:
            if found := old_data.only_here(self.server, local, cloned_from=self.cluster if is_cloned_here else None):
                raise old_data.refusal(found, "Save it and drop it. " + (
                    IN_CONTAINER if self.plan.is_main_process else "To rebuild the node without it, use --force."))
            identifier.check_unused(self.server, local)
            for slot, in local.run("SELECT object FROM quorum.unreplicated_objects WHERE kind = 'replication slot'"):
                self._warn_once(f'the rebuilt node will not have replication slot "{slot}"')

    def _report_losses(self, members: list[Row]) -> None:
        """There are none."""

    def _hold_log(self) -> None:
        """Also called while the clone advances.  The plan's time tells the server to go on waiting."""
        super()._hold_log()
        if self.has_begun_clone:
            (self.server.data / PLAN).touch()

    def _replace_data(self, found: Data, members: list[Row], replacement: Replacement) -> None:
        """The old member stays, with its vote and its means to resync, until the new data is complete."""
        if not self.plan.has_old_member:
            super()._replace_data(found, members, replacement)
            return
        server, report = self.server, self.report
        assert replacement.keeps_present
        if not report.dry_run:
            self.plan.write(server)
            (server.data / REFUSAL).unlink(missing_ok=True)
        if not self.arguments.logical:
            access.store_password(server, self.login, map(clusters.address_of, members), report)
            self._prepare_donor()
        self._announce_deletion(True, replacement.keeps_aside, replacement.is_for_good)
        try:
            if self._announce_new_data():
                self._fill(staging.begin(server.data, self._judged, replacement.elsewhere, keeps_old=True),
                           replacement.tablespaces, replacement.wal)
                self._check_own_data(members, has_room=True)
            if not report.step(f"remove the old node {self.name} from the cluster"):
                return
            self._remove_old_node()
        except (Failure, OSError, KeyboardInterrupt):
            if staging.old_data_is_in_place(server.data):
                staging.abandon(server.data)
            raise
        staging.complete(server.data)

        # The removal may have waited for a leader, and the server is stopped next.
        if self._check_own_data(members, has_room=True):
            staging.keep_for_good(server.data)

    def has_new_data(self) -> bool:
        return self._has_final_data or staging.is_ready(self.server.data)

    def _remove_old_node(self) -> None:
        # The checks have taken a while, in which the node may have recovered or another may have failed.
        if self._has_old_data() and not self.plan.is_forced and not asks_for_clone(self.server):
            raise NotNow("this node no longer waits for a clone")
        _check_majority(self.cluster.current_members(), self.name)
        self.plan.has_old_member, self.plan.removed_id = False, self.server.identity("node_id")
        self.plan.write(self.server)
        super()._remove_old_node()

    def _stop_old_server(self) -> None:
        if self.server.is_main_process():
            self.plan.count_failure(self.server)  # unless "run" joins, the next heal is here again
            account.drop_privileges()  # the pid file is not root's, and may name any process
            self.report.say('The container restarts, and "run" then joins with the clone.')
            self.server.send_signal(signal.SIGINT)
            raise ContainerRestarts
        super()._stop_old_server()

    def _fill(self, copy: Path, tablespaces: dict[str, Path], wal: Optional[Path]) -> None:
        self.has_begun_clone = True
        super()._fill(copy, tablespaces, wal)
        staging.write_mark(copy, {**(staging.read_mark(copy) or {}), "is_healing": True})

    def _invalidate_data(self) -> None:
        """The next run clones again, for example if the log was not kept for long enough."""
        super()._invalidate_data()
        self._change_mark(is_healing=True)

    def _own_conninfo(self) -> db.Conninfo:
        return db.parse_conninfo(self.plan.conninfo)


def _check_majority(members: list[Row], name: str) -> None:
    voting = [member for member in members if member["is_voter"]]
    healthy = [member for member in voting if member["node_name"] != name and _is_healthy(member)]
    if len(healthy) < voters.majority(len(voting)):
        raise NotNow(f"only {len(healthy)} of the {len(voting)} voters are healthy", NO_MAJORITY)


class Heal:
    def __init__(self, arguments: argparse.Namespace, report: Report) -> None:
        self.arguments = arguments
        self.report = report

        # As for a dry run, a missing data directory is not created.
        self.server = servers.find(argparse.Namespace(**{**vars(arguments), "dry_run": True}), may_be_new=True)
        self.credentials = {"passfile": str(self.server.passfile)}

    # ---- the cluster ----

    def _reach(self, conninfo: str, label: str) -> Connection:
        login = {"hostaddr": "", "port": "5432", **db.parse_conninfo(conninfo), **self.credentials}
        return Connection(passwords.for_member(login), label)

    def _members(self, conninfos: list[str], cluster_id: Optional[int]) -> list[Row]:
        """As the leader knows them.  This node's own list may be months old."""
        def attempt() -> list[Row]:
            for conninfo in conninfos:
                with contextlib.suppress(Failure), self._reach(conninfo, "a member") as node:
                    if clusters.status_of(node)["has_quorum"] and other_clusters.cluster_id(node) in (None, cluster_id):
                        return Cluster(node, self.credentials).current_members()
            raise NotNow("no other member answers and has a quorum", NO_MAJORITY)

        return clusters.retry(attempt, TIMEOUT_SECONDS)

    def _check_donor(self, member: Row, plan: Plan) -> bool:
        """Returns False if the member is fit to be cloned, but only after it has caught up."""
        with self._reach(member["conninfo"], f'node "{member["node_name"]}"') as node:
            lineage, status = list(discovery.lineage_of(node)), clusters.status_of(node)
            if other_clusters.cluster_id(node) != plan.cluster_id or plan.lineage not in ([], lineage):
                raise Failure(f"{node.label} does not have this node's history")
            if node.major_version != plan.major_version and not plan.is_witness:
                raise Failure(f"{node.label} runs PostgreSQL {node.major_version}")
            if status["last_error"]:  # which also shows a quarantined table
                raise Failure(f"{node.label}: {status['last_error']}")
            if not status["has_quorum"] or status["chosen_index"] < plan.needed_index:
                raise Failure(f"{node.label} is behind")
            return bool(node.value("SELECT quorum.is_ready()") and status["applied_index"] >= plan.needed_index)

    def _find_donors(self, plan: Plan) -> list[Row]:
        """The best one first."""
        members = self._members(plan.others, plan.cluster_id)
        current: list[Row] = []
        lagging: list[Row] = []  # the join waits for such a donor
        reasons = []
        _check_majority(members, plan.name)

        # A follower bears the load, unless it has any trouble.
        for member in sorted(members, key=lambda each: (
                bool(each["trouble"]) or "definitions_differ" in (each["problems"] or []), each["is_leader"])):
            if member["node_name"] != plan.name and member["role"] != "witness" and _is_healthy(member):
                try:
                    (current if self._check_donor(member, plan) else lagging).append(member)
                except Failure as failure:
                    reasons.append(str(failure))
        if not current + lagging:
            raise NotNow("\n".join(["no member can be cloned", *reasons]))
        return current + lagging

    def _release_log(self, plan: Plan) -> None:
        """Unless the hold is the one of a resync.  If no member answers, it expires."""
        for conninfo in plan.others:
            with contextlib.suppress(Failure), self._reach(conninfo, "a member") as node:
                node.run("SELECT quorum.release_log(node_name) FROM quorum.log_holds"
                         " WHERE node_name = %s AND NOT is_member", plan.name)
                return

    # ---- the plan ----

    def _make_plan(self) -> Plan:
        server, name = self.server, self.server.node_name or ""
        with _connect(server) as local:
            if independent.is_independent(local):
                raise Refused("this is an independent server", independent.HOW_TO_REJOIN)
            archive_mode = local.setting("archive_mode")
            known = [row[0] for row in local.run("SELECT conninfo FROM quorum.nodes WHERE node_name <> %s", name)]
            members = self._members(known or list(map(db.format_conninfo, other_clusters.stored_members(server))),
                                    server.cluster_id)
            own = next((member for member in members if member["node_name"] == name), None)
            if own is None:
                raise Refused(f'node "{name}" has been removed from the cluster', BY_HAND)
            if own["is_leader"] and self.arguments.force:
                raise Refused(f'node "{name}" is the leader', 'Run "quorumctl switchover" first.')

            # A copy of a member's disk that runs elsewhere is refused too, and must not take its place.
            started = "SELECT extract(epoch FROM pg_postmaster_start_time())"
            with self._reach(own["conninfo"], "this node at its own address") as node:
                if node.value(started) != local.value(started):
                    raise Refused(f'another server has the address of node "{name}"', "Shut down this copy.")

            # The first learner of a cluster gets its vote when a second one joins.
            awaits_vote = (sum(member["is_voter"] for member in members) == 1
                           and (server.data / voters.WANTS_VOTE).exists())
            entry_fails = _entry_fails(local)
            last_resync = server.data / LAST_RESYNC
            is_witness = clusters.is_witness(local)
            return Plan(
                name=name, node_id=server.identity("node_id"), system_identifier=server.system_identifier(),
                cluster_id=server.cluster_id, lineage=[] if is_witness else list(old_data.lineage(local)),
                conninfo=own["conninfo"], others=[member["conninfo"] for member in members if member is not own],
                needed_index=(clusters.status_of(local)["applied_index"] or 0) + entry_fails,
                major_version=local.major_version, is_witness=is_witness,
                is_learner=not (own["is_voter"] or awaits_vote), is_main_process=server.is_main_process(),
                archive_mode=archive_mode, is_forced=self.arguments.force, has_old_member=True,
                tablespaces={space: location for space, location in local.run(TABLESPACES)},
                last_resync=time.time() if entry_fails else
                last_resync.stat().st_mtime if last_resync.exists() else None)

    def _discard_clone(self) -> None:
        """What a killed run has left beside the old data.  A complete clone may be that of an operator's join."""
        data = self.server.data
        is_ours = not staging.is_ready(data) or "is_healing" in (staging.read_mark(data / staging.READY / "data") or {})
        if is_ours and staging.old_data_is_in_place(data) and not self.report.dry_run:
            staging.abandon(data)

    def _discard_plan(self, plan: Plan, reason: str) -> None:
        if self.report.step(f"give up the unfinished rebuild, because {reason}"):
            self._discard_clone()
            if plan.has_old_member and self.server.identity("node_id") == plan.node_id:
                self._release_log(plan)
            (self.server.data / PLAN).unlink()
        if staging.has_data_aside(self.server.data):
            self.report.warn(f'the old data is kept in "{self.server.data / staging.OLD}"')

    def _is_overtaken(self, plan: Plan) -> bool:
        """Whether the members are not as heal has left them."""
        node_id = self.server.identity("node_id")
        own = next((member for member in self._members(plan.others, plan.cluster_id)
                    if member["node_name"] == plan.name), None)
        if own is None:
            return node_id not in (None, plan.node_id, plan.removed_id)
        if node_id == plan.node_id or clusters.address_of(own) != clusters.address_of(asdict(plan)):
            return True

        # A join that was interrupted may have left a member without a server.
        return node_id is None and bool(own["reachable"])

    # ---- the steps ----

    def _join_through(self, donor: Row, plan: Plan) -> Rebuild:
        arguments = self.arguments.parse([
            "join", "--rebuild", f"--name={plan.name}", f"--host={clusters.address_of(asdict(plan))}",
            f"--via={donor['conninfo']}", f"--set=archive_mode={plan.archive_mode}",
            *(["--witness"] if plan.is_witness else []), *(["--learner"] if plan.is_learner else []),
            *(f"--{name}={value}" for name in ("cluster", "pgdata", "bindir", "log", "username")
              if (value := getattr(self.arguments, name)))])
        return Rebuild(arguments, self.report, plan)

    def _rebuild(self, plan: Plan) -> None:
        if plan.archive_mode != "off" and not self.arguments.after:
            raise Refused("a clone cannot continue this node's WAL archive",
                          "Name the command that renews the backups with --after.")
        if (plan.failures >= PROMPT_ATTEMPTS and 0 <= time.time() - plan.failed_at < PAUSE_SECONDS
                and not self.arguments.force):
            raise Failure(f"{plan.failures} clones have failed, so the next begins an hour after the last",
                          "See the earlier messages. --force tries at once.")
        failures: list[Exception] = []
        has_begun_clone = False
        for donor in clusters.retry(lambda: self._find_donors(plan), TIMEOUT_SECONDS):
            if failures and not isinstance(failures[-1], Refused):
                self.report.warn(f'{failures[-1]}\nNode "{donor["node_name"]}" is tried instead.')
            rebuild = None
            try:
                rebuild = self._join_through(donor, plan)
                rebuild.run()
                return
            except (Failure, OSError) as failure:
                failures.append(failure)
                has_begun_clone |= bool(rebuild and rebuild.has_begun_clone)
                if isinstance(failure, (NotNow, staging.DirectoryChanged)) or rebuild and rebuild.has_new_data():
                    del failures[:-1]
                    break  # another donor would not help
        if plan.has_old_member and (self.server.data / PLAN).exists() and not self.report.dry_run:
            self._release_log(plan)
        if has_begun_clone:
            plan.count_failure(self.server)

        # A refusal is best explained for the donor that would have been chosen.
        raise failures[0] if isinstance(failures[-1], Refused) else failures[-1]

    def _finish(self, plan: Plan) -> None:
        server, report = self.server, self.report
        if plan.last_resync is not None and not report.dry_run and not (server.data / LAST_RESYNC).exists():
            files.write(server.data / LAST_RESYNC, "")
            os.utime(server.data / LAST_RESYNC, (plan.last_resync, plan.last_resync))
        if not self.arguments.after and plan.archive_mode != "off":
            raise Refused("this node has been rebuilt, but its backups have not been renewed", "Use --after.")
        if self.arguments.after and report.step("run the command of --after"):
            with account.supervised(["/bin/sh", "-c", self.arguments.after], server.owner.environment(),
                                    server.lock_descriptor) as process:
                for line in process.stdout or []:
                    report.say(line.rstrip())
                if process.wait() != 0:
                    raise Failure("the command of --after has failed", "The next run repeats it.")
        if not report.dry_run:
            (server.data / PLAN).unlink()

    def _resume(self, plan: Plan) -> bool:
        """Returns False if the plan is obsolete."""
        server, data = self.server, self.server.data
        node_id, mark = server.identity("node_id"), staging.read_mark(data) or {}
        if plan.is_main_process and server.state() != "ready":
            return True  # only "run" starts that server
        is_being_moved = (staging.is_ready(data) and not staging.old_data_is_in_place(data)
                          or staging.has_data_aside(data) and staging.is_begun(data))
        if is_being_moved or node_id == plan.node_id or mark.get("is_healing"):
            if not is_being_moved and self._is_overtaken(plan):
                self._discard_plan(plan, "the members have changed")
                return False
            self._rebuild(plan)
        elif mark:
            self.report.say("Another command has begun to rebuild this node.")
            return True
        elif node_id is None or server.system_identifier() == plan.system_identifier:
            self._discard_plan(plan, "this server has left the cluster, or has joined it again")
            return False
        elif asks_for_clone(server):
            self._discard_plan(plan, "this node needs another clone")
            return False
        elif server.state() != "ready":
            return True
        self._finish(plan)
        return True

    def _is_wanted(self) -> bool:
        """A dry run judges any running node, so that the operator learns of an obstacle in time."""
        server = self.server
        is_running_node = server.state() == "ready" and server.node_name is not None
        if self.arguments.force and not is_running_node:
            raise Refused("this server is not a running node, so its name and address are not known",
                          'Start it, or use "quorumctl join --rebuild".')
        return self.arguments.force or self.report.dry_run and is_running_node or asks_for_clone(server)

    def _work(self) -> None:
        server, earlier = self.server, Plan.read(self.server)
        if earlier and not earlier.has_old_member:
            if self.arguments.force and not self.report.dry_run:
                earlier.is_forced = True
                earlier.write(server)
            if self._resume(earlier):
                return
            earlier = None
        if not self._is_wanted():
            if earlier and server.state() == "ready":
                self._discard_plan(earlier, "this node no longer waits for a clone")
            return
        if earlier:
            self._discard_clone()
        plan = self._make_plan()
        if earlier and earlier.node_id == plan.node_id:
            plan.failures, plan.failed_at = earlier.failures, earlier.failed_at
        self._rebuild(plan)
        self._finish(plan)

    def run(self) -> Exit:
        server, report = self.server, self.report

        # Most runs end here, without the lock, which would get in the way of an operator's commands.
        report.result["needs_clone"] = (server.data / PLAN).exists() or asks_for_clone(server)
        if not report.result["needs_clone"]:
            if not (report.dry_run or self.arguments.force) or not self._is_wanted():
                return Exit.OK
            if not self.arguments.force:
                report.say("This node needs no clone now. If it did:")
        try:
            server.lock()
        except Refused as refusal:
            if self.arguments.force:
                raise
            report.say(f"Nothing is done, because {refusal}.")
            return Exit.OK
        try:
            self._work()
        except ContainerRestarts:
            pass
        except Failure as failure:
            if server.node_name is not None and not report.dry_run:
                files.write(server.data / REFUSAL, " ".join(str(failure).split()))
            raise
        return Exit.OK


def heal(arguments: argparse.Namespace, report: Report) -> Exit:
    return Heal(arguments, report).run()
