"""The stages of an incident as the screens present them: names, states, figures and explanations.

All times come from the incident record (`cluster.analysis.incidents.model`). Stages can therefore overlap,
and a later stage can finish before an earlier one, except that Converged is last. Only the stages that the
cluster's architecture has are shown.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from msgspec.structs import replace

from cluster.analysis.incidents.model import (
    MASTERED_STAGES,
    OPERATOR_WAITS,
    PROMOTION,
    STAGES,
    Incident,
    IncidentStage,
    StageName,
)
from cluster.values.faults import FAULTS
from cluster.values.members import NodeId
from cluster.values.snapshot import ReportedFigure
from tui.glyphs import SETS
from tui.keys import BY_ACTION, is_available, node_to_restart, undo_fault_command
from tui.names import Action
from tui.scene import Scene
from tui.screens.panels.ring_state import ring_state
from tui.status.health.incidents import (
    FAULT_PARTICIPLES,
    detected_before_first_poll,
    down_since_first_poll,
    reopen_if_diverged,
)
from tui.status.health.statements import SHORT_NAMES_MAX, sorted_nodes
from tui.status.state.agreement import DEAD, REMOVED, member_agreement
from tui.status.state.assessment import assess
from tui.status.state.client_writes import read_back_result
from tui.status.state.masters import architecture_of
from tui.status.state.system import engine_info, has_suspect_state, poll_interval_us, traits_of
from tui.status.text import incident_summary
from tui.status.text.external_systems import with_operator_advice
from tui.view.format import duration, joined
from tui.view.memo import IdentityCache

RECENT_US: Final = 20_000_000
"""Time for which the Overview keeps showing an incident after its end."""

REPLACED: Final = "skipped"
"""The `waiting_on` of the stages that didn't happen because the ring replaced the failed node."""
_RETURN_STAGES: Final[tuple[StageName, ...]] = ("back", "returned", "trees clean")

StageState = Literal["finished", "failed", "running", "later", "skipped"]
DeclaredTitles = Sequence[tuple[str, str]]


class StageTexts(NamedTuple):
    title: str
    captions: tuple[str, ...]
    """Variants of a few words about the stage, longest first."""
    explanation: str
    """An explanation of the stage, as a format string with the placeholder `node`."""


# fmt: off
TERMS: Final[dict[StageName, StageTexts]] = {
    "silent": StageTexts(
        "Silent", ("a probe gets no ack", "no ack"),
        "{node} has stopped responding, but no node suspects it yet. A node is suspected only after "
        "a probe or heartbeat has timed out."),
    "suspected": StageTexts(
        "Suspect", ("other nodes probe it", "others try", "timeout"),
        "{node} is suspected of having failed. It might only be slow, so it has until a timeout to "
        "respond before it is declared dead."),
    "dead": StageTexts(
        "Dead", ("gossip spreads it", "gossip"),
        "One node has declared {node} dead. The stage ends when the news has reached every live node "
        "that it can reach."),
    "promoted": StageTexts(
        "Failover", ("a replica takes over", "new master"),
        "A master is unreachable. Its data can't be written until another node has been elected in its place."),
    "covered": StageTexts(
        "Reroute", ("clients are redirected", "redirects"),
        "A replica has replaced {node}. The stage ends when every live node sends clients to the new master."),
    "hints": StageTexts(
        "Hinted handoff", ("others store its writes", "keep its writes", "store hints"),
        "Other nodes keep the writes that {node} misses as hints. They deliver the hints when "
        "{node} returns."),
    "rebuilt": StageTexts(
        "Re-replicate", ("new replicas are built", "new replicas"),
        "{node} has been removed from the ring. New owners copy each of its partitions that still "
        "has a reachable replica."),
    "back": StageTexts(
        "Rejoin", ("the node returns", "it returns", "returns"),
        "{node} rejoins when it runs and is reachable again. The stage ends when every live node has "
        "marked it as alive."),
    "returned": StageTexts(
        "Catch up", ("it receives its hints", "gets hints", "hints"),
        "{node} receives the hints that other nodes stored for it, and copies the partitions that it lacks."),
    "trees clean": StageTexts(
        "Anti-entropy", ("replicas are compared", "compare data"),
        "{node} compares Merkle trees with the other replicas of its partitions, and repairs the keys "
        "that differ."),
    "one view": StageTexts(
        "Converged", ("all views agree", "views agree", "all agree"),
        "The cluster has converged when all live nodes report the same members and the same data placement."),
}
_TERMS_WITHOUT_SUSPICION: Final[dict[StageName, StageTexts]] = {
    "silent": StageTexts(
        "Silent", ("no peer has noticed", "unnoticed"),
        "{node} has stopped responding, but no peer has noticed yet. A peer notices when a connection "
        "closes or a timeout expires."),
    "dead": StageTexts(
        "Dead", ("peers detect the failure", "peers detect it", "detected"),
        "The failure of {node} has been detected. The stage ends when every live node has detected it."),
    "promoted": StageTexts(
        "Failover", ("a leader is elected", "election"),
        "The leader is unreachable. Writes fail until another node has been elected in its place."),
    "covered": StageTexts(
        "Reroute", ("members follow the leader", "members follow", "follow"),
        "Another node has replaced {node} as leader. The stage ends when every live node follows it."),
}
_SPLIT_EXPLANATIONS: Final[dict[StageName, str]] = {
    "silent": "No packet passes between the sides, but no probe has timed out yet.",
    "suspected": "Each side suspects the other. A node can't distinguish a split from a failure.",
    "dead": "Each side declares the other dead. The stage ends when every node has done so.",
    "promoted": "A side without a master rejects writes, unless it can elect one.",
    "hints": "A side that accepts writes keeps hints for the replicas that it can't reach.",
    "rebuilt": "The side with a majority removes the other nodes from its ring, and rebuilds the "
        "partitions of which it has a replica.",
    "back": "The sides rejoin when the network is healed and every node has marked the others as alive.",
    "returned": "The sides exchange their hints and return to one ring. Concurrent writes become "
        "siblings, and duplicate rooms are merged.",
    "trees clean": "The replicas on both sides compare their Merkle trees, and repair the keys that differ.",
}
_NETWORK_EXPLANATIONS: Final[dict[StageName, str]] = {
    "suspected": "Lost or late probes make nodes suspect running peers at random. No node has failed "
        "because of that, and each one refutes the suspicion when it hears of it.",
    "back": "The stage ends when the network is healed and every node has marked the others as alive.",
}
# fmt: on
REQUIRED_FIGURE: Final[dict[StageName, ReportedFigure]] = {
    "hints": "hints",
    "rebuilt": "ring",
    "returned": "hints",
    "trees clean": "copies",
}
"""The stages that repair replicas, each with the figure that an external system must report for it."""
_DECLARED: Final = IdentityCache[dict[NodeId, int]](8)


def displayed_incident(scene: Scene) -> Incident | None:
    """Return the incident to display.

    The first choice is the selected node's ongoing incident. The second is the latest ongoing
    incident, preferably one about nodes, and the third is the latest finished one.
    """
    ongoing = [each for each in scene.view.incidents if not each.ended]
    selected = [each for each in ongoing if scene.selected in each.subjects]
    candidates = (
        selected or [each for each in ongoing if each.subjects] or ongoing or scene.view.incidents
    )
    if not candidates:
        return None
    latest = candidates[-1]
    if not ongoing and any(each.began > latest.ended for each in scene.view.observed.recoveries):
        return None  # A later recovery is shown, whose node was never marked as dead.
    return reopen_if_diverged(scene.view, latest)


def is_total_outage(scene: Scene) -> bool:
    """Return whether no node of an external system responds. Its incidents are then out of date,
    because they are built from the reports of surviving nodes.
    """
    return (
        engine_info(scene.view) is not None
        and not member_agreement(scene.view, scene.now).observers
    )


def recent_incident(scene: Scene) -> Incident | None:
    """Return the incident to display, but only if it is ongoing, ended recently, or the writes of
    a workload haven't been read back. Otherwise, return None.
    """
    incident = None if is_total_outage(scene) else displayed_incident(scene)
    if incident is None:
        return None
    if incident.ended and scene.now - incident.ended >= RECENT_US:
        read_back = read_back_result(scene.view)
        if read_back is None or read_back.state == "passed":
            return None
    return incident_unless_superseded(scene, incident)


def incident_unless_superseded(scene: Scene, incident: Incident | None) -> Incident | None:
    """Return the incident, or None if it is over and a later fault is active. The finished stages
    would seem to describe that fault.
    """
    if incident is None or not incident.ended or not incident.stage("back").settled:
        return incident
    faults = (f for f in scene.view.casebook.lives.faults if FAULTS[f.kind].affects_network)
    return None if any(fault.at > incident.began for fault in faults) else incident


def incident_stage_names(scene: Scene, incident: Incident | None) -> tuple[StageName, ...]:
    """Return the names of the recovery stages to show for an incident. Stages that this kind of
    cluster can't report are left out.
    """
    engine, nodes = engine_info(scene.view), scene.view.nodes.values()
    has_masters = engine is not None and any(node.rule.leads for node in nodes)
    names = incident.rows if incident is not None else MASTERED_STAGES if has_masters else STAGES
    if engine is None:
        return names
    begun = {stage.name for stage in incident.stages if stage.began} if incident else ()
    if incident is not None and incident.sides:
        begun = ()  # The record of a split runs its merge stage whether or not the system has one.
    # An adapter can estimate a suspicion even if the system has no such state.
    suspected = incident.stage("suspected") if incident else None
    has_suspicion = suspected is not None and 0 < suspected.began != suspected.ended
    if incident is not None and incident.kept_responding:
        names = tuple(name for name in names if name != "silent")
    return tuple(
        name
        for name in names
        if (name in begun or name not in REQUIRED_FIGURE or REQUIRED_FIGURE[name] in engine.metrics)
        and (engine.suspects or name != "suspected" or has_suspicion)
    )


def incident_stages(scene: Scene, incident: Incident | None) -> list[IncidentStage]:
    """Return the recovery stages to draw, in order. If there is no incident, all stages are
    returned as not started.
    """
    names = incident_stage_names(scene, incident)
    if incident is None:
        stages = [IncidentStage(name) for name in names]
    else:
        advised = with_operator_advice(scene.view, incident)
        stages = [advised.stage(name) for name in names]
        if not incident.sides and (incident.fault == "partition" or engine_info(scene.view)):
            stages = [
                _adjust_stage_end_for_netsplit(scene, incident, s) if s.name == "dead" else s
                for s in stages
            ]
    architecture = architecture_of(scene.view)
    if architecture != "masterless" and engine_info(scene.view) is None:
        stages = [stage for stage in stages if stage.name not in REQUIRED_FIGURE]
        if architecture in ("failover", "majority") and "dead" in names:
            stages.insert(names.index("dead") + 1, _failover_stage(scene, incident))
    if incident is None:
        return stages
    corrected = _unobserved_failover_stages(scene, incident, stages)
    if _too_few_nodes_to_rebuild(scene, incident):
        corrected["rebuilt"] = IncidentStage("rebuilt", skipped=True, waiting_on="too few nodes")
    corrected |= _stages_skipped_by_replacement(scene, incident)
    for name in ("rebuilt", "one view"):
        stage = incident.stage(name)
        if stage.ended and stage.missing is None:  # Earlier releases didn't assess the stages.
            stage = replace(stage, missing=incident.missing_partitions)
        if stage.missing:
            corrected[name] = stage
    # An election and the stages that an adapter measures are not a part of the incident record.
    measured = [r.stages for r in scene.view.observed.recoveries if r.subject == incident.subject]
    if incident.stage("one view").ended and (
        any(stage.open for stage in stages)
        or any(stage.state == "running" for each in measured for stage in each)
    ):
        corrected["one view"] = IncidentStage("one view")
    return [corrected.get(stage.name, stage) for stage in stages]


def _stages_skipped_by_replacement(
    scene: Scene, incident: Incident
) -> dict[StageName, IncidentStage]:
    """Mark the stages of a return as skipped if the cluster converges without the failed node. The
    record keeps those stages pending, because a return reopens the incident.
    """
    is_replaced = incident.removed and incident.stage("one view").began
    if not is_replaced or incident.stage("back").began or engine_info(scene.view) is not None:
        return {}
    return {name: IncidentStage(name, skipped=True, waiting_on=REPLACED) for name in _RETURN_STAGES}


def _unobserved_failover_stages(
    scene: Scene, incident: Incident, stages: list[IncidentStage]
) -> dict[StageName, IncidentStage]:
    """Relabel the skipped stages of a failover that might have ended before the first poll."""
    skipped = [stage for stage in stages if stage.name in PROMOTION and stage.skipped]
    if not skipped or not detected_before_first_poll(scene.view, incident):
        return {}
    return {stage.name: replace(stage, waiting_on="not measured") for stage in skipped}


def _too_few_nodes_to_rebuild(scene: Scene, incident: Incident) -> bool:
    """Return whether too few nodes remain to take over any replica of the incident's nodes."""
    stage, assessment = incident.stage("rebuilt"), assess(scene.view, scene.now)
    if stage.count or assessment.is_external:
        return False
    if stage.settled:  # The present cluster says nothing about a stage that is over.
        return bool(stage.ended) and not stage.overtaken
    rings = {
        n.ring.digest: n.ring for n in scene.view.nodes.values() if n.ring is not None
    }.values()
    remaining = {name for ring in rings for name in ring.members}.difference(incident.subjects)
    shared = {name for ring in rings if len(ring.members) > 1 for name in ring.members}
    if rings and not incident.removed and shared.isdisjoint(incident.subjects):
        return True  # The other nodes' ring has already shrunk, and with it its replica count.
    remaining.difference_update(assessment.down)
    return len(remaining) < max((ring.replicas for ring in rings), default=0)


def _adjust_stage_end_for_netsplit(
    scene: Scene, incident: Incident, stage: IncidentStage
) -> IncidentStage:
    """Return an incident's Dead stage with its end time corrected for a network split. Only
    external systems and earlier releases record a split as one incident for each node.

    The corrected stage ends when the last node on the other side declared the affected node dead.
    The recorded stage also waits for the nodes on the affected node's own side, which never declare
    it dead.
    """
    view = scene.view
    if not stage.began:
        return stage
    membership = member_agreement(view, scene.now)
    side = next((side for side in membership.sides if stage.open and incident.subject in side), ())
    others = [name for name in membership.observers if name not in side]
    if len(side) < 2 or not others:
        return stage

    def death_log_times() -> dict[NodeId, int]:
        return {
            line.node: line.at
            for line in reversed(view.events)
            if line.evicted == incident.subject
            and line.kind != "removed"
            and stage.began <= line.at <= (stage.ended or line.at)
        }

    declared = dict(incident.declarations)
    if not all(name in declared for name in others):  # Earlier releases recorded no declarations.
        period = incident.subject, stage.began, stage.ended
        declared = _DECLARED.get(view.events, period, death_log_times) | declared
    if not all(name in declared for name in others):
        opinions = view.casebook.lives.status_by_observer(incident.subject)
        if not all(n in opinions and DEAD <= opinions[n].state <= REMOVED for n in others):
            return stage
        if any(opinions[name].state is not DEAD for name in others):
            return IncidentStage("dead", stage.began, stage.began)  # See `is_end_time_unknown`.
        declared = {name: opinions[name].since for name in others}
    last = max(others, key=declared.__getitem__)
    return IncidentStage("dead", stage.began, max(stage.began, declared[last]), last)


def is_end_time_unknown(stage: IncidentStage) -> bool:
    """Return whether a recovery stage has finished but its end time is unknown.

    This happens only to the Dead stage of a network split, in recordings from earlier releases.
    After the affected node is removed, only the event log has that time, and the log drops old
    entries.
    """
    return stage.name == "dead" and 0 < stage.began == stage.ended and not stage.witness


def _failover_stage(scene: Scene, incident: Incident | None) -> IncidentStage:
    """Return the failover stage of an incident, which lasts from the failure until the next
    master's term begins.

    A network split needs a failover if it cuts off the master, or if the nodes that are cut off
    elect their own master.
    """
    if incident is None:
        return IncidentStage("promoted")
    terms, began = scene.view.court.terms, incident.began
    previous = max((r for r in terms if r.began <= began), key=lambda r: r.began, default=None)
    returned = incident.stage("back").ended
    if not any(r.began <= returned <= (r.ended or returned) for r in terms):
        returned = incident.ended  # The election outlasts the fault.
    successors = [r for r in terms if began < r.began <= (returned or scene.now)]
    affected = incident.subjects
    acting = {r.node for r in terms if r.began <= began <= (r.ended or began)}  # Two in a split.
    healed = incident.stage("back").began or incident.ended or scene.now
    lost_master = not acting.isdisjoint(affected)
    if previous is not None:
        stepped_down = bool(incident.sides) and 0 < previous.ended < healed
        lost_master = lost_master or stepped_down or previous.node in affected
    if not lost_master:
        successors = [r for r in successors if r.node in affected and r.began < healed]
        if not successors:
            return IncidentStage("promoted", skipped=True)
    if successors:
        first = min(successors, key=lambda term: term.began)
        return IncidentStage("promoted", began, first.began, first.node)
    if returned:
        return IncidentStage("promoted", began, returned, overtaken=True)
    return IncidentStage("promoted", began, wait_code="election")


def stage_texts(scene: Scene, name: StageName) -> StageTexts:
    """Return the display texts of a recovery stage.

    The texts mention probes and gossip only if the system marks nodes as suspect before it declares
    them dead. They don't mention a leader if each partition has its own master.
    """
    is_shard_failover = name in ("promoted", "covered") and ring_state(scene).has_ring
    if is_shard_failover or has_suspect_state(scene.view):
        return TERMS[name]
    return _TERMS_WITHOUT_SUSPICION.get(name, TERMS[name])


def stage_explanation(scene: Scene, incident: Incident, name: StageName) -> str:
    explanation = stage_texts(scene, name).explanation.format(node=incident.subject)
    if incident.is_network_wide:
        return _NETWORK_EXPLANATIONS.get(name, explanation)
    return _SPLIT_EXPLANATIONS.get(name, explanation) if incident.sides else explanation


def stage_title(name: StageName, declared: DeclaredTitles) -> str:
    """Return the name of a recovery stage in all text output. An adapter can declare its own."""
    return dict(declared).get(name) or TERMS[name].title


def stage_titles(scene: Scene, stages: list[IncidentStage]) -> list[str]:
    declared = traits_of(scene.view.nodes).stage_titles
    return [stage_title(stage.name, declared) for stage in stages]


def stage_state(stage: IncidentStage) -> StageState:
    """Return how a stage is shown. Only a stage that has reached its goal counts as finished."""
    if stage.skipped or stage.overtaken:
        return "skipped"
    if stage.missing:
        return "failed"
    return "finished" if stage.ended else "running" if stage.began else "later"


def stage_symbol(scene: Scene, stage: IncidentStage) -> str:
    """Return the symbol that shows a stage's state without colour. Stages that haven't started have
    no symbol.
    """
    glyphs = SETS[scene.glyphs]
    symbols = {"finished": glyphs.yes, "failed": glyphs.no, "running": glyphs.here, "skipped": "–"}
    return symbols.get(stage_state(stage), "")


def current_stage_index(stages: list[IncidentStage]) -> int:
    """Return the index of the current recovery stage. If several stages are running, this is the
    one that started last, except for Converged, which only waits for the others. If no stage is
    running, this is the next stage.
    """
    running = [index for index, stage in enumerate(stages) if stage.open]
    if running:
        working = [index for index in running if stages[index].name != "one view"]
        return max(working or running, key=lambda index: stages[index].began)
    waiting = [index for index, stage in enumerate(stages) if stage.wait_code]
    begun = [index for index, stage in enumerate(stages) if stage.began]
    return waiting[0] if waiting else max(begun, default=0)


def ended_before_first_poll(scene: Scene, incident: Incident, stage: IncidentStage) -> bool:
    """Return whether a stage of failure detection was already over at the first poll."""
    return (
        stage.name in ("silent", "suspected", "dead")
        and stage.ended > 0
        and detected_before_first_poll(scene.view, incident)
    )


def format_stage_duration(scene: Scene, stage: IncidentStage) -> str:
    """Format how long a stage took. A polled system's times are no finer than its polling interval."""
    if is_end_time_unknown(stage):
        return ""
    length = (stage.ended or scene.now) - stage.began
    interval_us = poll_interval_us(scene.view, stage.ended)
    if interval_us and stage.ended and length < interval_us:
        return f"< {duration(interval_us)}"
    return duration(length, use_minutes=False)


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


class Remedy(NamedTuple):
    """The action with which the viewer can end a fault."""

    key: str
    """Empty if the node must be selected first."""
    command: str
    """The action in the imperative, such as "start n3"."""
    labels: tuple[str, ...]
    """Variants of a label, longest first."""


_REMEDIES: Final[dict[str, tuple[Action, str, str]]] = {
    "kill": ("start", "s", "start"),
    "pause": ("pause", "p", "resume"),
}


def suggest_remedy(scene: Scene, incident: Incident) -> Remedy | None:
    """Return the action that the user must take to end an incident, such as restarting a node.
    Return None if no action is needed or the user can't take it now.
    """
    rejoin, node = incident.stage("back"), incident.subject
    if rejoin.began or rejoin.skipped or rejoin.wait_code not in OPERATOR_WAITS:
        return None
    action, key, verb = _REMEDIES.get(incident.fault, ("undo", "u", "heal"))
    if not scene.takes_keys or not is_available(BY_ACTION[action], replace(scene, selected=node)):
        return None
    if action == "undo":
        heal = Remedy(key, "heal the network", ("press u to heal", "press u"))
        return heal if undo_fault_command(scene) == "reconnect" else None
    if node != (
        node_to_restart(scene.view, scene.selected) if action == "start" else scene.selected
    ):
        return Remedy("", f"{verb} {node}", (f"select {node}, then {key}", f"select {node}"))
    return Remedy(key, f"{verb} {node}", (f"press {key} to {verb} {node}", f"press {key}"))


_FAULT_LABELS: Final = {**FAULT_PARTICIPLES, "cut": "lost a link", "wipe": "wiped"}


def fault_label(scene: Scene, incident: Incident, others: Sequence[Incident] = ()) -> str:
    """Return a label for the event that started an incident, such as "n3 killed". It also names the
    nodes of `others`. The caller can append a time.
    """
    if incident.is_network_wide:
        return incident_summary.fault_label(incident)
    if incident.fault == "partition" or (incident.sides and incident.fault != "isolate"):
        return "split"
    names = sorted_nodes(each.subject for each in (incident, *others))
    return f"{joined(names, SHORT_NAMES_MAX)} {_failure_words(scene, incident)}"


def _failure_words(scene: Scene, incident: Incident) -> str:
    if words := _FAULT_LABELS.get("wipe" if incident.wiped else incident.fault):
        return words
    is_undated = down_since_first_poll(scene.view, incident)
    if incident.kept_responding:
        return "found cut off" if is_undated else "cut off"
    return "found down" if is_undated else "went silent"


def concurrent_failures(scene: Scene, incident: Incident) -> list[Incident]:
    """Return the other nodes' failures of the same kind that overlap a finished incident, or
    that are still open like an unfinished one.
    """
    if incident.sides or incident.is_network_wide:
        return []
    words, concurrent = _failure_words(scene, incident), list[Incident]()
    for other in scene.view.incidents:
        if other.sides or other.is_network_wide or other.subject == incident.subject:
            continue
        overlaps = not other.ended
        if incident.ended:
            overlaps = other.began <= incident.ended and not 0 < other.ended < incident.began
        if overlaps and _failure_words(scene, other) == words:
            concurrent.append(other)
    return concurrent
