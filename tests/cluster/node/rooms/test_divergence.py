"""A room whose states can't be merged keeps all of them, until a user chooses one."""

from __future__ import annotations

import pytest

import masterless
from cluster.node.rooms.behaviour import CrashError
from cluster.node.rooms.json_room import JsonBehaviour
from cluster.values.rooms import Durability
from cluster.values.voters import StrictQuorum
from tests.cluster.node.rooms.orders import Concatenated, add, start

pytestmark = pytest.mark.usefixtures("restore_behaviours")


def fail(*_arguments) -> None:
    raise ValueError("no rule")


def diverge(monkeypatch, kind: str, keep: Durability = "checkpoint", *, restarts: bool = False):
    """Return a healed cluster whose room has acknowledged an order on each side, and those orders."""
    simulation, (home, second, third) = start(kind, keep)
    monkeypatch.setattr(Concatenated, "merge", fail)
    with monkeypatch.context() as patch:  # The majorities fail to overlap.
        patch.setattr(StrictQuorum, "is_met_by", lambda *_: True)
        simulation.split(home, second)
        simulation.run(6)
        assert add(simulation, home, third) == [home, third]
        if restarts:  # No instance can report that it has acknowledged the change.
            simulation.kill(home)
    if restarts:
        simulation.start(home)
    simulation.heal()
    simulation.run(15)
    return simulation, {home, third}


def states_by_last_item(simulation: masterless.Simulation) -> dict[str, dict]:
    rows = simulation.client().room_states("shop").value["states"]
    return {row["state"]["items"][-1]: row for row in rows}


def error_of(request, *arguments, **options) -> str:
    with pytest.raises(masterless.RequestError) as raised:
        request("shop", *arguments, **options)
    return raised.value.code


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "keep", "restarts"),
    [
        ("orders", "checkpoint", False),
        ("orders", "checkpoint", True),
        ("concatenated", "checkpoint", False),
        ("concatenated", "checkpoint", True),
        ("concatenated", "memory", False),
    ],
)
@pytest.mark.parametrize("choice", [min, max])
def test_a_diverged_room_stops_and_continues_with_the_chosen_state(
    monkeypatch, kind, keep, restarts, choice
) -> None:
    simulation, orders = diverge(monkeypatch, kind, keep, restarts=restarts)
    client = simulation.client()
    assert (
        error_of(client.call_room, {}) == error_of(client.open_room, kind, keep=keep) == "diverged"
    )
    status = simulation.status()
    assert not status.healthy
    assert "`shop`" in status.verdict
    for node in simulation.nodes:
        simulation.kill(node)
    for node in simulation.nodes:
        simulation.start(node)
    simulation.run(10)
    states = states_by_last_item(simulation)
    assert states.keys() == orders
    client.resolve_room("shop", states[choice(orders)]["id"])
    simulation.run(70)
    assert client.call_room("shop", {}).value == states[choice(orders)]["state"]["items"]
    assert simulation.status().healthy
    assert error_of(client.room_states) == "not diverged"


@pytest.mark.slow
def test_a_corrected_merge_combines_the_states_when_the_room_is_opened(monkeypatch) -> None:
    simulation, orders = diverge(monkeypatch, "concatenated")
    monkeypatch.undo()
    assert error_of(simulation.client().call_room, {}) == "diverged"
    simulation.client().open_room("shop", "concatenated")
    assert set(simulation.client().call_room("shop", {}).value) == {"first", *orders}


@pytest.mark.slow
def test_an_identifier_of_other_states_chooses_nothing(monkeypatch) -> None:
    simulation, orders = diverge(monkeypatch, "orders")
    assert error_of(simulation.client().resolve_room, "1-00000000") == "no such state"
    assert states_by_last_item(simulation).keys() == orders


@pytest.mark.slow
def test_a_diverged_room_can_be_closed_and_opened_again(monkeypatch) -> None:
    simulation, _ = diverge(monkeypatch, "orders")
    simulation.client().close_room("shop")
    assert error_of(simulation.client().call_room, {}) == "no such room"
    simulation.client().open_room("shop", "orders")
    assert simulation.client().call_room("shop", {}).value == []


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["stop", "kill"])
def test_states_that_fit_no_record_keep_the_room_stopped_without_its_home(monkeypatch, fault):
    def add_large(_room, state, message, _context):
        state.setdefault("items", []).append(message.get("add"))
        state["padding"] = "x" * 600_000

    monkeypatch.setattr(Concatenated, "handle_call", add_large)
    simulation, orders = diverge(monkeypatch, "concatenated", "memory")
    assert states_by_last_item(simulation).keys() == orders
    home = simulation.client().room_states("shop").node
    getattr(simulation, fault)(home)
    simulation.run(7)
    client = simulation.client(max(orders - {home}))
    assert error_of(client.call_room, {}) == error_of(client.open_room, keep="memory") == "diverged"
    listing = client.room_states("shop").value
    assert (len(listing["states"]), listing["absent"]) == ((2, 0) if fault == "stop" else (1, 1))
    client.resolve_room("shop", listing["states"][0]["id"])
    client.call_room("shop", {})


@pytest.mark.parametrize("value", [{1}, float("nan")])
def test_a_merge_whose_result_is_not_json_has_failed(monkeypatch, value):
    monkeypatch.setattr(Concatenated, "merge", lambda *_: {"items": value})
    with pytest.raises(CrashError):
        JsonBehaviour(Concatenated()).merge(b"{}", b'{"items":[]}')
