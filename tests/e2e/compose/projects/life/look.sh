# Prints lines of the form `WHAT: VALUE`, and leaves a file in each place for the next call.
echo "host name: $(hostname)"
echo "code: $(cat /version)"
echo "user: $(id -u) $(id -G | tr ' ' '\n' | sort | xargs)"
echo "owners and modes of mounts: $(stat -c '%n=%u:%g:%a' /journal /data /conf /conf/app.conf /scratch /fast | xargs)"
program=$(tr '\0' '\n' </proc/1/environ | sort)
echo "environment: $(echo "$program" | grep -vE '^(HOSTNAME|RING_[A-Z_]*)=' | xargs)"
echo "number of variables that begin with RING_: $(echo "$program" | grep -c ^RING_)"
for place in 'outside of volumes=/layer' 'in a named volume=/journal' 'in an anonymous volume=/scratch' 'in a relative folder=/data' \
    'in a tmpfs=/fast'; do
    if [ -e "${place#*=}/mark" ]; then found=kept; else found=gone; fi
    touch "${place#*=}/mark" || exit
    echo "files ${place%=*}: $found"
done
addresses() { nslookup -type=a "$1" 2>/dev/null | awk '/^Name:/ { named = 1 } named && /^Address/ { print $2 }' | sort -u | wc -l; }
echo "addresses of a single service: $(addresses store) $(addresses life-store-1)"
echo "addresses of a service with replicas: $(addresses worker)"
echo "addresses with dnsrr: $(addresses peer)"
echo "addresses of each replica: $(addresses life-worker-1) $(addresses life-worker-2) $(addresses life-worker-3)"
