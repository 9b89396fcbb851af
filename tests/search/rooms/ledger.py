"""Rooms whose state lists the requests that they have applied.

The state maps the name of each request to the instances that have applied it. The name of the `open`
request that created the room is also an entry, and is called the room's *opening*.
"""

from __future__ import annotations

import json
from collections import Counter
from typing import Any

from cluster.config import MS, SECOND
from cluster.rooms.behaviour import CallbackResult, RoomTimer, UnknownMessageError
from cluster.rooms.json_room import JsonRoom, merge_json
from cluster.values.rooms import CallbackContext

BEAT_US = 700 * MS
"""Interval of the reminder that every room sets."""
REPEATED = "repeated "
"""Prefix of the entry for a request that was applied to a state which already included it."""
State = dict[str, dict[str, int]]


class Reports:
    """The callbacks of one history that leave no trace in a state."""

    def __init__(self) -> None:
        self.beats: Counter[str] = Counter()
        """The number of reminders that each room has handled."""
        self.crashes: list[tuple[str, State]] = []
        """The name and the state of each built-in room that has crashed."""


def entries_of(state: State | bytes | None) -> frozenset[str]:
    """Return the entries of a state, which is encoded if it is stored or belongs to a `JsonRoom`."""
    return frozenset(json.loads(state) if isinstance(state, bytes) else state or ())


def openings_in(entries: frozenset[str]) -> frozenset[str]:
    return frozenset(entry for entry in entries if entry.startswith("open"))


def _apply(state: State, message: dict[str, str], actor: str) -> list[str]:
    """Apply a message to a state, and return the events to publish."""
    name = message["name"]
    if name.startswith("crash"):
        raise ValueError(name)
    if name.startswith("invalid"):
        raise UnknownMessageError(name)
    if name.startswith("read"):
        return []
    if name in state:
        state[REPEATED + name] = {}
    state[name] = {**state.get(name, {}), actor: 1}
    return [name]


class UserLedger(JsonRoom):
    name = "user-ledger"

    def __init__(self, reports: Reports) -> None:
        self._reports = reports

    def init(self, state: State, argument: Any, room: Any) -> None:
        state[argument["name"]] = {}

    def awake(self, state: State, room: Any) -> None:
        room.remind("beat", BEAT_US / SECOND)

    def handle_info(self, state: State, word: str, room: Any) -> None:
        self._reports.beats[room.name] += 1
        self.awake(state, room)

    def handle_call(self, state: State, message: Any, room: Any) -> State:
        for event in _apply(state, message, room.actor):
            room.publish(event)
        return state


class BuiltInLedger:
    """The same room on the code path of the quiz, whose callbacks run within the node."""

    name = "built-in-ledger"

    def __init__(self, reports: Reports) -> None:
        self._reports = reports

    def init(self, argument: bytes, moment: CallbackContext) -> CallbackResult[State]:
        return CallbackResult({json.loads(argument)["name"]: {}})

    def awake(self, state: State, moment: CallbackContext) -> CallbackResult[State]:
        return CallbackResult(state, wakes=(RoomTimer("beat", BEAT_US),))

    def handle_info(
        self, state: State, word: str, moment: CallbackContext
    ) -> CallbackResult[State]:
        self._reports.beats[moment.room] += 1
        return self.awake(state, moment)

    def handle_call(
        self, state: State, message: bytes, moment: CallbackContext
    ) -> CallbackResult[State]:
        if b"crash" in message:
            self._reports.crashes.append((moment.room, state))
        after = dict(state)
        events = _apply(after, json.loads(message), moment.actor)
        encoded = tuple(json.dumps(event).encode() for event in events)
        return CallbackResult(after if events else state, self.checkpoint(after), publish=encoded)

    handle_cast = handle_call

    def merge(self, a: State, b: State) -> State:
        return merge_json(a, b)

    def checkpoint(self, state: State) -> bytes:
        return json.dumps(state, sort_keys=True).encode()

    def restored(self, blob: bytes) -> State:
        return json.loads(blob)
