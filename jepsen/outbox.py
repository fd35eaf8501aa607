#!/usr/bin/env python3
"""Runs the workload `outbox` against a real broker, which is killed every few seconds, as are nodes and databases.

    outbox.py BUILD kafka|rabbitmq [OPTION...]

The options go to assent-jepsen, and the exit status is its verdict.  This program owns the broker, and serves the
workload's requests: /target, /crash and /arrivals."""
import http.server
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parent.parent / "tests/lib"))
from brokers import Kafka, RabbitMq  # noqa: E402
from isolation import isolate_network  # noqa: E402

URLS = {"kafka": "kafka://events/orders", "rabbitmq": "rabbitmq://events/orders/placed"}
UNKNOWN = 2


def run_workload(build: str, kind: str, broker: Any, options: list[str]) -> int:
    crashes = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if self.path == "/target":
                self.respond({"resource": broker.resource, "url": URLS[kind]})
            else:
                self.respond({"xids": [json.loads(message.value) for message in broker.read("orders")]})

        def do_POST(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            broker.kill()
            broker.start()
            crashes.append(self.path)
            self.respond({})

        def respond(self, data: object) -> None:
            body = json.dumps({"success": True, "data": data}).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *arguments: Any) -> None:
            pass

    command = [f"{build}/jepsen/harness/assent-jepsen", "--workload", "outbox", "--loopback", "--faults", "kill",
               "--assentd", f"{build}/node/assentd", *options]
    # A broker dies with the thread that started it, so requests are served by this one.
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.timeout = 0.5
        environment = os.environ | {"ASSENT_JEPSEN_BROKER": f"http://127.0.0.1:{server.server_port}"}
        with subprocess.Popen(command, env=environment) as harness:
            while harness.poll() is None:
                server.handle_request()
    print(f"{kind} was killed {len(crashes)} times")
    return harness.returncode or (0 if crashes else UNKNOWN)


def main(build: str, kind: str, *options: str) -> int:
    broker: Any = Kafka(build) if kind == "kafka" else RabbitMq()
    isolate_network()
    with broker:
        if kind == "kafka":
            broker.create_topic("orders")
        else:
            broker.create_queue("orders", exchange="orders")
        return run_workload(os.path.abspath(build), kind, broker, list(options))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) > 2 and sys.argv[2] in URLS else __doc__)
