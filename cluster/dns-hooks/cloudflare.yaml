# A DNS hook for Cloudflare. See docs/reference/certificates.md.
configs:
  script:
    namespace: infra
    name: dns-hook
    files:
      hook.sh: cloudflare.sh

deployments:
  dns-hook:
    namespace: infra
    kind: job
    schedule: "@yearly"   # makes the job a template; `ring ingress dns-zone add` suspends it
    image: "alpine:3"
    command: ["sh", "-c", "apk add --no-cache --quiet curl jq && exec sh /hook.sh"]
    retries: 2
    environment:
      CLOUDFLARE_TOKEN: { secretRef: dns-key }
    volumes:
      - { type: config, source: dns-hook, key: hook.sh, destination: /hook.sh }
