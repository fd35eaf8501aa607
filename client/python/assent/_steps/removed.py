"""The fields and parameters that stored values may still have, although the code no longer does."""

import inspect
from collections.abc import Callable

REMOVED = "__assent_removed__"


def removed[T: Callable[..., object]](*names: str) -> Callable[[T], T]:
    """Declare the former fields of a class, or the former parameters of a step or process, whose values may be lost.

    Any other stored value that the code does not know fails its callback, or stops its process.  On a function, put
    this decorator below that of the step or process.
    """
    if not all(isinstance(name, str) for name in names):
        raise TypeError('removed() takes names, as in @assent.removed("coupon")')

    def declare(owner: T) -> T:
        if not (inspect.isclass(owner) or inspect.isfunction(owner)) or hasattr(owner, "_assent_step"):
            raise TypeError("removed() decorates a class, or a function below the decorator of its step or process")
        setattr(owner, REMOVED, list_removed(owner) | set(names))
        return owner

    return declare


def list_removed(owner: object) -> frozenset[str]:
    return getattr(owner, REMOVED, frozenset())


def describe_unknown(name: str, owner: str) -> str:
    return f"{owner} does not know the stored {name}: deploy code that does, or declare it with @assent.removed()"
