"""The command line."""

import argparse
import os
import re
from pathlib import Path
from typing import Callable

from . import VERSION
from .auth import access
from .base.errors import Exit, Failure
from .base.report import Report
from .commands import check, config, heal, init, join, leave, new_identifier, operations, probe, recover, restart
from .commands import restore, rotate_password, run, status, tls, top

Command = Callable[[argparse.Namespace, Report], Exit]

EXIT_CODES = """exit codes: 0 done, 1 failed, 2 wrong usage, 3 refused, 4 restart needed,
5 no connection, 6 a node has trouble, 7 no quorum"""


def _path(text: str) -> Path:
    return Path(os.path.abspath(text))


def _node_name(text: str) -> str:
    """The server's rule, checked here before a restart or a clone."""
    if not re.fullmatch(r"[a-z0-9][a-z0-9_-]{0,62}", text):
        raise argparse.ArgumentTypeError("use up to 63 lower-case letters, digits, _ and -")
    return text


def create_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="quorumctl", epilog=EXIT_CODES, allow_abbrev=False,
                                     description="Creates and operates pg_quorum clusters.")
    parser.add_argument("--version", action="version", version=f"quorumctl (pg_quorum) {VERSION}")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")

    def command(function: Command, summary: str, is_local: bool = False) -> argparse.ArgumentParser:
        sub = commands.add_parser(function.__name__.replace("_", "-"), help=summary,
                                  description=summary, epilog=EXIT_CODES, allow_abbrev=False)
        sub.set_defaults(function=function, bindir=None, log=None)
        server = sub.add_mutually_exclusive_group(required=is_local)
        server.add_argument("--cluster", metavar="VERSION/NAME", help="a local cluster of Debian")
        server.add_argument("-D", "--pgdata", type=_path, metavar="DIR", help="a local data directory")
        if is_local:
            sub.add_argument("--bindir", type=_path, metavar="DIR", help="PostgreSQL's programs")
            sub.add_argument("--log", type=_path, metavar="FILE", help="the server's log, with -D")
        else:
            sub.add_argument("-d", "--dbname", metavar="CONNINFO", help="connection string of any node")
        sub.add_argument("-U", "--username", metavar="ROLE", help="the role to connect as")
        sub.add_argument("--json", action="store_true", help="print one JSON object")
        sub.add_argument("--dry-run", action="store_true", help="show the steps, and change nothing")
        return sub

    def flag(sub: "argparse._ActionsContainer", name: str, summary: str) -> None:
        sub.add_argument(name, action="store_true", help=summary)

    def new_node(sub: argparse.ArgumentParser) -> None:
        sub.add_argument("--name", required=True, type=_node_name, help="this node's name")
        sub.add_argument("--host", required=True, metavar="HOST[:PORT]",
                         help="where the other nodes reach this one")
        sub.add_argument("--password-file", type=_path, metavar="FILE",
                         help="the peer role's password; init creates the file if it is missing")

    sub = command(check.check, "show what would prevent adoption, and what would stay local", True)
    sub.add_argument("-d", "--dbname", required=True, help="the database to replicate")

    sub = command(init.init, "make this server the first node of a cluster", True)
    sub.add_argument("-d", "--dbname", required=True, help="the database to replicate")
    new_node(sub)
    sub.add_argument("--peers", default="", metavar="HOST[:PORT],...",
                     help="the machines that will join")
    sub.add_argument("--tls", metavar="OPTIONS",
                     help="libpq's options for the links, such as 'sslmode=verify-full sslrootcert=FILE'")
    sub.add_argument("--peer-role", default=access.PEER_ROLE, metavar="ROLE",
                     help="the role that nodes connect as (%(default)s)")
    sub.add_argument("--writes", choices=("leader", "any"),
                     help="single-primary or multi-primary mode (for a new cluster, leader)")
    flag(sub, "--restart", "restart the server if that is needed to load the library")
    scope = sub.add_mutually_exclusive_group()
    flag(scope, "--all-databases", "replicate every database of the server, also future ones")
    flag(scope, "--no-adopt", "do not replicate the whole database; mark tables later")
    flag(scope, "--independent", "the servers keep their own data and share marked tables: --no-adopt --writes any")

    sub = command(join.join, "make this server a member, by cloning one if necessary", True)
    new_node(sub)
    sub.add_argument("--via", required=True, metavar="CONNINFO", help="the member to clone or ask")
    sub.add_argument("-d", "--dbname", help="an independent server's database, if its name is not that of --via")
    sub.add_argument("--set", action="append", default=[], metavar="NAME=VALUE",
                     help="a setting for this server")
    flag(sub, "--logical", "copy rows instead of files: for another major version, or a server with its own data")
    flag(sub, "--overwrite", "with --logical, DELETE what the cluster lacks in replicated tables and schemas")
    flag(sub, "--replace-data", "DELETE the directory's data, unless it is a standby or backup")
    flag(sub, "--rebuild", "DELETE this node's copy of the replicated data, and replace the member of this name")
    flag(sub, "--delete-local-data", "with --rebuild or --replace-data, also DELETE what only this server has")
    flag(sub, "--witness", "vote and store the log, but hold no tables")
    vote = sub.add_mutually_exclusive_group()
    flag(vote, "--learner", "remain a read replica")
    flag(vote, "--voter", "vote even as the second node")
    flag(sub, "--allow-fewer-copies", "go on even if commits will have fewer copies than now")
    sub.add_argument("--waldir", type=_path, metavar="DIR",
                     help="where new data gets its WAL; by default, where pg_wal leads now")
    sub.add_argument("--max-rate", metavar="RATE", help="as for pg_basebackup")
    sub.add_argument("--tablespace-mapping", action="append", default=[], metavar="OLD=NEW",
                     help="as for pg_basebackup")

    sub = command(run.run, "start, join or create, as the peers' answers require, and become the server",
                  True)
    sub.set_defaults(parse=parser.parse_args)
    sub.add_argument("--name", required=True, type=_node_name, help="this node's name")
    sub.add_argument("--host", required=True, metavar="HOST[:PORT]", help="this node's entry in --peers")
    sub.add_argument("--peers", required=True, metavar="HOST[:PORT],...",
                     help="all nodes, in the same order on each; the first creates the cluster")
    sub.add_argument("--password-file", required=True, type=_path, metavar="FILE",
                     help="the peer role's password")
    sub.add_argument("-d", "--dbname", default="postgres", help="quorum.database (%(default)s)")
    sub.add_argument("--allow", default="", metavar="NETWORK|HOST,...",
                     help="the networks of nodes whose addresses change, and the names of future nodes")
    sub.add_argument("--tls", metavar="OPTIONS", help="libpq's options for the links")
    sub.add_argument("--set", action="append", default=[], metavar="NAME=VALUE",
                     help="a setting for this server")
    sub.add_argument("--login-rule", action="append", default=[], metavar="LINE",
                     help="a line of pg_hba.conf for clients, added when the node has joined")
    sub.add_argument("--initdb", type=_path, metavar="PROGRAM",
                     help="creates the cluster's first data directory, in $PGDATA, in place of initdb")
    flag(sub, "--one-database", "replicate only the database of -d")

    sub = command(probe.probe, "exit with 0 if this node is alive, ready or the writer, or else with 1",
                  True)
    sub.set_defaults(parse=parser.parse_args)
    task = sub.add_mutually_exclusive_group(required=True)
    task.add_argument("question", nargs="?", choices=probe.QUESTIONS)
    task.add_argument("--listen", metavar="[ADDRESS]:PORT", help="keep answering Patroni's health URLs over HTTP")

    sub = command(init.allow, "let more machines connect to this node as peers", True)
    sub.add_argument("hosts", nargs="+", metavar="HOST[:PORT]")

    sub = command(rotate_password.rotate_password, "change the nodes' password; run it on each machine", True)
    sub.add_argument("--password-file", required=True, type=_path, metavar="FILE",
                     help="the new password")

    sub = command(tls.tls, "turn on or change TLS for this node; run it on each machine", True)
    sub.add_argument("--cert", type=_path, metavar="FILE",
                     help="this server's certificate (default: its present one)")
    sub.add_argument("--key", type=_path, metavar="FILE", help="the certificate's private key")
    sub.add_argument("--ca", type=_path, metavar="FILE",
                     help="the CA by which the nodes verify it, under this path on every machine")
    sub.add_argument("--options", metavar="OPTIONS",
                     help="more of libpq's options for the links, such as channel_binding=require")

    sub = command(restart.restart, "restart this node in its turn; run it on each machine", True)
    flag(sub, "--if-pending", "only if a changed setting needs a restart")
    flag(sub, "--allow-outage", "even if the other nodes could not take over")

    sub = command(recover.recover, "continue after the loss of a majority; run it on each survivor", True)
    sub.set_defaults(parse=parser.parse_args)
    flag(sub, "--accept-data-loss", "go on, although committed transactions may be lost")
    flag(sub, "--rebuild", "if another node continues, DELETE this node's copy of the replicated data and join again")
    flag(sub, "--delete-local-data", "with --rebuild, also DELETE what only this server has")
    sub.add_argument("--survivor", metavar="NODE", help="the node to continue (default: the most advanced)")

    sub = command(heal.heal, "rebuild this node if it waits for a clone; run it every minute", True)
    sub.set_defaults(parse=parser.parse_args)
    flag(sub, "--force", "rebuild it in any case; what only this node has is named, and left in its old files")
    sub.add_argument("--after", metavar="COMMAND",
                     help="a shell command that renews the backups after a rebuild; required if the node archives")

    sub = command(restore.restore, "make a restored backup the first node of a new cluster", True)
    sub.add_argument("--name", required=True, type=_node_name, help="this node's name")
    sub.add_argument("--host", required=True, metavar="HOST[:PORT]", help="where the other nodes reach this one")
    sub.add_argument("--password-file", required=True, type=_path, metavar="FILE",
                     help="the peer role's password from now on; a missing file gets a random one")
    sub.add_argument("--peers", default="", metavar="HOST[:PORT],...", help="the machines that will join")
    flag(sub, "--staging", "for tests: demand a new password, detach subscriptions, and run no pg_cron jobs")
    sub.add_argument("--cert", type=_path, metavar="FILE", help="this server's certificate")
    sub.add_argument("--key", type=_path, metavar="FILE", help="the certificate's private key")
    sub.add_argument("--ca", type=_path, metavar="FILE",
                     help="the CA by which the nodes verify it, under this path on every machine")
    sub.add_argument("--tls", metavar="OPTIONS", help="libpq's options for the links")
    sub.add_argument("--set", action="append", default=[], metavar="NAME=VALUE", help="a setting for this server")
    sub.add_argument("-d", "--dbname", help="quorum.database, if the backup's configuration lacks it")
    sub.add_argument("--peer-role", metavar="ROLE", help="the role that nodes connect as (default: as in the backup)")
    sub.add_argument("--writes", choices=("leader", "any"), help="the write mode (default: as in the backup)")

    sub = command(leave.leave, "make this node a plain server, which keeps its data", True)
    flag(sub, "--restart", "restart the server to unload the library")
    flag(sub, "--writable", "accept writes, although the cluster goes on elsewhere")
    flag(sub, "--discard-queues", "on the last node, or with --force: DELETE the queues and keys")
    flag(sub, "--force", "leave without telling the other members")

    command(new_identifier.new_identifier, "give a physical copy its own system identifier", True)

    command(status.status, "show the members and their health")

    sub = command(top.top, "watch the cluster")
    sub.add_argument("--interval", type=float, default=1.0, metavar="SECONDS")
    flag(sub, "--once", "print the view once")

    sub = command(operations.switchover, "make another node the leader")
    sub.add_argument("node", nargs="?", help="by default, the most up-to-date node")
    flag(sub, "--force", "even if clients could not log in to the new leader")

    sub = command(operations.resync, "replace a node's replicated data with another node's")
    sub.add_argument("node")
    sub.add_argument("--donor", metavar="NODE")
    flag(sub, "--drop-local-objects", "drop local objects that are in the way")
    flag(sub, "--keep-references", "let local rows keep their foreign keys to marked rows that have changed")

    sub = command(operations.remove, "remove a node from the cluster; it keeps its data")
    sub.add_argument("node")

    sub = command(config.config, "show settings that differ between nodes, or set one on all")
    sub.add_argument("setting", nargs="?")
    sub.add_argument("value", nargs="?")
    flag(sub, "--reset", "undo the setting's ALTER SYSTEM on all nodes")
    flag(sub, "--all", "include settings that are expected to differ, such as port")
    return parser


def _warn_of_unused_options(arguments: argparse.Namespace, report: Report) -> None:
    """No error, because the result is right without them."""
    for cause, options in (("cluster", ["bindir", "log"]),
                           ("logical", ["max_rate", "tablespace_mapping"])):
        for option in options:
            if getattr(arguments, cause, None) and getattr(arguments, option, None):
                report.warn(f"--{option.replace('_', '-')} has no effect with --{cause}")


def main() -> int:
    arguments = create_parser().parse_args()
    report = Report(arguments.json, arguments.dry_run)
    _warn_of_unused_options(arguments, report)
    if getattr(arguments, "listen", None) is not None:
        from .commands import health_endpoint  # only now, because asyncio would slow the start of every command
        arguments.function = health_endpoint.serve
    failure = None
    try:
        code: Exit = arguments.function(arguments, report)
    except Failure as error:
        code, failure = error.code, error
    except OSError as error:
        code, failure = Exit.FAILED, Failure(str(error))
    except KeyboardInterrupt:
        code, failure = Exit.INTERRUPTED, Failure("interrupted", "Run the command again to finish.")
    report.finish(code, failure)
    return code
