"""init: makes a running server the first node of a cluster.  allow: lets more machines connect."""

import argparse
import functools
import secrets
import shlex
from pathlib import Path
from typing import Optional

from ..auth import access
from ..auth.access import Login
from ..base import account, address, db, files, loopback, passwords
from ..base.address import Address
from ..base.db import Connection, Conninfo
from ..base.errors import Exit, Failure, Refused, RestartNeeded, UsageError
from ..base.report import Report
from ..data import preflight
from ..membership import cluster, other_clusters
from ..node import heal_timer, independent, other_databases, settings, suitability
from ..node import server as servers
from ..node.server import Server


def _link_conninfo(local: Connection, node: Address, arguments: argparse.Namespace) -> Conninfo:
    tls = db.parse_conninfo(arguments.tls or "")
    if not all(name.startswith(access.TLS_OPTIONS) for name in tls):
        raise UsageError("--tls takes only libpq's options for encryption, such as sslmode")
    if local.setting("ssl") == "on":
        tls.setdefault("sslmode", "require")
    elif access.needs_tls(tls):
        raise Refused("this server does not have TLS", "Give it a certificate, and set ssl = on.")
    return {"host": node.host, "port": str(node.port), "dbname": local.database,
            "user": arguments.peer_role, **tls}


def _refuse_other_node(server: Server, arguments: argparse.Namespace) -> None:
    if server.node_name not in (None, arguments.name):
        raise Refused(f'this server is already node "{server.node_name}" of a cluster')
    database = server.setting("quorum.database")
    if server.node_name is not None and database != arguments.dbname:
        raise Refused(f'this node replicates database "{database}"')


def _refuse_other_link(member: db.Row, node: Address, arguments: argparse.Namespace) -> None:
    """init does not change how an existing node is reached."""
    present, known = cluster.conninfo_of(member), cluster.address_of(member)
    if node != known:
        raise Refused(f"this node has the address {known}, and --host cannot change that",
                      "Give that address, or change it with quorum.alter_node().")
    if arguments.peer_role not in (access.PEER_ROLE, present.get("user"),
                                   access.other_role(present.get("user", ""))):
        raise Refused(f'the nodes connect as role "{present.get("user")}", and --peer-role cannot '
                      "change that", "Omit the option.")
    for name, value in db.parse_conninfo(arguments.tls or "").items():
        if present.get(name) != value:
            raise Refused(f"this node's links do not have {name}={value}, and init cannot change that",
                          'Use "quorumctl tls".')


def _wanted_settings(server: Server, local: Connection, node: Address, aliases: list[Address],
                     report: Report) -> settings.Settings:
    if server.node_name is not None:
        return {}
    wanted = settings.for_node(server, local.database, node)
    settings.listen_at(wanted, aliases)
    if settings.need_restart(local, wanted):  # a server that was prepared by hand is not restarted just for this
        wanted["max_worker_processes"] = str(max(int(wanted["max_worker_processes"]), settings.AMPLE_WORKERS))
    settings.protect_standbys(server, local, wanted, report)
    return wanted


def _load_library(server: Server, local: Connection, wanted: settings.Settings, may_restart: bool,
                  report: Report) -> Connection:
    pending = settings.need_restart(local, wanted)
    if not pending:
        return local
    preflight.check_tls(server, {}, is_needed=False)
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


def _findings(local: Connection, all_databases: bool) -> list[db.Row]:
    """With all_databases, the other databases are not going to stay local."""
    return [finding for finding in suitability.database_findings(local)
            if not (all_databases and finding["problem"] == "database: another database")]


def _adopt(local: Connection, report: Report) -> None:
    if cluster.capture_state(local) == "complete":
        return
    if report.step(f"replicate database {local.database}"):
        with local.another() as watcher:
            local.run_watched(lambda: cluster.show_progress(watcher, report),
                              "CALL quorum.adopt_database()")
        for warning in local.take_warnings():
            report.warn(warning)


def _admit_members(server: Server, local: Connection, login: Login, report: Report) -> None:
    """For a cluster that has more nodes already.  They must all admit each other to all databases."""
    own = cluster.Cluster(local, {"passfile": str(server.passfile)})
    members = own.members()
    if len(members) == 1:
        return
    if not cluster.can_store_config(local):
        raise Refused("this node cannot store login rules in the cluster",
                      "That needs a quorum and a superuser.")
    nodes = [*map(cluster.address_of, members), *access.expected_peers(local, login.role)]
    nodes += loopback.aliases(cluster.address_of(own.member(own.entry_name)), nodes)
    access.store_logins(local, login, nodes, report)

    # The server is about to look into their databases, so wait until the rules are in force.
    for member in members:
        if member["reachable"] and member["role"] != "witness" and not report.dry_run:
            conninfo = {"hostaddr": "", **cluster.conninfo_of(member), "dbname": "template1",
                        "passfile": str(server.passfile)}
            connect = functools.partial(Connection, passwords.for_member(conninfo), f'node "{member["node_name"]}"')
            cluster.retry(connect).close()


def _adopt_instance(server: Server, local: Connection, login: Login, report: Report) -> None:
    if cluster.replicates_instance(local) and not other_databases.local_in_instance(local):
        return
    if not local.value("SELECT quorum.is_writer()"):
        raise Refused("this node is not the leader", "Run this command on the leader's machine.")
    _admit_members(server, local, login, report)
    if report.step("replicate all databases"):
        local.run("SELECT FROM quorum.replicate_instance()")
        for warning in local.take_warnings():
            report.warn(warning)
        report.result["local_databases"] = other_databases.local_in_instance(local)
        other_databases.warn_before_joins(server, local, report)


def _password(server: Server, local: Connection, node: Address, given: Optional[str],
              role: str, path: Optional[Path], report: Report) -> Optional[str]:
    """An existing role keeps its password, so no other may reach the server's password file."""
    password = given or passwords.of_node(server.passfile, role, local.database, node)
    missing_file = path if given is None else None
    hint = "Put it into the file of --password-file, or change it with ALTER ROLE."
    if not access.role_exists(local, role):
        if password is None or missing_file:
            password = secrets.token_urlsafe(24)
    elif password is None and missing_file:
        raise Refused(f'role "{role}" exists, and its password is not known', hint)
    elif password is not None and access.is_wrong_password(local, role, password):
        raise Refused(f'role "{role}" has another password than the one in '
                      f'"{path if given else server.passfile}"', hint)
    if missing_file and report.step(f'write the password of {role} to "{missing_file}"'):
        with account.privileges_of_caller():
            files.write(missing_file, f"{password}\n", mode=0o600)
    return password


def init(arguments: argparse.Namespace, report: Report) -> Exit:
    if arguments.independent:
        if arguments.writes == "leader":
            raise UsageError("--independent needs multi-primary mode", "Omit --writes.")
        arguments.no_adopt, arguments.writes = True, "any"
    if arguments.all_databases and arguments.writes == "any":
        raise UsageError("--all-databases needs single-primary mode", "Omit --writes.")
    node = settings.parse_host(arguments.host)
    peers = address.parse_list(arguments.peers)
    path: Optional[Path] = arguments.password_file
    given = access.read_password_file(path) if path and path.exists() else None
    server = servers.find(arguments)
    server.lock()
    _refuse_other_node(server, arguments)
    if not server.is_running() and arguments.restart and report.step("start the server"):
        server.start()
    local = server.connect_to_change(arguments.dbname)
    if suitability.show(suitability.server_findings(local), report):
        raise Refused("this server cannot become a node")

    port = int(local.setting("port"))
    node = node.with_default_port(port)
    nodes = [node, *(peer.with_default_port(node.port or port) for peer in peers)]
    aliases = loopback.aliases(node, nodes)
    if loopback.is_hidden(node) and not peers and server.node_name is None:
        report.warn(f'"{node.host}" is a loopback address on this machine. Without --peers, its real '
                    "address is not known; add that to listen_addresses before other machines join.")
    conninfo = _link_conninfo(local, node, arguments)
    if server.node_name is not None:
        member = cluster.Cluster(local, {}).member(arguments.name)
        _refuse_other_link(member, node, arguments)
        conninfo = cluster.conninfo_of(member)
        if (not arguments.no_adopt and cluster.capture_state(local) == "off"
                and len(cluster.Cluster(local, {}).members()) > 1):
            raise Refused("the database cannot be adopted, because the cluster has other members",
                          "Add --no-adopt, or call quorum.replicate_database().", "55000")
    else:
        others = [peer for peer in dict.fromkeys(nodes) if peer != node]
        other_clusters.refuse_members(server, conninfo, others, given, report)
    is_independent = arguments.no_adopt and (arguments.writes == "any" if server.node_name is None
                                             else independent.has_own_clients(local))
    if not (arguments.all_databases or arguments.no_adopt) and (server.node_name is None
                                                                or cluster.capture_state(local) == "off"):
        other_databases.refuse_to_leave_behind(server, local)
    elif not arguments.all_databases and not is_independent:
        other_databases.warn_before_joins(server, local, report)
    password = _password(server, local, node, given, conninfo["user"], path, report)
    login = Login(conninfo["user"], local.database, password, access.needs_tls(conninfo),
                  arguments.all_databases or cluster.replicates_instance(local))
    wanted = _wanted_settings(server, local, node, aliases, report)
    settings.write(server, wanted, report)
    access.store_password(server, login, nodes, report)
    access.allow_logins(server, login, nodes + aliases, report)
    if not report.dry_run:
        access.reload(local)
    local = _load_library(server, local, wanted, arguments.restart, report)

    if not cluster.has_extension(local) and report.step("create extension pg_quorum"):
        local.run("CREATE EXTENSION pg_quorum")
    if server.node_name is None and not arguments.no_adopt:  # beside marked tables, local data is the rule
        heal_timer.enable(server, True, report)
    if report.dry_run and server.node_name is None:
        report.step(f"set up role {login.role}")
        report.step(f"create a cluster with node {arguments.name}")
        if not arguments.no_adopt:
            report.step(f"replicate database {local.database}")
        if arguments.all_databases:
            report.step("replicate all databases")
        return Exit.OK
    access.create_role(local, login, report)
    if server.setting(settings.PLAIN_STANDBYS) == "on":  # the join of the last standby resets it
        local.run(f"GRANT ALTER SYSTEM ON PARAMETER {settings.PLAIN_STANDBYS} TO {local.identifier(login.role)}")
    access.expect_peers(local, login.role, nodes, report)

    # create_cluster() sets the mode last, so a run that was interrupted may have left another one.
    unfinished = server.data / "quorumctl.creating"
    writes = arguments.writes or ("leader" if server.node_name is None or unfinished.exists() else None)
    if server.node_name is None:
        if not arguments.no_adopt and suitability.show(_findings(local, arguments.all_databases), report):
            raise Refused("this database cannot be replicated",
                          "Correct the errors above, and run this command again.")
        access.check_login(server, conninfo)
        report.step(f"create a cluster with node {arguments.name}")
        files.write(unfinished, "")
        if is_independent:  # the login is in place, so no statement need carry the password
            local.run("SELECT quorum.init(%s, %s, NULL)", arguments.name, db.format_conninfo(conninfo))
        else:
            local.run("SELECT quorum.create_cluster(%s, %s, %s)", arguments.name,
                      db.format_conninfo(conninfo), writes)
    cluster.retry(lambda: cluster.check_quorum(local))
    if writes not in (None, cluster.status_of(local)["writes"]) and report.step(f"set writes to {writes}"):
        local.run("SELECT quorum.set_writes(%s)", writes)
    if not report.dry_run:
        unfinished.unlink(missing_ok=True)
    if not arguments.no_adopt:
        _adopt(local, report)
    if arguments.all_databases:
        _adopt_instance(server, local, login, report)

    via = db.format_conninfo({name: value for name, value in conninfo.items()
                              if (name, value) != ("user", access.PEER_ROLE)})
    report.result["via"] = via
    report.say(f"{arguments.name} is ready. Other machines join with --via {shlex.quote(via)}")
    if is_independent:
        report.say("A server that is running when it joins keeps its own data.")
    if path is None and login.password is not None:
        report.say(f'The password of {login.role} is in "{server.passfile}".')
    return Exit.OK


def allow(arguments: argparse.Namespace, report: Report) -> Exit:
    peers = [peer for text in arguments.hosts for peer in address.parse_list(text)]
    server = servers.find(arguments)
    server.lock()
    local = server.connect(server.setting("quorum.database") or "postgres")
    own = cluster.Cluster(local, {})
    member = own.member(own.entry_name)
    node, conninfo = cluster.address_of(member), cluster.conninfo_of(member)
    login = Login(conninfo["user"], local.database,
                  passwords.of_node(server.passfile, conninfo["user"], local.database, node),
                  access.needs_tls(conninfo), cluster.replicates_instance(local))
    peers = [peer.with_default_port(node.port or 5432) for peer in peers]
    access.store_password(server, login, peers, report)
    access.allow_logins(server, login, peers, report)
    if not report.dry_run:
        access.reload(local)
    if local.value("SELECT quorum.is_writer()"):
        access.expect_peers(local, login.role, peers, report)
    if cluster.can_store_config(local):
        try:
            access.store_logins(local, login, peers, report)
        except Failure as failure:
            report.warn(f"only this node has the login rule: {failure}")
    return Exit.OK
