# Runs Podman in a new mount namespace. Arguments: its directory, a resolv.conf and scripts/test-image.
dir=$1
mount --bind "$2" /etc/resolv.conf
# Podman keeps locks, addresses and DNS records at fixed paths. Each host needs its own.
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /dev/shm
mkdir -p "$dir/networks"
export CONTAINERS_CONF="$dir/containers.conf"
cat >"$CONTAINERS_CONF" <<END
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[network]
network_backend = "netavark"
network_config_dir = "$dir/networks"
END
# Docker accepts a registry without TLS on loopback, and Podman needs this setting for it.
export CONTAINERS_REGISTRIES_CONF="$dir/registries.conf"
printf '[[registry]]\nlocation = "127.0.0.1:5000"\ninsecure = true\n' >"$CONTAINERS_REGISTRIES_CONF"
podman="podman --root $dir/root --runroot $dir/run --storage-driver vfs --cgroup-manager cgroupfs --events-backend file"
echo "CONTAINERS_CONF=$CONTAINERS_CONF exec $podman \"\$@\"" >"$dir/command"
$podman load --quiet --input "$("$3" --archive)"
exec $podman system service --time=0 "unix://$dir/podman.sock"
