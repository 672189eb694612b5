# Three nodes on one machine, on its ports 5441 to 5443:
#
#	POSTGRES_PASSWORD=... QUORUM_PASSWORD=... docker compose -f deploy/compose.yaml up --wait
name: pg_quorum

x-node: &node
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  environment:
    # The default of the base image is outside this volume from PostgreSQL 18 on.
    PGDATA: /var/lib/postgresql/data
    POSTGRES_DB: app
    POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?choose a password for the superuser}
    QUORUM_PASSWORD: ${QUORUM_PASSWORD:?choose a password for the links between the nodes}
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

volumes:
  n1:
  n2:
  n3:
