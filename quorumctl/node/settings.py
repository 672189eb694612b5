"""The settings that a node needs.  They are written to postgresql.auto.conf."""

import re
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Iterable, Mapping, Optional

from ..base import files
from ..base.address import Address
from ..base.db import Connection
from ..base.errors import Refused, UsageError
from ..base.report import Report
from .server import Server

Settings = dict[str, str]

# The default of 8 workers is enough to run, but not for parallel apply.
MINIMUM = {"max_worker_processes": 16, "max_wal_senders": 10}

# For a new cluster: two workers for each of 30 written databases, and room for parallel apply, loads and queries.
# A node that joins takes its donor's value, because the others would fall short of a leader that had more.
AMPLE_WORKERS = 96

# A node needs as much of these as the others.  With less of most, a standby does not run.
CAPACITY = ("max_connections", "max_worker_processes", "max_wal_senders",
            "max_locks_per_transaction", "max_prepared_transactions", "max_replication_slots")

LIBRARY_LISTS = ("shared_preload_libraries", "session_preload_libraries", "local_preload_libraries")

WILDCARDS = ("*", "0.0.0.0", "::")

# Names the node whose archiving quorumctl has turned off; see src/replica/health/archive_check.c.
ARCHIVING_STOPPED = "quorumctl.archiving_stopped"

# Keeps the library from adding prepared transactions; see src/transaction/prepared/two_phase_guard.c.
PLAIN_STANDBYS = "quorumctl.plain_standbys"

# A member that still runs release 1.5 may have these, which this release does not know.
REMOVED = ("quorum.defer_read_barrier", "quorum.foreign_key_actions", "quorum.independent")

# The patterns of each kind of setting that belongs to the machine.
PER_NODE, TUNING, OVERRIDABLE = (
    re.findall(kind + r'\("(.+?)"\)', Path(__file__).parent.with_name("machine_settings.def").read_text())
    for kind in ("PER_NODE", "TUNING", "OVERRIDABLE"))

# With a line of this name, a node keeps its value when the cluster stores another default (config_files.c).
DEFAULT_PREFIX = "quorumctl.default_"


def is_per_node(name: str) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in PER_NODE)


def is_shared(name: str) -> bool:
    """Whether all nodes need the same value, so that a failover changes nothing for clients."""
    return not any(fnmatchcase(name, pattern) for pattern in PER_NODE + TUNING)


def is_overridable(name: str) -> bool:
    """Whether the cluster can store a default for this setting of the machine."""
    return any(fnmatchcase(name, pattern) for pattern in OVERRIDABLE) and not is_per_node(name)


def parse_pairs(texts: list[str], option: str) -> dict[str, str]:
    if not all("=" in text for text in texts):
        raise UsageError(f"{option} takes two values with an equals sign between them")
    return {name: value for name, _, value in (text.partition("=") for text in texts)}


def parse_overrides(texts: list[str]) -> Settings:
    """The values of --set."""
    overrides = {files.check_setting_name(name): value for name, value in parse_pairs(texts, "--set").items()}
    for name, value in overrides.items():
        files.setting_line(name, value)  # refuses it before the first step
    return overrides


def parse_host(text: str) -> Address:
    node = Address.parse(text)
    if node.is_network or node.host in WILDCARDS:
        raise UsageError("--host takes the address at which the other nodes reach this one")
    return node


def split(value: str) -> list[str]:
    return [item.strip() for item in value.split(",") if item.strip()]


def with_libraries(value: str, libraries: Iterable[str]) -> str:
    def stem(library: str) -> str:
        return library.strip('"').rpartition("/")[2].removesuffix(".so")

    for library in libraries:
        if stem(library) not in map(stem, split(value)):
            value = ", ".join([*split(value), library])
    return value


def check_change(name: str, value: Optional[str], database: str) -> None:
    """Refuses what would take a node out of its cluster at the next start.  None is a reset."""
    if name == "shared_preload_libraries" and (value is None
                                               or with_libraries(value, ["pg_quorum"]) != value):
        raise Refused("shared_preload_libraries must contain pg_quorum")
    if name == "quorum.database" and value != database:
        raise Refused(f'quorum.database must remain "{database}"')
    if name == "wal_level" and (value or "").lower() == "minimal":
        raise Refused("with wal_level minimal, a server that has walsenders does not start")
    if name in ("listen_addresses", "port") and value is None:
        raise Refused(f"after a reset of {name}, the nodes might not reach each other",
                      "Use ALTER SYSTEM on one node at a time.")


def _with_listener(value: str, node: Address) -> str:
    listeners = split(value)
    wanted = set(node.networks())
    if "*" in listeners:
        return value
    for listener in listeners:
        if listener in WILDCARDS:
            if any((":" in network) == (listener == "::") for network in wanted):
                return value
        elif wanted & set(Address(listener).networks()):
            return value
    return ",".join([*listeners, node.host])


def check_listeners(connection: Connection, node: Address, value: str) -> None:
    """A node that does not listen at its own address now is behind NAT, and cannot be judged."""
    current = connection.setting("listen_addresses")
    if _with_listener(current, node) == current and _with_listener(value, node) != value:
        raise Refused(f"{connection.label} would no longer listen at its address {node.host}",
                      "Use ALTER SYSTEM on one node at a time.")


def listen_at(wanted: Settings, aliases: Iterable[Address]) -> None:
    for alias in aliases:
        wanted["listen_addresses"] = _with_listener(wanted["listen_addresses"], alias)


def in_files(node: Connection) -> Optional[dict[str, str]]:
    """None if this role cannot read them."""
    if node.value("SELECT has_table_privilege('pg_file_settings', 'SELECT')"
                  " AND has_function_privilege('pg_show_all_file_settings()', 'EXECUTE')"):
        return {name: value for name, value in node.run(
            "SELECT lower(name), setting FROM pg_file_settings WHERE name IS NOT NULL ORDER BY seqno")}
    if node.value("SELECT has_function_privilege(to_regprocedure('quorum.file_settings()'), 'EXECUTE')"):
        return {name: value for name, value in node.run("SELECT * FROM quorum.file_settings()")}
    return None


def for_node(server: Server, database: str, node: Address, libraries: Iterable[str] = ()) -> Settings:
    wanted = {"shared_preload_libraries": with_libraries(server.setting("shared_preload_libraries"),
                                                         [*libraries, "pg_quorum"]),
              "quorum.database": database,
              "listen_addresses": _with_listener(server.setting("listen_addresses"), node)}
    for name, minimum in MINIMUM.items():
        wanted[name] = str(max(int(server.setting(name)), minimum))
    return wanted


def has_standbys(primary: Connection) -> bool:
    """Links between nodes appear in pg_stat_replication too, but stay in the state "startup"."""
    return bool(primary.setting("synchronous_standby_names") or primary.value(
        "SELECT true FROM pg_stat_replication WHERE state <> 'startup'"
        " UNION SELECT true FROM pg_replication_slots WHERE slot_type = 'physical'"))


def protect_standbys(server: Server, local: Connection, wanted: Settings, report: Report) -> None:
    """A hot standby stops replaying when its primary has higher limits than it has."""
    if has_standbys(local):
        for name in MINIMUM:
            if (value := wanted.pop(name)) != server.setting(name):
                report.warn(f"{name} stays at {server.setting(name)} because this server has "
                            f"standbys; raise it to {value} after they have joined or raised theirs")

        # A server that has the library already has raised max_prepared_transactions with it.
        if "pg_quorum" not in local.setting("shared_preload_libraries"):
            wanted[PLAIN_STANDBYS] = "on"
            report.warn("because this server has standbys, a transaction cannot write both replicated and local "
                        f"tables until they have joined; or let them load pg_quorum, reset {PLAIN_STANDBYS} "
                        "and restart")


def of_pg_quorum(donor: Connection) -> Settings:
    return {name: value for name, value in donor.run(
        "SELECT name, setting FROM pg_settings WHERE name LIKE 'quorum.%'"
        " AND source IN ('configuration file', 'command line')") if not is_per_node(name) and name not in REMOVED}


def for_joiner(server: Server, donor: Connection, node: Address) -> Settings:
    wanted = for_node(server, donor.database, node, split(donor.setting("shared_preload_libraries")))
    listeners = server.setting("listen_addresses")
    if listeners == donor.setting("listen_addresses") and not server.is_running():
        # A copy has inherited the donor's own addresses.
        general = [item for item in split(listeners) if item in (*WILDCARDS, "localhost")]
        wanted["listen_addresses"] = _with_listener(",".join(general), node)
    for name in CAPACITY:
        needed = int(donor.setting(name))

        # From PostgreSQL 19 on, the same lock table takes twice the value.
        if name == "max_locks_per_transaction" and \
                donor.major_version < 19 <= int(server.setting("server_version_num")) // 10000:
            needed *= 2
        wanted[name] = str(max(int(wanted.get(name) or server.setting(name)), needed))
    if server.setting(PLAIN_STANDBYS) == "on":
        wanted[PLAIN_STANDBYS] = "off"  # a copy has inherited it
    if donor.setting("wal_level") == "logical":
        wanted["wal_level"] = "logical"
    wanted.update(of_pg_quorum(donor))
    if node.port is not None:
        wanted["port"] = str(node.port)
    return wanted


def write(server: Server, wanted: Mapping[str, str], report: Report) -> None:
    before = {name: server.setting(name) for name in wanted}
    changes = {name: value for name, value in wanted.items() if before[name] != value}
    if overridden := [name for name in server.command_line() if name in changes]:
        server.drop_options(overridden)
        report.warn(f"the server's command line sets {', '.join(overridden)}; quorumctl starts it "
                    "without that, and so must whatever else starts it")
    # A value with a unit differs from what the server reports, even after it was written.
    # Of several lines for one setting, the last counts.
    written = {files.name_in_line(line): line
               for line in files.read(server.auto_conf).splitlines(keepends=True)}
    changes = {name: value for name, value in changes.items()
               if files.setting_line(name, value) != written.get(name)}
    for name, value in changes.items():
        server.check_setting(name, value)
    if changes and report.step(f'set {", ".join(changes)} in "{server.auto_conf}"'):
        overrides = {DEFAULT_PREFIX + name.rpartition(".")[2]: "overridden"
                     for name in changes if is_overridable(name)}
        files.change_settings(server.auto_conf, {**changes, **overrides})


def need_restart(local: Connection, wanted: Mapping[str, str]) -> list[str]:
    """Those that the running server does not have, and cannot get by a reload."""
    running = dict((name, value) for name, value in local.run(
        "SELECT lower(name), setting FROM pg_settings WHERE context = 'postmaster'"))
    # A reload does not replace a value from the command line either.
    running.update((name, value) for name, value in local.run(
        "SELECT lower(name), setting FROM pg_settings WHERE source = 'command line'"))
    return [name for name, value in wanted.items() if running.get(name, value) != value
            and local.value("SELECT current_setting(%s)", name) != value]
