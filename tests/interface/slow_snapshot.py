#!/usr/bin/env python3
"""`assentctl snapshot take` waits for a snapshot that outlasts its request.  A mock stands in for a large state.

    slow_snapshot.py BUILD"""
import http.server
import json
import subprocess
import sys
import threading

from node import PATIENCE_S

requests = []


class Leader(http.server.BaseHTTPRequestHandler):
    def respond(self, status, body):
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("X-Assent-Index", str(41 + len(requests)))
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def do_GET(self):
        self.respond(200, {"code": 200, "data": {}})

    def do_POST(self):
        requests.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        if len(requests) < 3:
            self.respond(504, {"code": 504, "error": "TIMEOUT", "message": "the request timed out"})
        else:
            self.respond(200, {"code": 200, "data": {"index": 42}})

    def log_message(self, *_):
        pass


def main():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Leader) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        done = subprocess.run([f"{sys.argv[1]}/client/ctl/assentctl", "--endpoints", f"127.0.0.1:{server.server_port}", "--json",
                               "snapshot", "take", "--by", "ann", "--reason", "升级"],
                              capture_output=True, check=False, timeout=PATIENCE_S)
    assert done.returncode == 0 and json.loads(done.stdout) == {"index": 42}, done
    first = {"by": "ann", "reason": "升级"}
    assert requests == [first, {**first, "atLeast": 41}, {**first, "atLeast": 41}], requests


if __name__ == "__main__":
    main()
