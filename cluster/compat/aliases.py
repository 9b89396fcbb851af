"""Applies `old_arguments.tsv`: old names for attributes and for keyword arguments.

A class gets its old attributes, and the old keywords of its `__init__`, when its module is imported.
Functions, methods and Structs accept old keywords only after a program has imported them by an old
path, because some of them are called for every message.
"""

from __future__ import annotations

from types import FunctionType

from cluster.compat.tables import Renames, arguments

TYPE_CHECKING = False  # importing `typing` would slow down start-up
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any


def deprecated(message: str, depth: int = 1) -> None:
    """Issue a DeprecationWarning for the code that is `depth` frames above the caller."""
    from warnings import warn

    warn(message, DeprecationWarning, stacklevel=depth + 2)


class Alias:
    """A descriptor that forwards reads and writes of a deprecated attribute to its new name."""

    def __init__(self, class_name: str, old: str, new: str) -> None:
        self._new = new
        self._warning = f"{class_name}.{old} is now {new}"

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        if instance is None:
            return getattr(owner, self._new, self)
        deprecated(self._warning)
        return getattr(instance, self._new)

    def __set__(self, instance: object, value: object) -> None:
        deprecated(self._warning)
        setattr(instance, self._new, value)


def rename_keywords(
    kwargs: dict[str, Any], renames: Renames, callee: str, depth: int = 2
) -> dict[str, Any]:
    """Rename the deprecated keyword arguments in `kwargs` in place, and return `kwargs`."""
    for old in renames.keys() & kwargs.keys():
        new, value = renames[old], kwargs.pop(old)
        if new == "-":
            deprecated(f"{callee}: {old} has no effect any more", depth)
        else:
            deprecated(f"{callee}: {old} is now {new}", depth)
            kwargs[new] = value
    return kwargs


def with_old_keywords(function: FunctionType, renames: Renames) -> Callable[..., Any]:
    """Wrap `function` so that it accepts the old names of its parameters. Return it unchanged if no
    parameter was renamed.
    """
    code = function.__code__
    names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    renames = {
        old: new
        for old, new in renames.items()
        if old not in names and (new in names or new == "-")
    }
    if not renames:
        return function

    def wrapper(*args: Any, **kwargs: Any) -> Any:
        if kwargs:
            rename_keywords(kwargs, renames, function.__qualname__)
        return function(*args, **kwargs)

    from functools import update_wrapper

    return update_wrapper(wrapper, function)


def add_old_attributes(names: dict[str, Any], table: dict[str, Renames]) -> None:
    """Add the deprecated attribute names and constructor keywords to the classes of a module."""
    for name, renames in table.items():
        cls = names.get(name)
        if not isinstance(cls, type):
            continue
        for old, new in renames.items():
            if new != "-" and not old.endswith("()"):
                setattr(cls, old, Alias(name, old, new))
        if isinstance(init := cls.__dict__.get("__init__"), FunctionType):
            setattr(cls, "__init__", with_old_keywords(init, arguments(renames)))  # noqa: B010
