"""Decides the state of each node once, for every screen, command and check.

A node's state is the majority opinion of the live observers, or of its own side during a split. A
single credible suspicion makes the node "suspect". While the peers still consider the node alive,
other evidence takes precedence: a killed process is "gone", and a node whose disk rejects writes is
"refusing". The node's opinion of itself counts only if it is the only observer.
"""

from __future__ import annotations

from typing import Final, Literal, NamedTuple, cast

from msgspec import Struct
from msgspec.structs import replace

from cluster.observe.state.data.coverage import is_rejoining, refuses_writes
from cluster.observe.state.nodes.agreement import (
    MemberViews,
    OpinionsAboutNode,
    is_live,
    member_agreement,
)
from cluster.observe.state.nodes.diagnoses import ABSENT, Diagnosis, diagnose_nodes, has_failing_api
from cluster.observe.state.nodes.liveness import announced_stops, is_kept_waiting
from cluster.observe.state.nodes.service import has_wrong_options
from cluster.observe.state.nodes.stability import unstable_nodes
from cluster.observe.state.observed import out_of_service_nodes
from cluster.observe.state.requirements import outdated_replicas
from cluster.observe.state.system import causes_by_node, dead_node_label, traits_of, unready_nodes
from cluster.observe.view.model import ClusterView, NodeView
from cluster.runtime.http_api.http_client import HANGS
from cluster.util.glyphs import SETS, GlyphSet
from cluster.util.memo import cached
from cluster.values.members import STOPPED, MemberState, NodeId
from cluster.values.observer.evidence import Replica

Cause = Literal["", "paused", "killed", "wiped", "stopped"]
Condition = Literal["up", "joining", "doubtful", "down"]
StateName = Literal[
    "alive", "refusing", "suspect", "dead", "removed", "left", "gone", "paused", "joining",
    "starting", "silent",
]  # fmt: skip
Override = Literal[
    "stopped", "unready", "separated", "hung", "out-of-service", "disk-hung", "refusal", "replica"
]
"""A condition that a node's label names in place of its `StateName`."""


class _Style(NamedTuple):
    theme_role: str
    condition: Condition
    glyph: str
    """The name of the symbol in `Glyphs`."""


_STYLES: Final[dict[StateName, _Style]] = {
    "alive": _Style("alive", "up", "alive"),
    "joining": _Style("joining", "joining", "joining"),
    "starting": _Style("joining", "joining", "joining"),
    "refusing": _Style("suspect", "doubtful", "suspect"),
    "suspect": _Style("suspect", "doubtful", "suspect"),
    "paused": _Style("suspect", "doubtful", "silent"),
    "silent": _Style("muted", "doubtful", "silent"),
    "gone": _Style("dead", "down", "silent"),
    "dead": _Style("dead", "down", "dead"),
    "removed": _Style("dead", "down", "dead"),
    "left": _Style("muted", "down", "left"),
}
NO_REPLY: Final = "no reply"
"""The label of a node whose port accepts connections. It names no cause, because several fit."""
NOT_READY: Final = "not ready"
"""The label of a node that responds only with an error, for example while it loads its data."""
NOT_SERVING: Final = "not serving"
"""The label of a member whose replicas serve no requests, as in maintenance mode."""
_LABELS: Final[dict[StateName | Override, str]] = {
    "unready": NOT_READY,
    "separated": "cut off",
    "hung": NO_REPLY,
    "out-of-service": NOT_SERVING,
    "disk-hung": "disk hung",
    "refusal": "refusing",
    "gone": "down",
}
"""The labels that differ from the name of their headline."""
_NOTES: Final[dict[Diagnosis, str]] = {
    "refused": "refused",
    "silent": "silent",
    "unread": "unread",
    "drained": "drained",
    "slow-process": "slow",
    "slow-disk": "slow disk",
    "slow-link": "slow link",
    "returned-empty": "new disk",
}


class NodeState(Struct, frozen=True):
    """The state of one node, as the dashboard displays it."""

    word: StateName
    agreeing: int
    """Number of live observers that share the majority opinion."""
    observers: int
    """Number of live observers that have an opinion, on all sides of a split."""
    cut_off: bool = False
    """Whether the node is running but can't reach any peer. `word` then reflects the opinion of the
    peers.
    """
    lacks_peers: bool = False
    """Whether the node reports, but is marked as dead or can't reach a quorum. Unlike a node that is
    `cut_off`, it might reach some peers.
    """
    is_wrongly_accused: bool = False
    """Whether the node reports, although its peers consider it suspect, dead or removed."""
    hung: bool = False
    """Whether the node is marked as dead, but still accepts connections."""
    replica: Replica | None = None
    """The worst replica of an otherwise healthy node whose data isn't current."""
    unready: bool = False
    """Whether the node is running, but responds that it can't serve requests."""
    out_of_service: bool = False
    """Whether an otherwise healthy node serves no requests."""
    cause: Cause = ""
    """The injected fault that stopped the node, or "stopped" if the node has announced its stop."""
    refusal: str = ""
    """The reason why an otherwise healthy node of an external system refuses requests."""
    diagnosis: Diagnosis = ""
    """The condition of a masterless node, which explains its state or adds to it."""
    is_unstable: bool = False
    """Whether the node keeps losing contact, even if it is healthy at this moment."""

    @property
    def is_separated(self) -> bool:
        """Whether the node runs, but labels and advice call it cut off."""
        return self.cut_off or self.lacks_peers

    @property
    def note(self) -> str:
        """The word for the node's cause or condition on its card, or an empty string."""
        if self.is_unstable and self.healthy:
            return "unstable"
        return self.cause or _NOTES.get(self.diagnosis, "")

    @property
    def headline(self) -> StateName | Override:
        """What the label names: the most important condition, or else `word`."""
        if self.cause == STOPPED:
            return "stopped"
        if self.unready:
            return "unready"
        if self.is_separated:
            return "separated"
        if self.hung:
            return "hung"
        if self.out_of_service:
            return "out-of-service"
        if self.diagnosis == "disk-hung" and self.word == "alive":
            return "disk-hung"
        if self.refusal:
            return "refusal"
        if self.replica:
            return "replica"
        return self.word

    @property
    def label(self) -> str:
        """The label that the dashboard shows for this state."""
        headline = self.headline
        if self.replica and headline == "replica":
            return self.replica.label
        return _LABELS.get(headline, headline)

    @property
    def condition(self) -> Condition:
        """The class of states that gives the node its colour in every picture."""
        return _STYLES[self._drawn_as].condition

    @property
    def theme_role(self) -> str:
        """The theme role that determines the colour of the state's label."""
        return _STYLES[self._drawn_as].theme_role

    @property
    def has_failed(self) -> bool:
        """Whether the node is drawn as down, and didn't leave on purpose."""
        return self._drawn_as in ("gone", "dead", "removed")

    @property
    def healthy(self) -> bool:
        """Whether the node is alive, can reach its peers, and isn't known to lack data."""
        return self._drawn_as == "alive"

    @property
    def is_unreachable(self) -> bool:
        """Whether the node is marked as dead and accepts no connection, but might still run."""
        return self._drawn_as == "dead" and not self.hung and self.diagnosis in ABSENT

    @property
    def _drawn_as(self) -> StateName:
        if self.is_separated or self.out_of_service or self.refusal:
            return "suspect"
        if (self.unready or self.diagnosis == "disk-hung") and self.word == "alive":
            return "suspect"
        if self.replica:
            return "joining" if self.replica.is_catching_up else "suspect"
        return self.word

    def glyph(self, name: GlyphSet) -> str:
        """Return the symbol for this state from the named glyph set."""
        return getattr(SETS[name], _STYLES[self._drawn_as].glyph)


_VERBS: Final = {
    **dict.fromkeys(("killed", "wiped", "removed"), ("was", "were")),
    "left": ("has", "have"),
    NO_REPLY: ("sends", "send"),
    _LABELS["disk-hung"]: ("has its", "have their"),
}


def state_predicate(label: str, *, many: bool = False) -> str:
    """Return a state's label or cause with its verb, such as "is dead" or "was wiped"."""
    one, several = _VERBS.get(label, ("is", "are"))
    return f"{several if many else one} {label}"


def node_state(view: ClusterView, name: NodeId, now: int) -> NodeState:
    return node_states(view, now)[name]


@cached()
def node_states(view: ClusterView, now: int) -> dict[NodeId, NodeState]:
    """Return the state of every node, in the order of the view. Don't modify the cached result."""
    membership = member_agreement(view, now)
    unready, outdated = unready_nodes(view), outdated_replicas(view)
    idle, traits = out_of_service_nodes(view), traits_of(view.nodes)
    stranded = causes_by_node(view, traits.cut_off_subcodes)
    refusals = causes_by_node(view, traits.refusing_subcodes)
    diagnoses, unstable = diagnose_nodes(view, now), unstable_nodes(view, now)
    states: dict[NodeId, NodeState] = {}
    for name, node in view.nodes.items():
        state = _membership_state(node, membership, now, trusts_probe=has_failing_api(view, name))
        cause = injected_cause(view, node)
        if cause == STOPPED:  # The node's last reports don't mean that its peers are wrong.
            state = NodeState("dead", state.agreeing, state.observers)
        state = replace(state, unready=name in unready, cause=cause, diagnosis=diagnoses[name])
        if state.healthy:
            state = replace(
                state,
                replica=outdated.get(name),
                out_of_service=name in idle
                or has_wrong_options(node)
                or is_kept_waiting(view, node, now),
                lacks_peers=name in stranded,
                refusal=refusals.get(name, ""),
                is_unstable=name in unstable,
            )
        states[name] = state
    return states


def injected_cause(view: ClusterView, node: NodeView) -> Cause:
    if node.process == "paused":
        return "paused"
    if any(
        each.kind == "wipe" and each.subject == node.name
        for each in view.incident_log.cluster.faults
    ):
        return "wiped"
    for incident in reversed(view.incidents) if node.has_closed_port else ():
        if incident.is_failure_of(node.name) and incident.epoch == node.epoch:
            if incident.wiped or incident.fault == "kill":
                return "wiped" if incident.wiped else "killed"
            if incident.fault == "stop":
                return "stopped"
            break
    return "stopped" if node.name in announced_stops(view) else ""


def _membership_state(
    node: NodeView, membership: MemberViews, now: int, *, trusts_probe: bool = True
) -> NodeState:
    """Return the state to display for one node. `membership` is the precomputed comparison of all
    nodes' member lists.
    """
    state = _observed_state(node, membership, now, trusts_probe=trusts_probe)
    if state.word == "dead" and node.name not in membership.observers:
        state = replace(state, word=dead_node_label(node))
    if state.word == "dead" and node.poll_failure == "timeout" and not is_live(node, now):
        state = replace(state, hung=True)
    if state.word in ("dead", "removed") and node.http_failure == HANGS:
        state = replace(state, hung=True)
    # A masterless node counts as an observer for a moment after it has stopped.
    reporting = membership.suspicions if node.engine_info is None else membership.observers
    if state.word in ("suspect", "dead", "removed") and node.name in reporting:
        state = replace(state, is_wrongly_accused=True, lacks_peers=state.word != "suspect")
    alone = (node.name,) in membership.network_groups and node.name not in membership.isolated
    return replace(state, cut_off=True) if alone else state


def _observed_state(
    node: NodeView, membership: MemberViews, now: int, *, trusts_probe: bool
) -> NodeState:
    subject = membership.opinions_on_netsplit_side_of(node.name)[node.name]
    observer_count = membership.subjects[node.name].observers
    if node.name in membership.isolated:
        return NodeState("alive", 0, observer_count)
    if subject.majority is None:
        word = _state_if_unknown_to_peers(node, membership, now)
        if word == "alive" and refuses_writes(node, now):
            word = "refusing"
        return NodeState(word, 0, 0)
    state = subject.majority.state
    label, count = cast("StateName", state.label), subject.holders
    if (override := _state_if_wrongly_suspected(node, membership)) is not None:
        count = subject.accusers if override == "suspect" else subject.observers - subject.accusers
        return NodeState(override, count, observer_count)
    newest = subject.newest
    if newest is not None and newest.epoch > subject.majority.epoch:
        return NodeState("joining", subject.observers - len(subject.late), observer_count)
    if state is MemberState.ALIVE:
        suspicions = _count_unsuspected_accusers(subject, membership)
        suspects = node.engine_info is None or node.engine_info.suspects
        if suspicions and (suspects or not is_live(node, now)):
            return NodeState("suspect", suspicions, observer_count)
        if node.cannot_respond:
            label = "gone" if node.has_closed_port else "paused"
        elif node.mute or (node.http_failure and trusts_probe):
            label = "silent"  # Clients can't reach the node, regardless of what its peers report.
        elif refuses_writes(node, now):
            # The node reports this itself, so no observers are counted.
            return NodeState("refusing", 0, 0)
    elif state is not MemberState.SUSPECT and node.process == "starting":
        label = "starting"
    return NodeState(label, count, observer_count)


def _state_if_wrongly_suspected(node: NodeView, membership: MemberViews) -> StateName | None:
    """Return the state to display for a node that is running although its peers still consider it
    failed. Return None for any other node.
    """
    if is_rejoining(node, membership):
        return "joining"
    accusers = membership.suspicions.get(node.name)
    column = membership.opinions_on_netsplit_side_of(node.name)[node.name]
    if accusers is None or column.majority is None:
        return None
    if not accusers:
        return "alive"
    # The node is not dead while some peers can still reach it.
    partly_reachable = column.majority.state > MemberState.SUSPECT and not column.is_unanimous
    is_alone = (node.name,) in membership.network_groups
    return "suspect" if partly_reachable and not is_alone else None


def _count_unsuspected_accusers(subject: OpinionsAboutNode, membership: MemberViews) -> int:
    """Return the number of observers that consider a node suspect or dead.

    Observers that are themselves suspected by the majority don't count, because an isolated node
    suspects all its peers.
    """
    newest = subject.newest
    if newest is None or newest.state not in (MemberState.SUSPECT, MemberState.DEAD):
        return 0
    return sum(
        1
        for other in membership.nodes_on_netsplit_side_of(subject.name)
        if other != subject.name
        and other not in subject.late
        and membership.majority_state(other) is MemberState.ALIVE
    )


def _state_if_unknown_to_peers(node: NodeView, membership: MemberViews, now: int) -> StateName:
    """Return the state of a node that is in no live node's member list. The state is derived from
    the node's process status and its own reports.
    """
    if node.has_closed_port:
        return "gone"
    if node.process in ("starting", "paused"):
        return node.process
    if node.departed:
        return "left"
    if not is_live(node, now):
        return "silent"
    peers = node.beliefs.keys() - {node.name}
    if node.engine_info is not None and peers and peers.isdisjoint(membership.observers):
        return "alive"  # The node is the only observer of a separate cluster.
    return "alive" if membership.observers == (node.name,) else "joining"
