"""The manual's commands for Debian's tools, as written, on three machines with a cluster 15/main each: the
set-up, a crash, a setting that prevents a start, and the upgrade to PostgreSQL 17 under a writing client.
Two arguments name other major versions, which then replace 15 and 17 in every command.

test/run/check-major-upgrade runs it as root, in network, mount and process namespaces that end with it.
Each machine has its own network namespace, and its own PostgreSQL directories under /etc, /var and /run.
"""

import re
import shutil
import subprocess
import sys
import threading
from pathlib import Path

import psycopg2

from manual import block
from systemd_hosts import NETWORK, run, wait_until

WORK = Path("/run/machines")
DIRECTORIES = "/etc/postgresql /var/lib/postgresql /var/log/postgresql /run/postgresql"
OLD, NEW = sys.argv[1:] or ("15", "17")


def check(what, found, expected=True):
    assert found == expected, f"not ok - {what}: got {found!r}, expected {expected!r}"
    print(f"ok - {what}")


class Machine:
    def __init__(self, number):
        self.name, self.address = f"n{number}", f"{NETWORK}.{number}"
        self.root = WORK / self.name
        for directory in DIRECTORIES.split():
            run("install", "-d", "-o", "postgres", "-g", "postgres", f"{self.root}{directory}")
        mounts = f'for directory in {DIRECTORIES}; do mount --bind "{self.root}$directory" $directory; done'
        self.namespaces = subprocess.Popen(
            ["unshare", "--mount", "--net", "sh", "-ec", f"{mounts}; echo ready; exec sleep infinity"],
            cwd=WORK, stdout=subprocess.PIPE, text=True)
        assert self.namespaces.stdout.readline() == "ready\n", f"{self.name} has no namespaces"
        run("ip", "-batch", "-", input=f"link add {self.name} type veth peer name eth0 netns {self.namespaces.pid}\n"
            f"link set {self.name} master site up\n")
        self.shell(f"""ip link set lo up; ip address add {self.address}/24 dev eth0; ip link set eth0 up
            pg_createcluster 15 main -o shared_buffers=32MB -- --no-sync
            echo 'quorum.election_timeout = 3s' >/etc/postgresql/15/main/conf.d/busy_machine.conf
            pg_ctlcluster 15 main start""")

    def run(self, script, **options):
        """As root.  All machines have one working directory, which takes the place of copying a file."""
        script = re.sub(r"\b1[57](?=[ /]main\b)", lambda found: OLD if found[0] == "15" else NEW, script)
        return run("nsenter", "--target", self.namespaces.pid, "--mount", "--net", "--root", "--wd",
                   "sh", "-ec", script, start_new_session=True,
                   env={"PATH": "/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8"}, **options)

    def shell(self, script, **options):
        return self.run(script, **options).stdout.strip()

    def sql(self, statement, database="app", check=True):
        return self.shell(f"sudo -u postgres psql -XAtq -v ON_ERROR_STOP=1 -p 5432 -d {database}",
                          input=statement, check=check)

    def wait_for(self, statement, expected, database="app"):
        try:
            wait_until(f"{expected!r} from {statement} on {self.name}",
                       lambda: self.sql(statement, database, check=False) == expected)
        except AssertionError as error:
            raise AssertionError(f"{error}: got {self.sql(statement, database, check=False)!r}") from None


class Writer(threading.Thread):
    """Logs in as the tutorial's application, and notes each row whose commit was acknowledged."""

    def __init__(self):
        super().__init__(daemon=True)
        self.acknowledged, self.ended = set(), threading.Event()
        self.start()

    def run(self):
        connection, number = None, 0
        while not self.ended.wait(0.2):
            number += 1
            try:
                connection = connection or psycopg2.connect(
                    host=",".join(machine.address for machine in machines), dbname="app", user="app",
                    password="secret", target_session_attrs="read-write", connect_timeout=2)
                with connection, connection.cursor() as cursor:
                    cursor.execute("INSERT INTO written VALUES (%s)", (number,))
                self.acknowledged.add(number)
            except psycopg2.Error:
                connection = None

    def check(self, when):
        for machine in machines:
            machine.wait_for("SELECT count(*) FROM quorum.nodes WHERE is_voter AND trouble IS NULL", "3")
        before = len(self.acknowledged)
        wait_until(f"writes {when}", lambda: len(self.acknowledged) > before + 3)
        wanted = set(self.acknowledged)
        for machine in machines:
            wait_until(f"the acknowledged rows on {machine.name} {when}",
                       lambda: wanted <= set(map(int, machine.sql("TABLE written", check=False).split())))
        print(f"ok - {when}, three healthy voters accept writes and have all {len(wanted)} acknowledged rows")


def leader():
    return wait_until("a leader", lambda: next(
        (machine for machine in machines if machine.sql("SELECT quorum.is_writer()", check=False) == "t"), None))


def followers():
    first = leader()
    return [machine for machine in machines if machine is not first]


def prepare_host():
    for directory in ("/run", "/usr/local/bin", "/etc/sudoers.d"):
        run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", directory)
    run("mount", "--bind", "/usr/share/postgresql-common/createcluster.conf",  # Debian's defaults
        "/etc/postgresql-common/createcluster.conf")
    run("mkdir", "-p", WORK, *DIRECTORIES.split())
    Path("/usr/local/bin/quorumctl").symlink_to(f"/usr/lib/postgresql/{OLD}/bin/quorumctl")
    # Unlike that of Debian 12 and 13, the sudo of sid does not search /usr/local.
    Path("/etc/sudoers.d/path").write_text('Defaults secure_path="/usr/local/bin:/usr/sbin:/usr/bin"\n')
    run("ip", "-batch", "-", input="link set lo up\nlink add site type bridge\n"
        f"address add {NETWORK}.254/24 dev site\nlink set site up\n")


def set_up():
    first = machines[0]
    first.shell(block("docs/TUTORIAL.md", "runbook", "createuser"), input="secret\nsecret\n")
    for machine, command in zip(machines, block("README.md", "readme", "quorumctl init").split("\n\n")):
        machine.shell(command)
    first.sql(block("docs/TUTORIAL.md", "runbook", "set_login_rule"))
    leader().sql("SET ROLE app; CREATE TABLE written (n int PRIMARY KEY)")
    leader().shell(block("docs/RUNBOOK.md", "runbook", "createuser"), input="secret\nsecret\n")
    leader().sql("CREATE TABLE page (id serial PRIMARY KEY); INSERT INTO page DEFAULT VALUES", "wiki")
    first.shell(block("docs/RUNBOOK.md", "runbook", "statement_timeout"))


def test_crash(writer):
    crashed = leader()
    crashed.shell(block("docs/TUTORIAL.md", "debian_clusters", "pg_ctlcluster"))
    check("another node leads after the crash", leader() is not crashed)
    crashed.shell("sudo pg_ctlcluster 15 main start")
    writer.check("after the crash")


def test_setting_that_prevents_a_start(writer):
    """The checks accept the value, and this machine then gets a local setting with which it is too low."""
    victim = followers()[0]
    leader().sql("SELECT quorum.set_server_setting('max_connections', '50')")
    settings = victim.root / f"var/lib/postgresql/{OLD}/main/postgresql.auto.conf"
    wait_until("the stored value to arrive", lambda: "max_connections = '50'" in settings.read_text())
    victim.shell("echo 'superuser_reserved_connections = 60' >/etc/postgresql/15/main/conf.d/reserved.conf")
    check("the node does not start", victim.run("pg_ctlcluster 15 main restart", check=False).returncode != 0)
    victim.shell(block("docs/RUNBOOK.md", "debian_clusters", "tee") + "pg_ctlcluster 15 main start")
    victim.wait_for("SELECT has_quorum FROM quorum.status", "t")
    victim.wait_for("SELECT count(*) > 0 FROM quorum.problems WHERE problem = 'other_settings_differ'", "t")
    victim.shell("rm /etc/postgresql/15/main/conf.d/reserved.conf; pg_ctlcluster 15 main restart")
    check("it starts with the new value, and keeps it", victim.sql("SHOW max_connections"), "100")
    leader().sql("SELECT quorum.set_server_setting('max_connections', NULL)")
    writer.check("after the setting was reset")


def test_upgrade(writer):
    identity = "SELECT node_name, (SELECT cluster_id FROM quorum.log_lineage(0) LIMIT 1) FROM quorum.status"
    for machine in [*followers(), leader()]:
        before = machine.sql(identity)
        commands = block("docs/RUNBOOK.md", "debian_clusters", "pg_upgradecluster")
        if NEW == "19":  # pgTAP is installed for 18, and has no package for 19 yet
            commands = commands.replace("--no-start", "--no-start --force-packages")
        machine.shell(commands)
        machine.wait_for("SELECT has_quorum FROM quorum.status", "t")
        check(f"{machine.name} runs PostgreSQL {NEW}", machine.sql("SHOW server_version_num")[:2], NEW)
        check("as the same member", machine.sql(identity), before)
        check("with the stored setting", machine.sql("SHOW statement_timeout"), "5min")
        machine.shell("sudo -u postgres vacuumdb --all --analyze-only")
        writer.check(f"after the upgrade of {machine.name}")
        row = leader().sql("INSERT INTO page DEFAULT VALUES RETURNING id", "wiki")
        for other in machines:
            other.wait_for("SELECT max(id) FROM page", row, "wiki")
        print("ok - the second database is still replicated")

    for machine in machines:
        machine.shell("pg_dropcluster 15 main")
    for machine in [*followers(), leader()]:
        machine.shell("sudo quorumctl restart --cluster 17/main")
    writer.check("without the old clusters, and after a restart")
    leader().sql("CREATE DATABASE later")
    leader().sql("CREATE TABLE later AS SELECT 7", "later")
    for machine in machines:
        machine.wait_for("TABLE later", "7", "later")
    print("ok - a new database is replicated")
    check("the copies match", leader().sql("SELECT count(*) FROM quorum.verify('written') WHERE matches"), "3")
    leader().wait_for("TABLE quorum.problems", "")
    leader().shell("sudo quorumctl status --cluster 17/main")
    print("ok - no problem is reported")


def keep_logs():
    results = Path("results/debian_clusters")
    shutil.rmtree(results, ignore_errors=True)
    for logs in WORK.glob("n*/var/log/postgresql"):
        shutil.copytree(logs, results / logs.parents[2].name)
    print(f"The logs are in {results}/.")


def main():
    set_up()
    writer = Writer()
    writer.check("after the set-up")
    for test in (test_crash, test_setting_that_prevents_a_start, test_upgrade):
        test(writer)
    print("All tests passed.")


prepare_host()
try:
    machines = [Machine(number) for number in (1, 2, 3)]
    main()
except BaseException:
    keep_logs()
    raise
