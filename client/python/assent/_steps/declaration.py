"""The functions of a declared step, and the rules that their signatures must follow."""

import concurrent.futures
import contextlib
import functools
import http
import inspect
import re
import types
import typing
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, NamedTuple

from .._base.methods import read_signature
from .._errors import Error
from . import values as _values
from .databases import StepDatabase
from .removed import describe_unknown, list_removed
lazy from .steps import Steps

CALLER = "assent-caller"  # in place of a step's name: the query of a transaction with `decided_by`
PROBE = "assent-probe"  # likewise: the cluster asks which service has the URL
PROCESS = "assent-process"  # likewise: a run of a process, or the undo of its start or of a signal
NAME = re.compile(r"[A-Za-z0-9._-]{1,100}")
MARK = "_assent_step"  # the attribute of a decorated function that has its declaration
RESULT, COMMITTED = "result", "committed"  # the parameters of a callback that are no arguments of the step
EMPTY = inspect.Parameter.empty
HANDLE = "the session or connection of the step"


class Function:
    """A step's own function, or one of its callbacks."""

    def __init__(self, function: Callable[..., Any], takes_handle: bool, handle: str = HANDLE) -> None:
        """`handle` describes what the first parameter gets."""
        if isinstance(function, staticmethod | classmethod | property) or not callable(function):
            raise TypeError(f"a step and its callbacks must be functions, not {type(function).__name__}")
        self.call = function
        self.name = getattr(function, "__qualname__", None) or repr(function)
        if hasattr(function, MARK):
            raise TypeError(f"{self.name} is a step already, and can be neither another step nor a callback")
        self.inner = inspect.unwrap(function)
        if inspect.isgeneratorfunction(self.inner) or inspect.isasyncgenfunction(self.inner):
            raise TypeError(f"{self.name} is a generator, whose code would run after the step's commit")
        self.is_async = any(map(inspect.iscoroutinefunction, (function, self.inner, type(function).__call__)))
        signature = read_signature(function)
        parameters = list(signature.parameters.values())
        if parameters and parameters[0].name in ("self", "cls"):
            raise TypeError(
                f"{self.name} is a method, and another process could not find its object: "
                "declare a function, or the bound method of an object that every instance of the service creates"
            )
        if takes_handle:
            self._check_handle(parameters.pop(0) if parameters else None, handle)
        for parameter in parameters:
            if parameter.kind not in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
                raise TypeError(f"the parameter {parameter.name} of {self.name} must be one that is passed by name")
        self.signature = signature.replace(parameters=parameters)
        self.parameters: Mapping[str, inspect.Parameter] = self.signature.parameters

    def _check_handle(self, first: inspect.Parameter | None, handle: str) -> None:
        is_positional = first is not None and first.kind in (first.POSITIONAL_ONLY, first.POSITIONAL_OR_KEYWORD)
        if first is None or not is_positional or first.annotation in (*_values.PLAIN, "str", "int"):
            raise TypeError(f"the first parameter of {self.name} must take {handle}")
        if first.default is not EMPTY or "Depends(" in str(first.annotation):
            raise TypeError(
                f"the step supplies the first parameter of {self.name}, which can have neither a default nor "
                "Depends(): put a route's decorator above that of the step"
            )

    def bind(self, args: Sequence[Any], options: Mapping[str, Any]) -> dict[str, Any]:
        try:
            bound = self.signature.bind(*args, **options)
        except TypeError as error:
            raise TypeError(f"{self.name}{self.signature}: {error}") from None
        bound.apply_defaults()
        return bound.arguments

    def explain_unknown(self, stored: Collection[str]) -> str:
        """Empty unless another deployment has stored an argument that this function would ignore."""
        unknown = {*stored} - self.parameters.keys() - list_removed(self.call)
        return describe_unknown(f"argument {min(unknown)}", self.name) if unknown else ""

    @functools.cached_property
    def types(self) -> dict[str, Any]:
        """The declared types of the parameters.  They may name classes that follow the function."""
        return {name: self._resolve(one.annotation) for name, one in self.parameters.items()}

    @functools.cached_property
    def result_type(self) -> Any:
        return self._resolve(self.signature.return_annotation)

    def declares_bool(self) -> bool:
        with contextlib.suppress(TypeError):  # its type is imported only for the type checker
            return bool in (self.result_type, *typing.get_args(self.result_type))
        return False

    def _resolve(self, annotation: object) -> Any:
        holder = types.SimpleNamespace(__annotations__={"it": Any if annotation is EMPTY else annotation})
        try:
            return typing.get_type_hints(holder, getattr(self.inner, "__globals__", {}))["it"]
        except NameError as error:
            raise TypeError(f"a type in the signature of {self.name} is not known at run time: {error}") from error


class Options(NamedTuple):
    """Those that every decorator of a step takes."""

    name: str | None
    former_names: Sequence[str]
    always_compensate: bool
    require_transaction: bool
    timeout_ms: int | None


class Declaration:
    steps: Steps  # of a step

    def __init__(
        self, name: str, function: Function, callbacks: Mapping[str, Function], database: StepDatabase, options: Options
    ) -> None:
        """`callbacks` has the operation `cancel`, and for TCC also `confirm`."""
        self.name, self.function, self.callbacks, self.database = name, function, callbacks, database
        self.options, self.always_compensates = options, options.always_compensate
        self.keeps_result = any(RESULT in callback.parameters for callback in callbacks.values())
        if reserved := {RESULT, COMMITTED} & function.parameters.keys():
            raise TypeError(f"rename the parameter {min(reserved)} of {function.name}: its callbacks use that name")
        for callback in callbacks.values():
            if callback.is_async != function.is_async:
                raise TypeError(f"{function.name} and {callback.name} must both be async, or neither")
            if unknown := callback.parameters.keys() - function.parameters.keys() - {RESULT, COMMITTED}:
                raise TypeError(
                    f"{callback.name} has the parameter {min(unknown)}, but {function.name} has not: "
                    "a callback takes the step's arguments by their names, and its result as `result`"
                )
            self._check_partial(callback)
        if self.always_compensates and COMMITTED not in callbacks["cancel"].parameters:
            raise TypeError(
                f"with always_compensate, {callbacks['cancel'].name} needs the parameter `committed`: "
                "if that is false, the step's work in the database is rolled back already, and must not be undone"
            )

    def _check_partial(self, callback: Function) -> None:
        """The step's arguments replace those of a partial(), so a partial() of the step itself would repeat it."""
        if isinstance(bound := callback.call, functools.partial) and bound.func is self.function.call:
            for name in sorted(callback.parameters.keys() & bound.keywords.keys()):
                raise TypeError(
                    f"a callback of the step {self.name} gets the step's argument {name}, and not the value that "
                    "partial() binds: call it from a function that lacks this parameter"
                )

    def runs_callback(self, verdict: str) -> bool:
        return verdict == "RUN" or (verdict == "EMPTY" and self.always_compensates)

    def _find_type(self, callback: Function, name: str) -> Any:
        if (kind := callback.types[name]) is not Any:
            return kind
        return self.function.result_type if name == RESULT else self.function.types[name]

    def list_types(self, name: str) -> list[Any]:
        return [self._find_type(one, name) for one in self.callbacks.values() if name in one.parameters]

    def check_types(self) -> None:
        for name in *self.function.types, RESULT:
            self.list_types(name)

    def store_value(self, what: str, value: object, kinds: list[Any]) -> Any:
        try:
            return _values.store(value, kinds)
        except _values.Mismatch as mismatch:
            raise Error("INVALID", f"the step {self.name} cannot store {what}: {mismatch}") from mismatch

    def store_arguments(self, arguments: Mapping[str, object]) -> dict[str, Any]:
        return {
            name: self.store_value(f"the argument {name}", value, self.list_types(name))
            for name, value in arguments.items()
        }

    def explain_change(self, arguments: Mapping[str, object], stored: Mapping[str, Any]) -> str:
        """The callbacks get the values that were stored before the step ran.  Empty if they are still the same."""
        for name, value in arguments.items():
            if isinstance(value, _values.PLAIN) or not (kinds := self.list_types(name)):
                continue
            with contextlib.suppress(_values.Mismatch):
                if _values.store(value, kinds) == stored[name]:
                    continue
            return (
                f"the step {self.name} has changed its argument {name}, but its callbacks would get the original: "
                "change a copy, and return what they need as the result"
            )
        return ""

    def store_result(self, result: object) -> Any:
        return self.store_value("its result", result, self.list_types(RESULT))

    def load_arguments(
        self, op: str, stored: Mapping[str, Any], is_committed: bool, names: Collection[str] = ()
    ) -> dict[str, Any]:
        """`stored` has the arguments, and the result if it is known.  An earlier deployment may have written it."""
        callback, loaded = self.callbacks[op], dict[str, Any]()
        if unknown := self.function.explain_unknown(stored.keys() - {RESULT}):
            raise Error("INVALID", unknown)
        for name, parameter in callback.parameters.items():
            if name == COMMITTED:
                loaded[name] = is_committed
            elif name == RESULT and not is_committed:
                loaded[name] = None
            elif name in stored:
                try:
                    loaded[name] = _values.load(stored[name], self._find_type(callback, name))
                    _values.check_names(loaded[name], names)
                except _values.Mismatch as mismatch:
                    raise Error("INVALID", f"{callback.name} cannot take the stored {name}: {mismatch}") from mismatch
            elif parameter.default is EMPTY:
                raise Error("INVALID", f"{callback.name} needs {name}, which the step did not store: give it a default")
        return loaded

    def check_outcome(self, function: Function, result: object) -> None:
        """Fail if the function has reported a failure without an exception, or has not run yet."""
        status = result.value if isinstance(result, http.HTTPStatus) else getattr(result, "status_code", None)
        is_value = result is False and function is self.function and self.keeps_result and function.declares_bool()
        if inspect.iscoroutine(result):
            result.close()
        if (
            inspect.isawaitable(result)
            or isinstance(result, concurrent.futures.Future)
            or inspect.isgenerator(result)
            or inspect.isasyncgen(result)
            or is_streamed(result)
        ):
            problem = f"a {type(result).__name__}, whose code would run after the commit"
        elif (result is False and not is_value) or (isinstance(status, int) and status >= 300):
            problem = f"{'False' if result is False else f'the status {status}'}: to fail, raise an exception"
        elif isinstance(result, BaseException):
            problem = f"the exception {type(result).__name__}: to fail, raise it"
        else:
            return
        raise Error("INVALID", f"{function.name} has returned {problem}")


def is_streamed(response: object) -> bool:
    """Whether it is a streaming response of Starlette or Django, other than one that sends a file."""
    kinds = {kind.__name__ for kind in type(response).__mro__}
    return bool(kinds & {"StreamingResponse", "StreamingHttpResponse"}) and "FileResponse" not in kinds


def check_name(name: object, owner: str = "step") -> str:
    if name in (CALLER, PROBE, PROCESS):
        raise ValueError(f"the name {name} is reserved for the cluster's own calls: pass another name=")
    if not isinstance(name, str) or not NAME.fullmatch(name) or name in (".", ".."):
        raise ValueError(
            f"{name!r} is not the name of a {owner}: pass name= with 1 to 100 of A-Z, a-z, 0-9, '.', '_', '-'"
        )
    return name
