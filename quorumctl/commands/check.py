"""check: what would prevent adoption, and what would stay local.  Changes nothing."""

import argparse

from ..base.errors import Exit
from ..base.report import Report
from ..membership import cluster as clusters
from ..node import suitability
from ..node import server as servers


def check(arguments: argparse.Namespace, report: Report) -> Exit:
    with servers.find(arguments).connect(arguments.dbname) as local:
        findings = suitability.server_findings(local)
        is_complete = clusters.library_is_loaded(local)
        if is_complete and not local.value("SELECT pg_is_in_recovery()"):
            findings += suitability.database_findings(local)
    if suitability.show(findings, report):
        return Exit.REFUSED
    if not is_complete:
        report.say("The server is suitable. Its tables can be checked once pg_quorum is loaded;",
                   '"quorumctl init" does that before it replicates anything.')
        return Exit.RESTART_NEEDED
    report.say("Nothing stands in the way of adoption.")
    return Exit.OK
