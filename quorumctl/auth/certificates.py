"""The files that a joining server needs for the cluster's links with TLS."""

import os
from typing import Mapping

from . import cluster as clusters
from . import init, preflight, settings, tls
from .db import Connection, Conninfo, Row
from .errors import Failure, Refused
from .server import Server

FILES = ("ssl_cert_file", "ssl_key_file")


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
        if trusted and host and not tls.serves_name(donor, trusted, host):
            raise Refused(f'a clone inherits the certificate of {donor.label}, which does not match host name "{host}"')
        return
    for name, path in zip(FILES, (certificate, key)):
        if not os.access(path, os.R_OK, effective_ids=True):
            raise preflight.unreadable(path, name)
    tls.check_files(certificate, key, trusted, host)


def settings_for(server: Server, donor: Connection, link: Conninfo, overrides: Mapping[str, str],
                 gets_clone: bool, may_replace: bool) -> settings.Settings:
    """What the server must change so that the other nodes accept it by that connection string.

    It keeps its own certificate if that will do.  Otherwise this machine may have one under the paths
    that the donor uses.
    """
    if not init.needs_tls(link) or not preflight.is_on(overrides.get("ssl", "on")):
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
