"""No current name has the spelling of an old name that the import hook serves.

After such a collision, either current code reaches the alias, or an old program reaches the new
definition. The fix is to choose another name for the new definition.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from importlib import import_module
from inspect import getattr_static, getsource, unwrap
from pkgutil import resolve_name
from types import FunctionType, ModuleType

import pytest

from cluster.compat import restore
from cluster.compat.aliases import ReadAlias, _is_own_class, add_old_attributes
from cluster.compat.tables import MOVED, RENAMED, SHARED

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def defines_member(cls: type, name: str) -> bool:
    """Return whether a class itself defines `name`, in its body or by assigning to `self`."""
    if name in vars(cls) and not isinstance(vars(cls)[name], ReadAlias):
        return True
    assignment = re.compile(rf"\bself\.{name}(: [^=\n]+|(, [\w.]+)*) = ")
    for member in vars(cls).values():
        if not isinstance(member, FunctionType):
            continue
        method = unwrap(member)
        if name in method.__code__.co_names and assignment.search(getsource(method)):
            return True
    return False


def own_subclasses(cls: type) -> Iterator[type]:
    for subclass in type.__subclasses__(cls):
        if _is_own_class(subclass) and "compat" not in subclass.__module__.split("."):
            yield subclass
            yield from own_subclasses(subclass)


def alias_collisions(cls: type) -> Iterator[str]:
    """Yield each member of a class, its bases or its subclasses that has the name of an alias."""
    aliases = [name for name, member in vars(cls).items() if isinstance(member, ReadAlias)]
    for relative in (*cls.__mro__, *own_subclasses(cls)):
        for name in aliases:
            if defines_member(relative, name):
                yield f"{relative.__name__}.{name}"


def hidden_module_names(module: ModuleType) -> Iterator[str]:
    """Yield each global of a module that hides an old name with another meaning."""
    _, moved = MOVED.get(module.__name__) or ("", {})
    shared = SHARED.get(module.__name__, "").split("\t")
    for name, value in list(vars(module).items()):
        place = f"{module.__name__}:{name}"
        if name in shared or isinstance(value, ModuleType):
            continue
        if name in moved:
            new_module, new_name = moved[name]
            successor = vars(import_module(new_module)).get(new_name)
            if value != (successor or resolve_name(f"{new_module}:{new_name}")):
                yield place
        elif place in restore.ROWS and restore.ROWS[place].kind in ("value", "object"):
            yield place


def test_no_member_has_the_name_of_an_alias() -> None:
    modules = {name: import_module(name) for name in RENAMED}
    found: list[str] = []
    for module, names in RENAMED.items():
        for name in names:
            cls = vars(modules[module]).get(name)
            if isinstance(cls, type):
                found += alias_collisions(cls)
    assert found == []


def test_no_member_hides_a_restored_member() -> None:
    found: list[str] = []
    for place, rows in restore._MEMBERS.items():
        module, name = MOVED.locate(*place.split(":"))
        cls = vars(import_module(module)).get(name)
        for member_name, row in rows.items():
            member = getattr_static(cls, member_name, None)
            is_current = not isinstance(member, ReadAlias | restore._RestoredMember | None)
            if is_current and row.kind in ("value", "object", "property", "alias"):
                found.append(row.place)
    assert found == []


def test_no_global_hides_an_old_name_of_its_module() -> None:
    found: list[str] = []
    for module in MOVED:
        found += hidden_module_names(import_module(module))
    assert found == []


def test_an_alias_does_not_replace_a_method() -> None:
    class Queue:
        def depth(self) -> int:
            return 1

    with pytest.raises(TypeError, match="depth"):
        add_old_attributes({"Queue": Queue}, {"Queue": {"depth": "count"}})
    assert Queue().depth() == 1


def test_inherited_members_and_instance_attributes_are_collisions() -> None:
    class Base:
        size = 0

    class Queue(Base):
        def __init__(self) -> None:
            self.depth: int = 0

    add_old_attributes({"Queue": Queue}, {"Queue": {"depth": "a", "size": "b", "unused": "c"}})
    assert list(alias_collisions(Queue)) == ["Queue.depth", "Base.size"]


def test_a_new_global_with_an_old_name_is_a_collision() -> None:
    module = ModuleType("cluster.analysis.history")
    vars(module)["by_key"] = sorted
    assert list(hidden_module_names(module)) == ["cluster.analysis.history:by_key"]
