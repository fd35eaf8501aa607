"""An HTTP server for the Python tests, on a free port of loopback.

    with Participant(lambda call: 409 if call.path == "/refuse" else 200) as participant:
        step = {"actionUrl": f"{participant.url}/pay"}

Without a `with` statement, it serves until the program ends."""
import http.client
import http.server
import sys
import threading
from typing import NamedTuple


class Call(NamedTuple):
    method: str
    path: str  # with its query
    headers: http.client.HTTPMessage
    body: bytes


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0))
        response = self.server.respond(Call(self.command, self.path, self.headers, body))
        if response is not None:
            self.write_response(*response if isinstance(response, tuple) else [response])

    do_GET = do_PUT = do_DELETE = do_POST

    def write_response(self, status, body=b"", headers=()):
        self.send_response(status)
        for name, value in {**dict(headers), "Content-Length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Participant(http.server.ThreadingHTTPServer):
    """`respond` takes a Call.  It returns a status; a tuple of status, body and perhaps headers; or None to send no response.

    Each call has a connection and a thread of its own.  `tls` is an SSLContext."""
    request_queue_size = 1024

    def __init__(self, respond=lambda call: 200, host="127.0.0.1", tls=None):
        super().__init__((host, 0), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.respond, self.address = respond, f"{host}:{self.server_port}"
        self.url = f"{'https' if tls else 'http'}://{self.address}"
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def handle_error(self, request, client_address):
        if not isinstance(sys.exception(), ConnectionError):  # tests kill the programs that call it
            super().handle_error(request, client_address)

    def close(self):
        self.shutdown()
        self.server_close()

    def __exit__(self, *_):
        self.close()
