"""The part of containers.py that needs only a cluster of one node: the entry point, process 1 and the probes.

Where the image follows the official one, the expected values are those that the official entry point gave
for the same options, variables, scripts and volume.
"""

import contextlib
import os
import shutil

import psycopg2

from podman_lab import WORK, Container, check, query, run, wait_until

DATA = "/var/lib/postgresql/data"
LOGIN = {"dbname": "app", "user": "postgres", "password": "secret"}
VARIABLES = {"POSTGRES_DB": "app", "POSTGRES_PASSWORD": "secret", "QUORUM_PASSWORD": "other", "QUORUM_PEERS": "one"}
RESTRICT = "sed -i 's/^host all all all .*/host app postgres all scram-sha-256/' $PGDATA/pg_hba.conf"


def directory(name, files=None):
    """An empty one that any user may write, or one with these files.  The names of executable ones end in x.sh."""
    path = WORK / f"one.{name}"
    shutil.rmtree(path, ignore_errors=True)
    path.mkdir()
    path.chmod(0o777)
    for file, text in (files or {}).items():
        (path / file).write_text(text + "\n")
        (path / file).chmod(0o755 if file.endswith("x.sh") else 0o644)
    return path


class Node(Container):
    """Has the same address each time."""

    def __init__(self, place, volume, arguments=("postgres",), scripts=None, options=(), **variables):
        network, space, self.address = place
        self.login = {**LOGIN, "port": variables.get("PGPORT", 5432)}
        super().__init__("one", [*network.options(space), "--hostname=one", f"--volume={volume}:{DATA}", *options,
                                 f"--volume={directory('scripts', scripts)}:/docker-entrypoint-initdb.d:ro"],
                         {**VARIABLES, **variables}, arguments)

    def probe(self, question):
        result = self.execute("pg-quorum-entrypoint", "quorumctl", "probe", question)
        return result.returncode, result.stdout.strip()

    def shell(self, script):
        return self.execute("sh", "-c", script).stdout.strip()

    def become_ready(self):
        self.wait_for_output("run the server")
        wait_until(f"{self.name} to be ready", lambda: self.probe("ready")[0] == 0)
        return self

    def sql(self, statement, **changes):
        return query({**self.login, **changes}, self.address, statement)

    def admits(self, **changes):
        try:
            return self.sql("SELECT true", **changes)[0]
        except psycopg2.OperationalError as error:
            assert "pg_hba.conf" in str(error) or "certificate" in str(error), error
            return False


def test_refusals(place):
    for arguments, variables, message in [
            (["-d", "5"], {}, 'as -c name=value, not as "-d"'),
            (["-D", "/tmp"], {}, "name the data directory with PGDATA"),
            (["-c", "config_file=/etc/my.conf"], {}, "cannot set config_file"),
            (["postgres"], {"QUORUM_HEALTH_PORT": "80 80"}, "set QUORUM_HEALTH_PORT")]:
        node = Node(place, directory("volume"), arguments, **variables)
        node.wait_for_output(message)
        check(f"refused: {message}", node.process.wait(), 2)


def test_init_scripts(place):
    volume, wal = directory("volume"), directory("wal")

    def start(scripts):
        return Node(place, volume, ["docker-entrypoint.sh", "postgres", "-N", "40", "-D", DATA], scripts,
                    [f"--volume={wal}:/wal"], PGPORT=5440, PGVECTOR_VERSION="0.8", PGPASSWORD="secret",
                    POSTGRES_HOST_AUTH_METHOD="md5", POSTGRES_INITDB_WALDIR="/wal")

    spoil = f"echo 'work_mem = 9MB' >>{DATA}/postgresql.conf"
    node = start({"1.sh": f"{spoil}; exit 0", "2.sql": "SELECT"})
    node.wait_for_output('1.sh" has called exit')
    check("a script cannot skip the later ones in silence", node.process.wait(), 3)
    node = start({"1.sh": f"{spoil}; echo stuck; sleep 1000"})
    node.wait_for_output("stuck")
    check("a node is alive but not ready while its scripts run", [node.probe("alive"), node.probe("ready")],
          [(0, "alive"), (1, "not ready: its set-up is not finished")])
    node.kill()

    node = start({
        "1.sh": f"""
            trap 'echo bye' EXIT; cd /tmp; WORK=elsewhere
            "${{psql[@]}}" -c "CREATE TABLE seen AS VALUES ('$PGDATA'), ('$PGVECTOR_VERSION'), ('$(echo /none*)')"
            mkdir $PGDATA/conf.d; echo 'lock_timeout = 77s' >$PGDATA/conf.d/my.conf
            echo "include_dir '$PGDATA/conf.d'" >>$PGDATA/postgresql.conf
            echo "shared_preload_libraries = 'pg_stat_statements'" >>{DATA}/postgresql.conf
            echo 'host replication all 192.0.2.0/24 md5' >>{DATA}/pg_hba.conf
            docker_temp_server_stop; docker_temp_server_start""",
        "2x.sh": "#!/bin/bash\nsource /usr/local/bin/docker-entrypoint.sh\n"
                 "docker_process_sql -c \"INSERT INTO seen VALUES (current_setting('shared_preload_libraries'))\"",
    }).become_ready()
    check("scripts have the official image's functions, variables and paths", node.sql("TABLE seen"),
          [DATA, "0.8", "/none*", "pg_stat_statements"])
    expected = {"lock_timeout": "77s", "shared_preload_libraries": "pg_stat_statements, pg_quorum", "work_mem": "4MB",
                "default_text_search_config": "pg_catalog.english", "max_connections": "40",
                "password_encryption": "scram-sha-256"}
    check("their settings and the options count, and those of the failed attempts do not",
          {name: node.sql(f"SHOW {name}")[0] for name in expected}, expected)
    check("so does their login rule", node.sql("SELECT auth_method FROM pg_hba_file_rules WHERE address = '192.0.2.0'"),
          ["md5"])
    check("the WAL is in its own directory", (os.readlink(volume / "pg_wal"), any(wal.glob("0000*"))), ("/wal", True))
    check("the links do not get the PGPASSWORD of psql", node.execute(
        "setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "sh", "-c",
        "grep -zc ^PGPASSWORD= /proc/$(head -n 1 $PGDATA/postmaster.pid)/environ").stdout, "0\n")
    node.stop()

    rules = [f"--login-rule=host {database} all all scram-sha-256" for database in ("template1", "all")]
    node = Node(place, directory("volume"), rules, {"1.sh": RESTRICT}).become_ready()
    check("a script can restrict the rule for all clients", [node.admits(), node.admits(dbname="postgres")],
          [True, False])
    check("a narrower rule among the options still counts", node.admits(dbname="template1"))
    node.sql("SELECT quorum.set_login_rule('admin', 'host postgres postgres all scram-sha-256')")
    wait_until("a stored rule to count all the same", lambda: node.admits(dbname="postgres"))
    node.stop()


def test_restarts(place):
    volume = directory("volume")
    node = Node(place, volume, ["-c", "password_encryption=md5"]).become_ready()
    node.sql("CREATE ROLE old LOGIN PASSWORD 'secret'")
    lock = (volume / "postmaster.pid").read_text()
    second = Node(place, volume)
    second.wait_for_output("another container is using")
    check("a second container leaves the volume alone",
          (second.process.wait(), (volume / "postmaster.pid").read_text()), (2, lock))
    node.kill()

    node = Node(place, volume, PGPORT=5440).become_ready()
    check("a member keeps its port", node.admits(port=5432))
    check("a password for MD5 outlasts the option", node.admits(user="old", port=5432))
    node.stop()


def test_volume_of_the_official_image(place):
    """Its server had options, and was killed.  Its lock file names process 1, which is now another one."""
    volume = directory("volume")
    plain = Node(place, volume, ["sh", "-ec", """
        chown postgres $PGDATA; as_postgres='setpriv --reuid=postgres --regid=postgres --clear-groups'
        echo secret >/tmp/password; $as_postgres initdb --no-sync --pwfile=/tmp/password
        printf '%s\\n' 'host postgres postgres all reject' 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf
        printf '%s\\n' 'CREATE DATABASE app' | $as_postgres postgres --single postgres
        exec $as_postgres postgres -c listen_addresses='*'"""])
    plain.wait_for_output("ready to accept connections")
    plain.sql("CREATE TABLE kept AS SELECT 5")
    plain.kill()

    rules = (volume / "pg_hba.conf").read_text()
    (volume / "pg_hba.conf").write_text("local all all scram-sha-256\n" + rules)
    node = Node(place, volume)
    node.wait_for_output('"local all postgres trust"')
    check("a volume that needs a password for local logins is refused", node.process.wait(), 2)
    (volume / "pg_hba.conf").write_text(rules)

    node = Node(place, volume, scripts={"1.sql": "SELECT 1 / 0"}, POSTGRES_HOST_AUTH_METHOD="trust").become_ready()
    check("a volume of the official image becomes a cluster, and no script runs", node.sql("TABLE kept"), [5])
    check("it keeps its login rules", [node.admits(), node.admits(dbname="postgres")], [True, False])
    check("of which the one for all clients stays a default, and still needs a password", node.sql(
        "SELECT user_name[1] || ' ' || auth_method FROM pg_hba_file_rules"
        " WHERE database[1] = 'all' AND address IN ('all', '0.0.0.0') ORDER BY line_number")[:3],
        ["quorum_link scram-sha-256", "all scram-sha-256", "all reject"])
    node.stop()

    node = Node(place, volume, ["--login-rule=hostnossl all all all reject"]).become_ready()
    check("an option can reject clients that the volume's rules admit", node.admits(), False)
    node.stop()


def issue_certificate(secret, number):
    """From a new CA, and in the way in which Kubernetes replaces the files of a Secret."""
    files = secret / f"..{number}"
    files.mkdir()
    new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    run(*new, "-subj", f"/CN=ca{number}", "-keyout", files / "ca.key", "-out", files / "ca.crt")
    run(*new, "-subj", "/CN=one", "-addext", "subjectAltName=DNS:one", "-CA", files / "ca.crt",
        "-CAkey", files / "ca.key", "-keyout", files / "tls.key", "-out", files / "tls.crt")
    os.chown(files / "tls.key", 0, 4711)
    (files / "tls.key").chmod(0o640)
    (secret / "..new").symlink_to(files.name)
    (secret / "..new").rename(secret / "..data")
    return {"sslmode": "verify-ca", "sslrootcert": files / "ca.crt"}


def test_probes(node):
    all_yes = [(0, "alive"), (0, "ready"), (0, "writer")]

    def answers():
        # Without PATH, the entry point finds no other program.
        return [(result.returncode, result.stdout.strip()) for _, question in all_yes for result in [node.execute(
            "env", "PATH=/none", "/bin/bash", "/usr/local/bin/pg-quorum-entrypoint", "quorumctl", "probe", question)]]

    check("a probe starts no program", answers(), all_yes)

    sessions = []

    def fill():
        with contextlib.suppress(psycopg2.OperationalError):
            while True:
                sessions.append(psycopg2.connect(**node.login, host=node.address))

    fill()
    check("the answers hold on a server that is full of superusers", answers(), all_yes)

    # The monitor may get the free slot back, but not each time.
    cursor = sessions[0].cursor()
    sessions[0].autocommit = True

    def has_borrowed_walsender():
        cursor.execute("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity"
                       " WHERE application_name = 'quorumctl monitor' AND backend_type = 'client backend'")
        fill()
        found = answers()
        cursor.execute("SELECT FROM pg_stat_replication WHERE application_name = 'quorumctl monitor'")
        return cursor.rowcount and found

    check("also if the monitor has lost its connection", wait_until("a walsender", has_borrowed_walsender), all_yes)
    for session in sessions:
        session.close()

    postmaster = "$(head -n 1 $PGDATA/postmaster.pid)"
    node.shell(f"kill -STOP {postmaster}")
    check("a postmaster that hangs is not alive", node.probe("alive"),
          (1, "not alive: the server has not answered for 10 s"))
    node.shell(f"kill -CONT {postmaster}")

    monitor = node.shell("grep -l 'pg-quorum-monito[r]' /proc/[0-9]*/cmdline").split("/")[2]
    node.shell(f"kill -STOP {monitor}")
    check("a monitor that hangs does not change the answer", node.probe("ready"), (0, "ready"))
    node.shell(f"kill -KILL {monitor}")
    wait_until("a new monitor", lambda: answers() == all_yes)

    orphan = node.shell("sleep 1000 >/dev/null 2>&1 & echo $!")
    check("process 1 inherits an orphan", node.shell(f"cut -d ' ' -f 4 /proc/{orphan}/stat"), "1")
    node.shell(f"kill -KILL {orphan}")
    wait_until("process 1 to reap it", lambda: not node.shell(f"ls /proc/{orphan}"))
    check("and its death is no crash", "terminating any other" in node.output(), False)


def test_supervisor(place):
    """With the restrictions of the chart.  As in a pod, the directory of the socket outlives the container."""
    volume, secret, sockets = directory("volume"), directory("secret"), directory("sockets")

    def start():
        return Node(place, volume, ["-N", "15", "-l", "--ssl_cert_file=/tls/tls.crt", "--ssl_key_file=/tls/tls.key"],
                    options=["--user=4711:4711", "--passwd=false", "--read-only", "--read-only-tmpfs=false",
                             "--cap-drop=ALL", f"--volume={secret}:/tls:ro", f"--volume={sockets}:/var/run/postgresql"],
                    PGDATA=f"{DATA}/pgdata", QUORUM_TLS="sslmode=verify-full sslrootcert=/tls/ca.crt",
                    QUORUM_HEALTH_PORT=8008).become_ready()

    for name in ("ca.crt", "tls.crt", "tls.key"):
        (secret / name).symlink_to(f"..data/{name}")
    old = issue_certificate(secret, 1)
    node = start()
    node.wait_for_output("received SIGHUP")
    new = issue_certificate(secret, 2)
    wait_until("the new certificate", lambda: node.admits(**new), seconds=60)
    check("a renewed certificate replaces the old one", node.admits(**old), False)
    check("quorumctl does not stop the server of a container",
          "main process of a container" in node.execute("pg-quorum-entrypoint", "quorumctl", "restart").stderr)
    test_probes(node)

    reloads = node.output().count("received SIGHUP")
    run("podman", "kill", "--signal=HUP", node.name)
    wait_until("SIGHUP to reach the server", lambda: node.output().count("received SIGHUP") > reloads)
    node.shell("kill -KILL $(head -n 1 $PGDATA/postmaster.pid)")
    check("the container ends with its postmaster", node.process.wait(), 137)

    node = start()
    run("podman", "kill", "--signal=TERM", node.name)
    check("the image's own connections do not hold up a smart shutdown",
          (node.process.wait(120), "smart shutdown" in node.output()), (0, True))


def test_all(network):
    space, address = network.plug()
    network.publish(one=address)
    for test in (test_refusals, test_init_scripts, test_restarts, test_volume_of_the_official_image, test_supervisor):
        test((network, space, address))
    network.unplug(space)
