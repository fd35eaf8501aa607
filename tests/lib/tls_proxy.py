"""A proxy that ends TLS in front of PostgreSQL, as the poolers of managed services do."""
import contextlib
import select
import socket
import socketserver
import ssl
import threading
from pathlib import Path
from typing import Any

SSL_REQUEST_BYTES = 8
READY_FOR_QUERY = b"Z\0\0\0\5"


class TlsProxy(socketserver.ThreadingTCPServer):
    """Holds each response back until it is complete, so that OpenSSL sends it in records of the largest size, 16 KiB.

    The server must not ask for a password."""
    daemon_threads = True

    def __init__(self, server_port: int, certificate: Path, key: Path) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.server_port, self.address = server_port, f"127.0.0.1:{self.server_address[1]}"
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(certificate, key)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def finish_request(self, request: Any, _address: object) -> None:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server_port)) as server:
            request.recv(SSL_REQUEST_BYTES, socket.MSG_WAITALL)
            request.sendall(b"S")
            with self.context.wrap_socket(request, server_side=True) as client:
                relay_messages(client, server)


def relay_messages(client: ssl.SSLSocket, server: socket.socket) -> None:
    """Returns when either side has closed its connection."""
    response = bytearray()
    while True:
        source = select.select([client, server], [], [])[0][0]
        if not (data := source.recv(1 << 16)):
            return
        if source is client:
            server.sendall(data)
            continue
        response += data
        if response[:-1].endswith(READY_FOR_QUERY):
            client.sendall(response)
            response.clear()
