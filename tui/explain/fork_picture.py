"""The picture that explains why the followed key has siblings, without a size.

`fork_picture` alone decides whether there is such a picture. The Keys tab draws it, and the Overview
points to it. Every value and vector in it was observed on some node.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from functools import reduce
from itertools import combinations
from typing import Final, NamedTuple

from cluster.config import SECOND
from cluster.observe.details.counter_names import counter_names, explain_further_counters
from cluster.observe.details.key_writes import unquoted_text
from cluster.observe.details.short_values import shortened
from cluster.observe.state.incident_accounts import incident_accounts
from cluster.observe.state.masters import architecture_of
from cluster.observe.view.followed_key import Fork, SeenRecord, shared_writes
from cluster.observe.view.key_inspection import KeyInspection
from cluster.observe.view.model import ClusterView
from cluster.protocol.records.versions import join_contexts, node_of_actor
from cluster.values.members import NodeId
from cluster.values.replicas import Context, SiblingJson

_POINTER_US: Final = 15 * SECOND
"""Time after the end of a conflict for which the Overview still points to its picture."""
_NAME_WIDTH: Final = 14
_SUCCESSOR_WIDTH: Final = 40
"""Width of the value that ends a conflict, whose sentence can wrap."""


class VersionCard(NamedTuple):
    title: str
    values: tuple[str, ...] = ()
    context: Context | None = None
    ahead: frozenset[str] = frozenset()
    """The counters in which this version is ahead of the concurrent or the replaced ones."""
    placeholder: str = ""
    """The text of a card that stands for no observed version."""


class ForkPicture(NamedTuple):
    ancestor: VersionCard
    branches: tuple[VersionCard, ...]
    later: tuple[VersionCard, ...]
    """The cards after the branches have met."""
    counters: dict[str, str]
    """The name of each actor on any card."""
    writers: frozenset[str]
    """The actors that wrote the branches and their successor."""
    counter_notes: dict[str, str]
    is_split: bool
    """Whether each branch was written on its own side of a network split."""
    comparison: tuple[str, ...]
    """The sentence that names the counter in which each branch is ahead, longest wording first."""
    cause: str
    resolution: str
    resolved_at: int | None

    @property
    def cards(self) -> tuple[VersionCard, ...]:
        return (self.ancestor, *self.branches, *self.later)


def fork_picture(
    view: ClusterView, inspection: KeyInspection, now: int, *, is_brief: bool = False
) -> ForkPicture | None:
    """Return the picture of the inspected key's latest conflict, if there is one to show. A brief
    picture has one counter for each node, and the sentence that compares them.
    """
    fork = _shown_fork(view, inspection, now)
    if (
        fork is None
        or inspection.typing is not None
        or inspection.key not in ("", view.followed.key)
    ):
        return None
    contexts = [record.context for record in fork.records]
    counters = counter_names(contexts)
    written = filter(None, (*fork.branches, fork.successor))
    is_split = _is_caused_by_split(view, fork, now)
    picture = ForkPicture(
        ancestor=_ancestor_card(fork),
        branches=tuple(_written_card(each, _rivals_of(each, fork)) for each in fork.branches),
        later=_later_cards(fork),
        counters=counters,
        writers=frozenset(record.siblings[0].actor for record in written),
        counter_notes=explain_further_counters(contexts),
        is_split=is_split,
        comparison=_comparison(fork, counters),
        cause=_cause(fork, is_split=is_split),
        resolution=_resolution(fork),
        resolved_at=fork.successor.at if fork.successor is not None else None,
    )
    return _brief_picture(picture, fork) if is_brief else picture


def _brief_picture(picture: ForkPicture, fork: Fork) -> ForkPicture:
    """Add up the counters of each node. Two that both differ stay apart, because a sum would hide which
    version is ahead. Omit the place of a successor that doesn't exist yet.
    """
    later = tuple(card for card in picture.later if card.values) or picture.later
    picture = picture._replace(later=later, cause="", resolution="", resolved_at=None)
    contexts = [card.context for card in picture.cards if card.context]
    differing = [
        actor for actor in picture.counters if len({each.get(actor) for each in contexts}) > 1
    ]
    actors = {node_of_actor(actor): actor for actor in (*picture.counters, *differing)}
    nodes: dict[str, str] = {actor: node for node, actor in actors.items()}
    if not {*differing, *picture.writers} <= nodes.keys():
        return picture

    def summed(card: VersionCard) -> VersionCard:
        if not card.context:
            return card
        totals = Counter[str]()
        for actor, count in card.context.items():
            totals[node_of_actor(actor)] += count
        return card._replace(context={actor: totals[node] for actor, node in nodes.items()})

    return picture._replace(
        ancestor=summed(picture.ancestor),
        branches=tuple(map(summed, picture.branches)),
        later=tuple(map(summed, picture.later)),
        counters=nodes,
        counter_notes={},
        comparison=_comparison(fork, nodes)[1:],  # The longest wording has the separate counters.
    )


def has_recent_merge(view: ClusterView, inspection: KeyInspection, now: int) -> bool:
    """Return whether the picture explains siblings that the nodes store, or have just replaced."""
    fork = _shown_fork(view, inspection, now)
    if fork is None or fork.merged is None:
        return False
    return fork.successor is None or now < fork.successor.at + _POINTER_US


def _shown_fork(view: ClusterView, inspection: KeyInspection, now: int) -> Fork | None:
    fork = view.followed.fork
    if fork is None or architecture_of(view) != "masterless" or not _has_distinct_values(fork):
        return None
    if fork.successor is None:
        return fork
    endings = [mark.at for mark in view.marks if mark.kind == "fault"]
    endings += [incident.began for incident in incident_accounts(view, now) if incident.confirmed]
    endings.append(inspection.chosen_at)
    return None if any(fork.successor.at < at <= now for at in endings) else fork


def _has_distinct_values(fork: Fork) -> bool:
    """Return whether a read returns every branch. It omits tombstones and duplicates, and merges CRDTs."""
    versions = [branch.siblings[0] for branch in fork.branches]
    return len({unquoted_text(each) for each in versions if each.kind == "value"}) == len(versions)


def _is_caused_by_split(view: ClusterView, fork: Fork, now: int) -> bool:
    return are_separated_by_split(view, [branch.siblings[0] for branch in fork.branches], now)


def are_separated_by_split(view: ClusterView, versions: Sequence[SiblingJson], now: int) -> bool:
    """Return whether some versions were all written during one split, each on its own side."""
    writers = [NodeId(each.replica) for each in versions]
    times = [each.written_at for each in versions]
    heals = [mark.at for mark in view.marks if mark.kind == "heal"]
    for incident in incident_accounts(view, now):
        # The nodes notice a heal only after a moment, so its mark precedes the incident's stages.
        ends = (*heals, incident.stage("back").began, incident.ended)
        if min(times) < incident.began or any(incident.began < at <= max(times) for at in ends):
            continue
        # An incident has only its latest sides, and a later fault might have added one.
        faults = (mark.at for mark in view.marks if mark.kind == "fault")
        if len(incident.sides) > 2 and any(at > min(times) for at in faults):
            continue
        has_sides = all(any(name in side for side in incident.sides) for name in writers)
        if has_sides and all(incident.separates(*pair) for pair in combinations(writers, 2)):
            return True
    return False


def _joined(records: Sequence[SeenRecord]) -> Context:
    return reduce(join_contexts, (record.context for record in records))


def _rivals_of(branch: SeenRecord, fork: Fork) -> Context:
    return _joined([each for each in fork.branches if each is not branch])


def _is_next_write(record: SeenRecord, fork: Fork) -> bool:
    """Return whether no other write came between the branches and this record."""
    joined, actor = _joined(fork.branches), record.siblings[0].actor
    return record.context == joined | {actor: joined.get(actor, 0) + 1}


# --- The cards -------------------------------------------------------------------------------------


def _card(title: str, record: SeenRecord) -> VersionCard:
    return VersionCard(title, tuple(map(unquoted_text, record.siblings)), record.context)


def _written_card(record: SeenRecord, others: Context) -> VersionCard:
    ahead = frozenset(actor for actor, n in record.context.items() if n > others.get(actor, 0))
    return _card(f"{record.siblings[0].replica} wrote", record)._replace(ahead=ahead)


def _ancestor_card(fork: Fork) -> VersionCard:
    if fork.ancestor is not None:
        return _card("before", fork.ancestor)
    has_ancestor = bool(shared_writes([branch.context for branch in fork.branches]))
    return VersionCard("before", placeholder="not observed" if has_ancestor else "nothing shared")


def _later_cards(fork: Fork) -> tuple[VersionCard, ...]:
    cards: list[VersionCard] = []
    if fork.merged is not None:
        cards.append(_card(f"kept {_both(fork)}", fork.merged))
    if fork.successor is not None:
        cards.append(_written_card(fork.successor, _joined(fork.branches)))
    elif fork.merged is not None:
        cards.append(VersionCard("", placeholder="not replaced"))
    else:
        cards.append(VersionCard("", placeholder="not merged yet"))
    return tuple(cards)


# --- The sentences ---------------------------------------------------------------------------------


def _both(fork: Fork) -> str:
    return "both" if len(fork.branches) == 2 else "all"


def _name_of(record: SeenRecord, fork: Fork, width: int = _NAME_WIDTH) -> str:
    if record.siblings[0].kind == "deleted":
        return "The deletion"
    values = tuple(unquoted_text(each) for seen in fork.records for each in seen.siblings)
    return shortened(unquoted_text(record.siblings[0]), values, width)


def _comparison(fork: Fork, counters: dict[str, str]) -> tuple[str, ...]:
    brief: list[str] = []
    full: list[str] = []
    for branch in fork.branches:
        actor = branch.siblings[0].actor
        verb = "" if brief else " is ahead"
        clause = f"{_name_of(branch, fork)}{verb} in counter {counters[actor]}"
        rival = _rivals_of(branch, fork).get(actor, 0)
        brief.append(clause)
        full.append(f"{clause} ({branch.context[actor]} > {rival})")
    wordings = [f"{', '.join(clauses[:-1])}, and {clauses[-1]}." for clauses in (full, brief)]
    return (*wordings, "Each value is ahead in a different counter.")


def _cause(fork: Fork, *, is_split: bool) -> str:
    if is_split:
        return "The split hid the writes from each other, which made them siblings."
    if len(fork.branches) == 2:
        return "Neither write saw the other, which made them siblings."
    return "No write saw the others, which made them siblings."


def _resolution(fork: Fork) -> str:
    rule = f"Only a write that has seen {_both(fork)} values replaces them."
    if fork.successor is None:
        return rule
    if _is_next_write(fork.successor, fork):
        return f"{rule} {_name_of(fork.successor, fork, _SUCCESSOR_WIDTH)} did so."
    return f"{rule} Later writes did so."
