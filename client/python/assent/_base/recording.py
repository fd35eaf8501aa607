"""Records the messages and processes of a test, which then needs no cluster for them."""

import contextlib
import dataclasses
from collections.abc import Iterator, Mapping
from typing import Any

from . import json as _json
from .harness import harness
lazy from .._outbox.message import Message


@dataclasses.dataclass(frozen=True)
class SentMessage:
    """`payload` is decoded if it is JSON, with fractions as `Decimal`, and `key` is a text."""

    url: str
    payload: Any = None
    key: str | None = None
    headers: Mapping[str, str] = dataclasses.field(default_factory=dict, compare=False)
    xid: str = dataclasses.field(default="", compare=False)


@dataclasses.dataclass(frozen=True)
class ProcessCommand:
    """`verb` is start, signal or cancel.  `arguments` is JSON: the input, `signal` and `value`, or `reason`."""

    verb: str
    process: str
    xid: str
    arguments: Mapping[str, Any]


class Recording:
    """The calls that the code has made, in their order, even if their transactions have then rolled back."""

    def __init__(self, is_trial: bool = False) -> None:
        self.messages: list[SentMessage] = []
        self.processes: list[ProcessCommand] = []
        self._is_trial = is_trial  # of check_steps(), which never uses a cluster

    def _add_message(self, message: Message, xid: str) -> None:
        value, fields = message.complete(xid)
        payload = _json.decode(value) if isinstance(value, str) else value
        self.messages.append(SentMessage(message.url, payload, message.ordering_key, fields.get("headers", {}), xid))

    def _add_command(self, verb: str, process: str, fields: Mapping[str, Any]) -> None:
        if verb == "signal":
            arguments = {"signal": fields["name"], "value": fields.get("value")}
        else:
            arguments = fields["input"] if verb == "start" else {"reason": fields["reason"]}
        self.processes.append(ProcessCommand(verb, process, fields["xid"], arguments))


@contextlib.contextmanager
def enter_recording(recording: Recording) -> Iterator[Recording]:
    """An enclosing one gets what it has at its end."""
    outer, harness.recording = harness.recording, recording
    try:
        yield recording
    finally:
        harness.recording = outer
        if outer is not None:
            outer.messages += recording.messages
            outer.processes += recording.processes
