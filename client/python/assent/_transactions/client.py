"""The application's side: sagas, TCC, messages, transactions and clocks."""

import asyncio
import base64
import contextlib
import dataclasses
import functools
import os
import re
import ssl
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Literal, NamedTuple, Self

from .._base import clock
from .._base.blocking import BlockingContext, make_blocking, make_blocking_context, shield
from .._base.call import Call
from .._base.harness import harness
from .._base.integrations import install_integrations
from .._base.json import Encoded, decode, name_fields
from .._base.keys import Key, derive_sender_key, find_keys
from .._base.scope import Scope, current, enter_scope
from .._base.single_use import SingleUse, make_context
from .._databases.database import GUARD_TABLE, check_table_name
from .._databases.local import is_connector, open_local
from .._errors import Error, OutcomeUnknown, note_interruption
from .._participants.guarded_block import GuardedBlock, enter_alone
from .._protocol.requests import begin_new, check_urls, draw_xid, post_acknowledgement, report
from .._protocol.state import State, await_end, fetch_state, limit_wait_ms, parse_state
from .._protocol.transport import Token, Trace, Transport, quote
from .decided import run_decided, simulation
from .global_block import run_global
from .handles import AsyncTransaction, Transaction
from .offline import AsyncOffline, BlockingOffline
from .parent import count_nested
from .root import PREFIX
from .transaction import BaseTransaction, Mode

SIGNED_URL = re.compile(r"(?:https?|topic)://", re.IGNORECASE)
CONTRADICTED = (
    "the message is {} although its local transaction has {}: repair the data, and let the handler of "
    "`query_url` enter a guard on the same database"
)


class Operation:
    """It copies its fields, so the application may refill a payload for the next one."""

    def __init__(self, **fields: Any) -> None:
        self._fields = {name: Encoded(value) for name, value in name_fields(**fields).items()}

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self._fields})"


def list_fields(operations: Sequence[Operation]) -> list[dict[str, Any]]:
    return [one._fields for one in operations]


def list_urls(steps: Iterable[Mapping[str, Encoded]]) -> Iterator[object]:
    return (decode(step[name].text) for step in steps for name in ("actionUrl", "compensateUrl") if name in step)


class Step(Operation):
    """A step of a saga or message.  Keywords are further fields of a step, such as `branch` and `keep_result`."""

    def __init__(self, action_url: str, compensate_url: str | None = None, payload: object = None, **fields: Any):
        check_urls(fields, action_url=action_url)
        if isinstance(payload, bytes | bytearray | memoryview):
            fields["payload_base64"] = base64.b64encode(payload).decode()
            payload = None
        super().__init__(action_url=action_url, compensate_url=compensate_url, payload=payload, **fields)


class Branch(Operation):
    """A branch of `Client.tcc()`.  Keywords are further fields of a branch."""

    def __init__(self, try_url: str, confirm_url: str, cancel_url: str, payload: object = None, **fields: Any):
        check_urls(fields, try_url=try_url, confirm_url=confirm_url, cancel_url=cancel_url)
        super().__init__(try_url=try_url, confirm_url=confirm_url, cancel_url=cancel_url, payload=payload, **fields)


class VectorStamp(NamedTuple):
    vector: Mapping[str, int]
    epoch: int


class BaseClient:
    def __init__(
        self,
        nodes: str | Sequence[str] | None = None,
        *,
        namespace: str | None = None,
        token: Token | None = None,
        tls: str | os.PathLike[str] | ssl.SSLContext | None = None,
        timeout: float = 30,
        trace: Trace | None = None,
        cluster_identity: str | None = None,
        propagation_key: Key | None = None,
    ) -> None:
        """Nothing is sent before the first request.

        nodes      HTTP addresses, as a list or separated by commas.  If omitted, ASSENT_ENDPOINTS has them, and
                   ASSENT_NAMESPACE, ASSENT_TOKEN and ASSENT_CA_FILE are the defaults of the next three.
        token      an access token, or a function that returns the current one; it is called for each attempt
        tls        a CA file, or a context, for example with a client certificate
        timeout    the seconds for which a request is retried
        trace      a function that adds `traceparent` to a dictionary; by default that of OpenTelemetry, if imported
        cluster_identity
                   the only cluster to use, as `assentctl status` shows it.  The default is ASSENT_CLUSTER_IDENTITY.
                   Without one, the client learns it from the nodes.
        propagation_key
                   the secret that the services share, by which they verify its messages and sagas.  The default is
                   ASSENT_PROPAGATION_KEY, as a setting of Django or in the environment.
        """
        if nodes is None:
            nodes = os.environ.get("ASSENT_ENDPOINTS", "")
            namespace = os.environ.get("ASSENT_NAMESPACE") if namespace is None else namespace
            token = token or os.environ.get("ASSENT_TOKEN")
            tls = tls or os.environ.get("ASSENT_CA_FILE") or None
        if cluster_identity is None:
            cluster_identity = os.environ.get("ASSENT_CLUSTER_IDENTITY") or None
        if tls is not None and not isinstance(tls, ssl.SSLContext):
            if not os.path.isfile(tls):
                raise FileNotFoundError(f"the CA file {os.fspath(tls)!r} does not exist")
            tls = ssl.create_default_context(cafile=tls)
        self._transport = Transport(
            isinstance(self, AsyncClient),
            nodes.split(",") if isinstance(nodes, str) else nodes,
            namespace=namespace or "",
            token=token,
            tls=tls,
            timeout=timeout,
            trace=trace,
            cluster_identity=cluster_identity,
        )
        self._propagation_key = propagation_key
        install_integrations()

    def _find_signer(self, urls: Iterable[object]) -> Callable[[str], str] | None:
        """Return what derives the `signingKey` from the xid, if a message or saga with these URLs gets one."""
        if not any(isinstance(url, str) and SIGNED_URL.match(url) for url in urls):
            return None
        keys = find_keys(self._propagation_key)
        return functools.partial(derive_sender_key, keys[0]) if keys else None

    async def _submit(self, path: str, xid: str | None, wait: float, **fields: Any) -> State:
        deadline = clock.monotonic() + wait
        xid = xid if xid is not None else draw_xid()  # here, so that OutcomeUnknown can name it
        if signer := self._find_signer(list_urls(fields.get("steps", ()))):
            fields.setdefault("signing_key", signer(xid))
        await count_nested(fields.get("parent"))
        try:
            submitted = await self._transport.post(path, xid=xid, wait_ms=limit_wait_ms(wait), **fields)
            return await await_end(self._transport, parse_state(submitted), deadline)
        except BaseException as error:  # a cancellation, or the exception of a signal handler
            if not isinstance(error, Error | OutcomeUnknown | TypeError | ValueError):
                note_interruption(error, f"transaction {xid} may go on")
            raise

    def _open_block[T: BaseTransaction](
        self, kind: type[T], wait: float, guard_table: str, fields: dict[str, Any]
    ) -> SingleUse[T]:
        if "decided_by" in fields:  # None is an error
            return SingleUse(run_decided(self._transport, wait, fields.pop("decided_by"), fields))
        open_global = self._run_recorded if harness.is_offline() else run_global
        return SingleUse(open_global(kind, self._transport, wait, check_table_name(guard_table), fields))

    @staticmethod
    @contextlib.asynccontextmanager
    async def _run_recorded(kind: Any, transport: Transport, *arguments: Any) -> AsyncIterator[Any]:
        """In `check_steps()`, or in `record()`, where the test may have a node of its own."""
        scope, trial = current.get(), simulation.get()
        if trial is not None or not await transport.find_node():
            kind = AsyncOffline if kind is AsyncTransaction else BlockingOffline
        is_in_trial = trial is not None and scope is trial[0]._scope  # which would refuse an inner block
        with enter_scope(Scope(scope) if is_in_trial else scope):
            async with run_global(kind, transport, *arguments) as tx:
                yield tx


class AsyncClient(BaseClient):
    """`Client` for asyncio.  Tasks may share it; each event loop gets its own connections."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def close(self) -> None:
        await self._transport.close()

    async def cluster_identity(self) -> str:
        """Get the identity of the client's cluster."""
        return await self._transport.fetch_identity()

    async def request(
        self,
        method: Literal["GET", "POST", "PUT", "DELETE"],
        path: str,
        fields: Mapping[str, Any] | None = None,
        *,
        key: str | None = None,
    ) -> dict[str, Any]:
        """Call any JSON route below /api/v1/ and return its `data`.  `key` replaces the random idempotency key."""
        return await self._transport.request(method, path, fields or {}, key)

    async def saga(self, /, steps: Sequence[Step], *, xid: str | None = None, wait: float = 0, **fields: Any) -> State:
        """Submit a saga, and wait up to `wait` seconds for its end.  A rollback is a state, not an exception."""
        return await self._submit("transaction/saga", xid, wait, steps=list_fields(steps), **fields)

    async def tcc(
        self, /, branches: Sequence[Branch], *, xid: str | None = None, wait: float = 0, **fields: Any
    ) -> State:
        """Submit a TCC transaction whose tries the coordinator makes; otherwise like `saga()`."""
        named = [{"branch": f"{number:02}"} | branch for number, branch in enumerate(list_fields(branches), 1)]
        return await self._submit("transaction/begin", xid, wait, mode="TCC", execute=True, branches=named, **fields)

    async def message(
        self, /, steps: Sequence[Step], *, xid: str | None = None, wait: float = 0, **fields: Any
    ) -> State:
        """Send a message without a local transaction; otherwise like `saga()`."""
        return await self._submit("transaction/message", xid, wait, steps=list_fields(steps), **fields)

    @make_context
    async def message_on_commit(
        self,
        /,
        connection: object,
        steps: Sequence[Step],
        *,
        query_url: str,
        guard_table: str = GUARD_TABLE,
        **fields: Any,
    ) -> AsyncIterator[str]:
        """Run the block in a local transaction, and send the message if and only if that commits.  Yields the xid.

        The handler of `query_url` must enter a guard on the same database.
        """
        if not query_url:
            raise ValueError("query_url is empty: the message would be sent without a commit")
        if is_connector(connection):
            raise TypeError("message_on_commit() takes a connection, not a function that opens one")
        transport, table, named = self._transport, check_table_name(guard_table), list_fields(steps)
        if signer := self._find_signer(list_urls(named)):
            fields["xid"] = fields.get("xid") or draw_xid()
            fields.setdefault("signing_key", signer(fields["xid"]))
        await count_nested(fields.get("parent"))
        local = await open_local(connection)
        try:
            begun = await begin_new(
                transport, "transaction/message/prepare", steps=named, query_url=query_url, **fields
            )
        except BaseException:
            await local.release()
            raise
        xid, is_committing, is_committed = begun["xid"], False, False
        incarnation = begun.get("incarnation", "")
        call = Call(xid=xid, branch="00", op="action", namespace=transport.namespace, incarnation=incarnation)

        async def submit() -> None:
            nonlocal is_committed
            is_committed = True
            conflict = CONTRADICTED.format("not sent", "committed")
            await report(transport, "transaction/message", 0, conflict, xid=xid)

        block = GuardedBlock(local, table, call)
        block.is_sender = True
        try:
            async with block.run(submit) as verdict:
                if verdict != "RUN":
                    raise Error("TXN_DECIDED", f"the cluster has rolled back {xid} at its timeout")
                yield xid
                is_committing = True
        except (Exception, asyncio.CancelledError) as error:
            if is_committing and not isinstance(error, Exception):
                note_interruption(error, f"the message {xid} and its work may have committed")
            if is_committed:  # a hook has failed
                raise
            # Only the rows can tell: the block may have committed by itself, or a proxy may have lost the response.
            outcome = None
            try:
                with shield():
                    outcome = await enter_alone(connection, table, dataclasses.replace(call, op="query"))
            except Exception as failure:
                if isinstance(failure, Error) and failure.code == "CORRUPT":
                    raise OutcomeUnknown(failure.message, xid) from error
            if outcome == "ABORTED":
                conflict = CONTRADICTED.format("sent", "rolled back")
                await report(transport, "transaction/rollback", 0, conflict, xid=xid, reason=type(error).__name__)
            elif isinstance(error, Exception) and (is_committing or outcome == "COMMITTED"):
                raise OutcomeUnknown(f"{error}; the query to the sender decides", xid) from error
            raise

    def transaction(
        self, mode: Mode = "XA", *, wait: float = 10, guard_table: str = GUARD_TABLE, **fields: Any
    ) -> contextlib.AbstractAsyncContextManager[AsyncTransaction]:
        """See `Client.transaction()`."""
        return self._open_block(AsyncTransaction, wait, guard_table, {"mode": mode, **fields})

    async def state(self, xid: str, *, wait: float = 0) -> State:
        """Get the state of a transaction, after waiting up to `wait` seconds for its end."""
        deadline = clock.monotonic() + wait
        pending = ["PREPARING"] if xid.startswith(PREFIX) else []  # its conclusion may be on its way
        if pending:
            await self._transport.flush_conclusions()
        return await await_end(self._transport, await fetch_state(self._transport, xid), deadline, *pending)

    async def acknowledge(
        self,
        xid: str,
        branch: str,
        *,
        result: object = None,
        error: str | None = None,
        op: str = "action",
        incarnation: str = "",
        token: int = 0,
    ) -> None:
        """Report the end of a step that has `acknowledge_ms`: its failure with `error`, and otherwise its success.

        Pass the call's `token` with a failure, which then cannot count for a later attempt.
        """
        step = Call(xid=xid, branch=branch, op=op, incarnation=incarnation, token=token)
        await post_acknowledgement(self._transport, step, result, error)

    async def cancel_message(self, xid: str, reason: str | None = None) -> None:
        """Cancel a message whose `delay_ms` has not ended.  The error is TXN_DECIDED if its delivery may have begun."""
        await self._transport.post("transaction/message/cancel", xid=xid, reason=reason)

    async def lamport(self, clock: str = "default", *, received: int | None = None) -> int:
        """Advance a Lamport clock, beyond `received` if it is given."""
        path = "lamport/tick" if received is None else "lamport/sync"
        return int((await self._transport.post(path, clock=clock, received=received))["value"])

    async def vector(self, node: str, clock: str = "default", *, received: VectorStamp | None = None) -> VectorStamp:
        """Count an event of `node` in a vector clock, after merging `received` if it is given."""
        if received is None:
            stamp = await self._transport.post("vector-clock/tick", clock=clock, node=node)
        else:
            vector, epoch = received
            stamp = await self._transport.post(
                "vector-clock/sync", clock=clock, node=node, received=vector, epoch=epoch
            )
        return VectorStamp(stamp["vector"], stamp["epoch"])

    async def timestamp(self) -> int:
        """Allocate a timestamp that is larger than all earlier ones."""
        return await self._transport.fetch_timestamp()

    async def sequence(self, name: str, count: int = 1, *, key: str | None = None) -> range:
        """Allocate the next numbers of a sequence.  A repetition with the same `key` gets the same ones.

        No rollback returns them, so your rows have a gap unless you repeat the work with that key.
        """
        numbers = await self._transport.request("POST", f"sequence/{quote(name)}", {"count": count}, key)
        return range(numbers["first"], numbers["last"] + 1)


class Client(BaseClient):
    """A client of one cluster and namespace.  Threads may share it; a forked process gets its own connections.

    Requests follow the leader, and are retried under one idempotency key.  Keywords that a method does not name are
    fields of the HTTP API in snake case, such as `timeout_ms`.  A submitted transaction goes on after a cancellation of
    the call, and does not share the outcome of a local transaction around it.

    JSON integers are exact, and fractions are `Decimal`.  Payloads may contain UUIDs, dates, times, enums, dataclasses
    and pydantic models.  `Step` and `Branch` copy theirs, so you may refill it.  The URL `""` succeeds without a call,
    so `Step("", acknowledge_ms=...)` only waits for its acknowledgement.
    """

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def transaction(
        self, mode: Mode = "XA", *, wait: float = 10, guard_table: str = GUARD_TABLE, **fields: Any
    ) -> contextlib.AbstractContextManager[Transaction, None]:
        """Commit at the end of the block, or roll back if it raises an exception.

        `wait` limits the wait for work that the leader does after the decision.  Keywords are fields of the begin.
        With `decided_by`, a Django alias or a SQLAlchemy session, the block is part of that local transaction, whose
        commit decides.  `steps` then names the `Steps` of a session, unless it has the same engine.

        A savepoint or a session undoes only the work on its own connection.  These programs would commit a part of
        their work, so this block, like that of a guard, rolls back with `Error`:

        - A savepoint rolls back around a step, `tx.register()`, or a joined request that may have written.  Make the
          call afterwards.
        - A savepoint rolls back around a write to another joined database.  Set one in each, or write in `outside()`.
        - A session is closed with uncommitted changes, without an exception.  Call `commit()` or `rollback()`.
        - An unjoined session has unflushed changes at the block's end.  Join it, or begin it in `outside()`.

        The exception of a hook that runs after a commit reaches the application, and the commit stands.  `Error` and
        `Refused` then arrive as the cause of a `RuntimeError`.

        A block with `decided_by` follows these rules:

        - It commits at its end, and refuses `session.commit()`.  Within `atomic()`, `ATOMIC_REQUESTS` or
          `session.begin()` it is a savepoint, and the enclosing commit decides.  It cannot run in a joined request or
          another transaction.
        - Its mode is TCC in the API, and `assentctl txn list` shows STEPS if it has only saga steps.
        - The first step begins the global transaction, in whichever service it runs, and starts `timeout_ms`.  Until
          then the cluster does not know `tx.xid`.  That holds if you pass only the fields `timeout_ms`, `business_key`,
          `business_type` and `owner`.  If you pass any other field, such as `xid`, the block begins the transaction
          before its first step or request.
        - It writes a guard row only if it has steps, here or in other services, and waits for the registration of each.
          It also waits for the cluster once for each request to a listed service that has run no step, unless the
          method is GET, HEAD, OPTIONS or TRACE, or you send the request in `assent.outside()`.
        - A lock, an XA service, a transaction with `parent=tx.xid` and, in Django, two `atomic()` blocks around the
          block each call for one more request before the commit.
        - Its writes to other databases commit as usual, and so do those that a called service makes outside its steps.
          A service with XA databases refuses a write to any other.
        - After a commit without confirms, it returns at once.  The cluster is told within 20 ms, when the process
          exits, or by `close()`.  With confirms the block waits for them, up to `wait` seconds, and `on_commit()` hooks
          and `after_commit` listeners run after that wait.  After a rollback it waits five seconds for the
          compensations.  If some are still outstanding, the block logs that, and adds a note to its exception.
        - Waiting for a callback could block the worker that must serve it.  Under Django with WSGI, and with a
          synchronous client in an event loop, the block therefore runs its own steps' callbacks directly.
        - A task that is cancelled, as by `asyncio.timeout()`, leaves its rollback in the cluster to another task.
        - It raises `OutcomeUnknown` if it loses its connection during the commit and cannot find out the result.  So
          does a block that fails after it has committed in SQL, as DDL does on MariaDB.  It also raises that error if
          it has committed and then finds, while it waits for its confirms, that a restore or an operator has
          intervened.  After an enclosing commit, that finding is logged as an error.
        - A Django `TestCase` never commits, so there the block fails if another service has done work for it.
        """
        return BlockingContext(self._open_block(Transaction, wait, guard_table, {"mode": mode, **fields}))

    close = make_blocking(AsyncClient.close)
    cluster_identity = make_blocking(AsyncClient.cluster_identity)
    request = make_blocking(AsyncClient.request)
    saga = make_blocking(AsyncClient.saga)
    tcc = make_blocking(AsyncClient.tcc)
    message = make_blocking(AsyncClient.message)
    message_on_commit = make_blocking_context(AsyncClient.message_on_commit)
    state = make_blocking(AsyncClient.state)
    acknowledge = make_blocking(AsyncClient.acknowledge)
    cancel_message = make_blocking(AsyncClient.cancel_message)
    lamport = make_blocking(AsyncClient.lamport)
    vector = make_blocking(AsyncClient.vector)
    timestamp = make_blocking(AsyncClient.timestamp)
    sequence = make_blocking(AsyncClient.sequence)
