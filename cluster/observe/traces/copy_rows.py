"""Labels the rows of a sequence diagram with which a reader can count the quorum."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from msgspec.structs import replace

from cluster.facts.envelope import Fact
from cluster.observe.traces.message_wording import ordinal
from cluster.observe.traces.quorum_count import QuorumCount
from cluster.observe.traces.sequence_row import SequenceRow, annotation_row
from cluster.values.members import NodeId


class CopyRows:
    """Builds the rows of the copies that the coordinators of one operation counted."""

    def __init__(
        self,
        count: QuorumCount,
        *,
        is_read: bool,
        is_absent: bool,
        outdated: Collection[NodeId],
        corrupt: Collection[NodeId],
    ) -> None:
        self._count = count
        self._is_read = is_read
        self._is_absent = is_absent
        """Whether the read found no value."""
        self._outdated = outdated
        """The replicas whose replies lacked a version, according to the read's coordinator."""
        self._corrupt = corrupt
        """Those of them that had a corrupt record."""

    def own_copy(self, fact: Fact) -> SequenceRow:
        """Return the row in which a coordinator stores or reads its own copy."""
        if self._is_read:
            text = f"{fact.node} reads its own replica, which needs no message."
            return annotation_row(
                fact, "note", ("own replica", "own read"), "good", "Quorum read", text
            )
        text = f"{fact.node} stores the write on its own disk, which needs no message."
        return annotation_row(fact, "note", ("stored",), "good", "Disk write", text)

    def with_count(self, row: SequenceRow) -> SequenceRow:
        """Return the row of a confirmation, with its effect on the coordinator's count."""
        return self._marked_if_outdated(self._counted(row), row.source)

    def _marked_if_outdated(self, row: SequenceRow, replica: NodeId) -> SequenceRow:
        if replica not in self._outdated:
            return row
        word, short = "outdated", "old"
        text = f"{replica} lacks a version that another node returned, so it is outdated."
        if replica in self._corrupt:
            word, short = "corrupt", "bad"
            text = f"The record on {replica} is corrupt, so its reply has no value."
        labels: tuple[str, ...] = (word, short)
        if row.copy_number:
            place = ordinal(row.copy_number)
            labels = (f"{place} reply: {word}", f"{place}: {word}", f"{place}: {short}", short)
        explanation = (row.explanation[0], text)
        return replace(
            row,
            labels=labels,
            role="bad",
            is_dim=False,
            explanation=explanation,
            is_outdated=True,
            is_corrupt=replica in self._corrupt,
            kind="plain",
        )

    def _counted(self, row: SequenceRow) -> SequenceRow:
        if number := self._count.numbers.get(row.fact.id):
            if not row.is_arrow:
                return self._numbered_as_own(row, number)
            return self._numbered(row, number, *self._details_of(row))
        coordinator = row.fact.node
        if row.fact.id in self._count.late:
            verb = "read" if self._is_read else "stored"
            labels = ("late reply", "late") if row.is_arrow else (f"also {verb} here", verb)
            text = f"{coordinator} has already reported the result, so the client didn't wait."
        elif row.fact.id in self._count.ignored:
            labels = ("reply, not counted", "not counted", "extra")
            cause = "has no vote or rejected the write"
            if self._is_read:
                cause = "is still receiving the partition"
            text = f"{coordinator} doesn't count {row.source}, which {cause}."
        else:
            return row
        explanation = (row.explanation[0], text)
        return replace(
            row,
            labels=labels,
            role="muted",
            is_dim=True,
            explanation=explanation,
            kind="uncounted reply",
        )

    def unreported_before(self, next_fact: Fact) -> Iterator[SequenceRow]:
        """Yield the copies that the coordinator counted before a fact, but that have no fact."""
        for node, number in self._count.unreported.get(next_fact.id, ()):
            if node == next_fact.node:
                row = self._numbered_as_own(self.own_copy(next_fact), number)
            else:
                text = f"{node} confirmed the operation in a message that was not traced."
                row = annotation_row(next_fact, "note", (), "good", "Untraced messages", text)
                row = self._numbered(row, number, f": {node}, not traced", f": {node}")
            yield replace(self._marked_if_outdated(row, node), is_timed=False, copy_holder=node)

    def _details_of(self, row: SequenceRow) -> tuple[str, ...]:
        if not self._is_read:
            return (": stored",)
        return (f": {row.labels[0]}",) if self._is_absent else ()

    def _numbered_as_own(self, row: SequenceRow, number: int) -> SequenceRow:
        """Label the coordinator's own copy. Every label explains why it has no arrow."""
        place = ordinal(number)
        labels = f"{place} ack: its own", f"{place}: own ack", "own ack"
        if self._is_read:
            labels = f"{place} reply: own replica", f"{place}: own read", "own read"
        return replace(self._numbered(row, number), labels=labels)

    def _numbered(self, row: SequenceRow, number: int, *details: str) -> SequenceRow:
        """Label a row with its place in the count. `details` continue the longer labels."""
        place = ordinal(number)
        # A sloppy quorum also counts hints, so an ack doesn't always come from a replica.
        counted = f"{place} reply" if self._is_read else f"{place} ack"
        labels = (*(f"{counted}{detail}" for detail in details), counted)
        brief = row.labels[:1] if self._is_read else ("stored",)
        text = f"{row.fact.node} counts this as the {counted}."
        return replace(
            row,
            labels=(*labels, *brief, place),
            explanation=(row.explanation[0], text, *row.explanation[1:]),
            copy_number=number,
            count_labels=labels,
        )
