services:
  server:
    init: true
    command: httpd -f -p 8000 -h /www
    environment: {STAGE: development, REGION: north}
