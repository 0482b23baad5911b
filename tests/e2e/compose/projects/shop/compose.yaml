# A proxy, a built application, PostgreSQL in a relative folder, Redis and a migration. Each request crosses all three hosts.
services:
  proxy:
    image: 127.0.0.1:5000/nginx:alpine
    volumes: ["./site.conf:/etc/nginx/conf.d/default.conf:ro"]
    depends_on: [app]
    x-ring: {placement: {nodes: [h1]}}
  app:
    build: &build {context: app, args: {EDITION: community}}
    init: true
    restart: unless-stopped
    environment: {CURRENCY: USD, PGHOST: db}
    depends_on:
      migrate: {condition: service_completed_successfully}
    x-ring: {placement: {nodes: [h2]}}
  migrate:
    build: *build
    command: psql -h db -v ON_ERROR_STOP=1 -f /app/schema.sql
    depends_on:
      db: {condition: service_healthy}
      cache: {condition: service_started}
  db:
    image: 127.0.0.1:5000/postgres:${POSTGRES_VERSION:-14}
    restart: always
    environment:
      POSTGRES_PASSWORD: ${PASSWORD}
    volumes: ["${DATA}:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 2s, retries: 60}
    x-ring: {placement: {nodes: [h3]}}
  cache:
    image: 127.0.0.1:5000/redis:7
    container_name: shop_cache
