"""Tests of buggy user-defined actors (rooms) in the simulator: resource limits, quarantine after
repeated failures, and callbacks that finish late.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest

from cluster.config import DEMO
from cluster.facts.envelope import Fact
from cluster.facts.node import MetricsReported, RoomExited, RoomMoveBegan, SnapshotTaken
from cluster.node.rooms.execution import WorkerBehaviour, execute_in_process
from cluster.node.rooms.json_room import (
    CallbackTimeoutError,
    JsonBehaviour,
    JsonRoom,
    RoomContext,
    UnknownMessageError,
    _decode_message,
)
from cluster.node.rooms.quiz import BEHAVIOURS
from cluster.protocol.inputs import DrainCommand, RequestId, SnapshotQuery
from cluster.protocol.messages import GetRequest, ReadResponse, Refusal, RoomRequest, RoomResponse
from cluster.protocol.records.room_records import decode_checkpoint
from cluster.util.json_depth import MESSAGE_DEPTH_MAX
from cluster.values.room_jobs import REMINDERS_MAX, JobResult, RoomJob, WorkerReport, failed_result
from cluster.values.rooms import Durability
from cluster.values.snapshot import RoomCode
from tests.cluster.node.rooms.room_calls import Show, request
from tests.support.world import World

pytestmark = pytest.mark.usefixtures("restore_behaviours")

CRASHES, STALLS = DEMO.rooms.quarantine_crashes, DEMO.rooms.quarantine_stalls
KILLED = failed_result("fatal", "killed")


class UnprintableError(Exception):
    def __str__(self) -> str:
        raise SystemExit


class UnprintableRejectionError(UnknownMessageError, UnprintableError):
    pass


class Scripted(JsonRoom):
    """A test actor (room) that counts the calls that it receives. Its callbacks execute Python
    snippets, which the test supplies in a message or in the room's state.
    """

    name = "scripted"

    def merge(self, a: dict[str, Any], b: dict[str, Any]) -> dict[str, Any]:
        return super().merge(a, b)

    def run(self, code: str, state: dict[str, Any], room: RoomContext) -> Any:
        names = {**globals(), "state": state, "room": room}
        exec(code, names)
        return names.get("reply")

    def init(self, state: dict[str, Any], argument: Any, room: RoomContext) -> None:
        state.update(argument, calls={})
        self.run(state.get("init", ""), state, room)

    def awake(self, state: dict[str, Any], room: RoomContext) -> None:
        self.run(state.get("awake", ""), state, room)

    def handle_info(self, state: dict[str, Any], word: str, room: RoomContext) -> None:
        self.run(word, state, room)

    def handle_call(self, state: dict[str, Any], message: Any, room: RoomContext) -> Any:
        state["calls"][room.actor] = state["calls"].get(room.actor, 0) + 1
        return self.run(message.get("run", ""), state, room) or sum(state["calls"].values())


def start(size: int = 3, seed: int = 1, *, in_worker: bool = False) -> Show:
    BEHAVIOURS["scripted"] = (
        WorkerBehaviour("scripted", "d1", defines_merge=True)
        if in_worker
        else JsonBehaviour(Scripted())
    )
    world = World(size, seed)
    world.until(world.agreed, 5, "a ring")
    return Show(world)


def opening(
    room: str, keep: Durability = "checkpoint", kind: str = "scripted", **state: str
) -> RoomRequest:
    return RoomRequest(room, "open", json.dumps(state).encode(), kind, keep)


def open_room(show: Show, room: str, keep: Durability = "checkpoint", **state: str) -> RoomResponse:
    response = show.world.call("n1", opening(room, keep, **state))
    assert isinstance(response, RoomResponse), response
    return response


def room_code(show: Show, node: str) -> RoomCode:
    fact = show.world.call(node, SnapshotQuery())
    assert isinstance(fact, Fact)
    assert isinstance(fact.payload, SnapshotTaken)
    assert fact.payload.room_code is not None
    return fact.payload.room_code


def quarantined(show: Show) -> list[str]:
    return [fact.room for fact in show.world.told(RoomExited) if fact.why == "failed"]


FAULTS = [
    "room.remind(['a'], 1)",
    "room.remind(60, 'late')",
    "room.remind(None, 1)",
    "room.remind('a', '60')",
    "room.remind('a', None)",
    "room.remind('a', float('nan'))",
    "room.remind('a', float('inf'))",
    "room.remind('a', 10**400)",
    "room.remind('\\ud800', 1)",
    "room.remind('a' * 2000, 1)",
    "[room.remind(str(n), 9) for n in range(REMINDERS_MAX + 1)]",
    "room.timers.append(1)",
    "room.timers = None",
    "room.events.append('text')",
    "room.publish(object())",
    "room.publish('\\ud800')",
    "reply = object()",
    "reply = 'x' * 9_000_000",
    "state['self'] = state",
    "state[(1, 2)] = 1",
    "raise SystemExit",
    "raise KeyboardInterrupt",
    "raise BaseException",
    "raise MemoryError",
    "raise GeneratorExit",
    "raise UnprintableError",
    "raise ValueError('\\ud800\\x1b[2J' * 100_000)",
    "def f(): f()\nf()",
]


@pytest.mark.slow
def test_a_fault_fails_only_its_own_call() -> None:
    show = start()
    for number, code in enumerate(FAULTS):
        room = f"r{number}"
        open_room(show, room)
        assert show.say("n2", room, {}) == 1
        refusal = show.refused("n3", room, {"run": code})
        assert (refusal.status, refusal.error) == (500, "crashed"), code
        assert refusal.detail.isprintable()
        assert show.say("n1", room, {}) == 2, code
    assert len(show.world.live()) == 3


@pytest.mark.slow
def test_a_rejection_whose_message_raises_is_still_a_rejection() -> None:
    show = start()
    open_room(show, "r")
    assert show.refused("n1", "r", {"run": "raise UnprintableRejectionError"}).status == 400


@pytest.mark.slow
def test_extreme_delays_are_clamped_and_a_renewing_reminder_lets_time_pass() -> None:
    show = start()
    open_room(show, "r", "memory")
    renew = "state['n'] = state.get('n', 0) + 1; room.remind(state['word'], -1e308)"
    code = f"state['word'] = {renew!r}; room.remind(state['word'], 0); room.remind('', 1e308)"
    show.say("n1", "r", {"run": code})
    show.world.run(0.5)
    assert 100 < show.say("n1", "r", {"run": "reply = state['n']"}) < 600  # pyrefly: ignore


@pytest.mark.slow
def test_reminders_cannot_accumulate_without_bound() -> None:
    show = start()
    open_room(show, "r")
    show.say("n1", "r", {"run": "[room.remind(f'#{n}', 99) for n in range(REMINDERS_MAX)]"})
    assert len(show.processes("r")[0][1].timers) == REMINDERS_MAX
    show.say("n1", "r", {"run": "room.remind('#0', 99)"})
    assert show.refused("n1", "r", {"run": "room.remind('', 99)"}).error == "crashed"


@pytest.mark.slow
@pytest.mark.parametrize(("keep", "size"), [("checkpoint", 300_000), ("memory", 9_000_000)])
def test_an_oversized_state_is_rejected(keep: Durability, size: int) -> None:
    show = start()
    grow = f"state['x'] = 'x' * {size}"
    refusal = show.world.call("n1", opening("r", keep, init=grow))
    assert isinstance(refusal, Refusal)
    assert refusal.error == "room full"
    open_room(show, "r", keep)
    assert show.refused("n1", "r", {"run": grow}).error == "room full"
    assert show.say("n1", "r", {}) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("code", "limit"), [("1 / 0", CRASHES), (f"raise {CallbackTimeoutError.__name__}", STALLS)]
)
def test_a_quarantine_outlives_its_node_and_ends_when_the_room_is_opened(
    code: str, limit: int
) -> None:
    show = start(5)
    open_room(show, "r")
    show.say("n1", "r", {})
    for _ in range(limit):
        assert show.refused("n1", "r", {"run": code}).error == "crashed"
        show.world.run(1)
    home = show.home("r")
    assert home is not None
    assert room_code(show, home).quarantined == ("r",)
    show.world.kill(home)
    show.world.run(5)
    at = show.world.live()[0].name
    refusal = show.refused(at, "r", {})
    assert (refusal.status, refusal.error, quarantined(show)) == (409, "given up", ["r"])
    [row] = [row for node in show.world.live() for row in node.rooms.status_rows()]
    assert (row.state, row.error) == ("failed", "given up")
    assert row.detail
    assert row.detail in refusal.detail
    reopened = show.world.call(at, opening("r"))
    assert isinstance(reopened, RoomResponse)
    assert reopened.revived
    assert show.say(at, "r", {}) == 2


@pytest.mark.slow
def test_reopening_resets_the_failure_counts() -> None:
    show = start()
    open_room(show, "r")
    for _ in range(STALLS):
        show.refused("n1", "r", {"run": "raise MemoryError"})
    show.world.run(1)
    assert open_room(show, "r").revived
    show.refused("n1", "r", {"run": "raise MemoryError"})
    assert show.say("n1", "r", {}) == 1


@pytest.mark.slow
def test_occasional_failures_do_not_cause_a_quarantine() -> None:
    show = start()
    open_room(show, "r")
    for number in range(2 * CRASHES):
        show.refused("n1", "r", {"run": "1 / 0" if number % 10 else "raise MemoryError"})
        show.world.run(3.5)
        show.say("n1", "r", {})
        if number % 10 == 9:
            show.world.run(30)
            show.say("n1", "r", {})
    assert quarantined(show) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "awake",
    ["1 / 0", "room.remind([], 1)", "room.remind('1 / 0', 1)", "state['x'] = 'x' * 300_000"],
)
def test_a_room_that_fails_by_itself_is_quarantined_and_can_be_closed(awake: str) -> None:
    show = start()
    open_room(show, "r", awake=awake)
    show.world.until(lambda: quarantined(show) == ["r"], 30, "a quarantine")
    show.world.run(1)
    assert isinstance(show.world.call("n2", RoomRequest("r", "close")), RoomResponse)
    assert show.refused("n1", "r", {}).error == "no such room"


@pytest.mark.slow
def test_a_room_whose_init_fails_on_every_restart_is_quarantined(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    show = start()
    open_room(show, "r", "memory", init="assert Scripted.name == 'scripted'")
    monkeypatch.setattr(Scripted, "name", "broken")
    for _ in range(CRASHES + 1):
        show.refused("n1", "r", {"run": "1 / 0"})
    show.world.run(1)
    assert show.refused("n1", "r", {}).error == "given up"


@pytest.mark.slow
def test_a_quarantine_during_a_merge_keeps_the_calls_of_both_sides() -> None:
    show = start(5)
    world = show.world
    open_room(show, "r", awake="assert not (state.get('left') and state.pop('right', 0))")
    world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    world.until(lambda: len(show.processes("r")) == 2, 30, "one process on each side")
    world.run(3)
    show.say("n1", "r", {"run": "state['left'] = 1"})
    show.say("n4", "r", {"run": "state['right'] = 1"})
    for node, process in show.processes("r"):
        process.retry_at = world.now + 60_000_000  # Delay the checkpoint of the merged state.
        for _ in range(STALLS):
            world.node(node).rooms.acquirer.user_rooms.failures.record_failure(
                "r", KILLED, world.now
            )
    world.heal()
    world.until(lambda: bool(quarantined(show)), 30, "a quarantine")
    world.run(0.05)
    node = next(node for node in world.hosts if world.told(RoomExited, node))
    read = world.call(node, GetRequest(b"room/r"))
    assert isinstance(read, ReadResponse)
    records = [decode_checkpoint(sibling) for sibling in read.versions.siblings]
    states = [json.loads(r.state) for r in records if r is not None and r.failed and r.state]
    assert [(state.get("left"), state.get("right")) for state in states] == [(1, 1)]


def test_message_beyond_the_depth_limit_is_rejected() -> None:
    depth = MESSAGE_DEPTH_MAX + 1
    with pytest.raises(UnknownMessageError, match=str(MESSAGE_DEPTH_MAX)):
        _decode_message(b"[" * depth + b"]" * depth)


def test_deeply_nested_states_can_be_merged() -> None:
    a, b, both = (
        b'{"k":' * 700 + leaf + b"}" * 700 for leaf in (b'{"a":1}', b'{"b":1}', b'{"a":1,"b":1}')
    )
    assert JsonBehaviour(Scripted()).merge(a, b) == both


@pytest.mark.slow
def test_crashes_of_one_room_do_not_restart_another() -> None:
    show = start()
    open_room(show, "r")
    neighbour = next(name for n in range(99) if show.home(name := f"m{n}") == show.home("r"))
    open_room(show, neighbour, "memory")
    show.say("n1", neighbour, {})
    for _ in range(CRASHES):
        show.refused("n1", "r", {"run": "1 / 0"})
    assert show.say("n1", neighbour, {}) == 2


@pytest.mark.slow
def test_a_node_reports_the_rooms_whose_kind_it_lacks() -> None:
    show = start()
    open_room(show, "r")
    show.world.run(1)
    home = show.runner("r")
    assert room_code(show, home) == RoomCode(kinds=("quiz", "scripted"), awaited=())
    del BEHAVIOURS["scripted"]
    show.world.kill(home)
    show.world.start(home)
    show.world.run(5)
    expected = RoomCode("", ("quiz",), ("scripted",), ("r",), 1, awaited=())
    assert room_code(show, home) == expected
    assert show.world.told(MetricsReported, home)[-1].room_code == expected
    assert [row.error for row in show.world.node(home).rooms.status_rows()] == ["unknown behaviour"]


class SimulatedWorker:
    """A fake worker process that runs a node's user-defined callbacks after a simulated delay."""

    def __init__(
        self,
        world: World,
        node: str,
        delay_us: int,
        kills: Callable[[RoomJob], bool] = lambda _: False,
    ) -> None:
        self._world, self._node, self._delay_us, self._kills = world._world, node, delay_us, kills
        self._report(None)

    def _report(self, result: JobResult | None) -> None:
        if self._world.takes(self._node):
            self._world.ask(self._node, WorkerReport(result), self._on_response)

    def _on_response(self, job: object) -> None:
        result, delay_us = None, self._delay_us
        if isinstance(job, RoomJob) and self._kills(job):
            result, delay_us = KILLED, 1_000_000
        elif isinstance(job, RoomJob):
            result = execute_in_process(JsonBehaviour(Scripted()), job)
        self._world.at(self._world.now + delay_us, lambda: self._report(result))


@pytest.mark.slow
def test_a_result_that_arrives_after_the_handoff_is_discarded() -> None:
    show = start(5, in_worker=True)
    world = show.world
    for node in world.hosts:
        SimulatedWorker(world, node, 100_000)
    open_room(show, "r", "memory")
    show.say("n1", "r", {})
    home = show.runner("r")
    calls = [world.ask(home, request("r", {})) for _ in range(20)]
    world.ask(home, DrainCommand(on=True))
    world.until(lambda: bool(world.told(RoomMoveBegan)), 5, "a move")
    receiver = world.node(world.told(RoomMoveBegan)[0].to)
    world.until(lambda: "r" in receiver.rooms.acquirer.open, 2, "the receiver has the state")
    world.cut(receiver.name, home)
    world.run(0.2)
    world.heal()
    world.until(lambda: all(call in world.replies for call in calls), 6, "all responses")
    assert all(isinstance(world.replies[call], RoomResponse) for call in calls)
    assert show.say("n1", "r", {}) == len(calls) + 2


@pytest.mark.slow
@pytest.mark.parametrize("merge_kills", [False, True])
@pytest.mark.parametrize("seed", range(1, 7))
def test_no_acknowledged_call_is_lost_while_jobs_overlap_moves_and_splits(
    seed: int, merge_kills: bool
) -> None:
    show = start(5, seed, in_worker=True)
    world = show.world
    for node in world.hosts:
        SimulatedWorker(
            world, node, 7_000 * seed, lambda job: merge_kills and job.callback == "merge"
        )
    open_room(show, "r")
    calls: list[RequestId] = []

    def load(seconds: float) -> None:
        for _ in range(round(seconds * 20)):
            calls.append(world.ask(f"n{len(calls) % 5 + 1}", request("r", {})))
            world.run(0.05)

    home = show.runner("r")
    load(0.5)
    world.ask(home, DrainCommand(on=True))
    load(2)
    world.ask(home, DrainCommand(on=False))
    load(2)
    world.partition(("n1", "n2"), ("n3", "n4", "n5"))
    load(6)
    assert len(show.processes("r")) == 2
    world.heal()
    if merge_kills:
        world.run(20)
        listing = json.loads(world.call("n1", RoomRequest("r", "states")).reply)
        assert len(listing["states"]) == 2
        assert world.call("n1", request("r", {})).error == "diverged"
        return
    load(6)
    world.until(lambda: show.settled("r"), 30, "one process")
    world.run(6)
    responses = [world.replies[call] for call in calls]
    done = sum(isinstance(response, RoomResponse) for response in responses)
    unknown = sum(isinstance(r, Refusal) and r.status == 504 for r in responses)
    assert done > len(calls) / 2
    assert done < show.say("n1", "r", {}) <= done + unknown + 1  # pyrefly: ignore


@pytest.mark.slow
def test_stalling_rooms_of_one_kind_do_not_starve_another_kind() -> None:
    show = start(in_worker=True)
    world = show.world
    BEHAVIOURS["healthy"] = WorkerBehaviour("healthy", "d1")
    for node in world.hosts:
        SimulatedWorker(world, node, 1_000, lambda job: job.kind == "scripted")
    assert isinstance(world.call("n1", opening("good", kind="healthy")), RoomResponse)
    for number in range(150):
        world.ask("n1", opening(f"bad{number}"))
    world.run(0.5)
    began = world.now
    calls = [world.ask("n1", request("good", {})) for _ in range(20)]
    show.open("n1", "built-in")
    assert world.now - began < 100_000
    assert world.until(lambda: all(call in world.replies for call in calls), 5) < 3
    assert all(isinstance(world.replies[call], RoomResponse) for call in calls)


@pytest.mark.slow
def test_a_node_without_a_worker_rejects_calls_and_reports_why() -> None:
    show = start(in_worker=True)
    world = show.world
    for node in world.hosts:
        SimulatedWorker(world, node, 1_000)
    open_room(show, "r")
    world.run(1)
    home = show.runner("r")
    world.call(home, WorkerReport(ready=False, error="import failed"))
    assert show.refused("n1", "r", {}).error == "no worker"
    assert (room_code(show, home).digest, room_code(show, home).worker_error) == (
        "d1",
        "import failed",
    )
    assert [row.error for row in world.node(home).rooms.status_rows()] == ["no worker"]
    world.call(home, WorkerReport(ready=False))
    assert show.say("n1", "r", {}) == 1
