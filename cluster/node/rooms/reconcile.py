"""Decide what a room continues with if an acquisition finds several of its states.

An ancestor of another state is dropped (`cluster.protocol.records.room_history`), so only concurrent states reach
`merge`. A room without `merge` is *exclusive*, and continues with exactly one state.

With `keep=checkpoint`, that is the state with the highest ballot (`cluster.node.rooms.ballots`). A concurrent
state is discarded only with proof that its further changes were never acknowledged:

- The instance that made the changes has stopped serving, and reports what it has acknowledged.
- A later acquisition has *fenced* enough voters: they had stored its token without having the state, so the
  state could no longer reach a majority.

Without such proof, the room has *diverged*, and stops with all of its states (`cluster.node.rooms.divergence`).
Without checkpoints, the instance with the highest token continues, as if the other's node had failed.
"""

from __future__ import annotations

from typing import Any, Final

from msgspec import Struct

from cluster.node.rooms.behaviour import Behaviour
from cluster.node.rooms.candidates import Candidate
from cluster.node.rooms.json_room import JsonBehaviour, is_exclusive
from cluster.node.rooms.process import RoomProcess
from cluster.protocol.messages import RoomHandoff
from cluster.protocol.records.receipts import Receipts, merge_receipts, trim_receipts
from cluster.protocol.records.room_history import NO_HISTORY, Change, Changes, History
from cluster.protocol.records.room_records import Acceptance
from cluster.values.rooms import NO_TOKEN, Durability, Token
from cluster.values.voters import StrictQuorum

INDEPENDENT_CHANGES: Final = "two instances have changed it independently, and it has no `merge`"
UNKNOWN_ANCESTRY: Final = "one of its states might be a very old version of another"
DIFFERENT_KINDS: Final = "it was opened twice with different options"


class Resolution(Struct, frozen=True):
    """The states with which a room continues."""

    kept: tuple[Candidate, ...] = ()
    """Concurrent states, to be merged in this order."""
    history: History = NO_HISTORY
    """The history of their merge."""
    discarded: tuple[Candidate, ...] = ()
    """The states of an exclusive room that have changes which the kept state lacks."""
    acceptance: Acceptance | None = None
    """For an exclusive room with checkpoints, the ballot and the receipts of the kept state."""
    divergence: str = ""
    """The reason why the kept states must not be merged, or an empty string."""

    def discards(self, source: RoomHandoff | RoomProcess | None) -> bool:
        return source is not None and any(each.source is source for each in self.discarded)


def resolve(
    candidates: list[Candidate], behaviour: Behaviour[Any], keep: Durability, receipts: Receipts
) -> Resolution:
    """Choose among a room's states. `receipts` are those of the room's record."""
    concurrent = drop_ancestors(candidates)
    checkpoints = [each.checkpoint for each in concurrent.kept]
    if any(each.behaviour != behaviour.name for each in checkpoints):
        return _diverged(concurrent, DIFFERENT_KINDS)
    if not is_exclusive(behaviour):
        # The merge of a built-in room is a join, which an ancestor can't affect.
        is_doubtful = isinstance(behaviour, JsonBehaviour) and _has_possible_ancestor(concurrent)
        return _diverged(concurrent, UNKNOWN_ANCESTRY) if is_doubtful else concurrent
    if not candidates:
        return concurrent
    if keep == "checkpoint":
        return _choose_highest_ballot(candidates, receipts)
    if len(checkpoints) > 1 and any(c.keep == "checkpoint" or c.divergence for c in checkpoints):
        return _diverged(concurrent, DIFFERENT_KINDS)
    chosen = max(concurrent.kept, key=lambda each: each.checkpoint.token)
    discarded = tuple(each for each in candidates if not chosen.includes(each))
    return Resolution((chosen,), chosen.history, discarded)


def drop_ancestors(candidates: list[Candidate]) -> Resolution:
    """Keep the states that add a change to the others. Of equal states, the first is kept."""
    kept: list[Candidate] = []
    history = NO_HISTORY
    for candidate in candidates:
        has_successor = any(
            other.includes(candidate) and not candidate.includes(other) for other in candidates
        )
        if not has_successor and not history.covers(candidate.history.latest):
            kept.append(candidate)
            history = history.join(candidate.history)
    return Resolution(tuple(kept), history)


def _diverged(concurrent: Resolution, reason: str) -> Resolution:
    return Resolution(concurrent.kept, concurrent.history, divergence=reason)


def _has_possible_ancestor(concurrent: Resolution) -> bool:
    histories = [each.history for each in concurrent.kept]
    return any(new.may_have_forgotten(old.latest) for new in histories for old in histories)


def _choose_highest_ballot(candidates: list[Candidate], stored_receipts: Receipts) -> Resolution:
    ranked = sorted(candidates, key=_rank, reverse=True)
    chosen, highest = ranked[0], acceptance_of(ranked[0])

    def lacks_changes_of(state: Candidate, other: Candidate) -> bool:
        return not state.history.covers(_possibly_acknowledged(other, highest, candidates))

    for other in ranked:  # A descendant can replace the choice without losing anything.
        if other.includes(chosen) and lacks_changes_of(chosen, other):
            chosen = other
    if rivals := [each for each in ranked if lacks_changes_of(chosen, each)]:
        return _diverged(drop_ancestors([chosen, *rivals]), INDEPENDENT_CHANGES)
    # The record also has the receipts of discarded changes, whose repeats have to be applied.
    receipts: Receipts = ()
    acknowledged = NO_HISTORY
    for each in filter(chosen.includes, ranked):
        acceptance = acceptance_of(each, stored_receipts)
        receipts = trim_receipts(merge_receipts(receipts, acceptance.receipts))
        acknowledged = acknowledged.join(History(acceptance.acknowledged))
    voters = tuple(dict.fromkeys((*acceptance_of(chosen).voters, *highest.voters)))
    return Resolution(
        (chosen,),
        chosen.history,
        tuple(each for each in ranked if not chosen.includes(each)),
        Acceptance(highest.ballot, voters, acknowledged.latest, receipts, highest.fences),
    )


def acceptance_of(candidate: Candidate, stored_receipts: Receipts = ()) -> Acceptance:
    """Return a state's acceptance. A state from a sloppy quorum has none, and counts as acknowledged."""
    checkpoint = candidate.checkpoint
    sloppy = Acceptance(checkpoint.token, (), checkpoint.history.latest, stored_receipts)
    return checkpoint.acceptance or sloppy


def _rank(candidate: Candidate) -> tuple[Token, Change]:
    return acceptance_of(candidate).ballot, max(candidate.history.latest)


def _possibly_acknowledged(
    candidate: Candidate, highest: Acceptance, candidates: list[Candidate]
) -> Changes:
    """Return the latest changes of a state that aren't proven to be unacknowledged."""
    acceptance = candidate.checkpoint.acceptance
    if acceptance is None or candidate.checkpoint.divergence:
        return candidate.history.latest
    if acceptance.ballot == NO_TOKEN:
        return ()  # The acquisition that created the state has not started the room.
    has_instance = any(
        each.source is not None and each.checkpoint.token == acceptance.ballot
        for each in candidates
    )
    quorum = StrictQuorum(acceptance.voters)
    is_fenced = any(
        fence.token > acceptance.ballot and quorum.is_blocked_by(fence.voters)
        for fence in highest.fences
    )
    return acceptance.acknowledged if has_instance or is_fenced else candidate.history.latest
