"""Writes the manual page quorumctl(1) from the command line's parser.  "make install" runs this."""

import argparse
import sys
from pathlib import Path
from typing import Iterator
from unittest.mock import MagicMock

DESCRIPTION = """Each command looks at the real state, and does only the steps that are missing.
If one fails or is interrupted, run it again.
For a server on this machine, run it as root or as the server's account."""

SEE_ALSO = """RUNBOOK.md (tasks) and REFERENCE.md (details) in the documentation of pg_quorum,
pg_ctl(1), pg_ctlcluster(1), pg_basebackup(1)"""


def _text(text: str) -> str:
    """One line of roff, in which no character is special."""
    return "\\&" + " ".join(text.split()).replace("\\", "\\e").replace("-", "\\-").replace("'", "\\(aq")


def _options(parser: argparse.ArgumentParser) -> Iterator[str]:
    formatter = argparse.HelpFormatter(parser.prog)
    for action in parser._actions:
        if action.dest != "help" and action.help != argparse.SUPPRESS:
            yield from (".TP", ".B " + _text(formatter._format_action_invocation(action)),
                        _text(formatter._expand_help(action) if action.help else ""))


def lines(parser: argparse.ArgumentParser, version: str) -> Iterator[str]:
    yield f'.TH QUORUMCTL 1 "" "pg_quorum {version}" "pg_quorum"'
    yield from (".nh", ".ad l", ".SH NAME", "quorumctl \\- create and operate pg_quorum clusters")
    yield from (".SH SYNOPSIS", _text("quorumctl COMMAND [OPTION...]"), ".br",
                _text("quorumctl [COMMAND] --help"), ".br", _text("quorumctl --version"))
    yield from (".SH DESCRIPTION", _text(DESCRIPTION), ".SH COMMANDS")
    commands, = (action for action in parser._actions if isinstance(action, argparse._SubParsersAction))
    for name, command in commands.choices.items():
        yield from (".SS " + _text(name), _text(command.description), ".PP",
                    _text(command.format_usage().removeprefix("usage:")), *_options(command))
    yield from (".SH EXIT STATUS", _text(parser.epilog or ""), ".SH SEE ALSO", _text(SEE_ALSO))


if __name__ == "__main__":
    # The machine that builds a package need not have the driver.
    sys.modules["psycopg2"] = sys.modules["psycopg2.extensions"] = MagicMock()
    sys.path.append(str(Path(__file__).resolve().parent.parent))
    from quorumctl import VERSION, cli

    page = Path(sys.argv[1])
    page.write_text("\n".join(lines(cli.create_parser(), VERSION)) + "\n")
    page.chmod(0o644)
