# shellcheck shell=sh
# shellcheck disable=SC2154 # The client sets both variables.
# Holds the lock of this host while lines arrive, and until a started installation has ended. Variables: owner, staged.
# The kernel releases the lock with this process, so none can remain.
if [ ! -d /run/systemd/system ] || ! command -v flock >/dev/null; then
    echo "it needs Linux with systemd and flock; docs/reference/install.md describes other hosts" >&2
    exit 1
fi
file=/run/ring-host.lock
installing() { [ "$(systemctl is-active ring-install 2>/dev/null)" = activating ]; }
trap '' HUP PIPE
exec 9>>$file
# An empty file means that the client of the other run has ended, and only its installation remains.
until flock -w 2 9; do
    if [ -s $file ]; then echo "busy $(cat $file)"; exit; fi
done
echo "$owner" >$file
while installing; do sleep 0.2; done
echo locked
while [ -n "$(timeout 60 head -n 1)" ]; do :; done
: >$file
while installing; do sleep 0.2; done
rm -rf "$staged" /run/ring-install
rmdir "${staged%/*}" 2>/dev/null || true
