#!/bin/bash
# Tests the cluster network with the WireGuard module and real micro-VMs. Three network namespaces are the hosts.
# The test changes the whole machine, so only `scripts/test-micro-vms --network` starts it.
set -euo pipefail
[ "$0" = /test/network.sh ] || { echo "run this test with: scripts/test-micro-vms --network" >&2; exit 2; }

hosts=(1 2 3)
devices=([1]=kernel [2]=kernel [3]=userspace)
kinds=(vm process container)
# Each name is a kind and a host. Emulation is slow, so only one host for each device runs all kinds.
instances=(vm1 process1 container1 process2 vm3 process3 container3)
docker_hosts=(1 3)
declare -A runtimes=([vm]=cloud-hypervisor [process]=process [container]=docker)
# Processes share the ports of their host, so each namespace has its own.
declare -A ports=([app]=8000 [other]=8001)
passed=0
failed=0

say() { echo "[$SECONDS s] $*"; }

# on HOST COMMAND...: runs a command on a host. `ip netns exec` would hide the control groups.
on() { nsenter "--net=/run/netns/host$1" "${@:2}"; }

# wait_until COMMAND...: repeats a command until it succeeds.
wait_until() {
    local deadline=$((SECONDS + 180))
    until "$@" >/tmp/attempt 2>&1; do
        if [ "$SECONDS" -ge "$deadline" ]; then say "timeout: $*"; cat /tmp/attempt; return 1; fi
        sleep 1
    done
}

check() {
    if "$@"; then passed=$((passed + 1)); else failed=$((failed + 1)); say "FAILED $*"; fi
}

print_logs() {
    local host
    timeout 30 ring ps
    timeout 30 ring network status
    for host in "${hosts[@]}"; do
        say "host$host"
        find "/hosts/$host" -maxdepth 4 \( -name ring.log -o -name network.log -o -name docker.log \) -exec tail -v -n 25 {} +
        on "$host" ip -brief address
        on "$host" ip route
        on "$host" nft list ruleset 2>/dev/null
    done
    tail -n 10 /tmp/containerd.log
    dmesg | tail -n 10
}

finish() {
    if [ "$?" -ne 0 ]; then failed=$((failed + 1)); fi
    set +e
    if [ "$failed" -gt 0 ]; then print_logs; fi
    echo "test result: after $SECONDS s, $passed passed; $failed failed"
    exit $((failed > 0))
}

create_host() {
    local dir=/hosts/$1
    mkdir -p "$dir"
    ip netns add "host$1"
    ip link add "host$1" up master switch type veth peer name eth0 netns "host$1"
    printf '%s\n' 'link set lo up' 'link set eth0 up' "address add 192.0.2.$1/24 dev eth0" 'route add default via 192.0.2.254' |
        on "$1" ip -batch -
    cat >"$dir/config.toml" <<END
[server.runtime.docker]
enabled = $(if [[ ${docker_hosts[*]} == *$1* ]]; then echo true; else echo false; fi)
host = "unix://$dir/docker.sock"
[server.runtime.cloud_hypervisor]
kernel_cmdline = "mitigations=off"
END
    [[ ${docker_hosts[*]} == *$1* ]] || return 0
    on "$1" dockerd --host "unix://$dir/docker.sock" --data-root "$dir/docker" --exec-root "$dir/run" --pidfile "$dir/docker.pid" \
        --containerd /run/containerd/containerd.sock --containerd-namespace "host$1" --containerd-plugins-namespace "plugins$1" \
        --bridge none --storage-driver vfs --log-level warn >"$dir/docker.log" 2>&1 &
}

create_hosts() {
    local host
    modprobe -a wireguard bridge br_netfilter nf_tables
    ip link add switch up type bridge
    ip address add 192.0.2.254/24 dev switch
    echo 'nameserver 192.0.2.254' >/etc/resolv.conf
    printf '%s\n' 'version = 2' 'disabled_plugins = ["io.containerd.grpc.v1.cri"]' >/etc/containerd.toml
    containerd --config /etc/containerd.toml >/tmp/containerd.log 2>&1 &
    head -c 1048576 /dev/urandom >/test/large
    tar -C / -cf /tmp/image.tar bin usr/bin/busybox usr/bin/sh test
    wait_until test -S /run/containerd/containerd.sock
    for host in "${hosts[@]}"; do create_host "$host"; done
    for host in "${docker_hosts[@]}"; do
        wait_until test -S "/hosts/$host/docker.sock"
        timeout 180 docker --host "unix:///hosts/$host/docker.sock" import /tmp/image.tar instance:1 >/dev/null
    done
}

# start_node HOST ARGUMENT...
start_node() {
    RING_NETWORK_DEVICE=${devices[$1]} RING_CONFIG_FILE=/hosts/$1/config.toml RING_DATA_DIR=/hosts/$1/data \
        on "$1" ring cluster "${@:2}" --name "host$1" --advertise "192.0.2.$1" >"/hosts/$1/ring.log" 2>&1 &
}

nodes_are_ready() { [ "$(ring nodes | grep -cw ready)" -eq "${#hosts[@]}" ]; }

create_cluster() {
    local host token
    head -c 18 /dev/urandom | base64 >/tmp/password
    start_node 1 init --plain-http --admin-password-file /tmp/password
    wait_until ring login --host http://192.0.2.1:3030 --password "$(cat /tmp/password)"
    token=$(ring cluster token create --role agent --uses 2 2>/dev/null)
    for host in 2 3; do start_node "$host" join 192.0.2.1 --token "$token"; done
    wait_until nodes_are_ready
}

# deployment NAMESPACE KIND HOST: prints an entry of the manifest. The memory limit gives a process its own control group.
deployment() {
    cat <<END
  $1-$2$3:
    name: $2$3
    namespace: $1
    runtime: ${runtimes[$2]}
    command: [/test/instance.sh, serve, $2$3, "${ports[$1]}"]
    placement: { nodes: [host$3] }
    resources: { limits: { memory: 256Mi } }
END
    if [ "$2" != process ]; then printf '    %s\n' 'image: instance:1' 'config: { image_pull_policy: Never }'; fi
}

deploy() {
    local name
    {
        echo deployments:
        for name in "${instances[@]}"; do deployment app "${name%?}" "${name: -1}"; done
        deployment other process 1
    } >/tmp/manifest.yaml
    ring apply /tmp/manifest.yaml --wait --timeout 10m
}

has_device() {
    local -A types=([kernel]=wireguard [userspace]=tun)
    [[ $(on "$1" ip -details link show ring0) == *" ${types[${devices[$1]}]} "* ]]
}

# requests DEPLOYMENT CHECK HOST:PORT ...: runs checks in an instance. A check without a result has failed.
requests() {
    local count expected=$((($# - 1) / 2))
    timeout 300 ring exec "$1" -- /test/instance.sh "${@:2}" >/tmp/results 2>&1 || true
    count=$(grep -c '^ok ' /tmp/results || true)
    say "$1: $count of $expected"
    grep -v '^ok ' /tmp/results || true
    passed=$((passed + count))
    failed=$((failed + expected - count))
}

address_of() { timeout 60 ring exec "$1" -- /test/instance.sh address; }

# test_client NAME: requests all instances by name. Large transfers and the virtual IP use another host.
# The request on loopback shows whether the instance itself works.
test_client() {
    local name remote=1 checks=()
    if [[ $1 == *1 ]]; then remote=3; fi
    for name in "${instances[@]}"; do checks+=(name "$name:${ports[app]}"); done
    for name in "${kinds[@]}"; do checks+=(large "$name$remote.app.ring.internal:${ports[app]}"); done
    requests "app/$1" large "127.0.0.1:${ports[app]}" "${checks[@]}" large "vip.${1%?}$remote:${ports[app]}"
}

# Uses addresses, so that an unknown name cannot pass as a rejection. The other namespace also has to reach itself.
test_isolation() {
    local name address other checks=()
    other=$(address_of other/process1)
    for name in "${instances[@]}"; do
        requests "app/$name" rejected "$other:${ports[other]}"
        address=$(address_of "app/$name")
        checks+=(rejected "$address:${ports[app]}")
    done
    requests other/process1 name "process1:${ports[other]}" "${checks[@]}"
}

trap finish EXIT
for step in create_hosts create_cluster deploy; do
    say "$step"
    "$step"
done
for host in "${hosts[@]}"; do
    check has_device "$host"
    check ring network check "host$host"
done
for name in "${instances[@]}"; do test_client "$name"; done
test_isolation
