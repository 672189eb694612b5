# Three nodes on one machine, on its ports 5441 to 5443.  Port 5440 reaches the writer, and 5450 a follower.
#
#	(umask 077; printf '%s\n' POSTGRES_PASSWORD=... QUORUM_PASSWORD=... >deploy/.env)
#	docker compose -f deploy/compose.yaml up --wait
#
# Every compose command reads that file.  The passwords have no default, because "up" would then replace
# running nodes with containers that cannot start.
name: pg_quorum

x-node: &node
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  environment:
    # The default of the base image is outside this volume from PostgreSQL 18 on.
    PGDATA: /var/lib/postgresql/data
    POSTGRES_DB: app
    POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?put a password for the superuser into deploy/.env}
    QUORUM_PASSWORD: ${QUORUM_PASSWORD:?put a password for the links between the nodes into deploy/.env}
    QUORUM_HEALTH_PORT: "8008"
    QUORUM_PEERS: n1,n2,n3
    # A node that is too far behind for the log ends its container, and clones another after the restart.
    QUORUM_HEAL: "on"
  restart: unless-stopped
  shm_size: 256m
  stop_grace_period: 2m

services:
  n1:
    <<: *node
    hostname: n1
    ports: ["127.0.0.1:5441:5432"]
    volumes: ["n1:/var/lib/postgresql/data"]
  n2:
    <<: *node
    hostname: n2
    ports: ["127.0.0.1:5442:5432"]
    volumes: ["n2:/var/lib/postgresql/data"]
  n3:
    <<: *node
    hostname: n3
    ports: ["127.0.0.1:5443:5432"]
    volumes: ["n3:/var/lib/postgresql/data"]
  proxy:
    image: docker.io/library/haproxy:3.0
    environment:
      QUORUM_FOLLOW_DNS: "on"
    ports: ["127.0.0.1:5440:5000", "127.0.0.1:5450:5001"]
    volumes: ["./haproxy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro,z"]
    restart: unless-stopped
    # The image's own signal waits for all sessions to end.
    stop_signal: SIGTERM

volumes:
  n1:
  n2:
  n3:
