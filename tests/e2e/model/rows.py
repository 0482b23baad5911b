"""A database of numbered rows for the model test. It writes each row to a named volume and to an anonymous one."""

import json
import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

FILES = {"named": Path("/data/rows"), "anonymous": Path("/var/state/rows")}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        action, _, row = self.path.strip("/").partition("/")
        for file in FILES.values():
            file.parent.mkdir(parents=True, exist_ok=True)
            with file.open("a") as output:
                if action == "add":
                    print(row, file=output, flush=True)
                    os.fsync(output.fileno())
        if action == "damage":
            FILES["named"].write_text("")
        rows = {name: file.read_text().split() for name, file in FILES.items()}
        body = json.dumps({**rows, "login": os.environ["LOGIN"], "zone": os.environ["TZ"]}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


HTTPServer(("0.0.0.0", 8080), Handler).serve_forever()
