include: [extra/compose.yaml]
x-common: &common
  image: app
  environment: &variables {A: anchor, B: anchor, MASK: 022}
x-checked: &checked
  image: ignored
  healthcheck: {test: [CMD, check], interval: 5s}
services:
  web:
    <<: [*common, *checked]
    command: [serve, --slow]
    environment: {<<: *variables, B: own, C: own}
    ports: ["80:80"]
    volumes: ["./one:/data", "./logs:/logs"]
    depends_on: [db]
  worker:
    extends: {file: base/services.yaml, service: worker}
    environment: [B=child]
    labels: !reset {}
  copy:
    extends: web
    ports: !override ["81:80"]
  closed: {<<: *common, ports: ["82:80"], command: serve, working_dir: /app}
  removed: *common
  tool: {<<: *common, profiles: [tools]}
