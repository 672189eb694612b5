"""What containers.py and chart.py share: a network with names, containers, and a writing client.

It works only inside the namespaces of with-podman.
"""

import contextlib
import itertools
import subprocess
import threading
import time
from pathlib import Path

import psycopg2

WORK = Path("/run/test")
LOGS = WORK / "logs"
IMAGE = "localhost/pg_quorum"
SUBNET = "10.77.0"
GATEWAY = f"{SUBNET}.1"

assert LOGS.is_dir(), "run this through test/deploy/with-podman"


def run(*command, stdin=None):
    result = subprocess.run([str(word) for word in command], input=stdin, capture_output=True, text=True)
    assert result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
    return result.stdout.strip()


def check(what, found, expected=True):
    assert found == expected, f"not ok - {what}: got {found!r}, expected {expected!r}"
    print(f"ok - {what}")


def wait_until(what, condition, seconds=300, pause=0.5):
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(pause)
    return result


class Network:
    """A bridge.  A file, which is each container's /etc/hosts, stands in for the DNS."""

    def __init__(self):
        self.hosts = WORK / "hosts"
        self._names = {}
        self._numbers = itertools.count(10)
        self._lock = threading.Lock()
        self.hosts.touch()
        self.publish()
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "bridge", "type", "bridge")
        run("ip", "address", "add", f"{GATEWAY}/24", "dev", "bridge")
        run("ip", "link", "set", "bridge", "address", "02:00:00:00:00:01", "up")

    def plug(self, address=None):
        """Returns a new network namespace and its address."""
        number = next(self._numbers)
        space, address = f"space{number}", address or f"{SUBNET}.{number}"
        mac = f"02:00:00:00:00:{int(address.rpartition('.')[2]):02x}"  # so no ARP entry gets stale
        run("ip", "netns", "add", space)
        run("ip", "link", "add", space, "type", "veth", "peer", "name", "eth0", "netns", space)
        run("ip", "link", "set", "dev", space, "master", "bridge", "up")
        run("ip", "-n", space, "address", "add", f"{address}/24", "dev", "eth0")
        run("ip", "-n", space, "link", "set", "eth0", "address", mac, "up")
        run("ip", "-n", space, "link", "set", "lo", "up")
        return space, address

    def unplug(self, space):
        run("ip", "link", "delete", "dev", space)
        run("ip", "netns", "delete", space)

    def publish(self, **changes):
        """None withdraws a name.  The file is overwritten in place, because it is mounted."""
        with self._lock, open(self.hosts, "r+") as file:
            self._names.update(changes)
            lines = [f"{address} {name}\n" for name, address in self._names.items() if address]
            file.write("".join(["127.0.0.1 localhost\n", *lines]).ljust(2000) + "\n")

    def options(self, space):
        return [f"--network=ns:/run/netns/{space}", "--no-hosts", f"--volume={self.hosts}:/etc/hosts:ro",
                "--volume=/dev/null:/etc/resolv.conf:ro"]


class Container:
    _numbers = itertools.count(1)

    def __init__(self, name, options, environment, arguments=(), image=IMAGE):
        self.name = f"{name}.{next(self._numbers)}"
        self._log = LOGS / f"{self.name}.log"
        with open(self._log, "w") as log:
            self.process = subprocess.Popen(
                ["podman", "run", "--pull=never", "--no-healthcheck", f"--name={self.name}", *options,
                 *(f"--env={key}={value}" for key, value in environment.items()), image, *arguments],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def output(self):
        return self._log.read_text()

    def wait_for_output(self, text):
        def has_it():
            has_ended = self.process.poll() is not None
            assert text in self.output() or not has_ended, f"{self.name} has ended:\n{self.output()}"
            return text in self.output()

        wait_until(f"{self.name} to say {text!r}", has_it)

    def execute(self, *command):
        return subprocess.run(["podman", "exec", self.name, *command], capture_output=True, text=True)

    def stop(self):
        """With the image's signal.  Returns the exit code."""
        if self.process.poll() is None:
            subprocess.run(["podman", "stop", "--time=120", self.name], capture_output=True)
        return self.process.wait()

    def kill(self):
        run("podman", "kill", self.name)
        self.process.wait()


def query(login, address, statement):
    """The first column."""
    with contextlib.closing(psycopg2.connect(**login, host=address, connect_timeout=20)) as connection:
        connection.autocommit = True
        cursor = connection.cursor()
        cursor.execute(statement)
        return [row[0] for row in cursor] if cursor.description else None


class Writer(threading.Thread):
    """Inserts numbers into the table "written", and notes those whose commit was acknowledged."""

    def __init__(self, login, find_addresses):
        super().__init__(daemon=True)
        self.login, self._find_addresses = login, find_addresses
        self.acknowledged = []
        self.start()

    def run(self):
        numbers = itertools.count(1)
        while True:
            time.sleep(0.2)
            if not (addresses := self._find_addresses()):
                continue
            with contextlib.suppress(psycopg2.Error), contextlib.closing(psycopg2.connect(
                    **self.login, host=",".join(addresses), target_session_attrs="read-write",
                    connect_timeout=2, tcp_user_timeout=2000, keepalives_idle=2,
                    keepalives_interval=1)) as connection:
                connection.autocommit = True
                for number in numbers:
                    connection.cursor().execute("INSERT INTO written VALUES (%s)", (number,))
                    self.acknowledged.append(number)
                    time.sleep(0.05)

    def check(self, when, addresses):
        count = len(self.acknowledged)
        wait_until(f"writes {when}", lambda: len(self.acknowledged) >= count + 10)
        expected = set(self.acknowledged)
        missing = [expected - set(query(self.login, address, "TABLE written")) for address in addresses]
        check(f"{when}: writes go on, and {len(addresses)} nodes have all {len(expected)} acknowledged rows",
              missing, [set()] * len(addresses))
