"""The library's connections to the nodes."""
import asyncio
import socket
import ssl
import threading

import pytest

from assent._base.blocking import run
from assent._protocol import http

REQUEST = http.Request("GET", "/", {b"Host": b"node"}, b"")
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"
CHUNKED = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n"


def read(data, size=5):
    async def receive():
        return next(parts, b"")

    parts = (data[start:start + size] for start in range(0, len(data), size))
    return run(http.receive_response("GET", receive))


@pytest.mark.parametrize("size", [5, 1000])
def test_a_response_is_read_whole_or_in_pieces(size):
    assert read(OK, size) == ((200, {"Content-Length": "2"}, b"{}"), True)
    assert read(CHUNKED, size) == ((200, {"Transfer-Encoding": "chunked"}, b"{}"), True)
    assert read(b"HTTP/1.1 502 Bad Gateway\r\n\r\nto the end", size) == ((502, {}, b"to the end"), False)
    assert read(OK.replace(b"OK\r\n", b"OK\r\nconnection: close\r\n"), size)[1] is False


def test_a_connection_with_more_than_its_response_is_not_reused():
    assert read(OK + b"more", 1000) == ((200, {"Content-Length": "2"}, b"{}"), False)


def test_an_incomplete_or_malformed_response_is_an_error():
    for data in *(whole[:end] for whole in (OK, CHUNKED) for end in range(len(whole))), b"SSH-2.0\r\n\r\n":
        with pytest.raises(ConnectionError):
            read(data)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_connection_is_reused_until_it_is_closed_or_times_out(is_async):
    def serve():
        for count in 2, 1:
            with listener.accept()[0] as connection:
                for _ in range(count):
                    connection.recv(100)
                    connection.sendall(OK)
                if count == 1:
                    connection.recv(100), connection.recv(100)  # the last request, and the client's close
            closed.release()

    async def exchange():
        pool = http.Pool(is_async, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        for number in range(3):
            if number == 2:
                assert closed.acquire(timeout=90)
                for _ in range(2 * is_async):  # one turn of the loop finds the end of the stream, and reports it after this task
                    await asyncio.sleep(0)
            assert (await pool.exchange(address, REQUEST, 90)).content == b"{}"
        with pytest.raises(TimeoutError):
            await pool.exchange(address, REQUEST, 0.05)
        listener.close()
        with pytest.raises(http.NotConnected):
            await pool.exchange(address, REQUEST, 90)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        address, closed = http.Address(*listener.getsockname(), False), threading.Semaphore(0)
        threading.Thread(target=serve, daemon=True).start()
        (asyncio.run if is_async else run)(exchange())
        assert closed.acquire(timeout=90)
