"""The invariant for counters and sets."""

from __future__ import annotations

from typing import Final

from cluster.protocol.messages import ReadResponse
from cluster.protocol.records.crdt import TYPE_OF, CounterAdd, CrdtJsonValue, SetAdd
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import Versions
from cluster.sim.clients.keys import KeyOperation
from cluster.sim.invariants.base import (
    Invariant,
    InvariantBrokenError,
    InvariantContext,
    context_covers,
)

COUNTER: Final = TYPE_OF[CounterAdd]
SET: Final = TYPE_OF[SetAdd]


class CrdtValueInvariant(Invariant):
    """Checks that counters and sets reflect exactly the updates that were applied.

    - A counter includes every acknowledged increment once, and any subset of those with an unknown
      outcome.
    - An acknowledged set element is present, unless a removal may have seen it.
    - A set contains no element that was never added, or that an acknowledged removal had seen.
      Elements are never added twice.

    A removal has seen an addition if the context in its acknowledgement covers the addition's
    context. An unacknowledged removal may have seen anything. An addition that lost W of its
    replicas counts as having an unknown outcome.
    """

    name = "exact"

    def __init__(self, context: InvariantContext) -> None:
        super().__init__(context)
        self._first_read_at: dict[int, str] = {}
        """Where each set addition was first read, by operation number."""
        self.excused = 0
        """Number of times that a check skipped an acknowledged update because it lost W replicas.
        """

    # --- checks during the workload ------------------------------------------------------------

    def was_told(self, op: KeyOperation, response: ReadResponse) -> None:
        """Check that the value read from a counter or a set is consistent with the updates that
        clients sent.
        """
        changes = self.log.crdt_updates(op.key)
        if not changes:
            return
        self.checked += 1
        where = f"read {op.number}"
        if changes[0].kind == "count":
            total = _counter_value(op.key, response.versions, where)
            self._check_counter_range(
                op.key, total, [c for c in changes if c.may_have_applied], [], where
            )
        else:
            self._check_elements_were_added(
                op.key, _set_elements(op.key, response.versions, where), where
            )

    # --- final checks --------------------------------------------------------------------------

    def check_key(self, key: str, versions: Versions, location: str) -> None:
        changes = self.log.crdt_updates(key)
        if not changes:
            return
        self.checked += 1
        certain = [
            op for op in changes if op.outcome == "ok" and not self._is_update_loss_allowed(op)
        ]
        certain_numbers = {op.number for op in certain}
        unknown = [op for op in changes if op.may_have_applied and op.number not in certain_numbers]
        if changes[0].kind == "count":
            self._check_counter_range(
                key, _counter_value(key, versions, location), unknown, certain, location
            )
            return
        present = _set_elements(key, versions, location)
        self._check_elements_were_added(key, present, location)
        for number, seen_at in self._first_read_at.items():
            self._check_not_rejected(self.log.operations[number], seen_at)
        self._check_set_membership(present, changes, certain_numbers, location)

    def _is_update_loss_allowed(self, op: KeyOperation) -> bool:
        excused = self.context.is_write_loss_allowed(op)
        self.excused += excused
        return excused

    # --- counters ------------------------------------------------------------------------------

    def _check_counter_range(
        self,
        key: str,
        total: int,
        possible_adds: list[KeyOperation],
        required_adds: list[KeyOperation],
        location: str,
    ) -> None:
        """Check that a counter's total is within the possible range. The total must include all
        increments in `required_adds`, and may include any of those in `possible_adds`.
        """
        known = sum(op.amount for op in required_adds)
        low = known + sum(min(op.amount, 0) for op in possible_adds)
        high = known + sum(max(op.amount, 0) for op in possible_adds)
        if not low <= total <= high:
            raise InvariantBrokenError(
                "exact",
                f"{location} shows {total} in the counter {key}, but it must be from {low} to "
                f"{high}: {len(required_adds)} acknowledged increments total {known}, and "
                f"{len(possible_adds)} more have an unknown outcome",
                "counter-out-of-range",
                low=low,
                high=high,
            )

    # --- sets ----------------------------------------------------------------------------------

    def _check_elements_were_added(
        self, key: str, read_elements: frozenset[str], location: str
    ) -> None:
        """Check that a set contains only elements that a client added. An addition with an unknown
        outcome counts too.
        """
        changes = self.log.crdt_updates(key)
        adder_by_element = {e: op for op in changes if op.kind == "add" for e in op.set_elements}
        for element in sorted(read_elements):
            op = adder_by_element.get(element)
            if op is None:
                raise InvariantBrokenError(
                    "exact",
                    f"{location} shows {element} in the set {key}, but no client added it",
                    "unexplained-element",
                )
            self._first_read_at.setdefault(op.number, location)
            self._check_not_rejected(op, location)

    def _check_not_rejected(self, op: KeyOperation, location: str) -> None:
        if not op.may_have_applied:
            raise InvariantBrokenError(
                "exact",
                f"addition {op.number} to the set {op.key} was rejected, but {location} shows "
                "its element",
                "rejected-write-visible",
            )

    def _check_set_membership(
        self,
        read_elements: frozenset[str],
        changes: list[KeyOperation],
        applied_op_ids: set[int],
        location: str,
    ) -> None:
        removals: dict[str, list[KeyOperation]] = {}
        for op in changes:
            if op.kind == "remove" and op.may_have_applied:
                removals.setdefault(op.set_elements[0], []).append(op)
        for op in changes:
            if op.kind != "add":
                continue
            for element in op.set_elements:
                if element in read_elements:
                    certain = [r for r in removals.get(element, []) if r.number in applied_op_ids]
                    self._check_not_resurrected(op, element, certain, location)
                elif op.number in applied_op_ids and not any(
                    # An acknowledgement describes only one attempt of a repeated request.
                    max(op.unrejected_tries, removal.unrejected_tries) > 1
                    or self._may_cancel_addition(removal, op)
                    for removal in removals.get(element, [])
                ):
                    raise InvariantBrokenError(
                        "exact",
                        f"addition {op.number} of {element} to the set {op.key} was acknowledged, but the element is missing at {location}, although no client could have removed it",
                        "element-lost",
                    )

    def _check_not_resurrected(
        self, op: KeyOperation, element: str, acked_removals: list[KeyOperation], location: str
    ) -> None:
        for removal in acked_removals:
            if op.acked_context is not None and self._may_cancel_addition(removal, op):
                raise InvariantBrokenError(
                    "exact",
                    f"{element} reappeared in the set {op.key} at {location}, although the "
                    f"acknowledged removal {removal.number} should have cancelled addition {op.number}",
                    "element-resurrected",
                )

    def _may_cancel_addition(self, removal: KeyOperation, addition: KeyOperation) -> bool:
        """Return whether a request to remove a set element might have seen the request that added
        it. If either request was not acknowledged, the answer is always True.
        """
        after, before = removal.acked_context, addition.acked_context
        return after is None or before is None or context_covers(after, before)


def _counter_value(key: str, versions: Versions, error_context: str) -> int:
    value = _crdt_value(key, versions, COUNTER, error_context)
    assert value is None or isinstance(value, int)
    return value or 0


def _set_elements(key: str, versions: Versions, error_context: str) -> frozenset[str]:
    value = _crdt_value(key, versions, SET, error_context)
    return frozenset(map(str, value)) if isinstance(value, list) else frozenset()


def _crdt_value(
    key: str, versions: Versions, expected_type: str, error_context: str
) -> CrdtJsonValue | None:
    decoded = type_and_value(versions)
    if decoded is None and not any(s.value is not None for s in versions.siblings):
        return None
    if decoded is None or decoded[0] != expected_type:
        kind = "conflicting values" if decoded is None else f"a {decoded[0]}"
        raise InvariantBrokenError(
            "exact",
            f"{error_context} shows {kind} in {key}, which was only ever used as a {expected_type}",
            "wrong-type",
        )
    return decoded[1]
