"""The texts of the demo's first screen, and the introduction, which runs like an experiment."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from tui.dashboard.demo.moves import Experiment, Move
from tui.dashboard.demo.outcomes import NOT_SAVED, OTHER_READS, Outcome
from tui.dashboard.demo.situation import Situation
from tui.guided import StepPicture

WELCOME: Final = (
    Outcome(
        headline="Meet the cluster",
        events=(
            "This {at.kind} cluster of {at.node_count} equal nodes stores a shopping cart and many other keys. Clients keep changing them.",
            "This {at.kind} cluster of {at.node_count} equal nodes stores a shopping cart, and other keys.",
            "This {at.kind} cluster of {at.node_count} equal nodes stores a shopping cart.",
        ),
        rules=(
            "Each column is a node, and {at.replica_count} of them keep a replica (a copy) of the cart.",
        ),
        term="replica",
        has_happened=lambda at: at.replica_count > 1,
    ),
    Outcome(
        headline="Meet the cluster",
        events=("This is a {at.kind} cluster without a master.",),
        rules=("Each stored copy of a key is called a replica.",),
        term="replica",
        has_happened=Situation.is_masterless,
    ),
    Outcome(
        headline="Meet the cluster",
        events=("This {at.kind} cluster stores a shopping cart. Each column is a node.",),
        rules=("It has a master: one node that takes every write of a key.",),
        term="master",
    ),
)

_HASHED: Final = Outcome(
    headline="Every key has its place",
    events=(
        "Every key is hashed to a position on this ring. {at.key} lands at {at.position}, in the marked slice.",
        "A key's hash gives it a position on this ring. {at.key} lands at {at.position}.",
    ),
    rules=(
        "Each slice, called a partition, ranks the nodes. The top {at.replica_count} are the replicas of its keys.",
        "Each slice, called a partition, ranks the nodes. The top {at.replica_count} store its keys.",
    ),
    term="partition",
    site_events="{at.key} is a key. Its hash, a number computed from its name, puts it in the marked slice of the ring.",
    site_rule="Each slice, called a partition, ranks the nodes by a hash. The top {at.replica_count} store a replica (a copy). Any node can compute that.",
)
_HASHED_WITH_LIMIT: Final = replace(
    _HASHED,
    rules=(
        "Each slice, or partition, ranks the nodes. The top {at.replica_count} with room store its keys.",
    ),
    site_rule="",
    has_happened=Situation.skips_full_node,
)
"""The default cluster skips no node for the demo's key, but a cluster of another size can."""
_WROTE: Final = (
    "A client sent {at.value} to {at.writer}, the coordinator of the write and itself a replica. Read the arrows from top to bottom.",
    "A client sent {at.value} to {at.writer}, the coordinator of the write and itself a replica.",
    "A client sent {at.value} to {at.writer}, the coordinator of the write.",
)
_WROTE_BRIEFLY: Final = (
    "A client wrote {at.value}. The arrows are the messages, from top to bottom.",
)
_SAVED: Final = Outcome(
    headline="The write is saved",
    events=_WROTE,
    rules=(
        "Quorum: a write is saved as soon as {at.quorum} nodes have stored it, and have confirmed that with an ack.",
        "Quorum: a write is saved once {at.quorum} nodes confirm (ack) that they store it.",
    ),
    term="Quorum",
    has_happened=lambda at: at.is_saved() and at.quorum > 1,
    site_events="A client sent {at.value} to {at.writer}, the coordinator of this write. The arrows are its messages to the replicas.",
    site_rule="Quorum: a write is saved as soon as {at.quorum} nodes have stored it.",
)
_SAVED_BY_ONE: Final = Outcome(
    headline="The write is saved",
    events=_WROTE_BRIEFLY,
    rules=("Quorum: here, a write is saved once one node has stored it and sent an ack.",),
    term="Quorum",
    has_happened=Situation.is_saved,
    site_events="A client wrote {at.value}.",
)
_SAVED_BY_MASTER: Final = Outcome(
    headline="The write is saved",
    events=_WROTE_BRIEFLY,
    rules=("Every write goes through the master, whichever node receives it.",),
    term="master",
    has_happened=Situation.is_saved,
)
_READ: Final = Outcome(
    headline="Any node can answer",
    events=(
        "A client can read through any node. {at.reader} asked the replicas {at.answerers}, and the client got {at.got}.",
        "{at.reader} asked the replicas {at.answerers}, and the client got {at.got}.",
    ),
    rules=(
        "A read quorum is {at.read_quorum} answers. If {at.quorum} of the {at.replica_count} replicas have a write, any {at.read_quorum} replicas include one that has it.",
        "If {at.quorum} of the {at.replica_count} replicas have a write, a read quorum of {at.read_quorum} replicas finds it.",
    ),
    term="read quorum",
    has_happened=lambda at: at.got_newest() and at.quorums_overlap(),
)

_WRITE: Final = Move(
    operation="write",
    offers=("write {at.key}",),
    is_done=lambda at: at.is_unconfirmed() or at.is_replicated(),
    may_fail=True,
    outcomes=(_SAVED, _SAVED_BY_ONE, NOT_SAVED),
)
_MASTERLESS: Final = Experiment(
    name="introduction",
    title="introduction",
    problem="how a key is stored",
    is_possible=lambda cluster: cluster.is_masterless,
    moves=(
        Move(
            operation="look",
            offers=("see the ring",),
            focus=("ring", "ranking"),
            picture=StepPicture(marks_hash=True),
            outcomes=(replace(_HASHED, special_case=_HASHED_WITH_LIMIT),),
        ),
        _WRITE,
        Move(operation="read", offers=("read {at.key}",), outcomes=(_READ, *OTHER_READS)),
    ),
)
_WITH_MASTER: Final = replace(
    _MASTERLESS,
    is_possible=lambda cluster: not cluster.is_masterless,
    moves=(replace(_WRITE, outcomes=(_SAVED_BY_MASTER, NOT_SAVED)),),
)
INTRODUCTIONS: Final = _MASTERLESS, _WITH_MASTER
"""Exactly one of these suits a cluster."""
