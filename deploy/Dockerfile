# PostgreSQL with pg_quorum.  Build it in the top directory:
#
#	docker build -f deploy/Dockerfile -t pg_quorum .
#
# BASE is a Debian with PostgreSQL 15 to 19 from packages, such as the official image.
ARG BASE=docker.io/library/postgres:17

FROM $BASE AS build
RUN apt-get update && apt-get install -y --no-install-recommends \
	build-essential libpq-dev "postgresql-server-dev-$(ls /usr/lib/postgresql)"
WORKDIR /source

# The library is compiled again only if these files change.
COPY Makefile pg_quorum.control ./
COPY src src
RUN make -s -j"$(nproc)" pg_quorum.so PG_CONFIG="$(echo /usr/lib/postgresql/*/bin/pg_config)"
COPY extension extension
COPY monitoring monitoring
COPY quorumctl quorumctl
RUN make -s install DESTDIR=/installed PG_CONFIG="$(echo /usr/lib/postgresql/*/bin/pg_config)"

FROM $BASE
RUN apt-get update && apt-get install -y --no-install-recommends \
	ca-certificates libnss-wrapper pgbackrest prometheus-postgres-exporter python3-psycopg2 \
	&& rm -rf /var/lib/apt/lists/*
COPY --from=build /installed/usr/lib/postgresql /usr/lib/postgresql
COPY --from=build /installed/usr/share/postgresql /usr/share/postgresql
COPY monitoring/queries.yaml /usr/share/pg_quorum/
COPY deploy/image/ /usr/local/bin/
RUN ln -s /usr/lib/postgresql/*/bin /usr/local/lib/postgresql-bin \
	&& python3 -m compileall -q /usr/lib/postgresql/*/lib/quorumctl \
	&& rm -f /usr/local/bin/docker-en*-initdb.sh \
	&& mkdir -p /docker-entrypoint-initdb.d \
	&& install -d -o postgres -g postgres -m 3777 /var/run/postgresql

# The first images of version 18 have a link there, on which no volume can be mounted.
RUN if [ -L /var/lib/postgresql/data ]; then rm /var/lib/postgresql/data; fi

# The official image has these already, and from version 18 on another PGDATA.
ENV PGDATA=${PGDATA:-/var/lib/postgresql/data} LANG=${LANG:-C.UTF-8}
ENV PATH=/usr/local/lib/postgresql-bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
EXPOSE 5432
STOPSIGNAL SIGINT
HEALTHCHECK --interval=5s --timeout=15s --start-period=1h \
	CMD ["pg-quorum-entrypoint", "quorumctl", "probe", "ready"]
ENTRYPOINT ["pg-quorum-entrypoint"]
CMD ["postgres"]
