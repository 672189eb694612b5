"""Addresses of nodes, as users write them: HOST[:PORT], or a network in CIDR notation."""

import ipaddress
import re
import socket
from dataclasses import dataclass
from typing import Iterable, Optional

from .errors import Refused, UsageError

# Strict, because addresses are written to pg_hba.conf, the password file and settings.
HOST_AND_PORT = re.compile(r"(?:\[([0-9A-Fa-f:.]+)\]|(\w[\w.-]*))(?::([0-9]{1,5}))?", re.ASCII)


@dataclass(frozen=True)
class Address:
    host: str
    port: Optional[int] = None

    @staticmethod
    def parse(text: str) -> "Address":
        try:
            if "/" in text and "%" not in text:
                return Address(str(ipaddress.ip_network(text)))
            if "%" not in text:
                return Address(str(ipaddress.ip_address(text)))
        except ValueError:
            pass
        match = HOST_AND_PORT.fullmatch(text)
        if not match or not 0 < int(match[3] or 1) < 65536:
            raise UsageError(f'"{text}" is not a valid address',
                             "Write HOST, HOST:PORT, [IPv6]:PORT or a network such as 10.0.0.0/24.")
        return Address(match[1] or match[2], int(match[3]) if match[3] else None)

    def __str__(self) -> str:
        if self.port is None:
            return self.host
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def is_network(self) -> bool:
        return "/" in self.host

    def with_default_port(self, port: int) -> "Address":
        return self if self.is_network else Address(self.host, self.port or port)

    def networks(self) -> list[str]:
        """For pg_hba.conf, where a host name would need reverse DNS at every connection."""
        if self.is_network:
            return [self.host]
        try:
            found = socket.getaddrinfo(self.host, None, type=socket.SOCK_STREAM)
        except (socket.gaierror, UnicodeError) as error:
            raise Refused(f'could not resolve host name "{self.host}": {error}') from error
        return sorted({str(ipaddress.ip_network(entry[4][0])) for entry in found})


def networks_of(nodes: Iterable[Address]) -> list[str]:
    """Beside a network, a name needs no rule if its address is in it, or if it has none yet."""
    nodes = list(nodes)
    given = [ipaddress.ip_network(node.host) for node in nodes if node.is_network]
    found = []
    for node in nodes:
        try:
            found += [network for network in node.networks() if node.is_network or not any(
                ipaddress.ip_network(network)[0] in other for other in given)]
        except Refused:
            if not given:
                raise
    return list(dict.fromkeys(found))


def parse_list(text: str) -> list[Address]:
    return [Address.parse(item.strip()) for item in text.split(",") if item.strip()]
