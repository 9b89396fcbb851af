"""The steps and faults of a history as text."""

from __future__ import annotations

from typing import Any

from cluster.config import SECOND
from cluster.facts.node import (
    MasterChosen,
    MemberChanged,
    NameWon,
    RingChanged,
    RoomExited,
    RoomMoveFailed,
    RoomStarted,
)
from cluster.protocol.effects import Emit, Halt, Persist, PutMeta, Reply, Send
from cluster.protocol.inputs import RequestReceived, TimerFired
from cluster.protocol.messages import RoomRequest
from cluster.protocol.records.room_records import decode_checkpoint
from cluster.protocol.records.versions import Record, Sibling, Versions
from cluster.sim.simulator import START
from cluster.values.rooms import Token
from tests.system.search.history import History
from tests.system.search.steps import Step

_OMITTED_FIELDS = frozenset(
    {"voters", "origin", "commits", "enrolled", "content_type", "per_key_recovery", "write_id"}
)
_TYPES_WITHOUT_FIELDS = frozenset({"PushPull", "Booted", "TreeRoots", "TreeLeaves", "Ping", "Ack"})
ITEMS_MAX = 6


class Trace:
    """Records a history that hasn't started yet."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._steps: list[tuple[int, str]] = []
        history.world.step_watchers.append(self._on_step)

    def _on_step(self, step: Step) -> None:
        results = [text for effect in step.effects if (text := _describe_effect(effect))]
        if results:
            cause = _describe(step.cause) + (f" from {step.sender}" if step.sender else "")
            line = f"{step.name}: {cause} => {'; '.join(results)}"
            self._steps.append((self._history.world.now, line))

    def format(self, steps_max: int | None = None) -> str:
        """Return all faults and the last `steps_max` steps, in the order of time."""
        steps = self._steps if steps_max is None else self._steps[-steps_max:]
        faults = [(at, f"*** {text}") for at, text in self._history.nemesis.log]
        rows = sorted(steps + faults, key=lambda row: row[0])
        return "\n".join(f"{(at - START) / SECOND:8.4f} {text}" for at, text in rows)


def _describe_effect(effect: object) -> str:
    match effect:
        case Send() if effect.channel != "datagram":
            return f"{_describe(effect.packet.body)} to {effect.to or effect.address}"
        case Persist():
            return "; ".join(map(_describe, effect.writes))
        case Reply():
            return f"reply {_describe(effect.response)}"
        case Halt():
            return f"exit ({effect.kind})"
        case Emit():
            return _describe_fact(effect.fact.payload)
    return ""


def _describe_fact(payload: object) -> str:
    match payload:
        case MemberChanged():
            return f"{payload.record.name} is {payload.record.state.name.lower()}"
        case RingChanged():
            return f"the ring is {' '.join(payload.ring.members)}"
        case MasterChosen():
            return f"the master is {payload.master or 'unknown'}"
        case RoomStarted() | RoomExited() | RoomMoveFailed() | NameWon():
            return _describe(payload)
    return ""


def _describe(value: Any) -> str:
    match value:
        case Versions():
            return f"<{' '.join(map(_describe_sibling, value.siblings))}>"
        case Token():
            return f"{value.number}.{value.node}"
        case RoomRequest():
            return f"{value.act} {value.room} {value.message.decode()}"
        case Record():
            return _describe(value.versions)
        case RequestReceived():
            return _describe(value.request)
        case TimerFired():
            return f"timer {value.timer[0]}"
        case PutMeta():
            return f"PutMeta({value.name})"
        case bytes():
            return repr(value[:12])[2:-1]
        case tuple():
            return f"[{' '.join(map(_describe, value[:ITEMS_MAX]))}]"
    return _describe_struct(value) if hasattr(value, "__struct_fields__") else str(value)[:60]


def _describe_sibling(sibling: Sibling) -> str:
    content = _describe(sibling.value) if sibling.value else "deleted"
    if (checkpoint := decode_checkpoint(sibling)) is not None:
        content = f"token {_describe(checkpoint.token)}"
    return f"{content}@{sibling.actor}:{sibling.counter}"


def _describe_struct(value: Any) -> str:
    name = type(value).__name__
    if name in _TYPES_WITHOUT_FIELDS:
        return name
    fields = []
    for field in value.__struct_fields__:
        content = getattr(value, field)
        if content and field not in _OMITTED_FIELDS:
            fields.append(field if content is True else f"{field}={_describe(content)}")
    return f"{name}({' '.join(fields)})"
