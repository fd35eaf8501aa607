"""Finds and runs the development node."""

import contextlib
import importlib
import json
import os
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Iterator

START_SECONDS = STOP_SECONDS = 60
NOT_FOUND = "assentd was not found: install the package assent-server, put it on the PATH, or set ASSENTD to its path"


def find_program() -> str:
    if name := os.environ.get("ASSENTD"):
        if (program := shutil.which(name)) is None:
            raise FileNotFoundError(f"ASSENTD names {name}, which is not a program")
        return os.path.abspath(program)
    with contextlib.suppress(ModuleNotFoundError):
        return str(importlib.import_module("assent_server").find_assentd())
    if (program := shutil.which("assentd")) is None:
        raise FileNotFoundError(NOT_FOUND)
    return os.path.abspath(program)


def list_node_variables() -> dict[str, str]:
    """A node also reads its options from variables, which here are meant for clients."""
    return {name: value for name, value in os.environ.items() if not name.startswith("ASSENT_")}


@contextlib.contextmanager
def run_node() -> Iterator[str]:
    """Yield its endpoints.  It ends with its input, so it does not outlive a process that is killed."""
    if endpoints := os.environ.get("ASSENT_TEST_ENDPOINTS"):
        yield endpoints
        return
    command = [find_program(), "dev", "--port", "0", "--json", "--until-stdin-closes"]
    with (
        tempfile.TemporaryFile() as log,
        subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, env=list_node_variables()
        ) as node,
    ):
        assert node.stdin is not None and node.stdout is not None
        try:
            (timer := threading.Timer(START_SECONDS, node.kill)).start()
            try:
                line = node.stdout.readline()
            finally:
                timer.cancel()
            if not line.startswith(b"{"):
                log.seek(0)
                raise RuntimeError(f"assentd dev did not start:\n{log.read()[-2000:].decode(errors='replace')}")
            yield json.loads(line)["endpoints"]
        finally:
            node.terminate()  # a forked child may keep its input open
            try:
                node.wait(STOP_SECONDS)
            finally:
                node.kill()
