# Each program writes its starts and signals to one journal. look.sh prints what the service `app` sees.
services:
  store:
    build: {context: ., target: base}
    command: [run, store]
    restart: always
    labels: {life: store}
    volumes: ["journal:/journal", "rows:/rows"]
    healthcheck: {test: [CMD, test, -e, /dev/shm/ready], interval: 1s, retries: 600}
  migrate:
    build: {context: ., target: base}
    command: [sh, -c, "busybox nc store 5432 -e busybox grep -q done"]
    depends_on: {store: {condition: service_healthy}}
  app:
    build: .
    command: [run, app]
    user: "1000:1001"
    group_add: ["1002"]
    restart: always
    stop_signal: SIGUSR1
    labels: {life: app}
    environment: {GREETING: "${GREETING:-hello}"}
    depends_on: {store: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}
    volumes: ["journal:/journal", "./data:/data", "./conf:/conf:ro", /scratch]
    tmpfs: ["/fast:mode=1777"]
  worker: &replicated
    build: {context: ., target: base}
    command: [run]
    restart: always
    deploy: {replicas: "${REPLICAS:-1}"}
  peer:
    <<: *replicated
    deploy: {replicas: "${REPLICAS:-1}", endpoint_mode: dnsrr}
volumes:
  journal:
  rows:
