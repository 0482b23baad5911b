# Environment files, secrets, a config, a shared volume and the volume of an image.
x-idle: &idle
  image: 127.0.0.1:5000/busybox:1
  init: true
  command: [sleep, 1d]
services:
  editor:
    <<: *idle
    env_file: editor.env
    environment: {LEVEL: inline, PRICE: $$5}
    secrets: [api_key, {source: token, target: session}]
    configs: [{source: banner, target: /etc/banner}]
    volumes: ["pages:/pages"]
  reader:
    <<: *idle
    env_file: [reader.env, {path: absent.env, required: false}]
    environment: [WIKI_OPTIONAL]
    volumes: ["pages:/pages:ro"]
  db:
    image: 127.0.0.1:5000/redis:7
    volumes: ["data:/data"]
  sessions:
    image: 127.0.0.1:5000/redis:7
    environment: {DOMAIN: "${DOMAIN}"}
volumes: {data: {}, pages: {}}
secrets:
  api_key: {file: ./api_key.txt}
  token: {environment: WIKI_TOKEN}
configs:
  banner: {content: "welcome to ${DOMAIN}"}
