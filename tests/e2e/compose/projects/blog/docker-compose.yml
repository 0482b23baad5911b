# Mounted source code. The wiki has a service and a volume with the same names.
version: "3.8"
services:
  web:
    image: 127.0.0.1:5000/busybox:1
    init: true
    command: /start.sh
    ports: ["8082:8000"]
    volumes:
      - ./start.sh:/start.sh:ro
      - ./site:/site
      - ./theme:/theme:ro
      - /site/modules
  db:
    image: 127.0.0.1:5000/redis:7
    volumes: ["data:/data"]
volumes:
  data:
