"""The content of an episode. Recordings store these types, so they can only grow at their end."""

from __future__ import annotations

from typing import Final, Literal, NamedTuple

from msgspec import Struct

from cluster.analysis.incidents.model import Incident
from cluster.observe.view.followed_key import FollowedKey
from cluster.values.members import NOBODY, MemberState, NodeId
from cluster.values.replicas import ArrivalKind, Context

REPORTS_PER_KIND_MAX: Final = 64
"""Maximum number of pairs of nodes with a report of one kind, before the return and again after it.
Each node's further facts are added up in a report without a peer.
"""
KEY_ENTRIES_MAX: Final = 24
"""Maximum number of the followed key's hints, deliveries and arrivals. The latest ones are kept."""
EARLY_RETURN_US: Final = 1_000_000
"""Time by which a node's first messages can precede the return that an observer has recorded."""
OBSERVATION_US: Final = 1_250_000
"""Usual limit of the delay between a change of the followed key and its observation."""

EpisodeKind = Literal["failure", "split", "network", "join", "drain"]
ReportKind = Literal[
    "missed probe",  # The node's ping to `peer` got no reply in time.
    "asked",  # The node's request for an indirect probe reached `peer`.
    "relayed probe",  # The node pinged `peer` at another node's request, and got no reply.
    "suspect",  # The node gave `about` this state. `peer` told it, or is empty if no node did.
    "dead",
    "removed",
    "left",
    "alive",
    "refuted",  # The node denied that it had failed.
    "hints stored",  # `count` is the largest number of hints that the node held.
    "hints delivered",  # `peer` acknowledged `count` of the node's hints.
    "transferred",  # The node copied `count` partitions from `peer`.
    "filled",  # The node began to serve `count` further partitions.
    "compared",  # The node and `peer` compared the hash trees of `count` partitions.
    "repaired",  # The node and `peer` repaired `count` keys.
    "lost master",  # The node stopped following its master.
    "chosen",  # The node chose itself as master for the term `count`.
    "vote",  # The node counted a vote of `peer` in the term `count`.
    "term began",
    "term ended",
    "follows",  # The node began to follow `peer` as master.
    "copied master",  # The node received a page of the data of its master, `peer`.
    "discarded",  # The node discarded its writes to `count` keys.
    "drained",  # The node's data is readable on other nodes.
]
MasterRole = Literal["", "master", "silent master", "former master", "member", "former member"]
"""A node's role under an architecture with a master. Empty in a masterless cluster."""


class EpisodeId(NamedTuple):
    kind: EpisodeKind
    subject: NodeId
    """The node that failed, joined or was drained. Empty for a fault of the network."""
    began: int


def episode_id_of(incident: Incident) -> EpisodeId:
    """Return the ID of an incident's episode. A split keeps its ID when its sides change."""
    if incident.sides:
        return EpisodeId("split", NOBODY, incident.began)
    if incident.is_network_wide:
        return EpisodeId("network", NOBODY, incident.began)
    return EpisodeId("failure", incident.subject, incident.began)


class Report(Struct, frozen=True, array_like=True, gc=False):
    """One or more similar facts of one node."""

    kind: ReportKind
    node: NodeId
    at: int
    """The time of the first fact."""
    peer: NodeId = NOBODY
    about: NodeId = NOBODY
    count: int = 0
    is_after_return: bool = False
    """Whether the failed node had returned by then, or the network had healed."""
    last_at: int = 0
    """The time of the latest fact that added to `count`."""
    reason: str = ""
    """Set only by earlier releases."""
    helpers: tuple[NodeId, ...] = ()
    """The nodes to which a missed probe's node sent a request for an indirect probe."""


class KeyDelivery(Struct, frozen=True, array_like=True, gc=False):
    """A hint or a partition transfer that carried the followed key, according to its copies."""

    key: str
    kind: Literal["hint", "transfer"]
    source: NodeId
    target: NodeId
    is_after_return: bool
    values: tuple[str, ...]
    context: Context
    """The version vector of the source's copy."""
    is_confirmed: bool = False
    """Whether the target has been seen with those versions."""
    is_sent: bool = True
    """False while the source still has the hint."""


class KeyArrival(Struct, frozen=True, array_like=True, gc=False):
    """A repair of a node's copy of the followed key, which the node reported or the polls showed."""

    key: str
    node: NodeId
    at: int
    """The time that the node reported, or else the time of the poll."""
    is_after_return: bool
    """Unused if the node reported the repair."""
    before: tuple[str, ...]
    after: tuple[str, ...]
    kind: ArrivalKind | None = None
    """None if the node didn't report the repair. The remaining fields then have their defaults."""
    sender: NodeId = NOBODY
    gained: tuple[str, ...] = ()
    is_before_known: bool = True
    """False if no poll has shown the replaced values."""

    @property
    def was_empty(self) -> bool:
        return self.is_before_known and not self.before


class KeyHint(Struct, frozen=True, array_like=True, gc=False):
    """A node's latest hint of the followed key for one replica."""

    key: str
    holder: NodeId
    target: NodeId
    stored_at: int
    lost_at: int = 0
    """The time at which the holder's disk was erased before the delivery, or 0."""


class WriteExample(Struct, frozen=True, array_like=True, gc=False):
    """A write of the followed key that left a hint, or that one side of a split received."""

    key: str
    node: NodeId
    began: int
    value: str
    facts: bytes
    """The write's facts, in the format of `cluster.facts.pack`."""


class NodeSnapshot(Struct, frozen=True, array_like=True, gc=False):
    """One node, as the dashboard showed it at the time of a snapshot."""

    name: NodeId
    word: str
    """This field and the next two are those of `cluster.observe.state.nodes.node_states.NodeState`."""
    cause: str
    cut_off: bool
    process: str
    role: MasterRole
    partitions: int
    is_replica: bool
    """Whether the ring assigned the followed key to the node."""
    sees: tuple[int, ...]
    """Number of the episode's nodes that this node had in each `MemberState`, by the state's value.
    Empty if the node wasn't reporting.
    """
    accused: tuple[NodeId, ...] = ()
    """The peers that this node had in `worst_state`, unless they are alive or too many to name."""
    hints: int = 0
    """Number of hints that the node reported. Always 0 in recordings of earlier releases."""
    streamed_since: int | None = None
    """The time since which the observer had received all the node's facts. It is 0 in a history,
    which has only some kinds of facts, and None in recordings of earlier releases.
    """
    liveness: str = ""
    """The result of `cluster.observe.state.nodes.liveness`. Empty in recordings of earlier releases."""

    @property
    def is_stopped(self) -> bool:
        return self.liveness == "stopped" if self.liveness else self.process in ("gone", "paused")

    @property
    def worst_state(self) -> MemberState | None:
        """The worst state that the node gave to a peer. A departure counts only without any other."""
        states = [state for state in MemberState if self.count_seen_as(state)]
        return max(states, key=lambda state: (state is not MemberState.LEFT, state), default=None)

    def count_seen_as(self, state: MemberState) -> int:
        return self.sees[state] if self.sees else 0


class ClusterSnapshot(Struct, frozen=True, array_like=True, gc=False):
    """The nodes and their copies of the followed key at one moment of an episode."""

    at: int
    nodes: tuple[NodeSnapshot, ...]
    sides: tuple[tuple[NodeId, ...], ...]
    followed: FollowedKey

    def was_replica(self, name: NodeId) -> bool:
        return any(node.name == name and node.is_replica for node in self.nodes)

    def was_running(self, name: NodeId) -> bool:
        return any(node.name == name and node.sees for node in self.nodes)


class Episode(Struct, frozen=True, gc=False):
    id: EpisodeId
    ended: int = 0
    reports: tuple[Report, ...] = ()
    deliveries: tuple[KeyDelivery, ...] = ()
    arrivals: tuple[KeyArrival, ...] = ()
    writes: tuple[WriteExample, ...] = ()
    snapshots: dict[str, ClusterSnapshot] = {}
    """The snapshots by the name of their stage. `START` and `END` name two further moments."""
    hints: tuple[KeyHint, ...] = ()

    def lost_hint(self, key: str) -> KeyHint | None:
        """Return a key's latest hint for the failed node, if the disk of its holder was erased."""
        hints = [each for each in self.hints if each.key == key]
        return hints[-1] if self.id.subject and hints and hints[-1].lost_at else None

    def explains(self, arrival: KeyArrival) -> bool:
        """Return whether a known message caused a change, however late the change was observed."""
        return any(
            each.is_confirmed
            and (each.key, each.target) == (arrival.key, arrival.node)
            and each.is_after_return == arrival.is_after_return
            and not set(each.values).isdisjoint(set(arrival.after).difference(arrival.before))
            for each in self.deliveries
        )

    def reports_of(self, kind: ReportKind, *, after_return: bool | None = None) -> list[Report]:
        """Return the reports of one kind, oldest first. By default, they are from any time."""
        found = [each for each in self.reports if each.kind == kind]
        if after_return is not None:
            found = [each for each in found if each.is_after_return == after_return]
        return sorted(found, key=lambda each: each.at)


START: Final = "start"
END: Final = "end"
