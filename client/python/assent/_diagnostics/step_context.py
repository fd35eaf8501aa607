"""Reads the code of a step and its callbacks for values that a callback does not get."""

import contextlib
import contextvars
import dis
import inspect
import sys
import threading
import types
from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from types import FrameType
from typing import Any, NamedTuple

from .._base.integrations import list_classes
from .._base.scope import current
from .._steps import values as _values
from .._steps.databases import list_class_names, open_session
from .._steps.declaration import Declaration, Function
from .inspection import Inspection, is_application_code

# Middleware keeps the current request or user in a thread-local object.
REQUEST_CLASSES = {("django", "HttpRequest"), ("django", "Model"), ("django", "LazyObject")}


def list_references(function: types.FunctionType) -> list[Any]:
    """The values of its global and enclosing variables, and their members and methods that it names."""
    values = [function.__globals__.get(name) for name in function.__code__.co_names]
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):  # it has no value yet
            values.append(cell.cell_contents)
    modules = [vars(value) for value in values if issubclass(type(value), types.ModuleType)]
    values += [module.get(name) for module in modules for name in function.__code__.co_names]
    kinds = {id(kind := value if issubclass(type(value), type) else type(value)): kind for value in values}
    return values + [method for kind in kinds.values() for method in list_methods(kind, function.__code__.co_names)]


def list_methods(kind: Any, names: Sequence[str]) -> list[Any]:
    """Those that have one of the names.  A model of Django adds those of the managers that have one."""
    is_model = type(kind).__module__ == "django.db.models.base"
    managers = getattr(vars(kind).get("_meta"), "managers", ()) if is_model else ()
    owners = kind, *(type(manager) for manager in managers if manager.name in names)
    members = {
        (id(owner), name): vars(base)[name]
        for owner in owners
        for base in reversed(owner.__mro__)
        for name in vars(base).keys() & {*names, "get_queryset"}
    }.values()
    return [one.__func__ if type(one) in (classmethod, staticmethod) else one for one in members]


def is_thread_local(value: object) -> bool:
    """isinstance() would evaluate a lazy object of Django."""
    return issubclass(type(value), threading.local) or type(value).__module__ == "asgiref.local"


def list_names(code: types.CodeType) -> list[str]:
    return [name for name in code.co_names + code.co_consts if isinstance(name, str)]


def is_request(value: object) -> bool:
    return not REQUEST_CLASSES.isdisjoint(list_classes(value))


class ContextUse(NamedTuple):
    variable: Any  # a context variable or a thread-local object
    names: Sequence[str]  # that the reading function uses
    module: str = ""  # of an installed package, if the variable belongs to that

    def list_values(self) -> list[Any]:
        if isinstance(self.variable, threading.local):
            return list(vars(self.variable).values())
        if is_thread_local(self.variable):
            return [getattr(self.variable, name, ()) for name in self.names]
        return [self.variable.get(None)]


def find_package_context(functions: Collection[types.FunctionType]) -> list[ContextUse]:
    """That of their modules, since a package may reach it by a signal.  One that sets a value needs no earlier one."""
    modules: dict[str, list[types.FunctionType]] = {}
    for function in functions:
        modules.setdefault(str(function.__globals__.get("__name__")), []).append(function)
    return [
        ContextUse(variable, [name for one in own for name in list_names(one.__code__)], module)
        for module, own in modules.items()
        if not any(name.startswith("set") for one in own for name in (one.__name__, *one.__code__.co_names))
        for variable in list(own[0].__globals__.values())
        if type(variable) is contextvars.ContextVar or is_thread_local(variable)
    ]


def find_context(function: object) -> list[ContextUse]:
    """What it reads, itself or through the application's functions, and what the packages that those call may read."""
    found: list[ContextUse] = []
    functions, installed = [function] if isinstance(function, types.FunctionType) else [], set[types.FunctionType]()
    for each in functions:  # which grows
        code = each.__code__
        for value in list_references(each):
            if (type(value) is contextvars.ContextVar and "set" not in code.co_names) or is_thread_local(value):
                found.append(ContextUse(value, list_names(code)))
            elif issubclass(type(value), types.FunctionType) and value not in functions:
                if str(value.__module__).startswith("assent."):
                    continue
                if value.__globals__ is each.__globals__ or is_application_code(value.__code__):
                    functions.append(value)
                elif isinstance(inner := inspect.unwrap(value), types.FunctionType):
                    installed.update([] if is_application_code(inner.__code__) else [inner])
    return found + find_package_context(installed)


def list_session_listeners(database: Any) -> list[object]:
    """Those of the application that can change what a statement of a new session affects."""
    if not list_class_names(database):
        return []
    opened = open_session(database)
    events = getattr(opened, "sync_session", opened).dispatch
    listeners = (inspect.unwrap(one) for one in (*events.do_orm_execute, *events.before_flush, *events.after_begin))
    return [one for one in listeners if not str(getattr(one, "__module__", "")).startswith("assent.")]


def list_reassigned(function: Function) -> set[str]:
    """The parameters to which its code assigns another value."""
    code = getattr(function.inner, "__code__", None)
    stores = (one for one in dis.get_instructions(code) if one.opname.startswith("STORE_")) if code else ()
    names = (one.argval for one in stores if "FAST" in one.opname or "DEREF" in one.opname)
    return {name[0] if isinstance(name, tuple) else name for name in names} & function.parameters.keys()


def list_reassignments(declaration: Declaration) -> Iterator[str]:
    """A callback that assigns to the parameter too may derive the same value."""
    for callback in declaration.callbacks.values():
        for name in sorted(
            list_reassigned(declaration.function) & callback.parameters.keys() - list_reassigned(callback)
        ):
            yield (
                f"the step {declaration.name} assigns to its parameter {name}, but {callback.name} gets the caller's "
                "value: use another variable, and return what the callback needs as the result"
            )


def list_lost_context(declaration: Declaration, listed: Container[str]) -> Iterator[str]:
    """A callback runs without its caller's context, except for the variables that are `listed`."""
    readers = [(callback.name, callback.inner) for callback in declaration.callbacks.values()]
    listeners = list_session_listeners(declaration.database.source)  # which may choose the tenant
    readers += [("a listener of a callback's session", one) for one in listeners]
    for reader, use in ((name, found) for name, function in readers for found in find_context(function)):
        variable = use.variable
        if use.module:  # other values, such as a trace or a language, are harmless
            if any(map(is_request, use.list_values())) and (is_thread_local(variable) or variable.name not in listed):
                yield (
                    f"{reader} uses the module {use.module}, which holds the current request, user or tenant, but may "
                    f"run without the request of the step {declaration.name}: pass the value as an argument"
                )
        elif is_thread_local(variable):
            if any(isinstance(one, _values.PLAIN) or is_request(one) for one in use.list_values()):  # no connection
                yield (
                    f"{reader} reads a threading.local or asgiref's Local, but may run in another thread than the step "
                    f"{declaration.name}: pass the value as an argument"
                )
        elif variable.name not in listed and variable in contextvars.copy_context():
            yield (
                f"{reader} reads the context variable {variable.name}, but may not get the value that the step "
                f"{declaration.name} has: list the variable in Steps(context=) or ASSENT_STEP_CONTEXT"
            )


def watch_arguments(declaration: Declaration, arguments: Mapping[str, Any], inspection: Inspection) -> None:
    """A decorator below the step's may pass other values than those that the callbacks get."""
    outer = declaration.function.call
    if not hasattr(outer, "__wrapped__") or sys.getprofile() is not None:
        return
    code, wrapper = getattr(declaration.function.inner, "__code__", None), getattr(outer, "__code__", 0)
    callbacks = [one for one in declaration.callbacks.values() if getattr(one.call, "__code__", None) is not wrapper]

    def compare(frame: FrameType, event: str, _: object) -> None:
        if event != "call" or frame.f_code is not code or current.get() is not inspection.block:
            return
        sys.setprofile(None)
        for name in {name for callback in callbacks for name in callback.parameters} & arguments.keys():
            with contextlib.suppress(Exception):  # the type may have no usable equality
                if frame.f_locals[name] != arguments[name]:
                    inspection.refuse(
                        f"a decorator changes the argument {name} of the step {declaration.name}, but its callbacks "
                        "get the original: put that decorator above the step's"
                    )

    sys.setprofile(compare)
    inspection.block.call_at_end(compare, lambda: sys.setprofile(None) if sys.getprofile() is compare else None)
