"""probe: a health check of this node alone, for a container runtime or a load balancer.

A container has no timer, so there "probe ready" also starts heal when the node needs it.
"""

import argparse
import contextlib
import fcntl
import os
import time
from typing import Optional

from . import heal
from . import server as servers
from .errors import Exit, Failure, Unreachable
from .report import Report
from .roll_call import UNFINISHED
from .server import Server

QUESTIONS = ("alive", "ready", "writer")
SECONDS_AFTER_REFUSAL = 60


def _is_being_set_up(server: Server) -> bool:
    """Whether another quorumctl has the lock of the data directory."""
    descriptor = os.open(server.data, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        return False
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)


def _obstacle(server: Server, question: str) -> Optional[str]:
    state = server.state()
    if question == "alive":
        # A restart cures neither the lack of a quorum, nor a long recovery, nor a full server.
        if state not in (None, "ready") or server.data.exists() and _is_being_set_up(server):
            return None
        try:
            server.connect("postgres").close()
        except Unreachable as failure:
            if state is None or "timeout expired" in str(failure):
                raise
        return None
    if state != "ready":
        return f"the server is {state or 'not running'}"
    with server.connect(server.setting("quorum.database") or "postgres") as local:
        if local.value("SELECT current_setting(%s, true)", UNFINISHED) or not server.node_name:
            return "its set-up is not finished"
        if question == "writer":
            return None if local.value("SELECT quorum.is_writer()") else "it accepts no writes"
        return None if local.value("SELECT quorum.is_ready()") else "it has no quorum, or is behind"


def _needs_heal(server: Server, is_ready: bool) -> bool:
    """For a node that is well, this costs no connection."""
    with contextlib.suppress(FileNotFoundError):
        if 0 <= time.time() - (server.data / heal.REFUSAL).stat().st_mtime < SECONDS_AFTER_REFUSAL:
            return False
    return (((server.data / heal.PLAN).exists() or not is_ready and heal.asks_for_clone(server))
            and not _is_being_set_up(server))


def _start_heal(arguments: argparse.Namespace) -> None:
    """In the background, beyond the health check's time limit.  The server shows a refusal in quorum.status."""
    if os.fork() != 0:
        return
    try:
        os.setsid()
        null = os.open(os.devnull, os.O_RDWR)
        for descriptor in range(3):
            os.dup2(null, descriptor)
        heal.heal(argparse.Namespace(**vars(arguments), after=None), Report(False, False))
    finally:
        # The postmaster inherits this process, and would take another exit code for the crash of a backend.
        os._exit(0)


def probe(arguments: argparse.Namespace, report: Report) -> Exit:
    """Every "no" has exit code 1, the only one that Docker defines."""
    question = arguments.question
    server = servers.find(argparse.Namespace(**{**vars(arguments), "dry_run": True}), may_be_new=True)
    try:
        obstacle = _obstacle(server, question)
    except Failure as failure:
        obstacle = str(failure)
    if question == "ready" and not report.dry_run:
        with contextlib.suppress(Failure, OSError):  # the answer does not depend on this
            if server.is_process_1() and _needs_heal(server, obstacle is None):
                _start_heal(arguments)
    report.result.update({question: obstacle is None, "reason": obstacle})
    report.say(question if obstacle is None else f"not {question}: {obstacle}")
    return Exit.OK if obstacle is None else Exit.FAILED
