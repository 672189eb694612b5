"""How "run" deals with programs of another major version than its data or its peers have.

A node of a newer version cannot clone an older one, so it joins logically.  The nodes that are upgraded after
it clone it, and so it needs all the configuration that a clone would have inherited from its donor.
"""

import copy
import itertools
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Optional

from ..auth import client_rules, login_rules, peer_rules
from ..base import files
from ..base.db import Row
from ..base.errors import Failure, Refused, UsageError
from ..data import preflight
from ..join_steps.state import Data
from ..membership.discovery import Answer
from ..node import declared, heal_timer, settings
from ..node import server as servers
from ..node.server import Server
from .join import Join

# Beside the tuning, these settings of a machine hold for all nodes of "run", whose machines are alike.
INHERITED = ("ssl", "ssl_*", "unix_socket_*", "log_directory", "krb_server_keyfile", heal_timer.SETTING)

# Any other value of a line with settings.DEFAULT_PREFIX is the checksum of a default that the cluster stores.
NO_STORED_DEFAULT = (None, "overridden", "00000000")


def _programs_version(server: Server, wanted: Optional[int] = None) -> int:
    """Of the programs that the server would use if it wanted that version, or 0.  It stays free to choose."""
    trial = copy.copy(server)
    try:
        trial.find_programs(wanted)
    except Refused:
        return 0
    return servers.major_version(trial.program("postgres"))


def check_data(server: Server) -> None:
    stored = int(files.read(server.data / "PG_VERSION") or 0)
    if stored and _programs_version(server) != stored:
        raise Refused(f'"{server.data}" has data of PostgreSQL {stored}, and the programs of that version are missing',
                      f"The data is unchanged; an image of PostgreSQL {stored}, or --bindir, starts it. To upgrade, "
                      "give one node at a time an empty data directory (a new volume), while the others run. "
                      "It then copies the data from them.")


def choose_donor(server: Server, donors: list[Answer]) -> tuple[Answer, bool]:
    """For new data.  Also returns whether that donor cannot be cloned, because it is older."""
    own = _programs_version(server)
    donors = sorted(donors, key=lambda donor: (donor.major_version != own, -donor.major_version))
    for donor in donors:
        if not own or donor.major_version in (own, _programs_version(server, donor.major_version)):
            return donor, False
    for donor in donors:
        if donor.major_version < own:
            return donor, True
    newer = donors[-1].major_version
    raise Refused(f"the other nodes run PostgreSQL {newer}, and this one has the older version {own}",
                  f"Use an image of PostgreSQL {newer}, or name its programs with --bindir.")


class UpgradeJoin(Join):
    """join --logical, in place of a clone."""

    def _donors_files(self) -> dict[str, str]:
        """pg_hba.conf and pg_ident.conf, with the local lines too, which quorumctl itself depends on."""
        rules = client_rules.read(self.donor)
        if rules is None:
            raise Failure(f"could not read the login rules of {self.donor.label}",
                          "That needs a member of quorum_peer.")
        text = f"{peer_rules.HEADING}: the rules of {self.donor.label}\n"  # so that join adds none of them again
        for block, group in itertools.groupby(rules, lambda rule: rule.block):
            text += block + "".join(map(self._line, group)) + (peer_rules.END_MARK + "\n" if block else "")
        return {"pg_hba.conf": text,
                "pg_ident.conf": "".join(rule.text for rule in client_rules.read(self.donor, "ident_file") or [])}

    def _line(self, rule: client_rules.Rule) -> str:
        try:
            return declared.suspended(login_rules.without_files(rule))
        except login_rules.CannotCopy as reason:
            raise Refused(f"cannot take over {rule} of {self.donor.label}, because it {reason}",
                          "Write the names into that line.") from None

    def _donors_settings(self) -> str:
        """Without those that its command line gives, or that the cluster stores: they may be withdrawn."""
        found, lines = settings.in_files(self.donor) or {}, ""
        given = settings.split(found.get(declared.NAMES, ""))
        for name, value in found.items():
            is_tuning = not (settings.is_shared(name) or settings.is_per_node(name) or name.endswith("_path"))
            is_stored = found.get(settings.DEFAULT_PREFIX + name.rpartition(".")[2]) not in NO_STORED_DEFAULT
            if name in given or is_stored or not (is_tuning or any(fnmatchcase(name, each) for each in INHERITED)):
                continue
            try:
                preflight.check_settings(self.server, {name: value})
                lines += files.setting_line(name, value)
            except (Refused, UsageError) as failure:
                self.report.warn(f"this server cannot take over {name} from {self.donor.label}: {failure}")
        return lines

    def _check_cluster(self, found: Data, members: list[Row]) -> None:
        super()._check_cluster(found, members)
        if found in (Data.NOTHING, Data.OTHER):
            self._login_files = self._donors_files()  # before the old member is removed

    def _fill(self, copy: Path, tablespaces: dict[str, Path], wal: Optional[Path]) -> None:
        super()._fill(copy, tablespaces, wal)
        config = copy / "postgresql.conf"
        if config.exists():  # otherwise this machine has its own configuration, which stays
            files.write(config, files.read(config) + self._donors_settings())
            for name, text in self._login_files.items():
                files.write(copy / name, text)

    def _wanted_settings(self) -> settings.Settings:
        wanted = super()._wanted_settings()
        if "archive_mode" not in wanted and self.donor.setting("archive_mode") != "off":
            wanted[settings.ARCHIVING_STOPPED] = self.name  # quorum.problems then reports it, as for a clone
        return wanted
