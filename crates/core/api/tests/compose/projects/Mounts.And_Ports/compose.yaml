services:
  web:
    image: app
    ports:
      - 8080:80
      - 9000
      - 127.0.0.1:3000-3002:4000-4002/UDP
      - "[::1]:5000:5000"
      - 6000-6005:60
      - ${PORT:-7000}:70/tcp
      - {target: 53, published: "5353", protocol: udp, mode: host}
    volumes:
      - .:/app
      - /app/modules
      - ./site/index.html:/index.html:z,ro
      - ~/media:/media/
      - /srv/shared:/shared
      - {type: bind, source: site, target: /site, read_only: true}
      - {type: tmpfs, target: /scratch}
    tmpfs: /run:size=1m
    configs: [page, {source: page, target: /etc/page}]
    secrets: [key, {source: key, target: other}]
    healthcheck: {disable: true}
  db:
    image: db
    volumes: ["${PWD}/data:/data", "plain:/plain", "named:/named", "nfs:/nfs", "bound:/bound", /anonymous]
    healthcheck: {interval: 2s}
  backup:
    image: app
    volumes_from: ["db:ro"]
volumes:
  plain:
  named: {name: other}
  nfs: {driver_opts: {type: nfs, o: addr=192.0.2.1, device: ":/export"}}
  bound: {driver_opts: {type: none, o: bind, device: /srv/bound}}
configs:
  page: {file: site/index.html}
secrets:
  key: {environment: HOME}
