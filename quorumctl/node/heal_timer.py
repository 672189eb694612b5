"""The systemd timer that runs "heal" for a cluster of Debian.

With quorum.resync_by_clone, a node waits for heal instead of copying rows, and would wait forever if
nothing ran heal.  So the timer is enabled before the setting is turned on.
"""

import os
from pathlib import Path
from typing import Optional

from ..auth import access
from ..base import account, files
from ..base.db import Connection
from ..base.errors import Failure
from ..base.report import Report
from ..data import preflight
from . import independent
from .server import DebianServer, Server

SETTING = "quorum.resync_by_clone"


def _unit(server: Server) -> Optional[str]:
    """None unless systemd runs the server, by the rule of pg_ctlcluster."""
    if (isinstance(server, DebianServer) and Path("/run/systemd/system").is_dir()
            and "PG_CLUSTER_CONF_ROOT" not in os.environ):
        return f"pg_quorum-heal@{server.instance}.timer"
    return None


def _is_enabled(unit: str) -> bool:
    try:
        account.run(["systemctl", "is-enabled", unit], as_caller=True)
        return True
    except Failure:
        return False


def _switch(action: str, unit: str, report: Report) -> None:
    if os.getuid() != 0:
        raise Failure("that needs root")
    if report.step(f"{action} {unit}"):
        account.run(["systemctl", action, "--now", unit], as_caller=True)


def _start(unit: str, report: Report) -> bool:
    """A node works without the timer, so a failure is only a warning."""
    try:
        if not _is_enabled(unit):
            _switch("enable", unit, report)
        return True
    except Failure as failure:
        report.warn(f"could not enable {unit}: {failure}\nSo this node will not rebuild itself after a long "
                    f'absence. Run "systemctl enable --now {unit}" as root, and then turn on {SETTING}.')
        return False


def enable(server: Server, by_default: bool, report: Report) -> None:
    """A value that the server's configuration has already is the operator's choice, and stays."""
    if not (unit := _unit(server)):
        return
    value = server.setting(SETTING)
    if (preflight.is_on(value) if value else by_default) and _start(unit, report):
        if not value and report.step(f"turn on {SETTING}"):
            files.change_settings(server.auto_conf, {SETTING: "on"})
            with server.connect("postgres") as local:
                access.reload(local)


def enable_like(server: Server, member: Connection, report: Report) -> None:
    """For a node that joins, so that a cluster which does not heal by clone stays as it is."""
    if _unit(server):
        enable(server, member.value("SELECT current_setting(%s, true)", SETTING) == "on"
               and not independent.is_independent(member), report)


def disable(server: Server, report: Report) -> None:
    if (unit := _unit(server)) and _is_enabled(unit):
        try:
            _switch("disable", unit, report)
        except Failure as failure:
            report.warn(f'could not disable {unit}: {failure}\nRun "systemctl disable --now {unit}" as root.')
