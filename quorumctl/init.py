"""init: makes a running server the first node of a cluster.  allow: lets more machines connect."""

import argparse
import secrets
import shlex
from pathlib import Path
from typing import Optional

from . import access, address, check, cluster, db, files, settings
from . import server as servers
from .access import Login
from .address import Address
from .db import Connection, Conninfo
from .errors import Exit, Failure, Refused, RestartNeeded, Unreachable, UsageError
from .report import Report
from .server import Server

TLS_OPTIONS = ("ssl", "channel_binding", "gssencmode")


def own_address(text: str) -> Address:
    node = Address.parse(text)
    if node.is_network or node.host in settings.WILDCARDS:
        raise UsageError("--host takes the address at which the other nodes reach this one")
    return node


def needs_tls(conninfo: Conninfo) -> bool:
    return conninfo.get("sslmode") in ("require", "verify-ca", "verify-full")


def _link_conninfo(local: Connection, node: Address, arguments: argparse.Namespace) -> Conninfo:
    tls = db.parse_conninfo(arguments.tls or "")
    if not all(name.startswith(TLS_OPTIONS) for name in tls):
        raise UsageError("--tls takes only libpq's options for encryption, such as sslmode")
    if local.setting("ssl") == "on":
        tls.setdefault("sslmode", "require")
    elif needs_tls(tls):
        raise Refused("this server does not have TLS", "Give it a certificate, and set ssl = on.")
    return {"host": node.host, "port": str(node.port), "dbname": local.database,
            "user": arguments.peer_role, **tls}


def check_login(server: Server, conninfo: Conninfo) -> None:
    """As the other nodes will log in.  A reload takes a moment, so a failure is retried."""
    try:
        cluster.retry(lambda: Connection({"hostaddr": "", "passfile": str(server.passfile), **conninfo},
                                         "this server as the peer role").close(), seconds=3)
    except Unreachable as failure:
        raise Refused(str(failure), "Check --host, the password, the certificate, and whether an "
                      "earlier line of pg_hba.conf matches.") from None


def _refuse_other_node(server: Server, arguments: argparse.Namespace) -> None:
    if server.node_name not in (None, arguments.name):
        raise Refused(f'this server is already node "{server.node_name}" of a cluster')
    database = server.setting("quorum.database")
    if server.node_name is not None and database != arguments.dbname:
        raise Refused(f'this node replicates database "{database}"')


def _wanted_settings(server: Server, local: Connection, node: Address,
                     report: Report) -> settings.Settings:
    if server.node_name is not None:
        return {}
    wanted = settings.for_node(server, local.database, node)
    if local.setting("synchronous_standby_names") or local.value(
            "SELECT true FROM pg_stat_replication UNION SELECT true FROM pg_replication_slots"
            " WHERE slot_type = 'physical'"):
        # A hot standby stops replaying when its primary has more of these than it has.
        for name in settings.MINIMUM:
            if (value := wanted.pop(name)) != server.setting(name):
                report.warn(f"{name} stays at {server.setting(name)} because this server has "
                            f"standbys; raise it to {value} after they have joined")
    return wanted


def _load_library(server: Server, local: Connection, wanted: settings.Settings, may_restart: bool,
                  report: Report) -> Connection:
    pending = settings.need_restart(local, wanted)
    if not pending:
        return local
    if not may_restart and not report.dry_run:
        raise RestartNeeded(f"the server must restart to change {', '.join(pending)}",
                            "Restart it and run this command again, or add --restart.")
    if not report.step("restart the server" if may_restart else "stop here until the server has "
                       "restarted, and then"):
        return local
    local.run("CHECKPOINT")  # the shutdown then has little to write
    local.close()
    server.restart()
    return server.connect_to_change(local.conninfo["dbname"])


def _adopt(local: Connection, writes: str, report: Report) -> None:
    if local.value("SELECT state FROM quorum.capture_status") == "complete":
        return
    if cluster.status_of(local)["writes"] != writes and report.step(f"set writes to {writes}"):
        local.run("SELECT quorum.set_writes(%s)", writes)
    if report.step(f"replicate database {local.database}"):
        with local.another() as watcher:
            local.run_watched(lambda: cluster.show_progress(watcher, report),
                              "CALL quorum.adopt_database()")
        for warning in local.take_warnings():
            report.warn(warning)


def _password(server: Server, local: Connection, node: Address, given: Optional[str],
              role: str) -> Optional[str]:
    password = given or access.stored_password(server.passfile, role, local.database, node)
    if password is None and not access.role_exists(local, role):
        return secrets.token_urlsafe(24)
    return password


def init(arguments: argparse.Namespace, report: Report) -> Exit:
    node = own_address(arguments.host)
    peers = address.parse_list(arguments.peers)
    given = _password_from_file(arguments.password_file, report)
    server = servers.find(arguments)
    server.lock()
    _refuse_other_node(server, arguments)
    if not server.is_running() and arguments.restart and report.step("start the server"):
        server.start()
    local = server.connect_to_change(arguments.dbname)
    if check.show(check.server_findings(local), report):
        raise Refused("this server cannot become a node")

    port = int(local.setting("port"))
    node = node.with_default_port(port)
    nodes = [node, *(peer.with_default_port(node.port or port) for peer in peers)]
    conninfo = _link_conninfo(local, node, arguments)
    if server.node_name is not None:
        conninfo = cluster.conninfo_of(cluster.Cluster(local, {}).member(arguments.name))
    login = Login(conninfo["user"], local.database,
                  _password(server, local, node, given, conninfo["user"]), needs_tls(conninfo))
    wanted = _wanted_settings(server, local, node, report)
    settings.write(server, wanted, report)
    access.store_password(server, login, nodes, report)
    access.allow_logins(server, login, nodes, report)
    if not report.dry_run:
        access.reload(local)
    local = _load_library(server, local, wanted, arguments.restart, report)

    if not check.has_extension(local) and report.step("create extension pg_quorum"):
        local.run("CREATE EXTENSION pg_quorum")
    if report.dry_run and server.node_name is None:
        report.step(f"set up role {login.role}")
        report.step(f"create a cluster with node {arguments.name}")
        if not arguments.no_adopt:
            report.step(f"replicate database {local.database}")
        return Exit.OK
    access.create_role(local, login, report)
    access.expect_peers(local, login.role, nodes, report)
    if server.node_name is None:
        if not arguments.no_adopt and check.show(check.database_findings(local), report):
            raise Refused("this database cannot be replicated",
                          "Correct the errors above, and run this command again.")
        check_login(server, conninfo)
        report.step(f"create a cluster with node {arguments.name}")
        local.run("SELECT quorum.create_cluster(%s, %s, %s)", arguments.name,
                  db.format_conninfo(conninfo), arguments.writes)
    cluster.retry(lambda: _check_quorum(local))
    if not arguments.no_adopt:
        _adopt(local, arguments.writes, report)

    via = db.format_conninfo({name: value for name, value in conninfo.items()
                              if (name, value) != ("user", access.PEER_ROLE)})
    report.result["via"] = via
    report.say(f"{arguments.name} is ready. Other machines join with --via {shlex.quote(via)}")
    if given is None and login.password is not None:
        report.say(f'The password of {login.role} is in "{server.passfile}".')
    return Exit.OK


def _check_quorum(local: Connection) -> None:
    status = cluster.status_of(local)
    if not status["has_quorum"] or not local.value("SELECT quorum.is_ready()"):
        raise Failure("this node has no quorum", status["last_error"] or "")


def _password_from_file(path: Optional[Path], report: Report) -> Optional[str]:
    """This runs with the caller's privileges, before the server's account is assumed."""
    if path is None:
        return None
    if path.exists():
        return access.read_password_file(path)
    password = secrets.token_urlsafe(24)
    if report.step(f'write a new password to "{path}"'):
        files.write(path, password + "\n", mode=0o600)
    return password


def allow(arguments: argparse.Namespace, report: Report) -> Exit:
    peers = [peer for text in arguments.hosts for peer in address.parse_list(text)]
    server = servers.find(arguments)
    server.lock()
    local = server.connect(server.setting("quorum.database") or "postgres")
    own = cluster.Cluster(local, {})
    member = own.member(own.entry_name)
    node, conninfo = cluster.address_of(member), cluster.conninfo_of(member)
    login = Login(conninfo["user"], local.database,
                  access.stored_password(server.passfile, conninfo["user"], local.database, node),
                  needs_tls(conninfo))
    peers = [peer.with_default_port(node.port or 5432) for peer in peers]
    access.store_password(server, login, peers, report)
    access.allow_logins(server, login, peers, report)
    if not report.dry_run:
        access.reload(local)
    if local.value("SELECT quorum.is_writer()"):
        access.expect_peers(local, login.role, peers, report)
    return Exit.OK
