"""The search for a linearization of the operations on one register.

`find_linearization` implements the search of Wing and Gong ("Testing and Verifying Concurrent Objects",
1993) with the memoization of Lowe ("Testing for linearizability", 2017). An operation can be placed
next if no unplaced operation ended before it began. A search state consists of the placed
operations and the register's value, and each state is visited at most once. These properties of
registers prune the search without changing its result:

- A read of the current value is placed as early as possible, because this excludes no order.
- No write can be placed while an unplaced read needs the current value and no unplaced write
  restores that value.
- If no read needs the current value, a write whose value is never read is placed immediately. Any
  valid order remains valid if the write is moved to this position.
- If several writes of the same value (usually deletes) have an unknown outcome, only the one that
  began first is tried.
- A write that has an unknown outcome is omitted if its value is never read. If it is the only write
  of a value that was read, it took effect before the first such read ended.

A conditional write that succeeds reads the expected value and writes in one step. A failed
condition is a read of any value except the expected one. Every write can therefore be observed, so
the third and the last rule don't apply to a write that might explain a failed condition.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, Literal

from msgspec import Struct
from msgspec.structs import replace

from cluster.analysis.history import NEVER, ClientOperation

YesNoUndecided = Literal["yes", "no", "undecided"]
ABSENT: Final = ""
"""The value of a register that was never written or was deleted. It can't equal a real value,
because `to_register_steps` prefixes real values with "=".
"""
_UNNEEDED: Final = "?"
"""Placeholder for any value that no remaining read needs, so that equivalent search states compare
equal.
"""


class RegisterStep(Struct, frozen=True):
    """One read or write of a register, in the form that the linearizability check uses."""

    value: str
    """The value that was written or read."""
    reads: bool
    invoked: int
    ended: int
    """End time in microseconds. `NEVER` means that the step can take effect at any later time, or
    not at all.
    """
    expected: str | None = None
    """The value that a conditional write replaces, or None if the step has no condition."""
    differs: bool = False
    """Whether this read is a failed condition, which observed any value except `value`."""


class SearchResult(Struct, frozen=True):
    answer: YesNoUndecided
    states: int
    """Number of search states that were visited."""


def to_register_steps(operations: Sequence[ClientOperation]) -> list[RegisterStep]:
    """Convert the operations on one register to the input of the linearizability check.

    A failed condition becomes a read. Other failed writes, and reads that have no result, are
    omitted. Each read must have returned at most one value.
    """
    steps: list[RegisterStep] = []
    for op in operations:
        expected = None if op.expected_values is None else _register_value(op.expected_values)
        if op.kind == "read":
            if op.outcome == "ok":
                value = _register_value(op.read_values)
                steps.append(RegisterStep(value, True, op.invoked, op.ended))
        elif op.may_have_applied:
            value = f"={op.value}" if op.kind == "write" else ABSENT
            ended = op.ended if op.outcome == "ok" else NEVER
            steps.append(RegisterStep(value, False, op.invoked, ended, expected))
            if op.retried:
                steps.append(RegisterStep(value, False, op.invoked, NEVER, expected))
        elif op.condition_failed and expected is not None:
            steps.append(RegisterStep(expected, True, op.invoked, op.ended, differs=True))
    return steps


def _register_value(read_values: tuple[str, ...]) -> str:
    return f"={read_values[0]}" if read_values else ABSENT


def find_linearization(steps: Sequence[RegisterStep], states_max: int) -> SearchResult:
    """Search for a linearization of the steps. The result is "undecided" if the search would visit
    more than `states_max` states.
    """
    search = _LinearizationSearch(_simplify_steps(steps))
    visited: set[_SearchState] = set()
    stack: list[Iterator[_SearchState]] = [iter([search.linearize_safe_steps(0, ABSENT)])]
    while stack:
        state = next(stack[-1], None)
        if state is None:
            stack.pop()
        elif search.is_complete(state):
            return SearchResult("yes", len(visited) + 1)
        elif state not in visited:
            if len(visited) >= states_max:
                return SearchResult("undecided", len(visited))
            visited.add(state)
            stack.append(search.successor_states(state))
    return SearchResult("no", len(visited))


_SearchState = tuple[int, str]
"""A search state: a bit mask of the placed steps, and the register's value after those steps."""


class _LinearizationSearch:
    """A search for a valid sequential order of the operations on one register. The operations are
    sorted by start time, and a set of operations is stored as a bit mask.
    """

    def __init__(self, steps: Sequence[RegisterStep]) -> None:
        self._steps = sorted(steps, key=lambda step: step.invoked)
        self._all = (1 << len(steps)) - 1
        self._required = 0
        """Bit mask of the steps that are known to have taken effect."""
        self._failed_conditions = 0
        """Bit mask of the failed conditions."""
        self._reads: dict[str, int] = {}
        """Bit mask of the steps that need each value, which are reads and conditional writes."""
        self._exclusions: dict[str, int] = {}
        """Bit mask of the failed conditions that expected each value."""
        self._writes: dict[str, int] = {}
        for index, step in enumerate(self._steps):
            bit = 1 << index
            if step.ended != NEVER:
                self._required |= bit
            kind = self._reads if step.reads else self._writes
            if step.differs:
                self._failed_conditions |= bit
                kind = self._exclusions
            kind[step.value] = kind.get(step.value, 0) | bit
            if step.expected is not None:
                self._reads[step.expected] = self._reads.get(step.expected, 0) | bit

    def is_complete(self, state: _SearchState) -> bool:
        return not self._required & ~state[0]

    def linearize_safe_steps(self, done_mask: int, register_value: str) -> _SearchState:
        """Extend a partial ordering with the operations that can safely come next, such as reads of
        the current value. These operations need no backtracking. Return the new search state.
        """
        while True:
            candidates = self._next_step_indexes(done_mask)
            matching_reads = [p for p in candidates if self._is_matching_read(p, register_value)]
            for index in matching_reads:
                done_mask |= 1 << index
            if matching_reads:
                continue
            if self._is_distinguishable(register_value, done_mask):
                return done_mask, register_value
            unread_write = next(
                (p for p in candidates if self._is_unread_write(p, done_mask)), None
            )
            if unread_write is None:
                return done_mask, _UNNEEDED
            done_mask |= 1 << unread_write
            register_value = self._steps[unread_write].value

    def successor_states(self, state: _SearchState) -> Iterator[_SearchState]:
        """Yield each search state that results from appending one more write to the order. Writes
        that ended earlier are tried first.
        """
        placed, value = state
        candidates = self._next_step_indexes(placed)
        condition_needs_change = any(self._steps[p].differs for p in candidates)
        stranded = 0  # The steps that need the current value, if no write can restore it.
        if not self._writes.get(value, 0) & ~placed:
            stranded = self._pending_read_mask(value, placed)
        tried: set[tuple[str | None, str]] = set()
        for index in sorted(candidates, key=lambda p: self._steps[p].ended):
            step, bit = self._steps[index], 1 << index
            if step.reads or step.expected not in (None, value) or stranded & self._required & ~bit:
                continue
            if step.ended == NEVER:
                written = step.value if self._is_distinguishable(step.value, placed) else _UNNEEDED
                is_useful = condition_needs_change or self._pending_read_mask(step.value, placed)
                if not is_useful or (step.expected, written) in tried:
                    continue
                tried.add((step.expected, written))
            yield self.linearize_safe_steps(placed | bit | stranded, step.value)

    def _next_step_indexes(self, done_mask: int) -> list[int]:
        """Return the indexes of the operations that can come next in the order, sorted by start
        time.
        """
        remaining = self._all & ~done_mask
        limit = NEVER
        indexes: list[int] = []
        while remaining:
            bit = remaining & -remaining
            index = bit.bit_length() - 1
            step = self._steps[index]
            if step.invoked > limit:
                break
            indexes.append(index)
            limit = min(limit, step.ended)
            remaining ^= bit
        return [index for index in indexes if self._steps[index].invoked <= limit]

    def _pending_read_mask(self, value: str, done_mask: int) -> int:
        """Return the steps that need `value` and that the search hasn't placed in its ordering yet,
        as a bit mask.
        """
        return self._reads.get(value, 0) & ~done_mask

    def _is_distinguishable(self, value: str, done_mask: int) -> bool:
        """Return whether an unplaced step needs or excludes `value`."""
        return bool((self._reads.get(value, 0) | self._exclusions.get(value, 0)) & ~done_mask)

    def _is_matching_read(self, index: int, register_value: str) -> bool:
        step = self._steps[index]
        if step.differs:
            return step.value != register_value
        return step.reads and step.value == register_value

    def _is_unread_write(self, index: int, done_mask: int) -> bool:
        step = self._steps[index]
        if step.reads or step.ended == NEVER or step.expected is not None:
            return False
        if self._failed_conditions & ~done_mask:
            return False
        return not self._pending_read_mask(step.value, done_mask)


def _simplify_steps(steps: Sequence[RegisterStep]) -> list[RegisterStep]:
    """Simplify the input of the search by removing writes that have an unknown outcome and that no
    step can have observed.

    If a value has exactly one write, also narrow the time intervals of that write and its reads.
    """
    read_by: dict[str, int] = {}
    written: dict[str, list[RegisterStep]] = {}
    last_failed_condition = -1
    for step in steps:
        if step.differs:
            last_failed_condition = max(last_failed_condition, step.ended)
        elif step.reads:
            read_by[step.value] = min(read_by.get(step.value, NEVER), step.ended)
        else:
            written.setdefault(step.value, []).append(step)
        if step.expected is not None:
            read_by[step.expected] = min(read_by.get(step.expected, NEVER), step.ended)
    simplified: list[RegisterStep] = []
    for step in steps:
        has_one_write = step.value != ABSENT and len(written.get(step.value, ())) == 1
        if step.differs:
            simplified.append(step)
        elif step.reads:
            write_start = written[step.value][0].invoked if has_one_write else step.invoked
            simplified.append(replace(step, invoked=max(step.invoked, write_start)))
        elif step.value in read_by:
            first_read_end = read_by[step.value] if has_one_write else NEVER
            simplified.append(replace(step, ended=min(step.ended, first_read_end)))
        elif step.ended != NEVER or step.invoked <= last_failed_condition:
            simplified.append(step)
    return simplified
