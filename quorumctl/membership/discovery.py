"""How "run" learns what its peers are, and how a node without data tells them that it has none.

Silence proves nothing: the first node may have lost its volume while the others restart.  So a node
without data listens on its server's port, and turns each client away with an error that says so.
The error names the node and its list of peers.  It is therefore not mistaken for the answer of
another node, to which a stale address leads, or for that of a node that expects another founder.
"""

import contextlib
import socket
import socketserver
import struct
import threading
import time
from dataclasses import dataclass, field
from typing import Callable, Iterator

from ..auth import access
from ..base.address import Address
from ..base.db import Connection, Conninfo
from ..base.errors import Failure, Unreachable
from ..node import declared, settings
from . import other_clusters
from . import cluster as clusters

TIMEOUT_SECONDS = 3
MAX_PACKET_BYTES = 10000

# In place of the protocol version, these ask for TLS and for GSSAPI encryption.
PROTOCOL_3, ENCRYPTION_REQUESTS = 3 << 16, (80877103, 80877104)
NOTICE = "pg_quorum node {} has no data yet; its peers are {}"
BACKUP_NOTICE = "{} has a restored backup, and waits for its peers"

# Says which part of the set-up a node has yet to finish; see run.py.
UNFINISHED = "quorumctl.unfinished"
CREATING, RESTORING = "create", "restore"

# The data is new, and may be created again.  Its superuser then gets the cluster's password (ddl_roles.c).
CLONING = "clone"


@dataclass
class Answer:
    peer: Address
    text: str  # what to tell the operator while this node waits
    is_empty: bool = False
    via: Conninfo = field(default_factory=dict)  # empty unless it has a quorum, and can be cloned
    lineage: tuple[int, ...] = ()
    members: list[str] = field(default_factory=list)
    declared_settings: list[str] = field(default_factory=list)
    major_version: int = 0


def lineage_of(node: Connection) -> tuple[int, ...]:
    """The cluster's ID, and a number that quorum.force_new_cluster() changes."""
    return node.run("SELECT cluster_id, branch FROM quorum.log_lineage(0)")[0]


def _notice(node: Address, peers: list[Address], has_backup: bool = False) -> str:
    return BACKUP_NOTICE.format(node) if has_backup else NOTICE.format(node, ",".join(map(str, peers)))


# ---- answering ----

class _Refusal(socketserver.StreamRequestHandler):
    timeout = TIMEOUT_SECONDS
    server: "_Listener"

    def handle(self) -> None:
        with contextlib.suppress(OSError, struct.error):
            length, code = struct.unpack("!II", self.rfile.read(8))
            while code in ENCRYPTION_REQUESTS:
                self.wfile.write(b"N")
                length, code = struct.unpack("!II", self.rfile.read(8))

            # With unread input, closing would reset the connection before the error arrives.
            self.rfile.read(min(max(length - 8, 0), MAX_PACKET_BYTES))
            if not self.server.is_true():
                return
            fields = f"SFATAL\0VFATAL\0C57P03\0M{self.server.notice}\0\0".encode()
            self.wfile.write(b"E" + struct.pack("!I", len(fields) + 4) + fields)


class _Listener(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True

    def __init__(self, port: int, notice: str, is_true: Callable[[], bool]) -> None:
        self.notice, self.is_true = notice, is_true
        if socket.has_dualstack_ipv6():
            self.address_family = socket.AF_INET6
        super().__init__(("", port), _Refusal)

    def server_bind(self) -> None:
        if self.address_family == socket.AF_INET6:
            self.socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, False)
        super().server_bind()


@contextlib.contextmanager
def answering(node: Address, peers: list[Address], has_backup: bool = False,
              is_true: Callable[[], bool] = lambda: True) -> Iterator[None]:
    """That this node has no data, or else only a backup, which no peer takes for the former.

    Before each answer, is_true() looks at the data directory again.
    """
    try:
        listener = _Listener(node.port or 0, _notice(node, peers, has_backup), is_true)
    except OSError as error:
        raise Failure(f"could not listen on port {node.port}: {error.strerror}",
                      "Stop the server that uses it, or name another port in --host.") from None
    with listener:
        threading.Thread(target=listener.serve_forever, args=(0.1,), daemon=True).start()
        try:
            yield
        finally:
            listener.shutdown()


# ---- asking ----

def _greeting(peer: Address) -> str:
    """The message of the error with which the peer answers a login, if any."""
    parameters = f"user\0{access.PEER_ROLE}\0\0".encode()
    with socket.create_connection((peer.host, peer.port or 0), TIMEOUT_SECONDS) as link:
        link.sendall(struct.pack("!II", len(parameters) + 8, PROTOCOL_3) + parameters)
        with link.makefile("rb") as stream:
            if stream.read(1) != b"E":
                return ""
            fields = stream.read(MAX_PACKET_BYTES)[4:].decode(errors="replace").split("\0")
    return next((each[1:] for each in fields if each.startswith("M")), "")


def _describe(peer: Address, node: Connection, via: Conninfo) -> Answer:
    if (not clusters.has_extension(node) or not clusters.library_is_loaded(node)
            or node.value("SELECT current_setting(%s, true)", UNFINISHED) in (CREATING, RESTORING)):
        return Answer(peer, "is being set up")
    if not node.value("SELECT quorum.is_ready()") or clusters.status_of(node)["role"] == "witness":
        return Answer(peer, "has data, but has no quorum, is behind, or is a witness")
    return Answer(peer, "is a member", via=via, lineage=lineage_of(node), major_version=node.major_version,
                  members=[name for name, in node.run("SELECT node_name FROM quorum.nodes")],
                  declared_settings=settings.split(
                      node.value("SELECT current_setting(%s, true)", declared.NAMES) or ""))


def _ask(peer: Address, peers: list[Address], options: Conninfo, password: str) -> Answer:
    failures = []

    # After rotate-password, the nodes may use their second role.
    for role in (access.PEER_ROLE, access.other_role(access.PEER_ROLE)):
        via = {**options, "host": peer.host, "port": str(peer.port), "user": role}
        try:
            with Connection({**via, "hostaddr": "", "password": password,
                             "connect_timeout": str(TIMEOUT_SECONDS),
                             "application_name": other_clusters.PROBE_NAME}, "the peer") as node:
                return _describe(peer, node, via)
        except Unreachable as failure:
            failures.append(" ".join(str(failure).partition(": ")[2].split()))
        except Failure as failure:
            return Answer(peer, f"has data, but {failure}")
        try:
            greeting = _greeting(peer)
        except (OSError, UnicodeError) as error:
            return Answer(peer, f"does not answer: {error}")
        if greeting == _notice(peer, peers):
            return Answer(peer, "has no data", is_empty=True)
        if greeting == _notice(peer, peers, has_backup=True):
            return Answer(peer, "has a restored backup")
        if greeting.startswith(NOTICE.partition("{")[0]):
            return Answer(peer, f"is another node, or has other --peers: {greeting}")
    return Answer(peer, f"admits no login: {failures[0]}")


def ask(node: Address, peers: list[Address], options: Conninfo, password: str,
        seconds: float) -> list[Answer]:
    """All other peers at once, since a name server or a host may not answer for a long time."""
    answers = {peer: Answer(peer, "does not answer") for peer in peers if peer != node}

    def work(peer: Address) -> None:
        answers[peer] = _ask(peer, peers, options, password)

    threads = [threading.Thread(target=work, args=(peer,), daemon=True) for peer in answers]
    deadline = time.monotonic() + seconds
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(deadline - time.monotonic(), 0))
    return list(answers.values())


def has_no_data(peer: Address) -> bool:
    """Whether what listens there is a "run" that waits for data, and so no server."""
    try:
        return _greeting(peer).startswith(NOTICE.partition("{")[0])
    except (OSError, UnicodeError):
        return False


def leads_here(node: Address, peers: list[Address], has_backup: bool) -> bool:
    """While this node is answering().  A new container's name may not be in the DNS yet."""
    try:
        return _greeting(node) == _notice(node, peers, has_backup)
    except (OSError, UnicodeError):
        return False
