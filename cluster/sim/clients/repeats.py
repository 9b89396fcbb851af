"""Simulated clients that send a write twice, with other writes between the two attempts.

Each `Repeat` has its own key or room, so its final value shows what the second attempt did. The
second attempt is either a repeat after a lost reply, or an abandoned first attempt that arrives
late. Every request goes to a random node. `cluster.sim.invariants.repeats` checks the results.
"""

from __future__ import annotations

import json
from collections.abc import Generator
from functools import partial
from random import Random
from typing import Final, Literal, get_args

from msgspec import Struct
from msgspec.structs import replace

from cluster.config import RECEIPTS_MAX, SECOND, DurationUs
from cluster.protocol.effects import Response
from cluster.protocol.messages import RoomRequest, RoomResponse, UpdateRequest, WriteResponse
from cluster.protocol.records.crdt import (
    CounterAdd,
    LwwSet,
    MapRemove,
    MapUpdate,
    RegisterSet,
    SetAdd,
    SetRemove,
    Update,
)
from cluster.protocol.records.receipts import derive_write_id
from cluster.sim.clients.rooms import build_room_call
from cluster.sim.simulator import World
from cluster.values.rooms import Token

RepeatKind = Literal[
    "addition", "removed addition", "removal", "field removal", "counter", "register", "lww", "room"
]
KINDS: Final[tuple[RepeatKind, ...]] = get_args(RepeatKind)
ELEMENT: Final = "milk"
LATER_VALUE: Final = "later"
INCREMENT: Final = 1_000
"""Amount of the repeated increment. The other increments of its counter total less."""
OTHER_WRITES: Final = (0, 1, RECEIPTS_MAX + 4, RECEIPTS_MAX + 4)
"""Numbers of consecutive other writes to choose from. The largest exceeds a record's receipts."""
WAIT_MAX_US: Final = 6 * SECOND


class Updates(Struct, frozen=True):
    """The updates that one kind of repeat sends to its key."""

    repeated: Update
    later: Update
    """The change that follows the first attempt, and that the second attempt must not undo."""
    other: Update
    """The update that makes the key busy."""


_ADD: Final = SetAdd((ELEMENT,))
_REMOVE: Final = SetRemove((ELEMENT,))
_ADD_OTHER: Final = SetAdd(("tea",))
_UPDATES: Final[dict[RepeatKind, Updates]] = {
    "addition": Updates(_ADD, _ADD_OTHER, _ADD_OTHER),
    "removed addition": Updates(_ADD, _REMOVE, _ADD_OTHER),
    "removal": Updates(_REMOVE, _ADD, _ADD_OTHER),
    "field removal": Updates(
        MapRemove(ELEMENT), MapUpdate(ELEMENT, _ADD), MapUpdate("tea", CounterAdd(1))
    ),
    "counter": Updates(CounterAdd(INCREMENT), CounterAdd(1), CounterAdd(1)),
    "register": Updates(RegisterSet(ELEMENT), RegisterSet(LATER_VALUE), RegisterSet(LATER_VALUE)),
    "lww": Updates(LwwSet(ELEMENT), LwwSet(LATER_VALUE), LwwSet(LATER_VALUE)),
}


class Repeat(Struct):
    """The responses to the two attempts of one write, and to the change between the attempts."""

    kind: RepeatKind
    key: str
    first: Response | None = None
    later: Response | None = None
    second: Response | None = None
    writes: int = 0
    """Number of different writes that were sent."""
    other_writes_acknowledged: int = 0
    cheers: list[tuple[Token, int]] = []
    """A room's fencing token and its number of cheers, before and after the second attempt."""


Write = UpdateRequest | RoomRequest
Script = Generator[tuple[str, Write] | DurationUs, Response | None, None]
"""A client as a generator. It yields a node and a request and receives the response, or yields a
pause in microseconds.
"""


def is_acknowledged(response: Response | None) -> bool:
    if isinstance(response, WriteResponse):
        return response.outcome == "ok"
    return isinstance(response, RoomResponse)


class RepeatingClients:
    """Runs repeats against a simulated cluster, and records their responses."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._rng: Random = world.random.stream("repeats")
        self.repeats: list[Repeat] = []
        self.running = 0

    def start(self, kind: RepeatKind) -> None:
        """Start a repeat on a new key or room."""
        repeat = Repeat(kind, f"repeat-{len(self.repeats)}")
        self.repeats.append(repeat)
        self.running += 1
        self._resume(self._send_twice(repeat), None)

    def _resume(self, script: Script, response: Response | None) -> None:
        try:
            step = script.send(response)
        except StopIteration:
            self.running -= 1
            return
        if isinstance(step, int):
            self._world.after(step, partial(self._resume, script, None))
        else:
            node, request = step
            resume = partial(self._resume, script)
            self._world.after(1, partial(self._world.ask, node, request, resume))

    def _send_twice(self, repeat: Repeat) -> Script:
        rng = self._rng
        other_node, first_node, second_node = rng.choices(list(self._world.hosts), k=3)
        if repeat.kind == "room":
            yield first_node, RoomRequest(repeat.key, "open", b"{}", "quiz", "checkpoint")
        yield from self._send_other_writes(repeat, other_node)

        write = _next_write(repeat, "repeated")
        began = self._world.now
        original_is_late = rng.random() < 1 / 4
        repeat.first = yield first_node, _as_retry(write, 1) if original_is_late else write
        if not is_acknowledged(repeat.first):
            return
        repeat.later = yield first_node, _next_write(repeat, "later")
        yield from self._send_other_writes(repeat, first_node)
        yield rng.randrange(WAIT_MAX_US)

        yield from _read_cheers(repeat, second_node)
        if not original_is_late:
            write = _as_retry(write, self._world.now - began)
        repeat.second = yield second_node, write
        yield from _read_cheers(repeat, second_node)

    def _send_other_writes(self, repeat: Repeat, node: str) -> Script:
        for _ in range(self._rng.choice(OTHER_WRITES)):
            response = yield node, _next_write(repeat, "other")
            if not is_acknowledged(response):
                return
            repeat.other_writes_acknowledged += 1


def _next_write(repeat: Repeat, role: Literal["repeated", "later", "other"]) -> Write:
    """Return a write with a new identity. A room gets a cheer as its repeated write, because the quiz
    counts every cheer that it applies.
    """
    repeat.writes += 1
    write_id = derive_write_id(repeat.key, repeat.writes)
    if repeat.kind != "room":
        update = getattr(_UPDATES[repeat.kind], role)
        return UpdateRequest(repeat.key.encode(), update, write_id=write_id)
    if role == "repeated":
        return RoomRequest(repeat.key, "cast", b'{"cheer": {"player": "p"}}', write_id=write_id)
    player = f"p{repeat.writes}"
    join = build_room_call(repeat.key, {"join": {"player": player}}, idempotent=True)
    return replace(join, write_id=write_id)


def _as_retry(write: Write, age_us: DurationUs) -> Write:
    assert write.write_id is not None
    return replace(write, write_id=write.write_id.for_retry(age_us))


def _read_cheers(repeat: Repeat, node: str) -> Script:
    if repeat.kind != "room":
        return
    response = yield node, build_room_call(repeat.key, {"scores": {}})
    if isinstance(response, RoomResponse):
        repeat.cheers.append((response.token, json.loads(response.reply)["cheers"]))
