"""Keeps the names of earlier releases working, with a DeprecationWarning.

`install()` is called by the three packages. `old_imports.tsv` has a line for each module that moved or lost
names: its old path, the module that has its contents now (`-`: it was a folder), and names that are elsewhere
or called otherwise, as `old=module:new`.

`old_arguments.tsv` has a line for each function and class whose arguments, fields or methods are called
otherwise now: its old path as `module:name`, then `old=new` (`old()=new`: an argument only, no attribute;
`old=-`: it has no effect any more). Today's code pays nothing for it:

- When the module that has such a class now is imported, the class gets the old attributes as properties and,
  if it is no Struct, the old arguments of its constructor.
- Functions, methods and Structs take old arguments only where they are taken by an old import path, because
  some of them are called for every message.
"""

from __future__ import annotations

import sys
from importlib.machinery import ModuleSpec, PathFinder
from types import FunctionType

TYPE_CHECKING = False  # as in `typing`, which takes a moment to import
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from importlib.abc import Loader
    from types import ModuleType
    from typing import Any
else:
    Loader = object

Row = tuple[str, dict[str, tuple[str, str]]]
"""Of an old module: the one that has its contents, and where its other names are."""
_FOLDER = __file__.rpartition("/")[0]


class MovedNames:
    """`old_imports.tsv`; a line is taken apart when its module is asked for, as most never are."""

    def __init__(self) -> None:
        with open(_FOLDER + "/old_imports.tsv", encoding="utf-8") as file:
            lines = file.read().splitlines()
        self._rest = dict(line.split("\t", 1) for line in lines)
        self.folders = {name.rpartition(".")[0] for name in self._rest}

    def __iter__(self) -> Iterator[str]:
        return iter(self._rest)

    def get(self, module: str) -> Row | None:
        rest = self._rest.get(module)
        if rest is None:
            return None
        new, *pairs = rest.split("\t")
        names: dict[str, tuple[str, str]] = {}
        for pair in pairs:
            old_name, _, place = pair.partition("=")
            where, _, name = place.partition(":")
            names[old_name] = (where, name)
        return new, names


Words = dict[str, str]
"""Old name -> new name."""
Arguments = dict[str, dict[str, Words]]
_arguments: Arguments = {}
"""Of the classes and functions of a module: what arguments, fields and methods were called, and are now."""


def read_arguments(moved: MovedNames) -> Arguments:
    """Today's module -> its functions and classes -> their words."""
    with open(_FOLDER + "/old_arguments.tsv", encoding="utf-8") as file:
        table: Arguments = {}
        rows: dict[str, Row] = {}
        for line in file:
            place, *pairs = line.rstrip("\n").split("\t")
            module, _, name = place.partition(":")
            if module not in rows:
                rows[module] = moved.get(module) or (module, {})
            new, names = rows[module]
            where, now = names.get(name, (new, name))
            words = table.setdefault(where, {}).setdefault(now, {})
            words.update((old, word) for old, _, word in (pair.partition("=") for pair in pairs))
        return table


def _getter(old: str, new: str, names: dict[str, tuple[str, str]]) -> Callable[[str], object]:
    def get(name: str) -> object:
        where, now = names.get(name, (new, name))
        if where == "-" or name.startswith("__") or (where, now) == (old, name):
            raise AttributeError(f"module {old!r} has no attribute {name!r}")
        from importlib import import_module
        from warnings import warn

        value: object = import_module(where)
        for part in now.split("."):
            value = getattr(value, part)
        warn(f"{old}.{name} is now {where}.{now}", DeprecationWarning, stacklevel=2)
        words = _arguments.get(getattr(value, "__module__", ""), {}).get(now)
        return value if words is None else as_it_was(value, words)

    return get


class _MovedLoader(Loader):
    """Makes an old module: nothing of its own, every name taken from where it is now."""

    def __init__(self, new: str, names: dict[str, tuple[str, str]]) -> None:
        self._row = (new, names)

    def create_module(self, spec: ModuleSpec) -> None:  # noqa: ARG002
        return None

    def exec_module(self, module: ModuleType) -> None:
        module.__dict__["__getattr__"] = _getter(module.__name__, *self._row)


class _WithOldNames(Loader):
    """Runs a module that still exists, then adds the names that it and its classes had."""

    def __init__(self, usual: Loader, old: _MovedLoader | None) -> None:
        self._usual = usual
        self._old = old

    def __getattr__(self, name: str) -> object:
        return getattr(self._usual, name)

    def create_module(self, spec: ModuleSpec) -> ModuleType | None:
        return self._usual.create_module(spec)

    def exec_module(self, module: ModuleType) -> None:
        self._usual.exec_module(module)
        if module.__name__ in _arguments:
            add_old_attributes(module.__dict__, _arguments[module.__name__])
        if self._old is not None and "__getattr__" not in module.__dict__:
            self._old.exec_module(module)


class _OldPaths:
    """First of all finders, for the paths of the table alone."""

    def __init__(self, table: MovedNames) -> None:
        self._table = table

    def find_spec(
        self,
        fullname: str,
        path: Sequence[str] | None,
        target: ModuleType | None = None,  # noqa: ARG002
    ) -> ModuleSpec | None:
        row = self._table.get(fullname)
        if row is None and fullname not in self._table.folders and fullname not in _arguments:
            return None
        spec = PathFinder.find_spec(fullname, path)
        if spec is None:
            return row and ModuleSpec(fullname, _MovedLoader(*row), is_package=True)
        if spec.submodule_search_locations is None and fullname in self._table.folders:
            spec.submodule_search_locations = []  # a module that was a folder
        if spec.loader and (row is not None or fullname in _arguments):
            spec.loader = _WithOldNames(spec.loader, _MovedLoader(*row) if row else None)
        return spec


# --- arguments, fields and methods ----------------------------------------------------------------


def _renamed(kwargs: dict[str, Any], words: Words, where: str) -> dict[str, Any]:
    from warnings import warn

    for old in words.keys() & kwargs.keys():
        new, value = words[old], kwargs.pop(old)
        if new == "-":
            warn(f"{where}: {old} has no effect any more", DeprecationWarning, stacklevel=3)
        else:
            warn(f"{where}: {old} is now {new}", DeprecationWarning, stacklevel=3)
            kwargs[new] = value
    return kwargs


def arguments(words: Words) -> Words:
    """Of the words of a table's line, what arguments were called."""
    return {old.removesuffix("()"): new for old, new in words.items()}


def _with_old_arguments(call: FunctionType, words: Words) -> Callable[..., Any]:
    code = call.__code__
    taken = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    words = {o: n for o, n in words.items() if o not in taken and (n in taken or n == "-")}
    if not words:
        return call

    def renaming(*args: Any, **kwargs: Any) -> Any:
        return call(*args, **(_renamed(kwargs, words, call.__qualname__) if kwargs else {}))

    from functools import update_wrapper

    return update_wrapper(renaming, call)


def _attribute(where: str, old: str, new: str) -> property:
    from warnings import warn

    def get(self: object) -> Any:
        warn(f"{where}.{old} is now {new}", DeprecationWarning, stacklevel=2)
        return getattr(self, new)

    def put(self: object, value: object) -> None:
        warn(f"{where}.{old} is now {new}", DeprecationWarning, stacklevel=2)
        setattr(self, new, value)

    return property(get, put)


def add_old_attributes(names: dict[str, Any], table: dict[str, Words]) -> None:
    """A module was imported: its classes get the attributes and constructors that they had."""
    for name, words in table.items():
        cls = names.get(name)
        if not isinstance(cls, type):
            continue
        for old, new in words.items():
            if new != "-" and not old.endswith("()"):
                setattr(cls, old, _attribute(name, old, new))
        if isinstance(start := cls.__dict__.get("__init__"), FunctionType):
            setattr(cls, "__init__", _with_old_arguments(start, arguments(words)))  # noqa: B010


_given: dict[object, Any] = {}


def as_it_was(value: Any, words: Words) -> Any:
    """A function or class that was taken by an old import path, with its old arguments too."""
    if value not in _given:
        _given[value] = _with_old_words(value, arguments(words))
    return _given[value]


def _with_old_words(value: Any, words: Words) -> Any:
    if isinstance(value, FunctionType):
        return _with_old_arguments(value, words)
    for name, method in list(vars(value).items()):
        if isinstance(method, FunctionType) and name != "__init__":
            setattr(value, name, _with_old_arguments(method, words))
    return _struct_as_it_was(value, words) if hasattr(value, "__struct_fields__") else value


def _struct_as_it_was(struct: Any, words: Words) -> Any:
    """Stands for a Struct: makes instances of it, and takes them for its own."""
    usual: Any = type(struct)

    def make(cls: Any, *args: Any, **kwargs: Any) -> Any:
        kwargs = _renamed(kwargs, words, struct.__name__)
        return struct(*args, **kwargs) if cls is stand_in else usual.__call__(cls, *args, **kwargs)

    def has_made(cls: Any, instance: object) -> bool:
        return (
            isinstance(instance, struct)
            if cls is stand_in
            else type.__instancecheck__(cls, instance)
        )

    meta = type(usual.__name__, (usual,), {"__call__": make, "__instancecheck__": has_made})
    stand_in: Any = meta(struct.__name__, (struct,), {"__module__": struct.__module__})
    return stand_in


def install() -> None:
    """Once a process."""
    if not any(isinstance(finder, _OldPaths) for finder in sys.meta_path):
        table = MovedNames()
        _arguments.update(read_arguments(table))
        sys.meta_path.insert(0, _OldPaths(table))
