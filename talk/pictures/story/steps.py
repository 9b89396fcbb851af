"""Reduces the dashboard's steps to the few that a slide explains, in the words of the quiz."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from cluster.analysis.incidents.model import StageName
from cluster.values.members import NodeId
from tui.draw.panel import first_fitting
from tui.scene import Scene
from tui.screens.panels.followed import highlighted_key
from tui.screens.panels.ring_state import highlighted_key_location
from tui.screens.panels.stages import displayed_incident
from tui.status.details.incident_stages import incident_stages
from tui.status.details.meaning import MarkKind
from tui.status.details.pictures import stage_picture
from tui.status.details.pictures.model import StagePicture
from tui.status.details.write_steps import Remark, Step, has_client
from tui.view.format import counted

DIM: Final = "muted"
"""The role of a step that isn't the focus."""
_REASON_WIDTH_MAX: Final = 20
_GOT_IT: Final = "“Got it”"


class ScriptedWrite(NamedTuple):
    """The traced messages of one `write` action."""

    key: str
    value: str
    steps: tuple[Step, ...]


def has_kind(mark: Step | Remark | None, *kinds: MarkKind) -> bool:
    return mark is not None and mark.meaning is not None and mark.meaning.kind in kinds


def key_owners(scene: Scene) -> tuple[NodeId, ...]:
    location = highlighted_key_location(scene)
    return tuple(location.replicas) if location is not None else ()


def write_steps(write: ScriptedWrite) -> Iterator[Step]:
    """Yield the requests of a write and its response. The focus is its hint, or else the response."""
    value = write.value
    has_hint = any(has_kind(step.remark, "fallback") for step in write.steps)
    for step in write.steps:
        if not step.links:
            continue
        dim = step._replace(role=DIM, remark=None)
        if has_kind(step, "request"):
            yield dim._replace(labels=(f"answer {value}", value, "answer"))
        elif has_kind(step, "response"):
            yield _response(step)._replace(role=DIM if has_hint else step.role)
        elif has_kind(step.remark, "fallback"):
            yield dim._replace(labels=(f"hint {value}", "hint"), role="warn")
        elif not step.is_reply:
            yield dim


def other_player_steps(write: ScriptedWrite, count: int) -> list[Step]:
    """Return only the request and the response, as the first and the last of `count` steps. The cards
    don't show that write's value.
    """
    request, *responses = (step for step in write_steps(write) if has_client([step]))
    blanks = [Step(role=DIM)] * (count - 1 - len(responses))
    return [request._replace(labels=("answer",)), *blanks, *responses]


def as_earlier(step: Step) -> Step:
    labels = (f"earlier: {step.labels[0]}", *step.labels) if has_client([step]) else step.labels
    return step._replace(labels=labels, role=DIM)


def _response(step: Step) -> Step:
    """Move the node's decision into the label of its response."""
    decision, labels = step.remark, step.labels
    if step.meaning is not None and step.meaning.code == "ok":
        labels = (_GOT_IT, "Got it")
        if decision is not None and decision.meaning is not None and decision.meaning.count > 1:
            labels = (f"{_GOT_IT} after {decision.meaning.count} copies", *labels)
    elif decision is not None:
        labels = (f"{labels[-1]}  {first_fitting(decision.labels, _REASON_WIDTH_MAX)}", *labels)
    return step._replace(labels=labels, remark=None)


def detection_steps(scene: Scene) -> Iterator[Step]:
    """Yield one unanswered ping, and the conclusion of the peers."""
    if (silent := _picture_of(scene, "silent")) is not None:
        for step in silent.brief_steps[:1]:
            if step.links:
                yield step._replace(labels=("ping: no reply", "ping"))
    if (dead := _picture_of(scene, "dead")) is not None and dead.caption.meanings:
        opinions = dead.caption.meanings
        peers = counted(len({name for each in opinions for name in each.nodes}), "node")
        subject = opinions[0].about or "the other side"
        yield Step(note=(f"{peers} declared {subject} dead",), role="bad")


def catch_up_steps(scene: Scene) -> Iterator[Step]:
    """Yield the delivery of one hint, which is the followed key's if the nodes reported that."""
    if (picture := _picture_of(scene, "returned")) is not None:
        for step in picture.brief_steps[:1]:
            yield step._replace(remark=None)


def anti_entropy_steps(scene: Scene) -> Iterator[Step]:
    """Yield the comparisons between the followed key's owners, and the result of all comparisons."""
    if (picture := _picture_of(scene, "trees clean")) is None:
        return
    owners = set(key_owners(scene))
    for step in picture.steps:
        if step.note:
            yield step._replace(note=step.note[-2:])
        elif step.links and (not owners or owners.issuperset(step.links[0][:2])):
            yield step._replace(labels=step.labels[-1:], remark=None)


def _picture_of(scene: Scene, name: StageName) -> StagePicture | None:
    """Return the dashboard's picture of a stage of the latest incident, if that stage has begun."""
    if (incident := displayed_incident(scene)) is None:
        return None
    for stage in incident_stages(scene.view, scene.now, incident):
        if stage.name == name and stage.began:
            return stage_picture(scene.view, incident, stage, highlighted_key(scene))
    return None
