#!/bin/sh
# The workload of network.sh. It is the same program in micro-VMs, containers and processes.
#
#   instance.sh serve NAME PORT       serves the files `name` and `large`
#   instance.sh address               prints the address in the cluster network
#   instance.sh CHECK HOST:PORT ...   runs checks, and prints one line for each
set -u

fetch() { busybox timeout "$1" busybox wget -q -O - "http://$2"; }

name() { [ "$(fetch 30 "$1/name")" = "${1%%[.:]*}" ]; }
large() { fetch 60 "$1/large" | busybox cmp - /test/large; }
rejected() { ! fetch 5 "$1/name" 2>/dev/null; }

check() { if "$@"; then echo "ok $*"; else echo "FAILED $*"; fi; }

if [ "$1" = address ]; then echo "$RING_INSTANCE_ADDRESS"; exit; fi
if [ "$1" = serve ]; then
    busybox mkdir -p "/tmp/$2"
    echo "$2" >"/tmp/$2/name"
    busybox ln -sf /test/large "/tmp/$2/large"
    exec busybox httpd -f -p "0.0.0.0:$3" -h "/tmp/$2"
fi
while [ "$#" -gt 0 ]; do
    # Dropped connections wait for their time limits together.
    if [ "$1" = rejected ]; then check "$1" "$2" & else check "$1" "$2"; fi
    shift 2
done
wait
