services:
  web:
    command: serve
    environment: [A=override, C]
    ports: ["80:80", "443:443"]
    volumes: ["./two:/data:ro"]
    healthcheck: {test: [CMD, other]}
    depends_on:
      worker: {condition: service_healthy}
      tool: {condition: service_started, required: false}
  closed:
    ports: !reset []
    command:
    environment:
      A: !reset null
  removed: !reset
---
services:
  db:
    environment: {SECOND: document}
