"""The operation records of the simulator in release 04459d9.

`Op` and `Deed` have the old fields. The ones that a log returns are views of its current records,
so a program that edits them changes what the invariants see.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, Final

from cluster.analysis.history import OperationLog, decode_value
from cluster.compat.aliases import deprecated
from cluster.sim.clients.keys import UPDATES, KeyOperation, KeyOperationLog, live_values
from cluster.sim.clients.rooms import RoomOperation
from cluster.values.members import NOBODY, NodeId
from cluster.values.rooms import NO_TOKEN, Token
from cluster.values.versions import Context, Versions

Convert = Callable[[Any], Any]
_KINDS: Final[dict[str, Any]] = {"put": "write", "get": "read"}
_OLD_KINDS: Final = {new: old for old, new in _KINDS.items()}


@dataclass(slots=True)
class Op:
    """A client's operation on a key. `saw` has one bit for each earlier write of the key."""

    number: int
    client: int
    kind: str
    key: bytes
    invoked: int
    value: bytes = b""
    amount: int = 0
    context: Context = field(default_factory=dict[str, int])
    saw: int = 0
    tries: int = 0
    unsure: int = 0
    acks: int = 0
    ended: int = 0
    outcome: str = "pending"
    read: Versions | None = None
    proof: tuple[NodeId, ...] = ()
    node: NodeId = NOBODY
    acknowledged_at: int = 0

    @property
    def writes(self) -> bool:
        return self.kind != "get"

    @property
    def elements(self) -> tuple[str, ...]:
        first = self.value.decode()
        return (first, *(f"{first}.{more}" for more in range(1, self.amount)))

    @property
    def possible(self) -> bool:
        return self.outcome != "failed"


@dataclass(slots=True)
class Deed:
    """A client's operation on a room."""

    number: int
    client: str
    room: str
    what: str
    invoked: int
    question: int = 0
    points: int = 0
    again: bool = False
    tries: int = 0
    unsure: int = 0
    ended: int = 0
    outcome: str = "pending"
    counted: bool = False
    token: Token = NO_TOKEN

    @property
    def possible(self) -> bool:
        return self.outcome != "failed"


def _forward(name: str, to_old: Convert | None = None, to_new: Convert | None = None) -> Any:
    """Return a property that reads and writes a field of the current record."""

    def get(view: Any) -> Any:
        value = getattr(view.record, name)
        return to_old(value) if to_old else value

    def put(view: Any, value: Any) -> None:
        setattr(view.record, name, to_new(value) if to_new else value)

    return property(get, put)


class _View:
    """The fields that the views of both kinds of record share."""

    def __init__(self, log: OperationLog[Any], record: Any) -> None:
        self.log, self.record = log, record
        self._has_outcome = False
        """Whether a program has set the outcome, which doesn't require an end time."""

    number, invoked, tries, unsure = map(_forward, ("number", "invoked", "tries", "unsure"))

    @property
    def outcome(self) -> str:
        is_pending = not (self.record.ended or self._has_outcome) and self.record.outcome == "maybe"
        return "pending" if is_pending else self.record.outcome

    @outcome.setter
    def outcome(self, outcome: Any) -> None:
        self._has_outcome = outcome != "pending"
        self.record.outcome = outcome if self._has_outcome else "maybe"

    @property
    def ended(self) -> int:
        return self.record.gave_up_at or self.record.ended

    @ended.setter
    def ended(self, at: int) -> None:
        setattr(self.record, "gave_up_at" if self.record.gave_up_at else "ended", at)


class _OpView(_View, Op):
    client, amount, context, proof, node = map(
        _forward, ("client", "amount", "context", "proof", "node")
    )
    kind = _forward("kind", lambda new: _OLD_KINDS.get(new, new), lambda old: _KINDS.get(old, old))
    key = _forward("key", str.encode, decode_value)
    _acks: int | None = None

    @property
    def value(self) -> bytes:
        has_value = self.kind not in ("count", "delete")
        return self.record.value.encode() if has_value else b"w%d" % self.number

    @value.setter
    def value(self, value: bytes) -> None:
        self.record.value = decode_value(value)

    @property
    def saw(self) -> int:
        return _as_bits(self.log, self.record.key, self.record.dependencies)

    @saw.setter
    def saw(self, bits: int) -> None:
        writes = self.log.changes.get(self.record.key, ())
        self.record.dependencies = ()
        while missing := bits & ~self.saw:  # A record omits indirect dependencies.
            self.record.dependencies += (writes[missing.bit_length() - 1].number,)

    @property
    def read(self) -> Versions | None:
        return self.record.read

    @read.setter
    def read(self, versions: Versions | None) -> None:
        self.record.read = versions
        self.record.read_values = () if versions is None else live_values(versions)

    @property
    def acks(self) -> int:
        """The number of acknowledgements. The simulator's clients record only the first one."""
        return int(self.writes and self.outcome == "ok") if self._acks is None else self._acks

    @acks.setter
    def acks(self, count: int) -> None:
        self._acks = count

    @property
    def acknowledged_at(self) -> int:
        return self.record.ended if self.writes and self.outcome == "ok" else 0

    @acknowledged_at.setter
    def acknowledged_at(self, at: int) -> None:
        self.record.gave_up_at = self.ended if self.ended != at else 0
        self.record.ended = at


class _DeedView(_View, Deed):
    client, room, what, again = map(_forward, ("who", "key", "wish", "repeatable"))
    question, points, counted, token = map(_forward, ("question", "points", "counted", "token"))


def views(log: OperationLog[Any], records: Iterable[Any]) -> list[Any]:
    """Return the view of each record. A record always has the same view."""
    known: dict[int, _View] = vars(log).setdefault("_old_views", {})
    return [
        known.get(record.number)
        or known.setdefault(
            record.number, (_OpView if isinstance(record, KeyOperation) else _DeedView)(log, record)
        )
        for record in records
    ]


def record_of(operation: Any) -> Any:
    """Return the current record behind a view. Any other value is returned unchanged."""
    return operation.record if isinstance(operation, _View) else operation


def _as_bits(log: OperationLog[Any], key: str, numbers: Iterable[int]) -> int:
    """Return the bit mask of these writes of a key, and of all writes that they depend on."""
    seen, bits = set(numbers), 0
    for bit, write in reversed(list(enumerate(log.changes.get(key, ())))):
        if write.number in seen:
            seen.update(write.dependencies)
            bits |= 1 << bit
    return bits


# --- members of `History` and `Deeds` --------------------------------------------------------------

operations = property(lambda log: views(log, log.operations.values()))
writes = property(lambda log: {key.encode(): views(log, ops) for key, ops in log.changes.items()})


def events(self: KeyOperationLog) -> list[dict[str, Any]]:
    """Return invocations and completions in time order, as rows in Jepsen's format."""
    types = {"ok": "ok", "failed": "fail", "maybe": "info"}
    rows: list[dict[str, Any]] = []
    for op in views(self, self.operations.values()):
        argument = result = op.amount if op.kind == "count" else op.value.decode()
        if op.kind == "get":
            values = (each.value for each in op.read.siblings) if op.read else ()
            argument, result = None, sorted(v.decode("latin-1") for v in values if v is not None)
        base = {"f": op.kind, "process": op.client, "key": op.key.decode()}
        rows.append({"type": "invoke", **base, "value": argument, "time": op.invoked})
        if op.outcome != "pending":
            rows.append({"type": types[op.outcome], **base, "value": result, "time": op.ended})
    rows.sort(key=lambda row: row["time"])
    return [{"index": index, **row} for index, row in enumerate(rows)]


def _by_value(log: Any) -> dict[bytes, tuple[Op, int]]:
    groups = (views(log, records) for records in log.changes.values())
    return {op.value: (op, position) for ops in groups for position, op in enumerate(ops)}


by_value = property(_by_value)


def begin_op(
    self: KeyOperationLog,
    client: int,
    kind: str,
    key: bytes,
    at: int,
    *,
    context: Context | None = None,
    saw: int = 0,
    amount: int = 0,
    value: bytes = b"",
) -> Op:
    record = self.begin_operation(
        client,
        _KINDS.get(kind, kind),
        decode_value(key),
        at,
        amount=amount,
        value=decode_value(value),
    )
    [op] = views(self, [record])
    op.context, op.saw = context or {}, saw
    return op


def seen_by(self: KeyOperationLog, key: bytes, versions: Versions) -> int:
    values = [decode_value(each.value) for each in versions.siblings if each.value is not None]
    numbers = self.find_write_ids(
        decode_value(key), values, saw_tombstone=len(values) < len(versions.siblings)
    )
    return _as_bits(self, decode_value(key), numbers)


class _Changes(dict[str, list[KeyOperation]]):
    """The dictionary `KeyLog.changes`, which can also be called like the old method."""

    log: KeyOperationLog

    def __call__(self, key: bytes) -> list[Op]:
        deprecated("History.changes() is now KeyLog.updates()")
        records = self.get(decode_value(key), [])
        return views(self.log, records) if records and records[0].kind in UPDATES else []


def _callable_changes(log: KeyOperationLog) -> _Changes:
    if not isinstance(found := vars(log)["changes"], _Changes):
        found = vars(log)["changes"] = _Changes(found)
        found.log = log
    return found


class _ChangesProperty(property):
    """The property that supplies `_Changes`. On the class, it acts as the unbound method."""

    def __call__(self, log: KeyOperationLog, /, key: bytes) -> list[Op]:
        return _callable_changes(log)(key)


changes = _ChangesProperty(_callable_changes, lambda log, value: vars(log).update(changes=value))


def count_outcomes(_current: object) -> Callable[[Any], dict[str, int]]:
    """Replace `counts`, so that it includes the outcomes that a program set without an end time."""

    def counts(self: Any) -> dict[str, int]:
        outcomes = [view.outcome for view in views(self, self.operations.values())]
        return {name: outcomes.count(name) for name in ("ok", "maybe", "failed", "pending")}

    return counts


def begin_deed(
    self: OperationLog[RoomOperation],
    client: str,
    room: str,
    what: Any,
    at: int,
    question: int = 0,
    points: int = 0,
) -> Deed:
    record = RoomOperation(
        0, 0, "call", room, at, repeatable=False, sender=client, action=what, question=question
    )
    record.points = points
    return views(self, [self.begin(record)])[0]


def _by_room(wish: str) -> Any:
    def get(log: OperationLog[RoomOperation]) -> dict[str, list[Deed]]:
        groups = {
            room: [op for op in ops if op.action == wish] for room, ops in log.changes.items()
        }
        return {room: views(log, records) for room, records in groups.items() if records}

    return property(get)


answers, cheers = _by_room("answer"), _by_room("cheer")


def _opened(log: Any) -> dict[str, None]:
    rooms: dict[str, None] = vars(log).setdefault("_old_opened", {})
    records = log.operations.values()
    rooms.update((op.key, None) for op in records if op.action == "open" and op.outcome == "ok")
    return rooms


opened = property(_opened)
