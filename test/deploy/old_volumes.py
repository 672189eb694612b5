"""The image starts on volumes that the image of release 1.3 has left.  See test/run/check-containers."""

from podman_lab import IMAGE, WORK, Container, Network, Writer, check, query, wait_until

NAMES = ["n1", "n2", "n3"]
LOGIN = {"dbname": "app", "user": "postgres", "password": "secret"}
ENVIRONMENT = {"POSTGRES_DB": "app", "POSTGRES_PASSWORD": LOGIN["password"],
               "QUORUM_PASSWORD": "peers", "QUORUM_PEERS": ",".join(NAMES)}

network = Network()
spaces, addresses = zip(*(network.plug() for _ in NAMES))
network.publish(**dict(zip(NAMES, addresses)))


def start_all(image):
    containers = []
    for name, space in zip(NAMES, spaces):
        (WORK / name).mkdir(exist_ok=True)
        options = [*network.options(space), f"--hostname={name}", f"--volume={WORK / name}:/var/lib/postgresql/data"]
        containers.append(Container(name, options, ENVIRONMENT,
                                    ["-c", "shared_buffers=32MB", "-c", "quorum.election_timeout=3s"], image))
    for container in containers:
        container.wait_for_output("run the server")
        wait_until(f"{container.name} to be ready", lambda: container.execute(
            "pg-quorum-entrypoint", "quorumctl", "probe", "ready").returncode == 0)
    return containers


def on_each(statement):
    return [query(LOGIN, address, statement)[0] for address in addresses]


def on_leader(statement):
    return query({**LOGIN, "target_session_attrs": "read-write"}, ",".join(addresses), statement)


VERSION = "SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum'"
SERVER_ID = "SELECT system_identifier FROM pg_control_system()"

old = start_all(f"{IMAGE}:1.3")
check("the volumes are of release 1.3", on_each(VERSION), ["1.3"] * 3)
on_leader("CREATE TABLE written (n int PRIMARY KEY)")
writer = Writer(LOGIN, lambda: list(addresses))
writer.check("with release 1.3", addresses)
server_ids = on_each(SERVER_ID)

# One node stops cleanly and falls behind; the others crash.
check("the old image stops cleanly", old[2].stop(), 0)
writer.check("without n3", addresses[:2])
for container in old[:2]:
    container.kill()

start_all(IMAGE)
writer.check("with this release", addresses)
check("no node was cloned or created again", on_each(SERVER_ID), server_ids)
check("each node has updated its extension", [version >= "1.5" for version in on_each(VERSION)], [True] * 3)
check("and votes", on_each("SELECT count(*) FROM quorum.nodes WHERE is_voter"), [3] * 3)
