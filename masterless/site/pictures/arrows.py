"""Chooses the messages that the picture draws. The ring has no time axis, so each pair of nodes gets
at most one arrow. Only a read can have two: an outdated reply, and its repair.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from cluster.analysis.incidents.model import StageName
from cluster.observe.traces.causal_trace import CausalTrace
from cluster.observe.traces.sequence import CLIENT
from cluster.observe.view.key_operation import KeyOperation
from cluster.values.key_names import is_about_key
from cluster.values.members import NodeId
from tui.draw.panel import first_fitting
from tui.explain.followed import followed_copies, highlighted_key, message_arrows, retained_traces
from tui.explain.meaning import MarkKind
from tui.explain.pictured_story import pictured_story
from tui.explain.stage_pictures import stage_picture
from tui.explain.stage_pictures.parts import GOSSIP
from tui.explain.stages import scene_incident
from tui.explain.write_steps import DiagramRow, Link, is_counted_copy
from tui.panels.ring.client import latest_operation
from tui.pictures.cluster.diagram import Arrow, ClusterDiagram
from tui.scene import Scene

_LABEL_COLUMNS: Final = 12
_REPAIRS: Final[tuple[MarkKind, ...]] = ("followed hint", "followed repair", "followed copy")
_DETECTION: Final[tuple[StageName, ...]] = ("silent", "suspected")
_MESSAGES: Final[tuple[MarkKind, ...]] = ("message", "unanswered ping", "news")


def with_request_arrows(diagram: ClusterDiagram, scene: Scene) -> ClusterDiagram:
    """Draw all messages that the client's latest request has caused so far, without the delay of a
    replay. There are none if the request began before a fault. No other request is ever drawn.
    """
    request = latest_operation(scene)
    if diagram.client is None or request is None:
        return diagram
    cuts = tuple(arrow for arrow in diagram.arrows if arrow.is_cut_link)
    if (trace := _trace_of(request, scene)) is not None:
        selection = replace(scene.trace_selection, pictured=trace, step=None)
        if messages := message_arrows(replace(scene, trace_selection=selection)):
            return diagram._replace(arrows=(*cuts, *messages))
    replayed = scene.trace_selection.pictured or retained_traces(scene).playing
    if replayed is not None and replayed.subject == "operation":
        return diagram._replace(arrows=cuts)
    return diagram


def _trace_of(request: KeyOperation, scene: Scene) -> CausalTrace | None:
    saved = retained_traces(scene)
    for trace in (*saved.user_operations, saved.playing):
        if trace is None or not is_about_key(trace, request.key):
            continue
        if trace.about == request.node and trace.began >= request.at:
            return trace
    return None


def with_story_arrows(diagram: ClusterDiagram, scene: Scene) -> ClusterDiagram:
    """Draw the messages that the terminal has on its lifelines."""
    sides = {node.name: index for index, side in enumerate(diagram.sides) for node in side}
    arrows: dict[tuple[NodeId, ...], Arrow] = {}
    is_read = scene.narration is not None and scene.narration.read is not None
    for step in _by_importance(_story_steps(scene), scene):
        label = first_fitting(step.labels, _LABEL_COLUMNS) or "".join(step.labels[-1:])
        meaning = step.meaning
        if meaning is not None and meaning.kind == "outdated reply" and meaning.code != "corrupt":
            label = f"old {label}"
        for source, target, ending in step.links:
            # The wall already says that no message crosses it.
            if CLIENT not in (source, target) and sides.get(source) == sides.get(target):
                arrow = Arrow(
                    source, target, label, step.role, lost=ending == "lost", is_hint=_is_hint(step)
                )
                course = (source, target) if is_read else tuple(sorted((source, target)))
                arrows.setdefault(course, arrow)
    return diagram._replace(arrows=tuple(arrows.values()))


def _story_steps(scene: Scene) -> Sequence[DiagramRow]:
    """Return the rows of the pictured story. The ring has room for all messages of a detection."""
    story, incident = pictured_story(scene, followed_copies(scene)), scene_incident(scene)
    if details := [step for section in story.sections for step in section.details]:
        return details
    stages = [name for name in _DETECTION if any(each.stage == name for each in story.sections)]
    if incident is None or not stages or scene.walk is not None:
        return story.steps
    if incident.sides:
        return ()  # The wall shows the split more clearly than the gossip on each side.
    key = highlighted_key(scene)
    pictures = (stage_picture(scene.view, incident, incident.stage(name), key) for name in stages)
    return [_with_noted_pings(step) for picture in pictures for step in picture.steps]


def _is_hint(step: DiagramRow) -> bool:
    """Return whether an arrow writes to a fallback node, or delivers such a write."""
    meaning = step.meaning
    if meaning is None:
        return False
    return meaning.kind == "followed hint" or (
        meaning.code == "replicawrite" and bool(meaning.about)
    )


def _with_noted_pings(step: DiagramRow) -> DiagramRow:
    """Turn the note about the other nodes' unanswered pings into arrows."""
    meaning = step.meaning
    if step.links or meaning is None or meaning.kind != "unanswered ping":
        return step
    links = tuple(Link(name, meaning.about, "lost") for name in meaning.nodes)
    return step._replace(links=links, role=GOSSIP)


def _by_importance(steps: Sequence[DiagramRow], scene: Scene) -> list[DiagramRow]:
    """Return the rows to draw. An earlier row takes the place of a later one between the same nodes."""

    def of_kinds(kinds: tuple[MarkKind, ...]) -> list[DiagramRow]:
        return [each for each in steps if each.meaning is not None and each.meaning.kind in kinds]

    repairs = of_kinds(_REPAIRS)
    if scene.walk is not None:
        return repairs or [step for step in steps if not step.is_reply]
    messages = [step for step in of_kinds(_MESSAGES) if not step.is_reply]
    if scene.narration is not None and scene.narration.read is not None:
        return [*filter(_carries_values, messages), *filter(is_counted_copy, steps)]
    if repairs:  # A repair without values carries other keys, which the picture doesn't show.
        return list(filter(_carries_values, repairs))
    return messages


def _carries_values(step: DiagramRow) -> bool:
    return step.meaning is not None and bool(step.meaning.values)
