"""The texts of the demo's first screen, and the pages that introduce the Overview's views."""

from __future__ import annotations

from dataclasses import replace
from typing import Final, NamedTuple

from tui.dashboard.path.outcomes import Outcome
from tui.dashboard.path.situation import Situation
from tui.scene import View


class Page(NamedTuple):
    focus: View
    title: str
    outcomes: tuple[Outcome, ...]
    """The page's sentences for each kind of cluster. A cluster that fits none skips the page."""


def _has_replicas(at: Situation) -> bool:
    return bool(at.replicas)


WELCOME: Final = (
    Outcome(
        events=("This live cluster of {at.node_count} equal nodes stores a shopping cart.",),
        rule="Each column is a node, and {at.replica_count} of them keep a replica (a copy) of the cart.",
        term="replica",
        has_happened=lambda at: at.replica_count > 1,
    ),
    Outcome(
        events=("This is a live cluster without a master.",),
        rule="Each stored copy of a key is called a replica.",
        term="replica",
        has_happened=Situation.is_masterless,
    ),
    Outcome(
        events=("This live cluster stores a shopping cart. Each column is a node.",),
        rule="It has a master: one node that takes every write of a key.",
        term="master",
    ),
)

_RING: Final = Outcome(
    events=("The ring divides all keys into slices, called partitions.",),
    rule="A replica holds a whole partition. {at.key} is on {at.replica_names}.",
    term="partition",
    has_happened=_has_replicas,
)
_MEMBERSHIP: Final = Outcome(
    events=("Each card is one node, and shows the value that this node stores.",),
    rule="Membership: each node checks for itself which other nodes are alive.",
    term="Membership",
)
_MESSAGES: Final = Outcome(
    events=("The arrows are the messages of one write, from top to bottom.",),
    rule="Quorum: a write is saved once {at.quorum} of its {at.replica_count} replicas have stored it.",
    term="Quorum",
    has_happened=_has_replicas,
)
_MESSAGES_OF_MASTER: Final = Outcome(
    events=_MESSAGES.events,
    rule="Every write goes through the master, whichever node receives it.",
    term="master",
    has_happened=lambda at: not at.is_masterless(),
)
_RECOVERY: Final = Outcome(
    events=("After a failure, these stages light up from left to right.",),
    rule="Recovery: the nodes detect the failure, and later repair the data.",
    term="Recovery",
)
_RECOVERY_UNDER_LOAD: Final = replace(
    _RECOVERY,
    events=(
        f"{_RECOVERY.events[0]} Meanwhile, other clients keep using other keys.",
        "After a failure, these stages light up while other clients use other keys.",
    ),
    has_happened=lambda at: bool(at.view.clients.samples),
)
_PAGES: Final = (
    Page("ring", "the ring", (_RING,)),
    Page("membership", "the nodes", (_MEMBERSHIP,)),
    Page("messages", "the messages", (_MESSAGES, _MESSAGES_OF_MASTER)),
    Page("recovery", "the recovery", (_RECOVERY_UNDER_LOAD, _RECOVERY)),
)


def introduction(at: Situation) -> list[Page]:
    """Return the pages that suit a cluster."""
    return [page for page in _PAGES if any(each.has_happened(at) for each in page.outcomes)]
