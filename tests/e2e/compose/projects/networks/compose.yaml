x-server: &server
  image: ring-test/busybox:1
  stop_signal: SIGKILL
  command: sh -c 'mkdir -p /www && echo $$NAME >/www/index.html && exec httpd -f -h /www'

x-first: &first
  runtime: ${RUNTIME:-docker}
  placement: {nodes: [a1]}

x-second: &second
  runtime: ${RUNTIME:-docker}
  placement: {nodes: ["${SECOND:-a1}"]}

services:
  proxy: {<<: *server, environment: {NAME: proxy}, networks: [front], x-ring: *first}
  api: {<<: *server, environment: {NAME: api}, networks: [front, back], x-ring: *second}
  db: {<<: *server, environment: {NAME: db}, networks: [back], x-ring: *first}
  tool: {<<: *server, environment: {NAME: tool}, x-ring: *second}
  sandbox: {<<: *server, environment: {NAME: sandbox}, network_mode: none, x-ring: *first}

networks:
  front:
  back: {internal: true}
