"""Requests to a list of nodes: failover, leader redirects and retries under one idempotency key."""

import asyncio
import contextlib
import copy
import functools
import itertools
import math
import os
import random
import re
import secrets
import ssl
import urllib.parse
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, NamedTuple

import httpx

from .._base import clock
from .._base import json as _json
from .._base.blocking import is_blocking, resolve, run_concurrently, sleep
from .._base.harness import NO_NODE, harness
from .._base.tracing import drop_invalid_trace, inject_trace
from .._errors import Error, OutcomeUnknown, log
from .batches import MEMBER_BYTES_MAX, MEMBERS_MAX, Member, Queue, distribute_responses, encode_batch
from .cluster import IDENTITY_HEADER, NO_IDENTITY, UNKNOWN, Binding, Cluster, Membership, find_xid, read_cluster
from .conclusions import PATH as CONCLUSION
from .conclusions import Conclusion, Conclusions
from .failures import NOT_RUN, PROXY_OUTAGES, STORED, UPGRADE, Failure, parse_response
from .http import Address, NotConnected, Pool, Request, Response

Token = str | Callable[[], str | Awaitable[str]]
Trace = Callable[[dict[str, str]], object]

PAUSE_SECONDS_MAX = 1.0
# How long an endpoint that does not respond delays the first request.  Every further round adds as much.
PROBE_SECONDS = 1.0
# An idle client verifies its cluster's identity before it reports it.
FRESH_SECONDS = 1.0
# After a failure, or a redirect to an address that is not listed, followers forward requests for this long.
FORWARD_SECONDS = 30.0
# The limit for an urgent attempt during an outage, and the least time that a caller's deadline leaves to a request.
URGENT_SECONDS = 1.0
REGISTRATION = "transaction/step"
# The moves of its namespace that one request follows.
MOVES_MAX = 8
TARGET_CHARACTERS = "/:@!$&'()*+,;=?%"


def quote(segment: str) -> str:
    """Encode one segment of a path.  HTTP clients would remove the segments `.` and `..`."""
    return urllib.parse.quote(segment, safe="").replace(".", "%2E")


def parse_node(address: str, scheme: str) -> httpx.URL:
    try:
        url = httpx.URL(address if "://" in address else f"{scheme}://{address}")
    except httpx.InvalidURL as error:
        raise ValueError(f"{address!r} is not the address of a node: {error}") from None
    if url.scheme not in ("http", "https") or not url.host or url.raw_path != b"/" or url.userinfo:
        raise ValueError(f"{address!r} is not the address of a node: write HOST:PORT or https://HOST:PORT")
    return url


@functools.lru_cache(maxsize=256)
def find_address(node: httpx.URL) -> tuple[Address, bytes]:
    """Also return the value of the header Host."""
    uses_tls = node.scheme == "https"
    return Address(node.raw_host.decode(), node.port or (443 if uses_tls else 80), uses_tls), node.netloc


@functools.lru_cache(maxsize=256)
def check_token(name: str) -> bytes:
    """Return a method or the name of a header as bytes."""
    if not re.fullmatch(r"[-!#$%&'*+.^_`|~0-9A-Za-z]+", name):
        raise ValueError(f"{name!r} is neither an HTTP method nor the name of a header")
    return name.encode()


def encode_header(name: str, value: str) -> bytes:
    if not value.isprintable() or value != value.strip():
        raise ValueError(f"{name} has a control character, or a space at its start or end")
    return value.encode()


def encode_request(method: str, path: str, fields: Mapping[str, Any]) -> tuple[str, bytes | None, float]:
    """Return the path with its query, the body, and the seconds for which the node may delay its response."""
    path, query, body, wait_ms = urllib.parse.quote(path.lstrip("/"), safe=TARGET_CHARACTERS), dict(fields), None, 0
    check_token(method)
    if method in ("POST", "PUT"):
        if path != "freeze":  # whose waitMs is an ordinary field
            wait_ms = query.pop("waitMs", 0)
        body, query = _json.encode(query).encode(), {"waitMs": wait_ms} if wait_ms else {}
    else:
        wait_ms = int(query.get("waitMs", 0))
    texts = {name: value if isinstance(value, str) else _json.encode(value) for name, value in query.items()}
    if texts:
        path += "?" + urllib.parse.urlencode(texts, quote_via=urllib.parse.quote)
    return f"/api/v1/{path}", body, wait_ms / 1000


def limit_deadline(seconds: float, due: float | None) -> float:
    now = clock.monotonic()
    return min(now + seconds, math.inf if due is None else max(due, now + URGENT_SECONDS))


class Channel(NamedTuple):
    """What belongs to one process and event loop."""

    pool: Pool
    queue: Queue


class Location:
    """Where a client's namespace is.  All copies of a transport share it."""

    def __init__(self, nodes: list[httpx.URL], membership: Membership) -> None:
        self.cluster = nodes, membership
        self.has_moved = False
        self.timestamp = 0  # the largest that the client has returned
        self.token = ""  # the last that the application's function has returned
        self.conclusions: dict[int, Conclusions] = {}  # by process


class Transport:
    """Threads and tasks may share it: a race on `_current` or `_forward_until` costs at most one attempt."""

    def __init__(
        self,
        is_async: bool,
        nodes: Sequence[str],
        *,
        namespace: str,
        token: Token | None,
        tls: ssl.SSLContext | None,
        timeout: float,
        trace: Trace | None,
        cluster_identity: str | None = None,
    ) -> None:
        self._nodes = [parse_node(node.strip(), "https" if tls else "http") for node in nodes if node.strip()]
        if not self._nodes and not harness.is_active:
            raise ValueError("no node is given: pass their addresses, or set ASSENT_ENDPOINTS")
        schemes = {node.scheme for node in self._nodes}
        if (token or tls) and "http" in schemes:
            raise ValueError("with a token or TLS settings, every node needs an https:// address")
        if timeout <= 0:
            raise ValueError("timeout must be positive")
        self.namespace = namespace
        self._token = token
        self._timeout = timeout
        self._trace: Trace | None = trace or inject_trace
        self.resources: dict[str, tuple[float, dict[str, Any]]] = {}  # the cache of `_resource`
        self._membership = Membership([node.netloc.decode() for node in self._nodes], cluster_identity)
        self._location = Location(self._nodes, self._membership)
        self._successor: Transport | None = None
        self._has_credentials = bool(token or tls)
        self._current = 0
        self._forward_until = 0.0
        self._headers = {b"Content-Type": b"application/json", b"User-Agent": b"assent-python"}
        if namespace:
            self._headers[b"X-Assent-Namespace"] = encode_header("the namespace", namespace)
        application = (os.environ.get("ASSENT_APPLICATION") or os.environ.get("OTEL_SERVICE_NAME", "")).strip()
        is_valid = application.isprintable() and len(application.encode()) <= 128  # only a label, so never an error
        self.application = application if is_valid else ""
        if self.application:
            self._headers[b"Assent-Application"] = application.encode()
        if tls is None:  # loading the system's CAs is slow, and plain HTTP needs none
            tls = ssl.create_default_context() if "https" in schemes else ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._tls = tls
        self._twin: Transport | None = None
        self._is_async = is_async
        self._pools: dict[tuple[int, asyncio.AbstractEventLoop | None], Channel] = {}

    def adapt(self) -> Transport:
        """Return a transport for the caller, which may be synchronous although the client is not, or the reverse."""
        if self._is_async != is_blocking.get():
            return self
        if self._twin is None:
            twin = copy.copy(self)
            twin._is_async, twin._pools, twin._twin = not self._is_async, {}, self
            twin._successor = None
            self._twin = twin
        return self._twin

    def detach(self) -> Transport:
        """Return a synchronous transport for a thread of the library, which cannot await the application's token."""
        other, location = copy.copy(self), self._location
        other._successor = other._twin = other._trace = None
        if self._is_async:
            other._is_async, other._pools = False, {}
        if callable(self._token):
            other._token = lambda: location.token
        return other

    def _locate(self) -> Transport:
        """Return the transport to the cluster that has the namespace, as far as the client knows."""
        nodes, membership = self._location.cluster if harness.cluster is None else harness.cluster._location
        if membership is self._membership:
            return self
        successor = self._successor
        if successor is None or successor._membership is not membership:
            successor = self._copy_for(nodes, membership)
            if harness.cluster is not None:  # it has neither TLS nor authentication
                successor._token = None
            self._successor = successor
        return successor

    def get_identity(self) -> str:
        """That of the client's cluster, or nothing while that is not known.  Nothing is sent."""
        binding = self._locate()._membership.binding
        return binding.cluster.identity if binding else ""

    def is_failing(self) -> bool:
        """Whether its last attempt has found no working node."""
        return self._locate()._membership.outage.is_failing()

    async def check_identity(self, theirs: str, xid: str, due: float | None = None) -> None:
        """Fail unless the caller, whose transaction is `xid`, uses the same cluster."""
        if await self.fetch_identity(due) != theirs:
            with contextlib.suppress(Error):  # the namespace may have moved, and any request follows it
                await self.request("GET", f"transaction/status/{quote(xid)}", {}, due=due)
        if (ours := await self.fetch_identity()) != theirs:
            raise Error("FOREIGN", f"the caller uses the cluster {theirs[:64]}, but this service uses {ours}")

    def mark_xid(self, xid: str) -> str:
        """Replace its end by that of the generation, so that a restored cluster sees that the xid is newer."""
        binding = self._locate()._membership.binding
        mark = binding.cluster.generation[-6:] if binding else ""
        return xid[: len(xid) - len(mark)] + mark

    def _copy_for(self, nodes: list[httpx.URL], membership: Membership) -> Transport:
        other = copy.copy(self)
        other._nodes, other._membership, other._current, other._successor = nodes, membership, 0, None
        return other

    def _get_channel(self) -> Channel:
        """Processes that shared a socket would read each other's responses, and a socket belongs to one event loop."""
        key = os.getpid(), asyncio.get_running_loop() if self._is_async else None
        if harness.cluster is not None and self._is_async:
            harness.cluster._note_loop()
        if key not in self._pools:
            for pid, loop in list(self._pools):
                if loop is not None and loop.is_closed():
                    self._pools.pop((pid, loop), None)
            self._pools.setdefault(key, Channel(Pool(self._is_async, self._tls), Queue(self._is_async)))
        return self._pools[key]

    def _get_pool(self) -> Pool:
        return self._get_channel().pool

    def _get_conclusions(self) -> Conclusions | None:
        return self._location.conclusions.get(os.getpid())

    def queue_conclusion(self, xid: str, branch: str) -> None:
        """Report in the background that the caller's row has committed."""
        if (queue := self._get_conclusions()) is None:
            queue = self._location.conclusions.setdefault(os.getpid(), Conclusions(self.detach()))
        queue.add(Conclusion(self._locate()._membership.binding, self._read_trace(), xid, branch))

    async def flush_conclusions(self) -> None:
        if (queue := self._get_conclusions()) is None or queue.is_idle():
            return
        if is_blocking.get():
            queue.flush()
        else:
            await asyncio.to_thread(queue.flush)

    async def close(self) -> None:
        """Close the connections of this process and event loop."""
        await self.flush_conclusions()
        self._get_pool().close()
        if self._is_async and self._twin is not None:
            self._twin._get_pool().close()
        if (queue := self._get_conclusions()) is not None:
            queue.transport._get_pool().close()

    def _read_trace(self) -> dict[str, str]:
        headers: dict[str, str] = {}
        if self._trace is not None:
            self._trace(headers)
            drop_invalid_trace(headers)
        return headers

    async def post(self, path: str, **fields: Any) -> dict[str, Any]:
        return await self.request("POST", path, _json.name_fields(**fields))

    async def request(
        self,
        method: str,
        path: str,
        fields: Mapping[str, Any],
        key: str | None = None,
        timeout: float | None = None,
        due: float | None = None,
    ) -> dict[str, Any]:
        """Return the response's `data`.  Raise Error only if no attempt can have taken effect.

        With `due` the request is urgent, because a step or a commit waits for it.  It then ends at that time, which
        may be infinite, or once the cluster is down.
        """
        headers, xid, given_key = self._read_trace(), find_xid(method, path, fields), key
        if method != "GET":
            key = headers["Idempotency-Key"] = key or secrets.token_hex(16)
        target, body, wait = encode_request(method, path, fields)
        timeout = timeout or self._timeout
        deadline, is_urgent = limit_deadline(timeout + wait, due), due is not None
        is_shared = is_urgent and path == REGISTRATION and len(body or b"") <= MEMBER_BYTES_MAX
        last_tries = 0  # since the cluster is down
        may_refresh, pause = callable(self._token), 0.02
        ran_in: Cluster | None = None  # where an attempt may have taken effect
        here, moves = self._locate(), 0  # a request changes its cluster only if that has refused it
        for rounds in itertools.count(1):
            # A third of the time for each attempt: a node that hangs leaves time for two others.
            limit = max(min(timeout / 3 + wait, deadline - clock.monotonic()), 0.1)
            binding = None
            if is_down := is_urgent and here._membership.outage.is_down():
                limit, last_tries = min(limit, URGENT_SECONDS + wait), last_tries + 1
            try:
                binding, index = await here._select_node(min(limit, timeout / 3, rounds * PROBE_SECONDS))
                if path == CONCLUSION and ran_in is not None and ran_in.identity == binding.cluster.identity:
                    ran_in = binding.cluster
                if ran_in not in (None, NO_IDENTITY, binding.cluster):
                    raise Error("FOREIGN", f"{binding.cluster} has replaced {ran_in}, where the request may have run")
                binding.check_work(path, xid, given_key)
                if is_shared and rounds == 1 and not is_down:
                    data = await here._share_attempt(Member(binding, path, headers, body or b""), index, limit)
                else:
                    data = await here._attempt(binding, index, method, target, headers, body, limit)
            except Failure as failure:
                last = failure
                if binding is not None:
                    here._membership.outage.record_failure(index, failure)
            except Error as error:
                last = Failure(error.code, error.message, retryable=error.retryable)
                break
            except BaseException:  # such as a cancellation
                if binding is not None and method != "GET":
                    binding.record_work(xid, key)
                raise
            else:
                here._membership.outage.record_response()
                if method != "GET":
                    binding.record_work(xid or data.get("xid"), given_key)
                return data
            if binding is not None and last.error.code == "NAMESPACE_MOVED" and moves < MOVES_MAX:
                try:
                    await here._follow_move(binding, min(limit, timeout / 3, rounds * PROBE_SECONDS))
                except (Failure, Error) as obstacle:
                    is_final = isinstance(obstacle, Error)
                    why = obstacle.message if isinstance(obstacle, Error) else obstacle.error.message
                    message = f"{last.error.message}; the client has not followed: {why}"
                    last = Failure("NAMESPACE_MOVED", message, status=last.status if is_final else 0)
                else:
                    if self._locate()._membership is not here._membership:
                        ran_in = ran_in and NO_IDENTITY  # the target has the source's stored responses
                    here, moves = self._locate(), moves + 1
                    continue
            if binding is not None and last.error.code == "TXN_NOT_FOUND":
                binding.check_absence(xid)
            if last.status in STORED:
                raise last.error
            if binding is not None and last.may_have_run and method != "GET":
                binding.record_work(xid, key)
                ran_in = binding.cluster
                if last.error.code == "FOREIGN":  # a repetition would run it in a second cluster
                    break
            if last.status == 401 and may_refresh:
                may_refresh = False
            elif last.status and last.status not in NOT_RUN and not last.may_have_run:
                break
            delay = max(random.uniform(pause / 2, pause), last.pause)
            if is_urgent and here._membership.outage.is_down():
                if binding is None or last_tries >= len(here._nodes):  # without a binding, all have been probed
                    break
                delay = 0
            if clock.monotonic() + delay >= deadline:
                break
            await sleep(delay)
            pause = min(2 * pause, PAUSE_SECONDS_MAX)
        if ran_in is not None:
            raise OutcomeUnknown(str(last.error), fields.get("xid"), key)
        raise last.error

    async def _share_attempt(self, member: Member, index: int, limit: float) -> dict[str, Any]:
        async def send(members: list[Member]) -> None:
            queue = self._get_conclusions()
            conclusions = queue.take(member.binding, MEMBERS_MAX - len(members)) if queue else []
            try:
                await self._attempt_members([*conclusions, *members], index, limit)
            finally:
                if queue and conclusions:
                    queue.settle(conclusions)

        return await self._get_channel().queue.submit(member, send, limit)

    async def send_batch(self, members: Sequence[Member], limit: float) -> None:
        """Make one attempt, unless the client has left their cluster.  Raises Failure or Error if it finds no node."""
        binding, index = await (here := self._locate())._select_node(limit)
        if members and members[0].binding is binding:
            await here._attempt_members(members, index, limit)

    async def _attempt_members(self, members: Sequence[Member], index: int, limit: float) -> None:
        """Give each its outcome."""
        first = members[0]
        assert first.binding is not None
        attempt = functools.partial(self._attempt, first.binding, index, "POST")
        try:
            if len(members) == 1:
                first.outcome = await attempt(f"/api/v1/{first.path}", first.headers, first.body, limit)
            else:
                data = await attempt("/api/v1/batch", {}, encode_batch(members), limit)
                distribute_responses(self._nodes[index], members, data)
        except Failure as failure:
            error, status = failure.error, failure.status if len(members) == 1 else 0  # or each asks for itself
            for member in members:
                member.outcome = Failure(
                    error.code,
                    error.message,
                    status=status,
                    may_have_run=failure.may_have_run,
                    pause=failure.pause,
                    retryable=error.retryable,
                )

    async def _follow_move(self, binding: Binding, limit: float) -> None:
        """Switch the client to the cluster that this one names.  An Error is final, a Failure is not."""
        move = await self._attempt(binding, self._current, "GET", "/api/v1/namespace/move", {}, None, limit)
        if move["status"] not in ("MOVED", "ARRIVING"):  # it has come back
            return
        if not move["follow"]:
            raise Error("NAMESPACE_MOVED", "the move was made without --follow")
        try:
            nodes = [parse_node(node.strip(), "http") for node in move["endpoints"].split(",")]
            membership = Membership([node.netloc.decode() for node in nodes], move["cluster"] or "", binding)
        except ValueError as error:
            raise Error("NAMESPACE_MOVED", str(error)) from None
        self._check_trust(nodes)
        await self._copy_for(nodes, membership)._select_node(limit)
        if self._location.cluster[1] is not self._membership:  # another request was faster
            return
        self._location.has_moved = True
        self._location.cluster = nodes, membership
        self.resources.clear()
        log.warning(
            "the namespace %r has moved to cluster %s at %s: the client follows, but its configuration is outdated",
            self.namespace,
            move["cluster"],
            move["endpoints"],
        )

    def _check_trust(self, nodes: Sequence[httpx.URL]) -> None:
        """A client with credentials has only https:// addresses."""
        uses_tls = any(node.scheme == "https" for node in self._nodes)
        for node in nodes:
            if uses_tls and node.scheme != "https":
                raise Error("NAMESPACE_MOVED", f"{node} does not use TLS")
        if self._has_credentials and self._tls.verify_mode == ssl.CERT_NONE:
            raise Error("NAMESPACE_MOVED", "it has credentials, and does not verify certificates")
        if not uses_tls and any(node.scheme == "https" for node in nodes):
            self._tls.load_default_certs()

    async def fetch_timestamp(self) -> int:
        """After a move, wait until the target's clock has passed the source's."""
        location, deadline = self._location, clock.monotonic() + self._timeout
        floor = location.timestamp
        while (timestamp := int((await self.post("tso"))["timestamp"])) <= floor and location.has_moved:
            if clock.monotonic() >= deadline:
                raise Error("BUSY", "the clock of the namespace's new cluster is behind that of the old one")
            await sleep(0.05)
        if timestamp > location.timestamp:
            location.timestamp = timestamp
        return timestamp

    async def fetch_identity(self, due: float | None = None) -> str:
        """Return the identity of the client's cluster, after learning it if need be.  `due` is as in `request()`."""
        if (here := self._locate()) is not self:
            return await here.fetch_identity(due)
        if self._membership.binding is None:
            await self._learn_cluster(due)
        elif clock.monotonic() - self._membership.verified_at > FRESH_SECONDS:
            self._membership.verified_at = clock.monotonic()
            self._membership.binding.confirmed.discard(self._current)
            with contextlib.suppress(Error, Failure):
                await self._select_node(PROBE_SECONDS)
        assert self._membership.binding is not None
        return self._membership.binding.cluster.identity

    async def find_node(self) -> bool:
        """In a test, return whether a node has responded, now or earlier."""
        with contextlib.suppress(Error):
            return bool(self.get_identity() or await self.fetch_identity())
        return False

    async def _learn_cluster(self, due: float | None) -> None:
        deadline = limit_deadline(self._timeout, due)
        for rounds in itertools.count(1):
            try:
                await self._select_node(min(self._timeout / 3, rounds * PROBE_SECONDS))
                return
            except Failure as failure:
                delay = min(0.02 * rounds, PAUSE_SECONDS_MAX)
                if clock.monotonic() + delay >= deadline or (due is not None and self._membership.outage.is_down()):
                    raise failure.error from None
            await sleep(delay)

    async def _select_node(self, limit: float) -> tuple[Binding, int]:
        """Return an endpoint that is known to belong to the client's cluster.  An Error is final, a Failure is not."""
        binding, index = self._membership.binding, self._current
        if binding is not None and index in binding.confirmed:
            return binding, index
        if not self._nodes:
            raise Error("UNREACHABLE", NO_NODE, retryable=False)
        try:
            if binding is not None and await self._probe(index, limit) == binding.cluster:
                binding.confirmed.add(index)
                return binding, index
            # Its own cluster gets more time to respond before a client leaves it.
            binding, index = await self._survey_nodes(binding, index, limit if binding is None else 2 * limit)
        except Failure as failure:
            if harness.is_active and binding is None and failure.error.code == "UNREACHABLE":
                raise Error("UNREACHABLE", f"{failure.error.message}; {NO_NODE}", retryable=False) from failure
            self._pass_node(index)
            raise
        self._current = index
        return binding, index

    async def _survey_nodes(self, before: Binding | None, start: int, limit: float) -> tuple[Binding, int]:
        found: dict[int, Cluster] = {}
        failures: dict[int, Failure] = {}

        async def probe(index: int) -> None:
            try:
                found[index] = await self._probe(index, limit)
            except Failure as failure:
                failures[index] = failure

        order = [(start + step) % len(self._nodes) for step in range(len(self._nodes))]
        await run_concurrently([probe(index) for index in order])
        self._membership.apply_survey(before, found)
        binding = self._membership.binding
        if binding is not before:
            self.resources.clear()
        for index in order:
            if binding is not None and found.get(index) == binding.cluster:
                return binding, index
        raise Failure("FOREIGN", self._membership.describe_survey(found)) if found else failures[start]

    async def _probe(self, index: int, limit: float) -> Cluster:
        """Ask an endpoint for its cluster."""
        node = self._nodes[index]
        try:
            response = await self._send(node, "GET", "/livez", {}, None, limit)
            if read_cluster(response.headers) == NO_IDENTITY:
                # A proxy may pass only the API, or respond to health checks itself.
                response = await self._send(node, "GET", "/api/v1/whoami", await self._encode({}), None, limit)
            cluster = read_cluster(response.headers)
            if cluster == NO_IDENTITY and response.status_code in PROXY_OUTAGES:
                parse_response(node, response)
        except Failure as failure:
            self._membership.outage.record_failure(index, failure)
            raise Failure(failure.error.code, failure.error.message, retryable=failure.error.retryable) from failure
        if cluster == NO_IDENTITY:
            cause = f"{node} sends no header {IDENTITY_HEADER}"
            raise Failure("UPGRADE_PENDING", f"{cause}: unless a proxy removes it, {UPGRADE}")
        if cluster == UNKNOWN:
            leaderless = Failure("NO_LEADER", f"{node} does not know the identity of its cluster yet")
            self._membership.outage.record_failure(index, leaderless)
            raise leaderless
        self._membership.verified_at = clock.monotonic()
        return cluster

    def _pass_node(self, index: int) -> None:
        self._current = (index + 1) % len(self._nodes)
        self._forward_until = clock.monotonic() + FORWARD_SECONDS

    async def _encode(self, headers: Mapping[str, str]) -> dict[bytes, bytes]:
        encoded = {check_token(name): encode_header(name, value) for name, value in headers.items()}
        try:
            if token := self._token:
                text = self._location.token = token if isinstance(token, str) else await resolve(token())
                encoded[b"Authorization"] = b"Bearer " + encode_header("the token", text.removeprefix("\ufeff").strip())
        except Exception as error:
            raise Failure("UNAUTHENTICATED", f"no token: {type(error).__name__}: {error}", status=401) from error
        return encoded

    async def _attempt(
        self,
        binding: Binding,
        index: int,
        method: str,
        target: str,
        headers: Mapping[str, str],
        body: bytes | None,
        limit: float,
    ) -> dict[str, Any]:
        is_conclusion = target.startswith(f"/api/v1/{CONCLUSION}")  # which a restored cluster must get too
        identity = {IDENTITY_HEADER: binding.cluster.identity} if is_conclusion else binding.headers
        encoded = await self._encode({**headers, **identity})
        try:
            if len(self._nodes) > 1 and clock.monotonic() >= self._forward_until:
                direct = {**encoded, b"X-Assent-Forward": b"never"}
                response = await self._send(self._nodes[index], method, target, direct, body, limit)
                if response.status_code != 307:
                    return self._accept_response(binding, index, response, is_conclusion)
                index = await self._follow_redirect(binding, response.headers.get("Location", ""), index)
            response = await self._send(self._nodes[index], method, target, encoded, body, limit)
            return self._accept_response(binding, index, response, is_conclusion)
        except Failure as failure:
            if failure.status == 0:
                binding.confirmed.discard(index)
            if failure.status == 0 or failure.status >= 500:
                self._pass_node(index)
            raise

    def _accept_response(self, binding: Binding, index: int, response: Response, is_conclusion: bool) -> dict[str, Any]:
        node, status = self._nodes[index], response.status_code
        cluster = read_cluster(response.headers)
        if cluster == binding.cluster:
            self._membership.verified_at = clock.monotonic()
        elif is_conclusion and cluster.identity == binding.cluster.identity:
            binding.confirmed.discard(index)  # the next request finds the new generation
        elif cluster == UNKNOWN:
            pass  # it has refused the request if that named a cluster
        elif cluster == NO_IDENTITY:
            if status < 300 or status in STORED:  # other errors may be those of a proxy
                raise Failure("FOREIGN", f"{node} has responded without the identity of its cluster", may_have_run=True)
        else:
            message = f"{node} belongs to another cluster: {cluster}, not {binding.cluster}"
            raise Failure("FOREIGN", message, may_have_run=status < 300)
        return parse_response(node, response)

    async def _follow_redirect(self, binding: Binding, location: str, index: int) -> int:
        """Only listed nodes get the token, and the leader's own address may be unreachable from here."""
        for listed, node in enumerate(self._nodes):
            if location.startswith(str(node.join("/"))):
                if listed not in binding.confirmed:
                    with contextlib.suppress(Failure):
                        if await self._probe(listed, PROBE_SECONDS) == binding.cluster:
                            binding.confirmed.add(listed)
                if listed in binding.confirmed:
                    self._current = listed
                    return listed
        self._forward_until = clock.monotonic() + FORWARD_SECONDS
        return index

    async def _send(
        self, node: httpx.URL, method: str, target: str, headers: dict[bytes, bytes], body: bytes | None, limit: float
    ) -> Response:
        address, host = find_address(node)
        fields = {b"Host": host, **self._headers, **headers}
        if body is not None:
            fields[b"Content-Length"] = b"%d" % len(body)
        try:
            return await self._get_pool().exchange(address, Request(method, target, fields, body or b""), limit)
        except OSError as error:
            message = f"{node}: {str(error) or type(error).__name__}"
            raise Failure("UNREACHABLE", message, may_have_run=not isinstance(error, NotConnected)) from error
