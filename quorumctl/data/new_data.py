"""A new data directory for a joining node: a base backup of the donor, or an empty server."""

import contextlib
import os
import pwd
import re
import shutil
from pathlib import Path
from typing import Callable, Mapping, Optional

from ..base import account, db, files
from ..base.db import Connection, Row
from ..base.errors import Failure, Refused, UsageError
from ..base.report import Report
from ..membership import cluster
from ..node import settings
from ..node.server import Server
from . import preflight, staging

PROGRESS = re.compile(r"\s*([0-9]+)/([0-9]+) kB")
INCLUDE = re.compile(r"\s*include(?:_dir)?\b\s*=?\s*(?:'([^']+)'|([^\s#']+))", re.IGNORECASE)
LOCALE = re.compile(r"\s*(lc_\w+)\s*=?\s*'?([^\s#'=]+)", re.IGNORECASE)

# Settings that would make a copy use the files of the server that it was made from.
LOCATIONS = ("data_directory", "hba_file", "ident_file", "hosts_file", "external_pid_file")


def check_replication_login(donor: Connection) -> None:
    """pg_hba.conf has separate rules for the connections of pg_basebackup."""
    Connection({**donor.conninfo, "dbname": "replication", "replication": "true"},
               f"{donor.label} for a base backup").close()


def tablespace_directories(server: Server, donor: Connection,
                           mapping: Mapping[str, str]) -> dict[str, Path]:
    """For each location on the donor, the directory that pg_basebackup will create."""
    ours = [*staging.tablespace_directories(server.data), *staging.set_aside(server.data),
            *staging.unfinished_tablespaces(server.data)]
    locations = [location for location, in donor.run("SELECT pg_tablespace_location(oid)"
                                                     " FROM pg_tablespace") if location.startswith("/")]
    mapping = {os.path.normpath(old): new for old, new in mapping.items()}
    directories = {}
    for location in locations:
        if not os.path.isabs(mapping.get(location, location)):
            raise UsageError("--tablespace-mapping takes absolute paths")
        parent = Path(mapping.get(location, location)).resolve()
        if parent.exists() and any(entry not in ours for entry in parent.iterdir()):
            raise Refused(f'tablespace directory "{parent}" is not empty',
                          "Another server may be using it. Choose another directory with --tablespace-mapping.")
        directories[location] = parent / staging.NEW
    return directories


def wal_directory(server: Server, wanted: Optional[Path]) -> Optional[Path]:
    """The directory in which the new WAL is staged, unless that is the data directory."""
    data, present = server.data, staging.wal_directory(server.data)
    wal = wanted.resolve() if wanted else present
    if wal is None:
        return None
    if wal != present:
        if present == data / "pg_wal":
            raise Refused(f'"{present}" is a mount point', "Unmount it, or omit --waldir.")
        if wal.is_relative_to(data) or data.is_relative_to(wal):
            raise UsageError("--waldir and the data directory must not contain each other")
        ours = [wal / "lost+found", *staging.set_aside(data), *staging.unfinished_tablespaces(data)]
        if wal.exists() and any(entry not in ours for entry in wal.iterdir()):
            raise Refused(f'WAL directory "{wal}" is not empty',
                          "Another server may be using it, even a stopped one. Choose another --waldir.")
    preflight.check_writable([wal / staging.NEW])
    return wal / staging.NEW


def move_wal(copy: Path, wal: Path) -> None:
    """Has the effect of --waldir, for data from a program that does not take that option."""
    link = copy / "pg_wal"
    if link.is_symlink():
        raise Refused(f'the new data has its WAL in "{link.resolve()}", but pg_wal is "{wal.parent}"',
                      "Omit initdb's --waldir.")
    shutil.move(link, wal)
    for path in [*wal.rglob("*"), wal, wal.parent]:
        files.sync_directory(path)  # serves for a file too
    link.symlink_to(wal)


def sizes(server: Server, donor: Connection, tablespaces: Mapping[str, Path],
          is_logical: bool) -> dict[Path, int]:
    """The bytes that the new data will have in each directory, as far as the peer role may know."""
    if is_logical:
        return {server.data: donor.value(
            "SELECT sum(pg_database_size(oid))::int8 FROM pg_database"
            f" WHERE datname = current_database() OR {cluster.HAS_CLUSTERS_LABEL}")}
    needed = {server.data: 0}
    for location, size in donor.run("SELECT pg_tablespace_location(oid), pg_tablespace_size(oid)"
                                    " FROM pg_tablespace WHERE pg_has_role('pg_read_all_stats', 'USAGE')"):
        path = tablespaces.get(location, server.data)
        needed[path] = needed.get(path, 0) + (size or 0)
    return needed


def mapping_option(location: str, directory: Path) -> str:
    return "--tablespace-mapping=" + "=".join(
        path.replace("=", "\\=") for path in (location, str(directory)))


def _reserve_wal(donor: Connection) -> None:
    """Until the session ends.  Without a slot to spare, the backup runs unprotected."""
    with contextlib.suppress(Failure):
        donor.run("SELECT pg_create_physical_replication_slot('quorumctl_' || pg_backend_pid(), true, true)"
                  " WHERE (SELECT count(*) FROM pg_replication_slots) + 2"
                  " <= current_setting('max_replication_slots')::int")


def base_backup(server: Server, donor: Connection, target: Path, options: list[str],
                report: Report, renew_hold: Callable[[], None]) -> None:
    conninfo = {**db.DEFAULTS, **donor.conninfo}
    if conninfo.pop("password", None) is not None:
        conninfo["passfile"] = str(server.passfile)
    command = [server.program("pg_basebackup"), "--pgdata", target, "--checkpoint=fast",
               "--wal-method=stream", "--no-manifest", "--progress", "--no-password",
               "--dbname", db.format_conninfo(conninfo), *options]
    messages = []

    # pg_basebackup creates its slot only after its checkpoint.  In between, another checkpoint, such as that of
    # a second clone, can remove the first segment.  Once it streams a second segment, its own slot is in force.
    with donor.another() as reservation:
        _reserve_wal(reservation)
        with account.supervised(command, {**server.environment, "LC_ALL": "C"},
                                server.lock_descriptor) as process:
            assert process.stdout is not None
            for line in process.stdout:
                if match := PROGRESS.match(line):
                    done, total = int(match[1]), int(match[2])
                    report.progress(f"{done // 1024} of {total // 1024} MB", done / max(total, 1))
                    renew_hold()
                    if len(list(target.glob("pg_wal/" + "[0-9A-F]" * 24 + "*"))) > 1:
                        reservation.close()
                else:
                    messages.append(line.strip())
            if process.wait() != 0:
                raise Failure("\n".join(["the base backup failed", *messages[-5:]]))


def locale_of(donor: Connection) -> Row:
    """The options of CREATE DATABASE that a member must share with the others."""
    database = donor.rows("SELECT *, pg_encoding_to_char(encoding) AS encoding_name"
                          " FROM pg_database WHERE datname = current_database()")[0]
    provider = {"c": "libc", "i": "icu", "b": "builtin"}[database["datlocprovider"]]
    options = {"encoding": database["encoding_name"], "lc_collate": database["datcollate"],
               "lc_ctype": database["datctype"], "locale_provider": provider,
               f"{provider}_locale": database.get("datlocale") or database.get("daticulocale"),
               "icu_rules": database.get("daticurules")}
    return {name: value for name, value in options.items() if value}


def _with_account_name(server: Server, directory: Path) -> dict[str, str]:
    """The environment for initdb, which needs a name for its uid.  A container may run under any uid."""
    owner = server.owner
    try:
        pwd.getpwuid(owner.uid)
        return server.environment
    except KeyError:
        files.write(directory / "passwd", f"{owner.name}:x:{owner.uid}:{owner.gid}::/:/bin/false\n")
        files.write(directory / "group", f"{owner.name}:x:{owner.gid}:\n")
        return {**server.environment, "LD_PRELOAD": "libnss_wrapper.so",
                "NSS_WRAPPER_PASSWD": str(directory / "passwd"), "NSS_WRAPPER_GROUP": str(directory / "group")}


def initdb(server: Server, donor: Connection, target: Path, more: list[str]) -> None:
    options = [f"--{name.replace('_', '-')}={value}" for name, value in locale_of(donor).items()]
    if donor.setting("data_checksums") == "on":
        options.append("--data-checksums")
    command = [server.program("initdb"), "--pgdata", target, "--username", server.superuser,
               "--auth-local=peer", "--auth-host=scram-sha-256", *options, *more]
    with account.supervised(command, _with_account_name(server, target.parent), server.lock_descriptor) as process:
        output, _ = process.communicate()
        if process.returncode != 0:
            raise Failure("\n".join(["initdb failed", *output.splitlines()[-5:]]))


def _missing_include(line: str, server: Server, copy: Path) -> Optional[str]:
    """A base backup lacks what the donor includes from outside its data directory."""
    match = INCLUDE.match(line)
    if not match:
        return None
    target = os.path.normpath(match[1] or match[2])
    base = server.data if target.startswith("../") else copy
    return None if os.path.exists(base / target) else target


def without_missing_locales(lines: list[str], report: Report) -> list[str]:
    """With the donor's language for messages, say, the server would not start here."""
    kept = []
    for line in lines:
        if (match := LOCALE.match(line)) and not preflight.has_locale(match[2]):
            report.warn(f'this machine lacks locale "{match[2]}", so {match[1]} is not taken over')
        else:
            kept.append(line)
    return kept


def repair_config_file(server: Server, copy: Path, is_foreign: Callable[[str], bool], report: Report) -> None:
    """Comments out the lines of the copy's postgresql.conf that fit only the original's machine."""
    lines = files.read(copy / "postgresql.conf").splitlines(keepends=True)
    missing = {line: path for line in lines if (path := _missing_include(line, server, copy))}
    for path in missing.values():
        report.warn(f'postgresql.conf includes "{path}", which this machine lacks, so that line '
                    "is commented out. Settings in it that belong to the machine, such as "
                    "shared_buffers, are not taken over.")
    files.write(copy / "postgresql.conf", "".join(
        "#" + line if is_foreign(line) or line in missing else line
        for line in without_missing_locales(lines, report)))


def adapt_configuration(server: Server, copy: Path, name: str, report: Report) -> None:
    """Runs before the copy is installed, while it is still known whose files are whose."""
    inherited = files.read(copy / files.AUTO_CONF).splitlines(keepends=True)
    own = files.read(server.auto_conf).splitlines(keepends=True)
    if server.config_file.exists():
        inherited = [line for line in inherited
                     if not settings.is_per_node(files.name_in_line(line))]
        for unused in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):
            (copy / unused).unlink(missing_ok=True)
    elif (copy / "postgresql.conf").exists():
        repair_config_file(server, copy, lambda line: files.name_in_line(line) in LOCATIONS, report)
        inherited += [files.setting_line("cluster_name", name),
                      files.setting_line("quorum.leader_priority", "0")]
    inherited = without_missing_locales(inherited, report)

    # Of several lines for one setting the last counts, but pg_file_settings would list them all.
    last = {files.name_in_line(line): line.rstrip("\n") + "\n" for line in inherited + own}
    files.write(copy / files.AUTO_CONF, "".join(line for key, line in last.items() if key))


def complete_configuration(server: Server, donor: Connection) -> None:
    """A backup of a Debian cluster has no configuration files, which are in /etc there."""
    if server.config_file.parent != server.data:
        return
    if not server.config_file.exists():
        rows = donor.run("SELECT name, setting FROM pg_settings WHERE source = 'configuration file'")
        files.write(server.config_file, "".join(
            files.setting_line(name, value) for name, value in rows
            if not settings.is_per_node(name)))
    complete_login_files(server)


def complete_login_files(server: Server) -> None:
    contents: dict[str, str] = {"hba_file": "local  all  all  peer\n", "ident_file": ""}
    for setting, text in contents.items():
        path = Path(server.setting(setting))
        if path.parent == server.data and not path.exists():
            files.write(path, text)
