"""A server's settings as its configuration has them, and how a joining node takes them over."""

from typing import NamedTuple

from ..auth import access
from ..base.db import Connection
from ..base.errors import Failure, Unreachable, UsageError
from ..base.report import Report
from ..data import preflight
from . import settings
from .server import Server

# These describe a session, or whether the node is the writer at present.
NOT_CONFIGURATION = ("application_name", "client_encoding", "in_hot_standby",
                     "default_transaction_read_only", "transaction_read_only",
                     "transaction_isolation", "transaction_deferrable")

# With these sources, pg_settings hides the server's own value.
SESSION_SOURCES = ("client", "session", "global", "user", "database", "database user")

# Over TCP, a session shows the operating system's value in place of 0, and otherwise always 0.
SOCKET_OPTIONS = ("tcp_keepalives_", "tcp_user_timeout")

SETTINGS = """
SELECT lower(name), current_setting(name), reset_val, boot_val, source, context, pending_restart
FROM pg_settings"""


class Setting(NamedTuple):
    value: str  # as SHOW prints it
    is_default: bool = False
    context: str = ""  # empty for a custom setting that no loaded library defines
    is_pending: bool = False


def _as_shown(node: Connection, name: str, value: str) -> str:
    """Turns 300s into 5min.  The change lasts for this one statement."""
    try:
        return str(node.value("SELECT set_config(%s, %s, true)", name, value))
    except Unreachable:
        raise
    except Failure:
        return value


def read(node: Connection, report: Report) -> dict[str, Setting]:
    """Without what this client, its role or its database has set."""
    rows = node.run(SETTINGS)
    in_files = settings.in_files(node)
    found = {name: Setting(value) for name, value in (in_files or {}).items() if "." in name}
    unknown = []
    for name, value, reset_value, default, source, context, is_pending in rows:
        is_default = source in ("default", "override")
        if name in NOT_CONFIGURATION:
            continue
        if source in SESSION_SOURCES:
            if in_files is None:
                unknown.append(name)
                continue
            is_default = name not in in_files
            value = _as_shown(node, name, in_files.get(name, default or ""))
        elif name.startswith(SOCKET_OPTIONS):
            value = reset_value
        found[name] = Setting(value, is_default, context, is_pending)
    if unknown:
        report.warn(f"could not read {', '.join(unknown)} or custom settings of {node.label}. "
                    "That needs a superuser or a member of pg_monitor.")
    return found


def take_over(server: Server, local: Connection, donor: Connection, decided: settings.Settings,
              report: Report) -> settings.Settings:
    """Gives the running server the donor's value of each shared setting, and returns the changes."""
    ours = read(local, report)
    changes = {}
    for name, theirs in read(donor, report).items():
        own = ours.get(name)

        # wal_level is never lowered, because a server with logical slots would not start.
        if (name in (*decided, "wal_level", *settings.REMOVED) or not settings.is_shared(name)
                or theirs.context == "internal"):
            continue

        # Defaults differ between major versions, and each keeps its own.
        if theirs.is_default and (own is None or own.is_default) or own and own.value == theirs.value:
            continue
        try:
            # Another major version may lack the setting, and another machine a locale or a zone.
            server.check_setting(name, theirs.value)
            changes[name] = theirs.value
        except UsageError as failure:
            report.warn(f"this server cannot take over {name} from {donor.label}, so clients may get "
                        f'other results here. Correct that, and use "quorumctl config".\n{failure}')
    preflight.check_libraries(server, donor, {**decided, **changes},
                              [name for name in settings.LIBRARY_LISTS if name in changes])
    settings.write(server, changes, report)
    access.reload(local)
    return changes
