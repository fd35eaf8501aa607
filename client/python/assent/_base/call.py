"""A call to a participant: its signature, headers and scope (spec/branch-identity.md)."""

import dataclasses
import functools
import hashlib
import hmac
import re
import time
import urllib.parse
from collections.abc import Mapping, Sequence
from typing import Any

from .._errors import Refused
from . import json as _json
from .harness import harness
from .keys import derive_sender_key
from .response import FinalResponse

SIGNED = ("xid", "namespace", "encoding", "branch", "op", "token", "incarnation")
SIGNATURE_AGE_MS_MAX = 300_000
ID_BYTES_MAX = 128
KEY_XID_BYTES_MAX = 110
PATH_CHARACTERS = "/:@!$&'()*+,;="  # besides the unreserved ones, a path has these without encoding


class Expired(Refused):
    """A signature matches, but its time is too far from this clock."""


@dataclasses.dataclass(frozen=True)
class Request:
    """An HTTP request as it was received.  `target` is the path with its query, still percent-encoded."""

    method: str
    target: str
    headers: Mapping[str, str]
    body: bytes = b""
    prefix: str = dataclasses.field(default="", kw_only=True)
    """The path under which the application is published.  A proxy may have removed it, or the server added it."""
    _response: FinalResponse = dataclasses.field(default_factory=FinalResponse, kw_only=True, repr=False, compare=False)
    _open_blocks: list[object] = dataclasses.field(default_factory=list, kw_only=True, repr=False, compare=False)


@dataclasses.dataclass(frozen=True, kw_only=True)
class Call:
    """A call that the guard has admitted.  Do its work only if `first` is true."""

    xid: str
    branch: str
    op: str
    namespace: str = ""
    incarnation: str = ""
    token: int = 0
    body: bytes = b""
    first: bool = False
    connection: Any = dataclasses.field(default=None, repr=False, compare=False)
    """The connection of the block, which the guard has opened if it was given a function."""
    _only_waited: bool = dataclasses.field(default=False, repr=False)  # it compensates a step without an action
    _is_in_process: bool = dataclasses.field(default=False, repr=False)  # it is a step of a process's call
    _keep_seconds: int = dataclasses.field(default=0, repr=False)  # the token of a consumer's row

    def json(self) -> Any:
        """Parse the body, with fractions as `Decimal`.  None if it is empty."""
        return _json.decode(self.body) if self.body else None


def read_asgi_target(scope: Mapping[str, Any]) -> str:
    path = scope.get("raw_path") or urllib.parse.quote(scope["path"], safe=PATH_CHARACTERS).encode()
    query = scope["query_string"]
    return str((path.partition(b"?")[0] + (b"?" + query if query else b"")).decode("latin-1"))


def read_wsgi_target(environ: Mapping[str, Any], path: str) -> str:
    """WSGI defines only the decoded `path`, but most servers also pass the target as they received it."""
    if target := environ.get("RAW_URI") or environ.get("REQUEST_URI"):
        return str(target)
    query = environ.get("QUERY_STRING")
    return urllib.parse.quote(path, safe=PATH_CHARACTERS) + (f"?{query}" if query else "")


def read_headers(request: Request) -> dict[str, str]:
    """Return the headers `Assent-NAME` by their lowercase NAME."""
    return {name[7:].lower(): value for name, value in request.headers.items() if name.lower().startswith("assent-")}


def list_targets(request: Request) -> set[str]:
    """The targets to which the sender may have addressed the request."""
    prefix = urllib.parse.quote(request.prefix.rstrip("/"), safe=PATH_CHARACTERS)
    targets = {request.target, prefix + request.target}
    if request.target.startswith(prefix + "/"):
        targets.add(request.target.removeprefix(prefix))
    return targets


def verify_signature(
    request: Request, keys: Sequence[bytes], may_be_old: bool = False, name: str = "Signature"
) -> None:
    headers = read_headers(request)
    parts = dict(part.partition("=")[::2] for part in headers.get(name.lower(), "").split(","))
    signed_ms, given = parts.get("t", ""), parts.get("v3", "")
    if not re.fullmatch(r"[0-9]{1,19}", signed_ms) or not re.fullmatch(r"[0-9a-f]{64}", given):
        remedy = "set branch-secret on the nodes" if name == "Signature" else "give its sender ASSENT_PROPAGATION_KEY"
        if headers.get("op") == "try" and "attempt" not in headers:
            remedy = "an application's own try is unsigned, so authenticate it yourself and guard it with key=None"
        raise Refused(f"the call has no Assent-{name} with v3: {remedy}", 401)
    signed = [headers.get(name, "") for name in SIGNED]
    heads = ("\n".join([signed_ms, request.method, target, *signed, ""]) for target in list_targets(request))
    texts = (head.encode(errors="backslashreplace") + request.body for head in heads)
    digests = (hmac.new(key, text, hashlib.sha256).hexdigest() for text in texts for key in keys)
    if not any(hmac.compare_digest(digest, given) for digest in digests):
        raise Refused(f"Assent-{name} does not match: check the key, and that no proxy rewrites the path", 401)
    may_be_old |= harness.cluster is not None  # whose test may have moved the clock
    if not may_be_old and abs(age_ms := time.time() * 1000 - int(signed_ms)) >= SIGNATURE_AGE_MS_MAX:
        raise Expired(
            f"Assent-{name} is {age_ms / 1000:.0f} s old, and five minutes are allowed: check the clocks", 401
        )


def verify_sender(request: Request, keys: Sequence[bytes]) -> None:
    """`keys` are the propagation keys."""
    try:
        xid = parse_id(read_headers(request), "xid")
    except Refused as refusal:
        raise Refused(f"the request is not a signed call: {refusal}", 401) from None
    verify_signature(request, [derive_sender_key(key, xid).encode() for key in keys], name="Sender-Signature")


def parse_id(headers: Mapping[str, str], name: str) -> str:
    text = headers.get(name, "")
    try:
        if "encoding" in headers:
            text = urllib.parse.unquote_plus(text, errors="strict")
        size = len(text.encode())
    except UnicodeError:
        raise Refused(f"Assent-{name.title()} is not UTF-8", 400) from None
    if size > ID_BYTES_MAX or re.search(r"[\x00-\x1f\x7f]", text):
        raise Refused(f"Assent-{name.title()} has a control character or more than {ID_BYTES_MAX} bytes", 400)
    if not text and name != "namespace":
        raise Refused(f"Assent-{name.title()} is missing", 400)
    return text


def parse_call(request: Request) -> Call:
    headers = read_headers(request)
    token, incarnation = headers.get("token", "0"), headers.get("incarnation", "")
    if headers.get("encoding", "percent") != "percent":
        raise Refused("Assent-Encoding is not 'percent'", 400)
    if not re.fullmatch(r"[0-9]{1,19}", token) or int(token) >= 1 << 63:
        raise Refused("Assent-Token is not a number below 2^63", 400)
    if incarnation and not (re.fullmatch(r"[0-9a-v]{16}", incarnation) and parse_begin_token(incarnation)):
        raise Refused("Assent-Incarnation is not an incarnation", 400)
    xid, branch, op, namespace = (parse_id(headers, name) for name in ("xid", "branch", "op", "namespace"))
    return Call(
        xid=xid,
        branch=branch,
        op=op,
        namespace=namespace,
        incarnation=incarnation,
        token=int(token),
        body=request.body,
        _only_waited=op == "compensate" and headers.get("acknowledged") == "true",
    )


def format_headers(call: Call) -> dict[str, str]:
    """The headers of an application's own call, which has no token."""
    ids = {"Assent-Xid": call.xid, "Assent-Branch": call.branch, "Assent-Namespace": call.namespace}
    if not all(text.isascii() and text == text.strip() for text in ids.values()):
        ids = {name: urllib.parse.quote(text, safe="") for name, text in ids.items()} | {"Assent-Encoding": "percent"}
    headers = ids | {"Assent-Op": call.op, "Assent-Incarnation": call.incarnation}
    return {name: value for name, value in headers.items() if value}


def parse_begin_token(incarnation: str) -> int:
    return int(incarnation[5:], 32) if incarnation else 0


@functools.lru_cache(maxsize=256)
def hash_xid(namespace: str, xid: str) -> int:
    digest = 0xCBF29CE484222325  # FNV-1a
    for byte in f"{namespace}\x1f{xid}".encode():
        digest = (digest ^ byte) * 0x100000001B3 % (1 << 64)
    return digest


def make_scoped_key(call: Call) -> str:
    """The column `xid` of the call's scoped row."""
    scope = call.incarnation or f"@{hash_xid(call.namespace, call.xid):016x}"
    return call.xid.encode()[:KEY_XID_BYTES_MAX].decode(errors="ignore") + "\x1f" + scope
