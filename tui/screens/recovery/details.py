"""The wording of the chart: what each stage of an incident achieved, or what it is waiting for."""

from __future__ import annotations

import re
from typing import Final

from cluster.analysis.incidents.model import Incident, IncidentStage
from tui.draw.frame import StyledVariants
from tui.draw.panel import first_fitting, fit
from tui.scene import Scene
from tui.screens.panels.ring_state import master_role_name
from tui.screens.panels.stages import (
    describe_stage_blocker,
    suggest_remedy,
)
from tui.status.details.stage_durations import (
    StageDurations,
)
from tui.status.state.agreement import DEAD, REMOVED, member_agreement
from tui.status.state.system import has_suspect_state
from tui.status.text.incident_summary import stage_count_text_and_verb
from tui.view.format import duration, with_verb
from tui.view.text_width import text_width

_BRIEF_WAITS: Final = {
    "reconnection": "waiting for a connection",
    "response": "waiting for a response",
    "restart": "waiting for a restart",
    "detection": "waiting for a peer to notice",
    "gossip": "waiting for the other nodes",
    "ring-removal": "waiting for a new ring",
    "election": "waiting for an election",
}
_PART_END: Final = re.compile(r", (?!\S+(?:,| and) )")
"""A comma that isn't inside a list of names."""


def netsplit_side_note(scene: Scene, incident: Incident, stage: IncidentStage) -> str:
    """Return a note that explains why not all nodes declare a node dead during a network split: the
    nodes on its own side can still reach it.

    The note applies only to the Dead stage. The result is empty until all nodes on the other sides
    have marked the node as dead.
    """
    subject = incident.subject
    if stage.name != "dead" or not stage.open or incident.sides:
        return ""
    membership = member_agreement(scene.view, scene.now)
    side = next((side for side in membership.sides if subject in side), ())
    same_side = [name for name in side if name != subject]
    others = [name for name in membership.observers if name not in side]
    beliefs = [scene.view.nodes[name].beliefs.get(subject) for name in others]
    if not same_side or not all(b is not None and DEAD <= b.state <= REMOVED for b in beliefs):
        return ""
    return f"{with_verb(same_side, 'is', 'are')} on the same side"


def truncate_at_comma(text: str, width: int) -> str:
    """Drop comma-separated parts from the end until the text fits. The first part always stays."""
    ends = [end.start() for end in _PART_END.finditer(text)]
    if text_width(text) > width and ends:
        text = text[: max((end for end in ends if end <= width), default=ends[0])]
    return fit(text, width)


def describe_stage_status(scene: Scene, incident: Incident, stage: IncidentStage) -> StyledVariants:
    """Describe the result of a recovery stage, or what the stage is waiting for. Return the text in
    several lengths, and its colour role.
    """
    if separated := netsplit_side_note(scene, incident, incident.stage(stage.name)):
        return [separated], "muted"
    if (
        stage.name == "one view"
        and stage.open
        and member_agreement(scene.view, scene.now).network_groups
    ):
        return ["blocked by the split"], "muted"
    if stage.name == "back" and (action := suggest_remedy(scene, incident)):
        return [f"waiting for you: {label}" for label in action.labels], "accent"
    if stage.skipped:
        return [stage.waiting_on or "not needed"], "faint"
    amount, verb = stage_count_text_and_verb(stage)
    if incident.sides and stage.name == "hints":  # A side can hand hints to its own new replicas.
        verb = "for the other side" if stage.ended else "held"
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
    parts = (
        amount or _stage_milestone_text(stage, incident),
        _stage_ending_text(stage, incident, master_role_name(scene)),
    )
    return [", ".join(filter(None, parts))], "muted"


def _stage_ending_text(stage: IncidentStage, incident: Incident, role: str) -> str:
    if stage.overtaken and incident.interrupted and stage.ended == incident.ended:
        return "until it failed again"
    if stage.overtaken and not incident.stage("back").began:
        return "cut short"
    if stage.overtaken:
        return "until the heal" if incident.sides else "until it returned"
    if stage.name == "promoted":
        return f"{stage.witness} became {role}"
    if stage.name == "hints":
        has_new_replicas = incident.stage("rebuilt").count and not incident.sides
        return "sent to new replicas" if has_new_replicas else ""
    return f"seen by {stage.witness}" if stage.witness else ""


def _stage_milestone_text(stage: IncidentStage, incident: Incident) -> str:
    missed, confirmed = incident.milestone("missed probe"), incident.milestone("confirmed")
    if stage.name == "silent" and 0 < missed.at <= stage.ended:
        return f"probe missed at {duration(missed.at - incident.began)}"
    if stage.name == "suspected" and confirmed.count:
        return f"confirmed by {confirmed.count}"
    return ""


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
