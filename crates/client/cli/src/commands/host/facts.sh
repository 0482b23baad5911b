# shellcheck shell=sh
# Prints the facts of a host as KEY=VALUE, and changes nothing.
# The echo of dash would change backslashes.
fact() { printf '%s\n' "$1"; }
has() { command -v "$1" >/dev/null 2>&1; }
data=$(sed -n 's/^ *RING_DATA_DIR *= *//p' /etc/ring/ring.env 2>/dev/null | tail -n 1 | tr -d "\"'\r")
data=${data:-/var/lib/ring}
fact "time=$(date +%s)"
fact "data=$data"
fact "machine=$(uname -m)"
fact "hostname=$(uname -n)"
fact "boot=$(cat /proc/sys/kernel/random/boot_id)"
for program in docker podman nft apt-get; do ! has $program || fact "program=$program"; done
if [ "$(uname -m)" = x86_64 ]; then
    for flag in cx16 lahf_lm popcnt sse4_1 sse4_2 ssse3; do grep -qw $flag /proc/cpuinfo || fact "lacks=$flag"; done
fi
ip -o address show up scope global 2>/dev/null | sed -n '/ temporary /!s|^[0-9]*: \([^ ]*\) *inet6* \([^ /]*\).*|address=\1 \2|p'
ss -Hltn 2>/dev/null | sed -n 's/^LISTEN *[0-9]* *[0-9]* *[^ ]*:\([0-9]*\) .*/port=\1/p'
[ ! -e "$data/identity/host.json" ] || fact "identity=$(tr -d '\n' <"$data/identity/host.json")"
grep -lsF "\"$data\"" /etc/ring/nodes/*.toml | sed 's/^/record=/'
fact "generation=$(cat "$data/agent/cluster-generation" 2>/dev/null || echo 1)"
for lock in "$data/agent/lock" "$data/store/lock"; do
    ! grep -qs ":$(stat -c %i "$lock" 2>/dev/null || echo none) " /proc/locks || fact in-use=
done
[ -e /usr/local/bin/ring ] || [ ! -e /usr/bin/ring ] || fact package=
for unit in ring-server ring-agent; do
    if [ "$(systemctl is-active $unit 2>/dev/null)" = active ]; then
        pid=$(systemctl show -p MainPID --value $unit)
        fact "pid=$pid"
        "/proc/$pid/exe" __describe 2>/dev/null || true
    elif [ "$(systemctl show -p ExecMainStatus --value $unit 2>/dev/null)" = 6 ]; then
        fact "rejected=$unit"
    fi
done
# Debian and Ubuntu write a file, but not for each kernel. RHEL has a program.
# shellcheck disable=SC2012 # The names of kernels have no white space.
kernel=$(ls /boot/vmlinuz-[1-9]* 2>/dev/null | sort -V | tail -n 1)
if [ -e /run/reboot-required ] || { [ -n "$kernel" ] && [ "${kernel#*-}" != "$(uname -r)" ] && [ -n "$(find "$kernel" -cnewer /proc/1)" ]; } ||
    { has needs-restarting && ! needs-restarting -r >/dev/null 2>&1; }; then
    fact reboot-required=
fi
[ -z "$(find /run/ring-reboot-pending -mmin -1440 2>/dev/null)" ] || fact reboot-pending=
if [ "$(systemctl is-system-running 2>/dev/null)" = stopping ] || [ -n "$(find /run/ring-reboot -mmin -1 2>/dev/null)" ]; then fact stopping=; fi
[ -e /run/ring-reboot ] || [ ! -e /run/ring-reboot-refusal ] || fact "refusal=$(tail -n 1 /run/ring-reboot-refusal)"
