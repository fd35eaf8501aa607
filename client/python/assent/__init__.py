"""Client and participant library for assent.  The manual is docs/build/python.md."""

import importlib as _importlib
import sys as _sys

from ._base.call import Call, Request
from ._base.scope import outside
from ._errors import AlreadyCommitted, Error, OutcomeUnknown, Refused
from ._outbox.outbox import AsyncOutbox, Outbox
from ._participants.guard import AsyncGuard, Guard
from ._participants.step_messages import StepCall
from ._processes.declaration import Signal
from ._processes.handles import AsyncRun, Run
from ._processes.process import AsyncProcess, ListedProcess, Process, ProcessState, StoppingProcess, process
from ._processes.run import CallFailed, SignalTimeout
from ._protocol.state import State
from ._steps.removed import removed
from ._steps.steps import Steps, get_step_id
from ._transactions.client import AsyncClient, Branch, Client, Step, VectorStamp
from ._transactions.handles import AsyncTransaction, Transaction

__version__ = "0.8.0"

if hasattr(_sys.modules.get("alembic.autogenerate"), "comparators"):  # it has none while it loads its plugins
    _importlib.import_module(".alembic", __name__)

__all__ = [
    "AlreadyCommitted",
    "AsyncClient",
    "AsyncGuard",
    "AsyncOutbox",
    "AsyncProcess",
    "AsyncRun",
    "AsyncTransaction",
    "Branch",
    "Call",
    "CallFailed",
    "Client",
    "Error",
    "Guard",
    "ListedProcess",
    "Outbox",
    "OutcomeUnknown",
    "Process",
    "ProcessState",
    "Refused",
    "Request",
    "Run",
    "Signal",
    "SignalTimeout",
    "State",
    "Step",
    "StepCall",
    "Steps",
    "StoppingProcess",
    "Transaction",
    "VectorStamp",
    "get_step_id",
    "outside",
    "process",
    "removed",
]
