"""Concurrent requests to nodes, and what a service manager and an operator do when a node exits."""
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/lib"))
import nodes as launcher  # noqa: E402
from processes import PATIENCE_S  # noqa: E402

CONNECTIONS = 16
EXITS_MAX = 5
OPTIONS = ["--election-ms", "300", "--min-free-mb", "16", "--snapshot-trailing", "10", "--hold-ms", "500", "--drain-ms", "500"]
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("ASSENT_")}
ERROR_LINE = re.compile(r'^(assentd: .*|.*"level":"error".*)$', re.MULTILINE)
SANITIZER_LINE = re.compile(r"^.*(ERROR: \w+Sanitizer|runtime error:).*$", re.MULTILINE)

interrupted = threading.Event()


class Unavailable(Exception):
    """A node refuses to start, and the others are no majority with data."""


class Stuck(Exception):
    """The nodes run, but do not serve."""


class Request(NamedTuple):
    path: str
    body: dict[str, Any] | None = None
    key: str = ""  # the Idempotency-Key

    def encode(self) -> bytes:
        body = b"" if self.body is None else json.dumps(self.body).encode()
        path = self.path if self.path.startswith("/") else f"/api/v1/{self.path}"
        key = f"Idempotency-Key: {self.key}\r\n" if self.key else ""
        return (f"{'GET' if self.body is None else 'POST'} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{key}"
                f"Content-Length: {len(body)}\r\n\r\n").encode() + body


class Response(NamedTuple):
    status: int
    data: dict[str, Any]  # the data, or the error


def reserve_port(stack: ExitStack, port: int = 0) -> int:
    """A bound socket keeps the port from other programs. It does not listen, so a node still can."""
    holder = stack.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", port))
    return int(holder.getsockname()[1])


def read_response(connection: socket.socket) -> Response:
    received = bytearray()
    start = end = 0
    while not end or len(received) < end:
        piece = connection.recv(1 << 18)
        if not piece:
            raise ConnectionError("the node closed the connection")
        received += piece
        if not end and (start := received.find(b"\r\n\r\n") + 4) >= 4:
            length = re.search(rb"(?i)content-length: *(\d+)", received[:start])
            end = start + (int(length[1]) if length else 0)
    document = json.loads(received[start:].decode(errors="replace")) if received.startswith(b"{", start) else {}
    return Response(int(received[9:12]), document.get("data") or document.get("error") or {})


class Node(launcher.Node):
    process: subprocess.Popen[bytes] | None

    def __init__(self, settings: launcher.Cluster, number: int, ports: list[int]) -> None:
        super().__init__(settings, number, ports)
        self.connections: list[socket.socket] = []
        self.log_start = 0  # of the current process
        self.exits = 0
        self.refusals = 0  # since it was last ready
        self.recovering = False

    def disconnect(self) -> None:
        while self.connections:
            self.connections.pop().close()

    def send(self, requests: Sequence[Request]) -> list[Response]:
        """Send each request on a connection of its own. The status 0 stands for a lost response."""
        responses: list[Response] = []
        try:
            while len(self.connections) < len(requests):
                self.connections.append(socket.create_connection(("127.0.0.1", self.ports["http"]), PATIENCE_S))
            for connection, request in zip(self.connections, requests):
                connection.sendall(request.encode())
            for connection in self.connections[:len(requests)]:
                responses.append(read_response(connection))
        except OSError:
            self.disconnect()
        return responses + [Response(0, {})] * (len(requests) - len(responses))


class Cluster(ExitStack):
    """`members` are the peer ports that the data was created with. `events` collects (result, line of the log)."""

    def __init__(self, build: Path, directory: Path, members: list[int], events: list[tuple[str, str]]) -> None:
        super().__init__()
        self.build = build
        self.directory = directory
        self.events = events
        self.options: list[str] = []
        self.memory_mb = 1  # gives tables of 128 KiB, and compactions after a few writes
        directory.mkdir(parents=True, exist_ok=True)
        settings = launcher.Cluster(build, 0, OPTIONS, env=ENVIRONMENT, folder=directory, peers=members)
        if len(members) == 1:  # nobody connects to a sole member, so copies of it can run at the same time
            settings.options += ["--raft-listen", f"127.0.0.1:{reserve_port(self)}"]
        # free_ports() never gives a port back, and a run starts thousands of clusters.
        self.nodes = [Node(settings, number, [reserve_port(self) for _ in settings.listeners])
                      for number in range(1, len(members) + 1)]
        self.callback(self.stop, self.nodes, kill=True)

    # ---- the service manager and the operator ----

    def start(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            self.launch(node)
        self.wait_until_ready()

    def launch(self, node: Node) -> None:
        node.disconnect()
        node.log_start = node.log.stat().st_size if node.log.exists() else 0
        node.start("--state-memory-mb", self.memory_mb, *self.options)

    def stop(self, nodes: Sequence[Node], kill: bool) -> None:
        signal = 9 if kill else 15
        running = [(node, node.process) for node in nodes if node.process]
        for node, process in running:
            node.disconnect()
            process.send_signal(signal)
        for node, process in running:
            try:
                status = process.wait(None if kill else PATIENCE_S)
            except subprocess.TimeoutExpired:
                raise Stuck(f"node {node.number} does not stop") from None
            node.process = None
            if status not in (0, -signal):
                self.record_exit(node, status)

    def empty(self, node: Node) -> None:
        self.stop([node], kill=True)
        if node.joins:
            shutil.rmtree(node.data)
        else:
            node.data.rename(f"{node.data}.old")
        node.joins = node.recovering = True
        node.exits = node.refusals = 0
        self.launch(node)

    def record_exit(self, node: Node, status: int) -> None:
        log = node.read_log(node.log_start)
        errors = ERROR_LINE.findall(log)
        report = SANITIZER_LINE.search(log)
        refused = any(line.startswith("assentd: ") for line in errors)
        if status not in (1, 70) or not errors or report:
            cause = f"signal {-status}" if status < 0 else f"status {status}"
            last_line = report[0] if report else log.rstrip().rpartition("\n")[2]
            self.events.append(("crashed", f"node {node.number} ended with {cause} after: {last_line}"))
        else:
            self.events.append(("refused" if refused else "exited", f"node {node.number}: {errors[-1]}"))
        node.exits += 1
        node.refusals += refused

    def supervise(self) -> None:
        """Start each node again that has exited. Empty one that refuses twice or keeps exiting."""
        for node in self.nodes:
            if node.process is None or (status := node.process.poll()) is None:
                continue
            node.process = None
            self.record_exit(node, status)
            if node.refusals < 2 and node.exits < EXITS_MAX:
                self.launch(node)
                continue
            if node.refusals < 2 and "empty this node's directory" not in node.read_log(node.log_start):
                self.events.append(("stuck", f"node {node.number} exits again and again, and names no remedy"))
            if len(self.nodes) == 1 or any(other.recovering for other in self.nodes):
                raise Unavailable
            self.empty(node)

    def wait_until(self, what: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + PATIENCE_S
        pause = 0.01
        while not condition():
            if interrupted.is_set():
                raise InterruptedError
            if time.monotonic() > deadline:
                raise Stuck(f"waited {PATIENCE_S} seconds for {what}")
            time.sleep(pause)
            pause = min(1.2 * pause, 0.5)
            self.supervise()

    def wait_until_ready(self) -> None:
        self.wait_until("all nodes to be ready", lambda: all(self.is_ready(node) for node in self.nodes))

    def is_ready(self, node: Node) -> bool:
        view = node.send([Request("cluster")])[0].data
        if not view.get("ready") or any(member.get("recovery") for member in view["nodes"]):
            return False
        node.recovering = False
        node.refusals = 0
        return True

    # ---- requests ----

    def call_all(self, node: Node, requests: Sequence[Request]) -> list[Response]:
        """Repeat each request until the node gives a definite response."""
        responses: dict[int, Response] = {}

        def send_remaining() -> bool:
            remaining = [index for index in range(len(requests)) if index not in responses]
            for start in range(0, len(remaining), CONNECTIONS):
                batch = remaining[start:start + CONNECTIONS]
                received = dict(zip(batch, node.send([requests[index] for index in batch])))
                responses.update(item for item in received.items() if 200 <= item[1].status < 500 and item[1].status != 429)
                if not all(index in responses for index in batch):
                    return False
            return True

        if requests:
            self.wait_until(f"node {node.number} to respond to {requests[0].path}", send_remaining)
        return [responses[index] for index in range(len(requests))]

    def call(self, node: Node, path: str, body: dict[str, Any] | None = None) -> Response:
        return self.call_all(node, [Request(path, body)])[0]

    def make_leader(self, node: Node) -> None:
        def transfer() -> bool:
            if node.send([Request("cluster")])[0].data.get("leaderId") == node.number:
                return True
            return node.send([Request("cluster/transfer", {"id": node.number})])[0].status == 200

        self.wait_until(f"node {node.number} to lead", transfer)

    # ---- commands ----

    def run(self, *command: str | Path) -> str | None:
        """Return None on success, or else the error."""
        name = Path(command[0]).name
        try:
            done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace",
                                  env=ENVIRONMENT, timeout=PATIENCE_S)
        except subprocess.TimeoutExpired:
            raise Stuck(f"{name} does not end") from None
        if done.returncode < 0 or done.returncode > 0 and (not done.stderr or SANITIZER_LINE.search(done.stderr)):
            self.events.append(("crashed", f"{name} ended with status {done.returncode}: {done.stderr[:300]}"))
        return done.stderr.strip() if done.returncode != 0 else None

    def save_backup(self, node: Node, file: Path) -> str | None:
        return self.run(self.build / "client/ctl/assentctl", "--endpoints", node.address, "--timeout", "1",
                        "snapshot", "save", file)

    def restore(self, file: Path) -> str | None:
        (node,) = self.nodes
        return self.run(node.program, "restore", file, "--isolated", *node.identify())
