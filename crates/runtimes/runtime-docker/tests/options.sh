#!/bin/sh
# Prints the effect of each container option, from inside the container.
echo "device $(busybox head -c 3 /dev/probe | busybox wc -c)"
echo "capabilities $(busybox awk '/CapEff/ { print $2 }' /proc/self/status)"
echo "nofile $(ulimit -Sn) $(ulimit -Hn)"
echo "shm $(busybox grep ' /dev/shm ' /proc/mounts | busybox grep -o 'size=[0-9]*k')"
echo "ttl $(busybox cat /proc/sys/net/ipv4/ip_default_ttl)"
echo "host $(busybox awk '/db.test/ { print $1 }' /etc/hosts)"
echo "tmpfs $(busybox grep ' /scratch ' /proc/mounts | busybox grep -o 'size=[0-9]*k')"
for dir in /bin /scratch /data; do
    if busybox touch "$dir/file" 2>/dev/null; then echo "writable $dir"; fi
done
