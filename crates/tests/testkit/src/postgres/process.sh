# Runs PostgreSQL as a process. Argument: the prefix of files that all hosts share.
as="setpriv --reuid nobody --regid nogroup --clear-groups"
chown nobody "$PGDATA" && chmod 700 "$PGDATA" && cd "$PGDATA" || exit
# The lock is outside of the volume, so it also finds a second server on a copy of the data.
exec 9>"$1.lock"
flock -n 9 || touch second-writer
if [ ! -s PG_VERSION ]; then
    $as initdb -U postgres --auth trust --no-locale --no-sync --wal-segsize 1 >/dev/null || exit
    echo "host all all all trust" >>pg_hba.conf
fi
# All hosts of a lab share their process ids, so the file in a backup names a running server.
rm -f postmaster.pid
# The signal for the whole group would bypass the orderly stop, so the server has its own session.
trap 'kill -INT $!; wait $!' TERM
setsid $as postgres -c listen_addresses=0.0.0.0 -c unix_socket_directories= -c shared_buffers=8MB -c jit=off \
    -c min_wal_size=2MB -c max_wal_size=8MB -c dynamic_shared_memory_type=mmap &
wait $!
while [ -e "$1.hold" ]; do sleep 0.1; done
