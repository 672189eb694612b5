"""Nodes that are away beyond the log's retention return by themselves, under load.  See test/run/check-healing.

SCENARIOS="away killed" runs only those.
"""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import time
from pathlib import Path

import psycopg2

from host_clients import Loop, Writer, check, connect
from manual import block
from systemd_hosts import NETWORK, TIMER, TLS, Site, wait_until

BASE, WORK, CGROUP, PACKAGE = (Path(word).absolute() for word in sys.argv[1:])
DATA = "/var/lib/postgresql/15/main"
CONFIGURATION = "/etc/postgresql/15/main"
SERVICE = TIMER.replace(".timer", ".service")
DROP_INS = "/etc/systemd/system/pg_quorum-heal@"
HEALS = ("enabled", "active", "on")

SETTINGS = """
    shared_buffers = 32MB
    quorum.election_timeout = 3s
    quorum.log_retention_size = 32MB
    quorum.log_keep_size = 16MB
    """
FOR_SLOTS_AND_TLS = f"""
    wal_level = logical
    quorum.cluster_slots = on
    quorum.slot_sync_interval = 1s
    ssl = on
    ssl_cert_file = '{TLS}/node.pem'
    ssl_key_file = '{TLS}/node.pem'
    """

# In place of Python, this freezes heal as soon as it announces a step for the first time.
FREEZER = """#!/bin/sh
/usr/bin/python3 "$@" | while read -r line
do
    echo "$line"
    grep -qxF "$line" /root/steps || { echo "$line" >>/root/steps; touch /run/frozen; kill -STOP 0; }
done
"""

site = Site(BASE, WORK, CGROUP, ["db1", "db2", "db3"])
db1, db2, db3 = hosts = site.hosts


class Jobs(Loop):
    """Each of these makes a logical copy start again."""

    def __init__(self):
        self.day = self.rounds = 0
        super().__init__()

    def once(self):
        self.day += 1
        day = self.day
        with contextlib.suppress(psycopg2.Error), contextlib.closing(connect(hosts, "shop")) as connection:
            cursor = connection.cursor()
            cursor.execute("TRUNCATE staging; INSERT INTO staging SELECT generate_series(1, 100)")
            cursor.execute(f"CREATE TABLE event_{day} PARTITION OF event FOR VALUES IN ({day});"
                           f"INSERT INTO event VALUES ({day}); DROP TABLE IF EXISTS event_{day - 1}")
            if day % 5 == 0:
                cursor.execute(f"CREATE DATABASE scratch_{day}")
                cursor.execute(f"DROP DATABASE IF EXISTS scratch_{day - 5}")
                self.rounds += 1
        self.ended.wait(0.4)


def prepare(host, settings):
    if host.pid:
        host.crash()
    host.install()
    shutil.copy(PACKAGE, f"/proc/{host.pid}/root/root/package.deb")
    host.shell(f"""dpkg --install /root/package.deb; echo secret >/root/peer.pw
        pg_createcluster 15 main -o listen_addresses='*'
        echo 'host all app,feed {NETWORK}.254/32 scram-sha-256' >>{CONFIGURATION}/pg_hba.conf
        cat >{CONFIGURATION}/conf.d/test.conf""", input=settings)


def node_options(host):
    return "--name", host.name, "--host", host.name, "--password-file", "/root/peer.pw"


def init(*options):
    db1.shell("pg_ctlcluster 15 main start")
    for statement in ("CREATE USER app CREATEDB PASSWORD 'app'", "CREATE DATABASE app OWNER app",
                      "CREATE DATABASE shop OWNER app"):
        db1.sql(statement, "postgres")
    db1.sql("SET ROLE app; CREATE TABLE t (id int PRIMARY KEY)")
    db1.sql("""SET ROLE app; CREATE TABLE staging (id int); CREATE TABLE event (day int) PARTITION BY LIST (day);
        CREATE TABLE filler (v text); ALTER TABLE filler ALTER v SET STORAGE external""", "shop")
    db1.ctl("init", "-d", "app", *node_options(db1), "--peers", "db2,db3", "--restart", "--all-databases", *options)


def join(host, *options):
    host.ctl("join", *node_options(host), "--via", "host=db1 dbname=app", "--replace-data", *options, codes=(0, 6))


def ensure_cluster():
    """The README's, which consecutive scenarios share."""
    if not db1.pid:
        site.on_each(lambda host: prepare(host, SETTINGS))
        init()
        join(db2)
        join(db3)
        site.wait_for_health()
        check("init and join have enabled the timer and the setting", site.on_each(lambda host: host.heals()),
              [HEALS] * 3)


def system_identifier(host):
    """A clone gets a new one.  Empty unless the node serves reads."""
    return host.sql("SELECT system_identifier FROM pg_control_system() WHERE quorum.is_ready()", check=False)


def outlast_retention(host):
    """Crashes the host, and boots it when no other has the log that it needs."""
    host.crash()
    needed = int(site.leader().sql("SELECT chosen_index FROM quorum.status")) + 1

    def fill():
        return site.leader().sql("BEGIN; INSERT INTO filler SELECT repeat('x', 100000) FROM generate_series(1, 100);"
                                 " TRUNCATE filler; COMMIT; SELECT true", "shop", check=False)

    def is_compacted():
        fill()
        return all(int(other.sql("SELECT first_held_index FROM quorum.stats")) > needed
                   for other in hosts if other is not host)

    for _ in range(4):  # beyond the 32 MB of log that the others also have in memory
        wait_until("10 MB of log", fill)
    wait_until("the log to be compacted", is_compacted)
    host.boot()


def has_returned(host, old_id):
    """As a new member, and with nothing left to do for heal."""
    def is_tidy():
        return not re.search("quorumctl|heal", " ".join(os.listdir(f"/proc/{host.pid}/root{DATA}")))

    return is_tidy() and system_identifier(host) not in ("", old_id) and is_tidy()


@contextlib.contextmanager
def absence(host, when, data_nodes=hosts):
    """The body runs after the host has booted.  The jobs run until the node is back."""
    old_id = wait_until("the node to be ready", lambda: system_identifier(host))
    writer, jobs = Writer(hosts), Jobs()
    outlast_retention(host)
    began, rounds = time.monotonic(), jobs.rounds
    yield lambda: has_returned(host, old_id)
    wait_until(f"{host.name} to return {when}", lambda: has_returned(host, old_id), seconds=600)
    site.wait_for_health()
    check(f"{host.name} has returned by itself {when}, in {time.monotonic() - began:.0f} s, beside the jobs",
          jobs.rounds > rounds)
    jobs.end()
    writer.check_rows(when, data_nodes)
    writer.end()
    for database, query in (("shop", "SELECT day, tableoid::regclass FROM event ORDER BY day"),
                            ("app", "SELECT datname FROM pg_database WHERE datname ^@ 'scratch' ORDER BY 1")):
        wait_until(f"equal results of {query}", lambda: len({node.sql(query, database) for node in data_nodes}) == 1)
    check("systemd runs its server", host.shell("systemctl show --value -p MainPID postgresql@15-main"),
          host.shell(f"head -1 {DATA}/postmaster.pid"))
    check("and it would heal again", host.heals(), HEALS)


def clear_tables():
    """The next writer and the next jobs count from 1 again."""
    leader = site.leader()
    leader.sql("TRUNCATE t")
    leader.sql("SET ROLE app; DROP TABLE event; CREATE TABLE event (day int) PARTITION BY LIST (day)", "shop")
    for name in leader.sql("SELECT datname FROM pg_database WHERE datname ^@ 'scratch'").split():
        leader.sql(f"DROP DATABASE {name}")


def interrupt_each_step(host, when, interrupt):
    ensure_cluster()
    host.shell(f"""cat >/root/freezer; chmod +x /root/freezer; : >/root/steps; mkdir -p {DROP_INS}.service.d
        printf '[Service]\\nEnvironment=QUORUMCTL_PYTHON=/root/freezer\\n' >{DROP_INS}.service.d/test.conf
        mkdir -p {DROP_INS}.timer.d
        printf '[Timer]\\nOnActiveSec=1s\\nOnUnitInactiveSec=2s\\nAccuracySec=1s\\n' >{DROP_INS}.timer.d/test.conf
        printf '[Unit]\\nStartLimitIntervalSec=0\\n' >>{DROP_INS}.service.d/test.conf""", input=FREEZER)

    def is_frozen():
        return Path(f"/proc/{host.pid}/root/run/frozen").exists()

    with absence(host, when) as is_back:
        while wait_until("the next step", lambda: "frozen" if is_frozen() else is_back(), seconds=300) == "frozen":
            print("#", host.shell("tail -1 /root/steps; rm /run/frozen"))
            interrupt()
    steps = host.shell("cat /root/steps")
    check("those were all stages", [word for word in ("remove the old node", "stop the server", "pg_basebackup",
                                                      "join the cluster", "discard the old data", "a voter")
                                    if word not in steps], [])
    host.shell(f"rm -r {DROP_INS}.*.d; systemctl daemon-reload")
    clear_tables()


def test_away():
    ensure_cluster()
    with absence(db1, "after a long absence"):
        pass
    clear_tables()


def test_killed():
    interrupt_each_step(db2, "after heal was killed at each step",
                        lambda: db2.shell(f"systemctl kill --signal=KILL {SERVICE}"))


def test_rebooted():
    """systemd then starts the server, on whatever the data directory has."""
    interrupt_each_step(db3, "after the host has crashed at each step", lambda: (db3.crash(), db3.boot()))


def test_switches():
    """Who enables and disables the timer, and who does not."""
    ensure_cluster()
    db3.ctl("leave", "--restart")
    check("leave disables the timer", db3.heals(), ("disabled", "inactive", ""))

    db3.shell("systemctl stop postgresql@15-main; install -o postgres /root/peer.pw /tmp/")
    output = db3.run("runuser", "-u", "postgres", "--", "quorumctl", "join", "--cluster=15/main", "--name=db3",
                     "--host=db3", "--password-file=/tmp/peer.pw", "--via=host=db1 dbname=app", "--rebuild")
    check("without root, join leaves both off", db3.heals(), ("disabled", "inactive", "off"))
    check("and names the command", f"systemctl enable --now {TIMER}" in output.stderr)
    site.wait_for_health()

    db3.shell(block("docs/RUNBOOK.md", "healing", "systemctl enable"))
    wait_until("the runbook's commands to turn both on", lambda: db3.heals() == HEALS)

    db3.shell("pg_createcluster 15 own --start")
    db3.shell("quorumctl init --cluster 15/own -d postgres --name own --host db3 --no-adopt --writes any --restart")
    check("an independent server gets neither", db3.shell("""systemctl is-enabled pg_quorum-heal@15-own.timer ||
        grep resync_by_clone /var/lib/postgresql/15/own/postgresql.auto.conf || true"""), "disabled")

    db3.shell("dpkg --purge postgresql-15-pg-quorum")
    check("the units go with the package", db3.shell("find /etc/systemd /lib/systemd -name 'pg_quorum*'"), "")
    db1.crash()  # the next scenario needs a new cluster


def set_up_backups(host):
    shutil.copy(shutil.which("pgbackrest"), f"/proc/{host.pid}/root/usr/bin/")
    host.shell("install -d -o postgres /var/lib/pgbackrest /var/log/pgbackrest; cat >/etc/pgbackrest.conf",
               input=block("docs/BACKUP.md", "backup_and_restore", "repo1-path") + "compress-type=lz4\n")
    host.shell(f"cat >{CONFIGURATION}/conf.d/archive.conf",
               input=block("docs/BACKUP.md", "backup_and_restore", "archive_command"))
    host.shell("cat >/etc/default/pg_quorum-heal-15-main", input=block("docs/RUNBOOK.md", "healing", "AFTER="))


def pgbackrest(host, *arguments):
    return host.run("runuser", "-u", "postgres", "--", "pgbackrest", "--stanza=app", *arguments).stdout


def test_everything():
    """Two data nodes and a witness, with TLS, a cluster slot and pgBackRest."""
    site.on_each(lambda host: prepare(host, SETTINGS + FOR_SLOTS_AND_TLS))
    site.install_certificates()
    set_up_backups(db2)
    init("--tls", f"sslmode=verify-full sslrootcert={TLS}/ca.crt")
    join(db2, "--set", "archive_mode=on")
    join(db3, "--witness")
    site.wait_for_health()
    pgbackrest(db2, "stanza-create")
    pgbackrest(db2, "--type=full", "backup")

    site.leader().sql("CREATE USER feed REPLICATION PASSWORD 'feed'")
    receive = ["/usr/lib/postgresql/15/bin/pg_recvlogical", "--slot=feed", "--dbname",
               f"host={db1.address},{db2.address} dbname=app user=feed password=feed connect_timeout=2"]
    subprocess.run([*receive, "--create-slot", "--plugin=test_decoding"], check=True)
    changes = WORK / "changes"
    changes.touch()
    consumer = subprocess.Popen([*receive, "--start", f"--file={changes}", "--fsync-interval=1",
                                 "--status-interval=1"], stderr=subprocess.DEVNULL)

    with absence(db2, "beside a witness", [db1, db2]):
        pass
    check("all links verify certificates",
          db2.sql("SELECT count(*) FROM quorum.nodes WHERE conninfo ~ 'verify-full'"), "3")
    pgbackrest(db2, "check")
    check("it archives again, and has a new full backup", pgbackrest(db2, "info").count("full backup:"), 2)

    wait_until("the slot on the new node", lambda: db2.sql(
        "SELECT can_serve FROM quorum.slots WHERE (slot_name, node_name) = ('feed', 'db2')") == "t")
    db1.shell("systemctl stop postgresql@15-main")
    site.leader().sql("INSERT INTO t VALUES (0)")
    wait_until("the consumer to continue on the new node", lambda: "id[integer]:0\n" in changes.read_text())
    consumer.kill()
    check("which can lead, and the consumer has missed no row",
          set(db2.sql("TABLE t").split()) - set(re.findall(r"id\[integer\]:(\d+)", changes.read_text())), set())
    db1.crash()


try:
    for scenario in os.environ.get("SCENARIOS", "away killed rebooted switches everything").split():
        globals()[f"test_{scenario}"]()
    print("All tests passed.")
except BaseException:
    site.keep_logs(Path("results/healing"))
    raise
