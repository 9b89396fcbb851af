"""The wording of the chart: what each stage of an incident achieved, or what it is waiting for."""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage
from cluster.observe.state.assessment import assess
from cluster.observe.state.incident_accounts import (
    REPLACED,
    IncidentAccount,
    incident_accounts,
    unresolved_incidents,
)
from cluster.observe.state.masters import architecture_of
from cluster.observe.state.nodes.agreement import DEAD, REMOVED, member_agreement
from cluster.observe.state.rates import qualify_total
from cluster.observe.state.system import engine_info, has_suspect_state
from cluster.observe.wording.incident_summary import has_partial_figures, stage_count_text_and_verb
from cluster.observe.wording.stage_text import TERMS, describe_stage_blocker, stop_texts
from cluster.util.grammar import with_verb
from tui.draw.frame import StyledVariants
from tui.explain.ring_state import master_role_name
from tui.explain.stages import remaining_replicas, suggest_remedy
from tui.scene import Scene

_BRIEF_WAITS: Final = {
    "reconnection": "waiting for a connection",
    "response": "waiting for a response",
    "restart": "waiting for a restart",
    "detection": "waiting for a peer to notice",
    "gossip": "waiting for the other nodes",
    "ring-removal": "waiting for a new ring",
    "election": "waiting for an election",
}


def netsplit_side_note(scene: Scene, incident: IncidentAccount, stage: IncidentStage) -> str:
    """Return a note that explains why not all nodes declare a node dead during a network split: the
    nodes on its own side can still reach it.

    The note applies only to the Dead stage. The result is empty until all nodes on the other sides
    have marked the node as dead.
    """
    subject = incident.subject
    if stage.name != "dead" or not stage.began or incident.sides:
        return ""
    if incident.ended or incident.returned:
        return ""
    membership = member_agreement(scene.view, scene.now)
    side = next((side for side in membership.sides if subject in side), ())
    same_side = [name for name in side if name != subject]
    others = [name for name in membership.observers if name not in side]
    beliefs = [scene.view.nodes[name].beliefs.get(subject) for name in others]
    if not same_side or not all(b is not None and DEAD <= b.state <= REMOVED for b in beliefs):
        return ""
    return f"{with_verb(same_side, 'is', 'are')} on the same side"


def describe_stage_status(
    scene: Scene, incident: IncidentAccount, stage: IncidentStage
) -> StyledVariants:
    """Describe the result of a recovery stage, or what the stage is waiting for. Return the text in
    several lengths, and its colour role.
    """
    if separated := netsplit_side_note(scene, incident, stage):
        return [separated], "muted"
    if (
        stage.name == "one view"
        and stage.open
        and member_agreement(scene.view, scene.now).network_groups
    ):
        return ["blocked by the split"], "muted"
    if stage.name == "back" and not stage.skipped and (action := suggest_remedy(scene, incident)):
        return [f"waiting for you: {label}" for label in action.labels], "accent"
    if stage.skipped:
        return _skipped_stage_texts(scene, incident, stage), "faint"
    amount, verb = stage_count_text_and_verb(stage)
    if incident.sides and stage.name == "hints":  # A side can hand hints to its own new replicas.
        has_other_hints = incident.removed or len(assess(scene.view, scene.now).open_incidents) > 1
        verb = "for the other side" if stage.ended or has_other_hints else "held"
    amount = amount and f"{amount} {verb}"
    if stage.missing:
        return [amount], "bad"
    if remaining := remaining_replicas(scene, stage):
        return [f"with only {remaining} replicas", f"{remaining} replicas"], "warn"
    if amount and has_partial_figures(incident, stage.name):
        amount = f"at least {amount}"
    else:
        amount = qualify_total(scene.view, amount)
    if not stage.ended:
        suspects = has_suspect_state(scene.view)
        wait = describe_stage_blocker(stage, incident, has_suspicion=suspects)
        brief = describe_stage_blocker(stage, incident, max_names=1, has_suspicion=suspects)
        variants = [f"waiting for {wait}", f"waiting for {brief}", f"needs {brief}"]
        variants.append(_BRIEF_WAITS.get(stage.wait_code, "waiting"))
        if not wait:
            variants = [amount]
        elif amount:
            variants = [f"{amount}, {variants[0]}", *variants, amount]
        return variants, "" if stage.began else "faint"
    return _finished_stage_texts(scene, incident, stage, amount), "muted"


def _finished_stage_texts(
    scene: Scene, incident: IncidentAccount, stage: IncidentStage, amount: str
) -> list[str]:
    if stage.overtaken:
        return [", ".join(filter(None, (amount, _interruption_text(stage, incident))))]
    if stage.name == "promoted":
        return [f"{stage.witness} became {master_role_name(scene)}"]
    if engine_info(scene.view) is not None:  # Its polls show only who reported the stage.
        witness = f"seen by {stage.witness}" if stage.witness and stage.name != "hints" else ""
        return [", ".join(filter(None, (amount, witness)))]
    return [*_achievement_texts(scene, stage, incident, amount), "finished"]


def _skipped_stage_texts(
    scene: Scene, incident: IncidentAccount, stage: IncidentStage
) -> list[str]:
    """Say why a stage didn't happen. A failed node either returns or is removed from the ring."""
    if stage.waiting_on == REPLACED:
        return [f"skipped: {incident.subject} was removed from the ring", "skipped: it was removed"]
    if stage.name == "rebuilt" and incident.returned and not stage.waiting_on:
        if incident.sides:
            return ["not needed: the split healed first", "not needed"]
        if engine_info(scene.view) is None:
            return [f"not needed: {incident.subject} returned first", "not needed"]
    return [stage.waiting_on or "not needed"]


def _interruption_text(stage: IncidentStage, incident: IncidentAccount) -> str:
    if incident.interrupted and stage.ended == incident.ended:
        return "until it failed again"
    if not incident.stage("back").began:
        return "cut short"
    return "until the heal" if incident.sides else "until it returned"


def _achievement_texts(
    scene: Scene, stage: IncidentStage, incident: IncidentAccount, amount: str
) -> list[str]:
    """Describe what a finished stage of a masterless cluster achieved, in several lengths."""
    if stage.name == "hints" and amount and incident.removed and not incident.sides:
        return [f"{amount}, then passed on", amount]
    if amount:
        return [amount]
    if stage.name == "one view" and architecture_of(scene.view) != "masterless":
        return ["all agree on members and master", "all nodes agree"]
    template = _result_template(incident, stage)
    peers = "every peer" if _involves_every_peer(scene, incident, stage) else "peers"
    names = (incident.subject, "it") if incident.subject else ("the rest",)
    return [template.format(node=name, peers=each) for name in names for each in (peers, "peers")]


def _result_template(incident: IncidentAccount, stage: IncidentStage) -> str:
    texts = stop_texts(stage.name, incident) or TERMS[stage.name]
    if stage.name == "suspected" and incident.is_network_wide:
        return "running nodes were suspected"
    if stage.name == "suspected" and not incident.stage("dead").began:
        is_refuted = incident.false_alarm and not incident.sides
        return "{node} responded in time" if is_refuted else "no node was declared dead"
    if incident.sides:
        return texts.split_result or texts.result
    if stage.name == "silent" and not 0 < incident.milestone("missed probe").at <= stage.ended:
        return "until a peer suspected {node}"
    if stage.name == "returned" and incident.removed:
        return "{node} has its partitions again"
    return texts.result


def _involves_every_peer(scene: Scene, incident: IncidentAccount, stage: IncidentStage) -> bool:
    """Return whether all peers were read, and none of them was down or cut off during a stage."""
    if scene.view.sample is not None or has_partial_figures(incident, stage.name):
        return False
    unresolved = unresolved_incidents(scene.view, scene.now)
    return not any(
        other.subjects != incident.subjects
        and other.began <= stage.ended
        and (other.ended >= stage.began or other in unresolved)
        for other in incident_accounts(scene.view, scene.now)
    )
