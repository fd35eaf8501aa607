"""Continues the traces of OpenTelemetry, if the application has imported it."""

import contextlib
import functools
import importlib
import re
import sys
from collections.abc import Iterator, Mapping
from typing import Any

HEADERS = "traceparent", "tracestate"
VALUE = re.compile(r"[!-~](?:[ -~]{0,510}[!-~])?")


@functools.cache
def load_propagator() -> Any:
    """Not the application's own, which may have another format or add its baggage."""
    return importlib.import_module("opentelemetry.trace.propagation.tracecontext").TraceContextTextMapPropagator()


def find_tracing() -> Any:
    module = sys.modules.get("opentelemetry.trace")
    return module if hasattr(module, "get_current_span") else None  # or its import is under way


def inject_trace(headers: dict[str, str]) -> None:
    if find_tracing() is not None:
        load_propagator().inject(headers)


def drop_invalid_trace(headers: dict[str, str]) -> None:
    """A trace context may come from a customer's request, and must not fail the work."""
    if "traceparent" in headers and not VALUE.fullmatch(headers["traceparent"]):
        del headers["traceparent"]
    if "traceparent" not in headers or not VALUE.fullmatch(headers.get("tracestate", "")):
        headers.pop("tracestate", None)


@contextlib.contextmanager
def continue_trace(headers: Mapping[str, str]) -> Iterator[None]:
    """A context for a callback.  If the server is instrumented, its span has continued the trace already."""
    if (tracing := find_tracing()) is None or tracing.get_current_span().get_span_context().is_valid:
        yield
        return
    carrier = {name.lower(): value for name, value in headers.items() if name.lower() in HEADERS}
    with tracing.use_span(tracing.get_current_span(load_propagator().extract(carrier))):
        yield
