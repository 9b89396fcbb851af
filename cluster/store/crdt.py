"""Typed values (CRDTs): counter, set, map, register and last-write-wins register.

A typed value is stored as the bytes of a sibling whose content type names it. A replica that takes
a change joins every typed sibling it holds, applies the change under the dot it mints for it, and
stores the result as the one sibling that supersedes all it has seen. So concurrent changes leave
siblings, which are joined for whoever reads and by the next change, and are never a conflict to
people. One key holds one type: a plain value beside a typed one, or two types, is an ordinary
conflict, shown as siblings and resolved by writing with their context.

Dots: a dot (actor, counter) names one change for ever. A state is a store of dots together with the
dots that it has seen; a dot that is seen but not stored was replaced or removed. So a join keeps a
dot if both sides store it, or if the other side has never seen it, and no tombstones are kept
(Bieniusa et al., "An Optimized Conflict-free Replicated Set", 2012; Almeida, Shoker, Baquero, "Delta
State Replicated Data Types", 2016, section 7: DotFun, DotSet, DotMap). A change is computed as a
small state of its own, the delta, and applied by joining it.

What a state has seen is exactly the record's causal context at the minting: a dot that the record
covers was either joined into the state, or deliberately dropped by a removal, a delete or a plain
write that replaced it. Therefore an addition is never lost by a delete that had not seen it, and
an actor that goes on after a delete cannot be mistaken for its earlier self.

A change of one element rewrites the whole value, which is bounded (`set_elements_max`,
`map_fields_max`, `value_bytes_max`). Deltas are not sent between replicas.

To add a type: its name in `versions.TypeName`; here its changes (also in `Update`), its state (also in
`State`) and its row in `TYPES`. A state without `seen` is an exception in `_with_seen`. Wire, HTTP and the
command line read this file.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import lru_cache, reduce
from typing import Annotated, Any, Final, Literal, TypeVar

import msgspec
from msgspec import Meta, Struct

from cluster.config import DataConfig
from cluster.store.versions import (
    Actor,
    Context,
    Sibling,
    TypeName,
    Versions,
    join_contexts,
    put,
)
from cluster.store.versions import Counter as VersionsCounter
from cluster.undecodable import UNDECODABLE

# --- dots and what has been seen of them ---------------------------------------------------------

Dot = tuple[Actor, VersionsCounter]
V = TypeVar("V")
F = TypeVar("F")


class SeenDots(Struct, frozen=True, array_like=True):
    """A set of dots: for each actor all up to a counter, and those beyond a gap.

    A delta has seen a few dots only, with gaps below them: these wait in `cloud`.
    """

    upto: Context = {}
    cloud: tuple[Dot, ...] = ()

    def covers(self, dot: Dot) -> bool:
        return self.upto.get(dot[0], 0) >= dot[1] or dot in self.cloud


NO_DOTS = SeenDots()


def _compact(upto: Context, dots: Iterable[Dot]) -> SeenDots:
    """Move into `upto` every dot that follows on it. Changes `upto`."""
    cloud: list[Dot] = []
    for actor, counter in sorted(set(dots)):
        top = upto.get(actor, 0)
        if counter == top + 1:
            upto[actor] = counter
        elif counter > top:
            cloud.append((actor, counter))
    return SeenDots(upto, tuple(cloud))


def seen_dots(dots: Iterable[Dot]) -> SeenDots:
    return _compact({}, dots)


def join_seen(a: SeenDots, b: SeenDots) -> SeenDots:
    return _compact(join_contexts(a.upto, b.upto), (*a.cloud, *b.cloud))


def join_entries(
    a: dict[Dot, V], seen_a: SeenDots, b: dict[Dot, V], seen_b: SeenDots
) -> dict[Dot, V]:
    """Join two stores of one value per dot (DotFun). Both hold the same value for a shared dot."""
    kept = {dot: value for dot, value in a.items() if dot in b or not seen_b.covers(dot)}
    kept |= {dot: value for dot, value in b.items() if dot not in a and not seen_a.covers(dot)}
    return dict(sorted(kept.items(), key=lambda entry: entry[0]))


def join_dots(
    a: tuple[Dot, ...], seen_a: SeenDots, b: tuple[Dot, ...], seen_b: SeenDots
) -> tuple[Dot, ...]:
    """Join two sets of dots (DotSet)."""
    kept = [dot for dot in a if dot in b or not seen_b.covers(dot)]
    kept += [dot for dot in b if dot not in a and not seen_a.covers(dot)]
    return tuple(sorted(kept))


# --- changes -------------------------------------------------------------------------------------

# Plain values are whole numbers or text, so that JSON shows exactly what is stored.
Plain = Annotated[int, Meta(ge=-(2**53), le=2**53)] | Annotated[str, Meta(max_length=65_536)]
"""An element of a set, or what a register holds. Bounded as JavaScript's whole numbers are."""
Elements = Annotated[tuple[Plain, ...], Meta(min_length=1, max_length=4_096)]
FieldName = Annotated[str, Meta(min_length=1, max_length=256)]
Amount = Annotated[int, Meta(ge=-(2**53), le=2**53)]


class CounterAdd(Struct, frozen=True, array_like=True, tag=1):
    """Add to a counter; a negative amount takes away."""

    amount: Amount


class SetAdd(Struct, frozen=True, array_like=True, tag=2):
    """Put elements into a set. Wins over a concurrent removal that has not seen it."""

    elements: Elements


class SetRemove(Struct, frozen=True, array_like=True, tag=3):
    """Take out of a set what has been seen of these elements."""

    elements: Elements


class RegisterSet(Struct, frozen=True, array_like=True, tag=4):
    """Replace all that a register was seen to hold. Concurrent settings are all kept."""

    value: Plain


class LwwSet(Struct, frozen=True, array_like=True, tag=5):
    """Set a last-write-wins register: lossy, of two concurrent settings one disappears."""

    value: Plain


FieldUpdate = CounterAdd | SetAdd | SetRemove | RegisterSet
"""What can be asked of a field of a map."""


class MapUpdate(Struct, frozen=True, array_like=True, tag=6):
    """Change one field of a map. Wins over a concurrent removal of the field."""

    field: FieldName
    update: FieldUpdate


class MapRemove(Struct, frozen=True, array_like=True, tag=7):
    """Take out of a map what has been seen of a field."""

    field: FieldName


Update = CounterAdd | SetAdd | SetRemove | RegisterSet | LwwSet | MapUpdate | MapRemove


def is_removal(update: Update) -> bool:
    """Return whether an update removes set elements or a map field."""
    change = update.update if isinstance(update, MapUpdate) else update
    return isinstance(change, SetRemove | MapRemove)


def needs_read(update: Update) -> bool:
    """Return whether an update removes or replaces only the values that its replica has seen."""
    change = update.update if isinstance(update, MapUpdate) else update
    return isinstance(change, SetRemove | MapRemove | RegisterSet)


# --- states --------------------------------------------------------------------------------------
#
# Each has the same methods: `delta`, the change alone, to be joined to any replica of the value;
# `join`, what two replicas know together; `shown`, the value as people and JSON have it; `excess`,
# what makes it too large, or "".

Shown = Plain | list[Plain] | dict[str, object]
ENTRY_MAX: Final = 2**62
"""No actor's sum in a counter passes this: it has to fit the wire's 64 bits."""


def in_order(values: list[Plain]) -> list[Plain]:
    """Numbers first, then text, each sorted: the order in which values are shown."""
    return sorted(values, key=lambda v: (isinstance(v, str), v))


CounterEntries = dict[Dot, int]
"""By the dot of an actor's last change: the sum of all its changes."""


class Counter(Struct, frozen=True, array_like=True):
    """A counter that any replica may raise or lower: the sum of what each actor has added.

    Each actor keeps one entry, its own sum so far, under the dot of its last change; so a counter
    grows with the actors that ever changed it, not with the changes (PN-counter: Shapiro et al., "A
    comprehensive study of Convergent and Commutative Replicated Data Types", 2011, 3.1.3; one signed
    entry does for P and N, since dots already say which of two entries of an actor is the later).

    Dots make it removable inside a map, with a price: an addition that is concurrent with a removal
    brings back all that its own actor had added, as in Riak.
    """

    entries: CounterEntries
    seen: SeenDots

    def delta(self, change: CounterAdd, dot: Dot, _at: int = 0) -> Counter:
        entries, replaced = _added(self.entries, change.amount, dot)
        return Counter(entries, seen_dots([dot, *replaced]))

    def join(self, other: Counter) -> Counter:
        entries = join_entries(self.entries, self.seen, other.entries, other.seen)
        return Counter(entries, join_seen(self.seen, other.seen))

    def shown(self) -> int:
        return sum(self.entries.values())

    def excess(self, _limits: DataConfig) -> str:
        return _entry_excess(self.entries)


def _added(entries: CounterEntries, amount: int, dot: Dot) -> tuple[CounterEntries, list[Dot]]:
    """The entry that replaces the actor's own, and the dots that it replaces."""
    own = [held for held in entries if held[0] == dot[0]]
    return {dot: sum(entries[held] for held in own) + amount}, own


def _entry_excess(entries: CounterEntries) -> str:
    if any(abs(amount) > ENTRY_MAX for amount in entries.values()):
        return "the counter would pass what fits 64 bits"
    return ""


Members = dict[Plain, tuple[Dot, ...]]
"""By element: the additions that keep it in, at least one."""


class AddWinsSet(Struct, frozen=True, array_like=True):
    """A set in which an addition wins over a concurrent removal; nothing is kept of what is gone.

    Each element carries the dots of the additions that nobody has replaced; a removal takes out the
    dots it has seen and no others (ORSWOT: Bieniusa et al. 2012). Adding again replaces the dots
    seen, so that without concurrency an element costs one dot.
    """

    members: Members
    seen: SeenDots

    def delta(self, change: SetAdd | SetRemove, dot: Dot, _at: int = 0) -> AddWinsSet:
        members, replaced = _changed_members(self.members, change, dot)
        return AddWinsSet(members, seen_dots([dot, *replaced]))

    def join(self, other: AddWinsSet) -> AddWinsSet:
        members = join_members(self.members, self.seen, other.members, other.seen)
        return AddWinsSet(members, join_seen(self.seen, other.seen))

    def shown(self) -> list[Plain]:
        return in_order(list(self.members))

    def excess(self, limits: DataConfig) -> str:
        return _set_excess(self.members, limits)


def _changed_members(
    members: Members, update: SetAdd | SetRemove, dot: Dot
) -> tuple[Members, list[Dot]]:
    """The members of the change's delta, and the dots it replaces.

    One addition puts several elements in under one dot. Where only some of them are touched, the
    delta repeats the others, lest "seen and not there" take them out too.
    """
    replaced = [d for element in update.elements for d in members.get(element, ())]
    touched = set(update.elements)
    gone = set(replaced)
    delta: Members = {}
    for element, dots in members.items():
        beside = tuple(d for d in dots if d in gone)
        if beside and element not in touched:
            delta[element] = beside
    if isinstance(update, SetAdd):
        for element in update.elements:
            delta[element] = (dot,)
    return delta, replaced


def join_members(a: Members, seen_a: SeenDots, b: Members, seen_b: SeenDots) -> Members:
    """Join what two sets, or one field of two maps, hold."""
    joined: Members = {}
    for element in in_order([*a, *(e for e in b if e not in a)]):
        dots = join_dots(a.get(element, ()), seen_a, b.get(element, ()), seen_b)
        if dots:
            joined[element] = dots
    return joined


def _set_excess(members: Members, limits: DataConfig) -> str:
    if len(members) > limits.set_elements_max:
        return f"a set has at most {limits.set_elements_max} elements"
    return ""


RegisterEntries = dict[Dot, Plain]


class Register(Struct, frozen=True, array_like=True):
    """A register that keeps every value nobody has seen replaced: several after concurrent settings.

    Multi-value register: Shapiro et al. 2011, 3.2.2; as a store of one value per dot, Almeida et al.
    2016, section 7. Values are shown together, never chosen from.
    """

    entries: RegisterEntries
    seen: SeenDots

    def delta(self, change: RegisterSet, dot: Dot, _at: int = 0) -> Register:
        return Register({dot: change.value}, seen_dots([dot, *self.entries]))

    def join(self, other: Register) -> Register:
        entries = join_entries(self.entries, self.seen, other.entries, other.seen)
        return Register(entries, join_seen(self.seen, other.seen))

    def shown(self) -> list[Plain]:
        return _different(self.entries)

    def excess(self, _limits: DataConfig) -> str:
        return ""


def _different(entries: RegisterEntries) -> list[Plain]:
    return in_order(list(dict.fromkeys(entries.values())))


class Lww(Struct, frozen=True, array_like=True):
    """A last-write-wins register. LOSSY: of two concurrent settings one disappears, silently.

    The later (time, actor) wins (Shapiro et al. 2011, 3.2.1). Time is the minting replica's clock,
    but never at or before a setting it has seen, so that a setting always wins over those it knew of
    however wrong a clock is. Jepsen found Riak to lose most acknowledged writes by this rule on a
    healthy cluster; it is here because people ask for it, and says what it is wherever it is shown.
    """

    value: Plain = ""
    at: Annotated[int, Meta(ge=0, le=2**62)] = 0
    """Microseconds by the clock of the replica that took it, pushed past those it had seen. 0: never
    set."""
    actor: str = ""
    counter: int = 0

    def delta(self, change: LwwSet, dot: Dot, at: int = 0) -> Lww:
        return Lww(change.value, max(at, self.at + 1), *dot)

    def join(self, other: Lww) -> Lww:
        later = (other.at, other.actor, other.counter) > (self.at, self.actor, self.counter)
        return other if later else self

    def shown(self) -> Plain:
        return self.value

    def excess(self, _limits: DataConfig) -> str:
        return ""


class FieldMap(Struct, frozen=True, array_like=True):
    """A map of fields, each a counter, a set or a register, that merges field by field.

    An update of a field wins over a concurrent removal of it (as in Riak's map); what the removal had
    seen of the field goes, what it had not seen stays. All fields share one set of seen dots (DotMap:
    Almeida et al. 2016, section 7). As in Riak a field is named by its name and its type: two
    replicas may concurrently make a counter and a set of one name, and neither is lost.

    A field of which nothing is left is not there: a set from which everything was taken disappears.
    """

    counters: dict[str, CounterEntries]
    sets: dict[str, Members]
    registers: dict[str, RegisterEntries]
    seen: SeenDots

    def delta(self, change: MapUpdate | MapRemove, dot: Dot, _at: int = 0) -> FieldMap:
        name = change.field
        if isinstance(change, MapRemove):
            return FieldMap({}, {}, {}, seen_dots([dot, *self._dots(name)]))
        match change.update:
            case CounterAdd(amount):
                entries, replaced = _added(self.counters.get(name, {}), amount, dot)
                return FieldMap({name: entries}, {}, {}, seen_dots([dot, *replaced]))
            case SetAdd() | SetRemove() as update:
                members, replaced = _changed_members(self.sets.get(name, {}), update, dot)
                sets = {name: members} if members else {}
                return FieldMap({}, sets, {}, seen_dots([dot, *replaced]))
            case RegisterSet(value):
                held = self.registers.get(name, {})
                return FieldMap({}, {}, {name: {dot: value}}, seen_dots([dot, *held]))

    def _dots(self, name: str) -> list[Dot]:
        held = [*self.counters.get(name, ()), *self.registers.get(name, ())]
        return held + [dot for dots in self.sets.get(name, {}).values() for dot in dots]

    def join(self, other: FieldMap) -> FieldMap:
        a, b = self.seen, other.seen
        return FieldMap(
            _join_fields(self.counters, a, other.counters, b, join_entries),
            _join_fields(self.sets, a, other.sets, b, join_members),
            _join_fields(self.registers, a, other.registers, b, join_entries),
            join_seen(a, b),
        )

    def shown(self) -> dict[str, object]:
        """Fields by name. A name that has several types shows them all, by type."""
        by_name: dict[str, dict[str, object]] = {}
        for name, entries in self.counters.items():
            by_name.setdefault(name, {})["counter"] = sum(entries.values())
        for name, members in self.sets.items():
            by_name.setdefault(name, {})["set"] = in_order(list(members))
        for name, held in self.registers.items():
            by_name.setdefault(name, {})["register"] = _different(held)
        return {
            name: next(iter(types.values())) if len(types) == 1 else types
            for name, types in sorted(by_name.items())
        }

    def types_of(self, name: str) -> list[str]:
        """The types that a field has there."""
        there = {"counter": self.counters, "set": self.sets, "register": self.registers}
        return [kind for kind, held in there.items() if name in held]

    def excess(self, limits: DataConfig) -> str:
        if len(self.counters) + len(self.sets) + len(self.registers) > limits.map_fields_max:
            return f"a map has at most {limits.map_fields_max} fields"
        found = [_entry_excess(entries) for entries in self.counters.values()]
        found += [_set_excess(members, limits) for members in self.sets.values()]
        return next(filter(None, found), "")


def _join_fields(
    a: dict[str, dict[F, V]],
    seen_a: SeenDots,
    b: dict[str, dict[F, V]],
    seen_b: SeenDots,
    join_stores: Callable[[dict[F, V], SeenDots, dict[F, V], SeenDots], dict[F, V]],
) -> dict[str, dict[F, V]]:
    joined: dict[str, dict[F, V]] = {}
    for name in sorted({*a, *b}):
        store = join_stores(a.get(name, {}), seen_a, b.get(name, {}), seen_b)
        if store:
            joined[name] = store
    return joined


State = Counter | AddWinsSet | FieldMap | Register | Lww


# --- changes as JSON -----------------------------------------------------------------------------


class _Add(Struct, forbid_unknown_fields=True):
    add: Amount


class _Change(Struct, forbid_unknown_fields=True):
    add: Elements | None = None
    remove: Elements | None = None


class _Set(Struct, forbid_unknown_fields=True):
    set: Plain


class _RemoveField(Struct, forbid_unknown_fields=True):
    remove: FieldName


def _set_change(body: bytes) -> SetAdd | SetRemove:
    change = msgspec.json.decode(body, type=_Change)
    if change.add is not None and change.remove is None:
        return SetAdd(change.add)
    if change.remove is not None and change.add is None:
        return SetRemove(change.remove)
    raise msgspec.ValidationError("one of add and remove")


def _map_change(body: bytes) -> MapUpdate | MapRemove:
    parts = msgspec.json.decode(body, type=dict[str, msgspec.Raw])
    if "field" not in parts:
        return MapRemove(msgspec.json.decode(body, type=_RemoveField).remove)
    field = msgspec.json.decode(parts.pop("field"), type=FieldName)
    kind = msgspec.json.decode(parts.pop("type", b'""'), type=str)
    if kind not in FIELD_TYPES:
        raise msgspec.ValidationError("a field has a type: counter, set or register")
    # What is beside the field's name and type is that type's own change.
    update = TYPES[kind].change(msgspec.json.encode(parts))
    assert isinstance(update, FieldUpdate)
    return MapUpdate(field, update)


FIELD_TYPES: Final[tuple[TypeName, ...]] = ("counter", "set", "register")
"""Types that a field of a map can have."""
ChangeArgument = Literal["number", "elements", "value", "field"]
"""The argument of a change: a number to add, elements to add or remove, a value to set, or a map's field. The command
line makes JSON of it: `--add 5` is {"add": 5} for a number, `--add 5 6` is {"add": [5, 6]} for elements."""


class CrdtType(Struct, frozen=True):
    """The part of a type that the rest of the program knows."""

    empty: State
    updates: tuple[type[Update], ...]
    change: Callable[[bytes], Update]
    """From JSON. Raises what msgspec raises."""
    examples: str
    """Of that JSON."""
    takes: ChangeArgument


TYPES: Final[dict[TypeName, CrdtType]] = {
    "counter": CrdtType(
        Counter({}, NO_DOTS),
        (CounterAdd,),
        lambda body: CounterAdd(msgspec.json.decode(body, type=_Add).add),
        '{"add": 1}',
        "number",
    ),
    "set": CrdtType(
        AddWinsSet({}, NO_DOTS),
        (SetAdd, SetRemove),
        _set_change,
        '{"add": ["a"]} or {"remove": ["a"]}',
        "elements",
    ),
    "map": CrdtType(
        FieldMap({}, {}, {}, NO_DOTS),
        (MapUpdate, MapRemove),
        _map_change,
        '{"field": "score", "type": "counter", "add": 1} or {"remove": "score"}',
        "field",
    ),
    "register": CrdtType(
        Register({}, NO_DOTS),
        (RegisterSet,),
        lambda body: RegisterSet(msgspec.json.decode(body, type=_Set).set),
        '{"set": "a"}',
        "value",
    ),
    "lww": CrdtType(
        Lww(),
        (LwwSet,),
        lambda body: LwwSet(msgspec.json.decode(body, type=_Set).set),
        '{"set": "a"}',
        "value",
    ),
}

TYPE_OF: Final[dict[type[Update], TypeName]] = {
    update: name for name, kind in TYPES.items() for update in kind.updates
}
"""The type of the value that each change is for."""


# --- typed values in records ---------------------------------------------------------------------

PREFIX: Final = "application/vnd.masterless."
"""Content types that begin so are ours: a client may not store bytes under them."""

_NAMES: Final[dict[type[State], TypeName]] = {type(t.empty): name for name, t in TYPES.items()}
_DECODERS: Final[dict[str, msgspec.msgpack.Decoder[State]]] = {
    PREFIX + name: msgspec.msgpack.Decoder(type(kind.empty)) for name, kind in TYPES.items()
}
_encode: Final = msgspec.msgpack.Encoder().encode


MisfitCode = Literal[
    "other", "wrong-type", "type-conflict", "wrong-field-type", "value-too-long", "limit-exceeded",
]  # fmt: skip
"""The reason that an update was rejected. "type-conflict" means that the siblings have no common type."""


class Misfit(Struct, frozen=True):
    """The reason a change cannot be made to what the key holds. Nothing was stored."""

    why: str
    code: MisfitCode = "other"


def type_name(state: State) -> TypeName:
    return _NAMES[type(state)]


@lru_cache(maxsize=256)
def reserved(content_type: str) -> bool:
    """Whether a content type is one of ours. Cached: there are few, and each write asks."""
    return content_type.strip().lower().startswith(PREFIX)


def decode(sibling: Sibling) -> State | None:
    """The typed state in a sibling; None if it is a plain value or a tombstone."""
    decoder = _DECODERS.get(sibling.content_type)
    if decoder is None or sibling.value is None:
        return None
    try:
        return decoder.decode(sibling.value)
    except UNDECODABLE:
        return None  # bytes of somebody who claims to be a replica: shown as they are


def state_of(versions: Versions) -> State | None:
    """The join of all that a key holds; None unless all that is alive is of one type.

    Tombstones beside typed siblings do not count: the change that they had not seen wins.
    """
    states: list[State] = []
    for sibling in versions.siblings:
        if sibling.value is None:
            continue
        state = decode(sibling)
        if state is None:
            return None
        states.append(state)
    if not states or any(type(state) is not type(states[0]) for state in states):
        return None
    return reduce(join, states)


def typed(versions: Versions) -> tuple[TypeName, Shown] | None:
    """The type of a key's value and the value as people and JSON have it; None if it is not typed.

    counter: a whole number. set: its elements, sorted. map: fields by name. register: all its
    unresolved values. lww: its value.
    """
    state = state_of(versions)
    return None if state is None else (_NAMES[type(state)], state.shown())


def plain(state: State) -> Shown:
    """A state as people and JSON have it."""
    return state.shown()


def join(a: State, b: State) -> State:
    """The knowledge of both together. They must be of one type."""
    assert type(a) is type(b), "two types are not joined"
    other: Any = b
    return a.join(other)


def apply(state: State, update: Update, dot: Dot, at: int = 0) -> State:
    """A state after a change named `dot`, made at `at` (microseconds). Types must fit."""
    assert TYPE_OF[type(update)] == _NAMES[type(state)], "the caller compares types first"
    change: Any = update
    return join(state, state.delta(change, dot, at))


def updated(
    held: Versions, actor: str, update: Update, at: int, limits: DataConfig
) -> Versions | Misfit:
    """The record of a replica after it has minted a change under `actor`."""
    wanted = TYPE_OF[type(update)]
    live = any(sibling.value is not None for sibling in held.siblings)
    before = state_of(held) if live else TYPES[wanted].empty
    if before is None or _NAMES[type(before)] != wanted:
        there = "values in conflict" if before is None else f"a {_NAMES[type(before)]}"
        if before is None and len(held.siblings) == 1:
            there = "a plain value"
        return Misfit(
            f"the key holds {there}, not a {wanted}; replace it by a put with the context"
            " of a read, or use another key",
            "type-conflict" if before is None and len(held.siblings) > 1 else "wrong-type",
        )
    clash = _field_clash(before, update)
    if clash:
        return Misfit(clash, "wrong-field-type")
    counter_of_dot = held.context.get(actor, 0) + 1
    after = apply(_with_seen(before, SeenDots(held.context)), update, (actor, counter_of_dot), at)
    blob = _encode(after)
    if not isinstance(update, SetRemove | MapRemove):
        if len(blob) > limits.value_bytes_max:
            most = f"a value has at most {limits.value_bytes_max} bytes"
            return Misfit(f"{most}, this would have {len(blob)}", "value-too-long")
        if excess := after.excess(limits):
            return Misfit(excess, "limit-exceeded")
    return put(held, held.context, actor, blob, PREFIX + wanted, at)


def _with_seen(state: State, more: SeenDots) -> State:
    if isinstance(state, Lww):
        return state
    return msgspec.structs.replace(state, seen=join_seen(state.seen, more))


def _field_clash(state: State, update: Update) -> str:
    if not isinstance(state, FieldMap) or not isinstance(update, MapUpdate):
        return ""
    wanted = TYPE_OF[type(update.update)]
    there = state.types_of(update.field)
    if not there or wanted in there:
        return ""
    return f"the field {update.field[:40]!r} is a {there[0]}, not a {wanted}; remove it first"
