# Shows firewalld and ufw at their usual paths in a new mount namespace, and runs a private system bus.
# Arguments: the folder of scripts/lib/install-firewalls, a directory for changed files, and the socket of the bus.
packages=$1 dir=$2
mkdir -p "$dir"
mount -t tmpfs tmpfs "$dir"
for folder in etc usr; do
    mkdir "$dir/$folder" "$dir/$folder.work"
    cp -a "$packages/$folder/." "$dir/$folder"
done
cp -a "$packages/lib/ufw" "$dir/usr/lib"
cp "$packages"/usr/share/ufw/iptables/*.rules "$packages/usr/share/ufw/ufw.conf" "$dir/etc/ufw"
# Kernel modules belong to the whole machine.
sed -i 's/^IPT_MODULES=.*/IPT_MODULES=""/' "$dir/etc/default/ufw"
sed -i 's/^CleanupModulesOnExit=.*/CleanupModulesOnExit=no/' "$dir/etc/firewalld/firewalld.conf"
cat >"$dir/bus.conf" <<END
<busconfig>
  <listen>unix:path=$3</listen>
  <policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy>
</busconfig>
END
for folder in etc usr; do
    mount -t overlay overlay -o "lowerdir=/$folder,upperdir=$dir/$folder,workdir=$dir/$folder.work" "/$folder"
done
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/log
exec dbus-daemon --nofork --nopidfile --print-address --config-file="$dir/bus.conf"
