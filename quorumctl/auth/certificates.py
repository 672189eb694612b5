"""Checks certificates and keys, and chooses those that a joining server needs for links with TLS."""

import contextlib
import ipaddress
import os
import re
import socket
import ssl
import struct
from pathlib import Path
from typing import Any, Mapping, Optional

from ..base import files
from ..base.address import Address
from ..base.db import Connection, Conninfo, Row
from ..base.errors import Failure, Refused
from ..data import preflight
from ..membership import cluster as clusters
from ..node import settings
from ..node.server import Server
from . import access

FILES = ("ssl_cert_file", "ssl_key_file")
SSL_REQUEST = struct.pack("!II", 8, 80877103)


def _client(authority: Optional[str]) -> ssl.SSLContext:
    """Python's rules for the host name are not libpq's; see _names_host()."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    if authority:
        context.load_verify_locations(authority)
    else:
        context.verify_mode = ssl.CERT_NONE
    return context


def _names_host(certificate: dict[str, Any], host: str) -> bool:
    """As libpq judges: the common name counts unless an alternative name is of the host's kind."""
    try:
        kind, address = "IP Address", ipaddress.ip_address(host)
    except ValueError:
        kind, address = "DNS", None
    alternatives = certificate.get("subjectAltName", ())
    names = [name for each, name in alternatives if each == "DNS"]
    if all(each != kind for each, _ in alternatives):
        names += [name for part in certificate["subject"] for each, name in part if each == "commonName"]
    host = host.lower()
    return any(name.lower() in (host, "*." + host.partition(".")[2]) for name in names) or any(
        each == "IP Address" and ipaddress.ip_address(name.strip()) == address
        for each, name in alternatives)


def check_files(certificate: Path, key: Path, authority: Optional[str], host: Optional[str]) -> bytes:
    """Returns the certificate.  A server that has ignored a bad one at a reload would not restart."""
    try:
        for path in (certificate, key, Path(authority or key)):
            path.open("rb").close()
        owner, mode = key.stat().st_uid, key.stat().st_mode
        if owner not in (0, os.geteuid()) or mode & (0o037 if owner == 0 else 0o077):
            raise Refused(f'PostgreSQL would reject the owner or the mode of "{key}"',
                          "Give it to the server's account with mode 0600, or to root with 0640.")
        first = re.search("-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----",
                          files.read(certificate), re.S)
        if not first:
            raise Refused(f'"{certificate}" has no certificate in PEM format')
        if "ENCRYPTED" not in files.read(key):  # only the server knows a passphrase
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate, key)
            there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
            ends = [_client(authority).wrap_bio(back, there),
                    context.wrap_bio(there, back, server_side=True)]
            for end in ends * 3:
                with contextlib.suppress(ssl.SSLWantReadError):
                    end.do_handshake()

            # A certificate that has replaced the old one's file could not be taken back.
            if host and (verified := ends[0].getpeercert()) and not _names_host(verified, host):
                raise Refused(f'"{certificate}" does not match host name "{host}"',
                              "With sslmode=verify-full, the certificate must name this node's host.")
        return ssl.PEM_cert_to_DER_cert(first[0])
    except (OSError, ValueError) as error:
        raise Refused(f'cannot use the certificate "{certificate}": {error}',
                      "The server's account must be able to read the files, the key must belong to "
                      "the certificate, and the CA must have issued it.") from None


def served_certificate(node: Address, authority: Optional[str] = None) -> Any:
    """Decoded if there is a CA to verify it by, and otherwise in binary form."""
    try:
        with socket.create_connection((node.host, node.port or 5432), timeout=10) as plain:
            plain.sendall(SSL_REQUEST)
            if plain.recv(1) != b"S":
                return None
            with _client(authority).wrap_socket(plain) as encrypted:
                return encrypted.getpeercert(binary_form=not authority)
    except OSError:
        return None


def serves_name(node: Connection, authority: str, host: str) -> bool:
    """Whether that node's certificate is also valid for this host.  True if that cannot be found out."""
    certificate = served_certificate(Address(node.conninfo["host"], int(node.conninfo["port"])), authority)
    return not certificate or _names_host(certificate, host)


def _verifies(conninfo: Conninfo) -> bool:
    return conninfo.get("sslmode") in ("verify-ca", "verify-full")


def check_authority(member: Row) -> None:
    conninfo = clusters.conninfo_of(member)
    path = conninfo.get("sslrootcert", "")
    if _verifies(conninfo) and os.path.isabs(path) and not os.access(path, os.R_OK, effective_ids=True):
        raise Refused(f'the server cannot read "{path}", the CA by which the nodes verify node '
                      f'"{member["node_name"]}"', "Copy that file from a member, to the same path.")


def _check(server: Server, donor: Connection, link: Conninfo, names: Mapping[str, str], gets_clone: bool) -> None:
    authority = link.get("sslrootcert", "system")
    trusted = str(server.data / authority) if _verifies(link) and authority != "system" else None
    host = link["host"] if link["sslmode"] == "verify-full" else None
    certificate, key = (server.data / names[name] for name in FILES)
    if gets_clone and not os.path.isabs(names["ssl_cert_file"]) and not certificate.exists():
        if trusted and host and not serves_name(donor, trusted, host):
            raise Refused(f'a clone inherits the certificate of {donor.label}, which does not match host name "{host}"')
        return
    for name, path in zip(FILES, (certificate, key)):
        if not os.access(path, os.R_OK, effective_ids=True):
            raise preflight.unreadable(path, name)
    check_files(certificate, key, trusted, host)


def settings_for(server: Server, donor: Connection, link: Conninfo, overrides: Mapping[str, str],
                 gets_clone: bool, may_replace: bool) -> settings.Settings:
    """What the server must change so that the other nodes accept it by that connection string.

    It keeps its own certificate if that will do.  Otherwise this machine may have one under the paths
    that the donor uses.
    """
    if not access.needs_tls(link) or not preflight.is_on(overrides.get("ssl", "on")):
        return {}  # preflight.check_tls() refuses the latter
    is_configured, is_named = server.config_file.exists(), bool(overrides.keys() & set(FILES))
    theirs = {name: donor.setting(name) for name in FILES}
    try:
        own = {name: overrides.get(name) or (server.setting(name) if is_configured else theirs[name]) for name in FILES}
        is_on = "ssl" in overrides or is_configured and preflight.is_on(server.setting("ssl"))
    except Failure:
        return {}  # preflight.check_own_configuration() says what is broken
    if is_configured and not _verifies(link) or not (is_on or may_replace):
        return {}
    refusals = []
    for names in [own, theirs] if may_replace and not is_named and own != theirs else [own]:
        try:
            _check(server, donor, link, names, gets_clone and names == theirs)
            return {} if is_configured and is_on and names is own else {"ssl": "on", **names}
        except Refused as refusal:
            refusals.append(refusal)
    raise Refused("\n".join(["the other nodes would not accept this server's certificate", *map(str, refusals)]),
                  "It needs a certificate for its host from the cluster's CA, with a key of mode 0600. Put them "
                  "under the donor's paths, or name them with --set ssl_cert_file=FILE --set ssl_key_file=FILE.")
