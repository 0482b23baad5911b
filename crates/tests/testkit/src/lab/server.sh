# Creates or runs a server in the current directory. It runs in the network of the switch, with its own mounts.
# Arguments: `create` and the files for /root, or `run`. Variables: name, ip, gateway, image, cgroup, and memory and nested for a machine.

create() {
    cp -a --reflink=auto "$image" root
    [ "$#" -eq 0 ] || cp -rL "$@" root/root/
    ssh-keygen -q -t ed25519 -N '' -f key
    install -D -m 600 key.pub root/root/.ssh/authorized_keys
    echo "$name" >root/etc/hostname
    echo "127.0.0.1 localhost $name" >root/etc/hosts
    tr -d - </proc/sys/kernel/random/uuid >root/etc/machine-id
    printf '[Match]\nName=host0 en*\n[Network]\nAddress=%s/24\nGateway=%s\nLinkLocalAddressing=no\n' "$ip" "$gateway" >root/etc/systemd/network/10-lab.network
    # No query may leave the lab. A manager for each login only costs time.
    printf '[Resolve]\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\n' >root/etc/systemd/resolved.conf
    ln -s /dev/null root/etc/systemd/system/user@.service
    [ -n "$memory" ] || return 0
    ln -s /dev/null root/etc/systemd/system/apparmor.service
    mke2fs -q -t ext4 -d root disk 20G >/dev/null
    rm -rf root
    cat /proc/sys/kernel/random/uuid >uuid
    ip tuntap add "tap-$name" mode tap
    ip link set "tap-$name" master br0 up
}

run_machine() {
    # The clock of the guest counts its instructions, so a slow emulation causes no timeouts there. Without random addresses, QEMU
    # translates each program only once.
    local processor=(-cpu Nehalem -icount 'shift=0,sleep=on')
    ! "$nested" || processor=(-cpu 'EPYC-v3,+svm,+npt,check=off' -smp 2)
    exec qemu-system-x86_64 -nodefaults -M q35,accel=tcg "${processor[@]}" -m "$memory" -uuid "$(cat uuid)" -display none -serial file:/dev/stdout \
        -kernel "$image/vmlinuz" -initrd "$image/initrd.img" -append 'root=/dev/vda rw console=ttyS0 mitigations=off cryptomgr.notests norandmaps' \
        -device virtio-rng-pci -drive file=disk,format=raw,if=virtio \
        -nic "tap,ifname=tap-$name,script=no,downscript=no,model=virtio-net-pci,mac=52:54:00:12:34:$(printf %02x "${ip##*.}")"
}

run_container() {
    mount --bind "$groups" /sys/fs/cgroup
    # systemd-nspawn locks the name of a machine there, and other labs have the same names.
    mkdir -p /run/systemd/nspawn
    mount -t tmpfs tmpfs /run/systemd/nspawn
    # It exits with 133 for a reboot.
    local status=133
    while [ "$status" = 133 ]; do
        status=0
        ip link delete "vb-$name" 2>/dev/null || true
        systemd-nspawn --boot -D root -M "$name" --keep-unit --register=no --console=read-only --network-bridge=br0 \
            --private-users=$((100 << 16)) --private-users-ownership=chown --system-call-filter='@keyring bpf' \
            --resolv-conf=off --timezone=off --link-journal=no || status=$?
    done
}

if [ "$1" = create ]; then
    create "${@:2}"
else
    groups=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)
    # After a power cut, the last thread of QEMU needs a moment to free the memory. The wait for the boot has the deadline.
    while grep -qs '^populated 1' "$groups/$cgroup/cgroup.events"; do sleep 0.1; done
    # The groups of the previous boot would keep this process out.
    [ ! -d "$groups/$cgroup" ] || find "$groups/$cgroup" -depth -type d -delete
    mkdir -p "$groups/$cgroup"
    echo $$ >"$groups/$cgroup/cgroup.procs"
    if [ -n "$memory" ]; then run_machine; else run_container; fi
fi
