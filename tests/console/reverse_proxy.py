"""A reverse proxy that serves a node below a path prefix, and fails as nginx does."""
import contextlib
import http.client
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Iterator

BAD_GATEWAY = b"<html><head><title>502 Bad Gateway</title></head><body><h1>502 Bad Gateway</h1></body></html>"


class Proxy(ThreadingHTTPServer):
    def __init__(self, prefix: str, upstream_port: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.prefix, self.upstream_port = prefix, upstream_port
        self.url = f"http://127.0.0.1:{self.server_port}{prefix}"
        self.strays: list[str] = []  # paths of requests outside the prefix


class Handler(BaseHTTPRequestHandler):
    server: Proxy

    def forward(self) -> None:
        if not self.path.startswith(self.server.prefix + "/"):
            self.server.strays.append(self.path)
            self.send_error(404)
            return
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        upstream = http.client.HTTPConnection("127.0.0.1", self.server.upstream_port, timeout=60)
        with contextlib.closing(upstream), contextlib.suppress(OSError, http.client.HTTPException):
            try:
                upstream.request(self.command, self.path.removeprefix(self.server.prefix), body or None,
                                 dict(self.headers.items()))
                response = upstream.getresponse()
            except OSError:
                self.send_response(502)
                self.end_headers()
                self.wfile.write(BAD_GATEWAY)
                return
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name.lower() not in ("connection", "transfer-encoding"):
                    self.send_header(name, value)
            self.end_headers()
            while piece := response.read1():
                self.wfile.write(piece)

    do_GET = do_POST = forward

    def log_message(self, format: str, *args: Any) -> None:
        pass


@contextlib.contextmanager
def run_proxy(prefix: str, upstream_port: int) -> Iterator[Proxy]:
    with Proxy(prefix, upstream_port) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
