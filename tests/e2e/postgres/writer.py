"""Inserts rows on each way to the primary, and records each acknowledged one in /srv/acknowledged.

A line has the way, the id of the row, the timeline of the server, and the times of the request and the answer.
"""

import contextlib
import multiprocessing
import os
import subprocess
import threading
import time
import uuid

import psycopg2

# The example of Patroni has these times.
HAPROXY = """
resolvers cluster
    parse-resolv-conf
    hold valid 1s
defaults
    mode tcp
    retries 2
    timeout connect 4s
    timeout check 5s
    timeout client 30m
    timeout server 30m
listen primary
    bind 127.0.0.1:5000
    option httpchk
    http-check expect status 200
    default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions check port 8008 resolvers cluster init-addr none
    server slot0 0.db:5432
    server slot1 1.db:5432
    server slot2 2.db:5432
"""
INSERT = "insert into acknowledged values (%s) returning left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)"


def cancel(connection):
    with contextlib.suppress(psycopg2.Error):
        connection.cancel()


def write(way, address, pause, query_timeout=3600):
    while True:
        with contextlib.suppress(psycopg2.Error), contextlib.closing(psycopg2.connect(f"{address} connect_timeout=2")) as connection:
            connection.autocommit = True
            cursor = connection.cursor()
            while True:
                row, begun = uuid.uuid4().hex, time.time()
                timer = threading.Timer(query_timeout, cancel, [connection])
                timer.start()
                try:
                    cursor.execute(INSERT, [row])
                finally:
                    timer.cancel()
                os.write(RECORD, f"{way} {row} {cursor.fetchone()[0]} {begun} {time.time()}\n".encode())
                time.sleep(pause)
        time.sleep(pause)


RECORD = os.open("/srv/acknowledged", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
with open("/tmp/haproxy.cfg", "w") as settings:
    settings.write(HAPROXY)
# These would reach a second primary, and cancel each slow commit. They are processes, because a cancel can block all threads.
for slot in range(3):
    address = f"host={slot}.db tcp_user_timeout=3000 keepalives_idle=2 keepalives_interval=1"
    multiprocessing.get_context("fork").Process(target=write, args=(f"slot{slot}", address, 0.5, 0.5), daemon=True).start()
# Nothing but ring or HAProxy ends the connections of these two.
threading.Thread(target=write, args=("name", "host=db", 0.1), daemon=True).start()
threading.Thread(target=write, args=("haproxy", "host=127.0.0.1 port=5000", 0.1), daemon=True).start()
subprocess.run(["haproxy", "-f", "/tmp/haproxy.cfg"], check=True)
