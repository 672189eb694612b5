"""tls: turns TLS on for the links to this machine's node, or changes it.

 1. The server gets its certificate.  A reload leaves the open connections alone.
 2. When every member can log in with the new options, the node's connection string changes.
 3. When every member knows that string, pg_hba.conf admits peers only with TLS.

Each machine changes only what concerns the links to its own node, so any order works.  The last
data node also changes the login rules that the cluster stores.
"""

import argparse
from pathlib import Path

from ..auth import access, certificates, peer_rules
from ..base import db, files
from ..base.errors import Exit, Failure, Refused, UsageError
from ..base.report import Report
from ..membership import cluster_lock
from ..membership import cluster as clusters
from ..node import settings
from ..node import server as servers

RELOAD_SECONDS = 10
LOCKS_OUT = "55006"


class Tls:
    def __init__(self, arguments: argparse.Namespace, report: Report) -> None:
        self.report = report
        options = db.parse_conninfo(arguments.options or "")
        if not all(name.startswith(access.TLS_OPTIONS) for name in options):
            raise UsageError("--options takes only libpq's options for encryption, such as sslmode")
        if bool(arguments.cert) != bool(arguments.key):
            raise UsageError("--cert and --key go together")
        if arguments.ca:
            options = {"sslmode": "verify-full", "sslrootcert": str(arguments.ca), **options}
        if "sslmode" in options and not access.needs_tls(options):
            raise UsageError("sslmode must be require, verify-ca or verify-full")
        self.server = server = servers.find(arguments)
        server.lock()
        self.local = server.connect_to_change(server.setting("quorum.database") or "postgres")
        self.cluster = clusters.Cluster(self.local, {"passfile": str(server.passfile)})
        self.name = self.cluster.entry_name
        self.own = self.cluster.member(self.name)
        self.conninfo = {**clusters.conninfo_of(self.own), **options}
        if not access.needs_tls(self.conninfo):
            self.conninfo["sslmode"] = "require"
        role = self.conninfo.get("user", "")
        self.roles = (role, access.other_role(role))
        self.wanted = {"ssl": "on"}
        if arguments.cert:
            self.wanted.update(ssl_cert_file=str(arguments.cert), ssl_key_file=str(arguments.key))
        if overridden := [name for name, value in self.wanted.items()
                          if server.command_line().get(name, value) != value]:
            raise Refused(f"the server's command line sets {', '.join(overridden)}",
                          "Change it where the server is started.")
        authority = self.conninfo.get("sslrootcert", "system")
        self.certificate = certificates.check_files(
            server.data / (arguments.cert or server.setting("ssl_cert_file")),
            server.data / (arguments.key or server.setting("ssl_key_file")),
            None if authority == "system" else str(server.data / authority),
            self.conninfo.get("host") if self.conninfo["sslmode"] == "verify-full" else None)

    def _serves_certificate(self) -> bool:
        return bool(certificates.served_certificate(clusters.address_of(self.own)) == self.certificate)

    def _load_certificate(self) -> None:
        def check() -> None:
            if not self._serves_certificate():
                raise Failure("the server has not loaded the certificate", "See its log.")

        settings.write(self.server, self.wanted, self.report)
        if not self._serves_certificate() and self.report.step("load the certificate"):
            access.reload(self.local)
            clusters.retry(check, RELOAD_SECONDS)

    def _try_logins(self, nodes: cluster_lock.Members) -> None:
        for node in nodes.answering.values():
            if why := node.value("SELECT quorum.try_link(%s, %s)", self.name,
                                 db.format_conninfo(self.conninfo)):
                raise Refused(f'{node.label} cannot log in to node "{self.name}" with TLS: {why}',
                              "The certificate must name this node's host, and every machine needs "
                              "the files that the options name, under the same path.")

    def _change_certificate(self, nodes: cluster_lock.Members) -> None:
        before = {name: self.server.setting(name) for name in self.wanted}
        try:
            self._load_certificate()
            if not self.report.dry_run:
                self._try_logins(nodes)
        except Failure:
            if any(before[name] != value for name, value in self.wanted.items()):
                self.report.step("go back to the previous settings")
                files.change_settings(self.server.auto_conf, before)
                self.local.run("SELECT pg_reload_conf()")
            raise

    def _change_conninfo(self, nodes: cluster_lock.Members) -> None:
        def check() -> None:
            for node in nodes.answering.values():
                own, = node.rows("SELECT * FROM quorum.nodes WHERE node_name = %s", self.name)
                if clusters.conninfo_of(own) != self.conninfo or own["link_state"] not in ("up", None):
                    raise Failure(f'{node.label} has no link to node "{self.name}" with the new options',
                                  own["link_error"] or "")

        if clusters.conninfo_of(self.own) != self.conninfo and self.report.step(
                f"connect to {self.name} with sslmode={self.conninfo['sslmode']}"):
            self.local.run("SELECT quorum.alter_node(%s, %s)", self.name,
                           db.format_conninfo(self.conninfo))
        if not self.report.dry_run:
            clusters.retry(check)

    def _require_in_file(self) -> None:
        path = Path(self.server.setting("hba_file"))
        text = peer_rules.read(path)
        changed = peer_rules.change(text, self.roles, peer_rules.with_tls)
        if changed != text and self.report.step(f'admit peers only with TLS in "{path}"'):
            peer_rules.write(path, changed)
        if not self.report.dry_run:
            access.reload(self.local)

    def _require_in_stored_rules(self) -> None:
        def store(name: str, rule: str) -> None:
            try:
                self.local.run("SELECT quorum.set_login_rule(%s, %s)", name, rule)
            except Refused as refusal:
                if refusal.sqlstate == LOCKS_OUT:  # a session without TLS is about to end
                    raise Failure(str(refusal), refusal.hint) from None
                raise

        if self.own["role"] == "witness" or not clusters.can_store_config(self.local):
            return
        self.local.run("SET default_transaction_read_only = off")
        for name, rule in self.local.run("SELECT name, value FROM quorum.configuration"
                                         " WHERE kind = 'login rule' AND value IS NOT NULL"):
            changed = peer_rules.with_tls(rule)
            if (changed != rule and peer_rules.is_for_peers(rule, self.roles)
                    and self.report.step(f'require TLS in the stored login rule "{name}"')):
                clusters.retry(lambda: store(name, changed))

    def run(self) -> Exit:
        with cluster_lock.acquire(self.cluster, self.report) as nodes:
            # A node that is down could not be asked, and might be locked out when it returns.
            for name, failure in nodes.silent.items():
                if name != self.name and clusters.conninfo_of(self.own) != self.conninfo:
                    raise Refused(str(failure), "All members must be up for a change of the options.")
            self._change_certificate(nodes)
            self._change_conninfo(nodes)
            self._require_in_file()
            plain = [member for member in self.cluster.members() if member["node_name"] != self.name
                     and not access.needs_tls(clusters.conninfo_of(member))]
            if all(member["role"] == "witness" for member in plain):
                self._require_in_stored_rules()
        names = [member["node_name"] for member in plain]
        self.report.result.update(conninfo=db.format_conninfo(self.conninfo), without_tls=names)
        if not self.report.dry_run:
            self.report.say(f"The links to {self.name} use TLS."
                            + (f" Run this command on {', '.join(names)} too." if names else ""))
        return Exit.OK


def tls(arguments: argparse.Namespace, report: Report) -> Exit:
    return Tls(arguments, report).run()
