# Runs one member of etcd. Argument: the file that records the starts and stops of all members.
export ETCD_NAME="$(hostname)" ETCD_DATA_DIR=/data/etcd
export ETCD_INITIAL_CLUSTER=etcd-0=http://0.etcd:2380,etcd-1=http://1.etcd:2380,etcd-2=http://2.etcd:2380
export ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380 ETCD_INITIAL_ADVERTISE_PEER_URLS="http://$RING_SLOT.etcd:2380"
export ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 ETCD_ADVERTISE_CLIENT_URLS="http://$RING_SLOT.etcd:2379"
events=$1

stop() {
    echo "stop $RING_SLOT" >>"$events"
    # etcd answers clients only after it has joined the quorum.
    for slot in 0 1 2; do
        [ "$slot" = "$RING_SLOT" ] || timeout 20 wget -qO /dev/null "http://etcd-$slot:2379/version" || echo "missing $slot" >>"$events"
    done
    kill $!
    wait $!
}

trap stop TERM
# The broken image names another program.
${SERVER:-/usr/bin/etcd} &
echo "start $RING_SLOT" >>"$events"
wait $!
