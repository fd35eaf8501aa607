"""Serves the callbacks of every `Steps` in this process on loopback, so that a test needs no web server."""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import http.server
import re
import socketserver
import threading
from collections.abc import Coroutine, Iterator
from typing import Any

from .._base.blocking import run
from .._base.call import Request
from .._base.harness import harness
from .._steps.serving import Answer, is_async_call, respond
from .._steps.steps import Steps, all_steps

PATH = re.compile(r"/([0-9a-f]+)/assent/steps/([^/]*)")
POLL_SECONDS = 0.01


def start_thread(name: str, target: Any, *args: object) -> threading.Thread:
    thread = threading.Thread(target=target, args=args, name=name, daemon=True, context=contextvars.Context())
    thread.start()
    return thread


class Handler(http.server.BaseHTTPRequestHandler):
    server: CallbackServer
    timeout = 10  # for a connection without a request

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        answer = self.server.respond(Request("POST", self.path, dict(self.headers), body))
        with contextlib.suppress(ConnectionError):  # the node has been reset
            self.send_response(answer.status)
            for name, value in (answer.list_headers() | {"Content-Length": str(len(answer.body))}).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(answer.body)

    def log_message(self, format: str, *args: Any) -> None:
        """A callback that fails is logged by the library."""


class CallbackServer(socketserver.ThreadingTCPServer):
    request_queue_size = 128

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        """`loop` runs async callbacks if the application has no loop of its own."""
        super().__init__(("127.0.0.1", 0), Handler)
        self._loop, self.is_closing = loop, False

    def locate(self, steps: Steps) -> str:
        """Return its service URL."""
        return f"http://127.0.0.1:{self.server_address[1]}/{id(steps):x}"

    def respond(self, request: Request) -> Answer:
        found = PATH.fullmatch(request.target)
        steps = next((one for one in list(all_steps) if found and f"{id(one):x}" == found[1]), None)
        if found is None or steps is None:
            return Answer(404, b"this process has no such service")
        if is_async_call(steps, found[2], request.body):
            return self._run_in_loop(respond(steps, found[2], request))
        try:
            return run(respond(steps, found[2], request))
        finally:
            steps._get_database().close_connections()

    def _run_in_loop(self, work: Coroutine[Any, Any, Answer]) -> Answer:
        """That of the application, if it runs, because a pool's connections belong to one loop."""
        loop = harness.loop if harness.loop is not None and harness.loop.is_running() else self._loop
        future = asyncio.run_coroutine_threadsafe(work, loop)
        while not future.done() and not loop.is_closed() and not (self.is_closing and loop is not self._loop):
            concurrent.futures.wait([future], POLL_SECONDS)
        if future.done() and not future.cancelled():
            return future.result()
        with contextlib.suppress(RuntimeError):  # the loop is closed
            future.cancel()
        return Answer(500, b"the event loop of the test has ended during the callback")


@contextlib.contextmanager
def run_loop() -> Iterator[asyncio.AbstractEventLoop]:
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        thread = start_thread("assent-test-loop", loop.run_forever)
        try:
            yield loop
        finally:
            loop.call_soon_threadsafe(loop.stop)
            thread.join()


@contextlib.contextmanager
def serve_callbacks(loop: asyncio.AbstractEventLoop) -> Iterator[CallbackServer]:
    """At its end, no callback is running."""
    with CallbackServer(loop) as server:
        start_thread("assent-test-callbacks", server.serve_forever, POLL_SECONDS)
        try:
            yield server
        finally:
            server.is_closing = True
            server.shutdown()
