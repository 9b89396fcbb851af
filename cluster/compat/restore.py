"""Looks up an old name, and applies its row of `restored_names.tsv`.

A row has three columns: the old path (`module:name` or `module:Class.member`), a kind and an
argument. The kinds are:

- `value`: a constant. The argument is a Python literal.
- `object`: the argument is the path of an object that takes the place of the old one.
- `property`: like `object`, for a property that hides an attribute of each instance.
- `alias`: a member that reads the attribute in the argument.
- `field`: an attribute that each instance still has, but that the class no longer declares.
- `signature`: the argument lists the old parameters, as `signatures.OldSignature` describes.
- `overload`: the argument is the path of a function that handles the old calls of a method.
- `wrapper`: the argument is the path of a function that receives the current object and returns
  a replacement.
- `removed`: using the name raises `errors.RemovedError`. The argument is the path of its successor.

The module of a row needs a row in `old_imports.tsv`. The name `__main__` stands for `python -m module`,
and its argument is the module or the function to run.

Classes get their missing members when a program first uses any old name. A method that still exists
is wrapped only after a program has looked up its class, so other classes run at full speed.
"""

from __future__ import annotations

import sys
from ast import literal_eval
from functools import cache, cached_property
from importlib import import_module
from inspect import getattr_static
from pkgutil import resolve_name
from types import FunctionType, ModuleType
from typing import Any, NamedTuple, Never

from cluster.compat import signatures
from cluster.compat.aliases import (
    ReadAlias,
    add_aliases,
    deprecated,
    with_kind_of,
    with_old_keywords,
)
from cluster.compat.errors import RemovedAttributeError, RemovedCallError, RemovedNameError
from cluster.compat.shim import AFTER_IMPORT
from cluster.compat.tables import MOVED, RENAMED, Renames, arguments, read_lines


class Row(NamedTuple):
    """A row of `restored_names.tsv`."""

    place: str
    kind: str
    argument: str

    def refuse_call(self, *_args: object, **_kwargs: object) -> Never:
        raise RemovedCallError(self.place, self.argument)


ROWS = {row.place: row for row in (Row(*s.split("\t")) for s in read_lines("restored_names.tsv"))}
_MEMBERS: dict[str, dict[str, Row]] = {}
"""The rows of class members, by old path of the class and then by member."""
for _row in ROWS.values():
    if "." in _row.place.partition(":")[2]:
        _class, _, _member = _row.place.rpartition(".")
        _MEMBERS.setdefault(_class, {})[_member] = _row
_WRAPPING_KINDS = ("signature", "overload", "wrapper")
_MISSING = object()


class _RestoredMember:
    """A descriptor for a class member that was removed. Its compatibility adapter is imported on
    first use.
    """

    def __init__(self, row: Row) -> None:
        self._row = row

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        place, kind, argument = self._row
        if kind == "removed":
            raise RemovedAttributeError(place, argument)
        if instance is not None:
            deprecated(f"{place} is deprecated")
        if kind == "value":
            return literal_eval(argument)
        if kind == "object":
            value = resolve_name(argument)
            bind = getattr(type(value), "__get__", None)
            return value if bind is None else bind(value, instance, owner)
        if instance is None:
            return self
        raise AttributeError(f"{place} has not been set")


class _RestoredProperty(_RestoredMember):
    """A descriptor for a `property` row. It issues no warning, because current code uses it too."""

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        return self._target.__get__(instance, owner)

    def __set__(self, instance: object, value: object) -> None:
        self._target.__set__(instance, value)

    @cached_property
    def _target(self) -> property:
        return resolve_name(self._row.argument)


@cache
def _add_missing_members() -> None:
    """Add removed methods and attributes back to their classes, for backward compatibility. Classes
    that are already imported are patched now, and other classes are patched when they are imported.
    """
    classes: dict[str, list[tuple[str, dict[str, Row]]]] = {}
    for place, members in _MEMBERS.items():
        module, name = MOVED.locate(*place.split(":"))
        classes.setdefault(module, []).append((name, members))

    def add(module: ModuleType) -> None:
        for name, members in classes[module.__name__]:
            cls = vars(module).get(name)
            for member, row in members.items() if cls is not None else ():
                if getattr_static(cls, member, _MISSING) is not _MISSING:
                    continue
                if row.kind == "alias":
                    alias = ReadAlias(member, row.argument, f"{row.place} is deprecated")
                    add_aliases(vars(module)[name], [alias])
                elif row.kind == "property":
                    setattr(cls, member, _RestoredProperty(row))
                else:
                    setattr(cls, member, _RestoredMember(row))

    for module in classes:
        AFTER_IMPORT[module] = add
        if module in sys.modules:
            add(sys.modules[module])


def _wrap_function(current: Any, row: Row, renames: Renames) -> Any:
    if row.kind == "signature":
        old = signatures.OldSignature(row.argument, renames)
        return signatures.with_old_signature(current, old)
    if row.kind == "wrapper":
        renamed = isinstance(current, FunctionType) and with_old_keywords(current, renames)
        return with_kind_of(current, resolve_name(row.argument)(renamed or current))
    handler = row.refuse_call if row.kind == "removed" else resolve_name(row.argument)
    return signatures.overloaded(current, handler)


def _wrap_methods(cls: type, members: dict[str, Row], renames: Renames) -> None:
    for name, method in list(vars(cls).items()) if renames else ():
        if isinstance(method, FunctionType) and name != "__init__" and name not in members:
            setattr(cls, name, with_old_keywords(method, renames))
    for old_name, row in members.items():
        member = getattr_static(cls, old_name)
        name = member.new if isinstance(member, ReadAlias) and row.kind != "alias" else old_name
        method = getattr_static(cls, name, member)
        if row.kind in (*_WRAPPING_KINDS, "removed") and not isinstance(method, _RestoredMember):
            setattr(cls, name, _wrap_function(method, row, renames))


def with_renames(value: Any, words: Renames, members: dict[str, Row] | None = None) -> Any:
    """Wrap a function or a class so that it accepts the old keyword names in `words`."""
    renames = arguments(words)
    if not isinstance(value, type):
        return with_old_keywords(value, renames) if renames else value
    _wrap_methods(value, members or {}, renames)
    is_record = hasattr(value, "__struct_fields__") or hasattr(value, "_fields")
    return _with_old_fields(value, tuple(renames.items())) if renames and is_record else value


@cache
def _adapt(place: str, current: Any) -> Any:
    """Wrap a class or function so that it still accepts the arguments of an earlier release.
    `place` is its import path in that release.
    """
    row = ROWS.get(place)
    module_renames = RENAMED.get(getattr(current, "__module__", ""), {})
    words = module_renames.get(getattr(current, "__qualname__", ""), {})
    if row is None:
        return with_renames(current, words, _MEMBERS.get(place))
    renames = arguments(words)
    if not isinstance(current, type):
        return _wrap_function(current, row, renames)
    _wrap_methods(current, _MEMBERS.get(place, {}), renames)
    if row.kind == "signature":
        old = signatures.OldSignature(row.argument, renames)
        return signatures.record_with_old_signature(current, old)
    return resolve_name(row.argument)(current)


@cache
def _with_old_fields(record: Any, renames: tuple[tuple[str, str], ...]) -> Any:
    """Return a substitute class that accepts the old field names of a Struct or a NamedTuple. The
    result is cached, so that all old import paths share one class.
    """
    return signatures.record_with_old_keywords(record, dict(renames))


def _current(module: str, name: str) -> Any:
    """Look up an old name in `old_imports.tsv`, and return the object that has replaced it. Return
    `_MISSING` if there is none.
    """
    new_module, new_name = MOVED.locate(module, name)
    if new_module == "-" or (new_module, new_name) == (module, name):
        return _MISSING
    first, *rest = new_name.split(".")
    successor = import_module(new_module)
    value = vars(successor).get(first, _MISSING)
    if value is _MISSING:
        value = getattr(successor, first, _MISSING)  # the successor may have lost the name too
    for part in rest:
        value = getattr(value, part)
    return value


def _adapt_if_callable(place: str, value: Any) -> Any:
    needs_adapter = isinstance(value, type | FunctionType) or place in ROWS
    return _adapt(place, value) if needs_adapter else value


def look_up(module: str, name: str) -> Any:
    """Return the value of a deprecated name that `module` no longer defines."""
    place = f"{module}:{name}"
    row = ROWS.get(place)
    if row is not None and row.kind in ("value", "object"):
        _add_missing_members()
        deprecated(f"{module}.{name} is deprecated", 3)
        return literal_eval(row.argument) if row.kind == "value" else resolve_name(row.argument)
    if row is not None and row.kind == "removed":
        raise RemovedNameError(place, row.argument)
    value = _current(module, name)
    if value is _MISSING and f"{module}.{name}" in MOVED:
        return import_module(f"{module}.{name}")  # An import of another module used to load it.
    if value is _MISSING:
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    _add_missing_members()
    deprecated(f"{module}.{name} is now {'.'.join(MOVED.locate(module, name))}", 3)
    return _adapt_if_callable(place, value)


def look_up_shared(module: ModuleType, name: str) -> Any:
    """Return the object for a name whose meaning has changed since an earlier release. The object
    accepts both the old and the current arguments. `shared_names.tsv` lists these names.
    """
    value = _current(module.__name__, name)
    _add_missing_members()
    place = f"{module.__name__}:{name}"
    return _adapt_if_callable(place, vars(module)[name] if value is _MISSING else value)


def public_names(module: str) -> list[str]:
    """Return the names that `from module import *` imports."""
    successor, moved = MOVED.get(module) or (module, {})
    names = {*vars(sys.modules[module]), *moved}
    if successor != "-":
        names.update(vars(import_module(successor)))
    for place, row in ROWS.items():
        old_module, _, name = place.partition(":")
        if old_module == module and "." not in name:
            names.add(name)
            if row.kind == "removed":
                names.remove(name)
    return sorted(name for name in names if not name.startswith("_"))


def run_main(module: str) -> None:
    """Run `python -m module` for a module that no longer exists."""
    from runpy import run_module

    row = ROWS.get(f"{module}:__main__")
    if row is None:
        return  # the module did nothing when it was run
    if ":" in row.argument:
        raise SystemExit(resolve_name(row.argument)())
    run_module(row.argument, run_name="__main__", alter_sys=True)
