"""Whether a server and its database can be adopted: the findings that check, init and join report."""

from ..base.db import Connection, Row
from ..base.errors import Refused
from ..base.report import Report

SEVERITIES = ("error", "warning", "local")


def _finding(severity: str, subject: str, problem: str, remedy: str) -> Row:
    return {"severity": severity, "object": subject, "problem": problem, "remedy": remedy}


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
