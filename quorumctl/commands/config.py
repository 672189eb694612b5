"""config: shows the settings that differ between nodes, or changes one on all of them."""

import argparse
import re
from typing import Optional

from ..base import files
from ..base.db import Connection, Row
from ..base.errors import Exit, Failure, Refused, Unreachable, UsageError
from ..base.report import Report, table
from ..membership import cluster as clusters
from ..membership.cluster import Cluster
from ..node import independent, server_settings, settings

# These may contain passwords.
SECRET = ("primary_conninfo", "ssl_passphrase_command", "archive_command", "restore_command")

# Their values are lists of quoted items, which ALTER SYSTEM takes as separate strings.
QUOTED_LISTS = ("search_path", "temp_tablespaces", "unix_socket_directories", *settings.LIBRARY_LISTS)

# Each node lists here the stored changes that it has loaded (src/replica/config/config_files.c).
RECEIVED = "quorumctl.stored_changes"

UTC_NAMES = ("utc", "uct", "gmt", "universal", "zulu", "greenwich")
BOOLEANS = {"true": "on", "yes": "on", "on": "on", "false": "off", "no": "off", "off": "off"}


def _concerns_witness(name: str) -> bool:
    """A witness serves no clients, and has no tables or slots."""
    return name.startswith("quorum.") and name != "quorum.cluster_slots" or settings.is_per_node(name)


def _meaning(name: str, setting: server_settings.Setting) -> object:
    """SHOW gives numbers, booleans and enums one spelling, but not strings, or settings without a definition."""
    value = setting.value
    if name in settings.LIBRARY_LISTS:
        return frozenset(item.removeprefix("$libdir/").removesuffix(".so") for item in _items(name, value))
    if name in QUOTED_LISTS:
        return tuple(item.strip('"') if item.startswith('"') else item.lower() for item in settings.split(value))
    if name.endswith("timezone"):
        return "utc" if value.lower().removeprefix("etc/") in UTC_NAMES else value
    if name.startswith("lc_"):
        return re.sub("^posix$", "c", value.lower().partition(".")[0])
    return value if setting.context else BOOLEANS.get(value.lower(), value)


def _differs(name: str, by_node: dict[str, server_settings.Setting], nodes: list[str]) -> bool:
    found = [by_node[node] for node in nodes if node in by_node]

    # Another major version may lack a built-in setting, or have another default.
    if not settings.is_per_node(name) and all(each.is_default and not each.is_pending for each in found):
        return False
    return (len({(_meaning(name, each), each.is_pending) for each in found}) > 1
            or len(found) < len(nodes) and not all(each.context for each in found))


def _show(cluster: Cluster, name: Optional[str], per_node_too: bool, report: Report) -> Exit:
    values: dict[str, dict[str, server_settings.Setting]] = {}
    names = []
    members = cluster.members()
    for member in members:
        try:
            with cluster.connect(member) as node:
                found = server_settings.read(node, report)
                if name is not None and name not in found and (shown_value := node.value(
                        "SELECT current_setting(%s, %s)", name, "." in name)) is not None:
                    found[name] = server_settings.Setting(shown_value)
        except Unreachable as failure:
            report.warn(str(failure))
            continue
        names.append(member["node_name"])
        for setting, each in found.items():
            values.setdefault(setting, {})[member["node_name"]] = each
    if name is not None and names and name not in values:
        raise Refused(f'unrecognized configuration parameter "{name}"')

    data_nodes = [member["node_name"] for member in members
                  if member["node_name"] in names and member["role"] != "witness"]
    shown = {setting: {node: "(hidden)" if setting in SECRET and each.value
                       else each.value + (" (restart pending)" if each.is_pending else "")
                       for node, each in by_node.items()}
             for setting, by_node in sorted(values.items())
             if setting == name or name is None and (per_node_too or not settings.is_per_node(setting))
             and _differs(setting, by_node, names if per_node_too or _concerns_witness(setting) else data_nodes)}
    report.result["settings"] = shown
    if shown:
        report.say(*table([["SETTING", *names]] + [
            [setting, *(by_node.get(node, "-") for node in names)]
            for setting, by_node in shown.items()]))
    else:
        report.say("No settings differ.")
    return Exit.OK if len(names) == len(members) else Exit.DEGRADED


def _items(name: str, value: str) -> list[str]:
    return [item.strip('"') for item in settings.split(value)] if name in QUOTED_LISTS else [value]


def _statement(node: Connection, name: str, value: Optional[str]) -> str:
    settings.check_change(name, value, node.database)
    target = ".".join(map(node.identifier, name.split(".")))
    if value is None:
        return f"ALTER SYSTEM RESET {target}"
    items = _items(name, value)
    if not items:
        raise UsageError(f"ALTER SYSTEM cannot make {name} empty", "Use --reset.")
    return f"ALTER SYSTEM SET {target} = {', '.join(map(node.literal, items))}"


def _as_in_file(node: Connection, name: str, value: str) -> str:
    """As ALTER SYSTEM writes it."""
    if name not in QUOTED_LISTS:
        return value
    return ", ".join(node.value("SELECT quote_ident(%s)", item) for item in _items(name, value))


def _check_value(node: Connection, name: str, value: Optional[str]) -> None:
    if clusters.may_call(node, "quorum.check_setting"):
        node.run("SELECT quorum.check_setting(%s, %s)", name, value and _as_in_file(node, name, value))
    elif value is not None and name in settings.LIBRARY_LISTS and not (
            set(settings.split(value)) <= {"pg_quorum", *settings.split(node.setting(name))}):
        raise Refused(f"could not check that the libraries are installed on {node.label}",
                      "That needs a member of quorum_admin. Or use ALTER SYSTEM on one node at a time.")


def _reload(node: Connection) -> None:
    before = node.value("SELECT pg_conf_load_time()")
    node.run(f"SELECT {clusters.reload_function(node)}()")

    def check() -> None:
        if node.value("SELECT pg_conf_load_time()") == before:
            raise Failure(f"{node.label} has not reloaded its configuration")

    clusters.retry(check)


def _check_alter_system(node: Connection, name: str, value: Optional[str]) -> None:
    node.run("SELECT current_setting(%s)", name)
    if not (node.value("SELECT has_parameter_privilege(%s, 'ALTER SYSTEM')", name)
            and clusters.may_call(node, clusters.reload_function(node))):
        place = "that node" if clusters.is_witness(node) else "the leader"
        raise Refused(f'role "{node.user}" may not change {name} on {node.label}',
                      f"Connect with -d as a superuser, or on {place} run: "
                      f"GRANT ALTER SYSTEM ON PARAMETER {name} TO {node.identifier(node.user)}")
    _check_value(node, name, value)


def _members_to_change(cluster: Cluster, name: str, value: Optional[str], report: Report) -> list[Row]:
    """A witness has its own roles and packages.  It is left out if it neither needs nor accepts the change."""
    def is_left_out(member: Row) -> bool:
        if _concerns_witness(name) or member["role"] not in ("witness", "learner"):
            return False
        is_witness = bool(member["role"] == "witness")
        try:
            with cluster.connect(member) as node:
                is_witness = clusters.is_witness(node)
                if is_witness:
                    _check_alter_system(node, name, value)
        except Failure:
            return is_witness
        return False

    members = []
    for member in cluster.members():
        if is_left_out(member):
            report.say(f"{member['node_name']} is a witness and serves no clients, so it keeps its own {name}.")
        else:
            members.append(member)
    return members


# pg_settings does not show what the database has set, because that is taken back for our sessions.
SOURCE = """
    SELECT CASE WHEN EXISTS (SELECT FROM pg_db_role_setting JOIN pg_database AS d ON d.oid = setdatabase,
        unnest(setconfig) AS entry WHERE datname = current_database() AND setrole = 0 AND entry ^@ (name || '='))
        THEN 'database' ELSE source END, pending_restart
    FROM pg_settings WHERE lower(name) = %s"""


def _finish(nodes: dict[str, Connection], name: str, is_complete: bool, report: Report) -> Exit:
    """The nodes are those that have loaded the change."""
    pending = []
    for key, node in nodes.items():
        for source, is_pending in node.run(SOURCE, name):
            if source in ("command line", "database"):
                report.warn(f"on {key}, the {source} overrides {name}")
            if is_pending:
                pending.append(key)
    report.result["restart_needed"] = pending
    if pending:
        report.say(f"Restart {', '.join(pending)}, one at a time.")
        return Exit.RESTART_NEEDED
    return Exit.OK if is_complete else Exit.DEGRADED


def _action(name: str, value: Optional[str], key: str) -> str:
    return f"{'reset' if value is None else 'set'} {name} on {key}"


def _pass_on_warnings(nodes: dict[str, Connection], report: Report) -> None:
    for key, node in nodes.items():
        for warning in node.take_warnings():
            report.warn(f"on {key}, {warning}")


def _change_each(cluster: Cluster, members: list[Row], name: str, value: Optional[str], report: Report) -> Exit:
    # Nothing changes unless all nodes can be reached, permit it, and accept the value.
    nodes = {member["node_name"]: cluster.connect(member) for member in members}
    if not name.startswith("quorum.") and any(map(independent.has_own_clients, nodes.values())):
        raise Refused(f"the nodes are independent servers, so each has its own value of {name}",
                      "Use ALTER SYSTEM on each server that needs the change.")
    statements = {key: _statement(node, name, value) for key, node in nodes.items()}
    for node in nodes.values():
        _check_alter_system(node, name, value)
    if name == "listen_addresses" and value is not None:
        for member in members:
            settings.check_listeners(nodes[member["node_name"]], clusters.address_of(member), value)
    _pass_on_warnings(nodes, report)
    for key, node in nodes.items():
        if report.step(_action(name, value, key)):
            node.run(statements[key])
            _reload(node)
    return _finish({} if report.dry_run else nodes, name, True, report)


def _wait_for_change(node: Connection, change: int) -> None:
    def check() -> None:
        if f",{change}," not in (node.value("SELECT current_setting(%s, true)", RECEIVED) or ""):
            raise Failure(f"{node.label} has not applied the change yet; see quorum.problems")

    clusters.retry(check)


def _warn_of_override(node: Connection, key: str, name: str, stored: Optional[str], report: Report) -> None:
    if node.value("SELECT sourcefile ~ '/postgresql.auto.conf$' AND NOT pending_restart FROM pg_settings"
                  " WHERE name = %s", name) and (own := (settings.in_files(node) or {}).get(name, stored)) != stored:
        report.warn(f"{key} keeps its own {name}, {own}. To end that, run there: ALTER SYSTEM RESET {name}")


def _change_stored(cluster: Cluster, members: list[Row], name: str, value: Optional[str],
                   report: Report) -> Optional[Exit]:
    """None if the database is not replicated as a whole."""
    nodes = {}
    unreachable = []
    for member in members:
        try:
            nodes[member["node_name"]] = cluster.connect(member)
        except Unreachable as failure:
            unreachable.append(failure)
    if not any(map(clusters.replicates_database, nodes.values())):  # a witness cannot tell
        return None

    entry = cluster.entry
    statement = _statement(entry, name, value)
    entry.run("SELECT current_setting(%s)", name)
    stored = value and _as_in_file(entry, name, value)
    without_tables = [key for key, node in nodes.items()
                      if not node.value("SELECT quorum.check_config('setting', %s, %s)", name, stored)]
    witnesses = [key for key in without_tables if clusters.is_witness(nodes[key])]
    _pass_on_warnings(nodes, report)
    change = 0
    if report.step(f"store the change of {name} in the cluster"):
        entry.run("SET default_transaction_read_only = off")
        change = entry.value("SELECT quorum.set_server_setting(%s, %s)", name, stored)
    for reason in unreachable:
        report.warn(f"{reason}\nA data node gets the change when it returns. "
                    "For a witness, run this command again then.")
    for key in without_tables:
        if key not in witnesses:
            report.warn(f"{key} gets the change with its copy of the data, which has not finished")
            del nodes[key]

    changed = {}
    for key, node in nodes.items():
        try:
            if key in witnesses:  # it has no tables, so the log does not configure it
                _check_alter_system(node, name, value)
            if not report.step(_action(name, value, key)):
                continue
            if key in witnesses:
                node.run(statement)
                _reload(node)
            else:
                _wait_for_change(node, change)
                if settings.is_overridable(name):
                    _warn_of_override(node, key, name, stored, report)
            changed[key] = node
        except Failure as failure:
            report.warn(str(failure))
    return _finish(changed, name, len(nodes if report.dry_run else changed) == len(members), report)


def _change(cluster: Cluster, name: str, value: Optional[str], report: Report) -> Exit:
    members = _members_to_change(cluster, name, value, report)
    if (settings.is_shared(name) or settings.is_overridable(name)) and clusters.can_store_config(cluster.entry):
        if (code := _change_stored(cluster, members, name, value, report)) is not None:
            return code
    return _change_each(cluster, members, name, value, report)


def config(arguments: argparse.Namespace, report: Report) -> Exit:
    name = arguments.setting and files.check_setting_name(arguments.setting)
    if arguments.reset and (not name or arguments.value is not None):
        raise UsageError("--reset takes the name of a setting, and no value")
    cluster = clusters.find(arguments)
    if arguments.reset or arguments.value is not None:
        return _change(cluster, name, arguments.value, report)
    return _show(cluster, name, arguments.all, report)
