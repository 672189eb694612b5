"""Output: text as things happen, or one JSON object at the end.  Progress goes to stderr."""

import io
import json
import sys
import threading
import time
from typing import Any, Optional, Sequence

from .errors import Exit, Failure

BAR_WIDTH = 30
SECONDS_BETWEEN_PROGRESS_LINES = 10
SECONDS_OF_SILENCE = 2


def printable(line: str) -> str:
    """Names, statements and messages may contain terminal control sequences."""
    return "".join(character if character.isprintable() else " " for character in line)


def table(rows: Sequence[Sequence[str]]) -> list[str]:
    widths = [max(len(cell) for cell in column) for column in zip(*rows)]
    return ["  ".join(cell.ljust(width) for cell, width in zip(row, widths)).rstrip()
            for row in rows]


class Report:
    def __init__(self, as_json: bool, dry_run: bool) -> None:
        self.as_json = as_json
        self.dry_run = dry_run
        self.result: dict[str, Any] = {}
        self._steps: list[str] = []
        self._warnings: list[str] = []
        self._bar_is_shown = False
        self._progress_shown_at = self._progress_at = time.monotonic()
        self._timer: Optional[tuple[threading.Thread, threading.Event]] = None
        if isinstance(sys.stdout, io.TextIOWrapper):
            sys.stdout.reconfigure(errors="backslashreplace")  # the locale may lack a character

    def say(self, *lines: str) -> None:
        self._stop_timer()
        self._clear_bar()
        if not self.as_json:
            for line in lines:
                print(printable(line), flush=True)

    def step(self, action: str) -> bool:
        """Announces an action, and returns whether to carry it out."""
        self._steps.append(action)
        self.say(f"would {action}" if self.dry_run else action)
        if not self.dry_run:
            ended = threading.Event()
            self._timer = threading.Thread(target=self._show_time, args=(action, ended), daemon=True), ended
            self._timer[0].start()
        return not self.dry_run

    def _show_time(self, action: str, ended: threading.Event) -> None:
        """The progress of a step that reports none itself, such as a start with a long recovery."""
        began = self._progress_shown_at = time.monotonic()
        while not ended.wait(1):
            if time.monotonic() - max(began, self._progress_at) >= SECONDS_OF_SILENCE:
                self._draw(f"{time.monotonic() - began:.0f} s: {action}")

    def _stop_timer(self) -> None:
        if self._timer is not None:
            thread, ended = self._timer
            ended.set()
            thread.join()
            self._timer = None

    def warn(self, text: str) -> None:
        self._warnings.append(text)
        self._complain("warning", text)

    def progress(self, text: str, fraction: Optional[float] = None) -> None:
        """Draws a bar on a terminal, and prints an occasional line elsewhere."""
        if fraction is not None:
            fraction = min(fraction, 1)
            text = f"[{'#' * int(fraction * BAR_WIDTH):<{BAR_WIDTH}}] {fraction:4.0%} {text}"
        self._progress_at = time.monotonic()
        self._draw(text)

    def _draw(self, text: str) -> None:
        if sys.stderr.isatty():
            print(f"\r{printable(text)[:79]}\033[K", end="", file=sys.stderr, flush=True)
            self._bar_is_shown = True
        elif time.monotonic() - self._progress_shown_at >= SECONDS_BETWEEN_PROGRESS_LINES:
            print(printable(text), file=sys.stderr, flush=True)
            self._progress_shown_at = time.monotonic()

    def finish(self, code: Exit, failure: Optional[Failure] = None) -> None:
        self._stop_timer()
        self._clear_bar()
        if failure is not None:
            self._complain("error", str(failure))
            if failure.hint:
                self._complain("hint", failure.hint)
        if self.as_json:
            error = failure and {"message": str(failure), "hint": failure.hint or None}
            print(json.dumps({"exit_code": code, "dry_run": self.dry_run, "steps": self._steps,
                              "warnings": self._warnings, "error": error, **self.result}, indent=2))

    def _complain(self, severity: str, text: str) -> None:
        self._clear_bar()
        if not self.as_json:
            for line in f"quorumctl: {severity}: {text}".splitlines():
                print(printable(line), file=sys.stderr, flush=True)

    def _clear_bar(self) -> None:
        if self._bar_is_shown:
            print("\r\033[K", end="", file=sys.stderr, flush=True)
            self._bar_is_shown = False
