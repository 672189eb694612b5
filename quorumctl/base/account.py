"""The operating system account that runs the server, and running programs as that account."""

import contextlib
import os
import pwd
import subprocess
from pathlib import Path
from typing import Any, Iterator, Mapping, Optional, Sequence

from .errors import Failure, Refused


class Account:
    def __init__(self, uid: int) -> None:
        if uid == 0:
            raise Refused("the data directory belongs to root",
                          "Give it to the account that is to run the server.")
        if os.getuid() not in (0, uid):
            raise Refused("the data directory belongs to another account",
                          "Run quorumctl as that account or as root.")
        try:
            entry = pwd.getpwuid(uid)
            self.gid, self.name, self.home = entry.pw_gid, entry.pw_name, entry.pw_dir
        except KeyError:  # a container may run under any uid
            self.gid, self.name, self.home = os.getgid() or uid, "postgres", os.environ.get("HOME", "/")
        self.uid = uid

    def assume(self, home: Path) -> None:
        """From now on, files and peer authentication see this account.

        The real user stays root, because only root may restart a server that systemd manages.
        """
        if os.geteuid() == 0:
            os.initgroups(self.name, self.gid)
            os.setegid(self.gid)
            os.seteuid(self.uid)
            # libpq looks for certificates below HOME, and gives up on TLS if it may not look there.
            os.environ["HOME"] = str(home)

    def environment(self) -> dict[str, str]:
        """Without libpq's variables: a server would use PGPASSWORD for all its connections."""
        kept = {name: value for name, value in os.environ.items()
                if not name.startswith("PG") or name.startswith(("PG_", "PGBACKREST_"))
                or name == "PGPASSFILE"}
        if os.getuid() == 0:
            kept.pop("PGPASSFILE", None)
            kept.update(HOME=self.home, USER=self.name, LOGNAME=self.name)
        return kept


def drop_privileges() -> None:
    """Makes assume() final, for a process that becomes the server."""
    uid, gid = os.geteuid(), os.getegid()
    if os.getuid() != uid:
        os.seteuid(0)
        os.setresgid(gid, gid, gid)
        os.setresuid(uid, uid, uid)
        os.environ.pop("PGPASSFILE", None)  # as environment() does


@contextlib.contextmanager
def privileges_of_caller() -> Iterator[None]:
    """Suspends assume(), for a file that belongs to whoever runs this program."""
    uid, gid = os.geteuid(), os.getegid()
    os.seteuid(os.getuid())
    os.setegid(os.getgid())
    try:
        yield
    finally:
        os.setegid(gid)
        os.seteuid(uid)


def _identity(as_caller: bool) -> dict[str, Any]:
    """Makes the real and the effective user of a child the same."""
    if os.getuid() == os.geteuid():
        return {}
    if as_caller:
        return {"user": os.getuid(), "group": os.getgid()}
    return {"user": os.geteuid(), "group": os.getegid()}


def run(command: Sequence[object], environment: Optional[Mapping[str, str]] = None,
        as_caller: bool = False) -> str:
    """Returns the program's output.  Ctrl-C does not end it, so no restart is left half done."""
    process = subprocess.Popen([str(word) for word in command], env=environment, cwd="/",
                               stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                               stderr=subprocess.PIPE, text=True, errors="replace",
                               start_new_session=True, **_identity(as_caller))
    output, errors = process.communicate()
    if process.returncode != 0:
        raise Failure(f"{os.path.basename(str(command[0]))} failed: {(errors or output).strip()}")
    return str(output)


@contextlib.contextmanager
def supervised(command: Sequence[object], environment: Mapping[str, str],
               lock: int) -> Iterator["subprocess.Popen[str]"]:
    """Starts a program that must not outlive this one.  Its processes share the lock.

    pg_basebackup's WAL streamer survives its parent.  So the program gets a process group, whose
    leader kills the group when a pipe from this process closes, even if that is due to SIGKILL.
    """
    with subprocess.Popen(["/bin/sh", "-c", "read -r line; kill -KILL 0"], stdin=subprocess.PIPE,
                          cwd="/", preexec_fn=os.setpgrp, **_identity(False)) as guard:
        yield subprocess.Popen([str(word) for word in command], env=environment, cwd="/",
                               stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, text=True, errors="replace",
                               pass_fds=[lock], preexec_fn=lambda: os.setpgid(0, guard.pid),
                               **_identity(False))
