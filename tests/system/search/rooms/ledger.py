"""Rooms whose state lists the requests that they have applied.

The state maps the name of each request to the instances that have applied it. The name of the `open`
request that created the room is also an entry, and is called the room's *opening*. `Journal` keeps
the same entries in a list and has no `merge`. Its balance shrinks with each entry, so no rule could
combine two of its states.
"""

from __future__ import annotations

import json
from collections import Counter
from typing import Any

from cluster.config import MS, SECOND
from cluster.node.rooms.behaviour import CallbackResult, RoomTimer, UnknownMessageError
from cluster.node.rooms.json_room import JsonRoom, merge_json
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
        self.is_merge_broken = False
        """Whether the `merge` method of `UserLedger` raises an exception."""
        self.merged_ancestors: list[list[str]] = []
        """The entries of each state that `merge` has received together with one of its descendants."""


def decode_state(state: State | bytes | None) -> State:
    """Return a state as a ledger. It is encoded if it is stored or belongs to a `JsonRoom`."""
    decoded = json.loads(state) if isinstance(state, bytes) else state or {}
    return dict(decoded["journal"]) if "journal" in decoded else decoded


def is_balanced(state: State | bytes) -> bool:
    """Return whether a journal's balance follows from its entries. Any other ledger has no balance."""
    decoded = json.loads(state) if isinstance(state, bytes) else state
    return "journal" not in decoded or decoded["balance"] == -len(decoded["journal"])


def entries_of(state: State | bytes | None) -> frozenset[str]:
    return frozenset(decode_state(state))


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


def _merge(a: State, b: State, reports: Reports) -> State:
    """Merge two ledgers, and report if one has changes and is an ancestor of the other."""
    older, newer = sorted(
        (
            {(entry, actor) for entry, actors in state.items() for actor in ("", *actors)}
            for state in (a, b)
        ),
        key=len,
    )
    if older < newer and any(actor for _, actor in older):
        reports.merged_ancestors.append(sorted({entry for entry, _ in older}))
    return merge_json(a, b)


class _UserRoom(JsonRoom):
    def __init__(self, reports: Reports) -> None:
        self._reports = reports

    def awake(self, state: State, room: Any) -> None:
        room.remind("beat", BEAT_US / SECOND)

    def handle_info(self, state: State, word: str, room: Any) -> None:
        self._reports.beats[room.name] += 1
        self.awake(state, room)


class UserLedger(_UserRoom):
    name = "user-ledger"

    def init(self, state: State, argument: Any, room: Any) -> None:
        state[argument["name"]] = {}

    def handle_call(self, state: State, message: Any, room: Any) -> State:
        for event in _apply(state, message, room.actor):
            room.publish(event)
        return state

    def merge(self, a: State, b: State) -> State:
        if self._reports.is_merge_broken:
            raise RuntimeError("this merge always fails")
        return _merge(a, b, self._reports)


class Journal(_UserRoom):
    """A room without `merge`, whose state is a list of entries in the order of their requests."""

    name = "journal"

    def init(self, state: dict[str, Any], argument: Any, room: Any) -> None:
        state.update(journal=[[argument["name"], {}]], balance=-1)

    def handle_call(self, state: dict[str, Any], message: Any, room: Any) -> dict[str, Any]:
        ledger = decode_state(state)
        entries = len(ledger)
        for event in _apply(ledger, message, room.actor):
            room.publish(event)
        state["balance"] -= len(ledger) - entries
        state["journal"] = [list(item) for item in ledger.items()]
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
        return _merge(a, b, self._reports)

    def checkpoint(self, state: State) -> bytes:
        return json.dumps(state, sort_keys=True).encode()

    def restored(self, blob: bytes) -> State:
        return json.loads(blob)
