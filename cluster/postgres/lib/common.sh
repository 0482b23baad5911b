# shellcheck shell=bash
# What the scripts of this recipe share.
set -euo pipefail
export PGUSER=$POSTGRES_USER PGPASSWORD=$POSTGRES_PASSWORD PGCONNECT_TIMEOUT=5
export UNARCHIVED=/data/unarchived-$PG_MAJOR
# This file in the data names the database. Standbys copy it, and a restored or adopted database gets a new one.
export ID_FILE=ring-database-id
# With this file, the member has the only or the newest data of its version.
export MAY_START_FIRST=/data/start-first-$PG_MAJOR

say() { printf 'postgres: %s\n' "$*" >&2; }
fail() { say "error: $*"; exit 1; }

# ask HOST SQL: prints the values of the result.
ask() { psql --no-psqlrc --quiet --no-align --tuples-only --host "$1" --dbname postgres --command "$2"; }

# stored_by_patroni VERSION KEY: prints a value from etcd, and waits for it if necessary.
stored_by_patroni() {
    until etcdctl --endpoints 0.db-etcd:2379,1.db-etcd:2379,2.db-etcd:2379 get --print-value-only "/service/pg$1/$2" 2>/dev/null; do
        say "waiting for db-etcd"
        sleep 1
    done
}

give_new_id() { cat /proc/sys/kernel/random/uuid >"$1/$ID_FILE" && sync "$1/$ID_FILE"; }

programs_for() { echo "/usr/lib/postgresql/$(<"$1/PG_VERSION")/bin"; }

# start_private_server FOLDER: starts a server that only this script reaches, and gives the user its password.
start_private_server() {
    local setting options=''
    echo 'local all all trust' >/run/private.conf
    for setting in listen_addresses= unix_socket_directories=/run/postgresql hba_file=/run/private.conf archive_mode=off \
        hot_standby=off synchronous_standby_names= local_preload_libraries=; do options+=" -c $setting"; done
    rm -f "$1/postmaster.pid"
    "$(programs_for "$1")/pg_ctl" start --wait --timeout 86400 --pgdata "$1" --options "$options"
    # pg_ctl does not wait for the end of a restore.
    until pg_isready --quiet --dbname postgres; do
        [ -e "$1/postmaster.pid" ] || fail "the server has ended; the lines above have the cause"
        sleep 1
    done
    psql --no-psqlrc --quiet --set ON_ERROR_STOP=1 --dbname postgres <<'END'
-- The settings of the data can log statements, and the next one has the password.
set log_statement = none;
set log_min_duration_statement = -1;
set log_min_duration_sample = -1;
set log_transaction_sample_rate = 0;
set log_min_error_statement = panic;
set pg_stat_statements.track_utility = off;
set pgaudit.log = none;
\getenv password POSTGRES_PASSWORD
alter role current_user password :'password';
END
}

stop_private_server() { "$(programs_for "$1")/pg_ctl" stop --wait --timeout 86400 --pgdata "$1"; }

# backups [OPTION...]: prints the backups in the archive as a JSON list, the oldest first. `info` reports an unreadable bucket only in its output.
# shellcheck disable=SC2120 # Only `found` has options.
backups() {
    pgbackrest info --output json "$@" |
        jq -c '.[0] | if .status.code == 99 then error(.repo[0].status.message) else .backup // [] end'
}

# Waits until the archive has all that the primary has committed so far. The new transaction gives a restore a time to stop at.
flush_archive() {
    local segment
    ask db 'select pg_current_xact_id()' >/dev/null || return
    segment=$(ask db 'select pg_walfile_name(pg_switch_wal() - 1)') || return
    for _ in $(seq 30); do
        if [ "$(ask db "select last_archived_wal >= '$segment' from pg_stat_archiver")" = t ]; then return; fi
        sleep 1
    done
    return 1
}

# missing_segments HOST: counts the segments that the server calls archived, and that a restore from the last backup would miss.
# The bucket decides, because a changed archive_command can drop segments and report a success.
missing_segments() {
    local last first in_log found
    last=$(ask "$1" "select last_archived_wal from pg_stat_archiver where last_archived_wal ~ '^[0-9A-F]{24}$'") || return
    first=$(backups | jq -r 'last.archive.stop // ""') || return
    if [[ -z $last || $first > $last ]]; then echo 0; return; fi
    # The backup after a failover is still to come.
    [ "${first:0:8}" = "${last:0:8}" ] || first=$last
    in_log=$(ask "$1" "select (1::int8 << 32) / setting::int8 from pg_settings where name = 'wal_segment_size'") || return
    found=$(pgbackrest repo-ls --recurse --output json "archive/$PGBACKREST_STANZA" | jq --arg first "$first" --arg last "$last" '
        [keys[] | capture("/(?<name>[0-9A-F]{24})-").name | select(. >= $first and . <= $last)] | unique | length') || return
    # A name has eight digits each for the timeline, the log file and the segment in it.
    echo $(((16#${last:8:8} - 16#${first:8:8}) * in_log + 16#${last:16} - 16#${first:16} + 1 - found))
}
