"""probe: a health check of this node alone, for a container runtime or a load balancer.

In the image, deploy/image/pg-quorum-monitor gives these answers without a new process and login for each.
"""

import argparse
import fcntl
import os
import socket
import struct
from typing import Optional

from ..base.db import Connection
from ..base.errors import Exit, Failure
from ..base.report import Report
from ..membership.discovery import ENCRYPTION_REQUESTS, UNFINISHED
from ..node import server as servers
from ..node.server import Server

QUESTIONS = ("alive", "ready", "writer")
TIMEOUT_SECONDS = 10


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


def _hangs(server: Server) -> bool:
    """The postmaster starts a process that answers a request for TLS.  That takes no login, and no free slot."""
    host, port = server.endpoint()
    try:
        with (socket.socket(socket.AF_UNIX) if host.startswith(("/", "@"))
              else socket.create_connection((host, int(port)), TIMEOUT_SECONDS)) as link:
            if link.family == socket.AF_UNIX:
                link.settimeout(TIMEOUT_SECONDS)
                link.connect(("\0" + host[1:] if host.startswith("@") else host) + f"/.s.PGSQL.{port}")
            link.sendall(struct.pack("!II", 8, ENCRYPTION_REQUESTS[0]))
            link.recv(1)
    except OSError as error:
        return isinstance(error, (socket.timeout, BlockingIOError))  # the latter if its queue is full
    return False


def liveness_problem(server: Server) -> Optional[str]:
    """A restart cures neither the lack of a quorum, nor a long recovery, nor a full server."""
    state = server.state()
    if state not in (None, "ready") or server.data.exists() and _is_being_set_up(server):
        return None
    return f"the server has not answered for {TIMEOUT_SECONDS} s" if _hangs(server) else None


def problem_in_session(server: Server, local: Connection, question: str) -> Optional[str]:
    if local.value("SELECT current_setting(%s, true)", UNFINISHED) or not server.node_name:
        return "its set-up is not finished"
    if question == "writer":
        return None if local.value("SELECT quorum.is_writer()") else "it accepts no writes"
    return None if local.value("SELECT quorum.is_ready()") else "it has no quorum, or is behind"


def _obstacle(server: Server, question: str) -> Optional[str]:
    if question == "alive":
        return liveness_problem(server)
    if (state := server.state()) != "ready":
        return f"the server is {state or 'not running'}"
    with server.connect(server.setting("quorum.database") or "postgres") as local:
        return problem_in_session(server, local, question)


def answer(question: str, obstacle: Optional[str]) -> str:
    return question if obstacle is None else f"not {question}: {obstacle}"


def probe(arguments: argparse.Namespace, report: Report) -> Exit:
    """Every "no" has exit code 1, the only one that Docker defines."""
    question = arguments.question
    server = servers.find(argparse.Namespace(**{**vars(arguments), "dry_run": True}), may_be_new=True)
    try:
        obstacle = _obstacle(server, question)
    except Failure as failure:
        obstacle = str(failure)
    report.result.update({question: obstacle is None, "reason": obstacle})
    report.say(answer(question, obstacle))
    return Exit.OK if obstacle is None else Exit.FAILED
