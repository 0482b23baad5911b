# Like the official image, this starts a temporary server without TCP to create the databases.
set -e
as="/usr/bin/setpriv --reuid 999 --regid 999 --clear-groups"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    chown 999:999 "$PGDATA"
    $as initdb -U postgres --auth trust --no-locale --encoding UTF8 --wal-segsize 1 >/dev/null
    echo "host all all all trust" >>"$PGDATA/pg_hba.conf"
    $as postgres -c listen_addresses= -c unix_socket_directories=/tmp &
    until pg_isready -q -h /tmp; do sleep 0.2; done
    psql -h /tmp -U postgres -c 'CREATE DATABASE miniflux' -c 'CREATE DATABASE notes' -c 'SELECT pg_sleep(3)'
    kill -INT $!
    wait $!
fi
exec entry postgres
