"""run: the command of a container or a service.  It makes this server a member, and becomes it.

  the data directory has   the peers answer                 run
  a member                 anything, or nothing             starts it
  a removed member         its cluster has a quorum         clones, if the cluster has all its data
  nothing                  a member has a quorum            clones it, in place of the old member
  nothing                  only an older major version      joins logically; see major_upgrade.py
  nothing, or a server     all say that they have no data   creates the cluster, on the first peer
  a restored backup        all say that they have no data   makes it a new cluster, on any peer
  a standby or backup      a member has a quorum            joins with it
  anything else            anything else                    waits, and says for what

Only one node can get that answer from all others, because a node does not give it while it acts on it.

A disk may be mounted on the data directory at any time.  So each step begins with an observation of the
directory, which is checked before each answer and each deletion.  If it no longer holds, run starts over.

During the set-up, pg_ctl runs the server, and the setting UNFINISHED records how far it has come.
Clients get their login rules only afterwards, so that no commit depends on a single volume.
"""

import argparse
import contextlib
import functools
import gc
import os
import signal
import sys
import time
from typing import Callable, Optional

from ..auth import access
from ..auth.access import Login
from ..base import account, address, db, files, passwords
from ..base.errors import Exit, Failure, Refused, Unreachable, UsageError
from ..base.report import Report
from ..data import new_data, old_data, staging
from ..membership import discovery
from ..membership import cluster as clusters
from ..membership.discovery import CLONING, CREATING, RESTORING, UNFINISHED, Answer
from ..node import declared, restored_config, settings
from ..node import server as servers
from ..node.server import Server
from . import heal, major_upgrade, restore

# The other values of UNFINISHED: the founder waits for voters; the data was there before, and must be kept.
FORMING, JOINING = "form", "join"

# In the environment of a server, it says that a killed run has left that server behind.
SET_UP_VARIABLE = "QUORUMCTL_SET_UP"

VOTERS_FOR_FAILOVER = 3
POLL_SECONDS = 1
LONGEST_PAUSE_SECONDS = 30
SECONDS_FOR_ANSWERS = 15
SECONDS_BEFORE_START = 2  # for which silent peers may delay the start of a member


def _join_logically(arguments: argparse.Namespace, report: Report) -> Exit:
    return major_upgrade.UpgradeJoin(arguments, report).run()


def _join_for_heal(plan: heal.Plan, arguments: argparse.Namespace, report: Report) -> Exit:
    return heal.KeepingJoin(arguments, report, plan).run()


class Run:
    def __init__(self, arguments: argparse.Namespace, report: Report) -> None:
        self.arguments = arguments
        self.report = report
        if arguments.cluster:
            raise UsageError("a cluster of Debian has its own service", "Use -D, or init and join.")
        self.node = settings.parse_host(arguments.host).with_default_port(5432)
        port = self.node.port or 5432
        self.peers = [peer.with_default_port(port) for peer in address.parse_list(arguments.peers)]
        self.allowed = [peer.with_default_port(port) for peer in address.parse_list(arguments.allow)]
        if self.peers.count(self.node) != 1 or any(peer.is_network for peer in self.peers):
            raise UsageError(f"--peers must list each node once, including {self.node}",
                             "Give all nodes the same list. Name networks with --allow.")
        if not all(rule.isprintable() for rule in arguments.login_rule):
            raise UsageError("--login-rule takes one line of pg_hba.conf")
        self.options = {**db.parse_conninfo(arguments.tls or ""), "dbname": arguments.dbname}
        self.settings = self._given_settings()
        self.password = access.read_password_file(arguments.password_file)
        self.server: Server = servers.find(arguments, may_be_new=True)
        self._judged = staging.Observation(self.server.data)
        self._said = ""

    def _given_settings(self) -> dict[str, str]:
        given = {"listen_addresses": "*"}
        for text in self.arguments.set:
            name, has_value, value = text.partition("=")
            if not has_value:
                raise UsageError("--set takes a name and a value, with an equals sign between them")
            name = files.check_setting_name(name)
            if name in ("config_file", "data_directory"):
                raise UsageError(f"run cannot set {name}",
                                 "Name the directory with -D, or PGDATA in the image. Give the settings "
                                 "one by one, or include your file in postgresql.conf.")
            if name == "shared_preload_libraries":
                value = settings.with_libraries(value, ["pg_quorum"])
            settings.check_change(name, value, self.arguments.dbname)
            given[name] = value
        if given.setdefault("port", str(self.node.port)) != str(self.node.port):
            raise UsageError("the setting port differs from the port of --host")
        return given

    # ---- what is there ----

    def _is_empty(self) -> bool:
        data = self.server.data
        return staging.is_begun(data) or staging.is_empty(data)

    def _is_new_backup(self) -> bool:
        """One that has never been started.  Its identity and its stage, if any, are those of its source."""
        data = self.server.data
        return not self._is_empty() and (data / "backup_label").exists() and staging.read_mark(data) is None

    def _is_member(self) -> bool:
        return not self._is_empty() and not self._is_new_backup() and self.server.node_name is not None

    def _is_own_clone(self) -> bool:
        """The data of an unfinished join.  The stage alone may have come with a copy of another node's files."""
        mark = staging.read_mark(self.server.data) or {}
        return self._stage() == CLONING and mark.get("identifier", 0) == self.server.system_identifier()

    def _stage(self) -> str:
        if self._is_empty():
            return ""

        # The server cannot read a backup's configuration before restore has repaired it.
        if files.setting_line(UNFINISHED, RESTORING) in files.read(self.server.auto_conf):
            return RESTORING
        if self._is_new_backup():
            return ""
        mark = staging.read_mark(self.server.data)
        if mark and mark.get("is_new"):
            return CLONING  # it may still have its donor's value
        stage = self.server.setting(UNFINISHED)
        return JOINING if mark and stage != CLONING else stage

    def _set_stage(self, stage: Optional[str]) -> None:
        self._judged.check_place()
        files.change_settings(self.server.auto_conf, {UNFINISHED: stage})
        if self.server.is_running():
            with self.server.connect("postgres") as local:
                access.reload(local)

    def _ask(self, seconds: float = SECONDS_FOR_ANSWERS) -> list[Answer]:
        return discovery.ask(self.node, self.peers, self.options, self.password, seconds)

    def _wait(self, reason: str) -> None:
        if reason != self._said:
            self.report.say(f"waiting for {reason}")
            self._said = reason
        time.sleep(POLL_SECONDS)
        self._judged.check()

    # ---- the steps ----

    def _call(self, command: str, *options: str,
              function: Optional[Callable[[argparse.Namespace, Report], Exit]] = None) -> None:
        """Another command, for this node.  It finds the password in the server's password file."""
        arguments = self.arguments.parse([
            command, f"--pgdata={self.server.data}", f"--name={self.arguments.name}",
            f"--host={self.node}", *options])
        for name in ("bindir", "log", "username"):
            setattr(arguments, name, getattr(self.arguments, name))
        arguments.judged = self._judged
        (function or arguments.function)(arguments, self.report)

    def _store_password(self, role: str) -> None:
        """A member keeps its own password, which rotate-password may have changed."""
        server, database = self.server, self.arguments.dbname
        nodes, by_role = [*self.peers, *self.allowed], {role: self.password}
        if self._is_member():
            stored = {each: password for each in (role, access.other_role(role)) if (
                password := passwords.in_file(server.passfile, each, database, self.node))}
            by_role = stored or dict.fromkeys((role, access.other_role(role)), self.password)
        for each, password in by_role.items():
            access.store_password(server, Login(each, database, password, False, True), nodes,
                                  self.report)

    def _start(self) -> None:
        if not self.server.is_running():
            self._store_password(access.PEER_ROLE)
            declared.write_settings(self.server, self.settings, self.report)
            self.report.step("start the server for its set-up")
            self.server.start()

    def _create_data(self) -> None:
        server, arguments = self.server, self.arguments
        wal = new_data.wal_directory(server, None)
        self.report.step("create a data directory")
        copy = staging.begin(server.data, self._judged, [wal] if wal else [], keeps_old=False)
        environment = {**server.environment, "PGDATA": str(copy)}
        command = [arguments.initdb] if arguments.initdb else [
            server.program("initdb"), f"--username={server.superuser}", "--auth-local=peer",
            "--auth-host=scram-sha-256", "--data-checksums", "--no-instructions"]
        with account.supervised(command, environment, server.lock_descriptor) as process:
            for line in process.stdout or []:
                self.report.say(line.rstrip())
            if process.wait() != 0 or not (copy / "PG_VERSION").exists():
                raise Refused(f"{command[0]} did not create a data directory",
                              "Correct the cause. The next run starts again from nothing.")
        staging.check_is_vacant(server.data)
        (copy / "postmaster.opts").unlink(missing_ok=True)  # with the options of the scripts' server
        if wal:
            new_data.move_wal(copy, wal)
        files.write(copy / files.AUTO_CONF,
                    "\n".join(files.read(each / files.AUTO_CONF) for each in (copy, server.data)))
        files.change_settings(copy / files.AUTO_CONF, {UNFINISHED: CREATING})
        staging.complete(server.data)
        staging.install(server.data)

    def _cluster_options(self) -> list[str]:
        peers = [*self.peers, *(each for each in self.allowed if each.is_network)]
        return [f"--dbname={self.arguments.dbname}", f"--peers={','.join(map(str, peers))}",
                f"--tls={self.arguments.tls or ''}"]

    def _refuse_former_member(self) -> None:
        """init would refuse it too, but as an error of the cluster, which run retries."""
        with self.server.connect(self.arguments.dbname) as local:
            has_remains = clusters.has_extension(local) and local.value(
                "SELECT EXISTS (SELECT FROM quorum.position WHERE applied_index > 0)"
                " OR EXISTS (SELECT FROM quorum.replicated_table)")
        if has_remains:
            self._set_stage(None)
            raise Refused(f'"{self.server.data}" has the data of a node, but neither its identity nor a backup_label',
                          'If this is a disk snapshot, make it a new cluster with "quorumctl restore", stop its '
                          "server, and run this command again.")

    def _create_cluster(self) -> None:
        server, arguments = self.server, self.arguments
        if self._is_empty():
            self._create_data()
            return  # the scripts may have taken long, so the peers are asked again
        self._set_stage(CREATING)
        self._start()
        with server.connect_to_change("postgres") as local:
            if not local.value("SELECT true FROM pg_database WHERE datname = %s", arguments.dbname):
                self.report.step(f"create database {arguments.dbname}")
                local.run(f"CREATE DATABASE {local.identifier(arguments.dbname)}")
        if not self._is_member():
            self._refuse_former_member()
        self._call("init", *self._cluster_options(), "--writes=leader", "--restart",
                   *([] if arguments.one_database else ["--all-databases"]))
        self._set_stage(FORMING)

    def _restore(self) -> None:
        server = self.server
        if self._is_new_backup():
            if (database := restored_config.database_of(server)) not in ("", self.arguments.dbname):
                raise UsageError(f'the backup has quorum.database "{database}", not "{self.arguments.dbname}"',
                                 "Give that name with -d, or as POSTGRES_DB in the image.")
            files.change_settings(server.auto_conf, {UNFINISHED: RESTORING})
            declared.suspend_login_rules(server.data / "pg_hba.conf")

            # The old command line must not decide about TLS or archiving.  No server starts with this
            # archive_mode, which restore turns off first.  The recovery settings are the backup tool's.
            if declared.NAMES in files.read(server.auto_conf):
                declared.write_settings(server, self.settings, self.report, stays=restored_config.RECOVERY.fullmatch)
        self._call("restore", *self._cluster_options(), f"--peer-role={access.PEER_ROLE}",
                   f"--password-file={self.arguments.password_file}",  # which may be a pipe that has been read
                   *(f"--set={name}={value}" for name, value in self.settings.items()),
                   function=lambda arguments, report: restore.Restore(arguments, report, self.password).run())
        self._set_stage(FORMING)

    def _join(self, donors: list[Answer], may_delete: bool) -> None:
        donor, is_logical = donors[0], False
        if may_delete:
            donor, is_logical = major_upgrade.choose_donor(self.server, donors)

            # A logical join that has begun goes on, even if another node could be cloned by now.
            mark = {} if self._is_empty() else staging.read_mark(self.server.data) or {}
            is_logical |= bool(mark.get("is_logical") and mark.get("is_new"))
        if not self.report.step(f"join through {donor.peer}" + (", logically" if is_logical else "")):
            return
        self._store_password(donor.via["user"])
        stage = self._stage()
        given = {**self.settings, UNFINISHED: CLONING if may_delete or stage == CLONING else JOINING}
        if stage and self._is_member():
            # join changes no setting of a member, and one that was begun by hand lacks this one.
            self._set_stage(given[UNFINISHED])
        else:
            # What the copy inherits from the donor's command line is then reset at the next start.
            given[declared.NAMES] = ",".join(dict.fromkeys([*self.settings, *donor.declared_settings]))
        function: Optional[Callable[[argparse.Namespace, Report], Exit]] = None
        if is_logical:
            function = _join_logically
        elif may_delete and not self._is_empty() and (plan := heal.Plan.read(self.server)):
            function = functools.partial(_join_for_heal, plan)

        # --rebuild replaces the old member.  join examines any data but that of its own earlier attempt.
        self._call("join", f"--via={db.format_conninfo(donor.via)}", *(["--rebuild"] if may_delete else []),
                   *([old_data.OPTION] if may_delete and self._is_own_clone() else []),
                   *(["--logical"] if is_logical else []),
                   *(f"--set={name}={value}" for name, value in given.items()), function=function)

    def _is_formed(self, stage: str) -> bool:
        """The first learner gets its vote from the join of the second, and must stay up for it."""
        if staging.read_mark(self.server.data) or stage == CREATING:
            return False
        with self.server.connect(self.arguments.dbname) as local:
            voters = [name for name, in local.run("SELECT node_name FROM quorum.nodes WHERE is_voter")]
        if len(self.peers) < VOTERS_FOR_FAILOVER:
            return True
        return len(voters) >= VOTERS_FOR_FAILOVER if stage == FORMING else self.arguments.name in voters

    def _only_here(self, answer: Answer) -> list[str]:
        """What this removed node may have, and the cluster of that peer does not."""
        server, database = self.server, self.arguments.dbname
        with server.connect(database) as local:
            if clusters.retry(lambda: old_data.lineage(local)) != answer.lineage:
                return ["commits from before the cluster was recovered or created again"]
            return old_data.only_here(server, local)

    def _rebuild_if_removed(self) -> None:
        answers = [answer for answer in self._ask(SECONDS_BEFORE_START) if answer.via]
        if not answers or any(self.arguments.name in answer.members for answer in answers):
            return
        if not self.report.step("check whether the cluster has all data of this removed node"):
            return
        self._start()
        try:
            found = self._only_here(answers[0])
            answers = [answer for answer in answers if answer.lineage == answers[0].lineage]
        except Failure as failure:
            found = [f"anything, because {failure}"]
        if found:
            self.report.warn("\n".join([
                "this node is no longer a member, and keeps its data because only it may have:",
                *(f"    {line}" for line in found),
                "Save what you need, and empty its data directory. It then joins again."]))
        else:
            self._join(answers, may_delete=True)

    # ---- all of it ----

    def _wait_for_peers(self, stage: str, has_backup: bool) -> list[Answer]:
        """Returns the members to join through, or none if this node is to create the cluster."""
        may_create = has_backup or self.node == self.peers[0] and stage in ("", CREATING)
        while True:
            answers = self._ask()
            if donors := [answer for answer in answers if answer.via]:
                return donors
            if may_create and all(answer.is_empty for answer in answers):
                return []
            reason = "its peers: " + "; ".join(f"{each.peer} {each.text}" for each in answers)
            if has_backup:
                reason += ". The backup here becomes a cluster only if all of them answer that they have no data"
            if self.report.dry_run:
                raise Unreachable(f"this node would wait for {reason}")
            self._wait(reason)

    def _enter_cluster(self, stage: str) -> None:
        is_empty, has_backup = self._is_empty(), stage == RESTORING or self._is_new_backup()
        with contextlib.ExitStack() as stack:
            if (is_empty or has_backup and not self.server.is_running()) and not self.report.dry_run:
                stack.enter_context(discovery.answering(self.node, self.peers, has_backup, self._judged.holds))
                while not discovery.leads_here(self.node, self.peers, has_backup):
                    self._wait(f"the address {self.node} to lead to this node")
            donors = self._wait_for_peers(stage, has_backup)
        self._judged.check()
        if not donors and has_backup:
            if self.report.step("make the backup a new cluster, since no peer has data"):
                self._restore()
        elif not donors:
            if self.report.step("create the cluster, since no peer has data"):
                self._create_cluster()
        elif stage == RESTORING:
            raise Refused(f"{donors[0].peer} is a member of a cluster, but this node has begun to restore a backup",
                          "To join that cluster, empty this data directory. To restore the backup, empty the others.")
        else:
            # A clone that is a member and has no mark has joined, and only lacks its vote.
            has_joined = self._is_member() and not staging.read_mark(self.server.data)
            self._join(donors, may_delete=is_empty or stage == CLONING and not has_joined)

    def _advance(self) -> bool:
        """Takes one step.  Returns whether the set-up is finished."""
        server = self.server
        if staging.is_ready(server.data) and not staging.old_data_is_in_place(server.data):
            if not self.report.step("move the new data into place"):
                return True
            staging.install(server.data)
            return False
        if not self._is_empty():
            major_upgrade.check_data(server)
        stage = self._stage()
        if self._is_member():
            if server.node_name != self.arguments.name:
                raise UsageError(f'"{server.data}" belongs to node "{server.node_name}"')
            if not stage:
                self._rebuild_if_removed()
                return not self._stage()
            if self.report.dry_run:
                return not self.report.step("finish the set-up")
            if stage == RESTORING:
                self._restore()
                return False

            # The others may need its vote before they can let it finish.
            self._start()
            if self._is_formed(stage):
                return True
            if stage == CREATING:
                self._create_cluster()
                return False
            self._wait("the cluster to have three voters" if stage == FORMING else "its vote")
            if stage == FORMING or self._is_formed(stage):
                return False
        self._enter_cluster(stage)
        return self.report.dry_run

    def _observe(self) -> None:
        try:
            self._judged.check_place()
        except staging.DirectoryChanged:
            self.server = servers.find(self.arguments, may_be_new=True)  # that disk has its own configuration
        server = self.server
        self._judged = staging.Observation(server.data)
        if server.data.exists():
            server.lock()
        if self._has_foreign_server():
            raise Refused(f'the server in "{server.data}" is already running', "Stop it first.")
        os.environ[SET_UP_VARIABLE] = server.environment[SET_UP_VARIABLE] = "yes"

    def _has_foreign_server(self) -> bool:
        return self.server.is_running() and SET_UP_VARIABLE not in self.server.environment

    def _set_up(self) -> None:
        """Peers restart and names change meanwhile, so a failed step is repeated."""
        pause = POLL_SECONDS
        while True:
            try:
                self._observe()
                if self._advance():
                    return
                continue
            except Failure as failure:
                # The cluster's refusals pass too, for example when a third voter returns.
                if (self.report.dry_run or isinstance(failure, (UsageError, restore.RecoveryFailed))
                        or isinstance(failure, Refused) and not failure.sqlstate):
                    raise
                self.report.warn(f"{failure}\n{failure.hint}".strip() + f"\nTrying again in {pause} s.")
            gc.collect()  # closes the connections of the failed step, which may hold a lock
            time.sleep(pause)
            pause = min(2 * pause, LONGEST_PAUSE_SECONDS)

    def run(self) -> Exit:
        report = self.report
        self._observe()  # if another command has the lock, its server must not be stopped below
        try:
            self._set_up()
        finally:
            server = self.server
            if not report.dry_run and server.is_running() and not self._has_foreign_server():
                server.stop()
        if self._is_member():
            self._store_password(access.PEER_ROLE)
            declared.write_settings(server, self.settings, report)
            declared.write_login_rules(server, self.arguments.login_rule, report)
        if report.step("run the server"):
            if self._stage():
                self._set_stage(None)
            self._become_server()
        return Exit.OK

    def _become_server(self) -> None:
        program = self.server.program("postgres")
        self.report.finish(Exit.OK)
        sys.stdout.flush()

        # As process 1, this one has inherited the servers of pg_ctl.
        with contextlib.suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
        del os.environ[SET_UP_VARIABLE]
        os.execv(program, [str(program), "-D", str(self.arguments.pgdata)])


def run(arguments: argparse.Namespace, report: Report) -> Exit:
    # Process 1 has no default handlers.  A service manager sends SIGHUP for a reload.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGHUP, lambda *_: None)
    os.chdir("/")
    node = Run(arguments, report)
    account.drop_privileges()
    return node.run()
