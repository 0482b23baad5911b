# Each program writes its starts and signals to one journal. look.sh prints what the service `app` sees.
services:
  store:
    build: {context: ., target: base}
    command: [run, store]
    restart: always
    labels: {life: store}
    volumes: ["journal:/journal"]
    healthcheck: {test: [CMD, test, -e, /dev/shm/ready], interval: 1s, retries: 600}
  app:
    build: .
    command: [run, app]
    user: "1000:1001"
    group_add: ["1002"]
    restart: always
    stop_signal: SIGUSR1
    labels: {life: app}
    environment: {GREETING: "${GREETING:-hello}"}
    depends_on: {store: {condition: service_healthy}}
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
