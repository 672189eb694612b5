"""probe --listen: answers the health URLs of Patroni's REST API for this node.  See docs/PROXIES.md.

An answer of 200 rests on a query that began after the request had arrived, so a former writer never
gets it from a cache.  One thread runs those queries, on one connection that it keeps, because a full
server would refuse a new one.  Requests that arrive together share a query.  The main thread serves
HTTP and never waits for the server, so it still answers while that hangs.
"""

import argparse
import asyncio
import contextlib
import json
import re
import signal
import threading
import time
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Optional
from urllib.parse import parse_qsl

from ..base import account
from ..base.address import Address
from ..base.db import Connection, Row
from ..base.errors import Exit, Failure, UsageError
from ..base.report import Report
from ..membership.discovery import UNFINISHED
from ..node import server as servers
from ..node.server import Server

ANSWER_SECONDS = 2          # a server that takes longer is taken to hang
IDLE_SECONDS = 0.5          # between queries without a request, and between attempts to connect
PAUSE_SECONDS = 0.01        # between any two queries, which limits the load that requests can cause
REQUEST_SECONDS = 5
MAX_REQUEST_BYTES = 8192
MAX_CLIENTS = 256

# This calls the functions beneath the views, because an update of the extension locks the views.
# Beyond a thousand entries the lag is extrapolated, so that the query stays cheap.
QUERY = f"""
    SELECT s.node_name, is_writer, is_ready, current_setting('{UNFINISHED}', true) AS unfinished,
           EXISTS (SELECT FROM quorum.node_members() AS m WHERE m.node_name = s.node_name AND m.is_voter) AS is_voter,
           CASE WHEN is_ready AND NOT is_writer THEN
               (SELECT avg(bytes) * (s.chosen_index - s.applied_index)
                FROM quorum.log_entries(s.applied_index + 1, least(s.chosen_index, s.applied_index + 1000)))
           END AS lag_bytes,
           current_setting('cluster_name') AS scope, current_setting('server_version_num')::int AS server_version,
           replace(to_json(pg_postmaster_start_time()) #>> '{{}}', 'T', ' ') AS postmaster_start_time
    FROM quorum.node_status() AS s, quorum.is_writer() AS is_writer, quorum.is_ready() AS is_ready"""

# For each URL, the kinds of node that answer 200.  A voter and a learner are followers that serve reads.
URLS = {url: kinds for urls, kinds in (
    ("/ /primary /master /leader /read-write", {"writer"}),
    ("/replica", {"voter", "learner"}),
    ("/read-only /readiness", {"writer", "voter", "learner"}),
    ("/sync /synchronous /quorum", {"voter"}),
    ("/read-only-sync /read-only-synchronous /read-only-quorum", {"writer", "voter"}),
    ("/async /asynchronous", {"learner"}),
    ("/health", {"writer", "voter", "learner", "unready"}),
    ("/patroni /liveness", {"writer", "voter", "learner", "unready", "down"}),
    ("/standby-leader /standby_leader", set[str]()),
) for url in urls.split()}

UNITS = {"": 1, "B": 1, "kB": 2 ** 10, "MB": 2 ** 20, "GB": 2 ** 30, "TB": 2 ** 40}
SIZE = re.compile(r"\s*([0-9]+(?:\.[0-9]*)?)\s*([kMGT]?B|)\s*")
REQUEST_LINE = re.compile(r"([A-Z]+) (/[^ ?]*)(?:\?([^ ]*))? HTTP/1\.[01]\r?\n")


@dataclass(frozen=True)
class Reading:
    """What one look at the server has found."""

    kind: str = "down"          # see URLS
    state: str = "unknown"      # in Patroni's words
    row: Row = field(default_factory=dict)

    def document(self) -> Row:
        """The fields of Patroni's document that have a meaning here."""
        document: Row = {"state": self.state, "role": "unknown"}
        if self.row:
            document.update(role="primary" if self.kind == "writer" else "replica",
                            postmaster_start_time=self.row["postmaster_start_time"],
                            server_version=self.row["server_version"],
                            patroni={"scope": self.row["scope"], "name": self.row["node_name"]})
        if self.kind in ("voter", "learner"):
            document["replication_state"] = "streaming"
        if self.kind == "voter":
            document.update(sync_standby=True, quorum_standby=True)
        return document

    def satisfies(self, url: str, parameters: dict[str, str]) -> bool:
        if self.kind not in URLS[url]:
            return False
        if URLS[url] == {"writer"} or "down" in URLS[url]:
            return True     # Patroni ignores the parameters of these
        if any(name.startswith("tag_") for name in parameters):
            return False    # no node has tags
        if self.kind == "writer" or url == "/health":
            return True
        if parameters.get("replication_state", "streaming") != "streaming":
            return False

        # Patroni ignores a limit that it cannot read, so a load balancer in use may well send one.
        limit = SIZE.fullmatch(parameters.get("lag", ""))
        return not limit or (self.row["lag_bytes"] or 0) <= float(limit[1]) * UNITS[limit[2]]


class Observer:
    """Has the connection.  Its methods may block for as long as the server hangs."""

    def __init__(self, server: Server, report: Report) -> None:
        self._server = server
        self._report = report
        self._connection: Optional[Connection] = None
        self._expiry = 0.0  # of the connection
        self._database = ""
        self._next_attempt = 0.0
        self._said = ""

    def _say(self, text: str) -> None:
        """Reasons go only to the log, because anybody may send a request."""
        if text != self._said:
            self._said = text
            with contextlib.suppress(OSError):  # the answers do not depend on the log
                self._report.say(f"health endpoint: {text}")

    def _connect(self) -> Connection:
        try:
            self._database = self._server.setting("quorum.database") or "postgres"
        except Failure:
            if not self._database:  # otherwise the files have a mistake, which the running server ignores
                raise
        self._connection, self._expiry = self._server.connect_to_watch(self._database, "health endpoint")
        return self._connection

    def _disconnect(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _unavailable(self, state: str, reason: str) -> Reading:
        self._disconnect()
        self._say(reason)
        return Reading(state=state)

    def _ask(self) -> list[Row]:
        if self._connection is not None and time.monotonic() < self._expiry:
            # An administrator may have ended the session, which says nothing about the server.
            with contextlib.suppress(Failure, OSError):
                return self._connection.rows(QUERY)
        self._disconnect()
        return self._connect().rows(QUERY)

    def look(self) -> Reading:
        try:
            # A smart shutdown would wait for the connection.  So would DROP DATABASE on a server that is
            # no member; on a member, pg_quorum's own workers are in this database anyway.
            if (state := self._server.state()) != "ready":
                return self._unavailable({None: "stopped", "stopping": "stopping"}.get(state, "starting"),
                                         f"the server is {state or 'not running'}")
            if not self._server.node_name:
                return self._unavailable("unknown", "the server is not a member of a cluster")
            if self._connection is None and time.monotonic() < self._next_attempt:
                return Reading()
            row, = self._ask()
        except (Failure, OSError) as failure:
            self._next_attempt = time.monotonic() + IDLE_SECONDS
            return self._unavailable("unknown", str(failure))
        if row["unfinished"]:
            self._say("the set-up of this node is not finished")
            return Reading("unready", "starting", row)
        kind = ("writer" if row["is_writer"] else "unready" if not row["is_ready"]
                else "voter" if row["is_voter"] else "learner")
        self._say({"writer": "this node accepts writes", "unready": "this node is not ready"}.get(
            kind, "this node serves reads"))
        return Reading(kind, "running", row)


class Endpoint:
    def __init__(self, observer: Observer) -> None:
        self._observer = observer
        self._loop = asyncio.get_running_loop()
        self._wanted = threading.Event()
        self._published = asyncio.Event()
        self._latest = Reading()
        self._latest_began = 0.0
        self._clients: list[asyncio.StreamWriter] = []  # the oldest first
        self.exit_code: "asyncio.Future[Exit]" = self._loop.create_future()

    def end(self, code: Exit) -> None:
        if not self.exit_code.done():
            self.exit_code.set_result(code)

    # ---- readings ----

    def watch(self) -> None:
        """The observer's thread.  It also looks unasked, to connect early and to notice a shutdown."""
        try:
            while True:
                self._wanted.clear()
                began = time.monotonic()
                reading = self._observer.look()
                if self.exit_code.done():
                    return
                self._loop.call_soon_threadsafe(self._publish, reading, began)
                time.sleep(PAUSE_SECONDS)
                self._wanted.wait(IDLE_SECONDS)
        finally:
            # After an unexpected error, a service manager can start the program again.
            if not self.exit_code.done():
                self._loop.call_soon_threadsafe(self.end, Exit.FAILED)

    def _publish(self, reading: Reading, began: float) -> None:
        self._latest, self._latest_began = reading, began
        self._published.set()
        self._published.clear()

    async def _fresh_reading(self) -> Reading:
        asked = time.monotonic()
        self._wanted.set()
        while self._latest_began < asked:
            await self._published.wait()
        return self._latest

    # ---- HTTP ----

    async def _answer(self, reader: asyncio.StreamReader) -> bytes:
        try:
            request = REQUEST_LINE.fullmatch(await asyncio.wait_for(_read_request(reader), REQUEST_SECONDS))
        except asyncio.TimeoutError:
            return _response(HTTPStatus.REQUEST_TIMEOUT)
        except ValueError:
            return _response(HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)
        if not request:
            return _response(HTTPStatus.BAD_REQUEST)
        method, url = request[1], request[2].rstrip("/") or "/"
        if method not in ("GET", "HEAD", "OPTIONS"):
            return _response(HTTPStatus.NOT_IMPLEMENTED)
        if url not in URLS:
            return _response(HTTPStatus.NOT_FOUND)
        if url == "/liveness":
            return _response(HTTPStatus.OK)
        try:
            reading = await asyncio.wait_for(self._fresh_reading(), ANSWER_SECONDS)
        except asyncio.TimeoutError:
            reading = Reading()
        is_well = reading.satisfies(url, dict(parse_qsl(request[3] or "")))
        return _response(HTTPStatus.OK if is_well else HTTPStatus.SERVICE_UNAVAILABLE,
                         json.dumps(reading.document()) if method == "GET" else "")

    async def serve_client(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # If the newest client were refused instead, idle connections could lock out the load balancer.
        if len(self._clients) >= MAX_CLIENTS:
            self._clients.pop(0).close()
        self._clients.append(writer)
        try:
            with contextlib.suppress(OSError, asyncio.CancelledError):  # the client has gone, or this program ends
                response = await self._answer(reader)
                if not writer.is_closing():
                    writer.write(response)  # it fits into the socket's buffer
        finally:
            writer.close()
            if writer in self._clients:
                self._clients.remove(writer)


async def _read_request(reader: asyncio.StreamReader) -> str:
    """Returns the first line, and skips the headers.  Raises ValueError if the request is too large."""
    first = line = await reader.readline()
    size = len(line)
    while line.strip():
        line = await reader.readline()
        if (size := size + len(line)) > MAX_REQUEST_BYTES:
            raise ValueError
    return first.decode("latin-1")


def _response(status: HTTPStatus, body: str = "") -> bytes:
    headers = ["Connection: close", "Cache-Control: no-store"]
    if body:
        headers += ["Content-Type: application/json", f"Content-Length: {len(body)}"]
    return "\r\n".join([f"HTTP/1.0 {status.value} {status.phrase}", *headers, "", body]).encode("ascii")


async def _listen(address: Address, observer: Observer) -> Exit:
    endpoint = Endpoint(observer)
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, endpoint.end, Exit.OK)
    try:
        listener = await asyncio.start_server(endpoint.serve_client, address.host or None, address.port,
                                              limit=MAX_REQUEST_BYTES)
    except OSError as error:
        raise Failure(f"could not listen on {address}: {error.strerror}",
                      "Choose an address of this machine, and a port that nothing else uses.") from None
    threading.Thread(target=endpoint.watch, daemon=True).start()
    with contextlib.closing(listener):
        return await endpoint.exit_code


def _address(text: str) -> Address:
    has_host = not re.fullmatch(":[0-9]+", text)
    with contextlib.suppress(UsageError):
        if (address := Address.parse(text if has_host else f"any{text}")).port:
            return address if has_host else Address("", address.port)
    raise UsageError(f'"{text}" is not a valid value of --listen',
                     "Write ADDRESS:PORT, [IPv6]:PORT, or :PORT for all addresses.")


def serve(arguments: argparse.Namespace, report: Report) -> Exit:
    """Until SIGTERM or SIGINT."""
    address = _address(arguments.listen)
    server = servers.find(argparse.Namespace(**{**vars(arguments), "dry_run": True}), may_be_new=True)
    if report.dry_run:
        report.step(f"answer health checks on {address}")
        return Exit.OK
    account.drop_privileges()
    return asyncio.run(_listen(address, Observer(server, report)))
