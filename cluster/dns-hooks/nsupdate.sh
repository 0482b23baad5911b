#!/bin/sh
# A DNS hook for name servers with dynamic updates (RFC 2136), such as BIND and Knot. See docs/reference/certificates.md.
#
# DNS_SERVER: the address of the primary name server.
# TSIG_KEY:   the key for updates, as `hmac-sha256:NAME SECRET`.
set -eu

# Both operations change only this value, because a wildcard and its parent share one name. Both can be repeated.
case "${RING_DNS_ACTION:-}" in
    present) change="add $RING_DNS_NAME. 60" ;;
    cleanup) change="delete $RING_DNS_NAME." ;;
    *) echo "this run belongs to no order"; exit 0 ;;
esac

# Other users of the host could read the key in an argument.
nsupdate -v -t 30 <<END
server $DNS_SERVER
key $TSIG_KEY
zone $RING_DNS_ZONE.
update $change TXT "$RING_DNS_VALUE"
send
END
echo "$RING_DNS_ACTION $RING_DNS_NAME: done"
