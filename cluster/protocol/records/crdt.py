"""Typed values (CRDTs): counter, set, map, register and last-write-wins register.

A typed value is stored as a sibling whose content type names the type. To apply an update, a
replica joins all typed siblings that it has, applies the update with a new dot, and stores the
result as one sibling that supersedes the others. Concurrent updates therefore create siblings, but
every read and the next update join them, so clients never see a conflict. A key has one type. A
plain value beside a typed value, or values of two types, are an ordinary conflict, which a client
resolves by writing with the siblings' context.

A dot (actor, counter) uniquely identifies one update. A state consists of a dot store and the set
of dots that it has seen. A dot that was seen but isn't stored has been replaced or removed. A join
keeps a dot if both sides store it or if the other side has never seen it, so no tombstones are
needed (Bieniusa et al., "An Optimized Conflict-free Replicated Set", 2012; Almeida, Shoker,
Baquero, "Delta State Replicated Data Types", 2016, section 7: DotFun, DotSet, DotMap). An update is
computed as a small state, the delta, which is then joined with the state. In a set or a map, the join
covers only the elements or the field that the update names, because it can't change any others.

The seen dots of a state equal the record's causal context at the time of the update. Each dot in
that context was either joined into the state, or deliberately dropped by a removal, a delete or a
plain write. A delete therefore never loses an addition that it hasn't seen, and an actor's updates
after a delete can't be confused with its earlier updates.

Clients repeat additions to a set, so two replicas can each apply an attempt of the same addition.
The record's receipts link the two dots, and the removal of one dot removes both (`typed_records`).

Updating one element rewrites the whole value, whose size is limited by `set_elements_max`,
`map_fields_max` and `value_bytes_max`. Deltas aren't sent between replicas.

To add a type, add its name to `versions.TypeName`. In this module, add its updates to `Update`, its
state to `CrdtState` and its entry to `TYPES`. A state without a `seen` field also needs a case in
`typed_records._with_seen_dots`. The wire format, the HTTP API and the command line use these definitions.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable
from itertools import chain
from typing import Annotated, Any, Final, Literal, TypeVar

import msgspec
from msgspec import Meta, Struct

from cluster.config import DataConfig, TimeUs
from cluster.protocol.records.versions import join_contexts
from cluster.util.errors import ErrorText
from cluster.values.replicas import Actor, Context, TypeName
from cluster.values.replicas import Counter as VersionsCounter

# --- dots and sets of seen dots ------------------------------------------------------------------

Dot = tuple[Actor, VersionsCounter]
ReplacedDots = list[Dot]
V = TypeVar("V")
F = TypeVar("F")
K = TypeVar("K", bound="int | str")


class SeenDots(Struct, frozen=True, array_like=True):
    """The set of updates that a replica has seen. Each update is identified by an (actor, counter)
    pair, called a dot.

    `upto` is a version vector with the highest contiguous counter of each actor. `cloud` has the
    dots that come after a gap, in order. A delta needs `cloud`, because it has seen only a few dots.
    """

    upto: Context = {}
    cloud: tuple[Dot, ...] = ()

    def covers(self, dot: Dot) -> bool:
        if self.upto.get(dot[0], 0) >= dot[1]:
            return True
        index = bisect_left(self.cloud, dot)
        return index < len(self.cloud) and self.cloud[index] == dot


NO_DOTS = SeenDots()


def _compact_dots(version_vector: Context, dots: Iterable[Dot]) -> SeenDots:
    """Return a compact form of a set of update IDs (dots).

    Consecutive counters are folded into the version vector `version_vector`, which is modified in place. For
    example, if `version_vector` has 2 for an actor, the counters 3 and 5 raise it to 3, and 5 is listed
    separately.
    """
    cloud: list[Dot] = []
    for actor, counter in sorted(set(dots)):
        highest = version_vector.get(actor, 0)
        if counter == highest + 1:
            version_vector[actor] = counter
        elif counter > highest:
            cloud.append((actor, counter))
    return SeenDots(version_vector, tuple(cloud))


def seen_dots(dots: Iterable[Dot]) -> SeenDots:
    return _compact_dots({}, dots)


def merge_seen_dots(a: SeenDots, b: SeenDots) -> SeenDots:
    return _compact_dots(join_contexts(a.upto, b.upto), (*a.cloud, *b.cloud))


def merge_entries(
    a: dict[Dot, V], seen_a: SeenDots, b: dict[Dot, V], seen_b: SeenDots
) -> dict[Dot, V]:
    """Merge two replicas' maps from update IDs (dots) to values. This is the DotFun join of Almeida
    et al.

    An ID that is in both maps has the same value in both.
    """
    kept = {dot: value for dot, value in a.items() if dot in b or not seen_b.covers(dot)}
    kept |= {dot: value for dot, value in b.items() if dot not in a and not seen_a.covers(dot)}
    return dict(sorted(kept.items(), key=lambda entry: entry[0]))


def merge_dots(
    a: tuple[Dot, ...], seen_a: SeenDots, b: tuple[Dot, ...], seen_b: SeenDots
) -> tuple[Dot, ...]:
    """Merge two replicas' sets of update IDs (dots). This is the DotSet join of Almeida et al."""
    kept = [dot for dot in a if dot in b or not seen_b.covers(dot)]
    kept += [dot for dot in b if dot not in a and not seen_a.covers(dot)]
    return tuple(sorted(kept))


# --- updates -------------------------------------------------------------------------------------

# Plain values are limited to integers and strings, so that JSON shows exactly what is stored.
Scalar = Annotated[int, Meta(ge=-(2**53), le=2**53)] | Annotated[str, Meta(max_length=65_536)]
"""A set element or a register value. Integers are limited to the range that JavaScript represents
exactly.
"""
Elements = Annotated[tuple[Scalar, ...], Meta(min_length=1, max_length=4_096)]
FieldName = Annotated[str, Meta(min_length=1, max_length=256)]
Amount = Annotated[int, Meta(ge=-(2**53), le=2**53)]


class CounterAdd(Struct, frozen=True, array_like=True, tag=1):
    """An update that adds an amount to a counter. A negative amount decrements the counter."""

    amount: Amount


class SetAdd(Struct, frozen=True, array_like=True, tag=2):
    """An update that adds elements to a set. It takes precedence over a concurrent removal."""

    elements: Elements


class SetRemove(Struct, frozen=True, array_like=True, tag=3):
    """An update that removes elements from a set. It affects only the additions that the replica
    has seen.
    """

    elements: Elements


class RegisterSet(Struct, frozen=True, array_like=True, tag=4):
    """An update that replaces the register values that the replica has seen. Concurrent values are
    all kept.
    """

    value: Scalar


class LwwSet(Struct, frozen=True, array_like=True, tag=5):
    """An update that sets a last-write-wins register. If two updates are concurrent, one of them is
    lost.
    """

    value: Scalar


FieldUpdate = CounterAdd | SetAdd | SetRemove | RegisterSet
"""An update that can be applied to a field of a map."""


class MapUpdate(Struct, frozen=True, array_like=True, tag=6):
    """An update of one map field. It takes precedence over a concurrent removal of the field."""

    field: FieldName
    update: FieldUpdate


class MapRemove(Struct, frozen=True, array_like=True, tag=7):
    """An update that removes a field from a map. It affects only the changes that the replica has
    seen.
    """

    field: FieldName


Update = CounterAdd | SetAdd | SetRemove | RegisterSet | LwwSet | MapUpdate | MapRemove


def is_removal(update: Update) -> bool:
    """Return whether an update removes set elements or a map field."""
    change = update.update if isinstance(update, MapUpdate) else update
    return isinstance(change, SetRemove | MapRemove)


# CRDT states. Every state class below has the same four methods. `delta` returns an update as a
# state that can be joined with any replica. `join` merges two replicas. `json_value` returns the value
# in a form that JSON can encode. `size_limit_error` returns an error message if the value exceeds a size
# limit, and an empty string otherwise.

CrdtJsonValue = Scalar | list[Scalar] | dict[str, object]
ENTRY_MAX: Final = 2**62
"""Maximum magnitude of one actor's total in a counter. The total must fit in 64 bits on the wire.
"""


def sort_values(values: list[K]) -> list[K]:
    """Sort values for display, with numbers before strings."""
    if len(set(map(type, values))) == 1:
        return sorted(values)  # A key function would make the sort several times slower.
    return sorted(values, key=lambda v: (isinstance(v, str), v))


def _select(entries: dict[K, V], keys: Iterable[K]) -> dict[K, V]:
    return {key: entries[key] for key in keys if key in entries}


def _replace_part(entries: dict[K, V], keys: Iterable[K], part: dict[K, V]) -> dict[K, V]:
    """Return sorted `entries` with `part` in place of the entries of `keys`, still sorted."""
    result = entries | part
    has_new_keys = len(result) > len(entries)
    for key in keys:
        if key not in part:
            result.pop(key, None)
    if has_new_keys:
        return {key: result[key] for key in sort_values(list(result))}
    return result


CounterEntries = dict[Dot, int]
"""The total of each actor's updates, keyed by the dot of that actor's latest update."""


class Counter(Struct, frozen=True, array_like=True):
    """A counter that any replica can increment or decrement. Its value is the sum of all actors'
    totals.

    Each actor has one entry, which stores its total under the dot of its latest update. The size of
    a counter therefore depends on the number of actors, not on the number of updates. This is a
    PN-counter (Shapiro et al., "A comprehensive study of Convergent and Commutative Replicated Data
    Types", 2011, 3.1.3). One signed entry replaces P and N, because the dots already order an
    actor's entries.

    The dots also allow a counter to be removed from a map. As in Riak, an increment that is
    concurrent with the removal restores the whole total of the actor that made the increment.
    """

    entries: CounterEntries
    seen: SeenDots

    def delta(self, change: CounterAdd, dot: Dot, _at: TimeUs = 0) -> Counter:
        entries, replaced = _add_to_counter_entry(self.entries, change.amount, dot)
        return Counter(entries, seen_dots([dot, *replaced]))

    def join(self, other: Counter) -> Counter:
        entries = merge_entries(self.entries, self.seen, other.entries, other.seen)
        return Counter(entries, merge_seen_dots(self.seen, other.seen))

    def json_value(self) -> int:
        return sum(self.entries.values())

    def size_limit_error(self, _limits: DataConfig) -> str:
        return _counter_range_error(self.entries.values())


def _add_to_counter_entry(
    entries: CounterEntries, amount: int, dot: Dot
) -> tuple[CounterEntries, ReplacedDots]:
    """Add `amount` to one writer's total in a counter. Return the writer's new entry, and the IDs
    (dots) of the old entries that it replaces.
    """
    actor_dots = [entry_dot for entry_dot in entries if entry_dot[0] == dot[0]]
    return {dot: sum(entries[entry_dot] for entry_dot in actor_dots) + amount}, actor_dots


def _counter_range_error(totals: Iterable[int]) -> ErrorText:
    if max(map(abs, totals), default=0) > ENTRY_MAX:
        return "the counter would overflow its 64-bit range"
    return ""


Members = dict[Scalar, tuple[Dot, ...]]
"""For each set element, the dots of the additions that are still in effect. Each element has at
least one dot.
"""


class AddWinsSet(Struct, frozen=True, array_like=True):
    """A set in which an addition takes precedence over a concurrent removal. It needs no
    tombstones.

    Each element has the dots of the additions that haven't been replaced, and a removal deletes
    only the dots that it has seen (ORSWOT: Bieniusa et al. 2012). Adding an element again replaces
    its dots, unless the addition might be repeated (see `typed_records`).
    """

    members: Members
    seen: SeenDots

    def delta(self, change: SetAdd | SetRemove, dot: Dot, _at: TimeUs = 0) -> AddWinsSet:
        members, replaced = _set_members_delta(self.members, change, dot)
        return AddWinsSet(members, seen_dots([dot, *replaced]))

    def join(self, other: AddWinsSet) -> AddWinsSet:
        members = merge_set_members(self.members, self.seen, other.members, other.seen)
        return AddWinsSet(members, merge_seen_dots(self.seen, other.seen))

    def updated(self, change: SetAdd | SetRemove, dot: Dot) -> AddWinsSet:
        """Return the join with the update's delta, without merging the other elements."""
        part = AddWinsSet(_select(self.members, change.elements), self.seen)
        part = part.join(part.delta(change, dot))
        return AddWinsSet(_replace_part(self.members, change.elements, part.members), part.seen)

    def json_value(self) -> list[Scalar]:
        return sort_values(list(self.members))

    def size_limit_error(self, limits: DataConfig) -> str:
        return _set_size_error(len(self.members), limits)


def _set_members_delta(
    members: Members, update: SetAdd | SetRemove, dot: Dot
) -> tuple[Members, ReplacedDots]:
    """Compute the change that an addition or removal makes to a set. Return the elements of the
    delta, and the IDs (dots) of the earlier additions that the update replaces.

    One addition can store several elements under the same ID. If an update affects only some of
    those elements, the delta repeats the rest. Otherwise, the merge would treat them as removed
    too.
    """
    replaced = [d for element in update.elements for d in members.get(element, ())]
    touched = set(update.elements)
    replaced_dots = set(replaced)
    delta: Members = {}
    for element, dots in members.items():
        shared_dots = tuple(d for d in dots if d in replaced_dots)
        if shared_dots and element not in touched:
            delta[element] = shared_dots
    if isinstance(update, SetAdd):
        delta |= dict.fromkeys(update.elements, (dot,))
    return delta, replaced


def merge_set_members(a: Members, seen_a: SeenDots, b: Members, seen_b: SeenDots) -> Members:
    """Merge the elements of two replicas of a set, or of a set field in a map."""
    elements = sort_values([*(a | b)])
    joined = {e: merge_dots(a.get(e, ()), seen_a, b.get(e, ()), seen_b) for e in elements}
    return {element: dots for element, dots in joined.items() if dots}


def _set_size_error(elements: int, limits: DataConfig) -> ErrorText:
    if elements > limits.set_elements_max:
        return f"the set would exceed the limit of {limits.set_elements_max} elements"
    return ""


RegisterEntries = dict[Dot, Scalar]


class Register(Struct, frozen=True, array_like=True):
    """A multi-value register, which keeps all values that were set concurrently.

    A read returns all of the values, and never picks one. See Shapiro et al. 2011, 3.2.2, and for
    the representation with one value per dot, Almeida et al. 2016, section 7.
    """

    entries: RegisterEntries
    seen: SeenDots

    def delta(self, change: RegisterSet, dot: Dot, _at: TimeUs = 0) -> Register:
        return Register({dot: change.value}, seen_dots([dot, *self.entries]))

    def join(self, other: Register) -> Register:
        entries = merge_entries(self.entries, self.seen, other.entries, other.seen)
        return Register(entries, merge_seen_dots(self.seen, other.seen))

    def json_value(self) -> list[Scalar]:
        return _distinct_values(self.entries)

    def size_limit_error(self, _limits: DataConfig) -> str:
        return ""


def _distinct_values(entries: RegisterEntries) -> list[Scalar]:
    return sort_values(list(dict.fromkeys(entries.values())))


class Lww(Struct, frozen=True, array_like=True):
    """A last-write-wins register. If two updates are concurrent, one of them is silently lost.

    The update with the greater (time, actor) wins (Shapiro et al. 2011, 3.2.1). The time comes from
    the clock of the replica that applies the update, but is always later than any update that the
    replica has seen. An update therefore supersedes its predecessors even if the clock is wrong.

    Jepsen found that Riak lost most acknowledged writes under this rule, even on a healthy cluster.
    The type exists because users expect it, and it is labelled as lossy wherever it is displayed.
    """

    value: Scalar = ""
    at: Annotated[int, Meta(ge=0, le=2**62)] = 0
    """Time of the update in microseconds, later than any update that the replica had seen. It is 0
    if the register was never set.
    """
    actor: str = ""
    counter: int = 0

    def delta(self, change: LwwSet, dot: Dot, at: TimeUs = 0) -> Lww:
        return Lww(change.value, max(at, self.at + 1), *dot)

    def join(self, other: Lww) -> Lww:
        return max(self, other, key=lambda state: (state.at, state.actor, state.counter))

    def json_value(self) -> Scalar:
        return self.value

    def size_limit_error(self, _limits: DataConfig) -> str:
        return ""


class FieldMap(Struct, frozen=True, array_like=True):
    """A map whose fields are counters, sets or registers. Replicas merge it field by field.

    As in Riak, an update of a field takes precedence over a concurrent removal, which deletes only
    the changes that it has seen. All fields share one set of seen dots (DotMap: Almeida et al.
    2016, section 7). A field is identified by its name and its type, so two replicas can
    concurrently create a counter and a set with the same name, and both are kept.

    An empty field doesn't exist. For example, a set field disappears when its last element is
    removed.
    """

    counters: dict[str, CounterEntries]
    sets: dict[str, Members]
    registers: dict[str, RegisterEntries]
    seen: SeenDots

    def delta(self, change: MapUpdate | MapRemove, dot: Dot, _at: TimeUs = 0) -> FieldMap:
        name = change.field
        if isinstance(change, MapRemove):
            return FieldMap({}, {}, {}, seen_dots([dot, *self._field_dots(name)]))
        match change.update:
            case CounterAdd(amount):
                entries, replaced = _add_to_counter_entry(self.counters.get(name, {}), amount, dot)
                return FieldMap({name: entries}, {}, {}, seen_dots([dot, *replaced]))
            case SetAdd() | SetRemove() as update:
                members, replaced = _set_members_delta(self.sets.get(name, {}), update, dot)
                sets = {name: members} if members else {}
                return FieldMap({}, sets, {}, seen_dots([dot, *replaced]))
            case RegisterSet(value):
                register_entries = self.registers.get(name, {})
                return FieldMap({}, {}, {name: {dot: value}}, seen_dots([dot, *register_entries]))

    def _field_dots(self, name: str) -> list[Dot]:
        entry_dots = [*self.counters.get(name, ()), *self.registers.get(name, ())]
        return entry_dots + [dot for dots in self.sets.get(name, {}).values() for dot in dots]

    def join(self, other: FieldMap) -> FieldMap:
        a, b = self.seen, other.seen
        return FieldMap(
            _merge_fields(self.counters, a, other.counters, b, merge_entries),
            _merge_fields(self.sets, a, other.sets, b, merge_set_members),
            _merge_fields(self.registers, a, other.registers, b, merge_entries),
            merge_seen_dots(a, b),
        )

    def updated(self, change: MapUpdate | MapRemove, dot: Dot) -> FieldMap:
        """Return the join with the update's delta, without merging the other fields."""
        names = (change.field,)
        if isinstance(change, MapUpdate) and isinstance(change.update, SetAdd | SetRemove):
            field = AddWinsSet(self.sets.get(change.field, {}), self.seen)
            field = field.updated(change.update, dot)
            sets = {change.field: field.members} if field.members else {}
            return FieldMap(
                self.counters, _replace_part(self.sets, names, sets), self.registers, field.seen
            )
        part = FieldMap(
            _select(self.counters, names),
            _select(self.sets, names),
            _select(self.registers, names),
            self.seen,
        )
        part = part.join(part.delta(change, dot))
        return FieldMap(
            _replace_part(self.counters, names, part.counters),
            _replace_part(self.sets, names, part.sets),
            _replace_part(self.registers, names, part.registers),
            part.seen,
        )

    def json_value(self) -> dict[str, object]:
        """Return the map's values as a dictionary, keyed by field name. If fields of different
        types share a name, that name maps to a nested dictionary, keyed by type.
        """
        by_name: dict[str, dict[str, object]] = {}
        for name, entries in self.counters.items():
            by_name.setdefault(name, {})["counter"] = sum(entries.values())
        for name, members in self.sets.items():
            by_name.setdefault(name, {})["set"] = sort_values(list(members))
        for name, register_entries in self.registers.items():
            by_name.setdefault(name, {})["register"] = _distinct_values(register_entries)
        return {
            name: next(iter(types.values())) if len(types) == 1 else types
            for name, types in sorted(by_name.items())
        }

    def field_types(self, name: str) -> list[str]:
        """Return the types of the fields that have this name."""
        fields_by_type = {"counter": self.counters, "set": self.sets, "register": self.registers}
        return [kind for kind, fields in fields_by_type.items() if name in fields]

    def size_limit_error(self, limits: DataConfig) -> str:
        if len(self.counters) + len(self.sets) + len(self.registers) > limits.map_fields_max:
            return f"the map would exceed the limit of {limits.map_fields_max} fields"
        totals = chain.from_iterable(map(dict.values, self.counters.values()))
        largest_set = max(map(len, self.sets.values()), default=0)
        return _counter_range_error(totals) or _set_size_error(largest_set, limits)


def _merge_fields(
    a: dict[str, dict[F, V]],
    seen_a: SeenDots,
    b: dict[str, dict[F, V]],
    seen_b: SeenDots,
    merge_field: Callable[[dict[F, V], SeenDots, dict[F, V], SeenDots], dict[F, V]],
) -> dict[str, dict[F, V]]:
    names = sorted({*a, *b})
    joined = {name: merge_field(a.get(name, {}), seen_a, b.get(name, {}), seen_b) for name in names}
    return {name: store for name, store in joined.items() if store}


CrdtState = Counter | AddWinsSet | FieldMap | Register | Lww


# --- parsing updates from JSON -------------------------------------------------------------------


class _CounterAddBody(Struct, forbid_unknown_fields=True):
    add: Amount


class _SetChangeBody(Struct, forbid_unknown_fields=True):
    add: Elements | None = None
    remove: Elements | None = None


class _SetValueBody(Struct, forbid_unknown_fields=True):
    set: Scalar


class _RemoveFieldBody(Struct, forbid_unknown_fields=True):
    remove: FieldName


def _parse_set_update(body: bytes) -> SetAdd | SetRemove:
    change = msgspec.json.decode(body, type=_SetChangeBody)
    if change.add is not None and change.remove is None:
        return SetAdd(change.add)
    if change.remove is not None and change.add is None:
        return SetRemove(change.remove)
    raise msgspec.ValidationError("specify either 'add' or 'remove', but not both")


def _parse_map_update(body: bytes) -> MapUpdate | MapRemove:
    parts = msgspec.json.decode(body, type=dict[str, msgspec.Raw])
    if "field" not in parts:
        return MapRemove(msgspec.json.decode(body, type=_RemoveFieldBody).remove)
    field = msgspec.json.decode(parts.pop("field"), type=FieldName)
    kind = msgspec.json.decode(parts.pop("type", b'""'), type=str)
    if kind not in FIELD_TYPES:
        raise msgspec.ValidationError("the field type must be counter, set or register")
    # The keys other than "field" and "type" form the update for the field's type.
    update = TYPES[kind].change(msgspec.json.encode(parts))
    assert isinstance(update, FieldUpdate)
    return MapUpdate(field, update)


FIELD_TYPES: Final[tuple[TypeName, ...]] = ("counter", "set", "register")
"""Types that a map field can have."""
ChangeArgument = Literal["number", "elements", "value", "field"]
"""Kind of argument that a type's updates take. The command line uses it to build JSON. For example,
`--add 5` becomes {"add": 5} for a number, and `--add 5 6` becomes {"add": [5, 6]} for elements.
"""


class CrdtType(Struct, frozen=True):
    """Description of one CRDT type: its empty state, its update classes and its JSON parser."""

    empty: CrdtState
    updates: tuple[type[Update], ...]
    change: Callable[[bytes], Update]
    """Function that parses an update from JSON. It raises a msgspec error if the JSON is invalid.
    """
    examples: str
    """Examples of valid JSON updates, for error messages."""
    takes: ChangeArgument


TYPES: Final[dict[TypeName, CrdtType]] = {
    "counter": CrdtType(
        Counter({}, NO_DOTS),
        (CounterAdd,),
        lambda body: CounterAdd(msgspec.json.decode(body, type=_CounterAddBody).add),
        '{"add": 1}',
        "number",
    ),
    "set": CrdtType(
        AddWinsSet({}, NO_DOTS),
        (SetAdd, SetRemove),
        _parse_set_update,
        '{"add": ["a"]} or {"remove": ["a"]}',
        "elements",
    ),
    "map": CrdtType(
        FieldMap({}, {}, {}, NO_DOTS),
        (MapUpdate, MapRemove),
        _parse_map_update,
        '{"field": "score", "type": "counter", "add": 1} or {"remove": "score"}',
        "field",
    ),
    "register": CrdtType(
        Register({}, NO_DOTS),
        (RegisterSet,),
        lambda body: RegisterSet(msgspec.json.decode(body, type=_SetValueBody).set),
        '{"set": "a"}',
        "value",
    ),
    "lww": CrdtType(
        Lww(),
        (LwwSet,),
        lambda body: LwwSet(msgspec.json.decode(body, type=_SetValueBody).set),
        '{"set": "a"}',
        "value",
    ),
}

TYPE_OF: Final[dict[type[Update], TypeName]] = {
    update: name for name, kind in TYPES.items() for update in kind.updates
}
"""The CRDT type to which each update class applies."""

_NAMES: Final[dict[type[CrdtState], TypeName]] = {type(t.empty): name for name, t in TYPES.items()}


def type_name(state: CrdtState) -> TypeName:
    return _NAMES[type(state)]


def to_json_value(state: CrdtState) -> CrdtJsonValue:
    """Return the value of a CRDT state in a form that JSON can encode."""
    return state.json_value()


def merge_states(a: CrdtState, b: CrdtState) -> CrdtState:
    """Merge two CRDT states, which must have the same type."""
    assert type(a) is type(b), "cannot join states of different types"
    other: Any = b
    return a.join(other)


def apply_update(state: CrdtState, update: Update, dot: Dot, at: TimeUs = 0) -> CrdtState:
    """Return the state after applying an update, which has the unique ID `dot` and the time `at` in
    microseconds.

    The update must match the type of the state.
    """
    assert TYPE_OF[type(update)] == _NAMES[type(state)], (
        "the update doesn't match the type of the state"
    )
    change: Any = update
    if isinstance(state, AddWinsSet | FieldMap):
        return state.updated(change, dot)
    return merge_states(state, state.delta(change, dot, at))
