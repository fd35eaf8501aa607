"""Compares work that commits by itself with the block or local transaction around it."""

import contextlib
import functools
import sys
from collections.abc import Callable, Sequence
from types import ModuleType
from typing import NamedTuple

from .._base.blocking import is_blocking
from .._base.handler_scope import HandlerScope
from .._base.scope import (
    Block,
    StepScope,
    current,
    install_framework_hooks,
    install_hooks,
    install_sqlalchemy_hooks,
    warn_once,
)
from .._errors import Error


def check_inner_block(name: str) -> Callable[[], None]:
    """A block that commits by itself is a write outside the enclosing one.  Call the result after its commit."""
    if (scope := current.get()) is None or isinstance(scope, HandlerScope) or not scope.is_watching():
        return lambda: None
    scope.check_write(name)
    return functools.partial(scope.record_write, name)


def watch_submission() -> None:
    """A saga, TCC or message has been submitted, and does not share the outcome of the work around it."""
    message = (
        "a saga, tcc() or message stays although the block, atomic() or session that submitted it rolls back, or may "
        "do so: use steps or the outbox, pass parent=, or submit it in assent.outside()"
    )
    if isinstance(scope := current.get(), Block):
        scope.final_checks[message] = lambda: warn_once(message) if scope.has_failed or scope.is_joined else None
    elif isinstance(scope, StepScope) and scope.runs_hooks:
        warn_once(message)
    elif not (scope and scope.is_deliberate):
        with contextlib.suppress(ImportError):  # sagas do not need a supported version
            if "django.db" in sys.modules and is_blocking.get():
                install_hooks("._integrations.django.hooks").watch_enclosing_atomics(message)
        with contextlib.suppress(ImportError, RuntimeError):  # the second: another thread is changing a session
            for hooks in install_sqlalchemy_hooks():
                hooks.watch_enclosing_writers(message)


class Enclosing(NamedTuple):
    """A local transaction of the caller, whose writes commit later or never."""

    name: str
    remedy: str
    is_certain: bool


def list_enclosing(modules: Sequence[ModuleType], own: object = None) -> list[Enclosing]:
    if isinstance(scope := current.get(), Block) or (scope is not None and scope.is_deliberate):
        return []
    return [found for module in modules for found in module.list_enclosing(own)]


def check_enclosing_transactions(is_strict: bool) -> None:
    """A transaction() is about to begin."""
    for name, remedy, is_certain in list_enclosing(install_framework_hooks()):
        message = (
            f"a transaction() begins inside {name}, whose writes do not share its outcome: {remedy} and join that "
            "database, or begin the block in assent.outside()"
        )
        warn_once(message)  # a handler of Error may take the refusal for a service's, and commit those writes
        if is_strict and is_certain:
            raise Error("CONFLICT", message)


def check_sent_messages(hooks: str, own: object) -> None:
    """The local transaction `own` is about to commit messages.  `hooks` names the module of its framework."""
    with contextlib.suppress(Exception):  # another connection is broken, or the hooks have not been installed
        for found in list_enclosing([sys.modules[f"assent{hooks}"]], own):
            warn_once(
                f"a message commits inside {found.name}, and is delivered even if that rolls back: send it in the "
                "transaction of those writes, or commit it in assent.outside()"
            )
