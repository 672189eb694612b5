"""Keeps init from creating a cluster beside a running one, and join from taking one apart."""

import contextlib
import secrets
from typing import Iterator, Optional

from ..auth import access
from ..base import db, passwords
from ..base.address import Address
from ..base.db import Connection, Conninfo
from ..base.errors import Failure, Refused, Unreachable
from ..base.report import Report
from ..node.server import Server
from . import cluster as clusters

# A member adds this to the error for a wrong password; see src/api/cluster/member_notice.c.
PROBE_NAME = "quorumctl probe"
MEMBER_NOTICE = "This server is a member of a pg_quorum cluster."


def _connect(server: Server, conninfo: Conninfo, peer: Address) -> Connection:
    return Connection({"passfile": str(server.passfile), **conninfo, "host": peer.host,
                       "hostaddr": "", "port": str(peer.port), "connect_timeout": "3",
                       "application_name": PROBE_NAME}, str(peer))


# ---- init ----

def _is_member(server: Server, conninfo: Conninfo, peer: Address,
               password: Optional[str]) -> Optional[bool]:
    """None if the peer does not say.  A reinstalled machine has often lost the password."""
    password = (password or passwords.in_file(server.passfile, conninfo["user"], conninfo["dbname"], peer)
                or secrets.token_urlsafe(24))
    try:
        with _connect(server, {**conninfo, "password": password}, peer) as node:
            if not clusters.has_extension(node) or not clusters.library_is_loaded(node):
                return False
            status = clusters.status_of(node)
            return status["node_name"] is not None and status["role"] != "removed"
    except Failure as failure:
        return True if MEMBER_NOTICE in str(failure) else None


def refuse_members(server: Server, conninfo: Conninfo, peers: list[Address],
                   password: Optional[str], report: Report) -> None:
    unknown = []
    for peer in peers:
        is_member = None if peer.is_network else _is_member(server, conninfo, peer, password)
        if is_member:
            raise Refused(f"peer {peer} is already a member of a cluster",
                          'To add this machine to that cluster, use "quorumctl join" with '
                          f"--via 'host={peer.host} port={peer.port} ...'.")
        if is_member is None:
            unknown.append(str(peer))
    if unknown:
        report.say("Assuming that these peers, which admit no login yet, are in no cluster: "
                   f"{', '.join(unknown)}")


# ---- join ----

def cluster_id(node: Connection) -> Optional[int]:
    """Names and addresses prove nothing, because a set-up script gives the same ones again.

    None if this role may not ask.
    """
    if not clusters.may_call(node, "quorum.node_identity"):
        return None
    value = node.value("SELECT cluster_id FROM quorum.node_identity()")
    return None if value is None else int(value) % 2**64


def stored_members(server: Server) -> list[Conninfo]:
    """For a node that cannot read its journal: the members that its password file names.

    A line with an outdated password may name a server that has left, which must not get the new one.
    """
    conninfo = db.parse_conninfo(server.identity("conninfo") or "", allow_password=True)
    role = conninfo.get("user", server.superuser)
    return [{**conninfo, "user": each, "host": peer.host, "hostaddr": "", "port": str(peer.port)}
            for each in (role, access.other_role(role)) for peer in access.stored_addresses(server.passfile, each)
            if passwords.in_file(server.passfile, each, conninfo.get("dbname", ""), peer)
            == passwords.of_node(server.passfile, each, conninfo.get("dbname", ""), peer)]


def _own_members(server: Server) -> Iterator[Connection]:
    """This node, and the other members of its cluster that answer.  Refuses if none is known."""
    conninfo = db.parse_conninfo(server.identity("conninfo") or "", allow_password=True)
    own = Address(conninfo.get("host") or conninfo.get("hostaddr") or "",
                  int(conninfo.get("port", 5432)))
    peers = access.stored_addresses(server.passfile, conninfo.get("user", server.superuser))
    members: list[Address] = []
    has_answered = False
    with contextlib.suppress(Failure):
        with server.connect(conninfo.get("dbname") or server.setting("quorum.database")) as local:
            members += map(clusters.address_of, local.rows("SELECT conninfo FROM quorum.nodes"))
            has_answered = True
            yield local
    if not has_answered and all(peer == own for peer in peers):
        raise Refused(f'"{server.data}" belongs to node "{server.node_name}" of another cluster, '
                      "which may have a quorum: the server does not answer, and its password file "
                      "names no other member",
                      "Check --via. Start the server and run this command again. If that cluster no "
                      "longer exists, move the directory's files away.")
    for peer in dict.fromkeys(peers + members):
        password = peer in members and passwords.of_node(server.passfile, conninfo.get("user", ""),
                                                         conninfo.get("dbname", ""), peer)
        login = {**conninfo, "password": password} if password else conninfo
        with contextlib.suppress(Failure), _connect(server, login, peer) as node:
            if cluster_id(node) in (None, server.cluster_id):
                yield node


def refuse_live_voter(server: Server) -> None:
    """For a data directory of another cluster than the one to join."""
    for node in _own_members(server):
        try:
            # During an election, no node has a quorum although a majority is running.
            is_needed = node.value(
                "SELECT true FROM quorum.status AS s, quorum.nodes AS n"
                " WHERE (s.has_quorum OR s.voters_reachable >= s.quorum_size)"
                " AND s.role <> 'removed' AND n.is_voter AND n.node_name = %s", server.node_name)
        except Unreachable:
            continue
        if is_needed:
            raise Refused(f'"{server.data}" belongs to voter "{server.node_name}" of another cluster, '
                          "which has a quorum",
                          'Check --via. "quorumctl status" on a member shows each cluster. If --via '
                          "leads to a reinstalled machine, that machine must join this node's cluster.")
