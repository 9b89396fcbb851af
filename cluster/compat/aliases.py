"""Applies `old_arguments.tsv`: old names for attributes and for keyword arguments.

A class gets its old attributes, and the old keywords of its `__init__`, when its module is imported.
Functions, methods and Structs accept old keywords only after a program has imported them by an old
path or has read them by an old name, because some of them are called for every message.

The project calls only new names. If a user's subclass overrides an old name, `__init_subclass__`
therefore stores the override under the new name too.
"""

from __future__ import annotations

import sys
from types import FunctionType, MemberDescriptorType, MethodType

from cluster.compat.tables import Renames, arguments

TYPE_CHECKING = False  # importing `typing` would slow down start-up
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

ROOT = __file__.rsplit("/", 3)[0] + "/"
OWN_PACKAGES = ("cluster", "tui", "talk", "masterless_addons", "tests")
_KIND_FLAGS = 0x20 | 0x80 | 0x200
"""CO_GENERATOR, CO_COROUTINE and CO_ASYNC_GENERATOR. Every command loads this module, and most
commands don't need `inspect`, which defines these flags.
"""


def deprecated(message: str, depth: int = 1) -> None:
    """Issue a DeprecationWarning for the code that is `depth` frames above the caller."""
    from warnings import warn

    warn(message, DeprecationWarning, stacklevel=depth + 2)


class ReadAlias:
    """A descriptor that forwards reads of a deprecated attribute to its new name."""

    def __init__(self, old: str, new: str, warning: str) -> None:
        self.old, self.new = old, new
        self._warning = warning

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        target: Any = owner if instance is None else instance
        overrider = self._last_overrider(owner or type(instance))
        # An override hides this descriptor, so the caller used `super()`. A normal lookup of the new
        # name would find the override again.
        # pyrefly: ignore[invalid-argument]
        if overrider is not None and hasattr(super(overrider, owner), self.new):
            # pyrefly: ignore[invalid-argument]
            target = super(overrider, target)
        if instance is None:
            return self._adapt(getattr(target, self.new, self))
        deprecated(self._warning)
        return self._adapt(getattr(target, self.new))

    def _adapt(self, value: Any) -> Any:
        """Return the value that a program receives for the old name."""
        return value

    def _last_overrider(self, cls: type) -> type | None:
        """Return the last class in the method resolution order that hides this descriptor."""
        overrider = None
        for base in cls.__mro__:
            if self.old in vars(base):
                if isinstance(vars(base)[self.old], ReadAlias):
                    break
                overrider = base
        return overrider


class Alias(ReadAlias):
    """A descriptor that forwards reads and writes of a deprecated attribute to its new name.

    A method that is read by its old name also accepts the old names of its parameters.
    """

    def __init__(self, old: str, new: str, warning: str, renames: Renames) -> None:
        super().__init__(old, new, warning)
        self._renames = renames
        self._wrappers: dict[FunctionType, Callable[..., Any]] = {}

    def _adapt(self, value: Any) -> Any:
        if isinstance(value, MethodType):
            return MethodType(self._adapt(value.__func__), value.__self__)
        if isinstance(value, FunctionType) and value.__name__ == self.new:
            if value not in self._wrappers:
                self._wrappers[value] = with_old_keywords(value, arguments(self._renames))
            return self._wrappers[value]
        return value

    def __set__(self, instance: object, value: object) -> None:
        deprecated(self._warning)
        setattr(instance, self.new, value)


def _is_own_class(cls: type) -> bool:
    package = cls.__module__.partition(".")[0]
    if package != "tests":
        return package in OWN_PACKAGES
    # Other projects also have a package with this name.
    return str(getattr(sys.modules.get(cls.__module__), "__file__", "")).startswith(ROOT)


def _connect_override(cls: type, alias: ReadAlias) -> None:
    """If a user's class overrides only the old name of a member, give the override the new name too."""
    old, new = alias.old, alias.new
    nearest = next(base for base in cls.__mro__ if old in vars(base) or new in vars(base))
    if new in vars(nearest) or _is_own_class(nearest):
        return
    own = [vars(base) for base in cls.__mro__ if _is_own_class(base)]
    if next(members[old] for members in own if old in members) is not alias:
        return  # a subclass in this project has its own member with the old name
    replaced = [members[new] for members in own if new in members]
    if not replaced or isinstance(replaced[0], MemberDescriptorType):
        return  # the name belongs to a field
    setattr(cls, new, vars(nearest)[old])
    deprecated(f"{nearest.__qualname__}.{old} overrides a member that is now {new}", 2)


def add_aliases(cls: type[Any], aliases: list[ReadAlias]) -> None:
    """Add aliases for deprecated member names to a class.

    Subclasses that are defined later can still override a member by using its old name. Raises
    TypeError if the class defines a member with an old name, because the alias would replace it.
    """
    for alias in aliases:
        if not isinstance(vars(cls).get(alias.old, alias), ReadAlias):
            raise TypeError(
                f"{cls.__module__}.{cls.__qualname__} defines {alias.old}, which earlier releases "
                f"used for {alias.new} (see cluster/compat/old_arguments.tsv). Choose another name."
            )
        setattr(cls, alias.old, alias)
    previous = vars(cls).get("__init_subclass__")

    def init_subclass(subclass: type, /, **kwargs: Any) -> None:
        if previous is None:
            # pyrefly: ignore[invalid-argument]
            super(cls, subclass).__init_subclass__(**kwargs)
        else:
            previous.__get__(None, subclass)(**kwargs)
        if not _is_own_class(subclass):
            for alias in aliases:
                _connect_override(subclass, alias)

    if aliases:
        setattr(cls, "__init_subclass__", classmethod(init_subclass))  # noqa: B010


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


def with_kind_of(function: object, wrapper: Any) -> Any:
    """Make `inspect` and `unittest.mock` recognize a wrapper that returns the coroutine or the
    generator of `function`.

    An `async def` wrapper would report invalid and deprecated arguments only when it is awaited.
    The result therefore keeps its instructions, and gets only the code flags that name the kind.
    """
    if not isinstance(function, FunctionType) or not isinstance(wrapper, FunctionType):
        return wrapper
    code, kind = wrapper.__code__, function.__code__.co_flags & _KIND_FLAGS
    if not kind or code.co_flags & _KIND_FLAGS:
        return wrapper
    marked = FunctionType(
        code.replace(co_flags=code.co_flags | kind),
        wrapper.__globals__,
        argdefs=wrapper.__defaults__,
        closure=wrapper.__closure__,
    )
    for name in ("__name__", "__qualname__", "__module__", "__doc__", "__dict__", "__kwdefaults__"):
        setattr(marked, name, getattr(wrapper, name))
    return marked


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

    return update_wrapper(with_kind_of(function, wrapper), function)


def add_old_attributes(names: dict[str, Any], table: dict[str, Renames]) -> None:
    """Add the deprecated attribute names and constructor keywords to the classes of a module."""
    for name, renames in table.items():
        cls = names.get(name)
        if not isinstance(cls, type):
            continue
        aliases: list[ReadAlias] = [
            Alias(old, new, f"{name}.{old} is now {new}", renames)
            for old, new in renames.items()
            if new != "-" and not old.endswith("()")
        ]
        add_aliases(cls, aliases)
        if isinstance(init := cls.__dict__.get("__init__"), FunctionType):
            setattr(cls, "__init__", with_old_keywords(init, arguments(renames)))  # noqa: B010
