"""Serves the cluster's callbacks for one declared process: its runs, and the undos of its start and its signals."""

import contextlib
import dataclasses
import functools
import json
from collections.abc import Iterator, Mapping
from typing import Any

from .._base.call import Call
from .._base.scope import enter_scope
from .._errors import Error
from .._protocol.transport import Transport
from .._steps.callbacks import run_callback
from .._steps.steps import Steps
from .declaration import VALUE, ProcessDeclaration
from .handles import AsyncRun, Run
from .run import BaseRun
from .undo import DecidingEnclosure


class ProcessService:
    def __init__(self, steps: Steps, declaration: ProcessDeclaration, transport: Transport) -> None:
        self.steps, self.declaration, self.transport = steps, declaration, transport

    @contextlib.contextmanager
    def _open_run(self, call: Call, body: Mapping[str, Any]) -> Iterator[BaseRun]:
        declaration, context = self.declaration, body.get("context") or {}
        database = declaration.database
        kind = AsyncRun if declaration.function.is_async else Run
        variables = self.steps._restore_context(context.get("context", {}))
        with enter_scope(None), variables, database.restore_locale(context), database.restore_tenant(context):
            yield kind(self.steps, declaration, self.transport, call, body)

    async def run_function(self, call: Call, body: Mapping[str, Any]) -> bool:
        """Return False if the run has found no free connection."""
        with self._open_run(call, body) as run:
            await run._execute()
        return not run._is_turned_away

    async def check_function(self, view: Mapping[str, Any]) -> str:
        """Return why this code would stop the process that the cluster shows so, or nothing."""
        try:
            with self._open_run(Call(xid=view["xid"], branch="", op="callback"), view) as run:
                return await run._check(view.get("current") or {})
        except Error as error:  # its context no longer fits
            return error.message

    async def run_undo(self, call: Call, body: Mapping[str, Any]) -> None:
        if newer := self.declaration.explain_version(body["version"]):
            raise Error("CONFLICT", newer)
        signal = body.get("signal") or None
        if (undo := self.declaration.undos.get(signal)) is None:
            what = "its start" if signal is None else f"the signal {signal}"
            raise Error("NOT_FOUND", f"the process {self.declaration.name} no longer declares the undo of {what}")
        arguments = dict(body.get("input") or {}) | ({} if signal is None else {VALUE: body.get(VALUE)})
        payload = json.dumps({**(body.get("context") or {}), "arguments": arguments}).encode()
        enclosure = functools.partial(DecidingEnclosure, self.steps, self.transport, undo.database.passes_handle)
        await run_callback(self.steps, undo, dataclasses.replace(call, op="cancel", body=payload), None, enclosure)
