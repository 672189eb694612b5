"""With the Debian package on three fresh hosts, both set-ups work as the README says.  See test/run/check-install."""

import re
import shlex
import sys
from pathlib import Path

from host_clients import check
from manual import block
from systemd_hosts import NETWORK, Site, wait_until

BASE, WORK, CGROUP, PACKAGE = (Path(word).absolute() for word in sys.argv[1:])
RESTART = "systemctl restart postgresql@15-main"

site = Site(BASE, WORK, CGROUP, ["n1", "n2", "n3"])
n1, n2, n3 = site.hosts


def install(host):
    host.install()
    Path(f"/proc/{host.pid}/root/var/cache/{PACKAGE.name}").write_bytes(PACKAGE.read_bytes())
    host.shell(f"apt install -y /var/cache/{PACKAGE.name}; pg_createcluster 15 main --start")


def parts(page_block):
    """Splits a block of the README at comments such as "on n2", and yields each part with its hosts."""
    for place, text in re.findall(r"^(?:--|#) on (\w[\w.]*).*\n((?:.+\n)+)", page_block, re.M):
        yield [host for host in site.hosts if place in ("each", host.name, host.address)], text


def psql(host, script):
    return host.shell("runuser -u postgres -- psql -XAtq -v ON_ERROR_STOP=1 -d app", input=script)


def test_marked_tables():
    site.on_each(install)
    for host in site.hosts:
        host.shell(f"""pg_conftool 15 main set listen_addresses '*'
            echo 'host all all {NETWORK}.0/24 scram-sha-256' >>/etc/postgresql/15/main/pg_hba.conf""")
        host.sql("CREATE DATABASE app", "postgres")
    for hosts, script in parts(block("README.md", "marked_tables_manual", "quorum.init")):
        for host in hosts:
            psql(host, script)
            if "then restart" in script:
                host.shell(RESTART)
    for (host,), script in parts(block("README.md", "marked_tables_manual", "replicate")):
        output = psql(host, script)
    check("n2 sees the marked table and the quorum", [line.split("|")[0] for line in output.split("\n")],
          ["new_checkout", "1", "n1", "n2", "n3"])

    n1.crash()
    wait_until("a write", lambda: n3.sql("UPDATE flag SET enabled = false RETURNING name", check=False))
    check("the others go on without n1", n2.sql("SELECT enabled FROM flag"), "f")
    n2.crash()
    n3.crash()


def test_whole_server():
    site.on_each(install)
    n1.sql("CREATE DATABASE app", "postgres")
    n1.sql("CREATE TABLE account (id int PRIMARY KEY); INSERT INTO account VALUES (1)")
    for (host,), command in parts(block("README.md", "readme", "quorumctl init")):
        host.shell(f"cd ~admin; runuser -u admin -- sh -ec {shlex.quote(command)}")
        if host is n1:
            password = n1.shell("cat ~admin/peer.pw")
            for other in n2, n3:
                other.shell("umask 077; cat >~admin/peer.pw", input=password)
    output = psql(n3, block("README.md", "readme", "connection_string"))
    check("the connection string lists all hosts", output.split()[0], f"host={n1.address},{n2.address},{n3.address}")

    lost = site.leader()
    lost.sql("INSERT INTO account VALUES (2)")
    lost.crash()
    output = site.leader().sql("INSERT INTO account VALUES (3); SELECT sum(id) FROM account")
    check("a new leader takes writes, and has all rows", output, "6")


try:
    test_marked_tables()
    test_whole_server()
except BaseException:
    site.keep_logs(Path("results/install"))
    raise
print("All tests passed.")
