"""The configuration of a restored backup, which was written for another machine and another cluster.

All of this happens before the server's first start.  From then on it would archive into the original's
repository, consume the slots of its subscriptions, and run its jobs.
"""

import argparse
import contextlib
import os
import re
import shutil
import socket
from pathlib import Path
from typing import Mapping

from ..auth import access, certificates, peer_rules
from ..base import account, db, files, loopback
from ..base.address import Address
from ..base.errors import Failure, Refused, UsageError
from ..base.report import Report
from ..data import identifier, new_data, preflight
from . import settings
from .server import Server

CRON_JOBS = "cron.max_running_jobs"

# Until the cluster exists.  Without hot_standby, no client reads a half-recovered database, and recovery
# does not stop at WAL from a server with higher limits.
TEMPORARY = {"hot_standby": "off", "recovery_target_action": "promote",
             "max_logical_replication_workers": "0", CRON_JOBS: "0"}

# A later standby or backup of this server must not inherit these.
RECOVERY = re.compile(r"recovery_target.*|restore_command|recovery_end_command")

# As pg_controldata names them.
RECORDED_LIMITS = {"max_connections": "max_connections", "max_worker_processes": "max_worker_processes",
                   "max_wal_senders": "max_wal_senders", "max_prepared_xacts": "max_prepared_transactions",
                   "max_locks_per_xact": "max_locks_per_transaction"}

SELF_SIGNED = {"ssl_cert_file": "self-signed.crt", "ssl_key_file": "self-signed.key"}


def _lines(server: Server) -> list[str]:
    return [line + "\n" for line in files.read(server.auto_conf).split("\n") if line]


def database_of(server: Server) -> str:
    """Also if postgresql.conf is missing or broken."""
    with contextlib.suppress(Failure):
        return server.setting("quorum.database")
    found = re.findall(r"^quorum\.database = '(.*)'$", files.read(server.auto_conf), re.MULTILINE)
    return str(found[-1]).replace("''", "'").replace("\\\\", "\\") if found else ""


# ---- files and settings ----

def repair_files(server: Server, is_staging: bool, report: Report) -> None:
    """A backup of a Debian cluster has no configuration files, or ones that name the original's."""
    def is_foreign(line: str) -> bool:
        name, path = files.name_in_line(line), re.search("'(.*?)'", line)
        return name in new_data.LOCATIONS and (is_staging or name in ("data_directory", "external_pid_file")
                                               or not path or not os.path.exists(path[1]))

    lines = _lines(server)
    if (kept := new_data.without_missing_locales(lines, report)) != lines:
        files.write(server.auto_conf, "".join(kept))
    if server.config_file.parent != server.data:
        return
    if not server.config_file.exists():
        report.warn("the backup has no postgresql.conf, so the settings of that file have their defaults")
        files.write(server.config_file, "ssl = on\n")  # as on Debian, and clients may depend on it
    new_data.repair_config_file(server, server.data, is_foreign, report)
    if not Path(server.setting("hba_file")).exists():
        report.warn("the backup has no pg_hba.conf, so only the login rules that the cluster stores admit clients")
    new_data.complete_login_files(server)


def _is_own_address(host: str) -> bool:
    try:
        family, _, _, _, place = socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM)[0]
        with socket.socket(family) as probe:
            probe.bind(place)
        return True
    except (OSError, UnicodeError):
        return False


def _socket_directories(server: Server) -> settings.Settings:
    def usable(names: list[str]) -> list[str]:
        return [name for name in names if name.startswith("@")
                or os.access(server.data / name.strip('"'), os.W_OK, effective_ids=True)]

    names = settings.split(server.setting("unix_socket_directories"))
    if usable(names) == names:
        return {}
    return {"unix_socket_directories": ", ".join(usable(names) or usable(["/var/run/postgresql", "/tmp"])[:1])}


def _recorded_limits(server: Server, wanted: settings.Settings) -> settings.Settings:
    """The original may have had them in a postgresql.conf that the backup lacks."""
    control = account.run([server.program("pg_controldata"), server.data], {**server.environment, "LC_ALL": "C"})
    recorded = dict(re.findall(r"^(\w+) setting: *(\w+)$", control, re.MULTILINE))
    if recorded["max_prepared_xacts"] == recorded["max_connections"]:
        recorded["max_prepared_xacts"] = "0"  # the library adds these itself, and they are not for users
    limits = {name: str(max(int(recorded[label]), int(wanted.get(name) or server.setting(name))))
              for label, name in RECORDED_LIMITS.items()}
    if recorded["wal_level"] == "logical" or server.setting("wal_level") == "minimal":
        limits["wal_level"] = recorded["wal_level"]
    return limits


def adapt(server: Server, arguments: argparse.Namespace, database: str, node: Address, peers: list[Address],
          overrides: settings.Settings, report: Report) -> Address:
    """Writes the settings that stay.  Returns the node's address with its port."""
    node = node.with_default_port(int(overrides.get("port") or server.setting("port")))
    wanted = settings.for_node(server, database, node)
    wanted["listen_addresses"] = ",".join(host for host in settings.split(server.setting("listen_addresses"))
                                          if host in settings.WILDCARDS or _is_own_address(host))
    settings.listen_at(wanted, [node, *loopback.aliases(node, peers)])
    wanted.update(_recorded_limits(server, wanted), **_socket_directories(server))
    wanted.update(port=str(node.port), synchronous_standby_names="", primary_conninfo="", primary_slot_name="",
                  recovery_min_apply_delay="0", archive_cleanup_command="")
    if "cluster_name" in map(files.name_in_line, _lines(server)):
        wanted["cluster_name"] = arguments.name  # join has written the name of the backup's node
    if arguments.staging:
        wanted.update(archive_command="", archive_library="", recovery_end_command="")
        wanted[settings.ARCHIVING_STOPPED] = ""
    elif server.setting("archive_mode") != "off" or server.setting("restore_command"):
        wanted[settings.ARCHIVING_STOPPED] = arguments.name

    # --set can turn archiving on only at the end, when the WAL no longer passes for the original's.
    settings.write(server, {**wanted, **overrides, "archive_mode": "off"}, report)

    # pg_basebackup -R, or a backup of a standby, has left this.
    if (signal := server.data / "standby.signal").exists():
        if server.setting("restore_command"):
            signal.rename(signal.with_name("recovery.signal"))
        else:
            signal.unlink()
    return node


def begin_new_timeline(server: Server, report: Report) -> None:
    """Crash recovery would stay on the original's timeline, and so write WAL files that its archive has too."""
    signal = server.data / "recovery.signal"
    if not signal.exists():
        settings.write(server, {"restore_command": "exit 1"}, report)  # only the backup's own WAL is replayed
        files.write(signal, "")


def keep_old_wal_out_of_archive(server: Server) -> None:
    """Files of earlier timelines now have the new system identifier, and must not replace the original's."""
    wal = server.data / "pg_wal"
    names = sorted(path.name for path in wal.iterdir() if identifier.SEGMENT_NAME.fullmatch(path.name))
    for name in names:
        if name[:8] != names[-1][:8]:
            files.write(wal / "archive_status" / f"{name}.done", "")
            (wal / "archive_status" / f"{name}.ready").unlink(missing_ok=True)


def _temporary(server: Server) -> settings.Settings:
    has_cron = "pg_cron" in server.setting("shared_preload_libraries")
    return {name: value for name, value in TEMPORARY.items() if has_cron or name != CRON_JOBS}


def lines_to_keep(server: Server) -> list[str]:
    """The lines that isolate() replaces."""
    return [line for line in _lines(server) if files.name_in_line(line) in TEMPORARY]


def isolate(server: Server, report: Report) -> None:
    settings.write(server, _temporary(server), report)


def end_isolation(server: Server, earlier: list[str], is_staging: bool, overrides: settings.Settings,
                  report: Report) -> None:
    """A value that the cluster stores may have replaced a temporary one meanwhile, and then stays."""
    temporary = [files.setting_line(name, value) for name, value in TEMPORARY.items()]
    lines = [line for line in _lines(server) if line not in temporary]
    lines += [line for line in earlier if files.name_in_line(line) not in map(files.name_in_line, lines)]
    lines = [line for line in lines if not RECOVERY.fullmatch(files.name_in_line(line))]

    # One write, so that no start finds a staging copy that may run jobs.
    if is_staging and CRON_JOBS in _temporary(server):
        lines = [line for line in lines if files.name_in_line(line) != CRON_JOBS]
        lines.append(files.setting_line(CRON_JOBS, "0"))
    files.write(server.auto_conf, "".join(lines))
    settings.write(server, overrides, report)


# ---- TLS ----

def link_options(arguments: argparse.Namespace) -> db.Conninfo:
    """The old connection strings were in the journal, which a backup lacks."""
    options = db.parse_conninfo(arguments.tls or "")
    if not all(name.startswith(access.TLS_OPTIONS) for name in options):
        raise UsageError("--tls takes only libpq's options for encryption, such as sslmode")
    return {**({"sslmode": "verify-full", "sslrootcert": str(arguments.ca)} if arguments.ca else {}), **options}


def _check_files(server: Server, certificate: object, key: object, node: Address, options: db.Conninfo) -> None:
    authority = options.get("sslrootcert", "system")
    certificates.check_files(server.data / str(certificate), server.data / str(key),
                             None if authority == "system" else str(server.data / authority),
                             node.host if options.get("sslmode") == "verify-full" else None)


def check_certificate(server: Server, arguments: argparse.Namespace, node: Address, options: db.Conninfo) -> None:
    if arguments.cert:
        _check_files(server, arguments.cert, arguments.key, node, options)


def _create_certificate(server: Server, node: Address, report: Report) -> None:
    """In the data directory, so that clones get it too."""
    if not shutil.which("openssl"):
        raise Refused("this server needs a certificate, and has none that it can use",
                      "Give it one with --cert and --key, or add --set ssl=off.")
    report.step("create a self-signed certificate")
    certificate, key = (server.data / name for name in SELF_SIGNED.values())
    files.write(key, "", mode=0o600)
    account.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "3650", "-subj",
                 f"/CN={node.host[:64]}", "-out", certificate, "-keyout", key], server.environment)
    for path in (certificate, key):
        files.sync_directory(path)  # serves for a file too
    settings.write(server, SELF_SIGNED, report)
    report.warn("the configured certificate is missing or unusable here, so clients that verify it cannot "
                'connect until you run "quorumctl tls --cert"')


def set_up_tls(server: Server, arguments: argparse.Namespace, node: Address, overrides: Mapping[str, str],
               is_needed: bool, report: Report) -> None:
    """TLS is never turned off unasked.  Without a certificate that works, the server would not start."""
    def objection(options: db.Conninfo) -> str:
        try:
            _check_files(server, server.setting("ssl_cert_file"), server.setting("ssl_key_file"), node, options)
            return ""
        except Refused as refusal:
            return str(refusal)

    has_rules = re.search(r"^\s*hostssl", peer_rules.read(Path(server.setting("hba_file"))), re.MULTILINE)
    if arguments.cert:
        settings.write(server, dict(zip(SELF_SIGNED, map(str, (arguments.cert, arguments.key)))), report)
    if "ssl" not in overrides and (is_needed or has_rules or arguments.cert):
        settings.write(server, {"ssl": "on"}, report)
    if server.setting("ssl") == "on":
        options = link_options(arguments)
        if objection(options) and not arguments.cert and not overrides.keys() & SELF_SIGNED.keys():
            # The backup's lines may hide this machine's own certificate.
            if objection({}):
                files.change_settings(server.auto_conf, dict.fromkeys(SELF_SIGNED))
            if objection({}) and not options.get("sslmode", "").startswith("verify"):
                _create_certificate(server, node, report)
        if why := objection(options):
            raise Refused(why, "Give this machine's certificate with --cert and --key. Without --ca, "
                          "the links are encrypted with any certificate.")

        # Without the CA, a login rule that asks for a client certificate admits nobody.
        authority = server.setting("ssl_ca_file")
        if authority and "ssl_ca_file" not in overrides and not (server.data / authority).exists():
            report.warn(f'this machine lacks "{authority}", so no client can log in with a certificate')
            settings.write(server, {"ssl_ca_file": "", "ssl_crl_file": "", "ssl_crl_dir": ""}, report)
    preflight.check_tls(server, {}, is_needed)
