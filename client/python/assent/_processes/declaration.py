"""What a process declares: its function, its signals, and the functions that undo its start and its signals."""

import copy
import dataclasses
import inspect
import typing
import uuid
from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal
from typing import Any, TypeForm

from .._base.json import name_fields
from .._errors import Error
from .._protocol.requests import format_reason
from .._steps import values as _values
from .._steps.databases import StepDatabase
from .._steps.declaration import Declaration, Function, Options, check_name
from .values import check_size, refuse_sets, store_value

VALUE = "value"  # the parameter of a signal's undo
LABEL_BYTES_MAX = 128
SHAPES: dict[object, str] = {
    type(None): "null",
    bool: "boolean",
    **dict.fromkeys((int, float), "number"),
    **dict.fromkeys((str, Decimal, uuid.UUID, *_values.TIMES), "string"),
    **dict.fromkeys((tuple, *_values.LISTS), "array"),
    **dict.fromkeys(_values.MAPPINGS, "object"),
}


def name_label(named: object) -> str | None:
    """The name of a function or type, as operators see it."""
    if named is None:
        return None
    text = str(named) if typing.get_args(named) else getattr(named, "__name__", type(named).__name__)
    return format_reason(text).encode()[:LABEL_BYTES_MAX].decode(errors="ignore")


def find_shape(kind: Any) -> str | None:
    """The kind of JSON that all values of this type have."""
    origin = typing.get_origin(kind) or kind
    return "object" if dataclasses.is_dataclass(origin) or typing.is_typeddict(origin) else SHAPES.get(origin)


class Signal[T = None]:
    """Something for which a process can wait, such as a payment."""

    def __init__(
        self,
        name: str,
        kind: TypeForm[T] | None = None,
        *,
        undo: Callable[..., Any] | None = None,
        harmless: bool = False,
    ) -> None:
        """`kind` is the type of its value, if it has one.

        `undo` is called for each such signal if the process rolls back, and for one that the process never uses.  Like
        a compensation, it takes any of the process's arguments by their names, and the signal's value as `value`.

        Without an undo, a signal that the process never uses flags its outcome, unless it is `harmless`.
        """
        if harmless and undo is not None:
            raise ValueError(f"the signal {name} is harmless, and so needs no undo")
        self.name, self.kind, self.undo, self.harmless = check_name(name, "signal"), kind, undo, harmless

    def _describe(self) -> dict[str, Any]:
        """As the fields of a request."""
        return {"name": self.name, "hasUndo": self.undo is not None} | ({"harmless": True} if self.harmless else {})

    def _describe_for_operators(self) -> dict[str, str]:
        kind = self.kind or type(None)
        return name_fields(undo_name=name_label(self.undo), type=name_label(self.kind), shape=find_shape(kind))

    def __repr__(self) -> str:
        return f"Signal({self.name!r})"


class Undo(Declaration):
    """The compensation of a start or a signal, whose work has no guard row."""

    def __init__(self, process: ProcessDeclaration, undo: Callable[..., Any], signal: Signal[Any] | None) -> None:
        function, database = copy.copy(process.function), process.database
        if signal is not None:
            if VALUE in function.parameters:
                raise TypeError(f"rename the parameter {VALUE} of {function.name}: the undo of a signal uses that name")
            value = inspect.Parameter(VALUE, inspect.Parameter.KEYWORD_ONLY, annotation=signal.kind or Any)
            function.parameters = {**function.parameters, VALUE: value}
        callback = Function(undo, database.passes_handle)
        if unknown := callback.parameters.keys() - function.parameters.keys():
            raise TypeError(
                f"{callback.name} has the parameter {min(unknown)}, but {function.name} has not: an undo takes the "
                f"arguments of the process by their names, and that of a signal also takes `{VALUE}`"
            )
        options = Options(process.name, (), always_compensate=False, require_transaction=True, timeout_ms=None)
        super().__init__(process.name, function, {"cancel": callback}, database, options)
        self.always_compensates = True


class ProcessDeclaration:
    def __init__(
        self,
        original: Callable[..., Any],
        database: StepDatabase,
        name: str | None,
        version: int,
        signals: Sequence[Signal[Any]],
        undo: Callable[..., Any] | None,
    ) -> None:
        self.function = Function(original, takes_handle=True, handle="the run of the process")
        self.name = check_name(getattr(original, "__name__", None) if name is None else name, "process")
        self.database, self.version = database, version
        database.check(self.function.name, self.function.is_async)
        if type(version) is not int or version < 0:
            raise ValueError(f"the version of the process {self.name} must be an int, and not negative")
        if not all(isinstance(signal, Signal) for signal in signals):
            raise TypeError("signals must be a list of assent.Signal")
        self.signals = {signal.name: signal for signal in signals}
        if len(self.signals) < len(signals):
            raise ValueError(f"two signals of the process {self.name} have the same name")
        # By the name of the signal, which is None for the start.
        self.undos: dict[str | None, Undo] = {one.name: Undo(self, one.undo, one) for one in signals if one.undo}
        self.undo_name = name_label(undo)
        if undo is not None:
            self.undos[None] = Undo(self, undo, None)

    def check_types(self) -> None:
        _ = self.function.types, self.function.result_type
        for undo in self.undos.values():
            undo.check_types()

    def explain_version(self, version: int) -> str:
        """Empty unless a newer deployment has started the process."""
        newer = f"the process has the version {version}, but this instance declares the version {self.version}"
        return newer if version > self.version else ""

    def find_signal(self, signal: Signal[Any]) -> Signal[Any]:
        if not isinstance(signal, Signal):
            raise TypeError(f"a signal must be an assent.Signal, not {type(signal).__name__}")
        if signal.name not in self.signals:
            declared = ", ".join(self.signals) or "none"
            raise Error("INVALID", f"the process {self.name} has no signal {signal.name}; it declares {declared}")
        return self.signals[signal.name]

    def store_input(self, args: Sequence[Any], options: Mapping[str, Any]) -> dict[str, Any]:
        stored = {}
        for name, value in self.function.bind(args, options).items():
            kinds = [self.function.types[name], *(one for undo in self.undos.values() for one in undo.list_types(name))]
            stored[name] = store_value(f"the argument {name} of the process {self.name}", value, kinds)
        return check_size(f"the input of the process {self.name}", stored)

    def store_signal(self, signal: Signal[Any], value: object) -> Any:
        kinds = [signal.kind or type(None), *(self.undos[signal.name].list_types(VALUE) if signal.undo else ())]
        return store_value(f"the value of the signal {signal.name}", value, kinds)

    def load_input(self, stored: object) -> dict[str, Any]:
        """An earlier deployment may have stored it.  Raises Mismatch."""
        if not isinstance(stored, dict):
            raise _values.Mismatch("it is not an object with the arguments by their names")
        if unknown := self.function.explain_unknown(stored):
            raise _values.Mismatch(unknown)
        loaded = {}
        for name, parameter in self.function.parameters.items():
            if name in stored:
                loaded[name] = refuse_sets(_values.load(stored[name], self.function.types[name]))
            elif parameter.default is parameter.empty:
                raise _values.Mismatch(f"it lacks the argument {name}: give that parameter a default")
        return loaded
