"""Connections, in autocommit mode.  All errors of the driver become Failures."""

import json
import os
import threading
from typing import Any, Callable, Mapping, Optional

import psycopg2  # type: ignore
import psycopg2.extensions  # type: ignore

from .errors import Failure, Refused, Unreachable, UsageError

Row = dict[str, Any]
Conninfo = dict[str, str]

DEFAULTS = {"connect_timeout": "10", "keepalives_idle": "10", "keepalives_interval": "2", "keepalives_count": "5"}

# Local reads never wait for a quorum.  With the connection check, the server cancels a long call
# when this program is killed.  Only warnings arrive as notices, because their label is translated.
# pg_quorum takes back the database's other settings, for a session whose application_name is ours.
OPTIONS = ("search_path=pg_catalog", "quorum.read_consistency=local", "statement_timeout=0",
           "lock_timeout=0", "idle_session_timeout=0", "client_connection_check_interval=1000",
           "default_transaction_isolation=read\\ committed", "client_min_messages=warning",
           "local_preload_libraries=")

# Classes of SQLSTATE that a second attempt would get again.
REFUSALS = ("0A", "22", "2B", "42", "55")


def parse_conninfo(text: str, allow_password: bool = False) -> Conninfo:
    """Like psql's -d: a connection string, a URI or the name of a database."""
    if "=" not in text and "://" not in text:
        return {"dbname": text} if text else {}
    try:
        conninfo: Conninfo = psycopg2.extensions.parse_dsn(text)
    except psycopg2.Error:
        # libpq's message quotes the string, which may contain a password.
        raise UsageError("invalid connection string") from None
    if not allow_password and conninfo.keys() & {"password", "sslpassword"}:
        raise UsageError("a connection string must not contain a password",
                         "Other users can read the command line. Use a password file.")
    return conninfo


def format_conninfo(conninfo: Mapping[str, str]) -> str:
    return str(psycopg2.extensions.make_dsn(**conninfo))


def _decoded(value: Any) -> Any:
    """A role or database that was named in a database with another encoding is no valid text."""
    return value.decode(errors="replace") if isinstance(value, bytes) else value


def _connect(parameters: Conninfo) -> Any:
    """The driver takes only UTF-8, so any other name of a database goes through the environment."""
    name = parameters.get("dbname", "").encode(errors="surrogateescape")
    if _decoded(name).encode() == name:
        return psycopg2.connect(**parameters)
    before = os.environb.get(b"PGDATABASE", b"")
    os.environb[b"PGDATABASE"] = name
    try:
        return psycopg2.connect(**{key: value for key, value in parameters.items() if key != "dbname"})
    finally:
        os.environb[b"PGDATABASE"] = before
        if not before:
            del os.environb[b"PGDATABASE"]


def _application_name(conninfo: Mapping[str, str]) -> str:
    """The server protects a session from the database's owner only if its name begins with ours."""
    name = conninfo.get("application_name", os.environ.get("PGAPPNAME", ""))
    return name if name.startswith("quorumctl") else f"quorumctl {name}".rstrip()


def _check_loads_no_library(conninfo: Mapping[str, str], label: str) -> None:
    """After Account.assume(), this process can become root again, and uses strings that the account can change.

    With a colon, sslkey names an OpenSSL engine, which may be any library.  A service file can set sslkey.
    """
    if os.getuid() != os.geteuid() and (":" in conninfo.get("sslkey", "") or "service" in conninfo):
        raise Refused(f"the connection string of {label} names a service or an OpenSSL engine, which root does not use",
                      "Run quorumctl as the server's account.")


class Connection:
    def __init__(self, conninfo: Mapping[str, str], label: str, encoding: str = "UTF8") -> None:
        _check_loads_no_library(conninfo, label)
        self.conninfo = dict(conninfo)
        self.label = label
        options = [conninfo.get("options", os.environ.get("PGOPTIONS", ""))]
        options += [f"-c {option}" for option in OPTIONS]
        try:
            self._driver = _connect({**DEFAULTS, **conninfo, "client_encoding": encoding,
                                     "application_name": _application_name(conninfo), "options": " ".join(options)})
        except psycopg2.Error as error:
            raise Unreachable(f"could not connect to {label}: {str(error).strip()}") from None
        except UnicodeDecodeError as error:  # before the login, a server writes in its own encoding
            raise Unreachable(f"could not connect to {label}: "
                              + error.object.decode(errors="replace").strip()) from None
        self._driver.autocommit = True
        psycopg2.extensions.register_type(psycopg2.extensions.BYTES, self._driver)

    def __enter__(self) -> "Connection":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        self._driver.close()

    def another(self) -> "Connection":
        return Connection(self.conninfo, self.label)

    @property
    def is_local(self) -> bool:
        return str(self._driver.info.host).startswith(("/", "@"))

    @property
    def user(self) -> str:
        return str(self._driver.info.user)

    @property
    def database(self) -> str:
        try:
            return str(self._driver.info.dbname)
        except UnicodeDecodeError:
            return self.conninfo["dbname"]

    @property
    def major_version(self) -> int:
        return int(self._driver.server_version) // 10000

    def run(self, statement: str, *parameters: object) -> list[tuple[Any, ...]]:
        try:
            with self._driver.cursor() as cursor:
                cursor.execute(statement, parameters or None)
                return [tuple(map(_decoded, row)) for row in cursor] if cursor.description else []
        except psycopg2.Error as error:
            raise self._failure(error) from None

    def value(self, query: str, *parameters: object) -> Any:
        rows = self.run(query, *parameters)
        return rows[0][0] if rows else None

    def rows(self, query: str, *parameters: object) -> list[Row]:
        """The server converts them to JSON, so they can be printed as that."""
        return [json.loads(row) for row, in self.run(f"SELECT to_json(r)::text FROM ({query}) AS r", *parameters)]

    def databases(self, condition: str, *parameters: object) -> dict[str, int]:
        """The OIDs of those rows of pg_database, by name.

        All databases share these names, so a name has the encoding of whichever database it was given
        in.  Here it keeps its bytes, which a connection needs.  A statement may not be able to hold
        them, so use the OID there.
        """
        return {bytes(name).decode(errors="surrogateescape"): oid for name, oid in self.run(
            "SET LOCAL client_encoding = 'SQL_ASCII';"
            f" SELECT textsend(datname), oid FROM pg_database WHERE {condition} ORDER BY datname", *parameters)}

    def run_generated(self, query: str) -> None:
        """Runs the statements that the query returns, without their names passing through this client."""
        self.run("DO " + self.literal(
            f"DECLARE statement text; BEGIN FOREACH statement IN ARRAY ARRAY({query}) LOOP"
            " EXECUTE statement; END LOOP; END"))

    def alter_database(self, oid: int, *actions: str) -> None:
        self.run_generated("SELECT format('ALTER DATABASE %I %s', datname, action) FROM pg_database,"
                           f" unnest(ARRAY[{', '.join(map(self.literal, actions))}]) AS action WHERE oid = {oid}")

    def setting(self, name: str) -> str:
        """In the setting's base unit; empty if the server does not have it."""
        return self.value("SELECT setting FROM pg_settings WHERE lower(name) = %s", name) or ""

    def run_watched(self, watch: Callable[[], None], statement: str, *parameters: object) -> None:
        """Runs a long statement, and calls watch() a few times per second meanwhile."""
        failures: list[Failure] = []

        def work() -> None:
            try:
                self.run(statement, *parameters)
            except Failure as failure:
                failures.append(failure)

        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        try:
            thread.join(0.5)
            while thread.is_alive():
                watch()
                thread.join(0.5)
        except BaseException:
            # Closing the connection would wait for the statement.
            try:
                self._driver.cancel()
            except psycopg2.Error:
                pass
            raise
        if failures:
            raise failures[0]

    def take_warnings(self) -> list[str]:
        notices = [notice.split(":", 1)[-1].strip() for notice in self._driver.notices]
        del self._driver.notices[:]
        return notices

    def identifier(self, name: str) -> str:
        """For statements without parameters, in which a percent sign is not special."""
        return str(psycopg2.extensions.quote_ident(name, self._driver))

    def literal(self, value: str) -> str:
        with self._driver.cursor() as cursor:
            return str(cursor.mogrify("%s", (value,)).decode())

    def password_verifier(self, user: str, password: str) -> str:
        """Computed here, so that the server and its log never see the password."""
        return str(psycopg2.extensions.encrypt_password(password, user, self._driver,
                                                        "scram-sha-256"))

    def _failure(self, error: Any) -> Failure:
        if error.pgcode is None or self._driver.closed:
            return Unreachable(f"lost the connection to {self.label}: {str(error).strip()}")
        detail: Optional[str] = error.diag.message_detail
        message = f"{self.label}: {error.diag.message_primary}" + (f"\n{detail}" if detail else "")
        kind = Refused if error.pgcode.startswith(REFUSALS) else Failure
        return kind(message, error.diag.message_hint or "", error.pgcode, error.diag.constraint_name or "")
