"""Verifies the cluster's calls to the URL of a service, and responds to them, for any web framework."""

import contextlib
import dataclasses
import itertools
import json
import os
import re
import urllib.parse
from typing import NamedTuple

from .._base.call import Call, Expired, Request, parse_call, parse_id, read_headers, verify_signature
from .._base.json import encode_plain
from .._base.keys import derive_key
from .._base.tracing import continue_trace
from .._databases.failures import describe_failure
from .._errors import Error, Refused, log
from .._protocol.requests import post_undecided
from .callbacks import IS_ASYNC, query_caller, run_callback
from .declaration import CALLER, PROBE, PROCESS
from .steps import Steps, all_steps

PATH = re.compile(r"/assent/steps/([^/]*)$")
DONE = b'{"step":"done"}'
ABSENT = b'{"step":"absent"}'
ADVANCE = "process/advance"
BODY_BYTES_MAX = 8 << 20
WORK_HEADER = "Assent-Work"


class Answer(NamedTuple):
    """The response to a callback."""

    status: int
    body: bytes
    work: str = ""  # what a cancel has found

    def list_headers(self) -> dict[str, str]:
        kind = "application/json" if self.status == 200 else "text/plain"
        return {"Content-Type": kind, WORK_HEADER: self.work} if self.work else {"Content-Type": kind}


def count_common_segments(steps: Steps, path: str) -> int:
    """At the ends of `path` and of its URL, since a proxy may change their beginnings."""
    url = urllib.parse.urlsplit(steps._url or os.environ.get("ASSENT_SERVICE_URL", ""))
    pairs = zip(urllib.parse.unquote(url.path).rstrip("/").split("/")[::-1], path.split("/")[::-1], strict=False)
    return len(list(itertools.takewhile(lambda pair: pair[0] == pair[1] != "", pairs)))


def is_for_mounted(steps: Steps, prefix: str, name: str) -> bool:
    """Whether the path of a callback, which begins with `prefix`, fits another application of this process."""
    own = count_common_segments(steps, prefix)
    others = [one for one in list(all_steps) if name in (CALLER, PROBE, PROCESS, *one._declarations)] if prefix else ()
    return any(count_common_segments(one, prefix) > own for one in others)


def is_async_call(steps: Steps, name: str, body: bytes) -> bool:
    with contextlib.suppress(ValueError, LookupError, TypeError, RecursionError):  # it is not verified yet
        if name == CALLER:
            return bool(json.loads(body)[IS_ASYNC])
        if name == PROCESS:
            return steps._processes[json.loads(body)["name"]].declaration.function.is_async
    return name not in steps._declarations or steps._declarations[name].function.is_async


def verify_call(steps: Steps, name: str, request: Request) -> Call:
    url, keys = steps._read_settings()
    # An operator may have corrected the URL to another of the step's names, which keeps the signing key.
    own, branch = steps._declarations.get(name), read_headers(request).get("branch", "")
    if name == PROCESS:
        with contextlib.suppress(Refused):  # the signature then does not match
            branch = parse_id(read_headers(request), "xid")
    names = [name] if own is None else [own.name, *own.options.former_names]
    derived = [derive_key(key, one, branch).encode() for key in keys for one in names]
    prefix = urllib.parse.unquote(urllib.parse.urlsplit(url).path)
    # Whatever a proxy has done to the path, the node has signed the registered one.
    for candidate in request, dataclasses.replace(request, target=f"/assent/steps/{name}", prefix=prefix):
        try:
            verify_signature(candidate, derived)
            break
        except Refused as refusal:
            if isinstance(refusal, Expired):
                raise
    else:
        raise Refused("Assent-Signature is missing, or not that of this step and ASSENT_PROPAGATION_KEY", 401)
    return parse_call(request)


async def serve_process(steps: Steps, call: Call) -> Answer:
    body = json.loads(call.body)
    if (process := steps._processes.get(body["name"])) is None:
        message = f"this service has no process {body['name']}: import its module"
        if call.op != "callback":
            raise Error("NOT_FOUND", message)
        fields = {"xid": call.xid, "incarnation": call.incarnation or None, "position": len(body["journal"])}
        await post_undecided(steps._maintenance._transport.adapt(), ADVANCE, stop={"message": message}, **fields)
    elif call.op == "callback":
        if not await process.run_function(call, body):
            return Answer(429, b"the calls of other processes use all connections of this instance")
    elif call.op == "compensate":
        await process.run_undo(call, body)
        return Answer(200, DONE, "undone")
    else:
        raise Error("INVALID", f"a process has no {call.op}")
    return Answer(200, DONE)


async def respond(steps: Steps, name: str, request: Request) -> Answer:
    """Serve a callback.  Call it without an event loop unless `is_async_call()`."""
    if name == PROBE:
        return Answer(200, json.dumps({"service": steps._name_service()}).encode())
    try:
        call = verify_call(steps, name, request)
    except Refused as refusal:
        return Answer(refusal.status, str(refusal).encode())
    with continue_trace(request.headers):
        return await serve_call(steps, name, call)


async def serve_call(steps: Steps, name: str, call: Call) -> Answer:
    try:
        if name == CALLER and call.op == "query":
            if (found := await query_caller(steps, call, json.loads(call.body))) is None:
                return Answer(409, ABSENT)
            return Answer(200, encode_plain({"step": "done", **found}).encode())
        if name == PROCESS:
            return await serve_process(steps, call)
        if name not in steps._declarations:
            raise Error("NOT_FOUND", f"this service has no step {name}: import its module, or list it in former_names")
        is_undone = await run_callback(steps, steps._declarations[name], call)
    except Exception as error:
        subject = "its function" if name == PROCESS else f"the {call.op} of the step {name}"
        message = f"{subject} has failed with {describe_failure(error)}"
        log.error("%r, for %r", message, call.xid, exc_info=None if isinstance(error, Error) else error)
        return Answer(500, message.encode())
    return Answer(200, DONE, "" if call.op != "cancel" else "undone" if is_undone else "none")
