# .github/workflows/deploy.yml, with a stored token instead of a trust rule
on:
  push:
    branches: [main]
concurrency: deploy            # one release at a time
permissions: {contents: read}
env:
  RING_HOST: ring.example.com
  RING_CA_FINGERPRINT: 9f2c…
jobs:
  deploy:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
      - uses: OWNER/ring@COMMIT
        env:
          RING_TOKEN: ${{ secrets.RING_TOKEN }}
          VERSION: ${{ github.sha }}
        with:
          install-url: https://files.example.com/ring
          install-key: MCowBQYDK2VwAyEA…
          files: shop.yaml
          timeout: 15m
          note: ${{ github.sha }}
