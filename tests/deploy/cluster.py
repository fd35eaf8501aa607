"""A cluster and its participants on free ports of 127.0.0.1, for the tests of what is deployed around it."""
import json
import os
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from typing import Any, Callable, List

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from processes import free_ports  # noqa: E402

PATIENCE_S = 60
PORTS_APART = 10


def until(what: str, holds: Callable[[], Any], patience_s: int = PATIENCE_S) -> Any:
    """The first true value of `holds`.  While it raises, it does not hold."""
    end = time.monotonic() + patience_s
    why: object = "it did not come true"
    while time.monotonic() < end:
        try:
            found = holds()
            if found:
                return found
        except (OSError, ValueError, LookupError) as error:
            why = error
        time.sleep(0.05)
    raise AssertionError(f"not within {patience_s} s: {what}: {why}")


class Cluster:
    """Nodes that `assentctl local` keeps, ended by close()."""

    def __init__(self, build: str, nodes: int = 3, tls: bool = False) -> None:
        self.build = build
        self.dir = tempfile.mkdtemp(prefix="assent-deploy-")
        self.port = free_ports(3 * PORTS_APART)[0]
        self.nodes = nodes
        self.scheme = "https" if tls else "http"
        self.processes: List["subprocess.Popen[Any]"] = []
        self.local("up", "--nodes", str(nodes), "--port", str(self.port), *(["--tls"] if tls else []))
        self.trust = ssl.create_default_context(cafile=f"{self.dir}/nodes/certs/ca.pem") if tls else None

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.processes:
            if process.poll() is None:
                process.send_signal(signal.SIGTERM)
            process.wait(PATIENCE_S)
        self.local("down")
        shutil.rmtree(self.dir)

    def local(self, *arguments: str) -> None:
        ctl = f"{self.build}/client/ctl/assentctl"
        subprocess.run([ctl, "local", arguments[0], "--dir", f"{self.dir}/nodes", *arguments[1:]], check=True,
                       env={**os.environ, "ASSENTD": f"{self.build}/node/assentd"}, stdout=subprocess.DEVNULL,
                       timeout=2 * PATIENCE_S)

    def start(self, *command: str, **options: Any) -> "subprocess.Popen[Any]":
        self.processes.append(subprocess.Popen(command, **options))
        return self.processes[-1]

    def bank(self, accounts: str, listen: str = "127.0.0.1:0") -> "tuple[subprocess.Popen[Any], str]":
        """A participant, and where it listens.  The same accounts are the same bank, started again."""
        bank = self.start(f"{self.build}/client/demo/assent-demo", "bank", "--listen", listen, "--data",
                          f"{self.dir}/{accounts}", "--accounts", accounts, stdout=subprocess.PIPE, text=True)
        assert bank.stdout is not None
        return bank, bank.stdout.readline().split()[-1]

    def addresses(self) -> List[str]:
        return [f"127.0.0.1:{self.port + i}" for i in range(self.nodes)]

    def get(self, path: str, node: int = 0) -> str:
        with urllib.request.urlopen(f"{self.scheme}://{self.addresses()[node]}{path}", context=self.trust,
                                    timeout=PATIENCE_S) as answer:
            return str(answer.read().decode())

    def post(self, path: str, body: Any) -> Any:
        request = urllib.request.Request(f"{self.scheme}://{self.addresses()[0]}/api/v1{path}",
                                         json.dumps(body).encode(), {"Content-Type": "application/json"})
        with urllib.request.urlopen(request, context=self.trust, timeout=PATIENCE_S) as answer:
            return json.load(answer)["data"]
