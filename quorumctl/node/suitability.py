"""check: what would stand in the way of adoption, and what would stay local.  Changes nothing."""

import argparse

from . import server as servers
from .db import Connection, Row
from .errors import Exit, Refused
from .report import Report

SEVERITIES = ("error", "warning", "local")


def _finding(severity: str, subject: str, problem: str, remedy: str) -> Row:
    return {"severity": severity, "object": subject, "problem": problem, "remedy": remedy}


def library_is_loaded(local: Connection) -> bool:
    return local.setting("quorum.database") == local.database


def has_extension(local: Connection) -> bool:
    return bool(local.value("SELECT true FROM pg_extension WHERE extname = 'pg_quorum'"))


def server_findings(local: Connection) -> list[Row]:
    """What can be told without the library."""
    if not local.value("SELECT rolsuper FROM pg_roles WHERE rolname = current_user"):
        raise Refused(f'role "{local.user}" is not a superuser', "Name one with -U.")
    found = []
    if not local.value("SELECT true FROM pg_available_extensions WHERE name = 'pg_quorum'"):
        found.append(_finding("error", "server", "pg_quorum is not installed",
                              f"Install it for PostgreSQL {local.major_version}."))
    if local.value("SELECT pg_is_in_recovery()"):
        found.append(_finding("error", "server", "this server is a standby",
                              'Run "quorumctl init" on its primary, and "quorumctl join" here.'))
    if local.setting("wal_level") == "minimal":
        found.append(_finding("error", "wal_level", "with minimal, the server cannot be cloned",
                              "Set it to replica."))
    # A value that only waits for a restart has an error there too.
    for path, line, error in local.run(
            "SELECT sourcefile, sourceline, error FROM pg_file_settings WHERE error IS NOT NULL"
            " AND lower(name) NOT IN (SELECT lower(name) FROM pg_settings WHERE context = 'postmaster')"
            " OR name IS NULL UNION ALL SELECT current_setting('hba_file'), line_number, error"
            " FROM pg_hba_file_rules WHERE error IS NOT NULL"):
        found.append(_finding("error", f"{path}, line {line}", error,
                              "Correct it; the server would not start again."))
    if local.setting("fsync") == "off":
        found.append(_finding("warning", "fsync", "a power failure can lose commits", "Turn it on."))
    return found


def database_findings(local: Connection) -> list[Row]:
    local.run("BEGIN")
    try:
        local.run("CREATE EXTENSION IF NOT EXISTS pg_quorum")
        return local.rows("SELECT * FROM quorum.adoption_check()")
    finally:
        local.run("ROLLBACK")


def show(findings: list[Row], report: Report) -> bool:
    """Returns whether there is an error among them."""
    report.result.setdefault("findings", []).extend(findings)
    for finding in sorted(findings, key=lambda each: SEVERITIES.index(each["severity"])):
        report.say(f"{finding['severity']}: {finding['object']}: {finding['problem']}")
        if finding["remedy"]:
            report.say(f"    {finding['remedy']}")
    return any(finding["severity"] == "error" for finding in findings)


def check(arguments: argparse.Namespace, report: Report) -> Exit:
    with servers.find(arguments).connect(arguments.dbname) as local:
        findings = server_findings(local)
        is_complete = library_is_loaded(local)
        if is_complete and not local.value("SELECT pg_is_in_recovery()"):
            findings += database_findings(local)
    if show(findings, report):
        return Exit.REFUSED
    if not is_complete:
        report.say("The server is suitable. Its tables can be checked once pg_quorum is loaded;",
                   '"quorumctl init" does that before it replicates anything.')
        return Exit.RESTART_NEEDED
    report.say("Nothing stands in the way of adoption.")
    return Exit.OK
