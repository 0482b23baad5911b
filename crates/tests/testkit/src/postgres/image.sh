# Prints the path of an image archive with the PostgreSQL of this machine. It is cached.
# Arguments: the script `test-image`, the folder with the programs of PostgreSQL, and the name and settings of the image.
base=$("$1" --tarball) bin=$2
version=$(basename "$(dirname "$bin")")
entry='#!/bin/sh
[ "$1" = postgres ] || exec "$@"
as="/usr/bin/setpriv --reuid 999 --regid 999 --clear-groups"
chown 999:999 "$PGDATA" && chmod 700 "$PGDATA" || exit
# The server inherits this lock. Its own lock file does not work between containers, because each has its own process ids.
exec 9<"$PGDATA"
/usr/bin/flock -n 9 || touch "$PGDATA/second-writer"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    $as initdb -U postgres --auth trust --no-locale --no-sync --wal-segsize 1 >/dev/null || exit
    echo "host all all all trust" >>"$PGDATA/pg_hba.conf"
fi
exec $as "$@" -c listen_addresses=0.0.0.0 -c unix_socket_directories=/tmp -c shared_buffers=8MB -c jit=off'
tar=${base%.tar}-postgres-$({ stat -c %Y "$bin/postgres"; echo "$entry"; } | cksum | cut -d ' ' -f 1).tar

if [ ! -s "$tar" ]; then
    root=$(mktemp -d "$(dirname "$base")/root.XXXXXX")
    chmod 755 "$root"
    tar -C "$root" -xf "$base"
    for file in "$bin"/{postgres,initdb,psql,pg_isready} "${bin%/bin}"/lib/{plpgsql,dict_snowball}.so /usr/bin/{setpriv,flock}; do
        cp -L --parents "$file" $(ldd "$file" | grep -oE '/[^ ]+') "$root"
    done
    cp -rL --parents "/usr/share/postgresql/$version" "$root"
    cp -a --parents /usr/share/zoneinfo "$root"
    mkdir -p "$root/var/lib/postgresql/data"
    echo 'postgres:x:999:999::/tmp:/bin/sh' >>"$root/etc/passwd"
    echo 'postgres:x:999:' >>"$root/etc/group"
    echo "$entry" >"$root/bin/entry"
    chmod 755 "$root/bin/entry"
    tar --owner=0 --group=0 --sort=name --mtime=2024-01-01T00:00:00Z -C "$root" -cf "$root.tar" .
    mv "$root.tar" "$tar"
    rm -rf "$root"
fi
"$1" --archive "$3" "$tar" "$4"
