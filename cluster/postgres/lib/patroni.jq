# The settings of Patroni. jq writes them, so that a password can contain any character.
{username: env.POSTGRES_USER, password: env.POSTGRES_PASSWORD} as $login
# The members reject each other if this login has other characters than ASCII.
| {username: "patroni", password: (env.POSTGRES_PASSWORD | @base64)} as $api_login
| "\(env.RING_SLOT).db" as $host
| {
    # Two major versions cannot copy each other, so each is a cluster of its own.
    scope: "pg\(env.PG_MAJOR)",
    name: "db-\(env.RING_SLOT)",
    log: {deduplicate_heartbeat_logs: true},
    etcd3: {hosts: [range(3) | "\(.).db-etcd:2379"]},
    restapi: {listen: "0.0.0.0:8008", connect_address: "\($host):8008", authentication: $api_login},
    watchdog: {mode: "off"},
    postgresql: {
      listen: "0.0.0.0:5432",
      connect_address: "\($host):5432",
      data_dir: env.PGDATA,
      pgpass: "/tmp/pgpass",
      use_unix_socket: true,
      authentication: {superuser: $login, replication: $login},
      # `md5` also accepts passwords that are stored with SCRAM.
      pg_hba: ["local all all trust", "local replication all trust", "host all all all md5", "host replication all all md5"],
      # Extensions use the two other lists of libraries, so a change for one of them keeps this library.
      parameters: {unix_socket_directories: "/run/postgresql", local_preload_libraries: "finish_commit"},
      basebackup: [{checkpoint: "fast"}]
    }
  }
# With this key, a member without data would create an empty database.
| if $has_data | not then . else .bootstrap = {
    # These count only at the first start. `patronictl edit-config` changes them later.
    dcs: {
      # The shortest lock that Patroni allows.
      ttl: 20,
      loop_wait: 2,
      retry_timeout: 8,
      # A commit waits for one of the two standbys, and never continues without one.
      synchronous_mode: "quorum",
      synchronous_mode_strict: true,
      # The primary stays during an outage of etcd, if it reaches both standbys.
      failsafe_mode: true,
      # A primary that crashes, as on a full disk, hands over at once.
      primary_start_timeout: 0,
      postgresql: {
        use_pg_rewind: true,
        parameters: {
          wal_log_hints: "on",
          wal_retrieve_retry_interval: "500ms",
          # A shutdown waits this long for a standby that does not answer.
          wal_sender_timeout: "10s",
          wal_receiver_timeout: "10s",
          # A missing standby must not fill the disk of the primary.
          max_slot_wal_keep_size: "8GB",
          archive_mode: "on",
          archive_command: "own-archive && pgbackrest archive-push %p",
          archive_timeout: "60s"
        }
      }
    }
  } end
