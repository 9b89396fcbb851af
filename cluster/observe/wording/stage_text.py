"""The names and explanations of the stages of an incident."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple, Protocol

from cluster.analysis.incidents.model import (
    Incident,
    IncidentStage,
    StageName,
)
from cluster.util.grammar import joined

DeclaredTitles = Sequence[tuple[str, str]]


class StageTexts(NamedTuple):
    title: str
    captions: tuple[str, ...]
    """Variants of a few words about the stage, longest first."""
    explanation: str
    """An explanation of the stage, as a format string with the placeholder `node`."""
    result: str = ""
    """What the finished stage has achieved, if it has nothing to count. It can have the
    placeholders `node` and `peers`.
    """
    split_result: str = ""
    """The result for a split, if it differs."""
    in_split: str = ""
    on_every_link: str = ""
    """The explanations for a split and for a fault of every link, if they differ."""
    without_suspicion: StageTexts | None = None
    """The texts for a system that has no suspect state, if they differ."""


# fmt: off
TERMS: Final[dict[StageName, StageTexts]] = {
    "silent": StageTexts(
        "Silent", ("a probe gets no reply", "no reply"),
        "{node} has stopped responding, but no node suspects it yet. A node is suspected only "
        "after a probe or heartbeat has timed out.",
        result="{node} missed a probe",
        split_result="the split blocked a probe",
        in_split="No packet passes between the sides, but no probe has timed out yet.",
        without_suspicion=StageTexts(
            "Silent", ("no peer has noticed", "unnoticed"),
            "{node} has stopped responding, but no peer has noticed yet. A peer notices when a "
            "connection closes or a timeout expires.")),
    "suspected": StageTexts(
        "Suspect", ("other nodes probe it", "others try", "timeout"),
        "{node} is suspected of having failed. It might only be slow, so it has until a timeout "
        "to respond before it is declared dead.",
        result="{node} didn't respond in time",
        split_result="the split blocked responses",
        in_split="Each side suspects the other. A node can't distinguish a split from a failure.",
        on_every_link="Lost or late probes make nodes suspect running peers at random. No node has failed "
            "because of that, and each one refutes the suspicion when it hears of it."),
    "dead": StageTexts(
        "Dead", ("gossip spreads it", "gossip"),
        "One node has declared {node} dead. The stage ends when the news has reached every live "
        "node that it can reach.",
        result="{peers} marked {node} as dead",
        split_result="sides marked each other dead",
        in_split="Each side declares the other dead. The stage ends when every node has done so.",
        without_suspicion=StageTexts(
            "Dead", ("peers detect the failure", "peers detect it", "detected"),
            "The failure of {node} has been detected. The stage ends when every live node has "
            "detected it.")),
    "promoted": StageTexts(
        "Failover", ("a replica takes over", "new master"),
        "A master is unreachable. Its data can't be written until another node has been elected "
        "in its place.",
        in_split="A side without a master rejects writes, unless it can elect one.",
        without_suspicion=StageTexts(
            "Failover", ("a leader is elected", "election"),
            "The leader is unreachable. Writes fail until another node has been elected in its "
            "place.")),
    "covered": StageTexts(
        "Reroute", ("clients are redirected", "redirects"),
        "A replica has replaced {node}. The stage ends when every live node sends clients to the "
        "new master.",
        without_suspicion=StageTexts(
            "Reroute", ("members follow the leader", "members follow", "follow"),
            "Another node has replaced {node} as leader. The stage ends when every live node "
            "follows it.")),
    "hints": StageTexts(
        "Keep hints", ("others keep its writes", "keep its writes", "for later"),
        "Other nodes keep the writes that {node} misses as hints. They deliver the hints when "
        "{node} returns.",
        result="no hint was needed",
        in_split="A side that accepts writes keeps hints for the replicas that it can't reach."),
    "rebuilt": StageTexts(
        "Re-replicate", ("new replicas are built", "new replicas"),
        "{node} has been removed from the ring. Other nodes copy each of its partitions that "
        "still has a reachable replica.",
        result="no replica had to be copied",
        in_split="The side with a majority removes the other nodes from its ring, and rebuilds the "
            "partitions of which it has a replica."),
    "back": StageTexts(
        "Rejoin", ("the node returns", "it returns", "returns"),
        "{node} rejoins when it runs and is reachable again. The stage ends when every live node "
        "has marked it as alive.",
        result="{peers} marked {node} as alive",
        split_result="sides see each other alive",
        in_split="The sides rejoin when the network is healed and every node has marked the others as "
            "alive.",
        on_every_link="The stage ends when the network is healed and every node has marked the others as "
            "alive."),
    "returned": StageTexts(
        "Hinted handoff", ("hints are delivered", "deliver hints", "hints"),
        "{node} receives the hints that other nodes stored for it, and copies the partitions that "
        "it lacks.",
        result="no hints remain for {node}",
        split_result="the sides use one ring again",
        in_split="The sides exchange their hints and return to one ring. Concurrent writes become "
            "siblings, and duplicate rooms are merged."),
    "trees clean": StageTexts(
        "Anti-entropy", ("replicas are compared", "compare data"),
        "{node} compares Merkle trees with the other replicas of its partitions, and repairs the "
        "keys that differ.",
        result="{node} matches other replicas",
        split_result="the sides' replicas match",
        in_split="The replicas on both sides compare their Merkle trees, and repair the keys that "
            "differ."),
    "one view": StageTexts(
        "Converged", ("all views agree", "views agree", "all agree"),
        "The cluster has converged when all live nodes report the same members and the same data "
        "placement.",
        result="members and rings agree"),
}
_AFTER_STOP: Final = StageTexts(
    "Stopped", ("it notifies its peers", "peers learn it", "gossip"),
    "{node} was stopped on purpose, and remains a member. The stage ends when the news has reached "
    "every live node.",
    result="{peers} learned of the stop")
# fmt: on
_HEADLINES: Final[dict[StageName, tuple[str, str]]] = {
    "silent": ("{node} stops answering", "Messages get lost"),
    "suspected": ("Other nodes suspect {node}", "Nodes suspect each other"),
    "dead": ("{node} is declared dead", "Nodes declare each other dead"),
    "promoted": ("The master is replaced", "A side needs a master"),
    "covered": ("The nodes follow the new master", "The nodes follow the new master"),
    "hints": ("Others keep writes for {node}", "Each side keeps writes for the other"),
    "rebuilt": ("Other nodes replace {node}", "The large side makes new replicas"),
    "back": ("{node} is back", "The nodes find each other again"),
    "returned": ("{node} gets what it missed", "The nodes exchange what they missed"),
    "trees clean": ("Replicas compare data", "Replicas compare data"),
    "one view": ("All nodes agree", "All nodes agree"),
}
"""Each stage in plain words, for the failure of a node and for a fault of the network."""


class Failure(Protocol):
    """The facts that an incident and its JSON document have in common."""

    @property
    def sides(self) -> Sequence[Sequence[str]]: ...
    @property
    def fault(self) -> str | None: ...
    @property
    def removed(self) -> bool: ...
    @property
    def wiped(self) -> bool: ...
    @property
    def returned_empty(self) -> bool: ...


def needs_its_replicas(incident: Failure | None) -> bool:
    """Return whether a failed node must copy whole replicas when it returns, and not only hints."""
    if incident is None or incident.sides:
        return False
    return incident.removed or incident.wiped or incident.returned_empty


def stop_texts(name: StageName, incident: Failure | None) -> StageTexts | None:
    """Return the texts of a stage if they differ because the node was stopped on purpose."""
    is_stop = incident is not None and incident.fault == "stop"
    return _AFTER_STOP if is_stop and name == "dead" else None


def stage_title(name: StageName, declared: DeclaredTitles, incident: Failure | None = None) -> str:
    """Return the name of a recovery stage in all text output. An adapter can declare its own."""
    if name == "returned" and needs_its_replicas(incident):
        return "Catch up"
    if texts := stop_texts(name, incident):
        return texts.title
    return dict(declared).get(name) or TERMS[name].title


def stage_headline(name: StageName, incident: Incident) -> str:
    of_node, of_network = _HEADLINES[name]
    if incident.sides or not incident.subject:
        return of_network
    if stop_texts(name, incident):
        return f"{incident.subject} stops"
    return of_node.format(node=incident.subject)


def describe_stage_blocker(
    stage: IncidentStage, incident: Incident, max_names: int = 4, *, has_suspicion: bool = True
) -> str:
    """Describe what a recovery stage is waiting for, such as "a node to suspect n3". Return an
    empty string if the stage isn't waiting.

    The text follows the words "waiting for". If there are more than `max_names` nodes, the text gives
    their number instead of their names. `has_suspicion` says whether the system has a suspect state.
    """
    node = "the other side" if incident.sides else incident.subject or "all nodes"
    nodes = joined(stage.wait_nodes, max_names)
    state = "dead" if stage.name == "dead" else "alive"
    role = "master" if has_suspicion else "leader"
    texts = {
        "detection": f"a node to suspect {node}"
        if has_suspicion
        else f"a peer to notice that {node} is down",
        "refutation": f"{node} to respond",
        "gossip": f"{nodes} to mark {node} as {state}",
        "hints-stored": "the heal" if incident.sides else f"{node} to return",
        "hints-delivered": f"hints from {nodes}",
        "ring-removal": f"{nodes} to remove {node} from the ring",
        "same-ring": "all nodes to use the same ring",
        "same-members": "all nodes to agree on the members",
        "transfers": f"partition transfers to {nodes or node}",
        "reports": f"a new report from {nodes}" if nodes else "new reports",
        "tree-comparison": f"a comparison with {nodes}",
        "tree-repair": f"repairs from {nodes}",
        "election": f"the election of a new {role}",
        "routing": f"{nodes or 'all nodes'} to use the new {role}",
        "first-report": f"the first report from {node}",
        "reconnection": f"the other nodes to reach {node}",
        "response": f"{node} to respond",
        "restart": f"{node} to be restarted",
        "resume": f"{node} to be resumed",
        "heal": "the network to be healed",
    }
    return texts.get(stage.wait_code, stage.waiting_on)  # Recordings of release 0.1 have no codes.
