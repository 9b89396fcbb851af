"""The rules by which a claim chooses among the states of a room."""

from __future__ import annotations

import pytest

from cluster.node.rooms.acquisition import ReceivedHandoff, RoomAcquisition
from cluster.node.rooms.candidates import find_candidates
from cluster.node.rooms.json_room import JsonBehaviour
from cluster.node.rooms.reconcile import Resolution, resolve
from cluster.protocol.messages import RoomHandoff
from cluster.protocol.records.room_history import (
    EARLIER_MAX,
    NO_HISTORY,
    Change,
    History,
    initial_history,
)
from cluster.protocol.records.room_records import (
    Acceptance,
    Checkpoint,
    Fence,
    encode_checkpoint,
    read_room_record,
)
from cluster.protocol.records.versions import EMPTY, put
from cluster.values.room_lineage import Lineage
from cluster.values.rooms import CONTENT_TYPE, Token
from tests.cluster.node.rooms.orders import Concatenated, Orders

pytestmark = pytest.mark.usefixtures("restore_behaviours")

OLD, NEW = Token(1, "n1", 1), Token(2, "n2", 1)
LINEAGE = Lineage((OLD.opening,))
ROOT = initial_history(LINEAGE.openings)
VOTERS = (("n1", "n2", "n3"),)


def changed_by(token: Token, history: History = ROOT) -> History:
    return history.after(Change(token.opening, 2))


def checkpoint(token, state, history=NO_HISTORY, acceptance=None, kind="orders") -> Checkpoint:
    return Checkpoint(
        kind,
        "checkpoint",
        token,
        b"",
        state,
        lineage=LINEAGE,
        history=history,
        acceptance=acceptance,
    )


def resolved(*stored: Checkpoint, handoff: RoomHandoff | None = None, room=Orders) -> Resolution:
    """Return the resolution of concurrent versions, each of which its token's node has written."""
    versions = EMPTY
    for each in stored:
        versions = put(versions, {}, each.token.node, encode_checkpoint(each), CONTENT_TYPE, 1)
    acquisition = RoomAcquisition("shop", "died", 0)
    acquisition.handoffs = [] if handoff is None else [ReceivedHandoff(handoff, "n1")]
    candidates = find_candidates(acquisition, read_room_record(versions))
    return resolve(candidates, JsonBehaviour(room()), "checkpoint", ())


def outcome(resolution: Resolution) -> tuple[set[bytes], bool]:
    return {each.state for each in resolution.kept}, bool(resolution.divergence)


def successor(*fenced: str) -> Checkpoint:
    acceptance = Acceptance(NEW, VOTERS, ROOT.latest, fences=(Fence(NEW, fenced),))
    return checkpoint(NEW, b"new", changed_by(NEW), acceptance)


@pytest.mark.parametrize(
    ("fenced", "is_proven"), [(("n2", "n3"), True), (("n2", "n4"), False), ((), False)]
)
def test_a_concurrent_checkpoint_is_discarded_only_if_a_majority_was_fenced(fenced, is_proven):
    late = checkpoint(OLD, b"old", changed_by(OLD), Acceptance(OLD, VOTERS, ROOT.latest))
    expected = ({b"new"}, False) if is_proven else ({b"new", b"old"}, True)
    assert outcome(resolved(late, successor(*fenced))) == expected


@pytest.mark.parametrize("is_acknowledged", [False, True])
@pytest.mark.parametrize("fenced", [(), ("n2", "n3")])
def test_a_stopped_instance_knows_what_it_has_acknowledged(is_acknowledged, fenced):
    history = changed_by(OLD)
    acceptance = Acceptance(OLD, VOTERS, (history if is_acknowledged else ROOT).latest)
    handoff = RoomHandoff(
        "shop", "orders", "checkpoint", OLD, b"", b"old", {}, history=history, acceptance=acceptance
    )
    expected = ({b"new", b"old"}, True) if is_acknowledged else ({b"new"}, False)
    assert outcome(resolved(successor(*fenced), handoff=handoff)) == expected


@pytest.mark.parametrize(
    ("stored", "expected"),
    [
        ([(OLD, b"same"), (NEW, b"same")], ({b"same"}, False)),
        ([(OLD, b"first"), (OLD, b"second")], ({b"second"}, False)),
        ([(OLD, b"left"), (NEW, b"right")], ({b"left", b"right"}, True)),
    ],
)
def test_siblings_without_histories_stop_a_room_only_if_they_are_concurrent(stored, expected):
    assert outcome(resolved(*(checkpoint(token, state) for token, state in stored))) == expected


def test_siblings_without_histories_reach_a_merge():
    stored = [checkpoint(t, s, kind="concatenated") for t, s in [(OLD, b"left"), (NEW, b"right")]]
    assert outcome(resolved(*stored, room=Concatenated)) == ({b"left", b"right"}, False)


def test_states_of_different_kinds_are_never_merged():
    other = checkpoint(OLD, b"other", changed_by(OLD), kind="quiz")
    own = checkpoint(NEW, b"own", changed_by(NEW), kind="concatenated")
    assert outcome(resolved(other, own, room=Concatenated)) == ({b"other", b"own"}, True)


def test_a_forgotten_ancestor_is_not_merged():
    history = ancestor = changed_by(NEW)
    for number in range(3, 2 * EARLIER_MAX):
        history = changed_by(Token(number, "n3", 1), history)
    assert len(history.earlier) == EARLIER_MAX
    old = checkpoint(NEW, b"old", ancestor, kind="concatenated")
    new = checkpoint(Token(99, "n3", 1), b"new", history, kind="concatenated")
    assert outcome(resolved(old, new, room=Concatenated)) == ({b"old", b"new"}, True)
