"""Debian hosts with systemd and sshd, on a bridge.  For use inside the namespaces of with-hosts."""

import json
import os
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PATIENCE_SECONDS = 180
NETWORK = "10.0.0"
TLS = "/etc/pg_tls"
TIMER = "pg_quorum-heal@15-main.timer"


def run(*command, check=True, **options):
    result = subprocess.run([str(word) for word in command], text=True, errors="replace",
                            capture_output=True, timeout=5 * PATIENCE_SECONDS,
                            **{"input": "", **options})
    if check and result.returncode != 0:
        raise AssertionError(f"{command} exits with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result


def wait_until(what, condition, seconds=PATIENCE_SECONDS):
    deadline = time.monotonic() + seconds
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {what}")
        time.sleep(0.3)
    return value


class Site:
    """The network, and the key with which the user "admin" logs in to each host."""

    def __init__(self, base, directory, cgroup, names):
        self.base, self.directory, self.cgroup = base, directory, cgroup
        self.hosts = [Host(self, name, f"{NETWORK}.{number}") for number, name in enumerate(names, 1)]
        run("mount", "-t", "tmpfs", "tmpfs", "/run")  # for the names of network namespaces
        run("ip", "-batch", "-", input="link set lo up\nlink add site type bridge\n"
            f"address add {NETWORK}.254/24 dev site\nlink set site up\n")
        run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory / "key")
        self.ssh_config = directory / "ssh_config"
        self.ssh_config.write_text(
            f"User admin\nIdentityFile {directory}/key\nIdentitiesOnly yes\nStrictHostKeyChecking no\n"
            "UserKnownHostsFile /dev/null\nLogLevel error\n"
            + "".join(f"Host {host.name}\nHostName {host.address}\n" for host in self.hosts))
        for host in self.hosts:
            run("ip", "-batch", "-", input=f"netns add {host.name}\n"
                f"link add {host.name} type veth peer name eth0 netns {host.name}\n"
                f"link set {host.name} master site up\n")
            run("ip", "-netns", host.name, "-batch", "-", input="link set lo up\n"
                f"address add {host.address}/24 dev eth0\nlink set eth0 up\n")

    def on_each(self, action):
        """On all hosts at once."""
        with ThreadPoolExecutor() as pool:
            return list(pool.map(action, self.hosts))

    def leader(self):
        return wait_until("a leader", lambda: next(
            (host for host in self.hosts if host.pid and host.sql("SELECT quorum.is_writer()", check=False) == "t"),
            None))

    def wait_for_health(self):
        wait_until("healthy nodes", lambda: self.leader().sql(
            "SELECT count(*) FROM quorum.nodes WHERE is_voter AND trouble IS NULL", check=False) == "3")

    def install_certificates(self):
        """Gives each host ca.crt and node.pem, in the directory TLS."""
        request = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
        key, authority = self.directory / "ca.key", self.directory / "ca.crt"
        run(*request, "-subj", "/CN=CA", "-keyout", key, "-out", authority)
        for host in self.hosts:
            host.shell(f"install -d {TLS}; cat >{TLS}/ca.crt", input=authority.read_text())
            pair = run(*request, "-subj", f"/CN={host.name}", "-CA", authority, "-CAkey", key, "-keyout", "-")
            host.shell(f"cat >{TLS}/node.pem; chown postgres {TLS}/node.pem; chmod 600 {TLS}/node.pem",
                       input=pair.stdout)

    def keep_logs(self, results):
        results.mkdir(parents=True, exist_ok=True)
        for host in self.hosts:
            if host.pid:
                (results / f"{host.name}.log").write_text(
                    host.shell("journalctl --no-pager; cat /var/log/postgresql/* || true"))
        print(f"The logs are in {results}/.")


class Host:
    def __init__(self, site, name, address):
        self.site, self.name, self.address = site, name, address
        self.directory = site.directory / name
        self.process = self.pid = None
        self.boots = 0

    def install(self):
        """A new disk.  As after Debian's installer, the host's own name has a loopback address."""
        shutil.rmtree(self.directory, ignore_errors=True)
        for name in ("upper/etc/apt", "work", "root"):
            (self.directory / name).mkdir(parents=True)
        hosts = [f"{'127.0.1.1' if host is self else host.address} {host.name}\n" for host in self.site.hosts]
        for name, text in {"hostname": self.name, "machine-id": "", "resolv.conf": "", "apt/sources.list": "",
                           "hosts": "".join(["127.0.0.1 localhost\n", *hosts])}.items():
            (self.directory / "upper/etc" / name).write_text(text)
        self.boot()
        self.run("cp", "/usr/share/postgresql-common/createcluster.conf", "/etc/postgresql-common/")
        self.shell("useradd -m -p '*' admin; echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin;"
                   " mkdir ~admin/.ssh; cat >~admin/.ssh/authorized_keys",
                   input=(self.site.directory / "key.pub").read_text())

    def boot(self):
        self.boots += 1
        cgroup = self.site.cgroup / f"{self.name}.{self.boots}"
        cgroup.mkdir()
        console = self.directory / "console"
        self.process = subprocess.Popen(
            ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', cgroup,
             "nsenter", f"--net=/run/netns/{self.name}",
             "unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child",
             Path(__file__).with_name("boot-host"), self.site.base, self.directory],
            stdin=subprocess.DEVNULL, stderr=console.open("w"))

        def systemd():
            assert self.process.poll() is None, f"{self.name} does not boot: {console.read_text()}"
            found = run("pgrep", "--parent", self.process.pid, "--exact", "systemd", check=False)
            return found.stdout.strip()

        self.pid = int(wait_until(f"systemd on {self.name}", systemd))
        wait_until(f"{self.name} to boot", lambda: self.run(
            "systemctl", "is-active", "multi-user.target", check=False).returncode == 0)

    def crash(self):
        os.kill(self.pid, signal.SIGKILL)
        self.process.wait()
        self.pid = None

    def run(self, *command, **options):
        """As root."""
        return run("nsenter", "--target", self.pid, "--all", "--root", "--wd", "env", "-i", "HOME=/root",
                   "PATH=/usr/sbin:/usr/bin", "LANG=C.UTF-8", *command, **options)

    def shell(self, script, **options):
        return self.run("sh", "-ec", script, **options).stdout.strip()

    def sql(self, statement, database="app", check=True):
        return self.run("runuser", "-u", "postgres", "--", "psql", "-XAtq", "-p", "5432", "-d", database,
                        "-c", statement, check=check).stdout.strip()

    def ctl(self, *arguments, codes=(0,)):
        """quorumctl, as an administrator runs it.  Returns what --json prints."""
        server = [] if "-D" in arguments else ["--cluster", "15/main"]
        result = self.run("runuser", "-u", "admin", "--", "sudo", "quorumctl", *arguments, *server, "--json",
                          check=False)
        assert result.returncode in codes, (
            f"{self.name}: quorumctl {arguments} exits with {result.returncode}:\n{result.stdout}{result.stderr}")
        return json.loads(result.stdout)

    def heals(self):
        """The states of the timer, and the setting that goes with it."""
        return (*(self.run("systemctl", question, TIMER, check=False).stdout.strip()
                  for question in ("is-enabled", "is-active")),
                self.sql("SELECT current_setting('quorum.resync_by_clone', true)", "postgres"))

    def logs(self):
        return self.shell("journalctl --no-pager --all --output=verbose; cat /var/log/postgresql/* || true")
