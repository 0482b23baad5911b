# Template for GitLab CI. docs/reference/ci.md describes its variables.

# Adds the verified client to PATH.
.ring-client:
  image: buildpack-deps:bookworm-curl
  before_script:
    - |
      ( # Install ring outside of the checkout, which can be the context of a build.
        set -eu
        die() { printf 'error: %s\n' "$*" >&2; exit 1; }
        [ -n "${RING_INSTALL_URL-}" ] || die "the variable RING_INSTALL_URL is missing"
        [ -n "${RING_INSTALL_KEY-}" ] || die "the variable RING_INSTALL_KEY is missing"
        url=${RING_INSTALL_URL%/}
        mkdir -p "$CI_PROJECT_DIR.tmp/ring"
        cd "$CI_PROJECT_DIR.tmp/ring"
        for file in SHA256SUMS SHA256SUMS.sig install.sh; do
          curl -fsSL --retry 3 --connect-timeout 20 -o "$file" --url "$url/$file" || die "cannot download $url/$file"
        done
        # install.sh verifies the client, but it cannot verify itself.
        printf '%s\n' '-----BEGIN PUBLIC KEY-----' "$RING_INSTALL_KEY" '-----END PUBLIC KEY-----' >key.pem
        openssl pkeyutl -verify -pubin -inkey key.pem -rawin -in SHA256SUMS -sigfile SHA256SUMS.sig >/dev/null ||
          die "the signature of $url/SHA256SUMS is wrong, or OpenSSL 3 is missing: nothing was installed"
        checksum=$(openssl dgst -sha256 -r <install.sh)
        grep -qxF "${checksum%% *}  install.sh" SHA256SUMS || die "the checksum of $url/install.sh is wrong: nothing was installed"
        sh install.sh --client "$PWD/bin" || exit 1
      )
    - export PATH="$CI_PROJECT_DIR.tmp/ring/bin:$PATH"

# Prints the plan, applies the manifests, and waits for the result.
.ring-apply:
  extends: .ring-client
  # This is also the lifetime of an ID token.
  timeout: 20m
  script:
    - |
      set -- --strict-env ${RING_APPLY_NAMESPACE:+"--namespace=$RING_APPLY_NAMESPACE"}
      while read -r ring_file; do
        if [ -n "$ring_file" ]; then set -- "$@" "--file=$ring_file"; fi
      done <<FILES
      ${RING_APPLY_FILES-}
      FILES
    - ring diff "$@"
    - ring apply "$@" --wait --logs "--timeout=${RING_APPLY_TIMEOUT:-15m}" ${RING_APPLY_NOTE:+"--note=$RING_APPLY_NOTE"}
  retry:
    max: 2
    exit_codes: 3 # no control node was reachable
