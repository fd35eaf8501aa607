"""The fixtures for pytest."""

import contextlib
import dataclasses
import secrets
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from .._base import clock
from .._transactions.client import Client
from .cluster import Cluster, Server, enter_cluster, run_server
from .node import find_program, list_node_variables

_START_SECONDS = 60
_STARTS = 3  # another program may take a port before the node binds it


@dataclasses.dataclass(frozen=True)
class Node:
    """`key` signs all of the node's calls to http:// URLs."""

    url: str
    key: str


def _find_addresses(count: int) -> list[str]:
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{listener.getsockname()[1]}" for listener in listeners]


def _await_ready(process: subprocess.Popen[bytes], url: str) -> bool:
    deadline = clock.monotonic() + _START_SECONDS
    with httpx.Client(trust_env=False) as http:
        while process.poll() is None and clock.monotonic() < deadline:
            with contextlib.suppress(httpx.TransportError):
                if http.get(f"{url}/readyz").is_success:
                    return True
            time.sleep(0.05)
    return False


def _start_node(program: str, folder: Path, key: str) -> tuple[subprocess.Popen[bytes], str]:
    peer, http, rpc = _find_addresses(3)
    (folder / "key").touch(0o600)
    (folder / "key").write_text(key)
    command = [program, "--id", "1", "--data", "data", "--cluster", f"1={peer}", "--http", http, "--rpc", rpc]
    command += ["--insecure", "--branch-secret", "http://=key"]
    environment = list_node_variables()
    with open(folder / "log", "wb") as log:
        return subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log), f"http://{http}"


@pytest.fixture(scope="session")
def assent_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """One node on loopback for the whole session, without TLS or authentication."""
    try:
        program = find_program()
    except FileNotFoundError as error:
        pytest.fail(str(error), pytrace=False)
    key = secrets.token_hex(16)
    for _ in range(_STARTS):
        folder = tmp_path_factory.mktemp("assent")
        process, url = _start_node(program, folder, key)
        try:
            if _await_ready(process, url):
                yield Node(url, key)
                return
        finally:
            process.kill()
            process.wait()
            shutil.rmtree(folder / "data", ignore_errors=True)
    pytest.fail(f"assentd did not start:\n{(folder / 'log').read_text(errors='replace')[-2000:]}", pytrace=False)


@pytest.fixture
def assent_client(assent_node: Node) -> Iterator[Client]:
    """A client of that node, in a namespace of its own."""
    with Client(assent_node.url, namespace=f"test-{secrets.token_hex(4)}") as client:
        yield client


@pytest.fixture(scope="session")
def assent_dev_server() -> Iterator[Server]:
    """What the tests with `assent_cluster` share."""
    with run_server() as server:
        yield server


@pytest.fixture
def assent_cluster(assent_dev_server: Server) -> Iterator[Cluster]:
    """A development node without unfinished work, which every client uses, and which calls this process's services."""
    with enter_cluster(assent_dev_server) as cluster:
        yield cluster
