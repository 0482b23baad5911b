# Container fields, names and health checks.
services:
  broker:
    build: {context: ., target: without-shell}
    healthcheck: {test: [CMD, redis-cli, -h, broker, ping], interval: 2s, retries: 60}
    networks:
      default: {aliases: [broker.queue.test]}
  warm:
    build: {context: ., target: slow-start}
    init: true
  seed:
    image: 127.0.0.1:5000/clients:1
    command: sh -c 'redis-cli -h broker rpush seeds "$$(wget -qO- http://warm:8000/state)"'
    depends_on:
      broker: {condition: service_healthy}
      warm: {condition: service_healthy}
  worker:
    build: {context: ., target: worker}
    entrypoint: [sh, /work.sh]
    working_dir: /tmp
    user: nobody:nogroup
    hostname: packer
    stop_signal: SIGUSR1
    depends_on:
      broker: {condition: service_healthy}
  debug:
    image: 127.0.0.1:5000/absent:1
    profiles: [debug]
