"""The PostgreSQL server on this machine: a plain data directory, or a cluster of Debian."""

import argparse
import fcntl
import json
import math
import os
import pwd
import re
import shlex
import shutil
import sys
import time
from pathlib import Path
from typing import Iterable, Optional

from ..base import account, files, passwords
from ..base.account import Account
from ..base.db import Connection
from ..base.errors import Failure, Refused, Unreachable, UsageError

POLL_SECONDS = 0.05
LOCK_TIMEOUT_SECONDS = 10
BORROW_SECONDS = 60
ADVISORY_LOCK = int.from_bytes(b"quorumct", "big")
PG_CTL_WAIT = ("--silent", "--wait", "--timeout=86400")

# This server may not have loaded pg_quorum, which would take back what a database's owner has set.
LOCAL_OPTIONS = ("role=none", "exit_on_error=off", "idle_in_transaction_session_timeout=0",
                 "standard_conforming_strings=on", "quote_all_identifiers=off", "transform_null_equals=off")

# Lines of postmaster.pid.
PID, PORT, SOCKET_DIRECTORY, LISTEN_ADDRESS, STATUS = 0, 3, 4, 5, 7

# Options of postgres that take an argument, and the settings that they stand for.
SHORT_OPTIONS = {"-h": "listen_addresses", "-k": "unix_socket_directories", "-p": "port",
                 "-B": "shared_buffers", "-N": "max_connections"}

DATA_DIRECTORY = re.compile(r"^\s*data_directory\s*=?\s*'(/(?:[^'\n]|'')*)'", re.MULTILINE | re.IGNORECASE)

# By data directory, so that one command can call another.
_lock_descriptors: dict[Path, int] = {}


class Server:
    """A plain data directory, which pg_ctl controls."""

    def __init__(self, data: Path, owner: Account, arguments: argparse.Namespace) -> None:
        self.data = data
        self.owner = owner
        self._dropped: set[str] = set()

        # What the server gets as -D.  That may be a directory which has only the configuration.
        self._directory: Path = arguments.pgdata.resolve() if arguments.pgdata else data
        if self._directory == data and (last := self._last_directory()) and data_of(last) == data:
            self._directory = last
        self.config_file = data / self.command_line().get("config_file",
                                                          self._directory / "postgresql.conf")
        self.superuser: str = arguments.username or owner.name
        self.lock_descriptor = -1
        self._bindir: Optional[Path] = arguments.bindir
        self._log: Path = arguments.log or self._current_log() or data / "log" / "server.log"
        self.environment = self._current_environment() or owner.environment()
        for path in (data, self._directory, self._log, self._bindir):
            # pg_ctl passes these to a shell, in double quotes.
            if re.search(r'["$`\\\n]', str(path)):
                raise UsageError(f'pg_ctl cannot use the path "{path}"',
                                 "It must not contain quotes, backslashes or dollar signs.")

    # ---- what it is ----

    @property
    def auto_conf(self) -> Path:
        return self.data / files.AUTO_CONF

    def _variables(self) -> dict[str, str]:
        return self.environment

    @property
    def home(self) -> Path:
        return Path(self._variables().get("HOME", self.owner.home))

    @property
    def passfile(self) -> Path:
        """Where the server's own libpq looks for passwords."""
        return Path(self._variables().get("PGPASSFILE", self.home / ".pgpass"))

    def identity(self, field: str) -> Optional[str]:
        """From the identity file, which only a member or a removed member has."""
        identity = files.read(self.data / "pg_quorum" / "pgsql_tmp_journal" / "identity")
        match = re.search(f"^{field} = (.*)$", identity, re.MULTILINE)
        if not match:
            return None
        return re.sub(r"\\x(..)", lambda escape: chr(int(escape[1], 16)), match[1])

    @property
    def node_name(self) -> Optional[str]:
        return self.identity("node_name")

    @property
    def cluster_id(self) -> Optional[int]:
        digits = self.identity("cluster_id") or ""
        return int(digits, 16) if re.fullmatch("[0-9A-F]+", digits) else None

    def find_programs(self, major: Optional[int] = None) -> None:
        """Chooses the programs of that major version; by default, of the data directory's."""
        major = major or int(files.read(self.data / "PG_VERSION") or 0)
        if self._bindir is None:
            running = files.read(self.data / "postmaster.opts").partition(' "')[0].strip()
            candidates = [running, os.environ.get("QUORUMCTL_BINDIR", "") + "/postgres",
                          shutil.which("postgres"), f"/usr/lib/postgresql/{major}/bin/postgres"]
            for candidate in filter(None, candidates):
                if os.access(candidate, os.X_OK) and major in (0, major_version(Path(candidate))):
                    self._bindir = Path(candidate).absolute().parent
                    break
            else:
                raise Refused(f"could not find the programs of PostgreSQL {major or ''}".strip(),
                              "Name their directory with --bindir.")

    def program(self, name: str) -> Path:
        self.find_programs()
        assert self._bindir is not None
        return self._bindir / name

    def _last_directory(self) -> Optional[Path]:
        match = re.search(r' "-D(?:" ")?(/.*?)"(?= "|$)', files.read(self.data / "postmaster.opts"))
        return Path(match[1]).resolve() if match else None

    def _last_options(self) -> list[tuple[str, str, list[str]]]:
        """Each option of its last start: the setting that it changes, the value, and its words."""
        line = files.read(self.data / "postmaster.opts").strip()
        words = iter(re.findall(r'"(.*?)"(?= "|$)', line))
        options = []
        for word in words:
            if word in ("-c", "-D", *SHORT_OPTIONS):
                flag, value = word, next(words, "")
                spelling = [flag, value]
            else:
                flag, value, spelling = word[:2], word[2:], [word]
            name = SHORT_OPTIONS.get(flag, "")
            if flag in ("-c", "--"):
                name, _, value = value.partition("=")
            if flag != "-D":
                options.append((name.replace("-", "_").lower(), value, spelling))
            elif os.path.isabs(value) and Path(value).resolve() not in (self.data, self._directory):
                return []  # the file was copied from another server
        return options

    def command_line(self) -> dict[str, str]:
        """The settings that its command line overrides."""
        return {name: value for name, value, _ in self._last_options()
                if name and name not in self._dropped}

    def drop_options(self, names: Iterable[str]) -> None:
        """The next start leaves them out, so that the configuration files count."""
        self._dropped.update(names)

    def options(self) -> list[str]:
        """The command line of its last start, which a restart must keep."""
        return [word for name, _, spelling in self._last_options() if name not in self._dropped
                for word in spelling]

    def setting(self, name: str) -> str:
        """The value, in its base unit, that the next start would use."""
        command = [self.program("postgres"), "-C", name, "-D", self._directory, *self.options()]
        try:
            return account.run(command, self.environment).rstrip("\n")
        except Failure:
            if "." not in name:
                raise

        # postgres -C loads no library, so it knows their settings only if a file has them.  Its
        # message may be in any language; another setting shows whether the files are at fault.
        self.setting("port")
        return ""

    def check_setting(self, name: str, value: str) -> None:
        """With an invalid value in its configuration, the server would not start again."""
        if "." in name:
            return  # postgres -C accepts any value, and ps would show one that is a secret
        try:
            account.run([self.program("postgres"), "-C", "port", "-D", self._directory,
                         *self.options(), "-c", f"{name}={value}"], self.environment)
        except Failure as failure:
            raise UsageError(str(failure)) from None

    def system_identifier(self) -> Optional[int]:
        return system_identifier(self.data)

    def lock(self) -> None:
        """Keeps out a second quorumctl, and waits for the children of one that was killed."""
        known = _lock_descriptors.get(self.data)
        if known is None or not os.path.samestat(os.fstat(known), self.data.stat()):  # a disk has been mounted
            _lock_descriptors[self.data] = os.open(self.data, os.O_RDONLY)
        self.lock_descriptor = _lock_descriptors[self.data]
        deadline = time.monotonic() + LOCK_TIMEOUT_SECONDS
        while True:
            try:
                fcntl.flock(self.lock_descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return
            except BlockingIOError:
                if time.monotonic() > deadline:
                    raise Refused(f'another quorumctl is working on "{self.data}"') from None
                time.sleep(POLL_SECONDS)

    # ---- its process ----

    def _pid_file(self) -> list[str]:
        """Empty unless the process exists and works in this directory."""
        lines = files.read(self.data / "postmaster.pid").splitlines()
        if not lines or not lines[PID].isdigit():
            return []
        try:
            if Path(os.readlink(f"/proc/{lines[PID]}/cwd")) != self.data:
                return []
        except (FileNotFoundError, ProcessLookupError):
            return []
        except PermissionError:
            # Containers may hide that link.  A zombie has no command line.
            if "post" not in files.read(Path(f"/proc/{lines[PID]}/cmdline")):
                return []
        return [line.strip() for line in lines] + [""] * STATUS

    def _current_environment(self) -> dict[str, str]:
        try:
            text = files.read(Path(f"/proc/{self._pid_file()[PID]}/environ"))
        except (IndexError, OSError):
            return {}
        return dict(entry.split("=", 1) for entry in text.split("\0") if "=" in entry)

    def _current_log(self) -> Optional[Path]:
        try:
            log = Path(os.readlink(f"/proc/{self._pid_file()[PID]}/fd/2"))
        except (IndexError, OSError):
            return None
        return log if log.is_absolute() and log.is_file() else None

    def state(self) -> Optional[str]:
        """As postmaster.pid has it, such as "starting" or "ready".  None if it is not running."""
        lines = self._pid_file()
        return lines[STATUS] or "starting" if lines else None

    def is_running(self) -> bool:
        """Waits for the end of a shutdown that is in progress."""
        while (lines := self._pid_file()) and lines[STATUS] == "stopping":
            time.sleep(POLL_SECONDS)
        return bool(lines)

    def is_main_process(self) -> bool:
        """Whether a container ends with this server, which is its process 1 or the child of the image's supervisor."""
        lines = self._pid_file()
        return bool(lines) and lines[PID] in ("1", self._current_environment().get("QUORUMCTL_SUPERVISED_PID"))

    def check_may_stop(self, hint: str) -> None:
        """This command would end with the container."""
        if self.is_main_process():
            raise Refused("the server is the main process of a container", hint)

    def send_signal(self, number: int) -> None:
        if lines := self._pid_file():
            os.kill(int(lines[PID]), number)

    def _control(self, action: str) -> None:
        self._log.parent.mkdir(mode=0o700, exist_ok=True)
        try:
            account.run([self.program("pg_ctl"), action, *PG_CTL_WAIT, "--mode=fast", "--pgdata",
                         self._directory, "--log", self._log,
                         "--options", shlex.join(self.options())], self.environment)
        except Failure as failure:
            raise self.failure(str(failure)) from None

        # From version 18 on, pg_ctl reports success if a cleanly stopped standby fails to start.
        if action != "stop" and not self.is_running():
            raise self.failure("the server did not start")

    def failure(self, message: str) -> Failure:
        """With the end of the server's log."""
        return Failure("\n".join([message, *last_lines(self._log)]), f'See "{self._log}".')

    def start(self) -> None:
        try:
            self._control("start")
        except Failure:
            # An interrupted run may have started it first.  And pg_ctlcluster gives up after a
            # minute, which a long recovery exceeds.
            if not self.is_running():
                raise

    def stop(self) -> None:
        self._control("stop")

    def restart(self) -> None:
        """In one program, which starts the server again even if quorumctl is killed."""
        self._control("restart")

    def endpoint(self) -> tuple[str, str]:
        """The host and the port for a local connection, in libpq's form.  Waits while the server starts or recovers."""
        while (lines := self._pid_file()) and lines[STATUS] in ("", "starting"):
            time.sleep(POLL_SECONDS)
        if not lines:
            raise Unreachable(f'the server in "{self.data}" is not running')
        if lines[SOCKET_DIRECTORY]:
            host = lines[SOCKET_DIRECTORY]
            host = host if host.startswith("@") else str(self.data / host)
        else:
            host = lines[LISTEN_ADDRESS]
            host = "localhost" if host in ("*", "0.0.0.0", "::") else host
        return host, lines[PORT]

    def connect(self, database: str, encoding: str = "UTF8", as_walsender: bool = False) -> Connection:
        """As a superuser.  Waits while the server starts or recovers.

        SQL_ASCII works in every database, for statements that have nothing but ASCII.
        """
        host, port = self.endpoint()
        options = [os.environ.get("PGOPTIONS", ""), *(f"-c {option}" for option in LOCAL_OPTIONS)]

        # Every parameter is given, so that libpq's environment cannot lead elsewhere.
        return Connection({"host": host, "hostaddr": "", "port": port, "dbname": database,
                           "user": self.superuser, "passfile": str(self.passfile),
                           "target_session_attrs": "any", "options": " ".join(options),
                           **({"replication": "database"} if as_walsender else {})},
                          "this server", encoding)

    def connect_to_watch(self, database: str, name: str) -> tuple[Connection, float]:
        """For frequent queries, which are not logged.  Also returns when to close it, by time.monotonic()."""
        try:
            local, expiry = self.connect(database), math.inf
        except Unreachable as failure:
            # Clients that are superusers can take the reserved slots too.  Walsenders have their own,
            # of which one is borrowed for a while.
            try:
                local, expiry = self.connect(database, as_walsender=True), time.monotonic() + BORROW_SECONDS
            except Unreachable:
                raise failure from None
        local.run("SET application_name = %s; SET log_statement = none; SET log_min_duration_statement = -1;"
                  " SET log_duration = off", f"quorumctl {name}")
        return local, expiry

    def connect_to_change(self, database: str, encoding: str = "UTF8") -> Connection:
        """Also waits for the session of a killed run, whose last statement may yet commit."""
        local = self.connect(database, encoding)
        local.run("SELECT pg_advisory_lock(%s)", ADVISORY_LOCK)
        return local


class DebianServer(Server):
    """A cluster of postgresql-common, with its configuration in /etc/postgresql."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        match = re.fullmatch(r"([0-9]+)[/-](\w[\w.-]*)", arguments.cluster, re.ASCII)
        if not match:
            raise UsageError("--cluster takes a version and a name, such as 15/main")
        self._words = [match[1], match[2]]
        self.instance = "-".join(self._words)  # of systemd's units
        try:
            info = json.loads(account.run(["pg_lsclusters", "--json", *self._words]))[0]
        except Failure as failure:
            raise Refused(str(failure), "pg_createcluster creates a cluster.") from None
        self._config_directory = Path(info["configdir"])
        owner = Account(int(info.get("owneruid") or self._config_directory.stat().st_uid))

        # The rule of pg_ctlcluster.  Whoever may change data_directory must not choose the account that root assumes.
        if os.getuid() == 0 and int(info.get("configuid") or 0) not in (0, owner.uid):
            raise Refused("postgresql.conf belongs neither to root nor to the owner of the data directory")
        super().__init__(Path(info["pgdata"]).resolve(), owner, arguments)
        self.config_file = self._config_directory / "postgresql.conf"
        self._bindir = Path(f"/usr/lib/postgresql/{match[1]}/bin")
        self._log = Path(info.get("logfile") or self._log)

    def _variables(self) -> dict[str, str]:
        """pg_ctlcluster gives the server only the variables of the cluster's environment file."""
        return dict(re.findall(r"^\s*(\w+)\s*=\s*'?([^'#\n]*[^'#\s])",
                               files.read(self._config_directory / "environment"), re.MULTILINE))

    def command_line(self) -> dict[str, str]:
        return {}

    def options(self) -> list[str]:
        return ["-c", f"config_file={self.config_file}"]

    def _control(self, action: str) -> None:
        account.run(["pg_ctlcluster", *self._words, action], self.owner.environment(),
                    as_caller=True)


def data_of(directory: Path) -> Path:
    """The data directory of a server that is started with this directory as -D."""
    try:
        named = DATA_DIRECTORY.findall(files.read(directory / "postgresql.conf"))
    except OSError:
        return directory
    if not named or (directory / "PG_VERSION").exists():
        return directory
    return Path(named[-1].replace("''", "'")).resolve()


def system_identifier(data: Path) -> Optional[int]:
    try:
        with open(data / "global" / "pg_control", "rb") as control:
            return int.from_bytes(control.read(8), sys.byteorder)
    except FileNotFoundError:
        return None


def major_version(postgres: Path) -> int:
    match = re.search(r"\) ([0-9]+)", account.run([postgres, "--version"]))
    return int(match[1]) if match else 0


def last_lines(log: Path) -> list[str]:
    if not log.is_file():
        return []
    with open(log, "rb") as file:
        file.seek(max(log.stat().st_size - 2000, 0))
        return file.read().decode(errors="replace").splitlines()[-5:]


def find(arguments: argparse.Namespace, may_be_new: bool = False) -> Server:
    """The server that the command line names.  This process then acts as its account."""
    server: Server
    if arguments.cluster:
        server = DebianServer(arguments)
    elif arguments.pgdata:
        data = data_of(arguments.pgdata.resolve())
        if data.exists():
            uid = data.stat().st_uid
        else:
            uid = os.getuid() or pwd.getpwnam("postgres").pw_uid
        server = Server(data, Account(uid), arguments)
        if server.config_file.is_relative_to("/etc/postgresql") and (
                server.config_file.with_name("start.conf").exists()):
            raise UsageError(f'"{data}" belongs to a cluster of Debian',
                             "Name it with --cluster; pg_lsclusters lists the clusters.")
    else:
        raise UsageError("no server is named", "Use --cluster or -D.")

    if not may_be_new and not (server.data / "PG_VERSION").exists():
        raise Refused(f'"{server.data}" is not a data directory')
    if not server.data.exists() and not arguments.dry_run:
        server.data.mkdir(mode=0o700)
        if os.getuid() == 0:
            os.chown(server.data, server.owner.uid, server.owner.gid, follow_symlinks=False)
    server.owner.assume(server.home)
    passwords.data_directory = server.data
    return server
