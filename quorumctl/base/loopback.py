"""A node whose name means a loopback address on its own machine, as in Debian's /etc/hosts."""

import contextlib
import ipaddress
import socket
from typing import Iterable

from .address import Address
from .errors import Refused


def _addresses(node: Address) -> list[str]:
    """Empty for a name that does not resolve yet."""
    try:
        return [network.partition("/")[0] for network in node.networks()]
    except Refused:
        return []


def _is_loopback(node: Address) -> bool:
    addresses = _addresses(node)
    return bool(addresses) and all(ipaddress.ip_address(each).is_loopback for each in addresses)


def is_hidden(node: Address) -> bool:
    """Whether other machines may know this name by an address that this one does not."""
    return _is_loopback(node) and node.host not in ("localhost", *_addresses(node))


def _source_for(peer: str) -> str:
    """Asks the routing table.  Connecting a datagram socket sends nothing."""
    with socket.socket(socket.AF_INET6 if ":" in peer else socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.connect((peer, 5432))
        return str(probe.getsockname()[0])


def aliases(node: Address, peers: Iterable[Address]) -> list[Address]:
    """The further addresses at which the node must listen, and from which it logs in."""
    if not _is_loopback(node):
        return []
    remote = [peer for peer in peers if _addresses(peer) and not _is_loopback(peer)]
    if not is_hidden(node):
        if hosts := [peer.host for peer in remote if not peer.is_network]:
            raise Refused(f"{hosts[0]} cannot reach this node at the loopback address {node.host}",
                          "Give --host an address or a name that the other machines can reach.")
        return []
    sources = set()
    for address in (address for peer in remote for address in _addresses(peer)):
        with contextlib.suppress(OSError):
            sources.add(_source_for(address))
    if remote and not sources:
        raise Refused(f'"{node.host}" is a loopback address on this machine, and there is no route '
                      f"to {remote[0].host} that would tell its real address",
                      "Correct /etc/hosts or the network, or give --host an address.")

    # A connection to 127.0.1.1 comes from 127.0.0.1.
    return [Address(host, node.port) for host in ["127.0.0.1", *sorted(sources)]]
