"""An HTTP proxy on loopback that records what passes, and lets a test take over chosen requests."""
import contextlib
import dataclasses
import http.client
import http.server
import json
import threading
from collections.abc import Callable

from processes import PATIENCE_S, free_ports

# Without the last one, a follower forwards a request instead of naming the leader's own address.
DROPPED_HEADERS = {"connection", "content-length", "transfer-encoding", "keep-alive", "x-assent-forward"}


@dataclasses.dataclass
class Request:
    method: str
    path: str
    headers: dict  # by names in lower case
    body: bytes

    def json(self):
        return json.loads(self.body)

    def with_fields(self, **fields):
        """A copy with other members of its JSON body.  None removes one."""
        body = {name: value for name, value in (self.json() | fields).items() if value is not None}
        return dataclasses.replace(self, body=json.dumps(body).encode())


@dataclasses.dataclass
class Response:
    status: int
    headers: dict = dataclasses.field(default_factory=dict)
    body: bytes = b""

    def json(self):
        return json.loads(self.body)


def copy_headers(headers):
    return {name.lower(): value for name, value in headers if name.lower() not in DROPPED_HEADERS}


def change_headers(message, changes):
    """A copy of a request or response.  None removes a header."""
    return dataclasses.replace(message, headers={name: value for name, value in (message.headers | changes).items()
                                                 if value is not None})


def send(port, request, tls=None):
    """None if there is no response."""
    link = (http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=tls) if tls else
            http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S))
    try:
        link.request(request.method, request.path, request.body or None, request.headers)
        response = link.getresponse()
        return Response(response.status, copy_headers(response.getheaders()), response.read())
    except (OSError, http.client.HTTPException):
        return None
    finally:
        link.close()


@dataclasses.dataclass(eq=False)
class Rule:
    path: str
    handle: Callable
    left: int
    when: Callable | None
    failures: list = dataclasses.field(default_factory=list)

    def matches(self, request):
        return self.left > 0 and self.path in request.path and (self.when is None or self.when(request))


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def read_body(self):
        if self.headers.get("Transfer-Encoding") != "chunked":
            return self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:-2]
        self.rfile.readline()
        return body

    def do_POST(self):
        response = self.server.respond(Request(self.command, self.path, copy_headers(self.headers.items()), self.read_body()))
        if response is None:
            self.close_connection = True
            return
        self.send_response_only(response.status)
        for name, value in {**response.headers, "Content-Length": len(response.body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(response.body)

    do_GET = do_POST

    def log_message(self, *_):
        pass


class Proxy(http.server.ThreadingHTTPServer):
    """`forward` takes a Request, and returns a Response, or None to close the connection."""
    request_queue_size = 128

    def __init__(self, forward, tls=None):
        super().__init__(("127.0.0.1", free_ports(1)[0]), Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        self.forward, self.rules, self.exchanges, self.lock = forward, [], [], threading.Lock()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """A killed service resets its connections."""

    def find_rule(self, request):
        return next((rule for rule in list(self.rules) if rule.matches(request)), None)

    def respond(self, request):
        with self.lock:
            if rule := self.find_rule(request):
                rule.left -= 1
        try:
            response = rule.handle(request) if rule else self.forward(request)
        except Exception as error:
            if rule:
                rule.failures.append(error)
            raise
        self.exchanges.append((request, response))
        return response

    @contextlib.contextmanager
    def intercept(self, path, handle, times=1, when=None, is_required=True):
        """`handle` replaces `forward` for the next requests whose path contains `path`, and for which `when` holds."""
        self.rules.append(rule := Rule(path, handle, times, when))
        try:
            yield
        finally:
            self.rules.remove(rule)
            if rule.failures:
                raise rule.failures[0]
        assert rule.left < times or not is_required, f"no request for {path} has come"

    def lose_response(self, request):
        self.forward(request)

    def send_twice(self, request):
        self.forward(request)
        return self.forward(request)

    def find(self, path):
        return [(request, response) for request, response in self.exchanges if path in request.path]


def split_batch(batch):
    """The requests that its members would be alone."""
    return [change_headers(Request("POST", f"/api/v1{member['path']}", batch.headers, json.dumps(member["body"]).encode()),
                           {"idempotency-key": member.get("idempotencyKey"), "traceparent": member.get("traceparent"),
                            "tracestate": member.get("tracestate")})
            for member in batch.json()["requests"]]


def join_responses(responses):
    """If one is lost, all are."""
    if None in responses:
        return None
    members = [response.json() | {"status": response.status} for response in responses]
    return Response(200, responses[-1].headers, json.dumps({"success": True, "data": {"responses": members}}).encode())


class Uplink(Proxy):
    """A proxy in front of the cluster.  Its rules and its record treat each member of a batch as a request."""

    def respond(self, request):
        respond_alone = super().respond
        if request.path != "/api/v1/batch":
            return respond_alone(request)
        members = split_batch(request)
        if not self.find_rule(request) and any(map(self.find_rule, members)):
            return join_responses([respond_alone(member) for member in members])
        response = respond_alone(request)
        if response and response.status == 200:
            responses = [Response(one["status"], response.headers, json.dumps(one).encode())
                         for one in response.json()["data"]["responses"]]
        else:
            responses = [response] * len(members)
        self.exchanges.extend(zip(members, responses, strict=True))
        return response
