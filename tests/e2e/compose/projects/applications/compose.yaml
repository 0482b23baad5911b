services:
  db:
    image: ring-test/postgres:1
    entrypoint: [sh, /init.sh]
    restart: always
    labels: {life: db}
    environment: {GREETING: "${GREETING:-hello}"}
    volumes: ["db:/var/lib/postgresql/data", "./init.sh:/init.sh:ro"]
    stop_signal: SIGINT
    # The temporary server of init.sh passes this check too.
    healthcheck: {test: [CMD, pg_isready, -h, /tmp, -U, postgres], interval: 20s}
  miniflux:
    image: ring-test/miniflux:1
    command: [miniflux]
    user: app
    restart: always
    labels: {life: miniflux}
    depends_on: {db: {condition: service_healthy}}
    environment:
      GREETING: ${GREETING:-hello}
      DATABASE_URL: postgres://postgres@db/miniflux?sslmode=disable
      LISTEN_ADDR: 0.0.0.0:8080
      RUN_MIGRATIONS: 1
      CREATE_ADMIN: 1
      ADMIN_USERNAME: admin
      ADMIN_PASSWORD: lab-password
    healthcheck: {test: [CMD, miniflux, -healthcheck, auto], interval: 5s, retries: 30}
  # RabbitMQ keeps its data under its host name, which this file does not set.
  queue:
    image: ring-test/rabbitmq:1
    entrypoint: [sh, -c, 'chown -R app /var/lib/rabbitmq && exec su app -c "HOME=/var/lib/rabbitmq exec /usr/lib/rabbitmq/bin/rabbitmq-server"']
    restart: always
    labels: {life: queue}
    environment:
      GREETING: ${GREETING:-hello}
      LANG: C.UTF-8
      RABBITMQ_LOG_BASE: /tmp
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: +S 1 +sbwt none +sbwtdcpu none +sbwtdio none -rabbit loopback_users []
    volumes: ["queue:/var/lib/rabbitmq"]
    healthcheck: {test: "netstat -lnt | grep -q ':5672 '", start_period: 5m, start_interval: 1s}
  migrate:
    build: web
    command: [python3, manage.py, migrate]
    depends_on: {db: {condition: service_healthy}}
  app:
    build: web
    command: [python3, manage.py, runserver, --noreload, "0.0.0.0:8000"]
    restart: always
    stop_signal: SIGINT
    labels: {life: app}
    environment: {GREETING: "${GREETING:-hello}"}
    deploy: {replicas: "${REPLICAS:-1}"}
    depends_on:
      migrate: {condition: service_completed_successfully}
      queue: {condition: service_healthy}
volumes:
  db:
  queue:
