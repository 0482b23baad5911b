# PostgreSQL on three hosts, with an archive in a bucket. Include this file in place of your service `db`.
# The guide is docs/guides/postgres.md.

x-image: &image
  build:
    context: .
    args:
      POSTGRES_VERSION: ${POSTGRES_VERSION:?set it to the major version of your data, such as 17}
      POSTGRES_FORMER_VERSION: ${POSTGRES_FORMER_VERSION:-}
  init: true
  read_only: true
  tmpfs: [/run, /tmp]

x-environment: &environment
  POSTGRES_USER: ${POSTGRES_USER:-postgres}
  POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?set the password of the database}
  POSTGRES_DB: ${POSTGRES_DB:-}
  POSTGRES_INITDB_ARGS: ${POSTGRES_INITDB_ARGS:-}
  ARCHIVE_NAME: ${ARCHIVE_NAME:-}
  POSTGRES_FROM_ARCHIVE: ${POSTGRES_FROM_ARCHIVE:-}
  PGBACKREST_REPO1_S3_ENDPOINT: ${ARCHIVE_ENDPOINT:?set the HTTPS address of the bucket}
  PGBACKREST_REPO1_S3_BUCKET: ${ARCHIVE_BUCKET:?set the name of the bucket}
  PGBACKREST_REPO1_S3_REGION: ${ARCHIVE_REGION:-us-east-1}
  PGBACKREST_REPO1_S3_KEY: ${ARCHIVE_KEY_ID:?set the access key of the bucket}
  PGBACKREST_REPO1_S3_KEY_SECRET: ${ARCHIVE_KEY:?set the secret key of the bucket}
  PGBACKREST_REPO1_CIPHER_PASS: ${ARCHIVE_PASSWORD:?set a password that encrypts the archive, and keep a copy}
  PGBACKREST_REPO1_RETENTION_FULL: ${ARCHIVE_DAYS:-14}

# A new member first copies the data. The start period extends the deadline of an update by that time.
x-check: &check {type: http, readiness: true, on_failure: alert, interval: 2s, min_healthy_time: 4s, start_period: 10m}

services:
  db:
    <<: *image
    command: [member]
    environment: *environment
    restart: always
    shm_size: 256m
    stop_grace_period: 2m
    networks: [default, db-election]
    deploy: {replicas: 3}
    x-ring:
      placement: {max_per_node: 1}
      # A backup of ring would freeze the primary. The archive is the backup.
      volumes: [{type: volume, source: db-member, destination: /data, per_replica: true, backup: none}]
      primary: {type: http, url: "http://localhost:8008/primary", interval: 500ms}
      # A standby passes only while it confirms the commits of the primary, so no update or reboot stops the last good copy.
      health_checks:
        - {<<: *check, url: "http://localhost:8008/read-only-quorum"}
        # A primary without a standby commits nothing.
        - {<<: *check, type: command, command: [has-standby], interval: 5s, min_healthy_time: 0s}

  # Holds the lock of the primary. It has no password, so only `db` is in its network.
  db-etcd:
    <<: *image
    command: [etcd-member]
    restart: always
    networks: [db-election]
    deploy: {replicas: 3}
    x-ring:
      placement: {max_per_node: 1}
      volumes: [{type: volume, source: db-etcd, destination: /data, per_replica: true, backup: none}]
      # With this check, ring knows that the members have the same data, so a reboot of one is no outage.
      primary: {type: command, command: "etcdctl endpoint status | cut -d , -f 5 | grep -q true", interval: 5s}
      health_checks:
        - {<<: *check, url: "http://localhost:2379/health"}

  # A failed run is an alert.
  db-archive:
    <<: *image
    command: [check-archive]
    environment: *environment
    x-ring: {kind: job, schedule: "*/5 * * * *", timeout: 4m}

networks:
  db-election: {internal: true}
