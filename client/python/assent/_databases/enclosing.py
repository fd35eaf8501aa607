"""Compares work that commits by itself with the block or local transaction around it."""

import functools
from collections.abc import Callable
from typing import NamedTuple

from .._base.integrations import list_integrations
from .._base.scope import Block, HandlerScope, current, warn_once
from .._errors import Error


def check_inner_block(name: str) -> Callable[[], None]:
    """A block that commits by itself is a write outside the enclosing one.  Call the result after its commit."""
    if (scope := current.get()) is None or isinstance(scope, HandlerScope) or not scope.is_watching():
        return lambda: None
    scope.check_write(name)
    return functools.partial(scope.record_write, name)


class Enclosing(NamedTuple):
    """A local transaction of the caller that has written.  Its writes commit later or never."""

    name: str
    remedy: str


def check_enclosing_transactions(is_strict: bool) -> None:
    """A transaction() is about to begin."""
    if isinstance(scope := current.get(), Block) or (scope is not None and scope.is_deliberate):
        return
    for name, remedy in (found for integration in list_integrations() for found in integration.list_enclosing()):
        message = (
            f"a transaction() begins inside {name}, whose writes do not share its outcome: {remedy} and join that "
            "database, or begin the block in assent.outside()"
        )
        warn_once(message)  # a handler of Error may take the refusal for a service's, and commit those writes
        if is_strict:
            raise Error("CONFLICT", message)
