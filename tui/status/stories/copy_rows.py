"""Labels the rows of a sequence diagram with which a reader can count the quorum."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from cluster.facts import Fact
from tui.status.stories.quorum_count import QuorumCount
from tui.status.stories.sequence_row import SequenceRow, annotation_row


class CopyRows:
    """Builds the rows of the copies that the coordinators of one operation counted."""

    def __init__(self, count: QuorumCount, *, is_read: bool) -> None:
        self._count = count
        self._is_read = is_read

    def own_copy(self, fact: Fact) -> SequenceRow:
        """Return the row in which a coordinator stores or reads its own copy."""
        if self._is_read:
            text = f"{fact.node} reads its own copy, which needs no message."
            return annotation_row(fact, "note", ("own copy",), "good", "Quorum read", text)
        text = f"{fact.node} stores the write on its own disk, which needs no message."
        return annotation_row(fact, "note", ("on disk",), "good", "Disk write", text)

    def with_count(self, row: SequenceRow) -> SequenceRow:
        """Return the row of a confirmation, with its effect on the coordinator's count."""
        if number := self._count.numbers.get(row.fact.id):
            return self._numbered(row, number)
        coordinator, label = row.fact.node, row.labels[0]
        if row.fact.id in self._count.late:
            labels = (f"{label}, after the result", f"{label}, late", "late")
            text = f"{coordinator} has already reported the result, so the client didn't wait."
        elif row.fact.id in self._count.ignored:
            labels = (f"{label}, not counted", "not counted", "extra")
            cause = "has no vote or rejected the write"
            if self._is_read:
                cause = "is still receiving the partition"
            text = f"{coordinator} doesn't count {row.source}, which {cause}."
        else:
            return row
        return replace(row, labels=labels, role="muted", explanation=(row.explanation[0], text))

    def unreported_before(self, next_fact: Fact) -> Iterator[SequenceRow]:
        """Yield the copies that the coordinator counted before a fact, but that have no fact."""
        for node, number in self._count.unreported.get(next_fact.id, ()):
            if node == next_fact.node:
                row = self.own_copy(next_fact)
            else:
                text = f"{node} confirmed the operation in a message that was not traced."
                labels = (f"{node}, not traced", "not traced")
                row = annotation_row(next_fact, "note", labels, "good", "Untraced messages", text)
            yield replace(self._numbered(row, number), is_timed=False)

    def _numbered(self, row: SequenceRow, number: int) -> SequenceRow:
        if self._is_read:
            labels = tuple(f"{label} #{number}" for label in row.labels)
            text = f"{row.fact.node} counts this as response {number}."
        else:
            labels = (*(f"{label}: copy {number}" for label in row.labels), f"copy {number}")
            if row.shape == "reply":
                labels += (f"ack {number}",)
            text = f"{row.fact.node} counts this as copy {number}."
        return replace(
            row,
            labels=(*labels, f"#{number}"),
            explanation=(row.explanation[0], text, *row.explanation[1:]),
            copy_number=number,
        )
