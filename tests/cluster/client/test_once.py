"""Tests that a write is applied only once, even if the client or a node retries it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from msgspec.structs import replace

import masterless
from cluster.client.network.transport import Transport
from cluster.client.protocol import (
    REPEAT_HEADER,
    WRITE_ID_HEADER,
    HttpReply,
    Request,
    TransportError,
)
from cluster.config import DEMO, ELEMENT_DOTS_MAX, RECEIPTS_MAX, SECOND, ArchitectureName
from cluster.protocol.records.typed_records import merged_crdt_state
from cluster.protocol.store.ring import partition_of

ARCHITECTURES: tuple[ArchitectureName, ...] = ("masterless", "majority", "failover", "primary", "single")  # fmt: skip
MANY = 3 * RECEIPTS_MAX


class Board(masterless.JsonRoom):
    """An actor that stores one text. A duplicate of an old `write` would overwrite a newer text."""

    name = "board"

    def init(self, state: Any, argument: Any, room: Any) -> None:
        state.update(text="", writes=0)

    def handle_call(self, state: Any, message: Any, room: Any) -> Any:
        if "write" in message:
            state["text"], state["writes"] = message["write"], state["writes"] + 1
        return dict(state)


class Interrupted(Transport):
    """A transport that makes the first attempt of a write time out, so that the client retries it.

    If `meanwhile` is set, the node applies the attempt, and `meanwhile` runs before the retry.
    Otherwise, the attempt is held back until `deliver` is called.
    """

    def __init__(
        self, cluster: masterless.Simulation, meanwhile: Callable[[], object] | None = None
    ) -> None:
        super().__init__(1)
        self._inner = cluster.client()._transport
        self._meanwhile = meanwhile
        self._held: tuple[str, Request] | None = None
        addresses = [f"{name}:1" for name in reversed(cluster.nodes)]
        self.client = masterless.Client(addresses, transport=self)

    def now(self) -> float:
        return self._inner.now()

    def sleep(self, seconds: float) -> None:
        self._inner.sleep(seconds)

    def send(self, address: str, request: Request) -> HttpReply:
        if request.method == "GET" or self._held is not None:
            return self._inner.send(address, request)
        self._held = address, request
        if self._meanwhile is not None:
            assert self.deliver().status in (200, 201)
            self._meanwhile()
        raise TransportError(address, "timeout", TimeoutError(), sent=True)

    def deliver(self) -> HttpReply:
        assert self._held is not None
        return self._inner.send(*self._held)


def restart_all(cluster: masterless.Simulation) -> None:
    for name in cluster.nodes:
        cluster.kill(name)
    for name in cluster.nodes:
        cluster.start(name)
    settle(cluster)


def settle(cluster: masterless.Simulation) -> None:
    cluster.run(3)
    cluster.wait_until_ready()


def owners(cluster: masterless.Simulation, key: str) -> list[str]:
    node = cluster._world.host("n1").node
    assert node is not None
    ring = node.placement.ring
    return list(ring.owners[partition_of(key.encode(), ring.partitions)])


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ARCHITECTURES)
def test_abandoned_attempts_do_not_undo_later_changes(architecture: ArchitectureName) -> None:
    cluster = masterless.Simulation(3, architecture=architecture, seed=1)
    client = cluster.client()
    put, delete, add, remove = attempts = [Interrupted(cluster) for _ in range(4)]
    client.put("deleted", "initial")
    client.update("removed", "set", {"add": ["a"]})
    put.client.put("put", "older")
    delete.client.delete("deleted")
    add.client.update("added", "set", {"add": ["a", "b"]})
    remove.client.update("removed", "set", {"remove": ["a"]})
    for number in range(MANY):
        client.put("put", str(number))
    client.put("deleted", "newest")
    client.update("added", "set", {"remove": ["a"]})
    client.update("removed", "set", {"add": ["a"]})
    restart_all(cluster)
    keys = ("put", "deleted", "added", "removed")
    before = [client.get(key).context for key in keys]
    for attempt in attempts:
        assert attempt.deliver().status in (200, 201)
    settle(cluster)
    assert client.get("put").values == (b"%d" % (MANY - 1),)
    assert client.get("deleted").values == (b"newest",)
    assert client.get("added").json() == ["b"]
    assert client.get("removed").json() == ["a"]
    assert [client.get(key).context for key in keys] == before


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ARCHITECTURES)
@pytest.mark.parametrize("later_writes", [1, MANY])
def test_repeat_of_an_applied_write_does_not_undo_later_writes(
    architecture: ArchitectureName, later_writes: int
) -> None:
    cluster = masterless.Simulation(3, architecture=architecture, seed=1)
    other = cluster.client()
    lost_response = Interrupted(
        cluster, lambda: [other.put("k", "new") for _ in range(later_writes)]
    )
    result = lost_response.client.put("k", "old")
    assert other.get("k").values == (b"new",)
    # The retried write must not return the version vector of the newer value, which it never read.
    assert result.context != other.get("k").context


def test_repeat_keeps_the_version_of_the_applied_attempt() -> None:
    cluster = masterless.Simulation(3, architecture="majority", seed=1)
    seen: list[str] = []
    writer = Interrupted(cluster, lambda: seen.append(cluster.client().get("k").context)).client
    result = writer.put("k", "v")
    assert [result.context] == seen
    writer.put("k", "next", context=result.context, if_unchanged=True)


@pytest.mark.slow
@pytest.mark.parametrize("later_writes", [1, MANY])
def test_new_master_never_applies_a_repeat_again(later_writes: int) -> None:
    cluster = masterless.Simulation(3, architecture="majority", seed=1)

    def overwrite_and_restart() -> None:
        for _ in range(later_writes):
            cluster.client().put("k", "new")
        restart_all(cluster)

    writer = Interrupted(cluster, overwrite_and_restart).client
    if later_writes < RECEIPTS_MAX:
        writer.put("k", "old")
    else:
        with pytest.raises(masterless.OutcomeUnknownError):
            writer.put("k", "old")
    assert cluster.client().get("k").values == (b"new",)


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["pause", "split"])
@pytest.mark.parametrize("change", ["put", "delete", "remove", "delete set", "overwrite set"])
def test_attempt_on_a_stale_replica_does_not_survive_a_change(fault: str, change: str) -> None:
    cluster = masterless.Simulation(5, seed=2)
    stale, *others = owners(cluster, "k")
    client, repeating = cluster.client(*others), cluster.client(stale, *others, timeout=0.3)
    is_set = change not in ("put", "delete")
    first = client.update("k", "set", {"add": ["a"]}) if is_set else client.put("k", "first")
    cluster.run(0.1)
    cluster.pause(stale) if fault == "pause" else cluster.split(stale)
    if is_set:
        repeating.update("k", "set", {"add": ["b", "c"]})
    else:
        repeating.put("k", "older", context=first.context)
    if change == "remove":
        client.update("k", "set", {"remove": ["b"]})
    elif "delete" in change:
        client.delete("k")
    else:
        client.put("k", "newest", replace=True)
    expected = client.get("k").values
    cluster.resume(stale) if fault == "pause" else cluster.heal()
    settle(cluster)
    assert client.get("k", r=3).values == expected


@pytest.mark.slow
def test_repeat_across_a_partition_does_not_survive_many_changes() -> None:
    cluster = masterless.Simulation(5, seed=1)
    cluster.split("n5", "n3")  # The first attempt goes to n5, and the retry goes to n4.
    cluster.run(3)
    near = cluster.client("n5")
    lost_response = Interrupted(cluster, lambda: [near.put("k", "new") for _ in range(MANY)])
    lost_response.client.put("k", "old", context="")
    cluster.heal()
    settle(cluster)
    assert near.get("k", r=3).values == (b"new",)


@pytest.mark.slow
def test_forwarded_write_does_not_return_after_a_delete() -> None:
    cluster = masterless.Simulation(5, seed=1)
    replicas = owners(cluster, "k")
    client = cluster.client(next(name for name in cluster.nodes if name not in replicas))
    cluster.pause(replicas[0])
    # Unlike `put`, `request` doesn't send the ID with which nodes deduplicate retries.
    client.request("PUT", "/kv/k", b"v", accept=(200, 201))
    client.delete("k")
    cluster.resume(replicas[0])
    settle(cluster)
    assert client.get("k", r=3).values == ()


@pytest.mark.slow
def test_pause_may_outlast_the_grace_period_of_tombstones() -> None:
    config = replace(DEMO, reap=replace(DEMO.reap, tombstone_grace_us=2 * SECOND))
    cluster = masterless.Simulation(3, seed=1, config=config)
    cluster.pause("n1")
    client = cluster.client("n1", "n2", timeout=1)
    client.put("k", "v", context="")
    client.delete("k")
    cluster.run(60)
    cluster.resume("n1")
    cluster.run(30)
    cluster.wait_until_ready()
    result = client.get("k", r=3)
    assert (result.values, result.context) == ((), "")


@pytest.mark.slow
def test_concurrent_writes_of_the_same_value_remain_distinct() -> None:
    cluster = masterless.Simulation(3, seed=1)
    client = cluster.client()
    abandoned = Interrupted(cluster)
    first = abandoned.client.put("k", "same", context="")
    client.put("k", "same", context="")
    client.put("k", "replacement", context=first.context)
    abandoned.deliver()
    assert sorted(client.get("k", r=3).values) == [b"replacement", b"same"]


@pytest.mark.slow
def test_identifier_that_is_reused_for_another_value_is_another_write() -> None:
    client = masterless.Simulation(3, architecture="majority").client()
    for value in (b"a", b"b", b"a"):
        client.request("PUT", "/kv/k", value, {WRITE_ID_HEADER: "one"}, accept=(200, 201))
    assert client.get("k").values == (b"b",)


@pytest.mark.parametrize(
    "headers",
    [
        {WRITE_ID_HEADER: "a b"},
        {WRITE_ID_HEADER: "a" * 129},
        {REPEAT_HEADER: "1"},
        {WRITE_ID_HEADER: "a", REPEAT_HEADER: "-1"},
    ],
)
def test_invalid_identity_is_rejected(headers: dict[str, str]) -> None:
    with pytest.raises(masterless.RequestError) as raised:
        masterless.Simulation(1).client().request("PUT", "/kv/k", b"v", headers)
    assert raised.value.code == "bad header"


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ["masterless", "single"])
def test_abandoned_room_requests_are_not_applied_again(architecture: ArchitectureName) -> None:
    cluster = masterless.Simulation(3, architecture=architecture, seed=1, rooms=[Board])
    client = cluster.client()
    opening, call = Interrupted(cluster), Interrupted(cluster)
    opening.client.open_room("closed", "board")
    client.close_room("closed")
    client.open_room("b", "board")
    call.client.call_room("b", {"write": "older"}, idempotent=True)
    for _ in range(MANY):
        client.call_room("b", {"write": "newest"}, idempotent=True)
    restart_all(cluster)
    opening.deliver()
    call.deliver()
    assert client.call_room("b", {}).value == {"text": "newest", "writes": MANY + 1}
    with pytest.raises(masterless.RequestError) as raised:
        client.call_room("closed", {})
    assert raised.value.code == "no such room"


@pytest.mark.slow
def test_repeated_room_call_receives_the_first_reply() -> None:
    cluster = masterless.Simulation(3, seed=1, rooms=[Board])
    client = cluster.client()
    client.open_room("b", "board")
    caller = Interrupted(cluster, lambda: client.call_room("b", {"write": "newest"})).client
    reply = caller.call_room("b", {"write": "older"}, idempotent=True)
    assert reply.value == {"text": "older", "writes": 1}
    assert client.call_room("b", {}).value == {"text": "newest", "writes": 2}


@pytest.mark.slow
@pytest.mark.parametrize("through_home", [True, False])
def test_call_that_waited_in_a_paused_home_is_not_applied_again(*, through_home: bool) -> None:
    cluster = masterless.Simulation(5, seed=1, rooms=[Board])
    home = cluster.client().open_room("b", "board").node
    others = [name for name in cluster.nodes if name != home]
    client = cluster.client(*([home] if through_home else []), *others)
    cluster.pause(home)
    client.call_room("b", {"write": "older"}, idempotent=True)
    client.call_room("b", {"write": "newest"})
    cluster.resume(home)
    settle(cluster)
    assert client.call_room("b", {}).value == {"text": "newest", "writes": 2}


@pytest.mark.slow
def test_identifiers_do_not_make_a_simulation_random() -> None:
    def run() -> str:
        cluster = masterless.Simulation(3, seed=1)
        cluster.client().put("k", "v")
        return cluster.digest()

    assert run() == run()


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_ordinary_failover_succeeds_on_a_busy_set_and_a_busy_room(fault: str) -> None:
    cluster = masterless.Simulation(3, seed=1, rooms=[Board])
    client = cluster.client()
    home = client.open_room("b", "board").node
    other = cluster.client(*(name for name in cluster.nodes if name != home))

    def write_often() -> None:
        for number in range(MANY):
            other.add_to_set("k", number)
            other.request("POST", "/kv/k?type=set", b'{"add": [0]}')
            other.call_room("b", {"write": "busy"}, idempotent=True)

    client.add_to_set("k", "removed")
    write_often()
    restart_all(cluster)
    began = cluster.now
    getattr(cluster, fault)(home)
    write_often()
    headers = {WRITE_ID_HEADER: "id", REPEAT_HEADER: str(int((cluster.now - began) * 1_000))}
    other.request("POST", "/kv/k?type=set", b'{"remove": ["removed"]}', headers)
    other.request("POST", "/kv/k?type=set", b'{"add": ["added"]}', headers)
    other.request("POST", "/rooms/b?again=1", b'{"write": "repeat"}', headers)
    assert other.get("k").json() == [*range(MANY), "added"]
    assert other.call_room("b", {}).value["text"] == "repeat"


@pytest.mark.slow
@pytest.mark.parametrize("architecture", ARCHITECTURES)
@pytest.mark.parametrize(("repeated", "later"), [("remove", "add"), ("add", "remove")])
def test_repeated_update_whose_receipt_is_gone_has_an_unknown_outcome(
    architecture: ArchitectureName, repeated: str, later: str
) -> None:
    cluster = masterless.Simulation(3, architecture=architecture, seed=1)
    client = cluster.client()
    client.add_to_set("k", "a")

    def change_and_restart() -> None:
        for _ in range(MANY):
            client.update("k", "set", {later: ["a"]})
        restart_all(cluster)

    with pytest.raises(masterless.OutcomeUnknownError):
        Interrupted(cluster, change_and_restart).client.update("k", "set", {repeated: ["a"]})
    assert client.get("k").json() == (["a"] if later == "add" else [])


@pytest.mark.slow
@pytest.mark.parametrize("change", ["add", "remove"])
def test_repeat_on_a_replica_that_missed_the_receipt_removes_nothing(change: str) -> None:
    cluster = masterless.Simulation(3, seed=1)
    client = cluster.client("n3")
    cluster.split("n2")  # The first attempt goes to n3, and the repeat goes to n2.
    cluster.run(3)

    def write_and_heal() -> None:
        if change == "remove":
            client.add_to_set("k", "milk")
        for number in range(MANY):
            client.add_to_set("k", number)
        cluster.heal()
        settle(cluster)

    Interrupted(cluster, write_and_heal).client.update("k", "set", {change: ["milk"]})
    settle(cluster)
    assert client.get("k", r=3).json() == [*range(MANY), "milk"]


def test_element_that_is_added_often_keeps_a_bounded_number_of_dots() -> None:
    cluster = masterless.Simulation(1, seed=1)
    node = cluster._world.host("n1").node
    partition = partition_of(b"k", node.placement.ring.partitions)
    for number in range(MANY):
        cluster.client().update("k", "set", {"add": ["often", number]})
        members = merged_crdt_state(node.replica.read(partition, b"k")).members
        assert len(members["often"]) <= ELEMENT_DOTS_MAX
        assert number in members


@pytest.mark.slow
@pytest.mark.parametrize("act", ["call", "open"])
def test_repeat_that_a_room_has_forgotten_has_an_unknown_outcome(act: str) -> None:
    cluster = masterless.Simulation(3, seed=1, rooms=[Board])
    client = cluster.client()

    def overwrite_and_stop() -> None:
        for _ in range(MANY):
            client.call_room("b", {"write": "newest"}, idempotent=True)
        restart_all(cluster) if act == "call" else client.close_room("b")

    caller = Interrupted(cluster, overwrite_and_stop).client
    if act == "open":
        with pytest.raises(masterless.OutcomeUnknownError):
            caller.open_room("b", "board")
        return
    client.open_room("b", "board")
    with pytest.raises(masterless.OutcomeUnknownError):
        caller.call_room("b", {"write": "older"}, idempotent=True)
    assert client.call_room("b", {}).value == {"text": "newest", "writes": MANY + 1}
