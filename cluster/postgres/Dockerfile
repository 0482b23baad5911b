ARG POSTGRES_VERSION=17
FROM postgres:${POSTGRES_VERSION} AS official
ARG POSTGRES_FORMER_VERSION
RUN apt-get update \
    && apt-get install -y --no-install-recommends patroni python3-etcd pgbackrest etcd-server etcd-client jq ca-certificates \
        ${POSTGRES_FORMER_VERSION:+postgresql-$POSTGRES_FORMER_VERSION} \
    && rm -rf /var/lib/apt/lists/*

FROM postgres:${POSTGRES_VERSION} AS compiler
ARG POSTGRES_VERSION
WORKDIR /tmp
# An installation of the headers would bring all of LLVM, so they are only unpacked.
RUN apt-get update \
    && apt-get install -y --no-install-recommends gcc libc6-dev \
    && apt-get download "postgresql-server-dev-$POSTGRES_VERSION" \
    && dpkg --extract postgresql-server-dev-*.deb .
COPY finish_commit.c .
RUN gcc -O2 -Wall -shared -fPIC -isystem "usr/include/postgresql/$POSTGRES_VERSION/server" -o finish_commit.so finish_commit.c

# A new stage drops the VOLUME of the official image, which would be a further volume in each instance.
FROM scratch
COPY --from=official / /
ARG POSTGRES_VERSION
ENV LANG=en_US.utf8 \
    PATH=/recipe/bin:/usr/lib/postgresql/${POSTGRES_VERSION}/bin:/usr/local/bin:/usr/sbin:/usr/bin \
    PG_MAJOR=${POSTGRES_VERSION} \
    PGBACKREST_CONFIG=/run/pgbackrest.conf \
    PGBACKREST_STANZA=pg${POSTGRES_VERSION} \
    PATRONICTL_CONFIG_FILE=/run/patroni.json
COPY --from=compiler /tmp/finish_commit.so /usr/lib/postgresql/${POSTGRES_VERSION}/lib/plugins/
COPY bin /recipe/bin
COPY lib /recipe/lib
# A copy of this folder can lack the permissions.
RUN chmod -R a+rX /recipe && chmod a+x /recipe/bin/* && mkdir /data && chown postgres:postgres /data
VOLUME /data
ENTRYPOINT ["entrypoint"]
