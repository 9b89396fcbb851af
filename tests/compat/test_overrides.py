"""Tests that a subclass in an external program can still override a renamed method or property
under its old name.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from importlib import import_module
from inspect import getattr_static
from types import FunctionType
from typing import Any

import pytest

from cluster.compat.aliases import add_old_attributes
from cluster.compat.restore import ROWS
from cluster.compat.tables import MOVED, RENAMED
from tests.compat.names import old

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

PROGRAM = "program"
"""The `__module__` value that makes a test class look as if an external program defined it."""


class Base:
    label = ""

    def __init_subclass__(cls, label: str = "") -> None:
        cls.label = label

    def __init__(self) -> None:
        self.items = ["field"]

    def poll(self) -> str:
        return "base"

    @property
    def size(self) -> int:
        return 1

    @classmethod
    def create(cls) -> str:
        return cls.__name__


class Derived(Base):
    def poll(self) -> str:
        return "derived"


class Abstract(ABC):
    @abstractmethod
    def poll(self) -> str: ...


add_old_attributes(
    globals(),
    {
        "Base": {"look": "poll", "held": "size", "make": "create", "things": "items"},
        "Abstract": {"look": "poll"},
    },
)


def test_new_name_calls_the_override_and_super_calls_the_nearest_base() -> None:
    with pytest.warns(DeprecationWarning, match="look overrides a member that is now poll") as log:

        class Custom(Derived):
            __module__ = PROGRAM

            def look(self) -> str:
                return f"custom {super().look()}"

    assert [warning.filename for warning in log] == [__file__]
    assert Custom().poll() == Custom().look() == "custom derived"
    assert Derived().look() == "derived"


def test_property_and_class_method_can_be_overridden() -> None:
    class Custom(Base):
        __module__ = PROGRAM

        @property
        def held(self) -> int:
            return super().held + 10

        @classmethod
        def make(cls) -> str:
            return super().make().upper()

    assert (Custom().size, Custom.create()) == (11, "CUSTOM")


def test_each_override_in_a_chain_of_old_and_new_names_runs_once() -> None:
    class First(Base):
        __module__ = PROGRAM

        def look(self) -> str:
            return f"first {Base.look(self)}"

    class Second(First):
        __module__ = PROGRAM

        def look(self) -> str:
            return f"second {super().look()}"

    class Third(Second):
        __module__ = PROGRAM

        def poll(self) -> str:
            return f"third {super().poll()}"

    assert Third().poll() == "third second first base"


def test_mixin_can_provide_the_override() -> None:
    class Mixin:
        __module__ = PROGRAM

        def look(self) -> str:
            return f"mixin {super().look()}"

    class Custom(Mixin, Base):
        __module__ = PROGRAM

    assert Custom().poll() == "mixin base"


def test_old_name_implements_an_abstract_method() -> None:
    class Custom(Abstract):
        __module__ = PROGRAM

        def look(self) -> str:
            return "custom"

    assert Custom().poll() == "custom"


def test_class_that_defines_both_names_keeps_both() -> None:
    class Custom(Base):
        __module__ = PROGRAM

        def look(self) -> str:
            return f"old {super().look()}"

        def poll(self) -> str:
            return f"new {self.look()}"

    assert Custom().poll() == "new old base"


def test_unrelated_member_of_a_project_class_is_not_an_override() -> None:
    class Own(Base):
        def look(self) -> str:
            return "unrelated"

    class Custom(Own):
        __module__ = PROGRAM

        def look(self) -> str:
            return "also unrelated"

    assert Own().poll() == Custom().poll() == "base"


def test_fields_and_class_keywords_are_unaffected() -> None:
    class Custom(Base, label="custom"):
        __module__ = PROGRAM

        @property
        def things(self) -> list[str]:
            return [*super().things, "more"]

    assert (Custom.label, Custom().items, Custom().things) == (
        "custom",
        ["field"],
        ["field", "more"],
    )


def renamed_members() -> list[tuple[Any, str, str]]:
    """Return (class, old name, new name) for each class member that the compatibility tables
    list as renamed.
    """
    members = [
        (vars(import_module(module)).get(name), old_name, new_name)
        for module, classes in RENAMED.items()
        for name, renames in classes.items()
        for old_name, new_name in renames.items()
        if not old_name.endswith("()")
    ]
    for row in ROWS.values():
        if row.kind == "alias":
            place, _, old_name = row.place.rpartition(".")
            # The compatibility layer adds a class's old members when it is imported by its old path.
            old(place)
            module, name = MOVED.locate(*place.split(":"))
            members.append((vars(import_module(module)).get(name), old_name, row.argument))
    return members


def test_every_renamed_method_and_property_can_be_overridden() -> None:
    def override(_self: object) -> None: ...

    methods = [
        (cls, old_name, new_name)
        for cls, old_name, new_name in renamed_members()
        if isinstance(cls, type) and not hasattr(cls, "__members__")  # An enum can't be subclassed.
        if isinstance(getattr_static(cls, new_name, None), FunctionType | property)
    ]
    assert len(methods) > 100
    ignored = []
    for cls, old_name, new_name in methods:
        custom = type(cls)("Custom", (cls,), {"__module__": PROGRAM, old_name: override})
        if getattr_static(custom, new_name) is not override:
            ignored.append(f"{cls.__name__}.{old_name}")
    assert not ignored


def test_old_method_name_accepts_old_keywords_without_an_import_of_the_class() -> None:
    class Link:
        def set_delay(self, delay_us: int) -> int:
            return delay_us

    add_old_attributes({"Link": Link}, {"Link": {"slow": "set_delay", "late_us()": "delay_us"}})
    link = Link()
    assert (link.slow(late_us=5), link.slow(6), Link.slow(link, late_us=7)) == (5, 6, 7)
    assert link.slow == link.slow  # A program can remove the method from a list of callbacks.
