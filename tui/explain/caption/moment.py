"""The input and the result of the caption's rules."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.observe.details.key_copies import KeyCopies, NodeCopy
from cluster.observe.details.key_writes import KeyWrite
from cluster.observe.details.short_values import shortened
from cluster.observe.state.assessment import Assessment, assess
from cluster.observe.state.nodes.diagnoses import ABSENT
from cluster.observe.state.nodes.liveness import Liveness, liveness
from cluster.observe.state.nodes.node_states import NodeState, node_states, state_predicate
from cluster.observe.view.episodes.model import OBSERVATION_US
from cluster.observe.view.key_operation import KeyOperation
from cluster.observe.view.model import ClusterView
from cluster.observe.view.status_line import Tone
from cluster.util.grammar import joined, singular_or_plural
from cluster.values.faults import FAULTS, Fault, FaultKind
from cluster.values.key_names import escape_key, is_about_key
from cluster.values.members import NodeId
from tui.explain.caption.drawn import DrawnOperation
from tui.explain.meaning import MarkKind, Meaning

_NAMES_MAX: Final = 3
_CHARACTERS_PER_SECOND: Final = 17
"""The reading speed that subtitles assume."""
Sentences = tuple[str, str]


def reading_us(*sentences: str) -> int:
    """Return the time that a reader needs for some sentences, in microseconds."""
    return sum(map(len, sentences)) * SECOND // _CHARACTERS_PER_SECOND


class Caption(NamedTuple):
    term: str
    """The term that the caption introduces. Every wording contains it, and `:explain` defines it."""
    tone: Tone
    wordings: tuple[Sentences, ...]
    """Variants of the two sentences, longest first."""
    meanings: tuple[Meaning, ...] = ()
    """What the sentences state about particular nodes, counts and values. A shown caption has some."""

    @property
    def reading_us(self) -> int:
        return reading_us(*self.wordings[0])

    def stating(self, *meanings: Meaning) -> Caption:
        return self._replace(meanings=meanings)

    def about(self, kind: MarkKind, nodes: Iterable[NodeId] = ()) -> Caption:
        """Add a meaning that has only nodes."""
        return self.stating(*self.meanings, Meaning(kind, tuple(nodes)))

    def without_report(self, kind: MarkKind) -> Caption:
        """Add the meaning that no node has reported work of this kind."""
        return self.stating(*self.meanings, Meaning("no report", code=kind))


def caption(term: str, tone: Tone, *wordings: Sentences) -> Caption:
    return Caption(term, tone, wordings)


class Moment(NamedTuple):
    assessment: Assessment
    states: dict[NodeId, NodeState]
    copies: KeyCopies
    newest: list[NodeCopy]
    """The copies that no confirmed write has replaced."""
    stale_read: KeyOperation | None
    drawn: DrawnOperation | None

    @property
    def view(self) -> ClusterView:
        return self.assessment.view

    @property
    def is_masterless(self) -> bool:
        return self.assessment.architecture == "masterless"

    @property
    def key(self) -> str:
        return shortened(escape_key(self.copies.key))

    @property
    def draws_other_key(self) -> bool:
        return self.drawn is not None and not is_about_key(self.drawn, self.copies.key)

    def name_of(self, value: str) -> str:
        return shortened(value, self.copies.values)

    @property
    def latest_write(self) -> KeyWrite | None:
        return self.copies.writes[-1] if self.copies.writes else None

    @property
    def has_new_ring(self) -> bool:
        """Whether the ring has only just changed. Small partitions have moved by the next poll."""
        changed_at = max((node.ring_changed_at for node in self.assessment.live_nodes), default=0)
        return self.assessment.now - changed_at < OBSERVATION_US

    def nodes_in(self, *words: str) -> list[NodeId]:
        """Return the nodes that have one of these states."""
        return [name for name, state in self.states.items() if state.word in words]

    def liveness_of(self, name: NodeId) -> Liveness:
        return liveness(self.view, name, self.assessment.now)

    def absence_of(self, nodes: Sequence[NodeId]) -> str:
        """Return a clause with the word on the nodes' cards, such as "n3 was killed"."""
        word, *others = {self.states[name].cause or self.states[name].label for name in nodes}
        if word == "dead" and any(self.states[name].diagnosis in ABSENT for name in nodes):
            word = "unreachable"  # The nodes might be running on the other side of a split.
        return (
            f"{names(nodes)} {state_predicate('absent' if others else word, many=len(nodes) > 1)}"
        )

    def disk_fault_of(self, nodes: Sequence[NodeId]) -> Fault | None:
        """Return the injected fault that rejects or delays the commits of all these running nodes."""
        if any(self.liveness_of(name) != "running" for name in nodes):
            return None
        faults = [
            each for each in self.view.incident_log.cluster.host_faults if FAULTS[each.kind].commits
        ]
        for fault in sorted(faults, key=lambda each: FAULTS[each.kind].commits != "rejected"):
            if {each.subject for each in faults if each.kind == fault.kind}.issuperset(nodes):
                return FAULTS[fault.kind]
        return None

    def subjects_of(self, *kinds: FaultKind) -> list[NodeId]:
        """Return the nodes that have an active fault of one of these kinds."""
        faults = self.view.incident_log.cluster.faults
        return list(dict.fromkeys(fault.subject for fault in faults if fault.kind in kinds))


def observe_moment(
    view: ClusterView,
    now: int,
    copies: KeyCopies,
    stale_read: KeyOperation | None,
    drawn: DrawnOperation | None,
) -> Moment:
    newest = [copy for copy in copies.nodes.values() if copy.is_newest]
    return Moment(assess(view, now), node_states(view, now), copies, newest, stale_read, drawn)


def names(nodes: Sequence[NodeId]) -> str:
    """Return "n1 and n2", or the number of nodes if there are many."""
    return joined(nodes, _NAMES_MAX)


def each_of(nodes: Sequence[NodeId]) -> str:
    """Return the start of a sentence that takes a singular verb for any number of nodes."""
    return nodes[0] if len(nodes) == 1 else f"Each of {names(nodes)}"


def holders(copies: Sequence[NodeCopy]) -> list[NodeId]:
    return [copy.node for copy in copies]


def stored_on(copies: Sequence[NodeCopy]) -> Meaning:
    """Return the meaning of the statement that some nodes have the values of the first copy."""
    values = tuple(shortened(value, copies[0].known_values) for value in copies[0].values)
    return Meaning("stores", tuple(holders(copies)), values=values)


def with_same_values(copies: Sequence[NodeCopy]) -> list[NodeCopy]:
    """Return the copies that have the values of the first one. Concurrent copies have others."""
    return [copy for copy in copies if set(copy.values) >= set(copies[0].values)]


def subject(nodes: Sequence[NodeId], singular: str, plural: str) -> str:
    """Return the nodes with the matching form of a verb, such as "n1 and n2 keep"."""
    return f"{names(nodes)} {singular_or_plural(nodes, singular, plural)}"
