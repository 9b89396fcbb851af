"""Property tests that CRDT replicas converge under reordering and duplication.

State machines model a key as the store does, with merging records, actors and deletes, and replay
the same history as deltas. The expected value is computed from the causal history.
"""

from __future__ import annotations

from itertools import permutations
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from cluster.config import DataConfig
from cluster.protocol.records.crdt import (
    TYPES,
    CounterAdd,
    CrdtState,
    Dot,
    FieldUpdate,
    LwwSet,
    MapRemove,
    MapUpdate,
    RegisterSet,
    SeenDots,
    SetAdd,
    SetRemove,
    Update,
    apply_update,
    merge_seen_dots,
    merge_states,
    seen_dots,
    to_json_value,
)
from cluster.protocol.records.typed_records import (
    PREFIX,
    UpdateRejection,
    apply_crdt_update,
    type_and_value,
)
from cluster.protocol.records.versions import EMPTY, Versions, merge, put
from cluster.values.replicas import TypeName
from tests.support.message_data import extract_data

REPLICAS = 3
LIMITS = DataConfig()
replicas = st.integers(0, REPLICAS - 1)
letters = st.sampled_from(["a", "b", "c", 1])
groups = st.lists(letters, min_size=1, max_size=3).map(tuple)
amounts = st.integers(-5, 9)
fields = st.sampled_from(["x", "y"])

counter_updates = amounts.map(CounterAdd)
set_updates = groups.map(SetAdd) | groups.map(SetRemove)
register_updates = letters.map(RegisterSet)
field_updates: st.SearchStrategy[FieldUpdate] = counter_updates | set_updates | register_updates
map_updates: st.SearchStrategy[Update] = st.builds(MapUpdate, fields, field_updates) | fields.map(
    MapRemove
)

UPDATES: dict[TypeName, st.SearchStrategy[Update]] = {
    "counter": counter_updates,
    "set": set_updates,
    "register": register_updates,
    "map": map_updates,
    "lww": letters.map(LwwSet),
}


def delta(state: CrdtState, update: Update, dot: Dot) -> CrdtState:
    change: Any = update
    return state.delta(change, dot)


def test_every_type_has_updates_to_try() -> None:
    assert UPDATES.keys() == TYPES.keys(), "UPDATES has those that the tests of this file try"


@st.composite
def diverged(draw: st.DrawFn, kind: TypeName) -> list[CrdtState]:
    """Generate three replicas after random updates and one-way merges."""
    held = [TYPES[kind].empty] * REPLICAS
    counts = [0] * REPLICAS
    for at, other, update in draw(
        st.lists(st.tuples(replicas, replicas, st.none() | UPDATES[kind]), max_size=14)
    ):
        if update is None:
            held[at] = merge_states(held[at], held[other])
        else:
            counts[at] += 1
            held[at] = apply_update(held[at], update, (f"n{at}", counts[at]), counts[at])
    return held


@pytest.mark.slow
@pytest.mark.parametrize("kind", TYPES)
def test_joins_commute_associate_and_are_idempotent(kind: TypeName) -> None:
    @given(diverged(kind))
    def holds(held: list[CrdtState]) -> None:
        whole = merge_states(merge_states(held[0], held[1]), held[2])
        for a, b, c in permutations(held):
            assert merge_states(a, b) == merge_states(b, a)
            assert merge_states(a, merge_states(b, c)) == whole
        for state in held:
            assert merge_states(state, state) == state
            assert merge_states(state, whole) == whole

    holds()


@pytest.mark.slow
@pytest.mark.parametrize("kind", TYPES)
def test_reordered_and_duplicated_deltas_produce_the_full_state(kind: TypeName) -> None:
    @settings(suppress_health_check=[HealthCheck.large_base_example])
    @given(st.data())
    def holds(data: st.DataObject) -> None:
        empty, updates = TYPES[kind].empty, UPDATES[kind]
        held = [empty] * REPLICAS
        counts = [0] * REPLICAS
        deltas: list[CrdtState] = []
        steps = st.lists(st.tuples(replicas, replicas, st.none() | updates), max_size=12)
        for at, other, update in data.draw(steps):
            if update is None:
                held[at] = merge_states(held[at], held[other])
                continue
            counts[at] += 1
            change = delta(held[at], update, (f"n{at}", counts[at]))
            whole = merge_states(held[at], change)
            assert whole == apply_update(held[at], update, (f"n{at}", counts[at]), 0)
            held[at] = whole
            deltas.append(change)
        by_deltas = empty
        for change in data.draw(st.permutations(deltas + deltas[:3])):
            by_deltas = merge_states(by_deltas, change)
        by_states = merge_states(merge_states(held[0], held[1]), held[2])
        assert to_json_value(by_deltas) == to_json_value(by_states)
        assert by_deltas == by_states

    holds()


def test_gap_in_seen_dots_is_kept_until_it_is_filled() -> None:
    late = seen_dots([("a", 3), ("a", 1), ("b", 2)])
    assert late == SeenDots({"a": 1}, (("a", 3), ("b", 2)))
    assert not late.covers(("a", 2))
    assert late.covers(("a", 3))
    assert merge_seen_dots(late, seen_dots([("a", 2)])) == SeenDots({"a": 3}, (("b", 2),))


class Key(RuleBasedStateMachine):
    """A counter in the store, with the causal history of each update and delete."""

    def __init__(self) -> None:
        super().__init__()
        self.held = [EMPTY] * REPLICAS
        self.serial = 0
        self.mine = [""] * REPLICAS
        self.added: dict[int, int] = {}
        """The amount of every acknowledged increment, keyed by the increment's sequence number."""
        self.knows: list[frozenset[int]] = [frozenset()] * REPLICAS
        """The increments that each replica has seen."""
        self.deleted: set[int] = set()
        """The increments that a replica had already received when it deleted the counter."""

    def _actor(self, at: int) -> str:
        if not self.mine[at]:
            self.serial += 1
            self.mine[at] = f"n{at}.1.{self.serial:x}"
        return self.mine[at]

    @rule(at=replicas, amount=amounts)
    def add(self, at: int, amount: int) -> None:
        after = apply_crdt_update(self.held[at], self._actor(at), CounterAdd(amount), 1, LIMITS)
        assert isinstance(after, Versions)
        self.held[at] = after
        number = len(self.added)
        self.added[number] = amount
        self.knows[at] |= {number}

    @rule(at=replicas, to=replicas)
    def sync(self, at: int, to: int) -> None:
        self.held[to] = merge(self.held[to], self.held[at])
        self.knows[to] |= self.knows[at]

    @rule(at=replicas)
    def restart_or_forget(self, at: int) -> None:
        self.mine[at] = ""

    def read(self) -> int:
        whole = merge(merge(self.held[0], self.held[1]), self.held[2])
        found = type_and_value(whole)
        if found is None:
            assert all(s.value is None for s in whole.siblings)
            return 0
        kind, value = found
        assert kind == "counter"
        assert isinstance(value, int)
        return value

    @invariant()
    def the_sum_is_exact(self) -> None:
        assert self.read() == sum(self.added.values())

    @invariant()
    def each_replica_counts_the_increments_that_it_has_seen(self) -> None:
        for at in range(REPLICAS):
            found = type_and_value(self.held[at])
            assert (found[1] if found else 0) == sum(self.added[n] for n in self.knows[at])


class KeyWithDeletes(Key):
    """A model of a counter that can be deleted. A delete must not remove concurrent increments."""

    @rule(at=replicas)
    def delete(self, at: int) -> None:
        context = self.held[at].context
        self.held[at] = put(self.held[at], context, self._actor(at), None, "", 1)
        self.deleted |= self.knows[at]

    @invariant()
    def the_sum_is_exact(self) -> None:
        # If a replica increments the counter concurrently with a delete, its earlier increments
        # reappear. The expected range of the sum is then valid only without negative increments.
        if any(amount < 0 for amount in self.added.values()):
            return
        unseen = sum(a for n, a in self.added.items() if n not in self.deleted)
        assert unseen <= self.read() <= sum(self.added.values())

    @invariant()
    def each_replica_counts_the_increments_that_it_has_seen(self) -> None:
        return


TestACounterIsExact = Key.TestCase
TestACounterIsExact.settings = settings(
    derandomize=True, max_examples=60, stateful_step_count=30, deadline=None
)
TestADeleteLosesNothingUnseen = KeyWithDeletes.TestCase
TestADeleteLosesNothingUnseen.settings = TestACounterIsExact.settings


class SetKey(RuleBasedStateMachine):
    """A model of an observed-remove set: a removal deletes only the additions that it has seen.

    An update takes precedence over a concurrent delete of the whole key. The elements that the
    updating replica held can then reappear.
    """

    def __init__(self) -> None:
        super().__init__()
        self.held = [EMPTY] * REPLICAS
        self.adds: list[dict[int, object]] = [{} for _ in range(REPLICAS)]
        """For each replica, the elements that were added and not removed, keyed by addition ID."""
        self.gone: list[set[int]] = [set() for _ in range(REPLICAS)]
        self.number = 0
        self.known_writes: list[frozenset[int]] = [frozenset()] * REPLICAS
        self.causal_past: list[frozenset[int]] = []
        """For each write, the numbers of the writes that its replica had seen."""
        self.contents_before: dict[int, set[object]] = {}
        """For each write except a delete, the elements that its replica held."""

    @rule(at=replicas, elements=groups)
    def add(self, at: int, elements: tuple[str | int, ...]) -> None:
        self._change(at, SetAdd(elements))
        for element in dict.fromkeys(elements):
            self._drop(at, element)
            self.number += 1
            self.adds[at][self.number] = element

    @rule(at=replicas, elements=groups)
    def remove(self, at: int, elements: tuple[str | int, ...]) -> None:
        self._change(at, SetRemove(elements))
        assert self._elements(at).isdisjoint(elements)
        for element in elements:
            self._drop(at, element)

    @rule(at=replicas)
    def delete(self, at: int) -> None:
        context = self.held[at].context
        self.held[at] = put(self.held[at], context, f"n{at}.1.1", None, "", 1)
        self._record_write(at)
        assert not self._elements(at)
        for element in set(self.adds[at].values()):
            self._drop(at, element)

    @rule(at=replicas, to=replicas)
    def sync(self, at: int, to: int) -> None:
        self.held[to] = merge(self.held[to], self.held[at])
        self.gone[to] |= self.gone[at]
        self.known_writes[to] |= self.known_writes[at]
        both = {**self.adds[to], **self.adds[at]}
        self.adds[to] = {n: e for n, e in both.items() if n not in self.gone[to]}

    def _elements(self, at: int) -> set[object]:
        _, elements = type_and_value(self.held[at]) or ("set", [])
        assert isinstance(elements, list)
        return set(elements)

    def _record_write(self, at: int) -> int:
        number = len(self.causal_past)
        self.causal_past.append(self.known_writes[at])
        self.known_writes[at] |= {number}
        return number

    def _change(self, at: int, update: SetAdd | SetRemove) -> None:
        self.contents_before[self._record_write(at)] = self._elements(at)
        after = apply_crdt_update(self.held[at], f"n{at}.1.1", update, 1, LIMITS)
        assert isinstance(after, Versions)
        self.held[at] = after

    def _drop(self, at: int, element: object) -> None:
        for number in [n for n, e in self.adds[at].items() if e == element]:
            del self.adds[at][number]
            self.gone[at].add(number)

    @invariant()
    def each_replica_holds_the_additions_that_were_not_removed(self) -> None:
        for at, writes in enumerate(self.known_writes):
            may_reappear = {
                element
                for update in writes.intersection(self.contents_before)
                for delete in writes.difference(self.contents_before)
                if update not in self.causal_past[delete] and delete not in self.causal_past[update]
                for element in self.contents_before[update]
            }
            expected = set(self.adds[at].values())
            assert expected <= self._elements(at) <= expected | may_reappear


TestASetIsAddWins = SetKey.TestCase
TestASetIsAddWins.settings = TestACounterIsExact.settings


def test_update_that_is_concurrent_with_a_delete_keeps_the_earlier_elements() -> None:
    key = SetKey()
    key.add(at=0, elements=("a",))
    key.sync(at=0, to=1)
    key.delete(at=0)
    key.add(at=1, elements=("b",))
    key.sync(at=1, to=0)
    key.add(at=0, elements=("b",))
    assert type_and_value(key.held[0]) == ("set", ["a", "b"])
    key.each_replica_holds_the_additions_that_were_not_removed()


def test_an_addition_wins_over_a_concurrent_removal() -> None:
    a = apply_update(TYPES["set"].empty, SetAdd(("x",)), ("a", 1))
    removed = apply_update(a, SetRemove(("x",)), ("b", 1))
    again = apply_update(a, SetAdd(("x",)), ("a", 2))
    assert to_json_value(removed) == []
    assert to_json_value(merge_states(removed, again)) == ["x"]


def test_an_update_of_a_field_wins_over_its_concurrent_removal() -> None:
    a = apply_update(TYPES["map"].empty, MapUpdate("tags", SetAdd(("old",))), ("a", 1))
    removed = apply_update(a, MapRemove("tags"), ("b", 1))
    updated_field = apply_update(a, MapUpdate("tags", SetAdd(("new",))), ("a", 2))
    assert to_json_value(removed) == {}
    assert to_json_value(merge_states(removed, updated_field)) == {"tags": ["new"]}


def test_concurrent_field_updates_of_different_types_are_both_kept() -> None:
    a = apply_update(TYPES["map"].empty, MapUpdate("x", CounterAdd(2)), ("a", 1))
    b = apply_update(TYPES["map"].empty, MapUpdate("x", SetAdd(("e",))), ("b", 1))
    assert to_json_value(merge_states(a, b)) == {"x": {"counter": 2, "set": ["e"]}}


def test_causally_later_lww_write_wins_despite_clock_skew() -> None:
    ahead = apply_update(TYPES["lww"].empty, LwwSet("ahead"), ("a", 1), 9_000)
    behind = apply_update(ahead, LwwSet("behind"), ("b", 1), 5)
    assert to_json_value(merge_states(ahead, behind)) == "behind"
    assert to_json_value(merge_states(behind, ahead)) == "behind"


def update(held: Versions, change: Update, actor: str = "n1.1.1") -> Versions:
    after = apply_crdt_update(held, actor, change, 1, LIMITS)
    assert isinstance(after, Versions), after
    return after


def test_key_keeps_its_type_until_a_put_with_its_context_replaces_it() -> None:
    counted = update(EMPTY, CounterAdd(2))
    refused = apply_crdt_update(counted, "n1.1.1", SetAdd(("x",)), 1, LIMITS)
    assert isinstance(refused, UpdateRejection)
    assert refused.code == "wrong-type"
    replaced = put(counted, counted.context, "n1.1.1", b"plain", "text/plain", 1)
    assert type_and_value(replaced) is None
    assert isinstance(
        apply_crdt_update(replaced, "n1.1.1", CounterAdd(1), 1, LIMITS), UpdateRejection
    )
    deleted = put(replaced, replaced.context, "n1.1.1", None, "", 1)
    assert type_and_value(update(deleted, SetAdd(("x",)))) == ("set", ["x"])


def test_concurrent_values_of_different_types_are_a_conflict() -> None:
    both = merge(update(EMPTY, CounterAdd(1)), update(EMPTY, SetAdd(("x",)), "n2.1.1"))
    assert type_and_value(both) is None
    refused = apply_crdt_update(both, "n1.1.1", CounterAdd(1), 1, LIMITS)
    assert isinstance(refused, UpdateRejection)
    assert refused.code == "type-conflict"


@pytest.mark.parametrize("second", [None, b"41"], ids=["tombstone", "duplicate"])
def test_siblings_that_read_as_one_value_are_not_a_conflict(second: bytes | None) -> None:
    stored = put(EMPTY, {}, "n1.1.1", b"41", "", 1)
    stored = put(stored, {}, "n2.1.1", second, "", 2)
    refused = apply_crdt_update(stored, "n1.1.1", CounterAdd(1), 3, LIMITS)
    assert isinstance(refused, UpdateRejection)
    assert refused.code == "wrong-type"


def test_invalid_bytes_with_a_crdt_content_type_are_not_a_typed_value() -> None:
    for blob in (b"", b"\xc1", b"\x92\x81\xa1x\x01\x92\x80\x90"):
        forged = put(EMPTY, {}, "n1.1.1", blob, "application/vnd.masterless.counter", 1)
        assert type_and_value(forged) is None


def test_growth_past_a_limit_is_rejected_but_removal_is_allowed() -> None:
    limits = DataConfig(set_elements_max=3, map_fields_max=2, value_bytes_max=400)
    full = update(EMPTY, SetAdd((1, 2, 3)))
    refused = apply_crdt_update(full, "n1.1.1", SetAdd((4,)), 1, limits)
    assert isinstance(refused, UpdateRejection)
    assert (refused.code, extract_data(refused.why)) == ("limit-exceeded", ["3"])
    fatter = merge(full, update(EMPTY, SetAdd((7, 8)), "n2.1.1"))
    assert isinstance(apply_crdt_update(fatter, "n1.1.1", SetRemove((1,)), 1, limits), Versions)
    fields_full = update(
        update(EMPTY, MapUpdate("a", CounterAdd(1))), MapUpdate("b", CounterAdd(1))
    )
    third = apply_crdt_update(fields_full, "n1.1.1", MapUpdate("c", CounterAdd(1)), 1, limits)
    assert isinstance(third, UpdateRejection)
    assert (third.code, extract_data(third.why)) == ("limit-exceeded", ["2"])
    long = apply_crdt_update(EMPTY, "n1.1.1", RegisterSet("x" * 500), 1, limits)
    assert isinstance(long, UpdateRejection)
    assert long.code == "value-too-long"
    assert "400" in extract_data(long.why)


def test_counter_overflow_is_rejected() -> None:
    held = EMPTY
    for _ in range(512):
        after = apply_crdt_update(held, "n1.1.1", CounterAdd(2**53), 1, LIMITS)
        assert isinstance(after, Versions)
        held = after
    assert isinstance(
        apply_crdt_update(held, "n1.1.1", CounterAdd(2**53), 1, LIMITS), UpdateRejection
    )


@given(st.binary(max_size=12) | st.binary(max_size=6).map(lambda blob: b"\x91\xa4" + blob))
def test_arbitrary_bytes_with_a_crdt_content_type_never_raise(blob: bytes) -> None:
    for name in TYPES:
        held = put(EMPTY, {}, "n1.1.1", blob, PREFIX + name, 0)
        type_and_value(held)
        apply_crdt_update(held, "n2.1.1", CounterAdd(1), 0, LIMITS)
