"""The services of deploy/compose.yaml as containers, under a writing client.  See test/run/check-containers.

There is no Docker engine, so docker-compose only reads the file, and podman runs what it describes.
"""

import gzip
import json
import shutil
from concurrent.futures import ThreadPoolExecutor

import one_container
from podman_lab import IMAGE, SUBNET, WORK, Container, Network, Writer, check, query, run, wait_until

LOGIN = {"dbname": "app", "user": "owner", "password": "it's: a $ecret"}
PEER_PASSWORD = "peers:\\ secret"

services = json.loads(run("env", "POSTGRES_PASSWORD=unused", "QUORUM_PASSWORD=unused", "docker-compose",
                          "--file=deploy/compose.yaml", "config", "--format=json"))["services"]
health_check = json.loads(run("podman", "image", "inspect", IMAGE))[0]["Healthcheck"]["Test"][1:]
network = Network()
one_container.test_all(network)

# As Docker's secrets may be, these are readable only by root.
secrets = WORK / "secrets"
secrets.mkdir(mode=0o700)
(secrets / "superuser").write_text(LOGIN["password"] + "\n")
(secrets / "peers").write_text(PEER_PASSWORD + "\n")

scripts = WORK / "scripts"
scripts.mkdir()
(scripts / "1.sql").write_text("CREATE TABLE written (n int PRIMARY KEY); CREATE TABLE scripts (name text);"
                               " CREATE TABLE filler (v text); ALTER TABLE filler ALTER v SET STORAGE external")
(scripts / "2.sql.gz").write_bytes(gzip.compress(b"INSERT INTO scripts VALUES ('compressed')"))
(scripts / "3.sh").write_text("docker_process_sql -c \"INSERT INTO scripts VALUES ('sourced')\"")
(scripts / "4.sh").write_text("#!/bin/sh\ncreatedb --username \"$POSTGRES_USER\" second")
(scripts / "4.sh").chmod(0o755)


class Node:
    def __init__(self, name):
        self.name, self.service = name, services[name]
        self.volume = WORK / self.service["volumes"][0]["source"]
        self.address = self.container = self._space = None

    def start(self, address=None, publish=True, **variables):
        self.volume.mkdir(exist_ok=True)
        self._space, self.address = network.plug(address)
        environment = {**self.service["environment"], "POSTGRES_USER": LOGIN["user"],
                       "POSTGRES_PASSWORD": "", "POSTGRES_PASSWORD_FILE": "/run/secrets/superuser",
                       "QUORUM_PASSWORD": "", "QUORUM_PASSWORD_FILE": "/run/secrets/peers", **variables}
        self.container = Container(self.name, [
            *network.options(self._space), f"--hostname={self.service['hostname']}",
            f"--volume={self.volume}:{self.service['volumes'][0]['target']}",
            f"--volume={secrets}:/run/secrets:ro", f"--volume={scripts}:/docker-entrypoint-initdb.d:ro"],
            environment, ["-c", "shared_buffers=32MB", "--quorum.election-timeout=3s",
                          "-c", "quorum.log_retention_size=32MB", "-c", "quorum.log_keep_size=16MB"])
        if publish:
            network.publish(**{self.name: self.address})

    def end(self, kill=False, withdraw=True):
        code = self.container.kill() if kill else self.container.stop()
        network.unplug(self._space)
        if withdraw:
            network.publish(**{self.name: None})
        return code

    def route(self, action, address):
        run("ip", "-n", self._space, "route", action, "blackhole", address)

    def is_healthy(self):
        assert self.container.process.poll() is None, f"{self.name} has ended:\n{self.container.output()}"
        return "run the server" in self.container.output() and (
            self.container.execute(*health_check).returncode == 0)

    def sql(self, statement, **changes):
        return query({**LOGIN, **changes}, self.address, statement)


def on_all(action):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(action, nodes))


def settle(when):
    for node in nodes:
        wait_until(f"{node.name} to be healthy {when}", node.is_healthy)
    writer.check(when, [node.address for node in nodes])
    check(f"{when}: three voters", n1.sql("SELECT count(*) FROM quorum.nodes WHERE is_voter"), [3])
    ids.update(node.sql("SELECT cluster_id FROM quorum.log_lineage(0)")[0] for node in nodes)
    check(f"{when}: there has been only one cluster", len(ids), 1)


n1, n2, n3 = nodes = [Node(name) for name in sorted(services) if name != "proxy"]
ids = set()
writer = Writer(LOGIN, lambda: [node.address for node in nodes if node.address])

# ---- wrong variables ----

n1.start(POSTGRES_PASSWORD="another")
n1.container.wait_for_output("set POSTGRES_PASSWORD or POSTGRES_PASSWORD_FILE, but not both")
check("a variable beside its file is refused", n1.end(), 2)

# ---- data that would not be on the volume ----

n1.start(PGDATA="/srv/pgdata")
n1.container.wait_for_output('"/srv/pgdata" is not on a volume')
check("a data directory outside the volume is refused", n1.end(), 2)
check("the compose file keeps the data on its volume, whatever the default of the base image is",
      {node.service["environment"]["PGDATA"] == node.service["volumes"][0]["target"] for node in nodes}, {True})

# ---- the first start, with the founder last, and with a name that resolves late ----

n3.start(publish=False)
n3.container.wait_for_output("to lead to this node")
network.publish(n3=n3.address)
n2.start()
n2.container.wait_for_output("n3:5432 has no data")
check("a waiting node is alive",
      n2.container.execute("pg-quorum-entrypoint", "quorumctl", "probe", "alive").returncode, 0)
check("and not healthy", n2.container.execute(*health_check).returncode, 1)

(scripts / "5.sql").write_text("SELECT 1 / 0")
n1.start()
n1.container.wait_for_output("did not create a data directory")
n1.container.process.wait()
check("a failing script ends the container", n1.end(), 3)
(scripts / "5.sql").unlink()
n1.start()
settle("after the first start")
check("each script has run once", n3.sql("TABLE scripts"), ["compressed", "sourced"])
check("on one node", ["running /docker-entrypoint" in node.container.output() for node in nodes],
      [True, False, False])
check("the server's options count", n2.sql("SHOW shared_buffers"), ["32MB"])
check("process 1 is the supervisor, and not root's",
      n2.container.execute("sh", "-c", "stat --format=%U /proc/1; cat /proc/1/comm").stdout.split(),
      ["postgres", "pg-quorum-super"])
differences = n2.container.execute("pg-quorum-entrypoint", "quorumctl", "config")
check("quorumctl reaches the other nodes from a container", (differences.returncode, differences.stderr), (0, ""))
leader, = (node for node in nodes
           if node.container.execute("pg-quorum-entrypoint", "quorumctl", "probe", "writer").returncode == 0)
leader.sql("CREATE TABLE other AS SELECT 7", dbname="second")

# ---- a rolling update, in which the other follower cannot reach the new container at first ----

restarted, other = (node for node in nodes if node is not leader)
late_address = f"{SUBNET}.200"
restarted.end()
check("the others stay healthy while a node is down", [leader.is_healthy(), other.is_healthy()], [True, True])
other.route("add", late_address)
restarted.start(late_address)
restarted.container.wait_for_output("not ready yet")
check("a node with a quorum is not healthy while the followers could not take over",
      (restarted.sql("SELECT quorum.is_ready()"), restarted.is_healthy()), ([True], False))
check("which does not affect the others", [leader.is_healthy(), other.is_healthy()], [True, True])
other.route("delete", late_address)
wait_until("the new container to be healthy", restarted.is_healthy)
check("it is healthy once they could", other.sql(
    f"SELECT reachable FROM quorum.nodes WHERE node_name = '{restarted.name}'"), [True])

other.end(kill=True, withdraw=False)
restarted.end()
restarted.start()
wait_until("a node to be healthy after a restart while another is down", restarted.is_healthy)
other.start()
settle("after a rolling update")

# ---- a restart of all, with new addresses ----

check("the image's signal shuts the servers down cleanly", on_all(Node.end), [0, 0, 0])
on_all(Node.start)
settle("after a restart with new addresses")

# ---- a crash of all, after which each has another's address, and the names are stale for a while ----

addresses = [node.address for node in nodes]
on_all(lambda node: node.end(kill=True, withdraw=False))
for node, address in zip(nodes, addresses[1:] + addresses[:1]):
    node.start(address, publish=False)
for node in nodes:
    node.container.wait_for_output("has reached node")
network.publish(**{node.name: node.address for node in nodes})
settle("after a crash with swapped addresses")

# ---- the first node loses its volume ----

n1.end(kill=True)
shutil.rmtree(n1.volume)
n1.start()
settle("after the loss of the first volume")

on_all(lambda node: node.end(kill=True))
shutil.rmtree(n1.volume)
n1.start()
n1.container.wait_for_output("n3:5432 does not answer")
n3.start()
n1.container.wait_for_output("n3:5432 has data, but has no quorum")
check("without a quorum of the others, it creates nothing", list(n1.volume.glob("**/PG_VERSION")), [])
n2.start()
settle("after that loss while the others were down")
check("no script has run again", "running /docker-entrypoint" in n1.container.output(), False)
check("the other database has survived too", n1.sql("TABLE other", dbname="second"), [7])

# ---- a node is away for longer than the others keep their log ----

old_id = n3.sql("SELECT system_identifier FROM pg_control_system()")
n3.end(kill=True)
needed = n1.sql("SELECT chosen_index FROM quorum.status")[0] + 1


def fill():
    query({**LOGIN, "target_session_attrs": "read-write"}, f"{n1.address},{n2.address}",
          "INSERT INTO filler SELECT repeat('x', 100000) FROM generate_series(1, 100)")


def is_compacted():
    fill()
    return all(node.sql("SELECT first_held_index FROM quorum.stats")[0] > needed for node in (n1, n2))


writer.check("without n3", [n1.address, n2.address])
for _ in range(4):  # beyond the 32 MB of log that the others also have in memory
    fill()
wait_until("the log to be compacted", is_compacted)
n3.start()
n3.container.wait_for_output('The container restarts, and "run" then joins with the clone')
wait_until("heal to end the container", lambda: n3.container.process.poll() is not None)
check("with a clean shutdown", n3.end(), 0)
n3.start()  # as its restart policy would
settle("after an absence beyond the log")
check("the node is a clone", n3.sql("SELECT system_identifier FROM pg_control_system()") != old_id)
check("that has kept its old data until it had joined", "once the new data has joined" in n3.container.output())
wait_until("heal to finish the rebuild",
           lambda: n3.is_healthy() and not [*n3.volume.glob("*heal*"), *n3.volume.glob("quorumctl.*")])
check("it would heal again", n3.sql("SHOW quorum.resync_by_clone"), ["on"])
check("and has not taken heal for a crashed backend", "terminating any other" in n3.container.output(), False)
