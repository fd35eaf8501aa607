"""A development node for the Python tests.

    with DevelopmentNode(f"{build}/node/assentd") as node:
        node.call("POST", "/dev/skip", {"ms": 1000})"""
import contextlib
import http.client
import json
import subprocess
from pathlib import Path
from typing import Any

from processes import PATIENCE_S


class DevelopmentNode(contextlib.AbstractContextManager["DevelopmentNode"]):
    """It is ready once constructed.  `ready` is the line that it has printed."""

    def __init__(self, program: str | Path | list[str | Path], *options: str | Path, env: dict[str, str] | None = None) -> None:
        command = program if isinstance(program, list) else [program]
        self.process = subprocess.Popen([*command, "dev", "--json", "--until-stdin-closes", "--port", "0", *options],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=env)
        assert self.process.stdout
        self.ready = json.loads(self.process.stdout.readline())
        self.address: str = self.ready["endpoints"]

    def __exit__(self, *_: object) -> None:
        self.process.communicate(timeout=PATIENCE_S)
        assert self.process.returncode == 0, self.process.returncode

    def request(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
        """Returns the response's JSON.  `path` is below /api/v1."""
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=PATIENCE_S)) as link:
            link.request(method, f"/api/v1{path}", None if body is None else json.dumps(body),
                         {"Content-Type": "application/json", **(headers or {})})
            return json.load(link.getresponse())

    def call(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> Any:
        response = self.request(method, path, body, headers)
        assert response["success"], response
        return response["data"]

    def refuse(self, method: str, path: str, body: object = None, headers: dict[str, str] | None = None) -> str:
        """Returns the error's code and message."""
        response = self.request(method, path, body, headers)
        assert not response["success"], response
        return "{code}: {message}".format_map(response["error"])
