"""Puts a server back as it was, after a refused join.

join checks what it can before its first step.  The other checks need a server that runs with the
library, or its new data, so a refusal may come after changes.  Undo records the state before them.
That record is only in memory: after an interruption, the next run goes on from what it finds, and
a refusal then returns to that.
"""

import contextlib
import copy
import shutil
from pathlib import Path
from typing import Callable, Optional

from ..base import files
from ..base.db import Connection
from ..base.errors import Failure, Refused, Unreachable, UsageError
from ..base.report import Report
from ..membership import cluster as clusters
from ..node.server import Server
from . import identifier, staging

# Insufficient resources, and exceeded limits.  Their exit code is not that of a refusal.
OTHER_REFUSALS = ("53", "54")

# The library's note that it was loaded in recovery; see src/api/cluster/restored_server.c.
GUARDED = "pg_quorum/pgsql_tmp_loaded_in_recovery"


def is_refusal(failure: Failure) -> bool:
    """After any other failure, the steps so far stay, and the same command goes on from there."""
    return isinstance(failure, (Refused, UsageError)) or failure.sqlstate.startswith(OTHER_REFUSALS)


def _contents(path: Path) -> Optional[str]:
    return files.read(path) if path.exists() else None


def _process(server: Server) -> list[str]:
    """The postmaster's process ID, directory and start time."""
    return files.read(server.data / "postmaster.pid").splitlines()[:3] if server.is_running() else []


class Undo:
    def __init__(self, server: Server, report: Report) -> None:
        self._server = server

        # join may choose the programs of another version, and drop options of the command line.
        self._old = copy.deepcopy(server)
        self._report = report
        self._actions: list[Callable[[], object]] = []
        self._last_actions: list[Callable[[], object]] = []
        self._files: dict[Path, Optional[str]] = {}
        self._is_recording = False
        self._obstacle = ""
        self.has_moved_data_aside = False

    def begin(self) -> None:
        """Just before the first step, so that what others change during the checks is kept."""
        old = self._old
        if self._report.dry_run or not (old.data / "PG_VERSION").exists():
            return
        self._process = _process(old)
        self._identifier = old.system_identifier()
        self._had_own_directory = (old.data / "pg_quorum").exists()
        paths = [old.auto_conf, old.config_file, old.passfile,
                 *(old.data / name for name in ("pg_hba.conf", "pg_ident.conf", "postmaster.opts", GUARDED))]
        with contextlib.suppress(Failure):  # the configuration may be missing or broken
            paths += [Path(old.setting(name)) for name in ("hba_file", "ident_file")]

        # The mark of an earlier run keeps what this one learns, such as that its data is unusable.
        if staging.read_mark(old.data) is None:
            paths.append(old.data / staging.MARK)
        for path in paths:
            with contextlib.suppress(PermissionError):  # join cannot change such a file either
                self._files[path] = _contents(path)
        self._is_recording = True

    def add(self, action: Callable[[], object]) -> None:
        """Actions run in reverse order, while the server still has the settings that join gave it."""
        self._actions.append(action)

    def add_after_restore(self, action: Callable[[], object]) -> None:
        """For an action that needs the server to run as it did before."""
        self._last_actions.append(action)

    def note_new_database(self, name: str) -> None:
        def drop() -> None:
            # A client may have found the database, and that may be why the join was refused.
            with self._server.connect(name) as local:
                if local.value("SELECT true FROM pg_depend WHERE objid >= 16384"
                               " UNION SELECT true FROM pg_largeobject_metadata"):
                    raise Failure(f'the new database "{name}" is not empty any more')
            with self._server.connect("postgres") as local:
                local.run(f"DROP DATABASE {local.identifier(name)} WITH (FORCE)")

        self.add(drop)

    def note_extension_and_roles(self, node: Connection, peer_role: str) -> None:
        """Before they are created.  Those that exist already are going to stay."""
        query = "SELECT rolname FROM pg_roles WHERE rolname ^@ 'quorum_' OR rolname = %s"
        database, had_extension, roles = node.database, clusters.has_extension(node), node.run(query, peer_role)

        def drop() -> None:
            with self._server.connect(database) as local:
                if not had_extension:
                    local.run("DROP EXTENSION IF EXISTS pg_quorum")
                for role, in set(local.run(query, peer_role)) - set(roles):
                    # DROP OWNED is only to revoke privileges.  A role that owns something stays.
                    if not local.value("SELECT true FROM pg_shdepend JOIN pg_roles AS r ON r.oid = refobjid"
                                       " WHERE rolname = %s AND deptype = 'o'", role):
                        local.run(f"DROP OWNED BY {local.identifier(role)}")
                    local.run(f"DROP ROLE {local.identifier(role)}")

        self.add(drop)

    def mark_irreversible(self, reason: str) -> None:
        """After a step that cannot be undone, the old configuration would no longer fit."""
        self._obstacle = self._obstacle or reason

    def has_lost_server(self, failure: Failure) -> bool:
        """Whether a server that was running has not started with its new settings."""
        return (self._is_recording and bool(self._process) and not isinstance(failure, Unreachable)
                and not self._server.is_running())

    def _changed_files(self) -> dict[Path, Optional[str]]:
        return {path: text for path, text in self._files.items() if _contents(path) != text}

    def run(self) -> None:
        """Its own trouble is only a warning, so that the refusal is still reported."""
        if not self._is_recording:
            return
        if self._obstacle:
            self._report.warn(f"the steps so far cannot be undone, because {self._obstacle}")
        elif (self._actions or self._last_actions or self._changed_files()
              or _process(self._server) != self._process):
            self._report.step("put the server back as it was")
            for action in [*reversed(self._actions), self._restore, *self._last_actions]:
                try:
                    action()
                except (Failure, OSError) as trouble:
                    self._report.warn(f"could not undo a step: {trouble}")

    def _restore(self) -> None:
        server, data = self._server, self._server.data
        if _process(server) not in ([], self._process):
            server.stop()
        if self.has_moved_data_aside:
            staging.move_old_back(data)
        elif server.system_identifier() != self._identifier:
            identifier.replace(data, self._identifier)
        for path, text in self._changed_files().items():
            if text is None:
                path.unlink()
            else:
                files.write(path, text)
        if server.is_running():
            with server.connect("postgres") as local:
                local.run("SELECT pg_reload_conf()")
            return
        if not self._had_own_directory and (data / "pg_quorum").exists():
            shutil.rmtree(data / "pg_quorum")
        if self._process:
            self._old.start()
