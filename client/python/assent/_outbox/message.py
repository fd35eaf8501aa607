"""The content of an outbox's message, and the checks that need no cluster."""

import base64
import contextlib
import dataclasses
import hashlib
import re
from collections.abc import Callable, Mapping
from typing import Any

from .._base import json as _json
from .._errors import Error

NAME_BYTES_MAX = 128
KEY_BYTES_MAX = 1024
VALUE_BYTES_MAX = 1 << 20
TEXT_BYTES_MAX = 2048  # of a URL, and of a header's value
HEADERS_MAX = 64
SEALED_MARK = "assent-sealed:1:"
URL = re.compile(r"(?:https?|grpcs?|dns|direct|etcd|discovery|topic|kafka|rabbitmq)://[^\x00-\x20\x7f]+", re.IGNORECASE)
TOPIC_URL = re.compile(r"topic://[^\x00-\x1f\x7f]+", re.IGNORECASE)
HEADER_NAME = re.compile(r"[-!#$%&'*+.^_`|~0-9A-Za-z]{1,128}")
RESERVED_HEADER = re.compile(
    r"host|content-length|transfer-encoding|connection|expect|traceparent|upgrade|te|assent-.*", re.IGNORECASE
)
CONTROL = re.compile(r"[\x00-\x1f\x7f]")
# The further fields of a message, with their types.
FIELDS: dict[str, type] = {
    **dict.fromkeys(("mode", "businessType", "businessKey", "owner", "protocol", "orderingKey"), str),
    **dict.fromkeys(("traceparent", "tracestate"), str),
    **dict.fromkeys(("timeoutMs", "delayMs", "callTimeoutMs"), int),
    **dict.fromkeys(("retryBaseMs", "retryCapMs", "retryFactor", "retryJitter"), int),
    "concurrent": bool,
    "customData": object,
    "headers": Mapping,
}


def check_headers(headers: Mapping[Any, Any]) -> None:
    if len(headers) > HEADERS_MAX:
        raise Error("INVALID", f"headers: at most {HEADERS_MAX}")
    for name, value in headers.items():
        if not isinstance(name, str) or not HEADER_NAME.fullmatch(name) or RESERVED_HEADER.fullmatch(name):
            raise Error("INVALID", f"headers: {name!r} is not a header that a message may set")
        if (
            not isinstance(value, str)
            or len(value.encode()) > TEXT_BYTES_MAX
            or CONTROL.search(value.replace("\t", ""))
        ):
            raise Error("INVALID", f"headers: {name} needs a str of up to 2,048 bytes without control characters")


def check_fields(fields: Mapping[str, Any]) -> None:
    for name, value in fields.items():
        if name not in FIELDS:
            raise Error("INVALID", f"there is no field {name!r}")
        if not isinstance(value, FIELDS[name]) or (FIELDS[name] is int and isinstance(value, int) and value < 0):
            raise Error("INVALID", f"the field {name!r} cannot be {value!r}")
    check_headers(fields.get("headers", {}))


def encode_key(key: object) -> bytes:
    if isinstance(key, bytes | bytearray | memoryview):
        encoded = bytes(key)
    elif type(key).__str__ is object.__str__ and type(key).__repr__ is object.__repr__:
        raise TypeError(f"the text of a {type(key).__name__} differs for each object, so it cannot be a key")
    else:
        encoded = str(key).encode()
    if not 0 < len(encoded) <= KEY_BYTES_MAX:
        raise Error("INVALID", f"key: it needs 1 to {KEY_BYTES_MAX} bytes")
    return encoded


def find_ordering_key(key: bytes) -> str | None:
    """None if the key is not a name, so that its hash must stand for it."""
    with contextlib.suppress(UnicodeDecodeError):
        text = key.decode()
        if len(key) <= NAME_BYTES_MAX and not CONTROL.search(text) and SEALED_MARK not in text:
            return text
    return None


@dataclasses.dataclass
class Message:
    url: str
    value: str | bytes | None  # what is delivered: a str is JSON
    ordering_key: str | None
    fields: dict[str, Any]
    step_fields: dict[str, Any]
    xid: str | None = None  # None: it is drawn
    saga: dict[str, Any] | None = None  # the fields of its submission, in place of `value`
    signer: Callable[[str], str] | None = None  # derives the `signingKey` from the xid
    refusal: str = ""  # if it cannot wait for a global transaction, the error within one
    is_independent: bool = False
    is_revocation: bool = False
    destination: str = ""  # in place of `url`, for comparing the message of a compensation with those of its step

    def declare(self, independent: bool, revocation: bool) -> None:
        if independent and revocation:
            raise ValueError("a message cannot be both independent and a revocation")
        self.is_independent, self.is_revocation = independent, revocation

    def complete(self, xid: str) -> tuple[str | bytes | None, dict[str, Any]]:
        """Return the value and the fields of its row."""
        signed = {} if self.signer is None else {"signingKey": self.signer(xid)}
        if self.saga is not None:
            return _json.encode(signed | self.saga), self.fields
        return self.value, self.fields | signed


def create_message(url: str, payload: object, key: object, fields: Mapping[str, Any]) -> Message:
    named = _json.name_fields(**fields)
    content_type = named.pop("contentType", None)
    check_fields(named)
    if not url:
        raise ValueError("url is empty: the message would have no recipient")
    if not (URL.fullmatch(url) or TOPIC_URL.fullmatch(url)) or len(url.encode()) > TEXT_BYTES_MAX:
        raise Error("INVALID", "url: it is not the URL of a service, a topic or a broker")
    message = Message(url, None, named.pop("orderingKey", None), named, {})
    if isinstance(payload, bytes | bytearray | memoryview):
        message.value = bytes(payload)
    elif isinstance(payload, str) and content_type is not None:
        message.value = payload.encode()
    elif payload is not None:
        message.value = _json.encode(payload)
    if len(message.value.encode() if isinstance(message.value, str) else message.value or b"") > VALUE_BYTES_MAX:
        raise Error("TOO_LARGE", "payload: it has more than 1 MiB")
    headers = named.get("headers", {})
    others = {name: value for name, value in headers.items() if name.lower() != "content-type"}
    if isinstance(message.value, str) and SEALED_MARK in message.value and others == headers:
        content_type = content_type or "application/json"  # the cluster stores such a text as bytes
    if content_type is not None:
        named["headers"] = others | {"Content-Type": content_type}
        check_headers(named["headers"])
    if key is not None:
        encoded = encode_key(key)
        message.ordering_key = find_ordering_key(encoded)
        if message.ordering_key is None:
            message.ordering_key = f"sha256:{hashlib.sha256(encoded).hexdigest()}"
            message.step_fields["keyBase64"] = base64.b64encode(encoded).decode()
    return message
