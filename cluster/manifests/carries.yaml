# A database with its data, password and settings. See docs/reference/secrets.md and volumes.md.
configs:
  settings:
    namespace: production
    name: db-settings
    data:
      db.conf: |
        max_connections = 50
        log_level = info
    files:
      motd: carries-motd.txt

deployments:
  db:
    name: db
    namespace: production
    runtime: docker
    image: "ring-test/busybox:1"
    command: ["sh", "-c", "cat /etc/db/db.conf /etc/db/motd; date >> /data/starts; exec sleep 100000"]
    environment:
      DB_PASSWORD:
        secretRef: db-password
    volumes:
      - type: volume
        source: db-data
        destination: /data
      - type: config
        source: db-settings
        key: db.conf
        destination: /etc/db/db.conf
      - type: config
        source: db-settings
        key: motd
        destination: /etc/db/motd
      - type: secret
        source: db-tls-key
        destination: /run/db/tls.key
    stop_grace: 1s
    config:
      image_pull_policy: IfNotPresent
