"""Saves the state of a running simulation, and restores it in place.

A simulation is full of closures and bound methods, which `copy.deepcopy` would leave pointing at the
original objects. A snapshot instead keeps a shallow copy of every mutable object that is reachable
from a root. Restoring writes the copies back, so every reference stays valid.

Frozen structs are treated as values and aren't entered. Module-level state isn't saved, and neither
is that of a built-in type that `Snapshot._save_and_list_children` doesn't list, such as a generator.
"""

from __future__ import annotations

import gc
from array import array
from collections import deque
from collections.abc import Callable, Iterable
from enum import Enum
from functools import cache, partial
from random import Random
from types import CellType, CodeType, FunctionType, ModuleType
from typing import Any

from msgspec import Struct

_VALUES = (str, bytes, int, float, type(None), type, Enum, ModuleType, CodeType, type(cache(len)))
"""The types whose instances aren't saved. The entries of a function cache can't be restored safely."""
_BUFFERS: Any = (array, bytearray)
_COLLECTIONS: Any = (list, deque, set)
_UNSET = object()


class Snapshot:
    """The state of all objects that are reachable from `root`, except through `excluded`."""

    def __init__(self, root: object, excluded: object) -> None:
        self._restorers: list[Callable[[], object]] = []
        seen, pending = {id(root), id(excluded)}, [root]
        while pending:
            for child in self._save_and_list_children(pending.pop()):
                if not _is_immutable(type(child)) and id(child) not in seen:
                    seen.add(id(child))
                    pending.append(child)

    def restore(self) -> None:
        """Return every object to its saved state. A snapshot can be restored many times."""
        for restore in self._restorers:
            restore()

    def _save_and_list_children(self, item: Any) -> Iterable[object]:
        """Save one object, and return the objects that it refers to."""
        keep = self._restorers.append
        if isinstance(item, dict):
            keep(partial(_restore_contents, item, dict(item)))
            return item.values()
        if isinstance(item, _BUFFERS):
            keep(partial(item.__setitem__, slice(None), item[:]))
            return ()
        if isinstance(item, _COLLECTIONS):
            keep(partial(_restore_contents, item, list(item)))
            return item
        if isinstance(item, Random):
            keep(partial(item.setstate, item.getstate()))
            return ()
        if isinstance(item, FunctionType):
            return (*(item.__closure__ or ()), *(item.__defaults__ or ()))
        if fields := {name: _read_attribute(item, name) for name in _attribute_names(type(item))}:
            keep(partial(_restore_attributes, item, fields))
        return (getattr(item, "__dict__", None), *fields.values(), *gc.get_referents(item))


@cache
def _is_immutable(kind: type) -> bool:
    return kind.__struct_config__.frozen if issubclass(kind, Struct) else issubclass(kind, _VALUES)


@cache
def _attribute_names(kind: type) -> tuple[str, ...]:
    """Return the attributes that instances keep outside `__dict__`. Those of a compiled class are in
    `__mypyc_attrs__`.
    """
    if kind is CellType:
        return ("cell_contents",)
    tables = ("__slots__", "__struct_fields__", "__mypyc_attrs__")
    found = (getattr(base, table, ()) for base in kind.__mro__ for table in tables)
    return tuple({name for names in found if isinstance(names, Iterable) for name in names})


def _read_attribute(item: object, name: str) -> object:
    try:
        return getattr(item, name)
    except (AttributeError, ValueError):  # An empty cell raises ValueError.
        return _UNSET


def _restore_attributes(item: object, saved: dict[str, object]) -> None:
    for name, value in saved.items():
        if value is not _UNSET and _read_attribute(item, name) is not value:
            setattr(item, name, value)


def _restore_contents(container: Any, saved: Any) -> None:
    if isinstance(container, set) and container == set(saved):
        return
    container.clear()
    (container.update if isinstance(container, (dict, set)) else container.extend)(saved)
