"""HTTP/1.1 to the nodes, on connections that are kept open.

The pools of httpx and httpcore would take more CPU time for each request than everything else that a step does.
"""

import asyncio
import collections
import contextlib
import functools
import select
import socket
import ssl
from collections.abc import Awaitable, Callable
from typing import NamedTuple

import h11

from .._base import clock

CONNECT_SECONDS = 2.0
KEEPALIVE_SECONDS = 5.0
IDLE_MAX = 64  # connections to one node
HEAD_BYTES_MAX = 1 << 16
RECEIVE_BYTES = 1 << 16
UNANSWERED = "the connection was closed before a response"


class Address(NamedTuple):
    host: str
    port: int
    uses_tls: bool


class Request(NamedTuple):
    """Its parts have been checked, and contain no line break."""

    method: str
    target: str
    headers: dict[bytes, bytes]
    body: bytes

    def encode(self) -> bytes:
        lines = b"\r\n".join(map(b": ".join, self.headers.items()))
        return b"%b %b HTTP/1.1\r\n%b\r\n\r\n%b" % (self.method.encode(), self.target.encode(), lines, self.body)


class Response(NamedTuple):
    status_code: int
    headers: dict[str, str]  # by names in title case
    content: bytes


class NotConnected(OSError):
    """Nothing has been sent."""


async def receive_response(method: str, receive: Callable[[], Awaitable[bytes]]) -> tuple[Response, bool]:
    """Also return whether the connection can take another request.  Raises OSError."""
    parser = h11.Connection(h11.CLIENT, HEAD_BYTES_MAX)
    parser.send(describe_request(method))  # only for its state
    return await read_response(parser, receive), parser.their_state is h11.DONE and not any(parser.trailing_data)


@functools.lru_cache(maxsize=16)
def describe_request(method: str) -> h11.Request:
    return h11.Request(method=method, target="/", headers=[("Host", "node")])


async def read_response(parser: h11.Connection, receive: Callable[[], Awaitable[bytes]]) -> Response:
    """`receive` returns no bytes once the peer has closed the connection.  Raises OSError."""
    status, headers, content = 0, {}, bytearray()
    try:
        while not isinstance(event := parser.next_event(), h11.EndOfMessage):
            if event is h11.NEED_DATA:
                if not (data := await receive()) and not status:
                    raise ConnectionError(UNANSWERED)
                parser.receive_data(data)
            elif isinstance(event, h11.Response):
                status = event.status_code
                headers = {name.decode().title(): value.decode("latin-1") for name, value in event.headers}
            elif isinstance(event, h11.Data):
                content += event.data
    except h11.RemoteProtocolError as error:
        raise ConnectionError(str(error)) from error
    return Response(status, headers, bytes(content))


class BlockingLink:
    """A connection whose coroutines never suspend."""

    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected

    @classmethod
    async def open(cls, address: Address, tls: ssl.SSLContext, seconds: float) -> BlockingLink:
        with contextlib.ExitStack() as stack:
            connected = stack.enter_context(socket.create_connection((address.host, address.port), seconds))
            connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            link = cls(tls.wrap_socket(connected, server_hostname=address.host) if address.uses_tls else connected)
            stack.pop_all()
        return link

    def is_silent(self) -> bool:
        """An idle connection becomes readable when the peer closes it."""
        if not hasattr(select, "poll"):
            return not select.select([self._socket], [], [], 0)[0]
        poll = select.poll()
        poll.register(self._socket, select.POLLIN)
        return not poll.poll(0)

    def send(self, data: bytes, seconds: float) -> None:
        if self._socket.gettimeout() != seconds:
            self._socket.settimeout(seconds)
        with contextlib.suppress(ConnectionError, ssl.SSLEOFError):  # a refusal may have preceded the end of the body
            self._socket.sendall(data)

    async def receive(self) -> bytes:
        return self._socket.recv(RECEIVE_BYTES)

    def close(self) -> None:
        self._socket.close()


class AsyncLink(asyncio.Protocol):
    """`BlockingLink` for asyncio."""

    _transport: asyncio.Transport

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._received: collections.deque[bytes] = collections.deque()
        self._is_closed = False
        self._error: Exception | None = None
        self._waiter: asyncio.Future[None] | None = None
        self._seconds = 0.0

    @classmethod
    async def open(cls, address: Address, tls: ssl.SSLContext, seconds: float) -> AsyncLink:
        loop, context = asyncio.get_running_loop(), tls if address.uses_tls else None
        connecting = loop.create_connection(cls, address.host, address.port, ssl=context, happy_eyeballs_delay=0.25)
        transport, link = await asyncio.wait_for(connecting, seconds)
        link._transport = transport
        return link

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def data_received(self, data: bytes) -> None:
        self._received.append(data)
        self._wake()

    def connection_lost(self, error: Exception | None) -> None:
        self._is_closed, self._error = True, error
        self._wake()

    def is_silent(self) -> bool:
        return not self._received and not self._transport.is_closing()

    def send(self, data: bytes, seconds: float) -> None:
        self._seconds = seconds
        self._transport.write(data)

    async def receive(self) -> bytes:
        if not self._received and not self._is_closed:
            self._waiter = self._loop.create_future()
            timer = self._loop.call_later(self._seconds, self._wake)
            try:
                await self._waiter
            finally:
                timer.cancel()
        if self._received:
            return self._received.popleft()
        if self._error is not None or not self._is_closed:
            raise self._error or TimeoutError("timed out")
        return b""

    def close(self) -> None:
        self._transport.abort()


Link = BlockingLink | AsyncLink


class Pool:
    """The idle connections of one process, and of one event loop if it is for asyncio.  Threads may share it."""

    def __init__(self, is_async: bool, tls: ssl.SSLContext) -> None:
        self._kind: type[Link] = AsyncLink if is_async else BlockingLink
        self._tls = tls
        self._idle: dict[Address, collections.deque[tuple[Link, float]]] = {}  # each with the time of its last use

    def _take_idle(self, address: Address) -> Link | None:
        with contextlib.suppress(LookupError):
            while True:
                link, used_at = self._idle[address].pop()
                if clock.monotonic() - used_at < KEEPALIVE_SECONDS and link.is_silent():
                    return link
                link.close()
        return None

    async def exchange(self, address: Address, request: Request, seconds: float) -> Response:
        """`seconds` limits each wait.  Raises OSError."""
        if (link := self._take_idle(address)) is None:
            try:
                link = await self._kind.open(address, self._tls, min(seconds, CONNECT_SECONDS))
            except OSError as error:
                raise NotConnected(str(error) or type(error).__name__) from error
        try:
            link.send(request.encode(), seconds)
            response, is_reusable = await receive_response(request.method, link.receive)
        except BaseException:
            link.close()
            raise
        idle = self._idle.get(address) or self._idle.setdefault(address, collections.deque())
        if is_reusable and len(idle) < IDLE_MAX:
            idle.append((link, clock.monotonic()))
        else:
            link.close()
        return response

    def close(self) -> None:
        for address in list(self._idle):
            while link := self._take_idle(address):
                link.close()
