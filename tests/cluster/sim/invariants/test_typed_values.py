"""Tests that the checker for CRDT counters and sets detects wrong values and accepts valid
histories.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest

from cluster.analysis.history import OperationKind
from cluster.config import DataConfig
from cluster.protocol.messages import ReadResponse
from cluster.protocol.records.crdt import CounterAdd, SetAdd, SetRemove, Update
from cluster.protocol.records.typed_records import apply_crdt_update
from cluster.protocol.records.versions import EMPTY, Versions
from cluster.sim.clients.keys import KeyOperation, KeyOperationLog
from cluster.sim.invariants.base import InvariantBrokenError, ViolationCode
from cluster.sim.invariants.typed_values import CrdtValueInvariant
from cluster.values.members import NodeId
from cluster.values.replicas import Context
from tests.cluster.sim.invariants.test_invariants import judged
from tests.support.message_data import extract_data

PROOF = (NodeId("n1"), NodeId("n2"))
COUNTER, SET = "c0", "s1"


def made(*updates: Update) -> Versions:
    """Return the versions of a key after these updates."""
    held = EMPTY
    for update in updates:
        after = apply_crdt_update(held, "n1.1.1", update, 0, DataConfig())
        assert isinstance(after, Versions)
        held = after
    return held


class Story:
    """A test fixture that records counter and set updates, and checks them with
    `CrdtValueInvariant`.
    """

    def __init__(self, *, lost: bool = False) -> None:
        self.history = KeyOperationLog()
        self.invariant = CrdtValueInvariant(judged(log=self.history, lost=lost))

    def did(
        self, kind: OperationKind, *, amount: int = 1, value: str = "", after: Context | None = None
    ) -> KeyOperation:
        """Add a CRDT update to the history. If the causal context `after` is given, the update
        counts as acknowledged. Otherwise, its outcome is unknown.
        """
        key = COUNTER if kind == "count" else SET
        op = self.history.begin_operation(1, kind, key, 0, amount=amount, value=value)
        op.outcome = "maybe"
        if after is not None:
            op.outcome, op.acked_by = "ok", PROOF
            op.acked_context = after
        return op

    def counts(self, total: int) -> None:
        self.invariant.check_key(COUNTER, made(CounterAdd(total)) if total else EMPTY, "n3")

    def holds(self, *elements: str) -> None:
        self.invariant.check_key(SET, made(SetAdd(elements)) if elements else EMPTY, "n3")


def finds(act: Callable[[], object], code: ViolationCode, *data: str, **numbers: int) -> str:
    """Check that `act` raises the expected violation with the expected data, and return its message."""
    with pytest.raises(InvariantBrokenError) as caught:
        act()
    error = caught.value
    assert (error.check, error.code, error.numbers) == ("exact", code, numbers)
    assert set(data) <= set(extract_data(error.message))
    return error.message


# --- counters --------------------------------------------------------------------------------------


def test_lost_or_duplicated_increment_is_detected() -> None:
    story = Story()
    story.did("count", amount=3, after={"a": 1})
    story.did("count", amount=4, after={"a": 2})
    story.counts(7)
    for total in (0, 3, 4, 6, 8, 10):
        finds(lambda total=total: story.counts(total), "counter-out-of-range", low=7, high=7)


def test_indeterminate_increments_widen_the_valid_range_by_their_sign() -> None:
    story = Story()
    story.did("count", amount=5, after={"a": 1})
    story.did("count", amount=2)
    story.did("count", amount=-4)
    for total in (1, 3, 5, 7):
        story.counts(total)
    for total in (0, 8):
        finds(lambda total=total: story.counts(total), "counter-out-of-range", low=1, high=7)


def test_rejected_increment_must_not_count() -> None:
    story = Story()
    story.did("count", amount=5, after={"a": 1})
    story.did("count", amount=2).outcome = "failed"
    finds(lambda: story.counts(7), "counter-out-of-range", low=5, high=5)


def test_read_above_the_possible_total_is_detected_immediately() -> None:
    story = Story()
    story.did("count", amount=5, after={"a": 1})
    read = story.history.begin_operation(1, "read", COUNTER, 1)

    def check_read(total: int) -> None:
        story.invariant.was_told(read, ReadResponse(made(CounterAdd(total)), PROOF, 2))

    check_read(5)
    check_read(1)  # A read during the workload may return an outdated value.
    finds(lambda: check_read(6), "counter-out-of-range", low=0, high=5)


def test_updates_whose_replicas_were_all_destroyed_are_excused_and_counted() -> None:
    story = Story(lost=True)
    story.did("count", amount=5, after={"a": 1})
    story.did("add", after={"a": 1})
    story.counts(0)
    story.holds()
    assert story.invariant.excused == 2
    finds(lambda: story.counts(6), "counter-out-of-range", low=0, high=5)


# --- sets ------------------------------------------------------------------------------------------


def test_lost_acknowledged_element_is_detected() -> None:
    story = Story()
    op = story.did("add", amount=2, after={"a": 1})
    story.holds(*op.set_elements)
    finds(lambda: story.holds(op.set_elements[0]), "element-lost", "n3")


def test_element_may_be_missing_only_after_a_removal_that_could_observe_it() -> None:
    story = Story()
    op = story.did("add", after={"a": 1})
    story.did("remove", value=op.value, after={"b": 1})
    finds(story.holds, "element-lost")
    story.did("remove", value=op.value).outcome = "failed"
    finds(story.holds, "element-lost")
    story.did("remove", value=op.value)
    story.holds()
    story.holds(*op.set_elements)


def test_element_must_stay_removed_after_an_observed_removal() -> None:
    story = Story()
    op = story.did("add", after={"a": 1})
    story.did("remove", value=op.value, after={"b": 1})
    story.holds(*op.set_elements)  # The removal hasn't seen this addition, so the addition wins.
    story.did("remove", value=op.value, after={"a": 1, "b": 2})
    story.holds()
    finds(lambda: story.holds(*op.set_elements), "element-resurrected", SET)


def test_indeterminate_element_may_be_present_or_absent() -> None:
    story = Story()
    op = story.did("add")
    story.did("remove", value=op.value, after={"b": 1})
    story.holds()
    story.holds(*op.set_elements)


def test_element_that_was_never_added_is_detected() -> None:
    story = Story()
    story.did("add", after={"a": 1})
    finds(lambda: story.holds("w1", "w9"), "unexplained-element", "w9", SET)


def test_rejected_element_is_detected_even_in_earlier_reads() -> None:
    story = Story()
    op = story.did("add")
    read = story.history.begin_operation(1, "read", SET, 1)
    story.invariant.was_told(read, ReadResponse(made(SetAdd(op.set_elements)), PROOF, 2))
    story.holds()
    op.outcome = "failed"
    finds(story.holds, "rejected-write-visible", str(read.number))
    finds(lambda: story.holds(*op.set_elements), "rejected-write-visible")


def test_counter_with_the_wrong_type_is_detected() -> None:
    story = Story()
    story.did("count", amount=1, after={"a": 1})
    finds(
        lambda: story.invariant.check_key(COUNTER, made(SetAdd(("w1",))), "n3"),
        "wrong-type",
        COUNTER,
    )


def test_set_implementation_satisfies_the_invariant() -> None:
    story = Story()
    first = story.did("add", amount=2)
    second = story.did("add")
    changes = (
        SetAdd(first.set_elements),
        SetAdd(second.set_elements),
        SetRemove((first.set_elements[0],)),
    )
    removal = story.did("remove", value=first.value)
    for op, end in zip((first, second, removal), (1, 2, 3), strict=True):
        op.outcome, op.acked_by = "ok", PROOF
        context = made(*changes[:end]).context
        op.acked_context = context
    story.invariant.check_key(SET, made(*changes), "n3")
    finds(lambda: story.invariant.check_key(SET, made(*changes[:2]), "n3"), "element-resurrected")


def test_wording_of_violations() -> None:
    story = Story()
    story.did("count", amount=5, after={"a": 1})
    added = story.did("add", after={"a": 1})
    (element,) = added.set_elements
    messages = [
        finds(lambda: story.counts(7), "counter-out-of-range", low=5, high=5),
        finds(
            lambda: story.invariant.check_key(COUNTER, made(SetAdd(("w1",))), "n3"), "wrong-type"
        ),
        finds(story.holds, "element-lost"),
        finds(lambda: story.holds("w9"), "unexplained-element"),
    ]
    story.did("remove", value=added.value, after={"a": 1, "b": 1})
    messages.append(finds(lambda: story.holds(element), "element-resurrected"))
    added.outcome = "failed"
    messages.append(finds(lambda: story.holds(element), "rejected-write-visible"))
    assert messages == [
        "n3 shows 7 in the counter c0, but it must be from 5 to 5: 1 acknowledged increments total 5, and 0 more have an unknown outcome",
        "n3 shows a set in c0, which was only ever used as a counter",
        f"addition 2 of {element} to the set s1 was acknowledged, but the element is missing at n3, although no client could have removed it",
        "n3 shows w9 in the set s1, but no client added it",
        f"{element} reappeared in the set s1 at n3, although the acknowledged removal 3 should have cancelled addition 2",
        "addition 2 to the set s1 was rejected, but n3 shows its element",
    ]
