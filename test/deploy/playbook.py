"""The life of a cluster on three hosts with systemd, under a writing client.  See test/run/check-ansible."""

import contextlib
import os
import re
import shutil
import sys
from pathlib import Path

import psycopg2

from host_clients import Loop, Writer, check
from systemd_hosts import NETWORK, TLS, Site, run, wait_until

BASE, WORK, CGROUP, PACKAGE = (Path(word).absolute() for word in sys.argv[1:])
UNIT = "postgresql@15-main"

site = Site(BASE, WORK, CGROUP, ["db1", "db2", "db3"])
db1, db2, db3 = hosts = site.hosts
on_each, leader, wait_for_health = site.on_each, site.leader, site.wait_for_health
playbook_output = []


class ProcessList(Loop):
    """Collects the command lines of all hosts and of Ansible."""

    def __init__(self):
        self.seen = set()
        super().__init__()

    def once(self):
        for path in Path("/proc").glob("[0-9]*"):
            try:
                self.seen.add((path / "cmdline").read_text(errors="replace"))
            except OSError:
                pass  # it has ended


def play():
    """Returns the exit code, and the number of tasks that have changed something."""
    result = run("ansible-playbook", "-vvv", "--diff", "-i", WORK / "inventory.yml", "-e",
                 f"pg_quorum_package={PACKAGE}", "deploy/ansible/playbook.yml", check=False,
                 env={"PATH": os.environ["PATH"], "HOME": WORK, "LANG": "C.UTF-8",
                      "ANSIBLE_HOME": WORK / "ansible", "ANSIBLE_PIPELINING": "true",
                      "ANSIBLE_PYTHON_INTERPRETER": "/usr/bin/python3",
                      "ANSIBLE_SSH_COMMON_ARGS": f"-F {site.ssh_config}"})
    playbook_output.append(result.stdout + result.stderr)
    return result.returncode, sum(map(int, re.findall(r": ok=\d+ +changed=(\d+)", result.stdout)))


def postmaster(host):
    return host.shell("head -1 /var/lib/postgresql/15/main/postmaster.pid")


def check_systemd(when, some=hosts):
    check(f"systemd manages the servers {when}",
          [host.shell(f"systemctl show --value -p MainPID {UNIT}") for host in some], list(map(postmaster, some)))


def set_up():
    """db1 has a server in use, which speaks German.  db2 has one with a forgotten database, and db3 none."""
    on_each(lambda host: host.install())
    db1.shell(f"""localedef -i de_DE -f UTF-8 de_DE.UTF-8
        pg_createcluster 15 main -o lc_messages=de_DE.UTF-8 -o listen_addresses=localhost,{db1.address}
        echo 'host app app {NETWORK}.254/32 scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf
        echo 'quorum.election_timeout = 3s' >/etc/postgresql/15/main/conf.d/busy_machine.conf
        systemctl start {UNIT}""")
    for statement in ("CREATE USER app PASSWORD 'app'", "CREATE DATABASE app", "CREATE DATABASE wiki"):
        db1.sql(statement, "postgres")
    db1.sql("CREATE TABLE t (id int PRIMARY KEY); GRANT ALL ON t TO app")
    db1.sql("CREATE TABLE page (id int PRIMARY KEY); INSERT INTO page VALUES (1)", "wiki")
    db2.shell("pg_createcluster 15 main --start")
    db2.sql("CREATE DATABASE forgotten", "postgres")
    db3.shell("install -d -o postgres /wal")
    shutil.copy("deploy/ansible/inventory.yml", WORK)
    (WORK / "host_vars").mkdir()
    (WORK / "host_vars/db3.yml").write_text("pg_quorum_join_options: [--waldir, /wal/main]\n"
                                            "pg_quorum_heal_after: echo a && echo b\n")


def test_playbook(writer):
    processes = ProcessList()
    check("the playbook stops at a server with a database of its own", play()[0], 2)
    check("and names it", "database forgotten" in playbook_output[-1])
    db2.sql("DROP DATABASE forgotten", "postgres")
    check("without that, it succeeds", play()[0], 0)
    check("all hosts vote", db3.sql("SELECT voters FROM quorum.status"), "3")
    check_systemd("after the playbook")
    check("the nodes heal by themselves", on_each(lambda host: host.heals()), [("enabled", "active", "on")] * 3)
    check("with the command for their backups",
          db3.shell('. /etc/default/pg_quorum-heal-15-main; echo "$AFTER"'), "echo a && echo b")
    check("--waldir", db3.shell("readlink /var/lib/postgresql/15/main/pg_wal"), "/wal/main")
    db1.sql("INSERT INTO page VALUES (2)", "wiki")
    check("the other database is replicated", db3.sql("SELECT count(*) FROM page", "wiki"), "2")
    db1.sql(f"SELECT quorum.set_login_rule('app', 'host app app {NETWORK}.254/32 scram-sha-256')")
    writer.check_rows("after the playbook")

    before = on_each(postmaster)
    check("a second run changes nothing", play(), (0, 0))
    check("and restarts nothing", on_each(postmaster), before)

    processes.end()
    password = (WORK / "peer.pw").read_text().strip()
    for place, mark, texts in (("the process lists", "quorumctl", processes.seen),
                               ("Ansible's output", "quorumctl", playbook_output),
                               ("the hosts' logs", "quorumctl", on_each(lambda host: host.logs()))):
        check(f"{place} show the commands, but not the password",
              [any(word in text for text in texts) for word in (mark, password)], [True, False])


def test_reinstalled_host(writer):
    db1.crash()
    writer.check_rows("without the first host", [db2, db3])
    db1.install()
    check("the playbook runs after the first host was reinstalled", play()[0], 0)
    check("it has joined, and has not created a cluster", db1.sql("SELECT voters FROM quorum.status"), "3")
    writer.check_rows("after its return")


def test_proxy(writer):
    """Each host's HAProxy comes from a repository on its disk."""
    archive = WORK / "packages"
    shutil.copytree("build/haproxy", archive)
    (archive / "Packages").write_text(run("dpkg-scanpackages", ".", cwd=archive).stdout)
    for host in hosts:
        shutil.copytree(archive, f"/proc/{host.pid}/root/srv/packages")
        host.shell("echo 'deb [trusted=yes] file:/srv/packages ./' >/etc/apt/sources.list; apt-get update")
    (WORK / "group_vars").mkdir()
    (WORK / "group_vars/all.yml").write_text("pg_quorum_proxy: true\n")
    check("the playbook adds proxies to a cluster", play()[0], 0)
    leader().sql(f"SELECT quorum.set_login_rule('proxies', 'host app app {NETWORK}.0/24 scram-sha-256')")

    def ask(host, port):
        """Whether the server is the writer, and the address by which it knows the client."""
        try:
            with contextlib.closing(psycopg2.connect(host=host.address, port=port, dbname="app", user="app",
                                                     password="app", connect_timeout=10)) as connection:
                cursor = connection.cursor()
                cursor.execute("SELECT current_setting('in_hot_standby') = 'off', host(inet_client_addr())")
                return cursor.fetchone()
        except psycopg2.Error:
            return None

    for when in ("at first", "after a switchover"):
        for host in hosts:
            wait_until(f"the proxy of {host.name} {when}",
                       lambda: [ask(host, 5000), ask(host, 5001)] == [(True, host.address), (False, host.address)])
        print(f"ok - {when}, each proxy reaches the writer and a follower, and none through loopback")
        db1.ctl("switchover")
    check("the endpoint is not root's", db1.shell(
        "ps -o ruser= -p $(systemctl show --value -p MainPID pg_quorum-health@15-main)"), "postgres")
    writer.check_rows("with proxies")


def test_probe():
    for question, count in (("alive", 3), ("ready", 3), ("writer", 1)):
        check(f"probe finds {count} {question}",
              sum(host.ctl("probe", question, codes=(0, 1))["exit_code"] == 0 for host in hosts), count)


def test_restart(writer):
    last, before = leader(), on_each(postmaster)
    on_each(lambda host: host.ctl("restart"))
    check("restart on all hosts at once restarts each", [a != b for a, b in zip(before, on_each(postmaster))],
          [True] * 3)
    check("and the leader last", max(hosts, key=lambda host: float(
        host.sql("SELECT extract(epoch FROM pg_postmaster_start_time())"))).name, last.name)
    check_systemd("after restart")
    writer.check_rows("after restart")


def test_tls(writer):
    site.install_certificates()
    for host in hosts:
        host.ctl("tls", "--cert", f"{TLS}/node.pem", "--key", f"{TLS}/node.pem", "--ca", f"{TLS}/ca.crt")
    check("after tls, all links verify certificates",
          leader().sql("SELECT count(*) FROM quorum.nodes WHERE conninfo ~ 'verify-full'"), "3")
    check("the playbook still changes nothing", play(), (0, 0))
    writer.check_rows("after tls")


def test_run(writer):
    """db3 gives up Debian's service for a unit of its own, with an empty directory."""
    data = "/srv/node/data"
    db3.shell(f"systemctl stop {UNIT}; install -d -o postgres /srv/node; cat >/srv/node/peer.pw",
              input=(WORK / "peer.pw").read_text())
    db3.shell("cat >/etc/systemd/system/node.service; systemctl start node", input=f"""[Service]
        User=postgres
        KillMode=mixed
        KillSignal=SIGINT
        ExecStart=quorumctl run -D {data} -d app --name db3 --host db3 --peers db1,db2,db3 \\
            --password-file /srv/node/peer.pw --tls 'sslmode=verify-full sslrootcert={TLS}/ca.crt' \\
            --set ssl=on --set ssl_cert_file={TLS}/node.pem --set ssl_key_file={TLS}/node.pem
        """)

    def is_ready():
        assert db3.shell("systemctl is-active node || true") == "active", "the service has ended"
        return db3.ctl("probe", "ready", "-D", data, codes=(0, 1))["exit_code"] == 0

    for when in ("has rebuilt the node", "has started it again"):
        wait_until("the service to be ready", is_ready)
        check(f"run {when}, and has become the server", db3.shell("systemctl show --value -p MainPID node"),
              db3.shell(f"head -1 {data}/postmaster.pid"))
        wait_for_health()
        writer.check_rows("under run")
        db3.shell("systemctl restart node")
    db3.shell("systemctl stop node")


def test_witness(writer):
    db3.ctl("join", "--name", "db3", "--host", "db3", "--via", "host=db1 dbname=app", "--witness", "--rebuild")
    wait_for_health()
    check("db3 is a witness", db3.sql("SELECT role FROM quorum.status"), "witness")
    check("pg_wal has survived its rebuild", db3.shell("readlink /var/lib/postgresql/15/main/pg_wal"), "/wal/main")
    first = leader()
    first.crash()
    writer.check_rows("with one data node and the witness", [db2 if first is db1 else db1])
    first.boot()
    wait_for_health()
    writer.check_rows("after the crashed host has booted", [db1, db2])


def test_recover(writer):
    """The leader survives, so that no acknowledged row may be lost."""
    survivor = leader()
    lost = [host for host in hosts if host is not survivor]
    for host in lost:
        host.crash()
    check("recover, at once after the loss, continues with the survivor",
          survivor.ctl("recover", "--accept-data-loss").get("survivor"), survivor.name)
    writer.check_rows("after recover", [survivor])
    for host in lost:  # one at a time, because together they are a majority of the old cluster
        host.boot()
        host.ctl("recover", "--rebuild")
    wait_for_health()
    check("the witness is one again", db3.sql("SELECT role FROM quorum.status"), "witness")
    check_systemd("after recover")
    writer.check_rows("after the others have joined again", [db1, db2])


def test_leave(writer):
    last = leader()
    for host in sorted(reversed(hosts), key=lambda host: host is last):
        host.ctl("leave", "--restart")
        check(f"{host.name} is a plain server", host.sql(
            "SELECT current_setting('shared_preload_libraries'), (SELECT count(*) FROM pg_roles"
            " WHERE rolname ~ 'quorum'), (SELECT count(*) FROM pg_extension WHERE extname = 'pg_quorum')"), "|0|0")
    check_systemd("after leave")
    last.shell(f"dpkg --purge postgresql-15-pg-quorum; systemctl restart {UNIT}")
    writer.check_rows("without the package", [last])
    check("nothing of the endpoint is left", last.shell(
        "pgrep -f 'probe --cluste[r]' || true; find /etc/systemd /lib/systemd -name 'pg_quorum-health*'"), "")


def test_new_hosts():
    """Without any server or database, and with a witness from the start."""
    for host in hosts:
        host.crash()
    on_each(lambda host: host.install())
    (WORK / "host_vars/db3.yml").write_text("pg_quorum_join_options: [--witness]\n")
    shutil.rmtree(WORK / "group_vars")
    check("the playbook runs on new hosts", play()[0], 0)
    check("which vote", db3.sql("SELECT role, voters FROM quorum.status"), "witness|3")
    check("and a second run changes nothing", play(), (0, 0))


def keep_logs():
    results = Path("results/ansible")
    results.mkdir(parents=True)
    for number, output in enumerate(playbook_output, 1):
        (results / f"playbook{number}.log").write_text(output)
    site.keep_logs(results)


def main():
    set_up()
    writer = Writer(hosts)
    writer.check_rows("on the plain server", [db1])
    test_playbook(writer)
    test_reinstalled_host(writer)
    test_probe()
    test_proxy(writer)  # the endpoints then run beside all other commands
    for test in (test_restart, test_tls, test_run, test_witness, test_recover, test_leave):
        test(writer)
    writer.end()
    test_new_hosts()
    print("All tests passed.")


try:
    main()
except BaseException:
    keep_logs()
    raise
