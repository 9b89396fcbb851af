"""The shim's wrappers keep the kind of each function, such as a coroutine function or a static method."""

import inspect
import pickle
from collections.abc import Iterator
from importlib import import_module
from types import FunctionType
from unittest.mock import AsyncMock, create_autospec

import pytest

from cluster.compat.aliases import with_old_keywords
from cluster.compat.restore import ROWS
from cluster.compat.tables import MOVED, RENAMED, SHARED, read_lines
from tests.compat.names import old
from tests.compat.support import run_python

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

KIND_TESTS = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
FUNCTION_TYPES = (FunctionType, staticmethod, classmethod)

PRINT_KINDS = """
import pickle
from tests.compat.test_function_kinds import kinds_of_current_names
print(pickle.dumps(kinds_of_current_names()).hex())
"""


def kind_of(value: object) -> tuple[str, ...]:
    function = getattr(value, "__func__", value)
    return type(value).__name__, *(test.__name__ for test in KIND_TESTS if test(function))


def places_in_all_tables() -> Iterator[str]:
    for module in MOVED:
        yield from (f"{module}:{name}" for name in MOVED.get(module)[1])
    for module, names in SHARED.items():
        yield from (f"{module}:{name}" for name in names.split("\t") if not name.endswith("()"))
    yield from (line.partition("\t")[0] for line in read_lines("old_arguments.tsv"))
    for place in ROWS:
        module, _, path = place.partition(":")
        yield f"{module}:{path.partition('.')[0]}"


def current_object(place: str) -> object:
    """Return the object that the shim wraps for an old path, without using the shim."""
    module, name = MOVED.locate(*place.split(":"))
    is_replaced = place in ROWS and ROWS[place].kind in ("value", "object", "removed")
    is_also_submodule = place.replace(":", ".") in MOVED
    if module == "-" or is_replaced or is_also_submodule:
        return None
    return vars(import_module(module)).get(name)


def kinds_of_current_names() -> dict[tuple[str, str], tuple[str, ...]]:
    """Return the kind of each function and method, by old path and by name of the method."""
    kinds = {}
    for place in places_in_all_tables():
        value = current_object(place)
        members = vars(value) if isinstance(value, type) else {"": value}
        for name, member in members.items():
            if isinstance(member, FUNCTION_TYPES):
                kinds[place, name] = kind_of(member)
    return kinds


@pytest.mark.slow
def test_wrappers_of_all_tables_keep_the_kinds_of_a_process_without_old_names() -> None:
    expected = pickle.loads(bytes.fromhex(run_python("-c", PRINT_KINDS)))
    assert ("function", "iscoroutinefunction") in expected.values()
    changed = []
    for (place, name), kind in expected.items():
        value = old(place)
        if name:
            value = inspect.getattr_static(current_object(place), name)
        if kind_of(value) != kind:
            changed.append((place, name, kind, kind_of(value)))
    assert changed == []


def test_method_has_the_same_kind_under_its_old_name() -> None:
    for module, table in RENAMED.items():
        for name, renames in table.items():
            cls = vars(import_module(module)).get(name)
            for old_name, new_name in renames.items():
                method = inspect.getattr_static(cls, new_name, None)
                if isinstance(method, FunctionType) and not old_name.endswith("()"):
                    assert kind_of(getattr(cls, old_name)) == kind_of(method), (name, old_name)


async def test_wrapped_coroutine_function_checks_its_arguments_when_it_is_called() -> None:
    async def fetch(self, key):
        return key

    class Client:
        get = with_old_keywords(fetch, {"name": "key"})

    with pytest.warns(DeprecationWarning, match="key") as caught:
        pending = Client().get(name="cart")
    assert (await pending, caught[0].filename) == ("cart", __file__)
    with pytest.raises(TypeError):
        Client().get(unknown="cart")
    assert isinstance(create_autospec(Client).get, AsyncMock)


async def test_wrapped_generator_functions_yield_their_values() -> None:
    def count(limit):
        yield from range(limit)

    async def count_later(limit):
        yield limit

    renames = {"most": "limit"}
    assert list(with_old_keywords(count, renames)(most=2)) == [0, 1]
    assert [each async for each in with_old_keywords(count_later, renames)(most=2)] == [2]
