# A DNS hook for BIND, Knot and other servers with dynamic updates. See docs/reference/certificates.md.
configs:
  script:
    namespace: infra
    name: dns-hook
    files:
      hook.sh: nsupdate.sh

deployments:
  dns-hook:
    namespace: infra
    kind: job
    schedule: "@yearly"   # makes the job a template; `ring ingress dns-zone add` suspends it
    image: "alpine:3"
    command: ["sh", "-c", "apk add --no-cache --quiet bind-tools && exec sh /hook.sh"]
    retries: 2
    environment:
      DNS_SERVER: 192.0.2.53
      TSIG_KEY: { secretRef: dns-key }
    volumes:
      - { type: config, source: dns-hook, key: hook.sh, destination: /hook.sh }
