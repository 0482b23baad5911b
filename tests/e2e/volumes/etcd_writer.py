"""Writes keys to the members of etcd in turn, and appends each acknowledged key to the file in the argument."""

import base64
import http.client
import json
import sys
import time

with open(sys.argv[1], "a", buffering=1) as acknowledged:
    for number in range(20000):
        key = f"key-{number}"
        member = http.client.HTTPConnection(f"{number % 3}.etcd", 2379, timeout=2)
        try:
            member.request("POST", "/v3/kv/put", json.dumps({"key": base64.b64encode(key.encode()).decode()}))
            if member.getresponse().status == 200:
                acknowledged.write(key + "\n")
        except (OSError, http.client.HTTPException) as error:
            print(key, error, flush=True)
        member.close()
        time.sleep(0.05)
