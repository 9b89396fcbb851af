"""Decides what became of each write of a replay.

A user can write the same value twice, and an increment leaves no value of its own. The replay therefore
gives each write a number, and writes that number instead. An increment adds a bit of its own.

- A write is applied if the key has its number in the end, or if a later write has replaced it on
  purpose. That later write must be saved or applied.
- A put or a delete replaces the values that it has read. Under a master, a put without a successful read
  replaces what the master stored. An LWW update replaces what its acknowledging nodes stored.
- A delete is applied unless the key ends with a value that the delete had read. Under a master, which
  orders all writes, any earlier value counts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from cluster.experiments.compare.rerun import WriteOutcome
from cluster.protocol.records.merged_values import discarded_dots
from cluster.protocol.records.typed_records import type_and_value
from cluster.protocol.records.versions import Versions, live_siblings
from cluster.values.action_history import Answer
from cluster.values.key_requests import KeyRequest

Numbers = frozenset[int]


class ReplayedWrite(Struct, frozen=True):
    request: KeyRequest
    number: int
    answer: Answer
    overwrites: Numbers
    """The writes that a put, a delete or an LWW update has replaced, if it was applied."""


class Numbering:
    """The numbers of all writes of a replay. A number is the index of a write, or of the first write
    with the same identifier.
    """

    def __init__(self, writes: Sequence[KeyRequest]) -> None:
        self._writes = writes
        identities = [(each.verb, each.key, each.value, each.write_id) for each in writes]
        self.numbers = [
            identities.index(identity) if write.write_id else index
            for index, (write, identity) in enumerate(zip(writes, identities, strict=True))
        ]
        self._bits: dict[int, range] = {}
        """The bits of a counter that belong to each number. Each repeat might be counted too."""
        first_bit = 0
        for number, repeats in Counter(self.numbers).items():
            self._bits[number] = range(first_bit, first_bit + repeats)
            first_bit += repeats

    def request(self, index: int) -> KeyRequest:
        """Return a write with its number in place of its value."""
        write, number = self._writes[index], self.numbers[index]
        value = 1 << self._bits[number].start if write.verb == "increment" else number
        return replace(write, value=str(value))

    def count(self, versions: Versions) -> Counter[int]:
        """Return how often a key's state has each write."""
        if (typed := type_and_value(versions)) is not None:
            return self._count_typed(*typed)
        counts = Counter[int]()
        for sibling in live_siblings(versions):
            if (typed := type_and_value(Versions(versions.context, (sibling,)))) is not None:
                counts |= self._count_typed(*typed)
            else:
                counts[int(sibling.value or b"")] = 1
        return counts

    def discarded(self, versions: Versions) -> Numbers:
        """Return the writes that lose under last-write-wins. No write has replaced them."""
        dots = discarded_dots(versions)
        losers = (each for each in versions.siblings if (each.actor, each.counter) in dots)
        return frozenset().union(*(self.count(Versions({}, (each,))) for each in losers))

    def _count_typed(self, type_name: str, value: Any) -> Counter[int]:
        if type_name != "counter":
            return Counter(map(int, value if type_name == "set" else [value]))
        counts = {n: (value >> bits.start) % (1 << len(bits)) for n, bits in self._bits.items()}
        return +Counter(counts)


def decide_fates(
    writes: Sequence[ReplayedWrite], final: Mapping[str, Counter[int]], *, has_master: bool
) -> list[WriteOutcome]:
    """Return the outcome of each write. `final` has the numbers that each key ends with."""
    outcomes: dict[int, WriteOutcome] = {}
    for index, write in reversed(list(enumerate(writes))):
        remaining = final[write.request.key]
        if write.request.verb == "delete":
            deleted = frozenset(range(index)) if has_master else write.overwrites
            is_applied = write.answer != "refused" and deleted.isdisjoint(remaining)
            outcomes[index] = WriteOutcome(write.answer, is_applied)
        elif write.number in remaining:
            outcomes[index] = WriteOutcome(
                write.answer, True, is_duplicated=remaining[write.number] > 1
            )
        else:
            successors = [
                later
                for later, outcome in outcomes.items()
                if (outcome.answer == "saved" or outcome.is_applied)
                and _replaces(writes[later], write)
            ]
            successor = min(successors, default=None)
            outcomes[index] = WriteOutcome(write.answer, bool(successors), successor)
    return [outcomes[index] for index in range(len(writes))]


def _replaces(later: ReplayedWrite, write: ReplayedWrite) -> bool:
    if later.request.key != write.request.key or write.answer == "refused":
        return False
    return write.number in later.overwrites
