#!/bin/sh
# A DNS hook for Cloudflare. It needs curl and jq. See docs/reference/certificates.md.
#
# CLOUDFLARE_TOKEN: an API token that may read the zone and edit its DNS records.
# CLOUDFLARE_WAIT: the seconds for a new record to reach all servers.
set -eu
api=${CLOUDFLARE_API:-https://api.cloudflare.com/client/v4}

case "${RING_DNS_ACTION:-}" in
    present | cleanup) ;;
    *) echo "this run belongs to no order"; exit 0 ;;
esac

# Prints the result of a request. Other users of the host could read the token in an argument.
request() {
    path=$1
    shift
    reply=$(printf 'Authorization: Bearer %s\n' "$CLOUDFLARE_TOKEN" | curl -sS --max-time 30 -H @- "$@" "$api$path") || return
    printf '%s' "$reply" | jq -en 'input | select(.success) | .result' || { echo "$path: $reply" >&2; return 1; }
}

zones=$(request "/zones?name=$RING_DNS_ZONE")
zone=$(printf '%s' "$zones" | jq -er '.[0].id') || { echo "the token has no access to the zone $RING_DNS_ZONE" >&2; exit 1; }

# Only the records with this value count, because a wildcard and its parent share one name.
records=$(request "/zones/$zone/dns_records?type=TXT&name=$RING_DNS_NAME&per_page=1000")
own=$(printf '%s' "$records" | jq -r '.[] | select(.content | contains(env.RING_DNS_VALUE)) | .id')

if [ "$RING_DNS_ACTION" = cleanup ]; then
    for id in $own; do request "/zones/$zone/dns_records/$id" -X DELETE >/dev/null; done
elif [ -z "$own" ]; then
    record=$(jq -n '{type: "TXT", name: env.RING_DNS_NAME, content: (env.RING_DNS_VALUE | tojson), ttl: 60}')
    request "/zones/$zone/dns_records" -H 'Content-Type: application/json' --data "$record" >/dev/null
fi
# ring asks only the nearest servers of the anycast network, and the API does not say when all have the record.
if [ "$RING_DNS_ACTION" = present ]; then sleep "${CLOUDFLARE_WAIT:-30}"; fi
echo "$RING_DNS_ACTION $RING_DNS_NAME: done"
