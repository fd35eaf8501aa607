"""The headers that carry a transaction to another service and its vote back (spec/core-protocol.md)."""

import hashlib
import hmac
import json
import re
from collections.abc import Collection, Container, Iterable, Sequence
from urllib.parse import parse_qsl, quote, unquote, unquote_to_bytes, urlencode, urlsplit

from .._base.call import Request, list_targets
from .._base.json import Encoded
from .._base.keys import derive_key, sign_text
from .._base.scope import warn_once
from .._errors import Refused
from .._steps.declaration import CALLER
from .._transactions.root import LABELS, TIMEOUT_MS_MAX, Invitation, Query

TRANSACTION_HEADER = "Assent-Transaction"
DECIDER_HEADER = "Assent-Decided-By"
LABELS_HEADER = "Assent-Begin"
QUERY_HEADER = "Assent-Query"
CLAIMS_HEADER = "Assent-Claims"
ANNOUNCED_HEADER = "Assent-Announced"
CONFIRMS_HEADER = "Assent-Confirms"
FAILED_HEADER = "Assent-Failed-Step"
BEGUN_HEADER = "Assent-Begun"
VOTE_HEADER = "Assent-Vote"
REFUSAL_HEADER = "Assent-Refusal"
OUTSIDE_HEADER = "Assent-Outside-Write"
OP_HEADER = "Assent-Op"
STEP_HEADER = "Assent-Ran-Step"
SAFE_METHODS = ("GET", "HEAD", "OPTIONS", "TRACE")
KEEPS_METHOD = (307, 308)
SEE_OTHER = (302, 303)  # a handler may respond with these after it has done its work
FORMAT = re.compile(
    r"(xid=(xa-[0-9a-f]{32}),parent=([A-Za-z0-9._~%-]{1,384}),incarnation=([0-9a-v]{16}|),timeoutMs=([1-9][0-9]{0,8}))"
    r",v1=([0-9a-f]{64})"
)
QUERY_FORMAT = re.compile(r"([!-~]{1,4096}),v1=([0-9a-f]{64})")
CLAIM = r"xa-[0-9a-f]{32}\.[0-9a-f]{16}"
CLAIMS_FORMAT = re.compile(rf"{CLAIM}(?:,{CLAIM}){{0,30}}")
EXAMPLE = ["/credit", "/stock/**"]
LISTED_PARTICIPANT = (
    "this path requires a transaction, but a participant's call has none: remove the path from `required` or "
    "ASSENT_REQUIRED"
)
# A query or a regular expression would never match.
REQUIRED = re.compile(r"(?!.*/\.[*+])/[^?\\\[\]^|]*(?<!\$)")
# As in the routes of FastAPI and Django.
PARAMETER = re.compile(r"\{[^/}]*\}|<[^/>]*>")
PATH_PARAMETER = re.compile(r"\{\w+:path\}|<path:\w+>")


class RequiredPaths:
    """The paths that are served only within a transaction.  `*` matches within a segment, `**` any number of them."""

    def __init__(self, patterns: Sequence[str] | None) -> None:
        entries = [] if patterns is None else list(patterns)
        for one in [patterns] if isinstance(patterns, str) else entries:
            if isinstance(patterns, str) or not isinstance(one, str) or not REQUIRED.fullmatch(one):
                raise ValueError(f"the required paths must be a list such as {EXAMPLE}, and cannot be or have {one!r}")
        self._required = self._compile(entries)

    @classmethod
    def _compile(cls, paths: Iterable[str]) -> list[re.Pattern[str]]:
        globs = {PARAMETER.sub("*", PATH_PARAMETER.sub("**", form)) for one in paths for form in (one, unquote(one))}
        return [re.compile("".join(map(cls._translate, cls._split(one)))) for one in globs]

    @staticmethod
    def _split(path: str) -> list[str]:
        return [segment for segment in path.split("/") if segment]

    @staticmethod
    def _translate(segment: str) -> str:
        return "(?:/[^/]+)*" if segment == "**" else "/" + "[^/]*".join(map(re.escape, re.split(r"\*+", segment)))

    def report_refusal(self, headers: Container[str]) -> str:
        """A client that is not intercepted may ignore the response.  Return its text."""
        if OP_HEADER in headers:
            warn_once(LISTED_PARTICIPANT)
            return LISTED_PARTICIPANT
        warn_once(
            "a request without a transaction has been refused with 400, because its path requires one.  If its caller "
            "ignores that, it commits alone: send the request in the block, through an intercepted client"
        )
        return f"this path requires a transaction, but the request has no {TRANSACTION_HEADER} header"

    def match(self, path: str, prefix: str) -> bool:
        """`path` is decoded.  It counts with and without the prefix under which the application is published."""
        forms = {path, path.removeprefix(prefix), prefix + path} if self._required else ()
        texts = ["".join(f"/{segment}" for segment in self._split(form)) for form in forms]
        return any(pattern.fullmatch(text) for pattern in self._required for text in texts)


def sign(key: bytes, fields: str, method: str, target: str) -> str:
    """The target is decoded, because clients, proxies and servers encode it differently."""
    text = f"assent-join\n{fields}\n{method}\n".encode() + unquote_to_bytes(target.removesuffix("?"))
    return hmac.new(key, text, hashlib.sha256).hexdigest()


def format_invitation(invitation: Invitation, key: bytes, method: str, target: str) -> str:
    xid, parent, incarnation, timeout_ms, *_ = invitation
    parent, timeout_ms = quote(parent, safe=""), max(1, min(timeout_ms, TIMEOUT_MS_MAX))
    fields = f"xid={xid},parent={parent},incarnation={incarnation},timeoutMs={timeout_ms}"
    return f"{fields},v1={sign(key, fields, method, target)}"


def verify_invitation(request: Request, keys: Sequence[bytes]) -> Invitation:
    parts = FORMAT.fullmatch(request.headers[TRANSACTION_HEADER])
    if parts is None:
        raise Refused(f"{TRANSACTION_HEADER} is malformed", 400)
    fields, xid, parent, incarnation, timeout_ms, given = parts.groups()
    digests = (sign(key, fields, request.method, target) for target in list_targets(request) for key in keys)
    if not any(hmac.compare_digest(digest, given) for digest in digests):
        raise Refused(
            f"the signature of {TRANSACTION_HEADER} does not match: check the key, and that no proxy rewrites the path",
            403,
        )
    header = request.headers.get(QUERY_HEADER)
    query = None if header is None else verify_query(header, unquote(parent), keys)
    if (claims := request.headers.get(CLAIMS_HEADER)) is not None and not CLAIMS_FORMAT.fullmatch(claims):
        raise Refused(f"{CLAIMS_HEADER} is malformed", 400)
    return Invitation(xid, unquote(parent), incarnation, int(timeout_ms), query, claims or "")


def sign_query(key: bytes, xid: str, fields: str) -> str:
    return sign_text(key, f"assent-query\n{xid}\n{fields}")


def format_query(query: Query, xid: str, key: bytes) -> str:
    if query.header:
        return query.header
    fields = urlencode({"branch": query.branch, "url": query.url, "payload": query.payload.text})
    return f"{fields},v1={sign_query(key, xid, fields)}"


def verify_query(header: str, xid: str, keys: Sequence[bytes]) -> Query:
    malformed = f"{QUERY_HEADER} is malformed"
    if (parts := QUERY_FORMAT.fullmatch(header)) is None:
        raise Refused(malformed, 400)
    key = next((key for key in keys if hmac.compare_digest(sign_query(key, xid, parts[1]), parts[2])), None)
    if key is None:
        raise Refused(f"the signature of {QUERY_HEADER} does not match: check the key", 403)
    try:
        fields = dict(parse_qsl(parts[1], errors="strict"))
        json.loads(fields["payload"])
        payload = Encoded.adopt(fields["payload"])  # another library may depend on its exact numbers
        return Query(fields["branch"], fields["url"], payload, derive_key(key, CALLER, fields["branch"]), header)
    except ValueError, LookupError:
        raise Refused(malformed, 400) from None


def parse_labels(header: str) -> dict[str, str]:
    return {name: value for name, value in parse_qsl(header) if name in LABELS}


def names_path(location: str, paths: Collection[str], query: str = "") -> bool:
    """Whether a redirect adds one of the request's paths to its `query`, as that to a login page does."""
    added = {*parse_qsl(location.partition("?")[2])} - {*parse_qsl(query)}
    named = (unquote(value.partition("?")[0]) for _, value in added)
    return any(one.endswith(tuple(paths)) for one in named)


def keeps_path(location: str, paths: Collection[str]) -> bool:
    """Whether a redirect at most adds or removes a trailing slash."""
    try:
        return unquote(urlsplit(location).path).rstrip("/") in {path.rstrip("/") for path in paths}
    except ValueError:  # it is not a URL
        return False
