"""The settings and login rules of the command line of "run", which it writes before each start.

What an earlier start has written, and the command line no longer has, is removed.
"""

from pathlib import Path
from typing import Callable, Mapping

from ..auth import peer_rules
from ..base import files
from ..base.report import Report
from . import settings
from .server import Server

NAMES = "quorumctl.declared_settings"


def write_settings(server: Server, given: Mapping[str, str], report: Report,
                   stays: Callable[[str], object] = lambda name: False) -> None:
    obsolete = [name for name in settings.split(server.setting(NAMES)) if name not in given and not stays(name)]
    if obsolete:
        if not report.step(f'reset {", ".join(obsolete)} in "{server.auto_conf}"'):
            return
        files.change_settings(server.auto_conf, dict.fromkeys(obsolete))

    # A reset must not take away what every node needs.
    wanted = {name: str(max(int(server.setting(name)), minimum))
              for name, minimum in {**settings.MINIMUM, "max_worker_processes": settings.AMPLE_WORKERS}.items()
              if name in obsolete}
    if "shared_preload_libraries" in obsolete:
        wanted["shared_preload_libraries"] = settings.with_libraries(
            server.setting("shared_preload_libraries"), ["pg_quorum"])
    settings.write(server, {**wanted, **given, NAMES: ",".join(given)}, report)


def suspended(line: str) -> str:
    """A rule of --login-rule then admits nobody, but keeps its place for write_login_rules()."""
    fields = peer_rules.fields_of(line)
    if not fields or not peer_rules.is_of_run(line) or peer_rules.is_kept(line):
        return line
    if fields[1:4] == ["all", "all", "all"]:  # the peers' lines are placed before such a rule
        return f"{fields[0]} all all all reject{peer_rules.RUN_SUFFIX}\n"
    return "# " + line


def suspend_login_rules(path: Path) -> None:
    if path.exists():
        peer_rules.write(path, "".join(map(suspended, peer_rules.lines_of(peer_rules.read(path)))))


def write_login_rules(server: Server, rules: list[str], report: Report) -> None:
    """They keep their place in the file, which at first is its end.

    The server puts the stored rules before a rule for all clients, and so possibly between these.
    """
    path = Path(server.setting("hba_file"))
    lines = [line.removesuffix("\n") for line in peer_rules.lines_of(peer_rules.read(path))]
    places = [index for index, line in enumerate(lines) if peer_rules.is_of_run(line)]
    wanted = [rule + peer_rules.RUN_SUFFIX for rule in rules]

    # The lines with which the file's owner has ended it override a rule that admits all clients, but none before it.
    end = next((index for index, fields in enumerate(map(peer_rules.fields_of, rules))
                if fields[1:4] == ["all"] * 3 and fields[4:] != ["reject"]), len(rules))
    wanted[end:end] = [line.rstrip() for line in lines if peer_rules.is_kept(line)]
    if [lines[index].rstrip() for index in places] != wanted and report.step(
            f'write the rules of --login-rule to "{path}"'):
        place = places[0] if places else len(lines)
        lines[place:] = wanted + [line for line in lines[place:] if not peer_rules.is_of_run(line)]
        peer_rules.write(path, "\n".join(lines) + "\n")
