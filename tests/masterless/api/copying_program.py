"""A user's program that copies and pickles each result type of the public API.

The arguments are the recordings to read. The program must run from standard input, because the
compatibility layer gives this project's own files other classes than it gives to programs.
"""

import copy
import pickle
import sys
from collections.abc import Callable, Iterator
from typing import Any

from msgspec import Struct

import masterless


class Echo(masterless.JsonRoom):
    name = "echo"

    def handle_call(self, state: Any, message: Any, room: masterless.RoomContext) -> Any:
        return message


def error_of(call: Callable[[], object]) -> Exception:
    try:
        call()
    except Exception as error:
        return error
    raise AssertionError("the call succeeded")


def parts_of(status: masterless.Status) -> Iterator[object]:
    yield from (status, status.view, *status.view.nodes.values(), *status.findings)
    if status.view.nodes and (engine := next(iter(status.view.nodes.values())).engine_info):
        yield engine
    for incident in status.incidents:
        yield from (incident, *incident.stages, *incident.milestones)


def results() -> Iterator[object]:
    with masterless.Simulation(3, seed=1, rooms=[Echo]) as cluster:
        client = cluster.client()
        yield client.put("key", "value")
        read = client.get("key")
        yield from (read, read.response)
        yield client.keys()
        client.open_room("room", "echo")
        yield client.call_room("room", {})
        client.put("key", "concurrent", context="")
        yield error_of(lambda: client.get("key").value)
        yield error_of(lambda: client.get("key", r=9))
        yield error_of(lambda: cluster.kill("no-such-node"))
        yield cluster.status().without("n1")
        cluster.kill("n3")
        cluster.run(5)
        yield from parts_of(cluster.status())
    yield masterless.OutcomeUnknownError("no response", "unreachable")
    yield masterless.Message("topic", b"text", "n1")
    yield masterless.Simulation.DEFAULT_CONFIG
    for path in sys.argv[1:]:
        with masterless.Recording(path) as recording:
            status = recording.status()
            facts = {type(fact.payload): fact for fact in recording.facts()}
        yield from parts_of(status)
        for fact in facts.values():
            yield from (fact, fact.id)


def assert_same(original: Any, duplicate: Any) -> None:
    """Compare two objects in depth, including the class of each part."""
    assert type(duplicate) is type(original), (original, duplicate)
    if isinstance(original, Struct):
        for name in original.__struct_fields__:
            assert_same(getattr(original, name), getattr(duplicate, name))
    elif isinstance(original, dict):
        assert_same(list(original.items()), list(duplicate.items()))
    elif isinstance(original, (list, tuple)):
        for pair in zip(original, duplicate, strict=True):
            assert_same(*pair)
        assert getattr(duplicate, "__dict__", None) == getattr(original, "__dict__", None)
    elif type(original).__eq__ is object.__eq__ and hasattr(original, "__dict__"):
        assert str(duplicate) == str(original)
        if duplicate is not original:
            assert_same(vars(original), vars(duplicate))
    else:
        assert duplicate == original, (original, duplicate)


if __name__ == "__main__":
    for result in results():
        for duplicate in (pickle.loads(pickle.dumps(result)), copy.deepcopy(result)):
            assert_same(result, duplicate)
            assert not isinstance(result, Struct) or duplicate == result, type(result)
        assert_same(result, copy.copy(result))
        sys.stdout.write(f"{type(result).__name__}\n")
