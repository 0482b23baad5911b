"""A web server with one path for each way to fail."""

import os
import socket
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

DELAYS = {"/report": 3, "/hang": 30}


class Shop(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        time.sleep(DELAYS.get(self.path, 0))
        status = 500 if self.path == "/broken" else 200
        if self.path == "/orders":
            try:
                socket.create_connection(("db", 8080), timeout=1).close()
            except OSError:
                status = 500
        self.send_response_only(status)
        self.send_header("Content-Length", "0")
        self.end_headers()


ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer((os.environ["RING_INSTANCE_ADDRESS"], 8080), Shop).serve_forever()
