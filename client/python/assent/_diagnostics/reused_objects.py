"""Warns of an ORM's object that is saved again after a rollback, which does not restore its attributes."""

import decimal
import weakref
from collections.abc import Collection

from .._base.scope import Block, current, report_doubt

REUSED = (
    "a block changes and saves a {} that still has its changes of a block that has rolled back: load it in the block"
)
RESTORED = "a {} is saved with its changes of a block that has rolled back, which writes them after all: load it again"

# By the framework's state of an object: the block that has last saved it, and the object's numbers.
saved: weakref.WeakKeyDictionary[object, tuple[Block, dict[str, object]]] = weakref.WeakKeyDictionary()


def list_numbers(instance: object) -> dict[str, object]:
    return {name: value for name, value in vars(instance).items() if type(value) in (int, float, decimal.Decimal)}


def check_reuse(instance: object, state: object) -> None:
    """Call it for a save within a block.  A repetition may save the same numbers again."""
    if isinstance(scope := current.get(), Block):
        values = list_numbers(instance)
        block, earlier = saved.get(state, (scope, values))
        if block.has_failed and not earlier.items() <= values.items():
            report_doubt(REUSED.format(type(instance).__name__))
        saved[state] = scope, values


def forget_numbers(state: object, names: object) -> None:
    """The object is loaded again: the attributes that a collection of `names` has, or else all."""
    if (entry := saved.pop(state, None)) and isinstance(names, Collection):
        saved[state] = entry[0], {name: value for name, value in entry[1].items() if name not in names}


def take_undone_numbers(instance: object, state: object) -> dict[str, object]:
    """Call it for any other save.  Return the numbers that the object has had since a save that was rolled back."""
    block, earlier = saved.pop(state, (None, {}))
    return dict(earlier.items() & list_numbers(instance).items()) if block and block.has_failed else {}
