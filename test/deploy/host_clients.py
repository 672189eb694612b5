"""Clients of the hosts of systemd_hosts.py, which run beside a test."""

import threading

import psycopg2

from systemd_hosts import wait_until


def check(what, found, expected=True):
    assert found == expected, f"not ok - {what}: got {found!r}, expected {expected!r}"
    print(f"ok - {what}")


def connect(hosts, database="app"):
    """To the writer, as the application's role."""
    connection = psycopg2.connect(
        host=",".join(host.address for host in hosts), dbname=database, user="app", password="app",
        target_session_attrs="read-write", connect_timeout=2, tcp_user_timeout=5000,
        keepalives_idle=2, keepalives_interval=1)
    connection.autocommit = True
    return connection


class Loop(threading.Thread):
    def __init__(self):
        super().__init__(daemon=True)
        self.ended = threading.Event()
        self.start()

    def run(self):
        while not self.ended.wait(0.1):
            self.once()

    def end(self):
        assert self.is_alive(), f"{type(self).__name__} has failed"
        self.ended.set()
        self.join()


class Writer(Loop):
    """Knows all hosts, and notes each row whose commit was acknowledged."""

    def __init__(self, hosts):
        self.hosts = hosts
        self.acknowledged, self.last, self.connection = set(), 0, None
        super().__init__()

    def once(self):
        self.last += 1
        try:
            if self.connection is None:
                self.connection = connect(self.hosts)
            self.connection.cursor().execute("INSERT INTO t VALUES (%s)", (self.last,))
            self.acknowledged.add(self.last)
        except psycopg2.Error:
            self.connection = None

    def check_rows(self, when, some=None):
        before = len(self.acknowledged)
        wait_until(f"writes {when}", lambda: len(self.acknowledged) > before + 3)
        wanted = set(self.acknowledged)
        for host in some or self.hosts:
            wait_until(f"the acknowledged rows on {host.name} {when}",
                       lambda: wanted <= set(map(int, host.sql("TABLE t", check=False).split())))
        print(f"ok - writes go on {when}, and none of {len(wanted)} acknowledged rows is lost")
