"""The wording of the chart: what each stage of an incident achieved, or what it is waiting for."""

from __future__ import annotations

from typing import Final

from cluster.analysis.incidents.model import IncidentStage, StageName
from tui.draw.frame import StyledVariants
from tui.draw.panel import first_fitting
from tui.scene import Scene
from tui.screens.panels.ring_state import master_role_name
from tui.screens.panels.stages import suggest_remedy
from tui.status.details.stage_durations import (
    StageDurations,
)
from tui.status.state.agreement import DEAD, REMOVED, member_agreement
from tui.status.state.assessment import assess
from tui.status.state.incident_accounts import REPLACED, IncidentAccount
from tui.status.state.masters import architecture_of
from tui.status.state.system import engine_info, has_suspect_state
from tui.status.text.incident_summary import stage_count_text_and_verb
from tui.status.text.stage_text import describe_stage_blocker
from tui.view.format import duration, with_verb

_BRIEF_WAITS: Final = {
    "reconnection": "waiting for a connection",
    "response": "waiting for a response",
    "restart": "waiting for a restart",
    "detection": "waiting for a peer to notice",
    "gossip": "waiting for the other nodes",
    "ring-removal": "waiting for a new ring",
    "election": "waiting for an election",
}
_ACHIEVEMENTS: Final[dict[StageName, str]] = {
    "silent": "a peer began to suspect {node}",
    "suspected": "{node} didn't respond in time",
    "dead": "every peer marked {node} as dead",
    "hints": "no hint was needed",
    "rebuilt": "no replica had to be copied",
    "back": "every peer marked {node} as alive",
    "returned": "{node} has its partitions again",
    "trees clean": "{node} matches the other replicas",
    "one view": "all agree on members and ring",
}
_SPLIT_ACHIEVEMENTS: Final[dict[StageName, str]] = {
    "silent": "a node noticed the split",
    "suspected": "no response across the split",
    "dead": "each side marked the rest as dead",
    "back": "the sides see each other as alive",
    "returned": "the sides use one ring again",
    "trees clean": "the replicas of all sides match",
}
_NETWORK_ACHIEVEMENTS: Final[dict[StageName, str]] = {
    "suspected": "running nodes were suspected",
    "back": "all see each other as alive",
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
    if engine_info(scene.view) is not None:
        return [_polled_stage_text(stage, incident, amount)]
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


def _polled_stage_text(stage: IncidentStage, incident: IncidentAccount, amount: str) -> str:
    """Describe a finished stage of an external system, whose polls show only who reported it."""
    if missed_at := _missed_probe_time(stage, incident):
        amount = f"probe missed at {missed_at}"
    witness = f"seen by {stage.witness}" if stage.witness and stage.name != "hints" else ""
    return ", ".join(filter(None, (amount, witness)))


def _missed_probe_time(stage: IncidentStage, incident: IncidentAccount) -> str:
    missed_at = incident.milestone("missed probe").at
    if stage.name != "silent" or not 0 < missed_at <= stage.ended:
        return ""
    return duration(missed_at - incident.began)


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
    if incident.is_network_wide and stage.name in _NETWORK_ACHIEVEMENTS:
        return [_NETWORK_ACHIEVEMENTS[stage.name]]
    if incident.sides and stage.name in _SPLIT_ACHIEVEMENTS:
        return [_SPLIT_ACHIEVEMENTS[stage.name]]
    text = _ACHIEVEMENTS.get(stage.name, "")
    if missed_at := _missed_probe_time(stage, incident):
        text = "{node} missed a probe at " + missed_at
    elif stage.name == "suspected" and incident.false_alarm:
        text = "{node} responded in time"
    elif stage.name == "returned" and not incident.removed:
        text = "no hints remain for {node}"
    return [text.format(node=incident.subject), text.format(node="it")]


def format_past_durations(past_durations: StageDurations, width: int) -> str:
    """Format the median and the range of a stage's duration in earlier incidents."""
    median, least, most = (
        duration(us, use_minutes=False)
        for us in (past_durations.median_us, past_durations.least_us, past_durations.most_us)
    )
    if past_durations.count == 1:
        return median
    if least.split()[-1] == most.split()[-1] == median.split()[-1]:
        least, most = least.split()[0], most.split()[0]
    ranged = f"{median} ({least}–{most})"
    return first_fitting([f"{ranged} ×{past_durations.count}", ranged, median], width)
