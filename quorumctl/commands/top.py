"""top: a live view of the cluster, as one node reports it.

It shows roles, lag, problems, what commits wait for, and which sessions block others.
"""

import argparse
import curses
import sys
import textwrap
import time
from dataclasses import dataclass
from typing import Any, Optional

from ..base.db import Connection
from ..base.errors import Exit, Failure, UsageError
from ..base.report import Report, printable
from ..membership import cluster

# One round trip.  Nothing here waits for the quorum, so it works when nothing else does.
QUERY = """
SELECT json_build_object(
    'status', (SELECT to_json(s) FROM quorum.status s),
    'nodes', (SELECT json_agg(n ORDER BY n.node_name) FROM (
        SELECT *, extract(epoch FROM lag_time) AS lag_seconds, extract(epoch FROM journal_sync_time) * 1000 AS sync_ms,
               extract(epoch FROM round_trip) * 1000 AS round_trip_ms
        FROM quorum.nodes) n),
    'stats', (SELECT to_json(s) FROM quorum.stats s),
    'waits', (SELECT json_agg(w) FROM (
        SELECT wait_event_type || ':' || wait_event AS event, count(*) AS sessions
        FROM pg_stat_activity
        WHERE backend_type = 'client backend' AND state = 'active' AND wait_event IS NOT NULL
          AND pid <> pg_backend_pid()
        GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 6) w),
    'blocked', (SELECT json_agg(b) FROM (
        SELECT a.pid, a.backend_type, blocker.pid AS blocked_by, blocker.state,
               left(regexp_replace(blocker.query, '\\s+', ' ', 'g'), 80) AS query,
               extract(epoch FROM clock_timestamp() - blocker.xact_start) AS seconds
        FROM pg_stat_activity a
             CROSS JOIN LATERAL unnest(pg_blocking_pids(a.pid)) AS by_pid
             JOIN pg_stat_activity blocker ON blocker.pid = by_pid
        WHERE a.wait_event_type = 'Lock'
        ORDER BY seconds DESC LIMIT 8) b))
"""

RATES = (
    ("transactions_committed", "commits"),
    ("transactions_rejected", "40001"),
    ("transactions_refused", "25006"),
    ("entries_applied", "applied"),
    ("linearizable_reads", "reads"),
)
WAITS = (("queue_wait_time", "queue"), ("quorum_wait_time", "quorum"), ("turn_wait_time", "turn"))


@dataclass
class Sample:
    """What a node has answered, and when."""

    taken_at: float
    answer: dict[str, Any]


def ask(node: Connection) -> Sample:
    """Asks the node once, on a new connection, so that the view survives its restart."""
    with node.another() as connection:
        connection.run("SET statement_timeout = '15s'")
        answer = connection.value(QUERY)
    return Sample(time.monotonic(), answer)


def seconds_text(seconds: Optional[float]) -> str:
    """A short text for a time; nothing is known of None."""
    if seconds is None:
        return "?"
    if seconds < 0.001:
        return "0"
    if seconds < 1:
        return f"{seconds * 1000:.0f} ms"
    if seconds < 120:
        return f"{seconds:.1f} s"
    return f"{seconds / 60:.0f} min"


def number_text(value: Optional[float], unit: str = "") -> str:
    """A number, or a question mark."""
    return "?" if value is None else f"{value:.0f}{unit}"


def status_line(status: dict[str, Any]) -> str:
    """Who was asked, and whether there is a quorum."""
    if status["node_name"] is None:
        return "This instance is in no cluster."
    quorum = "quorum" if status["has_quorum"] else f"NO QUORUM since {status['no_quorum_since']}"
    return (f"{status['node_name']} ({status['role']})   {quorum}, "
            f"{status['voters_reachable']} of {status['voters']} voters reachable   "
            f"leader {status['leader_name'] or '?'}   writes {status['writes'] or '?'}   "
            f"log index {status['chosen_index']}")


def node_lines(nodes: list[dict[str, Any]]) -> list[str]:
    """A line per member, which fits into 80 columns, and a second one for what is wrong with it."""
    lines = [f"{'NODE':<11}{'ROLE':<10}{'TROUBLE':<13}"
             f"{'LAG':>8}{'ENTRIES':>8}{'SYNC':>8}{'NETWORK':>8}  {'LINK':<8}VER"]
    for node in nodes:
        lines.append(f"{node['node_name'][:10]:<11}{node['role'] or '?':<10}{node['trouble'] or '':<13}"
                     f"{seconds_text(node['lag_seconds']):>8}{number_text(node['lag_entries']):>8}"
                     f"{number_text(node['sync_ms'], ' ms'):>8}{number_text(node['round_trip_ms'], ' ms'):>8}  "
                     f"{(node['link_state'] or '-')[:7]:<8}{node['version'] or '?'}")
        why = node["last_error"] or (node["link_error"] if node["trouble"] else None)
        if node["blocked_by"]:
            why = f"process {node['blocked_by']} there holds a lock that the log needs"
        why = why or node["join_progress"]
        if why:
            lines.append("    " + " ".join(why.split()))
    return lines


def rate_lines(before: Optional[Sample], now: Sample) -> list[str]:
    """What happened on this node since the last look."""
    if before is None:
        return []
    passed = max(now.taken_at - before.taken_at, 0.001)
    grown = {name: max(value - before.answer["stats"][name], 0) for name, value in now.answer["stats"].items()
             if isinstance(value, (int, float)) and isinstance(before.answer["stats"].get(name), (int, float))}
    commits = grown["transactions_committed"]
    lines = ["per second   " + "   ".join(f"{label} {grown[name] / passed:.0f}" for name, label in RATES)]
    if commits:
        lines.append("per commit   " + "   ".join(f"{label} {grown[name] / commits:.2f} ms" for name, label in WAITS))
    return lines


def wait_lines(answer: dict[str, Any]) -> list[str]:
    """What sessions of this node wait for, and for whom."""
    lines = []
    if answer["waits"]:
        lines.append("waiting      " + "   ".join(f"{wait['event']} {wait['sessions']}" for wait in answer["waits"]))
    for blocked in answer["blocked"] or []:
        lines.append(f"process {blocked['pid']} ({blocked['backend_type']}) waits for {blocked['blocked_by']}, "
                     f"{blocked['state']} for {seconds_text(blocked['seconds'])}: {blocked['query']}")
    return lines


def screen(before: Optional[Sample], now: Sample) -> list[str]:
    """All lines, from top to bottom."""
    answer = now.answer
    lines = [status_line(answer["status"]), ""]
    if answer["nodes"]:
        lines += node_lines(answer["nodes"]) + [""]
    return [printable(line) for line in lines + rate_lines(before, now) + wait_lines(answer)]


def run_in_terminal(window: "curses.window", node: Connection, interval: float) -> None:
    """Draws until somebody presses q."""
    before: Optional[Sample] = None
    curses.curs_set(0)
    window.timeout(int(interval * 1000))
    while True:
        try:
            now = ask(node)
            lines = screen(before, now)
            before = now
        except Failure as error:
            lines = [printable(line) for line in str(error).splitlines()]
        height, width = window.getmaxyx()
        lines = [part for line in lines
                 for part in textwrap.wrap(line, max(width, 20), subsequent_indent="    ") or [""]]
        window.erase()
        for row, line in enumerate(lines[:height - 1]):
            window.addnstr(row, 0, line, width, curses.A_REVERSE if line.startswith("NODE ") else curses.A_NORMAL)
        window.addnstr(height - 1, 0, "q: quit", width - 1)
        window.refresh()
        if window.getch() in (ord("q"), ord("Q")):
            return


def top(arguments: argparse.Namespace, report: Report) -> Exit:
    if not arguments.interval >= 0.1:
        raise UsageError("--interval is at least 0.1")
    node = cluster.connect(arguments)
    node.close()
    if report.as_json:
        report.result = ask(node).answer
    elif arguments.once or not sys.stdout.isatty():
        first = ask(node)
        time.sleep(arguments.interval)
        report.say(*screen(first, ask(node)))
    else:
        try:
            curses.wrapper(run_in_terminal, node, arguments.interval)
        except curses.error as error:
            raise Failure(f"this terminal cannot show the view: {error}",
                          "--once prints it as text.") from error
        except KeyboardInterrupt:
            pass
    return Exit.OK
