"""probe: a health check of this node alone, for a container runtime or a load balancer."""

import argparse
import fcntl
import os
from typing import Optional

from . import server as servers
from .errors import Exit, Failure, Unreachable
from .report import Report
from .roll_call import UNFINISHED
from .server import Server

QUESTIONS = ("alive", "ready", "writer")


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


def probe(arguments: argparse.Namespace, report: Report) -> Exit:
    """Every "no" has exit code 1, the only one that Docker defines."""
    question = arguments.question
    server = servers.find(argparse.Namespace(**{**vars(arguments), "dry_run": True}), may_be_new=True)
    try:
        obstacle = _obstacle(server, question)
    except Failure as failure:
        obstacle = str(failure)
    report.result.update({question: obstacle is None, "reason": obstacle})
    report.say(question if obstacle is None else f"not {question}: {obstacle}")
    return Exit.OK if obstacle is None else Exit.FAILED
