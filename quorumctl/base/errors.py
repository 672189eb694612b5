"""Failures and exit codes."""

from enum import IntEnum


class Exit(IntEnum):
    OK = 0
    FAILED = 1
    USAGE = 2
    REFUSED = 3
    RESTART_NEEDED = 4
    UNREACHABLE = 5
    DEGRADED = 6
    NO_QUORUM = 7
    INTERRUPTED = 130


class Failure(Exception):
    """A step failed.  The message and the hint are for the user."""

    code = Exit.FAILED

    def __init__(self, message: str, hint: str = "", sqlstate: str = "", name: str = "") -> None:
        super().__init__(message)
        self.hint = hint
        self.sqlstate = sqlstate
        self.name = name  # see src/base/util/error_names.h


class UsageError(Failure):
    code = Exit.USAGE


class Refused(Failure):
    """A precondition does not hold, so running the command again will not help by itself."""

    code = Exit.REFUSED


class RestartNeeded(Failure):
    code = Exit.RESTART_NEEDED


class Unreachable(Failure):
    code = Exit.UNREACHABLE
