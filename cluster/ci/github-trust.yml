# .github/workflows/deploy.yml
on:
  push:
    branches: [main]
concurrency: deploy            # one release at a time
permissions: {id-token: write, contents: read}
env:
  RING_HOST: ring.example.com
  RING_CA_FINGERPRINT: 9f2c…
  RING_TRUST: shop-ci
  RING_AUDIENCE: ring:CLUSTER-ID
jobs:
  deploy:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: OWNER/ring@COMMIT
        env:
          VERSION: ${{ github.sha }}
        with:
          install-url: https://files.example.com/ring
          install-key: MCowBQYDK2VwAyEA…
          files: shop.yaml
          timeout: 15m
